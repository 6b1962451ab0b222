//! The traits of a store: [`StoreReader`] for queries, [`StoreWriter`] for the chain, [`Maintenance`] for scrub,
//! repair, erasing and pruning, and [`Snapshots`] for validators that join. [`Store`] combines them.

use std::{sync::Arc, time::Duration};

use cairn_ledger::{
    block::{Block, Header, Place, Tip},
    execution::row_of,
    ids::{Hash, Height, OutputReference, PublicKey, TransactionId},
    rules::{OutputRow, Reads, View},
    state::{Changes, StateHash},
    transaction,
};
use tokio::sync::watch;

use crate::{
    AssetRange, BlockTree, DamageCounts, IdRange, Located, OwnedOutput, OwnerRange, Rows,
    SnapshotPart, Spent, StoreError, UnspentList, UnspentPart, UnspentRange,
    paged::{Pager, PagerUsage, ResumePoint, Ticket},
};

/// A store for blocks and state. All calls may block for disk I/O. The contract tests of `cairn_store` check
/// every implementation.
pub trait Store: StoreReader + StoreWriter + Maintenance {
    /// `None` if the store can neither serve nor install snapshots.
    fn snapshots(&self) -> Option<&dyn Snapshots> {
        None
    }

    /// Computes the hash of the state in protocol 4, which also covers the *past*: the rows that never change, and the
    /// tree over all blocks. It reads all rows. To store the result too, call [`crate::add_past`] instead.
    fn state_with_past(&self) -> Result<StateHash, StoreError> {
        crate::past::compute_state_with_past(self)
    }

    /// What the node's status says about its store.
    fn status(&self) -> StoreStatus {
        StoreStatus::default()
    }

    /// Ends waits and long work early, because the process is about to exit: calls to a remote backend, a commit that
    /// waits for the index, scrubs, erasing and pruning.
    fn interrupt(&self) {}

    /// Ends background work and writes pending data.
    fn stop(&self);
}

/// The result of [`Store::status`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoreStatus {
    /// The name of the store in `cairn.toml`.
    pub name: Option<&'static str>,
    /// How far the change to another store is, in one sentence.
    pub change: Option<String>,
    /// `None` unless the store is in TiKV.
    pub tikv: Option<TikvStatus>,
}

/// How far TiKV is behind the validator, and what it has of its files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TikvStatus {
    /// Why TiKV does not answer, if it does not. Commits may go on meanwhile.
    pub unreachable_because: Option<String>,
    /// The number of committed blocks that only the volume has.
    pub tail_blocks: u64,
    /// Their size there.
    pub tail_bytes: u64,
    /// The time for which this process has had the oldest of them.
    pub tail_age: Duration,
    /// While the tip is lower, [`StoreReader::written_block`] may still find the block after the tip.
    pub lost_to: Height,
    /// The highest block that the store had before TiKV lost blocks. It survives restarts, and is 0 once the chain has
    /// reached its time, or has [abandoned](Maintenance::abandon_lost_blocks) it.
    pub highest_stored: Height,
    /// The files of the indexes.
    pub files: PagerUsage,
}

/// The last block and the state after it, read in one step so that no commit comes between them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TipAndState {
    /// The last block.
    pub tip: Tip,
    /// The hash of the state after that block. Its root is [`Tip::state_root`].
    pub state: StateHash,
}

/// The input of one commit.
#[derive(Clone, Debug)]
pub struct BlockWithChanges {
    /// A decided block, with its certificate.
    pub block: Arc<Block>,
    /// The result of executing the block on the state after its parent.
    pub changes: Changes,
}

/// Reads blocks and state. Any thread may read at any time, and sees only complete blocks.
pub trait StoreReader: Send + Sync + 'static {
    /// The last block; at height 0, the genesis.
    fn tip(&self) -> Tip;

    /// The last block, and the hash of the state after it.
    fn tip_and_state(&self) -> TipAndState;

    /// The height of the last block. Receivers are notified after each commit, when reads return
    /// the block.
    fn tips(&self) -> watch::Receiver<Height>;

    /// The tree over the ids of all blocks. A commit does not add to it: [`BlockTree::follow`] does.
    fn block_tree(&self) -> Arc<BlockTree>;

    /// What keeps the files of indexes in TiKV; `None` if they stay on the volume.
    fn pager(&self) -> Option<Arc<Pager>> {
        None
    }

    /// The state of the transactions and outputs that `reads` names, as of the last block.
    fn view(&self, reads: &Reads) -> Result<View, StoreError>;

    /// Like [`StoreReader::view`]; `None` if that would wait for the disk, or fail.
    fn view_if_cached(&self, reads: &Reads) -> Option<View> {
        self.view(reads).ok()
    }

    /// The block at a height; `None` at height 0 and above the tip.
    fn block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError>;

    /// The last block that the store has written. It is above the tip while a damaged block keeps the later ones out
    /// of the state, and for a moment during each commit.
    fn last_written(&self) -> Height {
        self.tip().height
    }

    /// A block up to [`Self::last_written`] or [`TikvStatus::lost_to`]. One above the tip is decided, but it is no part of
    /// the state: it serves only peers, and the chain, which verifies and commits it again.
    fn written_block(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        self.block(height)
    }

    /// The block at a height, for indexes that follow the store and may be far behind. A store may then skip checks of
    /// data that a checksum covers, and keep the block out of its cache of newer blocks.
    fn block_to_index(&self, height: Height) -> Result<Option<Arc<Block>>, StoreError> {
        self.block(height)
    }

    /// A block up to the tip, for a service that follows the store with [`Self::tips`].
    ///
    /// # Errors
    /// [`StoreError::Pruned`] is final. Any other block that the store lacks is a transient error, and the service
    /// asks for it again later: see [`StoreError::is_transient`].
    fn block_to_follow(&self, height: Height) -> Result<Arc<Block>, StoreError> {
        self.block_to_index(height)?.ok_or(StoreError::Damaged { height })
    }

    /// The header of a block. This is cheaper than reading the block.
    fn header(&self, height: Height) -> Result<Option<Header>, StoreError> {
        Ok(self.block(height)?.map(|block| block.header.clone()))
    }

    /// The time of a block in Unix milliseconds. A store that reads [dropped blocks](Self::dropped_to) from a backup
    /// knows it without such a read.
    fn time_of(&self, height: Height) -> Result<Option<u64>, StoreError> {
        Ok(self.header(height)?.map(|header| header.time_ms))
    }

    /// Announces reads of these transactions. A store that reads from a backup fetches them in the cheapest order. One in
    /// TiKV fetches them together, and keeps them for the caller's [`crate::paged::ReadScope`].
    fn prefetch(&self, _places: &[Place]) {}

    /// One transaction of a block, as it was ordered. This is cheaper than reading the block.
    fn transaction(&self, place: Place) -> Result<Option<Arc<[u8]>>, StoreError> {
        let block = self.block(place.height)?;
        Ok(block.and_then(|block| block.body.get(place.index as usize).cloned()))
    }

    /// The outcome of a transaction. Committed has precedence over refused.
    fn locate(&self, id: &TransactionId) -> Result<Option<Located>, StoreError>;

    /// The rows of a block up to the tip. An index has them without reading the block, also of a pruned one.
    ///
    /// # Errors
    /// Those of [`Self::block_to_follow`].
    fn rows(&self, height: Height) -> Result<Rows, StoreError> {
        Rows::read_from(self, height)
    }

    /// Committed outputs, spent or not; `None` for one that is unknown.
    fn output_rows(
        &self,
        outputs: &[OutputReference],
    ) -> Result<Vec<Option<OutputRow>>, StoreError> {
        outputs.iter().map(|at| read_output_from_block(self, at)).collect()
    }

    /// Up to `most` committed transactions of an asset in the order of the chain, its CREATE first.
    fn transactions_of(
        &self,
        asset: &TransactionId,
        most: usize,
    ) -> Result<Vec<Place>, StoreError> {
        let all = AssetRange { to: Height(u64::MAX), newest_first: false, after: None, most };
        self.transactions_along(asset, &all)
    }

    /// The selected committed transactions of an asset, including its CREATE.
    fn transactions_along(
        &self,
        asset: &TransactionId,
        range: &AssetRange,
    ) -> Result<Vec<Place>, StoreError>;

    /// The last committed transaction of an asset.
    fn last_transaction_of(&self, asset: &TransactionId) -> Result<Option<Place>, StoreError>;

    /// Up to `most` outputs that have `owner` among their public keys, in the order of the chain.
    fn outputs_of(
        &self,
        owner: &PublicKey,
        spent: Spent,
        most: usize,
    ) -> Result<Vec<OutputReference>, StoreError>;

    /// The selected outputs that have `owner` among their public keys. Those of one block are in any order.
    fn outputs_between(
        &self,
        owner: &PublicKey,
        range: &OwnerRange,
    ) -> Result<Vec<OwnedOutput>, StoreError>;

    /// A part of the unspent outputs of an owner, an asset or both, also of pruned blocks. At the last heights, its
    /// cost is proportional to the result. At an old height it also reads spent outputs, up to a limit for each part.
    fn unspent_outputs(&self, range: &UnspentRange) -> Result<UnspentPart, StoreError>;

    /// The length of a list of unspent outputs after a block. An index reads no output for it, so it also counts those
    /// of another list with the same 48-bit hash. `None` if it would have to read the history: the height is too old,
    /// or the index's lists are being built or are far behind.
    fn unspent_count(&self, list: UnspentList, as_of: Height) -> Result<Option<usize>, StoreError> {
        let all = UnspentRange::first(list, as_of, usize::MAX);
        Ok(Some(all.read_all(|range| self.unspent_outputs(range))?.len()))
    }

    /// The last pruned block; 0 if there is none. Blocks, headers and transactions up to it fail with
    /// [`StoreError::Pruned`], and so do lists that may lack rows of [`Maintenance::first_unindexed`] blocks. The
    /// state, outcomes and the unspent outputs of an owner stay whole.
    fn pruned_to(&self) -> Height {
        Height(0)
    }

    /// The last block that the node's own store no longer keeps. It differs from [`Self::pruned_to`] only for a store
    /// that reads such blocks from a backup: that store reports none as pruned, but these reads are slow, and fail
    /// while the backup is away. A start must not wait for such a read.
    fn dropped_to(&self) -> Height {
        self.pruned_to()
    }

    /// Why the store is unavailable, if it is.
    fn unavailable_because(&self) -> Option<String> {
        None
    }

    /// What the store still lacks of the history before the snapshot that it began with, in one
    /// sentence; `None` if it has everything.
    fn incomplete_because(&self) -> Option<String> {
        None
    }

    /// The height of the snapshot that the store began with, until the history before it is complete.
    fn snapshot_height(&self) -> Option<Height> {
        None
    }
}

/// Stores blocks. One thread calls `commit`, in the order of heights.
///
/// When `commit` returns, the block, its certificate and the position in the log are durable, by one atomic write. The
/// state follows from the blocks, so a reopened store returns the same data.
pub trait StoreWriter {
    /// Stores the next block durably and atomically. After an error, the store is unchanged, or all
    /// later commits fail; it never contains a part of the block. After [`StoreError::Unreachable`]
    /// the block may be stored; repeating the call ensures that it is.
    ///
    /// # Panics
    /// When the block is not the next one.
    fn commit(&self, block: &Arc<Block>, changes: &Changes) -> Result<(), StoreError>;

    /// Stores the next blocks, of a few MiB together. In TiKV that takes about as long as one commit. After an
    /// error, the store may have the first blocks. After an error that allows a commit to be repeated, this call may be
    /// repeated with the blocks above the tip.
    fn commit_all(&self, blocks: &[BlockWithChanges]) -> Result<(), StoreError> {
        for BlockWithChanges { block, changes } in blocks {
            self.commit(block, changes)?;
        }
        Ok(())
    }

    /// Replaces the hash of the state by one with the same outputs and the past. It does nothing if the hash has a past
    /// already, because another thread may have set that and committed since. [`crate::add_past`] computes and sets it.
    fn set_past(&self, state: StateHash) -> Result<(), StoreError>;
}

/// Finds and repairs damage, and removes data. The defaults are those of a store that cannot be damaged,
/// and keeps everything.
pub trait Maintenance {
    /// Counters of damage and repairs since the start.
    fn damage_counts(&self) -> DamageCounts {
        DamageCounts::default()
    }

    /// The bytes of the index's filters that are not in [its memory](crate::set_index_memory).
    fn unloaded_filter_bytes(&self) -> u64 {
        0
    }

    /// Reads everything at once, and repairs what can be repaired without peers. [`Maintenance::damaged`] reports the
    /// blocks that stay damaged, also after the next opening with [`crate::DamagedBlocks::Fetch`].
    ///
    /// # Errors
    /// When the damaged blocks cannot be recorded, the index of a pruned store stays damaged, or the backend cannot be
    /// reached.
    fn scrub(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// From now on, reads everything that is stored once in each period, and repairs what is damaged. A pass takes
    /// longer if the limit on its rate requires that. Call it only once.
    ///
    /// # Errors
    /// When no thread can be started.
    fn scrub_every(&self, _period: Duration) -> Result<(), StoreError> {
        Ok(())
    }

    /// Reports that data from the store led to a state that differs from that of the federation.
    /// The next opening then compares all rows with the blocks. Does nothing for stores that no
    /// other program can change.
    fn report_divergence(&self) {}

    /// Written blocks that are known to be unreadable, in ascending order. Peers have them.
    fn damaged(&self) -> Vec<Height> {
        Vec::new()
    }

    /// Replaces a block of [`Maintenance::damaged`] by the copy of a peer, or adds a block from before the
    /// snapshot that the store began with. The embedded store ignores other blocks, and refuses one that is beyond the
    /// block after its tip. The store in TiKV writes an intact
    /// block again, and rejects a block above its tip.
    ///
    /// A store knows only the validators of the genesis, so it verifies the signatures of a certificate only in
    /// protocol 1. The caller must have proven a block of a later protocol.
    ///
    /// # Errors
    /// [`StoreError::Foreign`] when the certificate is not valid for the block, or the block does not fit between its
    /// stored neighbours.
    fn repair(&self, _block: &Block) -> Result<(), StoreError> {
        Ok(())
    }

    /// Repairs several blocks, of a few MiB together. In TiKV, consecutive blocks from before the snapshot take one
    /// write.
    ///
    /// # Errors
    /// Those of [`Maintenance::repair`]. Some of the blocks may be stored then.
    fn repair_all(&self, blocks: &[Block]) -> Result<(), StoreError> {
        blocks.iter().try_for_each(|block| self.repair(block))
    }

    /// Looks for blocks up to a height that were stored once, and are beyond [`StoreReader::last_written`]. Earlier
    /// versions forget those behind a damaged block, and leave their records in the files. Call it before any commit.
    ///
    /// # Errors
    /// When the files cannot be read.
    fn find_forgotten(&self, _to: Height) -> Result<(), StoreError> {
        Ok(())
    }

    /// Treats an intact block as damaged, because a transaction in it is marked as erased without proof. That lasts
    /// until the block is repaired or the store is opened again. Its header can still be read.
    fn distrust(&self, _height: Height) {}

    /// Passes the stored blocks at these heights to `edit`, which erases transactions in them, and
    /// stores those that change. Afterwards no file of the store has their earlier form, or a pruned
    /// block. After a crash each block has one of its two forms. One call for many blocks costs much
    /// less than a call for each.
    ///
    /// # Errors
    /// [`StoreError::Damaged`] when a block has to be repaired first, and the others are done;
    /// [`StoreError::Foreign`] when `edit` changes a hash. The call may be repeated after any error.
    fn erase(
        &self,
        _heights: &[Height],
        _edit: &mut dyn FnMut(&mut Block),
    ) -> Result<(), StoreError> {
        Err(StoreError::Foreign("this store cannot erase".to_owned()))
    }

    /// Drops the blocks up to a height, but never the last one. Returns [`StoreReader::pruned_to`].
    /// A node that prunes calls it regularly from its start on, also with an unchanged height. In a
    /// store that began with a snapshot, the absent blocks up to that height count as pruned, and are not fetched.
    ///
    /// # Errors
    /// When the data that outlives the blocks, such as the index, cannot be written now. The call may be repeated.
    fn prune(&self, _to: Height) -> Result<Height, StoreError> {
        Err(StoreError::Foreign("this store cannot prune".to_owned()))
    }

    /// The first pruned block whose rows the index lacks, because it began with a snapshot or is of an earlier version.
    fn first_unindexed(&self) -> Option<Height> {
        None
    }

    /// Adds the rows of a pruned block that the index lacks. The caller has compared the block with the [`BlockTree`].
    ///
    /// # Errors
    /// [`StoreError::Foreign`] when a committed transaction in it cannot be read.
    fn index_pruned(&self, _block: &Block) -> Result<(), StoreError> {
        Ok(())
    }

    /// The least height up to which blocks must be pruned so that the others take at most `bytes`.
    fn prune_height_for(&self, _bytes: u64) -> Height {
        Height(0)
    }

    /// Adds the store's own files to a resume point, and writes it to TiKV, with all blocks up to the tip. The caller's
    /// files must not be ahead of that tip.
    ///
    /// # Errors
    /// [`StoreError::Unreachable`] while TiKV does not answer, or the index is being rebuilt; [`StoreError::Foreign`]
    /// if the store has no [pager](StoreReader::pager), or another process has taken its keys.
    fn write_resume_point(&self, _resume_point: ResumePoint) -> Result<Ticket, StoreError> {
        Err(StoreError::Foreign("this store has no resume points".to_owned()))
    }

    /// Stores the encrypted `tickets` of the resume point that was just written, and deletes the erased and pruned
    /// blocks that only earlier points have needed.
    ///
    /// # Errors
    /// As [`Self::write_resume_point`]. TiKV then has the ticket of either point, and both stay whole.
    fn publish_resume_point(&self, _ticket: &Ticket, _tickets: Vec<u8>) -> Result<(), StoreError> {
        Err(StoreError::Foreign("this store has no resume points".to_owned()))
    }

    /// Removes the published resume point, if there is one, and the erased and pruned blocks that it has needed.
    ///
    /// # Errors
    /// As [`Self::write_resume_point`]. The call may be repeated.
    fn withdraw_resume_points(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// Forgets [`TikvStatus::highest_stored`]. Call it when the chain has registered a consensus key that this volume
    /// has never used. That registration is not among the lost blocks, so the chain has left their branch.
    ///
    /// # Errors
    /// When TiKV does not respond, or a file cannot be written. The call may be repeated.
    fn abandon_lost_blocks(&self) -> Result<(), StoreError> {
        Ok(())
    }

    /// The size of the blocks that are not pruned.
    fn block_bytes(&self) -> u64 {
        0
    }
}

/// Gives the state at a height to a validator that joins, and begins with such a state.
pub trait Snapshots {
    /// The approximate number of outputs, spent or not: a measure of the work to execute all blocks.
    fn output_count(&self) -> u64;

    /// A chunk of the snapshot after the block at a height; `None` if it would be larger than a block.
    ///
    /// # Errors
    /// [`StoreError::Unreachable`] when the height is not reached, or too far back, or
    /// [not ready](crate::snapshot_not_ready).
    fn chunk(&self, height: Height, range: IdRange) -> Result<Option<Vec<u8>>, StoreError>;

    /// Waits until the store has sorted its rows for a chunk, if it does so. That may take an hour, and ends early when
    /// the store is interrupted.
    fn wait_for_chunk(&self, height: Height, range: IdRange);

    /// The snapshot above the tip of which an earlier [`Snapshots::install`] has left a part, also before a crash. Do
    /// not call it during an installation.
    fn unfinished(&self) -> Option<crate::UnfinishedSnapshot>;

    /// Removes what an installation has left. Do not call it during one.
    fn discard_unfinished(&self);

    /// Continues after the block `last`, whose certificate the caller has verified. `state_root` is from the
    /// header after `last`. From protocol 4 on, the [`BlockTree`] must have `last`. Nothing may be committed meanwhile.
    /// If the parts end early, the store keeps them as an [unfinished](Snapshots::unfinished) snapshot.
    ///
    /// # Errors
    /// [`StoreError::Foreign`] when the store rejects the snapshot, and stays as before. After any
    /// other error it must be opened again.
    fn install(
        &self,
        last: &Block,
        state_root: Hash,
        parts: &mut dyn Iterator<Item = SnapshotPart>,
    ) -> Result<(), StoreError>;

    /// The first block before the installed snapshot that was not fetched yet.
    fn first_absent(&self) -> Option<Height>;

    /// The number of blocks before the installed snapshot that were not fetched yet.
    fn absent_count(&self) -> usize;
}

/// Reads an output from the text of its transaction; `None` if no committed transaction has it, or if the text cannot
/// be parsed.
fn read_output_from_block(
    store: &(impl StoreReader + ?Sized),
    at: &OutputReference,
) -> Result<Option<OutputRow>, StoreError> {
    let Some(Located::Committed(place)) = store.locate(&at.transaction)? else { return Ok(None) };
    let Some(text) = store.transaction(place)? else { return Ok(None) };
    let Ok(parsed) = transaction::parse_stored(text) else { return Ok(None) };
    let output = parsed.outputs().get(at.index as usize);
    Ok(output.map(|output| row_of(parsed.asset(), output)))
}
