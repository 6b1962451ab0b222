//! Runs the machine of a simulated validator, and executes its effects.

use super::*;

impl Node {
    pub(super) fn step(&mut self, input: Input, scene: &mut Scene<'_>) {
        self.steps(VecDeque::from([input]), scene);
    }

    pub(super) fn steps(&mut self, mut inputs: VecDeque<Input>, scene: &mut Scene<'_>) {
        while let Some(input) = inputs.pop_front() {
            let Some(process) = &mut self.process else { return };
            if let Some(diary) = &mut self.diary {
                diary.push(format!("life {} in  {input:?}", self.life));
            }
            for effect in process.machine.step(input) {
                if let Some(diary) = &mut self.diary {
                    diary.push(format!("life {} out {effect:?}", self.life));
                }
                if scene.network.random.permille(scene.network.faults.crash_inside) {
                    self.crash_and_come_back(scene);
                    return;
                }
                self.run(effect, &mut inputs, scene);
                if !self.is_up() {
                    return;
                }
            }
        }
    }

    pub(super) fn sync(&mut self) {
        self.process.as_mut().unwrap().journal.sync().unwrap();
        self.synced.extend(self.unsynced.drain(..));
    }

    fn run(&mut self, effect: Effect, inputs: &mut VecDeque<Input>, scene: &mut Scene<'_>) {
        let life = self.life;
        let by = self.me;
        match effect {
            // Only the records of a signing machine are replayed.
            Effect::Journal(_) if !self.process.as_ref().unwrap().signing => {}
            // A malicious validator also receives its own contradictory messages, which the journal
            // would refuse.
            Effect::Journal(record) if scene.invariants.byzantine == Some(by) => {
                self.append(&record, None);
            }
            Effect::Journal(record) => {
                let signed = record.signed_by(self.index()).map(Into::into);
                self.append(&record, signed);
            }
            Effect::Broadcast(message) => {
                let peers = 0..scene.network.faults.validators.into();
                for to in peers.filter(|to| *to != by) {
                    self.send(to, message.clone(), scene);
                }
            }
            Effect::Send { to, message } => self.send(self.roster.node(to), message, scene),
            Effect::Examine { header, timely } => {
                let block = header.id();
                if timely {
                    self.process.as_mut().unwrap().timely.insert(block);
                }
                let verdict = self.judge(&header, scene);
                if verdict == Verdict::Valid {
                    self.examined.insert(block);
                }
                inputs.push_back(Input::Examined { block, verdict });
            }
            Effect::BuildBlock { height, round } => {
                let time_ms = self.block_time(scene);
                let header = self.process.as_mut().unwrap().executor.build_block(time_ms).unwrap();
                self.examined.extend(header.as_ref().map(Header::id));
                inputs.push_back(Input::BlockBuilt { height, round, header });
            }
            Effect::FetchBody { header, from } => {
                let from = self.roster.node(from);
                scene.network.send(by, from, Event::BodyWanted { of: from, by, life, header });
            }
            Effect::FetchBlocks { from, height } => {
                let from = self.roster.node(from);
                scene.network.send(by, from, Event::BlockWanted { of: from, by, life, height });
            }
            Effect::Commit { header, certificate } => {
                self.process.as_mut().unwrap().decided = Some((header, certificate));
                self.store_decided(inputs, scene);
            }
            Effect::CommitSynced { header, certificate, .. } => {
                let process = self.process.as_mut().unwrap();
                let block = process.fetched.take().expect("the block of the Certified is kept");
                assert_eq!((&block.header, &block.certificate), (&header, &certificate));
                self.store(|executor| executor.commit_synced(&block), inputs, scene);
            }
            Effect::Evidence(evidence) => scene.invariants.accuses(&evidence, &self.roster),
            Effect::Halt(why) => panic!("validator {by} halts: {why}"),
            Effect::Alarm(why) => scene.network.note(&why),
            Effect::Schedule { .. } | Effect::Cancel(_) | Effect::CancelAll => {
                self.timing(effect, scene);
            }
        }
    }

    fn timing(&mut self, effect: Effect, scene: &mut Scene<'_>) {
        let process = self.process.as_mut().unwrap();
        match effect {
            Effect::Schedule { timer, after } => {
                process.timers_set += 1;
                let set = process.timers_set;
                process.timers.insert(timer, set);
                let after = u64::try_from(after.as_millis()).unwrap();
                let (node, life) = (self.me, self.life);
                scene.network.at(after, Event::Timer { node, life, timer, set });
            }
            Effect::Cancel(timer) => {
                process.timers.remove(&timer);
            }
            Effect::CancelAll => {
                process.timers.retain(|timer, _| !matches!(timer, Timer::Round { .. }));
            }
            _ => unreachable!("only timers come here"),
        }
    }

    fn append(&mut self, record: &Record, signed: Option<OwnSignature>) {
        let journal = &mut self.process.as_mut().unwrap().journal;
        if let Err(refused) = journal.append(&record.encode(), signed) {
            let diary = self.diary.iter().flatten().map(|line| format!("\n{line}"));
            panic!(
                "validator {} life {}: {refused}{}",
                self.me,
                self.life,
                diary.collect::<String>()
            );
        }
        self.unsynced.extend(signed.as_ref().map(own_key));
    }

    /// Looks again for the body of a decided block.
    pub(crate) fn look(&mut self, scene: &mut Scene<'_>) {
        let mut inputs = VecDeque::new();
        self.store_decided(&mut inputs, scene);
        self.steps(inputs, scene);
    }

    /// Stores the decided block, or requests its body from the next peer while the log lacks it.
    fn store_decided(&mut self, inputs: &mut VecDeque<Input>, scene: &mut Scene<'_>) {
        let (by, life) = (self.me, self.life);
        let Some(process) = &mut self.process else { return };
        let Some((header, certificate)) = process.decided.clone() else { return };
        if process.executor.examine(&header, header.time_ms).unwrap() == Verdict::Valid {
            let commit = |executor: &mut Executor| executor.commit(&header, certificate.clone());
            return self.store(commit, inputs, scene);
        }
        process.asked += 1;
        let asked = process.asked;
        let peers: Vec<_> = self.peers(scene).collect();
        let (from, height) = (peers[asked % peers.len()], header.height);
        scene.network.send(by, from, Event::BlockWanted { of: from, by, life, height });
        scene.network.at(LOOK_AGAIN_MS, Event::Look { node: by, life });
    }

    /// Commits the block, unless the process crashes.
    pub(super) fn store(
        &mut self,
        commit: impl Fn(&mut Executor) -> Result<Stored, CommitError>,
        inputs: &mut VecDeque<Input>,
        scene: &mut Scene<'_>,
    ) {
        let commit = |process: &mut Process| commit(&mut process.executor).unwrap();
        if self.dies_in(|process| drop(commit(process)), scene) {
            return;
        }
        let stored = commit(self.process.as_mut().unwrap());
        self.committed(stored, inputs, scene);
    }

    fn committed(
        &mut self,
        Stored { block, tip, ids: _, federation }: Stored,
        inputs: &mut VecDeque<Input>,
        scene: &mut Scene<'_>,
    ) {
        scene.network.note(&(self.me, tip.height, tip.block));
        scene.invariants.stores(self.me, &block, &tip);
        (self.stored, self.seen) = (tip.height, tip.height);
        let process = self.process.as_mut().unwrap();
        let decided_here = process.decided.take().is_some();
        let is_level = process.peers.height() <= tip.height;
        process.missed.stored(tip.height, decided_here, is_level, scene.network.now());
        let signers = block.certificate.signatures.iter().map(|(signer, _)| *signer);
        process.peers.signed(tip.height, signers);
        process.timely.clear();
        process.journal.reset(tip.height.next()).unwrap();
        self.unsynced.clear();
        if !federation.record().has_members_of(process.history.tip().record()) {
            // The era ends, and the next one begins like a new process.
            self.crash(scene);
            let delay = scene.network.log_delay();
            return scene.network.at(delay, Event::Restart(self.me));
        }
        // Blocks from peers may be ahead of the log here.
        let entries = self.entries(scene, tip.order.0);
        let process = self.process.as_mut().unwrap();
        process.executor.take(entries);
        let (end, has_work) = (process.executor.end(), process.executor.has_work());
        inputs.push_back(Input::Committed(tip.clone()));
        self.sign_if_due(inputs, scene);
        inputs.push_back(Input::Ordered { end, has_work });
    }

    fn send(&mut self, to: Peer, message: Message, scene: &mut Scene<'_>) {
        if !scene.planted.sends_before_fsync() {
            self.sync();
        }
        let (from, era) = (self.me, self.process.as_ref().unwrap().history.era().made);
        if let Message::Vote(vote) = &message {
            let process = self.process.as_mut().unwrap();
            process.voted = process.voted.max(vote.height);
            if vote.block.is_some() {
                process.missed.voted(vote.height);
            }
        }
        if self.is(Silence::Lost, scene) && !matches!(message, Message::Status(_)) {
            return;
        }
        if scene.invariants.byzantine == Some(from)
            && let Some(key) = self.key()
        {
            for message in byzantine::twist(message, self.index(), key, scene.network) {
                scene.network.send(from, to, Event::Message { to, from, message, era });
            }
            return;
        }
        if let Some(signed) = signed_by(&message, self.index())
            && let Some(key) = self.key()
        {
            scene.invariants.signs_with(from, &key.public(), signed.height);
            scene.invariants.sends(from, &signed, &self.synced);
            if let (SignKind::Prevote, Some(block)) = (signed.kind, signed.value) {
                assert!(self.examined.contains(&block), "validator {from} voted before the body");
            }
        }
        scene.network.send(from, to, Event::Message { to, from, message, era });
    }
}

fn signed_by(message: &Message, me: Peer) -> Option<OwnSignature> {
    let record = match message {
        Message::Vote(vote) => Record::Vote(SignedVote::clone(vote)),
        Message::Proposal(proposal) => Record::Proposal(Box::new(SignedProposal::clone(proposal))),
        Message::PolkaCertificate(_) | Message::RoundCertificate(_) | Message::Status(_) => {
            return None;
        }
    };
    record.signed_by(me).map(Into::into)
}
