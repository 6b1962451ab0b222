//! The checks of a message before it is queued: membership, voting power and signatures.

use cairn_ledger::{
    block::Header,
    ids::{Peer, PublicKey},
    signature::{self, Claim},
    validator_set::ValidatorSet,
    vote::{VoteKind, proposal_sign_bytes, vote_sign_bytes},
};

use super::{Message, RoundCertificate, RoundCertificateKind, SignedProposal, SignedVote};
use crate::{ValidatorIndex, signers::Threshold, turns::round_robin_proposer};

/// Why a vote of a validator is dropped.
pub const INVALID_VOTE: &str = "the vote's signature does not hold";
const INVALID_CERTIFICATE: &str = "a signature in the certificate does not hold";

/// Verifies that all signatures are valid and all signers are validators of the chain. It is called
/// before a message is queued, so that invalid messages take no space in the queue.
///
/// All messages for [`crate::machine::Input::Received`] must be verified here, because the voting rules count them
/// without verifying their signatures. The rules verify only the certificate that decides a height.
///
/// # Errors
/// With the reason, for the log. The sender is at fault.
pub fn verify(set: &ValidatorSet, message: &Message, from: Peer) -> Result<(), &'static str> {
    verify_with(set, message, from, &|votes| verify_each(set, votes))
}

/// Does [`verify`], but leaves the signatures of votes to `verify_votes`, which must answer as [`verify_each`] does.
pub(super) fn verify_with(
    set: &ValidatorSet,
    message: &Message,
    from: Peer,
    verify_votes: &dyn Fn(&[SignedVote]) -> Vec<bool>,
) -> Result<(), &'static str> {
    if ValidatorIndex::from_peer(set, from).is_none() {
        return Err("the sender is not a validator");
    }
    let reason_if_invalid = match message {
        Message::Proposal(proposal) => return verify_proposal(set, proposal),
        // A status is not signed. It is trusted as a statement of the sender on its own connection.
        Message::Status(_) => return Ok(()),
        Message::Vote(vote) => {
            consensus_key(set, vote.validator)?;
            INVALID_VOTE
        }
        Message::PolkaCertificate(certificate) => {
            check_signers(set, certificate.signers(), Threshold::Quorum)?;
            INVALID_CERTIFICATE
        }
        Message::RoundCertificate(certificate) => {
            check_round_signers(set, certificate)?;
            INVALID_CERTIFICATE
        }
    };
    if verify_votes(&message.votes()).contains(&false) { Err(reason_if_invalid) } else { Ok(()) }
}

/// Whether each vote is signed by the validator that it names. They are verified together.
pub(super) fn verify_each(set: &ValidatorSet, votes: &[SignedVote]) -> Vec<bool> {
    let chain = set.chain();
    let messages: Vec<_> = votes
        .iter()
        .map(|vote| vote_sign_bytes(&chain, vote.kind, vote.height, vote.round, vote.block))
        .collect();
    let keys: Vec<_> = votes.iter().map(|vote| consensus_key(set, vote.validator).ok()).collect();
    let mut claims = Vec::new();
    for ((vote, message), key) in votes.iter().zip(&messages).zip(&keys) {
        if let Some(key) = *key {
            claims.push(Claim { key, message, signature: vote.signature });
        }
    }
    // A vote of an unknown signer has no claim, and so no verdict.
    let mut verdicts = signature::all_hold(&claims).into_iter();
    keys.iter().map(|key| key.is_some() && verdicts.next() == Some(true)).collect()
}

fn verify_proposal(set: &ValidatorSet, proposal: &SignedProposal) -> Result<(), &'static str> {
    let SignedProposal { header, round, valid_round, validator, signature } = proposal;
    if header.chain != set.chain() {
        return Err("the header is of another chain");
    }
    // From protocol 3 on the proposer depends on the parent's header (see `Turns`), which is not known here. A liar
    // gains nothing by a header of another protocol: `Machine::is_in_turn` checks the proposer in every protocol.
    if is_before_protocol_3(header)
        && *validator != round_robin_proposer(header.height.0, *round, set.validators().len())
    {
        return Err("the signer is not that round's proposer");
    }
    // "Proof-of-lock round" is Tendermint's name for `valid_round`.
    if valid_round.is_some_and(|valid_round| valid_round >= *round) {
        return Err("the proof-of-lock round is not before the round");
    }
    if ValidatorIndex::from_peer(set, header.proposer).is_none() {
        return Err("the header's proposer is not a validator");
    }
    let message =
        proposal_sign_bytes(&set.chain(), header.height, *round, *valid_round, header.id());
    let claim =
        Claim { key: consensus_key(set, *validator)?, message: &message, signature: *signature };
    if signature::holds(&claim) { Ok(()) } else { Err("the proposal's signature does not hold") }
}

/// Only headers from protocol 3 on have a lineage.
fn is_before_protocol_3(header: &Header) -> bool {
    header.federation.as_ref().is_none_or(|link| link.lineage.is_none())
}

fn check_round_signers(
    set: &ValidatorSet,
    certificate: &RoundCertificate,
) -> Result<(), &'static str> {
    check_signers(set, certificate.signers(), certificate.kind.threshold())?;
    let ends_round = certificate.kind == RoundCertificateKind::Precommit;
    if ends_round && certificate.signatures.iter().any(|signed| signed.kind != VoteKind::Precommit)
    {
        return Err("prevotes do not end a round");
    }
    Ok(())
}

/// Checks that the signers are distinct validators with the power of the threshold. This is cheap, so it comes
/// before the signatures.
pub(super) fn check_signers(
    set: &ValidatorSet,
    signers: impl Iterator<Item = Peer>,
    threshold: Threshold,
) -> Result<(), &'static str> {
    let mut power = 0_u64;
    let mut previous = None;
    for index in signers {
        if previous.is_some_and(|previous| previous >= index) {
            return Err("the signers are not distinct and ascending");
        }
        previous = Some(index);
        let validator = set.validators().get(usize::from(index));
        // This cannot overflow, because a set's total power is at most `VOTING_POWER_TOTAL_MAX`.
        power += validator.ok_or("the signer is not a validator")?.power;
    }
    if threshold.is_met(power, set.total_power()) {
        Ok(())
    } else {
        Err("the signers hold too little power for a certificate")
    }
}

fn consensus_key(set: &ValidatorSet, validator: Peer) -> Result<PublicKey, &'static str> {
    let validator = set.validators().get(usize::from(validator));
    Ok(validator.ok_or("the signer is not a validator")?.consensus_key)
}
