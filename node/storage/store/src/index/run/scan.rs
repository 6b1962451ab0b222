//! Reads the pages of a run in order, several with one read.

use std::{ops::Range, sync::Arc};

use super::{
    Run,
    page::{PAGE_BYTES, Page},
};
use crate::{
    StoreError,
    index::entry::{Bounds, Entries, Entry, Family},
    paged::Wait,
};

/// The most pages in one read.
pub(super) const PAGES_TOGETHER: u64 = 256;

/// Consecutive pages, which are read as they are needed.
pub(super) struct Pages {
    /// The pages that were not decoded yet.
    left: Range<u64>,
    backwards: bool,
    /// The pages of the last read, and their numbers.
    buffer: Vec<Page>,
    buffered: Range<u64>,
    /// The size of the next read.
    together: u64,
}

impl Pages {
    /// For a reader that needs them all.
    pub(super) fn scan(pages: Range<u64>) -> Self {
        let together = PAGES_TOGETHER;
        Self { left: pages, backwards: false, buffer: Vec::new(), buffered: 0..0, together }
    }

    /// Adds the entries of the next page that are within bounds to a list. Returns false if there is no such page.
    pub(super) fn read_next(
        &mut self,
        run: &Run,
        bounds: &Bounds,
        found: &mut Vec<Entry>,
    ) -> Result<bool, StoreError> {
        let Range { start, end } = self.left;
        let next = if self.backwards { self.left.next_back() } else { self.left.next() };
        let Some(number) = next else { return Ok(false) };
        if !self.buffered.contains(&number) {
            let count = self.together.min(end - start);
            let first = if self.backwards { end - count } else { start };
            self.buffered = 0..0;
            self.buffer.resize(count as usize, [0; PAGE_BYTES]);
            run.read_pages(first, &mut self.buffer, Wait::Allowed)?;
            self.buffered = first..first + count;
            self.together = PAGES_TOGETHER.min(4 * self.together);
        }
        let page = &self.buffer[(number - self.buffered.start) as usize];
        run.decode_page(number, page, bounds, found).map(|()| true)
    }
}

impl Run {
    /// The entries within bounds. Nothing is read before the first one is taken.
    pub(in crate::index) fn within(
        self: &Arc<Self>,
        family: Family,
        bounds: Bounds,
        backwards: bool,
    ) -> Entries<'static> {
        let run = Arc::clone(self);
        let mut pages = None;
        // The rest of the current page. The next entry is the last one.
        let mut rest = Vec::new();
        let mut next_entry = move || {
            let pages = match &mut pages {
                Some(pages) => pages,
                None => {
                    // The reader of one key's list may want only its first entries.
                    let is_list = bounds.start().key == bounds.end().key;
                    let together = if is_list { 1 } else { PAGES_TOGETHER };
                    let numbers = run.pages(family, &bounds, None, Wait::Allowed)?;
                    pages.insert(Pages { backwards, together, ..Pages::scan(numbers) })
                }
            };
            while rest.is_empty() && pages.read_next(&run, &bounds, &mut rest)? {
                if !backwards {
                    rest.reverse();
                }
            }
            Ok(rest.pop())
        };
        Box::new(std::iter::from_fn(move || next_entry().transpose()))
    }
}
