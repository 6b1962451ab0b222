//! Reads from all shards. One shard that is down or missing from the list fails the read.

use std::{collections::BTreeMap, panic::resume_unwind, thread};

use cairn_api_types::{Asset, Output};
use cairn_ledger::link::LinkState;
use serde::de::DeserializeOwned;

use super::{OnShard, Shards};
use crate::{
    Client, Error, Fault, Page, Pages, PublicKey, Query, Result, ShardError, TransactionId,
};

/// What a key owns alone of an asset. The shards share no moment, so shares that move during the call can be
/// missing or counted twice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardedBalance {
    /// The sum of all shards.
    pub total: u128,
    /// The amount on each shard.
    pub shards: Vec<OnShard<u64>>,
}

impl Shards {
    /// Calls `read` for all shards at once. Each call sees every block that its shard had decided before.
    ///
    /// # Errors
    /// [`ShardError::Unavailable`], [`ShardError::Incomplete`], or the first error of `read`.
    pub fn each<T: Send>(
        &self,
        read: impl Fn(&Client) -> Result<T> + Sync,
    ) -> Result<Vec<OnShard<T>>> {
        let answers = self.ask_all(read)?;
        self.check_complete().map(|()| answers)
    }

    /// The same for the shards of the list. Writes go on with a list that lacks a new shard.
    pub(super) fn ask_all<T: Send>(
        &self,
        read: impl Fn(&Client) -> Result<T> + Sync,
    ) -> Result<Vec<OnShard<T>>> {
        let ask = |shard: &Client| {
            shard.chain_for_terms()?;
            let height = shard.current_height()?;
            Ok(OnShard { shard: shard.label(), height, value: read(shard)? })
        };
        at_once(&self.0, |shard| ask(shard).map_err(|cause| shard.needed(cause)))
            .into_iter()
            .collect()
    }

    /// The amount of an asset that a key owns alone.
    pub fn balance(&self, owner: &PublicKey, asset: &TransactionId) -> Result<ShardedBalance> {
        self.locate(asset)?;
        let answers = self.each(|shard| {
            let query = Query::new().owner(owner).asset(&self.id_on(shard, asset)?);
            let mut held = shard.answered(0_u64);
            for (number, page) in shard.outputs(query.spent(false).page_size(1000)).enumerate() {
                let Page { as_of, items, next_cursor, .. } = page?;
                held.height = as_of;
                let from_index = || {
                    let query = Query::new().asset(&items.first()?.asset_id).as_of(as_of);
                    shard.balances(owner, query).items().next()?.ok()?.amounts.own.try_into().ok()
                };
                if let Some(own) = (number == 0 && next_cursor.is_some()).then(from_index).flatten()
                {
                    held.value = own;
                    break;
                }
                let mut own = items.iter().filter(|it| it.public_keys.len() == 1);
                let sum =
                    own.try_fold(held.value, |sum, it| sum.checked_add(it.amount.parse().ok()?));
                held.value =
                    sum.ok_or_else(|| Error::invalid(shard.url(), Fault::InvalidOutput))?;
            }
            Ok(held)
        })?;
        let shards: Vec<_> = answers.into_iter().map(|it| it.value).collect();
        Ok(ShardedBalance { total: shards.iter().map(|it| u128::from(it.value)).sum(), shards })
    }

    /// The assets that match a query, shard after shard.
    pub fn assets(
        &self,
        query: &Query,
    ) -> Result<impl Iterator<Item = Result<OnShard<Asset>>> + use<>> {
        self.rows(query, Client::assets)
    }

    /// The outputs that match a query, shard after shard. Those of vouchers have a `home`.
    pub fn outputs(
        &self,
        query: &Query,
    ) -> Result<impl Iterator<Item = Result<OnShard<Output>>> + use<>> {
        self.rows(query, Client::outputs)
    }

    fn rows<T: DeserializeOwned>(
        &self,
        query: &Query,
        list: fn(&Client, Query) -> Pages<T>,
    ) -> Result<impl Iterator<Item = Result<OnShard<T>>> + use<T>> {
        if let Some(name) =
            ["sort", "as_of", "cursor"].into_iter().find(|it| query.value(it).is_some())
        {
            return Err(ShardError::NeedsOneShard(name).into());
        }
        let asset = query.asset_id();
        let lists = self.each(|shard| {
            let local = asset.map(|id| self.id_on(shard, &id)).transpose()?;
            Ok(list(shard, local.iter().fold(query.clone(), Query::asset)))
        })?;
        Ok(lists.into_iter().flat_map(|OnShard { shard, value: pages, .. }| {
            pages.flat_map(move |page| match page {
                Ok(Page { as_of: height, items, .. }) => items
                    .into_iter()
                    .map(|value| Ok(OnShard { shard: shard.clone(), height, value }))
                    .collect(),
                Err(error) => vec![Err(error)],
            })
        }))
    }

    /// Fails if the list has a chain twice, or lacks a shard with which the first one is linked.
    pub(super) fn check_complete(&self) -> Result<()> {
        let mut chains = BTreeMap::new();
        for shard in &self.0 {
            if let Some(other) = chains.insert(shard.chain_for_terms()?.0, shard.label()) {
                return Err(ShardError::List(format!(
                    "{other} and {} are one chain",
                    shard.label()
                ))
                .into());
            }
        }
        let mut links = self.first().links()?.links.into_iter().map(|it| it.link);
        let missing = links.find(|it| {
            it.shard && it.state != LinkState::Closed && !chains.contains_key(&it.chain.0)
        });
        missing.map_or(Ok(()), |link| Err(ShardError::Incomplete(link.name).into()))
    }
}

/// Calls `work` for all items at the same time.
pub(super) fn at_once<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    if let [only] = items {
        return vec![work(only)];
    }
    thread::scope(|scope| {
        let threads = Vec::from_iter(items.iter().map(|item| scope.spawn(|| work(item))));
        let join = |thread: thread::ScopedJoinHandle<'_, R>| {
            thread.join().unwrap_or_else(|panic| resume_unwind(panic))
        };
        threads.into_iter().map(join).collect()
    })
}
