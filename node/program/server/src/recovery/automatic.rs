//! Recovers the chain without commands, where its members have configured that. The first validator
//! makes the document. Each one approves it only if its own questions to all lead to the same block.

use std::{sync::Arc, time::Duration};

use cairn_ledger::recovery::{Document, Terms};
use cairn_mesh::Peer;

use super::{ChainRecovery, RecoveryEpoch};
use cairn_api::RecoveryRequest;

const LOOK_EVERY: Duration = Duration::from_secs(1);

/// How often in a row all validators must be connected, without a quorum. A federation that starts has
/// one before.
const LOOKS: u32 = 12;

/// The pause after an attempt that failed.
const RETRY_AFTER: Duration = Duration::from_secs(3);

/// Later rounds need a member, so that a liar cannot use them up.
const ROUNDS: u32 = 100;

/// Runs as long as an epoch lasts.
pub(crate) async fn recover_when_due(recovery: Arc<ChainRecovery>) {
    let mut looks = 0;
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let Ok(epoch) = recovery.epoch() else { continue };
        looks = if recovery.is_stuck(&epoch) { LOOKS.min(looks + 1) } else { 0 };
        let expected = if looks == LOOKS { recovery.expect(&epoch).await } else { Ok(None) };
        *recovery.expected.lock() = expected.clone().ok().flatten();
        let problem = match expected {
            Ok(Some((document, due))) => recovery.recover(&epoch, document, &due).await.err(),
            Ok(None) => None,
            Err(why) => Some(why),
        };
        let known = std::mem::replace(&mut *recovery.problem.lock(), problem.clone());
        if let Some(why) = problem {
            if known.as_ref() != Some(&why) {
                tracing::warn!(target: "cairn_node::node", why, "the chain is not recovered yet");
            }
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }
}

impl ChainRecovery {
    /// Whether all validators are connected, and those that vote are no quorum.
    fn is_stuck(&self, epoch: &RecoveryEpoch) -> bool {
        let connected = epoch.mesh.connected();
        let mut all = (0..).zip(epoch.set.validators());
        let are_all_here = all.all(|(peer, _)| epoch.is_me(peer) || connected.contains(&peer));
        epoch.own().is_ok() && are_all_here && self.status.borrow().quorum_margin < 0
    }

    /// Whether this validator approves a document without its member.
    pub(super) fn check_automatic(&self, document: &Document) -> Result<(), String> {
        let (epoch, expected) = (self.epoch()?, self.expected.lock().clone());
        // Promises of fewer than a quorum would only keep the chain from going on.
        let expected = expected
            .filter(|(_, due)| self.is_stuck(&epoch) && epoch.is_quorum(due.iter().copied()));
        let (expected, _) = expected.ok_or("its member has not signed")?;
        let header = |it: &Document| it.block().map(|block| block.header).ok();
        let latest = expected.terms().map_or(0, |terms| terms.round);
        let is_expected = |Terms { round, without, discards }: &Terms| {
            *round <= latest && without.is_empty() && discards.is_empty()
        };
        if header(document) == header(&expected) && document.terms().is_some_and(is_expected) {
            Ok(())
        } else {
            Err("its own questions to the validators lead to another document".to_owned())
        }
    }

    /// The document that this validator would make, and the validators that have one too. `None` if no key
    /// is lost and no recovery was begun.
    async fn expect(&self, epoch: &RecoveryEpoch) -> Result<Option<(Document, Vec<Peer>)>, String> {
        let reports = self.survey(&[]).await?;
        if reports.iter().all(|(_, report)| report.can_sign && report.round.is_none()) {
            return Ok(None);
        }
        if let Some((peer, _)) = reports.iter().find(|(_, report)| report.is_retired) {
            let name = &epoch.set.validators()[usize::from(*peer)].name;
            return Err(format!(
                "{name} runs with a key that was replaced: start its replacement, or restart it if it has none"
            ));
        }
        let document = self.draft(&reports, RecoveryRequest::default()).await?;
        if document.terms().is_none_or(|terms| terms.round >= ROUNDS) {
            return Err(format!("{ROUNDS} rounds have failed: recover by command"));
        }
        let due = reports.iter().filter(|(peer, report)| report.is_due || epoch.is_me(*peer));
        Ok(Some((document, due.map(|(peer, _)| *peer).collect())))
    }

    /// Every validator looks, so that its status says what is missing. Only the first one acts.
    async fn recover(
        &self,
        epoch: &RecoveryEpoch,
        document: Document,
        due: &[Peer],
    ) -> Result<(), String> {
        if !due.contains(&0) || !epoch.is_quorum(due.iter().copied()) {
            let first = &epoch.set.validators()[0].name;
            return Err(format!(
                "{first} and validators with more than two thirds of the voting power must recover automatically, and have had no quorum for {LOOKS} s"
            ));
        }
        if epoch.is_me(0) {
            self.complete(document).await?;
        }
        Ok(())
    }
}
