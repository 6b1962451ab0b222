//! The checks of a message before it is queued: membership, voting power and signatures.

use cairn_ledger::{
    quorum::exceeds_thirds,
    signature::{self, Claim},
    validator_set::ValidatorSet,
    vote::{VoteKind, proposal_sign_bytes, vote_sign_bytes},
};

use super::{
    Message, PolkaCertificate, RoundCertificate, RoundCertificateKind, SignedProposal, SignedVote,
};
use crate::{ValidatorIndex, core::proposer, machine::votes_of};
use cairn_ledger::ids::{Peer, PublicKey};

/// Why a vote of a validator is dropped.
pub const INVALID_VOTE: &str = "the vote's signature does not hold";
const INVALID_CERTIFICATE: &str = "a signature in the certificate does not hold";

/// Verifies that all signatures are valid and all signers are validators of the chain. It is called
/// before a message is queued, so that invalid messages take no space in the queue.
///
/// All messages for [`crate::machine::Input::Received`] must be verified here, because the
/// voting rules do not verify signatures again.
///
/// # Errors
/// With the reason, for the log. The sender is at fault.
pub fn verify(set: &ValidatorSet, message: &Message, from: Peer) -> Result<(), &'static str> {
    verify_with(set, message, from, &|votes| verify_each(set, votes))
}

/// Does [`verify`] with another way to do [`verify_each`].
pub(super) fn verify_with(
    set: &ValidatorSet,
    message: &Message,
    from: Peer,
    verify_each: &dyn Fn(&[SignedVote]) -> Vec<bool>,
) -> Result<(), &'static str> {
    if ValidatorIndex::from_peer(set, from).is_none() {
        return Err("the sender is not a validator");
    }
    let why = match message {
        Message::Proposal(proposal) => return verify_proposal(set, proposal),
        // A status is not signed. It is trusted as a statement of the sender on its own connection.
        Message::Status(_) => return Ok(()),
        Message::Vote(vote) => {
            key_of(set, vote.validator)?;
            INVALID_VOTE
        }
        Message::PolkaCertificate(PolkaCertificate { signatures, .. }) => {
            holds_more_than(set, 2, signatures.iter().map(|(validator, _)| *validator))?;
            INVALID_CERTIFICATE
        }
        Message::RoundCertificate(certificate) => {
            check_round_signers(set, certificate)?;
            INVALID_CERTIFICATE
        }
    };
    if verify_each(&votes_of(message)).contains(&false) { Err(why) } else { Ok(()) }
}

/// Whether each vote is signed by the validator that it names. They are verified together.
pub(super) fn verify_each(set: &ValidatorSet, votes: &[SignedVote]) -> Vec<bool> {
    let chain = set.chain();
    let messages: Vec<_> = votes
        .iter()
        .map(|vote| vote_sign_bytes(&chain, vote.kind, vote.height, vote.round, vote.block))
        .collect();
    let keys: Vec<_> = votes.iter().map(|vote| key_of(set, vote.validator).ok()).collect();
    let claims: Vec<_> = (0..votes.len())
        .filter_map(|at| {
            Some(Claim { key: keys[at]?, message: &messages[at], signature: votes[at].signature })
        })
        .collect();
    let mut verdicts = signature::all_hold(&claims).into_iter();
    keys.iter().map(|key| key.is_some() && verdicts.next() == Some(true)).collect()
}

fn verify_proposal(set: &ValidatorSet, proposal: &SignedProposal) -> Result<(), &'static str> {
    let SignedProposal { header, round, valid_round, validator, signature } = proposal;
    if header.chain != set.chain() {
        return Err("the header is of another chain");
    }
    // From protocol 3 on the proposer depends on the parent, so only the machine knows it.
    let is_fixed = header.federation.as_ref().is_none_or(|link| link.lineage.is_none());
    if is_fixed && *validator != proposer(header.height.0, *round, set.validators().len()) {
        return Err("the signer is not that round's proposer");
    }
    if valid_round.is_some_and(|valid_round| valid_round >= *round) {
        return Err("the proof-of-lock round is not before the round");
    }
    if ValidatorIndex::from_peer(set, header.proposer).is_none() {
        return Err("the header's proposer is not a validator");
    }
    let message =
        proposal_sign_bytes(&set.chain(), header.height, *round, *valid_round, header.id());
    let claim = Claim { key: key_of(set, *validator)?, message: &message, signature: *signature };
    if signature::holds(&claim) { Ok(()) } else { Err("the proposal's signature does not hold") }
}

fn check_round_signers(
    set: &ValidatorSet,
    certificate: &RoundCertificate,
) -> Result<(), &'static str> {
    let RoundCertificate { kind, signatures, .. } = certificate;
    let thirds = match kind {
        RoundCertificateKind::Precommit => 2,
        RoundCertificateKind::Skip => 1,
    };
    holds_more_than(set, thirds, signatures.iter().map(|signed| signed.validator))?;
    let ends = *kind == RoundCertificateKind::Precommit;
    if ends && signatures.iter().any(|signed| signed.kind != VoteKind::Precommit) {
        return Err("prevotes do not end a round");
    }
    Ok(())
}

/// Whether the signers are distinct validators with more than this number of thirds of the power.
/// It is checked before the signatures, because it is cheap.
pub(super) fn holds_more_than(
    set: &ValidatorSet,
    thirds: u128,
    signers: impl Iterator<Item = Peer>,
) -> Result<(), &'static str> {
    let mut have = 0_u64;
    let mut previous = None;
    for index in signers {
        let validator = set.validators().get(usize::from(index));
        if previous.is_some_and(|previous| previous >= index) {
            return Err("the signers are not distinct and ascending");
        }
        previous = Some(index);
        // This cannot overflow, because the genesis limits the total power.
        have += validator.ok_or("the signer is not a validator")?.power;
    }
    if exceeds_thirds(have, set.total_power(), thirds) {
        Ok(())
    } else {
        Err("the signers hold too little power for a certificate")
    }
}

fn key_of(set: &ValidatorSet, validator: Peer) -> Result<PublicKey, &'static str> {
    let validator = set.validators().get(usize::from(validator));
    Ok(validator.ok_or("the signer is not a validator")?.consensus_key)
}
