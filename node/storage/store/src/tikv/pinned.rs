//! The *pinned* tip: a copy of the tip on the validator's own volume. Whoever administers TiKV cannot write that
//! volume, so a start detects a rollback of TiKV by comparing the two tips.
//!
//! A running store only moves the pinned tip forwards. A start moves it back if TiKV has lost or damaged blocks that this tip
//! needs: [`super::tip_selection`] then logs an error and selects an earlier tip, and peers supply the later blocks.
//!
//! The pin is one file with two slots, which are written in turn and synced at each move. If a crash interrupts a
//! write, the checksum of that slot is wrong, and the other slot counts. Tips that are too large for these slots use a
//! second pair; the intact slot with the most writes counts.

use std::{
    fs::{self, File},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use cairn_ledger::{
    encoding::{DecodeError, Reader, Writer},
    ids::ChainId,
};

use super::stored_tip::StoredTip;
use crate::{
    StoreError,
    files::{exists, io_error, replace},
};

/// The size of a slot: enough for a tip, and a multiple of the page size.
const SLOT_BYTES: usize = 4096;
/// The size of a slot for the larger tips from protocol 4 on. The two large slots follow the small
/// slots in the file.
const LARGE_SLOT_BYTES: usize = 2 * SLOT_BYTES;
pub(super) const FILE: &str = "tip.pinned";
/// The first bytes of a slot.
const MAGIC: &[u8; 8] = b"CRNpin/1";

/// The content of a slot.
struct PinSlot {
    /// The number of writes so far, which identifies the newer slot. The height cannot, because it may go back.
    writes: u64,
    stored: StoredTip,
}

/// The open file.
pub(super) struct PinFile {
    path: PathBuf,
    file: File,
    newest: Option<PinSlot>,
}

impl PinFile {
    /// Opens the file, which is created if necessary.
    pub(super) fn open(path: PathBuf) -> Result<Self, StoreError> {
        if !exists(&path)? {
            replace(&path, |file| file.write_all_at(&[0; 2 * SLOT_BYTES], 0))?;
        }
        let bytes = fs::read(&path).map_err(io_error("reading", &path))?;
        // A file without an intact slot counts as new. This start then cannot detect a rollback of TiKV.
        let newest = decode_slots(&bytes).max_by_key(|slot| slot.writes);
        let file = File::options().write(true).open(&path).map_err(io_error("opening", &path))?;
        Ok(Self { path, file, newest })
    }

    /// The pinned tip.
    pub(super) fn stored(&self) -> Option<&StoredTip> {
        self.newest.as_ref().map(|slot| &slot.stored)
    }

    /// The content of a new file with the same tip.
    pub(super) fn encode_copy(&self) -> Vec<u8> {
        let mut file = vec![0; 2 * SLOT_BYTES];
        if let Some(stored) = self.stored() {
            let slot = encode(0, stored);
            let offset = offset_of(0, &slot);
            file.resize(file.len().max(offset + slot.len()), 0);
            file[offset..][..slot.len()].copy_from_slice(&slot);
        }
        file
    }

    /// Pins a tip. It is durable when this returns.
    pub(super) fn pin(&mut self, stored: &StoredTip) -> Result<(), StoreError> {
        let writes = self.newest.as_ref().map_or(0, |slot| slot.writes) + 1;
        let slot = encode(writes, stored);
        let offset = offset_of(writes, &slot);
        self.file
            .write_all_at(&slot, offset as u64)
            .and_then(|()| self.file.sync_data())
            .map_err(io_error("pinning the tip in", &self.path))?;
        self.newest = Some(PinSlot { writes, stored: stored.clone() });
        Ok(())
    }
}

fn offset_of(writes: u64, slot: &[u8]) -> usize {
    let parity = (writes % 2) as usize;
    if slot.len() <= SLOT_BYTES {
        parity * SLOT_BYTES
    } else {
        2 * SLOT_BYTES + parity * LARGE_SLOT_BYTES
    }
}

/// Whether the pinned tip in a directory belongs to a chain; `None` if no tip can be read.
pub(super) fn is_of_chain(directory: &Path, chain: ChainId) -> Option<bool> {
    let bytes = fs::read(directory.join(FILE)).ok()?;
    let slot = decode_slots(&bytes).next()?;
    Some(slot.stored.tip.chain == chain)
}

/// The intact slots of a file. A large slot also begins at a multiple of [`SLOT_BYTES`].
fn decode_slots(bytes: &[u8]) -> impl Iterator<Item = PinSlot> {
    (0..bytes.len()).step_by(SLOT_BYTES).filter_map(|offset| decode(&bytes[offset..]).ok())
}

fn encode(writes: u64, stored: &StoredTip) -> Vec<u8> {
    let mut writer = Writer::tagged(MAGIC);
    writer.u64(writes).bytes(&stored.encode());
    let mut slot = writer.finish();
    slot.extend(blake3::hash(&slot).as_bytes());
    assert!(slot.len() <= LARGE_SLOT_BYTES, "a tip fits into its slot");
    slot
}

fn decode(slot: &[u8]) -> Result<PinSlot, DecodeError> {
    let mut reader = Reader::new("pinned tip", slot);
    let malformed = reader.malformed();
    if reader.raw(MAGIC.len())? != MAGIC {
        return Err(malformed);
    }
    let writes = reader.u64()?;
    let stored = reader.bytes(LARGE_SLOT_BYTES)?;
    // The checksum covers the magic, the number of writes, and the tip with its length.
    let covered = MAGIC.len() + 8 + 4 + stored.len();
    if blake3::hash(&slot[..covered]).as_bytes()[..] != *reader.raw(32)? {
        return Err(malformed);
    }
    Ok(PinSlot { writes, stored: StoredTip::decode(stored)? })
}

#[cfg(test)]
mod tests {
    use cairn_ledger::{block::Tip, ids::Height};

    use super::*;

    fn stored(height: u64) -> StoredTip {
        let genesis = StoredTip::genesis(ChainId([1; 32]));
        StoredTip { tip: Tip { height: Height(height), ..genesis.tip.clone() }, ..genesis }
    }

    #[test]
    fn after_a_torn_write_the_previous_tip_is_read() {
        let directory = cairn_testing::Scratch::new("pin");
        let path = directory.0.join(FILE);
        let mut pinned = PinFile::open(path.clone()).unwrap();
        assert_eq!(pinned.stored(), None);
        // The height also goes back once, as at a start after a rollback of TiKV.
        for height in [1, 2, 3, 2, 5] {
            let before = fs::read(&path).unwrap();
            let last = pinned.stored().cloned();
            pinned.pin(&stored(height)).unwrap();
            assert_eq!(PinFile::open(path.clone()).unwrap().stored(), Some(&stored(height)));
            let after = fs::read(&path).unwrap();
            for cut in (0..after.len()).step_by(97) {
                // The bytes up to the cut are new, the others old.
                let torn = [&after[..cut], &before[cut..]].concat();
                fs::write(&path, &torn).unwrap();
                let found = PinFile::open(path.clone()).unwrap().stored().cloned();
                assert!(found == last || found.as_ref() == Some(&stored(height)), "cut at {cut}");
            }
            fs::write(&path, &after).unwrap();
        }
    }
}
