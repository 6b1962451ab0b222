//! Describes an observer and its sources: in the status, in metrics, and each change in the log.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use cairn_api_types::{NodeStatus, ObserverState, ObserverStatus, SourceState, SourceStatus};
use cairn_ledger::ids::Height;
use cairn_telemetry::metrics::{advance_to, value_of};

use crate::{LOG_TARGET, LocalLedger, Upstream, sources::Sources};

/// An observer stays ready so much longer than its reads may be old. Reads wait meanwhile.
const READY_GRACE: Duration = Duration::from_secs(2);

/// Sources that have not answered yet are not logged for so long after the start.
const CONNECTED_WITHIN: Duration = Duration::from_secs(3);

const NO_FORWARDING: &str = "`observer.forward_writes` is off";
const NO_TAKER: &str = "no validator that answers takes its transactions; a member allows that with `federation.observer_writes`";

/// Judges the state of an observer.
pub struct ObserverReporter {
    upstream: Arc<Upstream>,
    max_staleness: Duration,
    forwards: bool,
    /// The height, and when it was first seen if it has grown since the start.
    progress: (Height, Option<Duration>),
    logged: Option<ObserverState>,
    logged_sources: BTreeMap<String, SourceState>,
}

impl ObserverReporter {
    /// `forwards` is whether the observer is configured to forward transactions.
    pub fn new(upstream: Arc<Upstream>, max_staleness: Duration, forwards: bool) -> Self {
        let progress = (upstream.ledger.query.height(), None);
        let (logged, logged_sources) = Default::default();
        Self { upstream, max_staleness, forwards, progress, logged, logged_sources }
    }

    /// The fields of the status that follow from the sources. Updates their metrics, and logs changes.
    pub fn status(&mut self) -> NodeStatus {
        let upstream = Arc::clone(&self.upstream);
        let names = |select| {
            let by_name: BTreeMap<_, _> = upstream.validators(select).into_iter().collect();
            by_name.into_keys().collect::<Vec<_>>()
        };
        let peers = names(|_| true);
        let voting_validators = names(|it| it.votes);
        let reads_only_because = if self.forwards {
            names(|it| it.takes_writes).is_empty().then_some(NO_TAKER)
        } else {
            Some(NO_FORWARDING)
        };
        let (sources, now) = (upstream.sources.lock(), upstream.now());
        if sources.height() > self.progress.0 {
            self.progress = (sources.height(), Some(now));
        }
        let is_current = sources.is_current(self.max_staleness + READY_GRACE, now);
        let listed = self.list(&sources, is_current, now);
        let (state, why) = if is_current {
            (ObserverState::Current, None)
        } else {
            self.why_not_current(&sources, &listed, now)
        };
        let quorum = sources.reaches_quorum(now);
        let best = sources.best_height();
        let observer = ObserverStatus { key: upstream.key(), state, sources: listed };
        self.measure(&sources, &observer, now);
        drop(sources);
        self.log(&observer, why.as_deref(), now);
        NodeStatus {
            not_ready_because: why,
            reads_only_because: reads_only_because.map(str::to_owned),
            peers,
            best_peer: best.0,
            lag_known: quorum,
            quorum,
            no_quorum_because: (!quorum)
                .then(|| "this observer reaches too few validators that vote".to_owned()),
            voting_validators,
            observer: Some(observer),
            ..NodeStatus::default()
        }
    }

    /// One entry for each name, with the best of its addresses.
    fn list(&self, sources: &Sources, is_current: bool, now: Duration) -> Vec<SourceStatus> {
        let expected = self.upstream.expected.lock();
        let mut listed = BTreeMap::<String, SourceStatus>::new();
        for (address, source) in &sources.all {
            let name = sources.validator(source).map(|it| &it.name);
            let name = name.or(expected.get(address).filter(|_| source.last.is_none()));
            let name = name.unwrap_or(address).clone();
            let (state, why) = sources.fault(source, now).unzip();
            let state = state.unwrap_or(SourceState::Serving);
            let height = source.last.map(|it| it.report.height.0);
            let new =
                SourceStatus { name, address: address.clone(), state, why, height, blocks: 0 };
            let entry = listed.entry(new.name.clone()).or_insert_with(|| new.clone());
            if state < entry.state {
                *entry = SourceStatus { blocks: entry.blocks, ..new };
            }
            entry.blocks += source.blocks;
        }
        let validators = sources.set.validators();
        for name in validators.iter().map(|it| &it.name) {
            listed.entry(name.clone()).or_insert_with(|| SourceStatus {
                name: name.clone(),
                address: String::new(),
                state: SourceState::Unreachable,
                why: Some("no known address has answered with its key".to_owned()),
                height: None,
                blocks: 0,
            });
        }
        listed.retain(|name, _| !is_current || validators.iter().any(|it| it.name == *name));
        listed.into_values().collect()
    }

    fn why_not_current(
        &self,
        sources: &Sources,
        listed: &[SourceStatus],
        now: Duration,
    ) -> (ObserverState, Option<String>) {
        let height = sources.height();
        let best = sources.best_height();
        let refusing = listed.iter().filter(|it| it.state == SourceState::Refusing);
        let refusing: Vec<_> = refusing.map(|it| it.name.as_str()).collect();
        let answering = listed.iter().filter(|it| it.height.is_some()).count();
        let (state, why) = if refusing.len() > answering {
            let names = refusing.join(", ");
            let key = self.upstream.key();
            let chain = sources.set.chain();
            let why = format!(
                "it is not admitted, according to {names}: a member admits it, also after a revocation, with `cairn observer admit NAME {key} --key member.key`. That needs protocol 3 or later. Validators of another chain than {chain} refuse it too"
            );
            (ObserverState::NotAdmitted, why)
        } else if best > height {
            (ObserverState::Behind, format!("it has {height} of {best} blocks"))
        } else if self.progress.1.is_some_and(|at| now < at + READY_GRACE) {
            (ObserverState::Behind, format!("it has {height} blocks, and fetches more"))
        } else {
            let faults =
                listed.iter().filter_map(|it| Some(format!("; {}: {}", it.name, it.why.as_ref()?)));
            let faults: String = faults.take(4).collect();
            let why = format!(
                "no quorum of validators that vote confirms block {height} as the last{faults}"
            );
            (ObserverState::Unreachable, why)
        };
        (state, Some(why))
    }

    fn measure(&self, sources: &Sources, observer: &ObserverStatus, now: Duration) {
        let LocalLedger { metrics, .. } = &self.upstream.ledger;
        metrics.best_peer_height.set(value_of(sources.best_height().0));
        metrics.observer_admitted.set((observer.state != ObserverState::NotAdmitted).into());
        let age = now.saturating_sub(sources.current_at().unwrap_or_default());
        metrics.observer_staleness.set(age.as_secs_f64());
        for SourceStatus { name, state, blocks, .. } in &observer.sources {
            let is_passed_over = *state != SourceState::Serving;
            metrics.source_passed_over.with_label_values(&[name]).set(is_passed_over.into());
            advance_to(&metrics.source_blocks.with_label_values(&[name]), *blocks);
            let own = sources.all.iter().filter(|(address, it)| {
                sources.validator(it).map_or(*address, |it| &it.name) == name
            });
            advance_to(
                &metrics.source_lies.with_label_values(&[name]),
                own.map(|it| it.1.lies).sum(),
            );
        }
        let is_gone = |name: &&String| observer.sources.iter().all(|it| it.name != **name);
        for name in self.logged_sources.keys().filter(is_gone) {
            // These fail only for a series that is absent.
            let _ = metrics.source_passed_over.remove_label_values(&[name]);
            let _ = metrics.source_blocks.remove_label_values(&[name]);
            let _ = metrics.source_lies.remove_label_values(&[name]);
        }
    }

    fn log(&mut self, observer: &ObserverStatus, why: Option<&str>, now: Duration) {
        let is_starting = now < CONNECTED_WITHIN;
        let is_due = !is_starting || observer.state != ObserverState::Unreachable;
        if is_due && self.logged.replace(observer.state) != Some(observer.state) {
            match why {
                None => {
                    tracing::info!(target: LOG_TARGET, height = self.progress.0.0, "the observer is current")
                }
                Some(why) => tracing::warn!(target: LOG_TARGET, why, "the observer is not current"),
            }
        }
        let before = std::mem::take(&mut self.logged_sources);
        for SourceStatus { name: peer, state, why, .. } in &observer.sources {
            let was = before.get(peer).copied().unwrap_or(SourceState::Serving);
            let state =
                if is_starting && *state == SourceState::Unreachable { was } else { *state };
            self.logged_sources.insert(peer.clone(), state);
            match why {
                _ if state == was => {}
                None => tracing::info!(target: LOG_TARGET, peer, "a source gets its turns again"),
                Some(why) => {
                    tracing::warn!(target: LOG_TARGET, peer, why, "a source is passed over")
                }
            }
        }
    }
}
