//! Starts PD and stores for a test, as processes that the test may kill, pause and restart. They
//! exit when the value is dropped or the test is killed.

use std::{
    io::{BufRead, BufReader},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

/// Interval and number of polls: one minute in all.
const POLL_INTERVAL: Duration = Duration::from_millis(30);
const POLLS_MAX: usize = 2_000;

/// Names another `cairn-tikv-dev` than the one that `build.sh` builds.
const PROGRAM_VARIABLE: &str = "CAIRN_TIKV_DEV";
const NOT_BUILT: &str = "PD and the TiKV stores are not built: `make tikv-build` does that";
/// Test programs that are skipped as a whole without the servers. In any other program, a test
/// that starts them calls [`skipped`] first.
const PROGRAMS_WITH_SERVERS: [&str; 3] = ["cluster", "tikv_federation", "tikv_servers"];

/// PD and stores, supervised by `cairn-tikv-dev up`.
pub struct Servers {
    /// PD's endpoints, as HOST:PORT with commas between them.
    pub pd: String,
    directory: PathBuf,
    supervisor: Child,
}

impl Servers {
    /// Starts three stores on free ports with data in a directory, or restarts those that the
    /// directory has.
    pub fn start(directory: &Path) -> Self {
        Self::start_with(directory, &["--base-port", "0"])
    }

    /// The same with more options for `cairn-tikv-dev up`.
    pub fn start_with(directory: &Path, options: &[&str]) -> Self {
        Self::start_by(Command::new(program()), directory, options)
    }

    /// Starts a single store, which takes less time.
    pub fn with_one_store(directory: &Path, options: &[&str]) -> Self {
        Self::start_with(directory, &[&["--base-port", "0", "--stores", "1"], options].concat())
    }

    /// PD's endpoints as a list.
    pub fn endpoints(&self) -> Vec<String> {
        self.pd.split(',').map(str::to_owned).collect()
    }

    /// Makes a region begin at each key.
    pub fn split(&self, keys: impl Iterator<Item = Vec<u8>>) {
        let hex = |key: Vec<u8>| {
            key.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat()
        };
        let status = Command::new(program()).args(["split", &self.pd]).args(keys.map(hex)).status();
        assert!(status.expect("the program starts").success());
    }

    /// Where a store serves its metrics.
    pub fn status_address(&self, store: &str) -> String {
        let (_, address) = self.addresses().into_iter().find(|it| it.0 == store).expect("a store");
        let address: std::net::SocketAddr = address.parse().expect("an address");
        format!("{}:{}", address.ip(), address.port() + 10)
    }

    /// Restarts the servers with the ticks and heartbeats of a TiKV in production.
    pub fn with_production_timing(self) -> Self {
        let directory = self.directory.clone();
        drop(self);
        let mut command = Command::new(program());
        command.env("CAIRN_TIKV_TIMING", "production");
        Self::start_by(command, &directory, &["--base-port", "0"])
    }

    fn start_by(mut command: Command, directory: &Path, options: &[&str]) -> Self {
        let mut supervisor = command
            .arg("up")
            .arg(directory)
            .arg("--until-eof")
            .args(options)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("the program starts");
        let mut line = String::new();
        let output = supervisor.stdout.take().expect("it is piped");
        BufReader::new(output).read_line(&mut line).expect("its output is text");
        let pd = line.trim().strip_prefix("ready pd=").map(str::to_owned);
        let pd = pd.unwrap_or_else(|| panic!("cairn-tikv-dev says why above; it printed {line:?}"));
        Self { pd, directory: directory.to_owned(), supervisor }
    }

    /// Sends SIGKILL to `pd` or `store-1` to `store-3`. Only [`Servers::revive`] starts it again.
    pub fn kill(&self, name: &str) {
        let died = self.signal(name, Signal::KILL);
        self.until(name, |pid| pid != died);
    }

    /// Pauses a process: its connections stay open, and it does not respond.
    pub fn pause(&self, name: &str) {
        self.signal(name, Signal::STOP);
    }

    /// Continues a paused process.
    pub fn resume(&self, name: &str) {
        self.signal(name, Signal::CONT);
    }

    /// Starts killed processes, and waits until all run.
    pub fn revive(&self) {
        let supervisor = i32::try_from(self.supervisor.id()).expect("a pid");
        send(supervisor, Signal::HUP);
        for (name, _) in self.processes() {
            self.until(&name, |pid| pid != 0);
        }
    }

    /// All processes with their pid; 0 for one that does not run.
    pub fn processes(&self) -> Vec<(String, i32)> {
        let state = self.state();
        let processes = state["processes"].as_array().expect("a list");
        processes
            .iter()
            .map(|process| {
                let pid = process["pid"].as_i64().expect("a number");
                let name = process["name"].as_str().expect("a name").to_owned();
                (name, i32::try_from(pid).expect("a pid"))
            })
            .collect()
    }

    /// The address of each server, as HOST:PORT.
    pub fn addresses(&self) -> Vec<(String, String)> {
        let address = |process: &Value| {
            let name = process["name"].as_str().expect("a name").to_owned();
            (name, process["address"].as_str().expect("an address").to_owned())
        };
        self.state()["processes"].as_array().expect("a list").iter().map(address).collect()
    }

    fn state(&self) -> Value {
        let path = self.directory.join("state.json");
        let text = std::fs::read(&path).expect("cairn-tikv-dev keeps it there");
        serde_json::from_slice(&text).expect("it is replaced as a whole")
    }

    fn pid(&self, name: &str) -> i32 {
        let found = self.processes().into_iter().find(|(candidate, _)| candidate == name);
        found.unwrap_or_else(|| panic!("there is no {name}")).1
    }

    fn signal(&self, name: &str, signal: Signal) -> i32 {
        let pid = self.pid(name);
        assert!(pid != 0, "{name} does not run");
        send(pid, signal);
        pid
    }

    fn until(&self, name: &str, holds: impl Fn(i32) -> bool) {
        for _ in 0..POLLS_MAX {
            if holds(self.pid(name)) {
                return;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        panic!("waited in vain for {name}");
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        // `--until-eof` makes the supervisor exit when its stdin is closed.
        drop(self.supervisor.stdin.take());
        let _ = self.supervisor.wait();
    }
}

fn send(pid: i32, signal: Signal) {
    let pid = Pid::from_raw(pid).expect("a process");
    kill_process(pid, signal).expect("it takes signals");
}

/// Whether a test has to return because the servers are not built. It reports the skip then.
pub fn skipped() -> bool {
    if std::env::var_os(PROGRAM_VARIABLE).is_some() || path().exists() {
        return false;
    }
    crate::report_skip("TiKV", NOT_BUILT);
    true
}

fn program() -> PathBuf {
    // Cargo names a test program NAME-HASH.
    let running = std::env::current_exe().expect("the test program has a path");
    let name = running.file_name().and_then(|it| it.to_str()?.split('-').next());
    if name.is_some_and(|it| PROGRAMS_WITH_SERVERS.contains(&it)) && skipped() {
        std::process::exit(0);
    }
    let path = path();
    assert!(path.exists(), "{} does not exist: {NOT_BUILT}", path.display());
    path
}

/// The path of the program: from the environment, or where `build.sh` puts it.
fn path() -> PathBuf {
    if let Some(path) = std::env::var_os(PROGRAM_VARIABLE) {
        return path.into();
    }
    let script = Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .map(|folder| folder.join("e2e/servers/tikv/build.sh"))
        .find(|script| script.exists())
        .expect("a package of this repository");
    let folder = Command::new(script).arg("--where").output().expect("build.sh runs").stdout;
    Path::new(String::from_utf8_lossy(&folder).trim()).join("cairn-tikv-dev")
}
