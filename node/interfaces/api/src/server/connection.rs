//! Serves the requests of one connection, from its first byte to its end.

use std::{
    convert::Infallible,
    pin::{Pin, pin},
    sync::Arc,
};

use axum::{
    Router,
    body::Body,
    extract::Request,
    http::{StatusCode, Version, header},
    response::Response,
};
use hyper::{body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::{
    net::TcpStream,
    sync::{oneshot, watch},
    time::timeout,
};
use tokio_rustls::TlsAcceptor;
use tower::Service as _;

use super::{
    LOG_TARGET, PeerAddress, ServerShutdown, Serving,
    slots::{ActiveRequest, ConnectionSlot},
    socket::{Socket, Transport},
    wait_for_stop,
};
use crate::{
    body::BodyTimeout,
    body_observer::{BodyObserver, observe_body},
    error::ApiError,
    path,
};

/// Why a connection ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ConnectionEnd {
    /// One side ended it after its last response.
    Served,
    /// Another connection waits for its slot.
    Evicted,
}

/// The state of one connection. It ends when its slot is evicted or the server stops, but first completes a response in
/// progress.
pub(super) struct ConnectionHandler {
    pub(super) peer: PeerAddress,
    pub(super) slot: Arc<ConnectionSlot>,
    pub(super) serving: Serving,
    pub(super) stop: watch::Receiver<bool>,
    pub(super) shutdown: ServerShutdown,
}

impl ConnectionHandler {
    /// Waits for the first byte, and then serves the connection until it ends.
    pub(super) async fn run(mut self, stream: TcpStream, router: Router) {
        let limits = self.serving.limits;
        // This fails only if the client has disconnected already.
        if stream.set_nodelay(true).is_err() {
            return;
        }
        // Buffers are allocated only after the first byte. `peek` is used because readiness of a
        // socket can be reported without data.
        let mut first_byte = [0];
        // A `peek` that fails or finds the end of the input counts as readable. The next read ends that connection.
        let is_readable = tokio::select! {
            peeked = timeout(limits.idle_timeout, stream.peek(&mut first_byte)) => peeked.is_ok(),
            () = self.slot.eviction() => false,
            () = wait_for_stop(&mut self.stop) => false,
        };
        if is_readable {
            self.serve_boxed(stream, router).await;
        }
    }

    /// Boxes the future in a function of its own, so that silent connections do not hold its memory.
    fn serve_boxed(
        self,
        stream: TcpStream,
        router: Router,
    ) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(self.serve_http(stream, router))
    }

    async fn serve_http(mut self, stream: TcpStream, router: Router) {
        let limits = self.serving.limits;
        let transport = match &self.serving.tls {
            None => Transport::Plain(stream),
            Some(tls) => {
                let handshake = TlsAcceptor::from(tls.config()).accept(stream);
                let result = tokio::select! {
                    result = timeout(limits.head_timeout, handshake) => result,
                    () = self.slot.eviction() => return,
                    () = wait_for_stop(&mut self.stop) => return,
                };
                match result {
                    Ok(Ok(stream)) => Transport::Tls(Box::new(stream)),
                    Ok(Err(error)) => {
                        tracing::trace!(target: LOG_TARGET, %error, "a TLS handshake failed");
                        return;
                    }
                    // The handshake has timed out.
                    Err(_) => return,
                }
            }
        };
        let (transport_sender, transport_receiver) = oneshot::channel();
        let socket = Socket::new(transport, limits, Arc::clone(&self.slot), transport_sender);
        // An evicted connection closes at once, because a new one waits for its slot.
        if self.serve_requests(socket, router).await == ConnectionEnd::Evicted {
            return;
        }
        // The client may still be sending a request that was answered early, or a WebSocket message that is too long.
        // The socket returns its transport when it is dropped, which for a WebSocket is only when its stream ends.
        let closing = async {
            if let Ok(transport) = transport_receiver.await {
                transport.close_gracefully().await;
            }
        };
        tokio::select! {
            () = closing => {}
            () = self.slot.eviction() => {}
            () = wait_for_stop(&mut self.stop) => {}
        }
    }

    async fn serve_requests(&mut self, socket: Socket, router: Router) -> ConnectionEnd {
        let limits = self.serving.limits;
        let slot = Arc::clone(&self.slot);
        let peer = self.peer;
        let shutdown = self.shutdown.clone();
        let service = service_fn(move |mut request: hyper::Request<Incoming>| {
            let extensions = request.extensions_mut();
            extensions.insert(peer);
            extensions.insert(BodyTimeout(limits.body_timeout));
            extensions.insert(shutdown.clone());
            route_request(router.clone(), request, slot.begin_request())
        });
        let connection = http1::Builder::new()
            .timer(TokioTimer::new())
            // hyper starts this timer when it begins to wait for a request, so it is the idle timeout. `Socket` limits
            // the time for a head after its first byte.
            .header_read_timeout(limits.idle_timeout)
            .max_headers(limits.headers)
            .max_buf_size(limits.head_bytes)
            .serve_connection(TokioIo::new(socket), service)
            .with_upgrades();
        let mut connection = pin!(connection);
        let mut end = ConnectionEnd::Served;
        let result = tokio::select! {
            result = connection.as_mut() => result,
            () = wait_for_stop(&mut self.stop) => {
                connection.as_mut().graceful_shutdown();
                connection.await
            }
            () = self.slot.eviction() => {
                if !self.slot.is_busy() {
                    return ConnectionEnd::Evicted;
                }
                // A request has arrived since the eviction. It still gets its response.
                end = ConnectionEnd::Evicted;
                connection.as_mut().graceful_shutdown();
                connection.await
            }
        };
        if let Err(error) = result {
            self.record_error(&error);
        }
        end
    }

    /// Counts a request that hyper rejected before it reached a route. Other errors are only logged.
    fn record_error(&self, error: &hyper::Error) {
        let status = if error.is_parse_too_large() {
            StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE
        } else if error.is_parse() {
            StatusCode::BAD_REQUEST
        } else {
            tracing::trace!(target: LOG_TARGET, %error, "a connection ended early");
            return;
        };
        self.serving.metrics.http_requests.with_label_values(&["other", status.as_str()]).inc();
    }
}

async fn route_request(
    mut router: Router,
    request: hyper::Request<Incoming>,
    active: ActiveRequest,
) -> Result<Response, Infallible> {
    // RFC 9112, section 3.2. Without this check, a proxy and this server may see different hosts.
    let host_count = request.headers().get_all(header::HOST).iter().count();
    if host_count > 1 || (host_count == 0 && request.version() == Version::HTTP_11) {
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

/// The body of a response owns the `ActiveRequest`, so that the connection stays busy until the body is dropped.
impl BodyObserver for ActiveRequest {}
