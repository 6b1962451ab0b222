//! `cairn gateway`: holds the keys of one organisation, and signs for its applications behind plain HTTP. The ledger is
//! its only database. Queues, idempotency and sealing are in `cairn_client`, and credentials, limits and TLS in `cairn_api`.
//!
//! A request passes these modules in order:
//!
//! | module | does |
//! |---|---|
//! | `service` | finds the route, refuses web pages (`browsers`), checks the credential, waits for memory, and ends the request |
//! | `call` | checks the request against its `schema` and the credential's `grants`, and logs a write |
//! | `handlers` | answer a read, or plan the steps of a write with the keys of `accounts` and `recipients` |
//! | `writes` | commits those steps under their idempotency key (`keys`), after the new names (`directory`) |
//! | `reply`, `rejection` | write the response; `shippers` chooses its status for events |
//!
//! The first secret gives each name its address, for ever. `signers` finds the key that signs for it now, and moves it to a
//! later secret, which `reload` has read.
//!
//! An element of a list is a call of its own route, so every route that plans a write can be in a list.
//!
//! A call is a task. It borrows one of the `threads` for each stretch that can block, and waits for the ledger's decision
//! without one. A usual payment borrows none, because calls share the `lookup` of its asset and of its names.
//!
//! `routes` lists every route with its schemas, and `openapi` writes the document from that list. `ledger` hides the
//! shards, and `assets` resolves the names of assets. `config` reads `gateway.toml`, and `process` opens the ports and
//! stops them. `feed` keeps an index of the movements of all accounts, from the first request for them on.

mod accounts;
mod assets;
mod browsers;
mod call;
mod config;
mod directory;
mod feed;
mod grants;
mod handlers;
mod keys;
mod ledger;
mod lookup;
mod openapi;
mod process;
mod recipients;
mod rejection;
mod reload;
mod reply;
mod routes;
mod schema;
mod service;
mod shippers;
mod signers;
mod threads;
mod writes;

pub use self::{
    accounts::Accounts,
    config::{CONFIG_FILE, Config, Overrides, SECRET_FILE, init, write_new},
    openapi::openapi,
    process::Gateway,
    threads::THREADS_MAX,
};

const LOG_TARGET: &str = "cairn_node::gateway";
