//! Reads single rows: what the rules need, the outcome of a transaction, and the rows of a block.

use std::{collections::HashMap, hash::Hash, os::unix::fs::FileExt};

use cairn_ledger::{
    block::Place,
    cores::Cores,
    encoding::{DecodeError, Reader},
    ids::{Height, OutputReference, TransactionId},
    registry,
    rules::{OutputRow, OutputState, Reads, View},
    state::StateHash,
};

use super::{
    Index, ROWS, Tables,
    conversion::hashed_id,
    entry::{Entry, Family, id_key, mix, output_key},
    row::{Row, TransactionRow},
    unreadable,
};
use crate::{
    Committed, Created, Located, Refused, Rows, StoreError,
    files::corrupt,
    pool::{self, AllCores},
};

/// Most rows take one read of this size.
const FIRST_READ_BYTES: u64 = 320;

/// The index at one height. Commits wait while it exists, so it is for short reads.
pub(super) struct Lookup<'a> {
    index: &'a Index,
    tables: &'a Tables,
}

impl Lookup<'_> {
    /// The entries with a key, the newest row first.
    fn entries(&self, family: Family, key: u64) -> Result<Vec<Entry>, StoreError> {
        let mut found = Vec::new();
        let hash = mix(key, self.index.salt);
        self.tables.memtables().for_each(|it| it.find(family, key, &mut found));
        for run in &self.tables.runs {
            run.find(family, (key, hash), &mut found)?;
        }
        found.sort_unstable_by_key(|entry| std::cmp::Reverse(entry.row));
        Ok(found)
    }

    /// Passes `read` up to `most` bytes from an offset on.
    fn bytes<T>(
        &self,
        (at, most): (u64, u64),
        read: impl FnOnce(&[u8]) -> Result<T, DecodeError>,
    ) -> Result<T, StoreError> {
        let path = || self.index.directory.path.join(ROWS);
        let memtable = self.tables.memtables().filter(|it| it.start <= at).last();
        let found = if let Some(memtable) = memtable {
            read(memtable.rows.get((at - memtable.start) as usize..).unwrap_or_default())
        } else {
            let end = self.tables.memtables().map(|it| it.start).min().unwrap_or_default();
            let mut bytes = vec![0; most.min(end - at) as usize];
            let done = self.index.rows.read_exact_at(&mut bytes, at);
            done.map_err(|error| unreadable(&path(), at)(error))?;
            read(&bytes)
        };
        found.map_err(|error| corrupt(&path(), at, error.to_string()))
    }

    /// The row to which a key leads.
    pub(super) fn row(&self, family: Family, key: u64, at: u64) -> Result<Row, StoreError> {
        #[cfg(test)]
        self.index.row_reads.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        let read = |bytes: &[u8]| {
            let mut reader = Reader::new("row of the index", bytes);
            let row = Row::read(&mut reader)?;
            if row.has_key(family, key) { Ok(row) } else { Err(reader.malformed()) }
        };
        let first = self.bytes((at, FIRST_READ_BYTES), |bytes| match Row::length(bytes)? {
            length if length > bytes.len() => Ok(Err(length)),
            _ => read(bytes).map(Ok),
        })?;
        first.or_else(|length| self.bytes((at, length as u64), read))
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
        let entry = entries.iter().find(|it| it.place() == place);
        entry.map(|it| self.transaction_row(Family::Transactions, it)).transpose()
    }

    pub(super) fn transaction(
        &self,
        id: &TransactionId,
    ) -> Result<Option<(Place, TransactionRow)>, StoreError> {
        for entry in self.entries(Family::Transactions, id_key(id))? {
            match self.row(Family::Transactions, entry.key, entry.row)? {
                Row::Transaction(row) if row.id == *id => return Ok(Some((entry.place(), row))),
                _ => {}
            }
        }
        Ok(None)
    }

    /// The spender of an output, or the value of an entry of the registry, and the height of its block.
    pub(super) fn spender(
        &self,
        at: &OutputReference,
    ) -> Result<Option<(TransactionId, Height)>, StoreError> {
        for entry in self.entries(Family::Spenders, output_key(at))? {
            let row = self.row(Family::Spenders, entry.key, entry.row)?;
            if let Some((_, spender)) = row.spenders().find(|it| it.0 == *at) {
                return Ok(Some((spender, entry.place().height)));
            }
        }
        Ok(None)
    }

    /// An output, if the cache knows it as unspent.
    fn cached(&self, at: &OutputReference) -> Result<Option<OutputRow>, StoreError> {
        let Some(row) = self.tables.unspent.get(output_key(at)) else { return Ok(None) };
        Ok(match self.row(Family::Transactions, id_key(&at.transaction), row)? {
            Row::Transaction(row) if row.id == at.transaction => row.output(at.index),
            _ => None,
        })
    }

    /// An output, spent or not.
    fn output_row(&self, at: &OutputReference) -> Result<Option<OutputRow>, StoreError> {
        Ok(self.transaction(&at.transaction)?.and_then(|(_, row)| row.output(at.index)))
    }

    fn output(&self, at: &OutputReference) -> Result<OutputState, StoreError> {
        if let Some(row) = self.cached(at)? {
            return Ok(OutputState::Unspent(row));
        }
        Ok(match self.spender(at)? {
            Some((spender, _)) => OutputState::Spent(spender),
            None if registry::is_key(at) => OutputState::Unknown,
            None => self.output_row(at)?.map_or(OutputState::Unknown, OutputState::Unspent),
        })
    }

    fn view(&self, reads: &Reads) -> Result<View, StoreError> {
        let outputs = look_up(&reads.outputs, |at| self.output(at))?;
        // A transaction with an unspent output is committed, so it needs no further read.
        let unspent = reads.outputs.iter().zip(outputs.iter().flatten());
        let unspent = unspent.filter(|(_, output)| matches!(output, OutputState::Unspent(_)));
        let mut committed: Vec<_> = unspent.map(|(at, _)| at.transaction).collect();
        committed.sort_unstable();
        let is_committed = |id: &TransactionId| {
            Ok(committed.binary_search(id).is_ok() || self.transaction(id)?.is_some())
        };
        let ids = &reads.transactions;
        let (outputs, transactions) = pool::join(
            reads.outputs.len(),
            || by_key(&reads.outputs, outputs),
            || look_up(ids, is_committed).map(|found| by_key(ids, found)),
        );
        Ok(View { transactions: transactions?, outputs })
    }

    fn locate(&self, id: &TransactionId) -> Result<Option<Located>, StoreError> {
        if let Some((place, _)) = self.transaction(id)? {
            return Ok(Some(Located::Committed(place)));
        }
        let hashed = self.index.directory.earlier_key.map(|key| hashed_id(&key, id));
        let latest = match (self.refusal(id)?, hashed) {
            (None, Some(hashed)) => self.refusal(&hashed)?,
            (found, _) => found,
        };
        Ok(latest.map(Located::Refused))
    }

    fn refusal(&self, id: &TransactionId) -> Result<Option<Place>, StoreError> {
        let mut refusals = self.entries(Family::Refusals, id_key(id))?;
        refusals.sort_unstable();
        for entry in refusals.into_iter().rev() {
            let row = self.row(Family::Refusals, entry.key, entry.row)?;
            if matches!(row, Row::Refusal(refused, _) if refused == *id) {
                return Ok(Some(entry.place()));
            }
        }
        Ok(None)
    }

    /// The encoded rows of a block.
    fn block(&self, height: Height) -> Result<Option<(u64, Vec<u8>)>, StoreError> {
        let Some(entry) = self.entries(Family::Blocks, height.0)?.pop() else { return Ok(None) };
        let Row::Block(_, length) = self.row(Family::Blocks, height.0, entry.row)? else {
            unreachable!("no other row has such a key");
        };
        let at = entry.row.saturating_sub(length);
        let copy = |bytes: &[u8]| Reader::new("rows", bytes).raw(length as usize).map(Vec::from);
        Ok(Some((at, self.bytes((at, length), copy)?)))
    }
}

impl Index {
    pub(super) fn look<T>(&self, read: impl FnOnce(&Lookup<'_>) -> T) -> T {
        read(&Lookup { index: self, tables: &self.tables.read() })
    }

    /// See [`crate::StoreReader::view`].
    pub(crate) fn view(&self, reads: &Reads) -> Result<View, StoreError> {
        self.look(|it| it.view(reads))
    }

    /// See [`crate::StoreReader::locate`].
    pub(crate) fn locate(&self, id: &TransactionId) -> Result<Option<Located>, StoreError> {
        self.look(|it| it.locate(id))
    }

    /// See [`crate::StoreReader::output_rows`].
    pub(crate) fn output_rows(
        &self,
        outputs: &[OutputReference],
    ) -> Result<Vec<Option<OutputRow>>, StoreError> {
        outputs.iter().map(|at| self.look(|it| it.output_row(at))).collect()
    }

    /// Whether a block up to a height has spent an output.
    pub(super) fn is_spent(&self, at: &OutputReference, by: Height) -> Result<bool, StoreError> {
        Ok(self.look(|it| it.spender(at))?.is_some_and(|(_, height)| height <= by))
    }

    /// The rows of a block; `None` if the index has not read it.
    pub(crate) fn rows(&self, height: Height) -> Result<Option<Rows>, StoreError> {
        Ok(self.block_rows(height)?.map(|rows| rows_of_block(height, rows)))
    }

    /// The same as they are stored.
    pub(super) fn block_rows(&self, height: Height) -> Result<Option<Vec<Row>>, StoreError> {
        let Some((at, bytes)) = self.look(|it| it.block(height))? else { return Ok(None) };
        let damaged =
            |it: DecodeError| corrupt(&self.directory.path.join(ROWS), at, it.to_string());
        decode_block(&bytes).map(Some).map_err(damaged)
    }

    /// Applies a block of this index to the hash of the state before it. Returns false if the block spends an output
    /// that the index lacks.
    pub(crate) fn apply_to_state(
        &self,
        state: &mut StateHash,
        rows: &Rows,
    ) -> Result<bool, StoreError> {
        rows.created.iter().for_each(|it| state.add(&it.at, &it.row));
        for (at, _) in &rows.spent {
            let Some(row) = self.look(|it| it.output_row(at))? else { return Ok(false) };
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
            Row::Block(..) => return Err(reader.malformed()),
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
                let created = row.outputs().filter_map(|(at, it)| Some((at, it.row(asset)?)));
                rows.created.extend(created.map(|(at, row)| Created { at, index, row }));
            }
            Row::Spender(at, value) if registry::is_key(&at) => rows.entries.push((at, value)),
            Row::Spender(at, spender) => rows.spent.push((at, spender)),
            Row::Refusal(id, index) => rows.refused.push(Refused { id, index }),
            Row::Block(..) => unreachable!("it follows the rows of its block"),
        }
    }
    rows
}

/// The value of each key, in shares.
fn look_up<K: Sync, V: Send>(
    keys: &[K],
    find: impl Fn(&K) -> Result<V, StoreError> + Sync,
) -> Result<Vec<Vec<V>>, StoreError> {
    let find_all = |_, share: &[K]| share.iter().map(&find).collect::<Result<_, _>>();
    AllCores.map(keys, find_all).into_iter().collect()
}

fn by_key<K: Copy + Eq + Hash, V>(keys: &[K], shares: Vec<Vec<V>>) -> HashMap<K, V> {
    let mut values = HashMap::with_capacity(keys.len());
    values.extend(keys.iter().copied().zip(shares.into_iter().flatten()));
    values
}
