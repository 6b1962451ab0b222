//! Reads the earlier index of the embedded store. Each of its families has the rows up to its own height.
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

use super::{Tree, complete, saved_state::SavedState};
use crate::{
    Rows, StoreError,
    chunk::Status,
    index::{Draft, EncodedRows, IndexDirectory, Limits, Progress, unreadable},
    progress_log::ProgressLog,
};

const MARK: &[u8] = b"mark";
const WHOLE: u8 = 4;
const PRUNED: u8 = 64 + WHOLE;
const PARTIAL: u8 = 128 + WHOLE;

pub(crate) struct EmbeddedTree<'a> {
    directory: &'a IndexDirectory,
    tree: Tree<'a>,
    /// The last block whose rows all families have.
    pub(crate) height: Height,
    pub(crate) pruned_to: Height,
    /// The height of the snapshot with which it began, if it lacks the blocks before that.
    pub(crate) partial_to: Height,
}

/// The rows of the blocks between the heights of the tree and of the saved state, by the first byte of their ids.
#[derive(Default)]
struct Partition {
    committed: BTreeMap<TransactionId, Status>,
    /// `None` for what a block after the saved state has spent.
    spent: BTreeMap<OutputReference, Option<TransactionId>>,
}

impl<'a> EmbeddedTree<'a> {
    pub(crate) fn open(directory: &'a IndexDirectory) -> Result<Self, StoreError> {
        let tree = Tree::open(directory)?;
        let (pruned_to, partial_to) = Default::default();
        let mut this = Self { directory, tree, height: Height(u64::MAX), pruned_to, partial_to };
        for name in ["bodies", "transactions", "assets", "owners", "spenders"] {
            match this.tree.get(&this.tree.family(name)?, MARK)? {
                Some(mark) => this.add_mark(&mark).map_err(|it| this.tree.malformed(&it))?,
                None => this.height = Height(0),
            }
        }
        Ok(this)
    }

    fn add_mark(&mut self, mark: &[u8]) -> Result<(), DecodeError> {
        let mut reader = Reader::new("mark of the index", mark);
        let layout = reader.u8()?;
        let chain = reader.array()?;
        let height = Height(reader.u64()?);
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

    /// Replaces it by an index with the saved state. `blocks` are all those after the tree's height or the state's,
    /// whichever is lower.
    pub(crate) fn convert(
        self,
        saved: &SavedState,
        blocks: impl Iterator<Item = Result<Rows, StoreError>>,
        (limits, pruned_to): (Limits, Height),
    ) -> Result<(), StoreError> {
        let directory = self.directory;
        let height = saved.height;
        let mut partitions: Vec<_> = (0..=u8::MAX).map(|_| Partition::default()).collect();
        let mut draft = Draft::create(directory, limits)?;
        for rows in blocks {
            let rows = rows?;
            let is_saved = rows.height <= height;
            for it in rows.committed.iter().filter(|_| is_saved) {
                let status = Status { place: rows.place(it.index), created: it.id == it.asset };
                partitions[usize::from(it.id.0[0])].committed.insert(it.id, status);
            }
            for (at, by) in rows.spenders() {
                partitions[usize::from(at.transaction.0[0])]
                    .spent
                    .insert(*at, is_saved.then_some(*by));
            }
        }
        let mut progress = ProgressLog::start("converting the earlier index", 256);
        for (byte, mut partition) in (0..=u8::MAX).zip(partitions) {
            progress.reached(u64::from(byte));
            draft.add(self.read(byte, height, &mut partition)?)?;
            let spent = partition.spent.into_iter().filter_map(|(at, by)| Some((at, by?)));
            let rows = (Vec::from_iter(partition.committed), spent.collect());
            let outputs = saved
                .outputs(byte)
                .map_err(unreadable(&directory.path.with_file_name("snapshot"), 0))?;
            draft.add_state(height, &rows, &outputs).map_err(|error| match error {
                StoreError::Foreign(why) => self.tree.malformed(&why),
                other => other,
            })?;
        }
        if draft.outputs.root() != saved.state.without_past().root() {
            return Err(self
                .tree
                .malformed(&"its outputs do not have the hash that is saved with them"));
        }
        let block = saved.block;
        let state = Some(saved.state.clone());
        let unread = Height(1)..height.next();
        let header = saved.header.clone();
        let snapshot = height;
        let unread = Vec::from_iter(Some(unread));
        draft.set_progress(Progress { height, block, header, state, snapshot, unread, pruned_to });
        drop(self);
        complete(draft, directory)
    }

    /// Adds its rows up to a height to a partition, and returns its refusals.
    fn read(
        &self,
        byte: u8,
        height: Height,
        into: &mut Partition,
    ) -> Result<EncodedRows, StoreError> {
        let mut refusals = EncodedRows::default();
        self.tree.visit((&self.tree.family("transactions")?, &[byte]), |key, value| {
            let (Ok(id), mut reader) =
                (key.try_into().map(TransactionId), Reader::new("status", value))
            else {
                return Ok(());
            };
            if value.first() == Some(&0) {
                reader.u8()?;
                let place = Place { height: Height(reader.u64()?), index: reader.u32()? };
                if place.height <= height {
                    refusals.add_refusal(place, &id);
                }
            } else {
                let status = Status::read(&mut reader)?;
                into.committed.extend((status.place.height <= height).then_some((id, status)));
            }
            Ok(())
        })?;
        self.tree.visit((&self.tree.family("spenders")?, &[byte]), |key, value| {
            if key != MARK {
                let mut key = Reader::new("spent output", key);
                let at =
                    OutputReference { transaction: TransactionId(key.array()?), index: key.u32()? };
                let spender = TransactionId(Reader::new("spender", value).array()?);
                into.spent.entry(at).or_insert(Some(spender));
            }
            Ok(())
        })?;
        Ok(refusals)
    }
}
