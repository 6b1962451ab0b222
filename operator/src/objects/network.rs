//! NetworkPolicies: they allow only the listed connections to and from a validator's pod, with one
//! policy for each purpose. Policies add up, so users can allow more with policies of their own.

use serde_json::{Value, json};

use super::owned;
use crate::{
    check::Checked,
    manifest::{Kind, Manifest},
    names::{ClusterName, FIELD_MANAGER, PORT_ADMIN, PORT_API, PORT_EVENTS, PORT_MESH},
};

/// The default port of TiKV's stores. Validators get the stores' addresses from PD, and the
/// operator does not know them: stores with other ports need a further policy.
const PORT_TIKV: u16 = 20160;

/// Ports of DNS; the second is that of the pods behind OpenShift's DNS Service. Policies apply to
/// the port of the pod, not of the Service.
const PORTS_DNS: [u16; 2] = [53, 5353];

/// Where Prometheus is usually installed. The admin port serves all blocks, and any pod can have the
/// label of Prometheus, so other namespaces have to be named in `metricsFrom`.
const MONITORING_NAMESPACES: [&str; 6] = [
    "monitoring",
    "prometheus",
    "observability",
    "kube-prometheus-stack",
    "cattle-monitoring-system",
    "openshift-user-workload-monitoring",
];

pub(super) fn all(checked: &Checked) -> Vec<Manifest> {
    if !checked.spec.network_policy.enabled {
        return vec![];
    }
    let policies = [
        ("deny", json!({ "policyTypes": ["Ingress", "Egress"] })),
        ("mesh", mesh(checked)),
        ("api", api(checked)),
        ("admin", admin(checked)),
        ("outside", outside(checked)),
    ];
    policies
        .into_iter()
        .chain(restore(checked).map(|policy| ("restore", policy)))
        .chain(links(checked).map(|policy| ("links", policy)))
        .map(|(purpose, mut policy)| {
            policy["podSelector"] = json!({ "matchLabels": checked.name.selector() });
            let name = format!("{}-{purpose}", checked.name.name);
            owned(checked, Kind::NetworkPolicy, name, None, json!({ "spec": policy }))
        })
        .collect()
}

/// The one policy of observers: they have the clients of the validators, and connect to these ports.
pub(super) fn of_observers(checked: &Checked, ports: impl Iterator<Item = u16>) -> Value {
    json!({
        "podSelector": { "matchLabels": checked.name.observer_selector() },
        "policyTypes": ["Ingress", "Egress"],
        "ingress": [api(checked)["ingress"][0], admin(checked)["ingress"][0]],
        "egress": [dns_rule(), { "ports": tcp(ports) }],
    })
}

/// Connections from validators and observers. If others run some of them, whose addresses are not
/// known here, the port is open to all: the mesh rejects keys that the chain does not name.
fn mesh(checked: &Checked) -> Value {
    let ours = json!({ "podSelector": { "matchLabels": checked.name.selector() } });
    let members = checked.spec.federation.as_ref().map_or(&[][..], |f| &f.members);
    let leaving = checked.membership.unlisted_endpoints.iter();
    let leaving = leaving.filter(|(name, _)| checked.needed.contains(*name)).map(|(_, it)| it);
    let endpoints: Vec<_> = members.iter().map(|member| &member.endpoint).chain(leaving).collect();
    // Validators here reach one that joined with a load balancer at that address, too.
    let is_exposed = checked.spec.validators.iter().any(|it| it.mesh_service.is_some());
    let is_open =
        !endpoints.is_empty() || is_exposed || !checked.spec.admitted_observers.is_empty();
    let observers = json!({ "podSelector": { "matchLabels": checked.name.observer_selector() } });
    let from = match checked.spec.observers {
        _ if is_open => Value::Null,
        Some(_) => json!([ours, observers]),
        None => json!([ours]),
    };
    let mut egress = vec![json!({ "to": [ours], "ports": tcp([PORT_MESH]) })];
    let elsewhere = endpoints.iter().filter_map(|endpoint| port_of(endpoint));
    let elsewhere = tcp(elsewhere.chain(is_exposed.then_some(PORT_MESH)));
    if !elsewhere.is_empty() {
        egress.push(json!({ "ports": elsewhere }));
    }
    json!({
        "policyTypes": ["Ingress", "Egress"],
        "ingress": [{ "from": from, "ports": tcp([PORT_MESH]) }],
        "egress": egress,
    })
}

fn api(checked: &Checked) -> Value {
    json!({
        "policyTypes": ["Ingress"],
        "ingress": [{
            "from": super::unless_empty(&checked.spec.network_policy.api_from),
            "ports": tcp([PORT_API, PORT_EVENTS]),
        }],
    })
}

/// The operator, the Jobs of backups, and the sources in `metricsFrom`. With a PodMonitor and no such
/// sources, a Prometheus in one of the usual namespaces.
fn admin(checked: &Checked) -> Value {
    // Any pod can have the operator's label. The API server sets that of the namespace.
    let namespace = checked.pod_defaults.operator_namespace.as_ref();
    let namespace = namespace.map(|name| json!({ "kubernetes.io/metadata.name": name }));
    let mut from = vec![json!({
        "namespaceSelector": { "matchLabels": namespace },
        "podSelector": { "matchLabels": { "app.kubernetes.io/name": FIELD_MANAGER } },
    })];
    from.push(json!({ "podSelector": { "matchLabels": checked.name.backup_selector() } }));
    let sources = &checked.spec.network_policy.metrics_from;
    from.extend(sources.iter().map(|peer| json!(peer)));
    if sources.is_empty() && checked.spec.monitoring.pod_monitor {
        let names = json!({ "app.kubernetes.io/name": "prometheus" });
        let spaces: Vec<_> =
            MONITORING_NAMESPACES.into_iter().chain([&*checked.name.namespace]).collect();
        let spaces =
            json!({ "key": "kubernetes.io/metadata.name", "operator": "In", "values": spaces });
        from.push(json!({
            "namespaceSelector": { "matchExpressions": [spaces] },
            "podSelector": { "matchLabels": names },
        }));
    }
    json!({
        "policyTypes": ["Ingress"],
        "ingress": [{ "from": from, "ports": tcp([PORT_ADMIN]) }],
    })
}

/// While a claim is restored, the validators copy the blocks from the one that mounts it.
fn restore(checked: &Checked) -> Option<Value> {
    checked.restore.as_ref()?.from.claim_name.as_ref()?;
    let ours = json!([{ "podSelector": { "matchLabels": checked.name.selector() } }]);
    Some(json!({
        "policyTypes": ["Ingress", "Egress"],
        "ingress": [{ "from": ours, "ports": tcp([PORT_ADMIN]) }],
        "egress": [{ "to": ours, "ports": tcp([PORT_ADMIN]) }],
    }))
}

/// Validators fetch proofs from the APIs of linked ledgers, and those in this namespace from this one.
fn links(checked: &Checked) -> Option<Value> {
    let (mut clusters, mut ports) = (Vec::new(), Vec::new());
    for link in checked.spec.linked_ledgers() {
        let cluster = link.cluster.clone().map(|name| ClusterName { name, ..checked.name.clone() });
        let service =
            cluster.as_ref().map(|it| format!("://{}.{}.svc:{PORT_API}", it.api(), it.namespace));
        let urls = if link.connect.is_empty() { &link.urls } else { &link.connect };
        let elsewhere =
            urls.iter().filter(|url| service.as_ref().is_none_or(|it| !url.ends_with(it)));
        ports.extend(elsewhere.filter_map(|url| port_of_url(url)));
        clusters
            .extend(cluster.map(|it| json!({ "podSelector": { "matchLabels": it.selector() } })));
    }
    // A rule with an empty list would allow everything.
    let here = |direction: &str| {
        (!clusters.is_empty()).then(|| json!({ direction: clusters, "ports": tcp([PORT_API]) }))
    };
    let elsewhere = (!ports.is_empty()).then(|| json!({ "ports": tcp(ports) }));
    let egress: Vec<_> = here("to").into_iter().chain(elsewhere).collect();
    let ingress = here("from").map(|rule| [rule]);
    (!egress.is_empty()).then(
        || json!({ "policyTypes": ["Ingress", "Egress"], "ingress": ingress, "egress": egress }),
    )
}

/// The egress rule for DNS.
pub(crate) fn dns_rule() -> Value {
    let dns = PORTS_DNS.iter().flat_map(|port| {
        ["UDP", "TCP"].map(|protocol| json!({ "protocol": protocol, "port": port }))
    });
    json!({ "ports": dns.collect::<Vec<_>>() })
}

/// Connections from the validators to other servers: DNS, and what the spec configures.
fn outside(checked: &Checked) -> Value {
    let mut egress = vec![dns_rule()];
    let remaining = &checked.order_change.remaining_pd_endpoints;
    let endpoints = checked.spec.tikv.as_ref().map_or(remaining, |tikv| &tikv.pd_endpoints);
    if !endpoints.is_empty() {
        let pd = endpoints.iter().filter_map(|endpoint| port_of(endpoint));
        egress.push(json!({ "ports": tcp(pd.chain([PORT_TIKV])) }));
    }
    let signers = checked.spec.validators.iter().filter_map(|it| it.member_key_signer.as_ref());
    let signers = tcp(signers.flat_map(|it| it.egress_ports.iter().copied()));
    if !signers.is_empty() {
        egress.push(json!({ "ports": signers }));
    }
    let urls = tcp(ports_of_urls(checked, checked.spec.config.as_ref()));
    if !urls.is_empty() {
        egress.push(json!({ "ports": urls }));
    }
    // Only the Secret has the port of the server with the backup.
    if checked.restore.as_ref().is_some_and(|restore| restore.from.url.is_some()) {
        egress.push(json!({ "ports": [{ "protocol": "TCP" }] }));
    }
    json!({ "policyTypes": ["Egress"], "egress": egress })
}

/// The ports of the servers that provide the keys of `api.oidc` and receive traces, and
/// of the proxy, if configured.
pub(super) fn ports_of_urls<'a>(
    checked: &'a Checked,
    config: Option<&'a Value>,
) -> impl Iterator<Item = u16> {
    let urls = ["/api/oidc/issuer", "/api/oidc/jwks_url", "/traces/endpoint"];
    let url = move |pointer| config.and_then(|config| config.pointer(pointer)?.as_str());
    let proxy = checked.spec.proxy.as_ref().map(|proxy| proxy.url.as_str());
    urls.into_iter().filter_map(url).chain(proxy).filter_map(port_of_url)
}

/// Each port once, in ascending order.
fn tcp(ports: impl IntoIterator<Item = u16>) -> Vec<Value> {
    let ports: std::collections::BTreeSet<u16> = ports.into_iter().collect();
    ports.into_iter().map(|port| json!({ "protocol": "TCP", "port": port })).collect()
}

/// The port of `host:port`.
pub(super) fn port_of(endpoint: &str) -> Option<u16> {
    endpoint.rsplit_once(':')?.1.parse().ok()
}

/// The port of a URL, or the default one of its scheme.
pub(super) fn port_of_url(url: &str) -> Option<u16> {
    let (scheme, rest) = url.split_once("://")?;
    let authority = rest.split(['/', '?', '#']).next()?;
    let usual = if scheme == "http" { 80 } else { 443 };
    Some(port_of(authority).unwrap_or(usual))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ports_are_parsed_from_addresses_and_urls() {
        #[rustfmt::skip]
        let table = [
            (port_of("bob.example:9987"),                   Some(9987), "a host"),
            (port_of("[2001:db8::1]:9987"),                 Some(9987), "an IPv6 address"),
            (port_of("bob.example"),                        None,       "no port"),
            (port_of("bob.example:mesh"),                   None,       "a name"),
            (port_of("bob.example:99999"),                  None,       "too large"),
            (port_of_url("https://login.example/realm"),    Some(443),  "https"),
            (port_of_url("https://login.example:8443/a:1"), Some(8443), "a port, and a colon later"),
            (port_of_url("http://127.0.0.1?a"),             Some(80),   "http"),
            (port_of_url("https://[::1]"),                  Some(443),  "an IPv6 address"),
            (port_of_url("https://[::1]:81/"),              Some(81),   "an IPv6 address and a port"),
            (port_of_url("login.example"),                  None,       "not a URL"),
        ];
        for (found, expected, why) in table {
            assert_eq!(found, expected, "{why}");
        }
    }
}
