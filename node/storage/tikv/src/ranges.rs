//! Ranges of keys, in TiKV's bytewise order. The end of a range is exclusive.

use std::ops::Range;

use tikv_client::{BoundRange, Key};

/// The least key that is greater than `key`.
pub(crate) fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// The range that contains only `key`.
pub(crate) fn single_key_range(key: &[u8]) -> Range<Vec<u8>> {
    key.to_vec()..successor(key)
}

/// The smallest range that contains all `keys`.
pub(crate) fn covering_range<'k>(keys: impl Iterator<Item = &'k [u8]> + Clone) -> Range<Vec<u8>> {
    let first = keys.clone().min().unwrap_or_default();
    let last = keys.max().unwrap_or_default();
    first.to_vec()..successor(last)
}

/// Converts a range to the type that `tikv-client` takes.
pub(crate) fn to_bound_range(range: Range<Vec<u8>>) -> BoundRange {
    BoundRange::from(Key::from(range.start)..Key::from(range.end))
}
