//! Chooses the segments to merge. A merge writes new checksums, so it would hide the damage of a file
//! that it reads. Files are therefore compared with their checksums first.

use std::{fmt, fs::File, sync::Arc};

use tantivy::{
    IndexMeta, SegmentMeta,
    indexer::{LogMergePolicy, MergeCandidate, MergePolicy},
};

use super::{
    IndexState,
    files::{CheckError, check_file, segment_files},
};

/// tantivy's usual policy, for segments that are not damaged. A segment with deleted documents is rewritten at once,
/// because it has erased words.
pub(super) struct CheckedMergePolicy {
    pub(super) state: Arc<IndexState>,
}

impl CheckedMergePolicy {
    /// Reads the files of a segment from the page cache, as the merge will. Reports damage, and returns whether the
    /// segment is intact.
    fn check_segment(&self, segment: &SegmentMeta) -> bool {
        // `segment_files` takes the list of a whole index, so this makes a list of one segment.
        let mut metas = IndexMeta::with_schema(self.state.fields.schema.clone());
        metas.segments.push(segment.clone());
        for file in segment_files(&metas) {
            let checked =
                check_file(self.state.directory.join(file), |path| File::open(path), &|| true);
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
        merges.extend(LogMergePolicy::default().compute_merge_candidates(&others));
        merges.retain(|MergeCandidate(ids)| {
            let mut inputs = segments.iter().filter(|segment| ids.contains(&segment.id()));
            inputs.all(|segment| self.check_segment(segment))
        });
        merges
    }
}

impl fmt::Debug for CheckedMergePolicy {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("CheckedMergePolicy")
    }
}
