//! Opens an index: checks its chain, its position and the checksums of its files. The watermark is
//! committed together with the documents, so both always have the same height.

use std::{
    collections::BTreeSet,
    ffi::OsStr,
    fs::{self, File, Permissions},
    io,
    os::unix::fs::{FileExt, PermissionsExt},
    path::{Path, PathBuf},
};

use cairn_base::files::{in_file, open_uncached, sync_directory};
use cairn_ledger::ids::{BlockId, ChainId, Height};
use tantivy::{
    Index, IndexMeta, IndexReader, ReloadPolicy, directory::footer::Footer, index::SegmentComponent,
};

use super::{columns::Columns, schema::Fields};
use cairn_store::{StoreError, StoreReader};

/// The version of the layout. An index with another version is rebuilt.
const LAYOUT: u32 = 10;
/// The size of the pieces in which files are read for their checksums.
pub(super) const CHECKED_BYTES: usize = 256 * 1024;
/// The last eight bytes of a file are the length of its footer, and this number.
const FOOTER_MAGIC: u32 = 1337;
const FOOTER_BYTES_MAX: u32 = 50_000;
/// Maximum number of bytes of an error that are logged.
const WHY_BYTES_MAX: usize = 200;

/// The position of an index, and what identifies it.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(super) struct Watermark {
    layout: u32,
    chain: ChainId,
    pub(super) height: Height,
    pub(super) block: BlockId,
    /// The paths that have a column.
    columns: Vec<String>,
    /// Number of documents. It detects damage of the list of files, which has no checksum.
    #[serde(default)]
    documents: Option<u64>,
    /// CRC-32 of the watermark without this field. Like `documents`, it is missing in watermarks of earlier
    /// versions.
    #[serde(default)]
    checksum: Option<u32>,
}

impl Watermark {
    fn nothing(chain: ChainId) -> Self {
        let height = Height(0);
        let block = BlockId(chain.0);
        let columns = Vec::new();
        let documents = Some(0);
        let checksum = None;
        Self { layout: LAYOUT, chain, height, block, columns, documents, checksum }
    }

    /// The watermark after a block with this number of documents.
    pub(super) fn after(
        &self,
        height: Height,
        block: BlockId,
        columns: &Columns,
        documents: usize,
    ) -> Self {
        let columns = columns.write();
        let documents = self.documents.map(|before| before + documents as u64);
        Self { height, block, columns, documents, ..*self }
    }

    pub(super) fn encode(&self) -> String {
        let checksum = Some(self.compute_checksum());
        serde_json::to_string(&Self { checksum, ..self.clone() })
            .expect("a watermark is plain data")
    }

    fn decode(text: &str) -> Option<Self> {
        let mut watermark: Self = serde_json::from_str(text).ok()?;
        let checksum = watermark.checksum.take();
        checksum
            .is_none_or(|checksum| checksum == watermark.compute_checksum())
            .then_some(watermark)
    }

    fn compute_checksum(&self) -> u32 {
        let unsigned = Self { checksum: None, ..self.clone() };
        crc32fast::hash(&serde_json::to_vec(&unsigned).expect("a watermark is plain data"))
    }
}

/// An index that can be used.
pub(super) struct Opened {
    pub(super) index: Index,
    pub(super) reader: IndexReader,
    pub(super) watermark: Watermark,
    pub(super) columns: Columns,
}

/// Why an index was not opened.
pub(super) enum Unopened {
    /// The index cannot be used, because of this file or directory.
    Unusable { path: PathBuf, why: String },
    /// The store could not be read to identify the index.
    Store(StoreError),
    /// The thread was asked to stop.
    Interrupted,
}

/// An index that belongs to the blocks of the store, and whose files are not checked yet.
pub(super) struct Listed {
    index: Index,
    metas: IndexMeta,
    watermark: Watermark,
}

fn unusable(path: &Path, why: &dyn ToString) -> Unopened {
    let path = path.to_owned();
    let mut why = why.to_string();
    // Some errors contain everything that was read.
    why.truncate(why.floor_char_boundary(WHY_BYTES_MAX));
    Unopened::Unusable { path, why }
}

impl Listed {
    /// Reads the list of files, and compares it with the store.
    pub(super) fn read(
        path: &Path,
        fields: &Fields,
        store: &dyn StoreReader,
    ) -> Result<Self, Unopened> {
        let unusable = |why: &dyn ToString| unusable(path, why);
        // Opening the file first gives a clearer error.
        let list = path.join("meta.json");
        if let Err(error) = File::open(&list) {
            return Err(Unopened::Unusable { path: list, why: error.to_string() });
        }
        let index = Index::open_in_dir(path).map_err(|error| unusable(&error))?;
        if index.schema() != fields.schema {
            return Err(unusable(&"it has another layout"));
        }
        let metas = index.load_metas().map_err(|error| unusable(&error))?;
        let chain = store.tip().chain;
        let watermark = match &metas.payload {
            Some(payload) => {
                Watermark::decode(payload).ok_or_else(|| unusable(&"its mark is damaged"))?
            }
            None => Watermark::nothing(chain),
        };
        if watermark.layout != LAYOUT || watermark.chain != chain {
            return Err(unusable(&"it is of another chain or layout"));
        }
        let stored = match watermark.height {
            Height(0) => Some(BlockId(chain.0)),
            height => match store.header(height) {
                Ok(header) => header.map(|header| header.id()),
                // The damaged block is being fetched from a peer, and will be the one that was
                // indexed.
                Err(StoreError::Damaged { .. }) => Some(watermark.block),
                Err(error) => return Err(Unopened::Store(error)),
            },
        };
        if stored != Some(watermark.block) {
            return Err(unusable(&"it is of another history"));
        }
        let documents = metas.segments.iter().map(|segment| u64::from(segment.num_docs()));
        if watermark.documents.is_some_and(|marked| marked != documents.sum::<u64>()) {
            return Err(unusable(&"its list of files is damaged"));
        }
        Ok(Self { index, metas, watermark })
    }

    /// The files, relative to the directory of the index.
    pub(super) fn files(&self) -> Vec<PathBuf> {
        files_of(&self.metas)
    }
}

/// The files of the listed segments, relative to the directory of the index.
pub(super) fn files_of(metas: &IndexMeta) -> Vec<PathBuf> {
    let files = metas.list_segment_files().into_iter();
    // tantivy lists files that need not exist: for deleted documents, and a temporary one for
    // each segment that it has merged.
    let exists = |kind: &OsStr| kind != "del" && kind != "temp";
    let deletions = metas.segments.iter().filter(|segment| segment.has_deletes());
    let deletions = deletions.map(|segment| segment.relative_path(SegmentComponent::Delete));
    files.filter(|file| file.extension().is_none_or(exists)).chain(deletions).collect()
}

/// The files of segments that are being written, or are no longer used.
pub(super) fn unlisted_files(path: &Path, index: &Index) -> tantivy::Result<BTreeSet<String>> {
    let listed = index.load_metas()?.list_segment_files();
    let mut files = BTreeSet::new();
    for entry in fs::read_dir(path)? {
        files.extend(entry?.file_name().into_string());
    }
    files.retain(|name| is_of_segment(name) && !listed.contains(Path::new(name)));
    Ok(files)
}

/// Removes an index that is not open, if there is one.
///
/// # Errors
/// When a file cannot be removed.
pub fn remove_index(directory: &Path) -> io::Result<()> {
    if !directory.is_dir() {
        return Ok(());
    }
    clear(directory).and_then(|()| sync_directory(directory)).map_err(in_file(directory))
}

/// Reads a file and compares it with its checksum. Ends early when `goes_on` returns false.
pub(super) fn check(
    path: PathBuf,
    open: fn(&Path) -> io::Result<File>,
    goes_on: &dyn Fn() -> bool,
) -> Result<(), Unopened> {
    match open(&path).and_then(|file| is_whole(&file, goes_on)) {
        Ok(true) => Ok(()),
        Ok(false) if !goes_on() => Err(Unopened::Interrupted),
        Ok(false) => {
            let why = "its checksum does not match".to_owned();
            Err(Unopened::Unusable { path, why })
        }
        Err(error) => Err(Unopened::Unusable { path, why: error.to_string() }),
    }
}

impl Opened {
    /// Reads all files and compares them with their checksums, then opens the index. Ends early
    /// when `goes_on` returns false.
    pub(super) fn open(
        path: &Path,
        fields: &Fields,
        store: &dyn StoreReader,
        goes_on: &dyn Fn() -> bool,
    ) -> Result<Self, Unopened> {
        let listed = Listed::read(path, fields, store)?;
        for file in listed.files() {
            check(path.join(file), open_uncached, goes_on)?;
        }
        let Listed { index, watermark, .. } = listed;
        let columns = Columns::read(&watermark.columns)
            .ok_or_else(|| unusable(path, &"it has other columns"))?;
        let reader = reader(&index).map_err(|error| unusable(path, &error))?;
        Ok(Self { index, reader, watermark, columns })
    }

    /// Removes the files that a crash has left. The index must have no writer.
    pub(super) fn remove_unlisted(&self, path: &Path) -> tantivy::Result<()> {
        let files = unlisted_files(path, &self.index)?;
        Ok(files.iter().try_for_each(|name| fs::remove_file(path.join(name)))?)
    }

    /// Replaces the index with an empty one.
    pub(super) fn make(path: &Path, fields: &Fields, chain: ChainId) -> tantivy::Result<Self> {
        clear(path)?;
        let index = Index::create_in_dir(path, fields.schema.clone())?;
        let watermark = Watermark::nothing(chain);
        let columns = Columns::default();
        Ok(Self { reader: reader(&index)?, index, watermark, columns })
    }
}

/// Whether a file matches its checksum. Also false if `goes_on` ended the check.
///
/// The file is read and not mapped, because a disk error in a mapped file would end the process.
fn is_whole(file: &File, goes_on: &dyn Fn() -> bool) -> io::Result<bool> {
    let cut = || io::Error::new(io::ErrorKind::UnexpectedEof, "its end is missing");
    let mut end = file.metadata()?.len().checked_sub(8).ok_or_else(cut)?;
    let mut sizes = [0; 8];
    file.read_exact_at(&mut sizes, end)?;
    let [length, magic] = [0, 4].map(|at| {
        let bytes = sizes[at..at + 4].try_into().expect("four bytes");
        u32::from_le_bytes(bytes)
    });
    if magic != FOOTER_MAGIC || length > FOOTER_BYTES_MAX {
        return Err(cut());
    }
    end = end.checked_sub(length.into()).ok_or_else(cut)?;
    let mut footer = vec![0; length as usize];
    file.read_exact_at(&mut footer, end)?;
    let footer: Footer = serde_json::from_slice(&footer)?;
    let mut hasher = crc32fast::Hasher::new();
    let mut at = 0;
    let mut piece = vec![0; CHECKED_BYTES];
    while at < end {
        if !goes_on() {
            return Ok(false);
        }
        let left = usize::try_from(end - at).unwrap_or(usize::MAX).min(CHECKED_BYTES);
        file.read_exact_at(&mut piece[..left], at)?;
        hasher.update(&piece[..left]);
        at += left as u64;
    }
    Ok(hasher.finalize() == footer.crc)
}

/// Creates the directory, or removes the index from it. An existing directory is kept, because it
/// may be a link or a mounted volume, and so are other files in it.
fn clear(path: &Path) -> io::Result<()> {
    if path.is_file() {
        fs::remove_file(path)?;
    }
    fs::create_dir_all(path)?;
    let mode = fs::metadata(path)?.permissions().mode();
    if mode & 0o700 != 0o700 {
        fs::set_permissions(path, Permissions::from_mode(mode | 0o700))?;
    }
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        if belongs_to_index(&entry.file_name().to_string_lossy()) {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

/// Whether a file belongs to an index, by its name. Names of segments are UUIDs. Earlier versions
/// wrote `closed` and `damaged`.
fn belongs_to_index(name: &str) -> bool {
    is_of_segment(name) || ["meta.json", ".managed.json", "closed", "damaged"].contains(&name)
}

fn is_of_segment(name: &str) -> bool {
    let stem = name.split('.').next().unwrap_or_default();
    stem.len() == 32 && stem.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn reader(index: &Index) -> tantivy::Result<IndexReader> {
    let builder = index.reader_builder().reload_policy(ReloadPolicy::Manual);
    builder.doc_store_cache_num_blocks(1).try_into()
}

#[cfg(test)]
mod tests {
    use tantivy::{index::SegmentId, schema::Schema};

    use super::*;

    #[test]
    fn a_merged_segment_has_the_files_that_it_has_after_a_restart() {
        let index = Index::create_in_ram(Schema::builder().build());
        let mut metas = index.load_metas().unwrap();
        metas.segments.push(index.new_segment_meta(SegmentId::generate_random(), 1));
        let merged = files_of(&metas).len();
        metas.segments[0].untrack_temp_docstore();
        assert_eq!(merged, files_of(&metas).len());
    }
}
