//! Chooses the source of the next blocks. Pure.
//!
//! The source that has sent the fewest blocks has the turn. At the tip it holds the request until it has
//! the block. If others have that block and the answer is late, a *hedged* request goes to one of them.

use std::{collections::VecDeque, time::Duration};

use cairn_api_types::SourceState;

use crate::{
    sources::{Source, Sources},
    wire::BLOCKS_WAIT,
};

/// An answer is late after this time plus three times the usual one.
const GRACE_MIN: Duration = Duration::from_millis(40);

/// The further wait if the sources that report the block have at most a third of the power.
const UNCONFIRMED_GRACE: Duration = Duration::from_secs(1);

/// A source that failed is asked for the same block again after this time.
const RETRY_AFTER: Duration = Duration::from_millis(500);

/// Processes with unknown keys get turns when the observer has not been current for so long. They may
/// be validators whose election it has not reached.
const STRANGERS_AFTER: Duration = Duration::from_secs(3);

/// The number of last answers that give the usual time.
const SAMPLES: usize = 8;

/// A source sends its part of the chain in at least so many turns.
const TURNS_PER_SOURCE: u64 = 8;

const BLOCKS_PER_TURN_MAX: u16 = 256;

/// Why a request brought no block.
#[derive(Debug)]
pub(crate) enum Undelivered {
    /// The source answered that it has no such block.
    NoBlock,
    /// The source declined or did not answer, for this reason.
    Failed(String),
    /// The source's answer is not the next block of this chain, for this reason.
    Lie(String),
}

/// One request for the next block.
#[derive(Debug)]
struct Attempt {
    address: String,
    asked: Duration,
    is_hedged: bool,
    /// `None` while the request is open.
    failed_at: Option<Duration>,
}

/// The order in which sources are asked, the least first. Earlier fields decide.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Preference {
    state: SourceState,
    is_stranger: bool,
    had_last_turn: bool,
    credit: u64,
}

/// The requests for the next block.
#[derive(Debug, Default)]
pub(crate) struct Turns {
    attempts: Vec<Attempt>,
    /// Since when the next block is known to exist.
    known_since: Option<Duration>,
    /// The source of the last answer. It has no two turns in a row, however few blocks it sends.
    last_address: Option<String>,
    /// How long the last answers took after their block was known to exist, the newest first.
    durations: VecDeque<Duration>,
}

impl Turns {
    /// Returns the address to ask now, if any, and counts it as asked. Call it after each report, and several times
    /// within the grace.
    pub(crate) fn choose_source(&mut self, sources: &Sources, now: Duration) -> Option<String> {
        if sources.best_height() > sources.height() {
            self.known_since.get_or_insert(now);
        }
        self.attempts.retain(|attempt| {
            attempt.failed_at.is_none_or(|failed_at| now < failed_at + RETRY_AFTER)
        });
        // A request is hedged if an ordinary one is open.
        let is_hedged = self.open_attempts().any(|attempt| !attempt.is_hedged);
        let last_asked =
            self.open_attempts().map(|attempt| attempt.asked).max().unwrap_or_default();
        let grace = self.grace();
        let is_due = |source: &Source| {
            let Some(ahead_since) = source.ahead_since() else {
                // A validator that lacks the block holds an ordinary request until it has the block.
                return !is_hedged && sources.validator(source).is_some();
            };
            if !is_hedged {
                return true;
            }
            match self.known_since {
                Some(known_since) => now >= known_since.max(last_asked) + grace,
                None => now >= ahead_since.max(last_asked) + grace + UNCONFIRMED_GRACE,
            }
        };
        let candidates = sources.by_address.iter().filter(|(address, source)| {
            source.last_report.is_some() && is_due(source) && self.find_attempt(address).is_none()
        });
        let (address, _) = candidates.min_by_key(|(address, source)| Preference {
            state: sources.fault(source, now).map_or(SourceState::Serving, |fault| fault.state),
            is_stranger: sources.validator(source).is_none()
                && sources.is_current(STRANGERS_AFTER, now),
            had_last_turn: self.last_address.as_ref() == Some(*address),
            credit: source.credit,
        })?;
        self.attempts.push(Attempt {
            address: address.clone(),
            asked: now,
            is_hedged,
            failed_at: None,
        });
        Some(address.clone())
    }

    /// The number of blocks to ask for: a small part of those that one source sends in all, so that all sources send
    /// nearly the same number.
    pub(crate) fn blocks_per_turn(sources: &Sources) -> u16 {
        let fetched: u64 = sources.by_address.values().map(|source| source.blocks).sum();
        let missing = sources.best_height().0 - sources.height().0;
        let turns = TURNS_PER_SOURCE * sources.set.validators().len() as u64;
        let blocks = fetched.saturating_add(missing) / turns;
        u16::try_from(blocks).unwrap_or(u16::MAX).clamp(1, BLOCKS_PER_TURN_MAX)
    }

    /// Notes that a request has ended without a block.
    pub(crate) fn note_failure(
        &mut self,
        sources: &mut Sources,
        address: &str,
        failure: Undelivered,
        now: Duration,
    ) {
        let Some(index) = self.find_attempt(address) else { return };
        self.attempts[index].failed_at = Some(now);
        let has_waited = now >= self.attempts[index].asked + BLOCKS_WAIT / 2;
        let next = sources.height().next();
        let Some(source) = sources.by_address.get_mut(address) else { return };
        match failure {
            // The chain is idle, and the source keeps its turn.
            Undelivered::NoBlock if has_waited && source.ahead_since().is_none() => {
                self.attempts.remove(index);
            }
            Undelivered::NoBlock => {
                source.note_missed_turn(format!("it withholds block {next}"), now)
            }
            Undelivered::Failed(why) => source.note_missed_turn(why, now),
            Undelivered::Lie(why) => source.note_lie(why, now),
        }
    }

    /// Notes that a source has sent so many certified blocks, which are not stored yet. The other requests end.
    pub(crate) fn note_delivery(
        &mut self,
        sources: &mut Sources,
        address: &str,
        blocks: u64,
        now: Duration,
    ) {
        let grace = self.grace();
        let next = sources.height().next();
        let known_since = self.known_since.take();
        for attempt in self.attempts.drain(..).filter(|attempt| attempt.failed_at.is_none()) {
            let Some(source) = sources.by_address.get_mut(&attempt.address) else { continue };
            // The report of one other source does not make a source late. Its own report does.
            let own_due = source.ahead_since().map(|since| since + UNCONFIRMED_GRACE);
            let delay = match known_since.or(own_due) {
                Some(due) => now.saturating_sub(due.max(attempt.asked)),
                None => Duration::ZERO,
            };
            if attempt.address == address {
                source.note_delivery(blocks);
                self.durations.truncate(SAMPLES - 1);
                self.durations.push_front(delay);
            } else if delay >= grace {
                let ms = delay.as_millis();
                source.note_missed_turn(format!("it had not sent block {next} after {ms} ms"), now);
            }
        }
        self.last_address = Some(address.to_owned());
        Self::add_credit(sources, address, blocks);
    }

    /// Credits all addresses of the validator that has sent blocks, and raises the credit of every other source to two
    /// turns below its earlier one.
    fn add_credit(sources: &mut Sources, address: &str, blocks: u64) {
        let Some(&Source { member_key, credit, .. }) = sources.by_address.get(address) else {
            return;
        };
        let floor = credit.saturating_sub(2 * u64::from(Self::blocks_per_turn(sources)));
        for source in sources.by_address.values_mut() {
            if source.member_key == member_key {
                source.credit = credit + blocks;
            } else {
                source.credit = source.credit.max(floor);
            }
        }
    }

    fn open_attempts(&self) -> impl Iterator<Item = &Attempt> {
        self.attempts.iter().filter(|attempt| attempt.failed_at.is_none())
    }

    fn find_attempt(&self, address: &str) -> Option<usize> {
        self.attempts.iter().position(|attempt| attempt.address == address)
    }

    /// The time after which an answer is late.
    fn grace(&self) -> Duration {
        let mut sorted = Vec::from(self.durations.clone());
        sorted.sort_unstable();
        // The usual time is the lower median, which a source with every second turn cannot raise.
        let middle = sorted.len().saturating_sub(1) / 2;
        let usual = sorted.get(middle).copied().unwrap_or_default();
        GRACE_MIN + 3 * usual
    }
}
