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
    fn on_chunk(&mut self, _bytes: usize) {}
    /// Called when the body is complete, possibly more than once.
    fn on_complete(&mut self) {}
}

/// Wraps a body, so that `observer` observes it.
pub(super) fn observe_body<O: BodyObserver>(body: Body, mut observer: O) -> Body {
    if body.is_end_stream() {
        observer.on_complete();
    }
    Body::new(ObservedBody { body, observer })
}

struct ObservedBody<O> {
    body: Body,
    observer: O,
}

impl<O: BodyObserver> HttpBody for ObservedBody<O> {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Self { body, observer } = self.get_mut();
        let frame = ready!(Pin::new(&mut *body).poll_frame(cx));
        if let Some(Ok(frame)) = &frame {
            observer.on_chunk(frame.data_ref().map_or(0, Bytes::len));
        }
        // A body with a known length is not polled again after its last chunk.
        if frame.is_none() || body.is_end_stream() {
            observer.on_complete();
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
