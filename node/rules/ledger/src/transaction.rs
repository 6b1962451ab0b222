//! Stateless validation: bytes become [`Parsed`], then `Admitted`.
//!
//! `parse_all` checks everything but signatures. `admit` verifies the signatures of many
//! transactions in one batch. `rules` has the checks that need the ledger's state.
//!
//! The format is BigchainDB's. Its *free-form data* is `asset.data` and `metadata`. Cairn's additions are in the
//! *reserved member* `metadata.$cairn`, and are called [`Terms`]. An *erasure* removes the free-form data of a
//! committed transaction; the *erased form* that remains has the terms, and hashes in place of the data. In the
//! comments of methods, "it" is the transaction. `docs/concepts/glossary.md` defines the other words.
//!
//! A transaction's *leaf* is its hash in the Merkle tree of a block. [`Strictness`] chooses between the *strict* rules,
//! which are Cairn's, and the *lenient* ones of BigchainDB, by which imported transactions are read.

mod admission;
mod body;
#[doc(hidden)]
pub mod build;
mod canonical;
mod earlier_protocols;
mod free_form;
#[doc(hidden)]
pub mod group;
mod operation;
mod parser;
pub mod prepared;
mod proposal;
mod python;
mod reserved;
mod scan;
mod schema;
mod spelling;
mod stored;
#[cfg(test)]
mod tests;

use std::sync::Arc;

#[doc(hidden)]
pub use admission::{Admitted, admit};
pub(crate) use earlier_protocols::{
    refusal_in_protocol_1, refusal_of_terms, refusal_without_reserved_name,
};
pub use operation::Operation;
#[doc(hidden)]
pub use parser::{assert_scanner_agrees, claimed_id, operation_of, parse, parse_all};
#[doc(hidden)]
pub use proposal::Proposal;
pub(crate) use proposal::Registration;
pub(crate) use reserved::{ClassKeys, Reserved, SeriesEntry, UniqueClaim, is_only_salt};
#[doc(hidden)]
pub use reserved::{Declaration, RESERVED};
#[doc(hidden)]
pub use spelling::{RespelledNumber, respelled_number, written_output_index};
#[doc(hidden)]
pub use stored::{parse_all_stored, parse_stored};

use crate::{
    block::{DataSpans, LeafInput, PartHashes, data_spans},
    class::{Figures, RegisterRules},
    condition::{Condition, Fingerprint},
    erasure::{Mark, form::KeptHashes, mark_of},
    execution::Outcome,
    idempotency::IdempotencyKey,
    ids::{Hash, OutputReference, PublicKey, TransactionId},
    json::Strictness,
    link::{Move, Notice, Payout, TallyUpdate},
    motion::Motion,
    protocol::Protocol,
    register::RegisterTerms,
    registry::Entry,
    terms::{GroupMember, Terms},
};

/// An input of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Input {
    /// The keys that are said to own the spent output. For CREATE they are the issuers, for
    /// elections the proposer.
    pub owners_before: Vec<PublicKey>,
    /// The spent output; `None` for CREATE and elections.
    pub spends: Option<OutputReference>,
    /// The condition that the fulfillment fulfils if its signatures are valid.
    pub fulfils: Fingerprint,
}

/// An output of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Output {
    /// The amount, from 1 to [`crate::limits::AMOUNT_MAX`].
    pub amount: u64,
    /// The condition on spending it, from `condition.details`.
    pub condition: Condition,
    /// The listed owners.
    pub public_keys: Vec<PublicKey>,
}

/// A transaction whose id, shape and conditions are valid. Its signatures are not verified. Only
/// the parser creates it.
#[derive(Clone, Debug, PartialEq)]
pub struct Parsed {
    bytes: Arc<[u8]>,
    id: TransactionId,
    operation: Operation,
    asset: TransactionId,
    inputs: Vec<Input>,
    outputs: Vec<Output>,
    signatures: Vec<InputSignature>,
    /// The message that the owners of each input sign. The parser fills it in after [`Parsed::new`].
    messages: Vec<[u8; 32]>,
    /// The positions of the free-form data in `bytes`. The fast path of the parser, [`scan`], finds them on its way.
    /// Otherwise this is `None`, and they are searched for when the leaf is computed.
    data_spans: Option<DataSpans>,
    /// `Some` in a validator election.
    proposed_power: Option<u64>,
    /// `None` if the metadata has no `$cairn`, or only salt in it.
    reserved: Option<Box<Reserved>>,
    strictness: Strictness,
    /// Set by `admit`: the first input with an invalid signature.
    unsigned_input: Option<usize>,
    is_salted: bool,
    /// Whether `bytes` are an erased form.
    pub(crate) is_erased: bool,
    /// Whether `asset.data` has `consensus_key` or `consents`, as the registration of a key and the upgrade of the
    /// protocol do. Only then is the JSON parsed again to look for these forms.
    pub(crate) may_govern: bool,
    /// Whether protocol 1 refuses it for one of two reasons. Its free-form data has a member `language` that is none of
    /// MongoDB's languages. Or its id is the hash of its numbers as they are written, and not of their canonical form.
    needs_protocol_2: bool,
    /// Whether its free-form data has a name that MongoDB's rule forbids.
    needs_protocol_6: bool,
}

/// A signature in the fulfillment of an input.
#[derive(Clone, Debug, PartialEq)]
struct InputSignature {
    /// The index of the signed input.
    input: usize,
    /// The address for which it stands.
    key: PublicKey,
    /// The key that has made it, if that is another one.
    proxy: Option<PublicKey>,
    signature: [u8; 64],
}

impl InputSignature {
    /// The key that verifies it.
    fn signer(&self) -> PublicKey {
        self.proxy.unwrap_or(self.key)
    }
}

impl Parsed {
    /// The bytes as received: JSON text of at most [`crate::limits::TRANSACTION_BYTES_MAX`].
    pub fn bytes(&self) -> &Arc<[u8]> {
        &self.bytes
    }
    /// The id, which the parser has compared with the hash of the transaction.
    pub fn id(&self) -> TransactionId {
        self.id
    }
    /// The kind of transaction, such as CREATE.
    pub fn operation(&self) -> Operation {
        self.operation
    }
    /// The id of the asset. CREATE and elections create an asset with their own id, except a CREATE that
    /// issues more of another, an arrival and a refund.
    pub fn asset(&self) -> TransactionId {
        self.asset
    }
    /// The inputs, at least one.
    pub fn inputs(&self) -> &[Input] {
        &self.inputs
    }
    /// The outputs, in the order of their indexes.
    pub fn outputs(&self) -> &[Output] {
        &self.outputs
    }
    /// The idempotency key in its metadata.
    pub fn idempotency_key(&self) -> Option<&IdempotencyKey> {
        self.reserved()?.idempotency_key.as_ref()
    }
    /// The terms in its metadata; `None` without `$cairn`, or if that has only salt.
    pub fn terms(&self) -> Option<&Terms> {
        Some(&self.reserved()?.terms)
    }
    /// When the asset that it creates expires, in milliseconds since 1970.
    pub fn expires_ms(&self) -> Option<u64> {
        Figures::decode(self.reserved()?.figures?).expires_ms
    }
    /// Whether it has salt: random bytes in `$cairn`, so that nobody can guess erased data from its hash. The erasure
    /// removes the salt too.
    pub fn is_salted(&self) -> bool {
        self.is_salted
    }
    /// Its position in a group, whose members are committed together or not at all.
    pub fn group(&self) -> Option<GroupMember> {
        self.terms()?.group
    }
    /// The SHA3-256 of its text with id and fulfillments null. The ledger commits each such hash once, so a copy with
    /// other signatures, and thus another id, is not committed too. Only a transaction with a deadline, and a CREATE
    /// with terms, have this hash. An arrival, a refund, and a CREATE whose only term is an idempotency key have none.
    pub fn body_hash(&self) -> Option<Hash> {
        self.reserved()?.body_hash
    }
    /// Its own output that it takes out of circulation. That output counts as spent by this transaction.
    pub fn retired(&self) -> Option<OutputReference> {
        Some(OutputReference { transaction: self.id, index: self.terms()?.retire? })
    }
    /// The addresses that signed an input, themselves or [by another key](crate::signers).
    pub fn signers(&self, input: usize) -> impl Iterator<Item = &PublicKey> {
        self.signatures_of(input).map(|(key, _)| key)
    }
}

// The methods that only the node needs.
#[doc(hidden)]
impl Parsed {
    #[inline]
    fn new(
        bytes: &Arc<[u8]>,
        id: TransactionId,
        operation: Operation,
        body: body::TransactionBody,
        strictness: Strictness,
    ) -> Self {
        Self {
            bytes: Arc::clone(bytes),
            id,
            operation,
            asset: body.asset.unwrap_or(id),
            inputs: body.inputs,
            outputs: body.outputs,
            signatures: body.signatures,
            messages: Vec::new(),
            data_spans: None,
            proposed_power: None,
            reserved: None,
            strictness,
            unsigned_input: None,
            is_salted: false,
            is_erased: false,
            may_govern: false,
            needs_protocol_2: false,
            needs_protocol_6: false,
        }
    }
    fn set_reserved(&mut self, reserved: Reserved) {
        // Some CREATEs pay out shares of an existing asset, and create none: see `Self::asset`.
        self.asset = reserved.terms.paid_asset().unwrap_or(self.asset);
        self.reserved = Some(Box::new(reserved));
    }
    /// The voting power that a validator election proposes, capped at `u64::MAX`.
    pub fn proposed_power(&self) -> Option<u64> {
        self.proposed_power
    }
    /// The mark that an erasure has left in its text; `None` if its data is not erased.
    pub fn mark(&self) -> Option<Mark> {
        mark_of(&self.bytes, &Outcome::Committed)
    }
    /// The first protocol that certainly accepts its syntax. If it contains the definition of a class, that is
    /// protocol 6, which extends the syntax of classes. An earlier protocol may accept the class too, but only its own
    /// parser can tell.
    pub(crate) fn earliest_protocol(&self) -> Protocol {
        match self.reserved() {
            _ if self.has_proxy() => Protocol::V7,
            Some(reserved) if self.needs_protocol_6 => {
                reserved.earliest_protocol().max(Protocol::V6)
            }
            None if self.needs_protocol_6 => Protocol::V6,
            Some(reserved) => reserved.earliest_protocol(),
            None if self.is_salted => Protocol::V3,
            None if self.needs_protocol_2 => Protocol::V2,
            None => Protocol::V1,
        }
    }
    /// The motion for which a statement votes, or which a declaration carries out.
    pub fn motion(&self) -> Option<&Motion> {
        self.reserved()?.motion.as_ref()
    }
    /// The terms of a register in its metadata.
    pub fn register_terms(&self) -> Option<&RegisterTerms> {
        self.reserved()?.register.as_deref()
    }
    /// The rules of a register in the class that it declares.
    pub fn declared_rules(&self) -> Option<&RegisterRules> {
        self.reserved()?.declared_rules.as_deref()
    }
    /// The keys of its unique values, in the order of the fields.
    pub fn unique_keys(&self) -> &[OutputReference] {
        self.reserved().map_or(&[], |reserved| &reserved.unique_keys)
    }
    /// The metadata of its erased form.
    pub(crate) fn kept_metadata(&self) -> &[u8] {
        match self.reserved() {
            Some(reserved) => &reserved.kept_metadata,
            None => b"null",
        }
    }
    /// The hashes that its erased form has in place of the data.
    pub(crate) fn kept_hashes(&self) -> KeptHashes {
        self.reserved().map(Reserved::kept_hashes).unwrap_or_default()
    }
    /// The hash by which its leaf covers the kept metadata and the kept hashes.
    pub(crate) fn kept_hash(&self) -> Option<Hash> {
        let reserved = self.reserved()?;
        reserved.kept_hashes().hash_with(&reserved.kept_metadata)
    }
    /// The hash that it contributes to the hash of its [`group`].
    pub fn member_hash(&self) -> Option<Hash> {
        self.reserved()?.member_hash
    }
    /// The content of its `asset.data`, if it has the term `declares`.
    pub fn declaration(&self) -> Option<&Declaration> {
        self.reserved()?.declaration.as_deref()
    }
    /// Its own output that it moves to another ledger. That output counts as spent by this transaction.
    pub fn locked(&self) -> Option<OutputReference> {
        Some(OutputReference { transaction: self.id, index: self.terms()?.lock.as_ref()?.output })
    }
    /// The output that it retires or locks.
    pub fn withdrawn(&self) -> Option<OutputReference> {
        self.retired().or_else(|| self.locked())
    }
    /// Its arrival or its refund: the two ways in which a move between ledgers ends. See [`crate::link`].
    pub fn payout(&self) -> Option<&Payout> {
        self.terms()?.payout()
    }
    /// The record of the move between ledgers that it begins as a lock, or ends as an arrival or a refund.
    pub fn moved(&self) -> Option<&Move> {
        // The first notice of a lock is `Notice::Locked`.
        if self.locked().is_some()
            && let Some(record) = self.notices().first().and_then(Notice::record)
        {
            return Some(record);
        }
        Some(&self.payout()?.record)
    }
    /// The facts that it states to other ledgers.
    pub fn notices(&self) -> &[Notice] {
        self.reserved().map_or(&[], |reserved| &reserved.notices)
    }
    /// Each of its tallies may continue an earlier one: see [`crate::link`]. These are the registry's keys of the
    /// earlier tallies, except for those that it writes itself.
    pub fn previous_tallies(&self) -> Vec<OutputReference> {
        let is_own = |key: &OutputReference| self.entries().iter().any(|(own, _)| own == key);
        let keys = self.tally_updates().iter().filter_map(TallyUpdate::previous_key);
        keys.filter(|key| !is_own(key)).collect()
    }
    pub(crate) fn tally_updates(&self) -> &[TallyUpdate] {
        self.reserved().map_or(&[], |reserved| &reserved.tally_updates)
    }
    /// The entries that it adds to the [`crate::registry`].
    pub fn entries(&self) -> &[Entry] {
        self.reserved().map_or(&[], |reserved| &reserved.entries)
    }
    pub(crate) fn reserved(&self) -> Option<&Reserved> {
        self.reserved.as_deref()
    }
    /// The rules by which it was parsed; [`crate::rules::Checker`] applies the same.
    pub fn strictness(&self) -> Strictness {
        self.strictness
    }
    /// The number of signatures.
    pub fn signatures(&self) -> usize {
        self.signatures.len()
    }
    /// The signatures of an input, with their keys. Whoever passes a transaction on can rearrange its fulfillments, and
    /// so change its id, but cannot change the signatures themselves.
    pub fn signatures_of(&self, input: usize) -> impl Iterator<Item = (&PublicKey, &[u8; 64])> {
        let of_input = self.signatures.iter().filter(move |signed| signed.input == input);
        of_input.map(|signed| (&signed.key, &signed.signature))
    }
    /// The first input with an invalid signature, once [`admit`] has found one. Error messages
    /// contain it; blocks do not record it.
    pub fn unsigned_input(&self) -> Option<usize> {
        self.unsigned_input
    }
    /// The hashes from which its leaf in the Merkle tree of a block is computed.
    pub(crate) fn part_hashes(&self) -> PartHashes {
        PartHashes::of_committed(&self.leaf_input())
    }
    fn leaf_input(&self) -> LeafInput<'_> {
        let spans = self.data_spans.clone().unwrap_or_else(|| data_spans(&self.bytes));
        LeafInput { transaction: &self.bytes, spans, kept: self.kept_hash() }
    }
}
