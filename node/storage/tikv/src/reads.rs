//! The calls that read one key or many keys. Each reads a consistent snapshot.

use std::collections::HashMap;

use tikv_client::Timestamp;

use crate::{
    CallError, Client, Pair,
    call::{Call, CallKind, RetryState},
    client::{options, snapshot},
    error::RetryAction,
    limits::check_key,
    orphaned_locks::span,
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
    pub(crate) async fn now(&self) -> Result<tikv_client::Timestamp, CallError> {
        let call = self.begin(CallKind::Now, 0, None).await?;
        let now = call.timestamp().await;
        call.report(now)
    }

    /// The current value of a key.
    ///
    /// # Errors
    /// [`CallError::Unreachable`].
    pub async fn get(&self, key: Vec<u8>) -> Result<Option<Vec<u8>>, CallError> {
        let call = self.begin(CallKind::Get, 0, Some(span([&key[..]].into_iter()))).await?;
        let got = async {
            check_key(&key)?;
            let get = |client| {
                let key = key.clone();
                async move { Ok(snapshot(&client).await?.get(key).await?) }
            };
            call.retry(get).await
        };
        call.report(got.await)
    }

    /// The values of many keys, from one snapshot. Keys without a value are missing in the result.
    ///
    /// # Errors
    /// [`CallError::Unreachable`].
    pub async fn get_many(
        &self,
        keys: Vec<Vec<u8>>,
    ) -> Result<HashMap<Vec<u8>, Vec<u8>>, CallError> {
        if keys.is_empty() {
            return Ok(HashMap::new());
        }
        let key_range = span(keys.iter().map(Vec::as_slice));
        let call = self.begin(CallKind::GetMany, 0, Some(key_range)).await?;
        let got = async {
            keys.iter().try_for_each(|key| check_key(key))?;
            let at = call.timestamp().await?;
            if keys.len() <= KEYS_AT_ONCE {
                return Ok(get_chunk(call.clone(), at, keys).await?.into_iter().collect());
            }
            let chunks: Vec<_> = keys.chunks(KEYS_AT_ONCE).map(<[Vec<u8>]>::to_vec).collect();
            let ask = |call, keys| get_chunk(call, at.clone(), keys);
            let got = call.run_all(REQUESTS_CONCURRENT_MAX, chunks, ask).await?;
            Ok(got.into_iter().flatten().collect())
        };
        call.report(got.await)
    }
}

/// Reads up to [`KEYS_AT_ONCE`] keys. When the answer is too large or does not arrive, it requests
/// half of the keys at a time.
async fn get_chunk(call: Call, at: Timestamp, keys: Vec<Vec<u8>>) -> Result<Vec<Pair>, CallError> {
    let mut retries = RetryState::new();
    let mut wanted = vec![keys];
    let mut found = vec![];
    while let Some(keys) = wanted.pop() {
        let at = at.clone();
        let asked = keys.clone();
        let got = call.attempt(|client| async move {
            let pairs = client.snapshot(at, options()).batch_get(asked).await?;
            Ok(pairs.map(|pair| (pair.0.into(), pair.1)).collect::<Vec<_>>())
        });
        match got.await {
            Ok(pairs) => found.extend(pairs),
            Err(failure) => {
                let is_too_much = failure.action == RetryAction::Smaller && keys.len() > 1;
                let middle =
                    if is_too_much || failure.is_unavailable() { keys.len() / 2 } else { 0 };
                if !is_too_much {
                    call.pause(&mut retries, failure).await?;
                }
                let (front, back) = keys.split_at(middle);
                wanted.push(back.to_vec());
                if !front.is_empty() {
                    wanted.push(front.to_vec());
                }
            }
        }
    }
    Ok(found)
}
