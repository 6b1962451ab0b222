//! The boundaries of TiKV's regions, the ranges of keys that it replicates as units. Scans are divided at them.
//!
//! `tikv-client` sends a scan with its whole limit to every region of its range, and drops the
//! surplus. Paging through a ledger that way would cost the square of its size. The boundaries only
//! save work: with outdated ones a scan reads more, and has the same result.

use std::{ops::Range, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tikv_client::{
    Key,
    request::{EncodeKeyspace, KeyMode},
};
use tokio::time::Instant;

use crate::{error::AttemptError, pd::Pd};

/// How long boundaries are used before PD is asked again.
const LIFETIME: Duration = Duration::from_secs(60);

/// The boundaries within the prefix that was scanned last. A node has only one prefix.
#[derive(Default)]
pub(crate) struct BoundaryCache(Mutex<Option<Arc<Boundaries>>>);

/// The sorted keys at which regions begin, within a range.
pub(crate) struct Boundaries {
    range: Range<Vec<u8>>,
    keys: Vec<Vec<u8>>,
    loaded_at: Instant,
}

impl BoundaryCache {
    /// The cached boundaries, if they are fresh and cover the range.
    pub(crate) fn get(&self, range: &Range<Vec<u8>>) -> Option<Arc<Boundaries>> {
        let cached = self.0.lock().clone()?;
        let covers_range = cached.range.start <= range.start && range.end <= cached.range.end;
        let is_fresh = cached.loaded_at.elapsed() < LIFETIME;
        (covers_range && is_fresh).then_some(cached)
    }

    /// Asks PD for the boundaries in the whole prefix of the range, and caches them. The prefix is that of the chain
    /// ([`crate::Space`]): it ends at the first slash.
    pub(crate) async fn load(
        &self,
        pd: &Pd,
        mut range: Range<Vec<u8>>,
    ) -> Result<Arc<Boundaries>, AttemptError> {
        if let Some(slash) = range.start.iter().position(|byte| *byte == b'/') {
            range.start.truncate(slash);
            // `0` is the byte after the slash.
            range.end = range.end.max([&range.start[..], b"0"].concat());
        }
        let keyspace: Vec<u8> =
            Key::EMPTY.encode_keyspace(pd.keyspace().await?, KeyMode::Txn).into();
        let encode = |key: &[u8]| Vec::from(Key::from([&keyspace, key].concat()).to_encoded());
        let starts = pd.region_starts(encode(&range.start)..encode(&range.end)).await?;
        // A start that cannot be decoded, or lies outside of the keyspace, is left out.
        let strip_keyspace =
            |start: &Vec<u8>| Some(decode(start)?.strip_prefix(&keyspace[..])?.to_vec());
        let mut keys: Vec<_> = starts.iter().filter_map(strip_keyspace).collect();
        keys.sort();
        let boundaries = Arc::new(Boundaries { range, keys, loaded_at: Instant::now() });
        Ok(Arc::clone(self.0.lock().insert(boundaries)))
    }
}

impl Boundaries {
    /// The part of a range that lies in its first `regions` regions, or in its last ones if `backwards`.
    pub(crate) fn first_part(
        &self,
        range: &Range<Vec<u8>>,
        regions: usize,
        backwards: bool,
    ) -> Range<Vec<u8>> {
        let first = self.keys.partition_point(|key| *key <= range.start);
        let above_start = &self.keys[first..];
        let count = above_start.partition_point(|key| *key < range.end);
        let mut inside = above_start[..count].iter();
        if backwards {
            let start = inside.nth_back(regions - 1).unwrap_or(&range.start);
            start.clone()..range.end.clone()
        } else {
            let end = inside.nth(regions - 1).unwrap_or(&range.end);
            range.start.clone()..end.clone()
        }
    }
}

/// Decodes a key of PD, which consists of groups of eight bytes. A marker follows each group: 255
/// minus the number of its padding bytes.
fn decode(encoded: &[u8]) -> Option<Vec<u8>> {
    let mut key = vec![];
    for group in encoded.chunks_exact(9) {
        let length = usize::from(group[8].checked_sub(255 - 8)?);
        key.extend(&group[..length]);
        if length < 8 {
            return Some(key);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_pd_are_decoded() {
        for length in 0..20 {
            let key = vec![255; length];
            assert_eq!(decode(&Vec::from(Key::from(key.clone()).to_encoded())), Some(key));
        }
        assert_eq!(decode(b"not encoded"), None);
    }

    #[test]
    fn a_part_ends_at_a_boundary_inside_of_the_range() {
        let keys = [2, 4, 6, 8].map(|key| vec![key]).to_vec();
        let boundaries = Boundaries { range: vec![0]..vec![9], keys, loaded_at: Instant::now() };
        for (range, regions, forwards, backwards) in [
            (2..8, 1, 2..4, 6..8),
            (2..8, 2, 2..6, 4..8),
            (2..8, 4, 2..8, 2..8),
            (3..5, 1, 3..4, 4..5),
            (4..5, 1, 4..5, 4..5),
        ] {
            let keys = |range: &Range<u8>| vec![range.start]..vec![range.end];
            assert_eq!(boundaries.first_part(&keys(&range), regions, false), keys(&forwards));
            assert_eq!(boundaries.first_part(&keys(&range), regions, true), keys(&backwards));
        }
    }
}
