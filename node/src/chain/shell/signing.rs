//! Decides when the chain's thread may sign. [`crate::chain::identity`] explains the rules.

use cairn_ledger::vote::is_quorum;

use super::{effects::new_machine, *};
use crate::chain::identity;

/// Why a validator that has just started does not sign yet.
const NOT_CHECKED: &str = "it waits until a quorum of its peers has said what it signed last";

/// The reasons why a validator with a key does not sign.
#[derive(Clone, Debug)]
pub(super) struct SignHold {
    /// Whether peers have reported the signatures of this validator that they have seen.
    checked: bool,
    /// Whether another process runs as this validator. When it is gone, the chain ends and begins again.
    duplicate: bool,
    /// Why it does not sign, in one sentence; `None` if it signs, has no key, or waits for a
    /// height.
    pub(super) because: Option<String>,
    /// Whether it had to wait for a height at which it may sign.
    waited: bool,
}

impl SignHold {
    pub(super) fn new(parts: &Parts) -> Self {
        let Parts { me, signer, sign_from, store, .. } = parts;
        let set = parts.set();
        let own = set.validators().get(usize::from(*me)).map_or(0, |it| it.power);
        let checked = is_quorum(own, set.total_power());
        let because = (signer.is_some() && !checked).then(|| NOT_CHECKED.to_owned());
        parts.metrics.duplicate_identity.set(0);
        let waited = *sign_from > store.tip().0.height.next();
        Self { checked, duplicate: false, because, waited }
    }
}

/// Starts the tasks that ask peers for this validator's signatures and wait for reports of a
/// duplicate.
pub(super) fn watch_peers(
    parts: &Parts,
    hold: &SignHold,
    inbox: &Inbox,
    runtime: &Handle,
) -> Vec<JoinHandle<()>> {
    let (mesh, set, me) = (parts.mesh.clone(), parts.set().clone(), parts.me);
    let duplicate = {
        let (mesh, set, inbox) = (mesh.clone(), set.clone(), inbox.clone());
        async move {
            inbox.put(Event::Duplicate(identity::await_duplicate(&mesh, &set).await));
            identity::await_no_duplicate(&mesh, &set).await;
            inbox.put(Event::DuplicateGone);
        }
    };
    let mut tasks = vec![runtime.spawn(duplicate)];
    if !hold.checked {
        let (inbox, request) = (inbox.clone(), peers::Request::OwnSignature.encode());
        tasks.push(runtime.spawn(async move {
            let seen = identity::ask_peers(&mesh, set, me, request).await;
            inbox.put(Event::SignaturesChecked(seen));
        }));
    }
    tasks
}

impl Chain {
    /// Handles the newest signatures of this validator that peers have seen.
    pub(super) fn signatures_checked(&mut self, seen: Vec<OwnSignature>) -> Result<(), Fatal> {
        let (Some(journal), Some((_, sign_from))) = (&mut self.journal, &mut self.signer) else {
            return Ok(());
        };
        let mut lacks = None;
        for signature in seen {
            if journal.learn(signature)? {
                lacks = Some(signature);
            }
        }
        if let Some(OwnSignature { height, round, .. }) = lacks {
            *sign_from = journal.may_sign_from();
            self.hold.waited = true;
            let why = format!(
                "SIGN_STATE_OLD: peers have seen a signature of this validator at height {height} round {round} that the signing state lacks: the data directory is a copy or was restored; nothing is signed before height {sign_from}",
            );
            tracing::warn!(why, "the signing state is not as it was left");
        }
        self.hold.because = None;
        self.hold.checked = true;
        self.update_signer_now();
        Ok(())
    }

    /// Handles the report that another process runs with this validator's keys.
    pub(super) fn found_duplicate(&mut self, why: String) {
        self.metrics.duplicate_identity.set(1);
        tracing::error!(alarm = "duplicate", why, "signs nothing more");
        self.hold.duplicate = true;
        self.hold.because = Some(why);
        self.signer = None;
        self.update_signer_now();
    }

    /// Signs nothing more at the height after the tip.
    pub(super) fn sign_only_after(&mut self, tip: Tip) {
        let later = tip.height.next().next();
        let from = self.signer.as_ref().map_or(later, |(_, from)| later.max(*from));
        let seed = self.seed.filter(|_| !self.hold.duplicate);
        self.signer = seed.map(|seed| (SigningKey::from_seed(seed), from));
        self.replay.clear();
        if self.signing {
            self.replace_machine(None, tip);
            self.queue_log_end();
        }
    }

    /// The first height at which this validator may sign, if it waits for one.
    pub(super) fn signs_from(&self) -> Option<Height> {
        let next = self.machine.tip().height.next();
        self.signer.as_ref().map(|(_, from)| *from).filter(|from| *from > next)
    }

    /// Checks between two events whether signing can begin. While a decided block is not stored
    /// yet, this is postponed.
    fn update_signer_now(&mut self) {
        if self.decided.is_none() {
            self.update_signer(self.machine.tip().clone());
            self.queue_log_end();
        }
    }

    /// Replaces the machine by one that signs, if there is no reason against it, or by one that
    /// does not, if another process runs as this validator.
    pub(super) fn update_signer(&mut self, tip: Tip) {
        let next = tip.height.next();
        let due = self.signer.take_if(|(_, from)| self.hold.checked && *from <= next);
        let signer = due.map(|(signer, _)| signer);
        if signer.is_none() && !(self.signing && self.hold.duplicate) {
            return;
        }
        self.replace_machine(signer, tip);
    }

    fn replace_machine(&mut self, signer: Option<SigningKey>, tip: Tip) {
        let next = tip.height.next();
        self.signing = signer.is_some();
        if self.signing && std::mem::take(&mut self.hold.waited) {
            tracing::info!(height = next.0, "signing again");
        }
        self.machine = new_machine(&self.set, self.me, signer, tip);
        self.timers.cancel_rounds();
        self.inputs.clear();
        let journal = if self.signing { std::mem::take(&mut self.replay) } else { Vec::new() };
        self.queue_input(Input::Start { journal });
        let connected = self.connected.iter().map(|peer| Input::PeerConnected(*peer));
        self.inputs.extend(connected);
    }
}
