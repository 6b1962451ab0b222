//! The cursor of a webhook, in a file that one process uses at a time.
//!
//! It is written after each event and synced once a second. So a killed process repeats at most one event, and a
//! loss of power those of one second.

use std::{
    fs::{self, File},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    time::Duration,
};

use cairn_base::{clock::Stopwatch, files::sync_directory_of};
use cairn_feed::{Ledger, SinkError};

use super::files::{self, failed};
use crate::events::{Start, cursor::Cursor};

const SYNC_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct PositionFile {
    path: PathBuf,
    file: File,
    cursor: Cursor,
    synced: Stopwatch,
    _lock: File,
}

impl PositionFile {
    pub(super) async fn open(
        directory: &Path,
        start: Start,
        ledger: &Ledger,
    ) -> Result<Self, SinkError> {
        fs::create_dir_all(directory).map_err(failed(directory))?;
        let _lock = files::lock(&directory.join("lock"))?;
        let path = directory.join("position.json");
        if !path.try_exists().map_err(failed(&path))? {
            files::replace(&path, record(start.cursor(ledger).await?)).await?;
            files::off_runtime(directory, sync_directory_of).await?;
        }
        let cursor = files::read_json(&path)?;
        let file = File::options().write(true).open(&path).map_err(failed(&path))?;
        Ok(Self { path, file, cursor, synced: Stopwatch::start(), _lock })
    }

    pub(super) fn cursor(&self) -> Cursor {
        self.cursor
    }

    pub(super) async fn write(&mut self, cursor: Cursor) -> Result<(), SinkError> {
        self.file.write_all_at(record(cursor).as_bytes(), 0).map_err(failed(&self.path))?;
        self.cursor = cursor;
        if self.synced.elapsed() >= SYNC_INTERVAL {
            self.sync().await?;
        }
        Ok(())
    }

    pub(super) async fn sync(&mut self) -> Result<(), SinkError> {
        let file = self.file.try_clone().map_err(failed(&self.path))?;
        files::off_runtime(&self.path, move |_| file.sync_data()).await?;
        self.synced = Stopwatch::start();
        Ok(())
    }
}

/// All records have one length and lie in one sector, so that a write replaces the record as a whole.
fn record(cursor: Cursor) -> String {
    format!("{:319}\n", cursor.to_json())
}
