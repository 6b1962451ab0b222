//! A slot, which is the value of one key of the log. Slots follow one another without gaps. Each
//! takes as many positions as it has batches; an empty slot takes one position. The header of a slot
//! is not compressed; the batches are compressed together.

use bytes::Bytes;
use cairn_ledger::{
    encoding::{DecodeError, Reader, Writer},
    ids::ChainId,
    limits::BATCH_BYTES_MAX,
};
use cairn_mesh::Peer;
use cairn_tikv::{pack, unpack};

use crate::NUMBER_MAX;

/// The version of the layout.
const VERSION: u8 = 2;
/// Batches are collected up to this size. A larger batch has a slot of its own.
pub(super) const SLOT_BYTES_TARGET: usize = 256 << 10;
/// The maximum number of batches in a slot.
pub(super) const SLOT_BATCHES_MAX: usize = 1024;
/// Version, term, nonce, first position, writer, count.
const HEADER_BYTES: usize = 1 + 8 + 16 + 8 + 2 + 4;
/// The maximum size of all batches of a slot with their lengths.
const BODY_BYTES_MAX: usize = BATCH_BYTES_MAX + 4 * SLOT_BATCHES_MAX;
/// The maximum size of a slot. [`pack`] adds one byte to incompressible data, and the checksum has four.
pub(super) const SLOT_BYTES_MAX: usize = HEADER_BYTES + 1 + BODY_BYTES_MAX + 4;

// A slot stays far below the limits of TiKV, 8 MiB for an entry by default, and of its client, 6 MiB for a value.
const _: () = assert!(SLOT_BYTES_MAX <= 2 << 20);
const _: () = assert!(SLOT_BYTES_TARGET <= BATCH_BYTES_MAX);

/// Batches that were written together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Slot {
    /// The term of the lease under which it was written. It never decreases.
    pub(super) term: u64,
    /// Random, so that no two slots have the same value. An insert that finds its own value under the key counts as
    /// written, so it must not mistake another slot with the same content for its own.
    pub(super) nonce: [u8; 16],
    /// The position of the first batch. Positions begin at 1.
    pub(super) first: u64,
    /// The validator that wrote it.
    pub(super) writer: Peer,
    /// The encoded batches. The first slot of a term has none.
    pub(super) batches: Vec<Bytes>,
}

/// Why a slot is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum SlotError {
    #[error(transparent)]
    Malformed(#[from] DecodeError),
    #[error("its checksum does not match")]
    Checksum,
    #[error("it has version {0}, this program knows {VERSION}")]
    Version(u8),
    #[error("it contains the number of slot {0}")]
    WrongPosition(u64),
}

impl Slot {
    /// The last position of the slot.
    pub(super) fn last(&self) -> u64 {
        self.first + (self.batches.len() as u64).max(1) - 1
    }

    pub(super) fn contains(&self, position: u64) -> bool {
        (self.first..=self.last()).contains(&position)
    }

    /// The uncompressed size, as an estimate of the size in memory.
    pub(super) fn bytes(&self) -> usize {
        HEADER_BYTES + self.batches.iter().map(|batch| batch.len() + 4).sum::<usize>()
    }

    /// The key in the key space of the log.
    pub(super) fn key(&self) -> Vec<u8> {
        key(self.first)
    }

    /// The value of the key. The checksum includes the chain, so that slots of other chains are
    /// invalid.
    pub(super) fn encode(&self, chain: &ChainId) -> Vec<u8> {
        let mut writer = Writer::default();
        writer.u8(VERSION).u64(self.term).raw(&self.nonce).u64(self.first).u16(self.writer);
        writer.u32(u32::try_from(self.batches.len()).expect("SLOT_BATCHES_MAX is far below"));
        let mut body = Writer::default();
        for batch in &self.batches {
            body.bytes(batch);
        }
        writer.raw(&pack(&body.finish()));
        let mut value = writer.finish();
        value.extend(checksum(chain, &value).to_be_bytes());
        value
    }

    /// Decodes and verifies the value of a key.
    pub(super) fn decode(chain: &ChainId, first: u64, value: Vec<u8>) -> Result<Self, SlotError> {
        let (covered, sum) = match value.split_last_chunk::<4>() {
            Some(parts) if value.len() <= SLOT_BYTES_MAX => parts,
            _ => return Err(Reader::new("slot", &value).malformed().into()),
        };
        let mut reader = Reader::new("slot", covered);
        if checksum(chain, covered) != u32::from_be_bytes(*sum) {
            return Err(SlotError::Checksum);
        }
        let version = reader.u8()?;
        if version != VERSION {
            return Err(SlotError::Version(version));
        }
        let term = reader.u64()?;
        let nonce = reader.array()?;
        let stored_first = reader.u64()?;
        let writer = reader.u16()?;
        if stored_first != first {
            return Err(SlotError::WrongPosition(stored_first));
        }
        if term > NUMBER_MAX || !(1..=NUMBER_MAX).contains(&first) {
            return Err(reader.malformed().into());
        }
        let count = reader.count(SLOT_BATCHES_MAX)?;
        let body = unpack(&covered[HEADER_BYTES..], BODY_BYTES_MAX).ok_or(reader.malformed())?;
        let body = Bytes::from(body);
        let mut reader = Reader::new("batches of a slot", &body);
        let mut batches = Vec::with_capacity(count);
        for _ in 0..count {
            batches.push(body.slice_ref(reader.bytes(BATCH_BYTES_MAX)?));
        }
        reader.finish()?;
        Ok(Self { term, nonce, first, writer, batches })
    }
}

fn checksum(chain: &ChainId, covered: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(chain.as_bytes());
    hasher.update(covered);
    hasher.finalize()
}

/// The key of a slot with this first position.
pub(super) fn key(first: u64) -> Vec<u8> {
    let mut key = b"s".to_vec();
    key.extend(first.to_be_bytes());
    key
}

/// The position in the key of a slot.
pub(super) fn position(key: &[u8]) -> Option<u64> {
    let position = key.strip_prefix(b"s")?.try_into().ok()?;
    Some(u64::from_be_bytes(position))
}

/// The alarm for an invalid slot.
pub(super) fn describe_damaged(first: u64, error: &SlotError) -> String {
    format!("TiKV key log/s {first} was changed: {error}")
}

/// The alarm for a key among the slots that has no position.
pub(super) fn describe_malformed_key(key: &[u8]) -> String {
    format!("the TiKV key log/{} is not the key of a slot", key.escape_ascii())
}

/// The alarm for a missing slot.
pub(super) fn describe_missing(position: u64) -> String {
    format!("the TiKV key of the slot log/s {position} is gone")
}

#[cfg(test)]
mod tests {
    use super::*;

    const CHAIN: ChainId = ChainId([7; 32]);

    fn slot(batches: &[&'static [u8]]) -> Slot {
        let batches = batches.iter().map(|batch| Bytes::from_static(batch)).collect();
        Slot { term: 3, nonce: [9; 16], first: 41, writer: 2, batches }
    }

    #[test]
    fn slots_are_decoded() {
        for (slot, last, why) in [
            (slot(&[]), 41, "an empty one takes a position"),
            (slot(&[b"one"]), 41, "one batch, one position"),
            (slot(&[b"one", b"", b"three"]), 43, "an empty batch is a batch"),
        ] {
            let value = slot.encode(&CHAIN);
            assert_eq!(Slot::decode(&CHAIN, 41, value), Ok(slot.clone()), "{why}");
            assert_eq!(slot.last(), last, "{why}");
            assert_eq!(position(&slot.key()), Some(41), "{why}");
        }
    }

    #[test]
    fn any_changed_byte_is_detected() {
        let value = slot(&[b"one", b"two"]).encode(&CHAIN);
        for at in 0..value.len() {
            for change in [1, 0x80, 0xff] {
                let mut changed = value.clone();
                changed[at] ^= change;
                assert!(Slot::decode(&CHAIN, 41, changed).is_err(), "byte {at} by {change}");
            }
            assert!(Slot::decode(&CHAIN, 41, value[..at].to_vec()).is_err(), "cut at {at}");
        }
        let longer = [&value[..], &[0]].concat();
        assert!(Slot::decode(&CHAIN, 41, longer).is_err());
    }

    #[test]
    fn a_slot_with_a_truncated_header_is_malformed() {
        let mut head = slot(&[]).encode(&CHAIN);
        for length in 0..HEADER_BYTES {
            head.truncate(HEADER_BYTES);
            // The checksum lies where the rest of the header is missing, and must not be read as a part of it. Other
            // nonces give other checksums, some of which would be valid counts.
            for nonce in 0..2000_u32 {
                head[9..13].copy_from_slice(&nonce.to_be_bytes());
                let sum = checksum(&CHAIN, &head[..length]).to_be_bytes();
                let value = [&head[..length], &sum].concat();
                let decoded = Slot::decode(&CHAIN, 41, value);
                assert!(matches!(decoded, Err(SlotError::Malformed(_))), "{length} bytes");
            }
        }
    }

    #[test]
    fn a_slot_of_another_place_chain_or_version_is_rejected() {
        let value = slot(&[b"one"]).encode(&CHAIN);
        let elsewhere = Slot::decode(&CHAIN, 42, value.clone());
        assert_eq!(elsewhere, Err(SlotError::WrongPosition(41)));
        let foreign = Slot::decode(&ChainId([8; 32]), 41, value.clone());
        assert_eq!(foreign, Err(SlotError::Checksum));
        let mut newer = value[..value.len() - 4].to_vec();
        newer[0] = 3;
        newer.extend(checksum(&CHAIN, &newer).to_be_bytes());
        assert_eq!(Slot::decode(&CHAIN, 41, newer), Err(SlotError::Version(3)));
    }

    #[test]
    fn a_slot_at_an_impossible_position_is_malformed() {
        for first in [0, NUMBER_MAX + 1] {
            let value = Slot { first, ..slot(&[b"one"]) }.encode(&CHAIN);
            let decoded = Slot::decode(&CHAIN, first, value);
            assert!(matches!(decoded, Err(SlotError::Malformed(_))), "{first}");
        }
    }

    #[test]
    fn a_false_count_is_malformed() {
        let mut head = slot(&[]).encode(&CHAIN);
        // `rest` begins with the count and ends with the checksum, of four bytes each. Both are replaced below.
        let rest = head.split_off(HEADER_BYTES - 4);
        for (count, why) in [
            (u32::MAX, "more than a slot may hold"),
            (SLOT_BATCHES_MAX as u32, "more than there is"),
        ] {
            let mut value = [&head[..], &count.to_be_bytes(), &rest[4..rest.len() - 4]].concat();
            value.extend(checksum(&CHAIN, &value).to_be_bytes());
            assert!(
                matches!(Slot::decode(&CHAIN, 41, value), Err(SlotError::Malformed(_))),
                "{why}"
            );
        }
    }
}
