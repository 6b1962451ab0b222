//! A registry of metrics that keeps their documentation.
//!
//! A program has one [`MetricList`], which creates all of its metrics. It stores name, kind, unit,
//! labels and help of each, and writes the page that Prometheus scrapes. The node, the operator and
//! the generator of `docs/reference/metrics.md` use it.
//!
//! Read in this order: this file (the registry), `open_metrics` (the OpenMetrics format),
//! `exemplars`, `document` (the table for `docs/reference/metrics.md`).

mod document;
mod exemplars;
mod open_metrics;

pub use prometheus::{
    Gauge as Real, GaugeVec as Reals, Histogram, HistogramVec as Histograms, IntCounter as Counter,
    IntCounterVec as Counters, IntGauge as Gauge, IntGaugeVec as Gauges,
};
use prometheus::{HistogramOpts, Opts, Registry, TextEncoder, core::Collector};

pub use self::{document::document, exemplars::Exemplified};

/// Declares the metrics of a program: a struct with a field for each metric. The doc comment of a
/// field is the metric's help.
///
/// ```
/// cairn_metrics::metrics! {
///     /// The metrics of a web server.
///     Metrics, "server_build_info"
///     /// Open connections.
///     connections: Gauge = gauge("server_connections", "connections");
/// }
/// let metrics = Metrics::new();
/// metrics.connections.set(3);
/// assert!(metrics.page(cairn_metrics::Format::Text).contains("server_connections 3"));
/// ```
#[macro_export]
macro_rules! metrics {
    (
        $(#[doc = $meaning:literal])+
        $list:ident, $build:literal
        $($(#[doc = $help:literal])+ $field:ident: $type:ident = $make:ident($name:literal, $unit:literal $(, $more:expr)*);)+
    ) => {
        $(#[doc = $meaning])+
        #[derive(Debug)]
        pub struct $list {
            list: $crate::MetricList,
            $($(#[doc = $help])+ pub $field: $crate::$type,)+
        }

        impl $list {
            /// All metrics, with the value 0.
            #[must_use]
            pub fn new() -> Self {
                let mut list = $crate::MetricList::new();
                list.build($build, env!("CARGO_PKG_VERSION"));
                list.process();
                Self {
                    $($field: list.$make($name, $unit, $($more,)* $crate::help(concat!($($help),+))),)+
                    list,
                }
            }

            /// The page that Prometheus scrapes.
            #[must_use]
            pub fn page(&self, format: $crate::Format) -> String {
                self.list.page(format)
            }

            /// Leaves the metrics whose names have these prefixes out of the page. The first call counts.
            pub fn omit(&self, prefixes: &'static [&'static str]) {
                self.list.omit(prefixes);
            }

            /// The descriptions of all metrics, including those without values.
            #[must_use]
            pub fn described(&self) -> &[$crate::Described] {
                self.list.described()
            }
        }

        impl Default for $list {
            fn default() -> Self {
                Self::new()
            }
        }
    };
}

/// Converts a doc comment to a help text: without white space around it and the full stop.
#[doc(hidden)]
#[must_use]
pub fn help(comment: &'static str) -> &'static str {
    comment.trim().trim_end_matches('.')
}

/// The kind of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A value that goes up and down.
    Gauge,
    /// A value that only grows while the process runs. The name ends with `_total`.
    Counter,
    /// Observations, counted in buckets: `_bucket`, `_sum` and `_count`.
    Histogram,
}

impl Kind {
    /// The name of the kind in Prometheus.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Self::Gauge => "gauge",
            Self::Counter => "counter",
            Self::Histogram => "histogram",
        }
    }
}

/// The possible values of a label. They must be bounded, so never taken from requests: each value
/// creates a time series.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Values {
    /// One of these values.
    Of(&'static [&'static str]),
    /// Any values, at most this many; with a description of them.
    UpTo(usize, &'static str),
}

impl Values {
    fn most(self) -> usize {
        match self {
            Self::Of(values) => values.len(),
            Self::UpTo(most, _) => most,
        }
    }
}

/// A label: its name and its possible values.
pub type Label = (&'static str, Values);

/// The description of a metric.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Described {
    /// The name in queries; for histograms without `_bucket`.
    pub name: &'static str,
    /// The kind.
    pub kind: Kind,
    /// The unit of the value, for example `seconds`, `bytes` or `blocks`.
    pub unit: &'static str,
    /// The labels.
    pub labels: &'static [Label],
    /// The help text.
    pub help: &'static str,
    /// The number of buckets of a histogram, without the one that has no bound.
    buckets: usize,
}

impl Described {
    /// The names of its time series in Prometheus.
    #[must_use]
    pub fn series_names(&self) -> Vec<String> {
        match self.kind {
            Kind::Gauge | Kind::Counter => vec![self.name.to_owned()],
            Kind::Histogram => {
                ["_bucket", "_sum", "_count"].map(|end| format!("{}{end}", self.name)).into()
            }
        }
    }

    /// The maximum number of its time series.
    #[must_use]
    pub fn series_max(&self) -> usize {
        let combinations: usize = self.labels.iter().map(|(_, values)| values.most()).product();
        match self.kind {
            Kind::Gauge | Kind::Counter => combinations,
            // The buckets, the bucket without a bound, the sum and the count.
            Kind::Histogram => combinations * (self.buckets + 3),
        }
    }
}

/// The format of the page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// The text format of Prometheus, version 0.0.4.
    Text,
    /// OpenMetrics 1.0, which has units and exemplars.
    OpenMetrics,
}

impl Format {
    /// The format that a request's `Accept` header selects: OpenMetrics where it is listed, as
    /// Prometheus does.
    #[must_use]
    pub fn asked_for(accept: &str) -> Self {
        if accept.contains("application/openmetrics-text") { Self::OpenMetrics } else { Self::Text }
    }

    /// The `Content-Type` of the page.
    #[must_use]
    pub fn content_type(self) -> &'static str {
        match self {
            Self::Text => "text/plain; version=0.0.4; charset=utf-8",
            Self::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
        }
    }
}

/// The registry of a program's metrics.
#[derive(Debug, Default)]
pub struct MetricList {
    registry: Registry,
    described: Vec<Described>,
    exemplified: Vec<Exemplified>,
    omitted: std::sync::OnceLock<&'static [&'static str]>,
}

impl MetricList {
    /// An empty registry.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates a gauge of integers.
    pub fn gauge(&mut self, name: &'static str, unit: &'static str, help: &'static str) -> Gauge {
        self.put(describe(name, Kind::Gauge, unit, help), Gauge::new(name, help))
    }

    /// Creates a gauge of floating-point numbers.
    pub fn real(&mut self, name: &'static str, unit: &'static str, help: &'static str) -> Real {
        self.put(describe(name, Kind::Gauge, unit, help), Real::new(name, help))
    }

    /// Creates a gauge with labels.
    pub fn gauges(
        &mut self,
        name: &'static str,
        unit: &'static str,
        labels: &'static [Label],
        help: &'static str,
    ) -> Gauges {
        let described = Described { labels, ..describe(name, Kind::Gauge, unit, help) };
        self.put(described, Gauges::new(Opts::new(name, help), &names(labels)))
    }

    /// Creates a gauge of floating-point numbers with labels.
    pub fn reals(
        &mut self,
        name: &'static str,
        unit: &'static str,
        labels: &'static [Label],
        help: &'static str,
    ) -> Reals {
        let described = Described { labels, ..describe(name, Kind::Gauge, unit, help) };
        self.put(described, Reals::new(Opts::new(name, help), &names(labels)))
    }

    /// Creates a counter.
    pub fn counter(
        &mut self,
        name: &'static str,
        unit: &'static str,
        help: &'static str,
    ) -> Counter {
        self.put(describe(name, Kind::Counter, unit, help), Counter::new(name, help))
    }

    /// Creates a counter with labels.
    pub fn counters(
        &mut self,
        name: &'static str,
        unit: &'static str,
        labels: &'static [Label],
        help: &'static str,
    ) -> Counters {
        let described = Described { labels, ..describe(name, Kind::Counter, unit, help) };
        self.put(described, Counters::new(Opts::new(name, help), &names(labels)))
    }

    /// Creates a histogram with these upper bounds, and one bucket without a bound.
    pub fn histogram(
        &mut self,
        name: &'static str,
        unit: &'static str,
        bounds: &[f64],
        help: &'static str,
    ) -> Histogram {
        let buckets = bounds.len();
        let described = Described { buckets, ..describe(name, Kind::Histogram, unit, help) };
        let options = HistogramOpts::new(name, help).buckets(bounds.to_vec());
        self.put(described, Histogram::with_opts(options))
    }

    /// Creates a histogram with labels.
    pub fn histograms(
        &mut self,
        name: &'static str,
        unit: &'static str,
        labels: &'static [Label],
        bounds: &[f64],
        help: &'static str,
    ) -> Histograms {
        let buckets = bounds.len();
        let described =
            Described { labels, buckets, ..describe(name, Kind::Histogram, unit, help) };
        let options = HistogramOpts::new(name, help).buckets(bounds.to_vec());
        self.put(described, Histograms::new(options, &names(labels)))
    }

    /// Creates a histogram with an exemplar for each bucket. `label` is the name of the exemplars'
    /// label.
    pub fn exemplified(
        &mut self,
        name: &'static str,
        unit: &'static str,
        bounds: &[f64],
        label: &'static str,
        help: &'static str,
    ) -> Exemplified {
        let made = Exemplified::new(self.histogram(name, unit, bounds, help), name, label, bounds);
        self.exemplified.push(made.clone());
        made
    }

    /// Creates a gauge that is always 1 and whose label is the version.
    pub fn build(&mut self, name: &'static str, version: &str) {
        let labels: &[Label] = &[("version", Values::UpTo(1, "the version that runs"))];
        let build = self.gauges(name, "boolean", labels, "Always 1; the label has the version");
        build.with_label_values(&[version]).set(1);
    }

    /// Adds the metrics of the process (CPU, memory, file descriptors) under their usual names. They have values only
    /// on Linux.
    pub fn process(&mut self) {
        for (name, kind, unit, help) in PROCESS {
            self.described.push(describe(name, *kind, unit, help));
        }
        #[cfg(target_os = "linux")]
        self.register(Box::new(prometheus::process_collector::ProcessCollector::for_self()));
    }

    /// The descriptions of all metrics, in the order of their creation.
    #[must_use]
    pub fn described(&self) -> &[Described] {
        &self.described
    }

    /// The page that Prometheus scrapes.
    #[must_use]
    pub fn page(&self, format: Format) -> String {
        let mut families = self.registry.gather();
        let omitted = self.omitted.get().copied();
        let omitted = omitted.unwrap_or_default();
        families.retain(|it| !omitted.iter().any(|prefix| it.name().starts_with(prefix)));
        match format {
            Format::Text => TextEncoder::new()
                .encode_to_string(&families)
                .expect("gathered metrics have names and values"),
            Format::OpenMetrics => open_metrics::page(&families, &self.exemplified),
        }
    }

    /// Leaves the metrics whose names have these prefixes out of the page. The first call counts.
    pub fn omit(&self, prefixes: &'static [&'static str]) {
        self.omitted.get_or_init(|| prefixes);
    }

    /// Registers a metric. Names and labels are constants, so every test that creates the registry
    /// finds invalid ones.
    fn put<C>(&mut self, described: Described, made: prometheus::Result<C>) -> C
    where
        C: Collector + Clone + 'static,
    {
        let metric = made.expect("names and labels are valid");
        self.described.push(described);
        self.register(Box::new(metric.clone()));
        metric
    }

    fn register(&self, collector: Box<dyn Collector>) {
        self.registry.register(collector).expect("each name is registered once");
    }
}

/// The metrics of [`ProcessCollector`].
#[rustfmt::skip]
const PROCESS: &[(&str, Kind, &str, &str)] = &[
    ("process_cpu_seconds_total",     Kind::Counter, "seconds", "User and system CPU time"),
    ("process_open_fds",              Kind::Gauge,   "file descriptors", "Open file descriptors"),
    ("process_max_fds",               Kind::Gauge,   "file descriptors", "Maximum number of open file descriptors"),
    ("process_virtual_memory_bytes",  Kind::Gauge,   "bytes", "Virtual memory"),
    ("process_resident_memory_bytes", Kind::Gauge,   "bytes", "Resident memory"),
    ("process_start_time_seconds",    Kind::Gauge,   "seconds", "Unix time at which the process started"),
    ("process_threads",               Kind::Gauge,   "threads", "Threads of the process"),
];

fn describe(name: &'static str, kind: Kind, unit: &'static str, help: &'static str) -> Described {
    Described { name, kind, unit, labels: &[], help, buckets: 0 }
}

fn names(labels: &[Label]) -> Vec<&'static str> {
    labels.iter().map(|(name, _)| *name).collect()
}

/// Checks names, units, labels and help texts by the rules of Prometheus and of this project.
///
/// # Panics
/// At the first metric that violates a rule. This function is for tests.
pub fn assert_sound(described: &[Described], prefix: &str) {
    for Described { name, kind, unit, labels, help, .. } in described {
        let known = name.starts_with(prefix) || name.starts_with("process_");
        assert!(known, "{name} does not begin with {prefix}");
        assert_eq!(
            *kind == Kind::Counter,
            name.ends_with("_total"),
            "{name}: only counters end with _total"
        );
        for base in ["seconds", "bytes"] {
            let stem = name.trim_end_matches("_total").trim_end_matches("_max");
            let named = stem.ends_with(base);
            assert_eq!(*unit == base, named, "{name} is in {unit}, and its name says otherwise");
        }
        assert!(help.starts_with(|c: char| c.is_uppercase() || c.is_numeric()), "{name}: {help}");
        assert!(!help.ends_with('.'), "{name}: {help}");
        for (label, values) in *labels {
            assert!(
                !["job", "instance", "le"].contains(label),
                "{name}: {label} is Prometheus' own"
            );
            assert!(values.most() > 0, "{name}: {label} has no possible value");
        }
    }
    let unique: std::collections::BTreeSet<_> = described.iter().map(|one| one.name).collect();
    assert_eq!(unique.len(), described.len());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs /proc: run it on Linux")]
    fn the_process_metrics_are_described_as_exported() {
        let mut list = MetricList::new();
        list.process();
        let page = list.page(Format::Text);
        let shown: Vec<_> = page.lines().filter_map(|line| line.strip_prefix("# TYPE ")).collect();
        let mut listed: Vec<_> = list
            .described()
            .iter()
            .map(|metric| format!("{} {}", metric.name, metric.kind.word()))
            .collect();
        listed.sort();
        assert_eq!(shown, listed);
        assert_sound(list.described(), "process_");
    }

    #[test]
    fn the_number_of_series_is_computed_from_labels_and_buckets() {
        const OUTCOME: Label = ("outcome", Values::Of(&["yes", "no"]));
        const VALIDATOR: Label = ("validator", Values::UpTo(31, "a validator"));
        let mut list = MetricList::new();
        list.gauge("cairn_a", "blocks", "A");
        list.counters("cairn_b_total", "blocks", &[OUTCOME, VALIDATOR], "B");
        list.histograms("cairn_c_seconds", "seconds", &[OUTCOME], &[1.0, 2.0], "C");
        let most: Vec<_> = list.described().iter().map(Described::series_max).collect();
        assert_eq!(most, [1, 62, 10]);
        let c = list.described()[2].series_names();
        assert_eq!(c, ["cairn_c_seconds_bucket", "cairn_c_seconds_sum", "cairn_c_seconds_count"]);
    }

    #[test]
    fn the_accept_header_selects_the_format() {
        #[rustfmt::skip]
        let table = [
            ("", Format::Text),
            ("*/*", Format::Text),
            ("text/plain;version=0.0.4", Format::Text),
            ("application/openmetrics-text;version=1.0.0,text/plain;version=0.0.4;q=0.5,*/*;q=0.1", Format::OpenMetrics),
        ];
        for (accept, format) in table {
            assert_eq!(Format::asked_for(accept), format, "{accept}");
        }
    }
}
