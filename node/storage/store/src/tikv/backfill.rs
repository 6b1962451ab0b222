//! The history of a store that began with a snapshot. The blocks before it come from peers, oldest first, and their
//! rows replace those of the snapshot. Until then, reads of those blocks and of lists fail as unreachable.

use std::{mem, ops::Range};

use cairn_ledger::{
    block::Block,
    encoding::{DecodeError, Reader, Writer},
    ids::{BlockId, Height},
};
use cairn_tikv::Pair;

use super::{
    TikvStore,
    families::{
        owners, rows_of,
        transactions::{self, TransactionRow},
    },
    index::ROWS_TOGETHER,
};
use crate::{
    IdRange, StoreError, StoreReader, certified, embedded::backfill::Backfill, rows::Rows,
};

/// The weight of a block beside its rows, because a start reads the blocks whose rows were not written.
const BLOCK_WEIGHT: usize = 100;

/// The snapshot with which an index began. All is 0 for one that began with the first block.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SnapshotBase {
    /// The last block that the snapshot covers. The index has its rows.
    pub(super) height: Height,
    /// The index needs no further rows of the blocks up to here.
    pub(super) filled_to: Height,
    /// Whether blocks were pruned before they were fetched. Lists then lack their rows.
    pub(super) has_skipped: bool,
}

impl SnapshotBase {
    /// The blocks of which the index has only the rows of the snapshot.
    pub(super) fn unindexed(self) -> Range<Height> {
        self.filled_to.next()..self.height
    }

    /// The least height whose state the index has.
    pub(super) fn oldest_state(self) -> Height {
        if self.unindexed().is_empty() && !self.has_skipped { Height(0) } else { self.height }
    }

    pub(super) fn encode(self) -> Vec<u8> {
        let mut writer = Writer::default();
        writer.u64(self.height.0).u64(self.filled_to.0).u8(self.has_skipped.into());
        writer.finish()
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("snapshot of the index", bytes);
        let (height, filled_to) = (Height(reader.u64()?), Height(reader.u64()?));
        Ok(Self { height, filled_to, has_skipped: reader.u8()? != 0 })
    }
}

/// Earlier blocks that are in TiKV, and not yet in the index.
#[derive(Default)]
pub(super) struct FetchedBlocks {
    rows: Vec<Pair>,
    weight: usize,
    last: Option<(Height, BlockId)>,
}

impl TikvStore {
    /// The blocks that were not fetched yet.
    pub(super) fn absent(&self) -> Range<Height> {
        let (base, fetched_to) = (self.index.base(), *self.fetched_to.lock());
        fetched_to.max(base.filled_to).max(self.pruned_to()).next()..base.height
    }

    pub(super) fn backfill(&self) -> Option<Backfill> {
        let Range { start: next, end: snapshot } = self.index.base().unindexed();
        (next < snapshot).then(|| match crate::Snapshots::absent_count(self) {
            0 => Backfill::Indexing { next, snapshot },
            absent => Backfill::Fetching(absent),
        })
    }

    pub(super) fn check_complete(&self) -> Result<(), StoreError> {
        self.backfill().map_or(Ok(()), |it| Err(StoreError::Unreachable(it.to_string())))
    }

    /// Stores the first absent block, and ignores any other.
    pub(super) fn add_earlier(&self, block: &Block) -> Result<(), StoreError> {
        let (mut fetched, header) = (self.fetched.lock(), &block.header);
        let (height, absent) = (header.height, self.absent());
        if absent.is_empty() || height != absent.start {
            return Ok(());
        }
        self.skip_pruned()?;
        certified::check(block, self.blocks.genesis())?;
        let parent = match fetched.last {
            Some((last, id)) if last.next() == height => Some(id),
            _ => self.header(Height(height.0 - 1)).ok().flatten().map(|it| it.id()),
        };
        let child = if height.next() == absent.end { self.header(absent.end)? } else { None };
        if parent.is_some_and(|it| it != header.parent)
            || child.is_some_and(|it| it.parent != header.id())
        {
            let alarm = "two blocks of one height are certified";
            tracing::error!(target: "cairn_node::store::tikv", alarm, height = height.0, "a peer has another block than was stored here");
            return Err(StoreError::Foreign(format!("block {height}: {alarm}")));
        }
        let (rows, _rewriting) = (self.blocks.rows(block)?, self.blocks.rewriting.lock());
        self.blocks.write_copy(block, &rows)?;
        self.blocks.remove_damaged(height);
        self.add_fetched(&mut fetched, header.id(), &rows)
    }

    /// Takes in the absent blocks that TiKV has: those from before the snapshot, or from before a crash.
    pub(super) fn resume_backfill(&self, fetched: &mut FetchedBlocks) -> Result<(), StoreError> {
        self.skip_pruned()?;
        let absent = self.absent();
        for height in (absent.start.0..absent.end.0).map(Height) {
            if self.signals.retry(|| self.blocks.sizes([height].into_iter()))? == [0] {
                break;
            }
            match self.signals.retry(|| self.blocks.read(height)) {
                Ok(block) => {
                    self.add_fetched(fetched, block.header.id(), &self.blocks.rows(&block)?)?
                }
                Err(StoreError::Corrupt { .. }) => break,
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// After an error the block is still absent, so that the write of the index is repeated.
    fn add_fetched(
        &self,
        fetched: &mut FetchedBlocks,
        id: BlockId,
        rows: &Rows,
    ) -> Result<(), StoreError> {
        if fetched.last.replace((rows.height, id)) != Some((rows.height, id)) {
            fetched.rows.extend(rows_of(rows));
            fetched.weight += rows.len() + BLOCK_WEIGHT;
        }
        let is_last = rows.height.next() == self.index.base().height;
        if is_last || fetched.weight >= ROWS_TOGETHER {
            self.write_fetched(fetched)?;
        }
        *self.fetched_to.lock() = rows.height;
        if is_last {
            tracing::info!(target: "cairn_node::store::tikv", "the history before the snapshot is complete");
        }
        Ok(())
    }

    pub(super) fn write_fetched(&self, fetched: &mut FetchedBlocks) -> Result<(), StoreError> {
        if let Some((filled_to, _)) = fetched.last {
            self.index
                .write_earlier(&fetched.rows, SnapshotBase { filled_to, ..self.index.base() })?;
            *fetched = FetchedBlocks::default();
        }
        Ok(())
    }

    /// Writes the owners of the snapshot's outputs whose blocks were pruned before they were fetched. The caller
    /// holds [`TikvStore::fetched`].
    pub(super) fn skip_pruned(&self) -> Result<(), StoreError> {
        let (base, mut rows) = (self.index.base(), Vec::new());
        let skipped = base.filled_to.next()..self.pruned_to().next().min(base.height);
        if skipped.is_empty() {
            return Ok(());
        }
        let malformed = |error| self.index.malformed(error);
        for partition in 0..=u8::MAX {
            if self.signals.work.lock().closing {
                return Err(StoreError::Unreachable("this process is ending".to_owned()));
            }
            self.index.visit(
                transactions::LETTER,
                &IdRange::of_partition(partition).ids(),
                |key, value| {
                    let row = TransactionRow::decode(key, value).map_err(malformed)?;
                    if skipped.contains(&row.place.height) {
                        let id = transactions::id_in(key).map_err(malformed)?;
                        rows.extend(owners::rows_at(row.place, row.outputs_of(id)));
                    }
                    if rows.len() >= ROWS_TOGETHER {
                        self.index.write_earlier(&mem::take(&mut rows), base)?;
                    }
                    Ok(true)
                },
            )?;
        }
        let filled_to = Height(skipped.end.0 - 1);
        self.index.write_earlier(&rows, SnapshotBase { filled_to, has_skipped: true, ..base })
    }
}
