//! The ledger of a gateway, which may have shards. Handlers name an asset by the id that it has at its home.

mod elected_erasures;
mod shard_check;

use std::{
    slice,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    thread,
};

use cairn_client::{
    Client, Error, Page, PublicKey, Query, Result, Sent, ShardError, Shards, TransactionId,
    api::accounts::{BalanceEntry, StatementEntry},
    writes::{WriteRequest, closing::after_closing},
};
use serde::de::DeserializeOwned;
use tokio::sync::oneshot;

pub(crate) use self::shard_check::NEEDS_LIST;
use self::{elected_erasures::ElectedErasures, shard_check::ShardCheck};
use crate::{lookup::SharedLookup, rejection::Rejection, threads::Threads};

#[derive(Debug)]
pub(crate) struct Ledger {
    first: Client,
    shards: Option<Shards>,
    /// For each shard, whether it has failed to give its current height when it was last asked.
    is_down: Vec<AtomicBool>,
    /// One for each shard.
    elected_erasures: Vec<ElectedErasures>,
    pub(crate) shard_check: ShardCheck,
    times: SharedLookup<(), std::result::Result<u64, Rejection>>,
}

impl Ledger {
    /// A client from [`Shards`] stands for all of them.
    pub(crate) fn new(client: Client) -> Self {
        let shards = client.shards();
        let count = shards.as_ref().map_or(1, |shards| shards.all().len());
        Self {
            first: shards.as_ref().map_or(client, |shards| shards.first().clone()),
            shards,
            is_down: (0..count).map(|_| AtomicBool::new(false)).collect(),
            elected_erasures: (0..count).map(|_| ElectedErasures::default()).collect(),
            shard_check: ShardCheck::default(),
            times: SharedLookup::default(),
        }
    }

    /// Whether [`Self::check`] would pass without a request, and for a write also [`Self::too_old`].
    pub(crate) fn is_known_to_serve(&self, is_write: bool) -> bool {
        let takes_writes =
            |shard: &Client| shard.is_writable() && !self.is_down(shard).load(Relaxed);
        (self.has_shards() || self.shard_check.has_passed())
            && (!is_write || self.all().iter().any(takes_writes))
    }

    pub(crate) fn has_shards(&self) -> bool {
        self.shards.is_some()
    }

    /// Fails if the gateway was given only a part of the ledger.
    pub(crate) fn check(&self) -> std::result::Result<(), Rejection> {
        match self.shards {
            Some(_) => Ok(()),
            None => self.shard_check.refuse_shard(&self.first),
        }
    }

    /// The answer to every write while all shards that are up need an upgrade. Otherwise each shard refuses its own.
    pub(crate) fn too_old(&self) -> Option<Rejection> {
        let mut cause = None;
        for shard in self.all().iter().filter(|shard| !self.is_down(shard).load(Relaxed)) {
            cause = Some(shard.check_writable().err().filter(Error::needs_upgrade)?);
        }
        cause.map(Rejection::from)
    }

    /// Whether the members of any shard may have erased something by election.
    pub(crate) fn may_have_elected_erasure(&self) -> Result<bool> {
        for (shard, erasures) in self.all().iter().zip(&self.elected_erasures) {
            if erasures.may_exist(shard)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The shard that has the classes, the reader keys and the attestations about keys.
    pub(crate) fn first(&self) -> &Client {
        &self.first
    }

    /// Every shard, or the only ledger.
    pub(crate) fn all(&self) -> &[Client] {
        self.shards.as_ref().map_or(slice::from_ref(&self.first), Shards::all)
    }

    /// The shard that has created an asset, a record or an attestation.
    pub(crate) fn home(&self, asset: &TransactionId) -> Result<&Client> {
        let Some(shards) = &self.shards else { return Ok(&self.first) };
        self.unless_down(shards.home(asset)?)
    }

    /// The shard that has a transaction.
    pub(crate) fn having(&self, transaction: &TransactionId) -> Result<&Client> {
        let Some(shards) = &self.shards else { return Ok(&self.first) };
        self.unless_down(shards.having(transaction)?)
    }

    /// The id at its home of an asset that a shard has named.
    pub(crate) fn id_at_home(&self, asset: &TransactionId) -> Result<TransactionId> {
        let Some(shards) = &self.shards else { return Ok(*asset) };
        shards.id_on(shards.home(asset)?, asset)
    }

    /// Lets later reads see every write that any replica has answered. It passes over a shard that is down:
    /// [`Self::home`], [`Self::having`] and the merged reads ask that again if they need it.
    pub(crate) fn catch_up(&self) -> Result<()> {
        if self.shards.is_none() {
            return self.first.current_height().map(drop);
        }
        thread::scope(|scope| {
            for shard in self.all().iter().filter(|shard| !self.is_down(shard).load(Relaxed)) {
                scope.spawn(move || self.ask_height(shard).ok());
            }
        });
        Ok(())
    }

    /// The time that the blocks of every shard have reached. Calls share the requests, and one thread.
    pub(crate) async fn time_ms(&self, threads: &Threads) -> std::result::Result<u64, Rejection> {
        self.times.join(&[], |_| threads.run(|| self.read_time_ms())).await
    }

    fn read_time_ms(&self) -> std::result::Result<u64, Rejection> {
        self.all().iter().try_fold(u64::MAX, |least, shard| Ok(least.min(shard.status()?.time_ms)))
    }

    /// Asks each shard for its height, and whether the gateway knows all shards. One that is down holds up no other.
    pub(crate) fn probe(&self, on_answer: impl Fn() + Sync) -> Result<()> {
        let Some(shards) = &self.shards else {
            self.first.current_height()?;
            return self.shard_check.ask(&self.first).map(|()| on_answer());
        };
        let on_answer = &on_answer;
        thread::scope(|scope| {
            let ask = |shard| scope.spawn(move || self.ask_height(shard).map(|()| on_answer()));
            let mut threads = Vec::from_iter(self.all().iter().map(ask)).into_iter();
            threads.try_for_each(|thread| thread.join().expect("a read does not panic"))
        })?;
        shards.each(|_| Ok(())).map(drop)
    }

    /// Makes each request on its shard: see [`Client::write_each`].
    pub(crate) fn write_each(&self, requests: Vec<WriteRequest>) -> Vec<Result<Vec<Sent>>> {
        match &self.shards {
            Some(shards) => {
                let is_down = |shard: &Client| self.is_down(shard).load(Relaxed);
                let outcomes =
                    requests.iter().zip(shards.write_each_despite(requests.clone(), &is_down));
                outcomes
                    .map(|(request, outcome)| after_closing(shards.all(), request, outcome))
                    .collect()
            }
            None => self.first.write_each(requests),
        }
    }

    /// The same for a task. Only the writes to shards need a thread, which places them and moves their shares.
    pub(crate) async fn submit_each(
        &self,
        threads: &Threads,
        requests: Vec<WriteRequest>,
    ) -> Vec<Result<Vec<Sent>>> {
        if self.has_shards() {
            return threads.run(|| self.write_each(requests)).await;
        }
        let (done, outcomes) = oneshot::channel::<Vec<Result<Vec<Sent>>>>();
        self.first.submit_each(requests, Box::new(move |all| drop(done.send(all))));
        outcomes.await.expect("the client answers every call")
    }

    /// A page of an account's balances, each over all shards.
    pub(crate) fn balances(&self, owner: &PublicKey, query: Query) -> Result<Page<BalanceEntry>> {
        match &self.shards {
            Some(shards) => shards.balance_page(owner, query),
            None => self.first.balance_page(owner, query),
        }
    }

    /// A page of an account's statement. The height of a row is one of its shard.
    pub(crate) fn statement(
        &self,
        owner: &PublicKey,
        query: Query,
    ) -> Result<Page<StatementEntry>> {
        match &self.shards {
            Some(shards) => shards.statement_page(owner, query),
            None => {
                self.first.statement_entries(owner, query).next().expect("every list has a page")
            }
        }
    }

    /// A page of a list of API v2 that each shard has a part of. Its rows name assets as their shard does.
    pub(crate) fn page<T: DeserializeOwned>(&self, path: &str, query: Query) -> Result<Page<T>> {
        match &self.shards {
            Some(shards) => shards.list_page(path, query),
            None => self.first.list_page(path, query),
        }
    }

    /// The last [`Self::catch_up`] may have passed over this shard.
    fn unless_down<'a>(&self, shard: &'a Client) -> Result<&'a Client> {
        if self.is_down(shard).load(Relaxed) {
            self.ask_height(shard)?;
        }
        Ok(shard)
    }

    fn ask_height(&self, shard: &Client) -> Result<()> {
        let height = shard.current_height();
        self.is_down(shard).store(height.is_err(), Relaxed);
        let name = || shard.shard_name().unwrap_or_default().to_owned();
        height.map(drop).map_err(|cause| match cause {
            Error::Transient(_) => ShardError::Unavailable(name(), cause).into(),
            other => other,
        })
    }

    fn is_down(&self, shard: &Client) -> &AtomicBool {
        let index = self.all().iter().position(|other| other.shard_name() == shard.shard_name());
        &self.is_down[index.expect("it is one of these shards")]
    }
}
