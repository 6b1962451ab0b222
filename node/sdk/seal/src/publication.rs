//! The statement by which a reader publishes a key.

use cairn_ledger::{
    idempotency::IdempotencyKey,
    ids::{ChainId, Hash, PublicKey},
    signature::SigningKey,
    terms::{Subject, Terms},
    transaction::{
        Admitted,
        build::{self, Share},
    },
};

use crate::{Derived, Fields, ReaderKey, protect, tree};

const TAG: &[u8; 16] = b"cairn/reader-key";

/// The place of one key of a reader. The ledger commits one statement for each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Publication {
    /// The chain.
    pub chain: ChainId,
    /// The reader's signing key.
    pub reader: PublicKey,
    /// The number of the key, from 1.
    pub number: u64,
}

impl Publication {
    /// Whether an idempotency key is that of a publication.
    pub fn uses(key: &IdempotencyKey) -> bool {
        key.hash.0.starts_with(TAG)
    }

    /// The key by which its statement is found. It is no hash, so no text of a payment can take it.
    pub fn idempotency_key(&self) -> IdempotencyKey {
        let mut key = [0; 32];
        key[..16].copy_from_slice(TAG);
        key[24..].copy_from_slice(&self.number.to_be_bytes());
        IdempotencyKey { payer: self.reader, hash: Hash(key) }
    }

    /// The signed statement, the same one each time. `None` unless `signer` is the reader.
    pub fn sign(&self, key: ReaderKey, signer: &SigningKey) -> Option<Vec<u8>> {
        let about = Some(Subject::Key(self.reader));
        let terms = Terms { chain: Some(self.chain), about, ..Terms::default() };
        let metadata = self.idempotency_key().add_to(&terms.add_to("null").ok()?);
        let data = format!(r#"{{"reader_key":"{key}"}}"#);
        let output = [Share::to(self.reader, 1)];
        let draft = build::prepare_create(&data, &metadata, &output, &[self.reader]).ok()?;
        let salt = Derived::of(&draft.to_json(), signer, 0).salt;
        let mut statement = protect(&draft, salt, &Fields::new(), None).ok()?;
        statement.sign(&[signer]);
        statement.signed()
    }

    /// The key in a statement, if the reader alone has signed it for this place.
    pub fn key_in(&self, statement: &Admitted) -> Option<ReaderKey> {
        let terms = statement.terms()?;
        let is_it = statement.signers(0).eq([&self.reader])
            && terms.about == Some(Subject::Key(self.reader))
            && terms.chain == Some(self.chain)
            && statement.idempotency_key() == Some(&self.idempotency_key());
        let mut statement = tree::parse(statement.bytes());
        let key = tree::field(&mut statement, "data.reader_key")?.as_str()?;
        serde_json::from_value(key.into()).ok().filter(|_| is_it)
    }
}
