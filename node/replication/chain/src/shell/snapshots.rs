//! Answers a validator that joins from a snapshot. Its side is `node/program/server/src/epoch/join.rs`.

use std::sync::Arc;

use bytes::Bytes;
use cairn_ledger::{
    encoding::{DecodeError, Reader, Writer},
    ids::{BlockId, Height},
};
use cairn_store::{IdRange, Store, StoreError};
use sha2::{Digest, Sha256};
use tokio::sync::Semaphore;

use cairn_history::History;

use super::request_error::RequestError;

/// The number of answers that are computed at the same time, so that votes get a core, too.
const ANSWERS_AT_ONCE: usize = 2;

/// A request of a validator that joins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotRequest {
    /// The [`Offer`] of the peer.
    Offer,
    /// The first block after this height that changed the federation.
    ChangeAfter(Height),
    /// The first block after this height that changed more than elections, or else the last change: the
    /// open elections before it with their length, then the block. From protocol 3 on.
    StepAfter(Height),
    /// A chunk of the snapshot after a block; no bytes if it would be too large.
    Chunk(Height, IdRange),
    /// The SHA-256 of that.
    ChunkHash(Height, IdRange),
    /// The [`StoredRange`] of the peer, up to this height.
    Stored(Height),
    /// The root of the tree over the blocks up to this height.
    BlocksRoot(Height),
    /// A [page](cairn_store::BlockTree::page) of that tree: after the first height, towards the second.
    BlockIds(Height, Height),
}

impl SnapshotRequest {
    /// Appends its bytes.
    pub fn write(self, writer: &mut Writer) -> &mut Writer {
        match self {
            Self::Offer => writer.u8(0),
            Self::Stored(height) => writer.u8(5).u64(height.0),
            Self::BlocksRoot(height) => writer.u8(6).u64(height.0),
            Self::BlockIds(known, size) => writer.u8(7).u64(known.0).u64(size.0),
            Self::ChangeAfter(height) => writer.u8(1).u64(height.0),
            Self::StepAfter(height) => writer.u8(4).u64(height.0),
            Self::Chunk(height, range) => range.write(writer.u8(2).u64(height.0)),
            Self::ChunkHash(height, range) => range.write(writer.u8(3).u64(height.0)),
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
            7 => Self::BlockIds(Height(reader.u64()?), Height(reader.u64()?)),
            _ => return Err(reader.malformed()),
        })
    }
}

/// What a peer that gives snapshots says about its ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Offer {
    /// Its last block.
    pub height: Height,
    /// The last block that changed the federation.
    pub changed: Height,
    /// The approximate number of outputs, spent or not.
    pub outputs: u64,
}

impl Offer {
    fn encode(self) -> Vec<u8> {
        let mut writer = Writer::default();
        writer.u64(self.height.0).u64(self.changed.0).u64(self.outputs);
        writer.finish()
    }

    /// Reads the answer of a peer.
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
    /// Whether it may drop some of them.
    pub prunes: bool,
    /// The height before the first one.
    pub after: Height,
    /// The height of the last one; at most `after` if there is none.
    pub last: Height,
    /// The id of the last one.
    pub block: BlockId,
}

impl StoredRange {
    fn of(store: &dyn Store, history: &History, at_most: Height) -> Result<Self, StoreError> {
        let before = |height: Height| Height(height.0.saturating_sub(1));
        let after = store.snapshot_height().map_or_else(|| store.pruned_to(), before);
        let ends = store.damaged().into_iter().map(before);
        let last = ends.fold(at_most.min(store.tip().height), Height::min);
        let header = if last > after { store.header(last)? } else { None };
        Ok(Self {
            prunes: history.prunes(),
            after,
            last,
            block: header.map(|it| it.id()).unwrap_or_default(),
        })
    }

    fn encode(self) -> Vec<u8> {
        let mut writer = Writer::default();
        writer.u8(self.prunes.into()).u64(self.after.0).u64(self.last.0).raw(&self.block.0);
        writer.finish()
    }

    /// Reads the answer of a peer.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("range of stored blocks", bytes);
        let prunes = reader.u8()? != 0;
        let after = Height(reader.u64()?);
        Ok(Self { prunes, after, last: Height(reader.u64()?), block: BlockId(reader.array()?) })
    }
}

/// Serves snapshots of a store.
pub(super) struct SnapshotServer {
    store: Arc<dyn Store>,
    history: Arc<History>,
    permits: Arc<Semaphore>,
}

impl SnapshotServer {
    pub(super) fn new(store: Arc<dyn Store>, history: Arc<History>) -> Self {
        Self { store, history, permits: Arc::new(Semaphore::new(ANSWERS_AT_ONCE)) }
    }

    pub(super) async fn answer(&self, request: SnapshotRequest) -> Result<Bytes, RequestError> {
        // The catch-up of a peer waits for an offer, which takes no time.
        let permit = match request {
            SnapshotRequest::Offer | SnapshotRequest::Stored(_) => None,
            _ => Arc::clone(&self.permits).acquire_owned().await.ok(),
        };
        let store = Arc::clone(&self.store);
        let history = Arc::clone(&self.history);
        let answer = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            answer(&*store, &history, request)
        });
        let answer = answer.await.map_err(|_| RequestError::SnapshotTaskFailed)?;
        Ok(answer?.into())
    }
}

/// Answers a request. It reads from the disk.
pub fn answer(
    store: &dyn Store,
    history: &History,
    request: SnapshotRequest,
) -> Result<Vec<u8>, StoreError> {
    let snapshots = || {
        store
            .snapshots()
            .ok_or_else(|| StoreError::Foreign("its store has no snapshots".to_owned()))
    };
    let chunk = |height, range| snapshots()?.chunk(height, range).map(Option::unwrap_or_default);
    let tree = || store.block_tree().follow(store).map(|_| store.block_tree());
    let changed = history.tip().changed();
    let founders = history.epoch().set.founders();
    let block = |height| -> Result<_, StoreError> {
        Ok(history
            .or_copy(height, store.block(height))?
            .map(|block| block.encode(founders))
            .unwrap_or_default())
    };
    match request {
        SnapshotRequest::Offer => {
            let height = store.tip().height;
            let outputs = snapshots()?.output_count();
            Ok(Offer { height, changed, outputs }.encode())
        }
        SnapshotRequest::Stored(at_most) => Ok(StoredRange::of(store, history, at_most)?.encode()),
        SnapshotRequest::ChangeAfter(after) => {
            let pruned_to = store.pruned_to();
            match history.copy_after(after).filter(|it| *it <= pruned_to) {
                Some(copied) => block(copied),
                None => block(first_change(store, after.max(pruned_to), changed)?),
            }
        }
        SnapshotRequest::StepAfter(after) => {
            let Some((height, elections)) = history.step_after(after) else {
                return Ok(Vec::new());
            };
            let mut writer = Writer::default();
            writer.bytes(&elections).raw(&block(height)?);
            Ok(writer.finish())
        }
        SnapshotRequest::BlocksRoot(height) => Ok(tree()?.frontier(height)?.root().0.into()),
        SnapshotRequest::BlockIds(known, size) => tree()?.page(known.0, size.0),
        SnapshotRequest::Chunk(height, range) => chunk(height, range),
        SnapshotRequest::ChunkHash(height, range) => {
            Ok(Sha256::digest(chunk(height, range)?).to_vec())
        }
    }
}

/// The first block after a height that changed the federation, by bisection. `last` is the last one.
fn first_change(store: &dyn Store, after: Height, last: Height) -> Result<Height, StoreError> {
    // No change lies after `after` and up to `unchanged`.
    let mut unchanged = after;
    let mut first = last;
    while unchanged.0.saturating_add(1) < first.0 {
        let middle = Height(unchanged.0.midpoint(first.0));
        // Each header names the change before it.
        let changed = store.header(middle)?.and_then(|header| header.last_change());
        match changed.filter(|changed| *changed > after) {
            Some(changed) => first = changed,
            None => unchanged = middle,
        }
    }
    Ok(first)
}
