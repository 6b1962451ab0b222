//! The plans for a ShardedLedger, and what a cluster makes of its links.

use cairn_api_types::links::LinkStatus;
use cairn_ledger::link::LinkState;
use cairn_operator::{
    crd::ShardedLedger,
    manifest::Kind,
    plan::PlanStep,
    shards::{ObservedShards, ShardList, plan, status},
};
use serde_json::{Value, json};

use super::{gitops, serving::settled, set};

/// A namespace with the ledger `m`.
struct Namespace {
    ledger: ShardedLedger,
    clusters: Vec<Value>,
    schedules: Vec<Value>,
    lists: Vec<Value>,
}

fn chain(number: usize) -> String {
    format!("{number:064}")
}

impl Namespace {
    fn of(mut spec: Value) -> Self {
        spec["template"]["validators"] = json!([{ "name": "alice" }]);
        let ledger =
            json!({ "metadata": { "name": "m", "namespace": "n", "uid": "1" }, "spec": spec });
        let ledger = serde_json::from_value(ledger).unwrap();
        let mut namespace = Self { ledger, clusters: vec![], schedules: vec![], lists: vec![] };
        namespace.pass();
        namespace
    }

    fn of_two_linked_shards() -> Self {
        let mut namespace = Self::of(json!({ "shards": 2 }));
        assert_eq!(namespace.reports(0, &["shard-1"]), None);
        assert_eq!(namespace.reports(1, &["shard-0"]), Some((2, 2)));
        namespace
    }

    /// Returns the number of writes.
    fn pass(&mut self) -> usize {
        let Self { ledger, clusters, schedules, lists } = &*self;
        let observed = ObservedShards {
            now: jiff::Timestamp::UNIX_EPOCH,
            ledger,
            clusters,
            schedules,
            list: lists.first(),
        };
        let plan = plan(&observed);
        self.ledger.status = Some(status(&observed, plan.as_ref().ok(), plan.clone().err()));
        let applies = plan.unwrap_or_default().applies;
        for mut object in applies.iter().cloned() {
            let all = match object["kind"].as_str() {
                Some("ConfigMap") => &mut self.lists,
                Some("BlockchainCluster") => &mut self.clusters,
                _ => &mut self.schedules,
            };
            match all.iter_mut().find(|it| it["metadata"]["name"] == object["metadata"]["name"]) {
                Some(live) => {
                    object["status"] = live["status"].take();
                    *live = object;
                }
                None => all.push(object),
            }
        }
        applies.len()
    }

    /// A shard serves with these links. Returns the numbers of published and of keyed shards.
    fn reports(&mut self, shard: usize, links: &[&str]) -> Option<(usize, u32)> {
        let available = json!({
            "type": "Available", "status": "True", "reason": "", "message": "", "lastTransitionTime": "2030-01-01T00:00:00Z",
        });
        self.clusters[shard]["status"] = json!({ "chainId": chain(shard), "protocol": 7, "openLinks": links, "conditions": [available] });
        self.pass();
        assert_eq!(self.pass(), 0);
        ShardList::from_config_map(self.lists.first()?).map(|it| (it.shards.len(), it.keyed_shards))
    }

    fn reason(&self) -> &str {
        &self.ledger.status.as_ref().unwrap().conditions[0].reason
    }
}

#[test]
fn a_shard_without_a_quorum_degrades_its_ledger() {
    let mut shard = settled();
    gitops::lose_store(&mut shard);
    let mut namespace = Namespace::of_two_linked_shards();
    namespace.clusters[1]["status"]["conditions"] = json!(shard.cluster.status.unwrap().conditions);
    namespace.pass();
    let conditions = &namespace.ledger.status.as_ref().unwrap().conditions;
    let degraded = conditions.iter().find(|condition| condition.type_ == "Degraded").unwrap();
    assert_eq!((&*degraded.status, &*degraded.reason), ("True", "NoQuorum"));
    if gitops::has_lua() {
        let health = gitops::health(&json!(namespace.ledger));
        assert!(health.starts_with("Degraded NoQuorum: m-1: "), "{health}");
    }
}

#[test]
fn a_shard_is_published_once_all_its_links_are_open_and_then_stays() {
    let mut namespace = Namespace::of_two_linked_shards();
    namespace.ledger.spec.shards = 3;
    namespace.pass();
    assert_eq!(namespace.reports(2, &["shard-0", "shard-1"]), Some((2, 2)));
    assert_eq!(namespace.reports(0, &["shard-1", "shard-2"]), Some((2, 2)));
    assert_eq!(namespace.reason(), "Linking");
    assert_eq!(namespace.reports(1, &["shard-0", "shard-2"]), Some((3, 2)));
    assert_eq!(namespace.reason(), "Ready");
    let links = &namespace.clusters[2]["spec"]["links"]["ledgers"];
    assert_eq!([&links[0]["classes"], &links[1]["classes"]], [true, false]);

    namespace.lists.clear();
    assert_eq!(namespace.reports(2, &[]), Some((3, 2)), "the status remembers the list");
    namespace.ledger.status = None;
    assert_eq!(namespace.reports(2, &[]), Some((3, 2)), "the list remembers the status");
}

#[test]
fn a_new_shard_waits_until_the_first_has_the_newest_protocol() {
    let mut namespace = Namespace::of_two_linked_shards();
    namespace.clusters[0]["status"]["protocol"] = 6.into();
    namespace.ledger.spec.shards = 3;
    namespace.pass();
    assert_eq!((namespace.clusters.len(), namespace.reason()), (2, "ProtocolTooOld"));

    namespace.ledger.spec.template.chain.protocol = Some(7);
    namespace.pass();
    namespace.pass();
    assert_eq!((namespace.clusters.len(), namespace.reason()), (2, "UpgradePending"));
    assert!(namespace.clusters.iter().all(|it| it["spec"]["chain"]["protocol"] == 7));

    namespace.clusters[0]["status"]["protocol"] = 7.into();
    namespace.pass();
    assert_eq!(namespace.clusters.len(), 3);
}

#[test]
fn a_ledger_that_is_created_again_keeps_its_shards_and_their_chains() {
    let mut namespace = Namespace::of_two_linked_shards();
    assert!(namespace.lists[0]["metadata"]["ownerReferences"].is_null());
    (namespace.clusters, namespace.ledger.status, namespace.ledger.spec.shards) = (vec![], None, 1);
    assert_eq!((namespace.pass(), namespace.reason()), (0, "ShardsMissing"));
    namespace.ledger.spec.shards = 2;
    namespace.pass();
    assert_eq!(namespace.clusters[1]["spec"]["chain"]["chainId"], chain(1));
}

#[test]
fn no_foreign_cluster_is_taken_over_and_no_shard_founded_without_the_other_organisations() {
    let mut namespace = Namespace::of_two_linked_shards();
    namespace.clusters.push(json!({ "metadata": { "name": "m-2" } }));
    namespace.ledger.spec.shards = 3;
    assert_eq!((namespace.pass(), namespace.reason()), (0, "NameConflict"));
    let alone = Namespace::of(
        json!({ "shards": 1, "externalUrls": ["https://{shard}"], "template": { "federation": {} } }),
    );
    assert_eq!((alone.clusters.len(), alone.reason()), (0, "ShardInvalid"));
}

#[test]
fn a_list_in_place_of_the_fields_of_an_override_is_refused() {
    for field in ["chain", "links"] {
        let overrides = json!([{ "shard": 0, "spec": { field: [] } }]);
        let namespace = Namespace::of(json!({ "shards": 1, "overrides": overrides }));
        assert_eq!(namespace.reason(), "ShardInvalid", "{field}");
    }
}

#[test]
fn an_organisation_that_joins_has_to_name_the_keyed_shards() {
    let bootstrap = json!({ "genesisRef": { "name": "g", "key": "genesis.json" } });
    let template = json!({ "federation": {}, "bootstrap": bootstrap });
    let mut namespace = Namespace::of(
        json!({ "shards": 3, "externalUrls": ["https://{shard}"], "template": template }),
    );
    assert_eq!((namespace.pass(), namespace.reason()), (0, "ShardInvalid"));
    namespace.ledger.spec.keyed_shards = Some(2);
    assert_eq!(namespace.pass(), 3);
}

#[test]
fn shards_share_no_prefix_host_schema_stream_or_backup() {
    let secret = json!({ "name": "a", "key": "b" });
    let retention = json!({ "age": "1d", "history": "Backup", "backup": { "url": "s3://b/m" } });
    let mut namespace = Namespace::of(json!({
        "shards": 2,
        "externalUrls": ["https://{shard}.m.example"],
        "backupSchedule": { "backup": { "to": { "url": "s3://b/m/" } } },
        "overrides": [{ "shard": 1, "spec": { "storage": { "data": { "size": "9Gi" } } } }],
        "template": {
            "tikv": { "pdEndpoints": [], "keyPrefix": "p" },
            "bootstrap": { "restore": { "from": { "url": "s3://b/m" } } },
            "api": { "ingress": { "host": "m.example" }, "tls": { "caBundle": "PEM" } },
            "links": { "keysSecretName": "keys" },
            "retention": retention,
            "observers": {
                "keySecret": secret,
                "retention": retention,
                "sinks": { "postgres": { "urlSecret": secret }, "nats": [{ "name": "bus", "servers": [] }] },
            },
        },
    }));
    namespace.ledger.spec.shards = 3;
    namespace.reports(0, &[]);
    for (pointer, expected) in [
        ("/tikv/keyPrefix", "p-1"),
        ("/bootstrap/restore/from/url", "s3://b/m/shard-1"),
        ("/retention/backup/url", "s3://b/m/shard-1"),
        ("/observers/retention/backup/url", "s3://b/m/shard-1"),
        ("/api/ingress/host", "shard-1.m.example"),
        ("/observers/sinks/postgres/schema", "cairn_1"),
        ("/observers/sinks/postgres/mergeInto", "cairn"),
        ("/observers/sinks/nats/0/stream", "CAIRN_1"),
        ("/storage/data/size", "9Gi"),
        ("/links/caBundle", "PEM"),
        ("/links/ledgers/0/urls/0", "https://shard-0.m.example"),
        ("/links/ledgers/0/connect/0", "https://m-0-api.n.svc:9984"),
        ("/links/ledgers/0/apiKey", "shards"),
    ] {
        assert_eq!(
            namespace.clusters[1]["spec"].pointer(pointer),
            Some(&json!(expected)),
            "{pointer}"
        );
    }
    assert_eq!(
        namespace.clusters[2]["spec"]["bootstrap"],
        json!({}),
        "a later shard has no backup"
    );
    let backup = json!({ "cluster": "m-2", "to": { "url": "s3://b/m/shard-2" } });
    assert_eq!(namespace.schedules[2]["spec"]["backup"], backup);
}

#[test]
fn a_link_restarts_no_validator_and_counts_only_when_it_works() {
    let mut simulation = settled();
    let link = json!({ "name": "other", "chainId": chain(1), "urls": ["https://other.example"] });
    set(&mut simulation, "/links", &json!({ "ledgers": [link] }).to_string()).unwrap();
    let open = LinkStatus {
        name: "other".into(),
        chain: chain(1).parse().unwrap(),
        state: LinkState::Open,
        carrying: false,
        open_moves: 0,
        oldest_move_seconds: 0,
        awaits_classes: false,
        problem: None,
    };
    for (reported, reason) in [
        (None, "Linking"),
        (Some(LinkStatus { awaits_classes: true, ..open.clone() }), "Linking"),
        (Some(LinkStatus { problem: Some("401".into()), ..open.clone() }), "LinkFailing"),
        (Some(LinkStatus { state: LinkState::Frozen, ..open.clone() }), "LinkFrozen"),
        (Some(LinkStatus { chain: chain(2).parse().unwrap(), ..open.clone() }), "LinkMismatch"),
        (Some(open), "Linked"),
    ] {
        simulation.links = Vec::from_iter(reported);
        let rest = simulation.settle(|pass, _| {
            let mut steps = pass.plan.iter().flat_map(|plan| &plan.steps);
            assert!(!steps.any(|step| matches!(step, PlanStep::RestartPod { .. })));
        });
        let status = rest.and(simulation.cluster.status.as_ref()).unwrap();
        let condition = status.conditions.iter().find(|it| it.type_ == "LinksOpen").unwrap();
        assert_eq!((&*condition.reason, &*status.conditions[0].reason), (reason, "Ready"));
        assert_eq!(status.open_links == ["other"], reason == "Linked");
    }
    let policy = &simulation.objects[&(Kind::NetworkPolicy, "demo-links".into())]["spec"];
    assert_eq!(policy["egress"], json!([{ "ports": [{ "protocol": "TCP", "port": 443 }] }]));
    assert!(policy["ingress"].is_null());
    for (reporting, expected) in [(1, (1, 0)), (2, (0, 0)), (3, (0, 1))] {
        let mut observed = simulation.observe();
        for report in observed.nodes.values_mut().flatten().take(reporting) {
            (report.height, report.recoveries) = (101, vec![7]);
            report.links[0].state = LinkState::Frozen;
        }
        simulation.pass_over(observed, usize::MAX);
        let status = simulation.cluster.status.as_ref().unwrap();
        assert_eq!(
            (status.open_links.len(), status.recoveries.len()),
            expected,
            "{reporting} of 4"
        );
    }
}

#[test]
fn the_ledger_repeats_the_warning_of_a_shard_that_could_not_be_restored() {
    let mut namespace = Namespace::of_two_linked_shards();
    for (cluster, status) in namespace.clusters.iter_mut().zip(["True", "False"]) {
        cluster["status"]["conditions"].as_array_mut().unwrap().push(json!({
            "type": "Restorable", "status": status, "reason": "Any", "message": "why", "lastTransitionTime": "2030-01-01T00:00:00Z",
        }));
    }
    namespace.pass();
    let last = namespace.ledger.status.as_ref().unwrap().conditions.last().unwrap();
    assert_eq!([&last.type_, &last.status, &last.message], ["Restorable", "False", "m-1: why"]);
    assert_eq!(namespace.reason(), "Ready");
}

#[test]
fn no_shard_is_added_while_an_earlier_one_has_no_key_for_it() {
    let mut namespace = Namespace::of_two_linked_shards();
    let mut held = namespace.clusters[0]["status"]["conditions"][0].clone();
    held["type"] = "AccessDecided".into();
    held["reason"] = "AccessUndecided".into();
    namespace.clusters[0]["status"]["conditions"].as_array_mut().unwrap().push(held);
    namespace.ledger.spec.shards = 3;
    namespace.pass();
    assert_eq!((namespace.reason(), namespace.clusters.len()), ("AccessUndecided", 2));
    namespace.ledger.spec.template.api.access = Some(cairn_operator::crd::ApiAccess::Credentials);
    namespace.ledger.spec.external_urls = vec!["https://{shard}.example:8443/a".into()];
    namespace.pass();
    assert_eq!(namespace.clusters[2]["spec"]["api"]["hosts"], json!(["shard-2.example"]));
}
