//! Who may propose at the height in progress, and for whom it is worth waiting.
//!
//! Before protocol 3 the validators simply propose in turn. From then on each has a *score*, which rises when it fails
//! to propose in its turn, and one with a high score is passed over. [`Turns`] holds the scores and has the rule. Each
//! header carries the scores after its block, encoded in the `extension` of its field `federation`.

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
    /// Sets the scores after the tip, by which proposers take turns; `None` before protocol 3. Call it before
    /// [`Input::Start`](super::Input::Start).
    #[must_use]
    pub fn with_turns(mut self, turns: Option<Turns>) -> Self {
        self.turns = turns;
        self.order_proposers();
        self
    }

    /// The scores after the tip, or after the decided block while that is being stored; `None` before protocol 3.
    pub fn turns(&self) -> Option<&Turns> {
        self.turns.as_ref()
    }

    /// The encoded scores that the next header must carry if `proposer` builds it; `None` before protocol 3.
    pub fn extension_for(&self, proposer: Peer) -> Option<[u8; 16]> {
        let turns = self.turns.as_ref()?;
        Some(turns.after(&self.set, self.tip.height.next(), proposer).encode())
    }

    /// Whether the order of proposers depends on their scores, as it does from protocol 3 on.
    pub(super) fn uses_scores(&self) -> bool {
        self.turns.is_some()
    }

    /// Fixes the proposers of the height after the tip.
    pub(super) fn order_proposers(&mut self) {
        // Without scores nobody is passed over, which is the order before protocol 3.
        let turns = self.turns.clone().unwrap_or_default();
        self.proposers = turns.proposers(&self.set, self.tip.height.next()).into();
        self.core.set_proposers(self.proposers.clone());
    }

    /// The proposer of a round of the height after the tip.
    pub fn proposer(&self, round: u32) -> Peer {
        self.proposers[round as usize % self.proposers.len()]
    }

    /// Whether the proposer of its round has signed a proposal for the height after the tip. With scores, the header of
    /// a new block must also name the signer as its proposer. All validators before the named one count as failed, so a
    /// signer that named a later one would raise the scores of others. A block that is proposed again (`valid_round`)
    /// keeps the name of its first proposer.
    pub(super) fn is_in_turn(&self, proposal: &SignedProposal) -> bool {
        let SignedProposal { header, round, valid_round, validator, .. } = proposal;
        let must_name_signer = self.uses_scores() && valid_round.is_none();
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
        if !self.uses_scores() {
            // The proposer follows from height and round alone, so the proposal can join the messages of its height at
            // once.
            if *validator == round_robin_proposer(header.height.0, *round, self.proposers.len()) {
                let added = self.next.add_proposal(proposal, ROUNDS_AHEAD_MAX);
                self.check_for_double_signing(added, effects);
            }
            return;
        }
        // The proposers depend on the scores in the block that is not decided yet. So the proposal waits apart, until
        // `take_early_proposals` can tell whether it was its signer's turn.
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

    /// Whether the first proposer of the height is another validator that will probably not propose, so that the wait
    /// for it is short. Before protocol 3 that is one without a connection. From then on peers relay its messages, so
    /// the connection says little: it is absent if neither its votes nor its status show a recent height.
    pub(super) fn is_first_proposer_absent(&self) -> bool {
        let proposer = self.proposer(0);
        if self.is_me(proposer) {
            return false;
        }
        let view = self.peers.get(&proposer);
        if !self.uses_scores() {
            return view.is_none();
        }
        let is_recent = |height: Height| height.0.saturating_add(ABSENT_BLOCKS) > self.tip.height.0;
        let has_recent_vote = self.last_vote_heights.get(&proposer).copied().is_some_and(is_recent);
        let has_recent_block = view.and_then(|view| view.height).is_some_and(is_recent);
        !has_recent_vote && !has_recent_block
    }
}
