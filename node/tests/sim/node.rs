//! One simulated validator: the shell around the real machine, executor and journal.

#[path = "node/effects.rs"]
mod effects;

use std::{
    collections::{BTreeMap, HashSet, VecDeque},
    path::Path,
    sync::Arc,
    time::Duration,
};

use cairn_ledger::{
    block::{Block, Body, Header, Tip},
    genesis::Validator,
    ids::{BlockId, Height, PublicKey},
    limits::CLOCK_DRIFT_MS_MAX,
    signature::SigningKey,
    vote::Certificate,
};
use cairn_mesh::Peer;
use cairn_node::chain::{
    executor::{CommitError, Executor, Stored, prepare},
    identity::{NewestSignatures, SignatureCheck},
    journal::{self, Journal, OwnSignature, SignKind, SimulatedDisk},
    machine::{Effect, Input, Machine, Record, Timeouts, Timer, Verdict},
    message::{self, Message, SignedProposal, SignedVote},
    reports::{MissedBlocks, Report, ReportResponse, ReportedPeers},
};
use cairn_node::history::History;
use cairn_store::{Store, retrying::RetryingStore};

use crate::{
    byzantine,
    federation::{Federation, first_key, validator},
    invariants::{Invariants, OwnKey, own_key},
    network::{Event, Network, Silence},
    plants::Planted,
    roster::Roster,
    volume::{Death, Volume, Volumes},
    world::Log,
};

/// The interval between attempts to get the body of a decided block.
const LOOK_AGAIN_MS: u64 = 200;

/// The interval between requests for its own signatures, until enough peers have answered.
const ASK_AGAIN_MS: u64 = 100;
/// The interval between requests for reports.
const REPORTS_MS: u64 = 5000;

/// The number of log entries that are printed when a run does not end.
const LAST_WORDS: usize = 60;

/// The parts of a run that all validators share.
pub(crate) struct Scene<'a> {
    pub(crate) federation: &'a Federation,
    pub(crate) log: &'a Log,
    pub(crate) network: &'a mut Network,
    pub(crate) invariants: &'a mut Invariants,
    pub(crate) planted: Planted,
}

/// A validator with its disks, and its process while it runs.
pub(crate) struct Node {
    /// Its number in the run. Its index as a validator follows from the roster.
    pub(crate) me: Peer,
    roster: Roster,
    /// Its consensus keys, the oldest first.
    pub(crate) keys: Vec<SigningKey>,
    /// The key whose journal is on the disk.
    journal_key: PublicKey,
    volume: Box<dyn Volume>,
    /// The exact content that the volume must have after a crash.
    stored: Height,
    /// The blocks that this validator stored.
    seen: Height,
    was_put_back: bool,
    /// Whether the journal lacks sent signatures, and peers were not asked since.
    lost_signatures: bool,
    disk: SimulatedDisk,
    /// The end of the log here. It is on this validator's disk.
    log_end: u64,
    /// The number of starts. Events for an earlier process are dropped.
    pub(crate) life: u64,
    process: Option<Process>,
    /// Own signatures on the disk.
    synced: HashSet<OwnKey>,
    unsynced: Vec<OwnKey>,
    /// Blocks whose body was examined and is available here.
    examined: HashSet<BlockId>,
    /// The inputs and effects of the machine, when a single seed is run.
    diary: Option<Vec<String>>,
}

struct Process {
    history: History,
    store: Arc<dyn Store>,
    machine: Machine,
    signing: bool,
    /// The first height at which it may sign.
    signs_from: Height,
    /// The answers of peers, until there are enough.
    check: Option<SignatureCheck>,
    /// The records of the journal for the next height, until it signs.
    replay: Vec<Record>,
    newest_signatures: NewestSignatures,
    executor: Executor,
    journal: Journal,
    timers: BTreeMap<Timer, u64>,
    timers_set: u64,
    fetched: Option<Arc<Block>>,
    /// A decided block that is not stored yet. After a restart its body may be missing.
    decided: Option<(Header, Certificate)>,
    /// The number of requests for such a block.
    asked: usize,
    /// Blocks of the height in progress whose time was accepted.
    timely: HashSet<BlockId>,
    peers: ReportedPeers,
    /// The report of this process: the height of its last vote, and whether it takes part.
    voted: Height,
    missed: MissedBlocks,
}

impl Node {
    pub(crate) fn new(
        federation: &Federation,
        me: Peer,
        count: u8,
        volumes: &mut Volumes<'_>,
    ) -> Self {
        let key = first_key(me);
        let disk = new_journal(federation, key.public());
        Self {
            me,
            roster: Roster::new(Arc::clone(federation.genesis.set()), count),
            journal_key: key.public(),
            keys: vec![key],
            volume: volumes(&federation.genesis, me),
            stored: Height(0),
            seen: Height(0),
            was_put_back: false,
            lost_signatures: false,
            disk,
            log_end: 0,
            life: 0,
            process: None,
            synced: HashSet::new(),
            unsynced: Vec::new(),
            examined: HashSet::new(),
            diary: std::env::var("CAIRN_SIM_SEED").is_ok().then(Vec::new),
        }
    }

    /// The index of this node in its roster.
    fn index(&self) -> Peer {
        self.roster.index(self.me)
    }

    pub(crate) fn is_validator(&self) -> bool {
        self.roster.validator(self.me).is_some()
    }

    /// The consensus key that counts, if this node has it.
    fn key(&self) -> Option<&SigningKey> {
        let named = self.roster.validator(self.me)?.consensus_key;
        self.keys.iter().find(|key| key.public() == named)
    }

    pub(crate) fn executor(&self) -> &Executor {
        &self.process.as_ref().expect("it is up").executor
    }

    /// Ends the process, which comes back without its consensus keys.
    pub(crate) fn lose_keys(&mut self, scene: &mut Scene<'_>) {
        if self.is_up() {
            self.crash_and_come_back(scene);
        }
        self.keys.clear();
        self.disk = new_journal(scene.federation, self.journal_key);
    }

    /// Reads who votes on the next block. A key that counts for the first time gets a journal.
    fn read_history(&mut self, store: &dyn Store, scene: &Scene<'_>) -> History {
        let history =
            History::read(store, &scene.federation.genesis, Path::new("/dev/null")).unwrap();
        let consensus_key = self.keys.last().unwrap().public();
        let own = Validator { consensus_key, ..validator(self.me) };
        let set = scene.planted.voters(&history, self.stored, &own);
        self.roster = Roster::new(set, scene.network.faults.validators);
        let key = self.key().map_or(self.journal_key, SigningKey::public);
        if key != self.journal_key || scene.planted.is_state_file_reset() {
            (self.journal_key, self.disk) = (key, new_journal(scene.federation, key));
        }
        history
    }

    /// The last inputs and effects, when a single seed is run.
    pub(crate) fn last_words(&self) -> String {
        let diary = self.diary.as_deref().unwrap_or_default();
        let last = &diary[diary.len().saturating_sub(LAST_WORDS)..];
        last.iter().map(|line| format!("\nvalidator {} {line}", self.me)).collect()
    }

    pub(crate) fn is_up(&self) -> bool {
        self.process.is_some()
    }

    pub(crate) fn height(&self) -> Height {
        self.stored
    }

    /// Returns a block for a peer.
    pub(crate) fn block_at(&self, height: Height) -> Option<Arc<Block>> {
        self.process.as_ref()?.store.block(height).unwrap()
    }

    /// Restores the store to its beginning. The journal is on another disk.
    pub(crate) fn put_back(&mut self) {
        assert!(!self.is_up());
        self.volume.put_back();
        (self.stored, self.seen, self.was_put_back) = (Height(0), Height(0), true);
    }

    /// Restores the journal to its state before the first signature.
    pub(crate) fn put_journal_back(&mut self, federation: &Federation) {
        assert!(!self.is_up());
        self.disk = new_journal(federation, self.journal_key);
        (self.was_put_back, self.lost_signatures) = (true, true);
    }

    /// Reads all decided blocks again and checks the volume, at the end of the run.
    pub(crate) fn examine(&mut self, invariants: &Invariants) {
        self.volume.inject_faults(0);
        let process = self.process.take().expect("it is up");
        invariants.compares(self.me, &*process.store);
        process.store.stop();
        drop(process);
        invariants.compares(self.me, &*self.volume.open());
        self.volume.examine();
    }

    /// Crashes the process.
    pub(crate) fn crash(&mut self, scene: &mut Scene<'_>) {
        self.process = None;
        scene.log.keeper.crashes(self.me);
        self.life += 1;
        self.unsynced.clear();
        let random = &mut scene.network.random;
        let kept = random.pick(&[0, 500, 1000]);
        self.disk.crash(|| random.permille(kept));
    }

    /// Starts the process with the content of its disks.
    pub(crate) fn start(&mut self, scene: &mut Scene<'_>) {
        let genesis = &scene.federation.genesis;
        self.draw_store_faults(scene);
        let store = Arc::new(RetryingStore::new(self.volume.open())) as Arc<dyn Store>;
        let tip = self.found(&*store, scene);
        let history = self.read_history(&*store, scene);
        let (set, me) = (Arc::clone(&self.roster.set), self.index());
        scene.log.keeper.starts(self.me, tip.order.0);
        let disk = Box::new(self.disk.clone());
        let (mut journal, recovered) =
            Journal::open_on(disk, genesis.chain(), self.journal_key, tip.height).unwrap();
        journal.reset(tip.height.next()).unwrap();
        let signs_from = recovered.may_sign_from;
        let is_whole = signs_from <= tip.height.next();
        assert!(is_whole || self.was_put_back, "{:?}", recovered.warnings);
        let mut executor = Executor::new(Arc::clone(&store), history.tip(), me);
        executor.take(self.entries(scene, tip.order.0));
        let mut records = Vec::new();
        for record in recovered.records {
            match record {
                journal::Record::Input(bytes) => {
                    let record = Record::decode(&bytes, set.validators().len()).unwrap();
                    if let Some(signed) = record.signed_by(me) {
                        self.synced.insert(own_key(&signed.into()));
                    }
                    records.push(record);
                }
                journal::Record::Body { block, transactions } => {
                    executor.offer_body(block, transactions);
                }
            }
        }
        let newest_signatures = NewestSignatures::default();
        newest_signatures.remember_journal(&records);
        let mut machine = self.machine(tip, false);
        scene.planted.plant(&mut machine, &mut executor);
        self.process = Some(Process {
            history,
            store,
            machine,
            signing: false,
            signs_from,
            check: self.key().map(|_| SignatureCheck::new(Arc::clone(&set), me)),
            replay: records,
            newest_signatures,
            executor,
            journal,
            timers: BTreeMap::new(),
            timers_set: 0,
            fetched: None,
            decided: None,
            asked: 0,
            timely: HashSet::new(),
            peers: ReportedPeers::new(&set, me),
            voted: Height(0),
            missed: MissedBlocks::default(),
        });
        scene.network.at(0, Event::AskReports { node: self.me, life: self.life });
        self.step(Input::Start { journal: Vec::new() }, scene);
        for peer in self.peers(scene) {
            self.step(Input::PeerConnected(self.roster.index(peer)), scene);
        }
        self.tell_order(scene);
        self.ask(scene);
    }

    /// Asks the peers that have not answered for this validator's newest signature.
    pub(crate) fn ask(&mut self, scene: &mut Scene<'_>) {
        let (by, life) = (self.me, self.life);
        let Some(check) = self.process.as_ref().and_then(|process| process.check.as_ref()) else {
            return;
        };
        for of in self.peers(scene).filter(|peer| !check.has_answer_of(self.roster.index(*peer))) {
            scene.network.send(by, of, Event::SignatureWanted { of, by, life });
        }
        scene.network.at(ASK_AGAIN_MS, Event::Ask { node: by, life });
    }

    /// The newest signature of a peer that was received here.
    pub(crate) fn signature_of(&self, peer: Peer) -> Option<Vec<u8>> {
        let process = self.process.as_ref()?;
        let asking = self.roster.validator(peer);
        let index_at = |height| process.history.at(height).index_of(&asking?.consensus_key);
        let (newest, index) = (&process.newest_signatures, self.roster.index(peer));
        let message = newest.of(index, &*process.store, &index_at);
        Some(message.map(|message| message.encode()).unwrap_or_default())
    }

    /// Handles the answer of a peer about this validator's signatures.
    pub(crate) fn answered(&mut self, from: Peer, answer: &[u8], scene: &mut Scene<'_>) {
        let Some(process) = &mut self.process else { return };
        let Some(check) = &mut process.check else { return };
        check.answered(self.roster.index(from), answer);
        if !check.is_complete() {
            return;
        }
        let seen = process.check.take().expect("it is there").into_signatures();
        if std::mem::take(&mut self.lost_signatures) {
            scene.invariants.forgets(self.me, &seen);
        }
        // The journal of a malicious validator does not contain all its signatures.
        if scene.invariants.byzantine != Some(self.me) && !scene.planted.signs_with_an_old_journal()
        {
            for signature in seen {
                let lacks_it = process.journal.learn(signature).unwrap();
                assert!(
                    !lacks_it || self.was_put_back,
                    "validator {} forgot {signature:?}",
                    self.me
                );
            }
            process.signs_from = process.signs_from.max(process.journal.may_sign_from());
        }
        if process.decided.is_none() {
            let mut inputs = VecDeque::new();
            self.sign_if_due(&mut inputs, scene);
            self.steps(inputs, scene);
            self.tell_order(scene);
        }
    }

    /// Continues with a signing machine, if there is no reason against it.
    fn sign_if_due(&mut self, inputs: &mut VecDeque<Input>, scene: &mut Scene<'_>) {
        if self.is(Silence::NoKey, scene) || self.key().is_none() {
            return;
        }
        let process = self.process.as_mut().unwrap();
        let tip = process.store.tip().0;
        if process.signing || process.check.is_some() || process.signs_from > tip.height.next() {
            return;
        }
        process.signing = true;
        let journal = std::mem::take(&mut process.replay);
        let mut machine = self.machine(tip, true);
        let process = self.process.as_mut().unwrap();
        scene.planted.plant(&mut machine, &mut process.executor);
        process.machine = machine;
        inputs.clear();
        inputs.push_back(Input::Start { journal });
        inputs.extend(self.peers(scene).map(|it| Input::PeerConnected(self.roster.index(it))));
    }

    /// Casts no further vote at the height after the tip, like the shell for a recovery.
    pub(crate) fn abstain(&mut self, scene: &mut Scene<'_>) {
        let tip = self.process.as_ref().unwrap().store.tip().0;
        let machine = self.machine(tip.clone(), false);
        let process = self.process.as_mut().unwrap();
        process.journal.abstain(tip.height.next()).unwrap();
        process.signs_from = process.journal.may_sign_from();
        (process.machine, process.signing) = (machine, false);
        let mut inputs = VecDeque::from([Input::Start { journal: Vec::new() }]);
        inputs.extend(self.peers(scene).map(|it| Input::PeerConnected(self.roster.index(it))));
        self.steps(inputs, scene);
    }

    fn machine(&self, tip: Tip, signs: bool) -> Machine {
        let signer = self.key().filter(|_| signs).map(|key| SigningKey::from_seed(key.seed()));
        let me = self.is_validator().then(|| self.index());
        Machine::new(Arc::clone(&self.roster.set), me, signer, tip, Timeouts::default())
    }

    fn is(&self, silence: Silence, scene: &Scene<'_>) -> bool {
        scene.network.faults.silent == Some((self.me, silence))
    }

    /// Whether this validator uses only its own clock to judge blocks, like version 0.1.0.
    fn has_earlier_rule(&self, scene: &Scene<'_>) -> bool {
        scene.planted.is_own_clock_alone() || scene.network.faults.clocks.is_released(self.me)
    }

    /// Examines a proposed block like the shell.
    fn judge(&mut self, header: &Header, scene: &Scene<'_>) -> Verdict {
        let (own_ms, now) = (scene.network.unix_ms(self.me), scene.network.now());
        if self.has_earlier_rule(scene) && header.time_ms > own_ms + CLOCK_DRIFT_MS_MAX {
            return Verdict::Invalid("its time is ahead of this clock".to_owned());
        }
        let process = self.process.as_mut().unwrap();
        let now_ms = match process.timely.contains(&header.id()) {
            true => header.time_ms,
            false => process.peers.clocks().voting_time(own_ms, now),
        };
        process.executor.examine(header, now_ms).unwrap()
    }

    fn block_time(&self, scene: &Scene<'_>) -> u64 {
        let own_ms = scene.network.unix_ms(self.me);
        match &self.process {
            Some(process) if !self.has_earlier_rule(scene) => {
                process.peers.clocks().block_time(own_ms, scene.network.now())
            }
            _ => own_ms,
        }
    }

    /// Asks all peers for a report, now and periodically.
    pub(crate) fn ask_reports(&mut self, scene: &mut Scene<'_>) {
        let (by, life, asked) = (self.me, self.life, scene.network.now());
        for of in self.peers(scene) {
            scene.network.send(by, of, Event::ReportWanted { of, by, life, asked });
        }
        scene.network.at(REPORTS_MS, Event::AskReports { node: by, life });
    }

    /// The report of this validator; `None` while its process is down.
    pub(crate) fn report(&self, scene: &Scene<'_>) -> Option<ReportResponse> {
        let process = self.process.as_ref()?;
        if scene.network.faults.clocks.is_released(self.me) {
            return Some(ReportResponse::Declined);
        }
        Some(ReportResponse::Report(Report {
            key: None,
            unix_ms: scene.network.unix_ms(self.me),
            votes: process.signing && process.missed.takes_part(),
            height: self.stored,
            voted: process.voted,
        }))
    }

    pub(crate) fn reported(
        &mut self,
        from: Peer,
        answer: ReportResponse,
        asked: Duration,
        scene: &Scene<'_>,
    ) {
        let Some(process) = &mut self.process else { return };
        process.peers.answered(
            self.roster.index(from),
            answer,
            (asked, scene.network.now()),
            self.stored,
        );
    }

    /// The validators that vote, as this validator sees them when all are connected.
    pub(crate) fn sees_voting(&self, scene: &Scene<'_>) -> Vec<Peer> {
        let Some(process) = &self.process else { return Vec::new() };
        let votes = |peer: &Peer| match self.report(scene) {
            _ if scene.planted.counts_reachable() => true,
            Some(ReportResponse::Report(own)) if *peer == self.me => own.votes,
            _ => *peer == self.me || process.peers.votes(*peer),
        };
        (0..scene.network.faults.validators.into()).filter(votes).collect()
    }

    fn peers(&self, scene: &Scene<'_>) -> impl Iterator<Item = Peer> + use<> {
        let me = self.me;
        (0..scene.network.faults.validators.into()).filter(move |peer| *peer != me)
    }

    /// Checks that a new process finds exactly the committed blocks.
    fn found(&mut self, store: &dyn Store, scene: &mut Scene<'_>) -> Tip {
        let tip = store.tip().0;
        assert_eq!(tip.height, self.stored, "validator {} finds another tip", self.me);
        if self.seen < tip.height {
            let block = store.block(tip.height).unwrap().expect("the tip's block is there");
            scene.invariants.stores(self.me, &block, &tip);
            self.seen = tip.height;
        }
        tip
    }

    fn draw_store_faults(&mut self, scene: &mut Scene<'_>) {
        let network = &mut *scene.network;
        let luck = network.random.next();
        let happens = network.random.permille(network.faults.store_faults);
        self.volume.inject_faults(if happens { luck } else { 0 });
    }

    /// Commits a block, during which the process may crash.
    fn dies_in(&mut self, commit: impl FnOnce(&mut Process), scene: &mut Scene<'_>) -> bool {
        let network = &mut *scene.network;
        let death = network.random.pick(&Death::ALL);
        if !network.random.permille(network.faults.dies_in_commit) {
            self.draw_store_faults(scene);
            return false;
        }
        network.note(&(self.me, death));
        let process = self.process.as_mut().unwrap();
        let mut commit = Some(commit);
        self.volume.die(death, &mut || commit.take().expect("it dies once")(process));
        if death.is_stored() {
            self.stored = self.stored.next();
        }
        self.crash_and_come_back(scene);
        true
    }

    /// Crashes the process for some time.
    pub(crate) fn crash_and_come_back(&mut self, scene: &mut Scene<'_>) {
        self.crash(scene);
        let again = 100 + scene.network.random.below(3000);
        scene.network.at(again, Event::Restart(self.me));
    }

    fn entries(&self, scene: &Scene<'_>, after: u64) -> Vec<cairn_node::chain::executor::Prepared> {
        let entries = scene.log.read(self.me, after, self.log_end);
        prepare(&entries, |bytes| scene.invariants.known(bytes))
    }

    /// Handles new entries of the log.
    pub(crate) fn log(&mut self, end: u64, scene: &mut Scene<'_>) {
        let before = self.log_end;
        self.log_end = before.max(end);
        if let Some(process) = &self.process {
            let after = process.executor.end().0;
            let entries = self.entries(scene, after);
            self.process.as_mut().unwrap().executor.take(entries);
            self.tell_order(scene);
        }
    }

    fn tell_order(&mut self, scene: &mut Scene<'_>) {
        if let Some(process) = &self.process {
            let (end, has_work) = (process.executor.end(), process.executor.has_work());
            self.step(Input::Ordered { end, has_work }, scene);
        }
    }

    pub(crate) fn timer(&mut self, timer: Timer, set: u64, scene: &mut Scene<'_>) {
        let Some(process) = &mut self.process else { return };
        if process.timers.get(&timer) == Some(&set) {
            process.timers.remove(&timer);
            self.step(Input::TimerFired(timer), scene);
        }
    }

    /// Handles a body from a peer.
    pub(crate) fn body(&mut self, header: Header, body: Option<Body>, scene: &mut Scene<'_>) {
        let Some(process) = &mut self.process else { return };
        let Some(body) = body else { return };
        let block = header.id();
        process.executor.offer_body(block, body.clone());
        let verdict = self.judge(&header, scene);
        if verdict == Verdict::Valid {
            self.process.as_mut().unwrap().journal.append_body(block, &body);
            self.sync();
            self.examined.insert(block);
        }
        self.step(Input::Examined { block, verdict }, scene);
    }

    /// Handles a certified block from a peer, or the response that it has none.
    pub(crate) fn block(&mut self, from: Peer, block: Option<Arc<Block>>, scene: &mut Scene<'_>) {
        let Some(process) = &mut self.process else { return };
        if let Some((decided, _)) = &process.decided {
            // The machine has decided the block and lacks only its body.
            let is_it = |block: &Arc<Block>| {
                block.header == *decided && process.history.verify(block).is_ok()
            };
            if let Some(block) = block.filter(is_it) {
                let mut inputs = VecDeque::new();
                self.store(|executor| executor.commit_synced(&block), &mut inputs, scene);
                self.steps(inputs, scene);
            }
            return;
        }
        let from = self.roster.index(from);
        let input = match block {
            None => Input::Unanswered { from },
            Some(block) => {
                let (header, certificate) = (block.header.clone(), block.certificate.clone());
                process.fetched = Some(block);
                Input::Certified { from, header, certificate }
            }
        };
        self.step(input, scene);
    }

    /// Answers the request of a peer.
    pub(crate) fn body_of(&self, block: &BlockId) -> Option<Body> {
        self.process.as_ref()?.executor.body_of(block).unwrap()
    }

    /// Handles a message from a peer.
    pub(crate) fn receive(
        &mut self,
        (from, era): (Peer, Height),
        message: Message,
        scene: &mut Scene<'_>,
    ) {
        let Some(process) = &mut self.process else { return };
        // Signatures of correct validators of the same set are valid, and verifying them again
        // would be slow.
        let is_valid = scene.invariants.byzantine != Some(from)
            && era == process.history.era().made
            && self.roster.validator(from).is_some();
        let from = self.roster.index(from);
        if !is_valid && message::verify(&self.roster.set, &message, from).is_err() {
            return;
        }
        if let Message::Proposal(proposal) = &message {
            scene.network.last_proposed = Some((proposal.header.height, proposal.header.id()));
        }
        process.peers.received(&message);
        process.newest_signatures.remember(&message);
        if let Message::Status(status) = &message {
            process.peers.claimed(from, status.height);
            let believed = scene.planted.believed_height(&process.peers, status.height);
            // A validator may have crashed between storing a block and showing it to the invariants.
            let decided = scene.invariants.height().next();
            assert!(believed <= decided, "validator {} believes in block {believed}", self.me);
        }
        self.step(Input::Received { from, message }, scene);
    }
}

fn new_journal(federation: &Federation, key: PublicKey) -> SimulatedDisk {
    let disk = SimulatedDisk::default();
    Journal::create_on(Box::new(disk.clone()), federation.genesis.chain(), key).unwrap();
    disk
}
