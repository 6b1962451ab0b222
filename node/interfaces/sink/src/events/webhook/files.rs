//! Locks and durable writes in the state directory.

use std::{
    fs::{self, File, TryLockError},
    io::{self, Write},
    path::Path,
};

use cairn_base::{
    exit::{ExitCode, Failure},
    files::{self, FileKind, in_file, is_full},
};
use cairn_feed::SinkError;
use tokio::task::spawn_blocking;

/// A full disk is retried. Other errors stop the sink.
pub(super) fn failed(path: &Path) -> impl Fn(io::Error) -> SinkError {
    move |error| match in_file(path)(error) {
        error if is_full(&error) => SinkError::retry(error),
        error => Failure::new(ExitCode::StorageFailed, error).into(),
    }
}

/// The lock lasts until the file is closed.
pub(super) fn lock(path: &Path) -> Result<File, SinkError> {
    let file = File::create(path).map_err(failed(path))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::Error(error)) => Err(failed(path)(error)),
        Err(TryLockError::WouldBlock) => {
            let why =
                format!("another process has locked {}; wait for it, or stop it", path.display());
            Err(Failure::new(ExitCode::DataDirectory, why).into())
        }
    }
}

/// Replaces a file atomically and durably. Only its owner can read it.
pub(super) async fn replace(path: &Path, content: String) -> Result<(), SinkError> {
    off_runtime(path, move |path| {
        files::replace(path, FileKind::Secret, |file| file.write_all(content.as_bytes()))
    })
    .await
}

/// Waits for the disk on another thread.
pub(super) async fn off_runtime(
    path: &Path,
    work: impl FnOnce(&Path) -> io::Result<()> + Send + 'static,
) -> Result<(), SinkError> {
    let owned = path.to_owned();
    spawn_blocking(move || work(&owned)).await.map_err(SinkError::stop)?.map_err(failed(path))
}

pub(super) fn read_json<T: serde::de::DeserializeOwned>(path: &Path) -> Result<T, SinkError> {
    serde_json::from_slice(&fs::read(path).map_err(failed(path))?).map_err(|why| {
        let why = format!(
            "{} is damaged ({why}); restore it, or remove it and send events again with --from, which is `from` in a node or a spec",
            path.display()
        );
        Failure::new(ExitCode::Corrupt, why).into()
    })
}
