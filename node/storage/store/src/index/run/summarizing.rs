//! Makes the summary of a run that an earlier version has written, or whose summary is lost.

use std::sync::Arc;

use super::{
    Guide, Run, Section,
    scan::{PAGES_TOGETHER, Pages},
    summary::SummaryWriter,
};
use crate::{
    StoreError,
    files::{corrupt, io_error},
    index::{
        entry::{key_bounds, mix},
        writing::cut_short,
    },
    paged::Pager,
};

impl Run {
    /// Makes the file for a new summary.
    pub(in crate::index) fn begin_summary(
        &self,
        pager: Option<&Arc<Pager>>,
    ) -> Result<UnwrittenSummary<'_>, StoreError> {
        Ok(UnwrittenSummary {
            run: self,
            writer: SummaryWriter::create(&self.path, pager, self.seed())?,
        })
    }
}

pub(in crate::index) struct UnwrittenSummary<'a> {
    run: &'a Run,
    writer: SummaryWriter,
}

impl UnwrittenSummary<'_> {
    /// Reads all pages, and returns the run with its new summary. It gives up once `should_continue` returns false.
    pub(in crate::index) fn write(
        self,
        should_continue: &dyn Fn() -> bool,
    ) -> Result<Run, StoreError> {
        let Self { run, mut writer } = self;
        let path = run.summary_path();
        let failed = io_error("writing", &path);
        let all = key_bounds(0..=u64::MAX);
        let mut entries = Vec::new();
        for Section { first_page, pages: count, .. } in &run.sections {
            let mut pages = Pages::scan(*first_page..first_page + count);
            for number in 0..*count {
                if number % (4 * PAGES_TOGETHER) == 0 && !should_continue() {
                    return Err(cut_short());
                }
                entries.clear();
                pages.read_next(run, &all, &mut entries)?;
                let first =
                    entries.first().ok_or_else(|| corrupt(&run.path, 0, "a page is empty"))?;
                writer.begin_page(first.sort_key()).map_err(&failed)?;
                for entry in &entries {
                    writer.add_key(mix(entry.key, run.salt));
                }
            }
            writer.end_family().map_err(&failed)?;
        }
        let summary = writer.finish().map_err(&failed)?;
        summary.write_head(&run.sections, run.info.checksum).map_err(&failed)?;
        Ok(Run { guide: Guide::Summary(summary), ..run.clone() })
    }
}
