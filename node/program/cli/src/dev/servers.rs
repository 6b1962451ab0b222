//! Runs a small TiKV cluster for `cairn dev` without `--pd`: `cairn-tikv-dev` starts one PD and
//! three stores, which exit with this process.

use std::{
    io::{BufRead, BufReader},
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Child, ChildStdin, Command, Stdio},
};

use cairn_base::exit::{ExitCode, Failure};

/// The program that starts PD and the stores.
const PROGRAM: &str = "cairn-tikv-dev";

/// A running cluster, stopped when dropped.
pub(super) struct Servers {
    /// PD's endpoint.
    pub(super) pd: String,
    child: Child,
    /// The servers exit when this pipe closes, also if this process is killed.
    stdin: Option<ChildStdin>,
}

impl Servers {
    /// Starts the cluster whose data is in a directory, and waits until all regions have their
    /// replicas, which takes some seconds.
    pub(super) fn start(directory: &Path, base_port: u16) -> Result<Self, Failure> {
        let program = find()?;
        note!("starting PD and three stores with {} ...", program.display());
        let failed = |why: String| Failure::general(format!("{}: {why}", program.display()));
        let mut child = Command::new(&program)
            .arg("up")
            .arg(directory)
            .args(["--stores", "3", "--until-eof", "--base-port", &base_port.to_string()])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            // A process group of its own: on Ctrl-C, this process stops the validators first.
            .process_group(0)
            .spawn()
            .map_err(|error| failed(format!("cannot be started: {error}")))?;
        let stdin = child.stdin.take();
        let stdout = child.stdout.take().expect("it was asked for");
        let mut servers = Self { pd: String::new(), child, stdin };
        for line in BufReader::new(stdout).lines().map_while(Result::ok) {
            if let Some(pd) = line.strip_prefix("ready pd=") {
                pd.trim().clone_into(&mut servers.pd);
                return Ok(servers);
            }
        }
        let status = servers.child.wait().map_err(|error| failed(error.to_string()))?;
        Err(failed(format!("ended with {status} before it was ready")))
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        drop(self.stdin.take());
        // The program stops its servers within seconds.
        let _ = self.child.wait();
    }
}

/// Finds the program: in the environment, beside this executable, in PATH, or in the directory that
/// `make tikv-build` uses.
fn find() -> Result<PathBuf, Failure> {
    let environment = std::env::var_os("CAIRN_TIKV_DEV").map(PathBuf::from);
    let own = std::env::current_exe().ok();
    let beside = own.and_then(|own| Some(own.parent()?.join(PROGRAM)));
    let path = std::env::var_os("PATH").unwrap_or_default();
    let on_path = std::env::split_paths(&path).map(|directory| directory.join(PROGRAM));
    let cache = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
    let cache = cache.or_else(|| Some(PathBuf::from(std::env::var_os("HOME")?).join(".cache")));
    let built = cache.map(|cache| cache.join("cairn-tools/tikv").join(PROGRAM));
    let mut places = environment.into_iter().chain(beside).chain(on_path).chain(built);
    places.find(|place| place.is_file()).ok_or_else(|| {
        Failure::new(
            ExitCode::Config,
            format!(
                "{PROGRAM}, which starts a small TiKV, is not installed; `make tikv-build` builds it (some minutes, needs Go), CAIRN_TIKV_DEV sets its path, and --pd HOST:PORT uses a cluster that runs"
            ),
        )
    })
}
