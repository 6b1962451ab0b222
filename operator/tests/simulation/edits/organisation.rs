//! The Kubernetes cluster of one organisation: its operator, Secrets and volumes, and the start of its validators.

use std::collections::BTreeMap;

use cairn_ledger::ids::PublicKey;
use cairn_operator::{crd::BlockchainClusterSpec, manifest::Kind, plan::PlanStep};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use serde_json::{Value, json};

use super::chain::{Chain, Environment, Process};
use crate::simulation::Simulation;

/// The content of a volume.
#[derive(Default)]
pub(super) struct Volume {
    pub(super) consensus_key: Option<PublicKey>,
    pub(super) member_key: Option<PublicKey>,
    /// The index of the last record that it has.
    pub(super) record: usize,
}

pub(super) struct Organisation {
    /// Also the first letter of the names of its validators.
    pub(super) namespace: String,
    pub(super) simulation: Simulation,
    pub(super) secrets: BTreeMap<String, PublicKey>,
    pub(super) volumes: BTreeMap<String, Volume>,
    /// Member keys that were only on a lost volume. The administrator has copies of all Secrets.
    pub(super) lost_keys: Vec<PublicKey>,
    /// The validators whose pods the operator has deleted.
    pub(super) restarted: Vec<String>,
    /// The Secret with the member key that each pod was created with.
    mounted: BTreeMap<String, Option<String>>,
}

/// What a container lacks to start.
enum Missing {
    Claim,
    Secret,
    MemberKey,
}

impl Organisation {
    pub(super) fn new(namespace: &str) -> Self {
        let genesis = json!({ "genesisRef": { "name": "agreed", "key": "genesis.json" } });
        let mut simulation = Simulation::new(json!({ "validators": [], "bootstrap": genesis }));
        simulation.cluster.metadata.namespace = Some(namespace.into());
        Self {
            namespace: namespace.into(),
            simulation,
            secrets: BTreeMap::new(),
            volumes: BTreeMap::new(),
            lost_keys: Vec::new(),
            restarted: Vec::new(),
            mounted: BTreeMap::new(),
        }
    }

    pub(super) fn spec(&self) -> &BlockchainClusterSpec {
        &self.simulation.cluster.spec
    }

    /// The spec of the next generation.
    pub(super) fn edit(&mut self) -> &mut BlockchainClusterSpec {
        *self.simulation.cluster.metadata.generation.get_or_insert(0) += 1;
        &mut self.simulation.cluster.spec
    }

    /// The power of each validator in the spec, here and elsewhere.
    pub(super) fn wanted(&self) -> BTreeMap<String, u64> {
        let own = self.spec().validators.iter().map(|it| (it.name.clone(), it.power.into()));
        let others = self.spec().remote_members().iter();
        own.chain(others.map(|it| (it.name.clone(), it.power.into()))).collect()
    }

    pub(super) fn conditions(&self) -> impl Iterator<Item = &Condition> {
        self.simulation.cluster.status.iter().flat_map(|status| &status.conditions)
    }

    pub(super) fn condition(&self, name: &str) -> &Condition {
        self.conditions().find(|it| it.type_ == name).unwrap()
    }

    /// The Secret with the member key in a validator's pod template.
    pub(super) fn secret_in_template(&self, name: &str) -> Option<String> {
        let set = self.object(Kind::StatefulSet, &format!("demo-{name}"))?;
        let mut volumes = set["spec"]["template"]["spec"]["volumes"].as_array()?.iter();
        let volume = volumes.find(|it| it["name"] == "member-key")?;
        Some(volume["secret"]["secretName"].as_str()?.to_owned())
    }

    pub(super) fn lose_volume(&mut self, name: &str) {
        self.simulation.objects.remove(&(Kind::PersistentVolumeClaim, format!("data-demo-{name}")));
        self.simulation.pods.remove(name);
        let key = self.volumes.remove(name).and_then(|it| it.member_key);
        self.lost_keys.extend(key.filter(|key| self.secrets.values().all(|it| it != key)));
    }

    /// Runs one pass. Returns whether it wrote anything, or waits for its turn.
    pub(super) fn run_operator(&mut self) -> bool {
        let pass = self.simulation.pass(usize::MAX);
        self.simulation.wait_after(&pass, 5);
        let is_busy = pass.is_busy();
        for step in pass.plan.into_iter().flat_map(|plan| plan.steps) {
            if let PlanStep::RestartPod { validator, .. } = step {
                self.restarted.push(validator);
            }
        }
        is_busy
    }

    /// Ends the processes of deleted pods.
    pub(super) fn end_processes(&mut self, chain: &mut Chain) {
        let Simulation { pods, objects, .. } = &mut self.simulation;
        pods.retain(|name, _| objects.contains_key(&(Kind::StatefulSet, format!("demo-{name}"))));
        self.mounted.retain(|name, _| pods.contains_key(name));
        chain.processes.retain(|name, it| {
            it.environment.namespace != self.namespace || pods.contains_key(name)
        });
    }

    /// Makes pods, updates their files, and starts the containers of those from earlier rounds.
    pub(super) fn run_kubelet(&mut self, chain: &mut Chain) {
        self.end_processes(chain);
        self.simulation.run_controllers();
        self.end_processes(chain);
        self.simulation.refused.clear();
        let environment = self.environment();
        for name in Vec::from_iter(self.simulation.pods.keys().cloned()) {
            if let Some(process) = chain.processes.get_mut(&name) {
                process.environment = environment.clone();
                continue;
            }
            if !self.mounted.contains_key(&name) {
                self.mounted.insert(name.clone(), self.secret_in_template(&name));
                continue;
            }
            match self.start(&name, &environment, chain) {
                Ok(process) => drop(chain.processes.insert(name, process)),
                Err(Missing::Claim) => {}
                Err(Missing::Secret) => {
                    drop(self.simulation.refused.insert(name, "secret not found".into()))
                }
                Err(Missing::MemberKey) => {
                    let exit = json!({ "exitCode": 18, "message": "the key file is missing" });
                    self.set_state(&name, &json!({ "terminated": exit }), false);
                }
            }
        }
    }

    /// Stores the blocks of the processes, and shows their reports to the operator.
    pub(super) fn publish(&mut self, chain: &Chain) {
        let mut reports = BTreeMap::new();
        for (name, process) in &chain.processes {
            let Some(volume) = self.volumes.get_mut(name) else { continue };
            volume.record = process.record;
            let report = chain.report(process);
            self.set_state(name, &json!({ "running": {} }), report.ready);
            reports.insert(name.clone(), Ok(report));
        }
        self.simulation.reports = Some(reports);
    }

    /// Opens or makes the keys as `cairn node` does.
    fn start(
        &mut self,
        name: &str,
        environment: &Environment,
        chain: &mut Chain,
    ) -> Result<Process, Missing> {
        self.object(Kind::PersistentVolumeClaim, &format!("data-demo-{name}"))
            .ok_or(Missing::Claim)?;
        let config = self.file(&format!("demo-{name}"), "cairn.toml");
        let volume = self.volumes.entry(name.to_owned()).or_default();
        let is_founder = chain.records[0].members().any(|it| it.validator.name == name);
        let is_new = volume.consensus_key.is_none() && !is_founder;
        let member_key = match (&self.mounted[name], volume.member_key) {
            (Some(secret), _) => *self.secrets.get(secret).ok_or(Missing::Secret)?,
            (None, Some(key)) => key,
            (None, None) if is_new || !environment.members.contains_key(name) => {
                *volume.member_key.insert(chain.new_key())
            }
            (None, None) => return Err(Missing::MemberKey),
        };
        volume.consensus_key.take_if(|key| chain.records[volume.record].is_retired(key));
        Ok(Process {
            name: name.to_owned(),
            consensus_key: *volume.consensus_key.get_or_insert_with(|| chain.new_key()),
            member_key,
            peers: config["peers"].as_table().unwrap().clone(),
            record: volume.record,
            environment: environment.clone(),
        })
    }

    fn environment(&self) -> Environment {
        let file = |key| self.file("demo-desired-federation-members", key);
        let policy = &self.object(Kind::NetworkPolicy, "demo-mesh").unwrap()["spec"];
        Environment {
            namespace: self.namespace.clone(),
            members: file("members.toml"),
            removals: file("removals.toml"),
            addresses: file("addresses.toml"),
            is_open: policy["ingress"][0]["from"].is_null() && policy["egress"][1].is_object(),
        }
    }

    fn object(&self, kind: Kind, name: &str) -> Option<&Value> {
        self.simulation.objects.get(&(kind, name.to_owned()))
    }

    fn file(&self, config_map: &str, key: &str) -> toml::Table {
        let text = self.object(Kind::ConfigMap, config_map).unwrap()["data"][key].as_str();
        text.unwrap_or_default().parse().unwrap()
    }

    fn set_state(&mut self, name: &str, state: &Value, ready: bool) {
        self.simulation.pods.get_mut(name).unwrap()["status"] = json!({
            "conditions": [{ "type": "Ready", "status": if ready { "True" } else { "False" } }],
            "containerStatuses": [{
                "name": "cairn", "image": "", "imageID": "", "ready": ready, "restartCount": 0, "state": state,
            }],
        });
    }
}
