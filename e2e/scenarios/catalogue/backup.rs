//! A schedule backs a ledger up to a real S3 server while clients write, in a namespace that denies all
//! connections by default, and a rehearsal restores it. Then the namespace is deleted with all volumes, and the
//! ledger comes back from the bucket. At last it comes back from a claim that is bound to one node.

use std::collections::BTreeSet;

use anyhow::{Context, ensure};
use serde_json::{Value, json};

use super::volume_lost::member_key;
use crate::{
    client::{Client, ClientRecord},
    cluster::host_and_port,
    federation::Federation,
    scenario::{Scenario, TIMEOUT, Unsupported},
    validator::text,
};

pub(super) fn run(scenario: &mut Scenario) -> anyhow::Result<()> {
    let endpoint = start_server(scenario)?;
    let place = json!({ "url": "s3://backups/ledger", "credentialsSecret": "s3" });
    let validators = secrets(scenario, &endpoint)?;
    let federation = Federation::of_four(scenario, json!({ "validators": validators }))?;
    let chain = federation.identity(scenario, "alice")?.chain;
    let client = Client::start(&federation.service(scenario)?, 2);
    let deny = json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": { "name": "deny-all" },
        "spec": { "podSelector": {}, "policyTypes": ["Ingress", "Egress"] },
    });
    scenario.apply("no connection by default", &deny)?;
    let schedule = json!({
        "apiVersion": "cairndb.io/v1alpha1", "kind": "LedgerBackupSchedule", "metadata": { "name": "often" },
        "spec": { "schedule": "* * * * *", "timeZone": "Europe/Berlin", "backup": { "cluster": "ledger", "to": place } },
    });
    scenario.apply("a backup every minute", &schedule)?;
    scenario.until("a scheduled backup is verified", || {
        let status = scenario.object("ledgerbackupschedule", "often")?["status"].take();
        ensure!(status["verifiedHeight"].as_u64() > Some(0), "{status}");
        Ok(())
    })?;
    rehearse(scenario, &place)?;
    client.wait_for_commits(20, TIMEOUT)?;
    let mut seen = ClientRecord::default();
    let silence = client.stop_and_add_to(&mut seen);
    scenario.plugin(&["backup", "ledger"])?;
    let screen = scenario.plugin(&["status", "ledger"])?;
    ensure!(screen.contains("ago, up to block"), "the backup is missing");
    let lists = scenario.kubectl(&["get", "ledgerbackups,ledgerbackupschedules,rehearsal"])?;
    lists.lines().for_each(|line| scenario.print(format!("  {line}")));

    scenario.print("--- the namespace is deleted with its volumes");
    scenario.empty_namespace()?;
    let validators = secrets(scenario, &endpoint)?;
    let spec = json!({ "validators": validators, "bootstrap": { "restore": { "from": place } } });
    let federation = Federation::apply_four(scenario, spec)?;
    federation.wait_for_status(scenario, "restored", &json!(true))?;
    let client = Client::start(&federation.service(scenario)?, 2);
    federation.wait_for(scenario, "Ready", "True")?;
    ensure!(federation.identity(scenario, "alice")?.chain == chain, "it is another chain");
    let pod = scenario.object("pod", &federation.pod("alice"))?;
    ensure!(pod["spec"]["initContainers"].is_null(), "validators still depend on the backup");
    client.wait_for_commits(20, TIMEOUT)?;
    let silence = silence.max(client.stop_and_add_to(&mut seen));
    scenario.plugin(&["query", "assets", "--limit", "1"])?;
    let federation = restore_from_claim(scenario, &validators)?;
    scenario.check_record(&federation, &seen, silence)?;
    stop_server(scenario)
}

fn rehearse(scenario: &Scenario, place: &Value) -> anyhow::Result<()> {
    let rehearsal = json!({
        "apiVersion": "cairndb.io/v1alpha1", "kind": "LedgerRestoreRehearsal", "metadata": { "name": "drill" },
        "spec": { "cluster": "ledger", "from": place },
    });
    scenario.apply("a rehearsal of the restore", &rehearsal)?;
    scenario.until("it has restored the backup, and its volume is gone", || {
        let status = scenario.object("rehearsal", "drill")?["status"].take();
        let has_figures =
            ["height", "durationSeconds"].iter().all(|it| status["last"][it].as_u64() > Some(0));
        ensure!(status["conditions"][0]["reason"] == "Restored" && has_figures, "{status}");
        let claims = scenario.kubectl_quiet(&["get", "pvc"])?;
        ensure!(!claims.contains("drill"), "{claims}");
        Ok(())
    })
}

fn restore_from_claim(scenario: &Scenario, validators: &[Value]) -> anyhow::Result<Federation> {
    scenario.print("--- the ledger is deleted, and its backup is on a volume of one node");
    let place = json!({ "claimName": "backup" });
    let objects = json!({ "apiVersion": "v1", "kind": "List", "items": [{
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": { "name": "backup" },
        "spec": { "accessModes": ["ReadWriteOnce"], "resources": { "requests": { "storage": "1Gi" } } },
    }, {
        "apiVersion": "cairndb.io/v1alpha1", "kind": "LedgerBackup", "metadata": { "name": "local" },
        "spec": { "cluster": "ledger", "to": place, "verify": false },
    }]});
    scenario.apply("a backup to a claim", &objects)?;
    scenario.until("it is complete", || {
        let status = scenario.object("ledgerbackup", "local")?["status"].take();
        ensure!(status["phase"] == "Completed", "{status}");
        Ok(())
    })?;
    scenario.kubectl(&["delete", "bcc", "ledger", "--cascade=foreground"])?;
    scenario.kubectl(&["delete", "pvc", "--selector=cairndb.io/cluster=ledger"])?;
    let spec = json!({ "validators": validators, "bootstrap": { "restore": { "from": place } } });
    let federation = Federation::apply_four(scenario, spec)?;
    federation.wait_for_status(scenario, "restored", &json!(true))?;
    federation.wait_for(scenario, "Ready", "True")?;
    let columns = "--output=jsonpath={.items[*].spec.nodeName}";
    let nodes =
        scenario.kubectl(&["get", "pods", "--selector=cairndb.io/cluster=ledger", columns])?;
    ensure!(
        nodes.split_whitespace().collect::<BTreeSet<_>>().len() > 1,
        "all are on one node: {nodes}"
    );
    Ok(federation)
}

/// Creates what is kept outside of a backup: credentials and member keys. Returns the spec's validators.
pub(super) fn secrets(scenario: &Scenario, endpoint: &str) -> anyhow::Result<Vec<Value>> {
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "s3" },
        "stringData": { "AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_ENDPOINT_URL": endpoint },
    });
    scenario.apply("the credentials of the bucket", &secret)?;
    ["alice", "bob", "carol", "dave"].iter().map(|name| member_key(scenario, name)).collect()
}

/// The namespace of the S3 server, which outlives the scenario's.
fn storage(scenario: &Scenario) -> String {
    format!("{}-s3", scenario.namespace)
}

pub(super) fn stop_server(scenario: &Scenario) -> anyhow::Result<()> {
    scenario
        .cluster
        .kubectl(&["delete", "namespace", &storage(scenario), "--wait=false"], None)
        .map(drop)
}

/// Starts an S3 server with the bucket `backups`, and returns its URL.
pub(super) fn start_server(scenario: &Scenario) -> anyhow::Result<String> {
    if !scenario.cluster.has_our_nodes() {
        return Err(
            Unsupported("the nodes of this cluster have no image of an S3 server".into()).into()
        );
    }
    let storage = &*storage(scenario);
    let kubectl = |arguments: &[&str], input: Option<&str>| {
        scenario.cluster.kubectl(&[&["--namespace", storage], arguments].concat(), input)
    };
    kubectl(&["delete", "namespace", storage, "--ignore-not-found"], None)?;
    kubectl(&["create", "namespace", storage], None)?;
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": { "name": "s3" },
        "spec": {
            "containers": [{
                "name": "s3", "image": "cairn.test/versitygw:1", "imagePullPolicy": "Never",
                "args": ["--access", "key", "--secret", "secret", "--port", ":7070", "posix", "/data"],
                "volumeMounts": [{ "name": "root", "mountPath": "/data" }, { "name": "bucket", "mountPath": "/data/backups" }],
            }],
            "volumes": [{ "name": "root", "emptyDir": {} }, { "name": "bucket", "emptyDir": {} }],
        },
    });
    // The namespace has its ServiceAccount a moment later.
    scenario.until("the S3 server runs", || {
        kubectl(&["apply", "-f", "-"], Some(&pod.to_string()))?;
        let pod: Value =
            serde_json::from_str(&kubectl(&["get", "pod", "s3", "-o", "json"], None)?)?;
        let address = text(&pod["status"]["podIP"]).context("it has no address")?;
        Ok(format!("http://{}", host_and_port(&address, 7070)))
    })
}
