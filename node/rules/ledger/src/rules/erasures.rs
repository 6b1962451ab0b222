//! The rules for erasures and their votes.

use super::{Checker, Reads, SIGNERS, View};
use crate::{
    erasure::{Erasure, Ground, Request},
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
            // Otherwise a thief could erase what identifies the asset.
            let rules = (ground == Ground::Owner).then(|| self.registry.rules_of(view, target.asset)).flatten();
            match rules.and_then(|it| Some((self.registry.class_of(view, target.asset)?, it))) {
                Some((class, rules)) => self.check_not_frozen(view, (&class, &rules), Some(target.asset), signers.iter()),
                None => Ok(()),
            }
        })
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
