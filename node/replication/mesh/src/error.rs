//! Why a request has no answer.
//!
//! Each service has an error type for the requests that it declines. The wire carries only the message of such an
//! error, as a [`Decline`].

use std::{error::Error, fmt};

use bytes::Bytes;

use super::Peer;

/// Why a request to a peer has no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AskError {
    /// There is no connection, or its queue is full: the request was not sent.
    #[error("validator {0} is not connected")]
    Disconnected(Peer),
    /// No answer came in time, or the connection broke: the peer may have acted on the request.
    #[error("validator {0} did not answer in time")]
    Silent(Peer),
    /// The peer declined the request.
    #[error("validator {peer} answered: {reason}")]
    Declined {
        /// The receiver of the request.
        peer: Peer,
        /// The peer's own statement, which may be false.
        reason: Decline,
    },
}

/// The reason of a declined request, in the form in which it crosses the wire.
///
/// `?` converts any error into it. It is no [`Error`] itself, because that conversion would then overlap with
/// `From<T> for T`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decline(String);

impl Decline {
    /// Declines with a message that has no error type.
    pub fn new(message: impl Into<String>) -> Self {
        Self(message.into())
    }

    /// Whether the peer has sent this error. The message of such an error is part of the protocol, and must not change.
    pub fn is(&self, error: impl Error) -> bool {
        *self == Self::from(error)
    }

    /// Reads the payload of a frame, up to `max_bytes`.
    pub(super) fn decode(payload: &[u8], max_bytes: usize) -> Self {
        let kept = &payload[..payload.len().min(max_bytes)];
        Self(String::from_utf8_lossy(kept).into_owned())
    }

    /// The payload of a frame.
    pub(super) fn encode(self) -> Bytes {
        self.0.into()
    }
}

impl<E: Error> From<E> for Decline {
    fn from(error: E) -> Self {
        Self(error.to_string())
    }
}

impl fmt::Display for Decline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}
