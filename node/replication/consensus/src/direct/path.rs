//! The direct path of one validator, while one set of validators votes.
//!
//! [`crate::direct`] explains batches, origins, notes and the pool. The caller passes each event to a [`DirectPath`],
//! calls [`DirectPath::advance`], and runs the collected [`Action`]s. A *tick* is the periodic work of a validator that
//! has a height in progress or a batch waiting.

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
        BatchId, Ending, Limits, Note, Selection, SignedBatch,
        batch::load_of,
        contents::{BlockContents, Contents, Source, WaitAction},
        erased,
        pool::{EndedBatch, Pool},
        relays::{RelayRequest, Relays},
        run::Run,
    },
    message::Message,
    record::{SignedKind, SigningSlot},
    reports::RoundTrips,
};

/// The interval at which an active validator sends its [`Note::Holds`] and [`Note::Relay`].
const TICK: Duration = Duration::from_millis(250);

/// A validator that has waited so many ticks for a block, without an own batch, makes an empty one.
const EMPTY_TICKS: u32 = 8;

/// The number of peers that are asked for a missing batch, or informed of the batches of other origins.
const FANOUT: usize = 2;

/// What the direct path begins with.
#[derive(Clone, Debug)]
pub struct PathStart {
    /// The validators of the epoch.
    pub set: Arc<ValidatorSet>,
    /// This validator's index among them.
    pub me: Peer,
    /// The last block of the epoch before.
    pub epoch: Height,
    /// The last stored block.
    pub tip: Height,
    /// How long this validator waits for the log to order a batch. Zero if it has no log.
    pub log_wait: Duration,
}

/// What the direct path needs to know of the voting protocol.
#[derive(Clone, Copy, Debug)]
pub struct VotingState {
    /// The proposer of the round in progress; `None` while the chain is idle.
    pub proposer: Option<Peer>,
    /// Whether this validator signs, and knows of no later block.
    pub is_voting: bool,
}

/// What the caller must do. Whatever it sends may be lost.
#[derive(Clone, Debug)]
pub enum Action {
    /// Send a note, in order with proposals and votes.
    Note(Peer, Note),
    /// Send a batch, when the connection to that peer has room.
    Batch(Peer, Arc<SignedBatch>),
    /// Send a batch before other batches, because the peer has asked for it.
    WantedBatch(Peer, Arc<SignedBatch>),
    /// Check the transactions of a batch, and answer with [`DirectPath::finish_check`].
    Check(Arc<SignedBatch>),
    /// Check this batch before the others that wait for their check, because a vote waits for it.
    CheckFirst(BatchId),
    /// An own batch is in a block, has expired, or was not taken by the pool. Its transactions that are still pending
    /// need a new one.
    Ended(BatchId),
    /// An own batch takes too many steps, and is dropped. Its transactions need smaller ones.
    Oversized(BatchId),
    /// From now on, keep the load of the own batches that are in no block yet within this limit.
    Window(usize),
    /// From now on, the own batches are in a long run, or not: see [`sequence_of`](super::sequence_of).
    LongRun(bool),
    /// Make a batch without transactions. Only a block ends a height, and a block needs a batch. The peers may have
    /// none left, because a crash has emptied their pools since the height began.
    EmptyBatch,
}

/// The batches of one validator, and its exchange of batches and notes with its peers.
pub struct DirectPath {
    me: Peer,
    validator_count: Peer,
    limits: Limits,
    /// The limit of the last [`Action::Window`].
    window: usize,
    pool: Pool,
    contents: Contents,
    /// The last block that this validator has built. `contents` has only the notes of peers.
    own_block: Option<BlockContents>,
    relays: Relays,
    round_trips: RoundTrips,
    quorum_round_trip: Duration,
    next_tick: Option<Duration>,
    /// The consecutive ticks in which a height was in progress without an own batch.
    empty_ticks: u32,
    /// The batches that each peer has asked for since the last tick or block.
    wanted: HashSet<(Peer, BatchId)>,
    run: Run,
    /// The value of the last [`Action::LongRun`].
    is_run_long: bool,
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
            validator_count: Peer::try_from(start.set.validators().len()).expect("at most 128"),
            pool: Pool::new(start),
            contents: Contents::default(),
            own_block: None,
            relays: Relays::default(),
            round_trips: RoundTrips::default(),
            quorum_round_trip: Duration::ZERO,
            next_tick: None,
            empty_ticks: 0,
            wanted: HashSet::new(),
            run: Run::default(),
            is_run_long: false,
            actions: Vec::new(),
        }
    }

    /// The actions since the last call.
    pub fn take_actions(&mut self) -> Vec<Action> {
        if self.run.is_long() != self.is_run_long {
            self.is_run_long = self.run.is_long();
            self.actions.insert(0, Action::LongRun(self.is_run_long));
        }
        std::mem::take(&mut self.actions)
    }

    fn other_validators(&self) -> impl Iterator<Item = Peer> + use<> {
        let me = self.me;
        (0..self.validator_count).filter(move |peer| *peer != me)
    }

    fn is_other_validator(&self, peer: Peer) -> bool {
        peer < self.validator_count && peer != self.me
    }

    /// Takes the round trips that were measured last.
    pub fn set_round_trips(&mut self, round_trips: RoundTrips) {
        self.quorum_round_trip = round_trips.to_quorum();
        self.round_trips = round_trips;
    }

    /// Sends a newly connected peer this validator's batches, which it may have missed.
    pub fn add_peer(&mut self, peer: Peer) {
        if self.is_other_validator(peer) {
            self.relays.mark_active(peer);
            self.send_relay_requests();
            let own = self.pool.batches_from(self.me);
            self.actions.extend(own.map(|batch| Action::Batch(peer, Arc::clone(batch))));
        }
    }

    /// Asks other peers to relay for one that is disconnected.
    pub fn remove_peer(&mut self, peer: Peer) {
        if self.is_other_validator(peer) {
            self.relays.remove_peer(peer);
            self.send_relay_requests();
        }
    }

    fn send_relay_requests(&mut self) {
        let requests = self.relays.own_requests(self.other_validators(), &self.round_trips);
        self.actions.extend(requests.into_iter().map(|(peer, note)| Action::Note(peer, note)));
    }

    /// Handles a verified message of the voting protocol. `round` is this validator's round at the height in progress.
    /// Returns the peers to which the caller passes the message on. The caller runs the actions first, so that the note
    /// with a block's batches arrives before its proposal.
    pub fn relay(&mut self, from: Peer, message: &Message, round: u32) -> Vec<Peer> {
        if !self.is_other_validator(from) {
            return Vec::new();
        }
        self.relays.mark_active(from);
        let slot = match message {
            Message::Proposal(proposal) => SigningSlot::from_proposal(proposal),
            Message::Vote(vote) => SigningSlot::from_vote(vote),
            Message::PolkaCertificate(_) | Message::RoundCertificate(_) | Message::Status(_) => {
                return Vec::new();
            }
        };
        // Only a message that comes from its signer is passed on, so a message crosses at most one relay.
        if slot.validator != from || !self.is_worth_relaying(slot, round) {
            return Vec::new();
        }
        let peers = self.relays.route_message(slot);
        if let Message::Proposal(proposal) = message
            && !peers.is_empty()
        {
            self.relay_contents(from, proposal.header.id(), &peers);
        }
        peers
    }

    /// Whether a message is near enough to the round in progress that a peer may need it. One message of each slot is
    /// relayed, so without a limit on the rounds a liar could flood through its relays.
    fn is_worth_relaying(&self, slot: SigningSlot, current_round: u32) -> bool {
        let heights_after_tip = slot.height.0.checked_sub(self.pool.tip().0);
        match heights_after_tip {
            // The height is decided here, but a peer may still lack the votes. One that lacks the proposal fetches the
            // decided block instead. `current_round` is of the next height, so the limit is the first two rounds. A
            // peer that lacks the votes of a later round also fetches the block.
            Some(0) => slot.kind != SignedKind::Proposal && slot.round <= 1,
            // The height in progress.
            Some(1) => slot.round <= current_round + 1,
            // The signer is one block ahead, and has just begun its next height.
            Some(2) => slot.round == 0,
            _ => false,
        }
    }

    /// Passes the proposer's note about a block on to the peers that get its proposal through this validator.
    fn relay_contents(&mut self, proposer: Peer, block: BlockId, peers: &[Peer]) {
        let source = Source { peer: proposer, is_relay: false };
        let Some(batches) = self.contents.named_by(source, block) else { return };
        for peer in peers {
            self.actions.push(Action::Note(*peer, Note::RelayedContents(block, batches.to_vec())));
        }
    }

    /// Takes a batch of this validator, with its checked transactions, and sends it.
    pub fn add_own_batch(
        &mut self,
        batch: &Arc<SignedBatch>,
        candidates: Vec<Candidate>,
        now: Duration,
    ) {
        // An own batch may take the extra room that the pool has for proposed ones.
        let has_extra_room = true;
        if !self.pool.offer(batch, has_extra_room, now) {
            self.actions.push(Action::Ended(batch.id()));
            return;
        }
        self.pool.set_candidates(&batch.id(), candidates);
        self.actions
            .extend(self.other_validators().map(|peer| Action::Batch(peer, Arc::clone(batch))));
    }

    /// Takes a batch from a peer, which need not be its origin.
    pub fn receive_batch(&mut self, from: Peer, batch: &Arc<SignedBatch>, now: Duration) {
        if !self.is_other_validator(from) {
            return;
        }
        let id = batch.id();
        let origin = batch.origin().validator;
        let is_proposed = self.contents.is_awaited(&id);
        // The pool does not remember the blocks before its start, so an older batch may be in one of them. Such a batch
        // is taken from its origin, which knows whether it is, and from other peers only to vote on a block that names
        // it.
        let may_be_replayed = self.pool.is_older_than_pool(batch.origin()) && from != origin;
        if may_be_replayed && !is_proposed {
            self.pool.refuse(batch, now);
            return;
        }
        // No own batch is dropped for room: it would get no `Action::Ended`, and stay in this validator's window.
        if is_proposed && origin != self.me && !self.pool.holds(&id) {
            self.pool.make_room(origin, |held| self.contents.is_awaited(held));
        }
        let is_new = self.pool.offer(batch, is_proposed, now);
        // A batch that may be replayed is kept only for the vote. A later copy from its origin makes it an ordinary
        // batch, but a later copy from another peer does not restrict an ordinary one.
        if is_new || !may_be_replayed {
            self.pool.set_for_vote_only(&id, may_be_replayed);
        }
        if !is_new {
            return;
        }
        self.run.note_other_origin();
        if !planted!(BatchesOnlyFromOrigin) {
            let peers = self.relays.batch_receivers(origin).filter(|peer| *peer != from);
            self.actions.extend(peers.map(|peer| Action::Batch(peer, Arc::clone(batch))));
        }
        self.actions.push(Action::Check(Arc::clone(batch)));
    }

    /// The answer to [`Action::Check`].
    pub fn finish_check(&mut self, id: &BatchId, candidates: Vec<Candidate>) {
        self.pool.set_candidates(id, candidates);
    }

    /// Takes the next references of the log.
    pub fn receive_references(&mut self, batches: &[BatchId], now: Duration) {
        for id in batches {
            self.pool.add_reference(*id, now);
        }
    }

    /// Handles the note of a peer. A guest, which is a peer but no validator, has no batches, so its notes are
    /// ignored.
    pub fn receive_note(&mut self, from: Peer, note: Note) {
        if !self.is_other_validator(from) {
            return;
        }
        self.relays.mark_active(from);
        match note {
            Note::Contents(block, batches) => {
                self.contents.add(Source { peer: from, is_relay: false }, block, batches);
            }
            Note::RelayedContents(block, batches) => {
                self.contents.add(Source { peer: from, is_relay: true }, block, batches);
            }
            Note::Holds(batches) => self.request_unknown_batches(from, batches),
            Note::Wants(batches) => self.send_wanted_batches(from, batches),
            Note::Relay { messages, batches } => {
                self.relays.set_request(from, RelayRequest { messages, batches });
            }
        }
    }

    fn request_unknown_batches(&mut self, holder: Peer, mut batches: Vec<(Peer, BatchId)>) {
        let pool = &self.pool;
        batches.retain(|(origin, id)| !pool.knows(id) && pool.accepts_current_batch(*origin));
        if !batches.is_empty() {
            let ids = batches.into_iter().map(|(_, id)| id).collect();
            self.actions.push(Action::Note(holder, Note::Wants(ids)));
        }
    }

    /// Sends each batch at most once until the next tick or block, however often the peer asks.
    fn send_wanted_batches(&mut self, peer: Peer, mut ids: Vec<BatchId>) {
        // Unknown ids are not remembered, so that a peer cannot fill `wanted` with invented ones.
        ids.retain(|id| self.pool.knows(id) && self.wanted.insert((peer, *id)));
        // A wanted batch goes to the front of the peer's queue, so the last one is queued first.
        for batch in ids.iter().rev().filter_map(|id| self.pool.get(id)) {
            if planted!(BatchesOnlyFromOrigin) && batch.origin().validator != self.me {
                continue;
            }
            self.actions.push(Action::WantedBatch(peer, Arc::clone(batch)));
        }
    }

    /// Whether a batch is due for a block.
    pub fn has_work(&self, now: Duration) -> bool {
        self.pool.first_due().is_some_and(|due| due <= now)
    }

    /// The number of transactions that are due for a block.
    pub fn due_transactions(&self, now: Duration) -> usize {
        self.pool.due_transactions(now)
    }

    /// The number of batches that the log has ordered and that are in no block yet.
    pub fn ordered_batches(&self) -> usize {
        self.pool.ordered_batches()
    }

    /// The batches for a block of this validator; `None` if none is due.
    pub fn select(&self, now: Duration) -> Option<Selection> {
        let selection = self.pool.select(now);
        if selection.batches.is_empty() { None } else { Some(selection) }
    }

    /// The next attempt after the last selection has taken too many steps. It may be empty, and is proposed even so,
    /// because the others wait for a block.
    pub fn reduce(&mut self, failed: &Selection, overrun: &Overrun, now: Duration) -> Selection {
        let (selection, oversized) = self.pool.reduce(failed, &overrun.steps, now);
        if let Some(batch) = oversized
            && batch.origin == self.me
        {
            self.actions.push(Action::Oversized(batch.id));
        }
        selection
    }

    /// Sends the others the ids of the batches of a block that this validator is about to propose.
    pub fn announce_contents(&mut self, block: BlockId, batches: &[BatchId]) {
        let note = |peer| Action::Note(peer, Note::Contents(block, batches.to_vec()));
        self.actions.extend(self.other_validators().map(note));
        self.own_block = Some(BlockContents { block, batches: batches.to_vec() });
    }

    /// The batches of a proposed block, up to the first one that is missing. They may not match the header. The journal
    /// reuses their packed transactions.
    pub fn batches_of(&self, header: &Header) -> Vec<Arc<SignedBatch>> {
        let block = header.id();
        let ids = match &self.own_block {
            Some(own) if own.block == block => own.batches.as_slice(),
            _ => self.contents.find(block, header.proposer).map(|(_, ids)| ids).unwrap_or_default(),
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

    /// Returns a function that finds admitted transactions by their exact bytes, so that they are not checked again.
    pub fn admitted(&self) -> impl Fn(&[u8]) -> Option<Arc<Admitted>> {
        self.pool.admitted()
    }

    /// Handles a stored block. Returns the ending of each batch of the pool that is in the block or has expired.
    pub fn apply_block(&mut self, height: Height, body: &Body, now: Duration) -> Vec<Ending> {
        self.contents.stop_waiting();
        self.relays.forget_before(height);
        self.wanted.clear();
        self.empty_ticks = 0;
        let ended = self.pool.apply_block(height, body, now);
        let mut own_load = 0;
        for EndedBatch { batch, ending } in &ended {
            if batch.origin().validator != self.me {
                continue;
            }
            self.actions.push(Action::Ended(batch.id()));
            self.run.note_own(*ending);
            if *ending != Ending::Expired {
                own_load += batch.load();
            }
        }
        // The load of the others is the body's load less the own. Summing their ended batches could give too much: a
        // liar can copy the transactions of another batch into its own, and both batches end with a block that has them
        // once.
        let window = self.limits.window_beside(load_of(body).saturating_sub(own_load));
        if window != self.window {
            self.window = window;
            // This action comes first, so that no batch is made under the old limit.
            self.actions.insert(0, Action::Window(window));
        }
        ended.into_iter().map(|ended| ended.ending).collect()
    }

    /// The body that [`DirectPath::apply_block`] needs: with the held transactions in place of their erased forms.
    pub fn as_proposed<'b>(&self, block: &'b Block) -> Cow<'b, Body> {
        erased::as_proposed(block, self.pool.transactions_before(block.header.height))
    }

    /// Drops the batches of the last blocks, which are otherwise kept for peers and may hold data that has been erased
    /// since. A peer that still needs one fetches the block.
    pub fn forget_decided(&mut self) {
        self.pool.forget_decided();
    }

    /// When [`DirectPath::advance`] is due without an event, or [`DirectPath::has_work`] turns true.
    /// `has_work` is the last result of that function.
    pub fn deadline(&self, has_work: bool) -> Option<Duration> {
        let work = if has_work { None } else { self.pool.first_due() };
        [work, self.contents.deadline(self.quorum_round_trip), self.next_tick]
            .into_iter()
            .flatten()
            .min()
    }

    /// Does what is due. Call it after each event. Returns the proposed blocks whose batches have come, or
    /// will not.
    pub fn advance(&mut self, voting: VotingState, now: Duration) -> Vec<Header> {
        if self.next_tick.is_some_and(|due| due <= now) {
            self.next_tick = None;
            self.tick(voting, now);
        }
        // An idle validator without batches needs no ticks.
        if self.next_tick.is_none()
            && (voting.proposer.is_some() || self.pool.first_due().is_some())
        {
            self.next_tick = Some(now + TICK);
        }
        let mut finished = Vec::new();
        for action in self.contents.advance(&self.pool, self.quorum_round_trip, now) {
            match action {
                WaitAction::Finish(header) => finished.push(*header),
                WaitAction::CheckFirst(id) => self.actions.push(Action::CheckFirst(id)),
                WaitAction::AskSender(peer, batches) => {
                    self.actions.push(Action::Note(peer, Note::Wants(batches)));
                }
                WaitAction::AskOthers(batches) => {
                    for peer in self.next_peers_in_turn() {
                        self.actions.push(Action::Note(peer, Note::Wants(batches.clone())));
                    }
                }
            }
        }
        finished
    }

    fn next_peers_in_turn(&self) -> Vec<Peer> {
        self.relays.well_connected_in_turn(&self.round_trips).into_iter().take(FANOUT).collect()
    }

    fn tick(&mut self, voting: VotingState, now: Duration) {
        self.relays.tick();
        self.wanted.clear();
        self.send_relay_requests();
        self.announce_old_batches(voting.proposer, now);
        let has_own_batch = self.pool.batches_from(self.me).next().is_some();
        if voting.is_voting && voting.proposer.is_some() && !has_own_batch {
            self.empty_ticks += 1;
        } else {
            self.empty_ticks = 0;
        }
        if self.empty_ticks == EMPTY_TICKS {
            self.empty_ticks = 0;
            self.actions.push(Action::EmptyBatch);
        }
    }

    /// A batch that is still in no block may have been lost on its way to some peers. So all peers learn of the own
    /// batches, and the proposer and a few others also of those of other origins.
    fn announce_old_batches(&mut self, proposer: Option<Peer>, now: Duration) {
        // Younger batches may still be on their way to the peers.
        let old = self.pool.oldest_ready(now.saturating_sub(TICK + self.quorum_round_trip));
        let chosen_peers = self.next_peers_in_turn();
        for peer in self.other_validators() {
            let gets_all_origins = chosen_peers.contains(&peer) || proposer == Some(peer);
            let mut batches = old.clone();
            batches.retain(|(origin, _)| *origin == self.me || gets_all_origins);
            if !batches.is_empty() {
                self.actions.push(Action::Note(peer, Note::Holds(batches)));
            }
        }
    }
}
