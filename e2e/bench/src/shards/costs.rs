//! What a transaction costs one validator: processor time, and bytes on the wire and to the disk.

use std::{collections::BTreeMap, fmt};

use rustix::process::Pid;
use serde::Serialize;

use crate::usage::{ThreadUsage, Usage, number_after, written_bytes};

/// The counters at the start of a window.
pub(super) struct Counters {
    processes: Vec<Pid>,
    usage: Usage,
    threads: ThreadUsage,
    wire: u64,
    written: u64,
}

/// The costs of one transaction at one validator of its shard.
#[derive(Serialize)]
pub(super) struct Costs {
    pub(super) processor_us: f64,
    /// For each name, its busiest thread.
    threads_us: BTreeMap<String, f64>,
    /// Its share of all bytes on loopback, those of clients included.
    wire_bytes: f64,
    written_bytes: f64,
    /// The share of all cores that other programs have used.
    others: f64,
}

impl Counters {
    pub(super) fn now(processes: Vec<Pid>) -> Self {
        let usage = Usage::now(&processes);
        let threads = ThreadUsage::now(&processes);
        let written = processes.iter().filter_map(written_bytes).sum();
        let wire = number_after("/proc/net/dev", "lo:").unwrap_or(0);
        Self { processes, usage, threads, wire, written }
    }

    /// The costs since the start, when each shard has committed so many transactions.
    pub(super) fn costs(self, transactions: f64) -> Costs {
        let end = Self::now(self.processes);
        let shares = end.usage.since(&self.usage);
        let all = transactions * end.processes.len() as f64;
        let mut threads_us = end.threads.busiest_since(&self.threads);
        threads_us.values_mut().for_each(|used| *used *= 1e6 / transactions);
        Costs {
            processor_us: shares.validators_s * 1e6 / all,
            threads_us,
            wire_bytes: end.wire.saturating_sub(self.wire) as f64 / all,
            written_bytes: end.written.saturating_sub(self.written) as f64 / all,
            others: shares.others,
        }
    }
}

impl fmt::Display for Costs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { processor_us, wire_bytes, written_bytes, others, .. } = self;
        write!(
            f,
            "{processor_us:.0} µs, {wire_bytes:.0} B on the wire, {written_bytes:.0} B written; other programs {:.0} %",
            others * 100.0
        )
    }
}
