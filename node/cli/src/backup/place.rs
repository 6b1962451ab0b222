//! Where a backup is: a directory, or a part of a bucket in S3, Google Cloud Storage or Azure.

mod bucket;
mod directory;

use std::{
    collections::BTreeMap,
    fmt, fs,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
};

use object_store::UpdateVersion;

use self::bucket::{Bucket, reason};
use cairn_base::exit::{ExitCode, Failure};

pub(super) enum Place {
    Directory(PathBuf),
    Bucket(Bucket),
}

/// A file as it was read or written.
pub(super) struct FileVersion {
    pub(super) content: Vec<u8>,
    /// The name that a bucket has for this version.
    tag: Option<UpdateVersion>,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(directory) => directory.display().fmt(f),
            Self::Bucket(bucket) => f.write_str(&bucket.url),
        }
    }
}

impl Place {
    /// A directory, or a URL like `s3://bucket/prefix`.
    pub(super) fn open(name: &Path) -> Result<Self, Failure> {
        let url = name.to_str().filter(|name| name.contains("://"));
        match url.map(|url| url.strip_prefix("file://").ok_or(url)) {
            None => Ok(Self::Directory(name.to_owned())),
            Some(Ok(directory)) => Ok(Self::Directory(directory.into())),
            Some(Err(url)) => Bucket::open(url).map(Self::Bucket),
        }
    }

    /// An error that names a file.
    pub(super) fn fail(&self, file: &str, why: &str) -> Failure {
        Failure::general(format!("{self}/{file}: {why}"))
    }

    /// `None` if the file is not there.
    pub(super) fn get(&self, file: &str) -> Result<Option<FileVersion>, Failure> {
        let found = match self {
            Self::Directory(directory) => directory::unless_missing(fs::read(directory.join(file)))
                .map(|found| found.map(|content| FileVersion { content, tag: None }))
                .map_err(|error| error.to_string()),
            Self::Bucket(bucket) => bucket.get(file).map_err(|error| reason(&error)),
        };
        found.map_err(|why| self.fail(file, &format!("cannot be read: {why}")))
    }

    /// Writes a file durably, whole or not at all.
    pub(super) fn put(&self, file: &str, content: &[u8]) -> Result<(), Failure> {
        match self {
            Self::Directory(directory) => {
                directory::put(directory, file, content).map_err(|it| self.unwritable(file, &it))
            }
            Self::Bucket(bucket) => bucket.put(file, content).map_err(|it| self.refused(file, &it)),
        }
    }

    /// The same, if the file still is as `expected`, where `None` is no file. Returns `None` if it is not.
    pub(super) fn put_if(
        &self,
        file: &str,
        content: Vec<u8>,
        expected: Option<&FileVersion>,
    ) -> Result<Option<FileVersion>, Failure> {
        match self {
            Self::Directory(directory) => {
                let expected = expected.map(|it| &*it.content);
                let is_written = directory::put_if(directory, file, &content, expected);
                let is_written = is_written.map_err(|error| self.unwritable(file, &error))?;
                Ok(is_written.then_some(FileVersion { content, tag: None }))
            }
            Self::Bucket(bucket) => {
                bucket.put_if(file, content, expected).map_err(|error| self.refused(file, &error))
            }
        }
    }

    /// Removes a file, if it is there.
    pub(super) fn remove(&self, file: &str) -> Result<(), Failure> {
        let fail = |why: String| self.fail(file, &format!("cannot be removed: {why}"));
        match self {
            Self::Directory(directory) => match fs::remove_file(directory.join(file)) {
                Err(error) if error.kind() != ErrorKind::NotFound => Err(fail(error.to_string())),
                Ok(()) | Err(_) => Ok(()),
            },
            Self::Bucket(bucket) => bucket.remove(file).map_err(|error| fail(reason(&error))),
        }
    }

    /// The files in a folder: their names, which begin with the folder, and their sizes in bytes.
    pub(super) fn list(&self, folder: &str) -> Result<BTreeMap<String, u64>, Failure> {
        let found = match self {
            Self::Directory(directory) => {
                directory::list(directory, folder).map_err(|error| error.to_string())
            }
            Self::Bucket(bucket) => bucket.list(folder).map_err(|error| reason(&error)),
        };
        found.map_err(|why| self.fail(folder, &format!("cannot be listed: {why}")))
    }

    /// The size of a file in bytes; `None` if it is not there.
    pub(super) fn size(&self, file: &str) -> Result<Option<u64>, Failure> {
        let found = match self {
            Self::Directory(directory) => {
                directory::size(&directory.join(file)).map_err(|error| error.to_string())
            }
            Self::Bucket(bucket) => bucket.size(file).map_err(|error| reason(&error)),
        };
        found.map_err(|why| self.fail(file, &format!("cannot be read: {why}")))
    }

    fn unwritable(&self, file: &str, error: &io::Error) -> Failure {
        let code = ExitCode::Failed.or_full(error);
        Failure::new(code, format!("{self}/{file} cannot be written: {error}"))
    }

    fn refused(&self, file: &str, error: &object_store::Error) -> Failure {
        self.fail(file, &format!("cannot be written: {}", reason(error)))
    }
}
