//! Remembers that the backup has shown later blocks. Otherwise a start without the backup, as during its repair, would
//! sign their heights again.

use std::{
    fs,
    io::Write,
    path::{Path, PathBuf},
};

use cairn_base::files::{self, FileKind};
use cairn_history::History;
use cairn_ledger::ids::Height;
use serde::{Deserialize, Serialize};

use crate::LOG_TARGET;

const FILE: &str = "backup-height.json";

/// How far the backup has been seen to reach. It counts only in its epoch, so a recovery gives these blocks up.
pub(super) struct MissingBlocks {
    path: PathBuf,
    record: Record,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Record {
    /// The height of the block that has begun the epoch.
    epoch: u64,
    proven: u64,
    listed: u64,
}

impl MissingBlocks {
    pub(super) fn read(data: &Path, history: &History) -> Self {
        let path = data.join(FILE);
        let epoch = history.epoch().made.0;
        let saved = fs::read(&path).ok().and_then(|text| serde_json::from_slice(&text).ok());
        let saved = saved.filter(|record: &Record| record.epoch == epoch);
        Self { path, record: saved.unwrap_or(Record { epoch, ..Record::default() }) }
    }

    /// The highest block whose certificate the backup has shown. No outage or later manifest takes it back.
    pub(super) fn proven(&self) -> Height {
        Height(self.record.proven)
    }

    /// The last block that the manifest lists and that could not be read.
    pub(super) fn listed(&self) -> Height {
        Height(self.record.listed)
    }

    /// The higher of both.
    pub(super) fn last(&self) -> Height {
        self.proven().max(self.listed())
    }

    pub(super) fn raise_proven(&mut self, height: Height) {
        self.save(Record { proven: self.record.proven.max(height.0), ..self.record });
    }

    pub(super) fn set_listed(&mut self, height: Height) {
        self.save(Record { listed: height.0, ..self.record });
    }

    fn save(&mut self, record: Record) {
        if record == self.record {
            return;
        }
        self.record = record;
        let text = serde_json::to_vec(&record).expect("it has only numbers");
        let write = || files::replace(&self.path, FileKind::State, |file| file.write_all(&text));
        if let Err(error) = tokio::task::block_in_place(write) {
            tracing::warn!(target: LOG_TARGET, %error, "the height of the backup was not written");
        }
    }
}
