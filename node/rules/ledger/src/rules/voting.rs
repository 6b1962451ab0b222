//! The votes of members, which policies, links, erasures and motions share. A vote is a CREATE that writes an entry of
//! the registry, and a later declaration counts those entries.

use super::{Checker, SIGNERS, View};
use crate::{
    ids::{OutputReference, PublicKey},
    refusal::{Refusal, Rule},
    transaction::Parsed,
    vote::is_quorum,
};

impl Checker<'_, '_> {
    /// The member key that alone has signed a CREATE. A single key in `owners_before` is the signer, because the parser
    /// has compared that list with the keys of the fulfillment, which has at least one signature.
    pub(super) fn signing_member(&self, transaction: &Parsed) -> Option<PublicKey> {
        let [key] = transaction.inputs()[0].owners_before[..] else { return None };
        self.electorate.contains(&key).then_some(key)
    }

    /// The member that casts a vote. A vote with other signers is refused by `rule`.
    pub(super) fn voting_member(&self, vote: &Parsed, rule: Rule) -> Result<PublicKey, Refusal> {
        self.signing_member(vote)
            .ok_or_else(|| rule.at(SIGNERS, "must be the member key of one validator"))
    }

    /// Refuses by `rule` if the entry `vote_key` exists. `subject` names what the vote is for.
    pub(super) fn check_first_vote(
        &mut self,
        view: &View,
        vote_key: OutputReference,
        rule: Rule,
        subject: &str,
    ) -> Result<(), Refusal> {
        if let Some(earlier) = self.registry.get(view, vote_key) {
            let why = format_args!("has voted for this {subject} in transaction {earlier}");
            return Err(rule.at(SIGNERS, why));
        }
        Ok(())
    }

    /// Refuses by `rule` unless current members with more than two thirds of the power have voted. `vote_key` gives the
    /// key of a member's vote.
    pub(super) fn check_quorum(
        &mut self,
        view: &View,
        rule: Rule,
        vote_key: impl Fn(&PublicKey) -> OutputReference,
    ) -> Result<(), Refusal> {
        let mut votes = 0;
        let mut total = 0;
        for voter in self.electorate.voters() {
            if self.registry.get(view, vote_key(&voter.key)).is_some() {
                votes += voter.power;
            }
            total += voter.power;
        }
        if !is_quorum(votes, total) {
            let why = format_args!("has {votes} of {total} votes, and needs more than two thirds");
            return Err(rule.at("asset.data", why));
        }
        Ok(())
    }
}
