//! A validator as a process: it opens its files, connects the other crates, and runs them.
//!
//! | module | does |
//! |---|---|
//! | [`config`] | reads and checks `cairn.toml`, environment variables and flags |
//! | `start` | founds a chain, opens store and ports, starts and stops the process |
//! | `delegate` | renews the key that signs handshakes and batches for a member key in a KMS or HSM |
//! | `epoch` | begins and ends signing, mesh, log and chain for one validator set |
//! | `observer` | follows the chain without a vote, in place of the epochs |
//! | `governance` | registers a new key, votes in elections, upgrades the protocol |
//! | `recovery` | continues a chain that cannot decide, and detects an abandoned branch |
//! | `certified` | collects and gives the signatures of certified reads |
//! | `erasure` | connects the eraser with the rest of the node |
//! | `pruning` | asks the validators which blocks they keep, and drops old ones |
//! | `status` | reports readiness, quorum, votes and free space |
//! | `examination` | checks and repairs the files of a stopped validator |
//! | `tikv_keys` | lists and deletes the keys of a chain in TiKV |
//! | `failures` | gives each error its exit code |

mod certified;
pub mod config;
mod delegate;
mod epoch;
mod erasure;
mod examination;
mod failures;
mod governance;
mod observer;
mod pruning;
mod purge;
mod recovery;
mod start;
mod status;
mod tikv_keys;

pub use cairn_api::openapi;
pub use cairn_api::server::Expiry;
pub use cairn_history::History;
pub use cairn_search::IndexProblem;
pub use cairn_store::{Finding, Problem as StoreProblem};
pub use examination::{CannotStart, Examination, Examined, Problem, examine};
pub use failures::store_failure;
pub use governance::{RunningMembers, power_advice};
pub use observer::{ObserverSetup, ObserverSetupReport};
pub use recovery::signed_by_earlier_version;
pub use start::{discard_store_in, genesis_of, open_store, open_store_in, run};
pub use tikv_keys::{KeyRange, TikvKeys};

const LOG_TARGET: &str = "cairn_node::node";
