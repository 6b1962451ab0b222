//! Counts the erased entries. Nothing says whose they were, so a sum or a feed can only say that it may lack accounts.

use std::{collections::HashSet, sync::PoisonError};

use super::Directory;
use crate::{Client, Height, Result, TransactionId};

/// What the erasures below a height have erased.
#[derive(Default)]
pub(super) struct ErasedEntries {
    ids: HashSet<TransactionId>,
    below: Height,
    /// See [`Client::recoveries_noticed`].
    recoveries: u64,
}

impl Directory {
    /// How often a name was erased, unless the validators have pruned their erasures. It reads each erasure once.
    pub fn erased_names(&self, client: &Client) -> Result<usize> {
        client.current_height()?;
        let mut known = self.erased.lock().unwrap_or_else(PoisonError::into_inner);
        let recoveries = client.recoveries_noticed();
        if known.recoveries != recoveries {
            *known = ErasedEntries { recoveries, ..ErasedEntries::default() };
        }
        let mut below = known.below;
        for erasure in client.erasures(below).items() {
            let erasure = match erasure {
                Err(error) if error.is_pruned() => break,
                erasure => erasure?,
            };
            let is_own = erasure.signers.contains(&self.keys.administrator.public());
            for id in erasure.targets.iter().map(|target| target.transaction_id) {
                if is_own || erasure.ground == "election" && self.is_by_keeper(client, &id)? {
                    known.ids.insert(id);
                }
            }
            below = Height(erasure.height.0 + 1);
        }
        known.below = below;
        Ok(known.ids.len())
    }

    /// An election can also erase a transaction that was refused.
    fn is_by_keeper(&self, client: &Client, id: &TransactionId) -> Result<bool> {
        let keeper = self.keys.keeper.public();
        match client.transaction(id) {
            Err(crate::Error::NotFound(_)) => Ok(false),
            Err(error) if error.is_pruned() => Ok(false),
            read => Ok(read?.inputs().iter().any(|input| input.owners_before.contains(&keeper))),
        }
    }
}
