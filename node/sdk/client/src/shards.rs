//! A client of several linked ledgers. It finds the shard for a call, and merges reads.

mod balances;
mod cursor;
mod finding;
mod freezes;
mod holdings;
mod list;
mod lists;
mod merged;
mod moving;
mod placement;
mod repetitions;
mod replacements;
mod statement;
mod writes;

use std::{
    collections::HashMap,
    sync::{Arc, Mutex, OnceLock, PoisonError, atomic::Ordering::Relaxed},
};

use cairn_ledger::ids::ChainId;

pub use self::{
    list::{ShardEntry, ShardList},
    merged::ShardedBalance,
};
use crate::{Builder, Client, Error, Height, Result, ShardError, TransactionId, client::Shared};

/// A client of all shards. Its calls name an asset by the id that it has at its home, the shard that created it.
/// For any other call it returns the [`Client`] of a shard. Clones share their connections.
#[derive(Clone, Debug)]
pub struct Shards(Vec<Client>);

/// The answer of one shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OnShard<T> {
    /// The name of the shard.
    pub shard: String,
    /// The answer includes its blocks up to this height.
    pub height: Height,
    /// The answer.
    pub value: T,
}

/// The place of a client among the shards.
#[derive(Clone)]
pub(crate) struct Membership {
    set: Arc<ShardSet>,
    index: usize,
}

/// What the clients of all shards share.
struct ShardSet {
    list: ShardList,
    connections: Vec<Arc<Shared>>,
    /// The chains that the shards have reported.
    chains: Vec<OnceLock<ChainId>>,
    /// The index of the home of recently used assets, and their id there.
    homes: Mutex<HashMap<TransactionId, (usize, TransactionId)>>,
}

impl Shards {
    /// A client with the default settings. After a shard was added, make a new one.
    pub fn new(list: &ShardList) -> Result<Self> {
        Self::with(list, |builder| builder)
    }

    /// The same with other settings, such as API keys, for each shard.
    pub fn with(list: &ShardList, configure: impl Fn(Builder) -> Builder) -> Result<Self> {
        list.check().map_err(ShardError::List)?;
        let connect = |entry: &ShardEntry| {
            let mut builder = configure(Client::builder(&entry.urls));
            builder.shard_urls = list.shards.iter().flat_map(|it| it.urls.clone()).collect();
            Ok(builder.build()?.0)
        };
        Ok(Self::of(&Arc::new(ShardSet {
            list: list.clone(),
            connections: list.shards.iter().map(connect).collect::<Result<_>>()?,
            chains: vec![OnceLock::new(); list.shards.len()],
            homes: Mutex::default(),
        })))
    }

    /// The clients of all shards, in the order of the list.
    pub fn all(&self) -> &[Client] {
        &self.0
    }

    /// The shard that declares classes and the policy, and has reader keys and statements about keys.
    pub fn first(&self) -> &Client {
        &self.0[0]
    }

    /// The shard with a name.
    pub fn shard(&self, name: &str) -> Result<&Client> {
        let found = self.0.iter().find(|it| it.label().eq_ignore_ascii_case(name));
        let names = || self.0.iter().map(Client::label).collect();
        found.ok_or_else(|| ShardError::UnknownName(name.to_owned(), names()).into())
    }

    /// The shard with a chain, such as that of a [`crate::Group`].
    pub fn of_chain(&self, chain: ChainId) -> Result<&Client> {
        let mut error = ShardError::UnknownChain(chain).into();
        for (client, entry) in self.0.iter().zip(&self.set().list.shards) {
            match entry.chain_id.map_or_else(|| client.chain_for_terms(), Ok) {
                Ok(own) if own == chain => return Ok(client),
                Ok(_) => {}
                Err(cause) => error = client.needed(cause),
            }
        }
        Err(error)
    }

    fn of(set: &Arc<ShardSet>) -> Self {
        let client = |(index, shared)| {
            Client(shared, Some(Membership { set: Arc::clone(set), index }), None)
        };
        Self(set.connections.iter().cloned().enumerate().map(client).collect())
    }

    fn set(&self) -> &ShardSet {
        &self.first().1.as_ref().expect("each client of shards is a member").set
    }
}

impl Client {
    /// The name of its shard, if it comes from [`Shards`].
    pub fn shard_name(&self) -> Option<&str> {
        self.1.as_ref().map(|it| it.set.list.shards[it.index].name.as_str())
    }

    /// All shards, if it comes from [`Shards`].
    pub fn shards(&self) -> Option<Shards> {
        self.1.as_ref().map(|it| Shards::of(&it.set))
    }

    /// Without shards it is this client.
    pub(crate) fn first_shard(&self) -> Self {
        self.shards().map_or_else(|| self.clone(), |shards| shards.first().clone())
    }

    fn label(&self) -> String {
        self.shard_name().unwrap_or_default().to_owned()
    }

    pub(crate) fn shard_count(&self) -> usize {
        self.1.as_ref().map_or(1, |it| it.set.connections.len())
    }

    pub(crate) fn index(&self) -> usize {
        self.1.as_ref().map_or(0, |it| it.index)
    }

    pub(crate) fn answered<T>(&self, value: T) -> OnShard<T> {
        OnShard { shard: self.label(), height: self.seen_height(), value }
    }

    /// Adds the name of this shard to the error that it is down.
    pub(crate) fn needed(&self, cause: Error) -> Error {
        match cause {
            Error::Transient(_) => ShardError::Unavailable(self.label(), cause).into(),
            other => other,
        }
    }
}

impl Membership {
    /// The sum over all shards.
    pub(crate) fn recoveries_noticed(&self) -> u64 {
        self.set.connections.iter().map(|it| it.state.recoveries_noticed.load(Relaxed)).sum()
    }

    pub(crate) fn forget_homes(&self) {
        self.set.homes.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }

    /// The chain of the shard. The first call asks for it, and compares it with the list.
    pub(crate) fn chain(&self, ask: impl FnOnce() -> Result<ChainId>) -> Result<ChainId> {
        let known = &self.set.chains[self.index];
        let entry = &self.set.list.shards[self.index];
        let chain = known.get().copied().map_or_else(ask, Ok)?;
        if let Some(listed) = entry.chain_id.filter(|listed| *listed != chain) {
            let why = format!("it has chain {listed} for {}, whose URLs serve {chain}", entry.name);
            return Err(ShardError::List(why).into());
        }
        Ok(*known.get_or_init(|| chain))
    }
}
