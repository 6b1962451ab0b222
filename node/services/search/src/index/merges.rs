//! Chooses the segments to merge. A merge writes new checksums, so it would hide the damage of a file
//! that it reads. Files are therefore compared with their checksums first.

use std::{fmt, fs::File, sync::Arc};

use tantivy::{
    IndexMeta, SegmentMeta,
    indexer::{LogMergePolicy, MergeCandidate, MergePolicy},
};

use super::{
    IndexState,
    watermark::{Unopened, check, files_of},
};

/// tantivy's usual policy, for segments that are not damaged. A segment with deleted documents is rewritten at once,
/// because it has erased words.
pub(super) struct CheckedMerges(pub(super) Arc<IndexState>);

impl CheckedMerges {
    /// Reads the files of a segment from the page cache, as the merge will. Reports damage.
    fn is_intact(&self, segment: &SegmentMeta) -> bool {
        let IndexState { path, fields, .. } = &*self.0;
        let mut metas = IndexMeta::with_schema(fields.schema.clone());
        metas.segments.push(segment.clone());
        let mut files = files_of(&metas).into_iter();
        let checked =
            files.try_for_each(|file| check(path.join(file), |it| File::open(it), &|| true));
        if let Err(Unopened::Unusable { path, why }) = &checked {
            self.0.report_damage(path, why);
        }
        checked.is_ok()
    }
}

impl MergePolicy for CheckedMerges {
    fn compute_merge_candidates(&self, segments: &[SegmentMeta]) -> Vec<MergeCandidate> {
        let (stale, others): (Vec<_>, Vec<_>) =
            segments.iter().cloned().partition(SegmentMeta::has_deletes);
        let mut merges: Vec<_> = stale.iter().map(|it| MergeCandidate(vec![it.id()])).collect();
        merges.extend(LogMergePolicy::default().compute_merge_candidates(&others));
        merges.retain(|merge| {
            let mut merged = segments.iter().filter(|segment| merge.0.contains(&segment.id()));
            merged.all(|segment| self.is_intact(segment))
        });
        merges
    }
}

impl fmt::Debug for CheckedMerges {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("CheckedMerges")
    }
}
