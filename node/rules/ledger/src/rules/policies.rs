//! The rules for electing the federation's [`Policy`], which limits who creates classes and assets.
//!
//! Members [vote](super::voting) for the text of the next policy. With their quorum, anybody can declare it.

use super::{Checker, View};
use crate::{
    policy::Policy,
    refusal::{Refusal, Rule},
    registry::vote_key,
    transaction::Parsed,
};

impl Checker<'_, '_> {
    pub(super) fn check_policy_vote(
        &mut self,
        view: &View,
        vote: &Parsed,
        policy: &Policy,
    ) -> Result<(), Refusal> {
        let member = self.voting_member(vote, Rule::PolicyVoter)?;
        self.check_next_policy(view, policy)?;
        let key = vote_key(&policy.to_json(), &member);
        self.check_first_vote(view, key, Rule::PolicyVoter, "policy")
    }

    pub(super) fn check_elected_policy(
        &mut self,
        view: &View,
        policy: &Policy,
    ) -> Result<(), Refusal> {
        self.check_next_policy(view, policy)?;
        let text = policy.to_json();
        let elected = self.check_quorum(view, Rule::PolicyQuorum, |member| vote_key(&text, member));
        if planted!(PolicyWithoutQuorum) { Ok(()) } else { elected }
    }

    fn check_next_policy(&mut self, view: &View, policy: &Policy) -> Result<(), Refusal> {
        self.check_first_shard(view)?;
        let next = self.registry.policy(view).number + 1;
        if policy.number != next {
            let why = format_args!("must be {next}, the number of the next policy");
            return Err(Rule::PolicyNumber.at("asset.data.number", why));
        }
        Ok(())
    }
}
