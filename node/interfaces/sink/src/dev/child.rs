//! A program that ends with this process, also after SIGKILL.

use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{ChildStdin, Command, Stdio},
    sync::Arc,
    thread::{self, JoinHandle},
    time::Duration,
};

use cairn_base::clock::Stopwatch;

/// Becomes the program, and leaves a shell that interrupts it when stdin closes.
const UNTIL_EOF: &str =
    r#"exec 3<&0; (read -r _ <&3; kill -INT 0) & exec "$0" "$@" 3<&- </dev/null"#;

const READY_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(super) struct Child {
    id: u32,
    log: PathBuf,
    stdin: Option<Arc<ChildStdin>>,
    waiter: Option<JoinHandle<()>>,
}

impl Child {
    /// The command for [`Child::start`].
    pub(super) fn command(program: &Path) -> Command {
        let mut command = shell(UNTIL_EOF, program);
        // The shell signals its whole process group, which must not be that of this process.
        command.process_group(0);
        command
    }

    /// An exit that was not asked for is reported on stderr.
    pub(super) fn start(
        name: &'static str,
        mut command: Command,
        log: PathBuf,
    ) -> io::Result<Self> {
        let file = File::options().create(true).append(true).open(&log)?;
        let mut child =
            command.stdin(Stdio::piped()).stderr(file.try_clone()?).stdout(file).spawn()?;
        let id = child.id();
        let stdin = Arc::new(child.stdin.take().expect("it is piped"));
        let wanted = Arc::downgrade(&stdin);
        let path = log.clone();
        let waiter = thread::Builder::new().spawn(move || {
            if let (Ok(status), 1..) = (child.wait(), wanted.strong_count()) {
                let _ =
                    writeln!(io::stderr(), "{name} ended with {status}: see {}", path.display());
            }
        })?;
        Ok(Self { id, log, stdin: Some(stdin), waiter: Some(waiter) })
    }

    /// `is_ready` gets the process id. The error has the end of the log.
    pub(super) fn wait_until(&self, is_ready: impl Fn(u32) -> bool) -> io::Result<()> {
        let waited = Stopwatch::start();
        while !is_ready(self.id) {
            if self.waiter.iter().all(JoinHandle::is_finished) || waited.elapsed() > READY_TIMEOUT {
                return Err(last_lines(&fs::read(&self.log)?));
            }
            thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        self.stdin = None;
        let _ = self.waiter.take().map(JoinHandle::join);
    }
}

/// A script with `program` as `$0`, without the variables that are meant for other ledgers and databases.
pub(super) fn shell(script: &str, program: &Path) -> Command {
    let is_inherited = |name: &str| {
        name.starts_with("CAIRN_LOG") || !(name.starts_with("CAIRN_") || name.starts_with("PG"))
    };
    let mut command = Command::new("/bin/sh");
    command.args(["-c", script]).arg(program).env_clear();
    command.envs(std::env::vars_os().filter(|(name, _)| is_inherited(&name.to_string_lossy())));
    command.env("LC_ALL", "C");
    command
}

pub(super) fn last_lines(output: &[u8]) -> io::Error {
    let text = String::from_utf8_lossy(output);
    let lines: Vec<_> = text.trim().lines().collect();
    io::Error::other(lines[lines.len().saturating_sub(3)..].join("\n"))
}
