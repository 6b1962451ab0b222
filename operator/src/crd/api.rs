//! The client API: Service, access from outside, certificate, API keys.

use std::collections::BTreeMap;

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{SecretKeyRef, rules, schemas};

/// The client API.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ApiSpec {
    /// Whom validators and observers serve. The schema has the description of its type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<ApiAccess>,
    /// The ids of the classes whose assets are public. Callers without a credential may read those assets, with their
    /// holders, amounts and metadata, if networkPolicy.apiFrom lets them connect. A change restarts the validators and
    /// observers, one at a time. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 128)))]
    #[x_kube(merge_strategy = ListMerge::Set, validation = rules::class_ids())]
    pub public_classes: Vec<String>,
    /// Further host names that callers may use for the API. The names of its Services, pods, routes and certificate are
    /// always allowed. "*" allows all names. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 48), inner(length(max = 253)))]
    #[x_kube(merge_strategy = ListMerge::Set, validation = rules::answered_hosts())]
    pub hosts: Vec<String>,
    /// True lets credentials travel over plain HTTP even outside the operator's NetworkPolicies. Set it only if
    /// something else encrypts your network. The field also applies to the gateway, links and sinks. False by default.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub plaintext: bool,
    /// The Service of the API. It leads to all validators that are ready.
    #[serde(default)]
    pub service: ServiceSpec,
    /// An Ingress to the API. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ingress: Option<IngressSpec>,
    /// An HTTPRoute to the API, which needs Kubernetes' Gateway API. This field has nothing to do with Cairn's gateway
    /// in spec.gateway. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<GatewaySpec>,
    /// The API's certificate. Plain HTTP by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<ApiTlsSpec>,
    /// A Secret with further API keys, as "cairn key api" prints them. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys_secret: Option<SecretKeyRef>,
}

impl ApiSpec {
    /// Whether a Gateway connects with TLS, and it is known how it can verify the certificate.
    #[must_use]
    pub fn has_backend_tls(&self) -> bool {
        let is_verifiable = |tls: &ApiTlsSpec| tls.ca_bundle.is_some() || !tls.dns_names.is_empty();
        self.gateway.is_some() && self.tls.as_ref().is_some_and(is_verifiable)
    }
}

/// Which callers the validators and observers serve. With Credentials, a caller needs an API key or a token, and a Job
/// makes the first keys in the Secret NAME-api-credentials. With Open, every caller that networkPolicy.apiFrom admits
/// is served. If the condition AccessDecided is False, you must set this field; see
/// docs/guides/upgrade.md#say-who-may-connect. Credentials by default.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ApiAccess {
    /// Callers with an API key or a token.
    Credentials,
    /// All callers.
    Open,
}

/// A Service.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ServiceSpec {
    /// The type of the Service. ClusterIP by default.
    #[serde(rename = "type", default)]
    pub kind: ServiceKind,
    /// Annotations of the Service, such as those for a cloud's load balancer. None by default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schemas::annotations")]
    pub annotations: BTreeMap<String, String>,
    /// How the Service forwards connections from outside. The schema has the description of its type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_traffic_policy: Option<ExternalTrafficPolicy>,
    /// The loadBalancerClass of the Service, which chooses the implementation of the load balancer. The platform's own
    /// by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub load_balancer_class: Option<String>,
    /// Networks that may use the load balancer, as in 203.0.113.0/24. All by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 64)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub load_balancer_source_ranges: Vec<String>,
    /// The IP families of the Service. The schema has the description of its type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ip_family_policy: Option<IpFamilyPolicy>,
}

/// How a Service of the type NodePort or LoadBalancer forwards connections from outside. With Local, only Kubernetes
/// nodes that run one of its pods forward them, and the pod sees the addresses of the clients. Cluster by default.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ExternalTrafficPolicy {
    /// Every node, to validators on any node.
    Cluster,
    /// Nodes with a validator, to that one.
    Local,
}

/// Whether the Service has IPv4 and IPv6 addresses, or only one kind. The value in api.service also applies to the
/// ledger's other Services, unless they have their own value. That of Kubernetes by default.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum IpFamilyPolicy {
    /// One.
    SingleStack,
    /// Both, where the Kubernetes cluster has both.
    PreferDualStack,
    /// Both, or none.
    RequireDualStack,
}

/// Type of a Service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ServiceKind {
    /// Reachable inside the cluster only.
    #[default]
    ClusterIP,
    /// Reachable on a port of each node.
    NodePort,
    /// Reachable at a load balancer of the cloud.
    LoadBalancer,
}

/// An Ingress.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct IngressSpec {
    /// The host name of the Ingress, such as ledger.example.
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::host())]
    pub host: String,
    /// The name of the IngressClass. The default class of the Kubernetes cluster by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub class_name: Option<String>,
    /// Annotations of the Ingress. None by default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schemas::annotations")]
    pub annotations: BTreeMap<String, String>,
    /// A Secret with the certificate of the Ingress. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub tls_secret_name: Option<String>,
}

/// An HTTPRoute.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GatewaySpec {
    /// The name of the Gateway to which the HTTPRoute attaches.
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub name: String,
    /// The namespace of the Gateway. The namespace of this object by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    #[x_kube(validation = rules::object_name())]
    pub namespace: Option<String>,
    /// The host names of the HTTPRoute. Those of the Gateway by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(max = 253)))]
    #[x_kube(merge_strategy = ListMerge::Set, validation = rules::hosts())]
    pub hostnames: Vec<String>,
}

/// The API's certificate. Exactly one of secretName and issuerRef must be set.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::secret_or_issuer())]
pub struct ApiTlsSpec {
    /// A Secret of type kubernetes.io/tls with the certificate. The nodes load a changed certificate without a restart.
    /// Set either this field or issuerRef.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub secret_name: Option<String>,
    /// An issuer of cert-manager, which creates the Secret and renews the certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer_ref: Option<IssuerRef>,
    /// The host names in the certificate. By default these are the names of the Service, of the Ingress and of the
    /// HTTPRoute. ACME issuers, such as Let's Encrypt, sign only names that the internet can reach.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(max = 253)))]
    #[x_kube(merge_strategy = ListMerge::Set, validation = rules::hosts())]
    pub dns_names: Vec<String>,
    /// The certificate authorities, in PEM, with which clients and a Gateway verify the API's certificate. The public
    /// authorities by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32_768))]
    #[x_kube(validation = rules::only_certificates())]
    pub ca_bundle: Option<String>,
}

/// An issuer of cert-manager.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct IssuerRef {
    /// The name of the issuer.
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub name: String,
    /// The kind of the issuer. Issuer by default.
    #[serde(default)]
    pub kind: IssuerKind,
}

/// Kind of an issuer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum IssuerKind {
    /// An issuer of the same namespace.
    #[default]
    Issuer,
    /// An issuer of the whole Kubernetes cluster.
    ClusterIssuer,
}
