//! What has happened to a lot: the retirements of its shares, and the recall to which a freeze belongs.

use std::{collections::HashMap, sync::Arc};

use cairn_api_types::registers::recall_in_reason;
use cairn_ledger::{
    block::Place,
    ids::{Height, TransactionId},
    json::{self, Strictness},
    register::REASON,
};

use crate::{AssetRange, Query, StoreError, origin::register_terms_in, unreadable};

/// The most assets whose retirements are cached.
const CACHED_MAX: usize = 16 * 1024;

/// The transactions of an asset that one call to the store lists.
const STEP: usize = 256;

/// For each asset, how far its history was read. So each of its transactions is read once.
pub(crate) type RetirementCache = HashMap<TransactionId, Arc<Retirements>>;

/// A transaction that has retired shares.
#[derive(Clone, Copy, Debug)]
pub struct Retirement {
    /// Its id.
    pub id: TransactionId,
    /// Its place.
    pub place: Place,
    /// Whether an authority has signed it, and not the owners.
    pub is_withdrawal: bool,
    /// Whether all shares that had been issued were retired then. Moves do not count, so it is false for a voucher.
    pub leaves_none: bool,
}

/// The retirements of an asset up to its transaction at `last`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Retirements {
    last: Option<Place>,
    shares: i128,
    all: Vec<Retirement>,
}

impl Query {
    /// The retirements of an asset whose first transaction is not pruned, the oldest first.
    pub fn retirements(
        &self,
        asset: TransactionId,
        as_of: Height,
    ) -> Result<Vec<Retirement>, StoreError> {
        let mut known = self.retirements.lock().get(&asset).cloned().unwrap_or_default();
        let mut has_more = known.last.is_none_or(|last| last.height <= as_of);
        while has_more {
            let range =
                AssetRange { to: as_of, newest_first: false, after: known.last, most: STEP };
            let places = self.transactions_along(&asset, &range)?;
            if places.is_empty() {
                break;
            }
            has_more = places.len() == STEP;
            self.store.prefetch(&places);
            let next = Arc::make_mut(&mut known);
            for place in places {
                let outline = self.outline(place)?;
                next.last = Some(place);
                next.shares += outline.issued_less_retired;
                if outline.retires {
                    let (id, is_withdrawal) = (outline.id, outline.is_withdrawal);
                    let leaves_none = next.shares == 0;
                    next.all.push(Retirement { id, place, is_withdrawal, leaves_none });
                }
            }
            let mut cache = self.retirements.lock();
            if cache.len() == CACHED_MAX {
                cache.clear();
            }
            cache.insert(asset, Arc::clone(&known));
        }
        Ok(known.all.iter().take_while(|it| it.place.height <= as_of).copied().collect())
    }

    /// The last withdrawal of an asset, if the asset has been without shares since its first one. The order of
    /// withdrawals and retirements does not matter, and no further issue undoes it.
    pub fn final_withdrawal(
        &self,
        asset: TransactionId,
        as_of: Height,
    ) -> Result<Option<TransactionId>, StoreError> {
        let all = self.retirements(asset, as_of)?;
        let has_ended = all.iter().skip_while(|it| !it.is_withdrawal).any(|it| it.leaves_none);
        Ok(all.iter().rfind(|it| has_ended && it.is_withdrawal).map(|it| it.id))
    }

    /// The lot to whose recall a freeze belongs. A note in its reason counts only if its block had no such term yet.
    pub fn recall_of(&self, freeze: &TransactionId) -> Result<Option<TransactionId>, StoreError> {
        let Some(place) = self.committed_at(freeze, self.height())? else { return Ok(None) };
        let bytes = self.body_of(place)?;
        let transaction =
            json::parse(&bytes, Strictness::Lenient).map_err(|error| unreadable(place, error))?;
        if self.history().rules_at(place.height).has_recalls() {
            return Ok(register_terms_in(transaction.get("metadata")).recall);
        }
        let reason = transaction.get("asset").and_then(|asset| asset.get("data")?.get(REASON));
        Ok(reason.and_then(|reason| recall_in_reason(reason.as_str()?)))
    }
}
