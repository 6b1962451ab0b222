//! Finds erased text in files and answers, also where it is compressed.

use std::{
    fs,
    io::Read,
    path::{Path, PathBuf},
};

use cairn_testing::files_below;
use memchr::memmem;

/// Whether the bytes have one of the words, or a stream of gzip or zstd in them has. An index of words stores their
/// first letters apart, so this looks for the rest.
pub(crate) fn has_any(bytes: &[u8], words: &[impl AsRef<str>]) -> bool {
    let has = |bytes: &[u8]| {
        words.iter().any(|word| memmem::find(bytes, &word.as_ref().as_bytes()[3..]).is_some())
    };
    let mut plain = Vec::new();
    for at in memmem::find_iter(bytes, &[0x1f, 0x8b, 8]) {
        let _ = flate2::read::GzDecoder::new(&bytes[at..]).read_to_end(&mut plain);
    }
    for at in memmem::find_iter(bytes, &[0x28, 0xb5, 0x2f, 0xfd]) {
        let _ = zstd::Decoder::new(&bytes[at..]).unwrap().read_to_end(&mut plain);
    }
    has(bytes) || has(&plain)
}

/// The files below a directory that have one of the words.
pub(crate) fn files_with_any(directory: &Path, words: &[impl AsRef<str>]) -> Vec<PathBuf> {
    let has = |path: &PathBuf| {
        // Most of a segment is zeros. A running node may have removed the file.
        let bytes = fs::read(path).unwrap_or_default();
        let used =
            bytes.chunks(4096).rposition(|it| it != [0; 4096]).map_or(0, |it| (it + 1) * 4096);
        has_any(&bytes[..used.min(bytes.len())], words)
    };
    files_below(directory).into_iter().filter(has).collect()
}
