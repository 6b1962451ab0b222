//! Replaces blocks by their erased form, one segment at a time. Only the block log has free-form
//! data: the index has ids, keys, amounts and the text of declarations.
//!
//! Blocks that an earlier version has stored are *plain*: their transactions are not [packed](crate::packed_block).
//! The thread of the [`Scrub`] packs them by the same rewriting of segments. Erasing is a method of that type too, but
//! runs on its caller's thread.
//!
//! Nothing here is remote: [`StoreError::Unreachable`] only tells the caller to try again later.

use std::{
    collections::{BTreeMap, BTreeSet},
    thread,
    time::Duration,
};

use cairn_base::clock::Stopwatch;
use cairn_ledger::{block::Block, ids::Height};

use super::scrub::Scrub;
use crate::{StoreError, erased::apply_edit, files::sync_directory, packed_block};

/// The most that is compacted in a second while blocks are being committed.
const BYTES_PER_SECOND: f64 = 64.0 * 1024.0 * 1024.0;

impl Scrub {
    /// Packs the blocks that an earlier version has stored, so that they take less space, and a transaction can be
    /// read without its whole block. After an error, the next start tries again.
    pub(super) fn pack_plain_blocks(&self) {
        match self.pack_plain_segments() {
            Ok(0) => {}
            Ok(blocks) => {
                tracing::info!(target: "cairn_node::store::embedded", blocks, "the blocks of an earlier version are packed")
            }
            Err(error) => {
                tracing::info!(target: "cairn_node::store::embedded", %error, "some blocks of an earlier version stay unpacked until the next start")
            }
        }
    }

    /// Packs each segment whose first kept block is plain, and returns the number of blocks in these segments. Of any
    /// other segment it reads only that block.
    fn pack_plain_segments(&self) -> Result<usize, StoreError> {
        let log = self.blocks.log();
        let mut heights = Vec::new();
        for (segment, first) in log.first_heights()? {
            let first = first.max(log.pruned_to().next());
            if log.span(first)?.is_some_and(|span| span.segment == segment) && self.is_plain(first)
            {
                heights.extend(log.records_in(segment)?.into_iter().map(|(height, _)| height));
            }
        }
        if !heights.is_empty() {
            // An edit that changes nothing suffices, because `erased_payload` packs every plain block.
            self.erase_blocks(&heights, &mut |_| ())?;
        }
        Ok(heights.len())
    }

    /// Whether a block is stored unpacked. An unreadable one is not: the scrub reports it, and its repair packs it.
    fn is_plain(&self, height: Height) -> bool {
        matches!(self.blocks.log().record(height), Ok(Some(record)) if record.is_plain().unwrap_or_default())
    }

    /// See [`crate::Maintenance::erase`].
    pub(super) fn erase_blocks(
        &self,
        heights: &[Height],
        edit: &mut dyn FnMut(&mut Block),
    ) -> Result<(), StoreError> {
        let log = self.blocks.log();
        let tip = self.index.height();
        let mut by_segment = BTreeMap::<u32, BTreeSet<Height>>::new();
        for &height in heights.iter().filter(|height| **height <= tip) {
            if let Some(span) = log.span(height)? {
                by_segment.entry(span.segment).or_default().insert(height);
            }
        }
        let usage = log.usage()?;
        // Segments without a block to erase are visited too, because their leftovers may have an earlier form of one.
        let segments: BTreeSet<_> = usage.keys().chain(by_segment.keys()).copied().collect();
        // An error of one block does not stop the work on the others. It is returned at the end.
        let mut unfinished = None;
        for segment in segments {
            self.index.check_running()?;
            let watch = Stopwatch::start();
            let height_before = log.height();
            let mut usage = usage.get(&segment).copied();
            let rewriting = self.blocks.rewriting();
            let mut payloads = BTreeMap::new();
            let mut has_pruned = false;
            for height in by_segment.remove(&segment).unwrap_or_default() {
                match self.erased_payload(height, segment, edit) {
                    Ok(Some(payload)) => {
                        payloads.insert(height, payload);
                    }
                    Ok(None) => {}
                    Err(StoreError::Pruned { .. }) => has_pruned = true,
                    // To callers of `Maintenance::erase` this error means that all other blocks are done, so it must
                    // not hide another error.
                    Err(error @ StoreError::Damaged { .. }) => {
                        unfinished.get_or_insert(error);
                    }
                    Err(error) => unfinished = Some(error),
                }
            }
            if has_pruned && usage.is_some() {
                // Blocks may have been pruned since the usage was taken, and their records are leftovers now.
                usage = log.usage()?.get(&segment).copied();
            }
            if payloads.is_empty() && !usage.is_some_and(|usage| log.has_leftovers(segment, &usage))
            {
                continue;
            }
            let compacted = log.compact(segment, &payloads);
            // A compaction can fail after it has replaced the file, so the cache is cleared before the error returns.
            self.blocks.uncache(|height| payloads.contains_key(&height));
            compacted?;
            drop(rewriting);
            drop(payloads);
            // While blocks are being committed, a pause leaves the disk to them.
            let has_commits = log.height() > height_before;
            if has_commits {
                let due = usage.map_or(0, |usage| usage.bytes) as f64 / BYTES_PER_SECOND;
                thread::sleep(Duration::from_secs_f64(due).saturating_sub(watch.elapsed()));
            }
        }
        // An earlier process may have compacted a segment, and ended before it synced the rename. A power loss could
        // then bring the unerased segment back, although this call has found nothing to erase.
        sync_directory(self.blocks.directory())?;
        unfinished.map_or(Ok(()), Err)
    }

    /// The new payload of a block in a segment; `None` if it needs none.
    fn erased_payload(
        &self,
        height: Height,
        segment: u32,
        edit: &mut dyn FnMut(&mut Block),
    ) -> Result<Option<Vec<u8>>, StoreError> {
        let Some(span) = self.blocks.log().span(height)? else { return Ok(None) };
        if span.segment != segment {
            return Err(StoreError::Unreachable(format!("block {height} was repaired meanwhile")));
        }
        // A block that was not fetched yet has nothing to erase. Fetched blocks pass the eraser before they are stored.
        if !span.has_record() && self.blocks.damage().absent.contains(height) {
            return Ok(None);
        }
        let read = || self.blocks.reader().read(height, Block::decode_own);
        let Some(stored) = self.blocks.track_damage(height, read)? else { return Ok(None) };
        let block = match apply_edit(&stored, edit)? {
            Some(edited) => edited,
            // The block of an earlier version is packed, even if nothing in it is erased.
            None if self.is_plain(height) => stored,
            None => return Ok(None),
        };
        let validators = self.blocks.genesis().validators().len();
        Block::decode_own(&block.encode(validators), validators).map_err(|error| {
            StoreError::Foreign(format!("erasing would make block {height} unreadable: {error}"))
        })?;
        Ok(Some(packed_block::pack(&block, validators)))
    }
}
