//! `cairn gateway`: applies flags and profile. [`cairn_gateway`] has the rest.

use std::{
    net::SocketAddr,
    path::{Path, PathBuf},
};

use cairn_base::exit::{ExitCode, Failure};
use cairn_client::{Builder, Client, ShardList, Shards};
use cairn_gateway::{Config, Gateway, Overrides, THREADS_MAX};
use clap::{Args, Subcommand};
use serde_json::json;

use crate::{
    console::print::Printed,
    context::{
        Context,
        profile::{Connection, Settings},
    },
    first_access,
    key::printed_public,
};

/// The name of the file in which `init` saves the first API key.
const API_KEY_FILE: &str = "gateway.api-key";

#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    files: Files,
    /// Address for applications; without credentials it must be on loopback [default: 127.0.0.1:9980]
    #[arg(long, env = "CAIRN_GATEWAY_LISTEN", value_name = "IP:PORT", value_parser = address)]
    listen: Option<SocketAddr>,
    /// Serve /metrics, /readyz and /livez at this address
    #[arg(long, env = "CAIRN_GATEWAY_ADMIN", value_name = "IP:PORT", value_parser = address)]
    admin: Option<SocketAddr>,
    /// Directory for the index of the feed of movements [default: SECRET_FILE.index]
    #[arg(long, env = "CAIRN_GATEWAY_INDEX_DIR", value_name = "DIR")]
    index_dir: Option<PathBuf>,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Args)]
struct Files {
    /// Configuration file of the gateway; flags override its settings
    #[arg(long, env = "CAIRN_GATEWAY_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    /// File with the secret from which the keys of all accounts are derived
    #[arg(long, env = "CAIRN_GATEWAY_SECRET_FILE", value_name = "FILE")]
    secret_file: Option<PathBuf>,
    /// Fingerprint that the secret must have, so that a replaced secret is noticed
    #[arg(long, env = "CAIRN_GATEWAY_FINGERPRINT", value_name = "HEX")]
    fingerprint: Option<String>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Write a new secret, a first API key, a certificate and a configuration
    Init {
        /// Directory for these files
        #[arg(long, value_name = "DIR", default_value = ".")]
        dir: PathBuf,
        /// Serve other machines over TLS; give the host name under which they reach the gateway [default: only this
        /// machine]
        #[arg(long, value_name = "HOST", value_delimiter = ',', value_parser = first_access::host)]
        host: Vec<String>,
    },
    /// Write the key file of an account, for the command or a library
    Export {
        /// Name of the account
        name: String,
        /// New file for its signing key
        #[arg(long, value_name = "FILE")]
        out: PathBuf,
        /// New file for its reader key, which opens sealed fields
        #[arg(long, value_name = "FILE")]
        reader_out: Option<PathBuf>,
        #[command(flatten)]
        files: Files,
    },
    /// Print the OpenAPI document of the gateway
    Openapi,
}

pub(crate) fn run(arguments: Arguments, context: &Context) -> Result<Printed, Failure> {
    let Arguments { command, files, listen, admin, index_dir, connection } = arguments;
    match command {
        Some(Command::Init { dir, host }) => init(&dir, &host),
        Some(Command::Export { name, out, reader_out, files }) => {
            export(&files.load(Overrides::default())?, &name, &out, reader_out.as_deref())
        }
        Some(Command::Openapi) => Ok(Printed { table: cairn_gateway::openapi(), json: None }),
        None if connection.stale => {
            Err(Failure::general("a gateway serves no old data: leave out --stale"))
        }
        None => {
            let client = match context.profile.shard_list(&connection)? {
                None => client(&context.profile.settings(&connection)?)?,
                Some(_) if connection.shard().is_some() => {
                    let why =
                        "a gateway serves all shards: leave out --shard, and unset CAIRN_SHARD";
                    return Err(Failure::new(ExitCode::Usage, why));
                }
                Some(list) => {
                    client_of_shards(&list, &context.profile.plain_settings(&connection)?)?
                }
            };
            cairn_sink::start_log();
            let config =
                files.load(Overrides { listen, admin, index_dir, ..Overrides::default() })?;
            let gateway = Gateway::open(config, client)?;
            gateway.serve(&cairn_sink::stop_on_signal).map_err(Failure::general)?;
            Ok(Printed::nothing())
        }
    }
}

/// A client that prints no notices, and keeps a connection for each of many calls at once.
pub(crate) fn client(settings: &Settings) -> Result<Client, Failure> {
    let built = configured(Client::builder(&settings.urls), settings).build();
    built.map_err(|error| Failure::new(ExitCode::Config, error))
}

/// The same for the first of all shards. The URLs of `settings` do not count.
pub(crate) fn client_of_shards(list: &ShardList, settings: &Settings) -> Result<Client, Failure> {
    let shards = Shards::with(list, |builder| configured(builder, settings));
    Ok(shards.map_err(|error| Failure::new(ExitCode::Config, error))?.first().clone())
}

fn configured(builder: Builder, Settings { ca, api_key, .. }: &Settings) -> Builder {
    let mut builder = builder.idle_connections(THREADS_MAX / 4).inventing_merge_metadata();
    if let Some(path) = ca {
        builder = builder.ca_file(path);
    }
    if let Some(keys) = api_key {
        builder = builder.api_keys(keys.clone());
    }
    builder
}

pub(crate) fn address(text: &str) -> Result<SocketAddr, &'static str> {
    let text =
        text.strip_prefix("localhost:").map_or(text.to_owned(), |port| format!("127.0.0.1:{port}"));
    text.parse().map_err(|_| "must be an IP address with a port, such as 127.0.0.1:9980")
}

impl Files {
    fn load(self, overrides: Overrides) -> Result<Config, Failure> {
        let Self { config, secret_file, fingerprint } = self;
        Config::load(config.as_deref(), Overrides { secret_file, fingerprint, ..overrides })
    }
}

fn init(directory: &Path, hosts: &[String]) -> Result<Printed, Failure> {
    let mut key_file = None;
    let file = cairn_gateway::init(directory, || {
        first_access::write_key(directory, API_KEY_FILE, |key| format!("{key}\n"))?;
        first_access::write_certificate(directory, hosts)?;
        key_file = Some(directory.join(API_KEY_FILE));
        Ok(access_text(!hosts.is_empty()))
    })?;
    if key_file.is_none() && !hosts.is_empty() {
        let why = format!("{} exists and is kept: set `listen` and api.tls in it", file.display());
        return Err(Failure::new(ExitCode::Config, why));
    }
    let fingerprint = Config::load(Some(&file), Overrides::default())?.accounts.fingerprint();
    note!("keep a copy of the secret: without it, the shares of all accounts are lost");
    let json = json!({ "config": file, "fingerprint": fingerprint, "api_key_file": key_file });
    let mut fields = vec![("config", file.display().to_string()), ("fingerprint", fingerprint)];
    fields.extend(key_file.map(|file| ("API key", file.display().to_string())));
    Ok(Printed::fields(&fields, json))
}

/// The lines of a new configuration with which the first key may do everything.
fn access_text(serves_others: bool) -> String {
    let listener = if serves_others {
        format!("listen = \"0.0.0.0:9980\"\n{}", first_access::API_SECTION)
    } else {
        first_access::KEYS_SECTION.to_owned()
    };
    let key = first_access::KEY_NAME;
    format!("{listener}\n[[grants]]\nkey = \"{key}\"\naccounts = [\"*\"]\nactions = [\"*\"]\n")
}

fn export(
    config: &Config,
    name: &str,
    out: &Path,
    reader_out: Option<&Path>,
) -> Result<Printed, Failure> {
    let (key, reader_text) = config.accounts.export(name)?;
    cairn_keys::write_new(out, &key)?;
    if let Some(path) = reader_out {
        cairn_gateway::write_new(path, &reader_text, 0o600).map_err(|error| {
            Failure::new(ExitCode::Key, format!("cannot write {}: {error}", path.display()))
        })?;
    }
    let (noted, file) = (config.note_export(name), config.exports_file());
    let file = file.display();
    let others = match noted {
        Ok(()) => format!("A replica without {file}"),
        Err(error) => format!("{file} cannot be written ({error}), so every replica"),
    };
    note!(
        "if {name} is not opened yet, give its name to POST /v1/accounts. {others} leaves it out of sums and the feed until then"
    );
    Ok(printed_public(key.public(), key.signer()))
}
