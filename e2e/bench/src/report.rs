//! The results of the benchmark: as a table, as JSON, or as a folder with raw data and plots.

use std::{fmt::Write as _, path::Path};

use anyhow::Context;
use serde::Serialize;

use crate::{
    check::Checked,
    growth::{Curve, Point},
    links::{LinksRun, RowResult},
    machine::Machine,
    pairing::Compared,
    peers::Peer,
    plot::{self, Axis, Plot},
    suite::Run,
    window::Window,
};

/// All results of one run.
#[derive(Debug, Serialize)]
pub(crate) struct Report {
    /// The machine that was measured.
    pub(crate) machine: Machine,
    /// The command line arguments.
    pub(crate) arguments: Vec<String>,
    /// The yardstick at the start, in signatures a second.
    pub(crate) yardstick: f64,
    /// Each federation that was measured.
    pub(crate) runs: Vec<Run>,
    /// The comparison of two programs.
    pub(crate) compared: Vec<Compared>,
    /// Growth curves.
    pub(crate) curves: Vec<Curve>,
    /// Measurements of other systems.
    pub(crate) peers: Vec<Peer>,
    /// Measurements with bad links or members.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) links: Option<LinksRun>,
    /// Measurements that there was no time for.
    pub(crate) left_out: Vec<String>,
    /// Length of the run.
    pub(crate) seconds: f64,
}

impl Report {
    /// The results as JSON.
    pub(crate) fn json(&self) -> anyhow::Result<String> {
        Ok(serde_json::to_string_pretty(self)?)
    }

    /// The results as a table.
    pub(crate) fn table(&self) -> String {
        let mut out = String::new();
        for line in self.machine.lines() {
            let _ = writeln!(out, "{line}");
        }
        let _ = writeln!(
            out,
            "yardstick: {:.0} signatures/s in batches of 1024, at the beginning",
            self.yardstick
        );
        // If two programs were compared, only the comparison is printed.
        for run in self.runs.iter().filter(|_| self.compared.is_empty()) {
            table_of_run(&mut out, run);
        }
        table_of_compared(&mut out, &self.compared);
        for curve in &self.curves {
            table_of_curve(&mut out, curve);
        }
        table_of_peers(&mut out, &self.peers, &self.runs);
        match &self.links {
            Some(links) => table_of_links(&mut out, links),
            None => self.caveats(&mut out),
        }
        if !self.left_out.is_empty() {
            let _ = writeln!(out, "no time was left for: {}", self.left_out.join("; "));
        }
        out
    }

    /// Prints what limits the reliability of the results.
    fn caveats(&self, out: &mut String) {
        let windows = || self.runs.iter().flat_map(|run| &run.windows);
        let discarded: usize = windows().map(|window| window.discarded).sum();
        let disturbed = windows().filter(|window| !window.disturbed.is_empty()).count();
        let _ = writeln!(
            out,
            "\n{} windows; {discarded} were disturbed and measured again, {disturbed} disturbed ones were kept (marked *); {:.0} s",
            windows().count(),
            self.seconds
        );
        if windows().any(|window| !window.stolen.first) {
            let _ = writeln!(
                out,
                "no permission for real-time priority (SCHED_FIFO): the probe could not detect stolen time"
            );
        }
    }

    /// Writes raw data and plots into a folder.
    pub(crate) fn write(&self, folder: &Path) -> anyhow::Result<()> {
        let write = |name: &str, text: &str| {
            let path = folder.join(name);
            std::fs::write(&path, text).with_context(|| format!("writing {}", path.display()))
        };
        std::fs::create_dir_all(folder).with_context(|| format!("making {}", folder.display()))?;
        write("report.json", &(self.json()? + "\n"))?;
        write("report.txt", &self.table())?;
        for (name, plot) in self.plots() {
            if let Some(text) = plot::svg(&plot) {
                write(&format!("{name}.svg"), &text)?;
            }
        }
        Ok(())
    }

    fn plots(&self) -> Vec<(String, Plot)> {
        let run = self.runs.first().filter(|_| self.compared.is_empty());
        let windows = run.map(|run| run.windows.as_slice()).unwrap_or_default();
        let mut rows: Vec<(&str, usize)> = Vec::new();
        for window in windows.iter().filter(|window| window.offered.is_some()) {
            let row = (window.workload.as_str(), window.per_request);
            if !rows.contains(&row) {
                rows.push(row);
            }
        }
        let latencies = rows.into_iter().map(|row| latency_plot(row, windows));
        let curves =
            self.curves.iter().map(|curve| (format!("growth-{}", curve.what), curve_plot(curve)));
        latencies.chain(curves).collect()
    }
}

fn latency_plot((workload, each): (&str, usize), windows: &[Window]) -> (String, Plot) {
    let of_row =
        windows.iter().filter(|window| window.workload == workload && window.per_request == each);
    let open: Vec<&Window> = of_row.filter(|window| window.offered.is_some()).collect();
    let line = |name: &str, of: fn(&Window) -> f64| {
        let points = open.iter().map(|window| (window.rate, of(window))).collect();
        (name.to_owned(), points)
    };
    let lines = vec![
        line("p50", |window| window.latency.p50_ms),
        line("p90", |window| window.latency.p90_ms),
        line("p99", |window| window.latency.p99_ms),
        line("p99.9", |window| window.latency.p999_ms),
    ];
    let plot = Plot {
        title: format!("{workload}, {each} a request: from due to committed"),
        across: Axis {
            label: "transactions a second, offered on schedule".to_owned(),
            logarithmic: false,
        },
        up: Axis { label: "ms".to_owned(), logarithmic: true },
        lines,
    };
    (format!("latency-{}-{each}", workload.to_lowercase()), plot)
}

fn curve_plot(curve: &Curve) -> Plot {
    let line = |name: &str, of: fn(&Point) -> f64| {
        (name.to_owned(), curve.points.iter().map(|point| (point.at as f64, of(point))).collect())
    };
    let mut lines = vec![line("committed", |point| point.rate)];
    if curve.what == "validators" {
        lines.push(line("× validators", |point| point.rate_times_validators));
    }
    Plot {
        title: curve.measured.clone(),
        across: Axis { label: curve.what.to_owned(), logarithmic: curve.what != "validators" },
        up: Axis { label: "transactions a second".to_owned(), logarithmic: false },
        lines,
    }
}

fn table_of_run(out: &mut String, run: &Run) {
    let Run { program, validators, idle_mib, loaded_mib, windows, faulted, checked } = run;
    let _ = writeln!(out, "\n{program}, {validators} validators");
    let _ = writeln!(
        out,
        "  {:<36} {:>8} {:>7} {:>7} {:>7} {:>7} {:>5} {:>8} {:>7} {:>7}",
        "", "/s", "p50 ms", "p90", "p99", "p99.9", "R1", "µs each", "by log", "stolen"
    );
    for window in windows {
        let latency = &window.latency;
        let _ = writeln!(
            out,
            "  {:<36} {:>8.0} {:>7.1} {:>7.1} {:>7.1} {:>7.1} {:>5.2} {:>8.0} {:>7} {:>5.1} %{}",
            window.name(),
            window.rate,
            latency.p50_ms,
            latency.p90_ms,
            latency.p99_ms,
            latency.p999_ms,
            window.r1,
            window.validators_us,
            window.ordered_by_log.map_or("-".to_owned(), |share| format!("{:.0} %", share * 100.0)),
            window.stolen.share * 100.0,
            mark(&window.disturbed),
        );
    }
    for one in faulted {
        let _ = writeln!(
            out,
            "  {:<36} {:>8.0} {:>7.1} {:>7.1} {:>7.1} {:>7.1}  {} undecided, longest {:.0} ms",
            one.what,
            one.offered,
            one.latency.p50_ms,
            one.latency.p90_ms,
            one.latency.p99_ms,
            one.latency.p999_ms,
            one.undecided,
            one.latency.most_ms
        );
    }
    let _ = writeln!(
        out,
        "  memory of a validator: idle {} MiB, after the load {} MiB",
        numbers(idle_mib),
        numbers(loaded_mib)
    );
    table_of_threads(out, windows);
    table_of_checked(out, checked);
}

fn table_of_threads(out: &mut String, windows: &[Window]) {
    for window in windows.iter().filter(|window| window.offered.is_none()) {
        let threads = window.busiest_threads().into_iter().take(5);
        let threads: Vec<_> = threads.map(|(name, us)| format!("{name} {us:.1}")).collect();
        let _ =
            writeln!(out, "  busiest threads, µs each, {}: {}", window.name(), threads.join(", "));
    }
}

fn table_of_links(out: &mut String, run: &LinksRun) {
    let LinksRun { program, validators, order, cases } = run;
    let _ = writeln!(out, "\n{program}, {validators} validators, order {order}, linked by a relay");
    for case in cases {
        let _ = writeln!(out, "\n{}", case.name);
        case.rows.iter().for_each(|row| table_of_link_row(out, row));
        let Some(lone) = &case.lone else { continue };
        for client in &lone.clients {
            let _ = writeln!(
                out,
                "  lone client at {}, leader {}: p50 ÷ three steps {} ({:.1} ÷ {:.1} ms), {} committed, {} failed",
                client.site,
                number(lone.leader),
                optional(client.ratio),
                client.p50_ms,
                client.three_steps_ms,
                client.committed,
                client.failed,
            );
        }
        let trips = lone.round_trips.iter().map(|trip| {
            format!("{}-{} {:.1} ({:.1})", trip.from, trip.to, trip.measured_ms, trip.asked_ms)
        });
        let trips = trips.collect::<Vec<_>>().join(", ");
        let _ = writeln!(out, "  round trips in ms, measured (asked): {trips}");
    }
    let _ = writeln!(out, "\nratios are with ÷ without the case; * marks a disturbed window");
}

fn table_of_link_row(out: &mut String, row: &RowResult) {
    let RowResult { workload, per_request, connections, with, without, .. } = row;
    let _ = writeln!(
        out,
        "  {workload} {per_request} a request, {connections} connections: throughput {}, sustained {}, at the slowest validator {}; leader {}, then {}",
        optional(row.rate_ratio),
        optional(row.sustained_ratio),
        optional(row.slowest_ratio),
        number(with.leader_before),
        number(with.leader_after),
    );
    for (name, window) in [("without", without), ("with", with)] {
        let _ = writeln!(
            out,
            "    {name:<7} {:>6.0} /s, sustained {:>6.0} /s, longest pause {:>5.0} ms, p50 {:>5.0} ms, cores idle {:>2.0} %, {} failed{}",
            window.rates.whole,
            window.rates.sustained,
            window.rates.longest_pause_ms,
            window.p50_ms,
            window.idle * 100.0,
            window.failed,
            mark(&window.disturbed),
        );
    }
}

/// A validator's number, if there is one.
fn number(validator: Option<u16>) -> String {
    validator.map_or("none".to_owned(), |it| it.to_string())
}

/// A ratio, or a dash if there is none.
fn optional(ratio: Option<f64>) -> String {
    ratio.map_or("–".to_owned(), |ratio| format!("{ratio:.2}"))
}

fn table_of_checked(out: &mut String, checked: &Checked) {
    let _ = writeln!(
        out,
        "  checked: {} read back from other validators, {} refused ones absent; all killed, back in {:.1} s; exports identical ({:.0} MB)",
        checked.read_back,
        checked.absent,
        checked.restart_seconds,
        checked.export_bytes as f64 / 1e6
    );
    let verified = &checked.verified;
    let _ = writeln!(
        out,
        "  verified: {} blocks, {} committed (as many as were answered), {} refused, {} signatures, every rule",
        verified.blocks, verified.committed, verified.refused, verified.signatures
    );
}

fn table_of_compared(out: &mut String, compared: &[Compared]) {
    if compared.is_empty() {
        return;
    }
    let _ = writeln!(
        out,
        "\nprogram ÷ against, measured in turn: median ratio (least to most), geometric mean"
    );
    for one in compared {
        let ratio = one.ratio;
        let unit = one.unit;
        let error = ratio.error.map_or(String::new(), |error| format!(" ± {error:.3}"));
        let _ = writeln!(
            out,
            "  {:<46} {:>5.2} ({:.2} to {:.2}), {:.3}{error}   {} ÷ {} {unit}",
            one.name,
            ratio.median,
            ratio.least,
            ratio.most,
            ratio.mean,
            numbers(&one.program),
            numbers(&one.against),
        );
    }
}

fn table_of_curve(out: &mut String, curve: &Curve) {
    let _ = writeln!(out, "\n{} by {}", curve.measured, curve.what);
    for point in &curve.points {
        let _ = writeln!(
            out,
            "  {:>9} {:>8.0} /s   p99 {:>7.1} ms   R1 {:.2}   {:>6.0} µs each   {:>6.0} MiB{}",
            point.at,
            point.rate,
            point.p99_ms,
            point.r1,
            point.validators_us,
            point.resident_mib,
            mark(&point.disturbed),
        );
    }
    if let Some(bytes) = bytes_each(&curve.points).filter(|_| curve.what == "ledger") {
        let _ = writeln!(
            out,
            "  {bytes:.0} B of resident memory for each transaction more, with its output"
        );
    }
}

fn table_of_peers(out: &mut String, peers: &[Peer], runs: &[Run]) {
    for (index, peer) in peers.iter().enumerate() {
        if index == 0 {
            let _ = writeln!(out, "\npeers");
        }
        let name = format!("{}: {}", peer.name, peer.what);
        let _ = match &peer.skipped {
            Some(why) => writeln!(out, "  {}: {why}", peer.name),
            None => writeln!(
                out,
                "  {name:<46} {:>8.0} /s   p50 {:.1} ms   p99 {:.1} ms   {}",
                peer.per_second, peer.p50_ms, peer.p99_ms, peer.note,
            ),
        };
    }
    if let Some(ratio) = r2(peers, runs) {
        let _ = writeln!(out, "  R2 {ratio:.2}: W3 with 100 a request ÷ etcd with 100 puts");
    }
}

/// The ratio R2: committed TRANSFERs of Cairn divided by puts of a three-member etcd, both in
/// batches of a hundred.
fn r2(peers: &[Peer], runs: &[Run]) -> Option<f64> {
    let etcd = peers.iter().find(|peer| peer.name == "etcd" && peer.what.contains("100"))?;
    let mut windows = runs.first()?.windows.iter();
    let is_it = |window: &&Window| {
        window.workload == "W3" && window.per_request == 100 && window.offered.is_none()
    };
    Some(windows.find(is_it)?.rate / etcd.per_second)
}

/// Resident memory for each further transaction, computed from the first and the last point of the
/// curve.
fn bytes_each(points: &[Point]) -> Option<f64> {
    let first = points.first()?;
    let last = points.last()?;
    let more = last.at.checked_sub(first.at).filter(|more| *more > 0)?;
    Some((last.resident_mib - first.resident_mib) * 1024.0 * 1024.0 / more as f64)
}

/// Marks a measurement that is not reliable.
fn mark(disturbed: &[&str]) -> &'static str {
    if disturbed.is_empty() { "" } else { " *" }
}

/// Whole numbers from 100 on, one decimal below.
fn numbers(values: &[f64]) -> String {
    let one = |value: &f64| match value {
        small if small.abs() < 100.0 => format!("{small:.1}"),
        large => format!("{large:.0}"),
    };
    values.iter().map(one).collect::<Vec<_>>().join(" ")
}
