//! A hash over a set of rows. Each row is hashed to a vector of 16-bit numbers, the *lanes*, and the hash of a set is
//! the wrapping sum of its vectors, lane by lane. So removing a row is a subtraction.

use crate::{
    block::Place,
    encoding::{DecodeError, Reader, Writer},
    ids::{OutputReference, TransactionId},
};

/// Number of 16-bit lanes. These are the parameters of LtHash16 in Lewi et al., who argue for 200
/// bits of security.
pub(super) const LANES: usize = 1024;

/// Domain tags of the rows that never change.
const COMMITTED_TAG: &[u8] = b"cairn/committed/1";
const SPENDER_TAG: &[u8] = b"cairn/spender/1";

/// A homomorphic set hash (LtHash: Bellare and Micciancio 1997; Lewi et al. 2019). The cost of adding or removing a
/// row does not depend on the number of rows, and the result does not depend on their order.
#[derive(Clone, PartialEq, Eq)]
pub struct RowSum {
    lanes: Box<[u16; LANES]>,
    pub(super) rows: u64,
}

impl Default for RowSum {
    fn default() -> Self {
        Self { lanes: Box::new([0; LANES]), rows: 0 }
    }
}

impl std::fmt::Debug for RowSum {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "RowSum({} rows)", self.rows)
    }
}

impl RowSum {
    /// Adds a committed transaction. `is_asset` says whether it has created an asset, whose id is then the same.
    pub fn add_committed(&mut self, id: &TransactionId, place: Place, is_asset: bool) {
        let mut row = Writer::with_capacity(64);
        row.raw(COMMITTED_TAG).raw(&id.0).u64(place.height.0).u32(place.index).u8(is_asset.into());
        self.add(&row.finish());
    }

    /// Adds a spent output with its spender, or an entry of the [`crate::registry`].
    pub fn add_spent(&mut self, output: &OutputReference, spender: &TransactionId) {
        let mut row = Writer::with_capacity(96);
        row.raw(SPENDER_TAG).raw(&output.transaction.0).u32(output.index).raw(&spender.0);
        self.add(&row.finish());
    }

    /// Adds all rows of another set, which has none in common with this one.
    pub fn merge(&mut self, other: &Self) {
        for (lane, other) in self.lanes.iter_mut().zip(other.lanes.iter()) {
            *lane = lane.wrapping_add(*other);
        }
        self.rows += other.rows;
    }

    pub(super) fn subtract(&mut self, other: &Self) {
        for (lane, other) in self.lanes.iter_mut().zip(other.lanes.iter()) {
            *lane = lane.wrapping_sub(*other);
        }
        self.rows = self.rows.checked_sub(other.rows).expect("a removed row was added before");
    }

    pub(super) fn add(&mut self, row: &[u8]) {
        for (lane, bytes) in self.lanes.iter_mut().zip(expand(row).as_chunks().0) {
            *lane = lane.wrapping_add(u16::from_le_bytes(*bytes));
        }
        self.rows += 1;
    }

    pub(super) fn remove(&mut self, row: &[u8]) {
        for (lane, bytes) in self.lanes.iter_mut().zip(expand(row).as_chunks().0) {
            *lane = lane.wrapping_sub(u16::from_le_bytes(*bytes));
        }
        self.rows = self.rows.checked_sub(1).expect("a removed row was added before");
    }

    /// The lanes, little-endian, then the number of rows, big-endian.
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(2 * LANES + 8);
        bytes.extend(self.lanes.iter().flat_map(|lane| lane.to_le_bytes()));
        bytes.extend(self.rows.to_be_bytes());
        bytes
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut sum = Self::default();
        for (lane, bytes) in sum.lanes.iter_mut().zip(reader.raw(2 * LANES)?.as_chunks().0) {
            *lane = u16::from_le_bytes(*bytes);
        }
        sum.rows = reader.u64()?;
        Ok(sum)
    }
}

/// Hashes a row to one number for each lane.
fn expand(row: &[u8]) -> [u8; 2 * LANES] {
    let mut expanded = [0; 2 * LANES];
    cairn_simd::blake3_expand(row, &mut expanded);
    expanded
}
