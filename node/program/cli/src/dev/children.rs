//! Starts the validator processes of `cairn dev`, waits until they are ready, and stops them.

use std::{
    fs::{self, File},
    io,
    os::unix::process::CommandExt,
    process::{Child, Command, ExitStatus, Stdio},
    time::Duration,
};

use cairn_api_types::status::NodeStatus;
use cairn_base::{
    clock::Stopwatch,
    exit::{ExitCode, Failure},
    http,
};
use cairn_ledger::quorum::is_quorum;
use rustix::process::{Pid, Signal, kill_process};
use tokio::{
    signal::unix::{SignalKind, signal},
    time::sleep,
};

use super::{layout::ValidatorHome, recovery, shards};

/// Interval at which the processes are polled.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How long the start waits for observers.
const OBSERVERS_TIMEOUT: Duration = Duration::from_secs(30);

/// How long the start waits for validators of a ledger that needs a recovery.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// Time that processes have to exit after SIGTERM, before SIGKILL.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

struct RunningValidator<'a> {
    home: &'a ValidatorHome,
    child: Child,
    ready: bool,
    ended: bool,
    /// It has ended because another program has one of its ports.
    lost_port: bool,
}

impl RunningValidator<'_> {
    /// A validator writes this file after it has bound all its ports.
    fn has_written_pid_file(&self) -> bool {
        let own_id = self.child.id().to_string();
        fs::read_to_string(self.home.pid_file()).is_ok_and(|text| text.trim() == own_id)
    }

    /// Until the validator has its ports, an answer at its admin port can come from another program.
    async fn is_ready(&self) -> bool {
        self.has_written_pid_file() && ask_admin(self.home, "/readyz").await.is_some()
    }
}

/// Runs the validators until SIGINT or SIGTERM. Calls `ready` once, when all running validators are
/// ready, with the nodes that are.
///
/// # Errors
/// If a process cannot be started or finds a port taken, too few start for a quorum, or all of them have exited.
pub(super) fn supervise(
    homes: &[ValidatorHome],
    ready: impl AsyncFnOnce(&[&ValidatorHome]) -> Result<(), Failure>,
) -> Result<(), Failure> {
    // A single thread: the children get a signal when the thread that started them ends.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(Failure::general)?;
    runtime.block_on(async {
        let mut children = Vec::with_capacity(homes.len());
        let watched = async {
            let mut stop = StopSignals::new()?;
            for home in homes {
                children.push(start(home)?);
            }
            watch(&mut children, &mut stop, ready).await
        }
        .await;
        end(&mut children).await;
        watched
    })
}

/// SIGINT and SIGTERM.
struct StopSignals {
    interrupt: tokio::signal::unix::Signal,
    terminate: tokio::signal::unix::Signal,
}

impl StopSignals {
    fn new() -> Result<Self, Failure> {
        let hear = |kind| signal(kind).map_err(Failure::general);
        Ok(Self {
            interrupt: hear(SignalKind::interrupt())?,
            terminate: hear(SignalKind::terminate())?,
        })
    }

    async fn received(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}

/// Whether the validators inherit this environment variable.
fn is_for_all(variable: &str) -> bool {
    let inherited = ["CAIRN_LOG", "CAIRN_SEARCH", "CAIRN_TRACES_"];
    !variable.starts_with("CAIRN_") || inherited.iter().any(|begins| variable.starts_with(begins))
}

/// A validator that cannot replace its pid file runs without one, and would never count as ready.
fn check_pid_file(home: &ValidatorHome) -> Result<(), Failure> {
    let path = home.pid_file();
    match File::options().write(true).open(&path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(Failure::general(format!(
            "cannot write {}: {error}; remove it, and start again",
            path.display()
        ))),
        _ => Ok(()),
    }
}

fn start(home: &ValidatorHome) -> Result<RunningValidator<'_>, Failure> {
    check_pid_file(home)?;
    let launch = || -> io::Result<Child> {
        let log =
            File::options().append(true).create(true).open(home.directory.join("node.log"))?;
        let child = Command::new(std::env::current_exe()?)
            .args(["node", "--end-with-parent", &std::process::id().to_string(), "--config"])
            .arg(home.config_file())
            // Variables that override settings are meant for a single validator and are removed.
            // Those that configure logs, search and traces apply to all.
            .env_clear()
            .envs(std::env::vars_os().filter(|(name, _)| is_for_all(&name.to_string_lossy())))
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            // A process group of its own: Ctrl-C reaches only this process, which then stops the
            // validators.
            .process_group(0)
            .spawn()?;
        Ok(child)
    };
    let child = launch()
        .map_err(|error| Failure::general(format!("cannot start {}: {error}", home.label())))?;
    Ok(RunningValidator { home, child, ready: false, ended: false, lost_port: false })
}

async fn watch(
    children: &mut [RunningValidator<'_>],
    stop: &mut StopSignals,
    ready: impl AsyncFnOnce(&[&ValidatorHome]) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let mut ready = Some(ready);
    let started = Stopwatch::start();
    loop {
        report_ended(children);
        check_no_port_lost(children)?;
        if children.iter().all(|running| running.ended || running.home.is_observer) {
            return Err(Failure::general(
                "no validator runs any more; DIR/NAME/node.log has the reason",
            ));
        }
        if ready.is_some() {
            let settled = async {
                for running in children.iter_mut().filter(|r| !r.ready && !r.ended) {
                    running.ready = running.is_ready().await;
                    if running.ready {
                        note!("{} is ready", running.home.label());
                    }
                }
                if started.elapsed() > RECOVERY_TIMEOUT {
                    stop_awaiting_lost_volumes(children).await;
                }
                // An observer is never ready without a quorum, or after its revocation.
                let is_late = |it: &RunningValidator<'_>| {
                    it.home.is_observer && started.elapsed() > OBSERVERS_TIMEOUT
                };
                children.iter().all(|running| running.ready || running.ended || is_late(running))
            };
            let settled = tokio::select! {
                settled = settled => settled,
                () = stop.received() => return Ok(()),
            };
            if settled && let Some(ready) = ready.take() {
                for late in children.iter().filter(|it| !it.ready && !it.ended) {
                    note!("{} is not ready; its node.log has the reason", late.home.label());
                }
                children
                    .chunk_by(|a, b| a.home.shard == b.home.shard)
                    .try_for_each(check_quorum)?;
                let running = children.iter().filter(|it| it.ready && !it.ended);
                let running = Vec::from_iter(running.map(|it| it.home));
                tokio::select! {
                    announced = ready(&running) => announced?,
                    () = stop.received() => return Ok(()),
                }
            }
        }
        tokio::select! {
            () = sleep(POLL_INTERVAL) => {}
            () = stop.received() => return Ok(()),
        }
    }
}

/// A validator that has lost its volume may become ready only after a recovery, which needs it running.
async fn stop_awaiting_lost_volumes(children: &mut [RunningValidator<'_>]) {
    for ledger in children.chunk_by_mut(|a, b| a.home.shard == b.home.shard) {
        let homes = Vec::from_iter(ledger.iter().filter(|it| !it.ended).map(|it| it.home));
        if homes.is_empty() || recovery::is_needed(&homes).await != Some(true) {
            continue;
        }
        for waiting in ledger.iter_mut().filter(|it| !it.ready && !it.ended && !it.home.is_observer)
        {
            note!("{} serves only after a recovery", waiting.home.label());
            waiting.ready = true;
        }
    }
}

/// Another program can take a port after `cairn dev` has checked it. Clients would then reach that program.
fn check_no_port_lost(children: &[RunningValidator<'_>]) -> Result<(), Failure> {
    let Some(failed) = children.iter().find(|running| running.lost_port) else {
        return Ok(());
    };
    let label = failed.home.label();
    let why = format!("another program has taken a port of {label}; --base-port chooses others");
    Err(Failure::new(ExitCode::PortBusy, why))
}

fn check_quorum(ledger: &[RunningValidator<'_>]) -> Result<(), Failure> {
    let validators = ledger.iter().filter(|it| !it.home.is_observer);
    let running = validators.clone().filter(|it| !it.ended).count();
    let all = validators.count();
    if is_quorum(running as u64, all as u64) {
        return Ok(());
    }
    let home = ledger[0].home;
    let of = home.shard.map(|index| format!(" of {}", shards::name(index))).unwrap_or_default();
    Err(Failure::general(format!(
        "only {running} of {all} validators{of} have started, which is no quorum; \
         {}/node.log has the reason",
        home.directory.with_file_name("NAME").display()
    )))
}

/// Reports processes that have exited; the others continue.
fn report_ended(children: &mut [RunningValidator<'_>]) {
    for running in children.iter_mut().filter(|running| !running.ended) {
        if let Ok(Some(status)) = running.child.try_wait() {
            running.ended = true;
            running.lost_port = status.code() == Some(ExitCode::PortBusy as i32);
            let log = running.home.directory.join("node.log");
            note!("{} ended with {status}{}", running.home.label(), last_log_line(&log, status));
        }
    }
}

/// The last line in the log of a failed process.
fn last_log_line(log: &std::path::Path, status: ExitStatus) -> String {
    if status.code().is_none_or(|code| code == 0) {
        return String::new();
    }
    let text = fs::read(log).unwrap_or_default();
    let tail = String::from_utf8_lossy(&text[text.len().saturating_sub(2048)..]).into_owned();
    let line = tail.lines().rev().find(|line| !line.trim().is_empty()).map(str::trim);
    line.map_or_else(String::new, |line| format!(": {line}"))
}

pub(super) async fn status(home: &ValidatorHome) -> Option<NodeStatus> {
    serde_json::from_str(&ask_admin(home, "/status").await?).ok()
}

/// The body of a successful answer at a node's admin port.
pub(super) async fn ask_admin(home: &ValidatorHome, path: &str) -> Option<String> {
    let url = format!("http://127.0.0.1:{}{path}", home.ports()[2].1);
    tokio::task::spawn_blocking(move || http::probe(&url)).await.ok()?
}

/// Sends SIGTERM to all, waits, and sends SIGKILL to those that still run.
async fn end(children: &mut [RunningValidator<'_>]) {
    let signal_all = |children: &mut [RunningValidator<'_>], signal: Signal| {
        for running in children.iter_mut().filter(|running| !running.ended) {
            // The process was not waited for yet, so its id cannot have been reused.
            let id = i32::try_from(running.child.id()).ok().and_then(Pid::from_raw);
            let _ = id.map(|id| kill_process(id, signal));
        }
    };
    report_ended(children);
    signal_all(children, Signal::TERM);
    let waited = Stopwatch::start();
    while children.iter().any(|running| !running.ended) && waited.elapsed() < STOP_TIMEOUT {
        sleep(POLL_INTERVAL / 4).await;
        collect(children);
    }
    if children.iter().any(|running| !running.ended) {
        signal_all(children, Signal::KILL);
        for running in children.iter_mut().filter(|running| !running.ended) {
            note!(
                "{} did not end within {} s and was killed",
                running.home.label(),
                STOP_TIMEOUT.as_secs()
            );
            running.ended = running.child.wait().is_ok();
        }
    }
    // A validator removes its pid file, unless it was killed. If another process was started since,
    // the file is that one's and stays.
    for running in children {
        if running.has_written_pid_file() {
            let _ = fs::remove_file(running.home.pid_file());
        }
    }
}

fn collect(children: &mut [RunningValidator<'_>]) {
    for running in children.iter_mut().filter(|running| !running.ended) {
        running.ended = matches!(running.child.try_wait(), Ok(Some(_)));
    }
}

#[cfg(test)]
mod tests {
    use super::is_for_all;

    #[test]
    fn validators_inherit_only_variables_that_apply_to_all() {
        #[rustfmt::skip]
        let table = [
            ("PATH",                   true,  "anything of the machine's"),
            ("CAIRN_LOG",              true,  "what is told"),
            ("CAIRN_LOG_FORMAT",       true,  "and how"),
            ("CAIRN_TRACES_ENDPOINT",  true,  "and to whom"),
            ("CAIRN_API",              false, "all would listen there"),
            ("CAIRN_DATA",             false, "all would write there"),
            ("CAIRN_URL",              false, "for clients"),
        ];
        for (variable, expected, why) in table {
            assert_eq!(is_for_all(variable), expected, "{variable}: {why}");
        }
    }
}
