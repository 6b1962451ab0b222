//! Recognises a request that the ledger has already.
//!
//! Each transaction has a keyed hash of the caller's request in its term `idempotency`. So a repetition is recognised
//! whatever has changed in the ledger since, and nobody else can test a guess at the request. An erasure
//! and pruning remove that hash, and `remains` then compares what is left.

mod remains;
mod secrets;
pub(super) mod uses;

use std::sync::Arc;

use cairn_keys::former_keys;
use cairn_ledger::{idempotency::IdempotencyKey, ids::Hash};
use ring::hmac;
use sha2::{Digest, Sha256};

pub(crate) use self::secrets::RequestSecrets;
use self::{
    secrets::request_secret,
    uses::{KeyUse, WantedKey},
};
use super::{Change, Step, WriteRequest};
use crate::{
    Client, Create, Height, Parsed, PublicKey, Result, Sent, SigningKey, Transfer, terms::value_of,
};

/// An idempotency key, and the request for which it stands.
#[derive(Clone, Debug)]
pub struct NamedRequest {
    key: String,
    /// The texts under which the ledger may have the request, in the order in which they count. `key` is among them.
    spellings: Vec<String>,
    request: String,
}

/// What a ledger has under the key of a [`NamedRequest`]. Of the answers of several shards, the greatest counts.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NameUse {
    /// Nothing.
    Unused,
    /// Another request, or a closing.
    OtherRequest,
    /// An erased or pruned transaction, which any request may have made.
    Unreadable,
    /// This request.
    SameRequest,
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
        let key = key.into();
        Self { spellings: vec![key.clone()], key, request: request.into() }
    }

    /// Makes these texts one with its key. The first text that is used counts, and a new write has the key itself.
    #[doc(hidden)]
    #[must_use]
    pub fn spelled(self, mut spellings: Vec<String>) -> Self {
        if !spellings.contains(&self.key) {
            spellings.push(self.key.clone());
        }
        Self { spellings, ..self }
    }

    /// Its idempotency key.
    #[doc(hidden)]
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Its key in each spelling, for a payer's first step.
    pub(super) fn wanted_keys(&self, payer: PublicKey) -> impl Iterator<Item = WantedKey> {
        self.spellings.iter().map(move |text| self.wanted(IdempotencyKey::of_text(payer, text)))
    }

    /// The same with the concealed form of its key among the spellings.
    pub(super) fn in_all_forms(&self, client: &Client, payer: &SigningKey) -> Self {
        let concealed = client.key_forms(payer, &self.key).into_iter().skip(1);
        let spellings = self.spellings.iter().cloned().chain(concealed).collect();
        Self { spellings, ..self.clone() }
    }

    fn wanted(&self, key: IdempotencyKey) -> WantedKey {
        WantedKey { key, closing_mark: self.closing_mark(key.payer) }
    }

    /// The key that only a closing uses.
    pub(super) fn closing_mark(&self, payer: PublicKey) -> IdempotencyKey {
        IdempotencyKey::of_text(payer, &format!("{}\0closed", self.key))
    }

    /// Whether a transaction has its hash for an idempotency key, by the secret of the payer or of a former key.
    fn has_made(&self, client: &Client, transaction: &Parsed, payer: &SigningKey) -> bool {
        let is_by = |signer: &SigningKey| {
            let secret = client.0.state.request_secrets.of(signer);
            let hash = transaction.idempotency_key().map(|key| self.hash_with(key, &secret));
            hash.is_some_and(|hash| has_request(transaction, &hash))
        };
        is_by(payer) || former_keys(payer).iter().any(|former| is_by(former))
    }

    /// The hash of the request for one idempotency key, keyed with the secret of its payer.
    fn hash_with(&self, key: &IdempotencyKey, secret: &hmac::Key) -> String {
        let text = format!("cairn/request/1 {} {}", key.hash, self.request);
        Hash(hmac::sign(secret, text.as_bytes()).as_ref().as_chunks().0[0]).to_string()
    }

    /// Its hash by the payer, and those by the former keys.
    fn first_hashes(&self, payer: &SigningKey) -> (Option<String>, Vec<String>) {
        let key = IdempotencyKey::of_text(payer.public(), &self.key);
        let hash = |signer: &SigningKey| self.hash_with(&key, &request_secret(signer));
        (Some(hash(payer)), former_keys(payer).iter().map(|former| hash(former)).collect())
    }
}

impl Transfer {
    /// Like [`Transfer::idempotency_key`], but only a call with the same request is a repetition. So a payer with an
    /// external signer notices other sealed values too.
    pub fn named_request(self, name: &NamedRequest, payer: &SigningKey) -> Self {
        let mut transfer = self.idempotency_key(name.key.as_str());
        (transfer.request, transfer.former_requests) = name.first_hashes(payer);
        transfer
    }
}

impl Create {
    /// Names the creation and its request: see [`Transfer::named_request`].
    pub fn named_request(self, name: &NamedRequest, issuer: &SigningKey) -> Self {
        let mut creation = self.idempotency_key(name.key.as_str());
        (creation.request, creation.former_requests) = name.first_hashes(issuer);
        creation
    }
}

impl WriteRequest {
    /// The term of each step. A step has none if the request has no name, or the step has an idempotency key of its own.
    /// The first step of each signer has the key itself, so the ledger also notices a request that has the same signers
    /// in another order.
    pub(crate) fn terms(&self, client: &Client) -> Vec<Option<Term>> {
        self.terms_with(client, |name| self.keys(|_| name.key.clone()))
    }

    /// The same, with the concealed form of its key if a step seals that text.
    pub(crate) fn terms_to_publish(&self, client: &Client) -> Result<Vec<Option<Term>>> {
        if let Some(name) = self.concealable_name() {
            for step in &self.steps {
                if step.seals_text(client, &name.key)? {
                    self.steps
                        .iter()
                        .try_for_each(|step| client.check_former_keys(step.payer()))?;
                    return Ok(self.terms_with(client, |name| self.concealed_keys(client, name)));
                }
            }
        }
        Ok(self.terms(client))
    }

    /// Each form in which the ledger may have its name, in the order in which they count: the spellings, and then the
    /// concealed form.
    pub(crate) fn key_forms(&self, client: &Client) -> Vec<StepKeys> {
        let spellings = self.name.iter().flat_map(|name| &name.spellings);
        let mut forms = Vec::from_iter(spellings.map(|text| self.keys(|_| text.clone())));
        let Some(name) = self.concealable_name() else { return forms };
        // The payers may have been replaced at different times, and the keys of any one of them find a request.
        let formers = self.steps.iter().map(|step| former_keys(step.payer()).len()).max();
        forms.push(self.concealed_keys(client, name));
        for age in 0..formers.unwrap_or(0) {
            forms.push(self.keys(|payer| {
                let formers = former_keys(payer);
                client.concealed(formers.get(age).map_or(payer, |key| &**key), &name.key)
            }));
        }
        forms
    }

    /// That of a payment, or one that a gateway's caller has spelled. Other names, such as those of events, save the
    /// second lookup.
    fn concealable_name(&self) -> Option<&NamedRequest> {
        let pays = self.steps.iter().any(|step| step.paid_asset().is_some());
        self.name.as_ref().filter(|name| pays || name.spellings.len() > 1)
    }

    fn terms_with(
        &self,
        client: &Client,
        keys: impl FnOnce(&NamedRequest) -> StepKeys,
    ) -> Vec<Option<Term>> {
        let mut terms = vec![None; self.steps.len()];
        let Some(name) = &self.name else { return terms };
        for (at, key) in keys(name) {
            let secret = client.0.state.request_secrets.of(self.steps[at].payer());
            terms[at] = Some(Term { key, request: name.hash_with(&key, &secret) });
        }
        terms
    }

    fn concealed_keys(&self, client: &Client, name: &NamedRequest) -> StepKeys {
        self.keys(|payer| client.concealed(payer, &name.key))
    }

    /// The keys for the text that each payer has.
    fn keys(&self, text_of: impl Fn(&SigningKey) -> String) -> StepKeys {
        let mut keys = StepKeys::new();
        for (at, step) in self.steps.iter().enumerate().filter(|(_, step)| !step.has_own_key()) {
            let payer = step.payer().public();
            let before = keys.iter().filter(|(_, key)| key.payer == payer).count();
            keys.push((at, step_key(payer, &text_of(step.payer()), before)));
        }
        keys
    }
}

/// The index and the idempotency key of each step without a key of its own.
type StepKeys = Vec<(usize, IdempotencyKey)>;

/// The key of the step that comes after so many others of its payer.
pub(super) fn step_key(payer: PublicKey, text: &str, before: usize) -> IdempotencyKey {
    match before {
        0 => IdempotencyKey::of_text(payer, text),
        _ => IdempotencyKey::of_text(payer, &format!("{text}\0write {before}")),
    }
}

/// A step whose idempotency key is used.
struct UsedStep {
    at: usize,
    key_use: KeyUse,
}

impl Client {
    /// The texts under which the ledger may have a payment's idempotency key: the key itself, and the concealed form
    /// of a payment that seals it. Only the payer can compute that. Those of its former keys follow, the oldest last.
    #[doc(hidden)]
    pub fn key_forms(&self, payer: &SigningKey, text: &str) -> Vec<String> {
        let mut forms = vec![text.to_owned(), self.concealed(payer, text)];
        forms.extend(former_keys(payer).iter().map(|former| self.concealed(former, text)));
        forms
    }

    fn concealed(&self, payer: &SigningKey, text: &str) -> String {
        let secret = self.0.state.request_secrets.of(payer);
        let tag = hmac::sign(&secret, format!("cairn/reference/1\n{text}").as_bytes());
        Hash(tag.as_ref().as_chunks().0[0]).to_string()
    }

    /// What has used the key of each name of a payer, without its other spellings. Nothing is written.
    #[doc(hidden)]
    pub fn name_uses(&self, names: &[&NamedRequest], payer: &SigningKey) -> Result<Vec<NameUse>> {
        let key = |name: &NamedRequest| IdempotencyKey::of_text(payer.public(), &name.key);
        let wanted = Vec::from_iter(names.iter().map(|name| name.wanted(key(name))));
        let mut uses = Vec::new();
        for (name, key_use) in names.iter().zip(self.key_uses(&wanted, Height(0))?) {
            uses.push(match key_use? {
                None => NameUse::Unused,
                Some(key_use) if key_use.is_unreadable() => NameUse::Unreadable,
                Some(KeyUse::Stored(earlier))
                    if name.has_made(self, &earlier.transaction, payer) =>
                {
                    NameUse::SameRequest
                }
                Some(_) => NameUse::OtherRequest,
            });
        }
        Ok(uses)
    }

    /// For each request, the transaction of each of its steps, if the ledger has them at `min_height` or later. The outer
    /// error is one that every request would get. Unused keys take one request for each 1,000 steps.
    ///
    /// A step with a key of its own is found as a member of the group, and after pruning the error says that it cannot
    /// be. A request that has only such steps, or no name, is never found.
    pub(crate) fn repetitions(
        &self,
        requests: &[&WriteRequest],
        min_height: Height,
    ) -> Result<Vec<Result<Option<Vec<Sent>>>>> {
        let mut wanted = Vec::new();
        // For each request and form, the keys of the steps.
        let mut layouts = Vec::new();
        for request in requests {
            let layout = request.key_forms(self);
            if let Some(name) = &request.name {
                wanted.extend(layout.iter().flatten().map(|(_, key)| name.wanted(*key)));
            }
            layouts.push(layout);
        }
        let mut uses = self.key_uses(&wanted, min_height)?.into_iter();
        let mut outcomes = Vec::new();
        for (request, layout) in requests.iter().zip(layouts) {
            let used_steps = |keys: StepKeys| -> Result<Vec<UsedStep>> {
                let own = Vec::from_iter(uses.by_ref().take(keys.len()));
                let mut used = Vec::new();
                for ((at, _), key_use) in keys.into_iter().zip(own) {
                    used.extend(key_use?.map(|key_use| UsedStep { at, key_use }));
                }
                Ok(used)
            };
            let spellings = Vec::from_iter(layout.into_iter().map(used_steps));
            let first = spellings.into_iter().find(|used| !used.as_ref().is_ok_and(Vec::is_empty));
            outcomes.push(first.map(|used| self.repetition(request, &used?)).transpose());
        }
        Ok(outcomes)
    }

    /// The transactions of a request whose steps are not known any more. `signers` are all keys that may have signed it.
    /// After pruning nothing is compared, and only the transactions that have the key are found: see [`Sent::is_pruned`].
    ///
    /// # Errors
    /// [`crate::PaymentError::IdempotencyKeyUsed`] also if the transactions are erased, because any request would fit them.
    #[doc(hidden)]
    pub fn first_result(
        &self,
        name: &NamedRequest,
        signers: &[Arc<SigningKey>],
    ) -> Result<Option<Vec<Sent>>> {
        let payers = Vec::from_iter(signers.iter().map(|signer| signer.public()));
        let mut wanted = Vec::new();
        for text in &name.spellings {
            wanted.extend(payers.iter().map(|payer| name.wanted(step_key(*payer, text, 0))));
        }
        for signer in signers {
            let concealed = self.key_forms(signer, &name.key).into_iter().skip(1);
            wanted.extend(concealed.map(|text| name.wanted(step_key(signer.public(), &text, 0))));
        }
        let uses = self.key_uses(&wanted, self.current_height()?)?;
        for (at, key_use) in uses.into_iter().enumerate() {
            let Some(key_use) = key_use? else { continue };
            let signer = signers.iter().find(|signer| signer.public() == wanted[at].key.payer);
            let signer = signer.expect("each key belongs to a signer");
            let name = &name.in_all_forms(self, signer);
            return match &key_use {
                KeyUse::Stored(earlier) if name.has_made(self, &earlier.transaction, signer) => {
                    self.whole_result(name, &payers, &key_use).map(Some)
                }
                KeyUse::Pruned(_) => self.whole_result(name, &payers, &key_use).map(Some),
                KeyUse::Stored(_) | KeyUse::Closed(_) => Err(key_use.error()),
            };
        }
        Ok(None)
    }

    /// A transaction with the other members of its group. Of a pruned group only those of `payers` are found.
    pub(super) fn whole_result(
        &self,
        name: &NamedRequest,
        payers: &[PublicKey],
        key_use: &KeyUse,
    ) -> Result<Vec<Sent>> {
        match key_use {
            KeyUse::Stored(earlier) => {
                Ok(self.group_of(earlier)?.into_iter().map(|member| member.sent).collect())
            }
            KeyUse::Pruned(pruned) => self.pruned_group(pruned, name, payers),
            KeyUse::Closed(_) => Err(key_use.error()),
        }
    }

    /// Fails unless the transactions that have the keys of a request were made for it.
    fn repetition(&self, request: &WriteRequest, used: &[UsedStep]) -> Result<Vec<Sent>> {
        let WriteRequest { steps, name, .. } = request;
        let name = name.as_ref().expect("only a name gives keys");
        let mut is_proven = false;
        let mut all_sent = Vec::new();
        for UsedStep { at, key_use } in used {
            let step = &steps[*at];
            let sent = match key_use {
                KeyUse::Stored(earlier) if earlier.transaction.mark().is_some() => {
                    step.fits_erased(self, &earlier.transaction).then_some(earlier.sent)
                }
                KeyUse::Stored(earlier) => {
                    is_proven = true;
                    name.has_made(self, &earlier.transaction, step.payer()).then_some(earlier.sent)
                }
                KeyUse::Pruned(pruned) => step.as_pruned(self, pruned)?,
                KeyUse::Closed(_) => None,
            };
            all_sent.push(sent.ok_or_else(|| key_use.error())?);
        }
        let first = &used[0].key_use;
        let is_whole = all_sent.len() == steps.len();
        if is_whole && (is_proven || are_one_group(used)) {
            return Ok(all_sent);
        }
        let KeyUse::Stored(earlier) = first else {
            let keyed = steps.iter().filter(|step| !step.has_own_key()).count();
            if !is_whole && used.len() == keyed {
                // Only the pruned block names the other members, and reading it gives the error that says so.
                self.transaction(&first.id())?;
            }
            return Err(first.error());
        };
        let members = self.group_of(earlier)?;
        let is_same = if is_proven {
            members.len() >= steps.iter().filter(|step| !step.may_be_left_out()).count()
        } else {
            let mut pairs = steps.iter().zip(&members);
            members.len() == steps.len()
                && pairs.all(|(step, member)| step.fits_erased(self, &member.transaction))
        };
        if !is_same {
            return Err(first.error());
        }
        Ok(members.into_iter().map(|member| member.sent).collect())
    }
}

/// Whether the transactions of all steps of a request were committed together, in that order and without others.
fn are_one_group(used: &[UsedStep]) -> bool {
    let first = used[0].key_use.place();
    used.iter().all(|UsedStep { at, key_use }| {
        let place = key_use.place();
        let has_size = match key_use {
            KeyUse::Stored(earlier) => {
                let member = earlier.transaction.group();
                member.map_or((0, 1), |member| (member.index, member.size)) == (*at, used.len())
            }
            KeyUse::Pruned(_) | KeyUse::Closed(_) => true,
        };
        has_size
            && place.height == first.height
            && place.index == first.index.saturating_add(*at as u32)
    })
}

impl Step {
    /// Whether it can succeed without a transaction.
    fn may_be_left_out(&self) -> bool {
        matches!(self.change, Change::Freeze { otherwise: None, .. })
    }
}

impl Sent {
    /// Whether it is the result of a repetition whose block is pruned. That request was compared only with the state, so
    /// it may differ from the first one. It has no `index`, and its `asset` is the default if nothing shows it any more.
    #[doc(hidden)]
    pub fn is_pruned(&self) -> bool {
        self.resubmitted && self.height.is_some() && self.index.is_none()
    }
}

impl Term {
    pub(crate) fn add_to(&self, metadata: &str) -> String {
        self.key.add_with(Some(&self.request), metadata)
    }
}

/// Whether the term `idempotency` of a transaction was made with this [`Term::request`].
pub(crate) fn has_request(transaction: &Parsed, request: &str) -> bool {
    let found = request_in(&String::from_utf8_lossy(transaction.bytes()));
    found == Some(Hash(Sha256::digest(request).into()).to_string())
}

fn request_in(transaction: &str) -> Option<String> {
    let transaction = value_of("transaction", transaction).ok()?;
    let term = transaction.get("metadata")?.get("$cairn")?.get("idempotency")?;
    Some(term.get("request")?.as_str()?.to_owned())
}
