//! Reads a range from one snapshot, in pages that are limited in bytes and in regions.

use std::{ops::Range, sync::Arc};

use tikv_client::{BoundRange, Key, Snapshot};

use crate::{
    CallError, Client, Pair,
    call::{Call, CallKind, RetryState},
    client::options,
    error::{AttemptError, RetryAction},
    orphaned_locks::after,
    regions::Boundaries,
};

/// Number of pairs in the first page of a scan, when the size of the values is not known yet.
const PAGE_FIRST: u32 = 256;
const PAGE_MAX: u32 = 4096;
/// The target size of a page, in bytes.
const PAGE_BYTES: usize = 2 << 20;
/// A page spans one region, and twice as many after each empty page, up to this number. Pruning
/// leaves many empty regions until PD merges them.
const PAGE_REGIONS_MAX: usize = 16;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Forwards,
    Backwards,
    KeysOnly,
}

impl Client {
    /// The first `most` pairs of a range, or the last ones in descending order when `backwards`.
    /// All are from one snapshot. The result has fewer pairs only when the range has no more.
    ///
    /// # Errors
    /// [`CallError::Unreachable`].
    pub async fn scan(
        &self,
        range: Range<Vec<u8>>,
        most: u32,
        backwards: bool,
    ) -> Result<Vec<Pair>, CallError> {
        self.scan_in(if backwards { Mode::Backwards } else { Mode::Forwards }, range, most).await
    }

    /// The first `most` keys of a range, without their values; fewer only when the range has no more.
    ///
    /// # Errors
    /// [`CallError::Unreachable`].
    pub async fn scan_keys(
        &self,
        range: Range<Vec<u8>>,
        most: u32,
    ) -> Result<Vec<Vec<u8>>, CallError> {
        let pairs = self.scan_in(Mode::KeysOnly, range, most).await?;
        Ok(pairs.into_iter().map(|(key, _)| key).collect())
    }

    async fn scan_in(
        &self,
        mode: Mode,
        range: Range<Vec<u8>>,
        most: u32,
    ) -> Result<Vec<Pair>, CallError> {
        let call = self.begin(CallKind::Scan, 0, Some(range.clone())).await?;
        let scanned = async {
            let boundaries = self.boundaries(&call, &range).await?;
            scan(&call, &boundaries, mode, range, most).await
        };
        call.report(scanned.await)
    }

    async fn boundaries(
        &self,
        call: &Call,
        range: &Range<Vec<u8>>,
    ) -> Result<Arc<Boundaries>, CallError> {
        if let Some(known) = self.shared.boundaries.get(range) {
            return Ok(known);
        }
        call.retry_at_pd(|_| {
            let shared = Arc::clone(&self.shared);
            let range = range.clone();
            async move { shared.boundaries.load(&shared.pd, range).await }
        })
        .await
    }
}

/// Scans page by page. The size of the last values determines the length of the next page.
async fn scan(
    call: &Call,
    boundaries: &Boundaries,
    mode: Mode,
    mut rest: Range<Vec<u8>>,
    most: u32,
) -> Result<Vec<Pair>, CallError> {
    let at = call.timestamp().await?;
    let mut retries = RetryState::new();
    let mut page = PAGE_FIRST;
    let mut regions = 1;
    let mut pairs: Vec<Pair> = vec![];
    loop {
        let missing = most.saturating_sub(u32::try_from(pairs.len()).unwrap_or(u32::MAX));
        if missing == 0 || rest.start >= rest.end {
            return Ok(pairs);
        }
        let wanted = page.min(missing);
        let part = boundaries.first_part(&rest, regions, mode == Mode::Backwards);
        let read = call.attempt(|client| {
            read_page(client.snapshot(at.clone(), options()), mode, part.clone(), wanted)
        });
        let got = match read.await {
            Ok(got) => got,
            Err(AttemptError { action: RetryAction::Smaller, .. }) if wanted > 1 => {
                page = wanted / 2;
                continue;
            }
            Err(failure) => {
                if failure.is_unavailable() {
                    page = (wanted / 2).max(1);
                }
                call.pause(&mut retries, failure).await?;
                continue;
            }
        };
        page = page_after(&got);
        regions = if got.is_empty() { (2 * regions).min(PAGE_REGIONS_MAX) } else { 1 };
        // Only a full page leaves some of its part unread.
        let last = got.get(wanted as usize - 1).map(|(key, _)| key);
        if mode == Mode::Backwards {
            rest.end = last.cloned().unwrap_or(part.start);
        } else {
            rest.start = last.map_or(part.end, |key| after(key));
        }
        pairs.extend(got);
    }
}

async fn read_page(
    mut snapshot: Snapshot,
    mode: Mode,
    range: Range<Vec<u8>>,
    most: u32,
) -> Result<Vec<Pair>, AttemptError> {
    let range = BoundRange::from(Key::from(range.start)..Key::from(range.end));
    let pair = |pair: tikv_client::KvPair| (pair.0.into(), pair.1);
    Ok(match mode {
        Mode::Forwards => snapshot.scan(range, most).await?.map(pair).collect(),
        Mode::Backwards => snapshot.scan_reverse(range, most).await?.map(pair).collect(),
        Mode::KeysOnly => {
            snapshot.scan_keys(range, most).await?.map(|key| (key.into(), vec![])).collect()
        }
    })
}

fn page_after(pairs: &[Pair]) -> u32 {
    let bytes: usize = pairs.iter().map(|(key, value)| key.len() + value.len()).sum();
    let fits = (PAGE_BYTES * pairs.len()).checked_div(bytes).unwrap_or(PAGE_FIRST as usize);
    u32::try_from(fits).unwrap_or(PAGE_MAX).clamp(1, PAGE_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_length_depends_on_the_size_of_values() {
        let pairs = |count: usize, bytes| vec![(vec![1; 10], vec![1; bytes]); count];
        assert_eq!(page_after(&[]), PAGE_FIRST);
        assert_eq!(page_after(&pairs(100, 10)), PAGE_MAX);
        assert_eq!(page_after(&pairs(3, (1 << 20) - 10)), 2);
        assert_eq!(page_after(&pairs(1, 6 << 20)), 1);
    }
}
