//! `cairn dev --sql`: a PostgreSQL on this machine, with sink and resolver for each ledger.

mod child;
mod postgres;

use std::{
    fs, io,
    net::TcpListener,
    path::{Path, PathBuf},
};

use cairn_base::exit::{ExitCode, Failure};
use serde_json::{Value, json};

use self::{child::Child, postgres::Installation};

/// Ports that the first validator leaves free, relative to its API.
const SINK_PORT: u16 = 4;
const POSTGRES_PORT: u16 = 5;

/// The schema of a ledger without shards, or else of the views over all shards.
const SCHEMA: &str = "cairn";

/// Exists if the first sink of a directory was that of a shard.
const SHARDED_FILE: &str = "database.sharded";

/// The ledger of one sink.
#[derive(Debug)]
pub struct DevSink {
    /// Its directory.
    pub directory: PathBuf,
    /// The API port of its first validator.
    pub base_port: u16,
    /// The APIs to follow.
    pub urls: Vec<String>,
    /// Its label for Prometheus.
    pub cluster: String,
}

impl DevSink {
    fn port(&self) -> u16 {
        self.base_port.saturating_add(SINK_PORT)
    }
}

/// The processes, which end when this is dropped or this process dies.
#[derive(Debug)]
pub struct DevSql {
    // Fields are dropped in this order.
    running: Vec<Child>,
    _postgres: Child,
    url: String,
    sinks: Vec<DevSink>,
    /// The schema of the views over all shards.
    merged: Option<&'static str>,
}

impl DevSql {
    /// Starts PostgreSQL, with the data of the last start in the directory of the first ledger.
    ///
    /// # Errors
    /// When none is installed, a port is in use, or it does not start.
    pub fn start(sinks: Vec<DevSink>, are_shards: bool) -> Result<Self, Failure> {
        let directory = &sinks[0].directory;
        let installation = Installation::find(directory)?;
        let port = sinks[0].base_port.saturating_add(POSTGRES_PORT);
        for port in sinks.iter().map(DevSink::port).chain([port]) {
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
        let merged = are_shards.then(|| merged_schema(directory));
        Ok(Self { running: Vec::new(), _postgres, url, sinks, merged })
    }

    /// The URL of the database, with its password.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// How to connect, for people.
    pub fn instructions(&self) -> String {
        let file = self.sinks[0].directory.join(postgres::URL_FILE);
        let merged = self.merged.map(|schema| format!("     the schema {schema} has all shards\n"));
        let url = &self.url;
        let merged = merged.unwrap_or_default();
        format!("SQL: psql {url}\n     {} has this URL\n{merged}\n", file.display())
    }

    /// Starts sink and resolver of each ledger, and waits until the tables exist.
    ///
    /// # Errors
    /// When they do not become ready.
    pub fn follow(&mut self) -> Result<(), Failure> {
        (0..self.sinks.len())
            .try_for_each(|index| self.start_sink(index))
            .and_then(|()| self.add_targets())
            .map_err(|error| Failure::general(format!("the sink does not start: {error}")))
    }

    /// Adds the sinks to the targets of Prometheus, which each start writes anew.
    fn add_targets(&self) -> io::Result<()> {
        let file = self.sinks[0].directory.join("prometheus.json");
        let mut targets: Vec<Value> = serde_json::from_slice(&fs::read(&file)?)?;
        targets.extend(self.sinks.iter().map(|sink| json!({
            "targets": [format!("127.0.0.1:{}", sink.port())],
            "labels": { "namespace": "dev", "cairndb_io_cluster": sink.cluster, "cairndb_io_sink": "postgres" },
        })));
        fs::write(file, format!("{:#}\n", Value::Array(targets)))
    }

    fn start_sink(&mut self, index: usize) -> io::Result<()> {
        let sink = &self.sinks[index];
        let home = sink.directory.join("sink");
        let listen = format!("127.0.0.1:{}", sink.port());
        let mut command = Child::command(&std::env::current_exe()?);
        command.args(["sink", "postgres", "--profile", "/dev/null"]);
        command.args(["--url", &sink.urls.join(","), "--listen", &listen]);
        if let Some(merged) = self.merged {
            let is_older = index == 0 && merged != SCHEMA;
            let schema = if is_older { SCHEMA.to_owned() } else { format!("{SCHEMA}_{index}") };
            command.args(["--schema", &schema, "--merge-into", merged]);
            if index == 0 && !is_older {
                fs::write(sink.directory.join(SHARDED_FILE), "")?;
            }
        }
        fs::create_dir_all(&home)?;
        command.env("CAIRN_DATABASE", &self.url);
        self.running.push(Child::start("the sink", command, home.join("node.log"))?);
        self.running[index]
            .wait_until(|_| cairn_base::http::probe(&format!("http://{listen}/readyz")).is_some())
    }
}

/// A ledger that had its tables before it became a shard keeps their schema.
fn merged_schema(directory: &Path) -> &'static str {
    let is_taken = directory.join("sink").exists() && !directory.join(SHARDED_FILE).exists();
    if is_taken { "cairn_all" } else { SCHEMA }
}
