//! The PDs and stores of the ledger's own TiKV, as a client with the validators' certificate sees them.

use std::{fs, process::Command};

use anyhow::ensure;
use serde_json::Value;

use super::LEDGER;
use crate::{
    cluster::host_and_port,
    federation::Federation,
    scenario::{Scenario, run_program},
    validator::text,
};

const PORT_PD: u16 = 2379;
const PORT_STORE: u16 = 20160;

/// The pods of the component `pd` or `store`.
pub(super) fn pods(component: &str) -> [String; 3] {
    [0, 1, 2].map(|number| format!("{LEDGER}-tikv-{component}-{number}"))
}

/// A file of the Secret of the `server` or the `client`.
pub(super) fn secret(scenario: &Scenario, holder: &str, file: &str) -> anyhow::Result<String> {
    let output = format!("--output=go-template={{{{index .data \"{file}\" | base64decode}}}}");
    scenario.kubectl_quiet(&["get", "secret", &format!("{LEDGER}-tikv-{holder}"), &output])
}

/// Sends requests from a server's own node, to which the NetworkPolicy does not apply.
pub(super) struct Servers<'a> {
    pub(super) scenario: &'a Scenario<'a>,
    /// Has the client's files. It is in the cluster's folder, which the nodes see.
    folder: String,
}

impl<'a> Servers<'a> {
    pub(super) fn of(scenario: &'a Scenario<'a>) -> anyhow::Result<Self> {
        let parent = format!("--tmpdir={}", scenario.cluster.node(&["where"])?.trim());
        let folder = run_program(Command::new("mktemp").args(["--directory", &parent]), None)?;
        let servers = Self { scenario, folder: folder.trim().into() };
        for file in ["ca.crt", "tls.crt", "tls.key"] {
            fs::write(servers.path(file), secret(scenario, "client", file)?)?;
        }
        Ok(servers)
    }

    /// Sends a request to a PD.
    pub(super) fn ask(&self, pd: &str, method: &str, path: &str) -> anyhow::Result<Value> {
        let [certificate, key] = ["tls.crt", "tls.key"].map(|file| self.path(file));
        let flags = ["--request", method, "--cert", &certificate, "--key", &key];
        Ok(serde_json::from_str(&self.curl(pd, path, &flags)?)?)
    }

    /// Checks that a PD which answers the validators does not answer a client without a certificate.
    pub(super) fn check_strangers_are_refused(&self, pd: &str) -> anyhow::Result<()> {
        self.ask(pd, "GET", "members")?;
        let answer = self.curl(pd, "members", &[]);
        ensure!(answer.is_err(), "{pd} answers a client without a certificate: {answer:?}");
        Ok(())
    }

    /// Whether a server presents this certificate, and the authority has signed it.
    pub(super) fn presents(&self, server: &str, certificate: &str) -> anyhow::Result<bool> {
        let port = if pods("pd").iter().any(|pd| pd == server) { PORT_PD } else { PORT_STORE };
        let (node, address) = self.place(server, port)?;
        let [authority, own, key] = ["ca.crt", "tls.crt", "tls.key"].map(|file| self.path(file));
        let connect = ["exec", &node, "timeout", "10", "openssl", "s_client", "-connect", &address];
        let flags = ["-verify_return_error", "-CAfile", &authority, "-cert", &own, "-key", &key];
        let shown = self.scenario.cluster.node(&[&connect[..], &flags].concat())?;
        Ok(shown.contains(certificate.trim()))
    }

    /// Fails unless PD has three members, which are healthy.
    pub(super) fn pds_are_healthy(&self, pd: &str) -> anyhow::Result<()> {
        let health = self.ask(pd, "GET", "health")?;
        let members = Vec::from_iter(health.as_array().into_iter().flatten());
        ensure!(members.len() == 3 && members.iter().all(|it| it["health"] == true), "{health}");
        Ok(())
    }

    /// Checks that PD knows the node and zone of each store, and separates replicas by them.
    pub(super) fn check_placement(&self, federation: &Federation) -> anyhow::Result<()> {
        federation.wait_for(self.scenario, "TikvSpread", "True")?;
        let [pd, ..] = pods("pd");
        // PD answers neither request while it elects a leader.
        let (config, known) = self.scenario.until("PD describes its stores", || {
            Ok((self.ask(&pd, "GET", "config/replicate")?, self.ask(&pd, "GET", "stores")?))
        })?;
        ensure!(config["location-labels"] == "zone,host", "{config}");
        ensure!(known["count"] == 3, "{known}");
        for entry in known["stores"].as_array().into_iter().flatten() {
            let store = &entry["store"];
            let address = text(&store["address"])?;
            let (host, _) =
                self.place(address.split('.').next().unwrap_or_default(), PORT_STORE)?;
            let node = self.scenario.object("node", &host)?;
            let zone = text(&node["metadata"]["labels"]["topology.kubernetes.io/zone"])?;
            for (key, value) in [("host", host), ("zone", zone)] {
                let mut labels = store["labels"].as_array().into_iter().flatten();
                ensure!(labels.any(|it| it["key"] == key && it["value"] == value), "{store}");
            }
        }
        Ok(())
    }

    fn curl(&self, pd: &str, path: &str, flags: &[&str]) -> anyhow::Result<String> {
        let (node, address) = self.place(pd, PORT_PD)?;
        let host = format!("{pd}.{LEDGER}-tikv-pd.{}.svc", self.scenario.namespace);
        let url = format!("https://{host}:{PORT_PD}/pd/api/v1/{path}");
        let (route, authority) = (format!("::{address}"), self.path("ca.crt"));
        let curl = ["exec", &node, "curl", "-fsS", "--noproxy", "*", "-m", "10", &url];
        let target = ["--connect-to", &route, "--cacert", &authority];
        self.scenario.cluster.node(&[&curl[..], &target, flags].concat())
    }

    /// The node of a pod, and the address of one of its ports.
    fn place(&self, pod: &str, port: u16) -> anyhow::Result<(String, String)> {
        let pod = self.scenario.object("pod", pod)?;
        Ok((text(&pod["spec"]["nodeName"])?, host_and_port(&text(&pod["status"]["podIP"])?, port)))
    }

    fn path(&self, file: &str) -> String {
        format!("{}/{file}", self.folder)
    }
}

impl Drop for Servers<'_> {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.folder);
    }
}
