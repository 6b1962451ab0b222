//! Recognises a request that the ledger has already.
//!
//! Each transaction has a keyed hash of the caller's request in its term `idempotency`. So a repetition is recognised
//! whatever has changed in the ledger since, and nobody else can test a guess at the request.

use cairn_ledger::{idempotency::IdempotencyKey, ids::Hash};
use ring::hmac;

use super::WriteRequest;
use crate::{
    Client, Create, Difference, Height, Result, Sent, SigningKey, Transfer, idempotency::Earlier,
    terms::value_of,
};

/// An idempotency key, and the request for which it stands.
#[derive(Clone, Debug)]
pub struct NamedRequest {
    key: String,
    request: String,
}

/// The term `idempotency` of one transaction.
#[derive(Clone, Debug)]
pub(crate) struct Term {
    pub(crate) key: IdempotencyKey,
    /// The keyed hash of the request.
    pub(crate) request: String,
}

impl NamedRequest {
    /// `key` is as in [`Transfer::idempotency_key`]. `request` is any text that only a repetition has too.
    pub fn new(key: impl Into<String>, request: impl Into<String>) -> Self {
        Self { key: key.into(), request: request.into() }
    }

    /// The hash of the request for one idempotency key, keyed with the secret of its payer.
    fn hash_for(&self, key: &IdempotencyKey, payer: &SigningKey) -> String {
        let secret = hmac::Key::new(hmac::HMAC_SHA256, &request_secret(payer));
        let text = format!("cairn/request/1 {} {}", key.hash, self.request);
        Hash(hmac::sign(&secret, text.as_bytes()).as_ref().as_chunks().0[0]).to_string()
    }

    fn first_hash(&self, payer: &SigningKey) -> String {
        self.hash_for(&IdempotencyKey::of_text(payer.public(), &self.key), payer)
    }
}

impl Transfer {
    /// Like [`Transfer::idempotency_key`], but only a call with the same request is a repetition. So a payer with an
    /// external signer notices other sealed values too.
    pub fn named_request(self, name: &NamedRequest, payer: &SigningKey) -> Self {
        let mut transfer = self.idempotency_key(name.key.as_str());
        transfer.request = Some(name.first_hash(payer));
        transfer
    }
}

impl Create {
    /// Names the creation and its request: see [`Transfer::named_request`].
    pub fn named_request(self, name: &NamedRequest, issuer: &SigningKey) -> Self {
        let mut creation = self.idempotency_key(name.key.as_str());
        creation.request = Some(name.first_hash(issuer));
        creation
    }
}

impl WriteRequest {
    /// The term of each step. A step has none if the request has no name, or the step has an idempotency key of its own.
    /// The first step of each signer has the key itself, so the ledger also notices a request that has the same signers
    /// in another order.
    pub(crate) fn terms(&self) -> Vec<Option<Term>> {
        let mut terms: Vec<Option<Term>> = Vec::new();
        for step in &self.steps {
            let name = self.name.as_ref().filter(|_| !step.has_own_key());
            let payer = step.payer().public();
            let before = terms.iter().flatten().filter(|term| term.key.payer == payer).count();
            terms.push(name.map(|name| {
                let key = match before {
                    0 => IdempotencyKey::of_text(payer, &name.key),
                    _ => IdempotencyKey::of_text(payer, &format!("{}\0write {before}", name.key)),
                };
                Term { key, request: name.hash_for(&key, step.payer()) }
            }));
        }
        terms
    }
}

impl NamedRequest {
    pub(crate) fn key(&self) -> &str {
        &self.key
    }
}

impl Client {
    /// For each request, the transactions of its steps with a term, if the ledger has them at `min_height` or later. The
    /// outer error is one that every request would get.
    pub(crate) fn repetitions(
        &self,
        requests: &[&WriteRequest],
        min_height: Height,
    ) -> Result<Vec<Result<Option<Vec<Sent>>>>> {
        Ok(requests.iter().map(|request| self.repetition(request, min_height)).collect())
    }

    fn repetition(&self, request: &WriteRequest, min_height: Height) -> Result<Option<Vec<Sent>>> {
        let terms = Vec::from_iter(request.terms().into_iter().flatten());
        let mut found = Vec::new();
        for term in &terms {
            let Some(earlier) = Earlier::find(self, &term.key, min_height)? else { continue };
            if !term.is_in(&earlier) {
                return Err(earlier.differs(Difference::Request));
            }
            found.push(earlier.sent);
        }
        // A group that was committed during these reads is found whole after the next attempt.
        Ok(Some(found).filter(|sent| !sent.is_empty() && sent.len() == terms.len()))
    }

    /// Those of these committed transactions that few requests can read. The caller reads the others one by one.
    pub(crate) fn transactions_in_bulk(
        &self,
        _ids: &[crate::TransactionId],
    ) -> std::collections::HashMap<crate::TransactionId, crate::Parsed> {
        std::collections::HashMap::new()
    }
}

impl Term {
    pub(crate) fn add_to(&self, metadata: &str) -> String {
        self.key.add_with(Some(&self.request), metadata)
    }

    /// An erasure removes the hash, so an erased transaction counts for every request.
    fn is_in(&self, earlier: &Earlier) -> bool {
        let own = format!(r#"{{"metadata":{}}}"#, self.add_to("null"));
        let found = request_in(&String::from_utf8_lossy(earlier.transaction.bytes()));
        earlier.transaction.mark().is_some() || found.is_some() && found == request_in(&own)
    }
}

/// A secret that is the same for a key in a file and in a signer: the seed that [`SigningKey::external`] derives.
fn request_secret(signer: &SigningKey) -> Vec<u8> {
    if signer.is_external() {
        signer.seed().to_vec()
    } else {
        // The given key may have entropy.
        SigningKey::from_seed(signer.seed()).sign(b"cairn/secret/1")[32..].to_vec()
    }
}

fn request_in(transaction: &str) -> Option<String> {
    let transaction = value_of("transaction", transaction).ok()?;
    let term = transaction.get("metadata")?.get("$cairn")?.get("idempotency")?;
    Some(term.get("request")?.as_str()?.to_owned())
}
