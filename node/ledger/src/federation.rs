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
//! * An election concludes with the vote that brings it above two thirds of the voting power. It
//!   changes one validator. All other open elections end then, because their votes were given to
//!   validators of the earlier set.
//! * A change that concerns a third of the voting power or more is refused: if the new or changed
//!   validator does not run, the others still are a quorum.
//! * A consensus key that was replaced never counts again.
//! * In protocol 1 only an [`Upgrade`] changes the record. The block with the upgrade is the first
//!   whose header names records.

mod tip;

use std::sync::Arc;

use sha2::{Digest, Sha256};

use crate::{
    condition::Condition,
    encoding::Writer,
    genesis::{Genesis, Validator},
    ids::{Hash, Height, PublicKey, TransactionId},
    protocol::Protocol,
    refusal::Refusal,
    transaction::{Operation, Parsed},
    upgrade::Upgrade,
    validator_set::{self, ValidatorSet},
    vote::is_quorum,
};

pub use tip::{FederationTip, is_named};

/// Domain tags of the record, and of its two parts.
const TAG: &[u8] = b"cairn/federation/1";
const SET_TAG: &[u8] = b"cairn/validators/1";
const REST_TAG: &[u8] = b"cairn/elections/1";

/// After its first registration of a consensus key, a member waits for so many blocks before the next,
/// and each time for twice as many: every registration interrupts the others for a moment.
pub const REGISTRATION_BLOCKS: u64 = 16;

/// How often the number of blocks is doubled at most.
const REGISTRATION_DOUBLED_MAX: u32 = 10;

/// Maximum number of replaced consensus keys that are remembered; the oldest are forgotten.
const RETIRED_MAX: usize = 1024;

/// Maximum length of an address, in bytes: a DNS name and a port.
const ADDRESS_BYTES_MAX: usize = 260;

/// What the federation knows of a validator beside its keys and power.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Details {
    /// Where its connections to other validators arrive, as host:port. Empty for the validators of
    /// the genesis, whose addresses are in the configuration of the others.
    address: String,
    /// The height at which it last registered a consensus key; 0 before the first time.
    registered: Height,
    /// How often it has registered one.
    registrations: u32,
}

/// A validator and its address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// The validator.
    pub validator: Validator,
    /// Where its connections to other validators arrive, as host:port; empty if only the
    /// configuration of the others has it.
    pub address: String,
}

/// An election that can still conclude.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Election {
    /// The id of the `VALIDATOR_ELECTION`.
    pub id: TransactionId,
    /// The member that proposed it. An earlier election of the same member ends.
    pub proposer: PublicKey,
    /// The validator as it will be; of power 0 if it will be removed.
    pub change: Member,
    /// The voting power of all votes for it.
    pub votes: u64,
}

/// The record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Federation {
    protocol: Protocol,
    set: Arc<ValidatorSet>,
    /// In the order of the set.
    details: Vec<Details>,
    elections: Vec<Election>,
    /// The validator that the last change removed.
    left: Option<Member>,
    /// Consensus keys that were replaced, the oldest first.
    retired: Vec<PublicKey>,
}

impl Federation {
    /// The record before the first block.
    pub fn founded(genesis: &Genesis) -> Self {
        let details = vec![Details::default(); genesis.validators().len()];
        let set = Arc::clone(genesis.set());
        let protocol = genesis.rules();
        Self { protocol, set, details, elections: Vec::new(), left: None, retired: Vec::new() }
    }

    /// The protocol of the next block.
    pub fn protocol(&self) -> u16 {
        self.protocol.number()
    }

    /// The rules of the next block.
    pub fn rules(&self) -> Protocol {
        self.protocol
    }

    /// The validators.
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
        (self.protocol, &self.set) == (other.protocol, &other.set)
            && self.members().eq(other.members())
    }

    /// Whether a consensus key was replaced, so that it never counts again.
    pub fn is_retired(&self, key: &PublicKey) -> bool {
        self.retired.contains(key)
    }

    /// The first block in which the validator at an index can register another consensus key.
    pub fn registers_from(&self, index: usize) -> Height {
        let earlier = self.details.get(index).filter(|details| details.registrations > 0);
        earlier.map_or(Height(0), |Details { registered, registrations, .. }| {
            let doubled = (registrations - 1).min(REGISTRATION_DOUBLED_MAX);
            Height(registered.0 + (REGISTRATION_BLOCKS << doubled))
        })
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
        for member in self.left.iter().chain(proposed).filter(|member| member.validator.power > 0) {
            let is_known = |key: PublicKey| {
                let mut known = self.set.validators().iter().map(|it| it.member_key);
                known.any(|it| it == key) || guests.iter().any(|it| it.validator.member_key == key)
            };
            if !is_known(member.validator.member_key) {
                guests.push(member.clone());
            }
        }
        guests
    }

    /// The hash that headers contain: SHA-256 over the domain tag and the hashes of both parts. So
    /// the validators can be proven without the rest.
    pub fn hash(&self) -> Hash {
        let hash = Sha256::new().chain_update(TAG).chain_update(Sha256::digest(self.encode_set()));
        Hash(hash.chain_update(Sha256::digest(self.encode_rest())).finalize().into())
    }

    /// The first part: domain tag, number of validators, and for each its name, consensus key, member
    /// key and power.
    pub fn encode_set(&self) -> Vec<u8> {
        let mut writer = Writer::tagged(SET_TAG);
        validator_set::write(&mut writer, self.set.validators());
        writer.finish()
    }

    /// The second part: everything else. It ends with the protocol, unless that is 2.
    pub fn encode_rest(&self) -> Vec<u8> {
        let mut writer = Writer::tagged(REST_TAG);
        for Details { address, registered, registrations } in &self.details {
            writer.bytes(address.as_bytes()).u64(registered.0).u32(*registrations);
        }
        writer.u32(count(self.elections.len()));
        for Election { id, proposer, change, votes } in &self.elections {
            writer.raw(&id.0).raw(&proposer.0).u64(*votes);
            write_member(&mut writer, change);
        }
        writer.u8(self.left.is_some().into());
        if let Some(left) = &self.left {
            write_member(&mut writer, left);
        }
        writer.u32(count(self.retired.len()));
        for key in &self.retired {
            writer.raw(&key.0);
        }
        if self.protocol != Protocol::V2 {
            writer.u16(self.protocol.number());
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
        self.take_all(height, committed).0.filter(|next| next != self)
    }

    /// The elections that conclude in such a block, with their final votes.
    pub fn concluded<'a>(
        &self,
        height: Height,
        committed: impl IntoIterator<Item = &'a Parsed>,
    ) -> Vec<Election> {
        self.take_all(height, committed).1
    }

    fn take_all<'a>(
        &self,
        height: Height,
        committed: impl IntoIterator<Item = &'a Parsed>,
    ) -> (Option<Self>, Vec<Election>) {
        let (mut next, mut concluded) = (None, Vec::new());
        for transaction in committed {
            if self.concerns(transaction) {
                let next = next.get_or_insert_with(|| self.clone());
                concluded.extend(next.take(height, transaction, self));
            }
        }
        (next, concluded)
    }

    /// The record after a recovery: each member registers its consensus key, however early.
    fn recovered<'a>(
        &self,
        height: Height,
        committed: impl IntoIterator<Item = &'a Parsed>,
    ) -> Self {
        let mut next = self.clone();
        next.details.iter_mut().for_each(|details| details.registrations = 0);
        for transaction in committed {
            if transaction.operation() == Operation::Create {
                next.register(height, transaction);
            }
        }
        next
    }

    /// Whether a transaction may change the record. Most do not, which is found without parsing them
    /// again.
    fn concerns(&self, transaction: &Parsed) -> bool {
        match transaction.operation() {
            Operation::ValidatorElection | Operation::Vote => true,
            Operation::Create => self.issuer(transaction).is_some(),
            Operation::Transfer | Operation::ChainMigrationElection => false,
        }
    }

    /// The index of the validator whose member key alone has signed a transaction that spends
    /// nothing.
    fn issuer(&self, transaction: &Parsed) -> Option<usize> {
        let [input] = transaction.inputs() else { return None };
        let [owner] = input.owners_before.as_slice() else { return None };
        self.set.validators().iter().position(|it| it.member_key == *owner)
    }

    /// `before` is the record at the beginning of the block, for which its elections and votes were
    /// checked. Returns the election that the transaction concludes.
    fn take(&mut self, height: Height, transaction: &Parsed, before: &Self) -> Option<Election> {
        if transaction.operation() == Operation::Create
            && let Some(upgrade) = Upgrade::of(transaction)
            && before.protocol().checked_add(1) == Some(upgrade.protocol)
            && upgrade.check(&self.set).is_ok()
        {
            self.protocol = Protocol::of(upgrade.protocol);
        }
        if !before.protocol.changes_validators() {
            return None;
        }
        let is_open = self.electorate_is(&before.set);
        match transaction.operation() {
            Operation::ValidatorElection if is_open => self.open(transaction),
            Operation::Vote if is_open => return self.count(transaction),
            Operation::Create => self.register(height, transaction),
            Operation::ValidatorElection
            | Operation::Vote
            | Operation::Transfer
            | Operation::ChainMigrationElection => {}
        }
        None
    }

    /// Whether these validators have the same votes in elections as the current ones.
    fn electorate_is(&self, voters: &ValidatorSet) -> bool {
        let votes = |set: &ValidatorSet| -> Vec<_> {
            set.validators().iter().map(|it| (it.member_key, it.power)).collect()
        };
        votes(&self.set) == votes(voters)
    }

    fn open(&mut self, transaction: &Parsed) {
        let Ok(change) = self.change(transaction) else { return };
        let Some(proposer) = self.issuer(transaction) else { return };
        let proposer = self.set.validators()[proposer].member_key;
        self.elections.retain(|election| election.proposer != proposer);
        self.elections.push(Election { id: transaction.id(), proposer, change, votes: 0 });
    }

    /// Counts a vote. Votes that are given to another key than the election's are delegated, and
    /// count when that key votes. Returns the election if the vote concludes it.
    fn count(&mut self, vote: &Parsed) -> Option<Election> {
        let id = vote.asset();
        let election = self.elections.iter_mut().find(|it| it.id == id)?;
        let yes = Condition::Ed25519(PublicKey(id.0));
        let outputs = vote.outputs().iter().filter(|output| output.condition == yes);
        // The votes of an election are at most the total power, so this cannot overflow.
        election.votes += outputs.map(|output| output.amount).sum::<u64>();
        if !is_quorum(election.votes, self.set.total_power()) {
            return None;
        }
        let election = election.clone();
        let Ok(next) = self.with(&election.change) else {
            // Another key was registered since it was proposed.
            self.elections.retain(|election| election.id != id);
            return None;
        };
        *self = next;
        Some(election)
    }

    /// Replaces the consensus key of the member that signed the transaction, if it says so.
    fn register(&mut self, height: Height, transaction: &Parsed) {
        let Some(at) = self.issuer(transaction) else { return };
        let Some((name, key)) = transaction.registration() else { return };
        let Validator { name: known, consensus_key: old, .. } = self.set.validators()[at].clone();
        let is_early = height < self.registers_from(at);
        if name != known || key == old || is_early || self.retired.contains(&key) {
            return;
        }
        let mut validators = self.set.validators().to_vec();
        validators[at].consensus_key = key;
        if let Ok(set) = self.set_of(validators) {
            self.set = set;
            self.details[at].registered = height;
            self.details[at].registrations = self.details[at].registrations.saturating_add(1);
            self.retire(old);
        }
    }

    /// What an election would change.
    ///
    /// # Errors
    /// Why it cannot be done.
    pub fn change(&self, election: &Parsed) -> Result<Member, Refusal> {
        let change = self.proposed(election).map_err(Refusal::ElectionChange)?;
        self.with(&change)?;
        Ok(change)
    }

    fn proposed(&self, election: &Parsed) -> Result<Member, String> {
        let proposal = election.proposal()?;
        let members: Vec<_> = self.members().collect();
        let known = members.iter().find(|member| match &proposal.name {
            Some(name) => member.validator.name == *name,
            None => member.validator.consensus_key == proposal.consensus_key,
        });
        let name = proposal.name.or_else(|| known.map(|it| it.validator.name.clone()));
        let name = name.ok_or(
            "no validator has that public_key: a new one also needs `name`, `member_key` and `address` in the metadata",
        )?;
        let member_key = proposal.member_key.or_else(|| known.map(|it| it.validator.member_key));
        let member_key = member_key
            .ok_or_else(|| format!("{name} is new: its `member_key` belongs in the metadata"))?;
        let address = proposal.address.clone().or_else(|| known.map(|it| it.address.clone()));
        let address = address
            .ok_or_else(|| format!("{name} is new: its `address` belongs in the metadata"))?;
        if !is_host_port(&address) && (proposal.address.is_some() || known.is_none()) {
            return Err("`address` in the metadata is not host:port".to_owned());
        }
        let (consensus_key, power) = (proposal.consensus_key, proposal.power);
        Ok(Member { validator: Validator { name, consensus_key, member_key, power }, address })
    }

    /// The record with one validator added, changed or removed.
    fn with(&self, change: &Member) -> Result<Self, Refusal> {
        let refused = |why: &str| Err(Refusal::ElectionChange(why.to_owned()));
        let Validator { name, consensus_key, member_key, power } = &change.validator;
        let mut members: Vec<_> = self.members().zip(self.details.clone()).collect();
        let at = members.iter().position(|(member, _)| member.validator.name == *name);
        let before = at.map(|at| members[at].0.validator.clone());
        let mut left = None;
        let details = |old: Details| Details { address: change.address.clone(), ..old };
        match at {
            None if *power == 0 => return refused("there is no such validator to remove"),
            None => members.push((change.clone(), details(Details::default()))),
            Some(at) if *power == 0 => left = Some(members.remove(at).0),
            Some(at) => members[at] = (change.clone(), details(members[at].1.clone())),
        }
        if members.is_empty() {
            return refused("the last validator cannot be removed");
        }
        members.sort_by(|(a, _), (b, _)| a.validator.name.cmp(&b.validator.name));
        let (members, details): (Vec<_>, Vec<_>) = members.into_iter().unzip();
        let set = self.set_of(members.into_iter().map(|it| it.validator).collect());
        let set = set.map_err(Refusal::ElectionChange)?;
        let old_key = before.as_ref().map(|it| it.consensus_key);
        if *power > 0 && old_key != Some(*consensus_key) && self.retired.contains(consensus_key) {
            return refused("the consensus key was replaced once: make a new one");
        }
        // The power that may not vote, if the new validator or its new machine does not run.
        let concerned = match &before {
            Some(old) if *power > 0 => match (old.consensus_key, old.member_key) {
                keys if keys == (*consensus_key, *member_key) => old.power.abs_diff(*power),
                _ => old.power.max(*power),
            },
            Some(old) => old.power,
            None => *power,
        };
        let total = self.set.total_power().max(set.total_power());
        if u128::from(concerned) * 3 >= u128::from(total) {
            return Err(Refusal::PowerChange);
        }
        let (protocol, retired) = (self.protocol, self.retired.clone());
        let mut next = Self { protocol, set, details, elections: Vec::new(), left, retired };
        if let Some(old) = old_key.filter(|old| *power == 0 || old != consensus_key) {
            next.retire(old);
        }
        Ok(next)
    }

    fn set_of(&self, validators: Vec<Validator>) -> Result<Arc<ValidatorSet>, String> {
        self.set.with(validators).map(Arc::new)
    }

    fn retire(&mut self, key: PublicKey) {
        if self.retired.len() == RETIRED_MAX {
            self.retired.remove(0);
        }
        self.retired.push(key);
    }
}

fn is_host_port(address: &str) -> bool {
    let parts = address.rsplit_once(':').filter(|_| address.len() <= ADDRESS_BYTES_MAX);
    parts.is_some_and(|(host, port)| {
        let is_host = !host.is_empty() && host.chars().all(|it| it.is_ascii_graphic());
        is_host && port.parse::<u16>().is_ok_and(|port| port > 0)
    })
}

fn count(length: usize) -> u32 {
    u32::try_from(length).expect("limits keep every list far below 2^32")
}

fn write_member(writer: &mut Writer, Member { validator, address }: &Member) {
    validator_set::write(writer, std::slice::from_ref(validator));
    writer.bytes(address.as_bytes());
}

#[cfg(test)]
mod tests;
