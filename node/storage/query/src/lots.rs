//! What has happened to a lot: the retirements of its shares, and the recall to which a freeze belongs.

use std::{collections::HashMap, sync::Arc};

use cairn_api_types::registers::recall_in_reason;
use cairn_ledger::{
    block::Place,
    ids::{Height, TransactionId},
    json::{self, Strictness},
    register::REASON,
};

use crate::{AssetRange, Outline, Query, StoreError, origin::register_terms_in, unreadable};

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
}

/// How an asset has been without shares on this ledger. No further issue undoes that.
#[derive(Clone, Copy, Debug, Default)]
pub struct Ending {
    /// Its last withdrawal, if its last share here was retired since its first one, by whomever. Shares that move away
    /// still circulate, and so did those that come from another ledger afterwards.
    pub withdrawal: Option<TransactionId>,
    /// Whether all its shares have been on other ledgers or retired, and some have not returned. An authority may have
    /// withdrawn them there.
    pub is_elsewhere: bool,
}

/// The retirements of an asset up to its transaction at `last`.
#[derive(Clone, Debug, Default)]
pub(crate) struct Retirements {
    last: Option<Place>,
    shares: i128,
    /// How many of these shares have moved away.
    away: i128,
    all: Vec<Retirement>,
    has_withdrawal: bool,
    /// `away` when the last share here was retired after a withdrawal, unless it has been less since.
    away_at_end: Option<i128>,
    has_ended: Turns,
    is_elsewhere: Turns,
}

/// The blocks in which a fact has changed that was false at first.
#[derive(Clone, Debug, Default)]
struct Turns(Vec<Height>);

impl Turns {
    fn set(&mut self, height: Height, holds: bool) {
        if holds != self.holds_at(height) {
            self.0.push(height);
        }
    }

    fn holds_at(&self, as_of: Height) -> bool {
        self.0.partition_point(|height| *height <= as_of) % 2 == 1
    }
}

impl Retirements {
    fn add(&mut self, outline: &Outline) {
        let &Outline { id, place, is_withdrawal, .. } = outline;
        self.last = Some(place);
        self.shares += outline.issued_less_retired;
        self.away += outline.moved_out;
        if outline.retires {
            self.all.push(Retirement { id, place, is_withdrawal });
            self.has_withdrawal |= is_withdrawal;
        }
        let leaves_none = self.shares == self.away;
        let ends = outline.retires && leaves_none && self.has_withdrawal;
        let earlier_end = self.away_at_end.filter(|away| self.away >= *away);
        self.away_at_end = earlier_end.or(ends.then_some(self.away));
        self.has_ended.set(place.height, self.away_at_end.is_some());
        let was_elsewhere = self.is_elsewhere.holds_at(place.height);
        self.is_elsewhere.set(place.height, self.away > 0 && (was_elsewhere || leaves_none));
    }

    fn up_to(&self, as_of: Height) -> &[Retirement] {
        &self.all[..self.all.partition_point(|it| it.place.height <= as_of)]
    }
}

impl Query {
    /// The retirements of an asset whose first transaction is not pruned, the oldest first.
    pub fn retirements(
        &self,
        asset: TransactionId,
        as_of: Height,
    ) -> Result<Vec<Retirement>, StoreError> {
        Ok(self.read_retirements(asset, as_of)?.up_to(as_of).to_vec())
    }

    /// The ending of such an asset.
    pub fn ending(&self, asset: TransactionId, as_of: Height) -> Result<Ending, StoreError> {
        let known = self.read_retirements(asset, as_of)?;
        let has_ended = known.has_ended.holds_at(as_of);
        let withdrawal = known.up_to(as_of).iter().rfind(|it| has_ended && it.is_withdrawal);
        let is_elsewhere = known.is_elsewhere.holds_at(as_of);
        Ok(Ending { withdrawal: withdrawal.map(|it| it.id), is_elsewhere })
    }

    fn read_retirements(
        &self,
        asset: TransactionId,
        as_of: Height,
    ) -> Result<Arc<Retirements>, StoreError> {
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
                next.add(&*self.outline(place)?);
            }
            let mut cache = self.retirements.lock();
            if cache.len() == CACHED_MAX {
                cache.clear();
            }
            cache.insert(asset, Arc::clone(&known));
        }
        Ok(known)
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
