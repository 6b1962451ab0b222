//! Reads *parts* of blocks, which are headers and transactions: one alone, or many in two calls for a
//! [rehearsal](crate::paged::rehearse). The first call reads the [`ends`] of the transactions, and the second their pieces.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    ops::Range,
    sync::{Arc, Weak},
};

use cairn_ledger::{
    block::{self, Header, Place},
    ids::Height,
};
use parking_lot::Mutex;

use super::RemoteBlocks;
use crate::{
    StoreError,
    paged::{defer_part, kept_parts},
    tikv::{
        families::{
            blocks::{self, PIECE_BYTES},
            ends::{self, TransactionEnds},
        },
        keyring::BlockVersion,
    },
};

/// The memory of the parts that one reader keeps.
const KEPT_BYTES_MAX: usize = 8 * 1024 * 1024;
/// An estimate of the memory of a header, or of a transaction besides its text.
const PART_BYTES: usize = 512;
/// The blocks or pieces of one call. Its answer has at most 16 MiB of pieces.
const CALL_PIECES_MAX: usize = 128;
/// So many transactions are usually in the first piece, which is then read together with the ends.
const FIRST_PIECE_TRANSACTIONS: u32 = 64;

/// Decrypted rows of one block.
type BlockRows = HashMap<Vec<u8>, Vec<u8>>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum BlockPart {
    Header(Height),
    Transaction(Height, u32),
}

impl BlockPart {
    fn height(self) -> Height {
        let (Self::Header(height) | Self::Transaction(height, _)) = self;
        height
    }

    /// The rows that its first call reads.
    fn first_keys(self) -> Vec<Vec<u8>> {
        match self {
            Self::Header(height) => vec![blocks::key(height, 0)],
            Self::Transaction(height, ..FIRST_PIECE_TRANSACTIONS) => {
                vec![ends::key(height), blocks::key(height, 0)]
            }
            Self::Transaction(height, _) => vec![ends::key(height)],
        }
    }
}

/// The parts that one reader keeps. No other reader displaces them, but a change of keys removes them.
#[derive(Clone, Default)]
pub(crate) struct BlockParts(Arc<Mutex<Parts>>);

#[derive(Default)]
struct Parts {
    headers: HashMap<Height, Header>,
    transactions: HashMap<(Height, u32), Arc<[u8]>>,
    bytes: usize,
}

impl BlockParts {
    /// Returns whether it has dropped the parts.
    pub(crate) fn make_room(&self) -> bool {
        let mut parts = self.0.lock();
        let is_crowded = parts.bytes > KEPT_BYTES_MAX / 2;
        if is_crowded {
            *parts = Parts::default();
        }
        is_crowded
    }

    /// Returns false if so many bytes do not fit.
    fn reserve(&self, bytes: usize) -> bool {
        let mut parts = self.0.lock();
        let fits = parts.bytes + bytes + PART_BYTES <= KEPT_BYTES_MAX;
        if fits {
            parts.bytes += bytes + PART_BYTES;
        }
        fits
    }

    fn keep_header(&self, height: Height, first_piece: &[u8]) {
        if let Ok(header) = block::front(first_piece)
            && self.reserve(0)
        {
            self.0.lock().headers.insert(height, header);
        }
    }
}

/// The parts of all readers.
#[derive(Default)]
pub(super) struct LentParts(Mutex<Vec<Weak<Mutex<Parts>>>>);

impl LentParts {
    fn add(&self, parts: &BlockParts) {
        let added = Arc::downgrade(&parts.0);
        let mut all = self.0.lock();
        all.retain(|other| other.strong_count() > 0 && !other.ptr_eq(&added));
        all.push(added);
    }

    pub(super) fn clear(&self) {
        for parts in self.0.lock().drain(..).filter_map(|parts| parts.upgrade()) {
            *parts.lock() = Parts::default();
        }
    }
}

/// A block of which parts are being fetched.
struct OpenBlock {
    height: Height,
    version: BlockVersion,
    rows: BlockRows,
    /// The wanted transactions in their order, with their ranges in the encoded block.
    transactions: Vec<(u32, Range<usize>)>,
}

impl OpenBlock {
    fn missing_pieces(&self) -> BTreeSet<Vec<u8>> {
        let numbers = self.transactions.iter().flat_map(|(_, range)| piece_numbers(range));
        let keys = numbers.map(|number| piece_key(self.height, number));
        keys.filter(|key| !self.rows.contains_key(key)).collect()
    }

    /// Keeps the transactions that its rows have, and the header.
    fn unpack(self, kept: &BlockParts) {
        let mut pieces = Pieces::new(self.height, &self.rows);
        if let Some(first_piece) = pieces.get(0) {
            kept.keep_header(self.height, first_piece);
        }
        for (index, range) in &self.transactions {
            if let Some(bytes) = pieces.range(range).ok().filter(|it| it.len() == range.len()) {
                kept.0.lock().transactions.insert((self.height, *index), bytes.into());
            }
        }
    }
}

/// Decodes the pieces of a block. Ranges that ascend decode each piece once.
struct Pieces<'r> {
    height: Height,
    rows: &'r BlockRows,
    last: Option<(usize, Vec<u8>)>,
}

impl<'r> Pieces<'r> {
    fn new(height: Height, rows: &'r BlockRows) -> Self {
        Self { height, rows, last: None }
    }

    fn get(&mut self, number: usize) -> Option<&[u8]> {
        if self.last.as_ref().is_none_or(|(last, _)| *last != number) {
            let value = self.rows.get(&piece_key(self.height, number))?;
            self.last = Some((number, blocks::decode_piece(value).ok()?.bytes));
        }
        self.last.as_ref().map(|(_, bytes)| &bytes[..])
    }

    /// A range of the encoded block, or the number of a missing piece. It is shorter if a piece ends early.
    fn range(&mut self, range: &Range<usize>) -> Result<Vec<u8>, usize> {
        let mut bytes = Vec::with_capacity(range.len());
        for number in piece_numbers(range) {
            let piece = self.get(number).ok_or(number)?;
            let piece_start = number * PIECE_BYTES;
            let start = range.start.saturating_sub(piece_start);
            let end = piece.len().min(range.end - piece_start);
            bytes.extend_from_slice(piece.get(start..end).ok_or(number)?);
        }
        Ok(bytes)
    }
}

fn piece_numbers(range: &Range<usize>) -> Range<usize> {
    range.start / PIECE_BYTES..range.end.div_ceil(PIECE_BYTES)
}

fn piece_key(height: Height, number: usize) -> Vec<u8> {
    // `TransactionEnds::decode` keeps a range within `PIECES_MAX` pieces, so the conversion cannot fail.
    blocks::key(height, number.try_into().unwrap_or(u16::MAX))
}

impl RemoteBlocks {
    /// Reads only the first piece of a block.
    pub(in crate::tikv) fn header(self: &Arc<Self>, height: Height) -> Result<Header, StoreError> {
        if let Some(block) = self.cache.lock().get(height) {
            return Ok(block.header.clone());
        }
        if let Some(kept) = kept_parts().and_then(|it| it.0.lock().headers.get(&height).cloned()) {
            return Ok(kept);
        }
        defer_part(self, BlockPart::Header(height))?;
        let _reading = self.reading.read();
        let key = blocks::key(height, 0);
        let version = self.tikv.keyring.version(height)?;
        let Some(value) = self.read_rows(version, [key.clone()])?.remove(&key) else {
            return Err(self.tikv.damage_error(&key, "a block is not there"));
        };
        let header = blocks::decode_piece(&value).and_then(|piece| block::front(&piece.bytes));
        header.map_err(self.tikv.decode_error(&key))
    }

    /// Reads only the pieces that contain a transaction. `None` if the block has fewer transactions.
    pub(in crate::tikv) fn transaction(
        self: &Arc<Self>,
        Place { height, index }: Place,
    ) -> Result<Option<Arc<[u8]>>, StoreError> {
        if let Some(block) = self.cache.lock().get(height) {
            return Ok(block.body.get(index as usize).cloned());
        }
        let kept = kept_parts();
        let find = |kept: &BlockParts| kept.0.lock().transactions.get(&(height, index)).cloned();
        if let Some(bytes) = kept.as_ref().and_then(find) {
            return Ok(Some(bytes));
        }
        let part = BlockPart::Transaction(height, index);
        defer_part(self, part)?;
        let _reading = self.reading.read();
        let key = ends::key(height);
        let version = self.tikv.keyring.version(height)?;
        let mut rows = self.read_rows(version, part.first_keys())?;
        let Some(value) = rows.remove(&key) else {
            return Err(self.tikv.damage_error(&key, "the ends of a block are not there"));
        };
        let ends = TransactionEnds::decode(&value).map_err(self.tikv.decode_error(&key))?;
        let Some(range) = ends.transaction_range(index) else { return Ok(None) };
        let keys = piece_numbers(&range).map(|number| piece_key(height, number));
        let missing = Vec::from_iter(keys.filter(|key| !rows.contains_key(key)));
        if !missing.is_empty() {
            rows.extend(self.read_rows(version, missing)?);
        }
        let mut pieces = Pieces::new(height, &rows);
        // The caller usually needs the time of the block too.
        if let Some(kept) = kept
            && let Some(first_piece) = pieces.get(0)
        {
            self.lent.add(&kept);
            kept.keep_header(height, first_piece);
        }
        let bytes = pieces.range(&range).map_err(|number| {
            self.tikv.damage_error(&piece_key(height, number), "a piece of a block is not there")
        })?;
        if bytes.len() != range.len() {
            let what = "the ends of a block are not those of its pieces";
            return Err(self.tikv.damage_error(&key, what));
        }
        Ok(Some(bytes.into()))
    }

    /// Reads and decrypts the rows of a block that exist.
    fn read_rows(
        &self,
        version: BlockVersion,
        keys: impl IntoIterator<Item = Vec<u8>>,
    ) -> Result<BlockRows, StoreError> {
        let stored = self.tikv.get_many(keys.into_iter().map(|key| version.key(&key)).collect())?;
        Ok(stored.into_iter().filter_map(|pair| version.to_row(pair)).collect())
    }

    /// Adds parts to `kept` until it is full. It leaves out those that are damaged, which their own reads report.
    pub(crate) fn fetch_parts(
        &self,
        parts: &[BlockPart],
        kept: &BlockParts,
    ) -> Result<(), StoreError> {
        // The blocks stay in the order of their first parts, because the reader may not come to the last ones.
        let mut positions = BTreeMap::new();
        let mut by_block: Vec<Vec<BlockPart>> = Vec::new();
        for part in parts {
            let position = *positions.entry(part.height()).or_insert(by_block.len());
            by_block.resize_with(by_block.len().max(position + 1), Vec::new);
            by_block[position].push(*part);
        }
        for by_block in by_block.chunks(CALL_PIECES_MAX) {
            let _reading = self.reading.read();
            self.lent.add(kept);
            let (open, is_full) = self.open_blocks(by_block, kept)?;
            let mut call = Vec::new();
            let mut pieces = 0;
            for block in open {
                let missing = block.missing_pieces().len();
                if pieces + missing > CALL_PIECES_MAX {
                    self.complete_blocks(std::mem::take(&mut call), kept)?;
                    pieces = 0;
                }
                pieces += missing;
                call.push(block);
            }
            self.complete_blocks(call, kept)?;
            if is_full {
                break;
            }
        }
        Ok(())
    }

    /// The first call. It reserves memory for the transactions, and also returns whether some have got none.
    fn open_blocks(
        &self,
        by_block: &[Vec<BlockPart>],
        kept: &BlockParts,
    ) -> Result<(Vec<OpenBlock>, bool), StoreError> {
        let mut open = Vec::new();
        let mut keys = Vec::new();
        let mut wanted = Vec::new();
        for parts in by_block {
            let height = parts[0].height();
            let Ok(version) = self.tikv.keyring.version(height) else { continue };
            open.push(OpenBlock {
                height,
                version,
                rows: HashMap::new(),
                transactions: Vec::new(),
            });
            keys.push(parts.iter().flat_map(|part| part.first_keys()).collect());
            wanted.push(parts);
        }
        self.add_rows(&mut open, &keys)?;
        let mut is_full = false;
        for (block, parts) in open.iter_mut().zip(wanted) {
            let value = block.rows.remove(&ends::key(block.height));
            let Some(Ok(ends)) = value.map(|it| TransactionEnds::decode(&it)) else { continue };
            for part in parts {
                if let BlockPart::Transaction(_, index) = *part
                    && let Some(range) = ends.transaction_range(index)
                {
                    is_full = is_full || !kept.reserve(range.len());
                    block.transactions.extend((!is_full).then_some((index, range)));
                }
            }
            block.transactions.sort_unstable_by_key(|(index, _)| *index);
        }
        Ok((open, is_full))
    }

    /// The second call.
    fn complete_blocks(
        &self,
        mut open: Vec<OpenBlock>,
        kept: &BlockParts,
    ) -> Result<(), StoreError> {
        let keys = Vec::from_iter(open.iter().map(OpenBlock::missing_pieces));
        self.add_rows(&mut open, &keys)?;
        open.into_iter().for_each(|block| block.unpack(kept));
        Ok(())
    }

    /// Reads some rows of each block in one call.
    fn add_rows(
        &self,
        open: &mut [OpenBlock],
        keys: &[BTreeSet<Vec<u8>>],
    ) -> Result<(), StoreError> {
        let stored_keys = |(block, keys): (&OpenBlock, &BTreeSet<Vec<u8>>)| {
            Vec::from_iter(keys.iter().map(|key| block.version.key(key)))
        };
        let keys = Vec::from_iter(open.iter().zip(keys).map(stored_keys));
        if keys.iter().all(Vec::is_empty) {
            return Ok(());
        }
        let mut stored = self.tikv.get_authentic(keys.concat())?;
        for (block, keys) in open.iter_mut().zip(keys) {
            let pairs = keys.iter().filter_map(|key| stored.remove_entry(key));
            block.rows.extend(pairs.filter_map(|pair| block.version.to_row(pair)));
        }
        Ok(())
    }
}
