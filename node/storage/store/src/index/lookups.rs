//! Reads single rows: what the rules need, the outcome of a transaction, and the rows of a block.
//!
//! A lookup finds the [entries](super::entry) with a key in the memtables and the runs, and reads their rows until one
//! has the wanted id. The registry shares the family of the spenders: its keys look like outputs, and its values like
//! spenders.

use std::sync::Arc;

use cairn_ledger::{
    block::Place,
    encoding::{DecodeError, Reader},
    ids::{Height, OutputReference, TransactionId},
    registry,
    rules::{OutputRow, OutputState},
    state::StateHash,
};

use super::{
    Index, ROWS, Tables,
    conversion::hashed_id,
    entry::{Entry, Family, id_key, mix, output_key},
    memtable::Memtable,
    row::{Row, TransactionRow},
    run::Run,
    together::Files,
};
use crate::{
    Committed, Created, Located, Rows, StoreError,
    files::{corrupt, read_error},
    paged::{Wait, is_in_batch, read_as_batch},
};

/// Most rows take one read of this size.
const FIRST_READ_BYTES: u64 = 320;

/// The index at one height, or only its memtables, or only its files. Commits wait while a lookup with memtables exists,
/// so it is for short reads.
#[derive(Clone, Copy)]
pub(super) struct Lookup<'a> {
    index: &'a Index,
    scope: Scope<'a>,
    wait: Wait,
}

#[derive(Clone, Copy)]
enum Scope<'a> {
    Whole(&'a Tables),
    Memtables(&'a Tables),
    Files(&'a Files),
}

/// The transaction that has spent an output, or the value of an entry of the registry.
pub(super) struct Spending {
    pub(super) spender: TransactionId,
    /// The block that has added it.
    pub(super) height: Height,
}

/// The encoded rows of a block.
struct BlockBytes {
    /// Their offset in the file.
    offset: u64,
    bytes: Vec<u8>,
}

/// The result of the first read of a row.
enum FirstRead {
    Whole(Row),
    /// The row is longer than the read, and has this length.
    Longer(usize),
}

impl<'a> Lookup<'a> {
    pub(super) fn in_tables(index: &'a Index, tables: &'a Tables, wait: Wait) -> Self {
        Self { index, scope: Scope::Whole(tables), wait }
    }

    pub(super) fn in_files(index: &'a Index, files: &'a Files) -> Self {
        Self { index, scope: Scope::Files(files), wait: Wait::Allowed }
    }

    pub(super) fn without_files(self) -> Self {
        let Scope::Whole(tables) = self.scope else { unreachable!("only a whole one is divided") };
        Self { scope: Scope::Memtables(tables), ..self }
    }

    fn memtables(&self) -> impl Iterator<Item = &'a Memtable> + use<'a> {
        let tables = match self.scope {
            Scope::Whole(tables) | Scope::Memtables(tables) => Some(tables),
            Scope::Files(_) => None,
        };
        tables.into_iter().flat_map(Tables::memtables)
    }

    fn runs(&self) -> &'a [Arc<Run>] {
        match self.scope {
            Scope::Whole(tables) => &tables.runs,
            Scope::Memtables(_) => &[],
            Scope::Files(files) => &files.runs,
        }
    }

    /// The offset at which the rows of the memtables begin.
    fn file_end(&self) -> u64 {
        match self.scope {
            Scope::Whole(tables) | Scope::Memtables(tables) => tables.file_end(),
            Scope::Files(files) => files.row_bytes,
        }
    }

    /// Whether the row at an offset is within the scope.
    pub(super) fn has_row(&self, offset: u64) -> bool {
        match self.scope {
            Scope::Whole(_) => true,
            Scope::Memtables(_) => offset >= self.file_end(),
            Scope::Files(_) => offset < self.file_end(),
        }
    }

    /// The row that the cache has for the key of an output, if it is within the scope.
    fn cached_row(&self, key: u64) -> Option<u64> {
        match self.scope {
            Scope::Whole(tables) => tables.cache.get(key),
            Scope::Memtables(tables) => tables.cache.get(key).filter(|row| *row >= self.file_end()),
            Scope::Files(files) => {
                files.cached.get(&key).copied().filter(|row| *row < self.file_end())
            }
        }
    }

    /// The entries with a key, the newest row first. So the complete row of a fetched block comes before the row that a
    /// snapshot has left of the same transaction.
    fn entries(&self, family: Family, key: u64) -> Result<Vec<Entry>, StoreError> {
        let mut entries = Vec::new();
        for memtable in self.memtables() {
            memtable.find(family, key, &mut entries);
        }
        let hash = mix(key, self.index.salt);
        let mut result = Ok(());
        for run in self.runs() {
            let found = run.find(family, key, hash, self.wait, &mut entries);
            // A batch learns the pages of all runs in one attempt.
            if found.is_err() && !is_in_batch() {
                return found.map(|()| entries);
            }
            result = result.and(found);
        }
        result?;
        entries.sort_unstable_by_key(|entry| std::cmp::Reverse(entry.row));
        Ok(entries)
    }

    /// Decodes the bytes of the rows from an offset on. From the disk it reads at most `length` bytes.
    fn decode_at<T>(
        &self,
        offset: u64,
        length: u64,
        decode: impl FnOnce(&[u8]) -> Result<T, DecodeError>,
    ) -> Result<T, StoreError> {
        let path = || self.index.directory.path.join(ROWS);
        let memtable = self.memtables().filter(|memtable| memtable.start <= offset).last();
        let decoded = if let Some(memtable) = memtable {
            decode(memtable.rows.get((offset - memtable.start) as usize..).unwrap_or_default())
        } else {
            let mut bytes = vec![0; length.min(self.file_end().saturating_sub(offset)) as usize];
            self.index
                .rows
                .read(&mut bytes, offset, self.wait)
                .map_err(|error| read_error(&path(), offset)(error))?;
            decode(&bytes)
        };
        decoded.map_err(|error| corrupt(&path(), offset, error.to_string()))
    }

    /// The row at an offset, to which an entry with this key leads. A row without that key is damage.
    pub(super) fn row(&self, family: Family, key: u64, offset: u64) -> Result<Row, StoreError> {
        let decode = |bytes: &[u8]| {
            let mut reader = Reader::new("row of the index", bytes);
            let row = Row::read(&mut reader)?;
            if row.has_key(family, key) { Ok(row) } else { Err(reader.malformed()) }
        };
        let first = self.decode_at(offset, FIRST_READ_BYTES, |bytes| {
            let length = Row::length(bytes)?;
            Ok(if length > bytes.len() {
                FirstRead::Longer(length)
            } else {
                FirstRead::Whole(decode(bytes)?)
            })
        })?;
        #[cfg(test)]
        self.index.row_reads.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        match first {
            FirstRead::Whole(row) => Ok(row),
            FirstRead::Longer(length) => self.decode_at(offset, length as u64, decode),
        }
    }

    /// The row of an entry whose family has only transactions.
    pub(super) fn transaction_row(
        &self,
        family: Family,
        entry: &Entry,
    ) -> Result<TransactionRow, StoreError> {
        match self.row(family, entry.key, entry.row)? {
            Row::Transaction(row) => Ok(row),
            _ => unreachable!("no other row has such a key"),
        }
    }

    /// The transaction with this [`id_key`] at a place.
    pub(super) fn transaction_at(
        &self,
        key: u64,
        place: Place,
    ) -> Result<Option<TransactionRow>, StoreError> {
        let entries = self.entries(Family::Transactions, key)?;
        let Some(entry) = entries.iter().find(|entry| entry.place() == place) else {
            return Ok(None);
        };
        self.transaction_row(Family::Transactions, entry).map(Some)
    }

    /// The committed transaction with an id.
    pub(super) fn transaction(
        &self,
        id: &TransactionId,
    ) -> Result<Option<(Place, TransactionRow)>, StoreError> {
        for entry in self.entries(Family::Transactions, id_key(id))? {
            match self.row(Family::Transactions, entry.key, entry.row)? {
                Row::Transaction(row) if row.id == *id => return Ok(Some((entry.place(), row))),
                // Another transaction has the same key.
                _ => {}
            }
        }
        Ok(None)
    }

    /// The spender of an output, or the value of an entry of the registry.
    pub(super) fn spender(&self, at: &OutputReference) -> Result<Option<Spending>, StoreError> {
        for entry in self.entries(Family::Spenders, output_key(at))? {
            let row = self.row(Family::Spenders, entry.key, entry.row)?;
            if let Some((_, spender)) = row.spenders().find(|(spent, _)| spent == at) {
                return Ok(Some(Spending { spender, height: entry.place().height }));
            }
        }
        Ok(None)
    }

    /// An output, if the cache knows it as unspent. No spender is looked up, because [`Index::push`] removes each output
    /// from the cache when it is spent.
    fn cached(&self, at: &OutputReference) -> Result<Option<OutputRow>, StoreError> {
        let Some(row) = self.cached_row(output_key(at)) else { return Ok(None) };
        Ok(match self.row(Family::Transactions, id_key(&at.transaction), row)? {
            Row::Transaction(row) if row.id == at.transaction => row.output(at.index),
            // The cached output is of another transaction with the same key.
            _ => None,
        })
    }

    /// An output, spent or not.
    fn output_row(&self, at: &OutputReference) -> Result<Option<OutputRow>, StoreError> {
        Ok(self.transaction(&at.transaction)?.and_then(|(_, row)| row.output(at.index)))
    }

    pub(super) fn output(&self, at: &OutputReference) -> Result<OutputState, StoreError> {
        if let Some(row) = self.cached(at)? {
            return Ok(OutputState::Unspent(row));
        }
        let spending = self.spender(at);
        // A batch learns the pages of both searches in one attempt.
        if spending.is_err() && is_in_batch() && !registry::is_key(at) {
            let _ = self.output_row(at);
        }
        Ok(match spending? {
            Some(Spending { spender, .. }) => OutputState::Spent(spender),
            // A key of the registry is no output of a transaction, so none is looked up.
            None if registry::is_key(at) => OutputState::Unknown,
            None => self.output_row(at)?.map_or(OutputState::Unknown, OutputState::Unspent),
        })
    }

    fn locate(&self, id: &TransactionId) -> Result<Option<Located>, StoreError> {
        if let Some((place, _)) = self.transaction(id)? {
            return Ok(Some(Located::Committed(place)));
        }
        let mut refusal = self.refusal(id)?;
        // An index that was converted from an earlier version has its old refusals under a hash of the id.
        if refusal.is_none()
            && let Some(key) = &self.index.directory.earlier_key
        {
            refusal = self.refusal(&hashed_id(key, id))?;
        }
        Ok(refusal.map(Located::Refused))
    }

    /// The last place at which a transaction was refused.
    fn refusal(&self, id: &TransactionId) -> Result<Option<Place>, StoreError> {
        let mut refusals = self.entries(Family::Refusals, id_key(id))?;
        refusals.sort_unstable();
        for entry in refusals.into_iter().rev() {
            let row = self.row(Family::Refusals, entry.key, entry.row)?;
            if matches!(row, Row::Refusal(refused) if refused.id == *id) {
                return Ok(Some(entry.place()));
            }
        }
        Ok(None)
    }

    /// `None` if the index has not read the block.
    fn block(&self, height: Height) -> Result<Option<BlockBytes>, StoreError> {
        // A block is added only once, so it has at most one entry.
        let Some(entry) = self.entries(Family::Blocks, height.0)?.pop() else { return Ok(None) };
        let Row::Block { length, .. } = self.row(Family::Blocks, height.0, entry.row)? else {
            unreachable!("no other row has such a key");
        };
        let offset = entry.row.saturating_sub(length);
        let copy = |bytes: &[u8]| Reader::new("rows", bytes).raw(length as usize).map(Vec::from);
        Ok(Some(BlockBytes { offset, bytes: self.decode_at(offset, length, copy)? }))
    }
}

impl Index {
    /// Runs reads that see one height. Commits wait meanwhile, so what needs the disk is first read without the lock,
    /// which brings it into the page cache.
    pub(super) fn with_lookup<T>(
        &self,
        read: impl Fn(&Lookup<'_>) -> Result<T, StoreError>,
    ) -> Result<T, StoreError> {
        let files = {
            let tables = self.tables.read();
            match read(&Lookup::in_tables(self, &tables, Wait::Never)) {
                Ok(value) => return Ok(value),
                Err(_) => Files::of(&tables),
            }
        };
        read_as_batch(|| {
            // The result lacks the memtables, and any other error occurs again below.
            if let Err(error @ StoreError::Unreachable(_)) = read(&Lookup::in_files(self, &files)) {
                return Err(error);
            }
            read(&Lookup::in_tables(self, &self.tables.read(), Wait::Allowed))
        })
    }

    /// See [`crate::StoreReader::locate`].
    pub(crate) fn locate(&self, id: &TransactionId) -> Result<Option<Located>, StoreError> {
        self.with_lookup(|lookup| lookup.locate(id))
    }

    /// See [`crate::StoreReader::output_rows`].
    pub(crate) fn output_rows(
        &self,
        outputs: &[OutputReference],
    ) -> Result<Vec<Option<OutputRow>>, StoreError> {
        self.find_together(outputs, |lookup, at| lookup.output_row(at))
    }

    /// Whether a block up to a height has spent an output.
    pub(super) fn is_spent(&self, at: &OutputReference, as_of: Height) -> Result<bool, StoreError> {
        let spending = self.with_lookup(|lookup| lookup.spender(at))?;
        Ok(spending.is_some_and(|spending| spending.height <= as_of))
    }

    /// The rows of a block; `None` if the index has not read it.
    pub(crate) fn rows(&self, height: Height) -> Result<Option<Rows>, StoreError> {
        Ok(self.block_rows(height)?.map(|rows| rows_of_block(height, rows)))
    }

    /// The rows of a block in their stored form; `None` if the index has not read it.
    pub(super) fn block_rows(&self, height: Height) -> Result<Option<Vec<Row>>, StoreError> {
        let Some(BlockBytes { offset, bytes }) = self.with_lookup(|lookup| lookup.block(height))?
        else {
            return Ok(None);
        };
        let damaged = |error: DecodeError| {
            corrupt(&self.directory.path.join(ROWS), offset, error.to_string())
        };
        decode_block(&bytes).map(Some).map_err(damaged)
    }

    /// Applies a block of this index to the hash of the state before it. Returns false if the block spends an output
    /// that the index lacks.
    pub(crate) fn apply_to_state(
        &self,
        state: &mut StateHash,
        rows: &Rows,
    ) -> Result<bool, StoreError> {
        for output in &rows.created {
            state.add(&output.at, &output.row);
        }
        let spent = self.find_together(&rows.spent, |lookup, (at, _)| lookup.output_row(at))?;
        for ((at, _), row) in rows.spent.iter().zip(spent) {
            let Some(row) = row else { return Ok(false) };
            state.remove(at, &row);
        }
        state.add_past_rows(|_| rows.sum());
        Ok(true)
    }
}

fn decode_block(bytes: &[u8]) -> Result<Vec<Row>, DecodeError> {
    let mut reader = Reader::new("rows of a block", bytes);
    let mut rows = Vec::new();
    while !reader.is_done() {
        match Row::read(&mut reader)? {
            Row::Block { .. } => return Err(reader.malformed()),
            row => rows.push(row),
        }
    }
    Ok(rows)
}

fn rows_of_block(height: Height, stored: Vec<Row>) -> Rows {
    let mut rows = Rows { height, ..Rows::default() };
    for row in stored {
        match row {
            Row::Transaction(row) => {
                let TransactionRow { index, id, asset, .. } = row;
                rows.committed.push(Committed { id, index, asset });
                rows.spent.extend(row.spent.iter().map(|at| (*at, id)));
                let created =
                    row.outputs().filter_map(|(at, output)| Some((at, output.row(asset)?)));
                rows.created.extend(created.map(|(at, row)| Created { at, index, row }));
            }
            Row::Spender { at, spender } if registry::is_key(&at) => {
                rows.entries.push((at, spender))
            }
            Row::Spender { at, spender } => rows.spent.push((at, spender)),
            Row::Refusal(refused) => rows.refused.push(refused),
            Row::Block { .. } => unreachable!("it follows the rows of its block"),
        }
    }
    rows
}
