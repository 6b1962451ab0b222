//! Opens the connections of a client. A request on an open connection needs no thread, and no lookup of its host.
//!
//! By itself `ureq` looks the host up before each request, on a new thread. Here each new connection does that, and no
//! address is kept, so a validator that has moved is found again.

use std::{
    io::{self, ErrorKind, Read, Write},
    net::{IpAddr, SocketAddr, TcpStream},
    time::Duration,
};

use cairn_base::clock::Stopwatch;
use ureq::{
    Agent, Error, Timeout,
    config::{Config, ConfigBuilder},
    http::Uri,
    tls::TlsConfig,
    typestate::AgentScope,
    unversioned::{
        resolver::{DefaultResolver, ResolvedSocketAddrs, Resolver},
        transport::{
            Buffers, ConnectProxyConnector, ConnectionDetails, Connector, Either, LazyBuffers,
            NextTimeout, RustlsConnector, Transport,
        },
    },
};

use super::frozen;

/// The time for the lookup of a host, beside the time to connect. A name server that is down costs five seconds.
const LOOKUP_WITHIN: Duration = Duration::from_secs(30);

/// The range of one timeout of a socket. Systems refuse zero, and some refuse years.
const WAIT_MIN: Duration = Duration::from_millis(1);
const WAIT_MAX: Duration = Duration::from_secs(3600);

/// The buffers of a connection, which TLS doubles. In an outage each of the threads of the queue can have a connection.
/// The head of a response has to fit the first, and each line of the head of a request the second.
const INPUT_BUFFER_BYTES: usize = 16 << 10;
const OUTPUT_BUFFER_BYTES: usize = 32 << 10;

/// Leaves the lookup to [`TcpConnector`].
#[derive(Debug)]
struct NoLookup;

#[derive(Debug)]
struct TcpConnector<R> {
    resolver: R,
    connect_timeout: Duration,
}

/// A connection that stops waiting for a [`frozen`] validator.
#[derive(Debug)]
struct Connection {
    socket: Socket,
    buffers: LazyBuffers,
}

#[derive(Debug)]
struct Socket {
    stream: TcpStream,
    connect_timeout: Duration,
    /// The timeout that its reads and writes have now.
    wait: Duration,
}

/// The agent of a client, which keeps so many unused connections open.
pub(crate) fn agent(tls: TlsConfig, connect_timeout: Duration, idle_connections: usize) -> Agent {
    let settings = cairn_base::http::settings(tls)
        .input_buffer_size(INPUT_BUFFER_BYTES)
        .output_buffer_size(OUTPUT_BUFFER_BYTES)
        .max_idle_connections(idle_connections)
        .max_idle_connections_per_host(idle_connections);
    agent_with(settings, TcpConnector { resolver: DefaultResolver::default(), connect_timeout })
}

fn agent_with(settings: ConfigBuilder<AgentScope>, tcp: TcpConnector<impl Resolver>) -> Agent {
    let opening = tcp.connect_timeout.saturating_add(LOOKUP_WITHIN);
    let connector = ().chain(ConnectProxyConnector::default());
    let connector = connector.chain(tcp).chain(RustlsConnector::default());
    Agent::with_parts(settings.timeout_connect(Some(opening)).build(), connector, NoLookup)
}

impl Resolver for NoLookup {
    fn resolve(&self, _: &Uri, _: &Config, _: NextTimeout) -> Result<ResolvedSocketAddrs, Error> {
        Ok(self.empty())
    }
}

impl<In: Transport, R: Resolver> Connector<In> for TcpConnector<R> {
    type Out = Either<In, Connection>;

    fn connect(
        &self,
        details: &ConnectionDetails<'_>,
        tunnel: Option<In>,
    ) -> Result<Option<Self::Out>, Error> {
        if let Some(tunnel) = tunnel {
            return Ok(Some(Either::A(tunnel)));
        }
        let (uri, config) = (details.uri, details.config);
        let began = Stopwatch::start();
        let is_address = uri.host().unwrap_or_default().trim_matches(['[', ']']).parse::<IpAddr>();
        // Only a lookup with a timeout starts a thread.
        let timeout = match is_address {
            Ok(_) => NextTimeout::default(),
            Err(_) => NextTimeout { reason: Timeout::Resolve, ..details.timeout },
        };
        let addresses = self.resolver.resolve(uri, config, timeout)?;
        let left = details.timeout.after.saturating_sub(began.elapsed());
        let stream = connect_to_any(&addresses, left.min(self.connect_timeout))?;
        stream.set_nodelay(config.no_delay())?;
        let socket = Socket { stream, connect_timeout: self.connect_timeout, wait: Duration::ZERO };
        let buffers = LazyBuffers::new(config.input_buffer_size(), config.output_buffer_size());
        Ok(Some(Either::B(Connection { socket, buffers })))
    }
}

/// Each address but the last has half of the time that is left.
fn connect_to_any(addresses: &[SocketAddr], within: Duration) -> Result<TcpStream, Error> {
    let began = Stopwatch::start();
    let mut failure = Error::HostNotFound;
    for (number, address) in (1..).zip(addresses) {
        let left = within.saturating_sub(began.elapsed());
        let wait = if number == addresses.len() { left } else { left / 2 };
        failure = match TcpStream::connect_timeout(address, wait.clamp(WAIT_MIN, WAIT_MAX)) {
            Ok(stream) => return Ok(stream),
            Err(error) if is_timeout(&error) => Error::Timeout(Timeout::Connect),
            Err(error) => Error::Io(error),
        };
    }
    Err(failure)
}

impl Transport for Connection {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.buffers
    }

    fn transmit_output(&mut self, amount: usize, timeout: NextTimeout) -> Result<(), Error> {
        let began = Stopwatch::start();
        let mut rest = &self.buffers.output()[..amount];
        while !rest.is_empty() {
            match self.socket.transfer(timeout.for_write(), began, |mut to| to.write(rest))? {
                0 => return Err(Error::Io(ErrorKind::WriteZero.into())),
                written => rest = &rest[written..],
            }
        }
        Ok(())
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, Error> {
        let began = Stopwatch::start();
        let room = self.buffers.input_append_buf();
        let read = self.socket.transfer(timeout.for_read(), began, |mut from| from.read(room))?;
        self.buffers.input_appended(read);
        Ok(read > 0)
    }

    /// An unused connection is open while the server has sent nothing, not even its end.
    fn is_open(&mut self) -> bool {
        let stream = &self.socket.stream;
        stream.set_nonblocking(true).is_ok()
            && stream.peek(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
            && stream.set_nonblocking(false).is_ok()
    }
}

impl Socket {
    /// One read or write, whose timeout counts from `began`. After each silence it asks whether the validator is frozen.
    fn transfer(
        &mut self,
        timeout: NextTimeout,
        began: Stopwatch,
        mut transfer: impl FnMut(&TcpStream) -> io::Result<usize>,
    ) -> Result<usize, Error> {
        let mut within: Duration = *timeout.after;
        if timeout.reason == Timeout::Connect {
            within = within.min(self.connect_timeout);
        }
        if began.elapsed() >= within {
            return Err(Error::Timeout(timeout.reason));
        }
        loop {
            let left = within.saturating_sub(began.elapsed());
            let wait = left.min(frozen::silence_max().unwrap_or(WAIT_MAX)).max(WAIT_MIN);
            if wait != self.wait {
                self.stream.set_read_timeout(Some(wait))?;
                self.stream.set_write_timeout(Some(wait))?;
                self.wait = wait;
            }
            match transfer(&self.stream) {
                Ok(bytes) => return Ok(bytes),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if !is_timeout(&error) => return Err(Error::Io(error)),
                Err(_) if wait >= left => return Err(Error::Timeout(timeout.reason)),
                // The answer may have come during the question, so there is one more attempt.
                Err(_) if frozen::is_frozen() => within = Duration::ZERO,
                Err(_) => {}
            }
        }
    }
}

fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)
}

#[cfg(test)]
mod tests {
    use std::{
        env,
        io::{BufRead, BufReader},
        net::TcpListener,
        process::Command,
        sync::{Arc, Mutex},
        thread::{self, JoinHandle},
    };

    use super::*;
    use crate::{Client, http::BodyKind};

    /// A stand-in for a name server. Each lookup takes the last address.
    #[derive(Debug)]
    struct NameServer(Arc<Mutex<Vec<SocketAddr>>>);

    impl Resolver for NameServer {
        fn resolve(
            &self,
            _: &Uri,
            _: &Config,
            _: NextTimeout,
        ) -> Result<ResolvedSocketAddrs, Error> {
            let mut addresses = self.empty();
            addresses.push(self.0.lock().unwrap().pop().ok_or(Error::HostNotFound)?);
            Ok(addresses)
        }
    }

    /// Answers so many requests on one connection, and is then gone.
    fn server(requests: usize) -> (SocketAddr, JoinHandle<()>) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let serve = move || {
            let stream = listener.accept().unwrap().0;
            let mut lines = BufReader::new(&stream).lines();
            for left in (0..requests).rev() {
                while !lines.next().unwrap().unwrap().is_empty() {}
                let connection = if left == 0 { "close" } else { "keep-alive" };
                let answer = format!(
                    "HTTP/1.1 200 OK\r\nconnection: {connection}\r\ncairn-height: 1\r\ncontent-length: 1\r\n\r\n1"
                );
                (&stream).write_all(answer.as_bytes()).unwrap();
            }
        };
        (address, thread::spawn(serve))
    }

    /// The threads of a process have consecutive ids.
    fn id_of_next_thread() -> u64 {
        let id = format!("{:?}", thread::spawn(|| ()).thread().id());
        id.trim_matches(|it: char| !it.is_ascii_digit()).parse().unwrap()
    }

    #[test]
    fn requests_start_no_threads() {
        // Other tests start threads, so this one runs again in a process of its own.
        const ALONE: &str = "CAIRN_TEST_ALONE";
        if env::var_os(ALONE).is_none() {
            let mut again = Command::new(env::current_exe().unwrap());
            let output = again.arg("requests_start_no_threads").env(ALONE, "1").output().unwrap();
            let printed = String::from_utf8_lossy(&output.stdout);
            assert!(printed.contains("ok. 1 passed"), "{printed}");
            return;
        }
        let (address, server) = server(100);
        let client =
            Client::new(["first", "second"].map(|it| format!("http://{address}/{it}"))).unwrap();
        let before = id_of_next_thread();
        for _ in 0..50 {
            assert_eq!(client.get("/x").unwrap().body, b"1");
            assert_eq!(client.post("/x", BodyKind::Json, b"").unwrap().body, b"1");
        }
        assert_eq!(id_of_next_thread(), before + 1);
        server.join().unwrap();
    }

    #[test]
    fn a_host_is_looked_up_once_for_each_connection_and_so_is_found_after_it_has_moved() {
        let (old, old_server) = server(50);
        let (new, new_server) = server(50);
        let addresses = Arc::new(Mutex::new(vec![new, old]));
        let resolver = NameServer(Arc::clone(&addresses));
        let settings = cairn_base::http::settings(cairn_base::http::tls(None)).proxy(None);
        let agent = agent_with(settings, TcpConnector { resolver, connect_timeout: WAIT_MAX });
        for (server, unused_addresses) in [(old_server, 1), (new_server, 0)] {
            for _ in 0..50 {
                let mut answer = agent.get("http://localhost/").call().unwrap();
                assert_eq!(answer.body_mut().read_to_string().unwrap(), "1");
            }
            server.join().unwrap();
            assert_eq!(addresses.lock().unwrap().len(), unused_addresses);
        }
    }

    #[test]
    fn small_buffers_carry_a_long_path_and_large_bodies() {
        let (path, body) = (format!("/{}", "x".repeat(16 << 10)), "7".repeat(1 << 20));
        let stub = cairn_testing::stub::Stub::start(vec![(200, &body)]);
        let client = crate::client_of(&[&stub]);
        let config = client.0.agent.config();
        assert!(config.input_buffer_size() + config.output_buffer_size() <= 48 << 10);
        let answer = client.post(&path, BodyKind::Json, body.as_bytes()).unwrap();
        assert_eq!(answer.body, body.as_bytes());
    }
}
