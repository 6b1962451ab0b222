//! Certified reads. The process that a client asks collects signatures in two steps (`collector`), and
//! validators give them (`signer`):
//!
//! 1. A quorum confirms its heights and times. The collector's last block is the latest block of the read,
//!    once it is at or above these heights.
//! 2. Each validator computes the result after that block, whatever its tip is by then, and signs it.
//!
//! Neither step involves the chain's thread. What one liar gains:
//!
//! | as | gain |
//! |---|---|
//! | collector | it refuses, or serves an earlier read with its true time |
//! | validator that is asked | what it gains by silence, or a time that is a second too early; 30 s while the quorum needs it |
//! | peer that asks | true statements, and its share of the computations |

mod collector;
mod erasures;
mod expiring;
mod messages;
mod signer;

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use cairn_api::Api;
use cairn_base::exit::Failure;
use cairn_chain::{role::Role, runtime::RunningChain};
use cairn_erasure::Eraser;
use cairn_mesh::{AskError, Channel, Mesh, Peer, Service};
use cairn_query::Query;
use cairn_telemetry::metrics::Metrics;
use parking_lot::RwLock;
use tokio::{sync::Semaphore, task::block_in_place};

use self::signer::{ReadSigner, Voter};
use crate::{config::Config, epoch::OpenedEpoch};

/// The reads that one process collects signatures for at a time. Further ones wait.
const COLLECTIONS_MAX: usize = 16;

/// How long a block is waited for that another validator has named. It may need a second round.
const BLOCK_WITHIN: Duration = Duration::from_secs(3);

/// The connections to the validators.
#[async_trait::async_trait]
pub(crate) trait ValidatorConnections: Send + Sync {
    /// Sends a request to [`Certifier::service`] of the validator with this index.
    async fn ask(
        &self,
        validator: Peer,
        request: Bytes,
        within: Duration,
    ) -> Result<Bytes, AskError>;
}

#[async_trait::async_trait]
impl ValidatorConnections for Mesh {
    async fn ask(
        &self,
        validator: Peer,
        request: Bytes,
        within: Duration,
    ) -> Result<Bytes, AskError> {
        Mesh::ask(self, validator, Channel::Reads, request, within).await
    }
}

/// Certifies the reads of a process, in all its epochs.
pub(crate) struct Certifier {
    query: Arc<Query>,
    metrics: Arc<Metrics>,
    signer: Arc<ReadSigner>,
    connections: RwLock<Option<Arc<dyn ValidatorConnections>>>,
    collections: Semaphore,
}

impl Certifier {
    pub(crate) fn new(query: Arc<Query>, metrics: Arc<Metrics>, eraser: Arc<Eraser>) -> Arc<Self> {
        let signer = Arc::new(ReadSigner::new(Arc::clone(&query), Arc::clone(&metrics), eraser));
        let connections = RwLock::default();
        let collections = Semaphore::new(COLLECTIONS_MAX);
        Arc::new(Self { query, metrics, signer, connections, collections })
    }

    /// Serves `?certified=true` of an API, whose routes compute the results.
    pub(crate) fn attach(self: &Arc<Self>, api: &Arc<Api>) {
        *self.signer.results.write() = Some(Arc::new(api.certify_with(Arc::clone(self) as _)));
    }

    /// Releases the API and the connections, which refer to this value.
    pub(crate) fn stop(&self) {
        *self.signer.results.write() = None;
        *self.connections.write() = None;
    }

    /// Answers the requests of collectors.
    pub(crate) fn service(&self) -> Arc<dyn Service> {
        Arc::clone(&self.signer) as _
    }

    pub(crate) fn set_connections(&self, connections: Arc<dyn ValidatorConnections>) {
        *self.connections.write() = Some(connections);
    }

    /// Takes the mesh of a new epoch before it starts, and the consensus key if that votes.
    pub(crate) fn begin(
        &self,
        config: &Config,
        epoch: &OpenedEpoch,
        chain: &RunningChain,
    ) -> Result<(), Failure> {
        let read_key = || block_in_place(|| cairn_keys::read(&config.data.join("consensus.key")));
        let key = matches!(epoch.role, Role::Voter(..)).then(read_key).transpose()?;
        *self.signer.voter.write() = key.map(|key| Arc::new(Voter { key, status: chain.status() }));
        epoch.mesh.serve(Channel::Reads, self.service());
        self.set_connections(Arc::clone(&epoch.mesh) as _);
        Ok(())
    }
}

impl std::fmt::Debug for Certifier {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Certifier").finish_non_exhaustive()
    }
}
