//! Mutating admission webhooks for the namespace of a test.

use std::{fs, net::Ipv4Addr, sync::Arc};

use axum::{Json, Router, routing::post};
use hyper::server::conn::http1;
use hyper_util::{rt::TokioIo, service::TowerToHyperService};
use k8s_openapi::ByteString;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio_rustls::{
    TlsAcceptor,
    rustls::{
        ServerConfig, crypto,
        pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    },
};

use crate::environment::Environment;

/// What a webhook does.
pub(crate) enum Webhook {
    /// Applies this JSON patch.
    Patches(Value),
    /// Closes each connection.
    IsDown,
    /// Never answers.
    Hangs,
}

/// Installs a webhook for every write of a resource, until the test ends. It takes effect after a
/// moment.
pub(crate) async fn install(environment: &Environment, resource: &str, webhook: Webhook) {
    let Environment { servers, namespace, .. } = environment;
    let port = serve(servers.issue("webhook", &[]), webhook).await;
    let authority = ByteString(fs::read(servers.directory.join("pki/ca.crt")).unwrap());
    let configuration = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration",
        "metadata": {"name": namespace},
        "webhooks": [{
            "name": "test.cairndb.io", "admissionReviewVersions": ["v1"], "sideEffects": "None",
            "clientConfig": {"url": format!("https://127.0.0.1:{port}/"), "caBundle": authority},
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
            "rules": [{
                "apiGroups": ["*"], "apiVersions": ["*"], "operations": ["CREATE", "UPDATE"],
                "resources": [resource],
            }],
        }],
    });
    servers.kubectl_with(&["apply", "-f", "-"], &configuration.to_string()).unwrap();
}

/// Returns the port.
async fn serve((certificate, key): (String, String), webhook: Webhook) -> u16 {
    let certificate = CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap();
    let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap();
    let config = ServerConfig::builder_with_provider(Arc::new(crypto::ring::default_provider()));
    let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let tls = TlsAcceptor::from(Arc::new(config.with_single_cert(vec![certificate], key).unwrap()));
    let patch =
        if let Webhook::Patches(patch) = &webhook { patch.to_string() } else { String::new() };
    let patch = json!(ByteString(patch.into_bytes()));
    let review = move |Json(review): Json<Value>| async move {
        let uid = &review["request"]["uid"];
        Json(json!({
            "apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview",
            "response": {"uid": uid, "allowed": true, "patchType": "JSONPatch", "patch": patch},
        }))
    };
    let service = TowerToHyperService::new(Router::new().route("/", post(review)));
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        let mut unanswered = Vec::new();
        while let Ok((stream, _)) = listener.accept().await {
            match webhook {
                Webhook::Patches(_) => {}
                Webhook::IsDown => continue,
                Webhook::Hangs => {
                    unanswered.push(stream);
                    continue;
                }
            }
            let tls = tls.clone();
            let service = service.clone();
            tokio::spawn(async move {
                let stream = TokioIo::new(tls.accept(stream).await.ok()?);
                http1::Builder::new().serve_connection(stream, service).await.ok()
            });
        }
    });
    port
}
