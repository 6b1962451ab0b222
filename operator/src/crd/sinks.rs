//! Sinks, which copy the ledger into other systems.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use super::{SecretKeyRef, rules};

/// The sinks of the observers.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct SinksSpec {
    /// A PostgreSQL database that gets every decided transaction. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub postgres: Option<PostgresSink>,
    /// HTTP endpoints that get signed events, each with a unique name: at most 8. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    #[schemars(length(max = 8))]
    pub webhooks: Vec<WebhookSink>,
    /// Streams of NATS JetStream that get events, each with a unique name: at most 8. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    #[schemars(length(max = 8))]
    pub nats: Vec<NatsSink>,
}

impl SinksSpec {
    /// The field that has the sink with one of [`Self::names`].
    #[must_use]
    pub fn field_of(sink: &str) -> String {
        match sink.split_once('.') {
            Some(("webhook", name)) => format!("webhooks[{name}]"),
            Some((kind, name)) => format!("{kind}[{name}]"),
            None => "postgres".to_owned(),
        }
    }

    /// The names under which an observer reports these sinks.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        let postgres = self.postgres.iter().map(|_| "postgres".to_owned());
        let resolver = self.postgres.iter().filter(|it| it.resolve).map(|_| "resolve".to_owned());
        let webhooks = self.webhooks.iter().map(|it| format!("webhook.{}", it.name));
        let nats = self.nats.iter().map(|it| format!("nats.{}", it.name));
        postgres.chain(resolver).chain(webhooks).chain(nats).collect()
    }
}

/// A PostgreSQL database.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PostgresSink {
    /// A Secret with the database's URL, such as postgresql://cairn:PASSWORD@db/ledger.
    pub url_secret: SecretKeyRef,
    /// The PostgreSQL schema in which the sink makes its tables. cairn by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub schema: Option<String>,
    /// The name of a further schema, in which the sink makes views over the schemas of all shards. A ShardedLedger sets
    /// this field for you. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub merge_into: Option<String>,
    /// A Secret with the server's certificate authorities, in PEM. If you set this field, sslmode is verify-full,
    /// unless the URL names another mode. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_secret: Option<SecretKeyRef>,
    /// A Secret of type kubernetes.io/tls with a client certificate. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub tls_secret_name: Option<String>,
    /// A Secret with a reader file, which holds a reader's keys. Fields that are sealed for that reader then appear in
    /// clear in the tables. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reader_key_secret: Option<SecretKeyRef>,
    /// Whether the observer also sends the writes in this database's outbox to the ledger, and settles the database's
    /// prepared transactions. That needs observers.forwardWrites. See docs/guides/both-or-neither.md. False by default.
    #[serde(default)]
    pub resolve: bool,
}

/// An HTTP endpoint.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WebhookSink {
    /// The sink's name: a DNS label of at most 63 characters. The sink keeps its position under this name, so a sink
    /// with a new name starts over.
    #[schemars(length(max = 63))]
    #[x_kube(validation = rules::label("shop"))]
    pub name: String,
    /// The URL that events are posted to.
    #[x_kube(validation = rules::webhook_url())]
    pub url: String,
    /// A Secret with the keys that sign the events, one key on each line. A key is the prefix whsec_ followed by
    /// base64.
    pub signing_secret: SecretKeyRef,
    /// A Secret with a bearer token that the sink sends to the endpoint. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_secret: Option<SecretKeyRef>,
    /// The content type of the requests, such as application/json. application/cloudevents+json by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 3, max = 255))]
    pub content_type: Option<String>,
    /// At most 16 further headers for the requests, each with a unique name. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    #[schemars(length(max = 16))]
    pub headers: Vec<WebhookHeader>,
    /// A Secret with the endpoint's certificate authorities, in PEM. The public authorities by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_secret: Option<SecretKeyRef>,
    /// The block at which the sink begins on its first run: start for the first block, now for the present, or a height
    /// in quotes. start by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = rules::first_block())]
    pub from: Option<String>,
    /// Which events are sent. Those of all committed transactions by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<EventFilter>,
}

/// A header of a webhook's requests. Exactly one of value and valueSecret must be set.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::one_header_value())]
pub struct WebhookHeader {
    /// The name of the header, such as X-Api-Key.
    #[schemars(length(max = 128))]
    #[x_kube(validation = rules::header_name())]
    pub name: String,
    /// The value of the header, if it is not secret. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 4096))]
    pub value: Option<String>,
    /// A Secret with the value of the header. Set either this field or value. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_secret: Option<SecretKeyRef>,
}

/// A stream of NATS JetStream.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::one_login())]
pub struct NatsSink {
    /// The sink's name: a DNS label of at most 63 characters.
    #[schemars(length(max = 63))]
    #[x_kube(validation = rules::label("bus"))]
    pub name: String,
    /// The URLs of 1 to 8 NATS servers, as nats://host:port or tls://host:port.
    #[schemars(length(min = 1, max = 8), inner(length(max = 268)))]
    #[x_kube(validation = rules::nats_urls())]
    pub servers: Vec<String>,
    /// The name of the JetStream stream. CAIRN by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stream: Option<String>,
    /// The prefix of the subjects under which events are published. cairn by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// The size limit of the stream in bytes, if the sink creates the stream. Beyond that limit, NATS drops the oldest
    /// events. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1_048_576))]
    pub max_bytes: Option<i64>,
    /// The user to log in as. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// A Secret with the user's password. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_secret: Option<SecretKeyRef>,
    /// A Secret with a token to log in with. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_secret: Option<SecretKeyRef>,
    /// A Secret with the seed of a user's NKey. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nkey_secret: Option<SecretKeyRef>,
    /// A Secret with a .creds file, which has a user's JWT and seed. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub creds_secret: Option<SecretKeyRef>,
    /// Whether a connection begins with the TLS handshake. Set this field for servers that have handshake_first. False
    /// by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub handshake_first: Option<bool>,
    /// A Secret with the servers' certificate authorities, in PEM. The public authorities by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_secret: Option<SecretKeyRef>,
    /// A Secret of type kubernetes.io/tls with a client certificate. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub tls_secret_name: Option<String>,
    /// The block at which the sink begins if the stream is empty: start for the first block, now for the present, or a
    /// height in quotes. start by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = rules::first_block())]
    pub from: Option<String>,
    /// Which events are published. Those of all committed transactions by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub filter: Option<EventFilter>,
}

/// The filters of /api/v2/stream, and the interval of digests.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct EventFilter {
    /// Selects only the events of the assets with these ids. All by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub asset_id: Option<Vec<String>>,
    /// Selects only transactions with one of these operations, such as TRANSFER. All by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operation: Option<Vec<String>>,
    /// Selects only transactions that name one of these public keys. Write each key in base58 or as an address. All by
    /// default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public_key: Option<Vec<String>>,
    /// Selects only the events of assets of these classes. All by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class: Option<Vec<String>>,
    /// Selects only the events of assets that these public keys have issued. Write each key in base58 or as an address.
    /// All by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer: Option<Vec<String>>,
    /// The kinds of events to send; see docs/guides/events.md. Events of transactions by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub events: Option<Vec<String>>,
    /// What each event contains besides ids. The list can have the words transaction and asset. Nothing by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub include: Option<Vec<String>>,
    /// Whether refused transactions have events, too. False by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused: Option<bool>,
    /// Also sends an event with a digest of the chain once in each such interval, such as 1h. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest_interval: Option<String>,
}
