//! Reads request bodies, with limits on size, time, and memory for all bodies together. Compressed
//! bodies are decompressed, and text with a byte-order mark is converted to UTF-8 without one.

use std::{io::Read, pin::Pin, sync::Arc, time::Duration};

use axum::{
    body::{Body, HttpBody},
    http::{HeaderMap, header, request::Parts},
};
use cairn_base::text::without_mark;
use flate2::read::MultiGzDecoder;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::error::ApiError;

/// The first bytes of gzip data. JSON never begins with them.
const GZIP: &[u8] = b"\x1f\x8b";

/// Time limit for a body if the server did not set one.
const BODY_TIMEOUT: Duration = Duration::from_secs(10);

/// Time limit for a request's body. The server adds it to the request's extensions.
#[derive(Clone, Copy, Debug)]
pub(super) struct BodyTimeout(pub(super) Duration);

/// Maximum memory for all bodies together, in KiB.
const ALL_BODIES_KIB: usize = 256 * 1024;

/// The memory for bodies, shared by all requests.
#[derive(Clone, Debug)]
pub(super) struct BodyBudget {
    kib: Arc<Semaphore>,
    /// Maximum size of any body in bytes; routes may have lower limits.
    most: usize,
}

impl Default for BodyBudget {
    fn default() -> Self {
        Self::of(usize::MAX)
    }
}

/// A complete body. Its memory counts towards the limit until it is dropped.
#[derive(Debug)]
pub(super) struct Received {
    pub(super) bytes: Vec<u8>,
    memory: Option<OwnedSemaphorePermit>,
}

impl BodyBudget {
    /// For bodies of at most `most` bytes each.
    pub(super) fn of(most: usize) -> Self {
        Self { kib: Arc::new(Semaphore::new(ALL_BODIES_KIB)), most }
    }

    /// Reads the body of a request, at most `most` bytes, also after decompression.
    pub(super) async fn read(
        &self,
        head: &Parts,
        body: Body,
        most: usize,
    ) -> Result<Received, ApiError> {
        let most = most.min(self.most);
        let said = head.headers.get(header::CONTENT_LENGTH).and_then(|value| value.to_str().ok());
        let said = said.and_then(|value| value.parse::<u64>().ok()).unwrap_or(0);
        if said > most as u64 {
            return Err(ApiError::BodyTooLarge(most));
        }
        let timeout = head.extensions.get().map_or(BODY_TIMEOUT, |BodyTimeout(said)| *said);
        let too_slow = ApiError::BodyTimeout(timeout.as_secs());
        let compressed = is_compressed(&head.headers)?;
        let gathered = tokio::time::timeout(timeout, self.gather(body, most)).await;
        let mut received = gathered.unwrap_or(Err(too_slow))?;
        // Some clients compress a file and do not say so.
        if compressed || received.bytes.starts_with(GZIP) {
            let compressed = std::mem::take(&mut received.bytes);
            let bytes = tokio::task::spawn_blocking(move || decompressed(&compressed, most)).await;
            received.bytes = bytes.map_err(|_| ApiError::ContentEncoding)??;
            self.account(&mut received)?;
        }
        received.bytes = without_mark(received.bytes);
        Ok(received)
    }

    async fn gather(&self, mut body: Body, most: usize) -> Result<Received, ApiError> {
        let mut received = Received { bytes: Vec::new(), memory: None };
        loop {
            let frame = std::future::poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await;
            let Some(frame) = frame else { return Ok(received) };
            let frame = frame.map_err(|_| ApiError::BodyBroken)?;
            // Trailers are ignored.
            let Ok(data) = frame.into_data() else { continue };
            if received.bytes.len() + data.len() > most {
                return Err(ApiError::BodyTooLarge(most));
            }
            received.bytes.extend_from_slice(&data);
            self.account(&mut received)?;
        }
    }

    fn account(&self, received: &mut Received) -> Result<(), ApiError> {
        let have = received.memory.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
        let more = received.bytes.len().div_ceil(1024).saturating_sub(have);
        let Ok(more) = u32::try_from(more) else { return Err(ApiError::Overloaded) };
        let permit = Arc::clone(&self.kib).try_acquire_many_owned(more);
        let permit = permit.map_err(|_| ApiError::Overloaded)?;
        match &mut received.memory {
            Some(memory) => memory.merge(permit),
            none => *none = Some(permit),
        }
        Ok(())
    }
}

/// Whether `Content-Encoding` names gzip. Any other compression is an error.
fn is_compressed(headers: &HeaderMap) -> Result<bool, ApiError> {
    let mut compressed = false;
    for value in headers.get_all(header::CONTENT_ENCODING) {
        for name in value.to_str().map_err(|_| ApiError::ContentEncoding)?.split(',') {
            match name.trim().to_ascii_lowercase().as_str() {
                "" | "identity" => {}
                "gzip" | "x-gzip" if !compressed => compressed = true,
                _ => return Err(ApiError::ContentEncoding),
            }
        }
    }
    Ok(compressed)
}

/// Decompresses gzip data. Stops after `most` bytes, because a small body can expand to any size.
fn decompressed(compressed: &[u8], most: usize) -> Result<Vec<u8>, ApiError> {
    let mut bytes = Vec::new();
    let mut reader = MultiGzDecoder::new(compressed).take(most as u64 + 1);
    reader.read_to_end(&mut bytes).map_err(|_| ApiError::ContentEncoding)?;
    if bytes.len() > most { Err(ApiError::BodyTooLarge(most)) } else { Ok(bytes) }
}
