//! The directory `erasure/`. `notes` says which blocks a start must read again. On a node that prunes, a file
//! for each erasure keeps it beyond its block, and `expiring/` does so for the ids of what is to be erased after a
//! period. Each file is JSON after its SHA-256, and none has free-form data.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use cairn_ledger::{
    block::Place,
    erasure::{CommittedErasure, Erasure, Mark},
    ids::{BlockId, Height, PublicKey, TransactionId},
};
use cairn_store::{Located, Store, StoreError, replace};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use sha2::{Digest, Sha256};

use crate::LOG_TARGET;

const NOTES: &str = "notes";
const EXPIRING: &str = "expiring";

/// A file in `expiring/` is for one period and so many heights.
const FILE_HEIGHTS: u64 = 64;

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
    /// The blocks with erasures or marks, and those that could not be read.
    pub(crate) notable: Heights,
    pub(crate) refusals: Heights,
    /// The blocks whose abandoned marks are accepted.
    pub(crate) abandoned: Heights,
    /// The places and ids of transactions that false marks have hidden, until the search index has them again.
    #[serde(default)]
    pub(crate) hidden: BTreeSet<(Height, u32, TransactionId)>,
    /// Whether a class has a period of retention.
    pub(crate) has_periods: bool,
    /// By a period in seconds, the blocks with data that is to be erased after it.
    pub(crate) expiring: BTreeMap<u64, Heights>,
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

/// The transactions of one block that expire after one period.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Expiring {
    pub(crate) time_ms: u64,
    /// The asset and the id of each.
    pub(crate) transactions: Vec<(TransactionId, TransactionId)>,
}

/// A file in `expiring/`, by heights.
pub(crate) type ExpiringFile = BTreeMap<u64, Expiring>;

/// A set of heights, as a bit for each.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Heights(BTreeMap<u64, u64>);

impl Heights {
    /// Returns whether the height is new.
    pub(crate) fn insert(&mut self, Height(height): Height) -> bool {
        let (word, bit) = (self.0.entry(height / 64).or_default(), 1 << (height % 64));
        std::mem::replace(word, *word | bit) & bit == 0
    }

    pub(crate) fn remove(&mut self, Height(height): Height) {
        let word = self.0.remove(&(height / 64)).unwrap_or(0) & !(1 << (height % 64));
        self.0.extend((word != 0).then_some((height / 64, word)));
    }

    pub(crate) fn contains(&self, Height(height): Height) -> bool {
        self.0.get(&(height / 64)).is_some_and(|word| word & (1 << (height % 64)) != 0)
    }

    pub(crate) fn add_all(&mut self, other: &Self) {
        other.0.iter().for_each(|(at, word)| *self.0.entry(*at).or_default() |= word);
    }

    /// Those that belong to the same file in `expiring/` as a height.
    pub(crate) fn in_file_of(&self, height: Height) -> Vec<Height> {
        let number = file_number(height);
        let first = self.after(Height((number * FILE_HEIGHTS).saturating_sub(1)));
        std::iter::successors(first, |it| self.after(*it))
            .take_while(|it| file_number(*it) == number)
            .collect()
    }

    pub(crate) fn first(&self) -> Option<Height> {
        self.after(Height(0))
    }

    pub(crate) fn after(&self, height: Height) -> Option<Height> {
        let mut all = self.0.range(height.0 / 64..).flat_map(|(at, word)| {
            (0..64).filter(move |bit| word >> bit & 1 == 1).map(move |bit| Height(at * 64 + bit))
        });
        all.find(|it| *it > height)
    }
}

#[derive(Serialize, Deserialize)]
struct KeptErasure {
    id: TransactionId,
    height: Height,
    index: u32,
    time_ms: u64,
    signers: Vec<PublicKey>,
    data: String,
}

pub(crate) struct Files {
    directory: PathBuf,
    keeps_erasures: bool,
}

impl Files {
    pub(crate) fn new(directory: PathBuf, keeps_erasures: bool) -> Self {
        Self { directory, keeps_erasures }
    }

    /// The notes, if they are intact and of the blocks in the store. New ones name only what `expiring/` has.
    pub(crate) fn notes(&self, store: &dyn Store) -> Notes {
        let is_stored = |(height, id)| {
            height <= store.dropped_to()
                || matches!(store.header(height), Ok(Some(it)) if it.id() == id)
        };
        // A node that has begun to read from its backup must know what the dropped blocks have.
        let reads_backup = store.dropped_to() > store.pruned_to();
        let fits = |it: &Notes| {
            it.scanned <= store.tip().0.height
                && it.last.is_some_and(is_stored)
                && (it.is_whole || !reads_backup)
        };
        let mut notes = self.read(NOTES).filter(fits).unwrap_or_else(|| {
            // They would fit again after blocks that a peer sends, and hide the marks in these.
            let _ = fs::remove_file(self.directory.join(NOTES));
            Notes { expiring: self.kept_heights(), is_whole: true, ..Notes::default() }
        });
        // Earlier versions do not write the field.
        notes.is_whole |= store.dropped_to() == Height(0);
        notes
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

    pub(crate) fn save(&self, notes: &Notes) -> Result<(), StoreError> {
        self.write(NOTES, notes)
    }

    pub(crate) fn keep(&self, it: &CommittedErasure) -> Result<(), StoreError> {
        let Mark { erasure: id, height, time_ms } = it.mark;
        let name = format!("{height}-{}", it.index);
        if !self.keeps_erasures || self.read::<KeptErasure>(&name).is_some_and(|kept| kept.id == id)
        {
            return Ok(());
        }
        let (index, signers, data) = (it.index, it.signers.clone(), it.erasure.to_json());
        self.write(&name, &KeptErasure { id, height, index, time_ms, signers, data })
    }

    /// The kept erasures of pruned blocks. One that a restore has taken back is not among them.
    pub(crate) fn pruned_erasures(&self, store: &dyn Store) -> Vec<CommittedErasure> {
        let files = fs::read_dir(&self.directory).into_iter().flatten().flatten();
        let read = |file: fs::DirEntry| {
            let KeptErasure { id, height, index, time_ms, signers, data } =
                self.read(file.file_name().to_str()?)?;
            let place = Located::Committed(Place { height, index });
            (height <= store.dropped_to() && store.locate(&id).ok()? == Some(place))
                .then_some(())?;
            let (mark, erasure) =
                (Mark { erasure: id, height, time_ms }, Erasure::parse(data.as_bytes()).ok()?);
            Some(CommittedErasure { mark, index, signers, erasure })
        };
        files.filter_map(read).collect()
    }

    /// The file to which a height belongs. An absent or damaged one is empty.
    pub(crate) fn expiring(&self, period: u64, height: Height) -> Result<ExpiringFile, StoreError> {
        let path = self.directory.join(expiring_name(period, height));
        match fs::read(&path) {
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
        // If this fails, the write reports it.
        let _ = fs::create_dir(&self.directory);
        replace(&self.directory.join(name), |file| {
            file.write_all(&[&Sha256::digest(&text)[..], &text].concat())
        })
    }
}

fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let (hash, text) = bytes.split_first_chunk::<32>()?;
    (Sha256::digest(text)[..] == hash[..]).then(|| serde_json::from_slice(text).ok())?
}

/// The number of the file in `expiring/` to which a height belongs.
pub(crate) fn file_number(height: Height) -> u64 {
    height.0 / FILE_HEIGHTS
}

fn expiring_name(period: u64, height: Height) -> String {
    format!("{EXPIRING}/{period}-{}", file_number(height))
}

fn failed(doing: &'static str, path: &Path, source: io::Error) -> StoreError {
    StoreError::Io { doing, path: path.display().to_string(), source }
}
