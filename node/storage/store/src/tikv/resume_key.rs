//! The *resume key*, with which an empty volume opens the validator's data in TiKV.
//!
//! TiKV has the [ticket](Ticket) of the last resume point, encrypted under this key. The key lies in a [`KeyPlace`],
//! which is neither TiKV nor the volume. Old versions and backups of TiKV keep old tickets, and those open erased data.
//! So each erasure replaces the key, in three steps:
//!
//! 1. A new resume point is written, which lacks the keys of the erased data.
//! 2. Its ticket is published under both the old key and a new key.
//! 3. The place gets the new key.
//!
//! After a crash or a lost answer at any step, the key in the place opens a whole resume point.
//!
//! A place has a line for each validator. The key of another chain there may open data that this chain has taken over
//! and erases. So such a place is refused, unless that chain has [ended](KeyPlace::is_inherited). Its key then stays until
//! the first erasure, because it may be the only way back to a ledger that was deleted by mistake.
//!
//! ```text
//! key     = "cairn-resume-key/1 CHAIN VALIDATOR VOLUME SECRET\n"
//! tickets = their number ‖ the ticket under each key that the place may have
//! ```

use std::{
    fmt, fs,
    io::{self, Write},
    path::{Path, PathBuf},
};

use cairn_ledger::{
    encoding::{Reader, Writer},
    ids::ChainId,
    planted,
};
use cairn_tikv::TreeKey;

use super::{SECRET_FILE, authenticated::Secret};
use crate::{
    Store, StoreError,
    files::replace,
    paged::{ResumePoint, Ticket},
};

/// The file on the volume with the hash of the last key that this volume has put in the place.
pub(super) const ID_FILE: &str = "tikv.resume-key.id";
const TAG: &str = "cairn-resume-key/1";
/// A ticket is encrypted under at most so many keys. Each failed attempt to replace the key adds one.
const CANDIDATES_MAX: usize = 4;

/// Keeps resume keys outside TiKV and the volume. It is displayed as its name, never as its content.
pub trait KeyPlace: fmt::Display + Send {
    /// `None` if it is empty.
    ///
    /// # Errors
    /// When that is not known now.
    fn read(&self) -> io::Result<Option<Vec<u8>>>;

    /// Replaces the content durably, if it is still `expected`.
    ///
    /// # Errors
    /// After an error it has either content.
    fn replace(&self, expected: Option<&[u8]>, new: Option<&[u8]>) -> io::Result<()>;

    /// Whether another chain with a key in it has ended, because only its successor gets the place.
    fn is_inherited(&self) -> bool;
}

/// Why a resume key was not read or stored.
#[derive(Debug, thiserror::Error)]
pub enum ResumeKeyError {
    /// The place does not answer, or refuses.
    #[error("the resume key in {place} is not accessible: {source}")]
    Place {
        /// Its name.
        place: String,
        /// Its error.
        source: io::Error,
    },
    /// The place has something else, which is never overwritten.
    #[error("{0} has other content than resume keys: choose another place, or empty it")]
    Occupied(String),
    /// That chain may still need its key.
    #[error(
        "{place} has a resume key of the chain {chain}, whose data no erasure here reaches: if that ledger has ended, remove the key; otherwise give each ledger its own place"
    )]
    OtherChain {
        /// Its name.
        place: String,
        /// The id of that chain.
        chain: String,
    },
    /// The data of that volume may have blocks that exist nowhere else.
    #[error("{0} keeps the resume key of an earlier volume until this validator has caught up")]
    EarlierVolume(String),
    /// The resume point was not written.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// A secret: with it, all data of one volume in TiKV can be read.
#[derive(Clone, PartialEq, Eq)]
pub struct ResumeKey {
    /// In hexadecimal digits.
    chain: String,
    validator: String,
    volume: String,
    secret: [u8; 32],
}

impl fmt::Debug for ResumeKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ResumeKey").field("path", &self.path()).finish_non_exhaustive()
    }
}

impl ResumeKey {
    /// Where the data that it opens is, below the chain's prefix.
    pub fn path(&self) -> String {
        format!("v-{}/{}", self.validator, self.volume)
    }

    /// The ticket that this key opens. `tickets` may go on behind its list.
    pub(super) fn open(&self, tickets: &[u8]) -> Option<Ticket> {
        let mut reader = Reader::new("tickets", tickets);
        let count = reader.u8().ok()?;
        let cipher = self.cipher();
        (0..count).find_map(|_| Ticket::decode(&cipher.decrypt(reader.bytes(tickets.len()).ok()?)?))
    }

    fn cipher(&self) -> TreeKey {
        TreeKey::replacement(blake3::derive_key("cairn 2027 key of a ticket", &self.encode()))
    }

    fn id(&self) -> [u8; 32] {
        blake3::derive_key("cairn 2027 id of a resume key", &self.encode())
    }

    fn encode(&self) -> Vec<u8> {
        let Self { chain, validator, volume, secret } = self;
        format!("{TAG} {chain} {validator} {volume} {}\n", hex::encode(secret)).into_bytes()
    }

    fn decode(line: &str) -> Option<Self> {
        let words: Vec<_> = line.split_whitespace().collect();
        let [TAG, chain, validator, volume, secret] = words[..] else { return None };
        Some(Self {
            chain: chain.to_owned(),
            validator: validator.to_owned(),
            volume: volume.to_owned(),
            secret: hex::decode(secret).ok()?.try_into().ok()?,
        })
    }
}

/// The circumstances of [`Publisher::publish`].
#[derive(Clone, Copy, Debug)]
pub struct Occasion {
    /// Whether an erasure waits for it, so that the key is replaced.
    pub is_erasure: bool,
    /// Whether the store has the blocks of its peers. Only then is the key of another volume given up.
    pub has_caught_up: bool,
}

/// Publishes the resume points of one data directory, and keeps its key in a place.
pub struct Publisher {
    place: Box<dyn KeyPlace>,
    chain: String,
    validator: String,
    directory: PathBuf,
    /// The keys of this volume that the place may have, the likeliest last.
    candidates: Vec<ResumeKey>,
}

impl fmt::Debug for Publisher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Publisher").field("directory", &self.directory).finish_non_exhaustive()
    }
}

impl Publisher {
    /// It does not touch the place yet.
    pub fn new(
        place: Box<dyn KeyPlace>,
        chain: ChainId,
        validator: &str,
        directory: &Path,
    ) -> Self {
        Self {
            place,
            chain: hex::encode(chain.0),
            validator: validator.to_owned(),
            directory: directory.to_owned(),
            candidates: Vec::new(),
        }
    }

    /// The key of this validator and chain in the place, of whichever volume.
    ///
    /// # Errors
    /// [`ResumeKeyError::Place`], [`ResumeKeyError::Occupied`], [`ResumeKeyError::OtherChain`].
    pub fn read_key(&self) -> Result<Option<ResumeKey>, ResumeKeyError> {
        self.parse(self.read()?.as_deref())
    }

    /// Whether the place has the last key that this volume has put there. A person may have put an old copy back.
    pub fn is_key_in_place(&self) -> bool {
        matches!(self.read_key(), Ok(Some(key)) if self.is_last_stored(&key))
    }

    /// Writes a resume point, and makes it the one that the key in the place opens. It replaces that key for an
    /// erasure, and if it is not the last one that this volume has stored.
    ///
    /// # Errors
    /// The call may be repeated. The key in the place still opens this resume point or the one before.
    pub fn publish(
        &mut self,
        store: &dyn Store,
        point: ResumePoint,
        occasion: Occasion,
    ) -> Result<(), ResumeKeyError> {
        let content = match self.read() {
            Ok(content) => content,
            Err(error) if self.candidates.is_empty() => return Err(error),
            // Resume points go on while the place does not answer.
            Err(error) => return self.write(store, point).and(Err(error)),
        };
        let volume = Secret::read(&self.directory.join(SECRET_FILE))?.volume();
        let renews = occasion.is_erasure && !planted!(ErasureKeepsTicket);
        match self.parse(content.as_deref())? {
            Some(key) if key.volume == volume => {
                let stays = self.is_last_stored(&key) && !renews;
                self.add_candidate(key);
                if stays {
                    return self.write(store, point);
                }
            }
            Some(_) if !occasion.has_caught_up => {
                return Err(ResumeKeyError::EarlierVolume(self.place.to_string()));
            }
            Some(_) | None => {}
        }
        let key = ResumeKey {
            chain: self.chain.clone(),
            validator: self.validator.clone(),
            volume,
            secret: cairn_base::clock::random(),
        };
        self.add_candidate(key.clone());
        self.write(store, point)?;
        self.replace(content.as_deref(), Some(&key), occasion)?;
        let id = key.id();
        self.candidates = vec![key];
        Ok(replace(&self.directory.join(ID_FILE), |file| file.write_all(&id))?)
    }

    /// Removes the key from the place, for a validator whose store has left TiKV. Old versions of TiKV would else stay readable.
    ///
    /// # Errors
    /// The call may be repeated.
    pub fn remove_key(&self, occasion: Occasion) -> Result<(), ResumeKeyError> {
        let content = self.read()?;
        // A place with other content is an error only if it has the key too.
        let text = String::from_utf8_lossy(content.as_deref().unwrap_or_default());
        if !text.lines().filter_map(ResumeKey::decode).any(|key| self.gives_up(&key, occasion)) {
            Ok(())
        } else if occasion.has_caught_up {
            self.replace(content.as_deref(), None, occasion)
        } else {
            Err(ResumeKeyError::EarlierVolume(self.place.to_string()))
        }
    }

    fn write(&self, store: &dyn Store, point: ResumePoint) -> Result<(), ResumeKeyError> {
        let ticket = store.write_resume_point(point)?;
        let mut tickets = Writer::default();
        tickets.u8(self.candidates.len() as u8);
        for key in &self.candidates {
            tickets.bytes(&key.cipher().encrypt(ticket.encode()));
        }
        Ok(store.publish_resume_point(&ticket, tickets.finish())?)
    }

    fn add_candidate(&mut self, key: ResumeKey) {
        self.candidates.retain(|other| *other != key);
        if self.candidates.len() == CANDIDATES_MAX {
            self.candidates.remove(0);
        }
        self.candidates.push(key);
    }

    fn is_last_stored(&self, key: &ResumeKey) -> bool {
        fs::read(self.directory.join(ID_FILE)).is_ok_and(|id| id == key.id())
    }

    fn parse(&self, content: Option<&[u8]>) -> Result<Option<ResumeKey>, ResumeKeyError> {
        Ok(self.parse_all(content)?.into_iter().rfind(|key| self.owns(key)))
    }

    fn parse_all(&self, content: Option<&[u8]>) -> Result<Vec<ResumeKey>, ResumeKeyError> {
        let text = String::from_utf8_lossy(content.unwrap_or_default());
        let lines = text.lines().filter(|line| !line.trim().is_empty());
        let keys: Option<Vec<_>> = lines.map(ResumeKey::decode).collect();
        let keys = keys.ok_or_else(|| ResumeKeyError::Occupied(self.place.to_string()))?;
        match keys.iter().find(|key| key.chain != self.chain && !self.place.is_inherited()) {
            Some(key) => Err(ResumeKeyError::OtherChain {
                place: self.place.to_string(),
                chain: key.chain.clone(),
            }),
            None => Ok(keys),
        }
    }

    fn owns(&self, key: &ResumeKey) -> bool {
        key.chain == self.chain && key.validator == self.validator
    }

    fn gives_up(&self, key: &ResumeKey, occasion: Occasion) -> bool {
        self.owns(key) || (occasion.is_erasure && key.chain != self.chain)
    }

    fn read(&self) -> Result<Option<Vec<u8>>, ResumeKeyError> {
        self.place.read().map_err(|source| self.place_error(source))
    }

    /// Replaces or removes the key of this validator and chain. An erasure also removes those of earlier chains.
    fn replace(
        &self,
        expected: Option<&[u8]>,
        own: Option<&ResumeKey>,
        occasion: Occasion,
    ) -> Result<(), ResumeKeyError> {
        let keys = self.parse_all(expected)?;
        let others = keys.iter().filter(|key| !self.gives_up(key, occasion));
        let content: Vec<u8> = others.chain(own).flat_map(ResumeKey::encode).collect();
        let new = (!content.is_empty()).then_some(content.as_slice());
        self.place.replace(expected, new).map_err(|source| self.place_error(source))
    }

    fn place_error(&self, source: io::Error) -> ResumeKeyError {
        ResumeKeyError::Place { place: self.place.to_string(), source }
    }
}
