//! `cairn gateway`: holds the keys of one organisation, and signs for its applications behind plain HTTP. It keeps no
//! state. Wallets, idempotency and sealing are in `cairn_client`, and credentials, limits and TLS in `cairn_api`.
//!
//! A request passes these modules in order:
//!
//! | module | does |
//! |---|---|
//! | `service` | finds the route, refuses web pages (`browsers`), checks the credential, and waits for a thread |
//! | `call` | checks the request against its `schema` and the credential's `grants`, and logs a write |
//! | `handlers` | turn the request into one call of the library, with the keys of `accounts` |
//! | `reply`, `rejection` | write the response |
//!
//! `routes` lists every route with its schemas, and `openapi` writes the document from that list. `config` reads
//! `gateway.toml`, and `process` opens the ports and stops them. `shards` stops all requests if the ledger is a shard.

mod accounts;
mod assets;
mod browsers;
mod call;
mod config;
mod directory;
mod grants;
mod handlers;
mod keys;
mod ledger;
mod openapi;
mod process;
mod rejection;
mod reply;
mod routes;
mod schema;
mod service;
mod writes;

pub use self::{
    accounts::Accounts,
    config::{CONFIG_FILE, Config, Overrides, SECRET_FILE, init, write_new},
    openapi::openapi,
    process::{CALLS_MAX, Gateway},
};

const LOG_TARGET: &str = "cairn_node::gateway";
