//! The command line of `cairn sink`. `C` has the flags with which every command reaches validators.

use std::{net::SocketAddr, path::PathBuf};

use clap::{Args, Subcommand};

use crate::{
    events::{nats, webhook},
    sections::checked_name,
};

/// The subcommands.
#[derive(Debug, Subcommand)]
#[expect(missing_docs, reason = "flattened fields have their help in their own types")]
pub enum SinkCommand<C: Args> {
    /// Keep the ledger in PostgreSQL, and settle the outbox and prepared transactions there
    Postgres {
        #[command(flatten)]
        settings: crate::sql::Settings,
        /// Only copy the ledger; leave the outbox and prepared transactions to cairn sink resolve
        #[arg(long)]
        no_resolve: bool,
        #[command(flatten)]
        flags: RunFlags<C>,
    },
    /// Compare the tables in PostgreSQL with the ledger; exit code 1 if they differ
    Check {
        #[command(flatten)]
        settings: crate::sql::CheckSettings,
        #[command(flatten)]
        ledger: LedgerFlags<C>,
    },
    /// Only settle the outbox and prepared transactions, using the tables that cairn sink postgres fills
    Resolve {
        #[command(flatten)]
        settings: crate::sql::Settings,
        #[command(flatten)]
        flags: RunFlags<C>,
    },
    /// Send signed events to an HTTP endpoint
    Webhook {
        #[command(flatten)]
        settings: Box<webhook::Settings>,
        /// Send the movements of the gateway at --url instead, selected by a query such as prefix=customers:
        #[arg(long, value_name = "QUERY", num_args = 0..=1, default_missing_value = "", conflicts_with = "genesis")]
        movements: Option<String>,
        #[command(flatten)]
        flags: RunFlags<C>,
    },
    /// Publish events in NATS JetStream
    Nats {
        #[command(flatten)]
        settings: Box<nats::Settings>,
        #[command(flatten)]
        flags: RunFlags<C>,
    },
    /// List, resend or discard dead letters: events that a webhook's receiver has rejected
    #[command(subcommand)]
    DeadLetters(Box<webhook::DeadLetterCommand>),
}

/// The flags of every sink.
#[derive(Debug, Args)]
#[command(next_help_heading = "Running")]
pub struct RunFlags<C: Args> {
    /// Catch up with the present end of the chain, and exit
    #[arg(long)]
    pub(crate) once: bool,
    /// If the chain was restored to an earlier block, go back to the last common block
    #[arg(long)]
    pub(crate) rewind: bool,
    /// Serve /metrics, /status, /readyz and /livez at this address
    #[arg(long, value_name = "IP:PORT", value_parser = address)]
    pub(crate) listen: Option<SocketAddr>,
    /// Name of the sink in metrics and logs [default: the name of the subcommand]
    #[arg(long, value_parser = checked_name)]
    pub(crate) name: Option<String>,
    #[command(flatten)]
    pub(crate) ledger: LedgerFlags<C>,
}

/// The flags that name the ledger.
#[derive(Debug, Args)]
#[command(next_help_heading = "Connection")]
pub struct LedgerFlags<C: Args> {
    /// Your trust file, or the genesis of the chain that you trust [default: the genesis that --url serves]
    #[arg(long, visible_alias = "trust", value_name = "FILE")]
    pub genesis: Option<PathBuf>,
    /// A file with the value of --api-key, which may be replaced while the sink runs
    #[arg(long, env = "CAIRN_API_KEY_FILE", value_name = "FILE")]
    pub api_key_file: Option<PathBuf>,
    /// How to reach the sources.
    #[command(flatten)]
    pub connection: C,
}

fn address(text: &str) -> Result<SocketAddr, &'static str> {
    let text = text.trim().replace("localhost:", "127.0.0.1:");
    let address = text.parse().or_else(|_| format!("127.0.0.1:{text}").parse());
    address.map_err(|_| "must be a port, or an IP address and a port such as 0.0.0.0:9988")
}
