//! The `cairn` program. The folders beside this one are its crates; ARCHITECTURE.md has the map.
//!
//! This library only names them. It has no stable interface: applications use `cairn_client`.

pub use cairn_api as api;
pub use cairn_base::exit;
pub use cairn_cli as cli;
pub use cairn_history as history;
pub use cairn_keys as keys;
pub use cairn_mempool as mempool;
pub use cairn_query::{self as query, streams};
pub use cairn_search as search;
pub use cairn_server::{self as node, config};
pub use cairn_telemetry::{metrics, traces};

/// The voting protocol, and the chain that runs it.
pub mod chain {
    pub use cairn_chain::*;
    pub use cairn_consensus::*;
}
