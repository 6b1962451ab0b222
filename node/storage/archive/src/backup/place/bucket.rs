//! The files of a backup in S3, Google Cloud Storage or Azure.

use std::{
    collections::BTreeMap,
    ops::Range,
    sync::{
        OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

use futures_util::TryStreamExt;
use object_store::{
    Error, GetOptions, ObjectStore, ObjectStoreExt, ObjectStoreScheme, PutMode,
    Result as StoreResult, UpdateVersion, path::Path as ObjectPath,
};
use tokio::runtime::Runtime;

use super::{
    FileVersion, client,
    refusal::{code, is_retained, may_need_checksum, reason, unless_missing},
};
use crate::backup::{
    Notice,
    credentials::{Cloud, Variables},
};

pub(super) struct Bucket {
    pub(super) url: String,
    prefix: ObjectPath,
    cloud: Cloud,
    settings: Variables,
    store: Box<dyn ObjectStore>,
    /// The client for uploads, once the server has asked for checksums.
    with_checksums: OnceLock<Box<dyn ObjectStore>>,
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
        let cloud = Cloud::of_scheme(parsed.scheme());
        let cloud = cloud.ok_or_else(|| crate::Error::UnknownScheme(url.to_owned()))?;
        let (_, prefix) = ObjectStoreScheme::parse(&parsed).map_err(|it| fail(it.to_string()))?;
        let settings = cloud.settings(&parsed)?;
        let store = client::build(cloud, url, &settings).map_err(|error| fail(reason(&error)))?;
        Ok(Self {
            url: url.trim_end_matches('/').to_owned(),
            prefix,
            cloud,
            settings,
            store,
            with_checksums: OnceLock::new(),
            runtime,
            has_conditions: true.into(),
        })
    }

    fn path(&self, file: &str) -> ObjectPath {
        file.split('/').fold(self.prefix.clone(), |path, part| path.join(part))
    }

    pub(super) fn get(&self, file: &str) -> StoreResult<Option<FileVersion>> {
        unless_missing(self.runtime.block_on(async {
            let found = self.store.get(&self.path(file)).await?;
            let e_tag = found.meta.e_tag.clone();
            let version = found.meta.version.clone();
            let content = found.bytes().await?.into();
            Ok(FileVersion::new(content, Some(UpdateVersion { e_tag, version })))
        }))
    }

    pub(super) fn get_range(&self, file: &str, range: Range<u64>) -> StoreResult<Option<Vec<u8>>> {
        match self.runtime.block_on(self.store.get_range(&self.path(file), range)) {
            // The file ends before the range.
            Err(error) if code(&error).as_deref() == Some("InvalidRange") => Ok(Some(Vec::new())),
            found => unless_missing(found.map(Vec::from)),
        }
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
                Ok(tag) => return Ok(Some(FileVersion::new(content, Some(tag)))),
                Err(error) if is_retained(&error) => {
                    return if expected.is_some() { Err(error) } else { Ok(None) };
                }
                Err(Error::AlreadyExists { .. } | Error::Precondition { .. }) => return Ok(None),
                Err(Error::NotImplemented { .. }) => {}
                Err(error) if code(&error).as_deref() == Some("NotImplemented") => {}
                Err(error) => return Err(error),
            }
            notify(Notice::NoConditionalWrites);
            self.has_conditions.store(false, Ordering::Relaxed);
        }
        if !self.has(file, expected)? {
            return Ok(None);
        }
        let tag = self.write(file, &content, PutMode::Overwrite)?;
        Ok(Some(FileVersion::new(content, Some(tag))))
    }

    /// Whether a file has the expected content, where `None` is no file.
    pub(super) fn has(&self, file: &str, expected: Option<&FileVersion>) -> StoreResult<bool> {
        Ok(self.get(file)?.as_ref().map(|it| &it.content) == expected.map(|it| &it.content))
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

    pub(super) fn version(&self, file: &str) -> StoreResult<Option<String>> {
        let found = unless_missing(self.runtime.block_on(self.store.head(&self.path(file))))?;
        Ok(found.and_then(|it| it.version))
    }

    pub(super) fn may_keep(&self, file: &str, version: &str) -> bool {
        let options =
            GetOptions { version: Some(version.to_owned()), head: true, ..GetOptions::default() };
        let found = self.runtime.block_on(self.store.get_opts(&self.path(file), options));
        !matches!(unless_missing(found), Ok(None))
    }

    fn write(&self, file: &str, content: &[u8], mode: PutMode) -> StoreResult<UpdateVersion> {
        let path = self.path(file);
        let upload = |store: &dyn ObjectStore| {
            let put = store.put_opts(&path, content.to_vec().into(), mode.clone().into());
            self.runtime.block_on(put).map(UpdateVersion::from)
        };
        if let Some(store) = self.with_checksums.get() {
            return upload(&**store);
        }
        match upload(&*self.store) {
            Err(error) if self.cloud == Cloud::Aws && may_need_checksum(&error) => {
                let mut settings = self.settings.clone();
                settings.insert("AWS_CHECKSUM_ALGORITHM".to_owned(), "sha256".to_owned());
                let store = client::build(self.cloud, &self.url, &settings)?;
                upload(&**self.with_checksums.get_or_init(|| store))
            }
            done => done,
        }
    }
}
