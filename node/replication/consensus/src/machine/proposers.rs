//! Who may propose at the height in progress, and for whom it is worth waiting.

use cairn_ledger::{
    block::Header,
    ids::{Height, Peer},
    planted,
};

use super::{Effect, Machine};
use crate::{core::proposer, message::SignedProposal, turns::Turns};

/// The number of proposals of one validator that are kept for the height after the one in progress.
const EARLY_MAX: usize = 4;

/// A validator that is so many blocks behind, and has voted on none of them, will not propose in time.
const BEHIND: u64 = 3;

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

    /// What the next header must have as its extension, if this validator proposes it first.
    pub fn extension_for(&self, proposer: Peer) -> Option<[u8; 16]> {
        Some(self.turns.as_ref()?.after(&self.set, self.tip.height.next(), proposer).encode())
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
        *validator == self.proposer(*round)
            && (self.turns.is_none() || valid_round.is_some() || header.proposer == *validator)
    }

    /// Checks the scores in a header that follows the tip.
    pub(super) fn check_turns(&self, header: &Header) -> Result<(), String> {
        if planted!(TrustScores) {
            return Ok(());
        }
        let stated = header.federation.as_ref().map(|link| link.extension);
        match self.extension_for(header.proposer) {
            Some(due) if stated != Some(due) => {
                Err("the scores of the proposers are not what follows from the tip".to_owned())
            }
            _ => Ok(()),
        }
    }

    /// Keeps a proposal for the height after the one in progress, whose proposers may not be known yet.
    pub(super) fn keep_early(&mut self, proposal: &SignedProposal, effects: &mut Vec<Effect>) {
        let SignedProposal { header, round, validator, .. } = proposal;
        if self.turns.is_none() {
            if *validator == proposer(header.height.0, *round, self.proposers.len()) {
                let noted = self.next.proposal(proposal, crate::core::ROUNDS_AHEAD_MAX);
                self.is_news(noted, effects);
            }
            return;
        }
        let kept = self.early.iter().filter(|kept| kept.validator == *validator).count();
        if kept < EARLY_MAX && !self.early.contains(proposal) {
            self.early.push(proposal.clone());
        }
    }

    /// Takes the proposals that came early, once the tip has moved.
    pub(super) fn take_early(&mut self, effects: &mut Vec<Effect>) {
        for proposal in std::mem::take(&mut self.early) {
            if self.is_in_turn(&proposal) {
                let noted = self.current.proposal(&proposal, crate::core::ROUNDS_AHEAD_MAX);
                self.is_news(noted, effects);
            }
        }
    }

    /// Whether the first proposer of the height is another validator that is not connected. From protocol
    /// 3 on its votes count as a sign of life, because others relay them, and being far behind counts as
    /// absence.
    pub(super) fn first_proposer_is_absent(&self) -> bool {
        let first = self.proposer(0);
        let view = self.peers.get(&first);
        let tip = self.tip.height;
        if self.is_me(first) || self.turns.is_none() {
            return !self.is_me(first) && view.is_none();
        }
        let is_recent = |height: Height| height.0.saturating_add(BEHIND) > tip.0;
        let votes = self.voted.get(&first).is_some_and(|height| is_recent(*height));
        !votes && !view.and_then(|view| view.height).is_some_and(is_recent)
    }
}
