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
    /// The ids of the classes whose assets callers without a credential may read, with their holders, amounts and
    /// metadata. Callers also need networkPolicy.apiFrom. A change restarts the nodes, one at a time. None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 128)))]
    #[x_kube(merge_strategy = ListMerge::Set, validation = rules::class_ids())]
    pub public_classes: Vec<String>,
    /// Host names that the API answers, besides those of its Services, pods, routes and certificate; "*" for all.
    /// None by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 48), inner(length(max = 253)))]
    #[x_kube(merge_strategy = ListMerge::Set, validation = rules::answered_hosts())]
    pub hosts: Vec<String>,
    /// Lets credentials travel in plain HTTP also where no NetworkPolicy of the operator confines them: for a
    /// network that something else encrypts. It applies to the gateway, links and sinks too. False by default.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub plaintext: bool,
    /// The Service of all validators that are ready.
    #[serde(default)]
    pub service: ServiceSpec,
    /// An Ingress to the API. None by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ingress: Option<IngressSpec>,
    /// An HTTPRoute of the Gateway API, if that is installed. None by default.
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

/// Whom validators and observers serve. Credentials: only callers with an API key or a token; a Job makes the
/// first keys, in the Secret NAME-api-credentials. Open: all that networkPolicy.apiFrom admits. A ledger of an
/// earlier operator keeps its policies, configuration and image until this is set. Credentials by default.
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
    /// ClusterIP, NodePort or LoadBalancer. ClusterIP by default.
    #[serde(rename = "type", default)]
    pub kind: ServiceKind,
    /// Annotations, such as those for the cloud's load balancer. None by default.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(schema_with = "schemas::annotations")]
    pub annotations: BTreeMap<String, String>,
    /// Cluster or Local, for NodePort and LoadBalancer. With Local a validator sees the addresses of
    /// clients. Kubernetes' default by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external_traffic_policy: Option<ExternalTrafficPolicy>,
    /// The implementation of the load balancer. The platform's default by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub load_balancer_class: Option<String>,
    /// Networks that may use the load balancer, as in 203.0.113.0/24. All by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 64)))]
    #[x_kube(merge_strategy = ListMerge::Set)]
    pub load_balancer_source_ranges: Vec<String>,
    /// SingleStack, PreferDualStack or RequireDualStack. That of api.service applies to all
    /// Services of the cluster without their own. Kubernetes' default by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ip_family_policy: Option<IpFamilyPolicy>,
}

/// Which nodes forward connections from outside.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ExternalTrafficPolicy {
    /// Every node, to validators on any node.
    Cluster,
    /// Nodes with a validator, to that one.
    Local,
}

/// The IP families of a Service.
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
    /// Host name, such as ledger.example.
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::host())]
    pub host: String,
    /// IngressClass. The default class of the Kubernetes cluster by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub class_name: Option<String>,
    /// Annotations. None by default.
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
    /// The name of the Gateway.
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub name: String,
    /// Its namespace. This object's by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    #[x_kube(validation = rules::object_name())]
    pub namespace: Option<String>,
    /// Host names. Those of the Gateway by default.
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
    /// A Secret of type kubernetes.io/tls. Changes are loaded without a restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    #[x_kube(validation = rules::object_name())]
    pub secret_name: Option<String>,
    /// An issuer of cert-manager, which creates the Secret and renews the certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub issuer_ref: Option<IssuerRef>,
    /// The names in the certificate. By default those of the Service, of the Ingress and of
    /// the Gateway. ACME issuers, such as Let's Encrypt, sign only names that the internet can reach.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32), inner(length(max = 253)))]
    #[x_kube(merge_strategy = ListMerge::Set, validation = rules::hosts())]
    pub dns_names: Vec<String>,
    /// The certificate authorities that clients and a Gateway verify the certificate with, in PEM.
    /// The public ones by default.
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
    /// Issuer or ClusterIssuer. Issuer by default.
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
