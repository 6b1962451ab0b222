//! An HTTP server that stands in for another one, so that a test decides what it answers and when.

use std::{future::IntoFuture, sync::Arc};

use axum::{
    Router,
    http::Uri,
    response::{IntoResponse, Response},
};
use tokio::{net::TcpListener, runtime::Runtime};

/// Serves until it is dropped.
pub(crate) struct MockServer {
    pub(crate) url: String,
    _runtime: Runtime,
}

impl MockServer {
    /// `answer` gets the path with its query, and may block.
    pub(crate) fn start(answer: impl Fn(&str) -> Response + Send + Sync + 'static) -> Self {
        let runtime = Runtime::new().unwrap();
        let answer = Arc::new(answer);
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let router = Router::new().fallback(move |uri: Uri| async move {
            let answered = tokio::task::spawn_blocking(move || answer(&uri.to_string()));
            answered.await.unwrap().into_response()
        });
        runtime.spawn(axum::serve(listener, router).into_future());
        Self { url, _runtime: runtime }
    }
}
