//! Answers a validator that joins from a snapshot: it copies the state after a block, in *chunks*, instead of executing
//! all blocks. It first follows the blocks that changed the federation, to learn whose certificates count. The asking
//! side is `node/program/server/src/epoch/join.rs`.

use cairn_history::History;
use cairn_ledger::{
    encoding::{DecodeError, Reader, Writer},
    ids::{BlockId, Height},
};
use cairn_store::{IdRange, Store, StoreError};
use sha2::{Digest, Sha256};

/// A request of a validator that joins. A node that prunes also asks for `Stored`, and one that lacks the
/// [tree over the blocks](cairn_store::BlockTree) for `BlocksRoot` and `BlockIds`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotRequest {
    /// The [`SnapshotOffer`] of the peer.
    Offer,
    /// The first block after this height that changed the federation, or else the last change.
    ChangeAfter(Height),
    /// The first *step* after this height. The steps are the blocks that changed more of the federation than its open
    /// elections and observers, every recovery, and the last change of any kind. From protocol 3 on.
    ///
    /// The answer has the elections that were open before the block, behind their length, and then the block. The
    /// elections are empty unless another change lies between this step and the one before. The answer has no bytes if
    /// no change follows the height.
    StepAfter(Height),
    /// A chunk of the snapshot after a block; no bytes if it would be too large.
    Chunk(Height, IdRange),
    /// The SHA-256 of the answer to [`SnapshotRequest::Chunk`].
    ChunkHash(Height, IdRange),
    /// The [`StoredRange`] of the peer, up to this height.
    Stored(Height),
    /// The root of the tree over the blocks up to this height.
    BlocksRoot(Height),
    /// A [page](cairn_store::BlockTree::page) of the tree over the blocks.
    BlockIds {
        /// The asking peer has the ids up to this height.
        after: Height,
        /// The page leads to the root of the tree over the blocks up to this height.
        up_to: Height,
    },
}

impl SnapshotRequest {
    /// Appends the encoded request.
    pub fn write(self, writer: &mut Writer) -> &mut Writer {
        match self {
            Self::Offer => writer.u8(0),
            Self::ChangeAfter(height) => writer.u8(1).u64(height.0),
            Self::Chunk(height, range) => range.write(writer.u8(2).u64(height.0)),
            Self::ChunkHash(height, range) => range.write(writer.u8(3).u64(height.0)),
            Self::StepAfter(height) => writer.u8(4).u64(height.0),
            Self::Stored(height) => writer.u8(5).u64(height.0),
            Self::BlocksRoot(height) => writer.u8(6).u64(height.0),
            Self::BlockIds { after, up_to } => writer.u8(7).u64(after.0).u64(up_to.0),
        }
    }

    /// Reads the request of a peer.
    pub fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(match reader.u8()? {
            0 => Self::Offer,
            1 => Self::ChangeAfter(Height(reader.u64()?)),
            2 => Self::Chunk(Height(reader.u64()?), IdRange::read(reader)?),
            3 => Self::ChunkHash(Height(reader.u64()?), IdRange::read(reader)?),
            4 => Self::StepAfter(Height(reader.u64()?)),
            5 => Self::Stored(Height(reader.u64()?)),
            6 => Self::BlocksRoot(Height(reader.u64()?)),
            7 => Self::BlockIds { after: Height(reader.u64()?), up_to: Height(reader.u64()?) },
            _ => return Err(reader.malformed()),
        })
    }
}

/// What a peer that gives snapshots says about its ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotOffer {
    /// The height of the peer's last block.
    pub height: Height,
    /// The last block that changed the federation.
    pub changed: Height,
    /// The approximate number of outputs, spent or not.
    pub outputs: u64,
}

impl SnapshotOffer {
    fn encode(self) -> Vec<u8> {
        let mut writer = Writer::default();
        writer.u64(self.height.0).u64(self.changed.0).u64(self.outputs);
        writer.finish()
    }

    /// Reads the answer of a peer. Surplus bytes are ignored.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("offer of a snapshot", bytes);
        let height = Height(reader.u64()?);
        let changed = Height(reader.u64()?);
        Ok(Self { height, changed, outputs: reader.u64()? })
    }
}

/// The blocks that a peer says it has without a gap.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredRange {
    /// Whether the peer may drop some of these blocks.
    pub prunes: bool,
    /// The height before the first block.
    pub after: Height,
    /// The height of the last block; at most `after` if there is none.
    pub last: Height,
    /// The id of the last block; all zeros if there is none.
    pub block: BlockId,
}

impl StoredRange {
    fn read_from_store(
        store: &dyn Store,
        history: &History,
        at_most: Height,
    ) -> Result<Self, StoreError> {
        let before = |height: Height| Height(height.0.saturating_sub(1));
        // A store that has begun with a snapshot has the block of that snapshot, but may still lack earlier ones.
        // `snapshot_height` is `None` once it has them, or has pruned up to the snapshot.
        let after = match store.snapshot_height() {
            Some(snapshot) => before(snapshot),
            None => store.pruned_to(),
        };
        let mut last = at_most.min(store.tip().height);
        for damaged in store.damaged() {
            last = last.min(before(damaged));
        }
        let header = if last > after { store.header(last)? } else { None };
        let block = header.map(|header| header.id()).unwrap_or_default();
        Ok(Self { prunes: history.prunes(), after, last, block })
    }

    fn encode(self) -> Vec<u8> {
        let mut writer = Writer::default();
        writer.u8(self.prunes.into()).u64(self.after.0).u64(self.last.0).raw(&self.block.0);
        writer.finish()
    }

    /// Reads the answer of a peer. Surplus bytes are ignored.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("range of stored blocks", bytes);
        let prunes = reader.u8()? != 0;
        let after = Height(reader.u64()?);
        Ok(Self { prunes, after, last: Height(reader.u64()?), block: BlockId(reader.array()?) })
    }
}

/// Answers a request. It reads from the disk, so it may block.
pub fn answer_snapshot(
    store: &dyn Store,
    history: &History,
    request: SnapshotRequest,
) -> Result<Vec<u8>, StoreError> {
    let no_snapshots = || StoreError::Foreign("its store has no snapshots".to_owned());
    let read_chunk = |height, range| -> Result<Vec<u8>, StoreError> {
        let snapshots = store.snapshots().ok_or_else(no_snapshots)?;
        Ok(snapshots.chunk(height, range)?.unwrap_or_default())
    };
    let changed = history.tip().changed();
    match request {
        SnapshotRequest::Offer => {
            let height = store.tip().height;
            let outputs = store.snapshots().ok_or_else(no_snapshots)?.output_count();
            Ok(SnapshotOffer { height, changed, outputs }.encode())
        }
        SnapshotRequest::Stored(at_most) => {
            Ok(StoredRange::read_from_store(store, history, at_most)?.encode())
        }
        SnapshotRequest::ChangeAfter(after) => {
            // The history has a copy of each change whose block is pruned, but may lack later changes. So a copy is
            // used only if its block is pruned. Otherwise the search begins behind the pruned blocks.
            let pruned_to = store.pruned_to();
            let height = match history.copy_after(after) {
                Some(copied) if copied <= pruned_to => copied,
                _ => find_first_change(store, after.max(pruned_to), changed)?,
            };
            read_encoded_block(store, history, height)
        }
        SnapshotRequest::StepAfter(after) => {
            let Some((height, elections)) = history.step_after(after) else {
                return Ok(Vec::new());
            };
            let mut writer = Writer::default();
            writer.bytes(&elections).raw(&read_encoded_block(store, history, height)?);
            Ok(writer.finish())
        }
        // The tree may lag behind the store. Each of these two requests first adds a page of blocks to it, and fails if
        // the tree is still too short.
        SnapshotRequest::BlocksRoot(height) => {
            store.block_tree().follow(store)?;
            Ok(store.block_tree().frontier(height)?.root().0.into())
        }
        SnapshotRequest::BlockIds { after, up_to } => {
            store.block_tree().follow(store)?;
            store.block_tree().page(after.0, up_to.0)
        }
        SnapshotRequest::Chunk(height, range) => read_chunk(height, range),
        SnapshotRequest::ChunkHash(height, range) => {
            Ok(Sha256::digest(read_chunk(height, range)?).to_vec())
        }
    }
}

/// No bytes if neither the store nor the history has the block.
fn read_encoded_block(
    store: &dyn Store,
    history: &History,
    height: Height,
) -> Result<Vec<u8>, StoreError> {
    match history.or_copy(height, store.block(height))? {
        Some(block) => Ok(block.encode(history.epoch().set.founders())),
        None => Ok(Vec::new()),
    }
}

/// The first block after a height that changed the federation, by bisection. `last` is the last change of the whole
/// chain, and is the result too if no change follows `after`.
fn find_first_change(store: &dyn Store, after: Height, last: Height) -> Result<Height, StoreError> {
    // No change lies after `after` and up to `unchanged`. `first` is the earliest change that was found so far.
    let mut unchanged = after;
    let mut first = last;
    while unchanged.0.saturating_add(1) < first.0 {
        let middle = Height(unchanged.0.midpoint(first.0));
        // Each header names the last change up to and including its own block.
        let changed = store.header(middle)?.and_then(|header| header.last_change());
        // A header of protocol 1 names no change, so its block counts as unchanged. So does a block that the store
        // lacks. The result may then be too late a change, which is safe: the asker verifies it (`History::skip_to`).
        match changed {
            Some(changed) if changed > after => first = changed,
            _ => unchanged = middle,
        }
    }
    Ok(first)
}
