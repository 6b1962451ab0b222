//! Runs the operator as a separate process: signals, ports, exit codes.

use std::{
    fs::File,
    io::{Read, Write},
    net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    time::Duration,
};

use cairn_testing::KillOnDrop;

use crate::servers::Servers;

pub(crate) struct Process {
    child: KillOnDrop,
    port: u16,
    log: PathBuf,
}

impl Process {
    pub(crate) fn start(
        servers: &Servers,
        namespaces: &[&str],
        lease: (&str, &str),
        name: &str,
    ) -> Self {
        Self::start_with(servers, &servers.kubeconfig, namespaces, lease, name)
    }

    /// The same with another kubeconfig.
    pub(crate) fn start_with(
        servers: &Servers,
        kubeconfig: &Path,
        namespaces: &[&str],
        lease: (&str, &str),
        name: &str,
    ) -> Self {
        let port =
            TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap().local_addr().unwrap().port();
        let log = servers.directory.join("log").join(format!("operator-{}-{name}.log", lease.0));
        // Measurements need a release build.
        let program = std::env::var("CAIRN_OPERATOR");
        let mut command =
            Command::new(program.as_deref().unwrap_or(env!("CARGO_BIN_EXE_cairn-operator")));
        command
            .args(["run", "--default-image", crate::environment::IMAGE])
            .args(["--lease-namespace", lease.0, "--lease-name", lease.1])
            .args(["--listen", &format!("127.0.0.1:{port}")])
            .env("KUBECONFIG", kubeconfig)
            .env("POD_NAME", name)
            .stdin(Stdio::null())
            .stderr(File::create(&log).unwrap());
        for namespace in namespaces {
            command.args(["--namespace", namespace]);
        }
        Self { child: KillOnDrop(command.spawn().unwrap()), port, log }
    }

    /// The address of its admin port.
    pub(crate) fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    pub(crate) fn pid(&self) -> u32 {
        self.child.0.id()
    }

    pub(crate) fn signal(&self, signal: &str) {
        let pid = self.child.0.id().to_string();
        assert!(Command::new("kill").args([signal, &pid]).status().unwrap().success());
    }

    pub(crate) fn waits(&mut self) -> Option<i32> {
        self.child.0.wait().unwrap().code()
    }

    pub(crate) fn log(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap()
    }

    /// Status and body of a response, or `None` if it does not answer.
    pub(crate) fn get(&self, path: &str) -> Option<(u16, String)> {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, self.port));
        let mut stream = TcpStream::connect_timeout(&address, Duration::from_secs(1)).ok()?;
        stream.set_read_timeout(Some(Duration::from_secs(5))).ok()?;
        write!(stream, "GET {path} HTTP/1.1\r\nhost: test\r\nconnection: close\r\n\r\n").ok()?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).ok()?;
        let (head, body) = answer.split_once("\r\n\r\n")?;
        Some((head.split(' ').nth(1)?.parse().ok()?, body.to_owned()))
    }

    /// The sum of all values of a metric.
    pub(crate) fn metric(&self, begins: &str, without: &str) -> Option<f64> {
        let (_, text) = self.get("/metrics")?;
        let lines = text.lines().filter(|l| l.starts_with(begins) && !l.contains(without));
        Some(lines.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum())
    }

    pub(crate) fn leads(&self) -> bool {
        self.metric("cairn_operator_leader ", "#") == Some(1.0)
    }

    /// Writes to the API server, without the Lease's.
    pub(crate) fn writes(&self) -> f64 {
        self.metric("cairn_operator_writes_total{", "leases").unwrap_or(-1.0)
    }
}
