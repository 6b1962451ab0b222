//! Reads and writes one connection, with or without TLS.
//!
//! It limits how long a client may take for the head of a request, and how long it may block a write. It also lets the
//! client read the last response before the connection ends.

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
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The transport of a connection.
pub(super) enum Transport {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

impl Transport {
    /// Ends the connection after its last response. Closing it while the client sends would reset it,
    /// and the client could lose the response; so what the client still sends is read and discarded.
    pub(super) async fn close_gracefully(self) {
        let _ = match self {
            Self::Plain(stream) => timeout(CLOSE_TIMEOUT, discard_input(stream)).await,
            Self::Tls(stream) => timeout(CLOSE_TIMEOUT, discard_input(stream)).await,
        };
    }
}

async fn discard_input(mut stream: impl AsyncRead + AsyncWrite + Unpin) {
    let mut discarded = vec![0; 8 * 1024];
    let _ = stream.shutdown().await;
    while let Ok(1..) = stream.read(&mut discarded).await {}
}

/// A connection with its slot. Upgraded connections, such as WebSockets, keep both.
pub(super) struct Socket {
    /// It is an `Option` only so that `drop` can take it.
    transport: Option<Transport>,
    limits: ServerLimits,
    /// Runs from the first byte of a request's head. It stops when the request is in progress, or a response is
    /// written.
    head_timer: Option<Pin<Box<Sleep>>>,
    /// Runs while a write waits for the client to read.
    write_timer: Option<Pin<Box<Sleep>>>,
    /// The unwritten rest of a response that replaces hyper's: see [`heads`].
    replacement: Vec<u8>,
    is_closed_by_client: bool,
    /// Gets the transport when the socket is dropped before the client has closed the connection.
    transport_sender: Option<oneshot::Sender<Transport>>,
    slot: Arc<ConnectionSlot>,
}

impl Socket {
    pub(super) fn new(
        transport: Transport,
        limits: ServerLimits,
        slot: Arc<ConnectionSlot>,
        transport_sender: oneshot::Sender<Transport>,
    ) -> Self {
        Self {
            transport: Some(transport),
            limits,
            head_timer: None,
            write_timer: None,
            replacement: Vec::new(),
            is_closed_by_client: false,
            transport_sender: Some(transport_sender),
            slot,
        }
    }

    fn transport(&mut self) -> &mut Transport {
        self.transport.as_mut().expect("it is taken only on drop")
    }

    /// Starts the timer at the first bytes of a head. Bytes that arrive during a request belong to its body.
    fn on_bytes_received(&mut self) {
        if self.slot.is_busy() {
            self.head_timer = None;
        } else if self.head_timer.is_none() {
            self.head_timer = Some(Box::pin(sleep(self.limits.head_timeout)));
        }
    }

    /// Fails a pending read when the head of a request takes too long.
    fn poll_head_timeout(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.slot.is_busy() {
            self.head_timer = None;
        }
        let Some(timer) = &mut self.head_timer else { return Poll::Pending };
        ready!(timer.as_mut().poll(cx));
        Poll::Ready(Err(io::Error::new(
            io::ErrorKind::TimedOut,
            "the head of a request is too slow",
        )))
    }

    /// Passes on the result of a write, but fails one that has been pending for too long.
    fn limit_write<T>(
        &mut self,
        cx: &mut Context<'_>,
        written: Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        if written.is_ready() {
            self.write_timer = None;
            return written;
        }
        let timeout = self.limits.write_timeout;
        let timer = self.write_timer.get_or_insert_with(|| Box::pin(sleep(timeout)));
        ready!(timer.as_mut().poll(cx));
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the other side does not read")))
    }

    fn write_bytes(&mut self, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.head_timer = None;
        let written = match self.transport() {
            Transport::Plain(stream) => Pin::new(stream).poll_write(cx, bytes),
            Transport::Tls(stream) => Pin::new(stream).poll_write(cx, bytes),
        };
        self.limit_write(cx, written)
    }

    /// Writes the rest of a replacement response, if there is one.
    fn write_replacement(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.replacement.is_empty() {
            // The bytes leave `self` for the call, because `write_bytes` borrows all of it.
            let replacement = std::mem::take(&mut self.replacement);
            let result = self.write_bytes(cx, &replacement);
            self.replacement = replacement;
            let written = ready!(result)?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.replacement.drain(..written);
        }
        Poll::Ready(Ok(()))
    }

    /// If the bytes are hyper's response to an invalid head, it queues a replacement and returns true.
    fn try_replace(&mut self, bytes: &[u8]) -> bool {
        let Some(response) = heads::replacement_response(bytes, &self.limits) else { return false };
        self.replacement.extend(response);
        true
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        let sender = self.transport_sender.take();
        let transport = self.transport.take();
        if !self.is_closed_by_client
            && let Some(sender) = sender
            && let Some(transport) = transport
        {
            // The receiver is gone after an eviction, or when the server stops. The connection then closes at once.
            let _ = sender.send(transport);
        }
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let filled_before = buffer.filled().len();
        let result = match self.transport() {
            Transport::Plain(stream) => Pin::new(stream).poll_read(cx, buffer),
            Transport::Tls(stream) => Pin::new(stream).poll_read(cx, buffer),
        };
        let Poll::Ready(result) = result else { return self.poll_head_timeout(cx) };
        if result.is_ok() && buffer.filled().len() > filled_before {
            self.on_bytes_received();
        } else {
            // A failed read, or one without bytes, means the end of the input, unless the buffer had no room.
            self.is_closed_by_client = buffer.remaining() > 0;
        }
        Poll::Ready(result)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.write_replacement(cx))?;
        if self.try_replace(bytes) {
            return Poll::Ready(Ok(bytes.len()));
        }
        self.write_bytes(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.write_replacement(cx))?;
        // hyper's response to an invalid head has no body, so it is a single slice.
        if let [bytes] = slices
            && self.try_replace(bytes)
        {
            return Poll::Ready(Ok(bytes.len()));
        }
        self.head_timer = None;
        let written = match self.transport() {
            Transport::Plain(stream) => Pin::new(stream).poll_write_vectored(cx, slices),
            Transport::Tls(stream) => Pin::new(stream).poll_write_vectored(cx, slices),
        };
        self.limit_write(cx, written)
    }

    fn is_write_vectored(&self) -> bool {
        match &self.transport {
            Some(Transport::Plain(stream)) => stream.is_write_vectored(),
            Some(Transport::Tls(stream)) => stream.is_write_vectored(),
            None => false,
        }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.write_replacement(cx))?;
        let flushed = match self.transport() {
            Transport::Plain(stream) => Pin::new(stream).poll_flush(cx),
            Transport::Tls(stream) => Pin::new(stream).poll_flush(cx),
        };
        self.limit_write(cx, flushed)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.write_replacement(cx))?;
        let shut_down = match self.transport() {
            Transport::Plain(stream) => Pin::new(stream).poll_shutdown(cx),
            Transport::Tls(stream) => Pin::new(stream).poll_shutdown(cx),
        };
        self.limit_write(cx, shut_down)
    }
}
