//! The blocks that are proposed for one height: which were examined, with which result, and which
//! peer to ask for a missing body.

use std::collections::BTreeMap;

use cairn_ledger::{
    block::{Header, follows},
    ids::BlockId,
    planted,
};

use super::{Effect, Machine, Phase, Timer, Verdict, height_messages::bits};
use crate::{core::RulesInput, message::SignedProposal};
use cairn_ledger::ids::Peer;

/// The state of a block's examination.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Examination {
    /// Not requested yet.
    Proposed,
    /// The shell examines it.
    Examining,
    /// The body is missing. The number of peers that were asked for it.
    Fetching(usize),
    /// Valid. Its body is durable here.
    Valid,
    /// Invalid.
    Invalid,
    /// Refused because of its time, or refused before a restart for an unknown reason. It is
    /// examined again when more than two thirds of the voting power have prevoted it.
    Untimely,
}

/// A proposed block.
#[derive(Clone, Debug)]
struct Proposed {
    header: Header,
    /// The first round in which it was proposed, or the last one if it is valid; and its first
    /// proposer.
    round: u32,
    proposer: Peer,
    stage: Examination,
}

/// The blocks of one height: at most two per round, like proposals.
#[derive(Debug, Default)]
pub(super) struct ProposedBlocks(BTreeMap<BlockId, Proposed>);

impl ProposedBlocks {
    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    pub(super) fn header(&self, block: &BlockId) -> Option<&Header> {
        self.0.get(block).map(|proposed| &proposed.header)
    }

    /// The valid blocks.
    pub(super) fn valid(&self) -> impl Iterator<Item = &Header> {
        let valid = self.0.values().filter(|proposed| proposed.stage == Examination::Valid);
        valid.map(|proposed| &proposed.header)
    }

    fn is_valid(&self, block: &BlockId) -> bool {
        self.0.get(block).is_some_and(|proposed| proposed.stage == Examination::Valid)
    }

    /// Adds a proposed block, and its verdict if it is known.
    pub(super) fn remember(
        &mut self,
        header: &Header,
        round: u32,
        proposer: Peer,
        valid: Option<bool>,
    ) {
        let proposed = self.0.entry(header.id()).or_insert_with(|| Proposed {
            header: header.clone(),
            round,
            proposer,
            stage: Examination::Proposed,
        });
        match valid {
            Some(true) => proposed.stage = Examination::Valid,
            Some(false) if proposed.stage != Examination::Valid => {
                proposed.stage = Examination::Untimely
            }
            Some(false) | None => (),
        }
    }
}

impl Machine {
    /// Whether a block of the height in progress is invalid, and will not be examined again.
    pub fn has_rejected(&self, block: &BlockId) -> bool {
        self.proposed_blocks.0.get(block).is_some_and(|it| it.stage == Examination::Invalid)
    }

    /// Requests the examination of a proposed block, unless it was done or is in progress. A header
    /// that does not follow the tip is rejected without a look at its body.
    pub(super) fn examine(&mut self, proposal: &SignedProposal, effects: &mut Vec<Effect>) {
        let SignedProposal { header, round, validator, .. } = proposal;
        let block = header.id();
        // Only the time of the parent is compared here, because the shell has the clock.
        let fits = follows(&self.tip, header, header.time_ms).map_err(|fault| fault.to_string());
        let fits = fits.and_then(|()| self.check_turns(header));
        self.proposed_blocks.remember(header, *round, *validator, None);
        let Some(proposed) = self.proposed_blocks.0.get_mut(&block) else { return };
        if proposed.stage == Examination::Valid && *round > proposed.round {
            // It was proposed again because validators are locked on it, so its body stays
            // available for peers that lack it.
            proposed.round = *round;
            effects.push(Effect::Examine { header: header.clone(), timely: true });
        }
        if proposed.stage != Examination::Proposed {
            self.examine_prevoted(block, effects);
            return;
        }
        match fits {
            Ok(()) => {
                proposed.stage = Examination::Examining;
                effects.push(Effect::Examine { header: header.clone(), timely: false });
                if planted!(VoteBeforeBody) {
                    self.examined(block, Verdict::Valid, effects);
                }
            }
            Err(why) => self.examined(block, Verdict::Invalid(why), effects),
        }
    }

    /// Handles the result of examining a block.
    pub(super) fn examined(&mut self, block: BlockId, verdict: Verdict, effects: &mut Vec<Effect>) {
        if self.phase != Phase::Deciding {
            return;
        }
        let Some(proposed) = self.proposed_blocks.0.get_mut(&block) else { return };
        if proposed.stage == Examination::Valid {
            return;
        }
        let verdict = match verdict {
            Verdict::Mismatch(why) if planted!(TrustBody) => Verdict::Invalid(why),
            verdict => verdict,
        };
        let lacks_body = matches!(verdict, Verdict::Missing | Verdict::Mismatch(_));
        if matches!(proposed.stage, Examination::Fetching(_)) && !lacks_body {
            effects.push(Effect::Cancel(Timer::Body(block)));
        }
        let stage = match verdict {
            Verdict::Valid => Examination::Valid,
            // Either clock may be wrong, so this is no alarm.
            Verdict::Untimely => Examination::Untimely,
            Verdict::Invalid(why) => {
                let Proposed { proposer, round, .. } = proposed;
                effects.push(Effect::Alarm(format!(
                    "validator {proposer} proposed block {block} in round {round}, which is not valid: {why}"
                )));
                Examination::Invalid
            }
            Verdict::Missing | Verdict::Mismatch(_) => {
                if let Examination::Fetching(asked) = proposed.stage
                    && asked % self.peers.len().max(1) == 0
                {
                    // All peers were asked once, so the next request waits for the timer.
                    return;
                }
                return self.fetch_body(block, effects);
            }
        };
        proposed.stage = stage;
        let Proposed { header, round, proposer, stage } = proposed.clone();
        if self.examine_prevoted(block, effects) {
            return;
        }
        if planted!(NoLock) {
            self.prevote_despite_lock(round, block);
        }
        let valid = stage == Examination::Valid;
        self.feed(RulesInput::Examined { round, header, proposer, valid }, effects);
    }

    /// The planted bug `NoLock`: a valid block gets the prevote of a round, even if another block is locked.
    pub(super) fn prevote_despite_lock(&mut self, round: u32, block: BlockId) {
        if self.proposed_blocks.is_valid(&block) {
            self.core.force_prevote(round, block);
        }
    }

    /// If a block was refused because of its time, and more than two thirds of the voting power
    /// prevoted it, examines it again without checking its time. Returns whether it did. Other
    /// validators may be locked on the block and need this validator's vote to decide it.
    pub(super) fn examine_prevoted(&mut self, block: BlockId, effects: &mut Vec<Effect>) -> bool {
        let stage = self.proposed_blocks.0.get(&block).map(|proposed| &proposed.stage);
        let is_refused = self.phase == Phase::Deciding && stage == Some(&Examination::Untimely);
        if !is_refused || !self.is_prevoted(block) {
            return false;
        }
        let Some(proposed) = self.proposed_blocks.0.get_mut(&block) else { return false };
        proposed.stage = Examination::Examining;
        effects.push(Effect::Examine { header: proposed.header.clone(), timely: true });
        true
    }

    /// Whether validators with more than two thirds of the power prevoted the block in one round.
    fn is_prevoted(&self, block: BlockId) -> bool {
        let certified = self.current.polka.as_ref().is_some_and(|polka| polka.block == block);
        certified
            || self.current.rounds().values().any(|round| {
                let votes = round.prevotes.iter().filter(|(_, vote)| vote.block == Some(block));
                self.is_more_than(2, bits(votes.map(|(validator, _)| *validator)))
            })
    }

    /// Requests a body from the next peer: first from the proposer, then from the others in turn.
    pub(super) fn fetch_body(&mut self, block: BlockId, effects: &mut Vec<Effect>) {
        if self.phase != Phase::Deciding {
            return;
        }
        let Some(proposed) = self.proposed_blocks.0.get_mut(&block) else { return };
        let asked = match proposed.stage {
            Examination::Fetching(asked) => asked,
            Examination::Examining => 0,
            Examination::Proposed
            | Examination::Valid
            | Examination::Invalid
            | Examination::Untimely => return,
        };
        let first = self.peers.keys().filter(|peer| **peer == proposed.proposer);
        let others = self.peers.keys().filter(|peer| **peer != proposed.proposer);
        let order: Vec<Peer> = first.chain(others).copied().collect();
        proposed.stage = Examination::Fetching(asked + 1);
        if let Some(from) = order.get(asked % order.len().max(1)) {
            effects.push(Effect::FetchBody { header: proposed.header.clone(), from: *from });
        }
        let timer = Timer::Body(block);
        let after = self.timeouts.fetch;
        effects.push(Effect::Schedule { timer, after });
    }
}
