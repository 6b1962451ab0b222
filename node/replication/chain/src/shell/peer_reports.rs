//! Requests the reports of peers after each connection and then every few seconds, and answers
//! their requests. Peers that do not vote are asked every second, so that a change is known soon.
//! Programs of version 0.1.0 do not support reports.

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use cairn_ledger::{
    ids::{Height, PublicKey},
    validator_set::ValidatorSet,
};
use parking_lot::Mutex;
use tokio::{
    sync::{
        broadcast::{Receiver, error::RecvError},
        watch,
    },
    time::MissedTickBehavior,
};

use super::{ChainStatus, Clock, peers::Request, relayed_votes::RelayedVotes};
use cairn_consensus::{
    ValidatorIndex,
    message::Message,
    reports::{ClockOffset, Report, ReportResponse, ReportedPeers, RoundTrips},
};
use cairn_mesh::{AskError, Channel, Mesh, Peer, PeerEvent};

const LOG_TARGET: &str = "cairn_node::chain::shell::peer_reports";

/// The interval between requests to a peer that does not vote.
const ASK_EVERY: Duration = Duration::from_secs(1);

/// Peers that vote are asked only at every fifth interval.
const ASK_VOTERS_EVERY: u32 = 5;

/// The timeout of a request.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);

/// The report of this validator, and what it knows about its peers from their reports and votes.
#[derive(Debug)]
pub struct PeerReports {
    clock: Arc<dyn Clock>,
    peers: Mutex<ReportedPeers>,
    relayed: Mutex<RelayedVotes>,
    /// Whether this validator votes.
    votes: AtomicBool,
    /// The last height at which it signed a vote.
    voted: AtomicU64,
    /// Its consensus key, if it is no validator.
    key: OnceLock<PublicKey>,
}

impl PeerReports {
    pub(super) fn new(
        set: &ValidatorSet,
        me: Option<ValidatorIndex>,
        votes: bool,
        clock: Arc<dyn Clock>,
    ) -> Self {
        Self {
            clock,
            peers: Mutex::new(ReportedPeers::new(set, me)),
            relayed: Mutex::default(),
            votes: AtomicBool::new(votes),
            voted: AtomicU64::new(0),
            key: OnceLock::new(),
        }
    }

    /// The time for a new block, in Unix milliseconds.
    pub(super) fn block_time(&self) -> u64 {
        self.peers.lock().clocks().block_time(self.clock.unix_ms(), self.clock.now())
    }

    /// The time to compare that of a proposed block with.
    pub(super) fn voting_time(&self) -> u64 {
        self.peers.lock().clocks().voting_time(self.clock.unix_ms(), self.clock.now())
    }

    /// The round trips that were measured last.
    pub(super) fn round_trips(&self) -> RoundTrips {
        self.peers.lock().round_trips().clone()
    }

    /// The offset of this machine's clock; `None` while no other clock is known.
    pub fn clock_offset(&self) -> Option<ClockOffset> {
        self.peers.lock().clocks().offset(self.clock.unix_ms(), self.clock.now())
    }

    /// See [`ReportedPeers::votes`].
    pub fn peer_votes(&self, peer: Peer) -> bool {
        self.peers.lock().is_voting(peer)
    }

    /// The validators whose votes others have relayed within this time.
    pub fn relayed_voters(&self, within: Duration) -> Vec<Peer> {
        self.relayed.lock().since(self.clock.now().saturating_sub(within))
    }

    /// Records who has brought a current vote of a validator.
    pub(super) fn brought(&self, signer: Peer, from: Peer, height: Height) {
        self.relayed.lock().add([signer, from], height, self.clock.now());
    }

    /// See [`ReportedPeers::height_of`].
    pub fn height_of(&self, peer: Peer) -> Option<Height> {
        self.peers.lock().height_of(peer)
    }

    /// See [`ReportedPeers::key_of`].
    pub fn key_of(&self, peer: Peer) -> Option<PublicKey> {
        self.peers.lock().key_of(peer)
    }

    /// Sets the consensus key of a node that is no validator, for later reports.
    pub fn set_key(&self, key: PublicKey) {
        self.key.get_or_init(|| key);
    }

    /// See [`ReportedPeers::height`].
    pub fn height(&self) -> Height {
        self.peers.lock().height()
    }

    /// See [`ReportedPeers::claimed`].
    pub(super) fn claimed(&self, peer: Peer, height: Height) {
        self.peers.lock().record_height(peer, height);
    }

    /// See [`ReportedPeers::disconnected`].
    pub(super) fn disconnected(&self, peer: Peer) {
        self.peers.lock().record_disconnection(peer);
    }

    /// Sets whether this validator votes, for later reports.
    pub fn set_votes(&self, votes: bool) {
        self.votes.store(votes, Relaxed);
    }

    /// Records that this validator has signed a vote.
    pub(super) fn voted(&self, height: Height) {
        self.voted.fetch_max(height.0, Relaxed);
    }

    /// See [`ReportedPeers::received`].
    pub(super) fn received(&self, message: &Message) {
        self.peers.lock().record_message(message);
    }

    /// See [`ReportedPeers::signed`].
    pub(super) fn signed(&self, height: Height, validators: impl Iterator<Item = Peer>) {
        self.peers.lock().record_signers(height, validators);
    }

    /// The report of this validator.
    pub fn own(&self, status: &ChainStatus) -> Report {
        Report {
            unix_ms: self.clock.unix_ms(),
            votes: self.votes.load(Relaxed),
            height: status.tip.height,
            voted: Height(self.voted.load(Relaxed)),
            key: self.key.get().copied(),
        }
    }

    /// See [`ReportedPeers::answered`].
    pub fn answered(
        &self,
        peer: Peer,
        answer: ReportResponse,
        (asked, answered): (Duration, Duration),
        tip: Height,
    ) {
        self.peers.lock().record_response(peer, answer, asked, answered, tip);
    }

    /// Requests reports until the process ends. `events` has the connections and disconnections.
    pub(super) async fn keep_asking(
        self: Arc<Self>,
        mesh: Arc<Mesh>,
        mut events: Receiver<PeerEvent>,
        status: watch::Receiver<ChainStatus>,
    ) {
        let mut again = tokio::time::interval(ASK_EVERY);
        // After a pause of the process, missed intervals are skipped.
        again.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut times = (0..ASK_VOTERS_EVERY).cycle();
        loop {
            let peers = tokio::select! {
                _ = again.tick() => {
                    let mut peers = mesh.connected();
                    if times.next() != Some(0) {
                        peers.retain(|peer| !self.peer_votes(*peer));
                    }
                    peers
                }
                event = events.recv() => match event {
                    Ok(PeerEvent::Connected(peer)) => {
                        self.peers.lock().record_connection(peer);
                        vec![peer]
                    }
                    Ok(PeerEvent::Disconnected(_)) => continue,
                    Err(RecvError::Lagged(_)) => mesh.connected(),
                    Err(RecvError::Closed) => return,
                },
            };
            for peer in peers {
                tokio::spawn(Arc::clone(&self).ask(Arc::clone(&mesh), peer, status.clone()));
            }
        }
    }

    async fn ask(
        self: Arc<Self>,
        mesh: Arc<Mesh>,
        peer: Peer,
        status: watch::Receiver<ChainStatus>,
    ) {
        let request = Request::Report.encode();
        let asked = self.clock.now();
        let answer = mesh.ask(peer, Channel::Blocks, request, ANSWER_WITHIN).await;
        let answered = self.clock.now();
        let answer = match answer.map(|bytes| Report::decode(&bytes)) {
            Ok(Ok(report)) => ReportResponse::Report(report),
            Err(AskError::Declined { .. }) => ReportResponse::Declined,
            Err(_) => return,
            Ok(Err(error)) => {
                return tracing::debug!(
                    target: LOG_TARGET, %error, from = peer, "a report cannot be read"
                );
            }
        };
        let tip = status.borrow().tip.height;
        self.answered(peer, answer, (asked, answered), tip);
    }
}
