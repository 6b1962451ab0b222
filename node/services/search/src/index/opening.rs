//! Opens an index: checks its chain, its position and the checksums of its files.
//!
//! The position is the [`Watermark`], which each commit of the index stores. An index that fails a check is *unusable*:
//! it holds only copies, so the caller rebuilds it from the blocks.

use std::{
    fmt::Display,
    fs::File,
    path::{Path, PathBuf},
    sync::Arc,
};

use cairn_ledger::ids::{BlockId, ChainId, Height};
use cairn_store::{StoreError, StoreReader};
use tantivy::{Index, IndexMeta, IndexReader, IndexSettings, ReloadPolicy};

use super::{
    IndexState,
    access::{Access, outage},
    columns::Columns,
    directory::CheckedDirectory,
    files::{
        CheckError, Defect, META_FILE, clear_directory, remove_maps, remove_segment_file,
        segment_files, unlisted_files,
    },
    paged::opening,
    pieces::check_whole,
    watermark::Watermark,
};

/// Maximum number of bytes of an error that are logged. Some errors contain everything that was read.
const WHY_BYTES_MAX: usize = 200;

/// When the files of an index are compared with their checksums.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Check {
    /// The pieces of large files are checked when they are first read, and the other files at once.
    WhenRead,
    /// All files are checked at once.
    Full,
}

/// An index that can be used.
pub(super) struct OpenIndex {
    pub(super) index: Index,
    pub(super) reader: IndexReader,
    /// It includes the blocks that are added and not committed yet.
    pub(super) watermark: Watermark,
    pub(super) columns: Columns,
}

/// An index that belongs to the blocks of the store, and whose files are not checked yet.
pub(super) struct UncheckedIndex {
    index: Index,
    checked_directory: CheckedDirectory,
    metas: IndexMeta,
    watermark: Watermark,
}

/// Why an index was not opened.
pub(super) enum OpenError {
    /// The index has to be rebuilt.
    Unusable(Defect),
    /// The store could not be read to identify the index, or TiKV does not answer.
    Store(StoreError),
    /// The thread was asked to stop.
    Interrupted,
}

impl From<CheckError> for OpenError {
    fn from(error: CheckError) -> Self {
        match error {
            CheckError::Damaged(defect) => Self::Unusable(defect),
            CheckError::Unreachable(why) => Self::Store(StoreError::Unreachable(why)),
            CheckError::Interrupted => Self::Interrupted,
        }
    }
}

impl OpenIndex {
    /// Checks the files, and opens the index. Ends early when `should_continue` returns false.
    pub(super) fn open(
        state: &Arc<IndexState>,
        store: &dyn StoreReader,
        check: Check,
        should_continue: &dyn Fn() -> bool,
    ) -> Result<Self, OpenError> {
        let (directory, access) = (&state.directory, state.access());
        let unchecked = UncheckedIndex::open(state, store)?;
        let mut deferred = Vec::new();
        for file in unchecked.files() {
            if check == Check::WhenRead && unchecked.checked_directory.check_when_read(&file) {
                deferred.push(file);
            } else {
                check_whole(&directory.join(file), &access, should_continue)?;
            }
        }
        if check == Check::Full && matches!(access, Access::Paged(None)) {
            unchecked.files().iter().for_each(|file| remove_maps(&directory.join(file)));
        }
        let UncheckedIndex { index, watermark, .. } = unchecked;
        // The list of columns is invalid if it is damaged, or has more columns than this version allows.
        let Some(columns) = Columns::decode(&watermark.columns) else {
            return Err(unusable(directory, "it has other columns"));
        };
        let reader = open_reader(&index).or_else(|error| {
            if let Some(why) = outage(&error) {
                return Err(OpenError::Store(StoreError::Unreachable(why)));
            }
            // The check names the file, if one is damaged.
            for file in deferred {
                check_whole(&directory.join(file), &access, should_continue)?;
            }
            Err(unusable(directory, error))
        })?;
        Ok(Self { index, reader, watermark, columns })
    }

    /// Replaces the index in a directory with an empty one.
    pub(super) fn create(state: &Arc<IndexState>, chain: ChainId) -> tantivy::Result<Self> {
        clear_directory(&state.directory)?;
        let index = Index::create(
            CheckedDirectory::open(state)?,
            state.fields.schema.clone(),
            IndexSettings::default(),
        )?;
        let reader = open_reader(&index)?;
        Ok(Self { index, reader, watermark: Watermark::empty(chain), columns: Columns::default() })
    }

    /// Removes the files that a crash has left. The index must have no writer.
    pub(super) fn remove_unlisted(&self, directory: &Path) -> tantivy::Result<()> {
        for name in unlisted_files(directory, &self.index)? {
            remove_segment_file(&directory.join(name))?;
        }
        Ok(())
    }
}

impl UncheckedIndex {
    /// Reads the list of files, and compares the watermark with the store.
    pub(super) fn open(
        state: &Arc<IndexState>,
        store: &dyn StoreReader,
    ) -> Result<Self, OpenError> {
        let IndexState { directory, fields, .. } = &**state;
        // Opening the file first gives a clearer error.
        let meta_file = directory.join(META_FILE);
        if let Err(error) = File::open(&meta_file) {
            return Err(OpenError::Unusable(Defect { path: meta_file, why: error.to_string() }));
        }
        let checked_directory =
            CheckedDirectory::open(state).map_err(|error| unusable(directory, error))?;
        let index =
            Index::open(checked_directory.clone()).map_err(|error| unusable(directory, error))?;
        if index.schema() != fields.schema {
            return Err(unusable(directory, "it has another layout"));
        }
        let metas = index.load_metas().map_err(|error| unusable(directory, error))?;
        let chain = store.tip().chain;
        // tantivy stores a text with each commit, the payload. Here that is the watermark.
        let watermark = match &metas.payload {
            Some(payload) => Watermark::decode(payload)
                .ok_or_else(|| unusable(directory, "its watermark is damaged"))?,
            // An index that was created and never committed has no watermark.
            None => Watermark::empty(chain),
        };
        if !watermark.is_compatible(chain) {
            return Err(unusable(directory, "it is of another chain or layout"));
        }
        if !has_last_block(store, chain, &watermark).map_err(OpenError::Store)? {
            return Err(unusable(directory, "it is of another history"));
        }
        let documents: u64 =
            metas.segments.iter().map(|segment| u64::from(segment.num_docs())).sum();
        // `META_FILE` has no checksum, so its number of documents is compared with that in the watermark. Only
        // watermarks of earlier layouts lack that number, and those were refused above.
        if watermark.documents.is_some_and(|expected| expected != documents) {
            return Err(unusable(directory, "its list of files is damaged"));
        }
        Ok(Self { index, checked_directory, metas, watermark })
    }

    /// The files, relative to the directory of the index.
    pub(super) fn files(&self) -> Vec<PathBuf> {
        segment_files(&self.metas)
    }
}

/// Whether the last indexed block is the store's block at that height.
fn has_last_block(
    store: &dyn StoreReader,
    chain: ChainId,
    watermark: &Watermark,
) -> Result<bool, StoreError> {
    if watermark.height == Height(0) {
        // Before the first block, the id of the chain stands for that of the last block.
        return Ok(watermark.block == BlockId(chain.0));
    }
    match store.header(watermark.height) {
        Ok(header) => Ok(header.is_some_and(|header| header.id() == watermark.block)),
        // The damaged block is being fetched from a peer, and will be the one that was indexed.
        Err(StoreError::Damaged { .. }) => Ok(true),
        Err(error) => Err(error),
    }
}

fn unusable(directory: &Path, why: impl Display) -> OpenError {
    let mut why = why.to_string();
    why.truncate(why.floor_char_boundary(WHY_BYTES_MAX));
    OpenError::Unusable(Defect { path: directory.to_owned(), why })
}

fn open_reader(index: &Index) -> tantivy::Result<IndexReader> {
    let builder = index.reader_builder().reload_policy(ReloadPolicy::Manual);
    // No field is stored, so the cache of stored documents stays empty. It gets one block in place of tantivy's 100.
    opening(|| builder.doc_store_cache_num_blocks(1).try_into())
}
