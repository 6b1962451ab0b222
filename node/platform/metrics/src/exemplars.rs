//! Exemplars: for each bucket of a histogram the id of a recent observation, which leads from a
//! slow point in a graph to one slow transaction.

use std::{
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

use parking_lot::Mutex;
use prometheus::Histogram;

/// Maximum length of an exemplar's id, in characters. A label's name and value may have 128
/// together (OpenMetrics 1.0, *Exemplars*).
const NAME_CHARS_MAX: usize = 96;

/// An observation with its id.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Exemplar {
    pub(crate) name: String,
    pub(crate) value: f64,
    /// Unix time, in seconds.
    pub(crate) at: f64,
}

/// A histogram that keeps the last exemplar of each bucket.
#[derive(Clone, Debug)]
pub struct Exemplified {
    histogram: Histogram,
    pub(crate) metric: &'static str,
    pub(crate) label: &'static str,
    bounds: Arc<[f64]>,
    /// One per bound, and one for the bucket without a bound.
    last: Arc<Mutex<Vec<Option<Exemplar>>>>,
}

impl Exemplified {
    pub(crate) fn new(
        histogram: Histogram,
        metric: &'static str,
        label: &'static str,
        bounds: &[f64],
    ) -> Self {
        let last = Arc::new(Mutex::new(vec![None; bounds.len() + 1]));
        Self { histogram, metric, label, bounds: bounds.into(), last }
    }

    /// Counts an observation.
    pub fn observe(&self, value: f64) {
        self.histogram.observe(value);
    }

    /// Makes an observation the exemplar of its bucket. `value` must have been observed, and `name`
    /// is its id. This takes a lock, so call it for one of many observations, such as the slowest.
    #[expect(clippy::disallowed_methods, reason = "only for graphs")]
    pub fn name(&self, value: f64, name: String) {
        if name.chars().count() > NAME_CHARS_MAX {
            return;
        }
        let at =
            SystemTime::now().duration_since(UNIX_EPOCH).map_or(0.0, |since| since.as_secs_f64());
        let bucket = self.bounds.partition_point(|bound| *bound < value);
        self.last.lock()[bucket] = Some(Exemplar { name, value, at });
    }

    /// The exemplar of the bucket with this upper bound.
    pub(crate) fn of(&self, bound: f64) -> Option<Exemplar> {
        let bucket = self.bounds.partition_point(|known| *known < bound);
        self.last.lock().get(bucket).cloned().flatten()
    }
}
