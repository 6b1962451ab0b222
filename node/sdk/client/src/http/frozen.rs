//! Tells a frozen validator from a slow request. Both take the connection and stay silent, but a validator with a slow
//! request still answers for its status.

use std::{cell::RefCell, time::Duration};

use super::authorized;
use crate::{Client, reads::STATUS};

thread_local! {
    /// The request that this thread makes. `ureq` passes nothing from a request to its connection.
    static WATCHED: RefCell<Option<Watched>> = const { RefCell::new(None) };
}

/// A request at the URL with the index `at`.
struct Watched {
    client: Client,
    at: usize,
}

/// Restores [`WATCHED`] when it is dropped.
struct Restore(Option<Watched>);

/// After so long a silence, a connection calls [`is_frozen`]. `None` if its request has no other validator.
pub(super) fn silence_max() -> Option<Duration> {
    WATCHED.with_borrow(|watched| Some(watched.as_ref()?.client.0.limits.hedge_after))
}

/// Whether the validator of this thread's request does not answer for its status, and another one is current.
pub(super) fn is_frozen() -> bool {
    // The probes are not watched themselves.
    let paused = Restore(WATCHED.take());
    let Some(Watched { client, at }) = &paused.0 else { return false };
    let all = client.0.parent.as_ref().unwrap_or(client);
    let mut others = (0..all.urls().len()).filter(|it| all.urls()[*it] != client.urls()[*at]);
    let serves = |other| all.probe(other, "?current=true").is_ok_and(|status| status == 200);
    matches!(client.probe(*at, ""), Err(ureq::Error::Timeout(_))) && others.any(serves)
}

impl Drop for Restore {
    fn drop(&mut self) {
        WATCHED.set(self.0.take());
    }
}

impl Client {
    /// The result of a request, or an early timeout if its validator is frozen and another one is current. The request may
    /// have an effect all the same.
    pub(crate) fn unless_frozen<T>(&self, at: usize, request: impl FnOnce() -> T) -> T {
        let has_others = self.0.parent.as_ref().unwrap_or(self).urls().len() > 1;
        let watched = has_others.then(|| Watched { client: self.clone(), at });
        let _restore = Restore(WATCHED.replace(watched));
        request()
    }

    /// The HTTP status with which a validator answers for its own status.
    fn probe(&self, at: usize, query: &str) -> Result<u16, ureq::Error> {
        let root = &self.urls()[at];
        let authorization = self.authorization(at).unwrap_or_default();
        let request = self.0.agent.get(format!("{root}{STATUS}{query}"));
        let request = authorized(request, root, authorization.as_deref());
        let request = request.config().timeout_global(Some(self.0.limits.hedge_after)).build();
        Ok(request.call()?.status().as_u16())
    }
}

#[cfg(test)]
mod tests {
    use std::{io::Write, net::TcpListener, thread};

    use cairn_testing::stub::Stub;

    use super::*;
    use crate::http::{BodyKind, Request};

    fn client(first: &TcpListener, second: &Stub) -> Client {
        let first = format!("http://{}", first.local_addr().unwrap());
        let mut builder = Client::builder([&first, &second.url]);
        builder.limits.hedge_after = Duration::from_secs(1);
        builder.build().unwrap()
    }

    #[test]
    fn a_frozen_validator_is_left_for_one_that_answers() {
        let frozen = TcpListener::bind("127.0.0.1:0").unwrap();
        let serving = Stub::start(vec![(200, "{}"), (200, "1")]);
        assert_eq!(client(&frozen, &serving).get("/x").unwrap().body, b"1");
        assert_eq!(serving.asked(), ["GET /api/v2/status?current=true", "GET /x"]);
    }

    #[test]
    fn a_frozen_validator_is_left_also_while_a_body_is_sent() {
        let frozen = TcpListener::bind("127.0.0.1:0").unwrap();
        let serving = Stub::start(vec![(200, "{}"); 9]);
        // No socket has a buffer of this size.
        let body = vec![b' '; 64 << 20];
        let request = Request { path: "/x", body: Some((BodyKind::Json, &body)) };
        let mut is_lost = false;
        assert!(client(&frozen, &serving).ask(0, &request, &mut is_lost).is_none());
        assert!(is_lost);
        assert_eq!(serving.asked()[0], "GET /api/v2/status?current=true");
    }

    #[test]
    fn a_slow_request_stays_at_a_validator_that_answers_for_its_status() {
        let slow = TcpListener::bind("127.0.0.1:0").unwrap();
        let other = Stub::start(vec![(200, "{}"), (200, "2")]);
        let client = client(&slow, &other);
        let server = thread::spawn(move || {
            let [mut request, mut probe] = [(); 2].map(|()| slow.accept().unwrap().0);
            let answer = b"HTTP/1.1 200 OK\r\ncairn-height: 1\r\ncontent-length: 1\r\nconnection: close\r\n\r\n1";
            probe.write_all(answer).unwrap();
            // A second probe shows that the client has gone on waiting.
            let mut second = slow.accept().unwrap().0;
            request.write_all(answer).unwrap();
            second.write_all(answer).unwrap();
            [request, probe, second]
        });
        assert_eq!(client.get("/x").unwrap().body, b"1");
        assert!(other.asked().is_empty());
        server.join().unwrap();
    }
}
