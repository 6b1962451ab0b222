//! Where the ordered log and the blocks are stored: by the validators, or in a TiKV cluster.

use std::fmt;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{ManagedTikvSpec, rules, schemas};
use crate::names::ClusterName;

/// What orders the transactions.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct OrderSpec {
    /// With Raft, a log that the validators replicate orders the transactions. With TiKV, that log is in TiKV. With
    /// Direct, there is no log. Raft by default.
    #[serde(rename = "type", default)]
    pub kind: OrderKind,
}

/// Where the ordered log is stored, if there is one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum OrderKind {
    /// Replicated by the validators.
    #[default]
    Raft,
    /// In a TiKV cluster.
    TiKV,
    /// No log: proposers take the batches that the validators send to each other.
    Direct,
}

impl OrderKind {
    /// Every order.
    pub const ALL: [Self; 3] = [Self::Raft, Self::TiKV, Self::Direct];

    /// The value of `order` in `cairn.toml`.
    #[must_use]
    pub fn in_config(self) -> &'static str {
        match self {
            Self::Raft => "raft",
            Self::TiKV => "tikv",
            Self::Direct => "direct",
        }
    }
}

/// Where blocks and state are stored.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct StoreSpec {
    /// With Embedded, each validator stores the ledger on its volume. With TiKV, it stores the ledger in the cluster
    /// that spec.tikv describes. Embedded by default.
    #[serde(rename = "type", default)]
    pub kind: StoreKind,
}

/// Where blocks and state are stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum StoreKind {
    /// On each validator's volume.
    #[default]
    Embedded,
    /// In a TiKV cluster.
    TiKV,
}

impl StoreKind {
    /// The value of `store` in `cairn.toml`.
    #[must_use]
    pub fn in_config(self) -> &'static str {
        match self {
            Self::Embedded => "embedded",
            Self::TiKV => "tikv",
        }
    }
}

/// Where the validators have their blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StoreState {
    /// All on their volumes.
    Embedded,
    /// All in TiKV.
    TiKV,
    /// A change is under way.
    Mixed,
}

impl From<StoreKind> for StoreState {
    fn from(kind: StoreKind) -> Self {
        match kind {
            StoreKind::Embedded => Self::Embedded,
            StoreKind::TiKV => Self::TiKV,
        }
    }
}

/// A TiKV cluster: either managed, or an existing one with pdEndpoints, keyPrefix, and one of tls and plaintext.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::tls_or_plaintext(), validation = rules::keyspace_stays())]
#[x_kube(validation = rules::managed_or_existing(), validation = rules::managed_stays())]
pub struct TikvSpec {
    /// Lets the operator run a TiKV cluster for this ledger. The value {} gives a cluster with the default settings.
    /// See docs/guides/tikv.md. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub managed: Option<ManagedTikvSpec>,
    /// For a TiKV that you run yourself, 1 to 16 addresses of its placement drivers (PDs) as host:port, such as
    /// pd-0.pd:2379. One address is enough to find the other PDs. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 16), inner(length(max = 261)))]
    #[x_kube(merge_strategy = ListMerge::Set, validation = rules::hosts_and_ports())]
    pub pd_endpoints: Vec<String>,
    /// The prefix of all keys that this ledger writes to TiKV: 1 to 63 lower-case letters, digits and hyphens. Each
    /// ledger needs its own prefix, and the prefix cannot be changed. With managed, the name of this object by default.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 63))]
    #[x_kube(validation = rules::key_prefix())]
    #[x_kube(validation = rules::immutable("keyPrefix", "the ledger's data has this prefix"))]
    pub key_prefix: String,
    /// The name of an existing keyspace in TiKV: 1 to 64 letters, digits, hyphens and underscores. A TiKV with
    /// storage.api-version = 2 needs a keyspace. This field cannot be added, changed or removed later. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    #[x_kube(validation = rules::keyspace())]
    pub keyspace: Option<String>,
    /// TLS for connections to PD and TiKV.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<TikvTlsSpec>,
    /// True connects to TiKV without TLS. Anyone on the network between the validators and TiKV can then read and
    /// change the data. False by default.
    #[serde(default)]
    pub plaintext: bool,
    /// The size of the cache of indexes on each validator's volume, such as 5Gi. The validator reads the other indexes
    /// from TiKV. By default the cache is a quarter of the volume. But a store that began without indexes in TiKV keeps
    /// all indexes on the volume until you set this field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::quantity")]
    #[x_kube(validation = rules::cache_size())]
    pub cache_size: Option<Quantity>,
}

impl TikvSpec {
    /// How the validators of a ledger connect: a managed TiKV is described like an existing one.
    #[must_use]
    pub fn connection(&self, ledger: &ClusterName) -> Self {
        if self.managed.is_none() {
            return self.clone();
        }
        let key_prefix = if self.key_prefix.is_empty() { &ledger.name } else { &self.key_prefix };
        Self {
            pd_endpoints: ledger.pd_endpoints(),
            key_prefix: key_prefix.clone(),
            tls: Some(TikvTlsSpec { secret_name: ledger.tikv_client_secret() }),
            cache_size: self.cache_size.clone(),
            ..Self::default()
        }
    }

    /// Where the ledger's keys are in this TiKV cluster.
    #[must_use]
    pub fn key_range(&self) -> KeyRange<'_> {
        KeyRange {
            keyspace: self.keyspace.as_deref(),
            prefix: &self.key_prefix,
            managed_for: self.managed_for(),
        }
    }

    /// The ledger whose managed TiKV this connects to. Any other addresses may be new names of one TiKV.
    fn managed_for(&self) -> Option<&str> {
        let mut labels = self.pd_endpoints.first()?.split('.');
        let (pod, service) = labels.next().zip(labels.next())?;
        let ledger = service.strip_suffix("-tikv-pd").filter(|_| pod.starts_with(service))?;
        (self.tls.as_ref()?.secret_name.strip_suffix("-tikv-client")? == ledger).then_some(ledger)
    }
}

/// The keys of one ledger. Ranges that differ have no key in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyRange<'a> {
    keyspace: Option<&'a str>,
    prefix: &'a str,
    managed_for: Option<&'a str>,
}

impl fmt::Display for KeyRange<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the prefix {}", self.prefix)?;
        self.keyspace.map_or(Ok(()), |name| write!(f, " of the keyspace {name}"))?;
        self.managed_for.map_or(Ok(()), |_| write!(f, " in the managed TiKV"))
    }
}

/// TLS for connections to PD and TiKV.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TikvTlsSpec {
    /// A Secret of type kubernetes.io/tls with ca.crt, tls.crt and tls.key.
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub secret_name: String,
}
