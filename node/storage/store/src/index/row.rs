//! The rows of the index. They have no free-form data, so an erasure leaves them as they are.
//!
//! ```text
//! row  = length ‖ body ‖ CRC-32 of the body
//! body = 0 ‖ index ‖ id ‖ spent outputs ‖ outputs            a transaction that creates an asset
//!      | 1 ‖ index ‖ id ‖ asset ‖ spent outputs ‖ outputs    any other committed transaction
//!      | 2 ‖ output ‖ spender                                an entry of the registry, or a spender from a snapshot
//!      | 3 ‖ index ‖ id                                      a refused transaction
//!      | 4 ‖ height ‖ length                                 a block, whose rows are the `length` bytes before it
//! ```
//!
//! An entry of the registry has the form of a spent output: its key looks like an output, and its value like the id of
//! a spender. So both share one kind of row. A snapshot has no inputs, so each of its spenders needs such a row too.

use std::{
    io::{self, BufReader, Read},
    ops::Range,
    os::unix::fs::FileExt,
    path::Path,
};

use cairn_ledger::{
    condition::Fingerprint,
    encoding::{DecodeError, Reader, Writer},
    ids::{Height, OutputReference, PublicKey, TransactionId},
    limits::TRANSACTION_BYTES_MAX,
    rules::OutputRow,
};

use super::entry::{Family, id_key, output_key, owner_key};
use crate::{
    Committed, Refused, StoreError,
    files::{corrupt, read_error},
    paged::PagedFile,
    varint::{is_last_byte, put, put_count, take, take_count, take_u32},
};

const CREATE: u8 = 0;
const TRANSFER: u8 = 1;
const SPENDER: u8 = 2;
const REFUSAL: u8 = 3;
const BLOCK: u8 = 4;

/// An output with one owner, whose key is also its condition, as nearly all outputs are.
const PLAIN: u8 = 0;
/// An output with a condition of one signature that is not just its only owner's key. The condition is stored.
const ED25519: u8 = 1;
/// An output with a threshold condition, which is stored.
const THRESHOLD: u8 = 2;
/// An output that was spent before the snapshot from which the row is.
const UNKNOWN: u8 = 3;

/// A row is shorter than its transaction. But a row from a snapshot also has two bytes for each [`UNKNOWN`] output, and
/// a peer can claim up to [`TRANSACTION_BYTES_MAX`] of those.
const BODY_BYTES_MAX: usize = 4 * TRANSACTION_BYTES_MAX;

#[derive(Debug)]
pub(super) enum Row {
    Transaction(TransactionRow),
    /// A spender from a snapshot, or an entry of the registry with its value.
    Spender {
        at: OutputReference,
        spender: TransactionId,
    },
    Refusal(Refused),
    /// The end of a block, whose other rows are the `length` bytes before this one.
    Block {
        height: Height,
        length: u64,
    },
}

#[derive(Debug)]
pub(super) struct TransactionRow {
    /// Its index in the block.
    pub(super) index: u32,
    pub(super) id: TransactionId,
    pub(super) asset: TransactionId,
    pub(super) spent: Vec<OutputReference>,
    outputs: Outputs,
}

/// An output in a row. The condition of a plain one is computed only when it is needed.
#[derive(Debug)]
pub(super) enum Output {
    Plain {
        amount: u64,
        owner: PublicKey,
    },
    Other(OutputRow),
    /// It was spent before the snapshot that the row is from.
    Unknown,
}

impl Output {
    pub(super) fn owners(&self) -> &[PublicKey] {
        match self {
            Self::Plain { owner, .. } => std::slice::from_ref(owner),
            Self::Other(row) => &row.owners,
            Self::Unknown => &[],
        }
    }

    pub(super) fn row(&self, asset: TransactionId) -> Option<OutputRow> {
        match *self {
            Self::Plain { amount, owner } => {
                let condition = Fingerprint::of_key(&owner);
                Some(OutputRow { asset, amount, condition, owners: [owner].into() })
            }
            Self::Other(ref row) => Some(row.clone()),
            Self::Unknown => None,
        }
    }

    fn write(writer: &mut Writer, output: Option<&OutputRow>) {
        let Some(OutputRow { asset: _, amount, condition, owners }) = output else {
            // Every output begins with an amount, so this one gets the amount 0.
            writer.u8(0).u8(UNKNOWN);
            return;
        };
        put(writer, *amount);
        if let [owner] = owners[..]
            && Fingerprint::of_key(&owner) == *condition
        {
            writer.u8(PLAIN).raw(&owner.0);
            return;
        }
        let Fingerprint { threshold, sha256, cost } = condition;
        writer.u8(if *threshold { THRESHOLD } else { ED25519 }).raw(sha256);
        put(writer, *cost);
        put_count(writer, owners.len());
        for owner in owners {
            writer.raw(&owner.0);
        }
    }

    /// Reads the number of outputs, and each of them.
    pub(super) fn read_all(
        reader: &mut Reader<'_>,
        asset: TransactionId,
    ) -> Result<Vec<Self>, DecodeError> {
        (0..take_count(reader, TRANSACTION_BYTES_MAX)?).map(|_| Self::read(reader, asset)).collect()
    }

    fn read(reader: &mut Reader<'_>, asset: TransactionId) -> Result<Self, DecodeError> {
        let amount = take(reader)?;
        let threshold = match reader.u8()? {
            PLAIN => return Ok(Self::Plain { amount, owner: PublicKey(reader.array()?) }),
            UNKNOWN => return Ok(Self::Unknown),
            ED25519 => false,
            THRESHOLD => true,
            _ => return Err(reader.malformed()),
        };
        let condition = Fingerprint { threshold, sha256: reader.array()?, cost: take(reader)? };
        let owners = take_count(reader, TRANSACTION_BYTES_MAX)?;
        let owners = (0..owners).map(|_| reader.array().map(PublicKey));
        Ok(Self::Other(OutputRow {
            asset,
            amount,
            condition,
            owners: owners.collect::<Result<_, _>>()?,
        }))
    }
}

/// The encoded outputs of a row. A transaction may have hundreds, and a lookup decodes only the one that it needs.
#[derive(Debug)]
struct Outputs(Vec<u8>);

impl Outputs {
    /// Reads the number of outputs, and checks that the rest of the row has so many.
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let count = take_count(reader, TRANSACTION_BYTES_MAX)?;
        let bytes = reader.rest();
        match Self::skip(bytes, count) {
            Some([]) => Ok(Self(bytes.to_vec())),
            _ => Err(reader.malformed()),
        }
    }

    /// The bytes after so many outputs.
    fn skip(mut bytes: &[u8], count: usize) -> Option<&[u8]> {
        for _ in 0..count {
            let amount_bytes = bytes.iter().position(|byte| is_last_byte(*byte))? + 1;
            let length = if *bytes.get(amount_bytes)? == PLAIN {
                amount_bytes + 1 + size_of::<PublicKey>()
            } else {
                let mut reader = Reader::new("output in the index", bytes);
                // Only the length of the output is needed, so any asset will do.
                Output::read(&mut reader, TransactionId::default()).ok()?;
                reader.at()
            };
            bytes = bytes.get(length..)?;
        }
        Some(bytes)
    }

    /// The outputs from an index on; none if the row has fewer. [`Outputs::read`] has checked them all, so a read fails
    /// only at their end.
    fn starting_at(&self, index: u32, asset: TransactionId) -> impl Iterator<Item = Output> {
        let bytes = Self::skip(&self.0, index as usize).unwrap_or_default();
        let mut reader = Reader::new("output in the index", bytes);
        std::iter::from_fn(move || Output::read(&mut reader, asset).ok())
    }
}

impl TransactionRow {
    /// `None` if it has fewer outputs, or this one is [`Output::Unknown`].
    pub(super) fn output(&self, index: u32) -> Option<OutputRow> {
        self.output_at(index)?.row(self.asset)
    }

    pub(super) fn output_at(&self, index: u32) -> Option<Output> {
        self.outputs.starting_at(index, self.asset).next()
    }

    /// Writes its asset and its outputs.
    pub(super) fn write_outputs(&self, writer: &mut Writer) {
        writer.raw(&self.asset.0).raw(&self.outputs.0);
    }

    /// Reads the bytes of [`Self::write_outputs`] as a row without inputs. They must be undamaged.
    pub(super) fn read_outputs(
        id: TransactionId,
        index: u32,
        reader: &mut Reader<'_>,
    ) -> Result<Self, DecodeError> {
        let asset = TransactionId(reader.array()?);
        Ok(Self { index, id, asset, spent: Vec::new(), outputs: Outputs(reader.rest().to_vec()) })
    }

    /// Its outputs with their references.
    pub(super) fn outputs(&self) -> impl Iterator<Item = (OutputReference, Output)> {
        let references = (0..).map(|index| OutputReference { transaction: self.id, index });
        references.zip(self.outputs.starting_at(0, self.asset))
    }
}

impl Row {
    /// The outputs and keys of the registry that it spends, each with its spender or value.
    pub(super) fn spenders(&self) -> impl Iterator<Item = (OutputReference, TransactionId)> {
        let inputs = match self {
            Self::Transaction(row) => Some(row.spent.iter().map(|at| (*at, row.id))),
            _ => None,
        };
        let single = match self {
            Self::Spender { at, spender } => Some((*at, *spender)),
            _ => None,
        };
        inputs.into_iter().flatten().chain(single)
    }

    /// Whether an entry with this key may lead to it.
    pub(super) fn has_key(&self, family: Family, key: u64) -> bool {
        match (family, self) {
            (Family::Transactions, Self::Transaction(row)) => id_key(&row.id) == key,
            (Family::Assets, Self::Transaction(row)) => id_key(&row.asset) == key,
            (Family::Owners, Self::Transaction(row)) => {
                let has_owner =
                    |output: Output| output.owners().iter().any(|owner| owner_key(owner) == key);
                row.outputs().any(|(_, output)| has_owner(output))
            }
            (Family::Spenders, _) => self.spenders().any(|(at, _)| output_key(&at) == key),
            (Family::Refusals, Self::Refusal(refused)) => id_key(&refused.id) == key,
            (Family::Blocks, Self::Block { height, .. }) => height.0 == key,
            _ => false,
        }
    }

    /// The length of the row that begins with these bytes, including its length field and its checksum.
    pub(super) fn length(front: &[u8]) -> Result<usize, DecodeError> {
        let mut reader = Reader::new("row of the index", front);
        Ok(take_count(&mut reader, BODY_BYTES_MAX)? + reader.at() + size_of::<u32>())
    }

    /// Reads the next row.
    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("row of the index", checked_body(reader)?);
        let row = match reader.u8()? {
            kind @ (CREATE | TRANSFER) => {
                let index = take_u32(&mut reader)?;
                let id = TransactionId(reader.array()?);
                let asset = if kind == CREATE { id } else { TransactionId(reader.array()?) };
                let spent = 0..take_count(&mut reader, TRANSACTION_BYTES_MAX)?;
                let spent = spent.map(|_| take_reference(&mut reader)).collect::<Result<_, _>>()?;
                let outputs = Outputs::read(&mut reader)?;
                Self::Transaction(TransactionRow { index, id, asset, spent, outputs })
            }
            SPENDER => {
                let at = take_reference(&mut reader)?;
                Self::Spender { at, spender: TransactionId(reader.array()?) }
            }
            REFUSAL => {
                let index = take_u32(&mut reader)?;
                Self::Refusal(Refused { id: TransactionId(reader.array()?), index })
            }
            BLOCK => {
                let height = Height(take(&mut reader)?);
                Self::Block { height, length: take(&mut reader)? }
            }
            _ => return Err(reader.malformed()),
        };
        reader.finish()?;
        Ok(row)
    }
}

fn checked_body<'a>(reader: &mut Reader<'a>) -> Result<&'a [u8], DecodeError> {
    let length = take_count(reader, BODY_BYTES_MAX)?;
    let body = reader.raw(length)?;
    if reader.u32()? == crc32fast::hash(body) { Ok(body) } else { Err(reader.malformed()) }
}

fn put_reference(writer: &mut Writer, at: &OutputReference) {
    put(writer.raw(&at.transaction.0), at.index);
}

pub(super) fn take_reference(reader: &mut Reader<'_>) -> Result<OutputReference, DecodeError> {
    Ok(OutputReference { transaction: TransactionId(reader.array()?), index: take_u32(reader)? })
}

/// Writes rows one after the other. Each method returns the offset of its row.
#[derive(Debug, Default)]
pub(super) struct RowWriter {
    pub(super) rows: Writer,
    /// The buffer of the last body, which is reused.
    body: Vec<u8>,
}

impl RowWriter {
    /// Writes the row whose body `fill` writes.
    fn write(&mut self, fill: impl FnOnce(&mut Writer)) -> u64 {
        self.body.clear();
        let mut body = Writer::after(std::mem::take(&mut self.body));
        fill(&mut body);
        self.body = body.finish();
        let offset = self.rows.len() as u64;
        put_count(&mut self.rows, self.body.len());
        self.rows.raw(&self.body).u32(crc32fast::hash(&self.body));
        offset
    }

    pub(super) fn transaction(
        &mut self,
        Committed { id, index, asset }: Committed,
        spent: &[(OutputReference, TransactionId)],
        outputs: &[Option<&OutputRow>],
    ) -> u64 {
        self.write(|body| {
            put(body.u8(if id == asset { CREATE } else { TRANSFER }), index);
            body.raw(&id.0);
            if id != asset {
                body.raw(&asset.0);
            }
            put_count(body, spent.len());
            for (at, _) in spent {
                put_reference(body, at);
            }
            put_count(body, outputs.len());
            for output in outputs {
                Output::write(body, *output);
            }
        })
    }

    pub(super) fn spender(&mut self, at: &OutputReference, spender: &TransactionId) -> u64 {
        self.write(|body| {
            put_reference(body.u8(SPENDER), at);
            body.raw(&spender.0);
        })
    }

    pub(super) fn refusal(&mut self, id: &TransactionId, index: u32) -> u64 {
        self.write(|body| {
            put(body.u8(REFUSAL), index);
            body.raw(&id.0);
        })
    }

    /// Ends a block, whose rows are all that were written.
    pub(super) fn block(&mut self, height: Height) -> u64 {
        let length = self.rows.len() as u64;
        self.write(|body| {
            put(body.u8(BLOCK), height.0);
            put(body, length);
        })
    }
}

/// Compares the rows in a part of a file with their checksums. After each row, `has_read` gets the offset of the next one
/// and the bytes read, and returns whether to continue.
pub(super) fn check(
    file: &PagedFile,
    path: &Path,
    offsets: Range<u64>,
    has_read: &dyn Fn(u64, u64) -> bool,
) -> Result<(), StoreError> {
    let bytes = FileRange {
        offsets: offsets.clone(),
        read: |bytes: &mut [u8], at| file.read_exact_at(bytes, at),
    };
    for row in read_all(BufReader::with_capacity(256 << 10, bytes), path, offsets) {
        let (Range { start, end }, _) = row?;
        if !has_read(end, end - start) {
            break;
        }
    }
    Ok(())
}

/// The rows in a part of a file, each with its offsets. `source` is at the beginning of that part. The caller must stop
/// at an error.
pub(super) fn read_all(
    mut source: impl Read,
    path: &Path,
    mut offsets: Range<u64>,
) -> impl Iterator<Item = Result<(Range<u64>, Row), StoreError>> {
    let mut bytes = vec![];
    let mut read = move |at: u64| -> Result<(Range<u64>, Row), StoreError> {
        let malformed = |error: DecodeError| corrupt(path, at, error.to_string());
        // Each row has at least four bytes, and these contain its length.
        bytes.resize(4, 0);
        source.read_exact(&mut bytes).map_err(read_error(path, at))?;
        bytes.resize(Row::length(&bytes).map_err(malformed)?, 0);
        source.read_exact(&mut bytes[4..]).map_err(read_error(path, at))?;
        let row = Row::read(&mut Reader::new("row of the index", &bytes)).map_err(malformed)?;
        Ok((at..at + bytes.len() as u64, row))
    };
    std::iter::from_fn(move || {
        let row = (!offsets.is_empty()).then(|| read(offsets.start))?;
        Some(row.inspect(|(read, _)| offsets.start = read.end))
    })
}

/// Reads a range of the file with the rows. It needs no lock, because those rows never change.
pub(super) struct FileRange<R> {
    pub(super) offsets: Range<u64>,
    /// Reads exactly the bytes at an offset.
    pub(super) read: R,
}

impl<R: Fn(&mut [u8], u64) -> io::Result<()>> Read for FileRange<R> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        let length = self.offsets.end.saturating_sub(self.offsets.start).min(bytes.len() as u64);
        let bytes = &mut bytes[..length as usize];
        (self.read)(bytes, self.offsets.start)?;
        self.offsets.start += length;
        Ok(bytes.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_output_of_a_row_is_found_behind_outputs_of_every_kind() {
        let id = TransactionId([1; 32]);
        let key = PublicKey([2; 32]);
        let plain = |amount| Output::Plain { amount, owner: key }.row(id).unwrap();
        let condition = Fingerprint { threshold: true, sha256: [PLAIN; 32], cost: 70_000 };
        let joint = OutputRow { condition, owners: [key, key].into(), ..plain(300) };
        let kinds = [Some(plain(1)), None, Some(joint), Some(plain(u64::MAX)), Some(plain(128))];
        let outputs: Vec<_> = kinds.iter().cycle().take(200).map(Option::as_ref).collect();
        let mut writer = RowWriter::default();
        writer.transaction(Committed { id, index: 0, asset: id }, &[], &outputs);
        let bytes = writer.rows.finish();
        let Ok(Row::Transaction(row)) = Row::read(&mut Reader::new("row", &bytes)) else {
            panic!("it is the row of a transaction");
        };
        for (index, expected) in (0..).zip(&outputs) {
            assert_eq!(row.output(index).as_ref(), *expected, "{index}");
        }
        assert_eq!((row.outputs().count(), row.output(200), row.output(201)), (200, None, None));
    }

    #[test]
    fn a_row_with_another_number_of_outputs_than_it_names_is_malformed() {
        let plain = [&[1, PLAIN][..], &[7; 32]].concat();
        for (count, is_valid) in [(1, false), (2, true), (3, false)] {
            let bytes = [&[count][..], &plain, &plain].concat();
            assert_eq!(Outputs::read(&mut Reader::new("row", &bytes)).is_ok(), is_valid);
        }
    }
}
