//! A small HTTP/1.1 client over one persistent connection. It needs little CPU time, so that it
//! does not disturb what it measures.

use anyhow::{Context, bail};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

/// One persistent connection.
pub(crate) struct Connection {
    stream: TcpStream,
    address: String,
    buffer: Vec<u8>,
    /// Whether the last response ended the connection, as one without a quorum does.
    is_closed: bool,
}

/// An HTTP response.
pub(crate) struct Answer {
    /// The status code.
    pub(crate) status: u16,
    /// The block height that the response refers to, from its header.
    pub(crate) height: Option<u64>,
    /// The body.
    pub(crate) body: Vec<u8>,
}

/// The bytes of a POST request with a JSON body.
pub(crate) fn post(path: &str, body: &[u8]) -> Vec<u8> {
    let mut request = format!(
        "POST {path} HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n",
        body.len()
    )
    .into_bytes();
    request.extend_from_slice(body);
    request
}

impl Connection {
    /// Connects to `host:port`.
    pub(crate) async fn open(address: &str) -> anyhow::Result<Self> {
        let stream = TcpStream::connect(address)
            .await
            .with_context(|| format!("connecting to {address}"))?;
        stream.set_nodelay(true)?;
        Ok(Self {
            stream,
            address: address.to_owned(),
            buffer: Vec::with_capacity(16 * 1024),
            is_closed: false,
        })
    }

    /// Sends a GET request.
    pub(crate) async fn get(&mut self, path: &str) -> anyhow::Result<Answer> {
        let head = format!("GET {path} HTTP/1.1\r\nhost: {}\r\n\r\n", self.address);
        self.send(head.as_bytes()).await
    }

    /// Sends the bytes of a whole request.
    pub(crate) async fn send(&mut self, request: &[u8]) -> anyhow::Result<Answer> {
        if self.is_closed {
            *self = Self::open(&self.address).await?;
        }
        self.stream.write_all(request).await?;
        self.answer().await
    }

    async fn answer(&mut self) -> anyhow::Result<Answer> {
        self.buffer.clear();
        let head_end = loop {
            self.fill().await?;
            if let Some(at) = find(&self.buffer, b"\r\n\r\n") {
                break at + 4;
            }
        };
        let head = std::str::from_utf8(&self.buffer[..head_end])?;
        let status = head.get(9..12).context("a status line")?.parse()?;
        let length: usize = field(head, "content-length").map_or(Ok(0), str::parse)?;
        let height = field(head, "cairn-height").and_then(|height| height.parse().ok());
        self.is_closed = field(head, "connection") == Some("close");
        while self.buffer.len() < head_end + length {
            self.fill().await?;
        }
        Ok(Answer { status, height, body: self.buffer[head_end..head_end + length].to_vec() })
    }

    async fn fill(&mut self) -> anyhow::Result<()> {
        if self.stream.read_buf(&mut self.buffer).await? == 0 {
            bail!("{} closed the connection", self.address);
        }
        Ok(())
    }
}

/// The value of a header field.
fn field<'a>(head: &'a str, name: &str) -> Option<&'a str> {
    head.lines().find_map(|line| {
        let (key, value) = line.split_once(':')?;
        key.eq_ignore_ascii_case(name).then(|| value.trim())
    })
}

fn find(haystack: &[u8], needle: &[u8]) -> Option<usize> {
    haystack.windows(needle.len()).position(|window| window == needle)
}
