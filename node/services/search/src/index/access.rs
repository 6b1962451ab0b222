//! How the files of the index are read. That follows the store, which can change while the node runs.

use std::{io, path::Path, sync::Arc};

use cairn_store::paged::{PagedFile, Pager, Residence, why_unreachable};
use tantivy::{
    TantivyError,
    directory::error::{OpenReadError, OpenWriteError},
};

#[derive(Clone, Debug)]
pub(super) enum Access {
    /// The files are mapped into memory. Each directory that maps them has a clone of the counter, because nothing may
    /// be evicted until they are all gone.
    Mapped(Arc<()>),
    /// See [`super::paged`]. A process that has had a pager never maps again: that pager may still evict a page.
    Paged(Option<Arc<Pager>>),
}

impl Access {
    pub(super) fn new(pager: Option<Arc<Pager>>) -> Self {
        pager.map_or_else(|| Self::Mapped(Arc::default()), |pager| Self::Paged(Some(pager)))
    }

    pub(super) fn pager(&self) -> Option<&Arc<Pager>> {
        match self {
            Self::Mapped(_) => None,
            Self::Paged(pager) => pager.as_ref(),
        }
    }

    pub(super) fn is_paged(&self) -> bool {
        matches!(self, Self::Paged(_))
    }

    pub(super) fn is_for(&self, pager: Option<&Arc<Pager>>) -> bool {
        self.pager().map(Arc::as_ptr) == pager.map(Arc::as_ptr)
    }

    /// Opens a file for a check, which reads from the disk and from TiKV, and not from their caches.
    pub(super) fn open_uncached(&self, path: &Path) -> io::Result<PagedFile> {
        PagedFile::open(path, self.pager(), Residence::Evictable)?.uncached(path)
    }
}

/// Why TiKV does not answer, if that is the cause of an error. The index is not damaged then.
pub(super) fn outage(error: &TantivyError) -> Option<String> {
    match error {
        TantivyError::IoError(error)
        | TantivyError::OpenReadError(OpenReadError::IoError { io_error: error, .. })
        | TantivyError::OpenWriteError(OpenWriteError::IoError { io_error: error, .. }) => {
            why_unreachable(error).map(str::to_owned)
        }
        _ => None,
    }
}
