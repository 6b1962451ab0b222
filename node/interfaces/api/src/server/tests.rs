//! Slow, greedy and disconnected clients on real sockets, while others are served.

use std::{
    net::SocketAddr,
    path::PathBuf,
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use axum::{
    extract::Request,
    response::IntoResponse,
    routing::{get, post},
};
use rustls::{
    ClientConfig, RootCertStore, SupportedProtocolVersion,
    crypto::ring,
    pki_types::{CertificateDer, ServerName, pem::PemObject},
    version::{TLS12, TLS13},
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    task::JoinHandle,
};
use tokio_rustls::TlsConnector;

use super::*;
use crate::body::BodyBudget;
use cairn_testing::{END_ENTITY_EXTENSIONS, openssl};

/// Much longer than any test takes: a test that reaches this timeout has failed.
const FOREVER: Duration = Duration::from_secs(60);

struct Running {
    at: SocketAddr,
    metrics: Arc<Metrics>,
    /// Number of requests whose body is being read.
    reading: Arc<AtomicUsize>,
    stop: watch::Sender<bool>,
    task: JoinHandle<()>,
}

async fn start(limits: ServerLimits) -> Running {
    start_with(limits, None).await
}

async fn start_with(limits: ServerLimits, tls: Option<Arc<Tls>>) -> Running {
    let bodies = BodyBudget::new(usize::MAX);
    let reading = Arc::new(AtomicUsize::new(0));
    let begun = Arc::clone(&reading);
    let read = async move |request: Request| {
        begun.fetch_add(1, Ordering::SeqCst);
        let (head, body) = request.into_parts();
        match bodies.read(&head, body, 1024).await {
            Ok(received) => format!("{} bytes", received.bytes.len()).into_response(),
            Err(failure) => failure.to_v2_response(),
        }
    };
    let large = "a".repeat(32 << 20);
    let router = Router::new()
        .route("/", get(async || "hello"))
        .route("/large", get(async move || large.clone()))
        .route("/body", post(read));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = listener.local_addr().unwrap();
    let metrics = Arc::new(Metrics::new());
    let (stop, stopped) = watch::channel(false);
    let serving = Serving { tls, ..Serving::plain(limits, Arc::clone(&metrics)) };
    let task = tokio::spawn(serve(listener, router, serving, stopped));
    Running { at, metrics, reading, stop, task }
}

/// Reads until the text occurs, which it must.
async fn read_until(stream: &mut (impl AsyncRead + Unpin), text: &str) {
    let mut read = Vec::new();
    while !read.windows(text.len()).any(|window| window == text.as_bytes()) {
        let next = tokio::time::timeout(FOREVER, stream.read_u8()).await.expect("it comes");
        read.push(next.expect("the connection stays open until then"));
    }
}

impl Running {
    async fn say(&self, text: &str) -> TcpStream {
        let mut stream = TcpStream::connect(self.at).await.unwrap();
        stream.write_all(text.as_bytes()).await.unwrap();
        stream
    }

    /// Everything that is sent until the server closes the connection.
    async fn hear(&self, mut stream: TcpStream) -> String {
        let mut bytes = Vec::new();
        let read = tokio::time::timeout(FOREVER, stream.read_to_end(&mut bytes)).await;
        // A connection reset after the response counts as its end.
        let _ = read.expect("the server closes the connection");
        String::from_utf8(bytes).unwrap()
    }

    async fn ask(&self, head: &str) -> String {
        let stream = self.say(head).await;
        self.hear(stream).await
    }

    async fn until(&self, holds: impl Fn(&Self) -> bool) {
        let wait = async {
            while !holds(self) {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(FOREVER, wait).await.expect("it comes true");
    }

    async fn until_all_gone(&self) {
        self.until(|server| server.metrics.http_connections.get() == 0).await;
    }
}

const HELLO: &str = "GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";

#[tokio::test]
async fn a_head_is_bounded_in_bytes_and_in_fields() {
    let server = start(ServerLimits::default()).await;
    let long = format!("GET / HTTP/1.1\r\nHost: x\r\nX: {}\r\n\r\n", "a".repeat(17 * 1024));
    let many = format!("GET / HTTP/1.1\r\nHost: x\r\n{}\r\n", "X: y\r\n".repeat(200));
    // Much more than the server reads, and than the buffers between both hold.
    let longest = format!("GET / HTTP/1.1\r\nHost: x\r\nX: {}\r\n\r\n", "a".repeat(12 << 20));
    let target = format!("GET /{} HTTP/1.1\r\nHost: x\r\n\r\n", "a".repeat(17 * 1024));
    for head in [long, many, longest, target] {
        let answer = server.ask(&head).await;
        assert!(answer.starts_with("HTTP/1.1 431 "), "{answer}");
        assert!(answer.contains("HEAD_TOO_LARGE") && answer.ends_with('}'), "{answer}");
    }
    let few = "X: y\r\n".repeat(50);
    let fine = HELLO.replace("Connection", &format!("{few}Connection"));
    assert!(server.ask(&fine).await.ends_with("hello"));
}

#[tokio::test]
async fn a_request_has_one_host() {
    let server = start(ServerLimits::default()).await;
    #[rustfmt::skip]
    let table = [
        ("GET / HTTP/1.1\r\nConnection: close\r\n\r\n",                       "400", "none"),
        ("GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\nConnection: close\r\n\r\n", "400", "two"),
        ("GET / HTTP/1.0\r\n\r\n",                                            "200", "the old version needs none"),
        ("nonsense\r\n\r\n",                                                  "400", "no HTTP"),
        (HELLO,                                                               "200", "one"),
    ];
    for (head, status, why) in table {
        let answer = server.ask(head).await;
        assert_eq!(answer.split(' ').nth(1), Some(status), "{why}: {answer}");
        assert_eq!(answer.contains("HTTP_SYNTAX"), status == "400", "{why}: {answer}");
    }
}

#[tokio::test]
async fn the_answer_arrives_while_the_body_is_still_sent() {
    let server = start(ServerLimits::default()).await;
    let size = 12 << 20;
    let head = format!("POST /body HTTP/1.1\r\nHost: x\r\nContent-Length: {size}\r\n\r\n");
    let answer = server.ask(&(head + &"a".repeat(size))).await;
    assert!(answer.starts_with("HTTP/1.1 413 ") && answer.ends_with('}'), "{answer}");
}

/// Load balancers keep idle connections for minutes, and do not send heads slowly.
#[tokio::test]
async fn idle_connections_outlive_the_limit_for_a_head() {
    let short = Duration::from_millis(100);
    let server = start(ServerLimits { head_timeout: short, ..ServerLimits::default() }).await;
    let half = server.say("GET / HT").await;
    let mut kept = server.say("GET / HTTP/1.1\r\nHost: x\r\n\r\n").await;
    read_until(&mut kept, "hello").await;
    let mut silent = server.say("").await;
    assert_eq!(server.hear(half).await, "", "half a head is too slow");
    tokio::time::sleep(3 * short).await;
    for stream in [&mut kept, &mut silent] {
        stream.write_all(b"GET / HTTP/1.1\r\nHost: x\r\n\r\n").await.unwrap();
        read_until(stream, "hello").await;
    }
    drop((kept, silent));
    let server = start(ServerLimits { idle_timeout: short, ..ServerLimits::default() }).await;
    let mut kept = server.say("GET / HTTP/1.1\r\nHost: x\r\n\r\n").await;
    read_until(&mut kept, "hello").await;
    assert_eq!(server.hear(kept).await, "", "and idle ones have a limit too");
    assert_eq!(server.hear(server.say("").await).await, "");
    server.until_all_gone().await;
}

#[tokio::test]
async fn slow_bodies_time_out_and_close_the_connection() {
    let limits =
        ServerLimits { body_timeout: Duration::from_millis(200), ..ServerLimits::default() };
    let server = start(limits).await;
    let head = "POST /body HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\n";
    let answer = server.ask(&format!("{head}a")).await;
    assert!(answer.starts_with("HTTP/1.1 408 ") && answer.contains("BODY_TIMEOUT"), "{answer}");
    server.until_all_gone().await;
}

#[tokio::test]
async fn a_body_is_limited_with_and_without_a_length() {
    let server = start(ServerLimits::default()).await;
    let declared = "POST /body HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000\r\n\r\n".to_owned();
    let chunk = format!("800\r\n{}\r\n", "a".repeat(0x800));
    let chunked = "POST /body HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n".to_owned();
    for request in [declared, chunked + &chunk] {
        // Neither body is ever complete; the response is sent all the same.
        let answer = server.ask(&request).await;
        assert!(answer.starts_with("HTTP/1.1 413 ") && answer.contains("BODY_TOO_LARGE"));
    }
}

#[tokio::test]
async fn idle_and_disconnected_clients_do_not_affect_others() {
    let server = start(ServerLimits::default()).await;
    let mut idle = Vec::new();
    for _ in 0..200 {
        idle.push(server.say("GET / HT").await);
    }
    for _ in 0..20 {
        let head = "POST /body HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n\r\nabc";
        drop(server.say(head).await);
    }
    assert!(server.ask(HELLO).await.ends_with("hello"));
    drop(idle);
    server.until_all_gone().await;
}

#[tokio::test]
async fn stopping_closes_idle_connections_and_completes_responses() {
    let server = start(ServerLimits { shutdown_timeout: FOREVER, ..ServerLimits::default() }).await;
    let head = "POST /body HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\n\r\na";
    let mut active = server.say(head).await;
    while server.metrics.http_connections.get() == 0 {
        tokio::task::yield_now().await;
    }
    // The head is read before the server stops; otherwise the connection would count as idle.
    assert!(server.ask(HELLO).await.ends_with("hello"));
    server.stop.send_replace(true);
    active.write_all(b"bc").await.unwrap();
    let answer = server.hear(active).await;
    assert!(answer.ends_with("3 bytes"), "{answer}");
    tokio::time::timeout(FOREVER, server.task).await.expect("serve returns").unwrap();
}

#[tokio::test]
async fn the_longest_idle_connection_is_closed_at_the_limit() {
    let server = start(ServerLimits { connections: 3, ..ServerLimits::default() }).await;
    let half = server.say("GET / HT").await;
    server.until(|server| server.metrics.http_connections.get() == 1).await;
    let mut kept = server.say("GET / HTTP/1.1\r\nHost: x\r\n\r\n").await;
    read_until(&mut kept, "hello").await;
    let head = "POST /body HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\n\r\na";
    let mut busy = server.say(head).await;
    server.until(|server| server.reading.load(Ordering::SeqCst) == 1).await;

    assert!(server.ask(HELLO).await.ends_with("hello"));
    assert_eq!(server.hear(half).await, "", "it is over for half a head");
    server.until(|server| server.metrics.http_connections.get() == 2).await;
    let _newer = server.say("").await;
    server.until(|server| server.metrics.http_connections.get() == 3).await;
    assert!(server.ask(HELLO).await.ends_with("hello"));
    assert_eq!(server.hear(kept).await, "", "and then for who has had an answer");
    assert_eq!(server.metrics.http_connections_evicted.get(), 2);
    busy.write_all(b"bc").await.unwrap();
    read_until(&mut busy, "3 bytes").await;
}

#[tokio::test]
async fn clients_that_do_not_read_their_response_are_disconnected() {
    let limits =
        ServerLimits { write_timeout: Duration::from_millis(200), ..ServerLimits::default() };
    let server = start(limits).await;
    let large = "GET /large HTTP/1.1\r\nHost: x\r\n\r\n";
    let deaf = server.say(large).await;
    for _ in 0..10 {
        let mut leaves = server.say(large).await;
        read_until(&mut leaves, "aaaa").await;
    }
    assert!(server.ask(HELLO).await.ends_with("hello"));
    server.until_all_gone().await;
    drop(deaf);
}

#[tokio::test]
async fn invalid_http_is_counted() {
    let server = start(ServerLimits::default()).await;
    let long = format!("GET / HTTP/1.1\r\nX: {}\r\n\r\n", "a".repeat(17 * 1024));
    for (text, status) in [("nonsense\r\n\r\n", "400"), (long.as_str(), "431")] {
        let answer = server.ask(text).await;
        assert!(answer.starts_with(&format!("HTTP/1.1 {status} ")), "{answer}");
        let count = server.metrics.http_requests.with_label_values(&["other", status]);
        server.until(|_| count.get() == 1).await;
    }
}

/// A certificate for localhost and its key.
struct Certificate {
    files: TlsFiles,
    der: CertificateDer<'static>,
}

impl Certificate {
    fn new(name: &str, days: &str) -> Self {
        let path = |kind: &str| {
            let file = format!("cairn-tls-{name}-{}.{kind}", std::process::id());
            std::env::temp_dir().join(file)
        };
        let files = TlsFiles { certificates: path("crt"), key: path("key") };
        let text = |path: &PathBuf| path.display().to_string();
        #[rustfmt::skip]
        openssl(&[
            "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
            "-days", days, "-subj", "/CN=localhost", "-addext", "subjectAltName=DNS:localhost",
            "-extensions", END_ENTITY_EXTENSIONS,
            "-out", &text(&files.certificates), "-keyout", &text(&files.key),
        ]);
        let der = CertificateDer::from_pem_file(&files.certificates).unwrap();
        Self { files, der }
    }

    /// Replaces the files with those of another certificate.
    fn replace(&mut self, by: &Self) {
        std::fs::copy(&by.files.certificates, &self.files.certificates).unwrap();
        std::fs::copy(&by.files.key, &self.files.key).unwrap();
        self.der = by.der.clone();
    }

    /// A client that trusts only this certificate and uses only this version of TLS.
    fn client(&self, version: &'static SupportedProtocolVersion) -> TlsConnector {
        let mut roots = RootCertStore::empty();
        roots.add(self.der.clone()).unwrap();
        let mut config = ClientConfig::builder_with_provider(Arc::new(ring::default_provider()))
            .with_protocol_versions(&[version])
            .unwrap()
            .with_root_certificates(roots)
            .with_no_client_auth();
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        TlsConnector::from(Arc::new(config))
    }
}

impl Drop for Certificate {
    fn drop(&mut self) {
        let _ = std::fs::remove_file(&self.files.certificates);
        let _ = std::fs::remove_file(&self.files.key);
    }
}

async fn connect(
    server: &Running,
    connector: TlsConnector,
) -> io::Result<tokio_rustls::client::TlsStream<TcpStream>> {
    let name = ServerName::try_from("localhost").unwrap();
    connector.connect(name, TcpStream::connect(server.at).await.unwrap()).await
}

#[tokio::test]
async fn replacing_the_certificate_keeps_connections_open() {
    let mut shown = Certificate::new("shown", "30");
    let newer = Certificate::new("newer", "90");
    let metrics = Arc::new(Metrics::new());
    let tls = Tls::open(shown.files.clone(), Arc::clone(&metrics)).unwrap();
    let ends = metrics.tls_certificate_expiry.get();
    let in_days = (ends - i64::try_from(cairn_base::clock::unix_ms() / 1000).unwrap()) / 86_400;
    assert!((29..=30).contains(&in_days), "{ends}");
    let server = start_with(ServerLimits::default(), Some(Arc::clone(&tls))).await;

    let mut before = connect(&server, shown.client(&TLS13)).await.unwrap();
    assert_eq!(before.get_ref().1.alpn_protocol(), Some(&b"http/1.1"[..]));
    let again = "GET / HTTP/1.1\r\nHost: x\r\n\r\n";
    before.write_all(again.as_bytes()).await.unwrap();
    read_until(&mut before, "hello").await;

    let old = shown.client(&TLS12);
    shown.replace(&newer);
    tls.reload();
    assert!(metrics.tls_certificate_expiry.get() > ends);
    assert!(connect(&server, old).await.is_err(), "it is another certificate");
    let mut after = connect(&server, shown.client(&TLS12)).await.unwrap();
    for stream in [&mut before, &mut after] {
        stream.write_all(again.as_bytes()).await.unwrap();
        read_until(stream, "hello").await;
    }

    // An incomplete or invalid replacement leaves the previous certificate in use.
    let other = Certificate::new("other", "1");
    std::fs::copy(&other.files.key, &shown.files.key).unwrap();
    tls.reload();
    std::fs::write(&shown.files.certificates, "nonsense").unwrap();
    tls.reload();
    assert!(connect(&server, shown.client(&TLS13)).await.is_ok());

    // A client without TLS is rejected and does not affect others.
    assert!(!server.ask(HELLO).await.contains("hello"));
    let error = Tls::open(shown.files.clone(), metrics).unwrap_err();
    assert!(error.contains("contains no certificate"), "{error}");
}

#[tokio::test]
async fn silent_connections_use_little_memory() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    let serving = Serving::plain(ServerLimits::default(), Arc::new(Metrics::new()));
    let slot = serving.slots.take().await;
    let peer = PeerAddress(stream.local_addr().unwrap());
    let stop = watch::channel(false).1;
    let shutdown = ServerShutdown(None);
    let handler = ConnectionHandler { peer, slot, serving, stop, shutdown };
    let waiting = size_of_val(&handler.run(stream, Router::new()));
    assert!(waiting <= 2048, "{waiting} bytes for each connection that says nothing");
}
