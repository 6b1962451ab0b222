//! The files in the directory of an index: lists them, compares them with their checksums, and removes them.

use std::{
    collections::BTreeSet,
    fs::{self, Permissions},
    io,
    os::unix::fs::{FileExt, PermissionsExt},
    path::{Path, PathBuf},
};

use cairn_base::files::{in_file, sync_directory};
use cairn_store::paged::{MAP_SUFFIX, PagedFile, paged_name, remove_paged_file, why_unreachable};
use tantivy::{Index, IndexMeta, directory::footer::Footer, index::SegmentComponent};

use super::pieces::sums_path;

/// The file in which tantivy lists the segments.
pub(super) const META_FILE: &str = "meta.json";
/// The file in which tantivy lists the files that it has created.
pub(super) const MANAGED_FILE: &str = ".managed.json";
/// The end of the name of the file that has the checksums of another one's [`pieces`](super::pieces).
pub(super) const SUMS_SUFFIX: &str = ".sums";
/// The size of the pieces in which files are read for their checksums.
pub(super) const PIECE_BYTES: usize = 256 * 1024;

// In tantivy's format, a file consists of its content, a footer with the checksum, the length of the footer, and a
// magic number. Both constants repeat those of tantivy.
const FOOTER_MAGIC: u32 = 1337;
const FOOTER_BYTES_MAX: u32 = 50_000;

/// The bytes that were compared with checksums, by directory.
#[cfg(test)]
pub(super) static READ_BYTES: parking_lot::Mutex<std::collections::BTreeMap<PathBuf, u64>> =
    parking_lot::Mutex::new(std::collections::BTreeMap::new());

/// The reason why an index cannot be used.
pub(super) struct Defect {
    /// The damaged file, or the directory if the defect concerns the whole index.
    pub(super) path: PathBuf,
    pub(super) why: String,
}

/// Why a file was not found intact.
pub(super) enum CheckError {
    Damaged(Defect),
    /// TiKV does not answer, for this reason.
    Unreachable(String),
    /// The caller has ended the check.
    Interrupted,
}

/// Removes an index that is not open, if there is one.
///
/// # Errors
/// When the directory cannot be examined, or a file cannot be removed.
pub fn remove_index(directory: &Path) -> io::Result<()> {
    use io::ErrorKind::{NotADirectory, NotFound};
    // After any other error the index may still exist, with words that an erasure has to remove.
    let is_directory = match fs::metadata(directory) {
        Ok(metadata) => metadata.is_dir(),
        Err(error) if matches!(error.kind(), NotFound | NotADirectory) => false,
        Err(error) => return Err(in_file(directory)(error)),
    };
    if !is_directory {
        return Ok(());
    }
    clear_directory(directory).map_err(in_file(directory))?;
    sync_directory(directory).map_err(in_file(directory))
}

/// Creates the directory, or removes the index from it. An existing directory is kept, because it
/// may be a link or a mounted volume, and so are other files in it.
pub(super) fn clear_directory(directory: &Path) -> io::Result<()> {
    // A file that has the directory's name would keep it from being created.
    if directory.is_file() {
        fs::remove_file(directory)?;
    }
    fs::create_dir_all(directory)?;
    let mode = fs::metadata(directory)?.permissions().mode();
    // The owner must be able to list, create and remove files, or the index could never be rebuilt.
    if mode & 0o700 != 0o700 {
        fs::set_permissions(directory, Permissions::from_mode(mode | 0o700))?;
    }
    for entry in fs::read_dir(directory)? {
        let name = entry?.file_name();
        if let Some(name) = name.to_str().filter(|name| is_index_file(name)) {
            remove_paged_file(&directory.join(paged_name(name)))?;
        }
    }
    Ok(())
}

/// Removes what exists of a segment's file, its sums, and their maps.
pub(super) fn remove_segment_file(path: &Path) -> io::Result<()> {
    remove_paged_file(&sums_path(path))?;
    remove_paged_file(path)
}

/// Removes the maps of a file that is whole, after the node has left TiKV. They name pages that are deleted.
pub(super) fn remove_maps(path: &Path) {
    for mut map in [path.to_owned(), sums_path(path)].map(PathBuf::into_os_string) {
        map.push(MAP_SUFFIX);
        // Ignore errors: the map is removed with its file at the latest.
        let _ = fs::remove_file(map);
    }
}

/// The files of the listed segments, relative to the directory of the index.
pub(super) fn segment_files(metas: &IndexMeta) -> Vec<PathBuf> {
    let mut files: Vec<PathBuf> = metas.list_segment_files().into_iter().collect();
    // tantivy lists files that need not exist: for deleted documents, and a temporary one for
    // each segment that it has merged.
    files.retain(|file| {
        file.extension().is_none_or(|extension| extension != "del" && extension != "temp")
    });
    for segment in metas.segments.iter().filter(|segment| segment.has_deletes()) {
        files.push(segment.relative_path(SegmentComponent::Delete));
    }
    files
}

/// The files of segments that are being written, or are no longer used. Sums and maps count as their file, even if
/// that is gone.
pub(super) fn unlisted_files(directory: &Path, index: &Index) -> tantivy::Result<BTreeSet<String>> {
    let listed = index.load_metas()?.list_segment_files();
    let mut files = BTreeSet::new();
    for entry in fs::read_dir(directory)? {
        let Ok(name) = entry?.file_name().into_string() else { continue };
        let name = paged_name(&name);
        let name = name.strip_suffix(SUMS_SUFFIX).unwrap_or(name);
        if is_segment_file(name) && !listed.contains(Path::new(name)) {
            files.insert(name.to_owned());
        }
    }
    Ok(files)
}

/// Reads a file and compares it with its checksum. `open` decides whether the bytes may come from the page cache.
/// `should_continue` is called before each piece.
///
/// The file is read and not mapped, because a disk error in a mapped file would end the process.
pub(super) fn check_file(
    path: PathBuf,
    open: &dyn Fn(&Path) -> io::Result<PagedFile>,
    should_continue: &dyn Fn() -> bool,
) -> Result<(), CheckError> {
    read_checked(path, open, should_continue, &mut |_| {})
}

/// Does [`check_file`], and passes all bytes of the file to `take`.
pub(super) fn read_checked(
    path: PathBuf,
    open: &dyn Fn(&Path) -> io::Result<PagedFile>,
    should_continue: &dyn Fn() -> bool,
    take: &mut dyn FnMut(&[u8]),
) -> Result<(), CheckError> {
    let why = match open(&path).and_then(|file| matches_checksum(&file, should_continue, take)) {
        Ok(true) => return Ok(()),
        Ok(false) if !should_continue() => return Err(CheckError::Interrupted),
        Ok(false) => "its checksum does not match".to_owned(),
        Err(error) => match why_unreachable(&error) {
            Some(why) => return Err(CheckError::Unreachable(why.to_owned())),
            None => error.to_string(),
        },
    };
    Err(CheckError::Damaged(Defect { path, why }))
}

/// Adds to [`READ_BYTES`].
#[cfg(test)]
pub(super) fn count_read(file: &Path, bytes: usize) {
    *READ_BYTES.lock().entry(file.parent().unwrap().to_owned()).or_default() += bytes as u64;
}

/// Also false if `should_continue` ended the check.
fn matches_checksum(
    file: &PagedFile,
    should_continue: &dyn Fn() -> bool,
    take: &mut dyn FnMut(&[u8]),
) -> io::Result<bool> {
    let content = read_footer(file)?;
    let mut hasher = crc32fast::Hasher::new();
    let mut offset = 0;
    let mut buffer = vec![0; PIECE_BYTES];
    while offset < content.length {
        if !should_continue() {
            return Ok(false);
        }
        let left = usize::try_from(content.length - offset).unwrap_or(usize::MAX);
        let piece = &mut buffer[..left.min(PIECE_BYTES)];
        file.read_exact_at(piece, offset)?;
        hasher.update(piece);
        take(piece);
        offset += piece.len() as u64;
    }
    take(&content.following);
    Ok(hasher.finalize() == content.checksum)
}

/// The part of a file before its footer.
struct Content {
    length: u64,
    checksum: u32,
    /// The rest of the file.
    following: Vec<u8>,
}

fn read_footer(file: &PagedFile) -> io::Result<Content> {
    let truncated = || io::Error::new(io::ErrorKind::UnexpectedEof, "its end is missing");
    // The last eight bytes are the length of the footer and the magic number.
    let footer_end = file.length()?.checked_sub(8).ok_or_else(truncated)?;
    let mut trailer = [[0_u8; 4]; 2];
    file.read_exact_at(trailer.as_flattened_mut(), footer_end)?;
    let [footer_length, magic] = trailer.map(u32::from_le_bytes);
    if magic != FOOTER_MAGIC || footer_length > FOOTER_BYTES_MAX {
        return Err(truncated());
    }
    let footer_start = footer_end.checked_sub(footer_length.into()).ok_or_else(truncated)?;
    let mut footer = vec![0; footer_length as usize];
    file.read_exact_at(&mut footer, footer_start)?;
    let checksum = serde_json::from_slice::<Footer>(&footer)?.crc;
    footer.extend(trailer.as_flattened());
    Ok(Content { length: footer_start, checksum, following: footer })
}

/// Whether a file belongs to an index. Only earlier versions of Cairn wrote the files `closed` and `damaged`.
fn is_index_file(name: &str) -> bool {
    is_segment_file(name) || [META_FILE, MANAGED_FILE, "closed", "damaged"].contains(&name)
}

/// Whether a file belongs to a segment. Its name then begins with the segment's UUID, without hyphens.
fn is_segment_file(name: &str) -> bool {
    let stem = name.split('.').next().unwrap_or_default();
    stem.len() == 32 && stem.bytes().all(|byte| byte.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use cairn_testing::Scratch;
    use tantivy::{index::SegmentId, schema::Schema};

    use super::*;

    #[test]
    fn a_merged_segment_has_the_files_that_it_has_after_a_restart() {
        let index = Index::create_in_ram(Schema::builder().build());
        let mut metas = index.load_metas().unwrap();
        metas.segments.push(index.new_segment_meta(SegmentId::generate_random(), 1));
        let merged = segment_files(&metas).len();
        // A segment that is loaded from `meta.json` lists no temporary file either.
        metas.segments[0].untrack_temp_docstore();
        assert_eq!(merged, segment_files(&metas).len());
    }

    #[test]
    fn an_index_that_cannot_be_examined_does_not_count_as_removed() {
        let scratch = Scratch::new("remove-index");
        remove_index(&scratch.0.join("absent")).unwrap();
        fs::write(scratch.0.join("file"), b"").unwrap();
        remove_index(&scratch.0.join("file")).unwrap();
        remove_index(&scratch.0.join("file/")).unwrap();

        // A link to itself makes `stat` fail, as a failing disk does.
        let link = scratch.0.join("link");
        std::os::unix::fs::symlink(&link, &link).unwrap();
        remove_index(&link).unwrap_err();
    }
}
