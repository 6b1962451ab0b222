//! Waits until the other shards have the replacements of the first one. Their links deliver them.

use std::{thread, time::Duration};

use cairn_base::{backoff::Backoff, clock::Stopwatch};

use super::merged::at_once;
use crate::{Client, PublicKey, Result, ShardError};

/// A delivery takes a few blocks.
const DELIVERED_WITHIN: Duration = Duration::from_secs(30);

impl Client {
    /// Returns once these keys are replaced on every later shard.
    ///
    /// # Errors
    /// [`ShardError::NotReplaced`] names the shards that lack a replacement, or do not answer.
    #[doc(hidden)]
    pub fn await_replacements(&self, replaced: &[PublicKey]) -> Result<()> {
        let Some(shards) = self.shards() else { return Ok(()) };
        let lacking = at_once(&shards.0[1..], |shard| {
            let since = Stopwatch::start();
            let mut backoff = Backoff::from_millis(20, 500);
            for key in replaced {
                while !shard.present_signer(key).is_ok_and(|signer| signer != *key) {
                    if since.elapsed() >= DELIVERED_WITHIN {
                        return Some(shard.label());
                    }
                    thread::sleep(backoff.next_pause());
                }
            }
            None
        });
        let lacking = Vec::from_iter(lacking.into_iter().flatten());
        if !lacking.is_empty() {
            return Err(ShardError::NotReplaced(lacking).into());
        }
        shards.check_complete()
    }
}
