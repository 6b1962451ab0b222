//! HTTP servers in the test's own process. They run until it ends.

use std::{future::IntoFuture, net::TcpListener, sync::Arc, thread};

use axum::Router;
use parking_lot::Mutex;

pub(crate) const WEBHOOK_SECRET: &str = "whsec_QUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJDQUJD";

/// Returns the URL.
pub(crate) fn serve(router: Router) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let serve = async {
        let listener = tokio::net::TcpListener::from_std(listener).unwrap();
        axum::serve(listener, router).into_future().await
    };
    thread::spawn(|| {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(serve)
    });
    url
}

/// Appends each body that it gets to `events`. Returns the URL.
pub(crate) fn serve_webhook(events: Arc<Mutex<String>>) -> String {
    serve(Router::new().fallback(async move |body: String| events.lock().push_str(&body)))
}
