//! The prefix of a chain's keys, which is claimed when TiKV first answers.

use std::sync::Arc;

use cairn_ledger::ids::ChainId;
use cairn_tikv::{CallError, ClaimError, Client, Space};
use tokio::sync::OnceCell;

use super::{keys::ChainKeys, purge};

/// A prefix that a chain may not have claimed yet.
#[derive(Debug)]
pub struct Prefix {
    client: Client,
    /// The prefix itself.
    name: String,
    chain: ChainId,
    claimed: OnceCell<Space>,
}

impl Prefix {
    /// Makes no call to TiKV.
    pub fn new(client: Client, name: String, chain: ChainId) -> Self {
        Self { client, name, chain, claimed: OnceCell::new() }
    }

    /// The keys below the prefix. Claims it for the chain, unless an earlier call has.
    ///
    /// # Errors
    /// [`ClaimError`]. The next call tries again.
    pub async fn space(&self) -> Result<&Space, ClaimError> {
        let claim = || Space::claim(self.client.clone(), &self.name, self.chain.0);
        self.claimed.get_or_try_init(claim).await
    }

    /// Deletes the transactions in the log of a chain that has been upgraded to protocol 3.
    ///
    /// # Errors
    /// [`CallError`]. The next call continues.
    pub async fn delete_logged_transactions(self: Arc<Self>) -> Result<(), CallError> {
        let chain = self.chain;
        purge::delete_transactions(&ChainKeys::Unclaimed(self), &chain).await
    }

    /// The keys below the prefix, if it is claimed.
    pub fn claimed(&self) -> Option<&Space> {
        self.claimed.get()
    }
}
