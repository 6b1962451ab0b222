//! The rules for erasures and their votes.

use super::{Checker, Reads, SIGNERS, View};
use crate::{
    erasure::{Erasure, Ground, Request, Target},
    ids::Hash,
    refusal::{Refusal, Rule},
    registry,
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
            self.check_target(view, &request, target)
        })
    }

    /// Checks what the rules of a register add to the rule of a class.
    fn check_target(
        &mut self,
        view: &View,
        request: &Request<'_>,
        target: &Target,
    ) -> Result<(), Refusal> {
        let (asset, id, signers) = (target.asset, target.transaction, request.signers.iter());
        match request.ground {
            // Otherwise a thief could erase what identifies the asset.
            Ground::Owner => self.accepted_version(view, asset).map_or(Ok(()), |own| {
                self.check_not_frozen(view, (&own.class, &own.rules), Some(asset), signers)
            }),
            _ if !self.electorate.rules().has_living_registers() => Ok(()),
            Ground::Issuer | Ground::Administrator => {
                let class = self.registry.erasing_class(view, asset, request.ground);
                let current = class.and_then(|it| self.current_version(view, &it.name));
                current.map_or(Ok(()), |it| self.check_may_act(view, &it, signers))
            }
            Ground::Retention
                if self.registry.rules_of(view, asset).is_some_and(|it| it.records)
                    && self.registry.is_present_revision(view, asset, id) =>
            {
                let why = format_args!(
                    "has transaction {id}, the present revision of a record: it is kept until another replaces it"
                );
                Err(Rule::ErasureGround.at("asset.data.targets", why))
            }
            Ground::Retention | Ground::Election => Ok(()),
        }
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
