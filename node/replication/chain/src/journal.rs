//! Signing state and write-ahead log in one file, so that one fdatasync covers both. They ensure that a
//! validator signs once for each height and round, also across a crash.
//!
//! The file has two *slots*, which are written in turn and hold the signing state, and then the *records* of one
//! height. The *floor* is the first height at which the key may sign; the heights below it are *closed*. A *generation*
//! is the records since the journal last dropped them. A slot *attests* records by stating how many of their bytes were
//! synced. Each record has a *stamp* with its generation, its height, and the size that was synced before it.
//!
//! The chain appends the inputs of the voting rules, each own signature together with the
//! input that led to it. While [`Journal::must_sync`], it calls [`Journal::sync`] before anything leaves the process.
//! After a crash [`Journal::open`] gives the inputs back, to be replayed, and the
//! [guard](SignRefused) remembers what was signed.
//!
//! Read next: `guard` (the rule), `layout` (the bytes), `open` and `scan` (recovery), `generation`, `disk` (the file).
//!
//! Assertions here check only the journal's own accounting. Damage on the disk gives a [`JournalError`] or a warning.
//!
//! # Why losing what was not synced is safe
//!
//! No own signature leaves before its record and all earlier ones are synced. Later records are messages of peers,
//! which they send again, and inputs that have led to no signature. So a crash may keep or lose any unsynced part, and
//! [`Journal::open`] may drop it. Two values show how many bytes of records *were* synced: the stamp of each record,
//! and the slot that is written after each sync (and becomes durable with the next one). If records are missing that
//! were synced by either value, they are damaged, not torn: the votes of that height are not known for certain, and the
//! validator does not sign there any more.
//!
//! # A store that went back
//!
//! Damage can leave the store behind the journal. The journal then keeps its height and its records. Nothing is signed
//! until the store has its blocks again, and then the records are replayed as after any crash.
//!
//! # Why `reset` need not sync
//!
//! The records of height h are overwritten only once block h is durable in the store, and nothing is ever signed at or
//! below the store's tip. If a crash loses the slot that begins height h + 1, the older slot remains, and all
//! signatures in it are at or below the tip. If the slot is durable and the records are not, they were not synced, so
//! no signature of h + 1 was sent. One whole slot always remains, because all writes between two syncs go to the same
//! one of the two.

mod disk;
mod error;
mod generation;
mod guard;
mod layout;
mod open;
mod purge;
mod scan;
mod simulated_disk;
#[cfg(test)]
mod tests;

use cairn_ledger::{
    block::Body,
    cores::Cores,
    encoding::Writer,
    ids::{BlockId, Height},
};
use cairn_store::pool::AllCores;

use self::layout::{
    ALIGN, KIND_INPUT, KIND_PACKED_BODY, KIND_SIGNED_INPUT, Owner, RECORDS_START, Slot, SlotPage,
    Stamp,
};
pub use self::{
    disk::Disk,
    error::JournalError,
    guard::{OwnSignature, SignKind, SignRefused},
    layout::JournalRecord,
    open::{Recovered, Witnesses},
    simulated_disk::{DiskOperation, SimulatedDisk},
};

/// The buffer has this much room for records other than bodies, and keeps no more after a sync.
const BUFFER_BYTES: usize = 64 * 1024;

/// The journal of one validator. Every call may block on the disk.
pub struct Journal {
    disk: Box<dyn Disk>,
    owner: Owner,
    slot: Slot,
    /// The page to which the slot was written last.
    slot_page: SlotPage,
    /// Whether that page was written since the last sync. Then the same page is written again, because only
    /// the other one is certain to survive a crash.
    is_slot_page_dirty: bool,
    /// Appended records that are not written yet.
    pending: Vec<u8>,
    /// Whether an own signature or a body is among the pending records.
    must_sync: bool,
    /// The size of the records on the disk. Only [`Journal::sync`] writes records, so all of them are durable.
    synced_bytes: u64,
    /// The file grows in steps of this size, so that a sync rarely has to write metadata. With `None`, it grows with
    /// each write.
    growth_bytes: Option<u64>,
    /// A crash before this start may have lost signatures up to this height: see [`Journal::learn`]. It is the last
    /// block that was ever stored if the journal had reached the tip of the store, and otherwise 0.
    maybe_torn_up_to: Height,
    /// The number of the next generation, if the present one has no secret number.
    secret_generation: u64,
}

impl std::fmt::Debug for Journal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // Not the whole slot, whose generation is secret.
        write!(f, "Journal(height {}, {} bytes synced)", self.slot.height, self.synced_bytes)
    }
}

impl Journal {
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

    /// Whether there are appended records that are not synced.
    pub fn has_unsynced(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Whether an own signature or a body is not synced. Other records may wait for the next signature.
    pub fn must_sync(&self) -> bool {
        self.must_sync
    }

    /// Checks whether a signature may leave the process. Writes nothing.
    pub fn check(&self, signature: &OwnSignature) -> Result<(), SignRefused> {
        let height = signature.height;
        if height < self.slot.floor {
            return Err(SignRefused::BelowFloor { height, first: self.slot.floor });
        }
        if height != self.slot.height {
            return Err(SignRefused::NotThisHeight { height, journal: self.slot.height });
        }
        self.slot.guard.check(signature)
    }

    /// Appends an input of the voting rules, with the own signature that is part of it. The record is durable after
    /// the next [`Journal::sync`]. A refusal appends nothing.
    pub fn append(
        &mut self,
        input: &[u8],
        signature: Option<OwnSignature>,
    ) -> Result<(), SignRefused> {
        let Some(signature) = signature else {
            self.append_record(KIND_INPUT, |writer| {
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
        self.append_record(KIND_SIGNED_INPUT, |writer| {
            signature.encode(writer);
            writer.raw(input);
        });
        Ok(())
    }

    /// Appends a body, so that it is on this disk before this validator votes for it.
    pub fn append_body(&mut self, block: BlockId, transactions: &Body) {
        self.append_packed_body(block, transactions, &[]);
    }

    /// Appends a body with its transactions in the short form of [`cairn_packed`]. `prepacked` has, by index, the
    /// transactions that are packed already; the others are packed here. Each given entry must unpack to its
    /// transaction, and be at most one byte longer than it.
    pub fn append_packed_body(
        &mut self,
        block: BlockId,
        transactions: &Body,
        prepacked: &[Option<&[u8]>],
    ) {
        let prepacked_at = |index: usize| prepacked.get(index).copied().flatten();
        let missing: Vec<&[u8]> = (0..transactions.len())
            .filter(|index| prepacked_at(*index).is_none())
            .map(|index| &transactions[index][..])
            .collect();
        let pieces: Vec<Vec<Vec<u8>>> =
            AllCores.map(&missing, |_, piece| piece.iter().copied().map(pack).collect());
        let mut newly_packed = pieces.iter().flatten().map(Vec::as_slice);

        let mut packed_body: Vec<&[u8]> = Vec::with_capacity(transactions.len());
        for index in 0..transactions.len() {
            let packed = match prepacked_at(index) {
                Some(packed) => packed,
                None => newly_packed.next().expect("every missing transaction was packed"),
            };
            packed_body.push(packed);
        }
        assert!(newly_packed.next().is_none(), "only the missing transactions were packed");

        let body_bytes: usize =
            packed_body.iter().map(|packed| size_of::<u32>() + packed.len()).sum();
        self.pending.reserve(body_bytes + BUFFER_BYTES);
        self.append_record(KIND_PACKED_BODY, |writer| {
            let count = u32::try_from(packed_body.len()).expect("a body has few transactions");
            writer.raw(&block.0).u32(count);
            let start = writer.len();
            for packed in &packed_body {
                writer.bytes(packed);
            }
            assert_eq!(writer.len() - start, body_bytes, "a body has the reserved size");
        });
    }

    /// Makes all appended records durable with one fdatasync, or with none if there are none. After an error
    /// the process must end: it is not known what is on the disk, and a second fdatasync would not show it.
    pub fn sync(&mut self) -> Result<(), JournalError> {
        if self.pending.is_empty() {
            return Ok(());
        }
        let end = self.synced_bytes + self.pending.len() as u64;
        assert!(end.is_multiple_of(ALIGN as u64), "records end at an aligned offset");
        self.grow_to(end)?;
        self.disk
            .write_at(RECORDS_START + self.synced_bytes, &self.pending)
            .map_err(JournalError::io("writing"))?;
        self.pending.clear();
        self.pending.shrink_to(BUFFER_BYTES);
        self.sync_disk()?;
        self.must_sync = false;
        self.synced_bytes = end;
        self.attest()
    }

    /// Begins a height, once the block before it is durable in the store. Drops the records of earlier heights. Does
    /// nothing if the height is not new.
    pub fn reset(&mut self, height: Height) -> Result<(), JournalError> {
        if height <= self.slot.height {
            return Ok(());
        }
        self.begin_generation(height)
    }

    /// Compares the journal with a signature of this key that a peer has seen. Returns true if the journal lacks the
    /// signature: then the journal is a copy or was restored, and may lack further signatures of that height. The
    /// journal then durably refuses to sign at that height and below. If that raises the floor, the journal drops its
    /// records, because it signs nothing more at their height.
    ///
    /// If the journal had reached the tip of the store at the start, a missing signature up to that height
    /// proves nothing, and gives false: a crash can keep the first records of the next height, which
    /// overwrite the signature's record, and lose the slot that holds the signature. A journal that was further behind
    /// gets no such excuse: a crash can rarely cause that too, but a copy must not pass unnoticed.
    pub fn learn(&mut self, seen: OwnSignature) -> Result<bool, JournalError> {
        if self.slot.guard.covers(&seen) {
            return Ok(false);
        }
        self.slot.guard.remember(seen);
        if seen.height >= self.slot.floor {
            self.slot.floor = seen.height.next();
            self.begin_generation(self.slot.height)?;
        } else {
            self.write_slot()?;
        }
        assert!(self.slot.floor > seen.height, "a height with an unknown signature is closed");
        self.sync_disk()?;
        Ok(seen.height > self.maybe_torn_up_to)
    }

    /// Refuses all further signatures at a height and below it. The refusal is durable on return.
    pub fn abstain(&mut self, height: Height) -> Result<(), JournalError> {
        self.sync()?;
        self.slot.floor = self.slot.floor.max(height.next());
        self.write_slot()?;
        self.sync_disk()
    }

    /// Appends a record to the pending ones. `fill` writes its payload.
    fn append_record(&mut self, kind: u8, fill: impl FnOnce(&mut Writer)) {
        let Slot { generation, height, .. } = self.slot;
        let stamp = Stamp { generation, height, synced_bytes: self.synced_bytes };
        self.owner.write_record(&mut self.pending, stamp, kind, fill);
        // A plain input may wait for the next sync, because no signature that was sent depends on it.
        self.must_sync |= kind != KIND_INPUT;
    }

    /// Drops all records. Those on the disk stay there, but their generation no longer matches that of the slot.
    fn begin_generation(&mut self, height: Height) -> Result<(), JournalError> {
        assert!(height >= self.slot.height, "the height of the journal never decreases");
        self.pending.clear();
        self.must_sync = false;
        self.synced_bytes = 0;
        self.slot.generation = generation::next(self.slot.generation, self.secret_generation);
        self.slot.height = height;
        self.slot.floor = self.slot.floor.max(height);
        self.slot.attested_bytes = 0;
        self.write_slot()
    }

    /// Writes the size of the synced records to the slot. The slot becomes durable with the next sync or earlier.
    /// Until then, the stamps of later records show that size.
    fn attest(&mut self) -> Result<(), JournalError> {
        assert!(self.pending.is_empty(), "all records are written before they are attested");
        assert!(!self.is_slot_page_dirty, "the disk is synced before records are attested");
        assert!(
            self.slot.attested_bytes <= self.synced_bytes,
            "the records of a generation never shrink"
        );
        self.slot.attested_bytes = self.synced_bytes;
        self.write_slot()
    }

    fn write_slot(&mut self) -> Result<(), JournalError> {
        assert!(self.slot.floor >= self.slot.height, "no height before the current one is signed");
        assert!(self.slot.attested_bytes <= self.synced_bytes, "a slot names only synced records");
        if !self.is_slot_page_dirty {
            self.slot_page = self.slot_page.other();
            self.is_slot_page_dirty = true;
        }
        self.slot.sequence += 1;
        self.write(self.slot_page.offset(), &self.owner.encode_slot(&self.slot))
    }

    /// Extends the file with zeros, so that it has room for this many bytes of records.
    fn grow_to(&mut self, records_bytes: u64) -> Result<(), JournalError> {
        let length = self.disk.len().map_err(JournalError::io("measuring"))?;
        let Some(growth_bytes) = self.growth_bytes else { return Ok(()) };
        let needed = RECORDS_START + records_bytes;
        if needed <= length {
            return Ok(());
        }
        let missing = needed.next_multiple_of(growth_bytes) - length;
        self.write_zeros(length, missing)
    }

    fn write_zeros(&mut self, offset: u64, count: u64) -> Result<(), JournalError> {
        let zeros = vec![0; usize::try_from(count).expect("the file fits memory")];
        self.write(offset, &zeros)
    }

    fn write(&mut self, offset: u64, bytes: &[u8]) -> Result<(), JournalError> {
        self.disk.write_at(offset, bytes).map_err(JournalError::io("writing"))
    }

    fn sync_disk(&mut self) -> Result<(), JournalError> {
        self.disk.sync().map_err(JournalError::failed_sync)?;
        self.is_slot_page_dirty = false;
        Ok(())
    }
}

fn pack(transaction: &[u8]) -> Vec<u8> {
    let mut packed = Vec::with_capacity(transaction.len() + 1);
    cairn_packed::pack(transaction, &mut packed);
    packed
}
