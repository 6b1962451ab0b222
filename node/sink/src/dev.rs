//! `cairn dev --sql`: a PostgreSQL on this machine, with sink and resolver.

mod child;
mod postgres;

use std::{
    fs, io,
    net::TcpListener,
    path::{Path, PathBuf},
    time::Duration,
};

use cairn_base::exit::{ExitCode, Failure};
use serde_json::{Value, json};

use self::{child::Child, postgres::Installation};

/// Ports that the first validator leaves free, relative to its API.
const SINK_PORT: u16 = 4;
const POSTGRES_PORT: u16 = 5;

/// The processes, which end when this is dropped or this process dies.
#[derive(Debug)]
pub struct DevSql {
    // Fields are dropped in this order.
    sink: Option<Child>,
    _postgres: Child,
    url: String,
    directory: PathBuf,
    sink_port: u16,
}

impl DevSql {
    /// Starts PostgreSQL, with the data of the last start in this directory.
    ///
    /// # Errors
    /// When none is installed, a port is in use, or it does not start.
    pub fn start(directory: &Path, base_port: u16) -> Result<Self, Failure> {
        let installation = Installation::find(directory)?;
        let [sink_port, port] = [SINK_PORT, POSTGRES_PORT].map(|it| base_port.saturating_add(it));
        for port in [sink_port, port] {
            TcpListener::bind(("127.0.0.1", port)).map_err(|error| {
                let why = format!(
                    "port {port} (--sql) cannot be used: {error}; --base-port chooses others"
                );
                Failure::new(ExitCode::PortBusy, why)
            })?;
        }
        let (_postgres, url) = installation
            .start(directory, port)
            .map_err(|error| Failure::general(format!("PostgreSQL does not start: {error}")))?;
        Ok(Self { sink: None, _postgres, url, directory: directory.to_owned(), sink_port })
    }

    /// The URL of the database, with its password.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// How to connect, for people.
    pub fn instructions(&self) -> String {
        let file = self.directory.join(postgres::URL_FILE);
        format!("SQL: psql {}\n     {} has this URL\n\n", self.url, file.display())
    }

    /// Starts sink and resolver for the validators at these ports, and waits until the tables exist.
    ///
    /// # Errors
    /// When they do not become ready.
    pub fn follow(&mut self, api_ports: impl Iterator<Item = u16>) -> Result<(), Failure> {
        // The command takes a limited number of URLs.
        let urls: Vec<_> =
            api_ports.take(8).map(|port| format!("http://127.0.0.1:{port}")).collect();
        self.start_sink(&urls.join(","))
            .and_then(|()| self.add_target())
            .map_err(|error| Failure::general(format!("the sink does not start: {error}")))
    }

    /// Adds the sink to the targets of Prometheus, which each start writes anew.
    fn add_target(&self) -> io::Result<()> {
        let file = self.directory.join("prometheus.json");
        let mut targets: Vec<Value> = serde_json::from_slice(&fs::read(&file)?)?;
        targets.push(json!({
            "targets": [format!("127.0.0.1:{}", self.sink_port)],
            "labels": { "namespace": "dev", "cairndb_io_cluster": "dev", "cairndb_io_sink": "postgres" },
        }));
        fs::write(file, format!("{:#}\n", Value::Array(targets)))
    }

    fn start_sink(&mut self, urls: &str) -> io::Result<()> {
        let (home, listen) = (self.directory.join("sink"), format!("127.0.0.1:{}", self.sink_port));
        fs::create_dir_all(&home)?;
        let mut command = Child::command(&std::env::current_exe()?);
        command.args([
            "sink",
            "postgres",
            "--profile",
            "/dev/null",
            "--url",
            urls,
            "--listen",
            &listen,
        ]);
        command.env("CAIRN_DATABASE", &self.url);
        let sink = self.sink.insert(Child::start("the sink", command, home.join("node.log"))?);
        sink.wait_until(|_| {
            let probe = ureq::get(format!("http://{listen}/readyz")).config().proxy(None);
            probe.timeout_global(Some(Duration::from_secs(1))).build().call().is_ok()
        })
    }
}
