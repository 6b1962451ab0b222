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

const POLL_INTERVAL: Duration = Duration::from_secs(2);

const HEADER_TIMEOUT: Duration = Duration::from_secs(2);

/// The time limit for an answer with blocks, and for storing one of them.
const BLOCKS_TIMEOUT: Duration = Duration::from_secs(30);

// The reasons for which the process is not ready.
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
    pub(super) configured_addresses: Vec<String>,
    /// The name of this validator.
    pub(super) name: String,
    /// The file may change while the process runs.
    pub(super) addresses_file: PathBuf,
    /// The peers that this process does not know. A recovery needs their heights.
    pub(super) unknown_peers: Arc<UnknownPeers>,
    /// Whether this process has the consensus key that its blocks name.
    pub(super) has_registered_key: bool,
    /// Why it is not ready. It outlives the epoch.
    pub(super) not_ready_because: watch::Sender<Option<&'static str>>,
}

/// A process that has proved to have the next block.
struct PeerAhead {
    address: String,
    member_key: PublicKey,
}

impl UnconnectedCatchUp {
    pub(super) async fn run(self) {
        // Each fetched change of the validators begins an epoch, whose task continues without a pause.
        let mut is_fetching = *self.not_ready_because.borrow() == Some(FETCHES);
        loop {
            if !is_fetching {
                sleep(POLL_INTERVAL).await;
                // The obstacle is reported before the inquiries, which may take long.
                if let Some(why) = self.other_obstacle() {
                    self.not_ready_because.send_replace(Some(why));
                }
                let has_quorum = self.status.borrow().quorum;
                if !has_quorum {
                    self.unknown_peers.ask(&self.mesh).await;
                }
            }
            let sources = self.find_sources().await;
            // A single peer that refuses this process and is a block ahead must not make it unready.
            let depends_on_sources = !sources.is_empty() && !self.status.borrow().quorum;
            let why = if depends_on_sources { Some(FETCHES) } else { self.other_obstacle() };
            self.not_ready_because.send_replace(why);
            is_fetching = false;
            for address in sources {
                if self.fetch_blocks(&address).await {
                    is_fetching = true;
                    break;
                }
            }
        }
    }

    /// The addresses that have proved to have the next block, unless connections can provide it.
    async fn find_sources(&self) -> Vec<String> {
        let mut refusing = Vec::new();
        if self.has_registered_key {
            refusing.extend(
                self.mesh.refusals().into_keys().flat_map(|peer| self.mesh.addresses(peer)),
            );
        }
        let refusing_ahead = self.find_peers_ahead(refusing).await;
        let mut sources: Vec<_> = refusing_ahead.into_iter().map(|peer| peer.address).collect();
        if self.status.borrow().quorum {
            return sources;
        }
        let connected = self.mesh.connected();
        let ahead = self.find_peers_ahead(self.unconnected_addresses(&connected)).await;
        let tip = self.query.height();
        let will_serve = self.validators().filter(|(peer, key)| {
            let may_be_ahead = connected.contains(peer)
                && self.reports.height_of(*peer).is_none_or(|height| height > tip);
            may_be_ahead || ahead.iter().any(|answered| answered.member_key == *key)
        });
        // More than a third of the power includes a correct validator, and suffices for a snapshot.
        if is_more_than_a_third(&self.history.epoch().set, will_serve.map(|(peer, _)| peer)) {
            return sources;
        }
        for PeerAhead { address, member_key } in ahead {
            let is_validator = self.validators().any(|(_, key)| key == member_key);
            if !is_validator {
                sources.push(address);
            }
        }
        sources
    }

    /// The addresses of the others from the configuration, the file of addresses and the mesh, except
    /// those of connected peers.
    fn unconnected_addresses(&self, connected: &[Peer]) -> BTreeSet<String> {
        let mut listed = listed_addresses(&self.addresses_file).unwrap_or_default();
        listed.remove(&self.name);
        let mut addresses: BTreeSet<String> = listed.into_values().collect();
        addresses.extend(self.configured_addresses.iter().cloned());
        for address in connected.iter().flat_map(|peer| self.mesh.addresses(*peer)) {
            addresses.remove(&address);
        }
        for (peer, _) in self.validators() {
            if !connected.contains(&peer) && self.mesh.name(peer) != self.name {
                addresses.extend(self.mesh.addresses(peer));
            }
        }
        addresses
    }

    /// Asks all addresses at once for the certificate of the next block.
    async fn find_peers_ahead(
        &self,
        addresses: impl IntoIterator<Item = String>,
    ) -> Vec<PeerAhead> {
        let next = self.query.height().next();
        let mut inquiries = Vec::new();
        for address in addresses {
            inquiries.push(self.ask_for_certificate(address, next));
        }
        join_all(inquiries).await.into_iter().flatten().collect()
    }

    async fn ask_for_certificate(&self, address: String, height: Height) -> Option<PeerAhead> {
        let request = Request::CertifiedHeader(height).encode();
        let answer = self.mesh.inquire(&address, request, HEADER_TIMEOUT).await?;
        let certified = CertifiedHeader::decode(&answer.bytes)?;
        let has_block =
            certified.header.height == height && certified.is_decided_by(&self.history.epoch().set);
        has_block.then_some(PeerAhead { address, member_key: answer.member_key })
    }

    /// Passes the blocks of one answer to the chain. Returns whether there were any, and it has stored all.
    async fn fetch_blocks(&self, address: &str) -> bool {
        let set = &self.history.epoch().set;
        let first = self.query.height().next();
        let request = Request::BlocksFrom(first).encode();
        let Some(answer) = self.mesh.inquire(address, request, BLOCKS_TIMEOUT).await else {
            return false;
        };
        let blocks = fetch::decode(answer.bytes, set).await;
        for (height, block) in (first.0..).map(Height).zip(blocks) {
            if block.header.height != height
                || !CertifiedHeader::from_block(&block).is_decided_by(set)
            {
                return false;
            }
            self.chain.offer_block(block);
            if !self.query.reaches(height, BLOCKS_TIMEOUT).await {
                return false;
            }
        }
        self.query.height() >= first
    }

    fn other_obstacle(&self) -> Option<&'static str> {
        let is_refused =
            is_more_than_a_third(&self.history.epoch().set, self.mesh.refusals().into_keys());
        let knows_nobody = self.query.height() == Height(0)
            && self.mesh.connected().is_empty()
            && self.mesh.counters().unauthenticated > 0;
        if is_refused && !self.has_registered_key {
            Some(REFUSED)
        } else if knows_nobody && self.validators().count() > 1 {
            Some(UNKNOWN_KEYS)
        } else {
            None
        }
    }

    /// The validators with their member keys.
    fn validators(&self) -> impl Iterator<Item = (Peer, PublicKey)> + '_ {
        (0..)
            .zip(self.history.epoch().set.validators().iter().map(|validator| validator.member_key))
    }
}
