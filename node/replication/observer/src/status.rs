//! Describes an observer and its sources: in the status, in metrics, and each change in the log.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use cairn_api_types::{NodeStatus, ObserverState, ObserverStatus, SourceState, SourceStatus};
use cairn_ledger::ids::Height;
use cairn_telemetry::metrics::{advance_to, value_of};

use crate::{LOG_TARGET, LocalLedger, Upstream, sources::Sources, wire::Report};

/// An observer stays ready so much longer than its reads may be old. Reads wait meanwhile.
const READY_GRACE: Duration = Duration::from_secs(2);

/// Sources that have not answered yet are not logged for so long after the start.
const CONNECTED_WITHIN: Duration = Duration::from_secs(3);

const NO_QUORUM: &str = "this observer reaches too few validators that vote";
const NO_FORWARDING: &str = "`observer.forward_writes` is off";
const NO_TAKER: &str = "no validator that answers takes its transactions; a member allows that with `federation.observer_writes`";

/// The reason of an unreachable observer names the faults of so many sources.
const FAULTS_SHOWN: usize = 4;

/// Judges the state of an observer.
pub struct ObserverReporter {
    upstream: Arc<Upstream>,
    max_staleness: Duration,
    forwards_writes: bool,
    /// The observer's height at the last status.
    height: Height,
    /// When that height was first seen. `None` until the height has grown.
    grew_at: Option<Duration>,
    logged_state: Option<ObserverState>,
    /// By the name of the source.
    logged_sources: BTreeMap<String, SourceState>,
}

/// The state of an observer, with its explanation.
struct Diagnosis {
    state: ObserverState,
    /// `None` if the observer is current.
    why: Option<String>,
}

impl ObserverReporter {
    /// `forwards_writes` is whether the observer is configured to forward transactions.
    pub fn new(upstream: Arc<Upstream>, max_staleness: Duration, forwards_writes: bool) -> Self {
        Self {
            height: upstream.ledger.query.height(),
            upstream,
            max_staleness,
            forwards_writes,
            grew_at: None,
            logged_state: None,
            logged_sources: BTreeMap::new(),
        }
    }

    /// The fields of the status that follow from the sources. Updates their metrics, and logs changes.
    pub fn status(&mut self) -> NodeStatus {
        let peers = self.answering_names(|_| true);
        let voting_validators = self.answering_names(|report| report.votes);
        let reads_only_because = self.why_reads_only();
        let upstream = Arc::clone(&self.upstream);
        let sources = upstream.sources.lock();
        let now = upstream.now();
        if sources.height() > self.height {
            self.height = sources.height();
            self.grew_at = Some(now);
        }
        let is_current = sources.is_current(self.max_staleness + READY_GRACE, now);
        let listed = self.list_sources(&sources, is_current, now);
        let Diagnosis { state, why } = if is_current {
            Diagnosis { state: ObserverState::Current, why: None }
        } else {
            self.diagnose_staleness(&sources, &listed, now)
        };
        let quorum = sources.reaches_quorum(now);
        let best_height = sources.best_height();
        let observer = ObserverStatus { key: upstream.own_key(), state, sources: listed };
        self.update_metrics(&sources, &observer, now);
        drop(sources);
        let is_starting = now < CONNECTED_WITHIN;
        self.log_state(state, why.as_deref(), is_starting);
        self.log_sources(&observer.sources, is_starting);
        NodeStatus {
            not_ready_because: why,
            reads_only_because: reads_only_because.map(str::to_owned),
            peers,
            best_peer: best_height.0,
            lag_known: quorum,
            quorum,
            no_quorum_because: if quorum { None } else { Some(NO_QUORUM.to_owned()) },
            voting_validators,
            observer: Some(observer),
            ..NodeStatus::default()
        }
    }

    /// The sorted names of the validators that answer with a report for which `is_selected` holds.
    fn answering_names(&self, is_selected: fn(&Report) -> bool) -> Vec<String> {
        let validators = self.upstream.answering_validators(is_selected);
        let names: BTreeSet<_> = validators.into_iter().map(|validator| validator.name).collect();
        names.into_iter().collect()
    }

    fn why_reads_only(&self) -> Option<&'static str> {
        if !self.forwards_writes {
            Some(NO_FORWARDING)
        } else if self.upstream.answering_validators(|report| report.takes_writes).is_empty() {
            Some(NO_TAKER)
        } else {
            None
        }
    }

    /// One entry for each name, with the best of its addresses and the blocks of all. An observer that is not current
    /// also lists the sources that are no validators of its next block.
    fn list_sources(
        &self,
        sources: &Sources,
        is_current: bool,
        now: Duration,
    ) -> Vec<SourceStatus> {
        let expected_names = self.upstream.expected_names.lock();
        let mut listed = BTreeMap::<String, SourceStatus>::new();
        for (address, source) in &sources.by_address {
            let name = match sources.validator(source) {
                Some(validator) => &validator.name,
                None if source.last_report.is_none() => {
                    expected_names.get(address).unwrap_or(address)
                }
                // A process that answers with another key does not get the name that was expected there.
                None => address,
            };
            let fault = sources.fault(source, now);
            let status = SourceStatus {
                name: name.clone(),
                address: address.clone(),
                state: fault.as_ref().map_or(SourceState::Serving, |fault| fault.state),
                why: fault.map(|fault| fault.why),
                height: source.last_report.map(|last| last.report.height.0),
                blocks: 0,
            };
            let best = listed.entry(name.clone()).or_insert_with(|| status.clone());
            // The states are ordered from the best to the worst.
            if status.state < best.state {
                *best = SourceStatus { blocks: best.blocks, ..status };
            }
            best.blocks += source.blocks;
        }
        let validators = sources.set.validators();
        for validator in validators {
            listed.entry(validator.name.clone()).or_insert_with(|| SourceStatus {
                name: validator.name.clone(),
                address: String::new(),
                state: SourceState::Unreachable,
                why: Some("no known address has answered with its key".to_owned()),
                height: None,
                blocks: 0,
            });
        }
        if is_current {
            listed.retain(|name, _| validators.iter().any(|validator| validator.name == *name));
        }
        listed.into_values().collect()
    }

    /// Explains why the observer is not current.
    fn diagnose_staleness(
        &self,
        sources: &Sources,
        listed: &[SourceStatus],
        now: Duration,
    ) -> Diagnosis {
        let height = sources.height();
        let best_height = sources.best_height();
        let refusing = listed.iter().filter(|source| source.state == SourceState::Refusing);
        let refusing: Vec<_> = refusing.map(|source| source.name.as_str()).collect();
        let answering = listed.iter().filter(|source| source.height.is_some()).count();
        if refusing.len() > answering {
            let names = refusing.join(", ");
            let key = self.upstream.own_key();
            let chain = sources.set.chain();
            let why = format!(
                "it is not admitted, according to {names}: a member admits it, also after a revocation, with `cairn observer admit NAME {key} --key member.key`. That needs protocol 3 or later. Validators of another chain than {chain} refuse it too"
            );
            return Diagnosis { state: ObserverState::NotAdmitted, why: Some(why) };
        }
        if best_height > height {
            let why = format!("it has {height} of {best_height} blocks");
            return Diagnosis { state: ObserverState::Behind, why: Some(why) };
        }
        if self.grew_at.is_some_and(|grew_at| now < grew_at + READY_GRACE) {
            let why = format!("it has {height} blocks, and fetches more");
            return Diagnosis { state: ObserverState::Behind, why: Some(why) };
        }
        let faults = listed
            .iter()
            .filter_map(|source| Some(format!("; {}: {}", source.name, source.why.as_ref()?)));
        let faults: String = faults.take(FAULTS_SHOWN).collect();
        let why = format!(
            "no quorum of validators that vote confirms block {height} as the last{faults}"
        );
        Diagnosis { state: ObserverState::Unreachable, why: Some(why) }
    }

    fn update_metrics(&self, sources: &Sources, observer: &ObserverStatus, now: Duration) {
        let LocalLedger { metrics, .. } = &self.upstream.ledger;
        metrics.best_peer_height.set(value_of(sources.best_height().0));
        metrics.observer_admitted.set((observer.state != ObserverState::NotAdmitted).into());
        let age = now.saturating_sub(sources.current_at().unwrap_or_default());
        metrics.observer_staleness.set(age.as_secs_f64());
        for SourceStatus { name, state, blocks, .. } in &observer.sources {
            let is_passed_over = *state != SourceState::Serving;
            metrics.source_passed_over.with_label_values(&[name]).set(is_passed_over.into());
            advance_to(&metrics.source_blocks.with_label_values(&[name]), *blocks);
            advance_to(&metrics.source_lies.with_label_values(&[name]), count_lies(sources, name));
        }
        for name in self.logged_sources.keys() {
            let is_listed = observer.sources.iter().any(|source| source.name == *name);
            if !is_listed {
                // These fail only for a series that is absent.
                let _ = metrics.source_passed_over.remove_label_values(&[name]);
                let _ = metrics.source_blocks.remove_label_values(&[name]);
                let _ = metrics.source_lies.remove_label_values(&[name]);
            }
        }
    }

    /// Logs the observer's state if it has changed.
    fn log_state(&mut self, state: ObserverState, why: Option<&str>, is_starting: bool) {
        let is_still_connecting = is_starting && state == ObserverState::Unreachable;
        if is_still_connecting || self.logged_state == Some(state) {
            return;
        }
        self.logged_state = Some(state);
        match why {
            None => {
                tracing::info!(target: LOG_TARGET, height = self.height.0, "the observer is current")
            }
            Some(why) => tracing::warn!(target: LOG_TARGET, why, "the observer is not current"),
        }
    }

    /// Logs each source whose state has changed. A new source counts as having served before.
    fn log_sources(&mut self, listed: &[SourceStatus], is_starting: bool) {
        let previous_states = std::mem::take(&mut self.logged_sources);
        for SourceStatus { name: peer, state, why, .. } in listed {
            let previous = previous_states.get(peer).copied().unwrap_or(SourceState::Serving);
            let is_still_connecting = is_starting && *state == SourceState::Unreachable;
            let state = if is_still_connecting { previous } else { *state };
            self.logged_sources.insert(peer.clone(), state);
            if state == previous {
                continue;
            }
            match why {
                None => tracing::info!(target: LOG_TARGET, peer, "a source gets its turns again"),
                Some(why) => {
                    tracing::warn!(target: LOG_TARGET, peer, why, "a source is passed over")
                }
            }
        }
    }
}

/// The lies at all addresses of a validator, or at the one address that stands for a name.
fn count_lies(sources: &Sources, name: &str) -> u64 {
    let mut lies = 0;
    for (address, source) in &sources.by_address {
        let source_name = sources.validator(source).map_or(address, |validator| &validator.name);
        if source_name == name {
            lies += source.lies;
        }
    }
    lies
}
