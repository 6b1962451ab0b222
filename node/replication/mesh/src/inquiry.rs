//! An inquiry: one request for certified data, on a short connection of its own.
//!
//! It serves a process that gets no connection: another process of its validator has that, or it does
//! not know the member keys of today's validators yet. The asking side accepts any key, so it must verify
//! the answer. The answering side accepts members only, and its connections stay as they are.
//!
//! Both sides negotiate `tls::INQUIRY` and exchange hellos. One frame follows in each direction.

use std::{io, time::Duration};

use bytes::Bytes;
use cairn_ledger::ids::PublicKey;
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};
use tokio_rustls::TlsConnector;

use super::{
    Channel, Hello, Identity, Peer, Service,
    frame::{self, Frame, Kind},
    hello::{self, ANY_INDEX},
    tls,
};

/// The sender of an inquiry that is no peer any more. See [`Mesh::allow_inquiries`](super::Mesh::allow_inquiries).
pub const FORMER_MEMBER: Peer = Peer::MAX;

/// How long the answering side keeps the connection.
const SERVED_WITHIN: Duration = Duration::from_secs(30);

/// Bytes of a request's frame are below this.
const REQUEST_BYTES_MAX: usize = 1024;

/// The answer to an inquiry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InquiryAnswer {
    /// The key that the answering process has proved. It may be anybody's.
    pub member_key: PublicKey,
    /// The answer of its service for [`Channel::Blocks`].
    pub bytes: Bytes,
}

/// Sends a request to the process at an address.
pub(super) async fn ask(
    identity: &Identity,
    hello: Hello,
    address: &str,
    request: Bytes,
) -> io::Result<InquiryAnswer> {
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let connector = TlsConnector::from(identity.client(None, Some(tls::INQUIRY)));
    let mut stream = connector.connect(tls::any_name(), stream).await?;
    let session = stream.get_ref().1;
    // An earlier program would take a hello for a new connection.
    let member_key = tls::key_of(session).filter(|_| tls::is_inquiry(session));
    let member_key = member_key.ok_or_else(|| io::Error::other("it answers no inquiries"))?;
    exchange_hello(&mut stream, hello).await?;
    let request = Frame::fitting(Channel::Blocks, Kind::Request, 0, request);
    request.ok_or(io::ErrorKind::InvalidInput)?.write(&mut stream).await?;
    match frame::read(&mut stream, usize::MAX).await {
        Some(Frame { kind: Kind::Answer, payload: bytes, .. }) => {
            Ok(InquiryAnswer { member_key, bytes })
        }
        _ => Err(io::Error::other("it gave no answer")),
    }
}

/// Answers the request on an accepted connection. A declined request closes it without an answer.
pub(super) async fn answer(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    hello: Hello,
    from: Peer,
    service: &dyn Service,
) {
    let answer = async {
        exchange_hello(&mut stream, hello).await.ok()?;
        let request = frame::read(&mut stream, REQUEST_BYTES_MAX).await?;
        let answer = service.answer(from, request.payload).await.ok()?;
        Frame::fitting(Channel::Blocks, Kind::Answer, 0, answer)?.write(&mut stream).await.ok()?;
        stream.shutdown().await.ok()
    };
    let _ = timeout(SERVED_WITHIN, answer).await;
}

/// Compares chain and version. The sides may count different validators, and neither votes here.
pub(super) async fn exchange_hello(
    stream: &mut (impl AsyncRead + AsyncWrite + Unpin),
    hello: Hello,
) -> io::Result<()> {
    let mine = Hello { version: hello::VERSION, index: ANY_INDEX, ..hello };
    hello::exchange(stream, &mine, ANY_INDEX).await.map(drop).map_err(io::Error::other)
}
