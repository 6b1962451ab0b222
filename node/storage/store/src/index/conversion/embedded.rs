//! Reads the earlier index of the embedded store. It is an LSM tree with one *family* of keys for each kind of row.
//! Each family has the rows up to its own height, which its *mark* names.
//!
//! ```text
//! transactions: id → kind ‖ height (u64) ‖ index (u32)       kind 0 is refused; the others are as in a chunk
//! spenders:     transaction ‖ output (u32) → spender
//! each family:  "mark" → layout ‖ chain ‖ height ‖ block ‖ [the height of its snapshot, or the last pruned block]
//! ```

use std::collections::BTreeMap;

use cairn_ledger::{
    block::Place,
    encoding::{DecodeError, Reader},
    ids::{Height, OutputReference, TransactionId},
};

use super::{EarlierTree, complete, saved_state::SavedState};
use crate::{
    Committed, Rows, StoreError,
    chunk::{CommitStatus, PastRows},
    files::read_error,
    index::{DraftIndex, EncodedRows, IndexDirectory, Limits, Progress},
    progress_log::ProgressLog,
};

const MARK: &[u8] = b"mark";
/// The layouts in a mark: of a store with all blocks, of a pruned one, and of one that began with a snapshot.
const WHOLE: u8 = 4;
const PRUNED: u8 = 64 + WHOLE;
const PARTIAL: u8 = 128 + WHOLE;

/// The earlier index, opened for reading.
pub(crate) struct EmbeddedTree<'a> {
    directory: &'a IndexDirectory,
    tree: EarlierTree<'a>,
    /// The last block whose rows all families have.
    pub(crate) height: Height,
    pub(crate) pruned_to: Height,
    /// The height of the snapshot with which it began, if it lacks the blocks before that; otherwise 0.
    pub(crate) partial_to: Height,
}

/// The rows whose ids have one first byte. They come first from the blocks between the heights of the tree and of the
/// saved state, and then from the tree.
#[derive(Default)]
struct Partition {
    committed: BTreeMap<TransactionId, CommitStatus>,
    /// The spender of each output. `None` if a block after the saved state has spent it: the output is unspent in that
    /// state, so the tree's spender must be ignored.
    spent: BTreeMap<OutputReference, Option<TransactionId>>,
}

impl<'a> EmbeddedTree<'a> {
    pub(crate) fn open(directory: &'a IndexDirectory) -> Result<Self, StoreError> {
        let tree = EarlierTree::open(directory)?;
        let mut opened = Self {
            directory,
            tree,
            height: Height(u64::MAX),
            pruned_to: Height(0),
            partial_to: Height(0),
        };
        for name in ["bodies", "transactions", "assets", "owners", "spenders"] {
            match opened.tree.get(&opened.tree.family(name)?, MARK)? {
                Some(mark) => {
                    opened.add_mark(&mark).map_err(|error| opened.tree.malformed(&error))?
                }
                // A family without a mark has the rows of no block.
                None => opened.height = Height(0),
            }
        }
        Ok(opened)
    }

    fn add_mark(&mut self, mark: &[u8]) -> Result<(), DecodeError> {
        let mut reader = Reader::new("mark of the index", mark);
        let layout = reader.u8()?;
        let chain = reader.array()?;
        let height = Height(reader.u64()?);
        // The id of the block is not needed.
        reader.raw(32)?;
        self.height = self.height.min(height);
        match layout {
            _ if chain != self.directory.label => return Err(reader.malformed()),
            WHOLE => {}
            PRUNED => self.pruned_to = self.pruned_to.max(Height(reader.u64()?)),
            PARTIAL => self.partial_to = Height(reader.u64()?),
            _ => return Err(reader.malformed()),
        }
        reader.finish()
    }

    /// Replaces the earlier index by one with the saved state. `blocks` has the rows of all blocks after the tree's
    /// height or the state's, whichever is lower.
    pub(crate) fn convert(
        self,
        saved: &SavedState,
        blocks: impl Iterator<Item = Result<Rows, StoreError>>,
        limits: Limits,
        pruned_to: Height,
    ) -> Result<(), StoreError> {
        let directory = self.directory;
        let height = saved.height;
        let mut partitions: Vec<_> = (0..=u8::MAX).map(|_| Partition::default()).collect();
        let mut draft = DraftIndex::create(directory, limits)?;
        for rows in blocks {
            let rows = rows?;
            let is_in_state = rows.height <= height;
            if is_in_state {
                for Committed { id, index, asset } in &rows.committed {
                    let status =
                        CommitStatus { place: rows.place(*index), creates_asset: id == asset };
                    partitions[usize::from(id.0[0])].committed.insert(*id, status);
                }
            }
            for (at, spender) in rows.spenders() {
                let partition = &mut partitions[usize::from(at.transaction.0[0])];
                partition.spent.insert(*at, is_in_state.then_some(*spender));
            }
        }
        let mut progress = ProgressLog::start("converting the earlier index", 256);
        for (byte, mut partition) in (0..=u8::MAX).zip(partitions) {
            progress.report(u64::from(byte));
            let refusals = self.read_transactions(byte, height, &mut partition)?;
            self.read_spenders(byte, &mut partition)?;
            draft.add(refusals)?;
            let spent =
                partition.spent.into_iter().filter_map(|(at, spender)| Some((at, spender?)));
            let rows =
                PastRows { committed: Vec::from_iter(partition.committed), spent: spent.collect() };
            // The earlier store kept its saved state in a directory of this name.
            let outputs = saved
                .outputs(byte)
                .map_err(read_error(&directory.path.with_file_name("snapshot"), 0))?;
            // `Foreign` means that the rows contradict each other. They are from this volume, so that is damage.
            draft.add_state(height, &rows, &outputs).map_err(|error| match error {
                StoreError::Foreign(why) => self.tree.malformed(&why),
                other => other,
            })?;
        }
        if draft.state.root() != saved.state.without_past().root() {
            return Err(self
                .tree
                .malformed(&"its outputs do not have the hash that is saved with them"));
        }
        draft.set_progress(Progress {
            height,
            block: saved.block,
            header: saved.header.clone(),
            state: Some(saved.state.clone()),
            snapshot: height,
            // The draft has the rows of no block, not even of the last one. The opening adds those of the kept blocks.
            unread: Progress::unread_before(height.next()),
            pruned_to,
        });
        // The tree is closed before its directory is replaced.
        drop(self);
        complete(draft, directory)
    }

    /// Adds the committed transactions up to a height to the partition of a first byte, and returns the refused ones.
    fn read_transactions(
        &self,
        byte: u8,
        height: Height,
        partition: &mut Partition,
    ) -> Result<EncodedRows, StoreError> {
        let mut refusals = EncodedRows::default();
        self.tree.visit(&self.tree.family("transactions")?, &[byte], |key, value| {
            // The mark has a key of another length.
            let Ok(id) = key.try_into().map(TransactionId) else { return Ok(()) };
            let mut reader = Reader::new("status", value);
            let is_refused = value.first() == Some(&0);
            if is_refused {
                reader.u8()?;
                let place = Place { height: Height(reader.u64()?), index: reader.u32()? };
                if place.height <= height {
                    refusals.add_refusal(place, &id);
                }
            } else {
                let status = CommitStatus::read(&mut reader)?;
                if status.place.height <= height {
                    partition.committed.insert(id, status);
                }
            }
            Ok(())
        })?;
        Ok(refusals)
    }

    /// Adds the tree's spenders to the partition of a first byte. Those that came from the blocks take precedence.
    fn read_spenders(&self, byte: u8, partition: &mut Partition) -> Result<(), StoreError> {
        self.tree.visit(&self.tree.family("spenders")?, &[byte], |key, value| {
            if key != MARK {
                let mut key = Reader::new("spent output", key);
                let at =
                    OutputReference { transaction: TransactionId(key.array()?), index: key.u32()? };
                let spender = TransactionId(Reader::new("spender", value).array()?);
                partition.spent.entry(at).or_insert(Some(spender));
            }
            Ok(())
        })
    }
}
