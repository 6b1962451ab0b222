//! Opens log and store in a TiKV cluster: connects, claims the prefix for the chain, and collects old
//! versions.

use std::{path::Path, sync::Arc, time::Duration};

use cairn_ledger::{
    genesis::Genesis,
    ids::{ChainId, Position},
    validator_set::ValidatorSet,
};
use cairn_tikv::{CallError, Called, ClaimError, Client, Settings, Space, TlsFiles};

use crate::{CannotStart, config::TikvConfig};
use cairn_base::clock::Stopwatch;
use cairn_base::exit::{ExitCode, Failure};
use cairn_mesh::{Channel, Mesh, Peer};
use cairn_order::{
    Order,
    forward::Transport,
    tikv::{Tikv as TikvOrder, TikvConfig as OrderConfig},
};
use cairn_store::{Findings, Store, StoreError, tikv::TikvStore};
use cairn_telemetry::metrics::Metrics;

const LOG_TARGET: &str = "cairn_node::node::tikv";

/// How long a starting node waits for a cluster that does not answer, before it ends and leaves
/// it to whoever starts it to try again. After a restart of PD, stores report only once a minute.
const START_TIMEOUT: Duration = Duration::from_secs(200);
/// Between two attempts.
const PAUSE: Duration = Duration::from_millis(500);
/// How often old versions are looked after, by one validator for all.
const COLLECT_EVERY: Duration = Duration::from_secs(600);
/// Versions younger than this stay: no read takes longer.
const COLLECT_AFTER: Duration = Duration::from_secs(600);

/// The keys of this federation's chain in a TiKV cluster.
#[derive(Clone, Debug)]
pub(crate) struct Tikv {
    space: Space,
}

impl Tikv {
    /// Connects, and takes the prefix for the chain.
    pub(crate) fn open(
        config: &TikvConfig,
        chain: ChainId,
        metrics: &Arc<Metrics>,
    ) -> Result<Self, Failure> {
        let tls = config.tls.as_ref().map(|tls| TlsFiles {
            authority: tls.ca_file.clone(),
            certificate: tls.certificate_file.clone(),
            key: tls.key_file.clone(),
        });
        let settings = Settings { tls, ..Settings::of(config.pd.clone()) };
        let calls = metrics.tikv_calls.clone();
        let observer = move |called: &Called| {
            calls.with_label_values(&[called.kind, called.outcome]).observe(called.seconds);
        };
        let client = Client::open_observed(settings, Arc::new(observer))
            .map_err(|error| Failure::new(ExitCode::Config, format!("[tikv]: {error}")))?;
        let (started, mut said) = (Stopwatch::start(), false);
        loop {
            let prefix = config.prefix.clone();
            let claimed = client
                .wait(move |client| async move { Space::claim(client, &prefix, chain.0).await });
            match claimed {
                Ok(space) => return Ok(Self { space }),
                Err(ClaimError::Call(CallError::Unreachable(why)))
                    if started.elapsed() < START_TIMEOUT =>
                {
                    if !std::mem::replace(&mut said, true) {
                        tracing::warn!(
                            target: LOG_TARGET, pd = config.pd.join(","), why, "waits for TiKV"
                        );
                    }
                    std::thread::sleep(PAUSE);
                }
                Err(error) => return Err(claim_failure(&error)),
            }
        }
    }

    /// The store of one validator.
    pub(crate) fn store(
        &self,
        directory: &Path,
        genesis: &Arc<Genesis>,
        validator: &str,
        findings: &Findings,
    ) -> Result<Arc<dyn Store>, CannotStart> {
        let (started, mut said) = (Stopwatch::start(), false);
        loop {
            let space = self.space.clone();
            match TikvStore::open_recording(
                space,
                directory,
                Arc::clone(genesis),
                validator,
                findings,
            ) {
                Ok(store) => return Ok(Arc::new(store)),
                Err(StoreError::Unreachable(why)) if started.elapsed() < START_TIMEOUT => {
                    if !std::mem::replace(&mut said, true) {
                        tracing::warn!(target: LOG_TARGET, why, "waits for TiKV");
                    }
                    // What is known to be away answers at once.
                    std::thread::sleep(PAUSE);
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// The log, served on the mesh. Up to `after` this validator's blocks have it already.
    pub(crate) fn order(
        &self,
        set: &ValidatorSet,
        me: Peer,
        after: Position,
        mesh: &Arc<Mesh>,
    ) -> Arc<dyn Order> {
        let (order, service) = TikvOrder::open(OrderConfig {
            space: self.space.clone(),
            chain: set.chain(),
            me,
            validators: u16::try_from(set.validators().len())
                .expect("a chain has at most 128 validators"),
            after,
            transport: Arc::clone(mesh) as Arc<dyn Transport>,
        });
        mesh.serve(Channel::Order, service);
        order
    }

    /// Has old versions collected now and then, for as long as the node runs.
    pub(crate) async fn collect_garbage(self) {
        let mut has_failed = false;
        loop {
            tokio::time::sleep(COLLECT_EVERY / 10).await;
            let client = self.space.client();
            match client.housekeep(&self.space, COLLECT_EVERY, COLLECT_AFTER).await {
                Ok(has_collected) => has_failed &= !has_collected,
                Err(_) if has_failed => {}
                Err(error) => {
                    tracing::warn!(target: LOG_TARGET, %error, "old versions were not collected");
                    has_failed = true;
                }
            }
        }
    }
}

fn claim_failure(error: &ClaimError) -> Failure {
    let code = match error {
        ClaimError::Foreign(_) | ClaimError::TooOld { .. } => ExitCode::DataDirectory,
        ClaimError::TooNew { .. } => ExitCode::FormatTooNew,
        ClaimError::Name(_) => ExitCode::Config,
        ClaimError::Call(_) => ExitCode::StorageFailed,
    };
    Failure::new(code, error)
}
