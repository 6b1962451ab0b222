//! Reads and writes one connection, with or without TLS. Limits how long the client may take for the
//! head of a request and block writes, and lets it read the last response before the connection ends.

use std::{
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf},
    net::TcpStream,
    sync::oneshot,
    time::{Sleep, sleep, timeout},
};
use tokio_rustls::server::TlsStream;

use super::{ServerLimits, heads, slots::ConnectionSlot};

/// How long a client may send after the last response.
const END_TIMEOUT: Duration = Duration::from_secs(5);

/// The transport of a connection.
pub(super) enum Wire {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

impl Wire {
    /// Ends the connection after its last response. Closing it while the client sends would reset it,
    /// and the client could lose the response; so what the client still sends is read and discarded.
    pub(super) async fn end(self) {
        let _ = match self {
            Self::Plain(stream) => timeout(END_TIMEOUT, discard(stream)).await,
            Self::Tls(stream) => timeout(END_TIMEOUT, discard(stream)).await,
        };
    }
}

async fn discard(mut stream: impl AsyncRead + AsyncWrite + Unpin) {
    let mut discarded = vec![0; 8 * 1024];
    let _ = stream.shutdown().await;
    while let Ok(1..) = stream.read(&mut discarded).await {}
}

/// A connection with its slot. Upgraded connections, such as WebSockets, keep both.
pub(super) struct Socket {
    /// `None` only while it is dropped.
    wire: Option<Wire>,
    limits: ServerLimits,
    /// Runs from the first byte of a request's head to the first byte of the response.
    head: Option<Pin<Box<Sleep>>>,
    /// Runs while a write waits for the client to read.
    waiting: Option<Pin<Box<Sleep>>>,
    /// The rest of an answer to an invalid head.
    answer: Vec<u8>,
    /// Whether the client has ended the connection.
    ended: bool,
    /// Takes the transport if the server ends the connection before the client does.
    unread: Option<oneshot::Sender<Wire>>,
    slot: Arc<ConnectionSlot>,
}

impl Socket {
    pub(super) fn new(
        wire: Wire,
        limits: ServerLimits,
        slot: Arc<ConnectionSlot>,
        unread: oneshot::Sender<Wire>,
    ) -> Self {
        let head = None;
        let waiting = None;
        let answer = Vec::new();
        let unread = Some(unread);
        Self { wire: Some(wire), limits, head, waiting, answer, ended: false, unread, slot }
    }

    fn wire(&mut self) -> &mut Wire {
        self.wire.as_mut().expect("it is taken only on drop")
    }

    /// Fails a read when the head of a request takes too long.
    fn limit_head(&mut self, cx: &mut Context<'_>, received: bool) -> Poll<io::Result<()>> {
        if self.slot.is_busy() {
            self.head = None;
        } else if received {
            let limit = self.limits.head_timeout;
            self.head.get_or_insert_with(|| Box::pin(sleep(limit)));
        } else if let Some(head) = &mut self.head {
            ready!(head.as_mut().poll(cx));
            let error =
                io::Error::new(io::ErrorKind::TimedOut, "the head of a request is too slow");
            return Poll::Ready(Err(error));
        }
        Poll::Pending
    }

    /// Fails a write that has waited for too long.
    fn bounded<T>(
        &mut self,
        cx: &mut Context<'_>,
        written: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if written.is_ready() {
            self.waiting = None;
            return written;
        }
        let timeout = self.limits.write_timeout;
        let waiting = self.waiting.get_or_insert_with(|| Box::pin(sleep(timeout)));
        ready!(waiting.as_mut().poll(cx));
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the other side does not read")))
    }

    fn write_bytes(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.head = None;
        let written = match self.wire() {
            Wire::Plain(stream) => Pin::new(stream).poll_write(cx, bytes),
            Wire::Tls(stream) => Pin::new(stream).poll_write(cx, bytes),
        };
        self.bounded(cx, written)
    }

    /// Writes the rest of an answer to an invalid head.
    fn write_answer(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.answer.is_empty() {
            let answer = std::mem::take(&mut self.answer);
            let written = self.write_bytes(cx, &answer);
            self.answer = answer;
            match ready!(written)? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => drop(self.answer.drain(..written)),
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Replaces hyper's answer to an invalid head, which has no body, by one that names the cause.
    fn replaces(&mut self, bytes: &[u8]) -> bool {
        let answer = heads::replacement_response(bytes, &self.limits);
        let replaces = answer.is_some();
        self.answer.extend(answer.into_iter().flatten());
        replaces
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        if let (false, Some(unread), Some(wire)) =
            (self.ended, self.unread.take(), self.wire.take())
        {
            let _ = unread.send(wire);
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = match self.wire() {
            Wire::Plain(stream) => Pin::new(stream).poll_read(cx, buffer),
            Wire::Tls(stream) => Pin::new(stream).poll_read(cx, buffer),
        };
        let received = buffer.filled().len() > before;
        match read {
            Poll::Pending => self.limit_head(cx, false),
            Poll::Ready(Ok(())) if received => {
                let _ = self.limit_head(cx, true);
                read
            }
            Poll::Ready(_) => {
                self.ended = buffer.remaining() > 0;
                read
            }
        }
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.write_answer(cx))?;
        if self.replaces(bytes) {
            return Poll::Ready(Ok(bytes.len()));
        }
        self.write_bytes(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.write_answer(cx))?;
        if let [bytes] = slices
            && self.replaces(bytes)
        {
            return Poll::Ready(Ok(bytes.len()));
        }
        self.head = None;
        let written = match self.wire() {
            Wire::Plain(stream) => Pin::new(stream).poll_write_vectored(cx, slices),
            Wire::Tls(stream) => Pin::new(stream).poll_write_vectored(cx, slices),
        };
        self.bounded(cx, written)
    }

    fn is_write_vectored(&self) -> bool {
        match &self.wire {
            Some(Wire::Plain(stream)) => stream.is_write_vectored(),
            Some(Wire::Tls(stream)) => stream.is_write_vectored(),
            None => false,
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.write_answer(cx))?;
        let flushed = match self.wire() {
            Wire::Plain(stream) => Pin::new(stream).poll_flush(cx),
            Wire::Tls(stream) => Pin::new(stream).poll_flush(cx),
        };
        self.bounded(cx, flushed)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.write_answer(cx))?;
        let shut = match self.wire() {
            Wire::Plain(stream) => Pin::new(stream).poll_shutdown(cx),
            Wire::Tls(stream) => Pin::new(stream).poll_shutdown(cx),
        };
        self.bounded(cx, shut)
    }
}
