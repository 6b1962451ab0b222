//! Recovers the chain without commands, where its members have configured that. The first validator
//! makes the document. Each one decides by itself whether to approve it.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use cairn_ledger::recovery::{Document, Terms};

use super::{ChainRecovery, RecoveryEra};
use crate::api::RecoveryRequest;

const LOOK_EVERY: Duration = Duration::from_secs(1);

/// How often in a row all validators must be connected, without a quorum. A federation that starts has
/// one before.
const LOOKS: u32 = 12;

/// The pause after an attempt that failed.
const RETRY_AFTER: Duration = Duration::from_secs(3);

/// Later rounds need a member, so that a liar cannot use them up.
const ROUNDS: u32 = 100;

/// Runs as long as an era lasts.
pub(in crate::node) async fn recover_when_due(recovery: Arc<ChainRecovery>) {
    let mut looks = 0;
    recovery.is_due.store(false, Relaxed);
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let Ok(era) = recovery.era() else { continue };
        looks = if recovery.is_stuck(&era) { LOOKS.min(looks + 1) } else { 0 };
        recovery.is_due.store(looks == LOOKS, Relaxed);
        let problem = match looks == LOOKS {
            true => recovery.recover(&era).await.err(),
            false => None,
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
    pub(super) fn is_due(&self) -> bool {
        self.is_due.load(Relaxed)
    }

    /// Whether all validators are connected, and those that vote are no quorum.
    fn is_stuck(&self, era: &RecoveryEra) -> bool {
        let connected = era.mesh.connected();
        let mut all = (0..).zip(era.set.validators());
        let are_all_here = all.all(|(peer, _)| peer == era.me || connected.contains(&peer));
        era.own().is_ok() && are_all_here && self.status.borrow().quorum_margin < 0
    }

    /// Whether this validator approves a document without its member.
    pub(super) fn check_automatic(&self, document: &Document) -> Result<(), String> {
        let needs_member = |Terms { round, without, discards }: &Terms| {
            *round >= ROUNDS || !without.is_empty() || !discards.is_empty()
        };
        if !self.is_due() || !self.is_stuck(&*self.era()?) {
            Err("its member has not signed".to_owned())
        } else if document.terms().is_none_or(needs_member) {
            Err("this recovery needs its member: recover by command".to_owned())
        } else {
            Ok(())
        }
    }

    /// Every validator looks, so that its status says what is missing. Only the first one acts.
    async fn recover(&self, era: &RecoveryEra) -> Result<(), String> {
        let reports = self.survey(&[]).await?;
        if reports.iter().all(|(_, it)| it.registration.is_none() && it.round.is_none()) {
            return Ok(());
        }
        let due = reports.iter().filter(|(_, report)| report.is_due).map(|(peer, _)| *peer);
        if !due.clone().any(|peer| peer == 0) || !era.is_quorum(due) {
            let first = &era.set.validators()[0].name;
            return Err(format!(
                "{first} and validators with more than two thirds of the voting power must recover automatically, and have had no quorum for {LOOKS} s"
            ));
        }
        let document = self.draft(&reports, RecoveryRequest::default()).await?;
        self.check_automatic(&document)?;
        if era.me == 0 {
            self.complete(document).await?;
        }
        Ok(())
    }
}
