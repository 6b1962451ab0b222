//! The ConfigMap with what clients need to connect: URL, certificate authorities, chain id and genesis.

use serde_json::json;

use super::{ingress, owned};
use crate::{
    check::Checked,
    manifest::{Kind, Manifest},
    names::{GENESIS_KEY, PORT_API},
};

/// Keys in upper case are for `envFrom`, the others for a volume.
pub(super) fn details(checked: &Checked) -> Manifest {
    let genesis = checked.genesis.as_ref();
    let observers = format!("{}.{}.svc", checked.name.observers(), checked.name.namespace);
    let data = json!({
        "CAIRN_URL": url(checked),
        "CAIRN_OBSERVERS_URL": checked.spec.observers.as_ref().map(|_| direct_url(checked, &observers)),
        "CAIRN_CHAIN_ID": genesis.map(|genesis| genesis.chain().to_string()),
        GENESIS_KEY: genesis.map(|genesis| genesis.to_json()),
        "ca.crt": checked.spec.api.tls.as_ref().and_then(|tls| tls.ca_bundle.as_ref()),
    });
    owned(checked, Kind::ConfigMap, checked.name.connection(), None, json!({ "data": data }))
}

/// The URL of the API, with a host name that its certificate has.
fn url(checked: &Checked) -> String {
    let host = ingress::certified_host(checked);
    if ingress::routed_hosts(checked).any(|routed| *routed == host) {
        return format!("https://{host}");
    }
    direct_url(checked, &host)
}

fn direct_url(checked: &Checked, host: &str) -> String {
    let scheme = if checked.spec.api.tls.is_some() { "https" } else { "http" };
    format!("{scheme}://{host}:{PORT_API}")
}
