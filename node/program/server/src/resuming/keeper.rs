//! Writes resume points, and keeps the peers' deposits equal to the ticket of the last one.
//!
//! A resume point has keys that an erasure destroys. So each erasure begins a *generation*, and only a point that was
//! collected within the current one is deposited. If none is written in time, the ticket is withdrawn. A validator
//! without resume points withdraws whatever an earlier process has deposited.

use std::{
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering::SeqCst},
        mpsc,
    },
    time::Duration,
};

use cairn_base::clock::{self, Stopwatch};
use cairn_history::History;
use cairn_keys::member::MemberKey;
use cairn_ledger::{ids::Height, planted};
use cairn_mesh::{AskError, Deposits, Mesh, PeerEvent};
use cairn_search::Search;
use cairn_store::{
    StoreError,
    paged::{ResumePoint, Ticket},
};
use futures_util::future::join_all;
use tokio::{
    runtime::Handle,
    sync::{Mutex, Notify, broadcast, watch},
    task::spawn_blocking,
    time::{sleep, timeout},
};

use super::SealingKey;
use crate::{LOG_TARGET, epoch::Node, purge::SearchPurges};

/// The pause between two resume points is a quarter of the age of the process, within these limits.
const PAUSE_MIN: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// An unchanged ledger gets a new resume point after this time, because TiKV may have lost a part of the last one.
const RENEW_AFTER: Duration = Duration::from_secs(3600);

/// How long an erasure waits for a new resume point.
const WRITE_WITHIN: Duration = Duration::from_secs(5);

/// How long an erasure waits for peers that a new mesh has not connected yet.
const CONNECT_WITHIN: Duration = Duration::from_secs(10);

const RETRY_AFTER: Duration = Duration::from_secs(2);

/// What the peers should hold.
#[derive(Clone, Default)]
enum Offer {
    /// Whatever the last process has left with them.
    #[default]
    Unchanged,
    Withdrawn,
    Ticket {
        ticket: Ticket,
        sealed: Vec<u8>,
    },
}

#[derive(Clone, Default)]
struct Wanted {
    generation: u64,
    offer: Offer,
}

#[derive(Default)]
pub(crate) struct Keeper {
    /// The deposits of the peers.
    held: Arc<Deposits>,
    /// The current mesh, and its age.
    mesh: watch::Sender<Option<(Weak<Mesh>, Stopwatch)>>,
    generation: AtomicU64,
    wanted: watch::Sender<Wanted>,
    wake_writer: Notify,
    /// The number of the last round of deposits. Rounds hold the lock, so that they do not overlap.
    round: Mutex<u64>,
}

impl Keeper {
    /// Uses a mesh from now on. Only a validator holds deposits, because the others might miss their replacement.
    /// A recovery ends all earlier deposits, whose resume points may have abandoned blocks.
    pub(crate) fn attach(&self, mesh: &Arc<Mesh>, history: &History, is_validator: bool) {
        let branch = history.recoveries().last().map_or(0, |height| height.0);
        if !is_validator {
            self.held.clear();
        }
        mesh.serve_deposits(is_validator.then(|| Arc::clone(&self.held)), branch);
        self.mesh.send_replace(Some((Arc::downgrade(mesh), Stopwatch::start())));
    }

    /// Works until `stop` changes.
    pub(crate) async fn run(node: Arc<Node>, search: Arc<Search>, mut stop: watch::Receiver<bool>) {
        tokio::select! {
            _ = stop.changed() => {}
            () = node.keeper.keep_writing(&node, &search) => {}
            () = node.keeper.keep_depositing(&node) => {}
        }
    }

    /// Returns when no peer that answers has a ticket from before this call; false if the process ends first. It blocks.
    pub(crate) fn replace_ticket(node: &Arc<Node>) -> bool {
        // What a node without TiKV has left with its peers is withdrawn in the background.
        if node.tikv.is_none() || node.config.observer.is_some() || planted!(ErasureKeepsTicket) {
            return true;
        }
        let (done, is_done) = mpsc::channel();
        let node = Arc::clone(node);
        Handle::current().spawn(async move {
            node.keeper.begin_generation(&node).await;
            let _ = done.send(());
        });
        is_done.recv().is_ok()
    }

    async fn begin_generation(&self, node: &Node) {
        let generation = self.generation.fetch_add(1, SeqCst) + 1;
        if self.sealing_key(node).is_some() {
            self.wake_writer.notify_one();
            let mut wanted = self.wanted.subscribe();
            let _ = timeout(WRITE_WITHIN, wanted.wait_for(|it| it.generation >= generation)).await;
        }
        self.wanted.send_if_modified(|wanted| {
            if wanted.generation < generation {
                *wanted = Wanted { generation, offer: Offer::Withdrawn };
            }
            false
        });
        let started = Stopwatch::start();
        while self.expects_peers() && started.elapsed() < CONNECT_WITHIN {
            sleep(Duration::from_millis(50)).await;
        }
        if !self.deposit_with_all(node).await {
            // The task that deposits tries the silent peers again.
            self.wanted.send_modify(|_| {});
        }
    }

    /// Whether more peers are likely to connect soon: after a start, and between two epochs.
    fn expects_peers(&self) -> bool {
        let Some((mesh, age)) = self.mesh.borrow().clone() else { return true };
        let Some(mesh) = mesh.upgrade() else { return true };
        let others = mesh.other_members();
        let connected = others.iter().filter(|peer| mesh.is_connected(**peer)).count();
        connected < others.len() && (connected == 0 || age.elapsed() < CONNECT_WITHIN)
    }

    fn current_mesh(&self) -> Option<Arc<Mesh>> {
        self.mesh.borrow().as_ref()?.0.upgrade()
    }

    /// `None` if the node has no resume points now.
    fn sealing_key(&self, node: &Node) -> Option<SealingKey> {
        let MemberKey::Local(key) = &node.member_key else { return None };
        let is_alone = self.current_mesh().is_some_and(|mesh| mesh.other_members().is_empty());
        // The TiKV of an earlier release may have no room for the indexes, so its user has to set a cache first.
        let has_points = node.store.pager().is_some_and(|pager| pager.has_cache()) && !is_alone;
        has_points.then(|| SealingKey::new(key, node.genesis.chain()))
    }

    async fn keep_writing(&self, node: &Arc<Node>, search: &Arc<Search>) {
        let started = Stopwatch::start();
        let mut written: Option<((u64, [Height; 3]), Stopwatch)> = None;
        let mut logged = None;
        loop {
            let generation = self.generation.load(SeqCst);
            let tip = node.store.tip().height;
            let state = (generation, [tip, node.store.pruned_to(), *search.heights().borrow()]);
            let is_due = written.is_none_or(|(it, age)| it != state || age.elapsed() > RENEW_AFTER);
            // While it catches up, the peers' ticket is as good, unless an erasure has ended that.
            let is_early = generation == 0 && node.catching_up.pending_because().is_some();
            match self.sealing_key(node) {
                None => {
                    written = None;
                    self.offer(generation, Offer::Withdrawn);
                }
                Some(sealing) if is_due && !is_early && tip > Height(0) => {
                    let (node, search) = (Arc::clone(node), Arc::clone(search));
                    match spawn_blocking(move || write_resume_point(&node, &search)).await {
                        Ok(Ok(ticket)) => {
                            (written, logged) = (Some((state, Stopwatch::start())), None);
                            let sealed = sealing.seal(ticket.encode());
                            self.offer(generation, Offer::Ticket { ticket, sealed });
                        }
                        Ok(Err(error)) => {
                            let why = error.to_string();
                            if logged.replace(why.clone()).is_none() {
                                tracing::warn!(target: LOG_TARGET, why, "no resume point was written: it is tried again");
                            }
                        }
                        // The runtime ends, or the hook for panics has reported one.
                        Err(_) => {}
                    }
                }
                Some(_) => {}
            }
            let pause = (started.elapsed() / 4).clamp(PAUSE_MIN, PAUSE_MAX);
            let _ = timeout(pause, self.wake_writer.notified()).await;
        }
    }

    /// Has no effect if a later generation has an offer.
    fn offer(&self, generation: u64, offer: Offer) {
        self.wanted.send_if_modified(|wanted| {
            let is_same = matches!((&wanted.offer, &offer), (Offer::Withdrawn, Offer::Withdrawn));
            let is_new =
                wanted.generation < generation || wanted.generation == generation && !is_same;
            if is_new {
                *wanted = Wanted { generation, offer };
            }
            is_new
        });
    }

    async fn keep_depositing(&self, node: &Node) {
        let mut meshes = self.mesh.subscribe();
        let mut wanted = self.wanted.subscribe();
        loop {
            let events = self.current_mesh().map(|mesh| mesh.events());
            let is_complete = self.deposit_with_all(node).await;
            tokio::select! {
                _ = meshes.changed() => {}
                _ = wanted.changed() => {}
                () = next_connection(events) => {}
                () = sleep(RETRY_AFTER), if !is_complete => {}
            }
        }
    }

    /// Sends the offer to all connected members. Returns whether all have answered.
    async fn deposit_with_all(&self, node: &Node) -> bool {
        let mut round = self.round.lock().await;
        let Wanted { generation, offer } = self.wanted.borrow().clone();
        let (ticket, sealed) = match offer {
            Offer::Unchanged => return true,
            Offer::Withdrawn => (None, Vec::new()),
            Offer::Ticket { ticket, sealed } => (Some(ticket), sealed),
        };
        let Some(mesh) = self.current_mesh() else { return true };
        // A revocation spares the number before its own, so that one is left out.
        *round = clock::unix_ms().max(*round + 2);
        let peers = mesh.other_members().into_iter().filter(|peer| mesh.is_connected(*peer));
        let answers = join_all(peers.map(|peer| mesh.deposit(peer, *round, &sealed))).await;
        if generation > 0 || ticket.is_none() {
            mesh.revoke_deposits(*round);
        }
        let holders = answers.iter().filter(|answer| **answer == Ok(true)).count();
        if let (Some(ticket), Some(pager), 1..) = (ticket, node.store.pager(), holders) {
            tracing::debug!(target: LOG_TARGET, "has deposited the ticket of a resume point");
            // It waits while the next point is written. Ignore errors: earlier points only stay longer.
            drop(spawn_blocking(move || pager.mark_deposited(&ticket)));
        }
        !answers.iter().any(|it| matches!(it, Err(AskError::Silent(_) | AskError::Disconnected(_))))
    }
}

async fn next_connection(events: Option<broadcast::Receiver<PeerEvent>>) {
    if let Some(mut events) = events {
        loop {
            match events.recv().await {
                Ok(PeerEvent::Connected(_)) | Err(broadcast::error::RecvError::Lagged(_)) => return,
                Ok(PeerEvent::Disconnected(_)) => {}
                Err(broadcast::error::RecvError::Closed) => break,
            }
        }
    }
    std::future::pending().await
}

/// The eraser's notes come first, so that all other files lack what they call erased. The store comes last, so that no
/// file is ahead of its tip.
fn write_resume_point(node: &Node, search: &Search) -> Result<Ticket, StoreError> {
    let data = &node.config.data;
    let mut point = ResumePoint::default();
    node.eraser.add_to_resume_point(&mut point)?;
    SearchPurges::in_directory(data).add_to_resume_point(&mut point)?;
    search.add_to_resume_point(&mut point)?;
    node.query.history().add_to_resume_point(&mut point)?;
    node.linker.add_to_resume_point(&mut point)?;
    if let Some(tiered) = &node.tiered {
        tiered.add_to_resume_point(&mut point)?;
    }
    node.store.write_resume_point(point)
}
