//! The rules for erasures and their votes.

use super::{Checker, Reads, SIGNERS, View};
use crate::{
    erasure::{Erasure, Ground, Request, Target},
    ids::Hash,
    refusal::{Refusal, Rule},
    registry::{self, Kind},
    transaction::Parsed,
};

pub(super) fn reads(erasure: &Erasure, reads: &mut Reads) {
    for target in erasure.targets.iter().filter(|_| erasure.ground != Ground::Election) {
        reads.transactions.push(target.transaction);
        reads
            .outputs
            .extend([registry::kind_key(target.asset), registry::detail_key(target.asset)]);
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
            let elected = self.check_quorum(view, Rule::ErasureQuorum, |it| erasure.vote_key(it));
            return if planted!(ErasureWithoutQuorum) { Ok(()) } else { elected };
        }
        let signers: Vec<_> = transaction.signers(0).copied().collect();
        let request =
            Request { ground, signers: &signers, before_ms, time_ms: self.time.expected_ms };
        erasure.targets.iter().try_for_each(|target| {
            let id = target.transaction;
            if !view.is_committed(&id) {
                let why = format_args!("has transaction {id}, which is not committed: an election can erase refused ones");
                return Err(Rule::ErasureTarget.at("asset.data.targets", why));
            }
            request.check(self.registry, view, target)?;
            self.check_target(view, transaction, ground, target)
        })
    }

    /// Checks what the rules of a register add to the rule of a class.
    fn check_target(
        &mut self,
        view: &View,
        erasure: &Parsed,
        ground: Ground,
        target: &Target,
    ) -> Result<(), Refusal> {
        let asset = target.asset;
        let signers = erasure.signers(0);
        match ground {
            // Otherwise a thief could erase what identifies the asset.
            Ground::Owner if matches!(self.registry.kind(view, asset), Kind::OfClass(_)) => {
                self.accepted_version(view, asset).map_or(Ok(()), |own| {
                    self.check_not_frozen(view, (&own.class, &own.rules), Some(asset), signers)
                })
            }
            _ if !self.electorate.rules().has_living_registers() => Ok(()),
            // The owner of a handover or an attestation is its writer, who has acted for the class.
            Ground::Owner | Ground::Issuer | Ground::Administrator => {
                let class = self.registry.erasing_class(view, asset, ground);
                let current = class.and_then(|it| self.current_version(view, &it.name));
                current.map_or(Ok(()), |it| self.check_may_act(view, &it, signers))
            }
            Ground::Retention => self.check_retained_revision(view, erasure, target),
            Ground::Election => Ok(()),
        }
    }

    /// The period of a revision begins when it is replaced. The state has no times, so a validator vouches for that one.
    fn check_retained_revision(
        &mut self,
        view: &View,
        erasure: &Parsed,
        target: &Target,
    ) -> Result<(), Refusal> {
        let record = target.asset;
        let id = target.transaction;
        if !self.registry.rules_of(view, record).is_some_and(|it| it.records) {
            return Ok(());
        }
        if self.registry.is_present_revision(view, record, id) {
            let why = format_args!(
                "has transaction {id}, the present revision of a record: it is kept until another replaces it"
            );
            return Err(Rule::ErasureGround.at("asset.data.targets", why));
        }
        if self.registry.is_replaced_revision(view, record, id) && !self.is_of_validator(erasure) {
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
        let member = self.voter(vote, Rule::ErasureVoter)?;
        self.registry.get(view, registry::erasure_vote_key(parts, &member)).map_or(Ok(()), |by| {
            let why = format_args!("has voted for this erasure in transaction {by}");
            Err(Rule::ErasureVoter.at(SIGNERS, why))
        })
    }
}
