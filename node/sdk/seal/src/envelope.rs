//! The envelope of one field.

use cairn_base::clock;
use cairn_ledger::{
    ids::{Hash, PublicKey},
    json::{self, Spelling, Strictness, Value},
    limits::READERS_MAX,
    signature::SigningKey,
};
use ring::{
    aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey},
    digest::{SHA256, digest},
};
use serde::{Deserialize, Serialize};

use crate::{OpenError, ReaderKey, ReaderKeys, SealError, salt::mac, tree};

const VERSION: &str = "cairn/1";
/// A field key encrypts one value once.
const NONCE: [u8; 12] = [0; 12];

/// A signing key, and the reader key that it has published.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reader {
    /// The signing key.
    pub id: PublicKey,
    /// The reader key.
    pub key: ReaderKey,
}

/// The members are in alphabetical order, so that its JSON is canonical.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Envelope {
    #[serde(skip_serializing_if = "Option::is_none")]
    check: Option<Hash>,
    #[serde(skip_serializing_if = "String::is_empty")]
    ciphertext: String,
    key_hash: Hash,
    pub(crate) readers: Vec<Slot>,
    sealed: String,
}

/// The field key, encrypted for one reader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Slot {
    pub(crate) key: ReaderKey,
    pub(crate) reader: PublicKey,
    wrapped: String,
}

/// An upper bound for the size of an envelope.
pub fn sealed_bytes_max(value_bytes: usize, readers: usize) -> usize {
    256 + 2 * padded(value_bytes) + 320 * readers
}

/// Whether a value has the form of an envelope. Only opening it shows that it is a valid one.
pub fn is_envelope(value: &Value<'_>) -> bool {
    value.get("sealed").and_then(Value::as_str).is_some_and(|it| it.starts_with("cairn/"))
}

pub(crate) fn info(context: Hash, path: &str) -> String {
    format!("cairn/sealed/1\n{context}\n{path}")
}

pub(crate) fn padded(bytes: usize) -> usize {
    if bytes <= 1024 { bytes.max(64).next_power_of_two() } else { bytes.next_multiple_of(1024) }
}

impl Slot {
    pub(crate) fn new(
        reader: &Reader,
        field_key: &[u8; 32],
        info: &str,
    ) -> Result<Self, SealError> {
        let wrapped = reader.key.wrap(field_key, info).ok_or(SealError::WeakKey(reader.id))?;
        Ok(Self { key: reader.key, reader: reader.id, wrapped })
    }
}

impl Envelope {
    pub(crate) fn seal(
        value: &Value<'_>,
        info: &str,
        readers: &[Reader],
        signer: Option<&SigningKey>,
    ) -> Result<Self, SealError> {
        let field_key = clock::random();
        let key_hash = hash_of(&field_key);
        let slots = readers.iter().map(|reader| Slot::new(reader, &field_key, info));
        let header = Self {
            check: signer.map(|signer| check(signer, key_hash, value)),
            ciphertext: String::new(),
            key_hash,
            readers: slots.collect::<Result<_, _>>()?,
            sealed: VERSION.to_owned(),
        };
        Ok(header.with_value(tree::text(value, Spelling::Written), &field_key, info))
    }

    pub(crate) fn with_value(self, value: String, field_key: &[u8; 32], info: &str) -> Self {
        let mut bytes = value.into_bytes();
        bytes.resize(padded(bytes.len()), b' ');
        let nonce = Nonce::assume_unique_for_key(NONCE);
        cipher(field_key)
            .seal_in_place_append_tag(nonce, self.associated_data(info), &mut bytes)
            .expect("a value is shorter than the limit of GCM");
        Self { ciphertext: hex::encode(bytes), ..self }
    }

    /// Accepts only the one spelling that [`Envelope::to_json`] writes.
    pub(crate) fn read(canonical: &str) -> Result<Self, OpenError> {
        if tree::parse(canonical.as_bytes()).get("sealed").and_then(Value::as_str) != Some(VERSION)
        {
            return Err(OpenError::Version);
        }
        let is_exact = |it: &Self| {
            it.to_json() == canonical
                && it.ciphertext.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
                && (1..=READERS_MAX).contains(&it.readers.len())
        };
        serde_json::from_str(canonical).ok().filter(is_exact).ok_or(OpenError::Malformed)
    }

    pub(crate) fn to_json(&self) -> String {
        serde_json::to_string(self).expect("all names are texts")
    }

    /// The key in a slot, if it is the one to which the envelope commits.
    pub(crate) fn field_key(&self, slot: &Slot, keys: &ReaderKeys, info: &str) -> Option<[u8; 32]> {
        keys.field_key(&slot.key, &slot.wrapped, info).filter(|it| hash_of(it) == self.key_hash)
    }

    /// The JSON text of the value.
    pub(crate) fn open(&self, field_key: &[u8; 32], info: &str) -> Result<String, OpenError> {
        let mut bytes = hex::decode(&self.ciphertext).map_err(|_| OpenError::Malformed)?;
        let nonce = Nonce::assume_unique_for_key(NONCE);
        let clear = cipher(field_key).open_in_place(nonce, self.associated_data(info), &mut bytes);
        let value = json::parse(clear.map_err(|_| OpenError::Changed)?, Strictness::Strict);
        value.map(|it| tree::text(&it, Spelling::Written)).map_err(|_| OpenError::Malformed)
    }

    /// Whether the signer has sealed this value. `None` if the envelope cannot tell.
    pub(crate) fn has_value(&self, value: &Value<'_>, signer: &SigningKey) -> Option<bool> {
        self.check.map(|it| it == check(signer, self.key_hash, value))
    }

    fn associated_data(&self, info: &str) -> Aad<String> {
        let header = Self { ciphertext: String::new(), ..self.clone() };
        Aad::from(format!("{info}\n{}", header.to_json()))
    }
}

fn check(signer: &SigningKey, key_hash: Hash, value: &Value<'_>) -> Hash {
    mac(signer, &format!("cairn/check/1\n{key_hash}\n{}", tree::text(value, Spelling::Python)))
}

fn hash_of(field_key: &[u8; 32]) -> Hash {
    let hash = digest(&SHA256, format!("cairn/key/1\n{}", Hash(*field_key)).as_bytes());
    Hash(hash.as_ref().try_into().expect("SHA-256 has 32 bytes"))
}

fn cipher(field_key: &[u8; 32]) -> LessSafeKey {
    LessSafeKey::new(UnboundKey::new(&AES_256_GCM, field_key).expect("the key has 256 bits"))
}
