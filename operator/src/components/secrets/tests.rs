//! When a Job runs, what it may make, and how its reports and failures reach the status.

use jiff::Timestamp;
use serde_json::json;

use super::*;
use crate::{
    crd::MemberStatus,
    names::{ANNOTATION_ACCESS, LABEL_VALIDATOR},
    observe::PodDefaults,
};

struct Ledger {
    cluster: Value,
    objects: Vec<Value>,
    node_objects: Vec<Value>,
    existence: BTreeMap<String, bool>,
    refusals: BTreeMap<String, String>,
    pod_defaults: PodDefaults,
    /// What the last pass has applied.
    applied: Vec<Value>,
    seconds: usize,
}

impl Ledger {
    fn new(spec: &Value) -> Self {
        let metadata = json!({
            "name": "demo", "namespace": "ns", "uid": "u", "generation": 1, "creationTimestamp": "2030-01-01T00:00:00Z",
        });
        let mut cluster = json!({ "metadata": metadata, "spec": spec, "status": {} });
        // Otherwise the Job waits for `status.members`, which another controller writes.
        if spec["memberKeys"].is_null() {
            cluster["spec"]["memberKeys"] = "Volumes".into();
        }
        Self {
            cluster,
            objects: vec![],
            node_objects: vec![],
            existence: BTreeMap::new(),
            refusals: BTreeMap::new(),
            pod_defaults: PodDefaults::default(),
            applied: vec![],
            seconds: 0,
        }
    }

    /// Plans and writes. Returns the request of a new Job.
    fn pass(&mut self) -> Option<SecretsRequest> {
        let observed = ObservedComponents {
            now: Timestamp::UNIX_EPOCH,
            cluster: &serde_json::from_value(self.cluster.clone()).unwrap(),
            objects: self.objects.clone(),
            node_objects: self.node_objects.clone(),
            has_pod_monitors: true,
            own_image: "operator",
            default_image: "cairn",
            pod_defaults: &self.pod_defaults,
        };
        assert!(self.existence.keys().all(|name| irreplaceable(&observed).contains(name)));
        let probe = Probe { existence: self.existence.clone(), refusals: self.refusals.clone() };
        let ComponentPlan { writes, status } = plan(&observed, &probe);
        self.applied.clear();
        self.cluster["status"]["secrets"] = json!(status);
        self.seconds += 1;
        let mut request = None;
        for write in writes {
            let Write::Apply(mut object) = write else { panic!("{write:?}") };
            self.applied.push(object.clone());
            if object["kind"] == "Job" {
                let argument = &object["spec"]["template"]["spec"]["containers"][0]["args"][2];
                let text = argument.as_str().unwrap().trim_start_matches("--request=");
                request = Some(serde_json::from_str(text).unwrap());
                object["metadata"]["uid"] = format!("job-{}", self.seconds).into();
                object["metadata"]["creationTimestamp"] = self.time().into();
                self.objects.push(object);
            }
        }
        request
    }

    fn time(&self) -> String {
        format!("2030-01-01T00:00:{:02}Z", self.seconds)
    }

    /// Ends a pod of the newest Job.
    fn end(&mut self, code: i32, message: &str) {
        let job = self.objects.iter().rfind(|object| object["kind"] == "Job").unwrap();
        let mut metadata = job["spec"]["template"]["metadata"].clone();
        metadata["ownerReferences"] =
            json!([{ "controller": true, "uid": job["metadata"]["uid"] }]);
        let exit = json!({ "exitCode": code, "message": message, "finishedAt": self.time() });
        let status = json!({ "containerStatuses": [{ "name": "secrets", "state": { "terminated": exit } }] });
        self.objects.push(json!({ "kind": "Pod", "metadata": metadata, "status": status }));
    }

    fn succeed(&mut self, request: &SecretsRequest) {
        let report = SecretsReport {
            present: request.secrets().into_keys().collect(),
            gateway_fingerprint: request.gateway_secret.map(|_| "0123".into()),
            renewal: request.renewal.clone(),
            ..SecretsReport::default()
        };
        self.end(0, &json!(report).to_string());
    }

    fn applied(&self, kind: &str, name: &str) -> Option<&Value> {
        self.applied.iter().find(|it| it["kind"] == kind && it["metadata"]["name"] == name)
    }

    fn state(&self) -> String {
        let state = &self.cluster["status"]["secrets"]["state"];
        format!("{}: {}", state["reason"].as_str().unwrap(), state["message"].as_str().unwrap())
    }
}

#[test]
fn a_job_runs_once_and_again_when_the_annotation_changes() {
    let mut ledger = Ledger::new(&json!({ "gateway": {}, "tikv": { "managed": {} } }));
    for renewal in [None, Some("1"), Some("2")] {
        ledger.cluster["metadata"]["annotations"] =
            json!(renewal.map(|text| json!({ ANNOTATION_RENEW: text })));
        let request = ledger.pass().unwrap();
        let need = if renewal.is_none() { SecretNeed::New } else { SecretNeed::Required };
        assert_eq!(request.gateway_secret, Some(need));
        assert_eq!(ledger.pass(), None);
        assert!(ledger.state().starts_with("Pending"));
        ledger.succeed(&request);
        assert_eq!(ledger.pass(), None);
        ledger.objects.clear();
        assert_eq!(ledger.pass(), None);
        assert!(ledger.state().starts_with("Ready"));
    }
    ledger.cluster["spec"] = json!({});
    ledger.pass();
    assert_eq!(ledger.cluster["status"]["secrets"]["gatewayFingerprint"], "0123");
}

#[test]
fn a_job_runs_when_the_cron_job_has_not_renewed_the_certificates() {
    let mut ledger = Ledger::new(&json!({ "tikv": { "managed": {} } }));
    let request = ledger.pass().unwrap();
    ledger.succeed(&request);
    ledger.pass();
    ledger.objects.clear();
    for (expiry, is_due) in [("1970-03-01T00:00:00Z", false), ("1970-02-01T00:00:00Z", true)] {
        ledger.cluster["status"]["secrets"]["tikvCertificatesExpire"] = expiry.into();
        assert_eq!(ledger.pass().is_some(), is_due, "{expiry}");
    }
}

#[test]
fn a_failure_is_named_until_a_later_job_succeeds() {
    let mut ledger = Ledger::new(&json!({ "tikv": { "managed": {} } }));
    let request = ledger.pass().unwrap();
    ledger.end(1, "quota exceeded");
    assert_eq!(ledger.pass(), None);
    ledger.objects.clear();
    assert_eq!(ledger.pass().as_ref(), Some(&request));
    assert_eq!(ledger.pass(), None);
    let state = ledger.state();
    assert!(state.starts_with("SecretsJobFailed: the Job demo-secrets-"), "{state}");
    assert!(state.ends_with("quota exceeded"), "{state}");
    ledger.succeed(&request);
    ledger.pass();
    assert!(ledger.state().starts_with("Ready"));
}

#[test]
fn no_gateway_secret_is_made_where_accounts_may_exist() {
    let claim = |time: &str| json!({ "kind": "PersistentVolumeClaim", "metadata": { "creationTimestamp": time } });
    let pinned = json!({ "chain": { "chainId": "ab" } });
    #[rustfmt::skip]
    let table = [
        (json!({}), json!({ "chainId": "ab" }), claim("2030-01-01T00:00:00Z"), SecretNeed::New),
        (pinned.clone(), json!({ "chainId": "ab" }), json!({}), SecretNeed::New),
        (pinned, json!({}), json!({}), SecretNeed::Required),
        (json!({}), json!({ "secrets": { "absent": ["demo-gateway-secret"] } }), json!({}), SecretNeed::Required),
        (json!({}), json!({}), claim("2029-12-31T23:59:59Z"), SecretNeed::Required),
        (json!({}), json!({ "gateway": { "fingerprint": "0123" } }), json!({}), SecretNeed::Required),
        (json!({ "bootstrap": { "restore": { "from": {} } } }), json!({}), json!({}), SecretNeed::Required),
    ];
    for (mut spec, status, object, need) in table {
        spec["gateway"] = json!({});
        let mut ledger = Ledger::new(&spec);
        ledger.cluster["status"] = status;
        ledger.node_objects.push(object);
        assert_eq!(ledger.pass().unwrap().gateway_secret, Some(need), "{}", ledger.cluster);
    }
}

#[test]
fn secrets_that_the_spec_names_need_no_job() {
    let gateway = json!({ "secretName": "a", "keysSecretName": "b" });
    let mut ledger = Ledger::new(
        &json!({ "gateway": gateway, "api": { "access": "Open" }, "networkPolicy": { "enabled": false } }),
    );
    assert_eq!(ledger.pass(), None);
    assert!(ledger.state().starts_with("Ready"));
}

#[test]
fn a_ledger_gets_its_first_api_keys_unless_it_is_held() {
    let request = Ledger::new(&json!({})).pass().unwrap();
    assert_eq!(request.api_keys.as_deref(), Some("demo-api-credentials"));
    let mut held = Ledger::new(&json!({}));
    held.cluster["status"]["defaultImage"] = "cairn:1".into();
    assert_eq!(held.pass(), None);
}

#[test]
fn a_deleted_secret_is_named_at_once_and_is_not_made_again() {
    let validators = json!([{ "name": "alice" }, { "name": "bob", "memberKeySecret": { "name": "mine", "key": "k" } }]);
    let mut ledger =
        Ledger::new(&json!({ "validators": validators, "memberKeys": "Secrets", "gateway": {} }));
    let key = json!({ "name": "demo-alice-member-key", "need": "Required" });
    let member = json!(MemberStatus { name: "alice".into(), ..MemberStatus::default() });
    ledger.cluster["status"] = json!({ "observedGeneration": 1, "members": [member] });
    ledger.cluster["status"]["members"][0]["keySecret"] = key;
    let request = ledger.pass().unwrap();
    ledger.succeed(&request);
    let names = ["demo-alice-member-key", "demo-gateway-secret", "mine"];
    for lost in names {
        ledger.existence = names.map(|name| (name.to_owned(), true)).into();
        ledger.pass();
        assert!(ledger.state().starts_with("Ready"), "{}", ledger.state());
        // The pod of the Job is still there, with its report from before the deletion.
        ledger.existence.insert(lost.into(), false);
        for _ in 0..2 {
            let request = ledger.pass();
            assert!(request.is_none_or(|it| it.secrets().get(lost) != Some(&SecretNeed::New)));
            let state = ledger.state();
            assert!(
                state.starts_with("SecretMissing") && state.contains("save-keys demo"),
                "{state}"
            );
            assert_eq!(ledger.cluster["status"]["secrets"]["absent"], json!([lost]));
        }
    }
}

#[test]
fn a_secret_that_a_person_has_yet_to_create_is_no_loss() {
    let mut ledger = Ledger::new(&json!({ "gateway": { "secretName": "mine" } }));
    ledger.existence.insert("mine".into(), false);
    let request = ledger.pass().unwrap();
    ledger.succeed(&request);
    ledger.pass();
    assert!(ledger.state().starts_with("Ready"), "{}", ledger.state());
}

#[test]
fn a_ledger_with_only_a_persons_secret_names_it_when_it_is_missing_or_cannot_be_checked() {
    let validators = json!([{ "name": "bob", "memberKeySecret": { "name": "mine", "key": "k" } }]);
    let mut ledger = Ledger::new(&json!({
        "validators": validators, "api": { "access": "Open" }, "networkPolicy": { "enabled": false },
    }));
    ledger.existence.insert("mine".into(), true);
    assert_eq!(ledger.pass(), None);
    assert!(ledger.state().starts_with("Ready"), "{}", ledger.state());

    ledger.existence.clear();
    ledger.refusals.insert("mine".into(), "exceeded quota".into());
    ledger.pass();
    let state = ledger.state();
    assert!(
        state.contains("not notice the loss of mine") && state.ends_with("exceeded quota"),
        "{state}"
    );

    ledger.refusals.clear();
    ledger.existence.insert("mine".into(), false);
    ledger.pass();
    assert!(ledger.state().starts_with("SecretMissing"), "{}", ledger.state());
}

fn in_tikv() -> Ledger {
    let tikv = json!({ "pdEndpoints": ["pd:2379"], "keyPrefix": "a", "plaintext": true });
    let validators = json!([{ "name": "alice" }]);
    Ledger::new(&json!({ "validators": validators, "store": { "type": "TiKV" }, "tikv": tikv }))
}

#[test]
fn only_validators_reach_the_resume_keys_and_a_deleted_secret_is_made_again() {
    const NAME: &str = "demo-resume-keys";
    let mut ledger = in_tikv();
    ledger.cluster["spec"]["podOverrides"] = json!({ "spec": { "serviceAccountName": "mine" } });
    for (labels, account) in
        [(json!({ LABEL_VALIDATOR: "bob" }), "demo-bob"), (json!({}), "demo-observers")]
    {
        let metadata =
            json!({ "labels": labels, "annotations": { ANNOTATION_ACCESS: "Credentials" } });
        let spec = json!({ "serviceAccountName": account });
        ledger.node_objects.push(json!({ "kind": "Pod", "metadata": metadata, "spec": spec }));
    }
    let request = ledger.pass().unwrap();
    assert!(request.resume_keys);
    let rule = json!({ "apiGroups": [""], "resources": ["secrets"], "resourceNames": [NAME], "verbs": ["get", "patch"] });
    assert_eq!(ledger.applied("Role", NAME).unwrap()["rules"], json!([rule]));
    let subjects = ledger.applied("RoleBinding", NAME).unwrap()["subjects"].as_array().unwrap();
    let accounts = Vec::from_iter(subjects.iter().filter_map(|it| it["name"].as_str()));
    assert_eq!(accounts, ["demo-alice", "demo-bob", "mine"]);
    assert!(ledger.applied("NetworkPolicy", NAME).is_some());
    assert!(!ledger.objects[0]["spec"]["template"]["spec"]["volumes"].to_string().contains(NAME));

    ledger.succeed(&request);
    ledger.pass();
    ledger.objects.clear();
    ledger.existence.insert(NAME.into(), false);
    assert_eq!(ledger.pass(), Some(request));
    assert!(ledger.state().ends_with(NAME), "{}", ledger.state());
}

#[test]
fn resume_keys_are_kept_while_a_store_is_in_tikv() {
    type Change = fn(&mut Ledger);
    #[rustfmt::skip]
    let table: [(Change, bool, &str); 5] = [
        (|it| it.cluster["spec"]["memberKeys"] = "Volumes".into(), true, "member keys on volumes"),
        (|it| it.cluster["spec"]["store"]["type"] = "Embedded".into(), false, "only the log is in TiKV"),
        (|it| { it.cluster["spec"]["store"]["type"] = "Embedded".into(); it.cluster["status"]["store"] = "Mixed".into(); }, true, "validators leave TiKV"),
        (|it| it.cluster["status"]["defaultImage"] = "cairn:1".into(), false, "a held ledger"),
        (|it| it.pod_defaults.without_resume_keys = true, false, "the operator may write no Role"),
    ];
    for (change, expected, why) in table {
        let mut ledger = in_tikv();
        change(&mut ledger);
        assert_eq!(ledger.pass().is_some_and(|request| request.resume_keys), expected, "{why}");
        assert_eq!(ledger.applied("Role", "demo-resume-keys").is_some(), expected, "{why}");
    }
}
