//! `examples/tikv-production` fits the TiDB operator, cert-manager and `examples/tikv.yaml`.

use std::{env, fs, path::Path, process::Command};

use super::*;

/// The types of both operators, and their checker.
const PACKAGES: [&str; 3] = [
    "@kubernetes-models/tidb-operator@2.0.0",
    "@kubernetes-models/cert-manager@6.0.0",
    "typescript@7.1.2",
];

const IMPORTS: &str = r#"
import type { ITidbCluster } from "@kubernetes-models/tidb-operator/pingcap.com/v1alpha1/TidbCluster";
import type { ICertificate, IIssuer } from "@kubernetes-models/cert-manager/cert-manager.io/v1";
"#;

fn example(file: &str) -> Vec<Value> {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples").join(file);
    fs::read_to_string(path).unwrap().split("\n---\n").map(yaml).collect()
}

fn tidb_cluster() -> Value {
    example("tikv-production/cluster.yaml").remove(0)
}

/// Shows that a check is strict.
fn misspelled_cluster() -> Value {
    let mut cluster = tidb_cluster();
    cluster["spec"]["tlsCluster"]["enabeld"] = true.into();
    cluster
}

fn is_accepted(object: &Value) -> Result<String, String> {
    let line = ["create", "--dry-run=server", "--validate=strict", "-f", "-"];
    let mut object = object.clone();
    object["metadata"]["namespace"] = "default".into();
    shared().kubectl_with(&line, &object.to_string())
}

#[test]
fn the_ledger_of_the_example_reaches_this_tikv_with_an_allowed_certificate() {
    let cluster = tidb_cluster();
    let certificates = example("tikv-production/certificates.yaml");
    let ledger =
        example("tikv.yaml").into_iter().find(|it| it["kind"] == "BlockchainCluster").unwrap();
    let tikv: crd::TikvSpec = serde_json::from_value(ledger["spec"]["tikv"].clone()).unwrap();
    let [name, place] = ["name", "namespace"].map(|it| cluster["metadata"][it].as_str().unwrap());
    let certificate = |secret: &str| {
        &certificates.iter().find(|it| it["spec"]["secretName"] == secret).expect(secret)["spec"]
    };
    let lists = |list: &Value, item: &str| list.as_array().unwrap().contains(&item.into());
    let [pd, store, operator] = ["pd-cluster", "tikv-cluster", "cluster-client"]
        .map(|it| certificate(&format!("{name}-{it}-secret")));
    let validator = certificate(&tikv.tls.unwrap().secret_name);

    assert_eq!(cluster["spec"]["tlsCluster"]["enabled"], true);
    assert_eq!(tikv.pd_endpoints, [format!("{name}-pd.{place}.svc:2379")]);
    assert!(lists(&pd["dnsNames"], &format!("{name}-pd.{place}.svc")));
    for (component, server) in [("pd", pd), ("tikv", store)] {
        // The addresses that PD tells its clients.
        assert!(lists(&server["dnsNames"], &format!("*.{name}-{component}-peer.{place}.svc")));
        let config: Value =
            toml::from_str(cluster["spec"][component]["config"].as_str().unwrap()).unwrap();
        for client in [pd, store, operator, validator] {
            let allowed = &config["security"]["cert-allowed-cn"];
            assert!(
                lists(allowed, client["commonName"].as_str().unwrap()),
                "{component}: {client}"
            );
            assert!(lists(&client["usages"], "client auth"), "{client}");
            assert_eq!(client["issuerRef"], server["issuerRef"]);
        }
    }
}

#[test]
fn the_budgets_are_accepted() {
    for budget in example("tikv-production/budgets.yaml") {
        assert!(is_accepted(&budget).unwrap().starts_with("poddisruptionbudget"));
    }
}

#[test]
fn the_manifests_have_the_types_of_their_operators() {
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("tikv-production");
    fs::create_dir_all(&directory).unwrap();
    let mut npm = Command::new("npm");
    npm.args(["install", "--no-audit", "--ignore-scripts", "--prefer-offline", "--prefix"]);
    let installed = npm.arg(&directory).args(PACKAGES).output().expect("this test needs npm");
    assert!(installed.status.success(), "{installed:?}");
    let check = |objects: &[Value]| {
        let typed = objects
            .iter()
            .map(|it| format!("({it:#}) satisfies I{};\n", it["kind"].as_str().unwrap()));
        fs::write(directory.join("manifests.mts"), IMPORTS.to_owned() + &typed.collect::<String>())
            .unwrap();
        let mut checker = Command::new(directory.join("node_modules/.bin/tsc"));
        checker.args([
            "--noEmit",
            "--strict",
            "--skipLibCheck",
            "--module",
            "nodenext",
            "manifests.mts",
        ]);
        let ended = checker.current_dir(&directory).output().unwrap();
        ended.status.success().then_some(()).ok_or_else(|| format!("{ended:?}"))
    };
    check(&[vec![tidb_cluster()], example("tikv-production/certificates.yaml")].concat()).unwrap();
    assert!(check(&[misspelled_cluster()]).unwrap_err().contains("enabeld"));
}

#[test]
#[ignore = "needs the TiDB operator's CRD in the file CAIRN_TIDB_CRD, see docs/guides/tikv.md"]
fn the_crd_of_the_tidb_operator_accepts_the_cluster() {
    let file = env::var("CAIRN_TIDB_CRD").expect("CAIRN_TIDB_CRD names the file");
    shared().kubectl(&["create", "-f", &file]).unwrap();
    shared().wait_for_crds();
    is_accepted(&tidb_cluster()).unwrap();
    let refusal = is_accepted(&misspelled_cluster()).unwrap_err();
    assert!(refusal.contains("unknown field \"spec.tlsCluster.enabeld\""), "{refusal}");
}
