//! `cairn gateway`, which signs plain JSON for applications. `spec.api.gateway` is something else: a route of
//! Kubernetes' Gateway API.

use std::collections::BTreeMap;

use k8s_openapi::api::{
    core::v1::{ResourceRequirements, Toleration},
    networking::v1::NetworkPolicyPeer,
};
use kube::{KubeSchema, core::Rule};
use schemars::{Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

use super::{ComponentState, GatewaySpec, IngressSpec, SecretKeyRef, ServiceSpec, rules, schemas};

/// The gateway that this object runs.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = own_secret_has_its_fingerprint(), validation = own_keys_have_grants())]
pub struct LedgerGatewaySpec {
    /// The number of the gateway's pods: 0 to 64. 2 by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 64))]
    pub replicas: Option<u8>,
    /// The name of a Secret of yours with the file gateway.secret, from which the gateway derives the keys of all
    /// accounts. The Secret is mounted at /etc/cairn-gateway-secret. By default a Job makes the Secret
    /// NAME-gateway-secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub secret_name: Option<String>,
    /// The fingerprint of the gateway's secret, as "cairn gateway init" prints it. A pod that finds another secret does
    /// not start. status.secrets.gatewayFingerprint by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    #[x_kube(validation = fingerprint())]
    pub fingerprint: Option<String>,
    /// The names of further Secrets of yours, the oldest first. Each holds a later gateway.secret, to which the
    /// accounts can move; see docs/tasks/secret.md. Once the gateway has served, you can only append to this list,
    /// unless you set abandonFingerprint. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 253)))]
    pub later_secret_names: Vec<String>,
    /// To give up the gateway's secret and serve with another secret, set this field to the value of
    /// status.gateway.fingerprint. Every account then gets another key, and cannot spend the shares that it held. None
    /// by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    #[x_kube(validation = fingerprint())]
    pub abandon_fingerprint: Option<String>,
    /// The name of a Secret of yours with the file api-keys.toml, which lists the API keys of the gateway's callers.
    /// Changes to the file need no restart. By default a Job makes the Secret NAME-gateway-keys, whose entry api-key
    /// holds an API key named admin.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub keys_secret_name: Option<String>,
    /// What each caller may do. By default the API key named admin may do everything.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub grants: Vec<GatewayGrant>,
    /// A Secret of type kubernetes.io/tls with the gateway's certificate. Plain HTTP by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub tls_secret_name: Option<String>,
    /// The gateway's Service. The types NodePort and LoadBalancer need gateway.tlsSecretName, unless api.plaintext is
    /// true. ClusterIP by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<ServiceSpec>,
    /// An Ingress to the gateway. It needs gateway.ingress.tlsSecretName, unless api.plaintext is true. None by
    /// default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ingress: Option<IngressSpec>,
    /// An HTTPRoute to the gateway, which needs Kubernetes' Gateway API. Attach the route to a Gateway whose listener
    /// has TLS. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub route: Option<GatewaySpec>,
    /// Further settings for `gateway.toml`, such as api.oidc. See docs/reference/gateway.md. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "config")]
    pub config: Option<serde_json::Value>,
    /// Further host names that callers may use for the gateway. The names of its Service, routes and certificate are
    /// always allowed. "*" allows all names. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 48), inner(length(max = 253)))]
    #[x_kube(merge_strategy = ListMerge::Set, validation = rules::answered_hosts())]
    pub hosts: Vec<String>,
    /// Who may connect to the gateway, as NetworkPolicyPeers. The pods of this namespace by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub api_from: Vec<NetworkPolicyPeer>,
    /// How the gateway reaches the validators.
    #[serde(default)]
    pub ledger: GatewayLedger,
    /// The gateway's image, such as registry.example/cairn:1.2. The validators' image by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub image: Option<String>,
    /// CPU and memory of each of the gateway's pods. By default a pod requests 50m of CPU and 128Mi of memory, and may
    /// use 512Mi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::resources")]
    pub resources: Option<ResourceRequirements>,
    /// Labels that the Kubernetes nodes of the gateway's pods must have. spec.nodeSelector by default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schemas::node_labels")]
    pub node_selector: BTreeMap<String, String>,
    /// Taints that the gateway's pods tolerate. spec.tolerations by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub tolerations: Vec<Toleration>,
    /// A PodTemplateSpec that is merged over the operator's template for the gateway's pods. Their container is named
    /// gateway. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "schemas::pod_overrides")]
    pub pod_overrides: Option<serde_json::Value>,
}

/// Actions on accounts, for one credential.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[x_kube(validation = one_credential())]
pub struct GatewayGrant {
    /// The name of the API key to which this grant applies. Do not write the key itself here. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub key: Option<String>,
    /// The subject of the tokens to which this grant applies. Tokens need gateway.config.api.oidc. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 255))]
    pub subject: Option<String>,
    /// The accounts that the caller may use: names, prefixes such as "customers:", or "*" for all.
    #[schemars(length(max = 256))]
    pub accounts: Vec<String>,
    /// Further accounts that the caller may pay. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256))]
    pub recipients: Vec<String>,
    /// What the caller may do: actions such as read and transfer, or "*" for all. See docs/reference/gateway.md.
    pub actions: Vec<String>,
}

/// How the gateway reaches the validators.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GatewayLedger {
    /// URLs of validators, separated by commas. The ledger's Service by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = urls())]
    pub url: Option<String>,
    /// A Secret with the API key that the gateway sends to the validators. For several URLs, the value can have entries
    /// of the form URL=KEY. By default the gateway uses the entry gateway-key of the Secret NAME-api-credentials for
    /// the URLs of this ledger.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api_key_secret: Option<SecretKeyRef>,
    /// A Secret with the certificate authorities with which the gateway verifies the validators' certificate.
    /// spec.api.tls.caBundle by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_secret: Option<SecretKeyRef>,
}

/// The state of the gateway.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GatewayStatus {
    /// Whether the gateway serves as the spec describes.
    #[serde(default)]
    pub state: ComponentState,
    /// The URL at which applications in this Kubernetes cluster reach the gateway.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// Number of pods that serve.
    #[serde(default)]
    pub ready_replicas: u32,
    /// The fingerprint of the secret with which the gateway has served. This field stays when spec.gateway is removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fingerprint: Option<String>,
}

/// Fields of `gateway.toml`. Only the rejected ones have a schema, because CEL sees no others.
fn config(_: &mut SchemaGenerator) -> Schema {
    let rule = Rule::new("!has(self.secret_file) && !has(self.fingerprint) && !has(self.grants)")
        .message("the operator writes secret_file, fingerprint and grants: set secretName, fingerprint and grants of spec.gateway");
    json_schema!({
        "type": "object",
        "x-kubernetes-preserve-unknown-fields": true,
        "x-kubernetes-validations": [rule],
        "properties": {
            "secret_file": { "type": "string" },
            "fingerprint": { "type": "string" },
            "grants": { "type": "array", "items": { "type": "object" } },
        },
    })
}

fn fingerprint() -> Rule {
    Rule::new("self.matches('^[0-9a-f]{16}$')")
        .message("a fingerprint is 16 of 0-9 and a-f, as cairn gateway init prints it")
}

/// The operator reads no Secret, so only the fingerprint tells it that the secret is another.
fn own_secret_has_its_fingerprint() -> Rule {
    Rule::new("!has(self.secretName) || has(self.fingerprint)")
        .message("secretName needs fingerprint, which cairn gateway init prints")
}

fn own_keys_have_grants() -> Rule {
    Rule::new("!has(self.keysSecretName) || (has(self.grants) && self.grants.size() > 0)").message(
        "keysSecretName needs grants, or no caller could do anything: add one such as {key: shop, accounts: ['*'], actions: ['*']}",
    )
}

fn one_credential() -> Rule {
    Rule::new("has(self.key) != has(self.subject)").message("set either key or subject")
}

/// Credentials would be readable by everyone who may read the object.
fn urls() -> Rule {
    Rule::new("self.matches('^https?://[^@, ]+(, ?https?://[^@, ]+)*$')").message(
        "must be http or https URLs without credentials, for example \"https://a.example:9984,https://b.example:9984\"",
    )
}

pub(super) fn names_of_the_gateway_are_free() -> Rule {
    Rule::new("!has(self.gateway) || !self.validators.exists(v, v.name == 'gateway' || v.name.startsWith('gateway-'))")
        .message("the gateway's objects have the names of a validator gateway or gateway-…: rename the validator")
        .field_path(".gateway")
}

/// The API server drops a null, so `gateway:` without a value looks like a removal.
pub(super) fn gateway_stops_before_it_is_removed() -> Rule {
    Rule::new(
        "has(self.spec.gateway) || !has(oldSelf.spec.gateway) \
         || (has(oldSelf.spec.gateway.replicas) && oldSelf.spec.gateway.replicas == 0) \
         || !has(oldSelf.status) || !has(oldSelf.status.gateway) || !has(oldSelf.status.gateway.fingerprint)",
    )
    .message(
        "spec.gateway is missing or null, which would remove a gateway that has served: write gateway: {replicas: 2} \
         to keep it, or apply gateway: {replicas: 0} before you remove it",
    )
}

/// The operator cannot see which one is in force, and only a listed Secret is protected from deletion.
pub(super) fn later_secrets_stay() -> Rule {
    Rule::new(
        "!has(oldSelf.spec.gateway) || !has(oldSelf.spec.gateway.laterSecretNames) \
         || !has(oldSelf.status) || !has(oldSelf.status.gateway) || !has(oldSelf.status.gateway.fingerprint) \
         || (has(self.spec.gateway) ? self.spec.gateway.?abandonFingerprint : oldSelf.spec.gateway.?abandonFingerprint) \
         .orValue('') == oldSelf.status.gateway.fingerprint \
         || oldSelf.spec.gateway.laterSecretNames.all(name, has(self.spec.gateway) && has(self.spec.gateway.laterSecretNames) \
         && self.spec.gateway.laterSecretNames.indexOf(name) == oldSelf.spec.gateway.laterSecretNames.indexOf(name))",
    )
    .message(
        "spec.gateway.laterSecretNames can only grow at its end, because the accounts need the secret in force: keep its \
         names, also in a rollback; or, to give up one, first set spec.gateway.abandonFingerprint to status.gateway.fingerprint",
    )
}

/// Its callers send their keys with every request.
pub(super) fn exposed_gateway_has_tls() -> Rule {
    Rule::new(
        "!has(self.gateway) || (has(self.api.plaintext) && self.api.plaintext) \
         || ((!has(self.gateway.service) || self.gateway.service.type == 'ClusterIP' || has(self.gateway.tlsSecretName)) \
         && (!has(self.gateway.ingress) || has(self.gateway.ingress.tlsSecretName)))",
    )
    .message(
        "API keys would cross the network in clear: a NodePort or LoadBalancer needs gateway.tlsSecretName, and an Ingress \
         needs gateway.ingress.tlsSecretName; or set api.plaintext: true if something else protects them",
    )
    .field_path(".gateway")
}

pub(super) fn gateway_reaches_validators() -> Rule {
    Rule::new(
        "!has(self.gateway) || has(self.gateway.ledger.url) || (self.validators.size() > 0 \
         && (!has(self.api.tls) || has(self.api.tls.caBundle) || has(self.gateway.ledger.caSecret)))",
    )
    .message(
        "the gateway needs validators whose certificate it can verify: set api.tls.caBundle or gateway.ledger.caSecret, \
         or gateway.ledger.url for a public certificate or validators elsewhere",
    )
    .field_path(".gateway")
}
