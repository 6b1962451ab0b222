//! Reads a run and its summary from the disk, and compares them with their checksums.

use super::{
    Guide, Run, footer,
    page::PAGE_BYTES,
    scan::Pages,
    summary::{GROUP_BYTES, Summary},
};
use crate::{StoreError, files::read_error, index::entry::position_bounds};

impl Run {
    /// Checks the pages from one on, and then the footer and the summary. `has_read` is as in
    /// [`crate::index::row::check`], with pages for offsets.
    ///
    /// # Errors
    /// When the run is damaged. Damage to its summary only sets [`Run::has_damaged_summary`].
    pub(in crate::index) fn check(
        &self,
        first_page: u64,
        has_read: &dyn Fn(u64, u64) -> bool,
    ) -> Result<(), StoreError> {
        // The file is opened again, because it may have been removed or replaced.
        let file = self.file.uncached(&self.path).map_err(read_error(&self.path, 0))?;
        let run = Self { file, ..self.without_loaded() };
        // The read of a page verifies its checksum. No entry is needed, and these bounds end the decoding early.
        let few_entries = position_bounds(0, 0..=0);
        let mut pages = Pages::scan(first_page..self.info.pages);
        let mut reached = first_page;
        while pages.read_next(&run, &few_entries, &mut Vec::new())? {
            reached += 1;
            if !has_read(reached, PAGE_BYTES as u64) {
                return Ok(());
            }
        }
        let has_read = |bytes| has_read(self.info.pages, bytes);
        let footer = footer::check(&run.file, self.info, self.salt, &has_read);
        if footer.map_err(read_error(&self.path, self.info.footer_at()))?
            && !self.needs_summary()
            && let Guide::Summary(summary) = &self.guide
            && !self.is_summary_intact(summary, &has_read)
        {
            summary.note_damage();
        }
        Ok(())
    }

    fn is_summary_intact(&self, summary: &Summary, has_read: &dyn Fn(u64) -> bool) -> bool {
        let Some(file) = summary.file() else { return false };
        // A new volume is still fetching it, which checks each page.
        if file.evicted_bytes() > 0 {
            return true;
        }
        let open = |file| Summary::open(file, self.info, self.seed()).ok()?;
        let Some((_, summary)) = file.uncached(&self.summary_path()).ok().and_then(open) else {
            return false;
        };
        let mut groups = (0..summary.groups()).take_while(|_| has_read(GROUP_BYTES));
        groups.all(|group| summary.read_group(group).is_ok())
    }
}
