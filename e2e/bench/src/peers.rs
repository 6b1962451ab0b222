//! Measures other systems with the script `e2e/bench/peers/run.sh`, if it exists. It prints one JSON
//! object for each measurement.

use std::{path::Path, process::Stdio, time::Duration};

use anyhow::{Context, bail};
use serde::{Deserialize, Serialize};
use tokio::{process::Command, time::timeout};

use crate::{interrupt, progress::say};

/// The script's path from the root of the project.
const SCRIPT: &str = "e2e/bench/peers/run.sh";

/// One measurement of another system, or why there is none.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Peer {
    /// Name of the system.
    #[serde(rename = "peer")]
    pub(crate) name: String,
    /// What was measured.
    pub(crate) what: String,
    /// Operations a second.
    pub(crate) per_second: f64,
    /// Median latency, in milliseconds.
    pub(crate) p50_ms: f64,
    /// 99th percentile of the latency, in milliseconds.
    pub(crate) p99_ms: f64,
    /// Concurrent requests.
    pub(crate) clients: usize,
    /// Version of the system.
    pub(crate) version: String,
    /// A remark.
    pub(crate) note: String,
    /// Why it was not measured.
    pub(crate) skipped: Option<String>,
}

/// Runs the script, for at most `time`.
pub(crate) async fn measure(time: Duration) -> anyhow::Result<Vec<Peer>> {
    if !Path::new(SCRIPT).exists() {
        say(&format!("no peers: there is no {SCRIPT} here"));
        return Ok(Vec::new());
    }
    say("peers ...");
    let script = Command::new(SCRIPT)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .process_group(0)
        .spawn()
        .with_context(|| format!("starting {SCRIPT}"))?;
    let leader = script.id().context("the script runs")?;
    interrupt::register_script(leader);
    let out = timeout(time, script.wait_with_output()).await;
    if out.is_err() {
        interrupt::end_script(leader);
    }
    interrupt::forget(leader);
    let out = out.context("the peers took too long")??;
    if !out.status.success() {
        bail!("{SCRIPT} ended with {}", out.status);
    }
    read(&String::from_utf8_lossy(&out.stdout))
}

fn read(text: &str) -> anyhow::Result<Vec<Peer>> {
    let lines = text.lines().filter(|line| !line.trim().is_empty());
    lines
        .map(|line| {
            serde_json::from_str(line).with_context(|| format!("{SCRIPT} printed {line:?}"))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_output_of_the_script_is_parsed() {
        let row = r#"{"peer":"etcd","what":"batched puts, 100 a transaction","per_second":28900,"p50_ms":1.5,"p99_ms":9,"clients":32,"bytes":1100,"seconds":10,"version":"3.6","note":""}"#;
        let skipped = r#"{"peer":"postgresql","skipped":"not installed"}"#;
        let peers = read(&format!("{row}\n\n{skipped}\n")).unwrap();
        assert_eq!(
            (peers[0].per_second, peers[0].clients, &peers[0].skipped),
            (28900.0, 32, &None)
        );
        assert_eq!(peers[1].skipped.as_deref(), Some("not installed"));
        for wrong in ["etcd 13500", r#"{"peer":1}"#] {
            assert!(read(wrong).unwrap_err().to_string().contains("printed"), "{wrong}");
        }
    }
}
