//! Chooses the segments to merge. A merge writes new checksums, so it would hide the damage of a file
//! that it reads. Files are therefore compared with their checksums first, unless they are paged: those are checked at
//! each read.

use std::{
    fmt,
    path::{Path, PathBuf},
    sync::Arc,
};

use cairn_store::paged::{PagedFile, Residence};
use tantivy::{
    IndexMeta, SegmentMeta,
    indexer::{LogMergePolicy, MergeCandidate, MergePolicy},
};

use super::{
    IndexState,
    files::{CheckError, check_file, segment_files},
};

/// The size up to which paged segments are merged. A merge has the dictionaries of a field in memory, a search reads
/// whole columns, and an erasure rewrites a whole segment.
const PAGED_SEGMENT_BYTES_MAX: u64 = 256 << 20;

/// tantivy's usual policy, for segments that are not damaged. A segment with deleted documents is rewritten at once,
/// because it has erased words.
pub(super) struct CheckedMergePolicy {
    pub(super) state: Arc<IndexState>,
}

impl CheckedMergePolicy {
    fn files_of(&self, segment: &SegmentMeta) -> impl Iterator<Item = PathBuf> {
        // `segment_files` takes the list of a whole index, so this makes a list of one segment.
        let mut metas = IndexMeta::with_schema(self.state.fields.schema.clone());
        metas.segments.push(segment.clone());
        segment_files(&metas).into_iter().map(|file| self.state.directory.join(file))
    }

    fn bytes_of(&self, segment: &SegmentMeta) -> u64 {
        self.files_of(segment).map(|file| file.metadata().map_or(0, |it| it.len())).sum()
    }

    /// Reads the files of a segment from the page cache, as the merge will. Reports damage, and returns whether the
    /// segment is intact.
    fn check_segment(&self, segment: &SegmentMeta) -> bool {
        let open = |path: &Path| PagedFile::open(path, None, Residence::Kept);
        for file in self.files_of(segment) {
            let checked = check_file(file, &open, &|| true);
            if let Err(CheckError::Damaged(defect)) = checked {
                self.state.report_damage(&defect);
                return false;
            }
        }
        true
    }
}

impl MergePolicy for CheckedMergePolicy {
    fn compute_merge_candidates(&self, segments: &[SegmentMeta]) -> Vec<MergeCandidate> {
        let (with_deletions, others): (Vec<_>, Vec<_>) =
            segments.iter().cloned().partition(SegmentMeta::has_deletes);
        let mut merges: Vec<_> =
            with_deletions.iter().map(|segment| MergeCandidate(vec![segment.id()])).collect();
        if self.state.access().is_paged() {
            let sized = others.into_iter().map(|segment| (self.bytes_of(&segment), segment));
            merges.extend(limited_merges(sized.collect()));
            return merges;
        }
        merges.extend(LogMergePolicy::default().compute_merge_candidates(&others));
        merges.retain(|MergeCandidate(ids)| {
            let mut inputs = segments.iter().filter(|segment| ids.contains(&segment.id()));
            inputs.all(|segment| self.check_segment(segment))
        });
        merges
    }
}

/// The usual merges among segments with these sizes, as far as their results stay within [`PAGED_SEGMENT_BYTES_MAX`].
pub(super) fn limited_merges(mut sized: Vec<(u64, SegmentMeta)>) -> Vec<MergeCandidate> {
    sized.retain(|(bytes, _)| *bytes <= PAGED_SEGMENT_BYTES_MAX / 2);
    sized.sort_by_key(|(bytes, _)| *bytes);
    let segments = Vec::from_iter(sized.iter().map(|(_, segment)| segment.clone()));
    let limit = |MergeCandidate(ids)| {
        let mut total = 0;
        let inputs = sized.iter().filter(|(_, segment)| ids.contains(&segment.id()));
        let fitting = inputs.take_while(|(bytes, _)| {
            total += bytes;
            total <= PAGED_SEGMENT_BYTES_MAX
        });
        MergeCandidate(fitting.map(|(_, segment)| segment.id()).collect())
    };
    LogMergePolicy::default().compute_merge_candidates(&segments).into_iter().map(limit).collect()
}

impl fmt::Debug for CheckedMergePolicy {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("CheckedMergePolicy")
    }
}
