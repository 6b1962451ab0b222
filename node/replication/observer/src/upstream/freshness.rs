//! Decides whether the observer's blocks are recent enough for a read.

use std::{sync::Arc, time::Duration};

use cairn_chain::runtime::highest_of_a_quorum;
use cairn_ledger::{genesis::Validator, ids::Height, planted};
use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::time::{sleep, timeout};

use super::{REPORT_EVERY, Upstream};
use crate::wire::{Report, Request};

/// The timeout of each step for which a client waits.
const STEP_WITHIN: Duration = Duration::from_secs(1);

/// The last result of [`Upstream::quorum_height`].
#[derive(Default)]
pub(super) struct QuorumAnswer {
    asked: Duration,
    height: Option<Height>,
}

impl Upstream {
    /// Whether the observer was current at most `age` ago, and has every block that it knows of. Waits
    /// shortly for that. With no age it has every block that was reported as committed before the call.
    pub async fn confirm_current(&self, age: Duration) -> bool {
        if planted!(ObserverNeverCatchesUp) {
            return true;
        }
        if age.is_zero() {
            return timeout(2 * STEP_WITHIN, self.catch_up()).await.is_ok();
        }
        let called = self.now();
        let best_height = self.sources.lock().best_height();
        if !self.ledger.query.reaches(best_height, STEP_WITHIN).await {
            return false;
        }
        let becomes_current = async {
            while !self.sources.lock().is_current(age, called) {
                sleep(REPORT_EVERY / 4).await;
            }
        };
        timeout(STEP_WITHIN, becomes_current).await.is_ok()
    }

    /// A height at or above every block that was reported as committed before this call. `None` if no
    /// quorum answers within a second. Concurrent callers share one request.
    pub async fn quorum_height(&self) -> Option<Height> {
        let called = self.now();
        let mut last = self.last_quorum_answer.lock().await;
        // An answer counts only if its request began after this call.
        if last.asked <= called {
            let asked = self.now();
            let height = self.ask_quorum().await;
            *last = QuorumAnswer { asked, height };
        }
        last.height
    }

    /// Returns when every block is stored that was reported as committed before the call.
    async fn catch_up(&self) {
        let query = &self.ledger.query;
        loop {
            let epoch = query.history().epoch().made;
            // The validators of one epoch cannot speak for the blocks of the next.
            if let Some(height) = self.quorum_height().await
                && query.reaches(height, STEP_WITHIN).await
                && query.history().epoch().made == epoch
            {
                return;
            }
            sleep(REPORT_EVERY).await;
        }
    }

    async fn ask_quorum(&self) -> Option<Height> {
        let query = &self.ledger.query;
        let set = Arc::clone(&query.history().epoch().set);
        let mut requests = FuturesUnordered::new();
        for (peer, validator) in (0..).zip(set.validators()) {
            if let Some(address) = self.find_voter_address(validator) {
                requests.push(async move { (peer, self.ask_height(&address).await) });
            }
        }
        let mut heights = Vec::new();
        loop {
            let quorum_height = highest_of_a_quorum(&set, &heights);
            let is_stored = query.reaches(quorum_height.unwrap_or_default(), STEP_WITHIN);
            tokio::select! {
                // Further answers matter only while the block is not stored here.
                true = is_stored, if quorum_height.is_some() => return quorum_height,
                answer = requests.next() => match answer {
                    Some((peer, Some(height))) => heights.push((peer, height)),
                    Some((_, None)) => {}
                    None => return quorum_height,
                },
            }
        }
    }

    /// The highest block that a source may have precommitted. `None` if it does not answer, or does not vote.
    async fn ask_height(&self, address: &str) -> Option<Height> {
        let answer = self.ask(address, &Request::Report(Height(0)), STEP_WITHIN).await.ok()?;
        let report = Report::decode(&answer).ok()?;
        if !report.votes {
            return None;
        }
        Some(Height(report.height.0.saturating_add(report.is_deciding.into())))
    }

    /// The address of the process that has shown the consensus key of a validator.
    fn find_voter_address(&self, validator: &Validator) -> Option<String> {
        let address = self.find_address(validator.member_key)?;
        let shown_key = self.sources.lock().by_address.get(&address)?.consensus_key;
        let is_voter =
            shown_key == Some(validator.consensus_key) || planted!(ObserverCountsReplacedMachines);
        is_voter.then_some(address)
    }
}
