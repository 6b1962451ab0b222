//! A turn of the chain: takes an event, passes the resulting inputs to the machine, and runs their
//! effects in order. Syncs the journal before a message follows an own signature.

use cairn_ledger::{planted, recovery::is_recovery, vote::VoteKind};

use super::*;
use crate::executor::{CommitError, Stored};
use cairn_consensus::message::{Evidence, SignedVote};
use cairn_telemetry::metrics::value_of;

const LOG_TARGET: &str = "cairn_node::chain::shell::effects";

impl<H: Host> Chain<H> {
    /// Starts the machine.
    ///
    /// # Errors
    /// As [`Chain::turn`].
    pub fn start(&mut self) -> Result<(), Fatal> {
        let journal = self.signing.take_replay();
        self.queue_input(Input::Start { journal });
        self.drain()
    }

    /// Handles an event, and then everything that is due.
    ///
    /// # Errors
    /// When continuing could violate a guarantee. The chain must not be used again.
    pub fn turn(&mut self, event: Option<Event>) -> Result<(), Fatal> {
        let has_event = event.is_some();
        if let Some(event) = event {
            self.take(event)?;
            self.drain()?;
        }
        self.end_wait_of_votes()?;
        self.fire_timers()?;
        self.catch_up()?;
        self.drain()?;
        // Only after an event, so that a stalled chain sleeps.
        if has_event {
            let is_first_round = self.machine.round() == Some(0);
            let deciding = is_first_round.then(|| self.machine.tip().height.next());
            self.verifier.begin_wait(deciding, self.timers.now());
        }
        Ok(())
    }

    /// The time until the next turn is due without an event.
    pub fn next_deadline(&self) -> Option<Duration> {
        let timer = self.timers.next();
        let log = self.proposals.next();
        let turn = self.pace.turn.map(|(at, ..)| at);
        let direct = self.direct.as_ref().and_then(|direct| direct.deadline(self.announced_work));
        let votes = self.verifier.deadline();
        let at =
            [timer, log, self.decided.retry_at, turn, direct, votes].into_iter().flatten().min()?;
        Some(at.saturating_sub(self.timers.now()))
    }

    fn take(&mut self, event: Event) -> Result<(), Fatal> {
        match event {
            Event::Messages(messages) => self.receive(messages),
            Event::Peer(event) => {
                self.peer_changed(event);
                Ok(())
            }
            Event::Prepared(prepared) => self.log_grew(prepared),
            Event::Direct(event, _place) => {
                self.take_direct(event);
                Ok(())
            }
            Event::Body { header, body } => {
                if let Some(body) = body {
                    self.proposals.fetched(header.id());
                    self.executor.offer_body(header.id(), body);
                }
                self.examine(*header, true)
            }
            Event::Blocks { from, height, blocks } => self.blocks_came(from, height, blocks),
            Event::SignaturesChecked(seen) => self.signatures_checked(seen),
            Event::Duplicate(why) => {
                self.found_duplicate(why);
                Ok(())
            }
            Event::Abstention(request) => self.answer_abstention(request),
            Event::Purge(request) => self.purge(&request),
            Event::Stop | Event::DuplicateGone => Ok(()),
        }
    }

    fn receive(&mut self, messages: Vec<Received>) -> Result<(), Fatal> {
        for Received { from, message } in messages {
            if let Message::Status(status) = &message {
                self.reports.claimed(from, status.height);
            }
            self.reports.received(&message);
            self.relay(from, &message);
            self.queue_input(Input::Received { from, message });
            self.drain()?;
        }
        Ok(())
    }

    /// Handles the waiting votes at their deadline, and before any timer: a timeout must not overtake them, and a status
    /// without them would make peers send them again.
    fn end_wait_of_votes(&mut self) -> Result<(), Fatal> {
        let Some(deadline) = self.verifier.deadline() else { return Ok(()) };
        if self.timers.next().map_or(deadline, |timer| timer.min(deadline)) > self.timers.now() {
            return Ok(());
        }
        self.verifier.end_wait();
        self.receive(self.verifier.take_due())
    }

    /// Queues an input for the machine, to be handled after the current effects.
    pub(super) fn queue_input(&mut self, input: Input) {
        self.inputs.push_back(input);
    }

    /// Handles all queued inputs, with all effects of one before the next.
    fn drain(&mut self) -> Result<(), Fatal> {
        while let Some(input) = self.inputs.pop_front().filter(|_| !self.is_over) {
            let effects = self.machine.step(input);
            self.perform(effects)?;
        }
        Ok(())
    }

    fn perform(&mut self, effects: Vec<Effect>) -> Result<(), Fatal> {
        for effect in effects {
            match effect {
                Effect::Journal(record) => self.append_to_journal(&record)?,
                Effect::Broadcast(message) => {
                    self.sync_before_sending()?;
                    self.record_own_vote(&message);
                    self.host.broadcast(&message);
                }
                Effect::Send { to, message } => {
                    self.sync_before_sending()?;
                    self.host.send(to, &message);
                }
                Effect::Schedule { timer, after } => self.timers.schedule(timer, after),
                Effect::Cancel(timer) => self.timers.cancel(&timer),
                Effect::CancelAll => self.timers.cancel_rounds(),
                Effect::BuildBlock { height, round } => self.build_block(height, round)?,
                Effect::Examine { header, timely } => {
                    if timely {
                        self.proposals.accept_time(header.id());
                    }
                    self.examine(header, false)?;
                }
                Effect::FetchBody { header, from } => self.host.fetch_body(from, header),
                Effect::FetchBlocks { from, height } => self.fetch_blocks(from, height),
                Effect::Commit { header, certificate } => {
                    self.history.check_trusted(&header)?;
                    self.decided.block = Some((header, certificate));
                    self.times.decision.decided = Some(Stopwatch::start());
                    self.commit()?;
                }
                Effect::CommitSynced { from, header, certificate: _ } => {
                    self.history.check_trusted(&header)?;
                    self.times.decision.decided = Some(Stopwatch::start());
                    self.commit_synced(from, header.id())?;
                }
                Effect::Evidence(evidence) => self.store_evidence(&evidence),
                Effect::Alarm(alarm) => tracing::error!(
                    target: LOG_TARGET, alarm, "what must not be was seen"
                ),
                Effect::Halt(text) => return Err(Fatal::Safety(text)),
            }
        }
        Ok(())
    }

    /// Records own votes before they are sent, and the time of the vote for a block.
    fn record_own_vote(&mut self, message: &Message) {
        let Message::Vote(vote @ SignedVote { kind, block, height, .. }) = message else { return };
        self.signing.precommits.add(vote);
        self.verifier.voted(vote);
        self.reports.voted(*height);
        if block.is_some() {
            self.missed.record_vote(*height);
            let left = match kind {
                VoteKind::Prevote => &mut self.times.decision.prevoted,
                VoteKind::Precommit => {
                    self.host.will_precommit(*height);
                    &mut self.times.decision.precommitted
                }
            };
            *left = Some(Stopwatch::start());
        }
    }

    /// Checks an own signature against all earlier ones, then writes the record. Only records of a
    /// signing machine are replayed after a crash, so nothing is written without signing.
    fn append_to_journal(&mut self, record: &Record) -> Result<(), Fatal> {
        let Some(journal) = self.signing.active_journal() else { return Ok(()) };
        let me = self.me.expect("only a validator has a journal");
        let signature = record.signed_by(me.peer()).map(OwnSignature::from);
        // If the journal refuses a signature, it must not be sent, and the machine must not
        // continue.
        let written = journal.append(&record.encode(), signature);
        if written.is_err() {
            self.metrics.double_sign_refusals.inc();
        }
        Ok(written?)
    }

    /// A signature leaves only when its record is durable. A status or a repeated vote needs no sync of its own.
    fn sync_before_sending(&mut self) -> Result<(), Fatal> {
        let must_sync = self.signing.journal.as_ref().is_some_and(Journal::must_sync);
        let skips_sync = planted!(NoSyncBeforeSend)
            || planted!(NoSyncForPrecommit) && !self.precommitted().is_empty();
        if must_sync && !skips_sync { self.sync() } else { Ok(()) }
    }

    pub(super) fn sync(&mut self) -> Result<(), Fatal> {
        let Some(journal) = &mut self.signing.journal else { return Ok(()) };
        let watch = Stopwatch::start();
        if journal.has_unsynced() {
            journal.sync()?;
            self.metrics.fsync.with_label_values(&["journal"]).observe(watch.seconds());
        }
        Ok(())
    }

    /// Builds the next block, or waits a little for more transactions.
    fn build_block(&mut self, height: Height, round: u32) -> Result<(), Fatal> {
        // Later rounds are already late.
        if round == 0
            && let Some(wait) = self.pace.wait(self.waiting(), self.timers.now())
        {
            self.pace.turn = Some((self.timers.now() + wait, height, round));
            return Ok(());
        }
        let me = self.me.expect("only a validator proposes");
        let header = match self.direct {
            Some(_) => self.build_of_batches(me)?,
            None => self.executor.build_block(me, self.reports.block_time())?,
        };
        if let Some(header) = &header {
            self.proposals.saw(header.id(), self.timers.now());
            self.examined(header)?;
        }
        self.queue_input(Input::BlockBuilt { height, round, header });
        Ok(())
    }

    /// Handles a valid block: peers may request its body, and if the log does not store the body on
    /// this validator's disk, the journal does.
    fn examined(&mut self, header: &Header) -> Result<(), Fatal> {
        let id = header.id();
        let Some(body) = self.executor.body_of(&id)? else { return Ok(()) };
        let is_in_log =
            self.direct.is_none() && self.host.is_log_durable() || planted!(BatchesNotInJournal);
        if (self.proposals.take_fetched(&id) || !is_in_log)
            && let Some(journal) = &mut self.signing.journal
        {
            let batches = self.direct.as_ref().map(|it| it.batches_of(header)).unwrap_or_default();
            journal.append_packed_body(
                id,
                &body,
                &super::direct::packed::packed_in(&batches, &body),
            );
        }
        self.host.serve_body(id, body);
        Ok(())
    }

    /// Stores the decided block when its body is available. After a restart, the log may need a
    /// moment to provide it, and peers may be faster.
    fn commit(&mut self) -> Result<(), Fatal> {
        let Some((header, certificate)) = self.decided.block.take() else { return Ok(()) };
        let watch = Stopwatch::start();
        match self.executor.commit(&header, certificate.clone()) {
            Ok(stored) => {
                self.metrics.fsync.with_label_values(&["blocks"]).observe(watch.seconds());
                self.metrics.certificates.inc();
                if let Some(seen) = self.proposals.seen(&header.id()) {
                    self.metrics.decision.observe(seen.watch.seconds());
                }
                self.stored(&[stored], true)
            }
            Err(CommitError::BodyMissing(_)) => {
                if let Some(from) = self.decided.retry(self.timers.now(), &self.connected) {
                    self.host.fetch_blocks(from, header.height);
                }
                self.decided.block = Some((header, certificate));
                Ok(())
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Examines a proposed block. While the log or its batches may still provide its body, there is no
    /// response yet.
    pub(super) fn examine(&mut self, header: Header, asked_a_peer: bool) -> Result<(), Fatal> {
        // A body may come after its height is decided.
        if header.height <= self.machine.tip().height {
            return Ok(());
        }
        let id = header.id();
        self.proposals.saw(id, self.timers.now());
        let is_timely = self.proposals.is_timely(&id);
        let now_ms = if is_timely { header.time_ms } else { self.reports.voting_time() };
        let mut verdict = self.executor.examine(&header, now_ms)?;
        if verdict == Verdict::Missing && self.offer_batches(&header) {
            verdict = self.executor.examine(&header, now_ms)?;
        } else if verdict == Verdict::Missing && !asked_a_peer {
            let now = self.timers.now();
            match &mut self.direct {
                Some(direct) => direct.wait_for(header, now),
                // It is no validator, and gets no batches.
                None if self.history.rules().has_direct_path() => {
                    self.proposals.expect(header, now)
                }
                None => self.proposals.expect(header, now + LOG_GRACE),
            }
            return Ok(());
        }
        match &verdict {
            Verdict::Valid => {
                self.metrics.proposals.with_label_values(&["valid"]).inc();
                self.examined(&header)?;
            }
            Verdict::Invalid(why) | Verdict::Mismatch(why) => {
                self.metrics.proposals.with_label_values(&["invalid"]).inc();
                let height = header.height.0;
                let proposer = self.name(header.proposer);
                tracing::warn!(
                    target: LOG_TARGET, block = %id, height, proposer, why,
                    "a proposal was not voted for"
                );
            }
            Verdict::Untimely => {
                self.metrics.proposals.with_label_values(&["invalid"]).inc();
                let height = header.height.0;
                let proposer = self.name(header.proposer);
                let ahead_ms = header.time_ms.saturating_sub(now_ms);
                tracing::warn!(
                    target: LOG_TARGET,
                    height,
                    proposer,
                    ahead_ms,
                    "a proposal's time is ahead of the clocks here; look whether the clocks of both machines are right"
                );
            }
            Verdict::Missing => self.metrics.proposals.with_label_values(&["missing"]).inc(),
        }
        self.queue_input(Input::Examined { block: id, verdict });
        Ok(())
    }

    fn log_grew(&mut self, prepared: Vec<Prepared>) -> Result<(), Fatal> {
        self.executor.take(prepared);
        // Proposals that wait for the log come first, because they are older.
        let end = self.executor.end();
        for header in self.proposals.take_expected(|header, _| header.order_to <= end) {
            self.examine(header, true)?;
        }
        self.queue_work();
        self.commit()
    }

    /// Tells the machine whether there are transactions for a block, and how long to wait for its peers.
    pub(super) fn queue_work(&mut self) {
        let round_trips = self.reports.round_trips();
        self.machine.set_timeouts(Timeouts::for_round_trip(round_trips.to_quorum()));
        if let Some(direct) = &mut self.direct {
            direct.set_round_trips(round_trips);
        }
        self.announced_work = self.has_work();
        let end = self.executor.end();
        let has_work = self.announced_work;
        self.queue_input(Input::Ordered { end, has_work });
    }

    /// The number of transactions that wait for a block.
    fn waiting(&self) -> usize {
        let due = |direct: &DirectPath| direct.due_transactions(self.timers.now());
        self.direct.as_ref().map_or_else(|| self.executor.waiting(), due)
    }

    /// Executes delayed work: building a block, looking for the body of a decided one, and
    /// proposals whose body the log did not provide in time, which the machine requests from a
    /// peer.
    fn catch_up(&mut self) -> Result<(), Fatal> {
        if self.is_over {
            return Ok(());
        }
        let now = self.timers.now();
        // It may be delayed again, because more transactions may have arrived.
        if let Some((_, height, round)) = self.pace.turn.take() {
            self.build_block(height, round)?;
        }
        if self.decided.retry_at.take_if(|at| *at <= now).is_some() {
            self.commit()?;
        }
        for header in self.proposals.take_expected(|_, until| until <= now) {
            self.examine(header, true)?;
        }
        self.advance_direct()
    }

    /// Handles the blocks of one write, and lets the machine continue after the last one. `decided_here` is whether
    /// this validator saw the first one decided by votes.
    fn stored(&mut self, run: &[Stored], decided_here: bool) -> Result<(), Fatal> {
        for (at, stored) in run.iter().enumerate() {
            self.announce(stored, decided_here && at == 0)?;
            if let Some(next) = run.get(at + 1) {
                // It is not queued, because a new machine takes the scores of the proposers from this one.
                let tip = stored.tip.clone();
                let next = next.block.header.clone();
                let effects = self.machine.step(Input::CommittedWithNext { tip, next });
                assert!(effects.is_empty(), "the machine waits for the last block");
            }
        }
        if let Some(last) = run.last().filter(|_| !self.is_over) {
            self.queue_input(Input::Committed(last.tip.clone()));
            self.update_signer(last.tip.clone());
            self.queue_work();
        }
        Ok(())
    }

    /// Cleans up after a stored block, and notifies all receivers.
    fn announce(&mut self, stored: &Stored, decided_here: bool) -> Result<(), Fatal> {
        let tip = &stored.tip;
        self.decided.block = None;
        let height = tip.height;
        let signers = stored.block.certificate.signatures.iter().map(|(signer, _)| *signer);
        self.reports.signed(height, signers);
        let is_caught_up = self.best_height() <= height;
        self.missed.record_block(height, decided_here, is_caught_up, self.timers.now());
        if let Some(journal) = &mut self.signing.journal {
            journal.reset(height.next())?;
        }
        let proposed = self.proposals.seen(&tip.block);
        self.proposals.clear();
        let times = std::mem::take(&mut self.times.decision);
        let times = DecisionTimes { proposed: proposed.map(|seen| seen.watch), ..times };
        self.host.stored(stored, &times, self.executor.bytes());
        self.batches_decided(&stored.block);
        self.executor.free_stored();
        let count = stored.block.body.len();
        let waiting = self.waiting();
        self.pace.stored(proposed.map(|seen| seen.at), self.timers.now(), count, waiting);
        self.count(&stored.block);
        if !self.history.rules().has_direct_path() {
            self.host.release_log(tip.order);
        }
        let federation = &stored.federation;
        if federation.changed() == height {
            self.history.keep(&stored.block, federation);
            let members = Arc::clone(self.history.tip().record());
            self.is_over =
                is_recovery(&stored.block.header) || !federation.record().has_members_of(&members);
        }
        if self.is_over {
            return Ok(());
        }
        if federation.changed() == height {
            self.history.set_tip(federation.clone());
            self.host.admit_guests(federation);
        }
        Ok(())
    }

    fn count(&mut self, block: &Block) {
        let metrics = &self.metrics;
        let header = &block.header;
        if let Some(last) = self.times.last_stored.replace(Stopwatch::start()) {
            metrics.block_interval.observe(last.seconds());
        }
        metrics.height.set(value_of(header.height.0));
        metrics.rounds.observe(f64::from(block.certificate.round) + 1.0);
        metrics.block_transactions.observe(f64::from(header.transactions));
        metrics.committed.inc_by(u64::from(header.committed));
        for outcome in &block.outcomes {
            if let cairn_ledger::execution::Outcome::Refused(recorded) = outcome {
                metrics.refused.with_label_values(&[recorded.code()]).inc();
            }
        }
        for (index, validator) in (0u16..).zip(self.set.validators()) {
            if block.certificate.signatures.iter().all(|(signer, _)| *signer != index) {
                metrics.votes_missing.with_label_values(&[&validator.name]).inc();
            }
        }
        tracing::debug!(
            target: LOG_TARGET,
            height = header.height.0,
            round = block.certificate.round,
            transactions = header.transactions,
            committed = header.committed,
            "a block is stored"
        );
    }

    fn peer_changed(&mut self, event: PeerEvent) {
        match event {
            PeerEvent::Connected(peer) => {
                self.connected.insert(peer);
                self.direct.iter_mut().for_each(|direct| direct.add_peer(peer));
                self.queue_input(Input::PeerConnected(peer));
            }
            PeerEvent::Disconnected(peer) => {
                self.connected.remove(&peer);
                self.direct.iter_mut().for_each(|direct| direct.remove_peer(peer));
                self.reports.disconnected(peer);
                self.queue_input(Input::PeerDisconnected(peer));
            }
        }
        self.run_direct_actions();
        self.metrics.peers_connected.set(value_of(self.connected.len()));
    }

    fn fetch_blocks(&mut self, from: Peer, height: Height) {
        // The last response may contain further blocks.
        if self.offer_synced(height) {
            return;
        }
        self.host.fetch_blocks(from, height);
    }

    fn blocks_came(&mut self, from: Peer, height: Height, blocks: Vec<Block>) -> Result<(), Fatal> {
        // The machine has decided the block and lacks only its body.
        if let Some((header, _)) = &self.decided.block {
            let id = header.id();
            let Some(block) = blocks.iter().find(|block| block.header.id() == id) else {
                return Ok(());
            };
            if block.certificate.verify_by(&self.set).is_err() {
                return Ok(());
            }
            let run = self.store_synced(from, block)?;
            return run.map_or(Ok(()), |run| self.stored(&run, true));
        }
        self.block_sync.receive(from, blocks, &self.set);
        if !self.offer_synced(height) {
            self.queue_input(Input::Unanswered { from });
        }
        Ok(())
    }

    /// Passes the block of a height to the machine, if the response of a peer contains it.
    fn offer_synced(&mut self, height: Height) -> bool {
        let next = self.block_sync.take(height);
        let Some((from, block)) = next.filter(|(from, block)| self.may_offer(*from, block)) else {
            self.block_sync.discard();
            return false;
        };
        let header = block.header.clone();
        let certificate = block.certificate.clone();
        self.block_sync.offer(block);
        self.queue_input(Input::Certified { from, header, certificate });
        true
    }

    /// Applies the rules for recoveries, which the machine does not know.
    fn may_offer(&self, from: Peer, block: &Block) -> bool {
        let height = block.header.height;
        if height != self.machine.tip().height.next() {
            // A recovery counts against an ordinary block of its height.
            return !self.history.recoveries().contains(&height);
        }
        // Its signatures alone do not make it valid, and a certified block that is not ends the
        // process.
        if is_recovery(&block.header)
            && let Err(why) = self.executor.check_recovery(block)
        {
            let from = self.name(from);
            tracing::warn!(
                target: LOG_TARGET, height = height.0, from, %why, "a recovery was refused"
            );
            return false;
        }
        true
    }

    fn commit_synced(&mut self, from: Peer, id: BlockId) -> Result<(), Fatal> {
        let Some(block) = self.block_sync.take_offered(id) else {
            return Err(Fatal::Bug(
                "a decided block was never received, which is a bug".to_owned(),
            ));
        };
        let Some(run) = self.store_synced(from, &block)? else {
            // The decision stands, and the peers are asked for its body in turn.
            self.block_sync.discard();
            self.decided.block = Some((block.header, block.certificate));
            return self.commit();
        };
        self.metrics.sync_blocks.inc_by(run.len() as u64);
        self.stored(&run, false)
    }

    /// Stores a certified block, with the decided blocks that a peer has sent after it. `None` if the peer has erased
    /// data that the rules need. A following block that fails a check stays in the response, for the machine.
    fn store_synced(&mut self, from: Peer, block: &Block) -> Result<Option<Vec<Stored>>, Fatal> {
        let following = self.block_sync.following().take_while(|it| {
            self.machine.is_decided(&it.header, &it.certificate)
                && self.history.check_trusted(&it.header).is_ok()
        });
        let stored = match &self.direct {
            Some(direct) => self.executor.commit_run(block, following, direct.admitted()),
            None => self.executor.commit_run(block, following, |_| None),
        };
        if let Err(error @ CommitError::FalseErasure { .. }) = &stored {
            let from = self.name(from);
            tracing::warn!(target: LOG_TARGET, from, %error, "a peer sent a falsely erased block");
            return Ok(None);
        }
        Ok(Some(stored?))
    }

    fn name(&self, validator: Peer) -> &str {
        let known = self.set.validators().get(usize::from(validator));
        known.map_or("nobody", |validator| &validator.name)
    }

    fn store_evidence(&mut self, evidence: &Evidence) {
        let (kind, validator, height) = match evidence {
            Evidence::Votes(two) => ("votes", two.0.validator, two.0.height),
            Evidence::Proposals(two) => ("proposals", two.0.validator, two.0.header.height),
        };
        let validator = self.name(validator);
        tracing::error!(
            target: LOG_TARGET,
            alarm = kind,
            validator,
            height = height.0,
            "a validator signed two things"
        );
        self.metrics.evidence.with_label_values(&[kind]).inc();
        if let Err(error) = self.host.keep_evidence(evidence) {
            tracing::error!(target: LOG_TARGET, %error, "the evidence could not be kept");
        }
    }

    fn fire_timers(&mut self) -> Result<(), Fatal> {
        while let Some(timer) = self.timers.take_expired() {
            self.queue_input(Input::TimerFired(timer));
            self.drain()?;
        }
        Ok(())
    }

    pub(super) fn best_height(&self) -> Height {
        self.reports.height().max(self.block_sync.certified())
    }
}
