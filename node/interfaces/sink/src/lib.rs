//! Runs the sinks, as a command or inside a node.
//!
//! `supervisor` runs one sink. `arguments`, `command` and `port` are `cairn sink`; `sections` and `hosted`
//! are `[sinks]` of `cairn.toml`; `dev` is `cairn dev --sql`.

mod arguments;
mod command;
mod dev;
pub mod events;
mod hosted;
pub mod outbox;
mod port;
mod sections;
pub mod sql;
mod supervisor;

pub use cairn_feed::Remotes;

pub use self::{
    arguments::{LedgerFlags, RunFlags, SinkCommand},
    command::{LedgerAccess, SinkReport},
    dev::{DevSink, DevSql},
    hosted::SinkHost,
    sections::{SinkSections, SinksConfig},
};

/// Log levels of the libraries of sinks. Their lines can have credentials; the sinks log their errors.
pub const LIBRARY_LEVELS: &str = "async_nats=off";
