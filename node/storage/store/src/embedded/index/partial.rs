//! The two families that the rules read, as a snapshot carries them: committed transactions and
//! spenders. An index that begins with only these is partial.

use std::{
    iter,
    ops::{Bound, RangeInclusive},
};

use cairn_ledger::{
    block::Header,
    encoding::{DecodeError, Reader},
    ids::{Height, OutputReference, TransactionId},
};
use fjall::Keyspace;

use super::{Coverage, Index, IndexedBlock, MARK, spenders};
use crate::{StoreError, chunk::RuleRows, pending::TransactionStatus, sorted::failed};

impl Index {
    /// The height up to which it has only committed transactions and spenders; `None` if it has all
    /// rows of the blocks that are not pruned.
    pub(in crate::embedded) fn partial_to(&self) -> Option<Height> {
        match *self.coverage.lock() {
            Coverage::Partial(to) => Some(to),
            Coverage::Whole | Coverage::Pruned(_) => None,
        }
    }

    /// The approximate number of spent outputs.
    pub(in crate::embedded) fn spent_count(&self) -> u64 {
        // One row of each file may be the mark.
        self.spenders.approximate_len().saturating_sub(self.spenders.table_count()) as u64
    }

    /// Up to `most` statuses in a range of ids, after one of them.
    pub(in crate::embedded) fn statuses_in(
        &self,
        ids: &RangeInclusive<TransactionId>,
        after: Option<TransactionId>,
        most: usize,
    ) -> Result<Vec<(TransactionId, TransactionStatus)>, StoreError> {
        let after = after.map(|id| id.0.to_vec());
        self.rows_in(&self.transactions, (ids, after), most, |key, value| {
            let id = TransactionId(Reader::new("id of a transaction", key).array()?);
            Ok((id, TransactionStatus::decode(value)?))
        })
    }

    /// Up to `most` spent outputs of a range of transactions, after one of them.
    pub(in crate::embedded) fn spenders_in(
        &self,
        ids: &RangeInclusive<TransactionId>,
        after: Option<OutputReference>,
        most: usize,
    ) -> Result<Vec<(OutputReference, TransactionId)>, StoreError> {
        let after = after.as_ref().map(spenders::key);
        self.rows_in(&self.spenders, (ids, after), most, |key, value| {
            Ok((spenders::decode_key(key)?, spenders::decode(value)?))
        })
    }

    fn rows_in<T>(
        &self,
        family: &Keyspace,
        (ids, after): (&RangeInclusive<TransactionId>, Option<Vec<u8>>),
        most: usize,
        decode: impl Fn(&[u8], &[u8]) -> Result<T, DecodeError>,
    ) -> Result<Vec<T>, StoreError> {
        let start = after.map_or_else(|| Bound::Included(ids.start().0.to_vec()), Bound::Excluded);
        let end = spenders::key(&OutputReference { transaction: *ids.end(), index: u32::MAX });
        let mut rows = Vec::new();
        for guard in family.range((start, Bound::Included(end))) {
            let (key, value) = guard.into_inner().map_err(|error| self.unreadable(error))?;
            if *key != *MARK {
                rows.push(decode(&key, &value).map_err(|error| self.malformed(error))?);
            }
            if rows.len() == most {
                break;
            }
        }
        Ok(rows)
    }

    /// Fills an empty index with the rows as of a block, which come in the order of their keys.
    pub(in crate::embedded) fn fill_partially(
        &self,
        last: &Header,
        all: impl Iterator<Item = Result<RuleRows, StoreError>>,
    ) -> Result<(), StoreError> {
        let writing = |error| failed("writing", &self.path, error);
        let mut statuses = self.transactions.start_ingestion().map_err(writing)?;
        let mut spent = self.spenders.start_ingestion().map_err(writing)?;
        for rows in all {
            let rows = rows?;
            for (id, status) in rows.0 {
                statuses.write(id.0, status.encode()).map_err(writing)?;
            }
            for (at, spender) in rows.1 {
                spent.write(spenders::key(&at), spender.0).map_err(writing)?;
            }
        }
        statuses.finish().and_then(|()| spent.finish()).map_err(writing)?;
        let (height, block) = (last.height, last.id());
        let mark =
            IndexedBlock { height, block, coverage: Coverage::Partial(height) }.encode(&last.chain);
        let no_rows = iter::empty::<([u8; 0], [u8; 0])>;
        self.families().into_iter().try_for_each(|family| self.take_in(family, no_rows(), &mark))
    }
}
