//! The directory `erasure/`. No file in it has free-form data.
//!
//! | file | has |
//! |---|---|
//! | `notes`, `notes.tree/` | the table of the catalog, with the [`Notes`] as its state |
//! | `recheck` | how far finished erasures are checked again |
//! | `HEIGHT-INDEX` | on a node that prunes, an erasure, so that the catalog can be made again without its block |
//! | `expiring/` | on a node that prunes, the ids of what is to be erased after a period |
//!
//! Each file but the table is JSON after its SHA-256. So was `notes` in earlier versions, which had no table.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use cairn_base::salvage::is_unreadable;
use cairn_ledger::{
    block::Place,
    erasure::CommittedErasure,
    ids::{BlockId, Height, TransactionId},
};
use cairn_store::{
    Located, Store, StoreError, erasure_table::StoredErasure, paged::ResumePoint, replace,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use sha2::{Digest, Sha256};

use crate::{
    LOG_TARGET,
    catalog::{Catalog, Slot},
    recheck::Position,
};

const NOTES: &str = "notes";
const RECHECK: &str = "recheck";
const EXPIRING: &str = "expiring";

/// The number of heights in a word of bits. A file in `expiring/` is for one period and one word.
const WORD_HEIGHTS: u64 = 64;

/// What the blocks up to one have.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Notes {
    pub(crate) scanned: Height,
    /// The last block that was pruned without being read.
    pub(crate) skipped: Height,
    /// Whether pruning has taken nothing from these notes.
    #[serde(default)]
    pub(crate) is_whole: bool,
    /// The last block that could be read.
    pub(crate) last: Option<(Height, BlockId)>,
    /// Whether the catalog may lack erasures that only their own files have.
    #[serde(default)]
    pub(crate) lacks_kept: bool,
    /// The erasures from here on may lack their own files, because the node did not prune when it read them.
    #[serde(default)]
    pub(crate) unkept_from: Option<Slot>,
    /// Whether an erasure names a transaction that a later block may commit.
    #[serde(default)]
    pub(crate) has_uncommitted: bool,
    /// It is filled only in the saved notes.
    #[serde(default)]
    pub(crate) unfinished: Unfinished,
    /// The blocks whose abandoned marks are accepted.
    pub(crate) abandoned: Heights,
    /// The places and ids of transactions that false marks have hidden, until the search index has them again.
    #[serde(default)]
    pub(crate) hidden: BTreeSet<(Height, u32, TransactionId)>,
    /// Whether a class has a period of retention.
    pub(crate) has_periods: bool,
    /// By a period in seconds, a height before which no block has data that is yet to be erased after it.
    #[serde(default)]
    pub(crate) expiring_from: BTreeMap<u64, Height>,
    /// By a period, the height up to which `expiring/` has these blocks.
    #[serde(default)]
    pub(crate) kept_to: BTreeMap<u64, Height>,
    /// The last skipped block of which the other validators have said what expires.
    #[serde(default)]
    pub(crate) handed_over_to: Height,
    /// Whether too few of them had a whole list.
    #[serde(default)]
    pub(crate) is_handover_partial: bool,
}

impl Notes {
    /// Records that a block has data that is to be erased after a period.
    pub(crate) fn add_expiring(
        &mut self,
        catalog: &Catalog,
        period: u64,
        height: Height,
    ) -> Result<(), StoreError> {
        let from = self.expiring_from.entry(period).or_insert(height);
        *from = height.min(*from);
        catalog.set_expiring(period, height, true)
    }

    fn add_all_expiring(&mut self, catalog: &Catalog, by_period: &BTreeMap<u64, Heights>) {
        for (period, heights) in by_period {
            for height in heights.iter() {
                self.add_expiring(catalog, *period, height).expect("a new catalog is in memory");
            }
        }
    }
}

/// The work that a start continues.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Unfinished {
    /// The blocks that could not be read, and those with marks that are not proven.
    pub(crate) unread: Heights,
    /// The erasures whose targets were not looked up yet.
    pub(crate) unlocated: BTreeSet<Slot>,
    /// The erasures of the backlog.
    pub(crate) erasures: BTreeSet<Slot>,
    /// Its blocks, and the damaged ones.
    pub(crate) blocks: Heights,
}

/// The fields that only the notes of earlier versions have.
#[derive(Deserialize)]
struct EarlierNotes {
    /// The blocks with erasures or marks, and those that could not be read.
    notable: Heights,
    refusals: Heights,
    expiring: BTreeMap<u64, Heights>,
}

/// The transactions of one block that expire after one period.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Expiring {
    pub(crate) time_ms: u64,
    /// The asset and the id of each.
    pub(crate) transactions: Vec<(TransactionId, TransactionId)>,
}

impl Expiring {
    /// Adds another list of the same block. The later time counts, because an erasure that comes too early covers nothing.
    pub(crate) fn merge(&mut self, other: Self) {
        self.time_ms = self.time_ms.max(other.time_ms);
        self.transactions.extend(other.transactions);
        self.transactions.sort_unstable();
        self.transactions.dedup();
    }
}

/// A file in `expiring/`, by heights.
pub(crate) type ExpiringFile = BTreeMap<u64, Expiring>;

/// A set of heights, as a bit for each.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Heights(BTreeMap<u64, u64>);

impl Heights {
    pub(crate) fn insert(&mut self, height: Height) {
        *self.0.entry(word_of(height)).or_default() |= bit_of(height);
    }

    pub(crate) fn remove(&mut self, height: Height) {
        let bits = self.0.remove(&word_of(height)).unwrap_or(0) & !bit_of(height);
        self.0.extend((bits != 0).then_some((word_of(height), bits)));
    }

    pub(crate) fn contains(&self, height: Height) -> bool {
        self.0.get(&word_of(height)).is_some_and(|bits| bits & bit_of(height) != 0)
    }

    pub(crate) fn add_all(&mut self, other: &Self) {
        other.0.iter().for_each(|(word, bits)| *self.0.entry(*word).or_default() |= bits);
    }

    pub(crate) fn first(&self) -> Option<Height> {
        self.after(Height(0))
    }

    pub(crate) fn after(&self, height: Height) -> Option<Height> {
        let words = self.0.range(word_of(height)..);
        words.flat_map(|(word, bits)| heights_in_word(*word, *bits)).find(|it| *it > height)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = Height> {
        self.0.iter().flat_map(|(word, bits)| heights_in_word(*word, *bits))
    }
}

/// The number of the word of bits to which a height belongs, and of its file in `expiring/`.
pub(crate) fn word_of(height: Height) -> u64 {
    height.0 / WORD_HEIGHTS
}

pub(crate) fn bit_of(height: Height) -> u64 {
    1 << (height.0 % WORD_HEIGHTS)
}

pub(crate) fn heights_in_word(word: u64, bits: u64) -> impl Iterator<Item = Height> {
    let set = (0..WORD_HEIGHTS).filter(move |bit| bits >> bit & 1 == 1);
    set.map(move |bit| Height(word * WORD_HEIGHTS + bit))
}

pub(crate) struct Files {
    directory: PathBuf,
    pub(crate) keeps_erasures: bool,
}

impl Files {
    pub(crate) fn new(directory: PathBuf, keeps_erasures: bool) -> Self {
        Self { directory, keeps_erasures }
    }

    pub(crate) fn catalog(&self) -> Result<Catalog, StoreError> {
        Catalog::open(self.directory.join(NOTES))
    }

    /// The notes of a catalog, if they are intact and of the blocks in the store. Otherwise both begin again.
    pub(crate) fn notes(&self, store: &dyn Store, catalog: &Catalog) -> Notes {
        let is_stored = |(height, id)| {
            height <= store.dropped_to()
                || matches!(store.header(height), Ok(Some(it)) if it.id() == id)
        };
        // A node that has begun to read from its backup must know what the dropped blocks have.
        let reads_backup = store.dropped_to() > store.pruned_to();
        let fits = |it: &Notes| {
            it.scanned <= store.tip().height
                && it.last.is_some_and(is_stored)
                && (it.is_whole || !reads_backup)
        };
        let saved = serde_json::from_slice(&catalog.erasures.rows().state()).ok();
        let found = saved.or_else(|| self.convert_notes(catalog)).filter(fits);
        let mut notes = found.unwrap_or_else(|| self.begin_again(catalog));
        // Earlier versions do not write the field.
        notes.is_whole |= store.dropped_to() == Height(0);
        notes
    }

    /// Empties the catalog. The new notes name only what `expiring/` has. The old ones are removed, because they would
    /// fit again after blocks that a peer sends, and hide the marks in these.
    pub(crate) fn begin_again(&self, catalog: &Catalog) -> Notes {
        catalog.erasures.clear();
        let mut notes = Notes { is_whole: true, ..Notes::default() };
        notes.add_all_expiring(catalog, &self.kept_heights());
        notes
    }

    /// The notes of an earlier version. The blocks that they name are read once more, to fill the empty catalog.
    fn convert_notes(&self, catalog: &Catalog) -> Option<Notes> {
        let earlier: EarlierNotes = self.read(NOTES)?;
        let mut notes = Notes { lacks_kept: true, ..self.read(NOTES)? };
        notes.unfinished.unread = earlier.notable;
        notes.unfinished.unread.add_all(&earlier.refusals);
        notes.add_all_expiring(catalog, &earlier.expiring);
        Some(notes)
    }

    /// By a period, the blocks in `expiring/`. They may be of an abandoned branch.
    fn kept_heights(&self) -> BTreeMap<u64, Heights> {
        let files = fs::read_dir(self.directory.join(EXPIRING)).into_iter().flatten().flatten();
        let read = |file: fs::DirEntry| -> Option<(u64, ExpiringFile)> {
            let name = file.file_name().into_string().ok()?;
            Some((name.split_once('-')?.0.parse().ok()?, self.read(&format!("{EXPIRING}/{name}"))?))
        };
        let mut kept = BTreeMap::<u64, Heights>::new();
        for (period, file) in files.filter_map(read) {
            for height in file.into_keys() {
                kept.entry(period).or_default().insert(Height(height));
            }
        }
        kept
    }

    pub(crate) fn save(&self, notes: &Notes, catalog: &Catalog) -> Result<(), StoreError> {
        self.create_directory();
        catalog.erasures.rows().save(serde_json::to_vec(notes).expect("it has plain fields"))
    }

    /// Adds all files but those of the catalog.
    pub(crate) fn add_to_resume_point(&self, point: &mut ResumePoint) -> Result<(), StoreError> {
        point.add_directory(&self.directory, |name| name != NOTES)?;
        point.add_directory(&self.directory.join(EXPIRING), |_| true)
    }

    pub(crate) fn position(&self) -> Option<Position> {
        self.read(RECHECK)
    }

    pub(crate) fn save_position(&self, position: &Position) -> Result<(), StoreError> {
        self.write(RECHECK, position)
    }

    pub(crate) fn keep(&self, it: &CommittedErasure) -> Result<(), StoreError> {
        let name = format!("{}-{}", it.mark.height, it.index);
        if !self.keeps_erasures || self.kept(&name).is_some_and(|kept| kept.mark == it.mark) {
            return Ok(());
        }
        self.write(&name, &StoredErasure::new(it))
    }

    /// The files, among which the kept erasures are.
    pub(crate) fn list(&self) -> Result<Option<fs::ReadDir>, StoreError> {
        match fs::read_dir(&self.directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            listed => listed.map(Some).map_err(|it| failed("listing", &self.directory, it)),
        }
    }

    /// The erasure in a file, if it is committed up to a height. A restore may have taken it back.
    pub(crate) fn committed_erasure(
        &self,
        file: &fs::DirEntry,
        to: Height,
        store: &dyn Store,
    ) -> Result<Option<CommittedErasure>, StoreError> {
        let kept = file.file_name().to_str().and_then(|name| self.kept(name));
        let Some(kept) = kept.filter(|it| it.mark.height <= to) else { return Ok(None) };
        let place = Located::Committed(Place { height: kept.mark.height, index: kept.index });
        Ok((store.locate(&kept.mark.erasure)? == Some(place)).then_some(kept))
    }

    fn kept(&self, name: &str) -> Option<CommittedErasure> {
        self.read::<StoredErasure>(name)?.parse()
    }

    /// The file to which a height belongs. An absent or damaged one is empty.
    pub(crate) fn expiring(&self, period: u64, height: Height) -> Result<ExpiringFile, StoreError> {
        let path = self.directory.join(expiring_name(period, height));
        let read = fs::read(&path)
            .or_else(|error| if is_unreadable(&error) { Ok(Vec::new()) } else { Err(error) });
        match read {
            Ok(bytes) => Ok(decode(&bytes).unwrap_or_else(|| {
                tracing::warn!(target: LOG_TARGET, height = height.0, "the list of what expires in a block is damaged: other validators must declare its erasure");
                ExpiringFile::new()
            })),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(ExpiringFile::new()),
            Err(error) => Err(failed("reading", &path, error)),
        }
    }

    pub(crate) fn save_expiring(
        &self,
        period: u64,
        height: Height,
        file: &ExpiringFile,
    ) -> Result<(), StoreError> {
        let path = self.directory.join(EXPIRING);
        if !path.is_dir() {
            fs::create_dir_all(&path)
                .and_then(|()| fs::File::open(&self.directory)?.sync_all())
                .map_err(|error| failed("creating", &path, error))?;
        }
        self.write(&expiring_name(period, height), file)
    }

    pub(crate) fn remove_expiring(&self, period: u64, height: Height) {
        // A file that stays only takes space.
        let _ = fs::remove_file(self.directory.join(expiring_name(period, height)));
    }

    fn read<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        decode(&fs::read(self.directory.join(name)).ok()?)
    }

    fn write(&self, name: &str, value: &impl Serialize) -> Result<(), StoreError> {
        let text = serde_json::to_vec(value).expect("it has plain fields");
        self.create_directory();
        replace(&self.directory.join(name), |file| {
            file.write_all(&[&Sha256::digest(&text)[..], &text].concat())
        })
    }

    fn create_directory(&self) {
        // If this fails, the next write reports it.
        let _ = fs::create_dir(&self.directory);
    }
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let (hash, text) = bytes.split_first_chunk::<32>()?;
    (Sha256::digest(text)[..] == hash[..]).then(|| serde_json::from_slice(text).ok())?
}

fn expiring_name(period: u64, height: Height) -> String {
    format!("{EXPIRING}/{period}-{}", word_of(height))
}

fn failed(doing: &'static str, path: &Path, source: io::Error) -> StoreError {
    StoreError::Io { doing, path: path.display().to_string(), source }
}
