//! The calls that read one key or many keys. Each reads a consistent snapshot.

use std::collections::HashMap;

use tikv_client::{KvPair, Timestamp};

use crate::{
    CallError, Client, Pair,
    call::{Call, CallKind, RetryState},
    client::{read_latest, transaction_options},
    error::RetryAction,
    limits::check_key,
    ranges::{covering_range, single_key_range},
};

/// Maximum number of keys per request.
const KEYS_AT_ONCE: usize = 1024;
/// Maximum number of concurrent requests of one call.
const REQUESTS_CONCURRENT_MAX: usize = 4;

impl Client {
    /// The time of PD, in milliseconds since 1970. All clients share this clock.
    ///
    /// # Errors
    /// [`CallError::Unreachable`].
    pub async fn now_ms(&self) -> Result<u64, CallError> {
        Ok(u64::try_from(self.now().await?.physical).unwrap_or_default())
    }

    /// A timestamp of PD. No two calls get the same one.
    pub(crate) async fn now(&self) -> Result<Timestamp, CallError> {
        let call = self.begin_call(CallKind::Now, 0, None).await?;
        let now = call.timestamp().await;
        call.report(now)
    }

    /// The current value of a key.
    ///
    /// # Errors
    /// [`CallError::Refused`] for a key that is empty or too long; [`CallError::Unreachable`].
    pub async fn get(&self, key: Vec<u8>) -> Result<Option<Vec<u8>>, CallError> {
        let call = self.begin_call(CallKind::Get, 0, Some(single_key_range(&key))).await?;
        let reading = async {
            check_key(&key)?;
            call.retry(|client| read_latest(client, key.clone())).await
        };
        call.report(reading.await)
    }

    /// The values of many keys, from one snapshot. Keys without a value are missing in the result.
    ///
    /// # Errors
    /// [`CallError::Refused`] for a key that is empty or too long; [`CallError::Unreachable`].
    pub async fn get_many(
        &self,
        keys: Vec<Vec<u8>>,
    ) -> Result<HashMap<Vec<u8>, Vec<u8>>, CallError> {
        if keys.is_empty() {
            return Ok(HashMap::new());
        }
        let key_range = covering_range(keys.iter().map(Vec::as_slice));
        let call = self.begin_call(CallKind::GetMany, 0, Some(key_range)).await?;
        let reading = async {
            keys.iter().try_for_each(|key| check_key(key))?;
            let timestamp = call.timestamp().await?;
            // A single chunk needs no task of its own, and no copy of its keys.
            if keys.len() <= KEYS_AT_ONCE {
                return Ok(get_chunk(call.clone(), timestamp, keys).await?.into_iter().collect());
            }
            let chunks: Vec<_> = keys.chunks(KEYS_AT_ONCE).map(<[Vec<u8>]>::to_vec).collect();
            let read_chunk = |call, keys| get_chunk(call, timestamp.clone(), keys);
            let answers = call.run_all(REQUESTS_CONCURRENT_MAX, chunks, read_chunk).await?;
            Ok(answers.into_iter().flatten().collect())
        };
        call.report(reading.await)
    }
}

/// Reads up to [`KEYS_AT_ONCE`] keys. When the answer is too large or does not arrive, it requests
/// half of the keys at a time.
async fn get_chunk(
    call: Call,
    timestamp: Timestamp,
    keys: Vec<Vec<u8>>,
) -> Result<Vec<Pair>, CallError> {
    let mut retries = RetryState::new();
    let mut pending = vec![keys];
    let mut pairs = vec![];
    while let Some(keys) = pending.pop() {
        let timestamp = timestamp.clone();
        let requested_keys = keys.clone();
        let reading = call.attempt(|client| async move {
            let mut snapshot = client.snapshot(timestamp, transaction_options());
            let answer = snapshot.batch_get(requested_keys).await?;
            Ok(answer.map(to_pair).collect::<Vec<_>>())
        });
        let failure = match reading.await {
            Ok(answer) => {
                pairs.extend(answer);
                continue;
            }
            Err(failure) => failure,
        };
        let can_halve = keys.len() > 1;
        let is_too_large = can_halve && failure.action == RetryAction::Smaller;
        let should_halve = is_too_large || (can_halve && failure.is_unavailable());
        // An answer that was too large is no failure of TiKV, so the halves follow without a pause.
        if !is_too_large {
            call.pause(&mut retries, failure).await?;
        }
        if should_halve {
            let (front, back) = keys.split_at(keys.len() / 2);
            pending.push(back.to_vec());
            pending.push(front.to_vec());
        } else {
            pending.push(keys);
        }
    }
    Ok(pairs)
}

/// Converts a pair of `tikv-client`.
pub(crate) fn to_pair(KvPair(key, value): KvPair) -> Pair {
    (key.into(), value)
}
