//! Opens the directory of a member. A directory that cannot be read is renamed, and replaced by an
//! empty log, which the other members fill again.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
};

use bytes::Bytes;
use cairn_base::files::{in_file, sync_directory, sync_directory_of};
use cairn_ledger::ids::ChainId;
use openraft::{EmptyNode, Membership};

use super::{
    OrderOpenError, RaftConfig,
    high_water::{self, HighWaterMark, Newest},
    log::{Log, Sizes},
    machine::Machine,
    node_of,
    segments::OpenError,
    slots,
    types::{Kind, LogId, log_id, payload_bytes},
};

/// The file that marks the directory of a member.
const MARKER: &str = "member";

/// An opened directory.
pub(super) struct Opened {
    pub(super) log: Log,
    pub(super) machine: Machine,
    /// Whether the newest entry that the log had is known.
    pub(super) has_record: bool,
    /// The newest entry that it had.
    pub(super) had: Option<LogId>,
    /// Why entries are missing, and the new path of the old directory if it could not be used.
    pub(super) loss: Option<String>,
}

/// Opens the log of a member, even if parts of it are missing.
pub(super) fn open(config: &RaftConfig, sizes: Sizes) -> Result<Opened, OrderOpenError> {
    let directory = &config.directory;
    let failed = |error| OrderOpenError::Io(in_file(directory)(error));
    let recorded = high_water::read(&high_water::path(directory), &config.chain);
    let was_member = config.was_member || recorded.is_some() || is_there(&directory.join(MARKER));
    let is_missing = was_member && !may_be_there(&directory.join("vote"));
    let ((log, machine), why) = match open_files(directory, config.chain, sizes) {
        Ok(opened) => (opened, None),
        Err(error) => {
            let why = unusable(directory, error)?;
            let aside = set_aside(directory).map_err(failed)?;
            let opened =
                open_files(directory, config.chain, sizes).map_err(|error| match error {
                    OpenError::Io(error) => failed(error),
                    OpenError::Corrupt(corrupt) => failed(io::Error::other(corrupt)),
                })?;
            (opened, Some(format!("{why}; the old directory is now {}", aside.display())))
        }
    };
    let last = log.last().max(machine.pointed());
    let had = recorded.and_then(|newest| newest.entry).max(log.slots().committed());
    let had = had.filter(|had| Some(*had) > last);
    let reaches_blocks =
        last.map_or(0, |last| last.index) >= config.in_blocks.unwrap_or_default().0;
    let is_whole = why.is_none() && !is_missing && had.is_none() && reaches_blocks;
    let loss = why
        .or_else(|| is_missing.then(|| missing(directory)))
        .or_else(|| had.map(|had| describe_lost_entries(had, last)));
    prepare(config, &log, recorded, had).map_err(failed)?;
    let has_record = recorded.is_some() || !was_member || is_whole || config.in_blocks.is_none();
    Ok(Opened { log, machine, has_record, had, loss })
}

/// Checks the log of a member that does not run. One that cannot be read is set aside, so that the
/// next start fetches it from the other members. Returns what was wrong, also for a log that is gone.
pub(super) fn repair(directory: &Path, chain: ChainId) -> Result<Option<String>, OrderOpenError> {
    let was_member = high_water::read(&high_water::path(directory), &chain).is_some();
    if was_member && !may_be_there(&directory.join("vote")) {
        return Ok(Some(missing(directory)));
    } else if !is_there(directory) {
        return Ok(None);
    }
    let Err(error) = open_files(directory, chain, Sizes::default()) else { return Ok(None) };
    let why = unusable(directory, error)?;
    let aside =
        set_aside(directory).map_err(|error| OrderOpenError::Io(in_file(directory)(error)))?;
    Ok(Some(format!("{why}; the old directory is now {}", aside.display())))
}

/// Removes a closed log and its record, so that the next one begins empty.
pub(super) fn discard(directory: &Path) {
    // Ignore errors: a log that remains is found to diverge again.
    let _ = fs::remove_file(high_water::path(directory));
    let _ = fs::remove_dir_all(directory);
}

/// Compares the files of an open log with what was written. Returns what is damaged or missing.
pub(super) fn damage(directory: &Path, log: &Log) -> Option<String> {
    let is_pointer_lost = || slots::read_pointer(directory, log.chain()).is_err();
    let name = match log.slots().damaged(directory) {
        Some(name) => Some(name),
        None if !log.high_water().is_intact(&high_water::path(directory)) => Some("newest"),
        None if !is_there(&directory.join(MARKER)) => Some(MARKER),
        None => is_pointer_lost().then_some("pointer"),
    };
    let small =
        name.map(|name| format!("{}: {name} is not as it was written", directory.display()));
    small.or_else(|| log.damage().map(|corrupt| corrupt.to_string()))
}

/// Describes a log that had entries after its end.
pub(super) fn describe_lost_entries(had: LogId, last: Option<LogId>) -> String {
    let last = last.map_or(0, |last| last.index);
    format!("the log ends at entry {last} and had entry {}", had.index)
}

fn missing(directory: &Path) -> String {
    format!("RAFT_LOG_MISSING: {} is empty", directory.display())
}

fn is_there(path: &Path) -> bool {
    path.try_exists().unwrap_or(false)
}

/// Also true if the path cannot be accessed.
fn may_be_there(path: &Path) -> bool {
    path.try_exists().unwrap_or(true)
}

fn open_files(directory: &Path, chain: ChainId, sizes: Sizes) -> Result<(Log, Machine), OpenError> {
    fs::create_dir_all(directory)?;
    let newest = HighWaterMark::open(&high_water::path(directory), chain)?;
    let log = Log::open(directory, chain, sizes, newest)?;
    let machine = Machine::open(directory.to_owned(), chain, log.clone())?;
    Ok((log, machine))
}

/// Why a directory cannot be used. An error that would affect a new directory as well is returned
/// as `Err`.
fn unusable(directory: &Path, error: OpenError) -> Result<String, OrderOpenError> {
    /// Linux's error for a device that cannot read its data.
    const EIO: i32 = 5;
    match error {
        OpenError::Corrupt(corrupt) => Ok(corrupt.to_string()),
        OpenError::Io(error) => {
            use io::ErrorKind::{AlreadyExists, InvalidData, IsADirectory, NotADirectory};
            // `AlreadyExists` means that the path is a file.
            let kinds = [AlreadyExists, InvalidData, IsADirectory, NotADirectory];
            if kinds.contains(&error.kind()) || error.raw_os_error() == Some(EIO) {
                Ok(format!("{} cannot be read: {error}", directory.display()))
            } else {
                Err(OrderOpenError::Io(in_file(directory)(error)))
            }
        }
    }
}

/// Renames a damaged directory, so that the cause can be examined. Only the newest one is kept.
fn set_aside(directory: &Path) -> io::Result<PathBuf> {
    let aside = directory.with_extension("damaged");
    // If the old one cannot be removed, renaming fails with the reason.
    let _ = fs::remove_dir_all(&aside).or_else(|_| fs::remove_file(&aside));
    fs::rename(directory, &aside)?;
    sync_directory_of(directory)?;
    Ok(aside)
}

/// Restores the log's newest vote from the record, and adds the first entry to an empty log.
fn prepare(
    config: &RaftConfig,
    log: &Log,
    recorded: Option<Newest>,
    had: Option<LogId>,
) -> io::Result<()> {
    let vote = log.slots().vote().unwrap_or_default();
    let newest =
        recorded.map_or(vote, |newest| if newest.vote > vote { newest.vote } else { vote });
    if newest != vote {
        log.write_vote(&newest)?;
    } else {
        log.high_water().set_vote(vote)?;
    }
    log.high_water().set_lost(had)?;
    log.high_water().set_entry(log.last())?;
    if log.last().is_none() {
        log.write(vec![first_entry(config.validators)])?;
    }
    let marker = config.directory.join(MARKER);
    if !marker.exists() {
        fs::File::create(&marker)?.sync_all()?;
        sync_directory(&config.directory)?;
    }
    // A single validator with a complete log is the only one that can have entries, so it may keep
    // leading.
    if config.validators > 1 || had.is_some() {
        log.forget_own_election(node_of(config.me));
    }
    Ok(())
}

/// The first entry of every log of a chain: the members.
fn first_entry(validators: u16) -> (LogId, Kind, Bytes) {
    let members: BTreeMap<u64, EmptyNode> =
        (0..validators).map(|peer| (node_of(peer), EmptyNode {})).collect();
    let voters: BTreeSet<u64> = members.keys().copied().collect();
    let membership = Membership::new(vec![voters], members);
    let (kind, payload) = payload_bytes(&openraft::EntryPayload::Membership(membership));
    (log_id(0, 0, 0), kind, payload)
}
