//! One authenticated connection: passes received frames to the services, writes what its outbox holds,
//! measures the round trip, and ends when no bytes come for some time.

use std::{
    collections::HashMap,
    convert::Infallible,
    io,
    net::IpAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::{Bytes, BytesMut};
use cairn_ledger::ids::PublicKey;
use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufWriter},
    sync::{Semaphore, oneshot},
    time::{sleep, timeout},
};

use super::{
    AskError, Channel, Decline, Hello, Peer, Services,
    addresses::AddressBook,
    counters::{PeerBytes, PeerTraffic, Tally, count},
    duplicate::{self, Notice},
    frame::{self, Frame, FrameError, Kind, PAYLOAD_BYTES_MAX},
    outbox::{Outbox, Unsent},
    packing::{self, Payload, READS_PACKED},
};
use cairn_base::clock::Stopwatch;

/// How often an idle side sends a ping.
const PING_EVERY: Duration = Duration::from_secs(3);

/// The pause between two measurements of the round trip.
const MEASURE_EVERY: Duration = Duration::from_secs(5);

/// The connection is closed when no byte came for this long. Bytes count, not frames: a large frame over a
/// slow line takes long.
const SILENCE: Duration = Duration::from_secs(10);

/// Small frames are written together, up to this size.
const WRITE_BUFFER_BYTES: usize = 64 * 1024;

/// Limits the requests of one peer that are answered at the same time: a request takes a share, and one
/// more for each [`SHARE_BYTES`]. So there are at most 128 requests and 64 MiB.
const SHARES: usize = 128;
const SHARE_BYTES: usize = 512 * 1024;

// The largest request alone must fit.
const _: () = assert!(PAYLOAD_BYTES_MAX / SHARE_BYTES < SHARES);

/// The acknowledgement of a batch up to this size waits for another frame. Such batches do not fill their
/// sender's window meanwhile.
const SMALL_BATCH_BYTES: usize = 32 * 1024;

/// Longest reason of a declined request, in bytes.
const REASON_BYTES_MAX: usize = 1024;

type Reply = Result<Bytes, AskError>;

/// Why the connection itself declines a request, whatever its service.
#[derive(Debug, thiserror::Error)]
enum TransportError {
    #[error("no service is registered for that channel")]
    NoService,
    #[error("too many requests at once; ask again later")]
    Overloaded,
    #[error("a request of {0} bytes; at most {PAYLOAD_BYTES_MAX} fit")]
    RequestTooLarge(usize),
    #[error("the answer has {0} bytes; at most {PAYLOAD_BYTES_MAX} fit")]
    AnswerTooLarge(usize),
}

/// A peer's process at the other end of a stream.
#[derive(Clone, Copy, Debug)]
pub(super) struct Remote {
    pub(super) hello: Hello,
    /// The consensus key that it has proved.
    pub(super) key: Option<PublicKey>,
    pub(super) address: IpAddr,
    /// Since the handshake began: the process certainly ran after that.
    pub(super) began: Stopwatch,
}

/// One connection to one peer.
pub(super) struct Connection {
    pub(super) peer: Peer,
    /// The incarnation of the peer's process.
    pub(super) incarnation: u64,
    pub(super) address: IpAddr,
    /// Since the peer's hello had come.
    pub(super) since: Stopwatch,
    /// The consensus key that the peer's process has proved.
    pub(super) key: Option<PublicKey>,
    outbox: Outbox,
    /// Whether the peer has said that it reads packed frames.
    reads_packed: AtomicBool,
    asked: Mutex<HashMap<u64, oneshot::Sender<Reply>>>,
    next_id: AtomicU64,
    shares: Arc<Semaphore>,
    services: Arc<Services>,
    tally: Arc<Tally>,
    bytes: Arc<PeerBytes>,
    round_trip: Mutex<Option<Duration>>,
    /// Since the last byte was received.
    quiet: Mutex<Stopwatch>,
}

/// Why a connection ended.
#[derive(Debug, thiserror::Error)]
pub(super) enum Ended {
    #[error("{}", broken(.0))]
    Broken(#[from] io::Error),
    #[error("{0}")]
    Malformed(#[from] FrameError),
    #[error("nothing came for {} s", SILENCE.as_secs())]
    Silent,
    #[error("closed by this side")]
    Closed,
}

/// A process that ends closes the stream without a TLS alert; the error for that is long.
fn broken(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::UnexpectedEof => "closed by the other side".to_owned(),
        _ => error.to_string(),
    }
}

impl Connection {
    pub(super) fn new(remote: &Remote, services: Arc<Services>, tally: Arc<Tally>) -> Self {
        let outbox = Outbox::new();
        outbox.push(Frame::ping()).expect("a new outbox has room");
        Self {
            peer: remote.hello.index,
            incarnation: remote.hello.incarnation,
            address: remote.address,
            since: Stopwatch::start(),
            key: remote.key,
            outbox,
            reads_packed: AtomicBool::new(false),
            asked: Mutex::new(HashMap::new()),
            next_id: AtomicU64::new(1),
            shares: Arc::new(Semaphore::new(SHARES)),
            services,
            bytes: tally.bytes_of(remote.hello.index),
            tally,
            round_trip: Mutex::new(None),
            quiet: Mutex::new(Stopwatch::start()),
        }
    }

    /// Since the last byte was received.
    pub(super) fn quiet(&self) -> Duration {
        self.quiet.lock().elapsed()
    }

    pub(super) fn traffic(&self) -> PeerTraffic {
        PeerTraffic {
            round_trip: *self.round_trip.lock(),
            bytes_sent: self.bytes.sent.load(Relaxed),
            bytes_received: self.bytes.received.load(Relaxed),
        }
    }

    /// Bytes queued to be sent.
    pub(super) fn queued_bytes(&self) -> usize {
        self.outbox.bytes()
    }

    /// Queues a one-way message; false when there is no room for it.
    pub(super) fn send(&self, channel: Channel, message: Bytes) -> bool {
        let Some(frame) = Frame::fitting(channel, Kind::OneWay, 0, message) else {
            let channel = channel as u8;
            tracing::error!(target: "cairn_node::mesh::connection", channel, "a message larger than a frame was not sent");
            count(&self.tally.dropped);
            return false;
        };
        self.push(frame).is_ok()
    }

    fn push(&self, frame: Frame) -> Result<(), Unsent> {
        self.count_dropped(self.outbox.push(frame))
    }

    fn count_dropped(&self, pushed: Result<(), Unsent>) -> Result<(), Unsent> {
        pushed.inspect_err(|why| {
            if *why == Unsent::Full {
                count(&self.tally.dropped);
            }
        })
    }

    /// Sends a request and waits for the answer.
    pub(super) async fn ask(&self, channel: Channel, request: Payload, within: Duration) -> Reply {
        let peer = self.peer;
        let size = request.plain.len();
        let reads_packed = self.reads_packed.load(Relaxed);
        let request = match channel {
            Channel::Order if reads_packed => packing::pack_async(request.plain).await,
            _ => request,
        };
        let (kind, request) = match request.packed.filter(|_| reads_packed) {
            Some(packed) => (Kind::PackedRequest, packed),
            None => (Kind::Request, request.plain),
        };
        let id = self.next_id.fetch_add(1, Relaxed);
        let Some(frame) = Frame::fitting(channel, kind, id, request) else {
            let reason = TransportError::RequestTooLarge(size).into();
            return Err(AskError::Declined { peer, reason });
        };
        let (reply, answered) = oneshot::channel();
        self.asked.lock().insert(id, reply);
        // Also when the caller is dropped.
        let _forget = Forget { asked: &self.asked, id };
        if self.push(frame).is_err() {
            return Err(AskError::Disconnected(peer));
        }
        match timeout(within, answered).await {
            Ok(Ok(reply)) => reply,
            Ok(Err(_)) | Err(_) => Err(AskError::Silent(peer)),
        }
    }

    /// Whether the peer's process answers now.
    pub(super) async fn answers(&self) -> bool {
        self.probe(Channel::Blocks, duplicate::ANSWER_WITHIN).await.is_some()
    }

    /// The time until the peer answers an empty request. Every version declines it, which is an answer.
    async fn probe(&self, channel: Channel, within: Duration) -> Option<Duration> {
        let since = Stopwatch::start();
        let reply = self.ask(channel, Bytes::new().into(), within).await;
        matches!(reply, Ok(_) | Err(AskError::Declined { .. })).then(|| since.elapsed())
    }

    /// Measures on the channel of votes, whose frames are sent before blocks and batches.
    async fn keep_measuring(&self) -> Infallible {
        loop {
            let round_trip = self.probe(Channel::Chain, SILENCE).await;
            *self.round_trip.lock() = round_trip;
            sleep(MEASURE_EVERY).await;
        }
    }

    /// Sends the notice that another process runs as the same validator.
    pub(super) fn notify(&self, notice: Notice) {
        let _ = self.push(notice.frame());
    }

    /// Closes the connection.
    pub(super) fn close(&self) {
        self.outbox.close();
    }

    /// Returns when the connection is closed.
    pub(super) async fn closed(&self) {
        self.outbox.closed().await;
    }

    /// Reads and writes until the connection ends.
    pub(super) async fn run(
        self: &Arc<Self>,
        stream: impl AsyncRead + AsyncWrite + Send + Unpin,
    ) -> Ended {
        let (reader, writer) = tokio::io::split(stream);
        let ended = tokio::select! {
            Err(ended) = self.read(reader) => ended,
            ended = self.write(writer) => ended.err().unwrap_or(Ended::Closed),
            never = self.keep_measuring() => match never {},
        };
        self.outbox.close();
        // Dropping the senders wakes every waiting caller.
        self.asked.lock().clear();
        if let Ended::Malformed(what) = &ended {
            count(&self.tally.frames_malformed);
            let subject = format!("validator {}", self.peer);
            let code = match what {
                FrameError::Length(_) => "FRAME_LENGTH",
                FrameError::Kind { .. } => "FRAME_KIND",
                FrameError::Packed => "FRAME_PACKED",
            };
            self.tally.warn_limited(code, &subject, &what.to_string());
        }
        ended
    }

    async fn write(&self, writer: impl AsyncWrite + Unpin) -> Result<(), Ended> {
        let mut writer = BufWriter::with_capacity(WRITE_BUFFER_BYTES, writer);
        loop {
            let frame = match timeout(PING_EVERY, self.outbox.next()).await {
                Ok(Some(frame)) => frame,
                Ok(None) => break,
                Err(_idle) => Frame::ping(),
            };
            let mut next = Some(frame);
            while let Some(frame) = next {
                writer.write_all(&frame.head()).await?;
                writer.write_all(&frame.payload).await?;
                count(&self.tally.frames_sent);
                let bytes = u64::try_from(frame.wire_bytes()).unwrap_or(u64::MAX);
                self.bytes.sent.fetch_add(bytes, Relaxed);
                next = self.outbox.pop();
            }
            writer.flush().await?;
        }
        // A peer that does not take the closing alert must not delay this side.
        let _ = timeout(Duration::from_millis(200), writer.shutdown()).await;
        Ok(())
    }

    async fn read(
        self: &Arc<Self>,
        mut reader: impl AsyncRead + Unpin,
    ) -> Result<Infallible, Ended> {
        let mut arrived = BytesMut::with_capacity(WRITE_BUFFER_BYTES);
        loop {
            while let Some(frame) = frame::take(&mut arrived)? {
                count(&self.tally.frames_received);
                self.receive(frame)?;
            }
            arrived.reserve(WRITE_BUFFER_BYTES / 4);
            let got = timeout(SILENCE, reader.read_buf(&mut arrived))
                .await
                .map_err(|_| Ended::Silent)??;
            if got == 0 {
                return Err(Ended::Broken(io::ErrorKind::UnexpectedEof.into()));
            }
            *self.quiet.lock() = Stopwatch::start();
            self.bytes.received.fetch_add(u64::try_from(got).unwrap_or(u64::MAX), Relaxed);
        }
    }

    fn receive(self: &Arc<Self>, frame: Frame) -> Result<(), FrameError> {
        match frame.kind {
            Kind::Ping => self.reads_packed.store(frame.id & READS_PACKED != 0, Relaxed),
            Kind::OneWay if AddressBook::is_announcement(&frame) => {
                self.services.addresses.receive(self.peer, &frame.payload);
            }
            Kind::OneWay => match (Notice::read(&frame), self.services.of(frame.channel)) {
                (Some(notice), _) => self.services.notices.add(self.peer, notice),
                (None, Some(service)) => service.notify(self.peer, frame.payload),
                (None, None) => count(&self.tally.dropped),
            },
            // A measurement of the round trip waits for no service.
            Kind::Request if frame.channel == Channel::Chain && frame.payload.is_empty() => {
                self.decline(frame.channel, frame.id, Decline::new(""));
            }
            Kind::Request => self.serve(frame.channel, frame.id, frame.payload.into()),
            Kind::PackedRequest => {
                let plain = packing::unpack(&frame.payload)?;
                self.serve(frame.channel, frame.id, Payload { plain, packed: Some(frame.payload) });
            }
            Kind::PackedAnswer => self.answered(frame.id, Ok(packing::unpack(&frame.payload)?)),
            Kind::Answer => self.answered(frame.id, Ok(frame.payload)),
            Kind::Declined => {
                let reason = Decline::decode(&frame.payload, REASON_BYTES_MAX);
                self.answered(frame.id, Err(AskError::Declined { peer: self.peer, reason }));
            }
        }
        Ok(())
    }

    /// Passes an answer to its caller, if that still waits.
    fn answered(&self, id: u64, reply: Reply) {
        if let Some(caller) = self.asked.lock().remove(&id) {
            let _ = caller.send(reply);
        }
    }

    fn serve(self: &Arc<Self>, channel: Channel, id: u64, request: Payload) {
        let size = request.plain.len();
        let Some(service) = self.services.of(channel) else {
            return self.decline(channel, id, TransportError::NoService.into());
        };
        let shares = u32::try_from(1 + size / SHARE_BYTES).unwrap_or(u32::MAX);
        let Ok(share) = Arc::clone(&self.shares).try_acquire_many_owned(shares) else {
            count(&self.tally.overloaded);
            return self.decline(channel, id, TransportError::Overloaded.into());
        };
        let this = Arc::clone(self);
        let service = Arc::clone(service);
        let is_small_batch = channel == Channel::Batches && size <= SMALL_BATCH_BYTES;
        tokio::spawn(async move {
            // Stops when the connection ends before the answer is there.
            let answer = tokio::select! {
                answer = service.answer_payload(this.peer, request) => answer,
                () = this.outbox.closed() => return,
            };
            match answer {
                Ok(payload) if is_small_batch && payload.is_empty() => {
                    let frame = Frame { channel, kind: Kind::Answer, id, payload };
                    let _ = this.count_dropped(this.outbox.push_deferred(frame));
                }
                Ok(plain) if channel == Channel::Blocks && this.reads_packed.load(Relaxed) => {
                    this.reply(channel, id, packing::pack_async(plain).await);
                }
                Ok(plain) => this.reply(channel, id, plain.into()),
                Err(reason) => this.decline(channel, id, reason),
            }
            drop(share);
        });
    }

    fn reply(&self, channel: Channel, id: u64, answer: Payload) {
        let size = answer.plain.len();
        let (kind, answer) = answer.into_answer();
        match Frame::fitting(channel, kind, id, answer) {
            // A full queue counts the drop, and the caller times out.
            Some(frame) => drop(self.push(frame)),
            None => self.decline(channel, id, TransportError::AnswerTooLarge(size).into()),
        }
    }

    fn decline(&self, channel: Channel, id: u64, reason: Decline) {
        let reason = reason.encode();
        // A slice would keep all of a long reason allocated, and the queue would not count it.
        let payload = Bytes::copy_from_slice(&reason[..reason.len().min(REASON_BYTES_MAX)]);
        let _ = self.push(Frame { channel, kind: Kind::Declined, id, payload });
    }
}

struct Forget<'a> {
    asked: &'a Mutex<HashMap<u64, oneshot::Sender<Reply>>>,
    id: u64,
}

impl Drop for Forget<'_> {
    fn drop(&mut self) {
        self.asked.lock().remove(&self.id);
    }
}
