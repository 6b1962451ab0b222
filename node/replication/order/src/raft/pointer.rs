//! The file with the snapshot pointer: openraft's metadata of the last snapshot, as JSON. A snapshot has no data
//! here, and only names the entry after which the log goes on; see [`super::machine`].

use std::{
    fs,
    io::{self, Write},
    path::Path,
};

use cairn_base::files::{self, FileKind};
use cairn_ledger::ids::ChainId;

use super::{
    sealed::{seal, unseal},
    segments::{Corruption, LogOpenError},
    types::{RECORD_BYTES_MAX, SnapshotMeta},
};

pub(super) const FILE: &str = "pointer";

/// Reads the pointer; `None` before the first snapshot.
pub(super) fn read(
    directory: &Path,
    chain: &ChainId,
) -> Result<Option<SnapshotMeta>, LogOpenError> {
    let path = directory.join(FILE);
    let bytes = match fs::read(&path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error.into()),
    };
    let body = unseal(chain, &bytes, RECORD_BYTES_MAX);
    match body.and_then(|body| serde_json::from_slice(body).ok()) {
        Some(meta) => Ok(Some(meta)),
        None => Err(Corruption::new(&path, 0, "the snapshot pointer is damaged").into()),
    }
}

/// Replaces the pointer, atomically and durably.
pub(super) fn write(directory: &Path, chain: &ChainId, meta: &SnapshotMeta) -> io::Result<()> {
    let body = serde_json::to_vec(meta)?;
    let sealed = seal(chain, &body);
    files::replace(&directory.join(FILE), FileKind::State, |file| file.write_all(&sealed))
}
