//! The ledger of a gateway, which may have shards. Handlers name an asset by the id that it has at its home.

mod shard_check;

use cairn_client::{
    Client, Page, PublicKey, Query, Result, Sent, TransactionId,
    api::accounts::{BalanceEntry, StatementEntry},
    writes::WriteRequest,
};
use serde::de::DeserializeOwned;

use self::shard_check::ShardCheck;
use crate::rejection::Rejection;

#[derive(Debug)]
pub(crate) struct Ledger {
    first: Client,
    pub(crate) shard_check: ShardCheck,
}

impl Ledger {
    pub(crate) fn new(first: Client) -> Self {
        Self { first, shard_check: ShardCheck::default() }
    }

    /// Fails if the gateway was given only a part of the ledger.
    pub(crate) fn check(&self) -> std::result::Result<(), Rejection> {
        self.shard_check.refuse_shard(&self.first)
    }

    /// The shard that has the classes, the reader keys and the attestations about keys.
    pub(crate) fn first(&self) -> &Client {
        &self.first
    }

    /// The shard that has created an asset, a record or an attestation.
    pub(crate) fn home(&self, _asset: &TransactionId) -> Result<&Client> {
        Ok(&self.first)
    }

    /// The shard that has a transaction.
    pub(crate) fn having(&self, _transaction: &TransactionId) -> Result<&Client> {
        Ok(&self.first)
    }

    /// The id at its home of an asset that a shard has named.
    pub(crate) fn id_at_home(&self, asset: &TransactionId) -> Result<TransactionId> {
        Ok(*asset)
    }

    /// Lets later reads see every write that any replica has answered.
    pub(crate) fn catch_up(&self) -> Result<()> {
        self.first.current_height().map(drop)
    }

    /// Makes each request on its shard: see [`Client::write_each`].
    pub(crate) fn write_each(&self, requests: Vec<WriteRequest>) -> Vec<Result<Vec<Sent>>> {
        self.first.write_each(requests)
    }

    /// A page of an account's balances, each over all shards.
    pub(crate) fn balances(&self, owner: &PublicKey, query: Query) -> Result<Page<BalanceEntry>> {
        self.page(&format!("/api/v2/accounts/{owner}/balances"), query)
    }

    /// A page of an account's statement.
    pub(crate) fn statement(
        &self,
        owner: &PublicKey,
        query: Query,
    ) -> Result<Page<StatementEntry>> {
        self.first.statement_entries(owner, query).next().expect("every list has a page")
    }

    /// A page of a list of API v2 that each shard has a part of. Its rows name assets as their shard does.
    pub(crate) fn page<T: DeserializeOwned>(&self, path: &str, query: Query) -> Result<Page<T>> {
        self.first.pages(path, query).next().expect("every list has a page")
    }
}
