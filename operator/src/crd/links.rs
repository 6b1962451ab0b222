//! `spec.links`: the other ledgers that assets move to and from.

use kube::{KubeSchema, core::Rule};
use serde::{Deserialize, Serialize};

use super::rules;

/// Links to other ledgers.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = keys_have_a_secret())]
pub struct LinksSpec {
    /// The links that the validators vote for: at most 64, each with a unique name. A change restarts no validator.
    /// Removing an entry does not close the link. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    #[schemars(length(max = 64))]
    pub ledgers: Vec<LinkSpec>,
    /// The name of a Secret with API keys for the other ledgers. Each key needs the right to read. If you name another
    /// Secret, the validators restart, one at a time. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub keys_secret_name: Option<String>,
    /// The certificate authorities of the other ledgers' APIs, in PEM. The public authorities by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32_768))]
    #[x_kube(validation = rules::only_certificates())]
    pub ca_bundle: Option<String>,
}

/// A link. All organisations need the same values, except for connect, cluster and apiKey.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LinkSpec {
    /// The link's name on this ledger: a DNS label of at most 63 characters.
    #[schemars(length(max = 63))]
    #[x_kube(validation = rules::label("partners"))]
    pub name: String,
    /// The chain id of the other ledger.
    #[schemars(length(max = 64))]
    #[x_kube(validation = rules::chain_id())]
    pub chain_id: String,
    /// URLs of the other ledger's API: 1 to 32.
    #[schemars(length(min = 1, max = 32), inner(length(max = 256)))]
    #[x_kube(validation = http_urls())]
    pub urls: Vec<String>,
    /// The URLs at which the validators of this object reach the other ledger, if these differ from the URLs that all
    /// members have agreed on. The field urls by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(max = 256)))]
    #[x_kube(validation = http_urls())]
    pub connect: Vec<String>,
    /// The name of the other ledger's BlockchainCluster, if it is in this namespace. The other ledger's validators may
    /// then connect to this ledger's API, whatever networkPolicy.apiFrom says. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 30))]
    #[x_kube(validation = rules::object_name())]
    pub cluster: Option<String>,
    /// Which entry of the Secret links.keysSecretName holds the API key for the other ledger. For several URLs, that
    /// entry can have a list of the form URL=KEY,URL=KEY. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::data_key())]
    pub api_key: Option<String>,
    /// The maximum number of shares of each asset that may be on the other side of the link. No limit by
    /// default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub cap: Option<i64>,
    /// Whether this ledger and the other one are shards of the same sharded ledger. False by default.
    #[serde(default)]
    pub shard: bool,
    /// Whether the other ledger is the first shard, from which this ledger takes its classes and its policy.
    /// False by default.
    #[serde(default)]
    pub classes: bool,
    /// The heights of the recoveries that the other ledger has had before the link is made. On Kubernetes, that ledger
    /// shows them in status.recoveries. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub recoveries: Vec<u64>,
}

impl LinkSpec {
    /// The URLs to which the validators of this object connect.
    pub(crate) fn dialled_urls(&self) -> &[String] {
        if self.connect.is_empty() { &self.urls } else { &self.connect }
    }
}

impl super::BlockchainClusterSpec {
    /// The links that the validators vote for.
    #[must_use]
    pub fn linked_ledgers(&self) -> &[LinkSpec] {
        self.links.as_ref().map_or(&[], |links| &links.ledgers)
    }
}

/// Elected URLs are public, so they have no credentials.
fn http_urls() -> Rule {
    Rule::new("self.all(u, u.matches('^https?://[^ @?#]+$'))").message(
        "a URL begins with http:// or https:// and has no credentials, for example \"https://ledger.example\"",
    )
}

fn keys_have_a_secret() -> Rule {
    Rule::new(
        "has(self.keysSecretName) || !has(self.ledgers) || self.ledgers.all(l, !has(l.apiKey))",
    )
    .message("apiKey names a key of a Secret: set keysSecretName")
}

pub(super) fn links_have_validators() -> Rule {
    Rule::new("!has(self.links) || self.validators.size() > 0")
        .message("links need validators that vote for them: remove links")
}
