//! Works towards the validators and the protocol that this validator's member wants, and reports what
//! holds that up.

mod desired;
mod elections;
mod observers;
mod registration;
mod upgrade;

use std::{sync::Arc, time::Duration};

use cairn_ledger::{ids::Height, json::Strictness, transaction};
use cairn_mempool::{ClientId, Mempool};
use parking_lot::Mutex;
use tokio::{task::block_in_place, time::sleep};

use self::elections::Progress;
pub use self::elections::{RunningMembers, power_advice};
pub(crate) use self::{
    desired::{is_left_out, note_members},
    elections::Elections,
    observers::ObserverEnrolments,
    registration::Registration,
    upgrade::{ConsentSigner, Upgrader},
};
use crate::LOG_TARGET;

/// The interval between two attempts.
const ATTEMPT_EVERY: Duration = Duration::from_secs(1);

/// Why the desired members, protocol or observers cannot be reached, for the status. It outlives an epoch.
pub(super) type ElectionProblem = Arc<Mutex<Option<String>>>;

/// Runs as long as an epoch lasts. An upgrade waits for all validators, so elections go on beside it.
pub(super) async fn run(
    elections: Option<Elections>,
    upgrader: Option<Upgrader>,
    shown: ElectionProblem,
) {
    // The problem of each part. The status shows the first.
    const ELECTIONS: usize = 0;
    const UPGRADE: usize = 1;
    let problems = Mutex::new([None, None]);
    let report = |part: usize, problem: Option<String>| {
        let mut problems = problems.lock();
        if let Some(why) = &problem
            && !problems.contains(&problem)
        {
            tracing::warn!(target: LOG_TARGET, why, "a change of the federation cannot go on");
        }
        problems[part] = problem;
        *shown.lock() = problems.iter().flatten().next().cloned();
    };
    let elect = async {
        let Some(elections) = &elections else { return };
        let mut progress = Progress::default();
        loop {
            sleep(ATTEMPT_EVERY).await;
            report(ELECTIONS, block_in_place(|| elections.compare(&mut progress)).err());
        }
    };
    let upgrade = async {
        let Some(upgrader) = &upgrader else { return };
        let mut unapproved_at = Height(0);
        loop {
            sleep(ATTEMPT_EVERY).await;
            report(UPGRADE, upgrader.attempt(&mut unapproved_at).await.err());
        }
    };
    tokio::join!(elect, upgrade);
}

/// Submits a transaction of this validator. If the mempool is full, the next attempt may find room.
pub(crate) fn submit(bytes: impl Into<Arc<[u8]>>, mempool: &Mempool) {
    let parsed = transaction::parse(bytes.into(), Strictness::Strict);
    let admitted = transaction::admit(vec![parsed.expect("this validator built it")]);
    let _ = mempool.submit_all(
        ClientId::Node,
        admitted.into_iter().flatten().map(Arc::new).collect(),
        None,
    );
}
