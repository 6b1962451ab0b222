//! The files of a backup in S3, Google Cloud Storage or Azure.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use futures_util::TryStreamExt;
use object_store::{
    Error, ObjectStore, ObjectStoreExt, PutMode, Result as StoreResult, UpdateVersion,
    parse_url_opts, path::Path as ObjectPath,
};
use tokio::runtime::Runtime;

use super::FileVersion;
use crate::backup::{Notice, credentials};

pub(super) struct Bucket {
    pub(super) url: String,
    prefix: ObjectPath,
    store: Arc<dyn ObjectStore>,
    runtime: Runtime,
    /// Whether the server may support conditional writes.
    has_conditions: AtomicBool,
}

impl Bucket {
    pub(super) fn open(url: &str) -> Result<Self, crate::Error> {
        let fail = |reason| crate::Error::Bucket { url: url.to_owned(), reason };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| fail(error.to_string()))?;
        // The client of object stores takes the default.
        let _ = rustls::crypto::ring::default_provider().install_default();
        let parsed = url::Url::parse(url).map_err(|error| fail(error.to_string()))?;
        if !["s3", "s3a", "gs", "az", "azure", "abfs", "abfss"].contains(&parsed.scheme()) {
            return Err(crate::Error::UnknownScheme(url.to_owned()));
        }
        let options = credentials::options(parsed.scheme())?;
        let _within = runtime.enter();
        let (store, prefix) =
            parse_url_opts(&parsed, options).map_err(|error| fail(reason(&error)))?;
        drop(_within);
        let url = url.trim_end_matches('/').to_owned();
        Ok(Self { url, prefix, store: store.into(), runtime, has_conditions: true.into() })
    }

    fn path(&self, file: &str) -> ObjectPath {
        file.split('/').fold(self.prefix.clone(), |path, part| path.join(part))
    }

    pub(super) fn get(&self, file: &str) -> StoreResult<Option<FileVersion>> {
        unless_missing(self.runtime.block_on(async {
            let found = self.store.get(&self.path(file)).await?;
            let (e_tag, version) = (found.meta.e_tag.clone(), found.meta.version.clone());
            let content = found.bytes().await?.into();
            Ok(FileVersion { content, tag: Some(UpdateVersion { e_tag, version }) })
        }))
    }

    pub(super) fn put(&self, file: &str, content: &[u8]) -> StoreResult<()> {
        self.write(file, content, PutMode::Overwrite).map(drop)
    }

    /// Returns `None` if the file is not as expected.
    pub(super) fn put_if(
        &self,
        file: &str,
        content: Vec<u8>,
        expected: Option<&FileVersion>,
        notify: impl Fn(Notice<'_>),
    ) -> StoreResult<Option<FileVersion>> {
        if self.has_conditions.load(Ordering::Relaxed) {
            let mode = expected.and_then(|it| it.tag.clone());
            match self.write(file, &content, mode.map_or(PutMode::Create, PutMode::Update)) {
                Ok(tag) => return Ok(Some(FileVersion { content, tag: Some(tag) })),
                Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) => return Ok(None),
                Err(Error::NotImplemented { .. }) => {}
                Err(error) if code(&error).as_deref() == Some("NotImplemented") => {}
                Err(error) => return Err(error),
            }
            notify(Notice::NoConditionalWrites);
            self.has_conditions.store(false, Ordering::Relaxed);
        }
        if self.get(file)?.as_ref().map(|it| &it.content) != expected.map(|it| &it.content) {
            return Ok(None);
        }
        let tag = self.write(file, &content, PutMode::Overwrite)?;
        Ok(Some(FileVersion { content, tag: Some(tag) }))
    }

    pub(super) fn remove(&self, file: &str) -> StoreResult<()> {
        unless_missing(self.runtime.block_on(self.store.delete(&self.path(file)))).map(drop)
    }

    pub(super) fn list(&self, folder: &str) -> StoreResult<BTreeMap<String, u64>> {
        let found = self.store.list(Some(&self.path(folder))).map_ok(|found| {
            (format!("{folder}/{}", found.location.filename().unwrap_or_default()), found.size)
        });
        self.runtime.block_on(found.try_collect())
    }

    pub(super) fn size(&self, file: &str) -> StoreResult<Option<u64>> {
        let found = unless_missing(self.runtime.block_on(self.store.head(&self.path(file))))?;
        Ok(found.map(|it| it.size))
    }

    fn write(&self, file: &str, content: &[u8], mode: PutMode) -> StoreResult<UpdateVersion> {
        let (path, content) = (self.path(file), content.to_vec().into());
        self.runtime.block_on(self.store.put_opts(&path, content, mode.into())).map(Into::into)
    }
}

/// What the server or the network said, after the kind of error.
pub(super) fn reason(error: &Error) -> String {
    let kind = match error {
        Error::PermissionDenied { .. } => "access is denied: ",
        Error::Unauthenticated { .. } => "the credentials are wrong or missing: ",
        _ if lacks_bucket(error) => "there is no such bucket: ",
        _ => "",
    };
    let text = cause(error);
    let line = element(&text, "Message").unwrap_or(&text).split_whitespace();
    let line = line.collect::<Vec<_>>().join(" ");
    format!("{kind}{}", line.chars().take(300).collect::<String>())
}

/// `None` for a file that is not there. A bucket that is not there has the same status, and is an error.
fn unless_missing<T>(result: StoreResult<T>) -> StoreResult<Option<T>> {
    match result {
        Err(error @ Error::NotFound { .. }) if !lacks_bucket(&error) => Ok(None),
        result => result.map(Some),
    }
}

fn lacks_bucket(error: &Error) -> bool {
    matches!(code(error).as_deref(), Some("NoSuchBucket" | "ContainerNotFound"))
}

/// The error code in the server's response. The client has the body only as a part of its message.
fn code(error: &Error) -> Option<String> {
    element(&cause(error), "Code").map(str::to_owned)
}

/// The innermost cause.
fn cause(error: &Error) -> String {
    let mut cause: &dyn std::error::Error = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    cause.to_string()
}

/// The text of an element of the XML with which the servers answer.
fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    Some(xml.split_once(&format!("<{name}>"))?.1.split_once(&format!("</{name}>"))?.0)
}
