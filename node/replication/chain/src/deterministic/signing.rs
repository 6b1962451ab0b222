//! Decides when a chain may sign. [`crate::identity`] explains the rules.
//!
//! A voter begins with a machine that has no key and only follows. The key is *held* here until peers have said what it
//! signed last, and until the height from which it may sign. A machine gets its key only when it is built, so signing
//! begins and ends by replacing the machine.

use cairn_consensus::{
    ValidatorIndex,
    machine::{Input, Machine, Record, Timeouts},
    message::{self, Message},
};
use cairn_ledger::{
    block::{Body, Tip},
    ids::{BlockId, Height},
    signature::SigningKey,
    validator_set::ValidatorSet,
    vote::is_quorum,
};

use super::{Chain, ChainStart, Host, abstention::OwnPrecommits};
use crate::{
    executor::Executor,
    fatal::Fatal,
    journal::{Journal, JournalRecord, OwnSignature},
    role::{Role, Signer},
};

/// Log targets do not follow the modules, so that the log filters of users still match when code moves.
const LOG_TARGET: &str = "cairn_node::chain::shell::signing";

/// Why a validator that has just started does not sign yet.
const NOT_CHECKED: &str = "it waits until a quorum of its peers has said what it signed last";

/// Why a validator does not sign while its key is withheld.
const WITHHELD: &str = "it may lack decided blocks";

/// What is known about other users of this validator's key.
#[derive(Default)]
enum Identity {
    /// Peers have not reported the signatures of this validator that they have seen.
    #[default]
    Unchecked,
    /// Peers have reported them, or this validator is a quorum by itself.
    Checked,
    /// Another process runs as this validator; the sentence says where. This chain never signs
    /// again. When the other process is gone, the runtime ends this chain, and a new one may sign.
    Duplicate(String),
}

/// A key that the machine does not have yet.
struct HeldKey {
    key: SigningKey,
    /// The first height at which the key may sign.
    signs_from: Height,
}

/// Whether this validator signs, and what it has signed. The default is that of a non-voter.
#[derive(Default)]
pub(super) struct SigningState {
    /// Whether the machine has the key.
    is_active: bool,
    held_key: Option<HeldKey>,
    /// The seed of the key; `None` for a non-voter. A machine does not give its key back, so after an abstention the
    /// key is made again from this.
    seed: Option<[u8; 32]>,
    identity: Identity,
    /// While the key is withheld: the highest block that is known to be decided.
    withheld_for: Option<Height>,
    /// Whether the key had to wait for a height. If so, a message is logged when it signs again.
    has_waited: bool,
    pub(super) journal: Option<Journal>,
    /// The records of the journal, until a signing machine gets them.
    replay: Vec<Record>,
    /// The bodies of the journal, until the store has the block before their height.
    bodies: Vec<(BlockId, Body)>,
    pub(super) precommits: OwnPrecommits,
}

impl SigningState {
    /// The state of a chain that begins in a role. Also returns the key if the first machine may sign.
    pub(super) fn new(role: Role<Signer>, start: &mut ChainStart) -> (Self, Option<SigningKey>) {
        match role {
            Role::Voter(me, signer) => Self::for_voter(me, signer, start),
            Role::WithoutJournal(_) | Role::WithoutKey(_) | Role::Removed | Role::Guest => {
                (Self::default(), None)
            }
        }
    }

    /// The state of a voter, and its key if it may sign at once. The bodies in the journal go to the executor at
    /// their height; the other records wait for the first machine that signs.
    fn for_voter(
        me: ValidatorIndex,
        signer: Signer,
        start: &mut ChainStart,
    ) -> (Self, Option<SigningKey>) {
        let Signer { key, signs_from, journal, replay: records } = signer;
        let ChainStart { set, tip, executor, is_key_withheld, .. } = start;
        let mut replay = Vec::new();
        let mut bodies = Vec::new();
        for record in records {
            match record {
                JournalRecord::Input(bytes) => {
                    // The journal has verified the checksum, so only a record of another format fails here. It is
                    // skipped, and the journal still refuses a signature that conflicts with one in it.
                    if let Ok(input) = Record::decode(&bytes, set.validators().len()) {
                        replay.push(input);
                    }
                }
                JournalRecord::Body { block, transactions } => bodies.push((block, transactions)),
            }
        }
        let is_alone_a_quorum = is_quorum(me.validator(set).power, set.total_power());
        let mut state = Self {
            is_active: false,
            seed: Some(key.seed()),
            held_key: Some(HeldKey { key, signs_from }),
            identity: if is_alone_a_quorum { Identity::Checked } else { Identity::Unchecked },
            withheld_for: is_key_withheld.then_some(tip.height),
            has_waited: signs_from > tip.height.next(),
            journal: Some(journal),
            precommits: OwnPrecommits::from_journal(&replay, me),
            replay,
            bodies,
        };
        state.reach(tip, set, executor);
        let key = state.take_key_if_due(tip.height.next());
        state.is_active = key.is_some();
        (state, key)
    }

    /// Prepares the records of the journal if their height is the one after `tip`.
    fn reach(&mut self, tip: &Tip, set: &ValidatorSet, executor: &mut Executor) {
        let next = tip.height.next();
        if self.journal.as_ref().is_none_or(|journal| journal.height() != next) {
            return;
        }
        for (block, transactions) in self.bodies.drain(..) {
            executor.restore_body(block, transactions);
        }
        // A recovery may have abandoned the blocks that the store had lost. The votes of their branch cannot be
        // continued, and must not be contradicted. Every start finds that again, because the records stay.
        let mut records = self.replay.iter().filter(|record| record.height() == next);
        if let Some(held) = &mut self.held_key
            && !records.all(|record| continues(record, tip, set))
        {
            held.signs_from = held.signs_from.max(next.next());
            self.has_waited = true;
        }
    }

    pub(super) fn is_active(&self) -> bool {
        self.is_active
    }

    pub(super) fn replay(&self) -> &[Record] {
        &self.replay
    }

    /// The journal, while the machine signs.
    pub(super) fn active_journal(&mut self) -> Option<&mut Journal> {
        if self.is_active { self.journal.as_mut() } else { None }
    }

    /// The records for a new machine. A machine that does not sign needs none, so they wait until signing
    /// begins. By then their height may be over, and the machine drops them.
    pub(super) fn take_replay(&mut self) -> Vec<Record> {
        if self.is_active { std::mem::take(&mut self.replay) } else { Vec::new() }
    }

    /// Why this validator does not sign, in one sentence; `None` if it signs, has no key, or waits for a height.
    pub(super) fn reason_not_to_sign(&self) -> Option<String> {
        match &self.identity {
            Identity::Unchecked if self.seed.is_some() => Some(NOT_CHECKED.to_owned()),
            Identity::Checked if self.withheld_for.is_some() && !self.is_active => {
                Some(WITHHELD.to_owned())
            }
            Identity::Unchecked | Identity::Checked => None,
            Identity::Duplicate(reason) => Some(reason.clone()),
        }
    }

    /// The first height at which this validator may sign, if that is after `next`.
    pub(super) fn awaited_height(&self, next: Height) -> Option<Height> {
        let signs_from = self.held_key.as_ref()?.signs_from;
        (signs_from > next).then_some(signs_from)
    }

    /// Takes the held key, if it may sign at the height `next`.
    fn take_key_if_due(&mut self, next: Height) -> Option<SigningKey> {
        if !matches!(self.identity, Identity::Checked) || self.withheld_for.is_some() {
            return None;
        }
        let held = self.held_key.take_if(|held| held.signs_from <= next)?;
        Some(held.key)
    }

    fn has_duplicate(&self) -> bool {
        matches!(self.identity, Identity::Duplicate(_))
    }
}

/// Whether a record can belong to the decision of the block after `tip` by these validators.
fn continues(record: &Record, tip: &Tip, set: &ValidatorSet) -> bool {
    match record {
        Record::Vote(vote) => {
            message::verify(set, &Message::Vote(vote.clone()), vote.validator).is_ok()
        }
        Record::ProposedValue { header, valid: true, .. } => header.parent == tip.block,
        // A liar can propose a block with any parent.
        Record::ProposedValue { valid: false, .. }
        | Record::Proposal(_)
        | Record::TimeoutElapsed { .. }
        | Record::PolkaCertificate(_) => true,
    }
}

impl<H: Host> Chain<H> {
    /// Whether this validator has a key, and signs nothing before
    /// [`Event::SignaturesChecked`](super::Event::SignaturesChecked).
    pub fn awaits_signatures(&self) -> bool {
        self.signing.seed.is_some() && matches!(self.signing.identity, Identity::Unchecked)
    }

    /// The records that the journal had at the start, until signing begins or this validator abstains.
    pub fn replay(&self) -> &[Record] {
        self.signing.replay()
    }

    /// Handles the newest signatures of this validator that peers have seen.
    pub(super) fn handle_seen_signatures(&mut self, seen: Vec<OwnSignature>) -> Result<(), Fatal> {
        // Without a journal and a held key there is nothing to release, as after a duplicate was reported.
        let Some(journal) = &mut self.signing.journal else { return Ok(()) };
        let Some(held) = &mut self.signing.held_key else { return Ok(()) };
        // If the journal lacks a signature, it refuses from now on to sign at that height and below. `learn` then
        // returns true, unless a crash explains the gap. A crash explains only a gap at a height that is stored
        // already, so the key need not wait then.
        let mut missing = None;
        for signature in seen {
            if journal.learn(signature)? {
                missing = Some(signature);
            }
        }
        if let Some(OwnSignature { height, round, .. }) = missing {
            // `held.signs_from` may be the higher one. It includes an abstention for a recovery, which the server also
            // keeps in a file of its own, and which a new or restored journal may lack.
            let signs_from = journal.may_sign_from().max(held.signs_from);
            held.signs_from = signs_from;
            self.signing.has_waited = true;
            let why = format!(
                "SIGN_STATE_OLD: peers have seen a signature of this validator at height {height} round {round} that the signing state lacks: the data directory is a copy or was restored; nothing is signed before height {signs_from}",
            );
            tracing::warn!(target: LOG_TARGET, why, "the signing state is not as it was left");
        }
        self.signing.identity = Identity::Checked;
        self.update_signer_unless_committing();
        Ok(())
    }

    /// Handles the report that another process runs with this validator's keys.
    pub(super) fn handle_duplicate(&mut self, why: String) {
        self.metrics.duplicate_identity.set(1);
        tracing::error!(target: LOG_TARGET, alarm = "duplicate", why, "signs nothing more");
        self.signing.identity = Identity::Duplicate(why);
        self.signing.held_key = None;
        self.update_signer_unless_committing();
    }

    /// Withholds the key because a height is decided, or releases it.
    pub(super) fn set_withheld(&mut self, decided: Option<Height>) {
        self.signing.withheld_for = decided;
        self.update_signer_unless_committing();
    }

    /// Signs nothing more at the height after the tip. The key may sign again at the height after that.
    pub(super) fn skip_next_height(&mut self, tip: Tip) {
        let mut signs_from = tip.height.next().next();
        if let Some(held) = self.signing.held_key.take() {
            signs_from = signs_from.max(held.signs_from);
        }
        if let Some(seed) = self.signing.seed
            && !self.signing.has_duplicate()
        {
            self.signing.held_key = Some(HeldKey { key: SigningKey::from_seed(seed), signs_from });
        }
        // Records of a later height stay: the recovery may fail, and the store may get its lost blocks back.
        self.signing.replay.retain(|record| record.height() > tip.height.next());
        if self.signing.is_active {
            self.replace_machine(None, tip);
            self.announce_work();
        }
    }

    /// Replaces the machine by one that signs, if the held key may sign at the height after `tip`. Replaces a signing
    /// machine by one without the key, if another process runs as this validator, or the key is withheld.
    pub(super) fn update_signer(&mut self, tip: Tip) {
        if self.signing.is_active && self.signing.withheld_for > Some(tip.height) {
            // The next machine would not know this one's lock, so the height is skipped. It is decided anyway.
            return self.skip_next_height(tip);
        }
        if !self.signing.is_active {
            self.signing.reach(&tip, &self.set, &mut self.executor);
        }
        let key = self.signing.take_key_if_due(tip.height.next());
        let must_stop_signing = self.signing.is_active && self.signing.has_duplicate();
        if key.is_some() || must_stop_signing {
            self.replace_machine(key, tip);
        }
    }

    /// While a decided block is not stored yet, this does nothing: `finish_run` updates the signer after the write.
    fn update_signer_unless_committing(&mut self) {
        if self.pending_commit.block.is_none() {
            self.update_signer(self.machine.tip().clone());
            self.announce_work();
        }
    }

    /// The new machine knows of no work, so the caller must call `announce_work` afterwards.
    fn replace_machine(&mut self, key: Option<SigningKey>, tip: Tip) {
        self.signing.is_active = key.is_some();
        if self.signing.is_active && self.signing.has_waited {
            self.signing.has_waited = false;
            tracing::info!(target: LOG_TARGET, height = tip.height.next().0, "signing again");
        }
        self.machine = Machine::new(self.set.clone(), self.me, key, tip, Timeouts::default())
            .with_turns(self.machine.turns().cloned())
            .with_verified(self.verifier.verified().clone());
        self.timers.cancel_rounds();
        // The queued inputs were for the old machine. The new one begins at `tip`, and gets the peers' messages again
        // when it sends them its status.
        self.inputs.clear();
        let journal = self.signing.take_replay();
        self.queue_input(Input::Start { journal });
        let connected = self.connected.iter().map(|peer| Input::PeerConnected(*peer));
        self.inputs.extend(connected);
    }
}
