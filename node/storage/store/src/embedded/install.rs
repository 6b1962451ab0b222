//! Replaces the state of a store by a snapshot of a later height ([`super::chunks`]).
//!
//! State and a partial index are built beside the current ones, and take their places once the
//! outputs have the certified hash. The snapshot of the state is written last. After a crash before
//! that, the store opens at its old height, because the blocks after it are missing.

use std::{fs, mem};

use bytes::Bytes;
use cairn_base::files::{RESERVE_BYTES, check_room};
use cairn_ledger::{
    block::{Block, Tip},
    ids::{Hash, Height},
    state::StateHash,
};

use super::{
    Embedded,
    cores::on_all_cores,
    index::Index,
    opening::seed,
    outputs::{COMES_BYTES, Outputs},
    state::State,
};
use crate::{
    SnapshotPart, StoreError,
    chunk::{ChunkReader, RuleRows, refused},
    files::io_error,
    pending::Pending,
};

/// The name of the directory in which the index is built.
pub(super) const DIRECTORY: &str = "index-partial";

/// The number of partitions that are decoded and hashed in parallel. It divides the number of all.
const PARTITIONS_AT_ONCE: usize = 8;

impl Embedded {
    /// [`crate::Snapshots::install`], for the chunks of each partition in a list.
    ///
    /// # Errors
    /// Those of that method.
    pub fn install<C: AsRef<[u8]> + Sync>(
        &self,
        last: &Block,
        state_root: Hash,
        partitions: impl Iterator<Item = Vec<C>>,
    ) -> Result<(), StoreError> {
        let part = |chunk: C| SnapshotPart::Chunk(Bytes::copy_from_slice(chunk.as_ref()));
        let mut parts = partitions
            .flat_map(|it| it.into_iter().map(part).chain([SnapshotPart::EndOfPartition]));
        self.install_parts(last, state_root, &mut parts)
    }

    pub(super) fn install_parts(
        &self,
        last: &Block,
        state_root: Hash,
        parts: &mut dyn Iterator<Item = SnapshotPart>,
    ) -> Result<(), StoreError> {
        let state = self.build(last, state_root, parts).map_err(|error| {
            // Where it cannot be removed, it takes space only.
            let _ = fs::remove_dir_all(self.directory.join(DIRECTORY));
            refused(error)
        })?;
        self.switch_to(last, state)
    }

    /// Builds the state in memory, and the index in its own directory.
    fn build(
        &self,
        last: &Block,
        state_root: Hash,
        parts: &mut dyn Iterator<Item = SnapshotPart>,
    ) -> Result<State, StoreError> {
        let (header, path) = (&last.header, self.directory.join(DIRECTORY));
        if header.height <= self.state.read().tip.height {
            return Err(StoreError::Foreign(format!("block {} is here already", header.height)));
        }
        let (mut outputs, mut hash) = (Outputs::new(seed()), StateHash::default());
        let (mut reader, mut steps, mut ended) = (ChunkReader::default(), Vec::new(), Vec::new());
        let take = |part| {
            if let SnapshotPart::Chunk(chunk) = part {
                // The rest of the disk is for blocks.
                check_room(self.blocks.directory(), 4 * RESERVE_BYTES)
                    .map_err(io_error("making", &path))?;
                let (rows, more) = reader.read(&chunk).map_err(refused)?;
                steps.extend_from_slice(more);
                return Ok(rows);
            }
            ended.push((reader.end_partition()?, mem::take(&mut steps)));
            if ended.len() == PARTITIONS_AT_ONCE {
                let decoded = on_all_cores(&mem::take(&mut ended), |(number, steps)| {
                    let partition =
                        outputs.decode_partition(*number, steps, &[], steps.len() / COMES_BYTES);
                    partition.map(|partition| (*number, partition.hash(), partition))
                });
                for partition in decoded {
                    let (number, of_partition, partition) = partition.map_err(refused)?;
                    hash.merge(&of_partition);
                    outputs.set_partition(number, partition);
                }
            }
            Ok(RuleRows::default())
        };
        let index = Index::reset(&path, &header.chain)?;
        index.fill_partially(header, parts.map(take))?;
        let hash = reader.finish(hash, (&self.directory.block_tree, header.height), state_root)?;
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
