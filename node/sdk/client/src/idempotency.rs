//! Idempotency keys: a call that is repeated finds the transaction of its first run.

use std::collections::HashMap;

use cairn_base::clock;
use cairn_keys::former_keys;
use cairn_ledger::{
    idempotency::IdempotencyKey,
    ids::Hash,
    json::{self, Strictness},
};
use cairn_seal::{Sealed, in_clear};

use crate::{
    Client, Difference, Error, Fault, Height, Notice, Parsed, PaymentError, Protection, PublicKey,
    Result, SealingError, Sent, Signed, SigningKey, TransactionId, Transfer, Transient,
    erased::erased_in, http::Response, sending::signed_transaction, terms::repeatable,
    transfer::payment::Payment, writes::has_request,
};

/// The key for a text, if there is one. Fails on a ledger that takes no writes.
pub(crate) fn key_of(
    client: &Client,
    payer: PublicKey,
    text: Option<&str>,
) -> Result<Option<IdempotencyKey>> {
    let Some(text) = text else { return Ok(None) };
    if text.trim().is_empty() {
        return Err(PaymentError::BlankIdempotencyKey.into());
    }
    client.check_writable()?;
    Ok(Some(IdempotencyKey::of_text(payer, text)))
}

/// The keys for texts of one payer.
pub(crate) fn keys_of(payer: PublicKey, texts: &[impl AsRef<str>]) -> Vec<IdempotencyKey> {
    texts.iter().map(|text| IdempotencyKey::of_text(payer, text.as_ref())).collect()
}

/// A key that makes the body of a transaction differ from that of every other call. It stands among the
/// terms, which no schema sees, and depends on no clock.
pub(crate) fn random_key(payer: PublicKey) -> IdempotencyKey {
    IdempotencyKey { payer, hash: Hash(clock::random()) }
}

/// A random text for an idempotency key.
pub(crate) fn random_name() -> String {
    Hash(clock::random()).to_string()
}

impl Client {
    /// Whether a committed transaction has the idempotency key with this text.
    pub(crate) fn has_used(&self, payer: PublicKey, text: &str) -> Result<bool> {
        Ok(Earlier::find(self, &IdempotencyKey::of_text(payer, text), Height(0))?.is_some())
    }
}

#[doc(hidden)]
impl Client {
    /// Those of these committed transactions that few requests can read, with their ids and signatures checked. The
    /// caller reads the others one by one: they are erased or pruned, or the client is certified.
    pub fn signed_transactions(&self, ids: &[TransactionId]) -> HashMap<TransactionId, Parsed> {
        let read = self.transactions_in_bulk(ids).into_values().collect();
        let signed = self.self_evident(read);
        signed.map(|transaction| (transaction.id(), Parsed::clone(&transaction))).collect()
    }

    /// Whether this ledger has committed a transfer under its idempotency key. It sends nothing. If `read`, a result of
    /// [`Client::signed_transactions`], has that key, the key is not looked up.
    ///
    /// # Errors
    /// [`PaymentError::IdempotencyKeyUsed`] if another payment has the key.
    pub fn has_committed(
        &self,
        transfer: &Transfer,
        keys: &[&SigningKey],
        read: Option<&Parsed>,
    ) -> Result<bool> {
        let payment = Payment::by(transfer, self, keys)?;
        let payer = keys.first().copied();
        let has_key = |transaction: &&Parsed| {
            payment.keys_that_may_be_used().any(|key| transaction.idempotency_key() == Some(key))
        };
        let Some(transaction) = read.filter(has_key).cloned() else {
            return Ok(payment.earlier(self, Height(0), payer)?.is_some());
        };
        let sent = Sent {
            id: transaction.id(),
            asset: transaction.asset(),
            is_committed: true,
            height: None,
            index: None,
            resubmitted: true,
        };
        payment.same_as(Earlier { transaction, sent }, self, payer).map(|_| true)
    }
}

#[doc(hidden)]
impl Transfer {
    /// Writes the SHA-256 of a text as the term `idempotency.request`, which no seal hides and no schema sees.
    pub fn with_request(self, text: &str) -> Self {
        let mut transfer = self;
        transfer.request = Some(text.to_owned());
        transfer
    }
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
        Self::shown(client, &answer, |it| it.idempotency_key() == Some(key)).map(Some)
    }

    /// The transaction in an answer, which must be signed or confirmed, and pass a test.
    pub(crate) fn shown(
        client: &Client,
        answer: &Response,
        is_it: impl Fn(&Parsed) -> bool,
    ) -> Result<Self> {
        let report = answer.json()?;
        let transaction = match signed_transaction(&report) {
            Some(signed) if client.has_rightful_signers(&signed) => Some(Parsed::clone(&signed)),
            Some(_) => {
                return Err(
                    client.unconfirmed(Transient::Unconfirmed("the signer of the transaction"))
                );
            }
            None => erased_in(&report).map(|it| client.confirm_erased(it)).transpose()?,
        };
        let transaction =
            transaction.filter(is_it).ok_or_else(|| answer.invalid(Fault::OtherIdempotencyKey))?;
        client.note_if_erased(&transaction);
        let sent = Sent { resubmitted: true, ..Sent::of(&report, answer, transaction.bytes())? };
        Ok(Self { transaction, sent })
    }

    /// Whether it has the data and metadata of a draft in clear, apart from terms that depend on the moment of a call.
    pub(crate) fn has_content(
        &self,
        client: &Client,
        draft: &[u8],
        signer: Option<&SigningKey>,
    ) -> bool {
        let own = self.transaction.bytes();
        let is_erased = self.transaction.mark().is_some();
        let sealed = Sealed::read(own);
        let formers = signer.map(former_keys).unwrap_or_default();
        let has_signed = |key: &&SigningKey| {
            !key.is_external() && self.transaction.signing_keys().any(|it| it.1 == key.signer())
        };
        let signer = signer.into_iter().chain(formers.iter().map(|key| &**key)).find(has_signed);
        let (equal, is_certain) = sealed.compare(draft, signer);
        if !is_certain {
            client.notify(&Notice::NotCompared(self.sent.id));
        }
        let content = |bytes: &[u8]| {
            let whole = json::parse(bytes, Strictness::Strict).ok()?;
            let mut text = repeatable(whole.get("metadata")?, is_erased);
            let data = whole.get("asset")?.get("data").filter(|_| !is_erased);
            json::write_canonical(data.unwrap_or(&json::Value::Null), &mut text);
            Some(text)
        };
        let draft = sealed.nested(draft);
        content(in_clear(own, &equal).as_bytes()).is_some_and(|it| Some(it) == content(&draft))
    }

    /// Metadata with its term `idempotency`, if that has one of these hashes of a request.
    pub(crate) fn with_request(&self, metadata: &str, requests: &[String]) -> String {
        let used = requests.iter().find(|request| has_request(&self.transaction, request));
        match self.transaction.idempotency_key().zip(used) {
            Some((key, request)) => key.add_with(Some(request), metadata),
            None => metadata.to_owned(),
        }
    }

    /// Fails unless it seals the fields of a draft for the readers that the caller has named, or is erased.
    pub(crate) fn with_readers(self, draft: &[u8], protection: &Protection) -> Result<Self> {
        let unmet = protection.unmet(draft, &Sealed::read(self.transaction.bytes()));
        match unmet.filter(|_| self.transaction.mark().is_none()) {
            Some(field) => {
                Err(SealingError::OtherReaders { id: self.sent.id, field: field.to_owned() }.into())
            }
            None => Ok(self),
        }
    }

    /// The error for a call that differs from the first one.
    pub(crate) fn differs(&self, difference: Difference) -> Error {
        PaymentError::IdempotencyKeyUsed { id: self.transaction.id(), difference }.into()
    }

    pub(crate) fn signed(self) -> Signed {
        Signed { bytes: self.transaction.bytes().to_vec(), is_committed: true }
    }
}
