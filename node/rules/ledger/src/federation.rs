//! What a federation has decided about itself: its validators, their keys, and open elections.
//!
//! From protocol 2 on, validators change by elections, in the form of BigchainDB's
//! `VALIDATOR_ELECTION` and `VOTE`, and each member registers new consensus keys itself. Every
//! header names two of these records by their hashes: the one whose validators vote on the block,
//! and the one after it. [`Federation::after`] computes the next record from the committed
//! transactions of a block; every validator does so, and votes only for a block with the same result.
//!
//! Rules:
//!
//! * The validators of the record after block `h` vote on block `h + 1`, and on no block before.
//! * Elections change one validator at a time: `elections` has their votes and their rate, `change`
//!   the changes that are possible.
//! * A member replaces its own consensus key: `registration`.
//! * A member admits and revokes keys that follow the chain without a vote: `observers`.
//! * A consensus key that was replaced cannot be registered or elected again. The record remembers the last
//!   `RETIRED_MAX` such keys.
//! * In protocol 1 only an [`Upgrade`] changes the record. The block with the upgrade is the first
//!   whose header names records.

mod change;
mod elections;
mod observers;
mod registration;
mod tip;

use std::{collections::BTreeMap, sync::Arc};

use sha2::{Digest, Sha256};

use self::observers::Enrolments;
use crate::{
    encoding::Writer,
    genesis::{Genesis, Validator},
    ids::{ChainId, Hash, Height, PublicKey},
    protocol::Protocol,
    refusal::Refusal,
    transaction::{Operation, Parsed},
    upgrade::Upgrade,
    validator_set::{self, ValidatorSet},
};

pub use change::Difference;
pub use elections::{Election, PROPOSAL_BLOCKS, PROPOSALS_AT_ONCE};
pub use observers::{
    ADMISSION_BLOCKS, ADMISSIONS_AT_ONCE, OBSERVERS_MAX, OBSERVERS_PER_MEMBER_MAX, Observer,
    ObserverAction, ObserverChange,
};
pub use registration::REGISTRATION_BLOCKS;
pub use tip::{FederationTip, is_named};

/// Domain tag of the record.
const TAG: &[u8] = b"cairn/federation/1";

/// Domain tag of the second part of the record.
const REST_TAG: &[u8] = b"cairn/elections/1";

/// Maximum number of replaced consensus keys that are remembered, which bounds the size of the record. The oldest are
/// forgotten, and their members could then register them again.
const RETIRED_MAX: usize = 1024;

/// What the federation knows of a validator beside its keys and power.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct ValidatorDetails {
    /// Where its connections to other validators arrive, as host:port. Empty for the validators of
    /// the genesis, whose addresses are in the configuration of the others.
    address: String,
    /// The height at which it last registered a consensus key; 0 before the first time.
    registered: Height,
    /// How often it has registered a consensus key. A recovery resets this count, and with it the wait.
    registrations: u32,
}

/// A validator and its address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The name, the keys and the voting power.
    pub validator: Validator,
    /// Where its connections to other validators arrive, as host:port; empty if only the
    /// configuration of the others has it.
    pub address: String,
}

/// The record of a federation: all that its blocks have decided about the validators and the observers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Federation {
    protocol: Protocol,
    set: Arc<ValidatorSet>,
    /// In the order of the set.
    details: Vec<ValidatorDetails>,
    elections: Vec<Election>,
    /// For each member that has proposed since an election last concluded: the height at which it has
    /// all of its [`PROPOSALS_AT_ONCE`] again. Empty before protocol 3.
    proposals_restored: BTreeMap<PublicKey, Height>,
    /// The observers. Empty before protocol 3.
    enrolments: Enrolments,
    /// The last block that changed more than `elections`, `proposals_restored` and `enrolments`. It is 0 until a block
    /// of protocol 3 or later does so. It serves only the hash: a validator that joins may skip the changes to those
    /// three fields, and gets another hash if a peer leaves out any other change.
    since: Height,
    /// The validator that the last change removed.
    left: Option<Member>,
    /// Consensus keys that were replaced, the oldest first.
    retired: Vec<PublicKey>,
}

/// The effect of a block's transactions on the record.
struct BlockEffect {
    /// `None` if no transaction could change the record.
    next: Option<Federation>,
    concluded: Vec<Election>,
}

impl Federation {
    /// The record before the first block.
    pub fn founded(genesis: &Genesis) -> Self {
        Self {
            protocol: genesis.rules(),
            set: Arc::clone(genesis.set()),
            details: vec![ValidatorDetails::default(); genesis.validators().len()],
            elections: Vec::new(),
            proposals_restored: BTreeMap::new(),
            enrolments: Enrolments::default(),
            since: Height(0),
            left: None,
            retired: Vec::new(),
        }
    }

    /// The record that upgrades to `protocol` would leave.
    #[cfg(test)]
    pub(crate) fn upgraded_to(self, protocol: Protocol) -> Self {
        Self { protocol, ..self }
    }

    /// The protocol of the next block.
    pub fn protocol(&self) -> u16 {
        self.protocol.number()
    }

    /// The rules of the next block.
    pub fn rules(&self) -> Protocol {
        self.protocol
    }

    /// The validators that vote on the next block.
    pub fn set(&self) -> &Arc<ValidatorSet> {
        &self.set
    }

    /// The validators with their addresses, in the order of the set.
    pub fn members(&self) -> impl Iterator<Item = Member> + '_ {
        self.set.validators().iter().zip(&self.details).map(|(validator, details)| Member {
            validator: validator.clone(),
            address: details.address.clone(),
        })
    }

    /// Whether the protocol, the validators and their addresses are the same.
    pub fn has_members_of(&self, other: &Self) -> bool {
        self.protocol == other.protocol
            && self.set == other.set
            && self.members().eq(other.members())
    }

    /// Whether a consensus key is among the replaced ones that the record remembers, and so cannot be used again.
    pub fn is_retired(&self, key: &PublicKey) -> bool {
        self.retired.contains(key)
    }

    /// The open elections.
    pub fn elections(&self) -> &[Election] {
        &self.elections
    }

    /// The validator that the last change removed. Others may lack blocks that it has.
    pub fn left(&self) -> Option<&Member> {
        self.left.as_ref()
    }

    /// Members that do not vote and may connect to the validators: the one that the last change
    /// removed, which may have blocks that others lack, and those that an open election would add.
    pub fn guests(&self) -> Vec<Member> {
        let proposed = self.elections.iter().map(|election| &election.change);
        let mut guests: Vec<Member> = Vec::new();
        // A change with the power 0 is a removal, and adds nobody. `left` has the power from before its removal.
        for member in self.left.iter().chain(proposed).filter(|member| member.validator.power > 0) {
            let key = member.validator.member_key;
            let votes = self.set.validators().iter().any(|validator| validator.member_key == key);
            let is_listed = guests.iter().any(|guest| guest.validator.member_key == key);
            if !votes && !is_listed {
                guests.push(member.clone());
            }
        }
        guests
    }

    /// The hash that headers contain: SHA-256 over the domain tag and the hashes of both parts. So
    /// the validators can be proven without the rest.
    pub fn hash(&self) -> Hash {
        let hash = |part: Vec<u8>| Hash(Sha256::digest(part).into());
        hash_of_parts(hash(self.encode_set()), hash(self.encode_rest()))
    }

    /// The first part: domain tag, number of validators, and for each its name, consensus key, member
    /// key and power.
    pub fn encode_set(&self) -> Vec<u8> {
        self.set.encode()
    }

    /// The second part: everything else. The fields of protocol 2 come first, and then the number of the
    /// protocol, which is left out if it is 2. The fields of protocol 3 come last, and only once one of them has a
    /// value. So earlier programs can read the block of the upgrade, and say that they are too old.
    pub fn encode_rest(&self) -> Vec<u8> {
        let mut writer = Writer::tagged(REST_TAG);
        for ValidatorDetails { address, registered, registrations } in &self.details {
            writer.bytes(address.as_bytes()).u64(registered.0).u32(*registrations);
        }
        self.write_elections(&mut writer);
        writer.u8(self.left.is_some().into());
        if let Some(left) = &self.left {
            write_member(&mut writer, left);
        }
        writer.u32(length_u32(self.retired.len()));
        for key in &self.retired {
            writer.raw(&key.0);
        }
        if self.protocol != Protocol::V2 {
            writer.u16(self.protocol.number());
        }
        let has_fields_of_protocol_3 = self.since > Height(0)
            || !self.proposals_restored.is_empty()
            || !self.enrolments.is_empty();
        if has_fields_of_protocol_3 {
            writer.u64(self.since.0);
            self.write_tallies(&mut writer);
            self.enrolments.write(&mut writer);
        }
        writer.finish()
    }

    /// The record after the block at `height`, in which these transactions were committed, in this
    /// order. `None` when they change nothing.
    pub fn after<'a>(
        &self,
        height: Height,
        committed: impl IntoIterator<Item = &'a Parsed>,
    ) -> Option<Self> {
        let mut next = self.apply_block(height, committed).next?;
        if next == *self {
            return None;
        }
        if self.protocol.skips_ended_elections() && !next.differs_only_in_elections(self) {
            next.since = height;
        }
        Some(next)
    }

    /// Refuses a transaction that the block at `height` would commit without its effect, or that a member
    /// has signed for another chain. Only admission checks this. A faulty validator can still put such a
    /// transaction into a block, and the block is valid.
    ///
    /// # Errors
    /// Why a validator should not accept it.
    pub fn admits(&self, height: Height, transaction: &Parsed) -> Result<(), Refusal> {
        if !self.protocol.changes_validators() || !self.may_be_changed_by(transaction) {
            return Ok(());
        }
        match transaction.operation() {
            Operation::ValidatorElection => self.check_admission_of_election(height, transaction),
            Operation::Create => {
                self.check_enrolment_rate(height, transaction)?;
                self.check_admission_of_registration(transaction)
            }
            Operation::Vote | Operation::Transfer | Operation::ChainMigrationElection => Ok(()),
        }
    }

    /// The elections that these committed transactions conclude in the block at `height`, with their final votes.
    pub fn concluded<'a>(
        &self,
        height: Height,
        committed: impl IntoIterator<Item = &'a Parsed>,
    ) -> Vec<Election> {
        self.apply_block(height, committed).concluded
    }

    fn apply_block<'a>(
        &self,
        height: Height,
        committed: impl IntoIterator<Item = &'a Parsed>,
    ) -> BlockEffect {
        let mut next: Option<Self> = None;
        let mut concluded = Vec::new();
        for transaction in committed {
            if self.may_be_changed_by(transaction) {
                let next = next.get_or_insert_with(|| self.clone());
                concluded.extend(next.apply(height, transaction, self));
            }
        }
        if !concluded.is_empty()
            && let Some(next) = &mut next
        {
            next.mark_orphaned_observers();
        }
        BlockEffect { next, concluded }
    }

    /// The record after a recovery, in which each member may register a consensus key without waiting.
    fn after_recovery<'a>(
        &self,
        height: Height,
        committed: impl IntoIterator<Item = &'a Parsed>,
    ) -> Self {
        let mut next = self.clone();
        for details in &mut next.details {
            details.registrations = 0;
        }
        if self.protocol.skips_ended_elections() {
            next.since = height;
        }
        for transaction in committed {
            if transaction.operation() == Operation::Create {
                next.register(height, transaction, self.protocol);
            }
        }
        next
    }

    /// Whether a transaction may change the record. Most do not, which is found without parsing them
    /// again.
    fn may_be_changed_by(&self, transaction: &Parsed) -> bool {
        match transaction.operation() {
            Operation::ValidatorElection | Operation::Vote => true,
            Operation::Create => self.signer_index(transaction).is_some(),
            Operation::Transfer | Operation::ChainMigrationElection => false,
        }
    }

    /// The index of the validator whose member key alone is the owner of the only input of a transaction.
    fn signer_index(&self, transaction: &Parsed) -> Option<usize> {
        let [input] = transaction.inputs() else { return None };
        let [owner] = input.owners_before.as_slice() else { return None };
        self.set.validators().iter().position(|validator| validator.member_key == *owner)
    }

    /// The validator at [`Self::signer_index`].
    fn signer(&self, transaction: &Parsed) -> Option<&Validator> {
        Some(&self.set.validators()[self.signer_index(transaction)?])
    }

    /// Applies a committed transaction, and returns the election that it concludes. `before` is the record at the
    /// beginning of the block, against which its elections and votes were checked.
    fn apply(&mut self, height: Height, transaction: &Parsed, before: &Self) -> Option<Election> {
        if transaction.operation() == Operation::Create
            && let Some(upgrade) = Upgrade::from_transaction(transaction)
            && before.protocol().checked_add(1) == Some(upgrade.protocol)
            && upgrade.check(&self.set).is_ok()
        {
            self.protocol = Protocol::of(upgrade.protocol);
            // The open elections were proposed under other rules.
            self.elections.clear();
        }
        if !before.protocol.changes_validators() {
            return None;
        }
        self.change_observers(height, transaction, before);
        // Once the block has changed a member key, a power or the protocol, its further proposals and votes are
        // outdated. A new consensus key or address does not outdate a proposal.
        let is_current = self.has_electorate_of(&before.set) && self.protocol == before.protocol;
        match transaction.operation() {
            Operation::ValidatorElection if is_current => self.open_election(height, transaction),
            Operation::Vote if is_current => return self.count_vote(transaction),
            Operation::Create if !self.is_only_for_recovery(transaction, before.protocol) => {
                self.register(height, transaction, before.protocol);
            }
            Operation::Create
            | Operation::ValidatorElection
            | Operation::Vote
            | Operation::Transfer
            | Operation::ChainMigrationElection => {}
        }
        None
    }

    /// Whether these validators have the same votes in elections as the current ones.
    fn has_electorate_of(&self, voters: &ValidatorSet) -> bool {
        let votes = |set: &ValidatorSet| -> Vec<_> {
            set.validators()
                .iter()
                .map(|validator| (validator.member_key, validator.power))
                .collect()
        };
        votes(&self.set) == votes(voters)
    }

    fn check_chain(&self, named: Option<ChainId>) -> Result<(), Refusal> {
        let chain = self.set.chain();
        if named == Some(chain) { Ok(()) } else { Err(Refusal::ChainMismatch(chain)) }
    }

    fn retire(&mut self, key: PublicKey) {
        if self.retired.len() == RETIRED_MAX {
            self.retired.remove(0);
        }
        self.retired.push(key);
    }
}

/// [`Federation::hash`] from the hashes of its parts.
pub fn hash_of_parts(set: Hash, rest: Hash) -> Hash {
    Hash(Sha256::new().chain_update(TAG).chain_update(set.0).chain_update(rest.0).finalize().into())
}

fn length_u32(length: usize) -> u32 {
    u32::try_from(length).expect("limits keep every list far below 2^32")
}

fn write_member(writer: &mut Writer, Member { validator, address }: &Member) {
    validator_set::write(writer, std::slice::from_ref(validator));
    writer.bytes(address.as_bytes());
}

#[cfg(test)]
mod tests;
