//! What a process has used, from Linux's `/proc`.

use std::fs;

/// Linux reports processor time in hundredths of a second.
const TICK_MS: u64 = 10;

#[derive(Clone, Copy)]
pub(super) struct Usage {
    pub(super) processor_ms: u64,
    /// Without the pages of the program and of other mapped files.
    pub(super) memory_bytes: u64,
    pub(super) peak_memory_bytes: u64,
    pub(super) read_bytes: u64,
}

impl Usage {
    pub(super) fn of(process: u32) -> Self {
        let read = |name| fs::read_to_string(format!("/proc/{process}/{name}")).unwrap();
        let status = read("status");
        let stat = read("stat");
        // The times in user and kernel mode are the 12th and the 13th field after the program's name.
        let fields = stat.rsplit_once(')').unwrap().1.split_whitespace();
        let ticks: u64 = fields.skip(11).take(2).map(|it| it.parse::<u64>().unwrap()).sum();
        Self {
            processor_ms: ticks * TICK_MS,
            memory_bytes: number_after(&status, "RssAnon:") * 1024,
            peak_memory_bytes: number_after(&status, "VmHWM:") * 1024,
            read_bytes: number_after(&read("io"), "rchar:"),
        }
    }
}

/// The number in the line that begins with `name`.
pub(super) fn number_after(text: &str, name: &str) -> u64 {
    let line = text.lines().find_map(|line| line.strip_prefix(name)).expect(name);
    line.split_whitespace().next().unwrap().parse().unwrap()
}
