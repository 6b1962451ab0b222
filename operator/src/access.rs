//! Who may use a ledger's API, and where credentials may travel in clear. Pure, and the same for all controllers.
//!
//! The ledger's *own keys* are the API keys that the Job makes: for the gateway, for backups and shards, and for
//! people. A ledger is *held* if an earlier operator has made it, and its spec does not say who may connect. Its
//! policies, configuration and images then stay as they are, because a later image does not start without credentials,
//! and credentials would cut its callers off.

use kube::ResourceExt;
use serde_json::{Value, json};

use crate::{
    condition::{ConditionType, Reason},
    crd::{ApiAccess, BlockchainCluster, BlockchainClusterSpec},
    names::{ANNOTATION_ACCESS, ClusterName, LABEL_SHARDED_LEDGER},
};

/// The entry of the own keys' Secret that lists the hashes of the accepted keys.
pub const KEYS_FILE: &str = "api-keys.toml";
/// The entry with the key for people, which may read and write.
pub const ADMIN_KEY: &str = "api-key";
/// The entry with the key of the gateway, which may read and write.
pub const GATEWAY_KEY: &str = "gateway-key";
/// The entry with the key of links. It may write, because a refund may need a transaction on the other ledger.
pub const LINK_KEY: &str = "link-key";
/// The entry with the key of backups, which may only read.
pub const READ_KEY: &str = "read-key";
/// The end of the name of the own keys' Secret that shards share. The chart's admission policy knows it.
pub(crate) const SHARDS_SUFFIX: &str = "-shards-api-credentials";

/// Whom the nodes of a ledger serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Callers with a credential.
    Credentials,
    /// All callers that the NetworkPolicy admits.
    Open,
    /// The callers that an earlier operator has admitted.
    Held,
}

impl Access {
    /// The access that a ledger is to have. `of_nodes` is that of its existing pods or templates, which outlast a
    /// lost status.
    #[must_use]
    pub fn find(cluster: &BlockchainCluster, of_nodes: &[Self]) -> Self {
        match cluster.spec.api.access {
            Some(ApiAccess::Credentials) => return Self::Credentials,
            Some(ApiAccess::Open) => return Self::Open,
            None => {}
        }
        let is_held = match ConditionType::AccessDecided.find_in(cluster.conditions()) {
            Some(condition) => Reason::parse(&condition.reason) == Reason::AccessUndecided,
            None => {
                let has_run = cluster.status.iter().any(|status| status.default_image.is_some());
                has_run || !of_nodes.is_empty()
            }
        };
        if is_held && of_nodes.iter().all(|access| *access == Self::Held) {
            Self::Held
        } else {
            Self::Credentials
        }
    }

    /// The access of a node, from the metadata of its pod or template.
    pub(crate) fn of_node(metadata: &Value) -> Self {
        match metadata["annotations"][ANNOTATION_ACCESS].as_str() {
            None => Self::Held,
            Some("Open") => Self::Open,
            Some(_) => Self::Credentials,
        }
    }

    /// The value of the annotation that [`Access::of_node`] reads.
    pub(crate) fn annotation(self) -> Option<&'static str> {
        match self {
            Self::Credentials => Some("Credentials"),
            Self::Open => Some("Open"),
            Self::Held => None,
        }
    }

    /// Whether the API accepts the own keys. A node that knows any credential refuses an unknown one, so an open API
    /// with other credentials has them too: it can then be closed after its callers have got them.
    pub(crate) fn has_own_keys(self, spec: &BlockchainClusterSpec) -> bool {
        self == Self::Credentials || (self == Self::Open && names_credentials(spec))
    }

    /// Whether the admin port asks for a key although the API does not: the NetworkPolicy admits scrapers only to the
    /// former.
    pub(crate) fn closes_admin_port_alone(self, spec: &BlockchainClusterSpec) -> bool {
        self != Self::Held && spec.network_policy.enabled && self.lets_anybody("read", spec)
    }

    /// Whether the own keys exist, for the API or only for the admin port.
    pub(crate) fn needs_own_keys(self, spec: &BlockchainClusterSpec) -> bool {
        self.has_own_keys(spec) || self.closes_admin_port_alone(spec)
    }

    /// Whether a grant of classes limits what callers without a credential read. The image of a held ledger may not
    /// know such grants.
    pub(crate) fn can_grant_classes(self, spec: &BlockchainClusterSpec) -> bool {
        self != Self::Held && !self.lets_anybody("read", spec)
    }

    /// Whether callers without a credential have the right `read` or `write`.
    pub(crate) fn lets_anybody(self, right: &str, spec: &BlockchainClusterSpec) -> bool {
        match api_config(spec)["anonymous"].as_array() {
            Some(rights) => rights.contains(&json!(right)),
            None => self == Self::Open || (self == Self::Held && !names_credentials(spec)),
        }
    }
}

/// The name of the Secret with the own keys. All shards of a ledger share one, so that a new shard restarts no other.
#[must_use]
pub fn own_keys_secret(cluster: &BlockchainCluster) -> String {
    match cluster.labels().get(LABEL_SHARDED_LEDGER) {
        Some(sharded) => format!("{sharded}{SHARDS_SUFFIX}"),
        None => format!("{}-api-credentials", cluster.name_any()),
    }
}

/// Whether the spec has API keys or an issuer of tokens of its own.
pub(crate) fn names_credentials(spec: &BlockchainClusterSpec) -> bool {
    spec.api.keys_secret.is_some() || !api_config(spec)["oidc"].is_null()
}

/// Whether credentials may travel in clear between the pods of the ledger, and from those that it admits.
pub(crate) fn allows_plaintext_inside(spec: &BlockchainClusterSpec) -> bool {
    spec.network_policy.enabled || spec.api.plaintext
}

/// Whether a credential for this URL would travel in clear beyond what the NetworkPolicies confine. `ledger` is the
/// one whose pods they name as the destination.
pub(crate) fn would_expose_key(
    url: &str,
    ledger: Option<&ClusterName>,
    spec: &BlockchainClusterSpec,
) -> bool {
    let is_of_service = |ledger: &ClusterName| {
        ledger.service_hosts(&ledger.api()).iter().any(|host| host == host_of(url))
    };
    let is_confined = spec.network_policy.enabled && ledger.is_some_and(is_of_service);
    url.starts_with("http://") && !is_confined && !spec.api.plaintext
}

/// The host name of a URL.
pub(crate) fn host_of(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    let authority = rest.split(['/', '?', '#']).next().unwrap_or(rest);
    let host = authority.rsplit('@').next().unwrap_or(authority);
    host.split(':').next().unwrap_or(host)
}

/// The value of `CAIRN_API_KEY` that gives one key to each of these URLs.
pub(crate) fn key_for_each(urls: impl IntoIterator<Item = impl AsRef<str>>, key: &str) -> String {
    let entries: Vec<_> = urls.into_iter().map(|url| format!("{}={key}", url.as_ref())).collect();
    entries.join(",")
}

fn api_config(spec: &BlockchainClusterSpec) -> &Value {
    &spec.config.as_ref().unwrap_or(&Value::Null)["api"]
}
