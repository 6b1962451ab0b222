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
use crate::{ValidatorIndex, core::proposer};
use cairn_ledger::ids::Peer;

/// Verifies that all signatures are valid and all signers are validators of the chain. It is called
/// before a message is queued, so that invalid messages take no space in the queue.
///
/// All messages for [`crate::machine::Input::Received`] must be verified here, because the
/// voting rules do not verify signatures again.
///
/// # Errors
/// With the reason, for the log. The sender is at fault.
pub fn verify(set: &ValidatorSet, message: &Message, from: Peer) -> Result<(), &'static str> {
    if ValidatorIndex::of_peer(set, from).is_none() {
        return Err("the sender is not a validator");
    }
    match message {
        Message::Proposal(proposal) => verify_proposal(set, proposal),
        Message::Vote(vote) => verify_vote(set, vote),
        Message::PolkaCertificate(certificate) => verify_polka(set, certificate),
        Message::RoundCertificate(certificate) => verify_round(set, certificate),
        // A status is not signed. It is trusted as a statement of the sender on its own connection.
        Message::Status(_) => Ok(()),
    }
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
    if ValidatorIndex::of_peer(set, header.proposer).is_none() {
        return Err("the header's proposer is not a validator");
    }
    let message =
        proposal_sign_bytes(&set.chain(), header.height, *round, *valid_round, header.id());
    let claim = claim(set, *validator, &message, *signature)?;
    if signature::holds(&claim) { Ok(()) } else { Err("the proposal's signature does not hold") }
}

fn verify_vote(set: &ValidatorSet, vote: &SignedVote) -> Result<(), &'static str> {
    let SignedVote { kind, height, round, block, validator, signature } = vote;
    let message = vote_sign_bytes(&set.chain(), *kind, *height, *round, *block);
    let claim = claim(set, *validator, &message, *signature)?;
    if signature::holds(&claim) { Ok(()) } else { Err("the vote's signature does not hold") }
}

fn verify_polka(set: &ValidatorSet, certificate: &PolkaCertificate) -> Result<(), &'static str> {
    let PolkaCertificate { height, round, block, signatures } = certificate;
    holds_more_than(set, 2, signatures.iter().map(|(validator, _)| *validator))?;
    let message = vote_sign_bytes(&set.chain(), VoteKind::Prevote, *height, *round, Some(*block));
    let claims: Result<Vec<_>, _> = signatures
        .iter()
        .map(|(validator, signature)| claim(set, *validator, &message, *signature))
        .collect();
    all_hold(&claims?)
}

fn verify_round(set: &ValidatorSet, certificate: &RoundCertificate) -> Result<(), &'static str> {
    let RoundCertificate { height, round, kind, signatures } = certificate;
    let thirds = match kind {
        RoundCertificateKind::Precommit => 2,
        RoundCertificateKind::Skip => 1,
    };
    holds_more_than(set, thirds, signatures.iter().map(|signed| signed.validator))?;
    let ends = *kind == RoundCertificateKind::Precommit;
    if ends && signatures.iter().any(|signed| signed.kind != VoteKind::Precommit) {
        return Err("prevotes do not end a round");
    }
    let chain = set.chain();
    let messages: Vec<_> = signatures
        .iter()
        .map(|signed| vote_sign_bytes(&chain, signed.kind, *height, *round, signed.block))
        .collect();
    let claims: Result<Vec<_>, _> = signatures
        .iter()
        .zip(&messages)
        .map(|(signed, message)| claim(set, signed.validator, message, signed.signature))
        .collect();
    all_hold(&claims?)
}

/// Whether the signers are distinct validators with more than this number of thirds of the power.
/// It is checked before the signatures, because it is cheap.
fn holds_more_than(
    set: &ValidatorSet,
    thirds: u128,
    signers: impl Iterator<Item = Peer>,
) -> Result<(), &'static str> {
    let (mut have, mut previous) = (0_u64, None);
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

fn claim<'a>(
    set: &ValidatorSet,
    validator: Peer,
    message: &'a [u8],
    signature: [u8; 64],
) -> Result<Claim<'a>, &'static str> {
    let validator =
        set.validators().get(usize::from(validator)).ok_or("the signer is not a validator")?;
    Ok(Claim { key: validator.consensus_key, message, signature })
}

fn all_hold(claims: &[Claim<'_>]) -> Result<(), &'static str> {
    if signature::all_hold(claims).iter().all(|holds| *holds) {
        Ok(())
    } else {
        Err("a signature in the certificate does not hold")
    }
}
