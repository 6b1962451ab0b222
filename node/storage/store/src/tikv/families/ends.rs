//! The positions of a block's transactions in its pieces, to read one transaction without the others.
//!
//! ```text
//! e ‖ height → id of the block ‖ offset of the first transaction ‖ count ‖ length of each, with its prefix
//! ```

use std::ops::Range;

use cairn_ledger::{
    block::Block,
    encoding::{DecodeError, Reader, Writer},
    ids::{BlockId, Height},
    limits::{BLOCK_TRANSACTIONS_MAX, FRAME_BYTES_MAX},
};

use crate::varint::{put, put_count, take_count};

pub(in crate::tikv) const LETTER: u8 = b'e';
/// The size of the length before each transaction.
const LENGTH_BYTES: u32 = 4;

pub(in crate::tikv) fn key(height: Height) -> Vec<u8> {
    let mut writer = Writer::tagged(&[LETTER]);
    writer.u64(height.0);
    writer.finish()
}

/// The range that contains only the key of a height.
pub(in crate::tikv) fn range(height: Height) -> Range<Vec<u8>> {
    let mut end = key(height);
    end.push(0);
    key(height)..end
}

/// The positions of the transactions of a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::tikv) struct TransactionEnds {
    pub(in crate::tikv) block: BlockId,
    /// The offset of the first transaction, including its length prefix.
    pub(in crate::tikv) first: usize,
    /// The end of each transaction, relative to `first`.
    pub(in crate::tikv) ends: Vec<u32>,
}

impl TransactionEnds {
    /// The positions for a block and its encoded form without the certificate.
    pub(in crate::tikv) fn new(block: &Block, uncertified: &[u8]) -> Self {
        let first = Block::body_at(uncertified).expect("this is how a block begins");
        let mut ends = Vec::with_capacity(block.body.len());
        let mut end = 0;
        for transaction in &block.body {
            let length =
                u32::try_from(transaction.len()).expect("a transaction is far below 4 GiB");
            end += LENGTH_BYTES + length;
            ends.push(end);
        }
        Self { block: block.header.id(), first, ends }
    }

    /// The bytes of the block up to the end of its transactions.
    pub(in crate::tikv) fn bytes(&self) -> u64 {
        self.first as u64 + self.ends.last().copied().map_or(0, u64::from)
    }

    /// The offsets of each transaction and of the outcomes in the encoded form.
    pub(in crate::tikv) fn offsets(&self) -> Vec<usize> {
        let ends = self.ends.iter().map(|end| self.first + *end as usize);
        [self.first].into_iter().chain(ends).collect()
    }

    pub(in crate::tikv) fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::tagged(&self.block.0);
        put_count(&mut writer, self.first);
        put_count(&mut writer, self.ends.len());
        let mut start = 0;
        for end in &self.ends {
            put(&mut writer, end - start);
            start = *end;
        }
        writer.finish()
    }

    pub(in crate::tikv) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("ends of a block's transactions", bytes);
        let block = BlockId(reader.array()?);
        let first = take_count(&mut reader, FRAME_BYTES_MAX)?;
        let count = take_count(&mut reader, BLOCK_TRANSACTIONS_MAX)?;
        let mut ends = Vec::with_capacity(count);
        let mut end = 0;
        for _ in 0..count {
            // The limit keeps each end within the maximum size of a block, so it fits into 32 bits.
            end += take_count(&mut reader, FRAME_BYTES_MAX - first - end)?;
            ends.push(end as u32);
        }
        reader.finish()?;
        Ok(Self { block, first, ends })
    }

    /// The range of a transaction without its length prefix; `None` if the block has fewer
    /// transactions.
    pub(in crate::tikv) fn transaction_range(&self, index: u32) -> Option<Range<usize>> {
        let index = index as usize;
        let end = *self.ends.get(index)? as usize;
        let previous_end = if index == 0 { 0 } else { self.ends[index - 1] };
        let start = previous_end as usize + LENGTH_BYTES as usize;
        (start <= end).then_some(self.first + start..self.first + end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ends_are_decoded_and_give_the_range_of_each_transaction() {
        let ends = TransactionEnds { block: BlockId([4; 32]), first: 100, ends: vec![14, 18, 40] };
        let bytes = ends.encode();
        assert_eq!(TransactionEnds::decode(&bytes).as_ref(), Ok(&ends));
        assert!(TransactionEnds::decode(&bytes[..bytes.len() - 1]).is_err());
        let found = [0, 1, 2, 3].map(|index| ends.transaction_range(index));
        assert_eq!(found, [Some(104..114), Some(118..118), Some(122..140), None]);
        let beyond = TransactionEnds { ends: vec![14, FRAME_BYTES_MAX as u32], ..ends };
        assert!(TransactionEnds::decode(&beyond.encode()).is_err());
    }
}
