//! What may have taken accounts out of the directory: a recovery of the chain, and the erasure of an entry that has no
//! remnant. Nothing says which accounts those were, so only the organisation can declare the directory complete again.

use std::{collections::HashMap, sync::PoisonError};

use super::Directory;
use crate::{Client, Height, Result, TransactionId, Transient, writes::RequestEnd};

/// The accounts that a directory may lack.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Gaps {
    /// The number of entries that were erased without a remnant, unless the validators have pruned their erasures.
    pub erased_names: usize,
    /// The height of the last recovery, or of the last election that has erased such an entry.
    pub last: Option<Height>,
}

/// What the erasures below a height have erased.
#[derive(Default)]
pub(super) struct ErasedEntries {
    /// The entries without a remnant, each with the height of its election.
    ids: HashMap<TransactionId, Option<Height>>,
    below: Height,
    /// See [`Client::recoveries_noticed`].
    recoveries: u64,
}

impl Directory {
    /// Its gaps, also those after which it was declared complete. It reads each erasure once.
    pub fn gaps(&self, client: &Client) -> Result<Gaps> {
        client.chain_for_terms()?;
        let height = client.current_height()?;
        let status = client.status()?;
        if status.height < height {
            return Err(Transient::Unconfirmed("the last recovery").into());
        }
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
                    known.ids.entry(id).or_insert((!is_own).then_some(erasure.height));
                }
            }
            below = Height(erasure.height.0 + 1);
        }
        known.below = below;
        if !known.ids.is_empty() {
            let remnants = self.remnants(client)?;
            known.ids.retain(|id, _| !remnants.has_entry(id));
        }
        let recovery = status.recoveries.iter().copied().max().map(Height);
        let election = known.ids.values().flatten().copied().max();
        Ok(Gaps { erased_names: known.ids.len(), last: recovery.max(election) })
    }

    /// Whether it was declared complete after the gap at this height.
    pub fn is_complete(&self, client: &Client, gap: Height) -> Result<bool> {
        self.has_stated(client, &format!("complete {gap}"))
    }

    /// Declares that it has every account again. Without a gap, that writes nothing.
    pub fn declare_complete(&self, client: &Client, end: &RequestEnd) -> Result<()> {
        let Some(gap) = self.gaps(client)?.last else { return Ok(()) };
        self.state_once(client, &format!("complete {gap}"), "null", end)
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
