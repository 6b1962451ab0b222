//! What the sources report, and what follows from it. Pure: times are durations since the start.
//!
//! The observer *was current* at time `t` if validators with a quorum of the power were asked at `t` or
//! later, and each named a block of the observer as its last. That quorum shares a correct validator with
//! every other quorum. So the observer has every block that a quorum had stored at `t`.
//!
//! A source speaks for a validator only after it has shown the consensus key that the observer's own chain
//! names. A replaced machine has the member key too, and may not know that it was replaced.
//!
//! A report counts from the time of its request. One that waited in a buffer, or for a stopped process,
//! is therefore old when it is read.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use cairn_api_types::SourceState;
use cairn_base::backoff::Backoff;
use cairn_ledger::{
    genesis::Validator,
    ids::{BlockId, Height, PublicKey},
    planted,
    quorum::{includes_correct, is_quorum},
    validator_set::ValidatorSet,
};

use crate::wire::{Report, SignedConfirmation};

/// A source has stopped answering if its last report was requested so long ago.
const SILENT_AFTER: Duration = Duration::from_secs(3);

/// A source lags if it lacks a block that the observer has had for so long.
const LAGS_AFTER: Duration = Duration::from_secs(1);

/// A report is false if the observer was current so long after it, without getting its block.
const FALSE_AFTER: Duration = Duration::from_secs(3);

/// The number of last blocks with which reports are compared.
const RECENT_MAX: usize = 1024;

/// The number of reports of one source that wait for their blocks.
const PENDING_MAX: usize = 64;

/// A source is passed over after so many missed turns in a row.
const MISSES_MAX: u32 = 3;

/// How long a slow source is passed over. A source that lies gets the longest penalty at once.
const PENALTY: Backoff = Backoff::from_millis(1000, 60_000);

/// Why a source is passed over.
pub(crate) type Fault = (SourceState, String);

/// A report, and when it was requested.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Claim {
    pub(crate) asked: Duration,
    pub(crate) report: Report,
}

/// The process at one address.
#[derive(Debug, Default)]
pub(crate) struct Source {
    /// The member key that it proved last.
    pub(crate) key: Option<PublicKey>,
    /// The consensus key whose signature it has sent on this connection.
    pub(crate) consensus_key: Option<PublicKey>,
    /// Its newest report on this connection.
    pub(crate) last: Option<Claim>,
    /// The blocks that it has sent.
    pub(crate) blocks: u64,
    pub(crate) lies: u64,
    /// Like `blocks`, but a source that was away does not make up for it.
    pub(crate) credit: u64,
    /// Its reports of blocks that are not stored yet, by ascending height.
    pending: VecDeque<Claim>,
    /// When it last had no block that the observer lacks.
    confirmed: Option<Duration>,
    disconnected: Option<Fault>,
    misses: u32,
    /// With the time at which it ends.
    penalty: Option<(Duration, Fault)>,
}

impl Source {
    /// Its newest report, unless it has stopped answering.
    pub(crate) fn report(&self, now: Duration) -> Option<Report> {
        self.last.filter(|it| now < it.asked + SILENT_AFTER).map(|it| it.report)
    }

    /// Since when it has reported the next block.
    pub(crate) fn ahead_since(&self) -> Option<Duration> {
        self.pending.front().map(|it| it.asked)
    }

    pub(crate) fn lied(&mut self, why: String, now: Duration) {
        self.lies += 1;
        self.penalty = Some((now + PENALTY.max(), (SourceState::Lying, why)));
    }

    pub(crate) fn missed_turn(&mut self, why: String, now: Duration) {
        self.misses = self.misses.saturating_add(1);
        let Some(further) = self.misses.checked_sub(MISSES_MAX) else { return };
        if self.penalty.as_ref().is_none_or(|(until, _)| *until <= now) {
            let penalty = PENALTY.after_failures(further + 1);
            self.penalty = Some((now + penalty, (SourceState::Slow, why)));
        }
    }

    pub(crate) fn served(&mut self, blocks: u64) {
        (self.blocks, self.misses) = (self.blocks + blocks, 0);
    }

    /// Compares the reports that the stored blocks have reached.
    fn settle(&mut self, recent: &Recent, now: Duration) {
        while let Some(claim) = self.pending.pop_front_if(|it| it.report.height <= recent.height())
        {
            let Report { height, block, votes, .. } = claim.report;
            match recent.0.get(&height) {
                Some((own, _)) if *own != block => {
                    self.lied(format!("it reports another block at height {height}"), now);
                }
                Some(_) if votes => self.confirmed = self.confirmed.max(Some(claim.asked)),
                _ => {}
            }
        }
    }
}

/// The last blocks, each with the time at which it was stored. Never empty.
#[derive(Debug)]
struct Recent(BTreeMap<Height, (BlockId, Duration)>);

impl Recent {
    fn height(&self) -> Height {
        *self.0.last_key_value().expect("it is never empty").0
    }
}

/// All sources by address, and the observer's own last blocks.
#[derive(Debug)]
pub(crate) struct Sources {
    pub(crate) all: BTreeMap<String, Source>,
    /// The validators of the next block.
    pub(crate) set: Arc<ValidatorSet>,
    recent: Recent,
    current_at: Option<Duration>,
}

impl Sources {
    pub(crate) fn new((height, block): (Height, BlockId), set: Arc<ValidatorSet>) -> Self {
        let recent = Recent([(height, (block, Duration::ZERO))].into());
        Self { all: BTreeMap::new(), set, recent, current_at: None }
    }

    pub(crate) fn connected(&mut self, address: &str, key: PublicKey) {
        let source = self.all.entry(address.to_owned()).or_default();
        (source.key, source.confirmed, source.disconnected) = (Some(key), None, None);
        source.consensus_key = None;
    }

    /// Notes the consensus key of a source, if the key of its validator has signed the confirmation.
    pub(crate) fn signed(&mut self, address: &str, confirmation: &SignedConfirmation) {
        let Some(source) = self.all.get_mut(address) else { return };
        let own =
            (0..).zip(self.set.validators()).find(|(_, it)| Some(it.member_key) == source.key);
        if let Some((peer, validator)) = own
            && confirmation.is_by(&self.set, peer)
        {
            (source.consensus_key, source.confirmed) = (Some(validator.consensus_key), None);
        }
    }

    pub(crate) fn disconnected(&mut self, address: &str, fault: Fault) {
        let source = self.all.entry(address.to_owned()).or_default();
        (source.last, source.disconnected) = (None, Some(fault));
        source.pending.clear();
    }

    pub(crate) fn reported(&mut self, address: &str, claim: Claim, now: Duration) {
        let Some(source) = self.all.get_mut(address) else { return };
        source.last = Some(claim);
        source.pending.retain(|earlier| earlier.report.height <= claim.report.height);
        source.pending.truncate(PENDING_MAX - 1);
        source.pending.push_back(claim);
        self.settle(now);
    }

    /// The observer has stored the next block. `set` votes on the one after it.
    pub(crate) fn stored(&mut self, block: BlockId, set: &Arc<ValidatorSet>, now: Duration) {
        self.recent.0.insert(self.height().next(), (block, now));
        if self.recent.0.len() > RECENT_MAX {
            self.recent.0.pop_first();
        }
        self.set = Arc::clone(set);
        self.settle(now);
    }

    fn settle(&mut self, now: Duration) {
        self.all.values_mut().for_each(|source| source.settle(&self.recent, now));
        let is_enough = if planted!(AThirdConfirms) { includes_correct } else { is_quorum };
        let confirmed = self.greatest(is_enough, |it| it.confirmed.filter(|_| self.has_key(it)));
        self.current_at = self.current_at.max(confirmed);
    }

    /// The height of the observer.
    pub(crate) fn height(&self) -> Height {
        self.recent.height()
    }

    /// The last time at which the observer was current.
    pub(crate) fn current_at(&self) -> Option<Duration> {
        self.current_at
    }

    /// Whether the observer was current at most `age` ago.
    pub(crate) fn is_current(&self, age: Duration, now: Duration) -> bool {
        self.current_at.is_some_and(|at| now <= at + age)
    }

    /// The height that the chain is known to have, because a correct validator reports it.
    pub(crate) fn best_height(&self) -> Height {
        let reported = self.greatest(includes_correct, |it| Some(it.last?.report.height));
        reported.unwrap_or_default().max(self.height())
    }

    /// Whether validators that vote and answer are a quorum.
    pub(crate) fn reaches_quorum(&self, now: Duration) -> bool {
        self.greatest(is_quorum, |it| self.report(it, now)?.votes.then_some(())).is_some()
    }

    /// The greatest value that validators with enough power reach. Each counts once, however many
    /// addresses it has.
    fn greatest<T: Ord>(
        &self,
        is_enough: fn(u64, u64) -> bool,
        value: impl Fn(&Source) -> Option<T>,
    ) -> Option<T> {
        let of = |validator: &Validator| {
            let own = self.all.values().filter(|it| it.key == Some(validator.member_key));
            Some((own.filter_map(&value).max()?, validator.power))
        };
        let mut values: Vec<_> = self.set.validators().iter().filter_map(of).collect();
        values.sort_unstable();
        let mut have = 0;
        values.into_iter().rev().find_map(|(value, power)| {
            have += power;
            is_enough(have, self.set.total_power()).then_some(value)
        })
    }

    /// The validator whose key a source has.
    pub(crate) fn validator(&self, source: &Source) -> Option<&Validator> {
        self.set.validators().iter().find(|it| Some(it.member_key) == source.key)
    }

    /// Whether a source has shown the consensus key with which its validator votes on the next block.
    pub(crate) fn has_key(&self, source: &Source) -> bool {
        self.validator(source).is_some_and(|it| {
            Some(it.consensus_key) == source.consensus_key
                || planted!(ObserverCountsReplacedMachines)
        })
    }

    /// As [`Source::report`], but a source without the key of its validator does not vote.
    pub(crate) fn report(&self, source: &Source, now: Duration) -> Option<Report> {
        source.report(now).map(|it| Report { votes: it.votes && self.has_key(source), ..it })
    }

    /// Why a source is asked only when no other one serves.
    pub(crate) fn fault(&self, source: &Source, now: Duration) -> Option<Fault> {
        let Some(Claim { asked, report }) = source.last.filter(|_| source.report(now).is_some())
        else {
            let silent = || (SourceState::Unreachable, "it does not answer".to_owned());
            return Some(source.disconnected.clone().unwrap_or_else(silent));
        };
        let height = report.height;
        let penalty = source.penalty.as_ref().filter(|(until, _)| now < *until).map(|it| &it.1);
        let is_false = |since| self.current_at > Some(since + FALSE_AFTER);
        let lags = height < self.height()
            && self.recent.0.get(&height.next()).is_none_or(|(_, at)| *at + LAGS_AFTER < asked);
        match penalty {
            Some((SourceState::Lying, _)) => penalty.cloned(),
            _ if source.ahead_since().is_some_and(is_false) => Some((
                SourceState::Lying,
                format!("it reports block {height}, and does not send it"),
            )),
            _ if lags => Some((SourceState::Lagging, format!("it has only {height} blocks"))),
            _ => penalty.cloned(),
        }
    }
}
