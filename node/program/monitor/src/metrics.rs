//! The metrics of a validator that are shown. Those that its version lacks are `None`, which is no
//! error.

use std::collections::BTreeMap;

use cairn_ledger::limits::{NAME_BYTES_MAX, VALIDATORS_MAX};

use super::{
    histogram::Histogram,
    text_format::{self, Exposition, ParseError},
};

/// The metrics of one poll.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct ValidatorMetrics {
    pub(super) height: Option<f64>,
    /// Committed transactions.
    pub(super) committed: Option<f64>,
    /// Transactions refused at admission or in a block.
    pub(super) refused: Option<f64>,
    /// HTTP responses.
    pub(super) requests: Option<f64>,
    /// Blocks whose certificate lacks the signature of a validator, by its name.
    pub(super) votes_missing: BTreeMap<String, f64>,
    pub(super) resident_bytes: Option<f64>,
    pub(super) data_free_bytes: Option<f64>,
    pub(super) data_size_bytes: Option<f64>,
    /// Number of validators that may fail before the quorum is lost; -1 without a quorum.
    pub(super) quorum_margin: Option<f64>,
    /// Number of validators of the chain.
    pub(super) validators: Option<f64>,
    /// Start of the process, in Unix time.
    pub(super) started: Option<f64>,
    pub(super) block_transactions: Option<Histogram>,
    pub(super) block_interval: Option<Histogram>,
    pub(super) commit: Option<Histogram>,
    pub(super) fsync: Option<Histogram>,
    pub(super) append: Option<Histogram>,
}

const HEIGHT: &str = "cairn_height";
const COMMITTED: &str = "cairn_committed_transactions_total";
const REFUSED: &str = "cairn_refused_transactions_total";
const REQUESTS: &str = "cairn_http_requests_total";
const VOTES_MISSING: &str = "cairn_votes_missing_total";
const DATA_FREE: &str = "cairn_data_free_bytes";
const DATA_SIZE: &str = "cairn_data_size_bytes";
const QUORUM_MARGIN: &str = "cairn_quorum_margin";
const VALIDATORS: &str = "cairn_validators";
const BLOCK_TRANSACTIONS: &str = "cairn_block_transactions";
const BLOCK_INTERVAL: &str = "cairn_block_interval_seconds";
const COMMIT: &str = "cairn_commit_latency_seconds";
const FSYNC: &str = "cairn_fsync_seconds";
const APPEND: &str = "cairn_append_seconds";
const RESIDENT: &str = "process_resident_memory_bytes";
const STARTED: &str = "process_start_time_seconds";

const WANTED: [&str; 16] = [
    HEIGHT,
    COMMITTED,
    REFUSED,
    REQUESTS,
    VOTES_MISSING,
    DATA_FREE,
    DATA_SIZE,
    QUORUM_MARGIN,
    VALIDATORS,
    BLOCK_TRANSACTIONS,
    BLOCK_INTERVAL,
    COMMIT,
    FSYNC,
    APPEND,
    RESIDENT,
    STARTED,
];

impl ValidatorMetrics {
    /// Parses a response of `/metrics`.
    pub(super) fn read(text: &str) -> Result<Self, ParseError> {
        Ok(Self::of(&text_format::read(text, &WANTED)?))
    }

    fn of(page: &Exposition) -> Self {
        let positive = |name: &str| page.value(name).filter(|value| *value >= 0.0);
        let height = positive(HEIGHT);
        // A validator omits counters that were never incremented, so they are 0. Without a height,
        // the response is not that of a validator.
        let counted = |name: &str| page.sum(name).or(height.map(|_| 0.0));
        Self {
            height,
            committed: positive(COMMITTED),
            refused: counted(REFUSED),
            requests: counted(REQUESTS),
            votes_missing: votes_missing(page),
            resident_bytes: positive(RESIDENT),
            data_free_bytes: positive(DATA_FREE),
            data_size_bytes: positive(DATA_SIZE),
            quorum_margin: page.value(QUORUM_MARGIN),
            validators: positive(VALIDATORS),
            started: positive(STARTED),
            block_transactions: Histogram::of(page, BLOCK_TRANSACTIONS),
            block_interval: Histogram::of(page, BLOCK_INTERVAL),
            commit: Histogram::of(page, COMMIT),
            fsync: Histogram::of(page, FSYNC),
            append: Histogram::of(page, APPEND),
        }
    }

    /// Whether the process was restarted between the two polls.
    pub(super) fn restarted(&self, before: &Self) -> bool {
        let fell = |now: Option<f64>, then: Option<f64>| now.zip(then).is_some_and(|(a, b)| a < b);
        let other =
            |now: Option<f64>, then: Option<f64>| now.zip(then).is_some_and(|(a, b)| a != b);
        other(self.started, before.started)
            || fell(self.committed, before.committed)
            || fell(self.requests, before.requests)
    }
}

/// The counts by validator name, limited to the largest number of validators.
fn votes_missing(page: &Exposition) -> BTreeMap<String, f64> {
    let by = page.by(VOTES_MISSING, "validator").into_iter();
    by.filter(|(name, _)| name.len() <= NAME_BYTES_MAX).take(VALIDATORS_MAX).collect()
}

/// The increase of a counter; `None` if a value is missing or the counter was reset.
pub(super) fn increase(now: Option<f64>, before: Option<f64>) -> Option<f64> {
    now.zip(before).map(|(now, before)| now - before).filter(|increase| *increase >= 0.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use cairn_telemetry::metrics::{Format, Metrics};

    #[test]
    fn a_validator_has_all_wanted_metrics() {
        let metrics = Metrics::new();
        let names: Vec<&str> = metrics.described().iter().map(|described| described.name).collect();
        for name in WANTED {
            assert!(names.contains(&name), "no metric has the name {name}");
        }
    }

    #[test]
    fn the_response_of_a_validator_is_parsed() {
        let metrics = Metrics::new();
        metrics.height.set(7);
        metrics.committed.inc_by(5);
        metrics.refused.with_label_values(&["DOUBLE_SPEND"]).inc();
        metrics.votes_missing.with_label_values(&["bob"]).inc_by(2);
        metrics.commit_latency.observe(0.3);
        metrics.fsync.with_label_values(&["journal"]).observe(0.002);
        metrics.fsync.with_label_values(&["raft"]).observe(0.002);
        let metrics = ValidatorMetrics::read(&metrics.page(Format::Text)).unwrap();
        assert_eq!((metrics.height, metrics.committed), (Some(7.0), Some(5.0)));
        assert_eq!(
            (metrics.refused, metrics.requests),
            (Some(1.0), Some(0.0)),
            "a missing counter is 0"
        );
        assert_eq!(metrics.votes_missing, [("bob".to_owned(), 2.0)].into());
        assert_eq!(metrics.commit.unwrap().count(), 1.0);
        assert_eq!(metrics.fsync.unwrap().count(), 2.0, "all classes");
        assert_eq!(metrics.block_transactions.unwrap().count(), 0.0);
        assert!(metrics.resident_bytes > Some(0.0) && metrics.started > Some(0.0));
    }

    #[test]
    fn missing_metrics_are_unknown() {
        assert_eq!(ValidatorMetrics::read("x 1\n").unwrap(), ValidatorMetrics::default());
        let later =
            "cairn_quorum_margin -1\ncairn_data_free_bytes 10\nprocess_resident_memory_bytes -3\n";
        let metrics = ValidatorMetrics::read(later).unwrap();
        assert_eq!((metrics.quorum_margin, metrics.data_free_bytes), (Some(-1.0), Some(10.0)));
        assert_eq!(metrics.resident_bytes, None, "a negative size is invalid");
    }

    #[test]
    fn the_number_of_validator_names_is_limited() {
        let series = |name: &str| format!("cairn_votes_missing_total{{validator=\"{name}\"}} 1\n");
        let page: String = (0..1000).map(|number| series(&format!("v{number}"))).collect();
        let metrics = ValidatorMetrics::read(&(page + &series(&"v".repeat(64)))).unwrap();
        assert_eq!(metrics.votes_missing.len(), VALIDATORS_MAX);
        assert_eq!(
            ValidatorMetrics::read(&series(&"v".repeat(64))).unwrap(),
            ValidatorMetrics::default()
        );
    }

    #[test]
    fn a_restart_is_detected() {
        let at = |started: Option<f64>, committed: f64| ValidatorMetrics {
            started,
            committed: Some(committed),
            ..ValidatorMetrics::default()
        };
        #[rustfmt::skip]
        let table = [
            (at(Some(1.0), 5.0), at(Some(1.0), 5.0), false, "no change"),
            (at(Some(1.0), 5.0), at(Some(1.0), 9.0), false, "a counter increased"),
            (at(Some(1.0), 5.0), at(Some(2.0), 9.0), true,  "another process with a higher counter"),
            (at(None, 5.0),      at(None, 4.0),      true,  "a counter decreased"),
            (at(None, 5.0),      at(Some(2.0), 5.0), false, "the first start time"),
        ];
        for (before, now, expected, why) in table {
            assert_eq!(now.restarted(&before), expected, "{why}");
        }
        assert_eq!(
            (increase(Some(3.0), Some(1.0)), increase(Some(1.0), Some(3.0))),
            (Some(2.0), None)
        );
    }
}
