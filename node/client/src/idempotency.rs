//! Idempotency keys: a call that is repeated finds the transaction of its first run.

use cairn_base::clock;
use cairn_ledger::{
    idempotency::IdempotencyKey,
    ids::Hash,
    json::{self, Strictness},
};

use crate::{
    Client, Difference, Error, Fault, Height, Parsed, PaymentError, PublicKey, Result, Sent,
    Signed, sending::signed_transaction, terms::repeatable,
};

/// The key for a text, if there is one. Fails on a chain without such keys.
pub(crate) fn key_of(
    client: &Client,
    payer: PublicKey,
    text: Option<&str>,
) -> Result<Option<IdempotencyKey>> {
    let Some(text) = text else { return Ok(None) };
    if text.trim().is_empty() {
        return Err(PaymentError::BlankIdempotencyKey.into());
    }
    let protocol = client.status()?.rules();
    if !protocol.has_idempotency_keys() {
        return Err(PaymentError::NoIdempotencyKeys(protocol).into());
    }
    Ok(Some(IdempotencyKey::of_text(payer, text)))
}

/// A key that makes the body of a transaction differ from that of every other call. It stands among the
/// terms, which no schema sees, and depends on no clock.
pub(crate) fn random_key(payer: PublicKey) -> IdempotencyKey {
    IdempotencyKey { payer, hash: Hash(clock::random()) }
}

/// The committed transaction of a key.
pub(crate) struct Earlier {
    pub(crate) transaction: Parsed,
    pub(crate) sent: Sent,
}

impl Earlier {
    /// Looks for it at `min_height` or later.
    pub(crate) fn find(
        client: &Client,
        key: &IdempotencyKey,
        min_height: Height,
    ) -> Result<Option<Self>> {
        let IdempotencyKey { payer, hash } = key;
        let path = format!("/api/v2/idempotency-keys/{payer}/{hash}");
        let Some(answer) = client.read_found(&path, min_height)? else { return Ok(None) };
        let report = answer.json()?;
        let signed = signed_transaction(&report)
            .filter(|it| it.idempotency_key() == Some(key))
            .ok_or_else(|| answer.invalid(Fault::OtherIdempotencyKey))?;
        let sent = Sent { resubmitted: true, ..Sent::of(&report, &answer, signed.bytes())? };
        Ok(Some(Self { transaction: Parsed::clone(&signed), sent }))
    }

    /// Whether the part of the transaction at a path equals a JSON text, in the form that is signed.
    pub(crate) fn has(&self, path: &[&str], text: &str) -> bool {
        let canonical = |bytes, path: &[&str]| {
            let (whole, mut text) = (json::parse(bytes, Strictness::Strict).ok()?, Vec::new());
            json::write_canonical(
                path.iter().try_fold(&whole, |it, name| it.get(name))?,
                &mut text,
            );
            Some(text)
        };
        canonical(self.transaction.bytes(), path)
            .is_some_and(|it| Some(it) == canonical(text.as_bytes(), &[]))
    }

    /// Whether it has this metadata, apart from terms that depend on the moment of a call.
    pub(crate) fn has_metadata(&self, text: &str) -> bool {
        let parse = |bytes| json::parse(bytes, Strictness::Strict).ok();
        let own = parse(self.transaction.bytes()).and_then(|it| it.get("metadata").map(repeatable));
        own.is_some() && own == parse(text.as_bytes()).as_ref().map(repeatable)
    }

    /// The error for a call that differs from the first one.
    pub(crate) fn differs(&self, difference: Difference) -> Error {
        PaymentError::IdempotencyKeyUsed { id: self.transaction.id(), difference }.into()
    }

    pub(crate) fn signed(self) -> Signed {
        Signed { bytes: self.transaction.bytes().to_vec(), is_committed: true }
    }
}
