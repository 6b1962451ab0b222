//! Open elections: how they begin, count votes and end.
//!
//! * An election concludes with the vote that brings it above two thirds of the voting power. All other
//!   open elections end then, because their votes were given to validators of the earlier set.
//! * A member has one open election. Its next proposal ends it.
//! * From protocol 3 on a member's vote counts in every open election with the same change, also in
//!   those that begin later. So a proposer that ends its election takes no votes from equal ones.
//! * From protocol 3 on the proposals of a member have a rate. One that comes too early opens no
//!   election, and leaves the record as it is.
//!
//! A vote spends an output of its election, so it names the chain through the id of the election.

use std::collections::{BTreeMap, BTreeSet};

use super::{Enrolments, Federation, Member, change::ADDRESS_BYTES_MAX, length_u32, write_member};
use crate::{
    condition::Condition,
    encoding::{DecodeError, Reader, Writer},
    genesis::Validator,
    ids::{Height, PublicKey, TransactionId},
    limits::{NAME_BYTES_MAX, VALIDATORS_MAX},
    refusal::Refusal,
    transaction::Parsed,
    vote::is_quorum,
};

/// The number of proposals that a member can make without waiting. It has all of them again when an
/// election concludes.
pub const PROPOSALS_AT_ONCE: u64 = 8;

/// A member gets one proposal back after so many blocks.
pub const PROPOSAL_BLOCKS: u64 = 64;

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
    /// The shares of this election that were cast, by members or their delegates.
    shares: u64,
    /// The members that have voted for its change themselves, in any election. Empty before protocol 3.
    /// A member may also have delegated, so `votes` is the larger of their power and `shares`.
    approvers: BTreeSet<PublicKey>,
}

impl Federation {
    /// The first block in which a proposal of this member opens an election.
    pub fn proposes_from(&self, member: &PublicKey) -> Height {
        let restored = self.proposals_restored.get(member).map_or(0, |height| height.0);
        // Each used proposal delays `restored` by `PROPOSAL_BLOCKS`. The member may propose while it has one left.
        Height(restored.saturating_sub((PROPOSALS_AT_ONCE - 1) * PROPOSAL_BLOCKS))
    }

    /// Whether both records are equal, apart from the fields of [`Self::encode_elections`].
    pub fn differs_only_in_elections(&self, other: &Self) -> bool {
        let without_elections = |record: &Self| Self {
            elections: Vec::new(),
            proposals_restored: BTreeMap::new(),
            enrolments: Enrolments::default(),
            ..record.clone()
        };
        without_elections(self) == without_elections(other)
    }

    /// The open elections, the rate of proposals and the observers: all that changes within an
    /// epoch. [`super::FederationTip::with_elections`] reads it.
    pub fn encode_elections(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        self.write_elections(&mut writer);
        self.write_tallies(&mut writer);
        self.enrolments.write(&mut writer);
        writer.finish()
    }

    /// The record with the elections of [`Self::encode_elections`] in place of its own.
    pub(super) fn with_elections(&self, bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("open elections", bytes);
        let elections = (0..reader.count(VALIDATORS_MAX)?).map(|_| read_election(&mut reader));
        let mut elections = elections.collect::<Result<Vec<_>, _>>()?;
        for election in &mut elections {
            election.shares = reader.u64()?;
            for _ in 0..reader.count(VALIDATORS_MAX)? {
                election.approvers.insert(PublicKey(reader.array()?));
            }
        }
        let mut proposals_restored = BTreeMap::new();
        for _ in 0..reader.count(VALIDATORS_MAX)? {
            proposals_restored.insert(PublicKey(reader.array()?), Height(reader.u64()?));
        }
        // While no member has used a proposal, as in protocol 2, `encode_rest` may leave the tallies out. No header
        // would then prove them, so they must have the only values that are possible in protocol 2.
        let has_tally = |election: &Election| {
            election.shares != election.votes || !election.approvers.is_empty()
        };
        if proposals_restored.is_empty() && elections.iter().any(has_tally) {
            return Err(reader.malformed());
        }
        let enrolments = Enrolments::read(&mut reader)?;
        Ok(Self { elections, proposals_restored, enrolments, ..self.clone() })
    }

    pub(super) fn write_elections(&self, writer: &mut Writer) {
        writer.u32(length_u32(self.elections.len()));
        for Election { id, proposer, change, votes, .. } in &self.elections {
            writer.raw(&id.0).raw(&proposer.0).u64(*votes);
            write_member(writer, change);
        }
    }

    /// Writes the fields that protocol 3 adds: the *tally* of each election, which is its `shares` and `approvers`,
    /// and then `proposals_restored`. The tallies of links are unrelated.
    pub(super) fn write_tallies(&self, writer: &mut Writer) {
        for Election { shares, approvers, .. } in &self.elections {
            writer.u64(*shares).u32(length_u32(approvers.len()));
            for approver in approvers {
                writer.raw(&approver.0);
            }
        }
        writer.u32(length_u32(self.proposals_restored.len()));
        for (member, height) in &self.proposals_restored {
            writer.raw(&member.0).u64(height.0);
        }
    }

    /// Refuses an election that names another chain, or that is too early for its member's rate. An election that names
    /// no chain has the form of BigchainDB, and the rules decide on it.
    pub(super) fn check_admission_of_election(
        &self,
        height: Height,
        election: &Parsed,
    ) -> Result<(), Refusal> {
        if let Some(named) = election.named_chain() {
            self.check_chain(Some(named))?;
        }
        let Some(proposer) = self.signer(election) else { return Ok(()) };
        let earliest = self.proposes_from(&proposer.member_key);
        if height < earliest {
            return Err(Refusal::ProposalRate(earliest));
        }
        Ok(())
    }

    /// Opens the election in a committed transaction, unless its change is impossible or it comes too early.
    pub(super) fn open_election(&mut self, height: Height, transaction: &Parsed) {
        let Ok(change) = self.change(transaction) else { return };
        let Some(signer) = self.signer(transaction) else { return };
        let proposer = signer.member_key;
        if self.protocol.limits_proposals() {
            let is_early = height < self.proposes_from(&proposer);
            if is_early && !planted!(ProposalsWithoutRate) {
                return;
            }
            let restored = self.proposals_restored.entry(proposer).or_default();
            *restored = Height(restored.0.max(height.0) + PROPOSAL_BLOCKS);
        }
        let equal_elections = self.elections.iter().filter(|election| election.change == change);
        let approvers: BTreeSet<_> =
            equal_elections.flat_map(|election| &election.approvers).copied().collect();
        let id = transaction.id();
        let votes = power_of(&approvers, self.set.validators());
        self.elections.retain(|election| election.proposer != proposer);
        self.elections.push(Election { id, proposer, change, votes, shares: 0, approvers });
    }

    /// Counts a vote. Votes that are given to another key than the election's are delegated, and
    /// count when that key votes. Returns the election if the vote concludes it.
    pub(super) fn count_vote(&mut self, vote: &Parsed) -> Option<Election> {
        let id = vote.asset();
        // A vote that is committed after its election has ended changes nothing.
        let index = self.elections.iter().position(|election| election.id == id)?;
        // The key of an election has the bytes of its id.
        let yes = Condition::Ed25519(PublicKey(id.0));
        let outputs = vote.outputs().iter().filter(|output| output.condition == yes);
        // The votes of an election are at most the total power, so this cannot overflow.
        let shares = outputs.map(|output| output.amount).sum::<u64>();
        self.elections[index].shares += shares;

        // A member that votes with all of its power approves the change in every election that has it.
        let approver = match self.signer(vote) {
            Some(voter) if self.protocol.counts_votes_by_change() && shares >= voter.power => {
                Some(voter.member_key)
            }
            Some(_) | None => None,
        };
        let change = self.elections[index].change.clone();
        for election in self.elections.iter_mut().filter(|election| election.change == change) {
            election.approvers.extend(approver);
            let power = power_of(&election.approvers, self.set.validators());
            election.votes = election.shares.max(power);
        }

        // The election that was voted for is preferred.
        let total = self.set.total_power();
        let equal_elections = self.elections.iter().filter(|election| election.change == change);
        let mut candidates = std::iter::once(&self.elections[index]).chain(equal_elections);
        let concluded = candidates.find(|election| is_quorum(election.votes, total))?.clone();
        let Ok(next) = self.with_change(&change) else {
            // A key that was registered after the proposal has made the change impossible.
            self.elections.retain(|election| !is_quorum(election.votes, total));
            return None;
        };
        *self = next;
        Some(concluded)
    }
}

fn power_of(members: &BTreeSet<PublicKey>, validators: &[Validator]) -> u64 {
    let of_members = validators.iter().filter(|validator| members.contains(&validator.member_key));
    of_members.map(|validator| validator.power).sum()
}

fn read_election(reader: &mut Reader<'_>) -> Result<Election, DecodeError> {
    let id = TransactionId(reader.array()?);
    let proposer = PublicKey(reader.array()?);
    let votes = reader.u64()?;
    // The validator is written as a list of one.
    reader.count(1)?;
    let name = read_text(reader, NAME_BYTES_MAX)?;
    let consensus_key = PublicKey(reader.array()?);
    let member_key = PublicKey(reader.array()?);
    let validator = Validator { name, consensus_key, member_key, power: reader.u64()? };
    let change = Member { validator, address: read_text(reader, ADDRESS_BYTES_MAX)? };
    Ok(Election { id, proposer, change, votes, shares: 0, approvers: BTreeSet::new() })
}

pub(super) fn read_text(reader: &mut Reader<'_>, bytes_max: usize) -> Result<String, DecodeError> {
    String::from_utf8(reader.bytes(bytes_max)?.to_vec()).map_err(|_| reader.malformed())
}
