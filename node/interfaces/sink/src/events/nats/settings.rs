//! The flags of `cairn sink nats`, the keys of `[sinks.nats.NAME]`, and the connection that they describe.

use std::{
    fs::File,
    path::{Path, PathBuf},
};

use async_nats::{Client, ConnectOptions, ServerAddr, jetstream::stream::Config};
use cairn_base::text::bare;
use cairn_feed::SinkError;
use serde::Deserialize;

use crate::events::{Selection, Start, read_credential};

const NAME_BYTES_MAX: usize = 128;

/// The settings of a sink for NATS JetStream.
#[derive(Clone, Debug, PartialEq, Eq, clap::Args, Deserialize)]
#[serde(deny_unknown_fields)]
#[group(skip)]
pub struct Settings {
    /// The servers, as nats://HOST:PORT or tls://HOST:PORT, separated by commas
    #[arg(long, value_name = "URL")]
    pub server: String,
    /// The stream; it is created if it does not exist
    #[arg(long, value_name = "NAME", default_value_t = stream())]
    #[serde(default = "stream")]
    pub stream: String,
    /// The beginning of each subject
    #[arg(long, value_name = "PREFIX", default_value_t = subject())]
    #[serde(default = "subject")]
    pub subject: String,
    /// The replicas of the streams that the sink creates
    #[arg(long, value_name = "COUNT", default_value_t = replicas())]
    #[serde(default = "replicas")]
    pub replicas: usize,
    /// The user at NATS
    #[arg(long, value_name = "NAME")]
    pub user: Option<String>,
    /// The password of that user
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<PathBuf>,
    /// A token, instead of user and password
    #[arg(long, value_name = "FILE")]
    pub token_file: Option<PathBuf>,
    /// The CAs of the servers as PEM, instead of the system's
    #[arg(long, value_name = "FILE")]
    pub server_ca: Option<PathBuf>,
    /// A client certificate as PEM
    #[arg(long, value_name = "FILE")]
    pub cert_file: Option<PathBuf>,
    /// The key of that certificate
    #[arg(long, value_name = "FILE")]
    pub key_file: Option<PathBuf>,
    /// Where a new stream begins: start, now, or a height
    #[arg(long, value_name = "PLACE", default_value = "start")]
    #[serde(default)]
    pub from: Start,
    /// The events that are published.
    #[command(flatten)]
    #[serde(default)]
    pub filter: Selection,
}

impl Settings {
    /// Joins relative paths to a directory.
    pub fn resolve(&mut self, directory: &Path) {
        let Self { password_file, token_file, server_ca, cert_file, key_file, .. } = self;
        for path in
            [password_file, token_file, server_ca, cert_file, key_file].into_iter().flatten()
        {
            *path = directory.join(&*path);
        }
    }

    pub(super) fn event_stream(&self) -> Config {
        Config {
            name: self.stream.clone(),
            subjects: vec![format!("{}.>", self.subject)],
            num_replicas: self.replicas,
            ..Config::default()
        }
    }

    pub(super) fn position_stream(&self) -> Config {
        Config {
            name: format!("{}_POSITION", self.stream),
            subjects: vec![format!("cairn_position.{}", self.stream)],
            max_messages: 1,
            max_bytes: 1 << 20,
            ..self.event_stream()
        }
    }

    pub(super) async fn connect(&self) -> Result<Client, SinkError> {
        self.check().map_err(SinkError::config)?;
        let servers = self.servers().map_err(SinkError::config)?;
        crate::events::install_tls_provider();
        let connected = self.options().map_err(SinkError::config)?.connect(servers).await;
        connected.map_err(|why| {
            SinkError::retry(format!("cannot connect to NATS at {}: {why}", self.server))
        })
    }

    fn check(&self) -> Result<(), String> {
        let is_token = |text: &str| {
            !text.is_empty()
                && text.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_".contains(&it))
        };
        let wanted = format!("1 to {NAME_BYTES_MAX} letters, digits, `-` and `_`");
        if !is_token(&self.stream) || self.stream.len() > NAME_BYTES_MAX {
            return Err(format!("`stream` must have {wanted}"));
        }
        if !self.subject.split('.').all(is_token) || self.subject.len() > NAME_BYTES_MAX {
            return Err(format!(
                "`subject` is a prefix without wildcards, such as ledger.orders: {wanted}"
            ));
        }
        if !(1..=5).contains(&self.replicas) {
            return Err("`replicas` must be 1 to 5".to_owned());
        }
        Ok(())
    }

    fn servers(&self) -> Result<Vec<ServerAddr>, &'static str> {
        if self.server.contains('@') {
            return Err(
                "`server` takes no credentials, because it is logged; use `user` and `password_file`, or `token_file`",
            );
        }
        let parse = |text| {
            bare(text)
                .parse::<ServerAddr>()
                .ok()
                .filter(|it| !it.is_websocket() && !bare(text).is_empty())
        };
        let servers: Option<_> = self.server.split(',').map(parse).collect();
        servers.ok_or("`server` takes URLs such as nats://HOST:4222 or tls://HOST:4222")
    }

    fn options(&self) -> Result<ConnectOptions, String> {
        let readable = |path: &PathBuf| {
            File::open(path)
                .map(|_| path.clone())
                .map_err(|why| format!("cannot read {}: {why}", path.display()))
        };
        // The sink connects again by itself, and then reads its credentials anew.
        let mut options =
            ConnectOptions::new().name("cairn sink").max_reconnects(self.server.split(',').count());
        options = match (&self.user, &self.password_file, &self.token_file) {
            (None, None, None) => options,
            (Some(user), Some(password), None) => {
                options.user_and_password(user.clone(), read_credential(password)?)
            }
            (None, None, Some(token)) => options.token(read_credential(token)?),
            _ => return Err("set `user` and `password_file`, or `token_file` alone".to_owned()),
        };
        if let Some(path) = &self.server_ca {
            options = options.add_root_certificates(readable(path)?).require_tls(true);
        }
        match (&self.cert_file, &self.key_file) {
            (None, None) => Ok(options),
            (Some(cert), Some(key)) => Ok(options
                .add_client_certificate(readable(cert)?, readable(key)?)
                .require_tls(true)),
            _ => Err("set both `cert_file` and `key_file`".to_owned()),
        }
    }
}

fn stream() -> String {
    "CAIRN".to_owned()
}

fn subject() -> String {
    "cairn".to_owned()
}

fn replicas() -> usize {
    1
}
