//! Runs the scrub in the background: decides when a pass begins, paces it, and keeps its position over a restart.
//!
//! ```text
//! detail of the position = beginning of the pass (Unix ms, u64) ‖ count (u32) ‖ damaged heights (u64 each)
//!                          ‖ [ id of the block ‖ hash of the state after it ]
//! ```
//!
//! A *regular* pass is spread over the period. An *urgent* pass follows damage, and is limited only by the highest rate
//! at which a scrub may read. The file `tikv.damaged`, the *damage note*, carries the urgency over a restart: an empty
//! note requests a new urgent pass, and a note with [`NOTE_DURING_PASS`] says that this pass has begun.

use std::{cell::RefCell, fs, time::Duration};

use cairn_base::{clock, pace::Pace};
use cairn_ledger::{
    encoding::{Reader, Writer},
    ids::{BlockId, Height},
    state::StateHash,
};

use super::{ChainState, Pass, Scrub, StepSize};
use crate::{
    Problem, StoreError,
    files::{exists, io_error, remove_if_there},
    scrub_position::{PositionFile, ScrubPosition},
    threads::lower_priority,
    tikv::signals::Wakeup,
};

/// The longest pause for a block, so that a short chain is soon checked.
const BLOCK_PAUSE_MAX: Duration = Duration::from_millis(50);
/// The pause before a pass continues after an error.
const RETRY_AFTER: Duration = Duration::from_secs(60);
/// The height in the position of a pass that has ended.
const ENDED: Height = Height(u64::MAX);
/// The content of the damage note once the urgent pass that it requests has begun.
const NOTE_DURING_PASS: &str = "scrubbing\n";

impl Scrub {
    /// The main function of the thread.
    pub(in crate::tikv) fn run_periodically(&self, period: Duration) {
        lower_priority();
        let mut file = PositionFile::new(self.position_file.clone());
        let mut needs_urgent_pass = self.has_new_note();
        let mut pass = None;
        let mut pause = match self.resume(&file.read()) {
            Resumed::Pass(resumed) => {
                pass = Some(*resumed);
                Duration::ZERO
            }
            // Damage is still noted, or may be, so the next pass does not wait for the end of the period.
            Resumed::Ended { .. } if exists(self.tikv.damage_note()).unwrap_or(true) => {
                Duration::ZERO
            }
            Resumed::Ended { began_ms } => time_to_next_pass(began_ms, period),
        };
        loop {
            needs_urgent_pass |= match self.signals.wait_to_scrub(pause) {
                Wakeup::Ending => return,
                Wakeup::Damage => true,
                // A note that appears while this thread runs makes the next pass urgent, but does not restart a pass
                // that has begun. A new note that the thread finds at its start does restart a resumed pass.
                Wakeup::Due => pass.is_none() && self.has_new_note(),
            };
            if needs_urgent_pass {
                needs_urgent_pass = false;
                pass = None;
                file.clear();
                // If the note cannot be written, the pass still runs, but at the pace of a regular pass.
                let _ = fs::write(self.tikv.damage_note(), NOTE_DURING_PASS);
            }
            let current = pass.get_or_insert_with(|| self.new_pass());
            match self.run_paced(current, period, &mut file, &|time| self.signals.pause(time)) {
                Ok(true) => {
                    current.report.log();
                    pause = time_to_next_pass(current.began_ms, period);
                    pass = None;
                }
                // The store ends, or new damage was found. `wait_to_scrub` tells which.
                Ok(false) => pause = Duration::ZERO,
                Err(error) => {
                    tracing::warn!(target: "cairn_node::store::tikv::scrub", %error, "rows were not compared");
                    pause = RETRY_AFTER.min(period);
                }
            }
        }
    }

    /// Continues a pass, and saves its position. Returns whether it has ended. `wait` pauses, and returns whether to
    /// go on.
    ///
    /// The pauses for all blocks take half of the period, and leave the other half for the reads. They take less in a
    /// short chain, because of `BLOCK_PAUSE_MAX`. An urgent pass pauses only to limit its bytes per second.
    pub(in crate::tikv) fn run_paced(
        &self,
        pass: &mut Pass,
        period: Duration,
        file: &mut PositionFile,
        wait: &dyn Fn(Duration) -> bool,
    ) -> Result<bool, StoreError> {
        let is_urgent =
            fs::read(self.tikv.damage_note()).is_ok_and(|note| note == NOTE_DURING_PASS.as_bytes());
        let blocks = pass.last.0.saturating_sub(self.tikv.keyring.pruned_to().0);
        let pauses = (period / 2).min(BLOCK_PAUSE_MAX.mul_f64(blocks as f64));
        let pauses = if is_urgent { Duration::ZERO } else { pauses };
        // `Pace` spreads any amount over a time. This pace counts blocks, where its documentation speaks of bytes.
        let by_blocks = Pace::over(pauses, blocks, wait);
        let by_bytes = at_highest_rate(wait);
        let should_continue = || {
            let requests = self.signals.requests();
            // New damage ends a regular pass, so that an urgent pass can begin.
            !requests.is_ending() && (is_urgent || !requests.has_found_damage)
        };
        if !pass.is_index_checked {
            self.check_files(&by_bytes);
        }
        if !should_continue() {
            return Ok(false);
        }
        let file = RefCell::new(file);
        let has_ended = self.advance(pass, &|pass, StepSize { blocks, bytes }| {
            file.borrow_mut().save_if_due(|| self.encode_position(pass));
            by_blocks.has_read(blocks) && by_bytes.has_read(bytes) && should_continue()
        });
        let file = file.into_inner();
        if !matches!(has_ended, Ok(true)) {
            file.save(&self.encode_position(pass));
            return has_ended;
        }
        file.save(&ScrubPosition { height: ENDED, detail: pass.began_ms.to_be_bytes().into() });
        // A regular pass leaves the note, because the damage may be in a block that it had passed already.
        if is_urgent {
            self.resolve_damage_note()?;
        }
        Ok(true)
    }

    /// Removes the damage note after a whole pass. If damaged blocks still wait for a copy from a peer, the note is
    /// emptied instead, which makes the next pass urgent too.
    pub(super) fn resolve_damage_note(&self) -> Result<(), StoreError> {
        let note = self.tikv.damage_note();
        if self.blocks.damaged().is_empty() {
            self.findings.mark_repaired(Problem::NotedDamage);
            return remove_if_there(note);
        }
        fs::write(note, b"").map_err(io_error("writing", note))
    }

    /// Whether there is a damage note for which no pass has begun.
    fn has_new_note(&self) -> bool {
        fs::read(self.tikv.damage_note()).is_ok_and(|note| note != NOTE_DURING_PASS.as_bytes())
    }

    fn encode_position(&self, pass: &Pass) -> ScrubPosition {
        let damaged = self.blocks.damaged();
        let mut detail = Writer::default();
        detail.u64(pass.began_ms).u32(damaged.len() as u32);
        for height in damaged {
            detail.u64(height.0);
        }
        if let Some(chain_state) = &pass.chain_state {
            detail.raw(&chain_state.parent.0).raw(&chain_state.state.to_bytes());
        }
        ScrubPosition { height: Height(pass.next.0 - 1), detail: detail.finish() }
    }

    /// The pass that a saved position continues. It is a new pass if the store has other blocks than it had then.
    pub(in crate::tikv) fn resume(&self, position: &ScrubPosition) -> Resumed {
        let mut detail = Reader::new("position of the scrub", &position.detail);
        let height = position.height;
        let new_pass = self.new_pass();
        // The file has a checksum, so a detail is either whole or empty. It is empty if the file is missing or
        // damaged. The height is then 0, at which there is no block, and a new pass begins.
        let began_ms = detail.u64().unwrap_or(0);
        if height == ENDED {
            return Resumed::Ended { began_ms };
        }
        // The store has its list of damaged blocks only in memory, and the resumed pass does not read them again. So
        // the position lists them, and those that are still unreadable are marked again.
        for _ in 0..detail.u32().unwrap_or(0) {
            let Ok(damaged) = detail.u64().map(Height) else { break };
            let read = || self.signals.retry(|| self.blocks.read_uncached(damaged));
            if damaged <= new_pass.last && matches!(read(), Err(StoreError::Corrupt { .. })) {
                self.blocks.mark_damaged(damaged);
            }
        }
        // The id and the state are optional: a pass that has skipped a block saves neither.
        let parent = detail.array().ok().map(BlockId);
        let state = StateHash::read(&mut detail).ok();
        let chain_state = parent.zip(state).map(|(parent, state)| ChainState { parent, state });
        let is_of_other_block = |chain_state: &ChainState| {
            let stored = self.signals.retry(|| self.blocks.header(height));
            !matches!(stored, Ok(header) if header.id() == chain_state.parent)
        };
        let is_kept = (new_pass.next..=new_pass.last).contains(&height);
        if !is_kept || chain_state.as_ref().is_some_and(is_of_other_block) {
            return Resumed::Pass(Box::new(new_pass));
        }
        Resumed::Pass(Box::new(Pass {
            next: height.next(),
            chain_state,
            began_ms,
            is_index_checked: true,
            ..new_pass
        }))
    }
}

/// What a saved position says.
pub(in crate::tikv) enum Resumed {
    /// This pass goes on, or begins.
    Pass(Box<Pass>),
    /// The last pass is complete. The next is due one period after it began.
    Ended { began_ms: u64 },
}

/// A pace without a period to fill. It pauses only to stay below the bytes per second that [`Pace`] allows.
fn at_highest_rate(wait: &dyn Fn(Duration) -> bool) -> Pace<'_> {
    Pace::over(Duration::ZERO, 0, wait)
}

/// The time until the next pass is due.
fn time_to_next_pass(began_ms: u64, period: Duration) -> Duration {
    period.saturating_sub(Duration::from_millis(clock::unix_ms().saturating_sub(began_ms)))
}
