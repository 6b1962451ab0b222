//! Reads of assets and transactions that API v2 and the pages share.

pub mod asset_ids;
pub mod assets;
pub mod catalog;
pub mod entries;
pub mod lineage;
pub mod owners;
pub mod prominent;
pub mod records;
pub mod state;
pub mod stored;
pub(crate) mod units;
pub mod unspent;

/// Approximate number of bytes that are read for a page. A page with large rows has fewer rows.
pub(crate) const PAGE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// A value that was read from transactions, with the number of their bytes. A page adds these up to limit its cost.
#[derive(Debug)]
pub struct Measured<T> {
    /// The result of the read.
    pub value: T,
    /// The size of all transactions that were read for it.
    pub bytes: usize,
}
