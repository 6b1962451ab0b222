//! Reads a range from one snapshot, in pages that are limited in bytes and in regions.

use std::{ops::Range, sync::Arc};

use tikv_client::Snapshot;

use crate::{
    CallError, Client, Pair,
    call::{Call, CallKind, RetryState},
    client::transaction_options,
    error::{AttemptError, RetryAction},
    ranges::{successor, to_bound_range},
    reads::to_pair,
    regions::Boundaries,
};

/// Number of pairs in the first page of a scan, when the size of the values is not known yet.
const PAGE_LENGTH_FIRST: u32 = 256;
const PAGE_LENGTH_MAX: u32 = 4096;
/// The target size of a page, in bytes.
const PAGE_BYTES: usize = 2 << 20;
/// A page spans one region, and twice as many after each empty page, up to this number. Pruning
/// leaves many empty regions until PD merges them.
const PAGE_REGIONS_MAX: usize = 16;

#[derive(Clone, Copy, PartialEq, Eq)]
enum ScanMode {
    Forwards,
    Backwards,
    KeysOnly,
}

impl Client {
    /// The first `limit` pairs of a range, or the last pairs in descending order when `backwards`.
    /// All are from one snapshot. The result has fewer pairs only when the range has no more.
    ///
    /// # Errors
    /// [`CallError::Unreachable`].
    pub async fn scan(
        &self,
        range: Range<Vec<u8>>,
        limit: u32,
        backwards: bool,
    ) -> Result<Vec<Pair>, CallError> {
        let mode = if backwards { ScanMode::Backwards } else { ScanMode::Forwards };
        self.scan_with_mode(mode, range, limit).await
    }

    /// The first `limit` keys of a range, without their values; fewer only when the range has no more.
    ///
    /// # Errors
    /// [`CallError::Unreachable`].
    pub async fn scan_keys(
        &self,
        range: Range<Vec<u8>>,
        limit: u32,
    ) -> Result<Vec<Vec<u8>>, CallError> {
        let pairs = self.scan_with_mode(ScanMode::KeysOnly, range, limit).await?;
        Ok(pairs.into_iter().map(|(key, _)| key).collect())
    }

    async fn scan_with_mode(
        &self,
        mode: ScanMode,
        range: Range<Vec<u8>>,
        limit: u32,
    ) -> Result<Vec<Pair>, CallError> {
        let call = self.begin_call(CallKind::Scan, 0, Some(range.clone())).await?;
        let scanning = async {
            let boundaries = self.boundaries(&call, &range).await?;
            scan(&call, &boundaries, mode, range, limit).await
        };
        call.report(scanning.await)
    }

    async fn boundaries(
        &self,
        call: &Call,
        range: &Range<Vec<u8>>,
    ) -> Result<Arc<Boundaries>, CallError> {
        if let Some(cached) = self.shared.boundaries.get(range) {
            return Ok(cached);
        }
        // The closure ignores the `TransactionClient` that it is given, because only `Pd` offers this request.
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
    mode: ScanMode,
    mut unread: Range<Vec<u8>>,
    limit: u32,
) -> Result<Vec<Pair>, CallError> {
    let timestamp = call.timestamp().await?;
    let mut retries = RetryState::new();
    let mut page_length = PAGE_LENGTH_FIRST;
    let mut regions = 1;
    let mut pairs: Vec<Pair> = vec![];
    loop {
        let missing = limit.saturating_sub(u32::try_from(pairs.len()).unwrap_or(u32::MAX));
        if missing == 0 || unread.start >= unread.end {
            return Ok(pairs);
        }
        let requested = page_length.min(missing);
        let part = boundaries.first_part(&unread, regions, mode == ScanMode::Backwards);
        let read = call.attempt(|client| {
            read_page(
                client.snapshot(timestamp.clone(), transaction_options()),
                mode,
                part.clone(),
                requested,
            )
        });
        let page = match read.await {
            Ok(page) => page,
            Err(AttemptError { action: RetryAction::Smaller, .. }) if requested > 1 => {
                page_length = requested / 2;
                continue;
            }
            Err(failure) => {
                // The page may have been too large to arrive in time.
                if failure.is_unavailable() {
                    page_length = (requested / 2).max(1);
                }
                call.pause(&mut retries, failure).await?;
                continue;
            }
        };
        page_length = next_page_length(&page);
        regions = if page.is_empty() { (2 * regions).min(PAGE_REGIONS_MAX) } else { 1 };
        // Only a full page leaves some of its part unread.
        let last_of_full_page = page.get(requested as usize - 1);
        match (mode, last_of_full_page) {
            (ScanMode::Backwards, Some((key, _))) => unread.end.clone_from(key),
            (ScanMode::Backwards, None) => unread.end = part.start,
            (_, Some((key, _))) => unread.start = successor(key),
            (_, None) => unread.start = part.end,
        }
        pairs.extend(page);
    }
}

async fn read_page(
    mut snapshot: Snapshot,
    mode: ScanMode,
    range: Range<Vec<u8>>,
    limit: u32,
) -> Result<Vec<Pair>, AttemptError> {
    let range = to_bound_range(range);
    Ok(match mode {
        ScanMode::Forwards => snapshot.scan(range, limit).await?.map(to_pair).collect(),
        ScanMode::Backwards => snapshot.scan_reverse(range, limit).await?.map(to_pair).collect(),
        ScanMode::KeysOnly => {
            snapshot.scan_keys(range, limit).await?.map(|key| (key.into(), vec![])).collect()
        }
    })
}

/// The number of pairs of this average size that fill [`PAGE_BYTES`].
fn next_page_length(pairs: &[Pair]) -> u32 {
    let bytes: usize = pairs.iter().map(|(key, value)| key.len() + value.len()).sum();
    let fitting =
        (PAGE_BYTES * pairs.len()).checked_div(bytes).unwrap_or(PAGE_LENGTH_FIRST as usize);
    u32::try_from(fitting).unwrap_or(PAGE_LENGTH_MAX).clamp(1, PAGE_LENGTH_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn page_length_depends_on_the_size_of_values() {
        let pairs = |count: usize, bytes| vec![(vec![1; 10], vec![1; bytes]); count];
        assert_eq!(next_page_length(&[]), PAGE_LENGTH_FIRST);
        assert_eq!(next_page_length(&pairs(100, 10)), PAGE_LENGTH_MAX);
        assert_eq!(next_page_length(&pairs(3, (1 << 20) - 10)), 2);
        assert_eq!(next_page_length(&pairs(1, 6 << 20)), 1);
    }
}
