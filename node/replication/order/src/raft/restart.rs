//! Runs from the start of a member until its log is known to be complete. Asks the other members
//! which entries they know of it, and limits its part in Raft as [`recovery`](super::recovery)
//! requires.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use cairn_ledger::encoding::{DecodeError, Reader, Writer};
use cairn_mesh::{AskError, Peer};
use cairn_metrics::Counter;
use openraft::raft::VoteRequest;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::{
    Member,
    directory::gone_back,
    network::Request,
    others::Others,
    receiver::TERM_JUMP_MAX,
    recovery::{Answer, Recovery, WAIT},
    types::{
        LogId, NUMBER_MAX, Vote, log_id, read_optional, read_vote, write_optional, write_vote,
    },
};

/// The pauses between requests to the others: at first, and once this member only waits for some
/// that are unreachable.
const PAUSE: Duration = Duration::from_millis(50);
const LONG_PAUSE: Duration = Duration::from_secs(1);

/// What a member may do in Raft until its log is complete.
pub(super) struct Participation(Mutex<State>);

struct State {
    /// `None` once the log is complete.
    recovery: Option<Recovery<LogId>>,
    /// Whether the newest known vote was adopted, so that a leader's messages may be handled; and
    /// whether enough others had answered by then to vote.
    may_follow: bool,
    may_vote: bool,
    /// The members whose answers were compared with the log.
    compared: BTreeSet<Peer>,
    has_waited: bool,
}

impl Participation {
    pub(super) fn new(recovery: Recovery<LogId>) -> Self {
        let may_follow = recovery.may_follow();
        Self(Mutex::new(State {
            recovery: Some(recovery),
            may_follow,
            may_vote: false,
            compared: BTreeSet::new(),
            has_waited: false,
        }))
    }

    /// Whether this member may handle messages of this leader. The leader's own answer comes first:
    /// its entries would hide that the log had lost some.
    pub(super) fn may_follow(&self, leader: Peer) -> bool {
        let state = self.0.lock();
        let is_compared = state.has_waited || state.compared.contains(&leader);
        state.may_follow && (state.recovery.is_none() || is_compared)
    }

    /// Whether it may vote for a candidate whose log ends at this entry. openraft also compares the
    /// entry with the end of this member's log.
    pub(super) fn permits(&self, candidate: Option<LogId>) -> bool {
        let state = self.0.lock();
        let permits = |recovery: &Recovery<LogId>| state.may_vote && recovery.permits(candidate);
        state.recovery.as_ref().is_none_or(permits)
    }

    /// The newest entry that this member may have lost.
    pub(super) fn had(&self) -> Option<LogId> {
        self.0.lock().recovery.as_ref()?.had()
    }

    /// Describes why this member does not vote now. `last` is the last entry of its log.
    pub(super) fn describe(&self, last: Option<LogId>) -> Option<String> {
        let state = self.0.lock();
        let recovery = state.recovery.as_ref()?;
        if !recovery.may_vote() {
            return Some("elects no leader before more validators answer".to_owned());
        }
        let lacks = recovery.required().filter(|required| Some(*required) > last)?;
        Some(format!("elects no leader before it has entry {} again", lacks.index))
    }
}

pub(super) fn encode(answer: &Answer<LogId>) -> Vec<u8> {
    let mut writer = Writer::default();
    write_vote(&mut writer, &Vote::new(answer.vote.0, answer.vote.1));
    for entry in [&answer.last, &answer.lost, &answer.had] {
        write_optional(&mut writer, entry.as_ref());
    }
    writer.finish()
}

fn decode(bytes: &[u8]) -> Result<Answer<LogId>, DecodeError> {
    let mut reader = Reader::new("raft answer", bytes);
    let vote = read_vote(&mut reader)?.leader_id;
    let mut entry = || read_optional(&mut reader);
    let last = entry()?;
    let lost = entry()?;
    let had = entry()?;
    reader.finish()?;
    Ok(Answer { last, lost, had, vote: (vote.term, vote.node_id) })
}

/// Sends requests to the others until this member's log is complete.
pub(super) struct Inquiry {
    pub(super) member: Arc<Member>,
    pub(super) others: Others,
    /// Counts logs that lost entries.
    pub(super) recoveries: Counter,
    /// Whether the current loss has been counted.
    pub(super) is_counted: bool,
    /// Whether an independent log began empty. It has lost nothing, whatever the others remember.
    pub(super) is_new: bool,
}

impl Inquiry {
    pub(super) async fn run(mut self) {
        let begun = Instant::now();
        loop {
            self.ask().await;
            let has_waited = begun.elapsed() >= WAIT;
            let compared = self.with(|recovery| recovery.answered_by()).unwrap_or_default();
            self.look(has_waited);
            self.adopt_newest_vote(has_waited, compared).await;
            if self.is_over(has_waited) {
                return;
            }
            sleep(if has_waited { LONG_PAUSE } else { PAUSE }).await;
        }
    }

    fn with<T>(&self, look: impl FnOnce(&mut Recovery<LogId>) -> T) -> Option<T> {
        self.member.participation.0.lock().recovery.as_mut().map(look)
    }

    /// Sends a request to all other members. One that has answered may have lost entries since.
    async fn ask(&self) {
        let mut asking = self.others.ask(&Request::Recover, self.others.peers());
        while let Some(answered) = asking.join_next().await {
            match answered {
                Ok((peer, Ok(answer))) => {
                    if let Some(answer) = decode(&answer).ok().filter(|it| self.is_credible(it)) {
                        self.with(|recovery| recovery.answered(peer, Some(answer)));
                    }
                }
                Ok((peer, Err(AskError::Declined { .. }))) => {
                    // Beside an independent log, a validator that declines uses another order.
                    let answer = self.member.is_independent().then(Answer::default);
                    self.with(|recovery| recovery.answered(peer, answer));
                }
                Ok((_, Err(AskError::Disconnected(_) | AskError::Silent(_)))) | Err(_) => {}
            }
        }
    }

    /// Rejects terms that are too high, as for any message. After accepting one, no further
    /// election would be possible.
    fn is_credible(&self, answer: &Answer<LogId>) -> bool {
        let most = self.member.raft.metrics().borrow().current_term.saturating_add(TERM_JUMP_MAX);
        let ids = [answer.last, answer.lost, answer.had].into_iter().flatten();
        answer.vote.0 <= most && ids.into_iter().all(|id| id.leader_id.term <= most)
    }

    /// Compares the answers with the log.
    fn look(&mut self, has_waited: bool) {
        let last = self.member.log.last();
        let (had, lost, left) = self
            .with(|recovery| {
                if has_waited {
                    recovery.waited();
                }
                (recovery.had(), recovery.give_up_lost(), recovery.had())
            })
            .unwrap_or_default();
        if self.is_new {
            return;
        }
        if let Some(had) = had.filter(|had| Some(*had) > last && !self.is_counted) {
            self.is_counted = true;
            report_loss(&self.recoveries, &gone_back(had, last));
        }
        if let Some(lost) = lost.filter(|lost| Some(*lost) > last) {
            // An error can be ignored: it also affects the log, and that ends the process.
            drop(self.member.log.newest().set_lost(left.filter(|left| Some(*left) > last)));
            tracing::warn!(
                target: "cairn_node::order::raft", entry = lost.index,
                "no validator has the last entries of the ordered log any more: goes on without them"
            );
        }
    }

    /// Adopts the newest vote of the others, because this member may have lost its own.
    async fn adopt_newest_vote(&self, has_waited: bool, compared: Vec<Peer>) {
        let Some((may_follow, may_vote, (term, candidate))) =
            self.with(|it| (it.may_follow(), it.may_vote(), it.newest_vote()))
        else {
            return;
        };
        let newest = Vote::new(term, candidate);
        let own = self.member.raft.server_metrics().borrow().vote.leader_id;
        if may_follow && newest.leader_id > own {
            // This vote changes nothing for the candidate, because its election is over.
            let any_log = log_id(NUMBER_MAX, 0, NUMBER_MAX);
            let adopted = self.member.raft.vote(VoteRequest::new(newest, Some(any_log))).await;
            if !adopted.is_ok_and(|answer| answer.vote_granted) {
                return;
            }
        }
        let mut state = self.member.participation.0.lock();
        state.may_follow |= may_follow;
        state.may_vote |= may_vote;
        state.has_waited |= has_waited;
        state.compared.extend(compared);
    }

    fn is_over(&self, has_waited: bool) -> bool {
        let last = self.member.log.last();
        // No block needs the entries of an independent log, so they are not worth a longer wait.
        let gives_up = has_waited && self.member.is_independent();
        let mut state = self.member.participation.0.lock();
        let is_over =
            state.may_vote && state.recovery.as_ref().is_none_or(|it| gives_up || it.is_over(last));
        if is_over {
            state.recovery = None;
        }
        drop(state);
        if is_over && self.is_counted {
            tracing::info!(target: "cairn_node::order::raft", "the ordered log is complete again");
        }
        is_over
    }
}

/// Logs and counts that this member's log lost entries.
pub(super) fn report_loss(recoveries: &Counter, why: &str) {
    recoveries.inc();
    tracing::warn!(
        target: "cairn_node::order::raft", why,
        "the ordered log lost entries: gets them from the other validators, and elects no leader without them"
    );
}
