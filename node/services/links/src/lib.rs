//! Carries the proofs of moves between ledgers, in every validator.
//!
//! Proofs are pulled. Each node serves the *notices* of its own ledger, such as the lock of a move. A validator of the other ledger
//! verifies them and writes to its own mempool. `cairn_moves` decides which transactions that takes.
//!
//! | module | does |
//! |---|---|
//! | `scan`, `index` | read each block once, for open moves and the names of classes |
//! | `evidence` | the Merkle paths of a block's notices, computed once |
//! | `serve`, `restate` | answer the other ledger; announce a fact again if no block proves it any more |
//! | `replacements` | the list by which a shard finds the replaced keys that it lacks |
//! | `sources` | requests to the other ledger |
//! | `carrier` | decides which validator requests notices, and when |
//! | `verify`, `deliver` | check a page of notices, and get its transactions committed |
//! | `file`, `votes` | the file of links, and the elections that lead to it |
//! | `reports` | links and moves for the API, the status and metrics |
//! | `tasks` | starts and stops these modules |
//!
//! No position in the other ledger is stored. A carrier begins by asking for the moves that are open on either
//! side, and repeats that at other nodes, so neither a restart nor a node that omits a notice loses a move.

mod carrier;
mod deliver;
mod evidence;
mod file;
mod index;
mod pace;
mod replacements;
mod reports;
mod restate;
mod scan;
mod serve;
mod sources;
mod tasks;
mod verify;
mod votes;

use std::{
    collections::{HashMap, VecDeque},
    panic::resume_unwind,
    path::PathBuf,
    sync::{Arc, atomic::AtomicBool},
};

use cairn_api_types::NodeStatus;
use cairn_ledger::{
    ids::{ChainId, Height},
    link::Link,
    registry::Registry,
    rules::View,
};
use cairn_mempool::Mempool;
use cairn_query::Query;
use cairn_store::{Store, StoreError, StoreReader};
use cairn_telemetry::metrics::Metrics;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

pub use self::{deliver::CarryError, file::LinksFile, tasks::LinkSettings};
use self::{
    deliver::{CarrierKey, Rounds},
    evidence::EvidenceCache,
    index::Index,
    reports::Health,
    restate::Allowance,
    scan::ExecutedBlock,
    verify::SeenHeaders,
};

const LOG_TARGET: &str = "cairn_node::links";

/// What the links of a node work on.
pub struct LinkerParts {
    /// The blocks and the state.
    pub store: Arc<dyn StoreReader>,
    /// The node's own store, whose snapshot has all rows of the state.
    pub state: Arc<dyn Store>,
    /// The reader of the blocks and the state.
    pub query: Arc<Query>,
    /// Takes the transactions of the carriers.
    pub mempool: Arc<Mempool>,
    /// The metrics of the process.
    pub metrics: Arc<Metrics>,
    /// The status of the node, which gets that of the links.
    pub status: watch::Sender<NodeStatus>,
    /// The data directory.
    pub data: PathBuf,
}

/// Serves and carries the proofs for all links of a node.
pub struct Linker {
    node: LinkerParts,
    chain: ChainId,
    /// Whether blocks are scanned. That begins with the first link, or the first request for notices.
    is_active: AtomicBool,
    executed: Mutex<VecDeque<ExecutedBlock>>,
    index: Mutex<Index>,
    scanned: watch::Sender<Height>,
    evidence: Mutex<EvidenceCache>,
    allowance: Mutex<Allowance>,
    pace: Mutex<pace::Pace>,
    key: Mutex<Option<Arc<CarrierKey>>>,
    counterparts: Mutex<HashMap<ChainId, Arc<Counterpart>>>,
    wake_scan: Notify,
    wake_supervision: Notify,
}

/// What a node remembers of a linked ledger.
#[derive(Default)]
struct Counterpart {
    rounds: Rounds,
    seen: Mutex<SeenHeaders>,
    health: Mutex<Health>,
}

impl Linker {
    /// Reads the index. Nothing runs before [`Linker::run`].
    pub fn open(node: LinkerParts) -> Arc<Self> {
        Arc::new(Self {
            chain: node.query.genesis().chain(),
            is_active: AtomicBool::new(false),
            executed: Mutex::default(),
            index: Mutex::new(Index::read(&node.data, &*node.store).unwrap_or_default()),
            scanned: watch::Sender::default(),
            evidence: Mutex::default(),
            allowance: Mutex::default(),
            pace: Mutex::default(),
            key: Mutex::default(),
            counterparts: Mutex::default(),
            wake_scan: Notify::new(),
            wake_supervision: Notify::new(),
            node,
        })
    }

    /// Notes the present latency of commits, and returns the highest of late.
    fn note_latency(&self) -> std::time::Duration {
        let latency = self.node.mempool.load().latency;
        self.pace.lock().note(latency)
    }

    fn counterpart(&self, chain: ChainId) -> Arc<Counterpart> {
        Arc::clone(self.counterparts.lock().entry(chain).or_default())
    }

    fn in_registry<T>(
        &self,
        read: impl FnOnce(&mut Registry<'_>, &View) -> T,
    ) -> Result<T, StoreError> {
        Registry::with(|reads| self.node.store.view(reads), |it| read(it, &View::default()))
    }

    fn link_to(&self, chain: ChainId) -> Result<Option<Link>, StoreError> {
        self.in_registry(|registry, view| registry.link(view, chain).as_deref().cloned())
    }

    fn all_links(&self) -> Result<Vec<Link>, StoreError> {
        self.in_registry(|registry, view| {
            registry.links(view).iter().map(|it| Link::clone(it)).collect()
        })
    }

    /// Runs `work` on a thread that may block.
    async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> T {
        let linker = Arc::clone(self);
        match tokio::task::spawn_blocking(move || work(&linker))
            .await
            .map_err(|it| it.try_into_panic())
        {
            Ok(result) => result,
            Err(Ok(panic)) => resume_unwind(panic),
            Err(Err(_runtime_ends)) => std::future::pending().await,
        }
    }
}

impl std::fmt::Debug for Linker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Linker({})", self.chain)
    }
}
