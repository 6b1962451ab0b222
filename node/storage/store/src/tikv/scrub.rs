//! Checks every block against its certificate, its parent and the state that it names, and the index against the blocks.
//!
//! A missing or wrong key is written again, because it follows from a certified block; an unknown key is removed. A
//! missing block is fetched from a peer ([`Scrub::repair`]), and a wrong index is rebuilt.

use std::{sync::Arc, time::Duration};

use cairn_base::{clock, pace::Pace};
use cairn_ledger::{
    block::Block,
    ids::{BlockId, Height},
    state::StateHash,
};

use super::{
    authenticated::AuthenticatedKeys,
    block_keys::BlockKeys,
    families::{self, blocks},
    signals::Signals,
};
use crate::{
    DamageCounts, Findings, Problem, Rows, StoreError, certified, files::corrupt, index::Indexer,
};

/// The pause after each block, and for each MiB of it, so that the scrub does not slow other work
/// down.
const PACE: Duration = Duration::from_millis(50);
const PACE_MIB: Duration = Duration::from_secs(1);
/// The number of keys per scan.
const PAGE_ROWS: u32 = 256;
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

    fn counts(&self) -> DamageCounts {
        let damaged = self.damaged.len() as u64 + self.rewritten + self.removed;
        DamageCounts { blocks: self.blocks, damaged, ..DamageCounts::default() }
    }
}

/// The state after the previous blocks; `None` after a missing block.
struct ChainState {
    parent: BlockId,
    state: StateHash,
}

/// Finds and repairs damage. It has no state of its own.
pub(super) struct Scrub {
    pub(super) tikv: Arc<AuthenticatedKeys>,
    pub(super) blocks: Arc<BlockKeys>,
    pub(super) index: Arc<Indexer>,
    pub(super) signals: Arc<Signals>,
    pub(super) findings: Findings,
}

impl Scrub {
    /// The main function of the thread.
    pub(super) fn run_periodically(&self, usual_interval: Duration) {
        while self.signals.wait_to_scrub(usual_interval) {
            match self.run(false) {
                Ok(report) if report.is_clean() => {
                    tracing::info!(target: "cairn_node::store::tikv::scrub", blocks = report.blocks, "all rows are as their blocks say");
                }
                Ok(report) => tracing::error!(
                    target: "cairn_node::store::tikv::scrub", code = "STORE_DAMAGED",
                    blocks = report.blocks,
                    damaged = report.damaged.len(),
                    rewritten = report.rewritten,
                    removed = report.removed,
                    "not all rows are as their blocks say"
                ),
                Err(error) => {
                    tracing::warn!(target: "cairn_node::store::tikv::scrub", %error, "rows were not compared")
                }
            }
        }
    }

    /// Pauses after a number of bytes. Returns whether to continue. An immediate scrub does not
    /// pause, and continues while the store stops.
    fn rest(&self, at_once: bool, bytes: usize) -> bool {
        if at_once {
            let work = self.signals.work.lock();
            return !work.closing && !work.abandoned;
        }
        let kib = u32::try_from(bytes >> 10).unwrap_or(u32::MAX);
        self.signals.wait(PACE + PACE_MIB * kib / 1024)
    }

    /// Verifies everything: at once, or slowly in the background.
    pub(super) fn run(&self, at_once: bool) -> Result<ScrubReport, StoreError> {
        let (mut report, mut counted) = (ScrubReport::default(), DamageCounts::default());
        let chain = self.blocks.genesis().chain();
        let state = StateHash::default().with_past(Default::default(), Default::default());
        let start = ChainState { parent: BlockId(chain.0), state };
        let pruned = self.tikv.keyring.pruned_to();
        let mut chained = (pruned == Height(0)).then_some(start);
        self.check_index_files(at_once)?;
        let index = self.index.index();
        for height in (pruned.0 + 1..=index.height().0).map(Height) {
            let (mut bytes, rewriting) = (0, self.blocks.rewriting.lock());
            if index.progress(|it| it.is_unread(height) && height < it.snapshot) {
                chained = None;
                continue;
            }
            chained = match self.signals.retry(|| self.blocks.read(height)) {
                Ok(block) => {
                    bytes = block.body.iter().map(|transaction| transaction.len()).sum();
                    self.compare(&block, chained, &mut report)?
                }
                Err(error @ StoreError::Corrupt { .. }) => {
                    self.blocks.add_damaged(height);
                    report.damaged.push(height);
                    self.note(&mut report, Problem::WrongBlock, error.to_string());
                    None
                }
                Err(StoreError::Pruned { .. }) => None,
                Err(error) => return Err(error),
            };
            drop(rewriting);
            report.blocks += 1;
            self.count(&report, &mut counted);
            if !self.rest(at_once, bytes) {
                return Ok(report);
            }
        }
        let swept = self.sweep(at_once, &mut report);
        self.count(&report, &mut counted);
        self.blocks.counts().read_ms = Some(clock::unix_ms());
        swept?;
        if at_once {
            self.index.wait_for_repairs()?;
        }
        Ok(report)
    }

    fn check_index_files(&self, at_once: bool) -> Result<(), StoreError> {
        if at_once {
            self.index.scrub(&Pace::at_once());
            return self.index.wait_for_repairs();
        }
        self.index.scrub(&Pace::over(Duration::ZERO, 0, &|time| self.signals.wait(time)));
        Ok(())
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
    fn count(&self, report: &ScrubReport, counted: &mut DamageCounts) {
        let (before, now) = (*counted, report.counts());
        let mut all = self.blocks.counts();
        all.blocks += now.blocks - before.blocks;
        all.damaged += now.damaged - before.damaged;
        *counted = now;
    }

    /// Verifies a block against its parent and its state, and its rows.
    fn compare(
        &self,
        block: &Block,
        chained: Option<ChainState>,
        report: &mut ScrubReport,
    ) -> Result<Option<ChainState>, StoreError> {
        let height = block.header.height;
        let rows = self.blocks.rows(block)?;
        let expected = self.signals.retry(|| self.blocks.wrong_pairs(block))?;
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
        if !self.index.read(|index| index.advance(&mut state, &rows))? {
            return Ok(None);
        }
        state.end_block(block.header.id());
        Ok(Some(ChainState { parent: block.header.id(), state }))
    }

    /// Whether the index has the rows of a block. If it has others, it is rebuilt.
    fn compare_index(&self, rows: &Rows, report: &mut ScrubReport) -> Result<bool, StoreError> {
        let (Ok(index), height) = (self.index.whole_index(), rows.height) else { return Ok(false) };
        let error = match index.rows(height) {
            Ok(Some(found)) if found.is_same(rows) => return Ok(true),
            Ok(None) if index.progress(|it| it.is_unread(height)) => return Ok(false),
            Ok(_) => {
                corrupt(&self.index.home.path, 0, format!("its rows of block {height} are wrong"))
            }
            Err(error @ StoreError::Corrupt { .. }) => error,
            Err(error) => return Err(error),
        };
        self.index.found_damaged(&index, &error);
        report.named.extend((report.named.len() < NAMED_MAX).then(|| error.to_string()));
        Ok(false)
    }

    /// Removes foreign rows.
    fn sweep(&self, at_once: bool, report: &mut ScrubReport) -> Result<(), StoreError> {
        for letter in families::LETTERS {
            let mut range = families::all_of(letter);
            loop {
                // Blocks are large rows.
                let most = if letter == blocks::LETTER { 16 } else { PAGE_ROWS };
                let page = self.signals.retry(|| self.tikv.scan_all(range.clone(), most))?;
                let bytes = page.iter().map(|scanned| scanned.bytes).sum();
                if !self.rest(at_once, bytes) {
                    return Ok(());
                }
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
                    break;
                };
                range.start = [&last.key[..], &[0]].concat();
            }
        }
        Ok(())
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
        self.blocks.write_copy(block)?;
        self.blocks.remove_damaged(header.height);
        self.index.add_earlier(block)
    }
}
