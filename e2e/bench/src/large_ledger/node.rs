//! The validator of a generated ledger, without the search index.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use anyhow::{Context, ensure};
use rustix::process::{Pid, Signal, kill_process};
use tokio::{
    process::{Child, Command},
    time::sleep,
};

use super::Ledger;
use crate::{
    joining::status,
    usage::{read_bytes, working_threads},
};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A program, and further lines of its configuration.
pub(super) struct Program<'a> {
    pub(super) path: &'a Path,
    pub(super) settings: &'a [String],
}

pub(super) struct Node {
    child: Child,
    log: PathBuf,
    pub(super) process: Pid,
    pub(super) api: String,
}

impl Node {
    /// Returns when the node is ready.
    pub(super) async fn start(
        program: &Program<'_>,
        ledger: &Ledger,
        base_port: u16,
    ) -> anyhow::Result<Self> {
        let [api, events, admin, mesh] =
            [0, 1, 2, 3].map(|n| format!("127.0.0.1:{}", base_port + n));
        let settings = program.settings.join("\n");
        let config = ledger.directory.join("cairn.toml");
        // The longest period keeps the reads of the scrub out of the count.
        let text = format!(
            "name = 'validator-000'\ndata = 'data'\ngenesis = 'genesis.json'\nmember_key = 'member.key'\n\
             search = false\nscrub.every_s = 31536000\n{settings}\n\
             [listen]\napi = '{api}'\napi_events = '{events}'\nadmin = '{admin}'\nmesh = '{mesh}'\n"
        );
        fs::write(&config, text)?;
        let log = ledger.directory.join("node.log");
        let child = Command::new(program.path)
            .args(["node", "--end-with-parent", &std::process::id().to_string(), "--config"])
            .arg(config)
            .stdout(Stdio::null())
            .stderr(fs::File::create(&log)?)
            .kill_on_drop(true)
            .spawn()?;
        let id = i32::try_from(child.id().context("the validator runs")?)?;
        let process = Pid::from_raw(id).context("a process id")?;
        let mut node = Self { child, log, process, api };
        while !status(&admin).await.is_some_and(|status| status.ready) {
            node.pause().await?;
        }
        Ok(node)
    }

    /// Waits until the node has been idle for this time, in which it has read nothing from the disk.
    pub(super) async fn settle(&mut self, quiet: Duration) -> anyhow::Result<()> {
        let mut idle = Duration::ZERO;
        let mut bytes = None;
        while idle < quiet {
            self.pause().await?;
            let bytes_before = std::mem::replace(&mut bytes, read_bytes(self.process));
            if bytes != bytes_before {
                idle = Duration::ZERO;
            } else if working_threads(self.process).is_empty() {
                idle += POLL_INTERVAL;
            }
        }
        Ok(())
    }

    pub(super) fn has_logged(&self, message: &str) -> bool {
        fs::read_to_string(&self.log).is_ok_and(|log| log.contains(message))
    }

    /// Ends the node with SIGTERM, so that the next start replays no blocks.
    pub(super) async fn stop(mut self) -> anyhow::Result<()> {
        kill_process(self.process, Signal::TERM)?;
        let status = self.child.wait().await?;
        ensure!(status.success(), "the validator has ended with {status}");
        Ok(())
    }

    async fn pause(&mut self) -> anyhow::Result<()> {
        sleep(POLL_INTERVAL).await;
        let has_ended = self.child.try_wait()?.is_some();
        ensure!(!has_ended, "the validator has ended:\n{}", fs::read_to_string(&self.log)?);
        Ok(())
    }
}
