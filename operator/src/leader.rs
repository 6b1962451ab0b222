//! Leader election by a Kubernetes Lease. The Lease is taken and renewed with its
//! `resourceVersion`, so that only one of two concurrent attempts succeeds. Another process's Lease
//! counts as expired when this process has seen it unchanged for its whole duration: clocks of
//! different machines are never compared. The leader's writes are rejected by a [`Fence`] before
//! another process can take the Lease.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use k8s_openapi::{
    api::coordination::v1::{Lease, LeaseSpec},
    apimachinery::pkg::apis::meta::v1::MicroTime,
};
use kube::{
    Api, Client,
    api::{ObjectMeta, PostParams},
};
use tracing::{info, warn};

use crate::clock::{self, Stopwatch};

/// A Lease expires when it was not renewed for this long.
pub const LEASE_DURATION: Duration = Duration::from_secs(15);
/// The leader stops writing when it has not renewed the Lease for this long.
const RENEW_DEADLINE: Duration = Duration::from_secs(10);
/// How often the leader renews the Lease, and others check it.
const RETRY_PERIOD: Duration = Duration::from_secs(2);
/// The timeout of a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
// A write that began just before the fence closed ends before the Lease expires.
const _: () =
    assert!(RENEW_DEADLINE.as_secs() + REQUEST_TIMEOUT.as_secs() < LEASE_DURATION.as_secs());

/// Whether this process may write. Closed until it leads.
#[derive(Clone, Debug, Default)]
pub struct Fence(Arc<Mutex<Option<Stopwatch>>>);

impl Fence {
    /// Whether no other process can have taken the Lease.
    #[must_use]
    pub fn holds(&self) -> bool {
        let renewed = *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        renewed.is_some_and(|renewed| renewed.elapsed() < RENEW_DEADLINE)
    }

    fn set(&self, renewed: Option<Stopwatch>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = renewed;
    }
}

/// A process that takes part in the election.
pub struct Candidate {
    leases: Api<Lease>,
    name: String,
    identity: String,
    fence: Fence,
    seen: Option<ObservedLease>,
}

/// A version of the Lease, and for how long this process has seen it.
struct ObservedLease {
    version: Option<String>,
    since: Stopwatch,
}

impl Candidate {
    /// Competes for the Lease `name` in `namespace`. `client` must not be restricted by `fence`,
    /// because it opens the fence.
    #[must_use]
    pub fn new(
        client: Client,
        namespace: &str,
        name: &str,
        identity: String,
        fence: Fence,
    ) -> Self {
        let leases = Api::namespaced(client, namespace);
        Self { leases, name: name.into(), identity, fence, seen: None }
    }

    /// Waits until this process leads.
    pub async fn lead(&mut self) {
        loop {
            if self.attempt().await {
                info!(identity = self.identity, lease = self.name, "leads");
                return;
            }
            tokio::time::sleep(clock::jittered(RETRY_PERIOD)).await;
        }
    }

    /// Renews the Lease, and returns when another process may take it. The fence is closed by then.
    pub async fn keep(&mut self) {
        while self.fence.holds() {
            tokio::time::sleep(RETRY_PERIOD).await;
            self.attempt().await;
        }
        warn!(identity = self.identity, lease = self.name, "does not lead any more");
    }

    /// Closes the fence and releases the Lease, so that another process can lead at once.
    pub async fn release(&mut self) {
        self.fence.set(None);
        let held = tokio::time::timeout(REQUEST_TIMEOUT, self.leases.get_opt(&self.name)).await;
        // A failure is ignored, because the Lease then expires by itself.
        let Ok(Ok(Some(mut lease))) = held else { return };
        if !self.is_mine(&lease) {
            return;
        }
        let spec = lease.spec.get_or_insert_default();
        spec.holder_identity = None;
        // 1 s is the shortest duration that the API server accepts. `is_free` needs only the missing holder.
        spec.lease_duration_seconds = Some(1);
        let parameters = PostParams::default();
        let replace = self.leases.replace(&self.name, &parameters, &lease);
        match tokio::time::timeout(REQUEST_TIMEOUT, replace).await {
            Ok(Ok(_)) => info!(identity = self.identity, lease = self.name, "gave its Lease back"),
            Ok(Err(error)) => {
                warn!(%error, "could not give the Lease back: others wait for its end")
            }
            Err(_) => warn!("could not give the Lease back: others wait for its end"),
        }
    }

    /// Takes or renews the Lease if it is free or held by this process. Returns whether this
    /// process certainly holds it.
    async fn attempt(&mut self) -> bool {
        // The time before the request, because the Lease may have been written at any time since
        // then.
        let sent = Stopwatch::start();
        match tokio::time::timeout(REQUEST_TIMEOUT, self.take()).await {
            Ok(Ok(true)) => {
                self.fence.set(Some(sent));
                true
            }
            Ok(Ok(false)) => {
                self.fence.set(None);
                false
            }
            // The outcome is unknown: if this process held the Lease, the fence closes in time by
            // itself.
            Ok(Err(error)) => {
                warn!(%error, lease = self.name, "cannot take the Lease");
                false
            }
            Err(_) => {
                warn!(lease = self.name, "no answer about the Lease");
                false
            }
        }
    }

    async fn take(&mut self) -> Result<bool, kube::Error> {
        let Some(mut lease) = self.leases.get_opt(&self.name).await? else {
            let metadata = ObjectMeta { name: Some(self.name.clone()), ..ObjectMeta::default() };
            let lease = Lease { metadata, spec: Some(self.held_spec(0)) };
            self.leases.create(&PostParams::default(), &lease).await?;
            return Ok(true);
        };
        if !self.is_mine(&lease) && !self.is_free(&lease) {
            return Ok(false);
        }
        let before = lease.spec.take().unwrap_or_default();
        let transitions = before.lease_transitions.unwrap_or_default();
        lease.spec = Some(if before.holder_identity.as_deref() == Some(&self.identity) {
            LeaseSpec { acquire_time: before.acquire_time, ..self.held_spec(transitions) }
        } else {
            self.held_spec(transitions.saturating_add(1))
        });
        self.leases.replace(&self.name, &PostParams::default(), &lease).await?;
        Ok(true)
    }

    fn is_mine(&self, lease: &Lease) -> bool {
        let holder = lease.spec.as_ref().and_then(|spec| spec.holder_identity.as_deref());
        holder == Some(&self.identity)
    }

    /// Whether the Lease has no holder, or has expired.
    fn is_free(&mut self, lease: &Lease) -> bool {
        let spec = lease.spec.as_ref();
        if spec.and_then(|spec| spec.holder_identity.as_deref()).unwrap_or_default().is_empty() {
            return true;
        }
        let version = lease.metadata.resource_version.clone();
        match &self.seen {
            Some(seen) if seen.version == version => {
                let seconds = spec.and_then(|spec| spec.lease_duration_seconds);
                let lasts = seconds.and_then(|seconds| u64::try_from(seconds).ok());
                seen.since.elapsed() >= lasts.map_or(LEASE_DURATION, Duration::from_secs)
            }
            _ => {
                self.seen = Some(ObservedLease { version, since: Stopwatch::start() });
                false
            }
        }
    }

    /// The spec of a Lease that this process holds from now on. `transitions` counts the changes of its holder.
    fn held_spec(&self, transitions: i32) -> LeaseSpec {
        let now = Some(MicroTime(clock::now()));
        LeaseSpec {
            holder_identity: Some(self.identity.clone()),
            lease_duration_seconds: i32::try_from(LEASE_DURATION.as_secs()).ok(),
            acquire_time: now.clone(),
            renew_time: now,
            lease_transitions: Some(transitions),
            ..LeaseSpec::default()
        }
    }
}
