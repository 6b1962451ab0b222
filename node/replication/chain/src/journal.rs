//! Signing state and write-ahead log in one file, so that one fdatasync covers both. They ensure that a
//! validator signs once for each height and round, also across a crash.
//!
//! The chain appends the inputs of the voting rules, each own signature together with the
//! input that led to it. While [`Journal::must_sync`], it calls [`Journal::sync`] before anything leaves the process.
//! After a crash [`Journal::open`] gives the inputs back, to be replayed, and the
//! [guard](SignRefused) remembers what was signed.
//!
//! Read next: `guard` (the rule), `layout` (the bytes), `scan` (recovery), `disk` (files and simulated faults).
//!
//! # Why losing what was not synced is safe
//!
//! No own signature leaves before its record and all earlier ones are synced. Later records are messages of peers,
//! which they send again, and inputs that have led to no signature. So a crash may keep or lose any unsynced part, and
//! [`Journal::open`] may drop it. Two values show what *was* synced: every record holds how far the area was
//! synced when it was written, and so does a slot that is written after each sync (and becomes durable with
//! the next one). If records are missing that were synced by either value, they are damaged, not torn: the
//! votes of that height are not known for certain, and the validator does not sign there any more.
//!
//! # Why `reset` need not sync
//!
//! The records of height h are overwritten only once block h is durable in the store, and nothing is ever
//! signed at or below the store's tip. If a crash loses the slot that begins height h + 1, the older slot
//! remains, and all signatures in it are at or below the tip. If the slot is durable and the records are
//! not, they were not synced, so no signature of h + 1 was sent. One whole slot always remains, because the
//! other one is not written twice between two syncs.

use std::{io, path::Path};

use cairn_base::files::{in_file, is_full, sync_directory_of};
use cairn_ledger::{
    block::Body,
    cores::Cores,
    encoding::Writer,
    ids::{BlockId, ChainId, Height, PublicKey},
};
use cairn_store::pool::AllCores;

mod disk;
mod guard;
mod layout;
mod purge;
mod scan;
#[cfg(test)]
mod tests;

use self::{
    disk::FileDisk,
    guard::Guard,
    layout::{
        AREA, KIND_INPUT, KIND_PACKED_BODY, KIND_SIGNED_INPUT, Owner, PAGE_BYTES, Slot, Stamp,
    },
    scan::{Found, read_all, scan},
};
pub use self::{
    disk::{Disk, Operation, SECTOR_BYTES, SimulatedDisk},
    guard::{OwnSignature, SignKind, SignRefused},
    layout::Record,
};

/// By how much the file grows, in bytes. Zeros are written ahead, so that a sync rarely has to write
/// metadata, and a full disk is noticed before a vote needs the space.
const GROW_BYTES: u64 = 1 << 20;

/// The buffer has this much room for records other than bodies, and keeps no more after a sync.
const RECORDS_BYTES: usize = 64 * 1024;

/// Why the journal cannot be opened. Each message begins with a stable code.
#[derive(Debug, thiserror::Error)]
pub enum JournalError {
    /// The file does not exist.
    #[error("SIGN_STATE_MISSING: {path} is not there; {NEW_KEY}")]
    Missing {
        /// Where it should be.
        path: String,
    },
    /// The record of signatures is damaged.
    #[error("SIGN_STATE_CORRUPT: {what} of the signing state is damaged; {NEW_KEY}")]
    Corrupt {
        /// Which part.
        what: &'static str,
    },
    /// Another process has locked it.
    #[error(
        "SIGN_STATE_LOCKED: another process signs with {path}; stop it first, and never copy the file"
    )]
    Locked {
        /// Which file.
        path: String,
    },
    /// A later version of Cairn wrote it.
    #[error(
        "FORMAT_TOO_NEW: the signing state has format {found}, {supported} is the newest that is read here; run the version that wrote it"
    )]
    TooNew {
        /// The format of the file.
        found: u32,
        /// The newest format that this program reads.
        supported: u32,
    },
    /// It belongs to another chain.
    #[error(
        "SIGN_STATE_FOREIGN_CHAIN: the signing state is of chain {found}, not {wanted}; give this chain its own data directory, or {NEW_KEY}"
    )]
    ForeignChain {
        /// The chain in the file.
        found: ChainId,
        /// This validator's chain.
        wanted: ChainId,
    },
    /// It belongs to another key.
    #[error(
        "SIGN_STATE_FOREIGN_KEY: the signing state is of key {found}, not {wanted}; bring back the key that belongs to it, or {NEW_KEY}"
    )]
    ForeignKey {
        /// The key in the file.
        found: PublicKey,
        /// This validator's key.
        wanted: PublicKey,
    },
    /// The disk failed. The process must end, because it is not known what is durable.
    #[error("{word}: {doing} of the signing state failed: {source}")]
    Disk {
        /// `FSYNC_FAILED` or `SIGN_STATE_IO`.
        word: &'static str,
        /// What was being done.
        doing: &'static str,
        /// The error of the operating system.
        source: io::Error,
    },
}

const NEW_KEY: &str = "this node follows the chain without signing until a new consensus key is registered for it: move consensus.key out of the data directory, and restart";

impl JournalError {
    /// Whether the node may follow the chain without signing.
    pub fn may_observe(&self) -> bool {
        match self {
            Self::Missing { .. } | Self::Corrupt { .. } | Self::ForeignKey { .. } => true,
            Self::Locked { .. }
            | Self::TooNew { .. }
            | Self::ForeignChain { .. }
            | Self::Disk { .. } => false,
        }
    }

    /// Whether there was no space to write to.
    pub fn is_full(&self) -> bool {
        matches!(self, Self::Disk { source, .. } if is_full(source))
    }

    fn io(doing: &'static str) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Disk { word: "SIGN_STATE_IO", doing, source }
    }
}

/// What [`Journal::open`] found.
#[derive(Debug)]
pub struct Recovered {
    /// The first height at which this node may sign. It is above the height after the tip if it is not known
    /// for certain what was signed there.
    pub may_sign_from: Height,
    /// The highest block that was ever in the store, by the journal.
    pub highest_stored_height: Height,
    /// The records of the height after the tip, to be replayed in order.
    pub records: Vec<Record>,
    /// Damage that was repaired, to be logged.
    pub warnings: Vec<String>,
}

/// The journal of one validator. Every call may block on the disk.
pub struct Journal {
    disk: Box<dyn Disk>,
    owner: Owner,
    slot: Slot,
    /// Which of the two slot pages was written last.
    page: u64,
    /// Whether that page was written since the last sync. Then the same page is written again, because only
    /// the other one is certain to survive a crash.
    page_is_dirty: bool,
    /// Appended records that are not written yet.
    pending: Vec<u8>,
    /// Whether an own signature or a body is among them.
    must_sync: bool,
    /// How far the area is written, and synced: the same outside of [`Journal::sync`].
    synced: u64,
    grow: u64,
    /// The height of which a crash before this start may have lost a signature: the tip of the store,
    /// if the journal had reached it. Otherwise 0.
    maybe_torn: Height,
}

impl std::fmt::Debug for Journal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Journal({:?}, {} bytes synced)", self.slot, self.synced)
    }
}

impl Journal {
    /// Creates the journal of a key that has certainly signed nothing on this chain. A crash leaves no file, or a
    /// whole one.
    pub fn create(path: &Path, chain: ChainId, key: PublicKey) -> Result<Self, JournalError> {
        let new = path.with_extension("new");
        match std::fs::remove_file(&new) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(JournalError::io("clearing what an earlier start left")(
                    in_file(&new)(error),
                ));
            }
            _ => {}
        }
        let disk = FileDisk::create(&new).map_err(JournalError::io("making"))?;
        let journal = Self::create_sized(Box::new(disk), chain, key, GROW_BYTES)?;
        let flags = rustix::fs::RenameFlags::NOREPLACE;
        rustix::fs::renameat_with(rustix::fs::CWD, &new, rustix::fs::CWD, path, flags)
            .map_err(|error| JournalError::io("naming")(in_file(path)(error.into())))?;
        sync_directory_of(path)
            .map_err(|error| JournalError::io("syncing the directory")(in_file(path)(error)))?;
        Ok(journal)
    }

    /// [`Journal::create`] on any disk.
    pub fn create_on(
        disk: Box<dyn Disk>,
        chain: ChainId,
        key: PublicKey,
    ) -> Result<Self, JournalError> {
        Self::create_sized(disk, chain, key, 0)
    }

    fn create_sized(
        disk: Box<dyn Disk>,
        chain: ChainId,
        key: PublicKey,
        grow: u64,
    ) -> Result<Self, JournalError> {
        let first = Height(1);
        let slot = Slot {
            sequence: 1,
            generation: 1,
            height: first,
            floor: first,
            attested: 0,
            guard: Guard::default(),
        };
        let owner = Owner { chain, key };
        let page = 0;
        let page_is_dirty = true;
        let pending = Vec::new();
        let synced = 0;
        let maybe_torn = Height(0);
        let mut journal = Self {
            disk,
            owner,
            slot,
            page,
            page_is_dirty,
            pending,
            must_sync: false,
            synced,
            grow,
            maybe_torn,
        };
        journal.write(0, &journal.owner.header())?;
        journal.write(PAGE_BYTES, &journal.owner.slot(&journal.slot))?;
        journal.write(2 * PAGE_BYTES, &journal.owner.slot(&journal.slot))?;
        journal.make_room(1)?;
        journal.sync_disk()?;
        Ok(journal)
    }

    /// Opens a journal. `tip` is the height of the last block in the store: nothing at or below it is ever
    /// signed again. The file is synced before this returns: a killed process may have left bytes in the
    /// page cache only.
    pub fn open(
        path: &Path,
        chain: ChainId,
        key: PublicKey,
        tip: Height,
    ) -> Result<(Self, Recovered), JournalError> {
        let disk = FileDisk::open(path).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound => JournalError::Missing { path: path.display().to_string() },
            io::ErrorKind::WouldBlock => JournalError::Locked { path: path.display().to_string() },
            _ => JournalError::io("opening")(error),
        })?;
        let (mut journal, recovered) = Self::open_on(Box::new(disk), chain, key, tip)?;
        journal.grow = GROW_BYTES;
        Ok((journal, recovered))
    }

    /// [`Journal::open`] on any disk.
    pub fn open_on(
        disk: Box<dyn Disk>,
        chain: ChainId,
        key: PublicKey,
        tip: Height,
    ) -> Result<(Self, Recovered), JournalError> {
        let owner = Owner { chain, key };
        let image = read_all(disk.as_ref())?;
        let mut warnings = Vec::new();
        let found = scan(&owner, &image, &mut warnings)?;
        let Found { mut slot, page, records, end, stale_end, damaged } = found;
        let mut floor = slot.floor.max(tip.next());
        let highest_stored_height = Height(slot.height.0.saturating_sub(1)).max(tip);
        if damaged {
            warnings.push(format!(
                "SIGN_STATE_CORRUPT: records of height {} are damaged; nothing is signed at that height",
                slot.height
            ));
            floor = floor.max(slot.height.next());
        }
        if slot.height > tip.next() {
            warnings.push(format!(
                "STORE_ROLLBACK: the store ends at height {tip}, but block {} was stored once; nothing is signed before height {}",
                highest_stored_height,
                slot.height.next()
            ));
            floor = floor.max(slot.height.next());
        }
        // Records are only replayed to go on signing at their height.
        let replay = slot.height == tip.next() && floor <= slot.height;
        slot.floor = floor;
        let maybe_torn = if slot.height >= tip { tip } else { Height(0) };
        let mut journal = Self {
            disk,
            owner,
            slot,
            page,
            page_is_dirty: false,
            pending: Vec::new(),
            must_sync: false,
            synced: end,
            grow: 0,
            maybe_torn,
        };
        // The bytes may be in the page cache only. They must be durable before anything depends on them, and
        // before the other slot is written.
        journal.sync_disk()?;
        if !replay {
            // The new slot holds the floor, because the next records overwrite the damage that shows it.
            let height = journal.slot.height.max(tip.next());
            journal.begin(height)?;
        } else if stale_end > end {
            // Whole records after a torn one are erased: the next record could end exactly where one of them
            // begins.
            let gap = usize::try_from(stale_end - end).expect("the area fits memory");
            journal.write(AREA + end, &vec![0; gap])?;
        }
        journal.sync_disk()?;
        journal.attest()?;
        let records = if replay { records } else { Vec::new() };
        Ok((journal, Recovered { may_sign_from: floor, highest_stored_height, records, warnings }))
    }

    /// The height in progress, whose records are written.
    pub fn height(&self) -> Height {
        self.slot.height
    }

    /// The first height at which this node may sign.
    pub fn may_sign_from(&self) -> Height {
        self.slot.floor
    }

    /// The newest own signature of a kind.
    pub fn last(&self, kind: SignKind) -> Option<&OwnSignature> {
        self.slot.guard.last(kind)
    }

    /// Whether a signature may leave the process. Writes nothing.
    pub fn check(&self, signature: &OwnSignature) -> Result<(), SignRefused> {
        let height = signature.height;
        if height < self.slot.floor {
            return Err(SignRefused::Settled { height, first: self.slot.floor });
        }
        if height != self.slot.height {
            return Err(SignRefused::NotThisHeight { height, journal: self.slot.height });
        }
        self.slot.guard.check(signature)
    }

    /// Compares the journal with a signature of this key that a peer has seen. True when the journal lacks
    /// it: then the journal is a copy or was restored, and what else was signed at that height is not
    /// known. Nothing is signed there or below any more, which is durable on return; if that is the height
    /// in progress, its records are given up.
    ///
    /// If the journal had reached the tip of the store at the start, a missing signature up to that height
    /// proves nothing, and gives false: a crash can keep the first records of the next height, which
    /// overwrite it, and lose the slot that holds it.
    pub fn learn(&mut self, seen: OwnSignature) -> Result<bool, JournalError> {
        if self.slot.guard.covers(&seen) {
            return Ok(false);
        }
        self.slot.guard.remember(seen);
        if seen.height >= self.slot.floor {
            self.slot.floor = seen.height.next();
            self.begin(self.slot.height)?;
        } else {
            self.write_slot()?;
        }
        self.sync_disk()?;
        Ok(seen.height > self.maybe_torn)
    }

    /// Signs nothing more at a height or below it, which is durable on return.
    pub fn abstain(&mut self, height: Height) -> Result<(), JournalError> {
        self.sync()?;
        self.slot.floor = self.slot.floor.max(height.next());
        self.write_slot()?;
        self.sync_disk()
    }

    /// Appends an input of the voting rules, with the own signature that is part of it. It is durable after the
    /// next [`Journal::sync`]. After an error nothing is appended.
    pub fn append(
        &mut self,
        input: &[u8],
        signature: Option<OwnSignature>,
    ) -> Result<(), SignRefused> {
        let Some(signature) = signature else {
            self.record(KIND_INPUT, |writer| {
                writer.raw(input);
            });
            return Ok(());
        };
        self.check(&signature)?;
        self.slot.guard.remember(signature);
        assert!(
            self.slot.guard.covers(&signature),
            "the journal knows every signature that it records"
        );
        self.record(KIND_SIGNED_INPUT, |writer| {
            signature.encode(writer);
            writer.raw(input);
        });
        Ok(())
    }

    /// Appends a body, so that it is on this disk before this validator votes for it.
    pub fn append_body(&mut self, block: BlockId, transactions: &Body) {
        self.append_body_with(block, transactions, &[]);
    }

    /// The same for a caller that has packed bytes of the transactions, by their index. They must unpack to
    /// those transactions, and be at most one byte longer. The others are packed here.
    pub fn append_body_with(
        &mut self,
        block: BlockId,
        transactions: &Body,
        known: &[Option<&[u8]>],
    ) {
        let known_at = |index: usize| known.get(index).copied().flatten();
        let missing: Vec<&[u8]> = (0..transactions.len())
            .filter(|index| known_at(*index).is_none())
            .map(|index| &transactions[index][..])
            .collect();
        let shares: Vec<Vec<Vec<u8>>> =
            AllCores.map(&missing, |_, share| share.iter().copied().map(packed).collect());
        let mut made = shares.iter().flatten().map(Vec::as_slice);
        let all: Vec<&[u8]> = (0..transactions.len())
            .map(|index| known_at(index).or_else(|| made.next()).expect("the others were packed"))
            .collect();
        let bytes: usize = all.iter().map(|it| size_of::<u32>() + it.len()).sum();
        self.pending.reserve(bytes + RECORDS_BYTES);
        self.record(KIND_PACKED_BODY, |writer| {
            let count = u32::try_from(all.len()).expect("limits keep a body far below");
            writer.raw(&block.0).u32(count);
            for transaction in &all {
                writer.bytes(transaction);
            }
        });
    }

    fn record(&mut self, kind: u8, fill: impl FnOnce(&mut Writer)) {
        let Slot { generation, height, .. } = self.slot;
        let stamp = Stamp { generation, height, synced: self.synced };
        self.owner.write_record(&mut self.pending, stamp, kind, fill);
        self.must_sync |= kind != KIND_INPUT;
    }

    /// Whether there are appended records that are not synced.
    pub fn has_unsynced(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Whether an own signature or a body is not synced. Other records may wait for the next signature.
    pub fn must_sync(&self) -> bool {
        self.must_sync
    }

    /// Makes all appended records durable with one fdatasync, or with none if there are none. After an error
    /// the process must end: it is not known what is on the disk, and a second fdatasync would not show it.
    pub fn sync(&mut self) -> Result<(), JournalError> {
        if self.pending.is_empty() {
            return Ok(());
        }
        let end = self.synced + self.pending.len() as u64;
        self.make_room(end)?;
        let pending = std::mem::take(&mut self.pending);
        self.write(AREA + self.synced, &pending)?;
        self.pending = pending;
        self.pending.clear();
        self.pending.shrink_to(RECORDS_BYTES);
        self.sync_disk()?;
        self.synced = end;
        self.must_sync = false;
        self.attest()
    }

    /// Begins a height, once the block before it is durable in the store. Drops the records of earlier heights. Does
    /// nothing if the height is not new.
    pub fn reset(&mut self, height: Height) -> Result<(), JournalError> {
        if height <= self.slot.height {
            return Ok(());
        }
        self.begin(height)
    }

    fn begin(&mut self, height: Height) -> Result<(), JournalError> {
        assert!(height >= self.slot.height, "the height of the journal never decreases");
        self.pending.clear();
        self.must_sync = false;
        self.synced = 0;
        self.slot.generation += 1;
        self.slot.height = height;
        self.slot.floor = self.slot.floor.max(height);
        self.slot.attested = 0;
        self.write_slot()
    }

    /// Writes to a slot how far the records are synced. It becomes durable with the next sync or earlier; until
    /// then the records themselves show it.
    fn attest(&mut self) -> Result<(), JournalError> {
        assert!(self.pending.is_empty() && !self.page_is_dirty, "a slot names only synced records");
        self.slot.attested = self.synced;
        self.write_slot()
    }

    fn write_slot(&mut self) -> Result<(), JournalError> {
        assert!(self.slot.floor >= self.slot.height, "no height before the current one is signed");
        assert!(self.slot.attested <= self.synced, "a slot names only synced records");
        if !self.page_is_dirty {
            self.page ^= 1;
            self.page_is_dirty = true;
        }
        self.slot.sequence += 1;
        self.write(PAGE_BYTES * (1 + self.page), &self.owner.slot(&self.slot))
    }

    fn make_room(&mut self, end: u64) -> Result<(), JournalError> {
        let length = self.disk.len().map_err(JournalError::io("measuring"))?;
        if self.grow == 0 || AREA + end <= length {
            return Ok(());
        }
        let wanted = (AREA + end).next_multiple_of(self.grow);
        let zeros = vec![0; usize::try_from(wanted - length).expect("the area fits memory")];
        self.write(length, &zeros)
    }

    fn write(&mut self, at: u64, bytes: &[u8]) -> Result<(), JournalError> {
        self.disk.write_at(at, bytes).map_err(JournalError::io("writing"))
    }

    fn sync_disk(&mut self) -> Result<(), JournalError> {
        let failed = |source| JournalError::Disk { word: "FSYNC_FAILED", doing: "syncing", source };
        self.disk.sync().map_err(failed)?;
        self.page_is_dirty = false;
        Ok(())
    }
}

fn packed(transaction: &[u8]) -> Vec<u8> {
    let mut packed = Vec::with_capacity(transaction.len() + 1);
    cairn_packed::pack(transaction, &mut packed);
    packed
}
