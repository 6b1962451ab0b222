//! The rules for [erasures](crate::erasure) and their votes.
//!
//! An erasure is a declaration that removes the data of earlier transactions, its *targets*. Its *ground* is the right
//! on which it rests: an election by the members, or a rule of the target's class that names the issuers, the
//! administrators, the owner, or a period of retention.

use super::{Checker, FIRST_INPUT, Reads, SIGNERS, View};
use crate::{
    erasure::{Erasure, Ground, Request, Target},
    ids::Hash,
    refusal::{Refusal, Rule},
    registry::{self, Kind},
    transaction::Parsed,
};

pub(super) fn add_reads(erasure: &Erasure, reads: &mut Reads) {
    // An elected erasure is checked only for its votes.
    if erasure.ground == Ground::Election {
        return;
    }
    for target in &erasure.targets {
        reads.transactions.push(target.transaction);
        reads.outputs.push(registry::kind_key(target.asset));
        reads.outputs.push(registry::detail_key(target.asset));
        reads.outputs.extend(&target.outputs);
    }
}

impl Checker<'_, '_> {
    pub(super) fn check_erasure(
        &mut self,
        view: &View,
        transaction: &Parsed,
        erasure: &Erasure,
    ) -> Result<(), Refusal> {
        let Erasure { ground, before_ms, .. } = *erasure;
        if ground == Ground::Election {
            let elected =
                self.check_quorum(view, Rule::ErasureQuorum, |member| erasure.vote_key(member));
            return if planted!(ErasureWithoutQuorum) { Ok(()) } else { elected };
        }
        let signers: Vec<_> = transaction.signers(FIRST_INPUT).copied().collect();
        let request =
            Request { ground, signers: &signers, before_ms, time_ms: self.time.expected_ms };
        for target in &erasure.targets {
            let id = target.transaction;
            if !view.is_committed(&id) {
                let why = format_args!(
                    "has transaction {id}, which is not committed: an election can erase refused ones"
                );
                return Err(Rule::ErasureTarget.at("asset.data.targets", why));
            }
            request.check(self.registry, view, target)?;
            self.check_target(view, transaction, ground, target)?;
        }
        Ok(())
    }

    /// Checks what the rules of a register add to [`Request::check`]: freezes, and the retention of revisions.
    fn check_target(
        &mut self,
        view: &View,
        erasure: &Parsed,
        ground: Ground,
        target: &Target,
    ) -> Result<(), Refusal> {
        let asset = target.asset;
        let signers = erasure.signers(FIRST_INPUT);
        // The owner cannot erase a frozen asset. Otherwise a thief could erase what identifies it.
        if ground == Ground::Owner && matches!(self.registry.kind(view, asset), Kind::OfClass(_)) {
            // A class without the rules of a register has no authority, and so no freezes.
            let Some(accepted) = self.accepted_version(view, asset) else { return Ok(()) };
            return self.check_not_frozen(
                view,
                &accepted.class,
                &accepted.rules,
                Some(asset),
                signers,
            );
        }
        if !self.electorate.rules().has_living_registers() {
            return Ok(());
        }
        match ground {
            // A frozen key does not act for its class. Here the ground `Owner` is for a handover or an attestation,
            // whose owner is the custodian or the issuer who wrote it.
            Ground::Owner | Ground::Issuer | Ground::Administrator => {
                if let Some(class) = self.registry.erasing_class(view, asset, ground)
                    && let Some(current) = self.current_version(view, &class.name)
                {
                    self.check_staff_not_frozen(view, &current, signers)?;
                }
                Ok(())
            }
            Ground::Retention => self.check_retained_revision(view, erasure, target),
            Ground::Election => Ok(()),
        }
    }

    /// Checks an erasure of a revision whose retention period has ended. The period begins when the revision is replaced.
    /// The state does not have that time, so a validator vouches for it.
    fn check_retained_revision(
        &mut self,
        view: &View,
        erasure: &Parsed,
        target: &Target,
    ) -> Result<(), Refusal> {
        let record = target.asset;
        let id = target.transaction;
        if !self.registry.rules_of(view, record).is_some_and(|rules| rules.records) {
            return Ok(());
        }
        if self.registry.is_present_revision(view, record, id) {
            let why = format_args!(
                "has transaction {id}, the present revision of a record: it is kept until another replaces it"
            );
            return Err(Rule::ErasureGround.at("asset.data.targets", why));
        }
        if self.registry.is_replaced_revision(view, record, id)
            && !self.is_signed_by_validator(erasure)
        {
            let why = format_args!(
                "must have a validator, because transaction {id} is a replaced revision: validators erase it when its period has ended"
            );
            return Err(Rule::ErasureSigner.at(SIGNERS, why));
        }
        Ok(())
    }

    pub(super) fn check_erasure_vote(
        &mut self,
        view: &View,
        vote: &Parsed,
        parts: &[Hash],
    ) -> Result<(), Refusal> {
        let member = self.voting_member(vote, Rule::ErasureVoter)?;
        let key = registry::erasure_vote_key(parts, &member);
        self.check_first_vote(view, key, Rule::ErasureVoter, "erasure")
    }
}
