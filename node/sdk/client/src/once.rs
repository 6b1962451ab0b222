//! Makes any write, or a group of them, once for an idempotency key.
//!
//! Each transaction has a keyed hash of the caller's request in its term `idempotency`. So a repetition is recognised
//! whatever has changed in the ledger since, and nobody else can test a guess at the request.

use std::thread;

use cairn_ledger::{idempotency::IdempotencyKey, ids::Hash};
use ring::hmac;

use crate::{
    AuthorityAct, ClassDefinition, Client, Create, Difference, EscrowEnd, FreezeTarget,
    PaymentError, Prepared, RegisterRules, Result, Seals, Sent, SigningKey, Transfer, Update, Wait,
    idempotency::{Earlier, key_of, random_name},
    moves::PAUSE,
    sending::{checked_metadata, is_overtaken, until_decided},
    terms::value_of,
};

/// How often a write chooses its outputs, or a freeze its number, when another transaction comes first.
const ATTEMPTS_MAX: usize = 20;

/// The time in which a group must be committed, in milliseconds.
const GROUP_WITHIN_MS: u64 = 120_000;

/// What one key signs, for [`Client::write_once`].
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Write<'a> {
    /// A version of a class.
    Class(&'a ClassDefinition, &'a RegisterRules),
    /// A transfer without an idempotency key of its own. Alone, [`Client::transfer`] is faster.
    Transfer(&'a Transfer),
    /// A claim or a refund.
    EscrowEnd(&'a EscrowEnd, &'a Seals),
    /// A revision of a record.
    Update(&'a Update),
    /// The first transaction of a reassignment or a withdrawal.
    Act(&'a AuthorityAct),
    /// A freeze or its end.
    Freeze {
        /// What it stops.
        target: &'a FreezeTarget,
        /// `false` ends a freeze.
        frozen: bool,
        /// The reason, which is published.
        reason: &'a str,
    },
}

/// An idempotency key, and the request for which it stands.
#[derive(Clone, Debug)]
pub struct NamedRequest {
    key: String,
    request: String,
}

/// The term `idempotency` of one transaction.
struct Term {
    key: IdempotencyKey,
    /// The keyed hash of the request.
    request: String,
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

impl Client {
    /// Commits writes, all or none, and returns their transactions in order. With a name that its signers have used for
    /// the same request, it returns the transactions of that call. A freeze that changes nothing has no transaction, and
    /// does not use up its key.
    ///
    /// # Errors
    /// [`PaymentError::IdempotencyKeyUsed`] if a signer has used the key for another request.
    pub fn write_once(
        &self,
        writes: &[(Write<'_>, &SigningKey)],
        name: Option<&NamedRequest>,
    ) -> Result<Vec<Sent>> {
        let may_retry = writes.iter().any(|(write, _)| write.depends_on_choice());
        // A validator can call a transaction refused and pass it on. With a key, signing again is safe all the same.
        let drawn = (name.is_none() && may_retry).then(|| NamedRequest::new(random_name(), ""));
        let terms = self.terms_of(writes, name.or(drawn.as_ref()))?;
        if name.is_some()
            && let Some(earlier) = self.earlier_writes(&terms)?
        {
            return Ok(earlier);
        }
        let mut attempts = 1..ATTEMPTS_MAX;
        loop {
            let error = match self.attempt_writes(writes, &terms) {
                Ok(sent) => return Ok(sent),
                Err(error) => error,
            };
            // Another call with the same key may have been faster.
            match self.earlier_writes(&terms) {
                Ok(Some(earlier)) => return Ok(earlier),
                Ok(None) if may_retry && is_overtaken(&error) && attempts.next().is_some() => {
                    thread::sleep(PAUSE);
                }
                Ok(None) if may_retry && is_overtaken(&error) => {
                    return Err(PaymentError::Contended(ATTEMPTS_MAX).into());
                }
                Ok(None) => return Err(error),
                Err(_) if matches!(error, crate::Error::OutcomeUnknown { .. }) => {
                    return Err(error);
                }
                Err(other) => return Err(other),
            }
        }
    }

    /// One term for each write, or none without a name. The first write of each signer has the key itself, so the ledger
    /// also notices a request that has the same signers in another order.
    fn terms_of(
        &self,
        writes: &[(Write<'_>, &SigningKey)],
        name: Option<&NamedRequest>,
    ) -> Result<Vec<Term>> {
        let Some(name) = name else { return Ok(Vec::new()) };
        let text = &name.key;
        let (_, first) = writes.first().ok_or(PaymentError::NoKey)?;
        // This checks the text and the protocol.
        key_of(self, first.public(), Some(text.as_str()))?;
        let mut terms: Vec<Term> = Vec::new();
        for (_, signer) in writes {
            let payer = signer.public();
            let key = match terms.iter().filter(|it| it.key.payer == payer).count() {
                0 => IdempotencyKey::of_text(payer, text),
                before => IdempotencyKey::of_text(payer, &format!("{text}\0write {before}")),
            };
            terms.push(Term { key, request: name.hash_for(&key, signer) });
        }
        Ok(terms)
    }

    /// The committed transactions of these terms. It sees every block that was decided before the call.
    fn earlier_writes(&self, terms: &[Term]) -> Result<Option<Vec<Sent>>> {
        if terms.is_empty() {
            return Ok(None);
        }
        let height = self.current_height()?;
        let mut found = Vec::new();
        for term in terms {
            let Some(earlier) = Earlier::find(self, &term.key, height)? else { continue };
            if !term.is_in(&earlier) {
                return Err(earlier.differs(Difference::Request));
            }
            found.push(earlier.sent);
        }
        // A group that was committed during these reads is found whole after the next attempt.
        Ok(Some(found).filter(|it| it.len() == terms.len()))
    }

    fn attempt_writes(
        &self,
        writes: &[(Write<'_>, &SigningKey)],
        terms: &[Term],
    ) -> Result<Vec<Sent>> {
        let signers = Vec::from_iter(writes.iter().map(|(_, signer)| *signer));
        let mut members = Vec::new();
        for (at, (write, signer)) in writes.iter().enumerate() {
            members.extend(write.prepare(self, signer, terms.get(at))?);
        }
        if members.len() < 2 {
            return members.into_iter().map(|it| self.send_until_decided(it, &signers)).collect();
        }
        let mut group =
            self.bind(&members, self.ledger_time_ms()?.saturating_add(GROUP_WITHIN_MS))?;
        group.try_sign(&signers)?;
        let signed = group.signed()?;
        until_decided(self, &signed[0], || self.send_group(&signed, Wait::Committed))
    }
}

impl Write<'_> {
    /// Whether another transaction may do the same after this one has lost to a rival.
    fn depends_on_choice(&self) -> bool {
        matches!(self, Self::Transfer(_) | Self::Act(_) | Self::Freeze { .. })
    }

    /// Envelopes are bound to the terms, so a write that can have some gets its term before it is sealed.
    fn prepare(
        &self,
        client: &Client,
        signer: &SigningKey,
        term: Option<&Term>,
    ) -> Result<Option<Prepared>> {
        let signers = [signer.public()];
        let with_term = |metadata: &str| -> Result<String> {
            let metadata = checked_metadata(metadata)?;
            Ok(term.map_or_else(|| metadata.to_owned(), |it| it.add_to(metadata)))
        };
        let unsealed = match *self {
            Self::Transfer(transfer) => {
                let transfer = transfer.clone().metadata(with_term(&transfer.metadata)?);
                return client.prepare_member(&transfer, signer.public()).map(Some);
            }
            Self::Update(update) => {
                let update = update.clone().metadata(with_term(&update.metadata)?);
                return client.prepare_update(&update, &signers).map(Some);
            }
            Self::EscrowEnd(end, seals) => {
                let mut end = end.clone();
                end.metadata = with_term(&end.metadata)?;
                let draft = end.prepare(signer)?;
                return end.protection(client, seals)?.apply(draft, None).map(Some);
            }
            Self::Class(class, rules) => Some(client.prepare_register(class, rules, &signers)?),
            Self::Act(act) => Some(client.prepare_act(act, &signers)?),
            Self::Freeze { target, frozen, reason } => {
                client.prepare_freeze(target, frozen, reason, &signers)?
            }
        };
        match (unsealed, term) {
            (Some(draft), Some(term)) => {
                Ok(Some(cairn_seal::with_terms(&draft, &term.add_to("null"))?))
            }
            (draft, _) => Ok(draft),
        }
    }
}

impl Term {
    fn add_to(&self, metadata: &str) -> String {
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
