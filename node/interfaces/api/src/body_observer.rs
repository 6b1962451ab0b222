//! Observes the body of a response: how many bytes were sent, and when it is complete.

use std::{
    pin::Pin,
    task::{Context, Poll, ready},
};

use axum::body::{Body, Bytes, HttpBody};
use hyper::body::{Frame, SizeHint};

/// Observes a body. It is dropped with the body, whether that was sent completely or not.
pub(super) trait BodyObserver: Send + Unpin + 'static {
    /// Called for each chunk with its size in bytes.
    fn sent(&mut self, _bytes: usize) {}
    /// Called when the body is complete.
    fn whole(&mut self) {}
}

/// Wraps a body, so that `body_observer` observes it.
pub(super) fn observed<W: BodyObserver>(body: Body, mut body_observer: W) -> Body {
    if body.is_end_stream() {
        body_observer.whole();
    }
    Body::new(ObservedBody { body, body_observer })
}

struct ObservedBody<W> {
    body: Body,
    body_observer: W,
}

impl<W: BodyObserver> HttpBody for ObservedBody<W> {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Self { body, body_observer } = self.get_mut();
        let frame = ready!(Pin::new(&mut *body).poll_frame(cx));
        if let Some(Ok(frame)) = &frame {
            body_observer.sent(frame.data_ref().map_or(0, Bytes::len));
        }
        // A body with a known length is not polled again after its last chunk.
        if frame.is_none() || body.is_end_stream() {
            body_observer.whole();
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
