//! Simulates a kubelet, a scheduler and a volume provisioner for one namespace. Each validator is a
//! small HTTP server that answers like a validator's admin port. It also records violations of the
//! rules that must always hold.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::Ipv4Addr,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use axum::{Json, Router, extract::State as Shared, http::StatusCode, response::IntoResponse};
use cairn_api_types::{NodeStatus, Phase};
use cairn_ledger::{genesis::Genesis, signature::SigningKey};
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod};
use kube::{
    Api, Client, ResourceExt,
    api::{Patch, PatchParams},
    runtime::watcher::Config,
};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::task::JoinHandle;

use crate::cache::Cache;

mod elections;
mod pods;
pub(crate) mod secrets;
mod volumes;

pub(crate) use volumes::CLASS;

/// How often the kubelet acts.
const LOOK: Duration = Duration::from_millis(60);
const PORT: u16 = 9986;

/// A fault of a validator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ValidatorFault {
    /// It is not ready.
    NotReady,
    /// It is ready, but does not vote.
    Follows,
    /// Its process exits with this code again and again.
    Exits(i32),
    /// Its container is not created, as if a Secret were missing.
    Unmounted,
    /// Its admin port does not answer; its pod stays ready.
    Silent,
}

/// Recorded events.
#[derive(Clone, Debug, Default)]
pub(crate) struct Record {
    /// The most validators that were down at the same time, after all had been up.
    pub(crate) down_most: usize,
    /// Whether the quorum was ever lost, after all had been up.
    pub(crate) lost_quorum: bool,
    /// The genesis documents that existed.
    pub(crate) documents: BTreeSet<String>,
    /// Claims that were deleted.
    pub(crate) claims_gone: BTreeSet<String>,
    /// Pods that were stopped, in order, by validator.
    pub(crate) stopped: Vec<String>,
}

struct Node {
    validator: String,
    cluster: String,
    address: Ipv4Addr,
    claim: String,
    /// The Secret with its member key.
    key_secret: Option<String>,
    image: String,
    reported: bool,
    founded: bool,
    looks: u32,
    server: JoinHandle<()>,
}

#[derive(Default)]
struct State {
    nodes: BTreeMap<String, Node>,
    faults: BTreeMap<String, ValidatorFault>,
    /// Leaders by cluster.
    genesis: BTreeMap<String, Genesis>,
    leader: BTreeMap<String, String>,
    /// The validators of each cluster whose elections are simulated.
    elected: BTreeMap<String, elections::Elected>,
    /// The chain of each volume, by the claim's uid.
    volumes: BTreeMap<String, String>,
    claims: BTreeSet<String>,
    /// The uids of the pods whose task has run.
    ended_tasks: BTreeSet<String>,
    was_up: BTreeSet<String>,
    height: u64,
    watches_down: bool,
    look: Duration,
    record: Record,
}

pub(crate) struct Kubelet {
    inner: Arc<Inner>,
    task: JoinHandle<()>,
}

struct Inner {
    client: Client,
    namespace: String,
    pods: Cache<Pod>,
    claims: Cache<PersistentVolumeClaim>,
    maps: Cache<ConfigMap>,
    state: Mutex<State>,
}

impl Drop for Kubelet {
    fn drop(&mut self) {
        self.task.abort();
        for (_, node) in std::mem::take(&mut self.inner.lock().nodes) {
            node.server.abort();
        }
    }
}

impl Kubelet {
    pub(crate) fn start(client: Client, namespace: &str) -> Self {
        let state = Mutex::new(State { watches_down: true, look: LOOK, ..State::default() });
        let of_clusters = Config::default().labels("cairndb.io/cluster");
        let inner = Arc::new(Inner {
            pods: Cache::start(Api::namespaced(client.clone(), namespace), Config::default()),
            claims: Cache::start(Api::namespaced(client.clone(), namespace), Config::default()),
            maps: Cache::start(Api::namespaced(client.clone(), namespace), of_clusters),
            client,
            namespace: namespace.into(),
            state,
        });
        let looks = inner.clone();
        let task = tokio::spawn(async move {
            loop {
                // Errors are ignored, because the API server may be down.
                let _ = looks.look().await;
                let look = looks.lock().look;
                tokio::time::sleep(look).await;
            }
        });
        Self { inner, task }
    }

    pub(crate) fn set_fault(&self, validator: &str, fault: ValidatorFault) {
        self.inner.lock().faults.insert(validator.into(), fault);
    }

    pub(crate) fn clear_fault(&self, validator: &str) {
        self.inner.lock().faults.remove(validator);
    }

    /// Makes a validator the leader, as long as it runs.
    pub(crate) fn set_leader(&self, cluster: &str, validator: &str) {
        self.inner.lock().leader.insert(cluster.into(), validator.into());
    }

    /// From now on, validators may be down without a violation.
    pub(crate) fn allow_downtime(&self) {
        self.inner.lock().watches_down = false;
    }

    /// Acts rarely, for tests with thousands of pods.
    pub(crate) fn act_rarely(&mut self) {
        self.inner.lock().look = Duration::from_secs(1);
    }

    pub(crate) fn record(&self) -> Record {
        self.inner.lock().record.clone()
    }
}

impl Inner {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    async fn look(self: &Arc<Self>) -> Result<(), kube::Error> {
        let claims = volumes::bind(&self.client, &self.namespace, self.claims.objects()).await?;
        self.lock().note_claims(&claims);
        self.read_genesis();
        self.conclude_elections();
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), &self.namespace);
        let all = self.pods.objects();
        self.forget_gone(&all);
        for pod in &all {
            self.tend(&pods, pod, &claims).await?;
        }
        self.lock().note_down();
        Ok(())
    }

    fn read_genesis(&self) {
        let mut state = self.lock();
        for map in self.maps.objects() {
            let document = map.data.as_ref().and_then(|data| data.get("genesis.json"));
            let cluster = map.name_any().strip_suffix("-genesis").map(str::to_owned);
            let Some((document, cluster)) = document.zip(cluster) else { continue };
            state.genesis.insert(cluster, Genesis::from_json(document).unwrap());
            state.record.documents.insert(document.clone());
        }
    }

    /// The links in the file of a cluster, as if they had been elected.
    fn links(&self, cluster: &str) -> Option<Vec<Value>> {
        let name = format!("{cluster}-desired-federation-members");
        let map = self.maps.objects().into_iter().find(|it| it.name_any() == name)?;
        let file: Value = toml::from_str(map.data.as_ref()?.get("links.toml")?).unwrap();
        let open = |(name, link): (&String, &Value)| {
            json!({
                "name": name, "chain": link["chain"], "state": "open", "carrying": false,
                "open_moves": 0, "oldest_move_seconds": 0, "awaits_classes": false,
            })
        };
        Some(file["links"].as_object()?.iter().map(open).collect())
    }

    fn forget_gone(&self, pods: &[Arc<Pod>]) {
        let there: BTreeSet<String> = pods.iter().filter_map(|pod| pod.uid()).collect();
        let mut state = self.lock();
        let gone: Vec<_> =
            state.nodes.keys().filter(|uid| !there.contains(*uid)).cloned().collect();
        for uid in gone {
            state.stop(&uid);
        }
    }
}

impl State {
    fn stop(&mut self, uid: &str) {
        if let Some(node) = self.nodes.remove(uid) {
            node.server.abort();
            self.record.stopped.push(node.validator);
        }
    }

    fn note_claims(&mut self, claims: &BTreeMap<String, Arc<PersistentVolumeClaim>>) {
        let uids: BTreeSet<String> = claims.values().filter_map(|claim| claim.uid()).collect();
        let gone = self.claims.difference(&uids).cloned().collect::<Vec<_>>();
        self.record.claims_gone.extend(gone);
        self.claims.extend(uids);
    }

    fn note_down(&mut self) {
        self.height += 1;
        let clusters: Vec<_> = self
            .genesis
            .iter()
            .map(|(cluster, genesis)| (cluster.clone(), genesis.clone()))
            .collect();
        for (cluster, genesis) in clusters {
            let up = genesis.validators().iter().filter(|v| self.is_up(&cluster, &v.name)).count();
            if up == genesis.validators().len() {
                self.was_up.insert(cluster.clone());
            }
            if self.watches_down && self.was_up.contains(&cluster) {
                self.record.down_most = self.record.down_most.max(genesis.validators().len() - up);
                self.record.lost_quorum |= !self.has_quorum(&cluster);
            }
            self.elect(&cluster);
        }
        for node in self.nodes.values_mut() {
            node.looks += 1;
        }
    }

    fn is_up(&self, cluster: &str, validator: &str) -> bool {
        self.nodes
            .values()
            .any(|node| node.cluster == cluster && node.validator == validator && self.votes(node))
    }

    fn votes(&self, node: &Node) -> bool {
        self.serves(node) && self.faults.get(&node.validator) != Some(&ValidatorFault::Follows)
    }

    fn serves(&self, node: &Node) -> bool {
        let fault = self.faults.get(&node.validator);
        node.founded
            && node.looks > 1
            && !node.image.contains("bad")
            && !matches!(
                fault,
                Some(
                    ValidatorFault::Exits(_) | ValidatorFault::NotReady | ValidatorFault::Unmounted
                )
            )
    }

    fn has_quorum(&self, cluster: &str) -> bool {
        self.margin(cluster) >= 0
    }

    /// How many validators of equal power may be lost before no quorum is left; -1 without one.
    fn margin(&self, cluster: &str) -> i64 {
        let validators = self.validators(cluster);
        let mut voting = validators.iter().filter(|name| self.is_up(cluster, name)).count();
        let mut margin = -1;
        while voting * 3 > validators.len() * 2 {
            voting -= 1;
            margin += 1;
        }
        margin
    }

    fn elect(&mut self, cluster: &str) {
        let leads = self.leader.get(cluster).is_some_and(|leader| self.is_up(cluster, leader));
        let first = self.nodes.values().find(|n| n.cluster == cluster && self.votes(n));
        let first = first.map(|node| node.validator.clone());
        if !leads && let Some(first) = first {
            self.leader.insert(cluster.into(), first);
        }
    }

    fn is_ready(&self, node: &Node) -> bool {
        self.serves(node) && self.has_quorum(&node.cluster)
    }

    fn status(&self, node: &Node) -> Value {
        let chain = self.genesis.get(&node.cluster).filter(|_| node.founded);
        let chain = chain.map(|genesis| genesis.chain().to_string()).unwrap_or_default();
        let validators = self.validators(&node.cluster).into_iter();
        let voting = validators.filter(|name| self.is_up(&node.cluster, name));
        let members = self.elected.get(&node.cluster).cloned().unwrap_or_default();
        json!(NodeStatus {
            phase: if node.founded { Phase::Running } else { Phase::Founding },
            validator: node.validator.clone(),
            chain_id: chain,
            height: self.height,
            best_peer: self.height,
            ready: self.is_ready(node),
            not_ready_because: (!self.is_ready(node)).then(|| "the test says so".to_owned()),
            voting: self.votes(node),
            voting_validators: voting.cloned().collect(),
            voting_power: members.keys().map(|name| (name.clone(), 1)).collect(),
            members,
            quorum_margin: self.margin(&node.cluster),
            leads: self.leader.get(&node.cluster) == Some(&node.validator) && self.votes(node),
            quorum: self.has_quorum(&node.cluster),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            ..NodeStatus::default()
        })
    }
}

/// The keys on a volume. They depend on the claim's uid, so another volume has other keys.
fn keys(claim: &str) -> (String, String) {
    let key = |purpose: &str| {
        let seed = Sha256::digest(format!("{purpose} {claim}"));
        SigningKey::from_seed(seed.into()).public().to_string()
    };
    (key("consensus"), key("member"))
}

type AdminState = (Arc<Inner>, String);

/// The admin port of a validator.
async fn admin(
    Shared((kubelet, uid)): Shared<AdminState>,
    uri: axum::http::Uri,
) -> Result<Json<Value>, impl IntoResponse> {
    let silent = {
        let state = kubelet.lock();
        let node = state.nodes.get(&uid);
        node.is_some_and(|node| state.faults.get(&node.validator) == Some(&ValidatorFault::Silent))
    };
    if silent {
        std::future::pending::<()>().await;
    }
    let state = kubelet.lock();
    let node = state.nodes.get(&uid).ok_or(StatusCode::NOT_FOUND)?;
    let exits = matches!(state.faults.get(&node.validator), Some(ValidatorFault::Exits(_)));
    if exits || node.image.contains("bad") {
        return Err(StatusCode::BAD_GATEWAY);
    }
    match uri.path() {
        "/status" => {
            let mut status = state.status(node);
            status["ledger_links"] = kubelet.links(&node.cluster).unwrap_or_default().into();
            Ok(Json(status))
        }
        "/identity" => {
            let (consensus_key, member_key) = keys(&node.claim);
            let member_key = node.key_secret.as_ref().map_or(member_key, |secret| keys(secret).1);
            Ok(Json(json!({
                "validator": node.validator, "consensus_key": consensus_key,
                "member_key": member_key, "chain_id": null, "version": env!("CARGO_PKG_VERSION"),
                "newest_protocol": cairn_ledger::protocol::Protocol::NEWEST.number(),
            })))
        }
        _ => Err(StatusCode::NOT_FOUND),
    }
}

/// An address of this machine at which this port was free.
pub(crate) async fn listen(port: u16) -> (Ipv4Addr, tokio::net::TcpListener) {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    loop {
        let n = NEXT.fetch_add(1, Ordering::Relaxed);
        #[expect(clippy::cast_possible_truncation, reason = "each is below 256")]
        let address = Ipv4Addr::new(
            127,
            64 + (std::process::id() % 128) as u8,
            (n / 250 % 250) as u8,
            (n % 250 + 1) as u8,
        );
        if let Ok(listener) = tokio::net::TcpListener::bind((address, port)).await {
            return (address, listener);
        }
    }
}

fn serve(kubelet: Arc<Inner>, uid: String, listener: tokio::net::TcpListener) -> JoinHandle<()> {
    let router = Router::new().fallback(admin).with_state((kubelet, uid));
    tokio::spawn(async move {
        let _ = axum::serve(listener, router).await;
    })
}

async fn merge<K>(api: &Api<K>, name: &str, status: &Value) -> Result<(), kube::Error>
where
    K: Clone + std::fmt::Debug + serde::de::DeserializeOwned,
{
    let patch = Patch::Merge(json!({ "status": status }));
    match api.patch_status(name, &PatchParams::default(), &patch).await {
        Err(kube::Error::Api(status)) if status.is_not_found() || status.is_conflict() => Ok(()),
        answer => answer.map(|_| ()),
    }
}
