//! Whether the members have ever erased something by election. That can concern any class, whatever its rules say.

use std::sync::{Mutex, PoisonError};

use cairn_client::{Client, ErrorCode, Height, Result};

/// Remembers how far it has read the erasures of one shard, so that it reads each only once.
#[derive(Debug, Default)]
pub(super) struct ElectedErasures(Mutex<Searched>);

#[derive(Clone, Copy, Debug, Default)]
struct Searched {
    /// No earlier block has such an erasure.
    from: Height,
    /// What [`Client::recoveries_noticed`] was then.
    recoveries: u64,
}

impl ElectedErasures {
    /// Also true if the validators have pruned blocks whose erasures they do not know.
    pub(super) fn may_exist(&self, shard: &Client) -> Result<bool> {
        shard.current_height()?;
        let searched = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (earlier, recoveries) = (*searched(), shard.recoveries_noticed());
        let from = if earlier.recoveries == recoveries { earlier.from } else { Height(0) };
        for page in shard.erasures(from) {
            let page = match page {
                Err(error) if error.code() == Some(&ErrorCode::Pruned) => return Ok(true),
                page => page?,
            };
            for erasure in page.items {
                *searched() = Searched { from: erasure.height, recoveries };
                if erasure.ground == "election" {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }
}
