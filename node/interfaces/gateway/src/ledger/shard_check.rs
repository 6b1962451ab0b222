//! Refuses to serve one shard alone. Its balances would be parts, and a freeze or a reader key would miss the other shards.
//!
//! The links cannot replace the list of shards: they lack `keyed_shards`, and the API key would go to URLs that the
//! gateway's operator has not named.

use std::sync::atomic::{
    AtomicBool,
    Ordering::{Acquire, Release},
};

use cairn_client::{Client, ledger::link::LinkState};

use crate::{
    LOG_TARGET,
    rejection::{LEDGER_UNAVAILABLE, Rejection},
};

/// Why such a gateway answers no request.
pub(crate) const NEEDS_LIST: &str = "the ledger is a shard: start the gateway with --shards FILE or CAIRN_SHARDS in place of its URLs";

/// Whether the ledger is a shard. It can become one while the gateway runs.
#[derive(Debug, Default)]
pub(crate) struct ShardCheck {
    is_shard: AtomicBool,
    has_asked: AtomicBool,
}

impl ShardCheck {
    /// Asks the ledger. Two validators must agree, so that no single one can stop the gateway.
    pub(crate) fn ask(&self, client: &Client) -> cairn_client::Result<()> {
        let links = client.links()?.links;
        let is_shard = links.iter().any(|it| {
            it.link.shard
                && it.link.state != LinkState::Closed
                && client.confirmed_link(&it.link.name).is_ok_and(|link| link.shard)
        });
        if is_shard && !self.is_shard.swap(true, Release) {
            tracing::error!(target: LOG_TARGET, "the ledger is a shard, and the gateway needs --shards");
        }
        self.has_asked.store(true, Release);
        Ok(())
    }

    pub(crate) fn is_shard(&self) -> bool {
        self.is_shard.load(Acquire)
    }

    /// Whether the ledger has answered that it is no shard.
    pub(crate) fn has_passed(&self) -> bool {
        self.has_asked.load(Acquire) && !self.is_shard()
    }

    /// Fails on a shard. Only a request that comes before the first answer asks the ledger itself.
    pub(crate) fn refuse_shard(&self, client: &Client) -> Result<(), Rejection> {
        if !self.has_asked.load(Acquire) {
            self.ask(client)?;
        }
        if self.is_shard() {
            return Err(Rejection::own(LEDGER_UNAVAILABLE, NEEDS_LIST));
        }
        Ok(())
    }
}
