//! Adds the saved files of an index to a [resume point](crate::paged::ResumePoint).

use std::sync::atomic::Ordering::Relaxed;

use super::{Index, ROWS, manifest, writing::replaced_error};
use crate::{StoreError, paged::ResumePoint};

impl Index {
    /// A new volume computes the unflushed rows again from the blocks, as a start after a crash does.
    pub(crate) fn add_to(&self, resume_point: &mut ResumePoint) -> Result<(), StoreError> {
        if self.is_damaged.load(Relaxed) {
            return Err(StoreError::Unreachable("the query index is damaged".to_owned()));
        }
        // The lists come first, because a start discards lists that are ahead of the index.
        self.add_lists_to(resume_point);
        let saved = self.saved.lock();
        let saved = saved.as_ref().ok_or_else(replaced_error)?;
        let path = &self.directory.path;
        resume_point.add_bytes(&path.join(manifest::FILE), saved.encode(&self.directory));
        resume_point.add_paged(&path.join(ROWS), &self.rows, saved.row_bytes);
        let runs = self.tables.read().runs.clone();
        runs.iter().for_each(|run| run.add_to(resume_point));
        Ok(())
    }
}
