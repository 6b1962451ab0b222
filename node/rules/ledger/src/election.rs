//! Elections: who may propose one, who may vote, and how many votes it may receive.
//!
//! An election is an asset whose shares are the votes: each validator receives as many as it has
//! voting power. A VOTE transaction transfers shares to the election's own id. Elections identify
//! validators by their *member key*, because the consensus key stays on the validator's volume.
//!
//! From protocol 2 on, elections change the validators: [`crate::federation`]. In protocol 1 their
//! result is not applied, so every vote is refused that could bring an election to two thirds of the
//! power: see [`check_vote`].

use std::sync::Arc;

use crate::{
    condition::{Condition, Fingerprint},
    federation::{Federation, FederationTip},
    genesis::Genesis,
    ids::{ChainId, OutputReference, PublicKey, TransactionId},
    limits::{AMOUNT_MAX, OUTPUTS_MAX, VALIDATORS_MAX, VOTING_POWER_TOTAL_MAX},
    protocol::Protocol,
    quorum::reaches_thirds,
    refusal::Refusal,
    rules::{OutputRow, OutputState, View},
    transaction::{Operation, Parsed},
    validator_set::ValidatorSet,
};

// An election fits into one transaction: one output per validator, and all power together is a
// valid amount.
const _: () = assert!(VALIDATORS_MAX <= OUTPUTS_MAX);
const _: () = assert!(VOTING_POWER_TOTAL_MAX <= AMOUNT_MAX);

/// The validators in their role as voters in elections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Electorate {
    voters: Vec<Voter>,
    total: u64,
    /// The record that elections change; `None` in protocol 1.
    federation: Option<Arc<Federation>>,
}

/// A voter in elections.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Voter {
    /// The member key of the validator.
    pub key: PublicKey,
    /// The voting power of the validator, at least 1.
    pub power: u64,
    condition: Fingerprint,
}

impl Electorate {
    /// The electorate at the beginning of a chain: its validators.
    pub fn of(genesis: &Genesis) -> Self {
        FederationTip::founded(genesis).electorate()
    }

    /// The validators as voters. `federation` is the record that elections change.
    pub(crate) fn new(set: &ValidatorSet, federation: Option<Arc<Federation>>) -> Self {
        let voters = set.validators().iter().map(|validator| Voter {
            key: validator.member_key,
            power: validator.power,
            condition: Fingerprint::of_key(&validator.member_key),
        });
        Self { voters: voters.collect(), total: set.total_power(), federation }
    }

    /// The voters, in the order of the validator set.
    pub fn voters(&self) -> &[Voter] {
        &self.voters
    }

    /// Whether the rules of protocol 1 apply.
    pub fn is_protocol_1(&self) -> bool {
        self.federation.is_none()
    }

    /// The rules in force.
    pub fn rules(&self) -> Protocol {
        self.federation.as_ref().map_or(Protocol::V1, |federation| federation.rules())
    }

    /// The federation; `None` in protocol 1.
    pub(crate) fn record(&self) -> Option<&Federation> {
        self.federation.as_deref()
    }

    /// The chain; `None` in protocol 1.
    pub(crate) fn chain(&self) -> Option<ChainId> {
        self.federation.as_ref().map(|federation| federation.set().chain())
    }

    pub(crate) fn contains(&self, key: &PublicKey) -> bool {
        self.voters.iter().any(|voter| voter.key == *key)
    }

    /// The outputs of an election by these voters that hold the votes until they are cast.
    pub(crate) fn ballots(
        &self,
        election: TransactionId,
    ) -> impl Iterator<Item = OutputReference> + '_ {
        (0..)
            .zip(&self.voters)
            .map(move |(index, _)| OutputReference { transaction: election, index })
    }
}

/// Checks who proposes an election and that every voter receives its votes. The order of the checks
/// is that of BigchainDB.
pub(crate) fn check_election(electorate: &Electorate, election: &Parsed) -> Result<(), Refusal> {
    // BigchainDB verifies the signature of an election before it looks at the proposer.
    if election.unsigned_input().is_some() {
        return Err(Refusal::SignatureInvalid);
    }
    let [input] = election.inputs() else { return Err(Refusal::ProposerNotOne) };
    let [proposer] = input.owners_before.as_slice() else { return Err(Refusal::ProposerNotOne) };
    if !electorate.contains(proposer) {
        return Err(Refusal::ProposerUnknown);
    }
    if !outputs_match_voters(electorate, election) {
        return Err(Refusal::ElectionOutputs);
    }
    if election.operation() != Operation::ValidatorElection {
        return Ok(());
    }
    let is_too_much = |power| reaches_thirds(power, electorate.total, 1);
    match &electorate.federation {
        Some(federation) => federation.change(election).map(|_| ()),
        None if election.proposed_power().is_some_and(is_too_much) => Err(Refusal::PowerChange),
        None => Ok(()),
    }
}

/// Whether there is exactly one output for each voter, of its power, in any order.
fn outputs_match_voters(electorate: &Electorate, election: &Parsed) -> bool {
    let outputs = election.outputs();
    outputs.len() == electorate.voters.len()
        && electorate.voters.iter().all(|voter| {
            outputs.iter().any(|output| {
                output.amount == voter.power
                    && output.condition == Condition::Ed25519(voter.key)
                    && output.public_keys == [voter.key]
            })
        })
}

/// Refuses a vote that could conclude its election, in protocol 1. All other checks of the vote
/// come first.
///
/// The check counts the power that has left the election's own outputs, whoever holds it now. Every
/// vote comes out of these outputs, so the votes stay below two thirds as long as this sum does.
/// Shares that were delegated, or moved by a TRANSFER, count too: the result is stricter than
/// necessary, but needs no separate tally. An ordinary asset is treated as an election if each
/// of its [`Electorate::ballots`] is spent, or has the key and the power of a voter of its own. A vote
/// on such an asset has no effect in any case.
///
/// # Panics
/// When `view` lacks a row of [`Electorate::ballots`].
pub(crate) fn check_vote(
    electorate: &Electorate,
    view: &View,
    vote: &Parsed,
) -> Result<(), Refusal> {
    if !electorate.is_protocol_1() {
        return Ok(());
    }
    let election = vote.asset();
    let mut uncast = 0;
    let mut seen = Vec::with_capacity(electorate.voters.len());
    for ballot in electorate.ballots(election) {
        let row = match view.output(&ballot) {
            OutputState::Unspent(row) => row,
            OutputState::Spent(_) => continue,
            // The asset has fewer outputs than there are voters, so it is not an election.
            OutputState::Unknown => return Ok(()),
        };
        match electorate.voters.iter().find(|voter| is_ballot_of(voter, row)) {
            Some(voter) if !seen.contains(&voter.key) => seen.push(voter.key),
            // The asset is not an election, so this vote cannot conclude one.
            Some(_) | None => return Ok(()),
        }
        if !vote.inputs().iter().any(|input| input.spends == Some(ballot)) {
            uncast += row.amount;
        }
    }
    let given = electorate.total - uncast;
    if reaches_thirds(given, electorate.total, 2) {
        return Err(Refusal::ConclusionUnsupported { election, given, total: electorate.total });
    }
    Ok(())
}

fn is_ballot_of(voter: &Voter, row: &OutputRow) -> bool {
    let OutputRow { asset: _, amount, condition, owners } = row;
    *amount == voter.power && *condition == voter.condition && **owners == [voter.key]
}

#[cfg(test)]
mod tests;
