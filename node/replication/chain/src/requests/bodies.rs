//! The answer to [`Request::Body`]: the transactions of a proposed block.
//!
//! A proposal is only a header. A validator that has not got its transactions ahead of it asks a peer that has found
//! the block valid. Both sides of that exchange are here. The executor compares the body with the header.

use std::sync::Arc;

use bytes::Bytes;
use cairn_ledger::{
    block::Body,
    encoding::{DecodeError, Reader, Writer},
    ids::BlockId,
    limits::{BLOCK_TRANSACTIONS_MAX, TRANSACTION_BYTES_MAX},
};
use cairn_mesh::{Channel, Mesh, Peer};
use parking_lot::Mutex;

use super::{ANSWER_WITHIN, Request, RequestError};
use crate::recent_blocks::RecentBlocks;

const LOG_TARGET: &str = "cairn_node::chain::shell::peers";

/// The bodies of the newest valid proposals, for peers that lack them. Clones share the bodies.
#[derive(Clone, Default)]
pub struct ProposedBodies(Arc<Mutex<RecentBlocks<Body>>>);

impl ProposedBodies {
    /// Adds a body, or makes it the newest.
    pub fn put(&self, block: BlockId, body: Body) {
        self.0.lock().insert(block, body);
    }

    /// Call it when the height is decided.
    pub fn clear(&self) {
        self.0.lock().clear();
    }

    /// `None` if the body was never added, or newer ones have displaced it.
    pub fn get(&self, block: &BlockId) -> Option<Body> {
        self.0.lock().get(block).cloned()
    }
}

pub(crate) fn answer(bodies: &ProposedBodies, block: &BlockId) -> Result<Bytes, RequestError> {
    let body = bodies.get(block).ok_or(RequestError::NoBody)?;
    Ok(encode_body(&body))
}

/// Requests a body from a peer. `None` if the answer is missing or malformed.
pub(crate) async fn ask(mesh: &Mesh, from: Peer, block: BlockId) -> Option<Body> {
    match mesh.ask(from, Channel::Blocks, Request::Body(block).encode(), ANSWER_WITHIN).await {
        Ok(bytes) => decode_body(&bytes).ok(),
        Err(error) => {
            tracing::debug!(target: LOG_TARGET, %error, from, %block, "a body did not come");
            None
        }
    }
}

fn encode_body(body: &Body) -> Bytes {
    let mut writer = Writer::default();
    writer.u32(u32::try_from(body.len()).expect("a body is far below 2^32"));
    for transaction in body {
        writer.bytes(transaction);
    }
    writer.finish().into()
}

fn decode_body(bytes: &[u8]) -> Result<Body, DecodeError> {
    let mut reader = Reader::new("body", bytes);
    let count = reader.count(BLOCK_TRANSACTIONS_MAX)?;
    let mut body = Vec::with_capacity(count);
    for _ in 0..count {
        body.push(Arc::from(reader.bytes(TRANSACTION_BYTES_MAX)?));
    }
    reader.finish()?;
    Ok(body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bodies_survive_the_wire_and_counts_are_bounded() {
        let body: Body = vec![Arc::from(&b"one"[..]), Arc::from(&b""[..])];
        let bytes = encode_body(&body);
        assert_eq!(decode_body(&bytes), Ok(body));
        assert!(decode_body(&u32::MAX.to_be_bytes()).is_err(), "more than fit in a block");
    }

    #[test]
    fn peers_get_the_newest_bodies_and_those_that_are_proposed_again() {
        let bodies = ProposedBodies::default();
        let block = |number: u8| BlockId([number; 32]);
        for number in 1..=10 {
            bodies.put(block(0), vec![Arc::from(&b"again"[..])]);
            bodies.put(block(number), Vec::new());
        }
        assert_eq!(bodies.get(&block(0)).map(|body| body.len()), Some(1));
        assert_eq!(bodies.get(&block(3)), None, "the oldest made room");
        assert!(bodies.get(&block(4)).is_some() && bodies.get(&block(10)).is_some());
    }
}
