//! Chooses the changes of the validators that a receipt needs.
//!
//! A verifier trusts one set of validators at a time, and accepts a header whose signers hold more
//! than two thirds of it, whichever changes lie between. So a receipt goes from each trusted set to
//! the last change that such signers have signed. No later change has the same signers, which bounds
//! the steps by the number of their combinations: 15 among four keys, however many changes there are.
//!
//! A recovery is never skipped.

use std::sync::Arc;

use sha2::{Digest, Sha256};

use crate::{
    block::{Block, Header},
    federation::Federation,
    genesis::Validator,
    ids::{Hash, Height, PublicKey},
    recovery::is_recovery,
    validator_set::ValidatorSet,
    vote::{Certificate, is_quorum},
};

/// The proof of a change of the validators: the earlier ones have signed the block that makes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetChange {
    /// The validators before the change.
    voters: Arc<ValidatorSet>,
    step: Arc<Step>,
}

/// A change as a receipt has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Step {
    pub(super) header: Header,
    pub(super) signatures: Signatures,
    /// The validators after the block: the first part of the record.
    pub(super) next: Arc<ValidatorSet>,
    /// The hash of the second part.
    pub(super) rest: Hash,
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
    /// In a recovery.
    Member(PublicKey),
}

impl SetChange {
    /// The proof of what a block changed. `voters` have signed it, `next` is the record after it.
    pub fn of(block: &Block, voters: &ValidatorSet, next: &Federation) -> Self {
        let step = Step {
            header: block.header.clone(),
            signatures: Signatures::of(&block.header, &block.certificate, voters)
                .unwrap_or_default(),
            next: Arc::clone(next.set()),
            rest: Hash(Sha256::digest(next.encode_rest()).into()),
        };
        Self { voters: Arc::new(voters.clone()), step: Arc::new(step) }
    }

    /// The height of the block that made the change.
    pub fn height(&self) -> Height {
        self.step.header.height
    }

    /// The hash of the part of the next record that follows the validators.
    pub fn rest(&self) -> Hash {
        self.step.rest
    }

    /// The proof of the validators after this block, as the `changes` of a receipt: those of the changes
    /// `before` it that a verifier needs, then the block itself. The block need not change anything.
    pub fn proof(&self, before: &[Self]) -> serde_json::Value {
        let (mut steps, trusted) = needed(before, &self.step.signatures);
        let signatures = self.step.signatures.known_to(trusted.unwrap_or(&self.voters));
        steps.push(Step { signatures, ..Step::clone(&self.step) });
        steps.iter().map(|step| serde_json::json!(super::file::ChangeField::from(step))).collect()
    }
}

/// The steps that lead to a block with these signatures, and the validators that a verifier trusts
/// after them; `None` without changes.
pub(super) fn needed<'a>(
    mut changes: &'a [SetChange],
    last: &Signatures,
) -> (Vec<Step>, Option<&'a ValidatorSet>) {
    let Some(first) = changes.first() else { return (Vec::new(), None) };
    let mut steps = Vec::new();
    let mut trusted = &*first.voters;
    while !changes.is_empty() {
        let furthest = match (0..changes.len()).find(|at| is_required(&changes[*at..])) {
            Some(required) => required,
            None if last.are_quorum_of(trusted) => break,
            None => changes.len() - 1,
        };
        let is_accepted = |it: &SetChange| it.step.signatures.are_quorum_of(trusted);
        // The trusted validators voted on the first one.
        let at = changes[..=furthest].iter().rposition(is_accepted).unwrap_or(0);
        let step = &*changes[at].step;
        steps.push(Step { signatures: step.signatures.known_to(trusted), ..step.clone() });
        (trusted, changes) = (&step.next, &changes[at + 1..]);
    }
    (steps, Some(trusted))
}

/// Whether the first of these changes may not be skipped. Released verifiers compare the keys after a
/// recovery of protocol 2 with those right before it, so they need that change too.
fn is_required(changes: &[SetChange]) -> bool {
    let is_of_protocol_2 =
        |header: &Header| header.federation.as_ref().is_some_and(|link| link.lineage.is_none());
    let second = changes.get(1).map(|change| &change.step.header);
    is_recovery(&changes[0].step.header)
        || second.is_some_and(|header| is_recovery(header) && is_of_protocol_2(header))
}

impl Signatures {
    /// `None` when a signer is not among the voters.
    pub(super) fn of(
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

    /// The signatures whose keys these validators have.
    pub(super) fn known_to(&self, set: &ValidatorSet) -> Self {
        let known = self.signers.iter().filter(|signer| signer.among(set).is_some());
        Self { round: self.round, signers: known.cloned().collect() }
    }

    fn are_quorum_of(&self, set: &ValidatorSet) -> bool {
        let known = self.signers.iter().filter_map(|signer| signer.among(set));
        is_quorum(known.map(|validator| validator.power).sum(), set.total_power())
    }
}

impl Signer {
    /// The validator with this name and key.
    fn among<'a>(&self, set: &'a ValidatorSet) -> Option<&'a Validator> {
        let at = set.validators().binary_search_by(|it| it.name.cmp(&self.name)).ok()?;
        Some(&set.validators()[at]).filter(|validator| match self.key {
            SignerKey::Consensus(key) => key == validator.consensus_key,
            SignerKey::Member(key) => key == validator.member_key,
        })
    }
}
