//! Fetches blocks by inquiries, for a process that gets no connections until it has them:
//!
//! * An empty volume knows the member keys of the genesis only. When these were replaced, it accepts none
//!   of today's validators. It asks whoever listens at the addresses that it knows.
//! * An old machine does not know that its consensus key was replaced. The peers refuse it, because they
//!   prefer its replacement. It asks these peers.
//!
//! The answering process is not authenticated, and gains nothing by a lie: the chain verifies and executes
//! each block like one from a peer. It has an address and no index, so it is no [`fetch::BlockSource`].

use std::{collections::BTreeSet, path::PathBuf, sync::Arc, time::Duration};

use cairn_api::NodeStatus;
use cairn_chain::{
    deterministic::PeerReports,
    fetch,
    identity::is_more_than_a_third,
    requests::{CertifiedHeader, Request},
    runtime::ChainHandle,
};
use cairn_history::History;
use cairn_ledger::ids::{Height, PublicKey};
use cairn_mesh::{Mesh, Peer};
use cairn_query::Query;
use futures_util::future::join_all;
use tokio::{sync::watch, time::sleep};

use crate::{addresses::listed_addresses, recovery::UnknownPeers};

const LOOK_EVERY: Duration = Duration::from_secs(2);

const HEADER_WITHIN: Duration = Duration::from_secs(2);

/// The time limit for an answer with blocks, and for storing one of them.
const BLOCKS_WITHIN: Duration = Duration::from_secs(30);

const FETCHES: &str = "it fetches blocks without a connection, to learn today's validators; if they all prune, it needs a restore";
const UNKNOWN_KEYS: &str = "it has no blocks, and its peers have other member keys than the genesis names; a new validator must be proposed first";
const REFUSED: &str = "its peers are connected to another process of this validator";

pub(super) struct UnconnectedCatchUp {
    pub(super) history: Arc<History>,
    pub(super) query: Arc<Query>,
    pub(super) mesh: Arc<Mesh>,
    pub(super) reports: Arc<PeerReports>,
    pub(super) chain: ChainHandle,
    pub(super) status: watch::Receiver<NodeStatus>,
    /// The addresses in the configuration. They may be those of validators that are not known yet.
    pub(super) configured: Vec<String>,
    /// The name of this validator.
    pub(super) name: String,
    /// It may change while the process runs.
    pub(super) addresses_file: PathBuf,
    /// A recovery needs their heights.
    pub(super) unknown_peers: Arc<UnknownPeers>,
    /// Whether this process has the consensus key that its blocks name.
    pub(super) has_registered_key: bool,
    /// Why it is not ready. It outlives the epoch.
    pub(super) not_ready_because: watch::Sender<Option<&'static str>>,
}

impl UnconnectedCatchUp {
    pub(super) async fn run(self) {
        // Each fetched change of the validators begins an epoch.
        let mut goes_on = *self.not_ready_because.borrow() == Some(FETCHES);
        loop {
            if !goes_on {
                sleep(LOOK_EVERY).await;
                // Before the inquiries, which may take long.
                if let Some(why) = self.other_obstacle() {
                    self.not_ready_because.send_replace(Some(why));
                }
                let has_quorum = self.status.borrow().quorum;
                if !has_quorum {
                    self.unknown_peers.ask(&self.mesh).await;
                }
            }
            let sources = self.sources().await;
            // One peer that refuses it and is a block ahead must not make it unready.
            let depends = !sources.is_empty() && !self.status.borrow().quorum;
            let why = if depends { Some(FETCHES) } else { self.other_obstacle() };
            self.not_ready_because.send_replace(why);
            goes_on = false;
            for address in sources {
                goes_on = goes_on || self.fetch(&address).await.is_some();
            }
        }
    }

    /// The addresses that have proved to have the next block, unless connections can provide it.
    async fn sources(&self) -> Vec<String> {
        let refusing = self.mesh.refusals().into_keys().filter(|_| self.has_registered_key);
        let refusing: Vec<_> = refusing.flat_map(|peer| self.mesh.addresses(peer)).collect();
        let mut sources: Vec<_> = self.ahead(refusing).await.into_iter().map(|it| it.0).collect();
        if self.status.borrow().quorum {
            return sources;
        }
        let listed = self.listed();
        let connected = self.mesh.connected();
        let mut addresses = BTreeSet::new();
        addresses.extend(self.configured.iter().cloned().chain(listed));
        for address in connected.iter().flat_map(|peer| self.mesh.addresses(*peer)) {
            addresses.remove(&address);
        }
        for (peer, _) in self.validators().filter(|(peer, _)| !connected.contains(peer)) {
            if self.mesh.name(peer) != self.name {
                addresses.extend(self.mesh.addresses(peer));
            }
        }
        let ahead = self.ahead(addresses).await;
        let tip = self.query.height();
        let will_serve = self.validators().filter(|(peer, key)| {
            connected.contains(peer) && self.reports.height_of(*peer).is_none_or(|it| it > tip)
                || ahead.iter().any(|(_, answered)| answered == key)
        });
        // One of them is correct, and with them a snapshot is possible.
        if !is_more_than_a_third(&self.history.epoch().set, will_serve.map(|(peer, _)| peer)) {
            let is_unknown = |key: &PublicKey| self.validators().all(|(_, known)| known != *key);
            sources.extend(ahead.into_iter().filter(|it| is_unknown(&it.1)).map(|it| it.0));
        }
        sources
    }

    /// The addresses of the others in the member's file.
    fn listed(&self) -> Vec<String> {
        let mut listed = listed_addresses(&self.addresses_file).unwrap_or_default();
        listed.remove(&self.name);
        listed.into_values().collect()
    }

    /// The addresses that answer with a certificate for the next block, and their member keys.
    async fn ahead(&self, addresses: impl IntoIterator<Item = String>) -> Vec<(String, PublicKey)> {
        let next = self.query.height().next();
        let mut asked = Vec::new();
        for address in addresses {
            asked.push(self.has_block(address, next));
        }
        join_all(asked).await.into_iter().flatten().collect()
    }

    async fn has_block(&self, address: String, height: Height) -> Option<(String, PublicKey)> {
        let request = Request::CertifiedHeader(height).encode();
        let answer = self.mesh.inquire(&address, request, HEADER_WITHIN).await?;
        let theirs = CertifiedHeader::decode(&answer.bytes)?;
        let has_it =
            theirs.header.height == height && theirs.is_decided_by(&self.history.epoch().set);
        has_it.then_some((address, answer.member_key))
    }

    /// Passes the blocks of one answer to the chain. `None` if it has not stored all of them.
    async fn fetch(&self, address: &str) -> Option<()> {
        let set = &self.history.epoch().set;
        let first = self.query.height().next();
        let request = Request::BlocksFrom(first).encode();
        let answer = self.mesh.inquire(address, request, BLOCKS_WITHIN).await?;
        let blocks = fetch::decode(answer.bytes, set).await;
        for (height, block) in (first.0..).map(Height).zip(blocks) {
            if block.header.height != height
                || !CertifiedHeader::from_block(&block).is_decided_by(set)
            {
                return None;
            }
            self.chain.offer_block(block);
            self.query.reaches(height, BLOCKS_WITHIN).await.then_some(())?;
        }
        (self.query.height() >= first).then_some(())
    }

    fn other_obstacle(&self) -> Option<&'static str> {
        let is_refused =
            is_more_than_a_third(&self.history.epoch().set, self.mesh.refusals().into_keys());
        let knows_nobody = self.query.height() == Height(0)
            && self.mesh.connected().is_empty()
            && self.mesh.counters().unauthenticated > 0;
        if is_refused && !self.has_registered_key {
            Some(REFUSED)
        } else {
            (knows_nobody && self.validators().count() > 1).then_some(UNKNOWN_KEYS)
        }
    }

    /// The validators with their member keys.
    fn validators(&self) -> impl Iterator<Item = (Peer, PublicKey)> + '_ {
        (0..).zip(self.history.epoch().set.validators().iter().map(|it| it.member_key))
    }
}
