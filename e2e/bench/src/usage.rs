//! CPU time by user: the validators, the load generator, other programs, and the host.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use anyhow::{Context, bail};
use rustix::{
    fs::{major, minor},
    process::Pid,
};
use serde::Serialize;

/// Ticks of CPU time in /proc: on Linux always a hundred a second.
const TICKS_PER_SECOND: f64 = 100.0;

/// CPU time of all cores since the machine started, in ticks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SystemUsage {
    busy: u64,
    idle: u64,
    stolen: u64,
}

impl SystemUsage {
    /// Reads the current values.
    pub(crate) fn now() -> Self {
        Self::read(&std::fs::read_to_string("/proc/stat").unwrap_or_default())
    }

    /// Parses /proc/stat, whose columns are: user nice system idle iowait irq softirq steal ...
    fn read(stat: &str) -> Self {
        let line = stat.lines().find_map(|line| line.strip_prefix("cpu ")).unwrap_or_default();
        let ticks: Vec<u64> = line.split_whitespace().map_while(|n| n.parse().ok()).collect();
        let at = |index: usize| ticks.get(index).copied().unwrap_or(0);
        let busy = at(0) + at(1) + at(2) + at(5) + at(6);
        Self { busy, idle: at(3) + at(4), stolen: at(7) }
    }

    /// The difference to an earlier value.
    pub(crate) fn since(&self, before: &Self) -> Self {
        Self {
            busy: self.busy.saturating_sub(before.busy),
            idle: self.idle.saturating_sub(before.idle),
            stolen: self.stolen.saturating_sub(before.stolen),
        }
    }

    /// The share of CPU time that the host reports as stolen.
    pub(crate) fn stolen_share(&self) -> f64 {
        let all = self.busy + self.idle + self.stolen;
        if all == 0 { 0.0 } else { self.stolen as f64 / all as f64 }
    }
}

/// CPU time until now.
pub(crate) struct Usage {
    system: SystemUsage,
    validators: u64,
    own: u64,
}

/// How the CPU time of a window was used.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Shares {
    /// CPU seconds of all validators together.
    pub(crate) validators_s: f64,
    /// CPU seconds of the load generator and the probe.
    pub(crate) generator_s: f64,
    /// Share of all cores' time that other programs used.
    pub(crate) others: f64,
    /// Share of all cores' time that was idle.
    pub(crate) idle: f64,
}

impl Usage {
    /// Reads the current values.
    pub(crate) fn now(validators: &[Pid]) -> Self {
        let of = |pid: &Pid| ticks_of(&format!("/proc/{}/stat", pid.as_raw_nonzero()));
        let validators = validators.iter().map(of).sum();
        Self { system: SystemUsage::now(), validators, own: ticks_of("/proc/self/stat") }
    }

    /// The difference to an earlier value.
    pub(crate) fn since(&self, before: &Self) -> Shares {
        let system = self.system.since(&before.system);
        let validators = self.validators.saturating_sub(before.validators);
        let own = self.own.saturating_sub(before.own);
        let all = ((system.busy + system.idle + system.stolen) as f64).max(1.0);
        Shares {
            validators_s: validators as f64 / TICKS_PER_SECOND,
            generator_s: own as f64 / TICKS_PER_SECOND,
            others: system.busy.saturating_sub(validators + own) as f64 / all,
            idle: system.idle as f64 / all,
        }
    }
}

/// The name of each thread of some processes, and its CPU time until now in nanoseconds.
pub(crate) struct ThreadUsage(BTreeMap<PathBuf, (String, u64)>);

impl ThreadUsage {
    /// Reads the current values.
    pub(crate) fn now(processes: &[Pid]) -> Self {
        let threads = |pid: &Pid| std::fs::read_dir(format!("/proc/{}/task", pid.as_raw_nonzero()));
        let usage = |thread: std::fs::DirEntry| {
            let read = |file| std::fs::read_to_string(thread.path().join(file)).ok();
            let exact = read("schedstat").and_then(|it| it.split(' ').next()?.parse().ok());
            let rough = || Some(process_ticks(&read("stat")?)? * (1e9 / TICKS_PER_SECOND) as u64);
            Some((thread.path(), (read("comm")?.trim().to_owned(), exact.or_else(rough)?)))
        };
        Self(processes.iter().flat_map(threads).flatten().flatten().filter_map(usage).collect())
    }

    /// For each name, the CPU seconds of its busiest thread since an earlier value. Threads that have ended
    /// are missing.
    pub(crate) fn busiest_since(&self, before: &Self) -> BTreeMap<String, f64> {
        let mut busiest = BTreeMap::<_, f64>::new();
        for (thread, (name, used)) in &self.0 {
            let used = used.saturating_sub(before.0.get(thread).map_or(0, |(_, used)| *used));
            let most = busiest.entry(name.clone()).or_default();
            *most = most.max(used as f64 / 1e9);
        }
        busiest
    }
}

/// What processes have used since a start. It keeps the last counters of threads and processes that have ended.
pub(crate) struct Meter {
    processes: Vec<Pid>,
    /// The ticks and the written bytes of each process.
    first: Vec<[u64; 2]>,
    last: Vec<[u64; 2]>,
    first_threads: ThreadUsage,
    last_threads: ThreadUsage,
}

impl Meter {
    pub(crate) fn start(processes: &[Pid]) -> Self {
        let first: Vec<_> = processes.iter().map(Self::counters).collect();
        Self {
            processes: processes.to_vec(),
            last: first.clone(),
            first,
            first_threads: ThreadUsage::now(processes),
            last_threads: ThreadUsage::now(processes),
        }
    }

    /// Reads the counters of what still runs.
    pub(crate) fn update(&mut self) {
        for (last, process) in self.last.iter_mut().zip(&self.processes) {
            let [ticks, written] = Self::counters(process);
            *last = [last[0].max(ticks), last[1].max(written)];
        }
        self.last_threads.0.extend(ThreadUsage::now(&self.processes).0);
    }

    /// The CPU seconds of all processes.
    pub(crate) fn seconds(&self) -> f64 {
        self.growth(0) as f64 / TICKS_PER_SECOND
    }

    /// The bytes that all processes have written to the disk.
    pub(crate) fn written_bytes(&self) -> u64 {
        self.growth(1)
    }

    /// For each name, the CPU seconds of its busiest thread.
    pub(crate) fn busiest_threads(&self) -> BTreeMap<String, f64> {
        self.last_threads.busiest_since(&self.first_threads)
    }

    fn growth(&self, counter: usize) -> u64 {
        self.last.iter().zip(&self.first).map(|(last, first)| last[counter] - first[counter]).sum()
    }

    fn counters(process: &Pid) -> [u64; 2] {
        let ticks = ticks_of(&format!("/proc/{}/stat", process.as_raw_nonzero()));
        [ticks, written_bytes(process).unwrap_or(0)]
    }
}

/// The bytes that a process has written to the disk.
pub(crate) fn written_bytes(process: &Pid) -> Option<u64> {
    number_after(&format!("/proc/{}/io", process.as_raw_nonzero()), "write_bytes:")
}

/// The bytes that a process has read from the disk.
pub(crate) fn read_bytes(process: Pid) -> Option<u64> {
    number_after(&format!("/proc/{}/io", process.as_raw_nonzero()), "read_bytes:")
}

/// What all programs have read from a block device.
pub(crate) struct DeviceReads {
    pub(crate) requests: u64,
    pub(crate) bytes: u64,
}

impl DeviceReads {
    /// Reads the current values of the device that has a file.
    pub(crate) fn now(file: &Path) -> anyhow::Result<Self> {
        let device = rustix::fs::stat(file)?.st_dev;
        let path = format!("/sys/dev/block/{}:{}/stat", major(device), minor(device));
        let stat = std::fs::read_to_string(path)
            .with_context(|| format!("{} is on no block device", file.display()))?;
        let fields: Vec<u64> = stat.split_whitespace().map(str::parse).collect::<Result<_, _>>()?;
        let [requests, _merged, sectors, ..] = fields[..] else { bail!("no counters: {stat}") };
        Ok(Self { requests, bytes: sectors * 512 })
    }

    /// The difference to an earlier value.
    pub(crate) fn since(&self, before: &Self) -> Self {
        Self { requests: self.requests - before.requests, bytes: self.bytes - before.bytes }
    }
}

/// The names of the threads of a process that run, could run, or wait for the disk.
pub(crate) fn working_threads(process: Pid) -> Vec<String> {
    let name_if_working = |thread: std::fs::DirEntry| {
        let stat = std::fs::read_to_string(thread.path().join("stat")).ok()?;
        let (name, rest) = stat.split_once('(')?.1.rsplit_once(") ")?;
        rest.starts_with(['R', 'D']).then(|| name.to_owned())
    };
    let threads = std::fs::read_dir(format!("/proc/{}/task", process.as_raw_nonzero()));
    threads.into_iter().flatten().flatten().filter_map(name_if_working).collect()
}

/// The number that follows a name at the start of a line of a file.
pub(crate) fn number_after(file: &str, name: &str) -> Option<u64> {
    let text = std::fs::read_to_string(file).ok()?;
    let rest = text.lines().find_map(|line| line.trim_start().strip_prefix(name))?;
    rest.split_whitespace().next()?.parse().ok()
}

fn ticks_of(path: &str) -> u64 {
    process_ticks(&std::fs::read_to_string(path).unwrap_or_default()).unwrap_or(0)
}

/// Fields 14 and 15 of /proc/PID/stat: user and system time. The process name, in parentheses, may
/// contain anything.
fn process_ticks(stat: &str) -> Option<u64> {
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    Some(fields.get(11)?.parse::<u64>().ok()? + fields.get(12)?.parse::<u64>().ok()?)
}

/// Resident memory of a process, in MiB.
pub(crate) fn resident_mib(process: Pid) -> Option<f64> {
    Some(status_kib(process, "VmRSS:")? as f64 / 1024.0)
}

/// A size in the kernel's status of a process.
pub(crate) fn status_kib(process: Pid, field: &str) -> Option<u64> {
    let path = format!("/proc/{}/status", process.as_raw_nonzero());
    let status = std::fs::read_to_string(path).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix(field))?;
    line.trim().trim_end_matches("kB").trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_in_proc_are_parsed() {
        let before = SystemUsage::read("cpu  10 1 5 100 4 0 2 3 0 0\ncpu0 1 1 1 1\n");
        assert_eq!(before, SystemUsage { busy: 18, idle: 104, stolen: 3 });
        let after = SystemUsage::read("cpu  60 1 5 140 4 0 2 13 0 0\n");
        assert_eq!(after.since(&before).stolen_share(), 0.1);
        assert_eq!(SystemUsage::read(""), SystemUsage::default());
        assert_eq!(before.since(&before).stolen_share(), 0.0, "no time has passed");
    }

    #[test]
    fn the_busiest_thread_of_each_name_counts() {
        let usage = |threads: &[(&str, &str, u64)]| {
            let each = threads.iter().map(|it| (it.0.into(), (it.1.into(), it.2 * 1_000_000_000)));
            ThreadUsage(each.collect())
        };
        let before = usage(&[("1", "chain", 8), ("2", "chain", 1)]);
        let after = usage(&[("1", "chain", 9), ("2", "chain", 4), ("3", "new", 2)]);
        assert_eq!(
            after.busiest_since(&before),
            [("chain".into(), 3.0), ("new".into(), 2.0)].into()
        );
        assert!(!ThreadUsage::now(&[rustix::process::getpid()]).0.is_empty());
    }

    #[test]
    fn a_meter_remembers_a_thread_that_has_ended() {
        let mut meter = Meter::start(&[rustix::process::getpid()]);
        std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().name("short-lived".to_owned());
            thread.spawn_scoped(scope, || meter.update()).unwrap();
        });
        meter.update();
        assert!(meter.busiest_threads().contains_key("short-lived"));
    }

    #[test]
    fn a_process_name_may_contain_anything() {
        #[rustfmt::skip]
        let table = [
            ("7 (cairn) S 1 2 3 4 5 6 7 8 9 10 40 2 0 0 20", Some(42)),
            ("7 (a) b) S 1 2 3 4 5 6 7 8 9 10 40 2 0 0 20",  Some(42)),
            ("7 (cairn) S 1 2",                              None),
            ("",                                             None),
        ];
        for (stat, expected) in table {
            assert_eq!(process_ticks(stat), expected, "{stat}");
        }
    }
}
