//! The admission policies of the chart: warnings, and checks that CEL rules of the CRD cannot do.

use super::*;

pub(super) const NAMESPACE: &str = "admission-policies";

/// Installed for one namespace, so that other tests get no warnings. They take effect after a
/// moment.
pub(super) fn policies() -> &'static Servers {
    static INSTALLED: OnceLock<()> = OnceLock::new();
    INSTALLED.get_or_init(|| {
        let servers = installed();
        namespace(servers, NAMESPACE);
        let chart = format!("{}/../charts/cairn-operator", env!("CARGO_MANIFEST_DIR"));
        #[rustfmt::skip]
        let rendered = servers
            .helm(&["template", "cairn-operator", &chart, "--kube-version", "1.35.0", "--show-only", "templates/admission-policies.yaml"])
            .unwrap();
        let here = format!(
            "  matchResources: {{namespaceSelector: {{matchLabels: {{kubernetes.io/metadata.name: {NAMESPACE}}}}}}}\n  validationActions:"
        );
        let scoped = rendered.replace("  validationActions:", &here);
        assert_eq!(scoped.matches("matchResources").count(), 4, "{rendered}");
        servers.kubectl_with(&["apply", "--server-side", "-f", "-"], &scoped).unwrap();
        eventually(servers, "{}", "NoByzantineTolerance");
        let unequal = "resources: {requests: {cpu: 2}, limits: {cpu: 1}}";
        eventually(servers, unequal, "at most its limit");
    });
    shared()
}

fn eventually(servers: &Servers, spec: &str, words: &str) {
    for _ in 0..240 {
        if said(servers, &cluster("first", spec)).is_err_and(|said| said.contains(words)) {
            return;
        }
        std::thread::sleep(std::time::Duration::from_millis(100));
    }
    panic!("no policy says {words:?}");
}

/// The output of kubectl for a new object. Warnings count as errors.
fn said(servers: &Servers, cluster: &Value) -> Result<String, String> {
    let create = ["-n", NAMESPACE, "create", "--dry-run=server", "--warnings-as-errors", "-f", "-"];
    servers.kubectl_with(&create, &cluster.to_string())
}

pub(super) const FOUR: &str = "validators: [{name: a}, {name: b}, {name: c}, {name: d}]";

#[test]
fn federations_without_fault_tolerance_get_a_warning() {
    let servers = policies();
    #[rustfmt::skip]
    let table = [
        ("validators: [{name: a}]", "NoByzantineTolerance f=0: a federation of 1 tolerates"),
        ("validators: [{name: a}, {name: b}, {name: c}]", "NoByzantineTolerance f=0: a federation of 3 tolerates"),
        ("validators: [{name: a, power: 2}, {name: b}, {name: c}, {name: d}]", "one validator holds a third"),
        ("validators: [{name: a}, {name: b}, {name: c}, {name: d}]\nfencedValidators: [a, b]", "NoQuorum: fencedValidators leaves voting power 2 of 4"),
    ];
    for (spec, words) in table {
        let advice = said(servers, &cluster("demo", spec)).expect_err(spec);
        assert!(advice.contains("Warning: ") && advice.contains(words), "{spec}: {advice}");
        // Only a warning: without --warnings-as-errors, the object is accepted.
        let taken = servers.kubectl_with(
            &["-n", NAMESPACE, "create", "--dry-run=server", "-f", "-"],
            &cluster("demo", spec).to_string(),
        );
        assert!(taken.is_ok(), "{spec}: {taken:?}");
    }
    for silent in [
        FOUR.to_owned(),
        "validators: [{name: a}]\nbootstrap: {genesisRef: {name: founding}}".to_owned(),
        format!("{FOUR}\nfencedValidators: [a]"),
        format!("{FOUR}\nfencedValidators: [a, b]\nsuspend: true"),
        "validators: [{name: a, power: 3}, {name: b, power: 3}, {name: c, power: 2}, {name: d, power: 2}]".to_owned(),
    ] {
        let silence = said(servers, &cluster("demo", &silent));
        assert!(silence.is_ok(), "{silent}: {silence:?}");
    }
}

#[test]
fn specs_with_a_surprising_effect_get_a_warning() {
    let servers = policies();
    let limited = |own: &str| {
        format!(
            "resources: {{limits: {{memory: 1Gi}}}}\nvalidators: [{{name: a, resources: {own}}}, {{name: b}}, {{name: c}}, {{name: d}}]"
        )
    };
    let admitting = format!("{FOUR}\nnetworkPolicy: {{apiFrom: [{{namespaceSelector: {{}}}}]}}");
    let routed = |tls: &str| {
        format!("{admitting}\napi: {{gateway: {{name: g}}, tls: {{secretName: t, {tls}}}}}")
    };
    let with_ingress = |spec: &str| format!("{spec}\napi: {{ingress: {{host: a.example}}}}");
    for (surprising, fine, words) in [
        (limited("{requests: {cpu: 1}}"), limited("{limits: {memory: 2Gi}}"), "NoMemoryLimit"),
        (routed(""), routed("dnsNames: [a.example]"), "NoBackendTLSPolicy"),
        (with_ingress(FOUR), with_ingress(&admitting), "NotReachable"),
    ] {
        let advice = said(servers, &cluster("demo", &surprising)).expect_err(&surprising);
        assert!(advice.contains(words), "{advice}");
        said(servers, &cluster("demo", &fine)).unwrap();
    }
    let plain = cluster("plain", FOUR).to_string();
    servers.kubectl_with(&["-n", NAMESPACE, "create", "-f", "-"], &plain).unwrap();
    let switch = |suspend: bool| {
        let patch =
            json!({"spec": {"suspend": suspend, "api": {"tls": {"secretName": "t"}}}}).to_string();
        let flags = ["--dry-run=server", "--warnings-as-errors", "--type=merge", "-p", &patch];
        servers.kubectl(&[&["-n", NAMESPACE, "patch", "bcc", "plain"], &flags[..]].concat())
    };
    assert!(switch(false).unwrap_err().contains("MixedProtocols"));
    switch(true).unwrap();
    let resize = |size: &str| {
        let patch = json!({"spec": {"storage": {"data": {"size": size}}}}).to_string();
        let flags = ["--dry-run=server", "--warnings-as-errors", "--type=merge", "-p", &patch];
        servers.kubectl(&[&["-n", NAMESPACE, "patch", "bcc", "plain"], &flags[..]].concat())
    };
    assert!(resize("999Mi").unwrap_err().contains("SizeLowered"));
    resize("100Gi").unwrap();
}

#[test]
fn dropping_the_secret_of_a_member_key_gets_a_warning() {
    let servers = policies();
    let keyed = FOUR.replace("name: a", "name: a, memberKeySecret: {name: s, key: k}");
    let keyed = cluster("keyed", &keyed).to_string();
    servers.kubectl_with(&["-n", NAMESPACE, "create", "-f", "-"], &keyed).unwrap();
    let list = |validators: &str| {
        let patch = json!({ "spec": cluster("keyed", validators)["spec"] }).to_string();
        let flags = ["--dry-run=server", "--warnings-as-errors", "--type=merge", "-p", &patch];
        servers.kubectl(&[&["-n", NAMESPACE, "patch", "bcc", "keyed"], &flags[..]].concat())
    };
    assert!(list(FOUR).unwrap_err().contains("MemberKeySecretDropped"));
    list(&FOUR.replace("name: a", "name: e")).unwrap();
}

#[test]
fn requests_above_limits_are_refused() {
    let servers = policies();
    for (requests, limits) in [("{cpu: 2}", "{cpu: 1500m}"), ("{memory: 2Gi}", "{memory: 2G}")] {
        let of_all = format!("{FOUR}\nresources: {{requests: {requests}, limits: {limits}}}");
        let of_one = format!(
            "validators: [{{name: a, resources: {{requests: {requests}, limits: {limits}}}}}, {{name: b}}, {{name: c}}, {{name: d}}]"
        );
        for spec in [of_all, of_one] {
            let refusal = said(servers, &cluster("demo", &spec)).expect_err(&spec);
            assert!(refusal.contains("a request is at most its limit"), "{spec}: {refusal}");
        }
    }
    let equal =
        format!("{FOUR}\nresources: {{requests: {{cpu: 1, memory: 1Gi}}, limits: {{cpu: 1000m}}}}");
    let taken = said(servers, &cluster("demo", &equal));
    assert!(taken.is_ok(), "{taken:?}");
}

#[test]
fn a_gateway_needs_known_settings_and_callers_that_may_reach_it() {
    let servers = policies();
    let answer =
        |gateway: &str| said(servers, &cluster("demo", &format!("{FOUR}\ngateway: {gateway}")));
    for (gateway, words) in [
        ("{config: {keep_name: true}}", "gateway.config.keep_name is no key"),
        ("{route: {name: public}}", "only this namespace reaches the gateway"),
    ] {
        let said = answer(gateway).expect_err(gateway);
        assert!(said.contains(words), "{said}");
    }
    answer("{route: {name: public}, apiFrom: [{podSelector: {}}]}").unwrap();

    let reference = crate::charts::root().join("docs/reference/gateway.md");
    let reference = std::fs::read_to_string(reference).unwrap();
    let table = reference.split_once("| `secret_file` |").unwrap().1;
    let rows = table.lines().skip(1).map_while(|row| row.strip_prefix("| `"));
    let keys = rows.map(|row| row.split(['`', '.']).next().unwrap());
    let of_operator = ["fingerprint", "grants", "later_secret_files"];
    let keys: Vec<_> = keys.filter(|key| !of_operator.contains(key)).collect();
    assert!(keys.contains(&"api"), "{keys:?}");
    for key in keys {
        answer(&format!("{{config: {{{key}: {{}}}}}}")).unwrap();
    }
}

#[test]
fn an_approval_must_name_an_existing_generation() {
    let servers = policies();
    let approve = |value: &str| {
        let value = format!("cairndb.io/approve-update={value}");
        servers.kubectl(&["-n", NAMESPACE, "annotate", "--overwrite", "bcc", "approved", &value])
    };
    let created = cluster("approved", FOUR).to_string();
    servers.kubectl_with(&["-n", NAMESPACE, "create", "-f", "-"], &created).unwrap();
    for bad in ["yes", "-1", "01", "2"] {
        let refusal = approve(bad).expect_err(bad);
        assert!(refusal.contains("at most 1"), "{bad}: {refusal}");
    }
    approve("1").unwrap();
    servers
        .kubectl(&[
            "-n",
            NAMESPACE,
            "patch",
            "bcc",
            "approved",
            "--type=merge",
            "-p",
            "{\"spec\":{\"suspend\":true}}",
        ])
        .unwrap();
    approve("2").unwrap();
    // A restored backup may have an approval for a later generation.
    let mut restored = cluster("restored", FOUR);
    restored["metadata"]["annotations"] = json!({ "cairndb.io/approve-update": "7" });
    servers.kubectl_with(&["-n", NAMESPACE, "create", "-f", "-"], &restored.to_string()).unwrap();
}

#[test]
fn a_rendered_manifest_changes_only_the_validators_whose_values_have_changed() {
    let servers = policies();
    let chart = format!("{}/../charts/cairn-cluster", env!("CARGO_MANIFEST_DIR"));
    let apply = |values: &str, flag: &str| {
        let render = ["template", "rendered", &chart, "-n", NAMESPACE, "--kube-version=1.35.0"];
        let rendered = servers.helm(&[&render[..], &[values]].concat()).unwrap();
        servers.kubectl_with(&["apply", flag, "-f", "-"], &rendered)
    };
    let patch = |patch: &Value| {
        let command = ["-n", NAMESPACE, "patch", "bcc/rendered", "--type=json", "-p"];
        servers.kubectl(&[&command[..], &[&patch.to_string()]].concat()).unwrap();
    };
    let unrelated = "--set=spec.retention.age=2m";
    let client_side = "--server-side=false";
    let secret = json!({ "name": "dave-2", "key": "member.key" });
    let erin = json!({ "name": "erin" });
    apply("--set=preset=dev", client_side).unwrap();
    for (path, value, name) in [
        ("/spec/validators/4", &erin, "erin"),
        ("/spec/validators/3/memberKeySecret", &secret, "dave"),
    ] {
        patch(&json!([{ "op": "add", "path": path, "value": value }]));
        let refusal = apply(unrelated, client_side).unwrap_err();
        assert!(refusal.contains(&format!("change the validator {name},")), "{refusal}");
        patch(&json!([{ "op": "remove", "path": path }]));
    }
    apply(unrelated, client_side).unwrap();

    patch(&json!([{ "op": "remove", "path": "/spec/validators/3" }]));
    for flag in [client_side, "--server-side"] {
        let refusal = apply(unrelated, flag).unwrap_err();
        assert!(refusal.contains("change the validator dave,"), "{refusal}");
    }
    let edited = json!([{ "name": "alice", "power": 2 }, { "name": "carol" }, erin]);
    let edited = format!("--set-json=spec.validators={edited}");
    apply(&edited, client_side).unwrap();

    // The released chart has no annotation, in a rollback to it and in the first upgrade from it.
    let released = cluster("rendered", "validators: [{name: alice, power: 2}, {name: carol}]");
    let apply_released = ["-n", NAMESPACE, "apply", "-f", "-"];
    let refusal = servers.kubectl_with(&apply_released, &released.to_string()).unwrap_err();
    assert!(refusal.contains("change the validator erin,"), "{refusal}");
    patch(&json!([{ "op": "remove", "path": "/metadata/annotations/cairndb.io~1chart-members" }]));
    let refusal = apply(unrelated, client_side).unwrap_err();
    assert!(refusal.contains("change the validator"), "{refusal}");
    apply(&edited, client_side).unwrap();
}
