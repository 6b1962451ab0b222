//! Decides when a chain may sign. [`crate::identity`] explains the rules.

use cairn_ledger::{signature::SigningKey, vote::is_quorum};

use super::{abstention::OwnPrecommits, *};
use crate::identity;

const LOG_TARGET: &str = "cairn_node::chain::shell::signing";

/// Why a validator that has just started does not sign yet.
const NOT_CHECKED: &str = "it waits until a quorum of its peers has said what it signed last";

/// What is known about other users of this validator's key.
#[derive(Default)]
enum Identity {
    /// Peers have not reported the signatures of this validator that they have seen.
    #[default]
    Unchecked,
    /// They have, or this validator is a quorum by itself.
    Checked,
    /// Another process runs as this validator; the sentence says where. This chain never signs
    /// again. When the other process is gone, it ends with [`End::DuplicateGone`].
    Duplicate(String),
}

/// Whether this validator signs, and what it has signed. The default is that of a non-voter.
#[derive(Default)]
pub(super) struct SigningState {
    /// Whether the machine has the key.
    is_active: bool,
    /// The key while it is unused, and the first height at which it may sign.
    waiting: Option<(SigningKey, Height)>,
    /// The seed of the key, for the next height after an abstention.
    seed: Option<[u8; 32]>,
    identity: Identity,
    /// Whether it had to wait for a height at which it may sign.
    waited: bool,
    pub(super) journal: Option<Journal>,
    /// The records of the journal, until a signing machine gets them.
    replay: Vec<Record>,
    pub(super) precommits: OwnPrecommits,
}

impl SigningState {
    /// The state of a chain that begins in a role. Also returns the key if the first machine may sign.
    pub(super) fn new(role: Role<Signer>, start: &mut ChainStart) -> (Self, Option<SigningKey>) {
        match role {
            Role::Voter(me, signer) => Self::of_voter(me, signer, start),
            Role::WithoutJournal(_) | Role::WithoutKey(_) | Role::Removed | Role::Guest => {
                (Self::default(), None)
            }
        }
    }

    /// Gives the bodies in the journal to the executor.
    fn of_voter(
        me: ValidatorIndex,
        signer: Signer,
        start: &mut ChainStart,
    ) -> (Self, Option<SigningKey>) {
        let Signer { key, from, journal, replay } = signer;
        let ChainStart { set, tip, executor, .. } = start;
        let validators = set.validators().len();
        let replay: Vec<_> = replay
            .into_iter()
            .filter_map(|record| match record {
                journal::JournalRecord::Input(bytes) => Record::decode(&bytes, validators).ok(),
                journal::JournalRecord::Body { block, transactions } => {
                    executor.restore_body(block, transactions);
                    None
                }
            })
            .collect();
        let is_alone_a_quorum = is_quorum(me.validator(set).power, set.total_power());
        let waited = from > tip.height.next();
        let seed = Some(key.seed());
        let mut key = Some(key);
        let active = key.take_if(|_| is_alone_a_quorum && !waited);
        let state = Self {
            is_active: active.is_some(),
            waiting: key.map(|key| (key, from)),
            seed,
            identity: if is_alone_a_quorum { Identity::Checked } else { Identity::Unchecked },
            waited,
            journal: Some(journal),
            precommits: OwnPrecommits::of(&replay, me),
            replay,
        };
        (state, active)
    }

    pub(super) fn is_active(&self) -> bool {
        self.is_active
    }

    pub(super) fn replay(&self) -> &[Record] {
        &self.replay
    }

    /// The journal, while the machine signs.
    pub(super) fn active_journal(&mut self) -> Option<&mut Journal> {
        self.journal.as_mut().filter(|_| self.is_active)
    }

    /// The records for a new machine. One that does not sign needs none: they wait until signing
    /// begins.
    pub(super) fn take_replay(&mut self) -> Vec<Record> {
        if self.is_active { std::mem::take(&mut self.replay) } else { Vec::new() }
    }

    /// Why it does not sign, in one sentence; `None` if it signs, has no key, or waits for a height.
    pub(super) fn held_because(&self) -> Option<String> {
        match &self.identity {
            Identity::Unchecked => self.seed.map(|_| NOT_CHECKED.to_owned()),
            Identity::Checked => None,
            Identity::Duplicate(why) => Some(why.clone()),
        }
    }

    /// The first height at which this validator may sign, if that is after `next`.
    pub(super) fn waits_for(&self, next: Height) -> Option<Height> {
        self.waiting.as_ref().map(|(_, from)| *from).filter(|from| *from > next)
    }

    /// The unused key, if it may sign at the height `next`.
    fn take_due(&mut self, next: Height) -> Option<SigningKey> {
        let is_checked = matches!(self.identity, Identity::Checked);
        self.waiting.take_if(|(_, from)| is_checked && *from <= next).map(|(signer, _)| signer)
    }

    fn has_duplicate(&self) -> bool {
        matches!(self.identity, Identity::Duplicate(_))
    }
}

/// Starts the tasks that ask peers for this validator's signatures and wait for reports of a
/// duplicate.
pub(super) fn watch_peers(
    parts: &Parts,
    (me, awaits_signatures): (ValidatorIndex, bool),
    inbox: &Inbox,
    runtime: &Handle,
) -> Vec<JoinHandle<()>> {
    let mesh = parts.mesh.clone();
    let set = parts.set().clone();
    let duplicate = {
        let mesh = mesh.clone();
        let set = set.clone();
        let inbox = inbox.clone();
        async move {
            inbox.put(Event::Duplicate(identity::await_duplicate(&mesh, &set).await));
            identity::await_no_duplicate(&mesh, &set).await;
            inbox.put(Event::DuplicateGone);
        }
    };
    let mut tasks = vec![runtime.spawn(duplicate)];
    if awaits_signatures {
        let inbox = inbox.clone();
        let request = peers::Request::OwnSignature.encode();
        tasks.push(runtime.spawn(async move {
            let seen = identity::ask_peers(&mesh, set, me, request).await;
            inbox.put(Event::SignaturesChecked(seen));
        }));
    }
    tasks
}

impl<H: Host> Chain<H> {
    /// Whether it has a key, and signs nothing before [`Event::SignaturesChecked`].
    pub fn awaits_signatures(&self) -> bool {
        self.signing.seed.is_some() && matches!(self.signing.identity, Identity::Unchecked)
    }

    /// The records that the journal had at the start, until signing begins.
    pub fn replay(&self) -> &[Record] {
        self.signing.replay()
    }

    /// Handles the newest signatures of this validator that peers have seen.
    pub(super) fn signatures_checked(&mut self, seen: Vec<OwnSignature>) -> Result<(), Fatal> {
        let SigningState { journal, waiting, waited, .. } = &mut self.signing;
        let (Some(journal), Some((_, sign_from))) = (journal, waiting) else {
            return Ok(());
        };
        let mut lacks = None;
        for signature in seen {
            if journal.learn(signature)? {
                lacks = Some(signature);
            }
        }
        if let Some(OwnSignature { height, round, .. }) = lacks {
            // A promise to a recovery may reach further.
            *sign_from = journal.may_sign_from().max(*sign_from);
            *waited = true;
            let why = format!(
                "SIGN_STATE_OLD: peers have seen a signature of this validator at height {height} round {round} that the signing state lacks: the data directory is a copy or was restored; nothing is signed before height {sign_from}",
            );
            tracing::warn!(target: LOG_TARGET, why, "the signing state is not as it was left");
        }
        self.signing.identity = Identity::Checked;
        self.update_signer_now();
        Ok(())
    }

    /// Handles the report that another process runs with this validator's keys.
    pub(super) fn found_duplicate(&mut self, why: String) {
        self.metrics.duplicate_identity.set(1);
        tracing::error!(target: LOG_TARGET, alarm = "duplicate", why, "signs nothing more");
        self.signing.identity = Identity::Duplicate(why);
        self.signing.waiting = None;
        self.update_signer_now();
    }

    /// Signs nothing more at the height after the tip.
    pub(super) fn sign_only_after(&mut self, tip: Tip) {
        let later = tip.height.next().next();
        let from = self.signing.waiting.as_ref().map_or(later, |(_, from)| later.max(*from));
        let seed = self.signing.seed.filter(|_| !self.signing.has_duplicate());
        self.signing.waiting = seed.map(|seed| (SigningKey::from_seed(seed), from));
        self.signing.replay.clear();
        if self.signing.is_active {
            self.replace_machine(None, tip);
            self.queue_work();
        }
    }

    /// Checks between two events whether signing can begin. While a decided block is not stored
    /// yet, this is postponed.
    fn update_signer_now(&mut self) {
        if self.decided.block.is_none() {
            self.update_signer(self.machine.tip().clone());
            self.queue_work();
        }
    }

    /// Replaces the machine by one that signs, if there is no reason against it, or by one that
    /// does not, if another process runs as this validator.
    pub(super) fn update_signer(&mut self, tip: Tip) {
        let signer = self.signing.take_due(tip.height.next());
        if signer.is_none() && !(self.signing.is_active && self.signing.has_duplicate()) {
            return;
        }
        self.replace_machine(signer, tip);
    }

    fn replace_machine(&mut self, signer: Option<SigningKey>, tip: Tip) {
        let next = tip.height.next();
        self.signing.is_active = signer.is_some();
        if self.signing.is_active && std::mem::take(&mut self.signing.waited) {
            tracing::info!(target: LOG_TARGET, height = next.0, "signing again");
        }
        self.machine = Machine::new(self.set.clone(), self.me, signer, tip, Timeouts::default())
            .with_turns(self.machine.turns().cloned())
            .with_verified(self.verifier.verified().clone());
        self.timers.cancel_rounds();
        self.inputs.clear();
        let journal = self.signing.take_replay();
        self.queue_input(Input::Start { journal });
        let connected = self.connected.iter().map(|peer| Input::PeerConnected(*peer));
        self.inputs.extend(connected);
    }
}
