//! The endpoint of a webhook, in this process.

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream, UdpSocket},
    sync::{Arc, Mutex},
};

use serde_json::{Value, json};

use crate::{scenario::Scenario, validator::text};

/// Records the events that it gets.
pub(super) struct Receiver {
    address: SocketAddr,
    ids: Arc<Mutex<Vec<String>>>,
}

impl Receiver {
    /// Listens at this machine's address in the network of the nodes.
    pub(super) fn start(scenario: &Scenario) -> anyhow::Result<Self> {
        let first = "jsonpath={.items[0].status.addresses[0].address}";
        let node: IpAddr = scenario.kubectl_quiet(&["get", "nodes", "-o", first])?.parse()?;
        let any: IpAddr = if node.is_ipv4() {
            Ipv4Addr::UNSPECIFIED.into()
        } else {
            Ipv6Addr::UNSPECIFIED.into()
        };
        // This sends nothing: it only chooses the route.
        let route = UdpSocket::bind((any, 0))?;
        route.connect((node, 1))?;
        let listener = TcpListener::bind((route.local_addr()?.ip(), 0))?;
        let receiver = Self { address: listener.local_addr()?, ids: Arc::default() };
        let ids = Arc::clone(&receiver.ids);
        std::thread::spawn(move || {
            for id in listener.incoming().flatten().flat_map(|stream| answer(&stream)) {
                ids.lock().expect("no thread panics").push(id);
            }
        });
        Ok(receiver)
    }

    /// Creates the Secret with the signing key, and returns the entry of `sinks.webhooks`.
    pub(super) fn sink(&self, scenario: &Scenario) -> anyhow::Result<Value> {
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "shop" },
            "stringData": { "secret": format!("whsec_{}", "shop".repeat(8)) },
        });
        scenario.apply("the key of a webhook", &secret)?;
        let url = format!("http://{}/events", self.address);
        Ok(
            json!({ "name": "shop", "url": url, "signingSecret": { "name": "shop", "key": "secret" } }),
        )
    }

    /// The transaction of each request so far.
    pub(super) fn ids(&self) -> Vec<String> {
        self.ids.lock().expect("no thread panics").clone()
    }
}

/// Answers one request, and returns the id of its transaction.
fn answer(mut stream: &TcpStream) -> anyhow::Result<String> {
    let mut reader = BufReader::new(stream);
    let mut length = 0;
    for line in reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()) {
        if let Some(value) = line.to_lowercase().strip_prefix("content-length: ") {
            length = value.parse()?;
        }
    }
    let event: Value = serde_json::from_reader(reader.take(length))?;
    stream.write_all(b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n")?;
    text(&event["data"]["id"])
}
