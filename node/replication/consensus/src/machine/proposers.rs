//! Who may propose at the height in progress, and for whom it is worth waiting.

use cairn_ledger::{
    block::Header,
    ids::{Height, Peer},
    planted,
};

use super::{Effect, Machine};
use crate::{
    core::ROUNDS_AHEAD_MAX,
    message::SignedProposal,
    turns::{Turns, round_robin_proposer},
};

/// The number of proposals of one validator that are kept for the height after the one in progress.
const EARLY_PROPOSALS_MAX: usize = 4;

/// A validator that is so many blocks behind, and has voted on none of them, will not propose in time.
const ABSENT_BLOCKS: u64 = 3;

impl Machine {
    /// Lets proposers take turns by the rule of protocol 3, beginning with the scores after the tip.
    /// Call it before [`Input::Start`](super::Input::Start).
    #[must_use]
    pub fn with_turns(mut self, turns: Option<Turns>) -> Self {
        self.turns = turns;
        self.order_proposers();
        self
    }

    /// The scores after the tip; `None` before protocol 3.
    pub fn turns(&self) -> Option<&Turns> {
        self.turns.as_ref()
    }

    /// The extension that the next header must have if `proposer` builds it; `None` before protocol 3.
    pub fn extension_for(&self, proposer: Peer) -> Option<[u8; 16]> {
        let turns = self.turns.as_ref()?;
        Some(turns.after(&self.set, self.tip.height.next(), proposer).encode())
    }

    /// Fixes the proposers of the height after the tip.
    pub(super) fn order_proposers(&mut self) {
        let turns = self.turns.clone().unwrap_or_default();
        self.proposers = turns.proposers(&self.set, self.tip.height.next()).into();
        self.core.set_proposers(self.proposers.clone());
    }

    /// The proposer of a round of the height after the tip.
    pub fn proposer(&self, round: u32) -> Peer {
        self.proposers[round as usize % self.proposers.len()]
    }

    /// Whether the proposer of its round has signed a proposal for the height after the tip. A new block
    /// must name its signer, who could otherwise blame others for failing.
    pub(super) fn is_in_turn(&self, proposal: &SignedProposal) -> bool {
        let SignedProposal { header, round, valid_round, validator, .. } = proposal;
        let must_name_signer = self.turns.is_some() && valid_round.is_none();
        *validator == self.proposer(*round) && (!must_name_signer || header.proposer == *validator)
    }

    /// Checks the scores in a header that follows the tip.
    pub(super) fn check_scores(&self, header: &Header) -> Result<(), String> {
        if planted!(TrustScores) {
            return Ok(());
        }
        let stated = header.federation.as_ref().map(|link| link.extension);
        match self.extension_for(header.proposer) {
            Some(expected) if stated != Some(expected) => {
                Err("the scores of the proposers are not what follows from the tip".to_owned())
            }
            _ => Ok(()),
        }
    }

    /// Keeps a proposal for the height after the one in progress, whose proposers may not be known yet.
    pub(super) fn keep_early_proposal(
        &mut self,
        proposal: &SignedProposal,
        effects: &mut Vec<Effect>,
    ) {
        let SignedProposal { header, round, validator, .. } = proposal;
        if self.turns.is_none() {
            if *validator == round_robin_proposer(header.height.0, *round, self.proposers.len()) {
                let added = self.next.add_proposal(proposal, ROUNDS_AHEAD_MAX);
                self.check_for_double_signing(added, effects);
            }
            return;
        }
        let count = self.early_proposals.iter().filter(|kept| kept.validator == *validator).count();
        if count < EARLY_PROPOSALS_MAX && !self.early_proposals.contains(proposal) {
            self.early_proposals.push(proposal.clone());
        }
    }

    /// Takes the proposals that came early, once the tip has moved.
    pub(super) fn take_early_proposals(&mut self, effects: &mut Vec<Effect>) {
        for proposal in std::mem::take(&mut self.early_proposals) {
            if self.is_in_turn(&proposal) {
                let added = self.current.add_proposal(&proposal, ROUNDS_AHEAD_MAX);
                self.check_for_double_signing(added, effects);
            }
        }
    }

    /// Whether the first proposer of the height is another validator that is not connected. From protocol
    /// 3 on its votes count as a sign of life, because others relay them, and being far behind counts as
    /// absence.
    pub(super) fn is_first_proposer_absent(&self) -> bool {
        let proposer = self.proposer(0);
        if self.is_me(proposer) {
            return false;
        }
        let view = self.peers.get(&proposer);
        if self.turns.is_none() {
            return view.is_none();
        }
        let is_recent = |height: Height| height.0.saturating_add(ABSENT_BLOCKS) > self.tip.height.0;
        let has_recent_vote = self.last_vote_heights.get(&proposer).copied().is_some_and(is_recent);
        let has_recent_block = view.and_then(|view| view.height).is_some_and(is_recent);
        !has_recent_vote && !has_recent_block
    }
}
