//! What a class says about sealed fields and erasure.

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
    /// Some of issuer, owner and administrator.
    pub by: Vec<Ground>,
    /// The age of a transaction from which anybody may.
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
        let by = field.optional("by", |it| it.list(BY.len(), |it| Ground::read(it, &BY)))?;
        let seconds = field.optional("retention_seconds", |it| it.integer(1..=u32::MAX))?;
        Ok(Self { by: by.unwrap_or_default(), retention_seconds: seconds.map(u64::from) })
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
        let readers = entry.optional("readers", |it| it.list(READERS_MAX, |it| it.key()))?;
        Ok(Self { field, readers: readers.unwrap_or_default() })
    }

    /// The names on its path below `root`, which is `asset.data` or `metadata`.
    pub(super) fn names_in(&self, root: &str) -> Option<impl Iterator<Item = &str>> {
        let mut names = self.field.split('.');
        (names.next() == root.rsplit('.').next()).then_some(names)
    }

    /// The envelope that has the field, in the value of `root`. It may hold an object around the field.
    fn envelope<'v>(
        &self,
        root: &str,
        mut value: &'v Value<'v>,
    ) -> Result<Option<&'v Value<'v>>, Refusal> {
        let Some(names) = self.names_in(root) else { return Ok(None) };
        for name in names {
            let Some(member) = value.get(name) else { return Ok(None) };
            value = member;
            let version = value.get("sealed").and_then(Value::as_str);
            if value.as_object().is_none() || version.is_some_and(|it| it.starts_with("cairn/")) {
                break;
            }
        }
        let why = match readers_of(Field::root(value, root)) {
            Err(_) => "must be sealed, by the rule of the class".to_owned(),
            Ok(readers) => match self.readers.iter().find(|it| !readers.contains(it)) {
                Some(reader) => format!("must be sealed for {reader}, by the rule of the class"),
                None => return Ok(Some(value)),
            },
        };
        let asset = if root == "metadata" { "" } else { "asset." };
        Err(Rule::ClassSealed.at(format_args!("{asset}{}", self.field), why))
    }
}

/// The envelopes of those of these fields that the value of `root` has.
pub(super) fn envelopes<'s, 'v>(
    fields: impl Iterator<Item = &'s SealedField>,
    root: &str,
    value: &'v Value<'v>,
) -> Result<Vec<&'v Value<'v>>, Refusal> {
    fields.filter_map(|it| it.envelope(root, value).transpose()).collect()
}

/// Checks the shape of an envelope. Only a reader can tell whether its slot opens.
fn readers_of(envelope: Field<'_>) -> Result<Vec<PublicKey>, Refusal> {
    let is_hex = |field: Field<'_>, fits: fn(usize) -> bool| {
        let digits = field.value.as_str().unwrap_or_default();
        fits(digits.len()) && digits.bytes().all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'f'))
    };
    let require = |holds: bool| holds.then_some(()).ok_or_else(|| envelope.must_be("an envelope"));
    envelope.only(&["sealed", "key_hash", "ciphertext", "readers", "check"])?;
    require(envelope.required("sealed")?.text()? == "cairn/1")?;
    envelope.required("key_hash")?.hash::<Hash>()?;
    envelope.optional("check", |it| it.hash::<Hash>())?;
    require(is_hex(envelope.required("ciphertext")?, |digits| digits >= 160 && digits % 2 == 0))?;
    let readers = envelope.required("readers")?.list(READERS_MAX, |slot| {
        slot.only(&["reader", "key", "wrapped"])?;
        slot.required("key")?.hash::<Hash>()?;
        require(is_hex(slot.required("wrapped")?, |digits| digits == 160))?;
        slot.required("reader")?.key()
    })?;
    require(!readers.is_empty()).map(|()| readers)
}
