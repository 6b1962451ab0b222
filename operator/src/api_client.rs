//! The client for the API server: it counts every request, and rejects writes once another process
//! may hold the Lease.

use std::{
    future::Future,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use hyper::{Method, Request, Response};
use kube::{Client, client::Body};
use tower::{BoxError, Service};

use crate::{leader::Fence, metrics::Metrics};

/// The timeout of a write. It is short enough that a write ends before another process can take the
/// Lease.
const WRITE_TIMEOUT: Duration = Duration::from_secs(4);

/// The timeout until a read begins to be answered. Lists and watches may then take longer.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// A write was not sent, because another process may lead now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this process is no longer the leader: the request was not sent")]
pub struct NotLeading;

/// A request was not answered in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no answer within {} s", .0.as_secs())]
pub(crate) struct NotAnswered(Duration);

/// Wraps a client: every request is counted, and writes are rejected while `fence`, if given, is
/// closed.
#[must_use]
pub fn guarded(client: Client, metrics: Arc<Metrics>, fence: Option<Fence>) -> Client {
    let namespace = client.default_namespace().to_owned();
    Client::new(GuardedClient { client, metrics, fence }, namespace)
}

#[derive(Clone)]
struct GuardedClient {
    client: Client,
    metrics: Arc<Metrics>,
    fence: Option<Fence>,
}

impl Service<Request<Body>> for GuardedClient {
    type Response = Response<Body>;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, BoxError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let client = self.clone();
        Box::pin(async move { client.send(request).await })
    }
}

impl GuardedClient {
    async fn send(self, request: Request<Body>) -> Result<Response<Body>, BoxError> {
        let verb = verb(request.method());
        let kind = kind(request.uri().path()).to_owned();
        let limit = if verb == "get" {
            READ_TIMEOUT
        } else {
            if self.fence.as_ref().is_some_and(|fence| !fence.holds()) {
                return Err(NotLeading.into());
            }
            self.metrics.writes.with_label_values(&[verb, &kind]).inc();
            WRITE_TIMEOUT
        };
        let answer = match tokio::time::timeout(limit, self.client.send(request)).await {
            Ok(answer) => answer.map_err(BoxError::from),
            Err(_) => Err(NotAnswered(limit).into()),
        };
        let code = answer.as_ref().map_or("none".into(), |a| a.status().as_u16().to_string());
        self.metrics.requests.with_label_values(&[verb, &kind, &code]).inc();
        answer
    }
}

/// The verb as RBAC names it. Lists and watches count as `get`.
fn verb(method: &Method) -> &'static str {
    match *method {
        Method::POST => "create",
        Method::PUT => "update",
        Method::PATCH => "patch",
        Method::DELETE => "delete",
        _ => "get",
    }
}

/// The plural of a kind in a path such as `/api/v1/namespaces/a/pods/b` or
/// `/apis/apps/v1/statefulsets`. A subresource counts as its object.
fn kind(path: &str) -> &str {
    let mut parts = path.trim_start_matches('/').split('/');
    // A version follows `/api`; a group and a version follow `/apis`.
    let api_version_parts = if parts.next() == Some("api") { 1 } else { 2 };
    let mut parts = parts.skip(api_version_parts);
    // The plural follows `namespaces/<name>`, or else comes first. A path without a plural asks what the server offers.
    match (parts.next(), parts.nth(1)) {
        (Some("namespaces"), Some(plural)) | (Some(plural), _) => plural,
        (None, _) => "discovery",
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use k8s_openapi::api::core::v1::ConfigMap;
    use kube::{Api, api::DeleteParams};

    use super::*;

    /// Counts requests, and answers all of them with 404.
    #[derive(Clone, Default)]
    struct CountingServer(Arc<AtomicUsize>);

    impl Service<Request<Body>> for CountingServer {
        type Response = Response<Body>;
        type Error = BoxError;
        type Future = std::future::Ready<Result<Response<Body>, BoxError>>;

        fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
            Poll::Ready(Ok(()))
        }

        fn call(&mut self, _: Request<Body>) -> Self::Future {
            self.0.fetch_add(1, Ordering::SeqCst);
            let answer = Response::builder().status(404).body(Body::empty());
            std::future::ready(answer.map_err(BoxError::from))
        }
    }

    #[tokio::test]
    async fn without_the_lease_reads_are_sent_and_writes_are_not() {
        let arrived = CountingServer::default();
        let client = Client::new(arrived.clone(), "test");
        let metrics = Arc::new(Metrics::new());
        let client = guarded(client, metrics.clone(), Some(Fence::default()));
        let maps: Api<ConfigMap> = Api::default_namespaced(client);
        assert!(maps.get("a").await.is_err());
        assert_eq!(arrived.0.load(Ordering::SeqCst), 1);
        let refused = maps.delete("a", &DeleteParams::default()).await.unwrap_err();
        assert!(refused.to_string().contains("no longer the leader"), "{refused}");
        assert_eq!(arrived.0.load(Ordering::SeqCst), 1, "it was not sent");
        let page = metrics.page(crate::metrics::Format::Text);
        assert!(!page.contains("cairn_operator_writes_total{"), "{page}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_server_is_given_up() {
        let silent = tower::service_fn(|_: Request<Body>| {
            std::future::pending::<Result<Response<Body>, BoxError>>()
        });
        let client = guarded(Client::new(silent, "test"), Arc::new(Metrics::new()), None);
        let maps: Api<ConfigMap> = Api::default_namespaced(client);
        let errors = [
            maps.get("a").await.unwrap_err(),
            maps.delete("a", &DeleteParams::default()).await.unwrap_err(),
        ];
        for (error, limit) in errors.iter().zip(["30 s", "4 s"]) {
            assert!(error.to_string().contains(&format!("no answer within {limit}")), "{error}");
        }
    }

    #[test]
    fn requests_are_counted_by_the_plural_of_their_kind() {
        #[rustfmt::skip]
        let table = [
            ("/api/v1/namespaces/a/pods/b",                          "pods"),
            ("/apis/apps/v1/namespaces/a/statefulsets",              "statefulsets"),
            ("/apis/apps/v1/statefulsets",                           "statefulsets"),
            ("/apis/cairndb.io/v1alpha1/namespaces/a/blockchainclusters/b/status", "blockchainclusters"),
            ("/api/v1/namespaces/a",                                 "namespaces"),
            ("/apis/cairndb.io/v1alpha1",                            "discovery"),
            ("/",                                                    "discovery"),
        ];
        for (path, expected) in table {
            assert_eq!(kind(path), expected, "{path}");
        }
    }
}
