//! Decides when the server ends the streams of its clients, who then continue at another one.

use std::{convert::Infallible, sync::Arc};

use axum::{extract::FromRequestParts, http::request::Parts};

use crate::{Api, server::ServerShutdown};

/// Signals a stream that it must end.
pub(crate) struct StreamStop {
    api: Arc<Api>,
    shutdown: ServerShutdown,
}

impl StreamStop {
    /// Waits until the stream must end, and returns why.
    pub(crate) async fn reason(&self) -> &'static str {
        tokio::select! {
            biased;
            () = self.shutdown.started() => "this validator is stopping",
            () = self.observer_is_stale() => "this observer is not current",
        }
    }

    /// The stream of an observer that is cut off would look like that of an idle chain.
    async fn observer_is_stale(&self) {
        let mut status = self.api.status.clone();
        while status.borrow().observer.is_some() {
            let is_ready = status.borrow_and_update().ready;
            if !is_ready && self.api.quorum_height.stale_because().await.is_some() {
                return;
            }
            if status.changed().await.is_err() {
                break;
            }
        }
        std::future::pending().await
    }
}

impl FromRequestParts<Arc<Api>> for StreamStop {
    type Rejection = Infallible;
    async fn from_request_parts(parts: &mut Parts, api: &Arc<Api>) -> Result<Self, Infallible> {
        let shutdown = ServerShutdown::from_request_parts(parts, api).await?;
        Ok(Self { api: Arc::clone(api), shutdown })
    }
}
