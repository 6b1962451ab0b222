//! The file in which a member lists its observers, and the changes that lead there.

mod listed;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use cairn_api::NodeStatus;
use cairn_base::{clock::Stopwatch, files, text, toml_text::parse_toml};
use cairn_keys::member::{Draft, MemberKey};
use cairn_ledger::{
    federation::{Federation, Observer, ObserverAction, ObserverChange},
    ids::{PublicKey, TransactionId},
    json::Strictness,
    refusal::Refusal,
    transaction,
};
use cairn_mempool::Mempool;
use cairn_query::Query;
use serde::Deserialize;
use tokio::{sync::watch, task::block_in_place, time::sleep};

use self::listed::ListedKeys;
use super::{ATTEMPT_EVERY, ElectionProblem, submit};

/// The name of the file beside that of the members. It counts if the configuration names no other.
const OBSERVERS_FILE: &str = "observers.toml";

/// The interval between two submissions of one change.
const RESUBMIT_EVERY: Duration = Duration::from_secs(10);

/// The content of the file. The table is required, because an empty file is one that is being written.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct DesiredObservers {
    observers: BTreeMap<String, PublicKey>,
}

impl DesiredObservers {
    /// Each change that leads there for the member of the validator `own`. Revocations come first: they free
    /// names and places.
    fn changes(&self, admitted: &[Observer], own: &str) -> Vec<(ObserverAction, PublicKey)> {
        let mut changes = Vec::new();
        let mut missing = self.observers.clone();
        for Observer { name, key, .. } in admitted.iter().filter(|it| it.is_of(own)) {
            if missing.get(name) == Some(key) {
                missing.remove(name);
                continue;
            }
            // A removed validator of the same organisation may have admitted it from the same file.
            if admitted.iter().any(|it| it.member_left && it.key == *key) {
                changes.push((ObserverAction::RevokeOrphaned, *key));
            }
            changes.push((ObserverAction::Revoke, *key));
        }
        changes.extend(missing.into_iter().map(|(name, key)| (ObserverAction::Admit(name), key)));
        changes
    }
}

/// Admits the keys in the file of this validator's member, and revokes those that leave it.
pub(crate) struct ObserverEnrolments {
    pub(crate) data: PathBuf,
    pub(crate) desired: Option<PathBuf>,
    pub(crate) desired_members: Option<PathBuf>,
    pub(crate) member: MemberKey,
    pub(crate) query: Arc<Query>,
    pub(crate) mempool: Arc<Mempool>,
    pub(crate) status: watch::Receiver<NodeStatus>,
    pub(crate) problem: ElectionProblem,
}

/// The last change that was submitted, and the time since.
type Submitted = Option<(ObserverChange, Stopwatch)>;

/// What one comparison leaves for the next.
#[derive(Default)]
struct LastComparison {
    submitted: Submitted,
    /// The member's admitted keys.
    admitted: BTreeSet<PublicKey>,
}

impl ObserverEnrolments {
    /// Runs as long as an epoch lasts.
    pub(crate) async fn run(self) {
        let beside = self.desired_members.as_ref().map(|it| it.with_file_name(OBSERVERS_FILE));
        let Some(path) = self.desired.clone().or(beside) else { return };
        let mut last = LastComparison::default();
        loop {
            sleep(ATTEMPT_EVERY).await;
            let problem = block_in_place(|| self.compare(&path, &mut last)).err();
            let problem = problem.map(|why| format!("{}: {why}", path.display()));
            let before = std::mem::replace(&mut *self.problem.lock(), problem.clone());
            if let Some(why) = problem.as_ref().filter(|_| problem != before) {
                tracing::warn!(target: "cairn_node::node", why, "the listed observers cannot be admitted or revoked");
            }
        }
    }

    /// Submits the first change that is possible. Fails for the first that is not, which holds up no other.
    fn compare(&self, path: &Path, last: &mut LastComparison) -> Result<(), String> {
        if self.desired.is_none() && !files::exists(path).map_err(|error| error.to_string())? {
            return Ok(());
        }
        let desired: DesiredObservers = parse_toml(&text::read(path).map_err(|it| it.to_string())?)
            .map_err(|why| {
                format!("{why}; write `[observers]`, and below it `NAME = \"PUBLICKEY\"`")
            })?;
        let tip = self.query.history().tip();
        let member = self.member.public();
        let own = tip.set().validators().iter().find(|it| it.member_key == member);
        let (Some(own), record) = (own, tip.record()) else { return Ok(()) };
        if !record.rules().has_observers() && !desired.observers.is_empty() {
            return Err(
                "observers need protocol 3: `cairn federation upgrade` approves it".to_owned()
            );
        }
        let previous = record.last_observer_change(&member);
        let admitted = record.observers().iter().filter(|it| it.is_of(&own.name));
        let mut listed =
            self.remember(&desired, admitted.map(|it| it.key).collect(), previous, last)?;
        let mut result = Ok(());
        let mut changes = desired.changes(record.observers(), &own.name);
        changes.retain(|(it, key)| matches!(it, ObserverAction::Admit(_)) || listed.contains(key));
        for (action, key) in changes {
            if listed.revoked.contains(&key) {
                let remedy = "remove its entry, or run `cairn observer admit`";
                result =
                    result.and(Err(format!("observer {key} was revoked by command: {remedy}")));
                continue;
            }
            let change = ObserverChange { action, key, previous };
            match self.check(record, &change) {
                Ok(()) => {
                    if listed.add_pending(key, previous) {
                        listed.write(&self.data)?;
                    }
                    return self.send(record, change, &mut last.submitted).and(result);
                }
                Err(why) => result = result.and(Err(format!("observer {key}: {why}"))),
            }
        }
        result
    }

    /// Stores the listed keys that are admitted, and notes those that a command has revoked.
    fn remember(
        &self,
        desired: &DesiredObservers,
        admitted: BTreeSet<PublicKey>,
        last_change: Option<TransactionId>,
        last: &mut LastComparison,
    ) -> Result<ListedKeys, String> {
        let stored = ListedKeys::read(&self.data)?;
        let mut listed = stored.clone();
        let own = last.submitted.as_ref().filter(|(it, _)| it.action == ObserverAction::Revoke);
        let ended = last.admitted.difference(&admitted);
        listed.revoked.extend(ended.filter(|key| own.is_none_or(|(it, _)| it.key != **key)));
        listed.update(&desired.observers.values().copied().collect(), &admitted, last_change);
        if listed != stored {
            listed.write(&self.data)?;
        }
        last.admitted = admitted;
        Ok(listed)
    }

    /// Checks a change without asking the signer.
    fn check(&self, record: &Federation, change: &ObserverChange) -> Result<(), Refusal> {
        let height = self.query.height();
        let draft = change.signed(record.set().chain(), height, &Draft(self.member.public()));
        let draft = transaction::parse(draft.into(), Strictness::Strict)?;
        record.check_observer_change(&draft)?;
        record.admits(height.next(), &draft)
    }

    fn send(
        &self,
        record: &Federation,
        change: ObserverChange,
        submitted: &mut Submitted,
    ) -> Result<(), String> {
        let is_pending = matches!(submitted, Some((last, since)) if *last == change && since.elapsed() < RESUBMIT_EVERY);
        if is_pending || !self.status.borrow().quorum {
            return Ok(());
        }
        let chain = record.set().chain();
        let height = self.query.height();
        let signed = self.member.sign_with(|member| change.signed(chain, height, member));
        submit(signed.map_err(|error| error.to_string())?, &self.mempool);
        let action = match change.action {
            ObserverAction::Admit(_) => "admit",
            ObserverAction::Revoke | ObserverAction::RevokeOrphaned => "revoke",
        };
        tracing::info!(target: "cairn_node::node", action, observer = %change.key, "changes its observers");
        *submitted = Some((change, Stopwatch::start()));
        Ok(())
    }
}
