//! An HTTP proxy lies to a client, a sink and carriers, each of which also has a true source. The carriers keep it
//! until the seed ends.

use std::{collections::BTreeMap, fs, sync::Arc, time::Duration};

use axum::{
    Router,
    body::Bytes,
    http::{Method, Response, Uri},
};
use cairn_testing::Random;
use parking_lot::Mutex;

use super::outside_sink::OutsideSink;
use crate::{
    clients::{SUPPLY, create_for, key},
    ledger::{Ledger, client_of, shard_of},
    servers::serve,
    story::{until, wait_ms},
    world::World,
};

/// The key whose shares the client reads.
const OWNER: u8 = 16;

#[derive(Clone, Copy)]
enum Lie {
    /// It repeats its first answer of that route.
    Repeat,
    ChangeOneByte,
    Refuse,
}

struct Proxy {
    node: String,
    random: Mutex<Random>,
    first_answers: Mutex<BTreeMap<String, Response<Vec<u8>>>>,
}

impl Proxy {
    /// Returns its URL.
    fn start(node: String, seed: u64) -> String {
        let random = Mutex::new(Random::new(seed));
        let first_answers = Mutex::default();
        let proxy = Arc::new(Self { node, random, first_answers });
        serve(Router::new().fallback(async move |method: Method, uri: Uri, body: Bytes| {
            let answer = tokio::task::spawn_blocking(move || proxy.answer(&method, &uri, &body));
            let refusal = || Response::builder().status(503).body(Vec::new()).unwrap();
            answer.await.unwrap().unwrap_or_else(refusal).map(axum::body::Body::from)
        }))
    }

    fn answer(&self, method: &Method, uri: &Uri, body: &[u8]) -> Option<Response<Vec<u8>>> {
        // Without a pause, a carrier would ask ten times a second.
        wait_ms(1000);
        let route = format!("{} {}", uri.path(), uri.to_string().contains("source=state"));
        let Some(first) = self.first_answers.lock().get(&route).cloned() else {
            let answer = self.forward(method, uri, body)?;
            self.first_answers.lock().insert(route, answer.clone());
            return Some(answer);
        };
        let lies = [Lie::Repeat, Lie::Repeat, Lie::ChangeOneByte, Lie::Refuse];
        let (lie, place) = {
            let mut random = self.random.lock();
            (random.pick(&lies), random.number() as usize)
        };
        match lie {
            Lie::Repeat => Some(first),
            Lie::ChangeOneByte => {
                let mut answer = self.forward(method, uri, body)?;
                let place = place.checked_rem(answer.body().len())?;
                answer.body_mut()[place] ^= 1;
                Some(answer)
            }
            Lie::Refuse => None,
        }
    }

    fn forward(&self, method: &Method, uri: &Uri, body: &[u8]) -> Option<Response<Vec<u8>>> {
        let config = ureq::Agent::config_builder().http_status_as_error(false);
        let agent: ureq::Agent =
            config.timeout_global(Some(Duration::from_secs(15))).build().into();
        let url = format!("{}{uri}", self.node);
        let answer = match *method {
            Method::POST => agent.post(url).content_type("application/json").send(body),
            _ => agent.get(url).call(),
        };
        let (mut head, mut body) = answer.ok()?.into_parts();
        head.headers.remove("content-length");
        head.headers.remove("transfer-encoding");
        Some(Response::from_parts(head, body.read_to_vec().ok()?))
    }
}

impl World {
    pub(super) fn start_lying_proxies(&mut self) {
        let proxy = Proxy::start(self.random.pick(&self.north.urls()), self.random.number());
        let trust = self.trust();
        let sink = OutsideSink::start(&self.north, "proxy-sink");
        let shares = |seen| {
            let urls = [proxy.clone()].into_iter().chain(self.north.urls());
            let client = shard_of(urls, |it| it.certified(trust.clone(), Duration::from_secs(60)));
            client.advance_to(seen);
            until(60, "a client reads beside a liar", || {
                let amounts = client.unspent(&key(OWNER).public(), None).map(|it| Ok(it?.amount));
                amounts.sum::<Result<u64, cairn_client::Error>>().map_err(|it| it.to_string())
            })
        };
        let writer = client_of(self.north.urls());
        assert_eq!(shares(writer.seen_height()), 0);
        let asset = create_for(&writer, OWNER, "behind a proxy");
        for _ in 0..4 {
            assert_eq!(shares(writer.seen_height()), SUPPLY, "a client believes a lying proxy");
        }
        sink.delivers(&self.north, &proxy, "", asset);
        if let Some(south) = &self.south {
            prefer(south, &self.north, proxy);
            prefer(&self.north, south, Proxy::start(south.nodes[0].url(), self.random.number()));
        }
    }
}

/// Makes a proxy the first source of a ledger's carriers.
fn prefer(ledger: &Ledger, other: &Ledger, proxy: String) {
    let path = ledger.directory.join("links.toml");
    let entry = Some(fs::read_to_string(&path).unwrap()).filter(|it| !it.is_empty());
    let entry = entry.unwrap_or_else(|| format!("[links.{}]\n", other.name));
    let urls: Vec<_> = [proxy].into_iter().chain(other.urls()).collect();
    fs::write(path, format!("{entry}connect = {urls:?}\n")).unwrap();
}
