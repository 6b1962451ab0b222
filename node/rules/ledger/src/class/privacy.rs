//! The rules of a class on sealed fields and on erasure.

use crate::{
    erasure::Ground,
    field::Field,
    ids::{Hash, PublicKey},
    json::Value,
    limits::READERS_MAX,
    refusal::{Refusal, Rule},
};

/// Who may erase the data of a class's assets without an election.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ErasureRule {
    /// The allowed grounds, among issuer, owner and administrator.
    pub by: Vec<Ground>,
    /// The age of a transaction from which anybody may erase it.
    pub retention_seconds: Option<u64>,
}

impl ErasureRule {
    /// Whether an erasure can have this ground.
    pub fn allows(&self, ground: Ground) -> bool {
        match ground {
            Ground::Issuer | Ground::Owner | Ground::Administrator => self.by.contains(&ground),
            Ground::Retention => self.retention_seconds.is_some(),
            Ground::Election => true,
        }
    }

    pub(super) fn read(field: Field<'_>) -> Result<Self, Refusal> {
        const BY: [Ground; 3] = [Ground::Issuer, Ground::Owner, Ground::Administrator];
        field.only(&["by", "retention_seconds"])?;
        let by = field.optional_list("by", BY.len(), |ground| Ground::read(ground, &BY))?;
        let seconds =
            field.optional("retention_seconds", |seconds| seconds.integer(1..=u32::MAX))?;
        Ok(Self { by, retention_seconds: seconds.map(u64::from) })
    }
}

/// A field that is sealed wherever it is present.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SealedField {
    /// Its path, such as `data.price` or `metadata.sale.price`.
    pub field: String,
    /// The signing keys of the readers that its envelope must have.
    pub readers: Vec<PublicKey>,
}

impl SealedField {
    pub(super) fn read(entry: Field<'_>) -> Result<Self, Refusal> {
        entry.only(&["field", "readers"])?;
        let field = entry.required("field")?.text()?;
        let names = field.strip_prefix("data.").or_else(|| field.strip_prefix("metadata."));
        if !names.is_some_and(super::is_path) {
            let expected = "a path such as `data.price` or `metadata.sale.price`";
            return Err(entry.required("field")?.must_be(expected));
        }
        let readers = entry.optional_list("readers", READERS_MAX, |reader| reader.key())?;
        Ok(Self { field, readers })
    }

    /// The names on its path below `root`, which is `asset.data` or `metadata`. `None` if the field is in the other
    /// one.
    pub(super) fn names_in(&self, root: &str) -> Option<impl Iterator<Item = &str>> {
        let mut names = self.field.split('.');
        (names.next() == root.rsplit('.').next()).then_some(names)
    }

    /// Finds and checks the envelope of this field in `value`, whose name is `root`. If an object on the path is sealed
    /// as a whole, its envelope counts for the field. `None` if the field is absent.
    fn find_envelope<'v>(
        &self,
        root: &str,
        mut value: &'v Value<'v>,
    ) -> Result<Option<&'v Value<'v>>, Refusal> {
        let Some(names) = self.names_in(root) else { return Ok(None) };
        let names = Vec::from_iter(names);
        let asset = if root == "metadata" { "" } else { "asset." };
        let refusal = |why| Rule::ClassSealed.at(format_args!("{asset}{}", self.field), why);
        for (depth, name) in names.iter().enumerate() {
            // Many programs write a nested field as one name with dots. That would be stored in clear.
            let spells_path = |dotted: &str| {
                dotted.contains('.') && dotted.split('.').zip(&names[depth..]).all(|(a, b)| a == *b)
            };
            if value.as_object().unwrap_or_default().iter().any(|(name, _)| spells_path(name)) {
                let why = "must be sealed, so it must be nested, and not in a name with dots";
                return Err(refusal(why.to_owned()));
            }
            let Some(member) = value.get(name) else { return Ok(None) };
            value = member;
            let version = value.get("sealed").and_then(Value::as_str);
            let is_envelope = version.is_some_and(|version| version.starts_with("cairn/"));
            // The path cannot be followed into a value that is no object, such as an array. That value is refused
            // below, because it is no envelope.
            if is_envelope || value.as_object().is_none() {
                break;
            }
        }
        let why = match read_envelope(Field::root(value, root)) {
            Err(_) => "must be sealed, by the rule of the class".to_owned(),
            Ok(readers) => match self.readers.iter().find(|reader| !readers.contains(reader)) {
                Some(reader) => format!("must be sealed for {reader}, by the rule of the class"),
                None => return Ok(Some(value)),
            },
        };
        Err(refusal(why))
    }
}

/// Finds and checks the envelope of each of these fields that `value` has. `root` is the name of the value.
pub(super) fn find_envelopes<'s, 'v>(
    fields: impl Iterator<Item = &'s SealedField>,
    root: &str,
    value: &'v Value<'v>,
) -> Result<Vec<&'v Value<'v>>, Refusal> {
    let mut envelopes = Vec::new();
    for field in fields {
        envelopes.extend(field.find_envelope(root, value)?);
    }
    Ok(envelopes)
}

/// Checks the shape of an envelope, and returns its readers. Each reader has a *slot* with the encrypted key of the
/// field, and only that reader can tell whether the slot decrypts.
fn read_envelope(envelope: Field<'_>) -> Result<Vec<PublicKey>, Refusal> {
    // A value is padded to at least 64 bytes, and AES-GCM adds a tag of 16. See `docs/reference/sealing.md`.
    const CIPHERTEXT_BYTES_MIN: usize = 80;
    // HPKE's `enc` and the field key have 32 bytes each, and the tag has 16.
    const WRAPPED_KEY_BYTES: usize = 80;
    let malformed = || envelope.must_be("an envelope");
    envelope.only(&["sealed", "key_hash", "ciphertext", "readers", "check"])?;
    if envelope.required("sealed")?.text()? != "cairn/1" {
        return Err(malformed());
    }
    // `key_hash` is the hash of the key that all readers get. `check` is a MAC of the value, by which a signer
    // recognises a repeated write. The ledger has neither key, and can check only their form.
    envelope.required("key_hash")?.hash::<Hash>()?;
    envelope.optional("check", |check| check.hash::<Hash>())?;
    if hex_size(envelope.required("ciphertext")?).is_none_or(|size| size < CIPHERTEXT_BYTES_MIN) {
        return Err(malformed());
    }
    let readers = envelope.required("readers")?.list(READERS_MAX, |slot| {
        slot.only(&["reader", "key", "wrapped"])?;
        // `key` is no hash, but the reader's X25519 public key, which also has 32 bytes.
        slot.required("key")?.hash::<Hash>()?;
        if hex_size(slot.required("wrapped")?) != Some(WRAPPED_KEY_BYTES) {
            return Err(malformed());
        }
        slot.required("reader")?.key()
    })?;
    if readers.is_empty() {
        return Err(malformed());
    }
    Ok(readers)
}

/// The number of bytes in a string of hexadecimal digits in lower case. `None` for any other value.
fn hex_size(field: Field<'_>) -> Option<usize> {
    let digits = field.value.as_str()?;
    let is_hex = digits.len().is_multiple_of(2)
        && digits.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    is_hex.then_some(digits.len() / 2)
}
