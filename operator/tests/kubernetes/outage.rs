//! The operator starts before its CRD is installed, and the API server fails or goes silent for a while.

use std::{
    fs,
    net::Ipv4Addr,
    sync::{Arc, OnceLock},
    time::Duration,
};

use serde_json::json;
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    sync::Notify,
};

use crate::{
    environment::{Environment, four, four_with, until},
    process::Process,
    servers::Servers,
};

#[tokio::test(flavor = "multi_thread")]
async fn the_operator_waits_for_its_crd_and_survives_an_outage_of_the_api_server() {
    static OWN: OnceLock<Servers> = OnceLock::new();
    let servers = tokio::task::spawn_blocking(|| OWN.get_or_init(|| Servers::start("outage")));
    let servers = servers.await.unwrap();
    servers.kill_api_server();
    let operator = Process::start(servers, &[], ("default", "cairn-operator"), "operator");
    until("the API server does not answer", async || match operator.get("/readyz") {
        Some((503, body)) if body.contains("cannot be read") => Ok(()),
        answer => Err(format!("{answer:?} {}", operator.log())),
    })
    .await;
    assert_eq!(operator.metric("cairn_operator_crd_missing ", "#"), Some(0.0));
    tokio::task::spawn_blocking(|| servers.start_api_server()).await.unwrap();
    until("the CRD is missing", async || match operator.get("/readyz") {
        Some((503, body)) if body.contains("cairn-crds") => Ok(()),
        answer => Err(format!("{answer:?} {}", operator.log())),
    })
    .await;
    assert_eq!(operator.get("/livez").map(|(status, _)| status), Some(200));
    assert_eq!(operator.metric("cairn_operator_crd_missing ", "#"), Some(1.0));

    let environment = Environment::on(servers, "outage").await;
    until("the operator is ready", async || match operator.get("/readyz") {
        Some((200, _)) => Ok(()),
        answer => Err(format!("{answer:?}")),
    })
    .await;
    assert_eq!(operator.metric("cairn_operator_crd_outdated ", "#"), Some(0.0));
    environment.settle("demo", four()).await;

    let image = json!({"repository": "registry.test/cairn", "tag": "2"});
    environment.apply("demo", four_with("image", image)).await;
    environment
        .wait_for("demo", "a validator changes", |status| status.0.operation.is_some())
        .await;
    servers.kill_api_server();
    tokio::time::sleep(Duration::from_secs(20)).await;
    assert_eq!(operator.get("/livez").map(|(status, _)| status), Some(200));
    tokio::task::spawn_blocking(|| servers.start_api_server()).await.unwrap();
    environment
        .wait_for("demo", "the upgrade is complete", |status| {
            status.0.updated_validators == 4
                && status.0.operation.is_none()
                && status.is("Ready", "True")
        })
        .await;
    let record = environment.kubelet.record();
    assert_eq!((record.down_most, record.lost_quorum, record.documents.len()), (1, false, 1));
}

/// As when a load balancer forgets its connections: they are never closed, and new ones work.
#[tokio::test(flavor = "multi_thread")]
async fn an_edit_is_seen_after_all_connections_went_silent() {
    let environment = Environment::new("silent").await;
    let servers = environment.servers;
    let namespace = environment.namespace.as_str();
    let (port, silence) = proxy(servers.api_port).await;
    let kubeconfig = servers.directory.join("silent.kubeconfig");
    let direct = fs::read_to_string(&servers.kubeconfig).unwrap();
    let proxied =
        direct.replace(&format!("127.0.0.1:{}", servers.api_port), &format!("127.0.0.1:{port}"));
    fs::write(&kubeconfig, proxied).unwrap();
    let lease = (namespace, "cairn-operator");
    let _operator = Process::start_with(servers, &kubeconfig, &[namespace], lease, "operator");
    environment.settle("demo", four()).await;
    silence.notify_waiters();
    environment.apply("demo", four_with("networkPolicy", json!({"enabled": false}))).await;
    environment.wait_for("demo", "the edit is seen", |_| true).await;
}

/// Forwards connections to a port. Returns its own port, and a signal that makes the open ones silent.
async fn proxy(to: u16) -> (u16, Arc<Notify>) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let silence = Arc::new(Notify::new());
    let signal = Arc::clone(&silence);
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let silence = Arc::clone(&silence);
            tokio::spawn(async move {
                let mut server = TcpStream::connect((Ipv4Addr::LOCALHOST, to)).await.unwrap();
                tokio::select! {
                    _ = copy_bidirectional(&mut client, &mut server) => return,
                    () = silence.notified() => {}
                }
                std::future::pending::<()>().await;
            });
        }
    });
    (port, signal)
}
