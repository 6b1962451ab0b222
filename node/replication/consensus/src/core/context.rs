//! Implements the traits of Malachite for Cairn's types.
//!
//! Malachite is the library with the voting rules. It is generic over the types of heights, votes, proposals and
//! validators, and [`Context`] names them. Only the module `core` sees these types; `convert` translates them.

use std::{convert::Infallible, fmt, sync::Arc};

use cairn_ledger::{
    block::Header,
    ids::{BlockId, Peer, PublicKey},
    validator_set::ValidatorSet,
};
use malachite_types::{self as types, NilOrVal, Round, SignedExtension, VoteType, VotingPower};

use crate::turns::round_robin_proposer;

/// The concrete types for the voting rules.
#[derive(Clone, Debug)]
pub(crate) struct Context;

/// The index of a validator among those that vote at a height.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Address(pub(crate) Peer);

impl Address {
    /// The address of a node that is not in the validator set, and therefore never signs.
    pub(crate) const NOBODY: Self = Self(Peer::MAX);
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl types::Address for Address {}

/// The height of a block.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Height(pub(crate) u64);

impl fmt::Display for Height {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl types::Height for Height {
    const ZERO: Self = Self(0);
    const INITIAL: Self = Self(1);

    fn increment_by(&self, n: u64) -> Self {
        Self(self.0.saturating_add(n))
    }

    fn decrement_by(&self, n: u64) -> Option<Self> {
        self.0.checked_sub(n).map(Self)
    }

    fn as_u64(&self) -> u64 {
        self.0
    }
}

/// The value that is decided: a header, identified by its id.
#[derive(Clone, Debug)]
pub(crate) struct Value {
    pub(crate) id: BlockId,
    pub(crate) header: Arc<Header>,
}

impl Value {
    pub(crate) fn new(header: Header) -> Self {
        Self { id: header.id(), header: Arc::new(header) }
    }
}

// The id is a hash over the whole header: equal ids are equal headers.
impl PartialEq for Value {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}
impl Eq for Value {}
impl PartialOrd for Value {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}
impl Ord for Value {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.id.cmp(&other.id)
    }
}

impl types::Value for Value {
    type Id = BlockId;

    fn id(&self) -> BlockId {
        self.id
    }
}

/// A vote without its signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Vote {
    pub(crate) kind: VoteType,
    pub(crate) height: Height,
    pub(crate) round: Round,
    pub(crate) value: NilOrVal<BlockId>,
    pub(crate) validator: Address,
}

impl types::Vote<Context> for Vote {
    fn height(&self) -> Height {
        self.height
    }
    fn round(&self) -> Round {
        self.round
    }
    fn value(&self) -> &NilOrVal<BlockId> {
        &self.value
    }
    fn take_value(self) -> NilOrVal<BlockId> {
        self.value
    }
    fn vote_type(&self) -> VoteType {
        self.kind
    }
    fn validator_address(&self) -> &Address {
        &self.validator
    }
    fn extension(&self) -> Option<&SignedExtension<Context>> {
        None
    }
    fn take_extension(&mut self) -> Option<SignedExtension<Context>> {
        None
    }
    fn extend(self, _: SignedExtension<Context>) -> Self {
        self
    }
}

/// A proposal without its signature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Proposal {
    pub(crate) height: Height,
    pub(crate) round: Round,
    pub(crate) value: Value,
    pub(crate) valid_round: Round,
    pub(crate) validator: Address,
}

impl types::Proposal<Context> for Proposal {
    fn height(&self) -> Height {
        self.height
    }
    fn round(&self) -> Round {
        self.round
    }
    fn value(&self) -> &Value {
        &self.value
    }
    fn take_value(self) -> Value {
        self.value
    }
    fn pol_round(&self) -> Round {
        self.valid_round
    }
    fn validator_address(&self) -> &Address {
        &self.validator
    }
}

/// There are no proposal parts, because the transactions of a block are sent apart from its proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NoProposalPart {}

impl types::ProposalPart<Context> for NoProposalPart {
    fn is_first(&self) -> bool {
        match *self {}
    }
    fn is_last(&self) -> bool {
        match *self {}
    }
}

/// A validator of the chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Validator {
    address: Address,
    key: PublicKey,
    power: u64,
}

impl types::Validator<Context> for Validator {
    fn address(&self) -> &Address {
        &self.address
    }
    fn public_key(&self) -> &PublicKey {
        &self.key
    }
    fn voting_power(&self) -> VotingPower {
        self.power
    }
}

/// The validators that vote at a height, at least one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Voters {
    validators: Arc<[Validator]>,
    total_power: u64,
    /// The proposers of the height, round by round; after one round for each validator the order
    /// repeats. Until they are set, all take turns.
    pub(crate) proposers: Option<Arc<[Peer]>>,
}

impl Voters {
    /// The validators in the form of the library. The library multiplies their total power, and would panic at an
    /// overflow. Every valid set is small enough.
    pub(crate) fn new(set: &ValidatorSet) -> Self {
        let validators: Arc<[Validator]> = set
            .validators()
            .iter()
            .zip(0..)
            .map(|(validator, index)| Validator {
                address: Address(index),
                key: validator.consensus_key,
                power: validator.power,
            })
            .collect();
        let total_power = set.total_power();
        assert!(!validators.is_empty(), "a chain has at least one validator");
        assert!(
            total_power <= cairn_ledger::limits::VOTING_POWER_TOTAL_MAX,
            "too much voting power"
        );
        Self { validators, total_power, proposers: None }
    }
}

impl types::ValidatorSet<Context> for Voters {
    fn count(&self) -> usize {
        self.validators.len()
    }
    fn total_voting_power(&self) -> VotingPower {
        self.total_power
    }
    fn get_by_address(&self, address: &Address) -> Option<&Validator> {
        self.validators.get(usize::from(address.0))
    }
    fn get_by_index(&self, index: usize) -> Option<&Validator> {
        self.validators.get(index)
    }
}

/// Signatures are created and verified by [`cairn_ledger::signature`]; this type only names the
/// types.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Scheme;

impl types::SigningScheme for Scheme {
    type DecodingError = Infallible;
    type Signature = [u8; 64];
    type PublicKey = PublicKey;
    type PrivateKey = ();

    // The voting rules never call these, because Cairn has its own codecs.
    fn decode_signature(_: &[u8]) -> Result<[u8; 64], Infallible> {
        unreachable!("the voting rules decode nothing")
    }
    fn encode_signature(signature: &[u8; 64]) -> Vec<u8> {
        signature.to_vec()
    }
    fn decode_public_key(_: &[u8]) -> Result<PublicKey, Infallible> {
        unreachable!("the voting rules decode nothing")
    }
    fn encode_public_key(key: &PublicKey) -> Vec<u8> {
        key.0.to_vec()
    }
}

impl types::Context for Context {
    type Address = Address;
    type Height = Height;
    type ProposalPart = NoProposalPart;
    type Proposal = Proposal;
    type Validator = Validator;
    type ValidatorSet = Voters;
    type Timeouts = types::LinearTimeouts;
    type Value = Value;
    type Vote = Vote;
    type Extension = ();
    type SigningScheme = Scheme;

    fn select_proposer<'a>(&self, set: &'a Voters, height: Height, round: Round) -> &'a Validator {
        // Before a height begins, the library's round is `Round::Nil`. That has no proposer, but the
        // library may ask for one, and this function must not panic.
        let round = round.as_u32().unwrap_or(0);
        let count = set.validators.len();
        let proposer = match &set.proposers {
            Some(proposers) => proposers[round as usize % count],
            None => round_robin_proposer(height.0, round, count),
        };
        &set.validators[usize::from(proposer)]
    }

    fn new_proposal(
        &self,
        height: Height,
        round: Round,
        value: Value,
        valid_round: Round,
        validator: Address,
    ) -> Proposal {
        Proposal { height, round, value, valid_round, validator }
    }

    fn new_prevote(
        &self,
        height: Height,
        round: Round,
        value: NilOrVal<BlockId>,
        validator: Address,
    ) -> Vote {
        Vote { kind: VoteType::Prevote, height, round, value, validator }
    }

    fn new_precommit(
        &self,
        height: Height,
        round: Round,
        value: NilOrVal<BlockId>,
        validator: Address,
    ) -> Vote {
        Vote { kind: VoteType::Precommit, height, round, value, validator }
    }
}
