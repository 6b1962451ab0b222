//! Reads rows of the index. A row that the index lacks does not exist in the ledger, unless a block
//! is missing that could contain it: then the result is an error.

use std::{collections::HashMap, ops::Range};

use cairn_ledger::ids::{Height, OutputReference, TransactionId};
use cairn_tikv::Pair;

use super::{
    families::{
        spenders,
        transactions::{self, TransactionRow},
    },
    index::Index,
};
use crate::StoreError;

impl Index {
    /// The values of those keys that exist.
    pub(super) fn get_many(
        &self,
        keys: Vec<Vec<u8>>,
    ) -> Result<HashMap<Vec<u8>, Vec<u8>>, StoreError> {
        let mut found = HashMap::with_capacity(keys.len());
        for key in keys {
            match self.get(&key)? {
                Some(value) => drop(found.insert(key, value)),
                None => self.assert_certain()?,
            }
        }
        Ok(found)
    }

    /// The first or the last rows in a range.
    pub(super) fn scan_complete(
        &self,
        range: &Range<Vec<u8>>,
        most: usize,
        backwards: bool,
    ) -> Result<Vec<Pair>, StoreError> {
        self.assert_certain()?;
        self.scan(range, most, backwards)
    }

    /// With a gap, a missing row may belong to the missing block.
    pub(super) fn assert_certain(&self) -> Result<(), StoreError> {
        match self.gap() {
            None => Ok(()),
            Some(gap) => Err(StoreError::Unreachable(format!(
                "block {gap} was removed from TiKV, and is awaited from a peer"
            ))),
        }
    }

    /// The row of a committed transaction, if its block is not above `settled`. Later blocks are
    /// newer than the result.
    pub(super) fn transaction_row(
        &self,
        id: &TransactionId,
        settled: Height,
    ) -> Result<Option<TransactionRow>, StoreError> {
        let found = self.get_many(vec![transactions::key(id)])?;
        self.transaction_row_in(id, &found, settled)
    }

    pub(super) fn transaction_row_in(
        &self,
        id: &TransactionId,
        found: &HashMap<Vec<u8>, Vec<u8>>,
        settled: Height,
    ) -> Result<Option<TransactionRow>, StoreError> {
        let key = transactions::key(id);
        let Some(value) = found.get(&key) else { return Ok(None) };
        let entry = TransactionRow::decode(&key, value).map_err(|error| self.malformed(error))?;
        Ok(Some(entry).filter(|entry| entry.place.height <= settled))
    }

    pub(super) fn spender_in(
        &self,
        at: &OutputReference,
        found: &HashMap<Vec<u8>, Vec<u8>>,
        settled: Height,
    ) -> Result<Option<TransactionId>, StoreError> {
        let key = spenders::key(at);
        let Some(value) = found.get(&key) else { return Ok(None) };
        let (spender, height) = spenders::decode(value).map_err(|error| self.malformed(error))?;
        Ok((height <= settled).then_some(spender))
    }
}
