//! Replaces the state of a store by a snapshot of a later height ([`super::chunks`]).
//!
//! State and a partial index are built beside the current ones, and take their places once the
//! outputs have the certified hash. The snapshot of the state is written last. After a crash before
//! that, the store opens at its old height, because the blocks after it are missing.

use std::{fs, iter};

use cairn_base::files::{RESERVE_BYTES, check_room};
use cairn_ledger::{
    block::{Block, Tip},
    encoding::{DecodeError, Reader},
    ids::{Hash, Height},
    state::StateHash,
};

use super::{
    Embedded, chunks,
    cores::on_all_cores,
    index::{Index, RuleRows},
    opening::seed,
    outputs::{COMES_BYTES, Outputs, SHARDS, Shard},
    state::State,
};
use crate::{StoreError, files::io_error, pending::Pending};

/// The name of the directory in which the index is built.
pub(super) const DIRECTORY: &str = "index-partial";

/// The number of shards that are decoded and hashed in parallel.
const SHARDS_AT_ONCE: usize = 8;

impl Embedded {
    /// [`crate::Snapshots::install`], for chunks of any type.
    ///
    /// # Errors
    /// Those of that method.
    pub fn install<C: AsRef<[u8]> + Sync>(
        &self,
        last: &Block,
        state_root: Hash,
        shards: impl Iterator<Item = Vec<C>>,
    ) -> Result<(), StoreError> {
        let state = self.build(last, state_root, shards).map_err(|error| {
            // Where it cannot be removed, it takes space only.
            let _ = fs::remove_dir_all(self.directory.join(DIRECTORY));
            StoreError::Foreign(error.to_string())
        })?;
        self.switch_to(last, state)
    }

    /// Builds the state in memory, and the index in its own directory.
    fn build<C: AsRef<[u8]> + Sync>(
        &self,
        last: &Block,
        state_root: Hash,
        shards: impl Iterator<Item = Vec<C>>,
    ) -> Result<State, StoreError> {
        let (header, path) = (&last.header, self.directory.join(DIRECTORY));
        if header.height <= self.state.read().tip.height {
            return Err(StoreError::Foreign(format!("block {} is here already", header.height)));
        }
        let (mut outputs, mut hash) = (Outputs::new(seed()), StateHash::default());
        let (mut shards, mut taken) = (shards.take(SHARDS).enumerate(), 0);
        let mut decode_next = || {
            let some: Vec<_> = shards.by_ref().take(SHARDS_AT_ONCE).collect();
            // The rest of the disk is for blocks.
            check_room(self.blocks.directory(), 4 * RESERVE_BYTES)
                .map_err(io_error("making", &path))?;
            let mut rows = RuleRows::default();
            for shard in on_all_cores(&some, |(number, chunks)| decode(&outputs, *number, chunks)) {
                let (more, shard, of_shard) =
                    shard.map_err(|error| StoreError::Foreign(error.to_string()))?;
                rows.0.extend(more.0);
                rows.1.extend(more.1);
                hash.merge(&of_shard);
                outputs.set_shard(taken, shard);
                taken += 1;
            }
            Ok((!some.is_empty()).then_some(rows))
        };
        let index = Index::reset(&path, &header.chain)?;
        index.fill_partially(header, iter::from_fn(|| decode_next().transpose()))?;
        if taken < SHARDS || hash.root() != state_root {
            let why = "its outputs do not have the hash that the validators have certified";
            return Err(StoreError::Foreign(why.to_owned()));
        }
        let (tip, pending) = (Tip::after(header, state_root), Pending::new(header.height));
        Ok(State { tip, header: Some(header.clone()), hash, outputs, pending })
    }

    fn switch_to(&self, last: &Block, state: State) -> Result<(), StoreError> {
        let (header, height) = (&last.header, last.header.height);
        let _pruning = self.unswept.lock();
        let (mut renewal, mut writer) =
            (self.indexer.renewal.new_index.lock(), self.state_files.writer.lock());
        self.indexer.renewal.discard(&mut renewal);
        self.directory.prepare_for(header, self.blocks.genesis())?;
        let skipped = self.blocks.log().height().next().0..height.0;
        self.blocks.damage().absent.extend(skipped.map(Height));
        self.blocks.append(last)?;
        self.index.replace(&self.directory.join(DIRECTORY))?;
        self.blocks.set_pruned(Height(0))?;
        *self.state.write() = state;
        self.index.reopen()?;
        writer.skip_to(header);
        // If it fails, that is logged, and the next start begins at the old height.
        self.state_files.write_snapshot(&mut writer);
        self.work.update(|work| work.renewal = Some(Height(1)));
        self.tips.send_replace(height);
        Ok(())
    }
}

/// The rows of a shard for the index, its unspent outputs, and their hash.
fn decode(
    outputs: &Outputs,
    number: usize,
    chunks: &[impl AsRef<[u8]>],
) -> Result<(RuleRows, Shard, StateHash), DecodeError> {
    let (mut rows, mut steps) = (RuleRows::default(), Vec::new());
    for chunk in chunks {
        steps.extend_from_slice(chunks::decode(chunk.as_ref(), &mut rows)?);
    }
    // The tree panics on keys that are out of order.
    let (committed, spent) = &rows;
    let mut ids = committed.iter().map(|it| it.0).chain(spent.iter().map(|it| it.0.transaction));
    let is_sorted =
        committed.is_sorted_by(|a, b| a.0 < b.0) && spent.is_sorted_by(|a, b| a.0 < b.0);
    if !is_sorted || ids.any(|id| usize::from(id.0[0]) != number) {
        return Err(Reader::new("order of a snapshot's rows", &[]).malformed());
    }
    let shard = outputs.decode_shard(number, &steps, &[], steps.len() / COMES_BYTES)?;
    let hash = shard.hash();
    Ok((rows, shard, hash))
}
