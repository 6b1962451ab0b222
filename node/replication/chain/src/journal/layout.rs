//! The bytes of the journal file: header page, two slots, records.
//!
//! ```text
//! 0      header: magic, format, chain, consensus key, checksum
//! 4096   slot:   sequence, generation, height, floor, attested size, newest own signature of each kind, checksum
//! 8192   slot:   the same fields; the two slots are written in turn
//! 12288  records of one height: checksum, length, generation, height, synced size, kind, payload
//! ```
//!
//! Every checksum covers the chain and the key, so that a sector of another file, or one written under another key, is
//! not accepted. Records of earlier heights may remain behind the current ones, with valid checksums. Their generation
//! tells them apart.

use cairn_ledger::{
    block::Body,
    encoding::{DecodeError, Reader, Writer},
    ids::{BlockId, ChainId, Height, PublicKey},
    limits::{BLOCK_BYTES_MAX, BLOCK_TRANSACTIONS_MAX, TRANSACTION_BYTES_MAX},
};

use super::{
    JournalError,
    guard::{Guard, OwnSignature},
};

/// Header and slots have a page each, so that tearing one cannot touch another.
pub(super) const PAGE_BYTES: u64 = 4096;
/// The offset of the first record in the file.
pub(super) const RECORDS_START: u64 = 3 * PAGE_BYTES;
/// Records begin at multiples of this, which keeps the search for them cheap.
pub(super) const ALIGN: usize = 8;
/// The size of a record without its payload.
pub(super) const RECORD_HEADER_BYTES: usize = 32;
const CHECKSUM_BYTES: usize = size_of::<u32>();
/// The largest payload is a full body, with a length in front of each transaction, and the byte that packing may add.
/// The last term leaves ample room for the block's id and the count.
const PAYLOAD_BYTES_MAX: usize =
    BLOCK_BYTES_MAX + (size_of::<u32>() + 1) * BLOCK_TRANSACTIONS_MAX + 4096;

/// The format that this program writes and reads.
const FORMAT: u32 = 1;
const MAGIC: &[u8; 8] = b"CAIRNJRN";

// The kinds of records. A number is never reused.
pub(super) const KIND_INPUT: u8 = 1;
pub(super) const KIND_SIGNED_INPUT: u8 = 2;
/// Only earlier programs write a body that is not packed.
pub(super) const KIND_BODY: u8 = 3;
pub(super) const KIND_PACKED_BODY: u8 = 4;

/// The kind of a record is the lowest byte of a `u64`. The synced size has the other seven.
const KIND_BITS: u32 = u8::BITS;

/// A record that the chain has appended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JournalRecord {
    /// An encoded input of the voting rules.
    Input(Vec<u8>),
    /// The body of a proposed block that this validator found valid.
    Body {
        /// After a restart, the executor checks again that the transactions are those of this block.
        block: BlockId,
        /// They are unpacked, and in the order of the block.
        transactions: Body,
    },
}

/// The signing state, and the description of the records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Slot {
    /// Grows with each write, so the newer of the two slots has the higher number.
    pub(super) sequence: u64,
    /// Grows whenever the journal drops its records and begins again at [`RECORDS_START`].
    pub(super) generation: u64,
    /// The height of the records.
    pub(super) height: Height,
    /// Nothing is signed below this height.
    pub(super) floor: Height,
    /// So many bytes of records were synced. If they cannot be read, they were damaged, not torn.
    pub(super) attested_bytes: u64,
    /// The newest own signatures.
    pub(super) guard: Guard,
}

/// One of the two pages that hold a [`Slot`].
#[derive(Clone, Copy, Debug)]
pub(super) enum SlotPage {
    First,
    Second,
}

impl SlotPage {
    pub(super) fn other(self) -> Self {
        match self {
            Self::First => Self::Second,
            Self::Second => Self::First,
        }
    }

    pub(super) fn offset(self) -> u64 {
        match self {
            Self::First => PAGE_BYTES,
            Self::Second => 2 * PAGE_BYTES,
        }
    }
}

/// The state of the journal when a record was appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stamp {
    pub(super) generation: u64,
    pub(super) height: Height,
    /// So many bytes of earlier records were synced.
    pub(super) synced_bytes: u64,
}

/// The chain and the key to which a journal belongs. Every checksum covers them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Owner {
    pub(super) chain: ChainId,
    pub(super) key: PublicKey,
}

impl Owner {
    pub(super) fn encode_header(&self) -> Vec<u8> {
        let mut writer = Writer::tagged(MAGIC);
        writer.u32(FORMAT).raw(&self.chain.0).raw(&self.key.0);
        self.finish_page(writer.finish())
    }

    /// Checks that a header page has this owner, and a format that this program reads.
    pub(super) fn check_header(&self, page: &[u8]) -> Result<(), JournalError> {
        let corrupt = |_: DecodeError| JournalError::Corrupt { what: "the header" };
        let mut reader = Reader::new("journal header", page);
        if reader.raw(MAGIC.len()).map_err(corrupt)? != MAGIC {
            return Err(JournalError::Corrupt { what: "the header" });
        }
        let format = reader.u32().map_err(corrupt)?;
        let stored = Self {
            chain: ChainId(reader.array().map_err(corrupt)?),
            key: PublicKey(reader.array().map_err(corrupt)?),
        };
        // The format is checked before the checksum, because a later format may have another checksum.
        if format > FORMAT {
            return Err(JournalError::TooNew { found: format, supported: FORMAT });
        }
        // This compares the checksum. It is computed for the stored owner, so a foreign file is not called damaged.
        if stored.encode_header() != page {
            return Err(JournalError::Corrupt { what: "the header" });
        }
        if stored.chain != self.chain {
            return Err(JournalError::ForeignChain { found: stored.chain, wanted: self.chain });
        }
        if stored.key != self.key {
            return Err(JournalError::ForeignKey { found: stored.key, wanted: self.key });
        }
        Ok(())
    }

    pub(super) fn encode_slot(&self, slot: &Slot) -> Vec<u8> {
        let Slot { sequence, generation, height, floor, attested_bytes, guard } = slot;
        let mut writer = Writer::default();
        writer.u64(*sequence).u64(*generation).u64(height.0).u64(floor.0).u64(*attested_bytes);
        guard.encode(&mut writer);
        self.finish_page(writer.finish())
    }

    /// `None` if the page is torn or damaged.
    pub(super) fn read_slot(&self, page: &[u8]) -> Option<Slot> {
        let mut reader = Reader::new("journal slot", page);
        let slot = Slot {
            sequence: reader.u64().ok()?,
            generation: reader.u64().ok()?,
            height: Height(reader.u64().ok()?),
            floor: Height(reader.u64().ok()?),
            attested_bytes: reader.u64().ok()?,
            guard: Guard::decode(&mut reader).ok()?,
        };
        // This compares the checksum and the padding, too.
        (self.encode_slot(&slot) == page).then_some(slot)
    }

    /// Appends a record to a buffer; `fill` writes the payload.
    pub(super) fn write_record(
        &self,
        buffer: &mut Vec<u8>,
        stamp: Stamp,
        kind: u8,
        fill: impl FnOnce(&mut Writer),
    ) {
        let start = buffer.len();
        assert!(start.is_multiple_of(ALIGN), "a record begins at an aligned offset");
        assert!(
            stamp.synced_bytes.leading_zeros() >= KIND_BITS,
            "the synced size leaves room for the kind"
        );
        // The payload is written in its place, because a body has megabytes.
        let mut writer = Writer::after(std::mem::take(buffer));
        fill(writer.raw(&[0; RECORD_HEADER_BYTES]));
        *buffer = writer.finish();
        let (header, payload) = buffer[start..].split_at_mut(RECORD_HEADER_BYTES);

        let mut fields = Writer::default();
        fields
            .u32(u32::try_from(payload.len()).expect("limits keep a record below 4 GiB"))
            .u64(stamp.generation)
            .u64(stamp.height.0)
            .u64((stamp.synced_bytes << KIND_BITS) | u64::from(kind));
        let fields = fields.finish();
        let checksum = self.checksum(&[&fields, payload]);
        header[..CHECKSUM_BYTES].copy_from_slice(&checksum.to_be_bytes());
        header[CHECKSUM_BYTES..].copy_from_slice(&fields);
        buffer.resize(buffer.len().next_multiple_of(ALIGN), 0);
    }

    /// Reads the record at an offset of `area`, which is the file from [`RECORDS_START`] on. `None` if no whole
    /// record begins there.
    pub(super) fn read_record<'a>(&self, area: &'a [u8], offset: usize) -> Option<RawRecord<'a>> {
        assert!(offset.is_multiple_of(ALIGN), "records are searched at aligned offsets");
        let mut reader = Reader::new("journal record", area.get(offset..)?);
        let checksum = reader.u32().ok()?;
        let fields = reader.raw(RECORD_HEADER_BYTES - CHECKSUM_BYTES).ok()?;
        let mut field_reader = Reader::new("journal record", fields);
        let length = field_reader.count(PAYLOAD_BYTES_MAX).ok()?;
        let payload = reader.raw(length).ok()?;
        if self.checksum(&[fields, payload]) != checksum {
            return None;
        }
        let generation = field_reader.u64().ok()?;
        let height = Height(field_reader.u64().ok()?);
        let synced_and_kind = field_reader.u64().ok()?;
        Some(RawRecord {
            stamp: Stamp { generation, height, synced_bytes: synced_and_kind >> KIND_BITS },
            kind: synced_and_kind as u8,
            payload,
            end: (offset + RECORD_HEADER_BYTES + length).next_multiple_of(ALIGN),
        })
    }

    /// Appends the checksum, and pads the bytes to a page.
    fn finish_page(&self, mut bytes: Vec<u8>) -> Vec<u8> {
        let checksum = self.checksum(&[&bytes]);
        bytes.extend_from_slice(&checksum.to_be_bytes());
        assert!(bytes.len() as u64 <= PAGE_BYTES, "header and slots fit a page");
        bytes.resize(PAGE_BYTES as usize, 0);
        bytes
    }

    fn checksum(&self, parts: &[&[u8]]) -> u32 {
        let mut hasher = crc32fast::Hasher::new();
        hasher.update(&self.chain.0);
        hasher.update(&self.key.0);
        for part in parts {
            hasher.update(part);
        }
        hasher.finalize()
    }
}

/// The generation of the record at an offset of `area`, if a record begins there. The checksum is not compared.
pub(super) fn unchecked_generation(area: &[u8], offset: usize) -> Option<u64> {
    let after_length = offset + CHECKSUM_BYTES + size_of::<u32>();
    Reader::new("journal record", area.get(after_length..)?).u64().ok()
}

/// The same for the length of its payload.
pub(super) fn unchecked_length(area: &[u8], offset: usize) -> Option<u32> {
    Reader::new("journal record", area.get(offset + CHECKSUM_BYTES..)?).u32().ok()
}

/// A record with a valid checksum, whose payload is not decoded yet.
#[derive(Clone, Copy, Debug)]
pub(super) struct RawRecord<'a> {
    pub(super) stamp: Stamp,
    kind: u8,
    payload: &'a [u8],
    /// The offset at which the next record begins.
    pub(super) end: usize,
}

impl RawRecord<'_> {
    /// Returns the record, and the own signature that it carries.
    pub(super) fn decode(&self) -> Result<(JournalRecord, Option<OwnSignature>), DecodeError> {
        let mut reader = Reader::new("journal record", self.payload);
        match self.kind {
            KIND_INPUT => Ok((JournalRecord::Input(self.payload.to_vec()), None)),
            KIND_SIGNED_INPUT => {
                let signature = OwnSignature::decode(&mut reader)?;
                Ok((JournalRecord::Input(reader.rest().to_vec()), Some(signature)))
            }
            KIND_BODY | KIND_PACKED_BODY => {
                let block = BlockId(reader.array()?);
                let transactions = if self.kind == KIND_BODY {
                    read_plain_body(&mut reader)?
                } else {
                    read_packed_body(&mut reader)?
                };
                reader.finish()?;
                Ok((JournalRecord::Body { block, transactions }, None))
            }
            _ => Err(reader.malformed()),
        }
    }
}

fn read_plain_body(reader: &mut Reader<'_>) -> Result<Body, DecodeError> {
    let count = reader.count(BLOCK_TRANSACTIONS_MAX)?;
    let mut body: Body = Vec::with_capacity(count);
    for _ in 0..count {
        body.push(reader.bytes(TRANSACTION_BYTES_MAX)?.into());
    }
    Ok(body)
}

fn read_packed_body(reader: &mut Reader<'_>) -> Result<Body, DecodeError> {
    let count = reader.count(BLOCK_TRANSACTIONS_MAX)?;
    let mut body: Body = Vec::with_capacity(count);
    let mut unpacked = Vec::new();
    // The limit holds for the unpacked size too, so that a short record cannot take much memory.
    let mut remaining_bytes = PAYLOAD_BYTES_MAX;
    for _ in 0..count {
        // Packing may add one byte.
        let packed = reader.bytes(TRANSACTION_BYTES_MAX + 1)?;
        unpacked.clear();
        cairn_packed::unpack(packed, remaining_bytes.min(TRANSACTION_BYTES_MAX), &mut unpacked)
            .map_err(|_| reader.malformed())?;
        remaining_bytes -= unpacked.len();
        body.push(unpacked.as_slice().into());
    }
    Ok(body)
}
