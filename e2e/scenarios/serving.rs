//! What a ledger shows to others: the validators behind its Service, and each status that it had.

use std::{
    io::Read,
    process::Stdio,
    time::{Duration, Instant},
};

use anyhow::{Context, ensure};

use crate::{client::Client, cluster::KillOnDrop, federation::Federation, scenario::Scenario};

/// A quorum that was lost for long enough to be reported has paused the clients for at least this time.
const OUTAGE_MIN: Duration = Duration::from_secs(2);

/// Records every status of a ledger.
pub(crate) struct StatusWatch {
    kubectl: KillOnDrop,
    since: Instant,
}

impl Scenario<'_> {
    /// Waits until a Service leads to exactly these pods, which are sorted by name.
    pub(crate) fn has_endpoints(&self, service: &str, expected: &[String]) -> anyhow::Result<()> {
        let selector = format!("kubernetes.io/service-name={service}");
        let ready = "jsonpath={.items[*].endpoints[?(@.conditions.ready==true)].targetRef.name}";
        self.until(&format!("{service} leads to [{}]", expected.join(", ")), || {
            let pods =
                self.kubectl_quiet(&["get", "endpointslices", "-l", &selector, "-o", ready])?;
            let mut pods: Vec<_> = pods.split_whitespace().collect();
            pods.sort_unstable();
            ensure!(pods == expected, "it leads to {pods:?}");
            Ok(())
        })
    }
}

impl Federation {
    /// Waits until the client Service leads to exactly these validators, which are sorted by name.
    pub(crate) fn is_served_by(&self, scenario: &Scenario, names: &[&str]) -> anyhow::Result<()> {
        let expected: Vec<_> = names.iter().map(|name| self.pod(name)).collect();
        scenario.has_endpoints(&format!("{}-api", self.name), &expected)
    }

    /// Begins to record the status.
    pub(crate) fn watch_status(&self, scenario: &Scenario) -> anyhow::Result<StatusWatch> {
        let line =
            r#"jsonpath={.status.quorum} {.status.conditions[?(@.type=="Ready")].reason}{"\n"}"#;
        let mut kubectl = scenario.cluster.command("kubectl");
        kubectl.args(["-n", &scenario.namespace, "get", "bcc", &self.name, "--watch", "-o", line]);
        let kubectl = KillOnDrop(kubectl.stdout(Stdio::piped()).spawn()?);
        Ok(StatusWatch { kubectl, since: Instant::now() })
    }
}

impl StatusWatch {
    /// Fails if the ledger was `Ready` with too few votes, or had `NoQuorum` although the clients never paused.
    pub(crate) fn was_true(mut self, scenario: &Scenario, client: &Client) -> anyhow::Result<()> {
        self.kubectl.0.kill()?;
        let mut text = String::new();
        self.kubectl.0.stdout.take().context("no output")?.read_to_string(&mut text)?;
        let mut lines: Vec<_> = text.lines().collect();
        lines.dedup();
        scenario.print(format!("the status was: {}", lines.join(", ")));
        ensure!(lines.len() > 1, "no change of the status was seen");
        let has_paused = client.silence(self.since) >= OUTAGE_MIN;
        for line in lines {
            ensure!(has_paused || !line.ends_with(" NoQuorum"), "{line} while blocks were decided");
            if let Some((votes, needed)) =
                line.strip_suffix(" Ready").and_then(|it| it.split_once('/'))
            {
                ensure!(votes.parse::<u64>()? >= needed.parse::<u64>()?, "the status was {line}");
            }
        }
        Ok(())
    }
}
