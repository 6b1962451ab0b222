//! The traits through which openraft reads and writes the log.

use std::{
    fmt::Debug,
    io,
    ops::{Bound, Range, RangeBounds},
};

use openraft::{
    ErrorSubject, ErrorVerb, LogState, OptionalSend, RaftLogReader,
    storage::{LogFlushed, RaftLogStorage},
};

use super::{RaftLog, run_blocking};
use crate::raft::types::{Entry, LogId, LogRecord, RecordKind, StorageError, TypeConfig, Vote};

impl RaftLog {
    async fn read_entries(
        &self,
        indices: Range<u64>,
        max_bytes: usize,
    ) -> Result<Vec<Entry>, StorageError> {
        let records = self
            .read(indices, max_bytes)
            .await
            .map_err(|error| self.storage_error(ErrorSubject::Logs, ErrorVerb::Read, error))?;
        records.into_iter().map(decode_entry).collect()
    }

    /// The first of the new entries that does not follow its predecessor.
    fn find_gap(&self, entries: &[LogRecord]) -> Option<LogId> {
        let mut previous = self.last();
        for entry in entries {
            if previous.is_some_and(|previous| previous.index + 1 != entry.id.index) {
                return Some(entry.id);
            }
            previous = Some(entry.id);
        }
        None
    }
}

#[expect(clippy::result_large_err, reason = "openraft's traits want its error as it is")]
fn decode_entry(record: LogRecord) -> Result<Entry, StorageError> {
    let id = record.id;
    record.into_entry().ok_or_else(|| {
        let error = io::Error::new(io::ErrorKind::InvalidData, "an entry has an unknown format");
        StorageError::from_io_error(ErrorSubject::Log(id), ErrorVerb::Read, error)
    })
}

impl RaftLogReader<TypeConfig> for RaftLog {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, StorageError> {
        let start = match range.start_bound() {
            Bound::Included(start) => *start,
            Bound::Excluded(before_start) => before_start + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(last) => last.saturating_add(1),
            Bound::Excluded(end) => *end,
            Bound::Unbounded => u64::MAX,
        };
        self.read_entries(start..end, usize::MAX).await
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, StorageError> {
        self.read_entries(start..end, self.0.sizes.message).await
    }
}

impl RaftLogStorage<TypeConfig> for RaftLog {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, StorageError> {
        let index = self.0.index.lock();
        Ok(LogState { last_purged_log_id: index.purged(), last_log_id: index.last_id() })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        let log = self.clone();
        let vote = *vote;
        run_blocking(move || log.write_vote(&vote))
            .await
            .map_err(|error| self.storage_error(ErrorSubject::Vote, ErrorVerb::Write, error))
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        let Some(mut vote) = self.0.hard_state.vote() else { return Ok(None) };
        // A committed vote is an election that was won. See `RaftLog::forget_own_election`.
        if self.0.unelected_node.get() == Some(&vote.leader_id.node_id) {
            vote.committed = false;
        }
        Ok(Some(vote))
    }

    /// Not synced: after a restart with an old position, the leader sends the newer position.
    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), StorageError> {
        let Some(id) = committed else { return Ok(()) };
        let saved = self.0.hard_state.save_committed(&id);
        saved.map_err(|error| self.storage_error(ErrorSubject::Store, ErrorVerb::Write, error))
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, StorageError> {
        Ok(self.committed())
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: LogFlushed<TypeConfig>,
    ) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let records: Vec<_> =
            entries.into_iter().map(|entry| LogRecord::from_entry(&entry)).collect();
        // openraft trusts the leader's ids at committed positions, so a liar can make it pass entries
        // that do not continue the log. The error stops openraft. It is not recorded as a failure of
        // the log, because the disk is intact.
        if let Some(id) = self.find_gap(&records) {
            let error = io::Error::other("the entry does not continue the log");
            return Err(StorageError::from_io_error(
                ErrorSubject::Log(id),
                ErrorVerb::Write,
                error,
            ));
        }
        let log = self.clone();
        let written = run_blocking(move || log.write(records)).await;
        if let Err(error) = &written {
            self.record_failure(error);
        }
        self.prepare_spare();
        callback.log_io_completed(written);
        Ok(())
    }

    async fn truncate(&mut self, id: LogId) -> Result<(), StorageError> {
        let log = self.clone();
        run_blocking(move || log.write(vec![LogRecord::without_payload(id, RecordKind::Truncate)]))
            .await
            .map_err(|error| self.storage_error(ErrorSubject::Log(id), ErrorVerb::Delete, error))
    }

    async fn purge(&mut self, id: LogId) -> Result<(), StorageError> {
        let log = self.clone();
        run_blocking(move || log.purge_and_recycle(id))
            .await
            .map_err(|error| self.storage_error(ErrorSubject::Log(id), ErrorVerb::Delete, error))
    }
}
