//! An HTTP server for tests. It sends prepared responses, one for each request, and records the
//! requests.
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    sync::Arc,
    thread,
};

use parking_lot::Mutex;
use tokio::net::TcpSocket;

/// A running server.
pub struct Stub {
    /// Its root.
    pub url: String,
    asked: Arc<Mutex<Vec<String>>>,
    /// Holds the port after the last response, so that later requests reach no other test's server.
    _reserved: TcpSocket,
}

impl Stub {
    /// Sends the responses in this order, each on a new connection, then stops listening.
    pub fn start(answers: Vec<(u16, &str)>) -> Self {
        let answers = answers.into_iter().map(|(status, body)| {
            let later = if status == 429 { "retry-after: 0\r\n" } else { "" };
            format!(
                "HTTP/1.1 {status} Said\r\ncairn-height: 1\r\ncontent-length: {}\r\nconnection: close\r\n\
                 {later}\r\n{body}",
                body.len()
            )
        });
        Self::raw(answers.collect())
    }

    /// The same with raw HTTP responses.
    pub fn raw(answers: Vec<String>) -> Self {
        let reserved = TcpSocket::new_v4().unwrap();
        reserved.set_reuseaddr(true).unwrap();
        reserved.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let listener = TcpListener::bind(reserved.local_addr().unwrap()).unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let asked = Arc::new(Mutex::new(Vec::new()));
        let heard = Arc::clone(&asked);
        thread::spawn(move || {
            for answer in answers {
                let (mut stream, _) = listener.accept().unwrap();
                heard.lock().push(request(&stream));
                stream.write_all(answer.as_bytes()).unwrap();
            }
        });
        Self { url, asked, _reserved: reserved }
    }

    /// Closes one connection without a response.
    pub fn silent() -> Self {
        Self::raw(vec![String::new()])
    }

    /// Method, path and relevant headers of each request so far.
    pub fn asked(&self) -> Vec<String> {
        self.asked.lock().clone()
    }
}

fn request(stream: &TcpStream) -> String {
    let mut reader = BufReader::new(stream);
    let mut asked = String::new();
    let mut length = 0;
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).unwrap();
        let line = line.trim_end();
        if line.is_empty() {
            break;
        }
        if asked.is_empty() {
            asked = line.trim_end_matches(" HTTP/1.1").to_owned();
        }
        match line.to_ascii_lowercase().split_once(": ") {
            Some(("content-length", value)) => length = value.parse().unwrap(),
            Some((name @ ("last-event-id" | "authorization"), value)) => {
                asked.push_str(&format!(" [{name}: {value}]"));
            }
            _ => {}
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).unwrap();
    asked
}
