//! An observer verifies, stores and serves the chain without a vote. It is no peer of the validators: it
//! dials them with a key that a member has admitted, and asks.
//!
//! | module | does |
//! |---|---|
//! | [`wire`] | the requests and their answers |
//! | `serving`, `budget`, `request_error` | the validator's side, its limits, and why it declines |
//! | `sources` | what each source reports, which are passed over, and when the observer was last current. Pure |
//! | `turns` | which source is asked for the next blocks. Pure |
//! | `addresses`, `upstream` | where the validators listen, the connections to them, and whether a read is current |
//! | `cursor`, `repair` | fetch, verify, execute and store blocks |
//! | `forwarding` | passes transactions on |
//! | `status` | the state in words and metrics |
//!
//! # What one liar gains
//!
//! | as | by | gain |
//! |---|---|---|
//! | source | a false block | One round trip a minute: the certificate and the header prove every byte. |
//! | source | a late block, or none | Its turns take three times the usual time and 40 ms, until it is passed over. |
//! | source | a low height | None: the observer is current only by a quorum. |
//! | replaced machine | its old height | None: it lacks the consensus key that the observer's chain names. |
//! | source | a high height | The same as by not answering. |
//! | source | false addresses | The observer dials one more address for each validator. It judges by the key there. |
//! | source | dropping transactions | They go to the next validator after three seconds. Only a block decides them. |
//! | observer | many requests, or unread answers | It uses up the budget of the member that admitted it. |

mod addresses;
mod budget;
mod cursor;
mod forwarding;
mod repair;
mod request_error;
mod serving;
mod sources;
mod status;
#[cfg(test)]
mod tests;
mod turns;
mod upstream;
pub mod wire;

use std::sync::Arc;

use cairn_mempool::Mempool;
use cairn_query::Query;
use cairn_store::Store;
use cairn_telemetry::metrics::Metrics;

pub use self::{
    addresses::{NamedAddress, SourceAddresses},
    cursor::Cursor,
    forwarding::forward,
    repair::repair,
    serving::{AllowedWriter, ObserverPort, PortSettings},
    status::ObserverReporter,
    upstream::Upstream,
};

const LOG_TARGET: &str = "cairn_node::observer";

/// The ledger of this process, whether it is a validator or an observer.
#[derive(Clone)]
pub struct LocalLedger {
    /// The blocks and the state.
    pub store: Arc<dyn Store>,
    /// Reads, and the history of the federation.
    pub query: Arc<Query>,
    /// The pending transactions.
    pub mempool: Arc<Mempool>,
    /// The metrics of the process.
    pub metrics: Arc<Metrics>,
}
