//! Replays stored blocks to restore the state after the snapshot and the rows that the query index
//! lacks.
//!
//! Signatures of transactions are not checked again, because their outcomes are recorded and
//! certified. Each block's Merkle root, parent and hash of the parent state are checked, and the
//! certificate of the last block, which covers all blocks before it by the chain of hashes.

use std::{path::Path, sync::Arc};

use cairn_ledger::{
    block::{Block, Header, Tip},
    encoding::DecodeError,
    genesis::Genesis,
    ids::{BlockId, Height},
    state::StateHash,
};

use super::{
    cores::on_all_cores,
    index::{Index, IndexedBlock},
    outputs::Outputs,
    segments::{Log, binary_form},
    snapshot::{End, SavedState, SnapshotWriter},
};
use crate::{
    DamagedBlocks, Findings, Problem, StoreError,
    files::{corrupt, damaged_path},
    past,
    pending::Pending,
    rows::Rows,
};

/// The number of blocks that are read and parsed together, which limits the memory.
pub(super) const CHUNK_BLOCKS: u64 = 32;

/// The stored blocks of a chain.
#[derive(Clone, Copy)]
pub(super) struct Blocks<'a> {
    pub(super) genesis: &'a Genesis,
    pub(super) directory: &'a Path,
    pub(super) log: &'a Log,
}

/// The header of a block, and its rows.
pub(super) type Parsed = (Header, Rows);

/// Decodes a block, with more or fewer checks.
pub(super) type Decode = fn(&[u8], usize) -> Result<Block, DecodeError>;

impl Blocks<'_> {
    /// Reads a block; `None` after the end of the log.
    pub(super) fn read(&self, height: Height, decode: Decode) -> Result<Option<Block>, StoreError> {
        let Some(payload) = self.log.read(height)? else { return Ok(None) };
        let bytes = binary_form(payload)
            .ok_or_else(|| corrupt(self.directory, 0, format!("block {height} is malformed")))?;
        let block = decode(&bytes, self.genesis.validators().len())
            .map_err(|error| corrupt(self.directory, 0, format!("block {height}: {error}")))?;
        if block.header.height != height {
            let what = format!("block {} lies where block {height} should", block.header.height);
            return Err(corrupt(self.directory, 0, what));
        }
        Ok(Some(block))
    }

    /// Reads and parses blocks in parallel. The results are in the order of the chain.
    pub(super) fn parse(&self, from: Height, to: Height) -> Vec<Result<Parsed, StoreError>> {
        let heights: Vec<_> = (from.0..=to.0).map(Height).collect();
        on_all_cores(&heights, |height| {
            let height = *height;
            let block = self.read(height, Block::decode)?;
            let block = block.ok_or_else(|| self.diverged(height, "is not there"))?;
            let rows = Rows::replayed(&block).map_err(|what| self.diverged(height, what))?;
            Ok((block.header, rows))
        })
    }

    /// Whether the block at a height has this id, if it or the next block can be read.
    pub(super) fn has(&self, height: Height, id: BlockId) -> Result<bool, StoreError> {
        let block = match self.read(height, Block::decode) {
            Err(StoreError::Corrupt { .. }) => None,
            block => Some(block?.map(|block| block.header.id())),
        };
        if let Some(found) = block {
            return Ok(found == Some(id));
        }
        match self.read(height.next(), Block::decode) {
            Ok(Some(next)) => Ok(next.header.parent == id),
            // A store contains only one history of a chain.
            Ok(None) | Err(StoreError::Corrupt { .. }) => Ok(true),
            Err(error) => Err(error),
        }
    }

    fn diverged(&self, height: Height, what: &str) -> StoreError {
        corrupt(self.directory, 0, format!("STATE_DIVERGED: block {height} {what}"))
    }
}

/// The state at the last block.
#[derive(Debug)]
pub(super) struct Replayed {
    pub(super) tip: Tip,
    /// The header of the last block; `None` before the first block.
    pub(super) header: Option<Header>,
    pub(super) state: StateHash,
    pub(super) outputs: Outputs,
    /// Ends below the last block if the index lacks the rows of a block that could not be read.
    pub(super) pending: Pending,
    /// Blocks that could not be read.
    pub(super) damaged: Vec<Height>,
}

/// The input of a replay.
pub(super) struct Replay<'a> {
    pub(super) blocks: Blocks<'a>,
    pub(super) index: &'a Index,
    pub(super) indexed_block: Option<IndexedBlock>,
    /// The rows of blocks are written to the index when they have this weight in total.
    pub(super) index_weight: usize,
    pub(super) damaged: DamagedBlocks,
    pub(super) findings: &'a Findings,
}

/// The progress of a replay.
struct Progress {
    outputs: Outputs,
    state: StateHash,
    /// The height of the state at the beginning.
    known: Height,
    pending: Pending,
    /// The last replayed block; `None` if it could not be read.
    parent: Option<BlockId>,
    header: Option<Header>,
    damaged: Vec<Height>,
}

impl Replay<'_> {
    /// Updates state and index to the last block, and passes the changes to the writer.
    ///
    /// If damaged blocks are fetched, a damaged block below a known state only delays the rows of
    /// the index. Any other damaged block ends the log, because the blocks after it cannot be
    /// executed.
    pub(super) fn run(
        &self,
        saved: SavedState,
        writer: &mut SnapshotWriter,
    ) -> Result<Replayed, StoreError> {
        let SavedState { outputs, end, .. } = saved;
        let (indexed, log) = (
            self.indexed_block.map_or(Height(0), |indexed_block| indexed_block.height),
            self.blocks.log,
        );
        let first = match self.indexed_block {
            Some(indexed_block) if indexed_block.height < end.height => indexed_block.block,
            None => BlockId(self.blocks.genesis.chain().0),
            Some(_) => end.block,
        };
        let mut next = end.height.min(indexed).next();
        let mut progress = Progress {
            outputs,
            state: end.state,
            known: end.height,
            pending: Pending::new(indexed),
            parent: Some(first),
            header: end.header,
            damaged: Vec::new(),
        };
        while next <= log.height() {
            let to = Height(next.0 + CHUNK_BLOCKS - 1).min(log.height());
            for (height, parsed) in (next.0..).map(Height).zip(self.blocks.parse(next, to)) {
                if !self.take(height, parsed, &mut progress)? {
                    progress.damaged.pop();
                    log.truncate(Height(height.0 - 1));
                    break;
                }
            }
            if let Some(last) = progress.header.as_ref().filter(|last| last.height > end.height) {
                let (height, block) = (last.height, last.id());
                let header = Some(last.clone());
                let end = End { height, block, state: progress.state.clone(), header };
                writer.follow(log, &end, &progress.outputs.take_steps());
            }
            let pending = &mut progress.pending;
            if pending.weight() >= self.index_weight {
                let blocks: Vec<_> = pending.blocks().cloned().collect();
                self.index.write(&self.blocks.genesis.chain(), &blocks)?;
                blocks.iter().for_each(|_| pending.forget_first());
            }
            next = to.next();
        }
        self.finish(progress)
    }

    /// Replays one block. Returns false if the chain ends before it.
    fn take(
        &self,
        height: Height,
        parsed: Result<Parsed, StoreError>,
        progress: &mut Progress,
    ) -> Result<bool, StoreError> {
        let (header, rows) = match parsed {
            Ok(parsed) => parsed,
            Err(error @ StoreError::Corrupt { .. }) if self.damaged == DamagedBlocks::Fetch => {
                // Of several consecutive damaged blocks, only the first one is logged.
                if progress.parent.take().is_some() {
                    tracing::warn!(target: "cairn_node::store::embedded", %error, height = height.0, "a stored block is damaged: it is fetched from a peer");
                    let path = damaged_path(&error, self.blocks.directory);
                    self.findings.add(Problem::DamagedBlock(height), path, &error);
                }
                progress.damaged.push(height);
                return Ok(height <= progress.known);
            }
            Err(error) => return Err(error),
        };
        let is_next = progress.parent.is_none_or(|parent| parent == header.parent);
        if !is_next || header.chain != self.blocks.genesis.chain() {
            let what = "does not follow from the block before it";
            return Err(self.blocks.diverged(height, what));
        }
        progress.parent = Some(header.id());
        if height > progress.known {
            if header.state_root != progress.state.root() {
                let what = "is built upon another state than its blocks lead to";
                let state = self.with_past(&progress.state, height);
                let state = state.filter(|it| it.root() == header.state_root);
                progress.state = state.ok_or_else(|| self.blocks.diverged(height, what))?;
            }
            apply(&rows, &mut progress.outputs, &mut progress.state)
                .map_err(|what| self.blocks.diverged(height, what))?;
            progress.state.add_past_rows(|_| rows.sum());
            progress.state.end_block(header.id());
            progress.header = Some(header.clone());
        }
        if height == progress.pending.end().next() {
            progress.pending.push(header.id(), Arc::new(rows));
        }
        Ok(true)
    }

    /// The state before a block, if that is the first one of protocol 4.
    fn with_past(&self, state: &StateHash, Height(first): Height) -> Option<StateHash> {
        let chunks = (1..first).step_by(CHUNK_BLOCKS as usize).flat_map(|from| {
            self.blocks.parse(Height(from), Height((from + CHUNK_BLOCKS).min(first) - 1))
        });
        state.blocks().is_none().then(|| past::from_blocks(state, chunks).ok())?
    }

    fn finish(&self, progress: Progress) -> Result<Replayed, StoreError> {
        let Progress { outputs, state, pending, header, mut damaged, .. } = progress;
        let height = self.blocks.log.height();
        if outputs.len() != state.rows() {
            let what = "has other outputs than its hash counts";
            return Err(self.blocks.diverged(height, what));
        }
        if height == Height(0) {
            let tip = Tip::genesis(self.blocks.genesis.chain());
            return Ok(Replayed { tip, header: None, state, outputs, pending, damaged });
        }
        let header = match (self.last(height), header) {
            // The snapshot contains the header.
            (Err(StoreError::Corrupt { .. }), Some(header))
                if self.damaged == DamagedBlocks::Fetch && header.height == height =>
            {
                damaged.push(height);
                header
            }
            (last, _) => last?,
        };
        let tip = Tip::after(&header, state.root());
        Ok(Replayed { tip, header: Some(header), state, outputs, pending, damaged })
    }

    /// The header of the last block, after a check of its certificate if the validators of the genesis
    /// signed it.
    fn last(&self, height: Height) -> Result<Header, StoreError> {
        let block = self.blocks.read(height, Block::decode)?;
        let block = block.ok_or_else(|| self.blocks.diverged(height, "is not there"))?;
        if block.header.federation.is_some() {
            // Which validators signed it is known only after the replay.
            return Ok(block.header);
        }
        let verified = block.certificate.verify(self.blocks.genesis);
        verified.map_err(|error| {
            let what = format!("has a certificate that proves nothing: {error}");
            self.blocks.diverged(height, &what)
        })?;
        Ok(block.header)
    }
}

/// Applies the changes of a block.
fn apply(rows: &Rows, outputs: &mut Outputs, state: &mut StateHash) -> Result<(), &'static str> {
    for created in &rows.created {
        if !outputs.insert(created.at, created.row.clone()) {
            return Err("makes an output that is there already");
        }
        state.add(&created.at, &created.row);
    }
    for (at, _) in &rows.spent {
        let row = outputs.remove(at).ok_or("spends what is not there")?;
        state.remove(at, &row);
    }
    Ok(())
}
