//! Chooses the changes of the validators that a receipt needs. Each one that it contains is a *step*.
//!
//! A verifier trusts one set of validators at a time, and accepts a header whose signers hold more
//! than two thirds of it, whichever changes lie between. So from each trusted set a receipt skips to
//! the last change whose signers are a quorum of that set. No later change has the same signers, or the
//! receipt would have skipped to it. So no two steps have the same signers. Four keys form 15 sets that are not
//! empty, so they need at most 15 steps, however many changes there are. Recoveries add to that number.
//!
//! A [recovery](crate::recovery) is never skipped. The *record* is the [`Federation`], whose hash a header has. It is
//! hashed in two parts, the validators and the rest, so that a receipt needs only the hash of the rest.

use std::sync::Arc;

use sha2::{Digest, Sha256};

use super::file::ChangeField;
use crate::{
    block::{Block, Header},
    federation::Federation,
    genesis::Validator,
    ids::{Hash, Height, PublicKey},
    recovery::is_recovery,
    validator_set::ValidatorSet,
    vote::{Certificate, is_quorum},
};

/// The proof of a change of the validators: the former validators have signed the block that makes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetChange {
    /// The validators before the change.
    voters: Arc<ValidatorSet>,
    step: Arc<Step>,
}

/// A change of the validators in the form that a receipt contains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Step {
    pub(super) header: Header,
    pub(super) signatures: Signatures,
    /// The validators after the block: the first part of the record.
    pub(super) next_validators: Arc<ValidatorSet>,
    /// The hash of the second part of the record.
    pub(super) rest_hash: Hash,
}

/// A certificate with names instead of indexes, so that a reader of the file sees who signed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Signatures {
    pub(super) round: u32,
    pub(super) signers: Vec<Signer>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Signer {
    pub(super) name: String,
    pub(super) signature: [u8; 64],
    key: SignerKey,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SignerKey {
    Consensus(PublicKey),
    /// Members sign a recovery with this key.
    Member(PublicKey),
}

impl SetChange {
    /// The proof of the change that a block makes. `voters` have signed the block, and `next` is the record after it.
    pub fn of(block: &Block, voters: &ValidatorSet, next: &Federation) -> Self {
        let step = Step {
            header: block.header.clone(),
            // A signer is unknown only if the caller passes the wrong voters. The step then has no signatures, and no
            // verifier accepts it.
            signatures: Signatures::from_certificate(&block.header, &block.certificate, voters)
                .unwrap_or_default(),
            next_validators: Arc::clone(next.set()),
            rest_hash: Hash(Sha256::digest(next.encode_rest()).into()),
        };
        Self { voters: Arc::new(voters.clone()), step: Arc::new(step) }
    }

    /// The height of the block that made the change.
    pub fn height(&self) -> Height {
        self.step.header.height
    }

    /// The hash of the part of the next record that follows the validators.
    pub fn rest(&self) -> Hash {
        self.step.rest_hash
    }

    /// The proof of the validators after this block, as the `changes` of a receipt: those of the changes
    /// `before` it that a verifier needs, then the block itself. The block need not change anything.
    pub fn proof(&self, before: &[Self]) -> serde_json::Value {
        let TrustPath { mut steps, trusted } = select_steps(before, &self.step.signatures);
        let signatures = self.step.signatures.known_to(trusted.unwrap_or(&self.voters));
        steps.push(Step { signatures, ..Step::clone(&self.step) });
        steps.iter().map(|step| serde_json::json!(ChangeField::from(step))).collect()
    }
}

/// The changes that a verifier follows to reach a block.
pub(super) struct TrustPath<'a> {
    pub(super) steps: Vec<Step>,
    /// The validators that the verifier trusts after the steps; `None` if the validators have never changed.
    pub(super) trusted: Option<&'a ValidatorSet>,
}

/// Selects the changes that a verifier needs to accept a block with the signatures `target`.
pub(super) fn select_steps<'a>(mut changes: &'a [SetChange], target: &Signatures) -> TrustPath<'a> {
    let Some(first) = changes.first() else {
        return TrustPath { steps: Vec::new(), trusted: None };
    };
    let mut steps = Vec::new();
    let mut trusted = &*first.voters;
    while !changes.is_empty() {
        let first_required = (0..changes.len()).find(|index| is_required(&changes[*index..]));
        if first_required.is_none() && target.are_quorum_of(trusted) {
            break;
        }
        let furthest = first_required.unwrap_or(changes.len() - 1);
        let is_accepted = |change: &SetChange| change.step.signatures.are_quorum_of(trusted);
        // The trusted validators have voted on the first of the remaining changes, so a verifier always accepts it.
        let index = changes[..=furthest].iter().rposition(is_accepted).unwrap_or(0);
        let step = &*changes[index].step;
        steps.push(Step { signatures: step.signatures.known_to(trusted), ..step.clone() });
        trusted = &step.next_validators;
        changes = &changes[index + 1..];
    }
    TrustPath { steps, trusted: Some(trusted) }
}

/// Whether the first of these changes may not be skipped: it is a recovery, or the last change before a recovery of
/// protocol 2. The verifiers of earlier releases compare the keys after such a recovery with the keys right before it.
fn is_required(changes: &[SetChange]) -> bool {
    let is_of_protocol_2 =
        |header: &Header| header.federation.as_ref().is_some_and(|link| !link.is_from_protocol_3());
    let second = changes.get(1).map(|change| &change.step.header);
    is_recovery(&changes[0].step.header)
        || second.is_some_and(|header| is_recovery(header) && is_of_protocol_2(header))
}

impl Signatures {
    /// `None` when a signer is not among the voters.
    pub(super) fn from_certificate(
        header: &Header,
        certificate: &Certificate,
        voters: &ValidatorSet,
    ) -> Option<Self> {
        let signers = certificate.signatures.iter().map(|(index, signature)| {
            let validator = voters.validators().get(usize::from(*index))?;
            let key = if is_recovery(header) {
                SignerKey::Member(validator.member_key)
            } else {
                SignerKey::Consensus(validator.consensus_key)
            };
            Some(Signer { name: validator.name.clone(), signature: *signature, key })
        });
        Some(Self { round: certificate.round, signers: signers.collect::<Option<_>>()? })
    }

    /// The signatures that a verifier can check while it trusts `set`: those whose signers have the same name and key
    /// there.
    pub(super) fn known_to(&self, set: &ValidatorSet) -> Self {
        let signers = self.signers.iter().filter(|signer| signer.find_in(set).is_some());
        Self { round: self.round, signers: signers.cloned().collect() }
    }

    fn are_quorum_of(&self, set: &ValidatorSet) -> bool {
        let validators = self.signers.iter().filter_map(|signer| signer.find_in(set));
        is_quorum(validators.map(|validator| validator.power).sum(), set.total_power())
    }
}

impl Signer {
    /// The validator with this name and key.
    fn find_in<'a>(&self, set: &'a ValidatorSet) -> Option<&'a Validator> {
        let validators = set.validators();
        let index = validators.binary_search_by(|validator| validator.name.cmp(&self.name)).ok()?;
        let validator = &validators[index];
        let has_key = match self.key {
            SignerKey::Consensus(key) => key == validator.consensus_key,
            SignerKey::Member(key) => key == validator.member_key,
        };
        has_key.then_some(validator)
    }
}
