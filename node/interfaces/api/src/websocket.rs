//! Event streams over WebSockets (RFC 6455): one text message for each event, pings when the client
//! sends nothing, and a close frame with the reason when it is disconnected.
//!
//! Messages of clients are read, because pings and close frames are among them, and otherwise
//! ignored.

use std::{error::Error as _, pin::Pin, time::Duration};

use axum::{
    extract::ws::{CloseFrame, Message, Utf8Bytes, WebSocket, WebSocketUpgrade, close_code},
    response::Response,
};
use bytes::Bytes;
use futures_util::SinkExt as _;
use tokio::time::{Instant, Sleep, sleep, timeout};
use tungstenite::error::CapacityError;

use super::stream_stop::StreamStop;
use cairn_query::streams::{
    DisconnectReason, EventStream, Portion, StreamLimits, StreamUpdate, events,
};

const LOG_TARGET: &str = "cairn_node::api::websocket";

/// Maximum size of a client's message in bytes. Control frames are smaller.
const MESSAGE_BYTES_MAX: usize = 4 * 1024;

/// Bytes that are buffered before they are written to the socket.
const WRITE_BUFFER_BYTES: usize = 8 * 1024;

/// Time limit for the closing handshake.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The format of a stream's messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MessageFormat {
    /// BigchainDB 2.2.2: committed transactions only. Clients that are too far behind are
    /// disconnected.
    V1,
    /// API v2: all events, and the position while there are none.
    V2,
}

impl MessageFormat {
    fn messages(self, portion: &Portion) -> Vec<Bytes> {
        match self {
            Self::V1 => portion.frames().collect(),
            Self::V2 => portion.json().collect(),
        }
    }
}

/// Accepts the WebSocket and sends events until the client, the stream or the server ends it.
pub(super) fn serve_stream(
    upgrade: WebSocketUpgrade,
    event_stream: EventStream,
    format: MessageFormat,
    stop: StreamStop,
) -> Response {
    let bounded = upgrade
        .read_buffer_size(MESSAGE_BYTES_MAX)
        .write_buffer_size(WRITE_BUFFER_BYTES)
        .max_message_size(MESSAGE_BYTES_MAX)
        .max_frame_size(MESSAGE_BYTES_MAX);
    bounded.on_upgrade(move |socket| async move {
        let limits = event_stream.limits();
        StreamConnection { socket, format, limits, idle: IdleTimer::new(limits.silence) }
            .run(event_stream, stop)
            .await;
    })
}

/// Whether a message exceeds [`MESSAGE_BYTES_MAX`].
fn is_too_long(error: &axum::Error) -> bool {
    let cause = error.source().and_then(|cause| cause.downcast_ref());
    matches!(cause, Some(tungstenite::Error::Capacity(CapacityError::MessageTooLong { .. })))
}

/// Why a stream ended.
enum StreamEnd {
    /// The client closed it or disconnected.
    Disconnected,
    /// This server serves no streams any more, for this reason.
    Stopping(&'static str),
    /// The server disconnected the client.
    ByServer(DisconnectReason),
    /// The client violated the protocol.
    ProtocolError,
    /// The client sent a message that is too long.
    TooLong,
}

struct StreamConnection {
    socket: WebSocket,
    format: MessageFormat,
    limits: StreamLimits,
    idle: IdleTimer,
}

impl StreamConnection {
    async fn run(mut self, mut event_stream: EventStream, stop: StreamStop) {
        let end = self.send_events(&mut event_stream, &stop).await;
        match end {
            StreamEnd::Disconnected => {
                // Completes the closing handshake if the client is still connected.
                drop(event_stream);
                let _ = timeout(CLOSE_TIMEOUT, self.socket.close()).await;
            }
            StreamEnd::Stopping(why) => self.close(close_code::AWAY, why).await,
            StreamEnd::ProtocolError => {
                let why = "only messages that conform to RFC 6455 are accepted";
                self.close(close_code::PROTOCOL, why).await;
            }
            StreamEnd::TooLong => {
                let why = "only messages of at most 4096 bytes are accepted";
                self.close(close_code::SIZE, why).await;
            }
            StreamEnd::ByServer(why) => {
                event_stream.end(why);
                let (code, text) = match why {
                    DisconnectReason::Slow => {
                        (close_code::POLICY, "too slow: what was sent was not read")
                    }
                    DisconnectReason::Behind => {
                        (close_code::POLICY, "too slow: too many blocks behind")
                    }
                    DisconnectReason::Silent => (close_code::POLICY, "no answer to a ping"),
                    DisconnectReason::ReadError => (close_code::ERROR, "a block could not be read"),
                };
                self.close(code, text).await;
            }
        }
    }

    async fn send_events(
        &mut self,
        event_stream: &mut EventStream,
        stop: &StreamStop,
    ) -> StreamEnd {
        if self.format == MessageFormat::V2 {
            let here = events::progress_json(event_stream.last_passed());
            if let Err(end) = self.send(vec![here]).await {
                return end;
            }
        }
        loop {
            let result = tokio::select! {
                biased;
                why = stop.reason() => Err(StreamEnd::Stopping(why)),
                message = self.socket.recv() => match message {
                    Some(Ok(Message::Close(_))) | None => Err(StreamEnd::Disconnected),
                    Some(Ok(_)) => {
                        self.idle.reset();
                        Ok(())
                    }
                    Some(Err(error)) if is_too_long(&error) => Err(StreamEnd::TooLong),
                    Some(Err(_)) => Err(StreamEnd::ProtocolError),
                },
                () = self.idle.expired() => self.ping().await,
                next_update = event_stream.next_update() => match next_update {
                    Ok(next_update) => self.send_update(next_update, event_stream).await,
                    Err(error) => {
                        tracing::warn!(target: LOG_TARGET, %error, "a stream ended");
                        Err(StreamEnd::ByServer(DisconnectReason::ReadError))
                    }
                },
            };
            if let Err(end) = result {
                return end;
            }
        }
    }

    async fn send_update(
        &mut self,
        next_update: StreamUpdate,
        event_stream: &EventStream,
    ) -> Result<(), StreamEnd> {
        match (next_update, self.format) {
            (StreamUpdate::Events(_), MessageFormat::V1)
                if event_stream.blocks_behind() > self.limits.behind =>
            {
                Err(StreamEnd::ByServer(DisconnectReason::Behind))
            }
            (StreamUpdate::Events(portion), format) => self.send(format.messages(&portion)).await,
            (StreamUpdate::Progress(at), MessageFormat::V2) => {
                self.send(vec![events::progress_json(at)]).await
            }
            (StreamUpdate::Progress(_), MessageFormat::V1) => Ok(()),
        }
    }

    async fn ping(&mut self) -> Result<(), StreamEnd> {
        if self.idle.pinged {
            return Err(StreamEnd::ByServer(DisconnectReason::Silent));
        }
        self.idle.start_ping();
        self.with_timeout(async |socket: &mut WebSocket| {
            socket.send(Message::Ping(Bytes::new())).await
        })
        .await
    }

    async fn send(&mut self, messages: Vec<Bytes>) -> Result<(), StreamEnd> {
        self.with_timeout(async |socket: &mut WebSocket| {
            for message in messages {
                let text = Utf8Bytes::try_from(message).map_err(axum::Error::new)?;
                socket.feed(Message::Text(text)).await?;
            }
            socket.flush().await
        })
        .await
    }

    /// Writes to the socket, with a time limit.
    async fn with_timeout(
        &mut self,
        write: impl AsyncFnOnce(&mut WebSocket) -> Result<(), axum::Error>,
    ) -> Result<(), StreamEnd> {
        match timeout(self.limits.write_timeout, write(&mut self.socket)).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => Err(StreamEnd::Disconnected),
            Err(_) => Err(StreamEnd::ByServer(DisconnectReason::Slow)),
        }
    }

    /// Sends a close frame with the reason, and waits shortly for the client's.
    async fn close(&mut self, code: u16, why: &'static str) {
        let frame = CloseFrame { code, reason: Utf8Bytes::from_static(why) };
        let both = async {
            self.socket.send(Message::Close(Some(frame))).await?;
            while let Some(Ok(_)) = self.socket.recv().await {}
            Ok::<(), axum::Error>(())
        };
        let _ = timeout(CLOSE_TIMEOUT, both).await;
    }
}

/// Measures how long a client has sent nothing.
struct IdleTimer {
    most: Duration,
    pinged: bool,
    timer: Pin<Box<Sleep>>,
}

impl IdleTimer {
    fn new(most: Duration) -> Self {
        Self { most, pinged: false, timer: Box::pin(sleep(most)) }
    }

    fn reset(&mut self) {
        self.pinged = false;
        self.timer.as_mut().reset(Instant::now() + self.most);
    }

    fn start_ping(&mut self) {
        self.reset();
        self.pinged = true;
    }

    async fn expired(&mut self) {
        self.timer.as_mut().await;
    }
}
