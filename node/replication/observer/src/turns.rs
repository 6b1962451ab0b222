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

const BLOCKS_PER_TURN_MAX: u16 = 256;

/// Why a request brought no block.
#[derive(Debug)]
pub(crate) enum Undelivered {
    /// The source says that there is none.
    NoBlock,
    /// It declined, or did not answer.
    Failed(String),
    /// Its answer is not the next block of this chain.
    Lie(String),
}

#[derive(Debug)]
struct Attempt {
    address: String,
    asked: Duration,
    is_hedged: bool,
    failed: Option<Duration>,
}

/// The requests for the next block.
#[derive(Debug, Default)]
pub(crate) struct Turns {
    attempts: Vec<Attempt>,
    /// Since when the next block is known to exist.
    known_since: Option<Duration>,
    /// The source of the last answer. It has no two turns in a row, however few blocks it sends.
    last: Option<String>,
    durations: VecDeque<Duration>,
}

impl Turns {
    /// The address to ask now, if any. Call it after each report, and some times within the grace.
    pub(crate) fn next(&mut self, sources: &Sources, now: Duration) -> Option<String> {
        if sources.best_height() > sources.height() {
            self.known_since.get_or_insert(now);
        }
        self.attempts.retain(|it| it.failed.is_none_or(|at| now < at + RETRY_AFTER));
        let open = || self.attempts.iter().filter(|it| it.failed.is_none());
        let is_hedged = open().any(|it| !it.is_hedged);
        let asked = open().map(|it| it.asked).max().unwrap_or_default();
        let grace = self.grace();
        let is_due = |source: &Source| match (source.ahead_since(), self.known_since) {
            (None, _) => !is_hedged && sources.validator(source).is_some(),
            (Some(_), _) if !is_hedged => true,
            (Some(_), Some(known)) => now >= known.max(asked) + grace,
            (Some(since), None) => now >= since.max(asked) + grace + UNCONFIRMED_GRACE,
        };
        let candidates = sources.all.iter().filter(|(address, source)| {
            source.last.is_some()
                && is_due(source)
                && self.attempts.iter().all(|it| it.address != **address)
        });
        let (address, _) = candidates.min_by_key(|(address, source)| {
            let state = sources.fault(source, now).map_or(SourceState::Serving, |it| it.0);
            let is_stranger =
                sources.validator(source).is_none() && sources.is_current(STRANGERS_AFTER, now);
            (state, is_stranger, self.last.as_ref() == Some(*address), source.credit)
        })?;
        self.attempts.push(Attempt {
            address: address.clone(),
            asked: now,
            is_hedged,
            failed: None,
        });
        Some(address.clone())
    }

    /// The number of blocks to ask for: an eighth of one source's share, so that the shares stay close.
    pub(crate) fn blocks_per_turn(sources: &Sources) -> u16 {
        let fetched: u64 = sources.all.values().map(|it| it.blocks).sum();
        let all = fetched.saturating_add(sources.best_height().0 - sources.height().0);
        let part = all / (8 * sources.set.validators().len() as u64);
        u16::try_from(part).unwrap_or(u16::MAX).clamp(1, BLOCKS_PER_TURN_MAX)
    }

    /// A request has ended without a block.
    pub(crate) fn failed(
        &mut self,
        sources: &mut Sources,
        (address, why): (&str, Undelivered),
        now: Duration,
    ) {
        let Some(at) = self.attempts.iter().position(|it| it.address == address) else { return };
        self.attempts[at].failed = Some(now);
        let has_waited = now >= self.attempts[at].asked + BLOCKS_WAIT / 2;
        let next = sources.height().next();
        let Some(source) = sources.all.get_mut(address) else { return };
        match why {
            // The chain is idle, and the source keeps its turn.
            Undelivered::NoBlock if has_waited && source.ahead_since().is_none() => {
                self.attempts.remove(at);
            }
            Undelivered::NoBlock => source.missed_turn(format!("it withholds block {next}"), now),
            Undelivered::Failed(why) => source.missed_turn(why, now),
            Undelivered::Lie(why) => source.lied(why, now),
        }
    }

    /// A source has sent so many certified blocks, which are not stored yet. The other requests end.
    pub(crate) fn delivered(
        &mut self,
        sources: &mut Sources,
        (address, blocks): (&str, u64),
        now: Duration,
    ) {
        let grace = self.grace();
        let next = sources.height().next();
        let known = self.known_since.take();
        for attempt in self.attempts.drain(..).filter(|it| it.failed.is_none()) {
            let Some(source) = sources.all.get_mut(&attempt.address) else { continue };
            // The word of one other source does not make a source late. Its own does.
            let due = known.or(source.ahead_since().map(|since| since + UNCONFIRMED_GRACE));
            let took = due.map_or(Duration::ZERO, |due| now.saturating_sub(due.max(attempt.asked)));
            if attempt.address == address {
                source.served(blocks);
                self.durations.truncate(SAMPLES - 1);
                self.durations.push_front(took);
            } else if took >= grace {
                let ms = took.as_millis();
                source.missed_turn(format!("it had not sent block {next} after {ms} ms"), now);
            }
        }
        self.last = Some(address.to_owned());
        let Some(&Source { key, credit, .. }) = sources.all.get(address) else { return };
        let floor = credit.saturating_sub(2 * u64::from(Self::blocks_per_turn(sources)));
        for source in sources.all.values_mut() {
            source.credit =
                if source.key == key { credit + blocks } else { source.credit.max(floor) };
        }
    }

    /// The usual time is the lower median, which a source with every second turn cannot raise.
    fn grace(&self) -> Duration {
        let mut sorted = Vec::from(self.durations.clone());
        sorted.sort_unstable();
        GRACE_MIN + 3 * sorted.get(sorted.len().saturating_sub(1) / 2).copied().unwrap_or_default()
    }
}
