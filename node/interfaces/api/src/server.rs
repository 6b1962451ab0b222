//! The HTTP server: sockets, connections and their limits.
//!
//! It uses hyper directly, because `axum::serve` keeps Nagle's algorithm on, which delays small
//! responses by 40 ms, and has no limits. `slots` limits the number of connections and closes idle
//! ones, `socket` reads and writes one connection, `tls` has the certificates, `descriptors` raises
//! the limit of open files.

use std::{
    convert::Infallible,
    io,
    net::SocketAddr,
    pin::{Pin, pin},
    sync::Arc,
    time::Duration,
};

use axum::{
    Router,
    body::Body,
    extract::{FromRequestParts, Request},
    http::{StatusCode, Version, header, request::Parts},
    response::Response,
};
use cairn_telemetry::metrics::Metrics;
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::{mpsc, oneshot, watch},
    task::JoinSet,
    time::{sleep, timeout},
};
use tokio_rustls::TlsAcceptor;
use tower::Service as _;

use self::{
    slots::{ActiveRequest, ConnectionSlot},
    socket::{Socket, Wire},
};
use crate::{
    body::BodyTimeout,
    body_observer::{BodyObserver, observe_body},
    error::ApiError,
    path,
};

mod certificate;
pub mod descriptors;
mod heads;
mod slots;
mod socket;
mod tls;

pub use slots::ConnectionSlots;
pub use tls::{Expiry, Tls, TlsFiles};

const LOG_TARGET: &str = "cairn_node::api::server";

/// Limits of connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServerLimits {
    /// Maximum number of connections, over all ports of the API.
    pub connections: usize,
    /// Maximum size of a request's head in bytes; also how much of a body is read ahead.
    pub head_bytes: usize,
    /// Maximum number of header fields.
    pub headers: usize,
    /// Time limit for a request's head after its first byte, and for a TLS handshake.
    pub head_timeout: Duration,
    /// How long a connection may be idle, before its first request and between requests.
    pub idle_timeout: Duration,
    /// Time limit for a request's body, after its head.
    pub body_timeout: Duration,
    /// How long a client may read nothing of its response.
    pub write_timeout: Duration,
    /// How long responses in progress may take when the server stops.
    pub shutdown_timeout: Duration,
}

impl Default for ServerLimits {
    fn default() -> Self {
        Self {
            connections: 16_384,
            head_bytes: 16 * 1024,
            headers: 100,
            head_timeout: Duration::from_secs(30),
            // Load balancers keep connections for up to 600 s. If the server closes one first, the
            // balancer may send a request into it, and answers 502.
            idle_timeout: Duration::from_secs(620),
            body_timeout: Duration::from_secs(10),
            write_timeout: Duration::from_secs(30),
            shutdown_timeout: Duration::from_secs(5),
        }
    }
}

/// How a port is served.
#[derive(Clone, Debug)]
pub struct Serving {
    /// Limits of its connections.
    pub limits: ServerLimits,
    /// The connection slots, which several ports may share.
    pub slots: Arc<ConnectionSlots>,
    /// The certificate; `None` without TLS.
    pub tls: Option<Arc<Tls>>,
    /// The validator's metrics.
    pub metrics: Arc<Metrics>,
}

impl Serving {
    /// Without TLS, and with connection slots of its own.
    pub fn plain(limits: ServerLimits, metrics: Arc<Metrics>) -> Self {
        let slots = ConnectionSlots::new(limits.connections, Arc::clone(&metrics));
        Self { limits, slots, tls: None, metrics }
    }
}

/// The address of the other end of a request's connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct PeerAddress(pub(super) SocketAddr);

/// Signals long responses, such as streams, that the server stops. The server waits until all
/// copies are dropped, including those of upgraded connections.
#[derive(Clone, Debug)]
pub(super) struct ServerShutdown(Option<Arc<ShutdownSignals>>);

#[derive(Debug)]
struct ShutdownSignals {
    stop: watch::Receiver<bool>,
    /// Carries no values: the server waits until all senders are dropped.
    _open: mpsc::Sender<Infallible>,
}

impl ServerShutdown {
    /// Returns when the server stops.
    pub(super) async fn started(&self) {
        match &self.0 {
            Some(signals) => stopped(&mut signals.stop.clone()).await,
            None => std::future::pending().await,
        }
    }
}

impl<S: Send + Sync> FromRequestParts<S> for ServerShutdown {
    type Rejection = Infallible;
    /// Without a server, as in tests, it never signals.
    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(parts.extensions.get().cloned().unwrap_or(Self(None)))
    }
}

/// Serves `router` on `listener` until `stop` is true or its sender is dropped. Responses in
/// progress are completed.
pub async fn serve(
    listener: TcpListener,
    router: Router,
    serving: Serving,
    mut stop: watch::Receiver<bool>,
) {
    let (open, mut shutdown) = mpsc::channel(1);
    let signals = Arc::new(ShutdownSignals { stop: stop.clone(), _open: open });
    // Without a state, axum would make a service of a route's handler for each request.
    let router = router.with_state(());
    let mut connections = JoinSet::new();
    let mut warned = false;
    loop {
        let accepted = tokio::select! {
            accepted = accept(&listener, &serving.slots) => accepted,
            () = stopped(&mut stop) => break,
        };
        // Removes ended connections from the set, which would otherwise grow.
        while connections.try_join_next().is_some() {}
        match accepted {
            Ok((stream, peer, slot)) => {
                warned = false;
                let router = router.clone();
                let serving = serving.clone();
                let stop = stop.clone();
                let shutdown = ServerShutdown(Some(Arc::clone(&signals)));
                connections.spawn(async move {
                    let handler = ConnectionHandler { peer, slot, serving, stop, shutdown };
                    handler.take(stream, router).await;
                });
            }
            Err(error) => {
                // Usually there are no free file descriptors. Some become free when connections
                // end.
                if !std::mem::replace(&mut warned, true) {
                    tracing::warn!(target: LOG_TARGET, %error, "connections cannot be accepted");
                }
                sleep(Duration::from_millis(100)).await;
            }
        }
    }
    drop((listener, router, signals));
    let all_gone = async {
        while connections.join_next().await.is_some() {}
        shutdown.recv().await
    };
    let _ = timeout(serving.limits.shutdown_timeout, all_gone).await;
}

/// Takes a slot only after a connection arrived, so that no idle connection is closed without need.
async fn accept(
    listener: &TcpListener,
    slots: &Arc<ConnectionSlots>,
) -> io::Result<(TcpStream, PeerAddress, Arc<ConnectionSlot>)> {
    let (stream, from) = listener.accept().await?;
    Ok((stream, PeerAddress(from), slots.take().await))
}

/// Returns when `stop` is true or its sender is dropped.
async fn stopped(stop: &mut watch::Receiver<bool>) {
    let _ = stop.wait_for(|stop| *stop).await;
}

/// Why a connection ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ConnectionEnd {
    /// One side ended it after its last response.
    Served,
    /// Another connection waits for its slot.
    Evicted,
}

/// A connection.
struct ConnectionHandler {
    peer: PeerAddress,
    slot: Arc<ConnectionSlot>,
    serving: Serving,
    stop: watch::Receiver<bool>,
    shutdown: ServerShutdown,
}

impl ConnectionHandler {
    async fn take(mut self, stream: TcpStream, router: Router) {
        let limits = self.serving.limits;
        // This fails only if the client has disconnected already.
        if stream.set_nodelay(true).is_err() {
            return;
        }
        // Buffers are allocated only after the first byte. `peek` is used because readiness of a
        // socket can be reported without data.
        let mut first = [0];
        let has_data = tokio::select! {
            has_data = timeout(limits.idle_timeout, stream.peek(&mut first)) => has_data.is_ok(),
            () = self.slot.eviction() => false,
            () = stopped(&mut self.stop) => false,
        };
        if has_data {
            self.serve_boxed(stream, router).await;
        }
    }

    /// Boxed in a function of its own, so that idle connections do not hold the memory of this
    /// future.
    fn serve_boxed(
        self,
        stream: TcpStream,
        router: Router,
    ) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(self.serve_http(stream, router))
    }

    async fn serve_http(mut self, stream: TcpStream, router: Router) {
        let limits = self.serving.limits;
        let wire = match &self.serving.tls {
            None => Wire::Plain(stream),
            Some(tls) => {
                let handshake = TlsAcceptor::from(tls.config()).accept(stream);
                let shaken = tokio::select! {
                    shaken = timeout(limits.head_timeout, handshake) => shaken,
                    () = self.slot.eviction() => return,
                    () = stopped(&mut self.stop) => return,
                };
                match shaken {
                    Ok(Ok(stream)) => Wire::Tls(Box::new(stream)),
                    Ok(Err(error)) => {
                        return tracing::trace!(
                            target: LOG_TARGET, %error, "a TLS handshake failed"
                        );
                    }
                    Err(_) => return,
                }
            }
        };
        let (unread, dropped) = oneshot::channel();
        let socket = Socket::new(wire, limits, Arc::clone(&self.slot), unread);
        if self.serve_requests(socket, router).await == ConnectionEnd::Evicted {
            return;
        }
        // The client may still be sending the request that was answered, or a message that is too
        // long. A WebSocket is dropped only when its stream ends.
        let end = async {
            if let Ok(wire) = dropped.await {
                wire.end().await;
            }
        };
        tokio::select! {
            () = end => {}
            () = self.slot.eviction() => {}
            () = stopped(&mut self.stop) => {}
        }
    }

    async fn serve_requests(&mut self, socket: Socket, router: Router) -> ConnectionEnd {
        let limits = self.serving.limits;
        let slot = Arc::clone(&self.slot);
        let peer = self.peer;
        let shutdown = self.shutdown.clone();
        let serve = service_fn(move |mut request: hyper::Request<Incoming>| {
            let extensions = request.extensions_mut();
            extensions.insert(peer);
            extensions.insert(BodyTimeout(limits.body_timeout));
            extensions.insert(shutdown.clone());
            answer(router.clone(), request, slot.begin())
        });
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            // The socket limits the time for a head after its first byte.
            .header_read_timeout(limits.idle_timeout)
            .max_headers(limits.headers)
            .max_buf_size(limits.head_bytes)
            .serve_connection(TokioIo::new(socket), serve)
            .with_upgrades();
        let mut connection = pin!(connection);
        let mut end = ConnectionEnd::Served;
        let ended = tokio::select! {
            ended = connection.as_mut() => ended,
            () = stopped(&mut self.stop) => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
            () = self.slot.eviction() => {
                if !self.slot.is_busy() {
                    return ConnectionEnd::Evicted;
                }
                end = ConnectionEnd::Evicted;
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        };
        if let Err(error) = ended {
            self.count(&error);
        }
        end
    }

    /// Counts requests that hyper rejected before they reached a route.
    fn count(&self, error: &hyper::Error) {
        let status = if error.is_parse_too_large() {
            StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE
        } else if error.is_parse() {
            StatusCode::BAD_REQUEST
        } else {
            return tracing::trace!(target: LOG_TARGET, %error, "a connection ended early");
        };
        self.serving.metrics.http_requests.with_label_values(&["other", status.as_str()]).inc();
    }
}

async fn answer(
    mut router: Router,
    request: hyper::Request<Incoming>,
    active: ActiveRequest,
) -> Result<Response, Infallible> {
    // RFC 9112, section 3.2. Without this check, a proxy and this server may see different hosts.
    let hosts = request.headers().get_all(header::HOST).iter().count();
    if hosts > 1 || (hosts == 0 && request.version() == Version::HTTP_11) {
        return Ok(ApiError::Http("it must have exactly one `Host`").to_v2_response());
    }
    let mut request: Request = request.map(Body::new);
    path::normalize(&mut request);
    let response = router.call(request).await?;
    if response.status() == StatusCode::SWITCHING_PROTOCOLS {
        // The connection is not HTTP any more: the stream's handler closes it.
        active.keep_busy();
        return Ok(response);
    }
    Ok(response.map(|body| observe_body(body, active)))
}

impl BodyObserver for ActiveRequest {}

#[cfg(test)]
mod tests;
