//! The connection of an observer to a validator's port. The observer asks and the validator answers.
//!
//! An observer is no peer: it has no index, gets no broadcast, and keeps its connection across epochs.
//! Both sides negotiate `tls::OBSERVER`. The validator sends one byte that accepts or refuses the
//! connection, hellos follow, and then frames. The observer accepts any key, and judges it by its chain.

use std::{collections::HashMap, io, sync::Arc, time::Duration};

use bytes::{Bytes, BytesMut};
use cairn_ledger::{
    ids::{ChainId, PublicKey},
    limits::BATCH_BYTES_MAX,
};
use rustls::AlertDescription;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
    sync::{mpsc, oneshot},
    task::JoinSet,
    time::timeout,
};
use tokio_rustls::{TlsConnector, server};

use super::{
    Channel, Decline, Hello, Identity, SharedCredential,
    counters::Tally,
    frame::{self, Frame, Kind},
    hello::{ANY_INDEX, VERSION},
    inquiry::exchange_hello,
    packing::{self, READS_PACKED},
    tls,
};

const HANDSHAKE: Duration = Duration::from_secs(5);

/// Either side closes a connection without bytes for this long. An observer asks several times a second.
const SILENCE: Duration = Duration::from_secs(10);

/// The time that an observer has to read one answer.
const WRITTEN_WITHIN: Duration = Duration::from_secs(60);

/// A validator reads no further request of a connection while so many have no answer.
const REQUESTS_MAX: usize = 32;

/// The size of the largest request, which has transactions.
const REQUEST_BYTES_MAX: usize = BATCH_BYTES_MAX;

/// Longest reason of a declined request that is kept, in bytes.
const REASON_BYTES_MAX: usize = 256;

const ACCEPTED: u8 = 0;

/// Takes the connections of observers at a validator.
pub trait ObserverService: Send + Sync + 'static {
    /// The admitted keys.
    fn keys(&self) -> Vec<PublicKey>;

    /// Serves or refuses a connection, in a task of its own. The key may be that of a peer.
    fn accept(self: Arc<Self>, key: PublicKey, connection: ObserverConnection);
}

/// Why a validator refuses an observer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[repr(u8)]
pub enum ObserverRefusal {
    /// Its chain does not admit the key.
    #[error("it does not admit the key of this observer")]
    NotAdmitted = 1,
    /// A limit of connections is reached.
    #[error("it has the most connections that this key, its member, or all observers may have")]
    Full = 2,
}

/// The validator's end, after the TLS handshake.
pub struct ObserverConnection {
    pub(super) stream: server::TlsStream<TcpStream>,
    pub(super) hello: Hello,
}

impl ObserverConnection {
    /// Sends the reason, and closes the connection.
    pub async fn refuse(mut self, why: ObserverRefusal) {
        let refuse = async {
            self.stream.write_u8(why as u8).await?;
            self.stream.shutdown().await
        };
        let _ = timeout(HANDSHAKE, refuse).await;
    }

    /// Answers requests until the connection ends. A [`Decline`] is sent to the observer.
    pub async fn serve<F>(self, answer: impl Fn(Bytes) -> F) -> io::Result<()>
    where
        F: Future<Output = Result<Bytes, Decline>> + Send + 'static,
    {
        let Self { mut stream, hello } = self;
        stream.write_u8(ACCEPTED).await?;
        timeout(HANDSHAKE, exchange_hello(&mut stream, hello)).await??;
        let mut arrived = BytesMut::new();
        let mut answers = JoinSet::new();
        loop {
            let has_room = answers.len() < REQUESTS_MAX;
            tokio::select! {
                request = next_frame(&mut stream, &mut arrived, REQUEST_BYTES_MAX), if has_room => {
                    let Frame { kind: Kind::Request, id, payload, .. } = request? else {
                        return Err(io::Error::other("it sent something else than a request"));
                    };
                    answers.spawn(answer_to(id, answer(payload)));
                }
                Some(answered) = answers.join_next() => {
                    let (id, (kind, bytes)) = answered?;
                    send(&mut stream, kind, id, bytes).await?;
                }
            }
        }
    }
}

/// The id, the kind and the payload of the frame that answers a request.
async fn answer_to(
    id: u64,
    answer: impl Future<Output = Result<Bytes, Decline>>,
) -> (u64, (Kind, Bytes)) {
    let frame = match answer.await {
        Ok(plain) if id & READS_PACKED != 0 => packing::pack_async(plain).await.into_answer(),
        Ok(plain) => (Kind::Answer, plain),
        Err(why) => (Kind::Declined, why.encode()),
    };
    (id, frame)
}

/// Why an observer has no connection.
#[derive(Debug, thiserror::Error)]
pub enum DialError {
    /// The validator refuses it.
    #[error(transparent)]
    Refused(ObserverRefusal),
    /// No validator of this chain that serves observers answers.
    #[error(transparent)]
    Unreachable(io::Error),
}

impl From<io::Error> for DialError {
    fn from(error: io::Error) -> Self {
        match error.get_ref().and_then(|inner| inner.downcast_ref()) {
            Some(rustls::Error::AlertReceived(AlertDescription::AccessDenied)) => {
                Self::Refused(ObserverRefusal::NotAdmitted)
            }
            Some(rustls::Error::AlertReceived(AlertDescription::NoApplicationProtocol)) => {
                Self::Unreachable(io::Error::other(TOO_OLD))
            }
            Some(rustls::Error::InvalidMessage(_)) => {
                Self::Unreachable(io::Error::other("it is not the mesh port of a validator"))
            }
            _ => Self::Unreachable(error),
        }
    }
}

const TOO_OLD: &str = "it is no mesh port, or its version serves no observers";

/// Why a request of an observer has no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SourceError {
    /// No answer came in time, or there is no connection.
    #[error("it has not answered")]
    Silent,
    /// The source declined the request, or its packed answer is malformed.
    #[error("{0}")]
    Declined(Decline),
}

type Reply = oneshot::Sender<Result<Bytes, Decline>>;

/// The observer's end. The connection ends with the last clone.
#[derive(Clone, Debug)]
pub struct SourceConnection {
    /// The key that the other side has proved. It may be anybody's.
    pub member_key: PublicKey,
    requests: mpsc::Sender<(Bytes, Reply)>,
}

impl SourceConnection {
    /// Connects to the mesh port at an address.
    pub async fn dial(
        address: &str,
        chain: ChainId,
        credential: SharedCredential,
    ) -> Result<Self, DialError> {
        let identity = Identity::new(credential, chain, Arc::new(Tally::new()));
        let connector = TlsConnector::from(identity.client(None, Some(tls::OBSERVER)));
        let dial = async {
            let stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            let mut stream = connector.connect(tls::any_name(), stream).await?;
            let session = stream.get_ref().1;
            let member_key = tls::key_of(session).filter(|_| tls::is_observer(session));
            let member_key = member_key.ok_or_else(|| io::Error::other(TOO_OLD))?;
            match stream.read_u8().await? {
                ACCEPTED => {}
                byte if byte == ObserverRefusal::Full as u8 => {
                    return Err(DialError::Refused(ObserverRefusal::Full));
                }
                _ => return Err(DialError::Refused(ObserverRefusal::NotAdmitted)),
            }
            let hello = Hello { version: VERSION, chain, index: ANY_INDEX, incarnation: 0 };
            exchange_hello(&mut stream, hello).await?;
            let (requests, queue) = mpsc::channel(REQUESTS_MAX);
            tokio::spawn(exchange(stream, queue));
            Ok(Self { member_key, requests })
        };
        timeout(HANDSHAKE, dial).await.map_err(io::Error::from)?
    }

    /// Sends a request and waits for the answer.
    pub async fn ask(&self, request: Bytes, within: Duration) -> Result<Bytes, SourceError> {
        let (reply, answer) = oneshot::channel();
        let ask = async {
            self.requests.send((request, reply)).await.ok()?;
            answer.await.ok()
        };
        match timeout(within, ask).await {
            Ok(Some(answer)) => answer.map_err(SourceError::Declined),
            Ok(None) | Err(_) => Err(SourceError::Silent),
        }
    }
}

/// Writes requests and passes answers to their callers, until the connection ends.
async fn exchange(
    stream: impl AsyncRead + AsyncWrite,
    mut queue: mpsc::Receiver<(Bytes, Reply)>,
) -> io::Result<()> {
    let (mut reader, mut writer) = tokio::io::split(stream);
    let asked = parking_lot::Mutex::new(HashMap::<u64, Reply>::new());
    let write = async {
        for id in READS_PACKED.. {
            let Some((request, reply)) = queue.recv().await else { break };
            asked.lock().retain(|_, caller| !caller.is_closed());
            asked.lock().insert(id, reply);
            send(&mut writer, Kind::Request, id, request).await?;
        }
        io::Result::Ok(())
    };
    let read = async {
        let mut arrived = BytesMut::new();
        loop {
            let Frame { kind, id, payload, .. } =
                next_frame(&mut reader, &mut arrived, usize::MAX).await?;
            let Some(caller) = asked.lock().remove(&id) else { continue };
            let _ = caller.send(match kind {
                Kind::Answer => Ok(payload),
                Kind::PackedAnswer => packing::unpack(&payload).map_err(Decline::from),
                _ => Err(Decline::decode(&payload, REASON_BYTES_MAX)),
            });
        }
    };
    tokio::select! {
        ended = write => ended,
        ended = read => ended,
    }
}

async fn send(
    stream: &mut (impl AsyncWrite + Unpin),
    kind: Kind,
    id: u64,
    payload: Bytes,
) -> io::Result<()> {
    let frame = Frame::fitting(Channel::Blocks, kind, id, payload);
    let frame = frame.ok_or(io::ErrorKind::InvalidInput)?;
    // A small frame leaves in one packet.
    timeout(WRITTEN_WITHIN, frame.write(&mut tokio::io::BufWriter::new(stream))).await?
}

/// Fails if `most` bytes do not complete the frame. Nothing is lost if the call is cancelled.
async fn next_frame(
    stream: &mut (impl AsyncRead + Unpin),
    arrived: &mut BytesMut,
    most: usize,
) -> io::Result<Frame> {
    loop {
        if let Some(frame) = frame::take(arrived).map_err(io::Error::other)? {
            return Ok(frame);
        }
        if arrived.len() >= most {
            return Err(io::Error::other("its request is too large"));
        }
        if timeout(SILENCE, stream.read_buf(arrived)).await?? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_observer_asks_for_packed_answers_and_an_earlier_one_gets_plain_ones() {
        let plain = packing::tests::payload(3);
        let answer = || std::future::ready(Ok(plain.clone()));
        assert_eq!(answer_to(1, answer()).await, (1, (Kind::Answer, plain.clone())));

        let (here, mut there) = tokio::io::duplex(64 * 1024);
        let (requests, queue) = mpsc::channel(1);
        tokio::spawn(exchange(here, queue));
        let mut arrived = BytesMut::new();
        for lies in [false, true] {
            let (reply, answered) = oneshot::channel();
            requests.send((Bytes::new(), reply)).await.unwrap();
            let request = next_frame(&mut there, &mut arrived, usize::MAX).await.unwrap();
            let (id, (kind, bytes)) = answer_to(request.id, answer()).await;
            assert_eq!(kind, Kind::PackedAnswer);
            send(&mut there, kind, id, bytes.slice(usize::from(lies)..)).await.unwrap();
            assert_eq!(answered.await.unwrap().ok(), (!lies).then(|| plain.clone()));
        }
    }
}
