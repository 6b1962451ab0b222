//! The Kubernetes cluster that scenarios run on: kubectl, helm, access to its pods, and commands
//! that crash or disconnect its nodes.

use std::{
    ffi::OsStr,
    io::{BufRead, BufReader},
    path::PathBuf,
    process::{Child, Command, Stdio},
};

use anyhow::Context;

use crate::scenario::{Unsupported, run_program};

/// A cluster, and how to reach it.
pub(crate) struct Cluster {
    /// The script that started it; `None` for a cluster that was not started by these tests.
    nodes: Option<PathBuf>,
    /// A proxy to pods and Services, if this machine has no route to them.
    proxy: Option<Proxy>,
    /// Its folder, unless it is the cluster of the environment.
    folder: Option<PathBuf>,
}

impl Cluster {
    /// The cluster of the environment: `KUBECONFIG`, and `CAIRN_CLUSTER_SCRIPT` if its nodes may be
    /// broken.
    ///
    /// # Errors
    ///
    /// When no API server answers, or no operator is installed.
    pub(crate) fn of_environment() -> anyhow::Result<Self> {
        let nodes = std::env::var_os("CAIRN_CLUSTER_SCRIPT").map(PathBuf::from);
        let mut cluster = Self { nodes, proxy: None, folder: None };
        cluster
            .kubectl(&["get", "blockchainclusters", "--all-namespaces"], None)
            .context("no cluster with the operator on it: `make cluster` starts one")?;
        if !cluster.has_our_nodes() {
            cluster.proxy = Some(Proxy::start()?);
        }
        Ok(cluster)
    }

    /// The cluster that `make e2e` has started beside this one, with an operator of its own.
    ///
    /// # Errors
    ///
    /// [`Unsupported`] if there is none.
    pub(crate) fn second(&self) -> anyhow::Result<Self> {
        let folder = std::env::var_os("CAIRN_SECOND_CLUSTER_DIR")
            .ok_or_else(|| Unsupported("it needs a second cluster on this machine".into()))?;
        Ok(Self { nodes: self.nodes.clone(), proxy: None, folder: Some(folder.into()) })
    }

    /// A program that acts on this cluster: kubectl, helm or `cluster.sh`.
    pub(crate) fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        if let Some(folder) = &self.folder {
            command.env("CAIRN_CLUSTER_DIR", folder).env("KUBECONFIG", folder.join("kubeconfig"));
        }
        command
    }

    /// Runs kubectl.
    pub(crate) fn kubectl(
        &self,
        arguments: &[&str],
        input: Option<&str>,
    ) -> anyhow::Result<String> {
        run_program(self.command("kubectl").args(arguments), input)
    }

    /// Runs helm.
    pub(crate) fn helm(&self, arguments: &[&str]) -> anyhow::Result<String> {
        run_program(self.command("helm").args(arguments), None)
    }

    /// Runs a command of `cluster.sh` on a node: crash, boot, stop, start, cut, heal, exec.
    ///
    /// # Errors
    ///
    /// [`Unsupported`] on a cluster whose nodes must not be broken.
    pub(crate) fn node(&self, words: &[&str]) -> anyhow::Result<String> {
        let script = self.nodes.as_ref().ok_or_else(|| {
            Unsupported("it breaks nodes, which is not allowed on this cluster".into())
        })?;
        run_program(self.command(script).args(words), None)
    }

    /// The proxy to pods and Services, if this machine has no route to them.
    pub(crate) fn proxy(&self) -> Option<&Proxy> {
        self.proxy.as_ref()
    }

    /// Whether nodes may be crashed and disconnected.
    pub(crate) fn has_our_nodes(&self) -> bool {
        self.nodes.is_some()
    }
}

/// A process that is killed when the value is dropped.
pub(crate) struct KillOnDrop(pub(crate) Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A running `kubectl proxy`: the API server forwards requests to pods and Services.
pub(crate) struct Proxy {
    address: String,
    _child: KillOnDrop,
}

impl Proxy {
    fn start() -> anyhow::Result<Self> {
        let mut child = Command::new("kubectl")
            .args(["proxy", "--port=0"])
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .context("starting kubectl")?;
        let output = child.stdout.take().context("it has no output")?;
        // From here on, dropping it ends the child.
        let mut proxy = Self { address: String::new(), _child: KillOnDrop(child) };
        // Starting to serve on 127.0.0.1:43211
        let mut line = String::new();
        BufReader::new(output).read_line(&mut line)?;
        let address = line.trim().strip_prefix("Starting to serve on ");
        proxy.address =
            address.with_context(|| format!("kubectl proxy printed {line:?}"))?.to_owned();
        Ok(proxy)
    }

    /// The URL of a port of a pod or Service; `kind` is `pods` or `services`.
    pub(crate) fn url(
        &self,
        namespace: &str,
        kind: &str,
        (scheme, name, port): (&str, &str, u16),
    ) -> String {
        let address = &self.address;
        format!(
            "http://{address}/api/v1/namespaces/{namespace}/{kind}/{scheme}:{name}:{port}/proxy"
        )
    }
}

/// `host:port` of an address in an object. An IPv6 address gets brackets.
pub(crate) fn host_and_port(address: &str, port: impl std::fmt::Display) -> String {
    if address.contains(':') { format!("[{address}]:{port}") } else { format!("{address}:{port}") }
}
