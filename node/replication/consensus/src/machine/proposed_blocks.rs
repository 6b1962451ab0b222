//! The blocks that are proposed for one height: which were examined, with which result, and which
//! peer to ask for a missing body.
//!
//! A proposal has only a header. To *examine* it, the chain executes the block's transactions, and answers with a
//! [`Verdict`]. The voting rules prevote for a block only after a valid one. A *polka* is a quorum of prevotes for one
//! block.

use std::collections::BTreeMap;

use cairn_ledger::{
    block::{Header, follows},
    ids::{BlockId, Peer},
    planted,
};

use super::{Effect, Machine, Phase, Timer, Verdict};
use crate::{
    core::RulesInput,
    message::SignedProposal,
    signers::{Threshold, bit_set},
};

/// The state of a block's examination.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Examination {
    /// The chain has not been asked yet.
    Pending,
    /// The chain examines it.
    Examining,
    /// The body is missing, and has been requested so many times.
    Fetching { requests: usize },
    /// The block is valid, and its body is durable here.
    Valid,
    /// The verdict is final: the block is not examined again.
    Invalid,
    /// Refused because of its time, or refused before a restart for an unknown reason. It is
    /// examined again when more than two thirds of the voting power have prevoted it. Until then the voting rules take
    /// it for invalid. They let a later verdict make an invalid block valid, but never the reverse.
    Untimely,
}

#[derive(Clone, Debug)]
struct ProposedBlock {
    header: Header,
    /// The first round in which it was proposed, or the last one if it is valid.
    round: u32,
    /// The validator that proposed it first.
    proposer: Peer,
    examination: Examination,
}

/// The blocks of one height: at most two per round, like proposals.
#[derive(Debug, Default)]
pub(super) struct ProposedBlocks {
    by_id: BTreeMap<BlockId, ProposedBlock>,
}

impl ProposedBlocks {
    pub(super) fn clear(&mut self) {
        self.by_id.clear();
    }

    pub(super) fn header(&self, block: &BlockId) -> Option<&Header> {
        self.by_id.get(block).map(|proposed| &proposed.header)
    }

    pub(super) fn valid_headers(&self) -> impl Iterator<Item = &Header> {
        let valid =
            self.by_id.values().filter(|proposed| proposed.examination == Examination::Valid);
        valid.map(|proposed| &proposed.header)
    }

    fn is_valid(&self, block: &BlockId) -> bool {
        self.by_id.get(block).is_some_and(|proposed| proposed.examination == Examination::Valid)
    }

    /// Adds a proposed block that waits for its examination. A block that is known keeps its state.
    pub(super) fn add(&mut self, header: &Header, round: u32, proposer: Peer) {
        self.get_or_add(header, round, proposer);
    }

    /// Adds a block whose verdict is known: one that was built here, or one from the journal. The journal does not say
    /// why a block was refused, so the refusal counts as the kind that a polka can overturn.
    pub(super) fn add_examined(
        &mut self,
        header: &Header,
        round: u32,
        proposer: Peer,
        is_valid: bool,
    ) {
        let proposed = self.get_or_add(header, round, proposer);
        if is_valid {
            proposed.examination = Examination::Valid;
        } else if proposed.examination != Examination::Valid {
            proposed.examination = Examination::Untimely;
        }
    }

    fn get_or_add(&mut self, header: &Header, round: u32, proposer: Peer) -> &mut ProposedBlock {
        self.by_id.entry(header.id()).or_insert_with(|| ProposedBlock {
            header: header.clone(),
            round,
            proposer,
            examination: Examination::Pending,
        })
    }
}

impl Machine {
    /// Whether a block of the height in progress is invalid, and will not be examined again.
    pub fn has_rejected(&self, block: &BlockId) -> bool {
        self.proposed_blocks
            .by_id
            .get(block)
            .is_some_and(|proposed| proposed.examination == Examination::Invalid)
    }

    /// Requests the examination of a proposed block, unless it was done or is in progress. A header
    /// that does not follow the tip is rejected without a look at its body.
    pub(super) fn examine(&mut self, proposal: &SignedProposal, effects: &mut Vec<Effect>) {
        let SignedProposal { header, round, validator, .. } = proposal;
        let block = header.id();
        let header_check = self.check_header(header);
        let proposed = self.proposed_blocks.get_or_add(header, *round, *validator);
        if proposed.examination == Examination::Valid && *round > proposed.round {
            // The block is proposed again, so peers may still ask for its body. The chain keeps only the bodies that it
            // has examined last, and another examination makes this one the newest.
            proposed.round = *round;
            effects.push(Effect::Examine { header: header.clone(), is_time_accepted: true });
        }
        if proposed.examination != Examination::Pending {
            self.reexamine_if_polka(block, effects);
            return;
        }
        match header_check {
            Ok(()) => {
                proposed.examination = Examination::Examining;
                effects.push(Effect::Examine { header: header.clone(), is_time_accepted: false });
                if planted!(VoteBeforeBody) {
                    self.handle_verdict(block, Verdict::Valid, effects);
                }
            }
            Err(reason) => self.handle_verdict(block, Verdict::Invalid(reason), effects),
        }
    }

    /// Checks what needs no body. The time is compared only with that of the parent, because the chain has the clock.
    fn check_header(&self, header: &Header) -> Result<(), String> {
        follows(&self.tip, header, header.time_ms).map_err(|fault| fault.to_string())?;
        self.check_scores(header)
    }

    /// Passes the result of an examination to the voting rules, or requests the body if it is missing.
    pub(super) fn handle_verdict(
        &mut self,
        block: BlockId,
        verdict: Verdict,
        effects: &mut Vec<Effect>,
    ) {
        if self.phase != Phase::Deciding {
            return;
        }
        let Some(proposed) = self.proposed_blocks.by_id.get_mut(&block) else { return };
        // A valid block is examined again only to keep its body available. The voting rules have its verdict.
        if proposed.examination == Examination::Valid {
            return;
        }
        let verdict = match verdict {
            Verdict::Mismatch(reason) if planted!(TrustBody) => Verdict::Invalid(reason),
            verdict => verdict,
        };
        let lacks_body = matches!(verdict, Verdict::Missing | Verdict::Mismatch(_));
        if matches!(proposed.examination, Examination::Fetching { .. }) && !lacks_body {
            effects.push(Effect::Cancel(Timer::Body(block)));
        }
        let examination = match verdict {
            Verdict::Valid => Examination::Valid,
            // Either clock may be wrong, so this is no alarm.
            Verdict::Untimely => Examination::Untimely,
            Verdict::Invalid(reason) => {
                let ProposedBlock { proposer, round, .. } = proposed;
                effects.push(Effect::Alarm(format!(
                    "validator {proposer} proposed block {block} in round {round}, which is not valid: {reason}"
                )));
                Examination::Invalid
            }
            Verdict::Missing | Verdict::Mismatch(_) => {
                if let Examination::Fetching { requests } = proposed.examination
                    && requests % self.peers.len().max(1) == 0
                {
                    // All peers were asked once, so the next request waits for the timer.
                    return;
                }
                return self.fetch_body(block, effects);
            }
        };
        proposed.examination = examination;
        let ProposedBlock { header, round, proposer, examination } = proposed.clone();
        // If a polka overrules a refusal for the time, the voting rules get only the verdict of the new examination.
        if self.reexamine_if_polka(block, effects) {
            return;
        }
        if planted!(NoLock) {
            self.prevote_despite_lock(round, block);
        }
        // One verdict serves all rounds: the voting rules apply it to each proposal of this block.
        let valid = examination == Examination::Valid;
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
    pub(super) fn reexamine_if_polka(&mut self, block: BlockId, effects: &mut Vec<Effect>) -> bool {
        let examination =
            self.proposed_blocks.by_id.get(&block).map(|proposed| &proposed.examination);
        let is_untimely =
            self.phase == Phase::Deciding && examination == Some(&Examination::Untimely);
        if !is_untimely || !self.has_polka(block) {
            return false;
        }
        let Some(proposed) = self.proposed_blocks.by_id.get_mut(&block) else { return false };
        proposed.examination = Examination::Examining;
        effects.push(Effect::Examine { header: proposed.header.clone(), is_time_accepted: true });
        true
    }

    /// Whether a quorum has prevoted the block in one round.
    fn has_polka(&self, block: BlockId) -> bool {
        if self.current.polka.as_ref().is_some_and(|polka| polka.block == block) {
            return true;
        }
        self.current.rounds().values().any(|round| {
            let votes = round.prevotes.values().filter(|vote| vote.block == Some(block));
            self.has_power(bit_set(votes.map(|vote| vote.validator)), Threshold::Quorum)
        })
    }

    /// Requests a body from the next peer: first from the proposer, then from the others in turn.
    pub(super) fn fetch_body(&mut self, block: BlockId, effects: &mut Vec<Effect>) {
        if self.phase != Phase::Deciding {
            return;
        }
        let Some(proposed) = self.proposed_blocks.by_id.get_mut(&block) else { return };
        let requests = match proposed.examination {
            Examination::Fetching { requests } => requests,
            Examination::Examining => 0,
            Examination::Pending
            | Examination::Valid
            | Examination::Invalid
            | Examination::Untimely => return,
        };
        let proposer = self.peers.keys().filter(|peer| **peer == proposed.proposer);
        let others = self.peers.keys().filter(|peer| **peer != proposed.proposer);
        let order: Vec<Peer> = proposer.chain(others).copied().collect();
        proposed.examination = Examination::Fetching { requests: requests + 1 };
        // Without a peer nothing is requested, and the timer tries again.
        if let Some(from) = order.get(requests % order.len().max(1)) {
            effects.push(Effect::FetchBody { header: proposed.header.clone(), from: *from });
        }
        effects.push(Effect::Schedule { timer: Timer::Body(block), after: self.timeouts.fetch });
    }
}
