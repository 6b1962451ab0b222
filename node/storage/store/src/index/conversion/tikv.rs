//! Reads the earlier index of the store in TiKV. Only the following kinds of rows are read: the new index computes the
//! lists of owners and assets from the rows of the transactions. `t` is a committed transaction, `s` a spender, and `r`
//! a refused transaction. "born" names the layout and the store, "reach" the last block that the index has, and "base"
//! the snapshot with which it began.
//!
//! ```text
//! "born"  → 3 ‖ label                      t ‖ id → height ‖ index ‖ (0 | 1 ‖ asset) ‖ outputs
//! "reach" → height (u64) ‖ …               s ‖ transaction ‖ output → spender ‖ height
//! "base"  → height ‖ filled to ‖ skipped   r ‖ keyed hash of the id (16 bytes) ‖ length ‖ height → index
//! ```

use cairn_ledger::{
    block::Place,
    encoding::{DecodeError, Reader},
    ids::{BlockId, Height, TransactionId},
};
use fjall::Keyspace;

use super::{EarlierTree, complete};
use crate::{
    StoreError,
    index::{
        DraftIndex, EncodedRows, IndexDirectory, Limits, Progress,
        row::{Output, take_reference},
    },
    progress_log::ProgressLog,
    varint::{take, take_u32},
};

const LAYOUT: u8 = 3;
const HASH_BYTES: usize = 16;
/// The length of the row "base": two heights and a flag. So many zeros stand for a missing "base" or "reach", and
/// decode as height 0.
const BASE_BYTES: usize = 8 + 8 + 1;

/// The hash under which a converted index has each refused transaction that it took from the earlier index, which did
/// not store the id itself.
pub(in crate::index) fn hashed_id(key: &[u8; 32], id: &TransactionId) -> TransactionId {
    let mut hash = [0; 32];
    blake3::Hasher::new_keyed(key)
        .update(b"r")
        .update(&id.0)
        .finalize_xof()
        .fill(&mut hash[..HASH_BYTES]);
    TransactionId(hash)
}

/// Reads the row "base". Returns the height of the snapshot, or 0 if the index has the rows of all blocks before it.
/// The blocks up to `filled_to` were fetched after the snapshot, unless `has_skipped` says that some were pruned first.
/// The block of the snapshot itself came with it, so the history is complete one block earlier.
fn decode_snapshot(base: &[u8]) -> Result<Height, DecodeError> {
    let mut reader = Reader::new("snapshot of the index", base);
    let snapshot = reader.u64()?;
    let filled_to = reader.u64()?;
    let has_skipped = reader.flag()?;
    Ok(Height(if has_skipped || filled_to + 1 < snapshot { snapshot } else { 0 }))
}

/// The earlier index, opened for reading.
pub(crate) struct TikvTree<'a> {
    directory: &'a IndexDirectory,
    rows: Keyspace,
    tree: EarlierTree<'a>,
    /// It has the rows of the blocks up to this one. It may have later rows too, after a block that was missing when it
    /// was rebuilt. The conversion skips those.
    pub(crate) height: Height,
    /// The height of the snapshot with which it began, if it lacks rows of the blocks before that; otherwise 0.
    pub(crate) snapshot: Height,
}

impl<'a> TikvTree<'a> {
    pub(crate) fn open(directory: &'a IndexDirectory) -> Result<Self, StoreError> {
        let tree = EarlierTree::open(directory)?;
        let rows = tree.family("rows")?;
        if tree.get(&rows, b"born")? != Some([&[LAYOUT][..], &directory.label].concat()) {
            return Err(tree.malformed(&"it belongs to another volume, or has lost rows"));
        }
        let reach = tree.get(&rows, b"reach")?.unwrap_or_else(|| vec![0; BASE_BYTES]);
        let base = tree.get(&rows, b"base")?.unwrap_or_else(|| vec![0; BASE_BYTES]);
        let snapshot = decode_snapshot(&base).map_err(|error| tree.malformed(&error))?;
        let height = Reader::new("reach of the index", &reach).u64();
        let height = Height(height.map_err(|error| tree.malformed(&error))?);
        Ok(Self { directory, rows, tree, height, snapshot })
    }

    /// Replaces the earlier index by a new one. `block` is the id of the block at [`Self::height`].
    pub(crate) fn convert(
        self,
        block: BlockId,
        limits: Limits,
        pruned_to: Height,
    ) -> Result<(), StoreError> {
        let directory = self.directory;
        let height = self.height;
        let snapshot = self.snapshot;
        let draft = DraftIndex::create(directory, limits)?;
        let prefixes = [b't', b's', b'r']
            .into_iter()
            .flat_map(|letter| (0..=u8::MAX).map(move |byte| [letter, byte]));
        let mut progress = ProgressLog::start("converting the earlier index", 3 * 256);
        for (step, prefix) in (0..).zip(prefixes) {
            progress.report(step);
            let mut rows = EncodedRows::default();
            self.tree.visit(&self.rows, &prefix, |key, value| match key {
                // This key begins like those of refusals.
                b"reach" => Ok(()),
                _ => self.add_row(&mut rows, Reader::new("key", key), Reader::new("row", value)),
            })?;
            draft.add(rows)?;
        }
        // The tree does not have its rows by block, so all blocks count as unread. The lists lack only those up to
        // `snapshot`.
        let unread = Progress::unread_before(height.next());
        draft.set_progress(Progress {
            height,
            block,
            header: None,
            state: None,
            snapshot,
            unread,
            pruned_to,
        });
        // The tree is closed before its directory is replaced.
        drop(self);
        complete(draft, directory)
    }

    fn add_row(
        &self,
        rows: &mut EncodedRows,
        mut key: Reader<'_>,
        mut value: Reader<'_>,
    ) -> Result<(), DecodeError> {
        match key.u8()? {
            b't' => {
                let id = TransactionId(key.array()?);
                let place =
                    Place { height: Height(take(&mut value)?), index: take_u32(&mut value)? };
                let asset = if value.flag()? { TransactionId(value.array()?) } else { id };
                let outputs = Output::read_all(&mut value, asset)?;
                let outputs: Vec<_> = outputs.iter().map(|output| output.row(asset)).collect();
                if place.height <= self.height {
                    let outputs: Vec<_> = outputs.iter().map(Option::as_ref).collect();
                    rows.add_transaction(place, &id, &asset, &[], &outputs);
                }
            }
            b's' => {
                let at = take_reference(&mut key)?;
                let spender = TransactionId(value.array()?);
                let height = Height(take(&mut value)?);
                if height <= self.height {
                    rows.add_spender(height, &at, &spender);
                }
            }
            // The letter is `r`, the only other one that `convert` visits.
            _ => {
                let mut hash = [0; 32];
                hash[..HASH_BYTES].copy_from_slice(key.raw(HASH_BYTES)?);
                // The length of the height is skipped, because the height is the rest of the key.
                key.u8()?;
                let height =
                    Height(key.rest().iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte)));
                let place = Place { height, index: take_u32(&mut value)? };
                if height <= self.height {
                    rows.add_refusal(place, &TransactionId(hash));
                }
            }
        }
        value.finish()
    }
}
