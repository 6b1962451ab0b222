//! The direct path of one validator, while one set of validators votes.

use std::{borrow::Cow, collections::HashSet, sync::Arc, time::Duration};

use cairn_ledger::{
    block::{Block, Body, Header},
    execution::{Candidate, Overrun},
    ids::{BlockId, Height, Peer},
    planted,
    transaction::Admitted,
    validator_set::ValidatorSet,
};

use crate::{
    direct::{
        BatchId, Ended, Ending, Limits, Note, Selection, SignedBatch,
        batch::load_of,
        contents::{Contents, Progress},
        pool::{Offered, Pool},
        relays::Relays,
    },
    message::Message,
    record::SignedKind,
    reports::RoundTrips,
};

/// The interval at which an active validator says what it holds and what it wants relayed.
const TICK: Duration = Duration::from_millis(250);

/// A validator that has waited so many ticks for a block, without an own batch, makes an empty one.
const EMPTY_TICKS: u32 = 8;

/// The number of peers that are asked for a missing batch, or told of the batches of other origins.
const SOME_PEERS: usize = 2;

/// What the direct path begins with.
#[derive(Clone, Debug)]
pub struct PathStart {
    /// The validators.
    pub set: Arc<ValidatorSet>,
    /// The index of this one.
    pub me: Peer,
    /// The last block of the validators before them.
    pub epoch: Height,
    /// The last stored block.
    pub tip: Height,
    /// How long this validator waits for the log to order a batch. Zero if it has no log.
    pub log_wait: Duration,
}

/// The state of the votes.
#[derive(Clone, Copy, Debug)]
pub struct VotingState {
    /// The proposer of the round in progress; `None` while the chain is idle.
    pub proposer: Option<Peer>,
    /// Whether this validator signs, and knows of no later block.
    pub is_voting: bool,
}

/// What the surroundings must do. Whatever is sent may be lost.
#[derive(Clone, Debug)]
pub enum Action {
    /// Send a note, in order with proposals and votes.
    Note(Peer, Note),
    /// Send a batch, when the line to that peer has room.
    Batch(Peer, Arc<SignedBatch>),
    /// The same before other batches, because the peer has asked for it.
    WantedBatch(Peer, Arc<SignedBatch>),
    /// Check the transactions of a batch, and answer with [`DirectPath::finish_check`].
    Check(Arc<SignedBatch>),
    /// Check this batch before the others that wait for it, because a vote does.
    CheckFirst(BatchId),
    /// An own batch is in a block or has expired. Its transactions that are still pending need a new one.
    Ended(BatchId),
    /// The same for an own batch that takes too many steps. Its transactions need smaller ones.
    Oversized(BatchId),
    /// From now on, keep the load of the own batches that are in no block yet within this limit.
    Window(usize),
    /// Make a batch without transactions. A height has begun for which the others may have no batch, because
    /// they have crashed since, and only a block ends it.
    EmptyBatch,
}

/// The batches of one validator, and its dealings with its peers about them.
pub struct DirectPath {
    me: Peer,
    validators: Peer,
    limits: Limits,
    /// The limit of the last [`Action::Window`].
    window: usize,
    pool: Pool,
    contents: Contents,
    /// The last block that this validator has built, and its batches.
    proposed: Option<(BlockId, Vec<BatchId>)>,
    relays: Relays,
    round_trips: RoundTrips,
    /// The round trip to a quorum.
    round_trip: Duration,
    next_tick: Option<Duration>,
    empty_ticks: u32,
    /// The batches that each peer has asked for since the last tick or block.
    wanted: HashSet<(Peer, BatchId)>,
    actions: Vec<Action>,
}

impl DirectPath {
    /// A path without batches or peers.
    pub fn new(start: &PathStart) -> Self {
        let limits = Limits::for_set(&start.set);
        Self {
            limits,
            window: limits.window,
            me: start.me,
            validators: Peer::try_from(start.set.validators().len()).expect("at most 128"),
            pool: Pool::new(start),
            contents: Contents::default(),
            proposed: None,
            relays: Relays::default(),
            round_trips: RoundTrips::default(),
            round_trip: Duration::ZERO,
            next_tick: None,
            empty_ticks: 0,
            wanted: HashSet::new(),
            actions: Vec::new(),
        }
    }

    /// The actions since the last call.
    pub fn take_actions(&mut self) -> Vec<Action> {
        std::mem::take(&mut self.actions)
    }

    fn others(&self) -> impl Iterator<Item = Peer> + use<> {
        let me = self.me;
        (0..self.validators).filter(move |peer| *peer != me)
    }

    fn is_other(&self, peer: Peer) -> bool {
        peer < self.validators && peer != self.me
    }

    /// Takes the round trips that were measured last.
    pub fn set_round_trips(&mut self, round_trips: RoundTrips) {
        self.round_trip = round_trips.to_quorum();
        self.round_trips = round_trips;
    }

    /// A peer was connected. It may have missed this validator's batches.
    pub fn add_peer(&mut self, peer: Peer) {
        if self.is_other(peer) {
            self.relays.heard(peer);
            self.ask_relays();
            let own = self.pool.of_origin(self.me);
            self.actions.extend(own.map(|batch| Action::Batch(peer, Arc::clone(batch))));
        }
    }

    /// A peer was disconnected.
    pub fn remove_peer(&mut self, peer: Peer) {
        if self.is_other(peer) {
            self.relays.disconnected(peer);
            self.ask_relays();
        }
    }

    fn ask_relays(&mut self) {
        let requests = self.relays.requests(self.others(), &self.round_trips);
        self.actions.extend(requests.into_iter().map(|(peer, note)| Action::Note(peer, note)));
    }

    /// Handles a verified message of the voting protocol, in the given round of the height in progress.
    /// Returns the peers to which the caller passes it on, after the actions.
    pub fn relay(&mut self, from: Peer, message: &Message, round: u32) -> Vec<Peer> {
        if !self.is_other(from) {
            return Vec::new();
        }
        self.relays.heard(from);
        let (signer, of_round, kind) = match message {
            Message::Proposal(it) => (it.validator, it.round, SignedKind::Proposal),
            Message::Vote(it) => (it.validator, it.round, it.kind.into()),
            Message::PolkaCertificate(_) | Message::RoundCertificate(_) | Message::Status(_) => {
                return Vec::new();
            }
        };
        let ahead = message.height().0.checked_sub(self.pool.tip().0);
        let is_current = match ahead {
            Some(0) => kind != SignedKind::Proposal && of_round <= 1,
            Some(1) => of_round <= round + 1,
            Some(2) => of_round == 0,
            _ => false,
        };
        if signer != from || !is_current {
            return Vec::new();
        }
        let peers = self.relays.for_message((message.height(), of_round, kind, signer));
        if let (Message::Proposal(proposal), false) = (message, peers.is_empty())
            && let block = proposal.header.id()
            && let Some(batches) = self.contents.said_by((from, false), block)
        {
            let note =
                |to: &Peer| Action::Note(*to, Note::RelayedContents(block, batches.to_vec()));
            self.actions.extend(peers.iter().map(note));
        }
        peers
    }

    /// Takes a batch of this validator, with its checked transactions, and sends it.
    pub fn add_own_batch(
        &mut self,
        batch: &Arc<SignedBatch>,
        candidates: Vec<Candidate>,
        now: Duration,
    ) {
        if self.pool.offer(batch, true, now) != Offered::New {
            return self.actions.push(Action::Ended(batch.id()));
        }
        self.pool.checked(&batch.id(), candidates);
        self.actions.extend(self.others().map(|peer| Action::Batch(peer, Arc::clone(batch))));
    }

    /// Takes a batch from a peer, which need not be its origin.
    pub fn receive_batch(&mut self, from: Peer, batch: &Arc<SignedBatch>, now: Duration) {
        let origin = batch.origin();
        let is_proposed = self.contents.awaits(&batch.id());
        // Only its origin can say that a batch from before this validator's start is in no block.
        let may_be_replayed = self.pool.is_from_before(origin) && from != origin.validator;
        if !self.is_other(from) {
            return;
        }
        if may_be_replayed && !is_proposed {
            return self.pool.refuse(batch, now);
        }
        if is_proposed && origin.validator != self.me && !self.pool.holds(&batch.id()) {
            self.pool.make_room(origin.validator, |id| self.contents.awaits(id));
        }
        let is_new = self.pool.offer(batch, is_proposed, now) == Offered::New;
        if is_new || !may_be_replayed {
            self.pool.set_for_vote_only(&batch.id(), may_be_replayed);
        }
        if !is_new {
            return;
        }
        if !planted!(BatchesOnlyFromOrigin) {
            let peers = self.relays.for_batches(batch.origin().validator).filter(|it| *it != from);
            self.actions.extend(peers.map(|peer| Action::Batch(peer, Arc::clone(batch))));
        }
        self.actions.push(Action::Check(Arc::clone(batch)));
    }

    /// The answer to [`Action::Check`].
    pub fn finish_check(&mut self, id: &BatchId, candidates: Vec<Candidate>) {
        self.pool.checked(id, candidates);
    }

    /// Takes the next references of the log.
    pub fn receive_references(&mut self, batches: &[BatchId], now: Duration) {
        batches.iter().for_each(|id| self.pool.ordered(*id, now));
    }

    /// Handles the note of a peer.
    pub fn receive_note(&mut self, from: Peer, note: Note) {
        if !self.is_other(from) {
            return;
        }
        self.relays.heard(from);
        match note {
            Note::Contents(block, batches) => self.contents.add((from, false), block, batches),
            Note::RelayedContents(block, batches) => {
                self.contents.add((from, true), block, batches)
            }
            Note::Holds(mut batches) => {
                batches.retain(|(of, id)| !self.pool.knows(id) && self.pool.takes_current(*of));
                if !batches.is_empty() {
                    let wants = Note::Wants(batches.into_iter().map(|(_, id)| id).collect());
                    self.actions.push(Action::Note(from, wants));
                }
            }
            Note::Wants(mut batches) => {
                batches.retain(|id| self.pool.knows(id) && self.wanted.insert((from, *id)));
                // The last of them is queued first, so that the first is sent first.
                let held = batches.iter().rev().filter_map(|id| self.pool.get(id));
                let passes_on = !planted!(BatchesOnlyFromOrigin);
                let held = held.filter(|batch| passes_on || batch.origin().validator == self.me);
                self.actions.extend(held.map(|batch| Action::WantedBatch(from, Arc::clone(batch))));
            }
            Note::Relay { messages, batches } => self.relays.asked(from, messages, batches),
        }
    }

    /// Whether a batch is due for a block.
    pub fn has_work(&self, now: Duration) -> bool {
        self.pool.first_due().is_some_and(|due| due <= now)
    }

    /// The number of transactions that are due for a block.
    pub fn due_transactions(&self, now: Duration) -> usize {
        self.pool.waiting(now)
    }

    /// The number of batches that the log has ordered and that are in no block yet.
    pub fn ordered_batches(&self) -> usize {
        self.pool.ordered_batches()
    }

    /// The batches for a block of this validator; `None` if none is due.
    pub fn select(&self, now: Duration) -> Option<Selection> {
        Some(self.pool.select(now)).filter(|selection| !selection.batches.is_empty())
    }

    /// The next attempt after the last selection has taken too many steps. It may be empty, and is proposed even so,
    /// because the others wait for a block.
    pub fn reduce(&mut self, failed: &Selection, overrun: &Overrun, now: Duration) -> Selection {
        let (selection, oversized) = self.pool.reduce(failed, &overrun.steps, now);
        let own = oversized.filter(|it| it.origin == self.me);
        self.actions.extend(own.map(|it| Action::Oversized(it.id)));
        selection
    }

    /// Tells the others the batches of a block that this validator is about to propose.
    pub fn announce_contents(&mut self, block: BlockId, batches: &[BatchId]) {
        let note = |peer| Action::Note(peer, Note::Contents(block, batches.to_vec()));
        self.actions.extend(self.others().map(note));
        self.proposed = Some((block, batches.to_vec()));
    }

    /// The batches of a proposed block, up to the first one that is missing. They may not match the header.
    pub fn batches_of(&self, header: &Header) -> Vec<Arc<SignedBatch>> {
        let block = header.id();
        let ids = match &self.proposed {
            Some((own, ids)) if *own == block => ids.as_slice(),
            _ => self.contents.of(block, header.proposer).map(|(_, ids)| ids).unwrap_or_default(),
        };
        ids.iter().map_while(|id| self.pool.get(id).cloned()).collect()
    }

    /// The transactions of a proposed block, if its batches are here. They may not match the header.
    pub fn candidates_of(&self, header: &Header) -> Option<Vec<Candidate>> {
        self.contents.candidates(header, &self.pool)
    }

    /// Gets the batches of a proposed block. [`DirectPath::advance`] returns it when the wait is over.
    pub fn wait_for(&mut self, header: Header, now: Duration) {
        self.contents.wait_for(header, now);
    }

    /// Finds transactions that were admitted here by their exact bytes, so that they are not checked again.
    pub fn admitted(&self) -> impl Fn(&[u8]) -> Option<Arc<Admitted>> {
        self.pool.admitted()
    }

    /// Handles a stored block. Returns the batches that have left the pool.
    pub fn apply_block(&mut self, height: Height, body: &Body, now: Duration) -> Vec<Ending> {
        self.contents.stop_waiting();
        self.relays.decided(height);
        self.wanted.clear();
        self.empty_ticks = 0;
        let ended = self.pool.decided(height, body, now);
        let own = || ended.iter().filter(|it| it.batch.origin().validator == self.me);
        self.actions.extend(own().map(|it| Action::Ended(it.batch.id())));
        // By the body, because a liar's copies of other batches end with a block in which they take no room.
        let decided = own().filter(|it| it.ending != Ending::Expired).map(|it| it.batch.load());
        let window = self.limits.window_beside(load_of(body).saturating_sub(decided.sum()));
        if std::mem::replace(&mut self.window, window) != window {
            // First, so that no batch is made under the old limit.
            self.actions.insert(0, Action::Window(window));
        }
        ended.into_iter().map(|Ended { ending, .. }| ending).collect()
    }

    /// The body that [`DirectPath::apply_block`] needs: with the held transactions in place of their erased forms.
    pub fn as_proposed<'b>(&self, block: &'b Block) -> Cow<'b, Body> {
        crate::direct::erased::as_proposed(
            block,
            self.pool.transactions_before(block.header.height),
        )
    }

    /// Drops the batches of the last blocks. A peer that still needs one fetches the block.
    pub fn forget_decided(&mut self) {
        self.pool.forget_decided();
    }

    /// When [`DirectPath::advance`] is due without an event, or [`DirectPath::has_work`] turns true.
    /// `has_work` is what that has returned last.
    pub fn deadline(&self, has_work: bool) -> Option<Duration> {
        let work = if has_work { None } else { self.pool.first_due() };
        [work, self.contents.deadline(self.round_trip), self.next_tick].into_iter().flatten().min()
    }

    /// Does what is due. Call it after each event. Returns the proposed blocks whose batches have come, or
    /// will not.
    pub fn advance(&mut self, voting: VotingState, now: Duration) -> Vec<Header> {
        if self.next_tick.take_if(|at| *at <= now).is_some() {
            self.tick(voting, now);
        }
        if self.next_tick.is_none()
            && (voting.proposer.is_some() || self.pool.first_due().is_some())
        {
            self.next_tick = Some(now + TICK);
        }
        let mut over = Vec::new();
        for progress in self.contents.advance(&self.pool, self.round_trip, now) {
            match progress {
                Progress::Over(header) => over.push(*header),
                Progress::Hurry(id) => self.actions.push(Action::CheckFirst(id)),
                Progress::Ask(whom, batches) => {
                    let peers = whom.map_or_else(|| self.some_peers(), |peer| vec![peer]);
                    let ask = |peer| Action::Note(peer, Note::Wants(batches.clone()));
                    self.actions.extend(peers.into_iter().map(ask));
                }
            }
        }
        over
    }

    fn some_peers(&self) -> Vec<Peer> {
        self.relays.near(&self.round_trips).into_iter().take(SOME_PEERS).collect()
    }

    fn tick(&mut self, voting: VotingState, now: Duration) {
        self.relays.tick();
        self.wanted.clear();
        self.ask_relays();
        // A batch that is still in no block may have been lost on its way to some peers.
        let old = self.pool.held_since(now.saturating_sub(TICK + self.round_trip));
        let some = self.some_peers();
        for peer in self.others() {
            let hears_all = some.contains(&peer) || voting.proposer == Some(peer);
            let mut held = old.clone();
            held.retain(|(origin, _)| *origin == self.me || hears_all);
            if !held.is_empty() {
                self.actions.push(Action::Note(peer, Note::Holds(held)));
            }
        }
        let is_empty = voting.proposer.is_some() && self.pool.of_origin(self.me).next().is_none();
        self.empty_ticks = if is_empty && voting.is_voting { self.empty_ticks + 1 } else { 0 };
        if self.empty_ticks == EMPTY_TICKS {
            self.empty_ticks = 0;
            self.actions.push(Action::EmptyBatch);
        }
    }
}
