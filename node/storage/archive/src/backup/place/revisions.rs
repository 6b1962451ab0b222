//! The manifest in a bucket whose retention policy forbids to replace objects.
//!
//! Once the bucket has refused to replace `manifest.json`, each change is a new file in `manifests/` with
//! the next number. The highest number counts. Of two commands that write one number, only one succeeds.

use object_store::{Error, Result as StoreResult};

use super::{
    FileVersion,
    bucket::Bucket,
    refusal::{code, is_denied, is_retained},
};
use crate::backup::{MANIFEST, Notice};

const FOLDER: &str = "manifests";

/// The newest manifest.
pub(super) fn get(bucket: &Bucket) -> StoreResult<Option<FileVersion>> {
    let revision = newest(bucket)?;
    Ok(bucket.get(&name(revision))?.map(|found| FileVersion { revision, ..found }))
}

/// Returns `None` if the newest manifest is not the expected one.
pub(super) fn put_if(
    bucket: &Bucket,
    content: Vec<u8>,
    expected: Option<&FileVersion>,
    notify: impl Fn(Notice<'_>),
) -> StoreResult<Option<FileVersion>> {
    let revision = expected.map_or(0, |it| it.revision) + 1;
    if revision == 1 {
        match bucket.put_if(MANIFEST, content.clone(), expected, &notify) {
            Err(error) if is_retained(&error) => {}
            done => return done,
        }
        // The refusal does not say whether the condition held.
        if !bucket.has(MANIFEST, expected)? {
            return Ok(None);
        }
        notify(Notice::ManifestRetained);
    }
    let written = bucket.put_if(&name(revision), content, None, notify)?;
    Ok(written.map(|written| FileVersion { revision, ..written }))
}

fn newest(bucket: &Bucket) -> StoreResult<u64> {
    let number = |name: &String| name.rsplit('/').next()?.strip_suffix(".json")?.parse().ok();
    match bucket.list(FOLDER) {
        Ok(files) => Ok(files.keys().filter_map(number).max().unwrap_or(0)),
        // Some servers answer so for a prefix without files.
        Err(error) if code(&error).as_deref() == Some("NoSuchKey") => Ok(0),
        // Credentials that may not list suffice for a place without revisions.
        Err(unlisted) if is_denied(&unlisted) => match bucket.size(&name(1)) {
            Ok(None) | Err(Error::PermissionDenied { .. }) => Ok(0),
            Ok(Some(_)) | Err(_) => Err(unlisted),
        },
        Err(error) => Err(error),
    }
}

fn name(revision: u64) -> String {
    if revision == 0 { MANIFEST.to_owned() } else { format!("{FOLDER}/{revision:012}.json") }
}
