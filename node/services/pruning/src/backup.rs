//! Reads what a backup has, on a thread of its own, because a bucket may take minutes to answer.

use std::{
    error::Error,
    io,
    path::Path,
    sync::{Arc, Weak},
    thread::{self, Thread},
    time::Duration,
};

use cairn_archive::backup::{FileChecks, Inspection, Manifest, Place};
use cairn_base::{backoff::Backoff, clock::Stopwatch, text};
use cairn_ledger::ids::{BlockId, ChainId, Height};
use cairn_store::Store;
use parking_lot::Mutex;
use serde::Deserialize;

use crate::{BackupSource, Hold, LOG_TARGET, contradicts};

/// The intervals between readings.
const FILES_EVERY: Duration = Duration::from_secs(2);
const BUCKET_EVERY: Duration = Duration::from_secs(60);

/// An older reading counts for nothing.
const VALID_FOR: Duration = Duration::from_secs(300);

/// After this time, the files of blocks that are not dropped yet are checked again.
const INTACT_FOR: Duration = Duration::from_secs(3600);

/// The longest pause before a failed check is repeated. Each check downloads a whole file.
const RETRY_MAX: Duration = Duration::from_secs(900);

/// What a backup says about itself. Damage lowers both heights.
#[derive(Clone, Debug, Deserialize)]
pub(crate) struct BackupClaim {
    pub(crate) chain_id: String,
    pub(crate) verified: u64,
    /// The same with incremental verifications. They prove that the backup has the blocks which this node has executed.
    #[serde(default)]
    pub(crate) checked: u64,
    /// The height of `block`.
    pub(crate) certified: u64,
    pub(crate) block: BlockId,
}

impl BackupClaim {
    fn of(manifest: &Manifest) -> Self {
        let Manifest { chain_id, verified, certified, block, .. } = manifest;
        Self {
            chain_id: chain_id.clone(),
            verified: *verified,
            checked: manifest.checked(),
            certified: *certified,
            block: *block,
        }
    }

    /// The height up to which the backup has verified the blocks of this store, or why it counts for nothing.
    pub(crate) fn covers(&self, store: &dyn Store, chain: ChainId) -> Result<Height, &'static str> {
        if self.chain_id != chain.to_string() {
            Err("the backup is of another chain")
        } else if self.certified == 0 {
            Err("the backup is empty or damaged")
        } else if self.verified == 0 {
            Err("the backup was never verified")
        } else if contradicts(store, Height(self.certified), self.block) {
            Err("the backup ends with a block that this node does not have")
        } else {
            Ok(self.verified_to())
        }
    }

    fn verified_to(&self) -> Height {
        Height(self.verified.max(self.checked).min(self.certified))
    }
}

/// Reads a backup, and checks its files with the manifest of the last reading.
struct Reader<'a> {
    source: &'a BackupSource,
    inspection: Inspection,
    manifest: Option<Arc<Manifest>>,
    checks: Option<FileChecks>,
}

impl Reader<'_> {
    fn read(&mut self) -> Result<BackupClaim, Box<dyn Error>> {
        self.manifest = None;
        self.checks = None;
        if let BackupSource::ResultFile(file) = self.source {
            return Ok(serde_json::from_str(&text::read(file)?)?);
        }
        let manifest = self.inspection.list(&open(self.source)?)?;
        Ok(BackupClaim::of(self.manifest.insert(manifest)))
    }

    /// Returns the last block of the file that has a block.
    fn check_file(&mut self, height: u64) -> Result<u64, Box<dyn Error>> {
        let checks = match &mut self.checks {
            Some(checks) => checks,
            none => {
                let place = open(self.source)?;
                let manifest = self.manifest.as_ref().ok_or("the backup cannot be read")?;
                none.insert(FileChecks::new(place, manifest))
            }
        };
        Ok(checks.check(height)?.ok_or("the backup has become shorter")?)
    }
}

fn open(source: &BackupSource) -> Result<Place, Box<dyn Error>> {
    let place = match source {
        BackupSource::ResultFile(_) => {
            return Err("the result of a verification has no blocks".into());
        }
        BackupSource::Directory(directory) => directory,
        BackupSource::Bucket(url) => Path::new(url),
    };
    Ok(Place::open(place, |_, _| {})?)
}

/// When a reading began, and its result unless it has failed.
type Reading = (Stopwatch, Option<BackupClaim>);

/// The checks of the files whose blocks the node is about to drop.
#[derive(Default)]
struct Checks {
    dropped_to: Height,
    wanted_to: Height,
    /// When the first of consecutive checks began, and the last block that they cover.
    intact: Option<(Stopwatch, Height)>,
    /// Whether the last check has failed.
    has_failed: bool,
}

impl Checks {
    fn intact_to(&mut self) -> Height {
        self.intact.take_if(|(since, to)| *to <= self.dropped_to || since.elapsed() >= INTACT_FOR);
        self.intact.as_ref().map_or(self.dropped_to, |(_, to)| *to)
    }

    fn next(&mut self) -> Option<Height> {
        Some(self.intact_to().next()).filter(|it| *it <= self.wanted_to)
    }
}

#[derive(Default)]
struct Shared {
    reading: Mutex<Option<Reading>>,
    /// That of the last reading, with the damage that was visible.
    manifest: Mutex<Option<Arc<Manifest>>>,
    checks: Mutex<Checks>,
}

/// The last reading of a backup, and the checks of its files. Its thread ends when this is dropped.
pub(crate) struct BackupWatch {
    shared: Arc<Shared>,
    thread: Thread,
}

impl BackupWatch {
    pub(crate) fn start(source: BackupSource) -> io::Result<Self> {
        let shared = Arc::<Shared>::default();
        let weak = Arc::downgrade(&shared);
        let thread = thread::Builder::new().name("backup-watch".to_owned());
        let thread = thread.spawn(move || watch(&source, &weak))?.thread().clone();
        Ok(Self { shared, thread })
    }

    pub(crate) fn claim(&self) -> Result<BackupClaim, &'static str> {
        let last = self.shared.reading.lock();
        let valid = last.as_ref().filter(|(read, _)| read.elapsed() < VALID_FOR);
        valid.and_then(|(_, claim)| claim.clone()).ok_or("the backup is missing or cannot be read")
    }

    /// The manifest of a reading that still counts.
    pub(crate) fn manifest(&self) -> Option<Arc<Manifest>> {
        self.claim().ok().and_then(|_| self.shared.manifest.lock().clone())
    }

    /// Has the files of the blocks after `dropped_to` checked, up to `wanted_to`. The hold ends with the last intact one.
    ///
    /// A joining node has nothing to lose from the first block that it is `lacking`.
    pub(crate) fn check(
        &self,
        dropped_to: Height,
        wanted_to: Height,
        lacking: Option<Height>,
    ) -> Option<Hold> {
        let own_to = Height(lacking.map_or(u64::MAX, |it| it.0.saturating_sub(1)));
        let mut checks = self.shared.checks.lock();
        (checks.dropped_to, checks.wanted_to) = (dropped_to, wanted_to.min(own_to));
        if checks.next().is_some() {
            self.thread.unpark();
        }
        let intact_to = checks.intact_to();
        let file = format!("the backup's file with block {}", intact_to.next());
        let why = if checks.has_failed {
            format!("{file} is damaged or cannot be read; the log has the reason")
        } else {
            format!("{file} is being checked")
        };
        (intact_to < own_to).then_some((intact_to, why))
    }

    /// Whether the backup is not read yet, or claims to have this block verified. That allows no pruning.
    pub(crate) fn may_have(&self, chain: ChainId, height: Height) -> bool {
        let is_unread = self.shared.reading.lock().is_none();
        let has_block =
            |it: BackupClaim| it.chain_id == chain.to_string() && it.verified_to() >= height;
        is_unread || self.claim().is_ok_and(has_block)
    }

    /// A watch that keeps this reading.
    #[cfg(test)]
    pub(crate) fn fixed(reading: Option<Reading>) -> Self {
        let shared = Shared { reading: Mutex::new(reading), ..Shared::default() };
        Self { shared: Arc::new(shared), thread: thread::current() }
    }
}

/// Reads the backup regularly, and checks its files in between.
fn watch(source: &BackupSource, shared: &Weak<Shared>) {
    let pause = if matches!(source, BackupSource::Bucket(_)) { BUCKET_EVERY } else { FILES_EVERY };
    let mut unread_because = None;
    let mut unchecked_because = None;
    let mut backoff = Backoff::new(pause, RETRY_MAX);
    let mut retry = None::<(Stopwatch, Duration)>;
    let mut reader =
        Reader { source, inspection: Inspection::default(), manifest: None, checks: None };
    while let Some(shared) = shared.upgrade() {
        let begun = Stopwatch::start();
        let claim = reader.read();
        if let Some(why) = new_error(&claim, &mut unread_because) {
            tracing::warn!(target: LOG_TARGET, why, "the backup of retention cannot be read");
        }
        let claim = claim.ok();
        let is_readable = claim.is_some();
        let read = Stopwatch::start();
        shared.manifest.lock().clone_from(&reader.manifest);
        *shared.reading.lock() = Some((begun, claim));
        while let Some(left) = pause.checked_sub(read.elapsed()) {
            let is_due = retry.as_ref().is_none_or(|(failed, after)| failed.elapsed() >= *after);
            let next = shared.checks.lock().next().filter(|_| is_readable && is_due);
            let Some(Height(height)) = next else {
                thread::park_timeout(left);
                continue;
            };
            let begun = Stopwatch::start();
            let last = reader.check_file(height);
            if let Some(why) = new_error(&last, &mut unchecked_because) {
                tracing::warn!(target: LOG_TARGET, why, "keeps blocks whose file in the backup has failed a check");
            }
            let last = last.ok();
            if last.is_some() {
                backoff.reset();
            }
            retry = last.is_none().then(|| (Stopwatch::start(), backoff.next_pause()));
            let mut checks = shared.checks.lock();
            checks.has_failed = last.is_none();
            // The earlier checks may have expired meanwhile.
            if let Some(last) = last.filter(|_| checks.intact_to().next().0 >= height) {
                checks.intact.get_or_insert((begun, Height(last))).1 = Height(last);
            }
        }
    }
}

/// The error, unless it is the last one again. It is for the log only: clients see the status, and must not learn paths.
fn new_error<T>(result: &Result<T, Box<dyn Error>>, last: &mut Option<String>) -> Option<String> {
    let error = result.as_ref().err().map(ToString::to_string);
    let is_new = error != *last;
    last.clone_from(&error);
    error.filter(|_| is_new)
}
