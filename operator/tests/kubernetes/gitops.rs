//! A sync of a manifest undoes no decision about the members, and no approval. Each test runs with Flux's library,
//! and with a server-side apply under the name of Argo CD's field manager.

use std::process::Command;

use cairn_ledger::signature::SigningKey;
use kube::ResourceExt;
use serde_json::{Value, json};

use crate::{
    environment::{Environment, RunningOperator, Status, four, four_with},
    kubelet::ValidatorFault,
};

#[derive(Clone, Copy, PartialEq)]
enum Tool {
    Flux,
    ServerSideApply,
}

/// The ledger `demo`, which a tool deploys.
struct Ledger {
    environment: Environment,
    tool: Tool,
    _operator: RunningOperator,
}

impl Ledger {
    async fn deploy(tool: Tool, spec: &Value) -> Self {
        let environment = Environment::new("gitops").await;
        let ledger = Self { _operator: environment.operator(), environment, tool };
        ledger.sync(spec);
        ledger.wait_for("it serves", |status| status.is("Available", "True")).await;
        ledger
    }

    fn sync(&self, spec: &Value) {
        let Environment { servers, namespace, .. } = &self.environment;
        let manifest = json!({
            "apiVersion": "cairndb.io/v1alpha1", "kind": "BlockchainCluster",
            "metadata": { "name": "demo", "namespace": namespace }, "spec": spec,
        });
        let apply = "apply --server-side --force-conflicts --field-manager=argocd-controller -f -";
        match self.tool {
            Tool::Flux => servers.flux_apply(&manifest.to_string()),
            Tool::ServerSideApply => {
                servers.kubectl_with(&Vec::from_iter(apply.split(' ')), &manifest.to_string())
            }
        }
        .unwrap();
    }

    fn kubectl(&self, line: &str) -> String {
        let line = format!("-n {} {line}", self.environment.namespace);
        self.environment.servers.kubectl(&Vec::from_iter(line.split(' '))).unwrap()
    }

    /// Whether it succeeds, and all that it prints.
    fn plugin(&self, line: &str) -> (bool, String) {
        let Environment { servers, namespace, .. } = &self.environment;
        let mut command = Command::new(env!("CARGO_BIN_EXE_kubectl-cairn"));
        command.args(["-n", namespace]).args(line.split(' ')).env("PATH", &servers.programs);
        command.env("KUBECONFIG", &servers.kubeconfig).env("HOME", &servers.directory);
        let done = command.output().unwrap();
        (done.status.success(), String::from_utf8([done.stdout, done.stderr].concat()).unwrap())
    }

    async fn wait_for(&self, what: &str, holds: impl Fn(&Status) -> bool) {
        self.environment.wait_for("demo", what, holds).await;
    }

    /// Waits until the operator has seen the spec, and returns the message of a condition.
    async fn message(&self, condition: &str) -> String {
        self.wait_for("the operator has seen the spec", |_| true).await;
        let status = self.environment.clusters().get("demo").await.unwrap().status.unwrap();
        status.conditions.into_iter().find(|found| found.type_ == condition).unwrap().message
    }

    async fn settle(&self) {
        self.environment.wait_until_settled("demo").await;
    }

    fn elected(&self) -> String {
        Vec::from_iter(self.environment.kubelet.elected("demo").into_keys()).join(" ")
    }
}

/// The time that a message asks to write into `spec.readmit`.
fn asked_time<'a>(message: &'a str, name: &str) -> &'a str {
    let (_, rest) = message.split_once(&format!("spec.readmit.{name} to \"")).expect(message);
    rest.split('"').next().unwrap()
}

async fn a_missing_list_of_members_changes_nothing(tool: Tool) {
    let key = |seed| SigningKey::from_seed([seed; 32]).public();
    let zoe = json!({
        "name": "zoe", "consensusKey": key(1), "memberKey": key(2),
        "endpoint": "zoe.example:7000", "adminDomain": "zoe",
    });
    let listed = four_with("federation", json!({ "adminDomain": "us", "members": [zoe] }));
    let ledger = Ledger::deploy(tool, &listed).await;
    ledger.environment.kubelet.hold_elections("demo");
    let file = |name: &str| {
        ledger.kubectl(&format!(
            "get cm demo-desired-federation-members -o jsonpath={{.data.{name}\\.toml}}"
        ))
    };
    let connections = || {
        let specs =
            "get networkpolicy/demo-mesh statefulset/demo-alice -o jsonpath={.items[*].spec}";
        (ledger.kubectl(specs), file("addresses"))
    };
    let before = connections();
    for spec in [four_with("federation", json!({ "adminDomain": "us" })), four()] {
        ledger.sync(&spec);
        let message = ledger.message("MembershipChangePending").await;
        assert!(message.contains("spec.federation.members is missing"), "{message}");
        assert_eq!(file("removals"), "validators = []\n");
        assert_eq!(connections(), before);
        assert!(!ledger.message("Progressing").await.contains("alice"));
    }
    ledger.sync(&listed);
    assert!(ledger.message("MembershipChangePending").await.contains("has the validators"));
    assert_eq!(ledger.elected(), "alice bob carol dave zoe");

    // An API server may drop the list with its last entry, and takes the empty list at the next sync.
    let emptied = four_with("federation", json!({ "adminDomain": "us", "members": [] }));
    ledger.sync(&emptied);
    ledger.sync(&emptied);
    ledger.wait_for("zoe has left", |status| status.0.members.len() == 4).await;
}

async fn an_old_manifest_brings_back_no_validator_and_no_key(tool: Tool) {
    let ledger = Ledger::deploy(tool, &four()).await;
    ledger.environment.kubelet.hold_elections("demo");
    let alice = || ledger.environment.kubelet.elected("demo").remove("alice").unwrap();
    let old_key = alice();
    let mut edited = four();
    edited["validators"][3]["name"] = "erin".into();
    ledger.sync(&edited);
    ledger.settle().await;
    edited["validators"][0]["memberKeySecret"] = json!({ "name": "alice-2", "key": "member.key" });
    ledger.sync(&edited);
    ledger.settle().await;
    let new_key = alice();
    assert_ne!(new_key, old_key);

    ledger.sync(&four());
    let message = ledger.message("SpecValid").await;
    let times =
        json!({ "alice": asked_time(&message, "alice"), "dave": asked_time(&message, "dave") });
    ledger.wait_for("it stalls", |status| status.because("Stalled", "ReadmissionHeld")).await;
    assert!(!ledger.kubectl("get statefulsets -o name").contains("dave"));
    assert!(ledger.kubectl("get statefulset demo-alice -o json").contains("alice-2"));
    assert_eq!((ledger.elected(), alice()), ("alice bob carol erin".into(), new_key));

    let readmitting = four_with("readmit", times);
    ledger.sync(&readmitting);
    ledger.settle().await;
    assert_eq!((ledger.elected(), alice()), ("alice bob carol dave".into(), old_key));

    // That manifest becomes an old one, too. The plugin readmits by itself.
    assert!(ledger.plugin("members remove demo dave --force").0);
    ledger.settle().await;
    ledger.sync(&readmitting);
    asked_time(&ledger.message("SpecValid").await, "dave");
    assert!(ledger.plugin("members remove demo dave --force").0);
    assert!(ledger.plugin("members add demo dave --force").0);
    ledger.settle().await;
    assert_eq!(ledger.elected(), "alice bob carol dave");
}

async fn the_plugin_prints_edits_of_members_and_asks_for_the_chain_id(tool: Tool) {
    let ledger = Ledger::deploy(tool, &four()).await;
    for (line, printed) in [
        ("members add demo erin", "name: erin"),
        ("members remove demo dave", "removed-validators: dave"),
        ("members move demo bob bob.example", "bob.example:9987"),
    ] {
        let (succeeds, said) = ledger.plugin(line);
        assert!(!succeeds && said.contains(printed) && said.contains("--force"), "{line}: {said}");
    }
    assert_eq!(ledger.kubectl("get bcc demo -o jsonpath={.metadata.generation}"), "1");

    let chain = ledger.kubectl("get bcc demo -o jsonpath={.status.chainId}");
    let advice = format!("spec.chain.chainId: {chain}");
    assert!(ledger.plugin("status").1.contains(&advice));
    ledger.sync(&four_with("chain", json!({ "chainId": chain })));
    assert!(!ledger.plugin("status demo").1.contains(&advice));

    assert!(ledger.plugin("fence demo dave --yes").0);
    assert_eq!(ledger.kubectl("get bcc demo -o jsonpath={.spec.fencedValidators[*]}"), "dave");
}

async fn an_approval_outlives_a_sync(tool: Tool) {
    let mut spec = four_with("update", json!({ "strategy": "Supervised" }));
    let ledger = Ledger::deploy(tool, &spec).await;
    ledger.settle().await;
    let awaits_approval = |status: &Status| status.because("Progressing", "AwaitingApproval");
    spec["restartedAt"] = "first".into();
    ledger.sync(&spec);
    ledger.wait_for("the update waits", awaits_approval).await;

    // The update cannot get past its first validator before the sync.
    ledger.environment.kubelet.set_fault("alice", ValidatorFault::NotReady);
    assert!(ledger.plugin("approve demo").0);
    ledger.wait_for("the update has begun", |status| status.0.operation.is_some()).await;
    if tool == Tool::ServerSideApply {
        // Such an apply leaves the annotation of another, unlike a replacement of the object.
        ledger.kubectl("annotate bcc demo cairndb.io/approve-update-");
    }
    ledger.sync(&spec);
    let synced = ledger.environment.clusters().get("demo").await.unwrap();
    assert!(synced.annotations().is_empty(), "{:?}", synced.annotations());
    ledger.environment.kubelet.clear_fault("alice");
    ledger
        .wait_for("the update ends", |status| status.is("Ready", "True") || awaits_approval(status))
        .await;
    assert_eq!(ledger.kubectl("get bcc demo -o jsonpath={.status.updatedValidators}"), "4");

    spec["restartedAt"] = "second".into();
    ledger.sync(&spec);
    ledger.wait_for("the next update waits", awaits_approval).await;
}

macro_rules! with_each_tool {
    ($($test:ident),*) => {$(
        mod $test {
            #[tokio::test(flavor = "multi_thread")]
            async fn flux() {
                super::$test(super::Tool::Flux).await;
            }

            #[tokio::test(flavor = "multi_thread")]
            async fn server_side_apply() {
                super::$test(super::Tool::ServerSideApply).await;
            }
        }
    )*};
}

with_each_tool!(
    a_missing_list_of_members_changes_nothing,
    an_old_manifest_brings_back_no_validator_and_no_key,
    the_plugin_prints_edits_of_members_and_asks_for_the_chain_id,
    an_approval_outlives_a_sync
);
