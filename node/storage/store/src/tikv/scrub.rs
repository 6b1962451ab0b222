//! Checks every block against its certificate, its parent and the state that it names, and the index against the blocks.
//!
//! A missing or wrong key is written again, because it follows from a certified block; an unknown key is removed. A
//! missing block is fetched from a peer ([`Scrub::repair`]), and a wrong index is rebuilt.
//!
//! A *pass* goes through the blocks in steps of one large block, or of a [batch](super::batch) of small ones, which
//! takes four calls to TiKV. [`schedule`] runs passes in the background.

pub(super) mod schedule;

use std::{collections::HashMap, ops::Range, path::PathBuf, sync::Arc};

use cairn_base::{clock, pace::Pace};
use cairn_ledger::{
    block::Block,
    ids::{BlockId, Height},
    state::StateHash,
};

use super::{
    authenticated::AuthenticatedKeys,
    backfill::{absent_after, last_in_sequence},
    batch::next_heights,
    block_keys::BlockKeys,
    families::{self, LETTERS, keys_at},
    signals::Signals,
};
use crate::{
    DamageCounts, Findings, Problem, Rows, StoreError, certified, files::corrupt, index::Indexer,
};

/// The number of keys per scan where they may be the pieces of large blocks.
const PAGE_ROWS: u32 = 16;
/// The number of blocks after a damaged one that a step reads while they are damaged too.
const DAMAGED_TOGETHER: u64 = 64;
/// The maximum number of findings that are listed. All are counted.
const NAMED_MAX: usize = 64;

/// The result of a scrub.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ScrubReport {
    /// Verified blocks.
    pub blocks: u64,
    /// Unreadable blocks, which must come from a peer.
    pub damaged: Vec<Height>,
    /// Missing or wrong rows that were written again.
    pub rewritten: u64,
    /// Foreign rows that were removed.
    pub removed: u64,
    /// A description of the first findings.
    pub named: Vec<String>,
}

impl ScrubReport {
    /// Whether nothing was wrong.
    pub fn is_clean(&self) -> bool {
        self.damaged.is_empty() && self.rewritten == 0 && self.removed == 0 && self.named.is_empty()
    }

    fn log(&self) {
        if self.is_clean() {
            return tracing::info!(target: "cairn_node::store::tikv::scrub", blocks = self.blocks, "all rows are as their blocks say");
        }
        tracing::error!(
            target: "cairn_node::store::tikv::scrub", code = "STORE_DAMAGED",
            blocks = self.blocks,
            damaged = self.damaged.len(),
            rewritten = self.rewritten,
            removed = self.removed,
            "not all rows are as their blocks say"
        );
    }

    fn counts(&self) -> DamageCounts {
        let damaged = self.damaged.len() as u64 + self.rewritten + self.removed;
        DamageCounts { blocks: self.blocks, damaged, ..DamageCounts::default() }
    }
}

/// The state after the previous blocks; `None` after a missing block.
#[derive(Clone)]
struct ChainState {
    parent: BlockId,
    state: StateHash,
}

/// A pass over all blocks.
pub(super) struct Pass {
    next: Height,
    /// The tip at its beginning, or when it was resumed.
    last: Height,
    chained: Option<ChainState>,
    began_ms: u64,
    /// Whether the files of the index, which come first, are checked.
    has_begun: bool,
    /// The length of the last batch.
    previous_blocks: usize,
    /// What this process has found.
    pub(super) report: ScrubReport,
    /// The part of it that is in the counters of the process.
    counted: DamageCounts,
}

/// What a pass has read since its last pause.
#[derive(Clone, Copy, Default)]
struct Step {
    blocks: u64,
    bytes: u64,
}

/// Pauses after a step. Returns whether to continue.
type Rest<'a> = &'a dyn Fn(&Pass, Step) -> bool;

/// Finds and repairs damage.
pub(super) struct Scrub {
    pub(super) tikv: Arc<AuthenticatedKeys>,
    pub(super) blocks: Arc<BlockKeys>,
    pub(super) index: Arc<Indexer>,
    pub(super) signals: Arc<Signals>,
    pub(super) findings: Findings,
    /// The file with the position of the pass in the background.
    pub(super) position: PathBuf,
}

impl Scrub {
    /// Verifies everything at once. It continues while the store stops.
    pub(super) fn run(&self) -> Result<ScrubReport, StoreError> {
        self.index.scrub(&Pace::at_once());
        self.index.wait_for_repairs()?;
        let mut pass = self.begin();
        let goes_on = |_: &Pass, _| {
            let work = self.signals.work.lock();
            !work.closing && !work.abandoned
        };
        if self.advance(&mut pass, &goes_on)? {
            self.index.wait_for_repairs()?;
            self.settle_note()?;
        }
        Ok(pass.report)
    }

    fn begin(&self) -> Pass {
        let state = StateHash::default().with_past(Default::default(), Default::default());
        let start = ChainState { parent: BlockId(self.blocks.genesis().chain().0), state };
        let pruned = self.tikv.keyring.pruned_to();
        Pass {
            next: pruned.next(),
            last: self.index.height(),
            chained: (pruned == Height(0)).then_some(start),
            began_ms: clock::unix_ms(),
            has_begun: false,
            previous_blocks: 0,
            report: ScrubReport::default(),
            counted: DamageCounts::default(),
        }
    }

    /// Continues a pass. Returns whether it has ended.
    fn advance(&self, pass: &mut Pass, rest: Rest<'_>) -> Result<bool, StoreError> {
        pass.has_begun = true;
        while pass.next <= pass.last {
            let step = self.check_next(pass);
            self.count(pass);
            if !rest(pass, step?) {
                return Ok(false);
            }
        }
        // The next pass checks the keys of the blocks that were committed meanwhile.
        let kept = self.tikv.keyring.pruned_to().next()..self.index.height().next();
        for letter in LETTERS {
            let all = families::all_of(letter);
            let kept = keys_at(letter, kept.clone());
            for range in [all.start..kept.start, kept.end..all.end] {
                let swept = self.sweep(range, PAGE_ROWS, &mut pass.report);
                self.count(pass);
                if !rest(pass, Step { blocks: 0, bytes: swept? }) {
                    return Ok(false);
                }
            }
        }
        self.blocks.counts().read_ms = Some(clock::unix_ms());
        Ok(true)
    }

    /// Checks the next blocks, and the other keys of their heights.
    fn check_next(&self, pass: &mut Pass) -> Result<Step, StoreError> {
        // Also during the sweep, which would otherwise remove a row that a repair has just replaced.
        let _rewriting = self.blocks.rewriting.lock();
        let first = pass.next;
        let pruned = self.tikv.keyring.pruned_to();
        let absent = absent_after(&self.index, Height(first.0 - 1));
        let mut step = Step::default();
        let mut page = PAGE_ROWS;
        if first <= pruned {
            (pass.next, pass.chained) = (pruned.next(), None);
            return Ok(step);
        } else if absent.contains(&first) {
            (pass.next, pass.chained) = (absent.end, None);
        } else {
            let last = last_in_sequence(&self.index, first, pass.last);
            let heights = next_heights(first, last, pass.previous_blocks);
            let read = || self.tikv.batch(heights.clone(), self.blocks.genesis());
            let batch = self.signals.retry(read)?;
            pass.previous_blocks = batch.blocks.len();
            for block in &batch.blocks {
                step.bytes += self.check(block, Some(&batch.rows), pass)?;
            }
            if batch.blocks.is_empty() {
                step.bytes += self.check_alone(pass)?;
                // Consecutive damaged blocks share a sweep, and the response of a peer.
                let last = last.min(Height(first.0 + DAMAGED_TOGETHER));
                while pass.next <= last
                    && pass.report.damaged.last().map(|it| it.next()) == Some(pass.next)
                {
                    step.bytes += self.check_alone(pass)?;
                }
            }
            step.blocks = pass.next.0 - first.0;
            // A small block has a piece and a certificate, and a page that is not full ends the scan.
            page = page.max(2 * batch.blocks.len() as u32 + 1);
        }
        for letter in LETTERS {
            step.bytes += self.sweep(keys_at(letter, first..pass.next), page, &mut pass.report)?;
        }
        Ok(step)
    }

    /// Reads and checks the next block, which is large or damaged. Returns its size.
    fn check_alone(&self, pass: &mut Pass) -> Result<u64, StoreError> {
        let height = pass.next;
        match self.signals.retry(|| self.blocks.read(height)) {
            Ok(block) => self.check(&block, None, pass),
            Err(error @ StoreError::Corrupt { .. }) => {
                self.blocks.add_damaged(height);
                pass.report.damaged.push(height);
                self.note(&mut pass.report, Problem::WrongBlock, error.to_string());
                pass.report.blocks += 1;
                (pass.next, pass.chained) = (height.next(), None);
                Ok(0)
            }
            Err(error) => Err(error),
        }
    }

    /// Checks the next block. Returns its size. After an error the pass is still before that block.
    fn check(
        &self,
        block: &Block,
        known: Option<&HashMap<Vec<u8>, Vec<u8>>>,
        pass: &mut Pass,
    ) -> Result<u64, StoreError> {
        self.rewrite_wrong_rows(block, known, &mut pass.report)?;
        pass.chained = self.compare(block, pass.chained.clone(), &mut pass.report)?;
        pass.next = block.header.height.next();
        pass.report.blocks += 1;
        Ok(block.body.iter().map(|transaction| transaction.len() as u64).sum())
    }

    /// Logs a finding, and adds it to the report.
    fn note(&self, report: &mut ScrubReport, problem: Problem, finding: String) {
        tracing::error!(target: "cairn_node::store::tikv::scrub", code = "STORE_DAMAGED", finding, "a row is not as its block says");
        self.findings.add(problem, self.tikv.name(), &finding);
        if report.named.len() < NAMED_MAX {
            report.named.push(finding);
        }
    }

    /// Adds the new findings to the counters of the process.
    fn count(&self, pass: &mut Pass) {
        let before = pass.counted;
        let now = pass.report.counts();
        let mut all = self.blocks.counts();
        all.blocks += now.blocks - before.blocks;
        all.damaged += now.damaged - before.damaged;
        pass.counted = now;
    }

    fn rewrite_wrong_rows(
        &self,
        block: &Block,
        known: Option<&HashMap<Vec<u8>, Vec<u8>>>,
        report: &mut ScrubReport,
    ) -> Result<(), StoreError> {
        let expected = self.signals.retry(|| self.blocks.wrong_pairs(block, known))?;
        if expected.is_empty() {
            return Ok(());
        }
        for (key, _) in &expected {
            self.note(
                report,
                Problem::WrongRow,
                format!("{} was gone or wrong", self.tikv.readable(key)),
            );
        }
        report.rewritten += expected.len() as u64;
        self.signals.retry(|| self.tikv.put_each(expected.clone()))?;
        self.findings.mark_repaired(Problem::WrongRow);
        Ok(())
    }

    /// Verifies a block against the index, its parent and its state.
    fn compare(
        &self,
        block: &Block,
        chained: Option<ChainState>,
        report: &mut ScrubReport,
    ) -> Result<Option<ChainState>, StoreError> {
        let height = block.header.height;
        let rows = self.blocks.rows(block)?;
        if !self.compare_index(&rows, report)? {
            return Ok(None);
        }

        let Some(ChainState { parent, mut state }) = chained else { return Ok(None) };
        if block.header.parent != parent {
            self.note(
                report,
                Problem::WrongBlock,
                format!("block {height} does not follow from the one before it"),
            );
            return Ok(None);
        }
        if ![state.root(), state.without_past().root()].contains(&block.header.state_root) {
            self.note(
                report,
                Problem::WrongBlock,
                format!(
                    "STATE_DIVERGED: block {height} names another state than the blocks lead to"
                ),
            );
            return Ok(None);
        }
        if !self.index.read(|index| index.apply_to_state(&mut state, &rows))? {
            return Ok(None);
        }
        state.end_block(block.header.id());
        Ok(Some(ChainState { parent: block.header.id(), state }))
    }

    /// Whether the index has the rows of a block. If it has others, it is rebuilt.
    fn compare_index(&self, rows: &Rows, report: &mut ScrubReport) -> Result<bool, StoreError> {
        let (Ok(index), height) = (self.index.complete_index(), rows.height) else {
            return Ok(false);
        };
        let error = match index.rows(height) {
            Ok(Some(found)) if found.is_same(rows) => return Ok(true),
            Ok(None) if index.progress(|it| it.is_unread(height)) => return Ok(false),
            Ok(_) => corrupt(
                &self.index.directory.path,
                0,
                format!("its rows of block {height} are wrong"),
            ),
            Err(error @ StoreError::Corrupt { .. }) => error,
            Err(error) => return Err(error),
        };
        self.index.report_damage(&index, &error);
        report.named.extend((report.named.len() < NAMED_MAX).then(|| error.to_string()));
        Ok(false)
    }

    /// Removes the foreign rows of a range, which it scans in pages of `most` keys. Returns the bytes that it has read.
    fn sweep(
        &self,
        mut range: Range<Vec<u8>>,
        most: u32,
        report: &mut ScrubReport,
    ) -> Result<u64, StoreError> {
        let mut bytes = 0;
        loop {
            let page = self.signals.retry(|| self.tikv.scan_all(range.clone(), most))?;
            bytes += page.iter().map(|scanned| scanned.bytes as u64).sum::<u64>();
            let foreign = page.iter().filter(|scanned| !scanned.is_ours);
            let foreign: Vec<_> = foreign.map(|scanned| scanned.key.clone()).collect();
            for key in &foreign {
                let key = self.tikv.readable(key);
                self.note(
                    report,
                    Problem::WrongRow,
                    format!("{key} held what this validator did not write"),
                );
            }
            report.removed += foreign.len() as u64;
            if !foreign.is_empty() {
                self.tikv.remove_each(foreign)?;
                self.findings.mark_repaired(Problem::WrongRow);
            }
            let Some(last) = page.last().filter(|_| page.len() == most as usize) else {
                return Ok(bytes);
            };
            range.start = [&last.key[..], &[0]].concat();
        }
    }

    /// Records a damaged block that was found by a read, and begins a scrub.
    pub(super) fn was_found_damaged(&self, height: Height, error: &StoreError) {
        if self.blocks.add_damaged(height) {
            tracing::warn!(target: "cairn_node::store::tikv::scrub", %error, height = height.0, "a stored block is damaged: it is fetched from a peer");
            self.findings.add(Problem::DamagedBlock(height), self.tikv.name(), error);
            self.signals.request(|work| work.suspicious = true);
        }
    }

    /// Writes a block again.
    pub(super) fn repair(&self, block: &Block) -> Result<(), StoreError> {
        let header = &block.header;
        let foreign = |why: &str| StoreError::Foreign(format!("block {}: {why}", header.height));
        if header.height > self.index.height() {
            return Err(foreign("is not part of this store"));
        }
        certified::check(block, self.blocks.genesis())?;
        let _rewriting = self.blocks.rewriting.lock();
        if header.height <= self.tikv.keyring.pruned_to() {
            return Ok(());
        }
        self.blocks.write_copies(std::slice::from_ref(block))?;
        self.blocks.remove_damaged(header.height);
        self.index.add_earlier(block)
    }
}
