//! The registry: what the rules remember beside outputs and committed ids.
//!
//! An entry has a key and a value of 32 bytes. It is written once, and follows from its transaction alone
//! ([`crate::transaction::Parsed::entries`]). Stores and snapshots keep it among the spenders, under an index
//! that no output has. So a key has the type [`OutputReference`], and a value the type [`TransactionId`], whatever its
//! bytes mean. From protocol 4 on the state's hash covers the entries.
//!
//! | key | value |
//! |---|---|
//! | an idempotency key, the hash of a body, a unique value, a vote for a policy, an erasure or a motion | the transaction that used it |
//! | a motion | the declaration that has carried it out |
//! | a version of a class, the number of a policy | its declaration; further entries have the length and the text |
//! | an asset | the key of its class's version, or that it is an attestation or a declaration |
//! | an asset of a class | the number of its first shares, if not 1; for an attestation the key of its class's version |
//! | an output in escrow | the deadline, and which of the two keys receives |
//! | a replaced key, an allowance, its uses | see [`crate::signers`] |
//! | a link, a move, a tally, a voucher | see [`crate::link`] |
//! | a revision, a claim, a freeze, a handover, an acceptance, an admission | see [`crate::register`] |
//! | a reversal, a refund | see [`crate::refund`] |

mod classes;

use std::{collections::HashMap, rc::Rc};

use crate::{
    class::{Class, RegisterRules},
    ids::{Hash, OutputReference, PublicKey, TransactionId},
    limits::CLASS_BYTES_MAX,
    link::Link,
    policy::Policy,
    rules::{OutputState, Reads, View},
    work::{ENTRY_STEPS, Meter},
};

/// A key with its value.
pub type Entry = (OutputReference, TransactionId);

// The `index` of a key says what kind of entry it is.

/// The first index of escrows. The index of the output is added to it.
const ESCROW: u32 = 1 << 31;
/// The first index of the pieces of a declaration's text.
const TEXT: u32 = 3 << 30;
/// The first index of the entries of links and moves. The position of a variant of `link::Slot` is added to it.
pub(crate) const SLOTS: u32 = u32::MAX - 31;
/// The transaction that has replaced a key.
pub(crate) const REPLACEMENT: u32 = u32::MAX - 5;
/// The successor of a key.
pub(crate) const SUCCESSOR: u32 = u32::MAX - 4;
/// The created shares of an asset, or the class of an attestation.
const DETAIL: u32 = u32::MAX - 3;
/// The length of a declaration's text.
const LENGTH: u32 = u32::MAX - 2;
/// The [`Kind`] of an asset.
const KIND: u32 = u32::MAX - 1;
/// A key that is a hash, and not the id of a transaction.
pub(crate) const HASHED: u32 = u32::MAX;

/// The size of a value, and so of a piece of text.
const VALUE_BYTES: usize = 32;

/// The values of a [`kind_key`] for assets without shares. No hash has these values.
pub(crate) const STATEMENT: TransactionId = TransactionId([1; 32]);
pub(crate) const DECLARATION: TransactionId = TransactionId([2; 32]);

/// Whether this is the key of an entry, and no output.
pub fn is_key(reference: &OutputReference) -> bool {
    reference.index >= ESCROW
}

/// The key that is the BLAKE3 hash of these parts. Ids of transactions are SHA3 hashes, so none equals such a key.
pub(crate) fn hashed(parts: &[&[u8]]) -> OutputReference {
    let mut input = Vec::with_capacity(128);
    for part in parts {
        input.extend_from_slice(&(part.len() as u32).to_be_bytes());
        input.extend_from_slice(part);
    }
    OutputReference { transaction: TransactionId(blake3::hash(&input).into()), index: HASHED }
}

/// The key of a [body](crate::transaction::Parsed::body_hash).
pub fn body_key(hash: Hash) -> OutputReference {
    OutputReference { transaction: TransactionId(hash.0), index: HASHED }
}

/// The key of a version of a class.
pub fn class_key(name: &str, version: u32) -> OutputReference {
    hashed(&[b"cairn/class/1", name.as_bytes(), &version.to_be_bytes()])
}

/// The key of a value of a unique field, in its [`crate::class::unique_form`].
pub fn unique_key(class: &str, field: &str, form: &str) -> OutputReference {
    hashed(&[b"cairn/unique/1", class.as_bytes(), field.as_bytes(), form.as_bytes()])
}

/// The key of the policy with a number.
pub fn policy_key(number: u32) -> OutputReference {
    hashed(&[b"cairn/policy/1", &number.to_be_bytes()])
}

/// The key of a member's vote for the policy with this [`Policy::to_json`].
pub fn vote_key(policy: &str, member: &PublicKey) -> OutputReference {
    hashed(&[b"cairn/policy-vote/1", policy.as_bytes(), &member.0])
}

/// The key of a member's vote for erasures that are elected together. `parts` has a hash of the targets of each.
pub(crate) fn erasure_vote_key(parts: &[Hash], member: &PublicKey) -> OutputReference {
    let parts: Vec<u8> = parts.iter().flat_map(|part| part.0).collect();
    hashed(&[b"cairn/erasure-vote/1", &parts, &member.0])
}

pub(crate) fn detail_key(asset: TransactionId) -> OutputReference {
    OutputReference { transaction: asset, index: DETAIL }
}

pub(crate) fn kind_key(asset: TransactionId) -> OutputReference {
    OutputReference { transaction: asset, index: KIND }
}

/// Reads the value of an entry as the key of another one. Such a key is always [`hashed`].
pub(crate) fn key_in(value: TransactionId) -> OutputReference {
    OutputReference { transaction: value, index: HASHED }
}

fn escrow_key(output: OutputReference) -> OutputReference {
    OutputReference { index: ESCROW | output.index, ..output }
}

/// The value that has these bytes, followed by zeros.
pub(crate) fn padded(bytes: &[u8]) -> TransactionId {
    let mut value = [0; VALUE_BYTES];
    value[..bytes.len()].copy_from_slice(bytes);
    TransactionId(value)
}

/// The number in the first eight bytes of a value.
pub(crate) fn number_in(value: TransactionId) -> u64 {
    u64::from_be_bytes(*value.0.first_chunk().expect("a value has 32 bytes"))
}

/// The entries of a declaration: its id under `key`, then the length and the pieces of its text.
pub(crate) fn text_entries(
    key: OutputReference,
    declaration: TransactionId,
    text: &[u8],
) -> Vec<Entry> {
    let entry = |index, bytes: &[u8]| (OutputReference { index, ..key }, padded(bytes));
    let pieces = (TEXT..).zip(text.chunks(VALUE_BYTES)).map(|(index, piece)| entry(index, piece));
    let length = entry(LENGTH, &(text.len() as u64).to_be_bytes());
    [(key, declaration), length].into_iter().chain(pieces).collect()
}

/// The escrow of an output. It is unrelated to the *lock* that begins a move to another ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lock {
    /// The deadline, in milliseconds since 1970.
    pub until: u64,
    /// The index of the receiver among the two owners.
    pub receiver: usize,
}

impl Lock {
    pub(crate) fn entry(self, output: OutputReference) -> Entry {
        let mut value = padded(&self.until.to_be_bytes());
        value.0[8] = u8::from(self.receiver == 1);
        (escrow_key(output), value)
    }
}

/// The kind of asset that a CREATE has made.
#[derive(Clone, Debug)]
pub enum Kind {
    /// An asset without a class, or an id that is no asset.
    Plain,
    /// An asset of this version of a class.
    OfClass(Rc<Class>),
    /// An attestation. The registry marks the other statements as declarations.
    Statement,
    /// A declaration, such as a version of a class or a vote. Freezes, handovers and votes for motions have this kind
    /// too, so that nobody can revoke them.
    Declaration,
}

/// Reads entries: from a view if it has them, and otherwise from the state, each once. Which entries a transaction
/// needs can depend on the values of other entries, so they cannot all be read ahead.
///
/// The view comes first because it has the entries that earlier transactions of the same block have written.
pub struct Registry<'r> {
    read: &'r mut dyn FnMut(&Reads) -> View,
    loaded: HashMap<OutputReference, OutputState>,
    classes: HashMap<OutputReference, classes::ParsedClass>,
    links: HashMap<OutputReference, Rc<Link>>,
    policy: Option<Rc<Policy>>,
    /// Counts the steps of its reads, and of the checks that use it.
    pub meter: Meter,
}

impl Registry<'_> {
    /// Calls `work` with the registry of the state that `read` reads.
    ///
    /// # Errors
    /// The first error of `read`. The result of `work` is then dropped.
    pub fn with<T, E>(
        mut read: impl FnMut(&Reads) -> Result<View, E>,
        work: impl FnOnce(&mut Registry<'_>) -> T,
    ) -> Result<T, E> {
        // After a failure every entry appears to be absent, so that the rules need not handle errors.
        let mut failure = None;
        let mut read_until_failure = |reads: &Reads| {
            if failure.is_none() {
                match read(reads) {
                    Ok(view) => return view,
                    Err(error) => failure = Some(error),
                }
            }
            View::default()
        };
        let result = work(&mut Registry {
            read: &mut read_until_failure,
            loaded: HashMap::new(),
            classes: HashMap::new(),
            links: HashMap::new(),
            policy: None,
            meter: Meter::unlimited(),
        });
        match failure {
            Some(error) => Err(error),
            None => Ok(result),
        }
    }

    /// The value of an entry.
    pub fn get(&mut self, view: &View, key: OutputReference) -> Option<TransactionId> {
        match self.state(view, key)? {
            OutputState::Spent(value) => Some(*value),
            OutputState::Unknown | OutputState::Unspent(_) => None,
        }
    }

    /// The row of an entry or an output. `None` if reading the state has failed, which [`Registry::with`] reports.
    pub(crate) fn state<'s>(
        &'s mut self,
        view: &'s View,
        key: OutputReference,
    ) -> Option<&'s OutputState> {
        if let Some(state) = view.outputs.get(&key) {
            return Some(state);
        }
        if !self.loaded.contains_key(&key) {
            self.load(vec![key]);
        }
        self.loaded.get(&key)
    }

    /// Reads several entries in one access to the state, so that later calls of [`Registry::get`] need none.
    pub fn prefetch(&mut self, view: &View, keys: impl IntoIterator<Item = OutputReference>) {
        let is_new = |key: &_| !view.outputs.contains_key(key) && !self.loaded.contains_key(key);
        let keys: Vec<_> = keys.into_iter().filter(is_new).collect();
        if !keys.is_empty() {
            self.load(keys);
        }
    }

    /// Prefetches the entries that say which classes these assets have.
    pub fn prefetch_kinds(&mut self, view: &View, assets: impl IntoIterator<Item = TransactionId>) {
        self.prefetch(view, assets.into_iter().map(kind_key));
    }

    fn load(&mut self, outputs: Vec<OutputReference>) {
        self.meter.add(ENTRY_STEPS * outputs.len());
        self.load_uncounted(outputs);
    }

    fn load_uncounted(&mut self, outputs: Vec<OutputReference>) {
        let view = (self.read)(&Reads { transactions: Vec::new(), outputs });
        self.loaded.extend(view.outputs);
    }

    /// The `asset.data` of the declaration with a [`class_key`], a [`policy_key`] or a [`Link::key`].
    pub fn text(&mut self, view: &View, key: OutputReference) -> Option<Vec<u8>> {
        let length = number_in(self.get(view, OutputReference { index: LENGTH, ..key })?);
        // No valid declaration has a longer text. The bound limits the reads if the stored length is damaged.
        let length = length.min(CLASS_BYTES_MAX as u64) as usize;
        let keys = (TEXT..)
            .take(length.div_ceil(VALUE_BYTES))
            .map(|index| OutputReference { index, ..key });
        // These reads are not counted here. `class_version` counts the text of each class that it returns, also if this
        // thread has cached it, because all voters must count alike. Policies and links are not counted: only the
        // members can make them long.
        self.load_uncounted(keys.clone().collect());
        let mut text = Vec::with_capacity(length.next_multiple_of(VALUE_BYTES));
        for key in keys {
            text.extend(self.get(view, key)?.0);
            // The text has the piece now, and a large class would otherwise keep a thousand rows in memory.
            self.loaded.remove(&key);
        }
        text.truncate(length);
        Some(text)
    }

    /// Whether a declaration has this text. The reading is counted, because a short text can name a long one.
    pub(crate) fn has_text(&mut self, view: &View, key: OutputReference, text: &[u8]) -> bool {
        let Some(stored) = self.text(view, key) else { return false };
        self.meter.add(ENTRY_STEPS * stored.len().div_ceil(VALUE_BYTES));
        stored == text
    }

    /// The version of a class with a [`class_key`].
    pub fn class(&mut self, view: &View, key: OutputReference) -> Option<Rc<Class>> {
        self.class_version(view, key).map(|version| Rc::clone(&version.class))
    }

    /// The rules of a register in the version with a [`class_key`]. `None` if it has none.
    pub fn rules_at(&mut self, view: &View, key: OutputReference) -> Option<Rc<RegisterRules>> {
        self.class_version(view, key)?.rules.clone()
    }

    /// The rules of a register in the version with which an asset with shares was created. `None` if it has none.
    pub fn rules_of(&mut self, view: &View, asset: TransactionId) -> Option<Rc<RegisterRules>> {
        let kind = self.get(view, kind_key(asset))?;
        if kind == STATEMENT || kind == DECLARATION {
            return None;
        }
        self.rules_at(view, key_in(kind))
    }

    /// Like [`Registry::rules_of`], for an attestation.
    pub fn rules_of_attestation(
        &mut self,
        view: &View,
        attestation: TransactionId,
    ) -> Option<Rc<RegisterRules>> {
        if self.get(view, kind_key(attestation))? != STATEMENT {
            return None;
        }
        let version = self.get(view, detail_key(attestation))?;
        self.rules_at(view, key_in(version))
    }

    /// The version of a link with a [`Link::key`].
    pub fn link_at(&mut self, view: &View, key: OutputReference) -> Option<Rc<Link>> {
        if !self.links.contains_key(&key) {
            let link = Link::parse(&self.text(view, key)?).ok()?;
            self.links.insert(key, Rc::new(link));
        }
        self.links.get(&key).cloned()
    }

    /// The current version of a class; 0 if there is no such class.
    pub fn version(&mut self, view: &View, name: &str) -> u32 {
        self.last_number(view, |version| class_key(name, version))
    }

    /// The last number of a series of entries that is numbered from 1 without gaps; 0 if it is empty. `key` gives the
    /// key of a number. The search reads logarithmically many entries.
    pub(crate) fn last_number(&mut self, view: &View, key: impl Fn(u32) -> OutputReference) -> u32 {
        // The search may probe a number beyond 32 bits. No series reaches `u32::MAX`, so that key is absent too.
        self.last_number_u64(view, |number| key(number.try_into().unwrap_or(u32::MAX))) as u32
    }

    /// Does [`Registry::last_number`] for a series with numbers of 64 bits.
    pub(crate) fn last_number_u64(
        &mut self,
        view: &View,
        key: impl Fn(u64) -> OutputReference,
    ) -> u64 {
        let mut present = 0;
        let mut absent = 1_u64;
        while self.get(view, key(absent)).is_some() {
            present = absent;
            absent = absent.saturating_mul(2);
        }
        while absent - present > 1 {
            let middle = present.midpoint(absent);
            match self.get(view, key(middle)) {
                Some(_) => present = middle,
                None => absent = middle,
            }
        }
        present
    }

    /// The kind of asset that the CREATE with this id has made.
    pub fn kind(&mut self, view: &View, asset: TransactionId) -> Kind {
        match self.get(view, kind_key(asset)) {
            None => Kind::Plain,
            Some(STATEMENT) => Kind::Statement,
            Some(DECLARATION) => Kind::Declaration,
            // The class is missing only if the state cannot be read or the meter is exceeded, and the result is then
            // discarded. `Declaration` is the safe answer, because no declaration can be transferred.
            Some(version) => {
                self.class(view, key_in(version)).map_or(Kind::Declaration, Kind::OfClass)
            }
        }
    }

    /// The version of the class with which an asset or an attestation was created.
    pub fn class_of(&mut self, view: &View, asset: TransactionId) -> Option<Rc<Class>> {
        match self.kind(view, asset) {
            Kind::OfClass(class) => Some(class),
            Kind::Statement => {
                let version = self.get(view, detail_key(asset))?;
                self.class(view, key_in(version))
            }
            Kind::Plain | Kind::Declaration => None,
        }
    }

    /// The number of shares with which an asset of a class was created.
    pub(crate) fn created_shares(&mut self, view: &View, asset: TransactionId) -> u64 {
        if self.get(view, kind_key(asset)) == Some(STATEMENT) {
            return 1;
        }
        // An asset with one share has no such entry.
        self.get(view, detail_key(asset)).map_or(1, number_in)
    }

    /// The escrow of an output, spent or not.
    pub fn lock(&mut self, view: &View, output: OutputReference) -> Option<Lock> {
        let value = self.get(view, escrow_key(output))?;
        Some(Lock { until: number_in(value), receiver: usize::from(value.0[8] == 1) })
    }

    /// The policy in force.
    pub fn policy(&mut self, view: &View) -> Rc<Policy> {
        if let Some(policy) = &self.policy {
            return Rc::clone(policy);
        }
        let text = match self.last_number(view, policy_key) {
            0 => None,
            number => self.text(view, policy_key(number)),
        };
        // The default applies until a policy is elected. A stored text parses, because it did when it was committed.
        let policy = Rc::new(text.and_then(|text| Policy::parse(&text).ok()).unwrap_or_default());
        self.policy = Some(Rc::clone(&policy));
        policy
    }

    /// Forgets the classes, links and policy that it may have read from `view`. Call it after a check against a view
    /// with entries that are not committed, so that later checks do not find them in the caches.
    pub fn forget(&mut self, view: &View) {
        self.classes.retain(|key, _| !view.outputs.contains_key(key));
        self.links.retain(|key, _| !view.outputs.contains_key(key));
        self.forget_policy();
    }

    /// Forgets the policy, so that the next use finds a later one in the view.
    pub(crate) fn forget_policy(&mut self) {
        self.policy = None;
    }
}
