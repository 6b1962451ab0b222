//! Runs `kubectl`.
//! Patches are built with `json!`, because they are not whole objects.

use std::{
    ffi::OsString,
    io::Write,
    process::{Command, Output, Stdio},
};

use clap::Args;
use k8s_openapi::{api::policy::v1::Eviction, apimachinery::pkg::apis::meta::v1::ObjectMeta};
use kube::ResourceExt;
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Value, json};

use crate::{
    crd::BlockchainCluster,
    objects::parts::{default, to_json},
};

const EDIT_ATTEMPTS: usize = 10;

/// Which cluster and namespace, as for `kubectl`.
#[derive(Clone, Debug, Args)]
pub(super) struct Target {
    /// The namespace [default: that of the context]
    #[arg(short, long, global = true)]
    namespace: Option<String>,
    /// The context of the kubeconfig file
    #[arg(long, global = true)]
    context: Option<String>,
    /// The kubeconfig file
    #[arg(long, global = true, value_name = "FILE")]
    kubeconfig: Option<String>,
}

impl Target {
    /// Takes its own flags out of a command line of `cairn`, where people put them last.
    pub(super) fn take_flags(&mut self, line: Vec<OsString>) -> Vec<OsString> {
        let mut rest = Vec::new();
        let mut words = line.into_iter();
        while let Some(word) = words.next() {
            let text = word.to_str().unwrap_or_default();
            let (flag, value) =
                text.split_once('=').map_or((text, None), |(flag, it)| (flag, Some(it)));
            let field = match flag {
                "-n" | "--namespace" => &mut self.namespace,
                "--context" => &mut self.context,
                "--kubeconfig" => &mut self.kubeconfig,
                _ => {
                    rest.push(word);
                    continue;
                }
            };
            *field = value.map(str::to_owned).or_else(|| words.next()?.into_string().ok());
        }
        rest
    }
}

/// `kubectl` with the flags of the command.
#[derive(Clone, Debug)]
pub(super) struct Kubectl(pub(super) Target);

/// Why a call of `kubectl` has no result.
#[derive(Debug, thiserror::Error)]
pub(super) enum KubectlError {
    #[error("kubectl cannot be run: {0}")]
    CannotRun(#[from] std::io::Error),
    /// `kubectl` failed, and printed this error.
    #[error("{0}")]
    Failed(String),
    #[error(transparent)]
    InvalidOutput(#[from] serde_json::Error),
    #[error("{0} is a ShardedLedger: name one of its shards, such as {0}-0")]
    Sharded(String),
}

/// The error of a whole command is only printed, so it is a sentence.
impl From<KubectlError> for String {
    fn from(error: KubectlError) -> Self {
        error.to_string()
    }
}

#[derive(Deserialize)]
struct List<T> {
    items: Vec<T>,
}

impl Kubectl {
    pub(super) fn command(&self, line: &[&str]) -> Command {
        let mut command = Command::new("kubectl");
        let Target { namespace, context, kubeconfig } = &self.0;
        let flags = [("namespace", namespace), ("context", context), ("kubeconfig", kubeconfig)];
        for (flag, value) in flags {
            command.args(value.iter().map(|value| format!("--{flag}={value}")));
        }
        command.args(line);
        command
    }

    /// The standard output of a command.
    pub(super) fn output(&self, line: &[&str]) -> Result<Vec<u8>, KubectlError> {
        self.filter(line, &[])
    }

    /// The standard output of a command that reads `input`.
    pub(super) fn filter(&self, line: &[&str], input: &[u8]) -> Result<Vec<u8>, KubectlError> {
        let ended = self.capture(line, input)?;
        // The warnings of the API server.
        eprint!("{}", String::from_utf8_lossy(&ended.stderr));
        Ok(ended.stdout)
    }

    /// Runs a command that reads `input`, and prints nothing.
    pub(super) fn capture(&self, line: &[&str], input: &[u8]) -> Result<Output, KubectlError> {
        let mut command = self.command(line);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process = command.spawn()?;
        // If `kubectl` ends before it has read everything, its error says why.
        let _ = process.stdin.take().map(|mut to| to.write_all(input));
        let ended = process.wait_with_output()?;
        let said = String::from_utf8_lossy(&ended.stderr);
        if !ended.status.success() {
            return Err(KubectlError::Failed(said.trim().to_owned()));
        }
        Ok(ended)
    }

    /// An object of the namespace, if it exists.
    pub(super) fn find<T: DeserializeOwned>(
        &self,
        plural: &str,
        name: &str,
    ) -> Result<Option<T>, KubectlError> {
        // The name may come from another organisation's file, and must not become a flag.
        let text =
            self.output(&["get", plural, "--ignore-not-found", "--output=json", "--", name])?;
        Ok((!text.is_empty()).then(|| serde_json::from_slice(&text)).transpose()?)
    }

    /// All objects of a kind in the namespace.
    pub(super) fn list<T: DeserializeOwned>(&self, plural: &str) -> Result<Vec<T>, KubectlError> {
        let text = self.output(&["get", plural, "--output=json", "--show-managed-fields"])?;
        let list: List<T> = serde_json::from_slice(&text)?;
        Ok(list.items)
    }

    pub(super) fn ledger(&self, name: &str) -> Result<BlockchainCluster, KubectlError> {
        let name = name.trim_start_matches("bcc/");
        let text = self.output(&[
            "get",
            "blockchainclusters",
            name,
            "--output=json",
            "--show-managed-fields",
        ]);
        let text = text.map_err(|why| match super::shards::find(self, Some(name)).pop() {
            Some(_) => KubectlError::Sharded(name.into()),
            None => why,
        })?;
        Ok(serde_json::from_slice(&text)?)
    }

    pub(super) fn ledgers(&self) -> Result<Vec<BlockchainCluster>, KubectlError> {
        self.list("blockchainclusters")
    }

    /// The output of `cairn status` in a pod.
    pub(super) fn validator_status(&self, pod: &str) -> Option<Value> {
        let line =
            ["exec", pod, "--request-timeout=5s", "--", "cairn", "status", "--output", "json"];
        serde_json::from_slice(&self.command(&line).output().ok()?.stdout).ok()
    }

    /// Applies the JSON Patch operations that `change` makes for the present spec, and begins again if
    /// somebody else has changed the spec meanwhile. Writes of the status are no conflict.
    pub(super) fn edit(
        &self,
        ledger: &str,
        change: impl Fn(&BlockchainCluster) -> Result<Vec<Value>, String>,
    ) -> Result<(), String> {
        let mut cluster = self.ledger(ledger)?;
        for _ in 0..EDIT_ATTEMPTS {
            let generation = cluster.metadata.generation;
            let mut patch = vec![
                json!({ "op": "test", "path": "/metadata/uid", "value": cluster.uid() }),
                json!({ "op": "test", "path": "/metadata/generation", "value": generation }),
            ];
            let changes = change(&cluster)?;
            if changes.is_empty() {
                return Ok(());
            }
            patch.extend(changes);
            let Err(why) = self.patch(&cluster, "json", &patch.into()) else { return Ok(()) };
            let is_edited = |now: &BlockchainCluster| {
                now.uid() == cluster.uid() && now.metadata.generation != generation
            };
            cluster = self.ledger(ledger).ok().filter(is_edited).ok_or(why)?;
        }
        Err(format!("somebody else keeps changing the spec of {ledger}: try again later"))
    }

    /// `kind` is the `--type` of `kubectl patch`.
    pub(super) fn patch(
        &self,
        cluster: &BlockchainCluster,
        kind: &str,
        patch: &Value,
    ) -> Result<(), KubectlError> {
        let name = cluster.name_any();
        let patch = patch.to_string();
        let line = ["patch", "blockchainclusters", &name, "--type", kind, "--patch", &patch];
        print!("{}", String::from_utf8_lossy(&self.output(&line)?));
        Ok(())
    }

    /// Stops a pod, if first the disruption budget and then `confirm` allow it.
    pub(super) fn evict(
        &self,
        cluster: &BlockchainCluster,
        pod: &str,
        confirm: impl FnOnce() -> Result<(), String>,
    ) -> Result<(), String> {
        let namespace = cluster.namespace().unwrap_or_default();
        let metadata =
            ObjectMeta { name: Some(pod.into()), namespace: Some(namespace.clone()), ..default() };
        let eviction = to_json(Eviction { metadata, ..default() });
        let evict = |query: &str| {
            let path = format!("/api/v1/namespaces/{namespace}/pods/{pod}/eviction{query}");
            self.filter(
                &["create", "--raw", &path, "--filename=-"],
                eviction.to_string().as_bytes(),
            )
        };
        evict("?dryRun=All")?;
        confirm()?;
        evict("")?;
        Ok(())
    }

    pub(super) fn logs(&self, selector: &str, follow: bool, tail: u32) -> Result<u8, String> {
        let selector = format!("--selector={selector}");
        let tail = format!("--tail={tail}");
        let mut line = vec!["logs", &selector, &tail, "--prefix", "--max-log-requests=128"];
        line.extend(follow.then_some("--follow"));
        let ended = self.command(&line).status().map_err(cannot_run)?;
        Ok(u8::from(!ended.success()))
    }
}

pub(super) fn cannot_run(error: std::io::Error) -> String {
    KubectlError::CannotRun(error).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_of_kubectl_may_follow_a_command_of_cairn() {
        let mut target = Target { namespace: None, context: None, kubeconfig: None };
        let line = "asset list -n team --limit=3 --context=there".split(' ').map(OsString::from);
        assert_eq!(target.take_flags(line.collect()), ["asset", "list", "--limit=3"]);
        assert_eq!(target.namespace.as_deref(), Some("team"));
        assert_eq!(target.context.as_deref(), Some("there"));
    }
}
