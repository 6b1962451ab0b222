//! Connections to all peers: dials each, accepts each, and dials again when a connection ends.
//!
//! Of two validators, the one whose name comes first decides which connection they use. It *dials*, and its connection
//! serves at once. The other one *offers* a connection, and uses it only when bytes arrive on it. An offer makes the
//! first one dial at once, and is accepted if that gives no connection. So both sides end with the same connection,
//! and one of them needs the other's address. Released programs accept no offer, but use one that is accepted.

use std::{
    collections::{BTreeMap, VecDeque},
    io,
    net::SocketAddr,
    sync::{Arc, OnceLock},
    time::Duration,
};

use cairn_base::{
    backoff::{Backoff, jitter},
    clock::Stopwatch,
};
use cairn_ledger::{ids::PublicKey, planted};
use parking_lot::Mutex;
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncWrite, BufReader},
    net::{TcpListener, TcpStream, lookup_host},
    sync::{Notify, broadcast},
    task::{AbortHandle, JoinSet},
    time::{sleep, timeout},
};
use tokio_rustls::{TlsAcceptor, TlsConnector, client::TlsStream, server};

use super::{
    Channel, ConsensusKeys, Contact, EVENTS, FORMER_MEMBER, Hello, Identity, Members, Peer,
    PeerEvent, Services, SharedCredential,
    addresses::{AddressBook, Rotation},
    connection::{Connection, Remote},
    count,
    counters::Tally,
    duplicate::{Notice, Other, REFUSED_MS},
    guests::Guests,
    hello::{self, HelloError},
    inquiry,
    key_proof::{Rank, Session},
    observers::ObserverConnection,
    tls,
};

/// How long connecting may take, from TCP to the peer's hello.
const HANDSHAKE: Duration = Duration::from_secs(5);

/// Most accepted connections whose handshake is not finished. One more ends the oldest: a member finishes
/// within a few round trips, an idle client takes all of [`HANDSHAKE`].
const HANDSHAKES_MAX: usize = 64;

/// The pauses between attempts to connect.
const DIAL_BACKOFF: Backoff = Backoff::from_millis(50, 2000);

/// A connection that lasted this long resets the backoff.
const STABLE_AFTER: Duration = Duration::from_secs(5);

/// The pauses between offers of a connection.
const OFFER_BACKOFF: Backoff = Backoff::from_millis(250, 2000);

/// How long an offer waits for this side's own connection. One that comes later replaces it.
const OFFER_WAIT: Duration = Duration::from_secs(1);

/// Before the next attempt to accept after the listener failed, for example without file descriptors.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

/// What all connections share.
pub(super) struct Connections {
    pub(super) me: Peer,
    pub(super) services: Arc<Services>,
    pub(super) tally: Arc<Tally>,
    pub(super) events: broadcast::Sender<PeerEvent>,
    pub(super) identity: Identity,
    pub(super) hello: Hello,
    pub(super) consensus_keys: OnceLock<ConsensusKeys>,
    /// Keys that may send inquiries, and nothing else.
    pub(super) former_members: Mutex<Vec<PublicKey>>,
    members: Members,
    guests: Mutex<Guests>,
    /// The last inquiry of each member key. The next one ends it.
    inquiries: Mutex<BTreeMap<PublicKey, AbortHandle>>,
    current: Mutex<BTreeMap<Peer, Arc<Connection>>>,
    /// Makes the task that dials the peer of this index try at once.
    dial_now: Vec<Notify>,
    /// Of each peer that was found to run twice: the incarnations that were logged last.
    duplicates: Mutex<BTreeMap<Peer, [u64; 2]>>,
}

/// Whether a process gets the connection of its validator.
enum Contest {
    /// No other process of the validator runs.
    Free,
    /// It has a greater rank than the process that is connected.
    Won,
    /// Another process keeps the connection.
    Lost(Option<Notice>),
}

impl Connections {
    pub(super) fn new(
        members: Members,
        me: Peer,
        credential: SharedCredential,
        addresses: BTreeMap<Peer, Vec<String>>,
        incarnation: u64,
    ) -> Arc<Self> {
        let tally = Arc::new(Tally::new());
        let index = if members.has_fixed_indexes { me } else { hello::ANY_INDEX };
        let version = if members.excludes_released {
            hello::VERSION_WITHOUT_RELEASED
        } else {
            hello::VERSION
        };
        let addresses = AddressBook::new(members.names.clone(), me, addresses);
        Arc::new(Self {
            me,
            services: Arc::new(Services { addresses, ..Services::default() }),
            identity: Identity::new(credential, members.chain, Arc::clone(&tally)),
            hello: Hello { version, chain: members.chain, index, incarnation },
            tally,
            events: broadcast::Sender::new(EVENTS),
            dial_now: members.keys.iter().map(|_| Notify::new()).collect(),
            members,
            consensus_keys: OnceLock::new(),
            former_members: Mutex::default(),
            guests: Mutex::default(),
            inquiries: Mutex::default(),
            current: Mutex::default(),
            duplicates: Mutex::default(),
        })
    }

    pub(super) fn to(&self, peer: Peer) -> Option<Arc<Connection>> {
        self.current.lock().get(&peer).map(Arc::clone)
    }

    /// The connection to a peer, unless its process has proved a consensus key that is not the registered one.
    pub(super) fn to_voter(&self, peer: Peer) -> Option<Arc<Connection>> {
        self.to(peer)
            .filter(|it| Rank::of(self.consensus_keys.get(), peer, it.key) != Rank::OtherKey)
    }

    pub(super) fn all(&self) -> Vec<Arc<Connection>> {
        self.current.lock().values().map(Arc::clone).collect()
    }

    /// Replaces an earlier connection to the same peer: a peer connects again only after it has closed it.
    fn connected(&self, connection: &Arc<Connection>) {
        let mut current = self.current.lock();
        let old = current.insert(connection.peer, Arc::clone(connection));
        if let Some(old) = old {
            old.close();
        }
        count(&self.tally.connects);
        // Under the lock, so that receivers get events in the order in which they happened.
        let _ = self.events.send(PeerEvent::Connected(connection.peer));
    }

    pub(super) fn disconnected(&self, connection: &Arc<Connection>) {
        connection.close();
        let mut current = self.current.lock();
        let is_current =
            current.get(&connection.peer).is_some_and(|now| Arc::ptr_eq(now, connection));
        if is_current {
            current.remove(&connection.peer);
            let _ = self.events.send(PeerEvent::Disconnected(connection.peer));
        }
        drop(current);
    }

    pub(super) fn name(&self, peer: Peer) -> String {
        let known = self.members.names.get(usize::from(peer)).cloned();
        known.or_else(|| self.guests.lock().name(peer)).unwrap_or_else(|| "?".to_owned())
    }

    /// Whether this side dials that peer, and the peer offers.
    fn dials(&self, peer: Peer) -> bool {
        let Members { names, is_guest, .. } = &self.members;
        let name = names.get(usize::from(peer));
        name.is_some_and(|name| *is_guest || names[usize::from(self.me)] < *name)
    }

    pub(super) fn admit(&self, admitted: Vec<Contact>) {
        let gone = self.guests.lock().admit(admitted, &self.members.keys);
        for connection in gone.into_iter().filter_map(|guest| self.to(guest)) {
            self.disconnected(&connection);
        }
    }

    /// The keys of all that may connect or inquire, and their indexes. The first index of a key counts.
    fn expected(&self) -> Vec<(Peer, PublicKey)> {
        let mut all: Vec<_> = (0..).zip(self.members.keys.iter().copied()).collect();
        all.extend(self.guests.lock().keys());
        all.extend(self.former_members.lock().iter().map(|key| (FORMER_MEMBER, *key)));
        all.retain(|(_, key)| *key != self.member_key(self.me));
        all
    }

    fn member_key(&self, peer: Peer) -> PublicKey {
        self.members.keys[usize::from(peer)]
    }

    /// Serves an authenticated connection until it ends.
    async fn serve(
        self: &Arc<Self>,
        remote: Remote,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin,
    ) {
        let services = Arc::clone(&self.services);
        let tally = Arc::clone(&self.tally);
        let connection = Arc::new(Connection::new(&remote, services, tally));
        // Also when this task is aborted.
        let _remove = RemoveOnDrop { connections: self, connection: &connection };
        self.connected(&connection);
        if let Some(announcement) = self.services.addresses.announcement() {
            connection.send(Channel::Blocks, announcement);
        }
        let name = self.name(connection.peer);
        // A peer that has refused this process once will do so at each attempt.
        if self.is_reported_by(connection.peer) {
            tracing::debug!(target: "cairn_node::mesh::links", peer = name, incarnation = connection.incarnation, "connected again");
            let ended = connection.run(stream).await;
            tracing::debug!(target: "cairn_node::mesh::links", peer = name, why = %ended, "disconnected again");
        } else {
            tracing::info!(target: "cairn_node::mesh::links", peer = name, incarnation = connection.incarnation, "connected");
            let ended = connection.run(stream).await;
            tracing::info!(target: "cairn_node::mesh::links", peer = name, why = %ended, "disconnected");
        }
    }

    /// Whether that peer has reported another process of this validator.
    fn is_reported_by(&self, peer: Peer) -> bool {
        self.services.notices.has_one_of(peer)
    }

    /// A peer's process has connected to this side: takes the connection, unless another process of that peer
    /// keeps it, or this side's own connection serves.
    pub(super) async fn accepted(
        self: &Arc<Self>,
        remote: Remote,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin,
    ) {
        match self.contest(&remote).await {
            Contest::Lost(Some(notice)) => notice.refuse(stream).await,
            Contest::Lost(None) => {}
            Contest::Free if self.dials(remote.hello.index) && !self.members.is_guest => {
                self.redial(remote.hello);
                sleep(OFFER_WAIT).await;
                if self.to(remote.hello.index).is_none() {
                    self.serve(remote, stream).await;
                }
            }
            // The loser may be the process at the validator's address, so the winner is not dialled.
            Contest::Free | Contest::Won => self.serve(remote, stream).await,
        }
    }

    /// Decides between a process and another one of the same validator that is connected.
    async fn contest(&self, newer: &Remote) -> Contest {
        let Hello { index, incarnation, .. } = newer.hello;
        let Some(earlier) = self.to(index).filter(|it| it.incarnation != incarnation) else {
            return Contest::Free;
        };
        let rank = |proven| Rank::of(self.consensus_keys.get(), index, proven);
        if rank(newer.key) > rank(earlier.key) {
            return Contest::Won;
        }
        if !earlier.answers().await {
            return Contest::Free;
        }
        // Of two handshakes at the same time nobody can say which process was there first: one that
        // lives tries again.
        if earlier.since.until(&newer.began) == Duration::ZERO {
            return Contest::Lost(None);
        }
        self.log_two_processes(&earlier, newer);
        if earlier.key == newer.key {
            earlier.notify(Notice(Other::Duplicate, newer.address));
        }
        let has_another_key = newer.key.is_some() && newer.key != earlier.key;
        let other = if has_another_key { Other::Preferred } else { Other::Duplicate };
        Contest::Lost(Some(Notice(other, earlier.address)))
    }

    fn log_two_processes(&self, earlier: &Connection, newer: &Remote) {
        let pair = [earlier.incarnation, newer.hello.incarnation];
        if self.duplicates.lock().insert(earlier.peer, pair) != Some(pair) {
            let why = format!("one is at {}, one at {}", earlier.address, newer.address);
            tracing::warn!(target: "cairn_node::mesh::links", peer = self.name(earlier.peer), why, "two processes run as one validator");
        }
    }

    /// From the TCP connection to a peer to its hello.
    async fn connect(
        &self,
        stream: TcpStream,
        connector: &TlsConnector,
        peer: Peer,
    ) -> Result<(Remote, TlsStream<TcpStream>), HandshakeError> {
        let began = Stopwatch::start();
        let address = stream.peer_addr()?.ip();
        stream.set_nodelay(true)?;
        let mut stream = connector.connect(tls::any_name(), stream).await?;
        let secret = tls::secret(stream.get_ref().1);
        let (hello, key) = self.greet(&mut stream, (peer, self.member_key(peer)), secret).await?;
        Ok((Remote { hello, key, address, began }, stream))
    }

    /// Exchanges hellos with the peer that has proved its member key, and proofs of consensus keys if
    /// the session has a secret for them.
    async fn greet(
        &self,
        stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
        (peer, their_member_key): (Peer, PublicKey),
        secret: Option<[u8; 32]>,
    ) -> Result<(Hello, Option<PublicKey>), HandshakeError> {
        let theirs = hello::exchange(stream, &self.hello, peer).await?;
        let Some(secret) = secret else { return Ok((theirs, None)) };
        let chain = self.members.chain;
        let own_member_key = self.member_key(self.me);
        let session = Session { chain, secret, own_member_key, their_member_key };
        let own = self.consensus_keys.get().map(|keys| &keys.own);
        Ok((theirs, session.exchange(stream, own).await?))
    }

    /// Answers an inquiry in a task of its own.
    fn answer_inquiry(
        &self,
        tasks: &Tasks,
        (from, key): (Peer, PublicKey),
        stream: server::TlsStream<TcpStream>,
    ) {
        let Some(service) = self.services.of(Channel::Blocks).map(Arc::clone) else { return };
        let hello = self.hello;
        let task =
            tasks.spawn(async move { inquiry::answer(stream, hello, from, &*service).await });
        if let Some(earlier) = task.and_then(|task| self.inquiries.lock().insert(key, task)) {
            earlier.abort();
        }
    }

    /// Dials a peer that has offered a connection. A connection to an earlier process of it is broken.
    pub(super) fn redial(&self, theirs: Hello) {
        if let Some(old) = self.to(theirs.index).filter(|it| it.incarnation != theirs.incarnation) {
            old.close();
        }
        self.dial_now[usize::from(theirs.index)].notify_one();
    }

    fn failed(&self, subject: &str, error: &HandshakeError) {
        match error {
            HandshakeError::Hello(HelloError::Broken(_)) | HandshakeError::Io(_) => {
                count(&self.tally.handshakes_failed);
            }
            HandshakeError::Slow => count(&self.tally.handshakes_failed),
            HandshakeError::Hello(_) => count(&self.tally.hellos_refused),
        }
        self.tally.warn_limited(error.code(), subject, &error.to_string());
    }
}

struct RemoveOnDrop<'a> {
    connections: &'a Connections,
    connection: &'a Arc<Connection>,
}

impl Drop for RemoveOnDrop<'_> {
    fn drop(&mut self) {
        count(&self.connections.tally.disconnects);
        self.connections.disconnected(self.connection);
    }
}

/// Why a connection was not established.
#[derive(Debug, thiserror::Error)]
enum HandshakeError {
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("{0}")]
    Hello(#[from] HelloError),
    #[error("no hello within {} s", HANDSHAKE.as_secs())]
    Slow,
}

impl HandshakeError {
    fn code(&self) -> &'static str {
        match self {
            Self::Io(_) => "PEER_UNREACHABLE",
            Self::Hello(error) => error.code(),
            Self::Slow => "HANDSHAKE_TIMEOUT",
        }
    }
}

/// Starts the tasks that accept, dial and offer connections.
pub(super) fn start(connections: &Arc<Connections>, tasks: &Tasks, listener: TcpListener) {
    tasks.spawn(accept(Arc::clone(connections), tasks.clone(), listener));
    let services = Arc::clone(&connections.services);
    tasks.spawn(async move { services.notices.expire().await });
    for (peer, key) in (0..).zip(&connections.members.keys) {
        if peer == connections.me {
            continue;
        }
        let connector =
            TlsConnector::from(connections.identity.client(Some(*key), Some(tls::KEY_PROOF)));
        if connections.dials(peer) {
            tasks.spawn(dial(Arc::clone(connections), peer, connector));
        } else {
            tasks.spawn(offer(Arc::clone(connections), peer, connector));
        }
    }
}

async fn accept(connections: Arc<Connections>, tasks: Tasks, listener: TcpListener) {
    let mut handshakes: VecDeque<AbortHandle> = VecDeque::new();
    loop {
        let (stream, from) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                connections.tally.warn_limited("MESH_ACCEPT", "listener", &error.to_string());
                sleep(ACCEPT_RETRY).await;
                continue;
            }
        };
        handshakes.retain(|handshake| !handshake.is_finished());
        if handshakes.len() >= HANDSHAKES_MAX
            && let Some(oldest) = handshakes.pop_front()
        {
            count(&connections.tally.handshakes_failed);
            oldest.abort();
        }
        let finish_handshake =
            finish_handshake(Arc::clone(&connections), tasks.clone(), stream, from);
        handshakes.extend(tasks.spawn(finish_handshake));
    }
}

/// The handshake of an accepted TCP connection. The connection is then served by another task, so that it no
/// longer counts as an unfinished handshake.
async fn finish_handshake(
    connections: Arc<Connections>,
    tasks: Tasks,
    stream: TcpStream,
    from: SocketAddr,
) {
    let began = Stopwatch::start();
    let observers = connections.services.observers.get();
    let mut keys: Vec<_> = connections.expected().into_iter().map(|(_, key)| key).collect();
    keys.extend(observers.into_iter().flat_map(|service| service.keys()));
    let acceptor = TlsAcceptor::from(connections.identity.server(keys));
    let shake = async {
        stream.set_nodelay(true)?;
        let mut stream = acceptor.accept(stream).await?;
        let session = stream.get_ref().1;
        if tls::is_observer(session) {
            if let Some((service, key)) = observers.zip(tls::key_of(session)) {
                Arc::clone(service)
                    .accept(key, ObserverConnection { stream, hello: connections.hello });
            }
            return Ok(None);
        }
        // Looked up again, because the index of a guest may be another guest's by now.
        let known =
            connections.expected().into_iter().find(|it| Some(it.1) == tls::key_of(session));
        let (peer, member_key) =
            known.ok_or_else(|| io::Error::other("the handshake ended without a member's key"))?;
        if tls::is_inquiry(session) {
            connections.answer_inquiry(&tasks, (peer, member_key), stream);
            return Ok(None);
        }
        if peer == FORMER_MEMBER {
            connections.tally.unauthenticated(&member_key.to_string(), tls::UNEXPECTED_KEY);
            return Ok(None);
        }
        let secret = tls::secret(session);
        let (hello, key) = connections.greet(&mut stream, (peer, member_key), secret).await?;
        Ok(Some((Remote { hello, key, address: from.ip(), began }, stream)))
    };
    let shaken = timeout(HANDSHAKE, shake).await.unwrap_or(Err(HandshakeError::Slow));
    match shaken {
        Ok(Some((remote, stream))) => {
            tasks.spawn(async move { connections.accepted(remote, stream).await });
        }
        Ok(None) => {}
        // Without the port, which differs each time.
        Err(error) => connections.failed(&from.ip().to_string(), &error),
    }
}

/// Tries the addresses in turn; the member key proves who answers. After a stable connection it begins again with the
/// most trusted one. It stays at one that refuses this process, because that notice must be renewed before it expires.
async fn dial(connections: Arc<Connections>, peer: Peer, connector: TlsConnector) {
    let mut addresses = Rotation::default();
    let dial_now = &connections.dial_now[usize::from(peer)];
    let mut backoff = DIAL_BACKOFF;
    let mut has_dialled = false;
    loop {
        if std::mem::replace(&mut has_dialled, true) && planted!(MeshDialsOnce) {
            return;
        }
        let mut is_refused = false;
        // A process that has won against the one at this address has a connection of its own.
        if let Some(connection) = connections.to(peer) {
            connection.closed().await;
        }
        let found = match addresses.current(&connections.services.addresses.all(peer)) {
            Some(address) => look_up(&address).await,
            None => Err(io::Error::other("no address is known: add it to addresses.toml")),
        };
        let shaken = match found {
            Ok(found) => {
                let shake = async {
                    let stream = tokio::select! {
                        stream = TcpStream::connect(&found[..]) => stream?,
                        // The peer may have another address now.
                        () = dial_now.notified() => return Ok(None),
                    };
                    Ok(Some(connections.connect(stream, &connector, peer).await?))
                };
                timeout(HANDSHAKE, shake).await.unwrap_or(Err(HandshakeError::Slow))
            }
            Err(error) => Err(error.into()),
        };
        match shaken {
            Ok(Some((remote, stream))) => {
                let lasted = Stopwatch::start();
                match connections.contest(&remote).await {
                    Contest::Free | Contest::Won => connections.serve(remote, stream).await,
                    Contest::Lost(Some(notice)) => notice.refuse(stream).await,
                    Contest::Lost(None) => {}
                }
                if lasted.elapsed() >= STABLE_AFTER {
                    backoff.reset();
                    addresses = Rotation::default();
                } else {
                    is_refused = connections.is_reported_by(peer);
                    if !is_refused {
                        addresses.advance();
                    }
                }
            }
            Ok(None) => {
                addresses.advance();
                continue;
            }
            Err(error) => {
                connections.failed(&connections.name(peer), &error);
                addresses.advance();
            }
        }
        tokio::select! {
            () = sleep(pause(&mut backoff, is_refused)) => {}
            () = dial_now.notified() => {}
        }
    }
}

/// Offers a connection to a peer, for as long as there is none.
async fn offer(connections: Arc<Connections>, peer: Peer, connector: TlsConnector) {
    let mut addresses = Rotation::default();
    let mut backoff = OFFER_BACKOFF;
    while !planted!(MeshDialsOnce) {
        if let Some(connection) = connections.to(peer) {
            connection.closed().await;
            backoff.reset();
        } else if let Some(address) = addresses.current(&connections.services.addresses.all(peer)) {
            let ask = async {
                let found = look_up(&address).await?;
                let stream = TcpStream::connect(&found[..]).await?;
                let (remote, stream) = connections.connect(stream, &connector, peer).await?;
                let mut stream = BufReader::new(stream);
                let first = stream.fill_buf().await?;
                if !first.is_empty() && !Notice::begins(first) {
                    return Ok(Some((remote, stream)));
                }
                if let Some(notice) = Notice::await_from(stream).await {
                    connections.services.notices.add(peer, notice);
                }
                Ok::<_, HandshakeError>(None)
            };
            // The peer that dials logs why there is no connection.
            if let Ok(Ok(Some((remote, stream)))) = timeout(HANDSHAKE, ask).await
                && connections.to(peer).is_none()
            {
                connections.serve(remote, stream).await;
                backoff.reset();
            }
            // A notice must be renewed before it expires.
            if !connections.is_reported_by(peer) {
                addresses.advance();
            }
        }
        sleep(pause(&mut backoff, connections.is_reported_by(peer))).await;
    }
}

/// Resolves a name at each attempt: a validator that moves keeps its name. A lookup cannot be cancelled, so
/// it has no timeout: one at a time is enough for a slow name server.
async fn look_up(address: &str) -> io::Result<Vec<SocketAddr>> {
    Ok(lookup_host(address).await?.collect())
}

/// The pause before the next attempt to connect. A process that the peer refuses as a duplicate tries at a fixed
/// interval, because each attempt renews the peer's notice.
fn pause(backoff: &mut Backoff, is_refused: bool) -> Duration {
    let full = if is_refused { Duration::from_millis(REFUSED_MS) } else { backoff.next_pause() };
    jitter(full, 0.5..1.0)
}

/// The tasks of one mesh; they end together.
#[derive(Clone, Default)]
pub(super) struct Tasks(Arc<Mutex<Running>>);

#[derive(Default)]
struct Running {
    tasks: JoinSet<()>,
    stopped: bool,
}

impl Tasks {
    /// Starts a task; nothing after [`Tasks::stop`].
    fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> Option<AbortHandle> {
        let mut running = self.0.lock();
        if running.stopped {
            return None;
        }
        while running.tasks.try_join_next().is_some() {}
        Some(running.tasks.spawn(task))
    }

    /// Ends all tasks and waits until they have ended.
    pub(super) async fn stop(&self) {
        let mut tasks = {
            let mut running = self.0.lock();
            running.stopped = true;
            std::mem::take(&mut running.tasks)
        };
        tasks.shutdown().await;
    }
}
