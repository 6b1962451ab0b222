//! The reports of the sources, their faults, and when the observer was last current. Pure: times are durations since
//! the start.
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
#[derive(Clone, Debug)]
pub(crate) struct Fault {
    pub(crate) state: SourceState,
    /// For the status and the log.
    pub(crate) why: String,
}

impl Fault {
    pub(crate) fn new(state: SourceState, why: impl Into<String>) -> Self {
        Self { state, why: why.into() }
    }
}

/// A fault that outlasts its cause.
#[derive(Debug)]
struct Penalty {
    fault: Fault,
    until: Duration,
}

/// A report, and when it was requested.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TimedReport {
    pub(crate) asked: Duration,
    pub(crate) report: Report,
}

/// The process at one address.
#[derive(Debug, Default)]
pub(crate) struct Source {
    /// The member key that it proved last.
    pub(crate) member_key: Option<PublicKey>,
    /// The consensus key whose signature it has sent on this connection.
    pub(crate) consensus_key: Option<PublicKey>,
    /// Its newest report on this connection.
    pub(crate) last_report: Option<TimedReport>,
    /// The number of blocks that it has sent.
    pub(crate) blocks: u64,
    /// The number of its false answers and reports.
    pub(crate) lies: u64,
    /// The source with the least credit has the turn. Credit grows like `blocks`, but never falls far behind that of
    /// the others, so a source that was away does not get all turns afterwards.
    pub(crate) credit: u64,
    /// Its reports of blocks that are not stored yet, by ascending height.
    pending_reports: VecDeque<TimedReport>,
    /// The last time at which it voted and had no block that the observer lacks.
    confirmed_at: Option<Duration>,
    /// Why its last connection has ended, until it has another one.
    disconnection: Option<Fault>,
    /// The turns that it has missed in a row.
    misses: u32,
    penalty: Option<Penalty>,
}

impl Source {
    /// Its newest report, unless it has stopped answering.
    pub(crate) fn fresh_report(&self, now: Duration) -> Option<TimedReport> {
        self.last_report.filter(|last| now < last.asked + SILENT_AFTER)
    }

    /// Since when it has reported a block that the observer lacks.
    pub(crate) fn ahead_since(&self) -> Option<Duration> {
        self.pending_reports.front().map(|oldest| oldest.asked)
    }

    pub(crate) fn note_lie(&mut self, why: String, now: Duration) {
        self.lies += 1;
        let fault = Fault::new(SourceState::Lying, why);
        self.penalty = Some(Penalty { fault, until: now + PENALTY.max() });
    }

    pub(crate) fn note_missed_turn(&mut self, why: String, now: Duration) {
        self.misses = self.misses.saturating_add(1);
        if self.misses < MISSES_MAX || self.penalised_fault(now).is_some() {
            return;
        }
        let duration = PENALTY.after_failures(self.misses - MISSES_MAX + 1);
        let fault = Fault::new(SourceState::Slow, why);
        self.penalty = Some(Penalty { fault, until: now + duration });
    }

    pub(crate) fn note_delivery(&mut self, blocks: u64) {
        self.blocks += blocks;
        self.misses = 0;
    }

    /// The fault whose penalty has not ended.
    fn penalised_fault(&self, now: Duration) -> Option<&Fault> {
        let penalty = self.penalty.as_ref()?;
        if now < penalty.until { Some(&penalty.fault) } else { None }
    }

    /// Compares the pending reports with the stored blocks, as far as those reach.
    fn check_reports(&mut self, recent: &RecentBlocks, now: Duration) {
        while let Some(TimedReport { asked, report }) =
            self.pending_reports.pop_front_if(|pending| pending.report.height <= recent.height())
        {
            let Report { height, block, votes, .. } = report;
            let Some(stored) = recent.get(height) else { continue };
            if stored.id != block {
                self.note_lie(format!("it reports another block at height {height}"), now);
            } else if votes {
                self.confirmed_at = self.confirmed_at.max(Some(asked));
            }
        }
    }
}

/// The observer's last blocks. There is at least one.
#[derive(Debug)]
struct RecentBlocks(BTreeMap<Height, RecentBlock>);

#[derive(Debug)]
struct RecentBlock {
    id: BlockId,
    stored_at: Duration,
}

impl RecentBlocks {
    fn height(&self) -> Height {
        let (height, _) = self.0.last_key_value().expect("there is at least one block");
        *height
    }

    fn get(&self, height: Height) -> Option<&RecentBlock> {
        self.0.get(&height)
    }

    fn push(&mut self, block: RecentBlock) {
        self.0.insert(self.height().next(), block);
        if self.0.len() > RECENT_MAX {
            self.0.pop_first();
        }
    }
}

/// All sources, and the observer's own last blocks.
#[derive(Debug)]
pub(crate) struct Sources {
    pub(crate) by_address: BTreeMap<String, Source>,
    /// The validators of the next block.
    pub(crate) set: Arc<ValidatorSet>,
    recent: RecentBlocks,
    current_at: Option<Duration>,
}

impl Sources {
    /// `height` and `block` are those of the observer's last block.
    pub(crate) fn new(height: Height, block: BlockId, set: Arc<ValidatorSet>) -> Self {
        let last_block = RecentBlock { id: block, stored_at: Duration::ZERO };
        let recent = RecentBlocks(BTreeMap::from([(height, last_block)]));
        Self { by_address: BTreeMap::new(), set, recent, current_at: None }
    }

    pub(crate) fn note_connection(&mut self, address: &str, member_key: PublicKey) {
        let source = self.by_address.entry(address.to_owned()).or_default();
        source.member_key = Some(member_key);
        source.consensus_key = None;
        source.confirmed_at = None;
        source.disconnection = None;
    }

    pub(crate) fn note_disconnection(&mut self, address: &str, fault: Fault) {
        let source = self.by_address.entry(address.to_owned()).or_default();
        source.last_report = None;
        source.disconnection = Some(fault);
        source.pending_reports.clear();
    }

    /// Notes the consensus key of a source, if the key of its validator has signed the confirmation.
    pub(crate) fn note_signature(&mut self, address: &str, confirmation: &SignedConfirmation) {
        let Some(source) = self.by_address.get_mut(address) else { return };
        let mut validators = (0..).zip(self.set.validators());
        if let Some((peer, validator)) =
            validators.find(|(_, validator)| Some(validator.member_key) == source.member_key)
            && confirmation.is_by(&self.set, peer)
        {
            source.consensus_key = Some(validator.consensus_key);
            source.confirmed_at = None;
        }
    }

    pub(crate) fn note_report(&mut self, address: &str, newest: TimedReport, now: Duration) {
        let Some(source) = self.by_address.get_mut(address) else { return };
        source.last_report = Some(newest);
        source.pending_reports.retain(|earlier| earlier.report.height <= newest.report.height);
        source.pending_reports.truncate(PENDING_MAX - 1);
        source.pending_reports.push_back(newest);
        self.update_current_at(now);
    }

    /// Notes that the observer has stored the next block. `set` votes on the one after it.
    pub(crate) fn note_stored(&mut self, block: BlockId, set: &Arc<ValidatorSet>, now: Duration) {
        self.recent.push(RecentBlock { id: block, stored_at: now });
        self.set = Arc::clone(set);
        self.update_current_at(now);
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
        self.current_at.is_some_and(|current_at| now <= current_at + age)
    }

    /// The height that the chain is known to have, because a correct validator reports it.
    pub(crate) fn best_height(&self) -> Height {
        let reported = self
            .greatest_reached(includes_correct, |source| Some(source.last_report?.report.height));
        reported.unwrap_or_default().max(self.height())
    }

    /// Whether validators that vote and answer are a quorum.
    pub(crate) fn reaches_quorum(&self, now: Duration) -> bool {
        let votes = |source: &Source| Some(self.verified_report(source, now)?.votes);
        self.greatest_reached(is_quorum, votes) == Some(true)
    }

    /// The validator whose member key a source has.
    pub(crate) fn validator(&self, source: &Source) -> Option<&Validator> {
        let member_key = source.member_key?;
        self.set.validators().iter().find(|validator| validator.member_key == member_key)
    }

    /// Whether a source has shown the consensus key with which its validator votes on the next block.
    pub(crate) fn has_consensus_key(&self, source: &Source) -> bool {
        let Some(validator) = self.validator(source) else { return false };
        source.consensus_key == Some(validator.consensus_key)
            || planted!(ObserverCountsReplacedMachines)
    }

    /// The fresh report of a source. One without the consensus key of its validator counts as not voting.
    pub(crate) fn verified_report(&self, source: &Source, now: Duration) -> Option<Report> {
        let report = source.fresh_report(now)?.report;
        Some(Report { votes: report.votes && self.has_consensus_key(source), ..report })
    }

    /// Why a source is asked only when no other one serves.
    pub(crate) fn fault(&self, source: &Source, now: Duration) -> Option<Fault> {
        let Some(fresh) = source.fresh_report(now) else {
            let silence = || Fault::new(SourceState::Unreachable, "it does not answer");
            return Some(source.disconnection.clone().unwrap_or_else(silence));
        };
        let penalised = source.penalised_fault(now);
        if penalised.is_some_and(|fault| fault.state == SourceState::Lying) {
            return penalised.cloned();
        }
        let height = fresh.report.height;
        if let Some(ahead_since) = source.ahead_since()
            && self.current_at > Some(ahead_since + FALSE_AFTER)
        {
            let why = format!("it reports block {height}, and does not send it");
            return Some(Fault::new(SourceState::Lying, why));
        }
        if self.shows_lag(fresh) {
            return Some(Fault::new(SourceState::Lagging, format!("it has only {height} blocks")));
        }
        penalised.cloned()
    }

    /// Whether a report lacks a block that the observer had stored well before it asked.
    fn shows_lag(&self, TimedReport { asked, report }: TimedReport) -> bool {
        if report.height >= self.height() {
            return false;
        }
        match self.recent.get(report.height.next()) {
            Some(missing) => missing.stored_at + LAGS_AFTER < asked,
            // The missing block is older than all recent ones.
            None => true,
        }
    }

    fn update_current_at(&mut self, now: Duration) {
        for source in self.by_address.values_mut() {
            source.check_reports(&self.recent, now);
        }
        let is_enough = if planted!(AThirdConfirms) { includes_correct } else { is_quorum };
        let confirmed_at = self.greatest_reached(is_enough, |source| {
            if self.has_consensus_key(source) { source.confirmed_at } else { None }
        });
        self.current_at = self.current_at.max(confirmed_at);
    }

    /// The greatest value that validators with enough power reach or exceed. `is_enough` takes their power and the
    /// total power. A validator with several addresses counts once, with its greatest value.
    fn greatest_reached<T: Ord>(
        &self,
        is_enough: fn(u64, u64) -> bool,
        value_of: impl Fn(&Source) -> Option<T>,
    ) -> Option<T> {
        let mut values = Vec::new();
        for validator in self.set.validators() {
            let sources = self.by_address.values();
            let sources = sources.filter(|source| source.member_key == Some(validator.member_key));
            if let Some(value) = sources.filter_map(&value_of).max() {
                values.push((value, validator.power));
            }
        }
        values.sort_unstable();
        let mut power_so_far = 0;
        for (value, power) in values.into_iter().rev() {
            power_so_far += power;
            if is_enough(power_so_far, self.set.total_power()) {
                return Some(value);
            }
        }
        None
    }
}
