//! The answer to [`Request::BlocksFrom`](super::Request::BlocksFrom): encoded blocks, each behind its length.

use std::time::Duration;

use bytes::Bytes;
use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    block::Block,
    encoding::{DecodeError, Reader, Writer},
    ids::Height,
    limits::{BLOCK_BYTES_MAX, FRAME_BYTES_MAX},
};
use cairn_store::Store;

use super::RequestError;

/// No further block is read for a response after this time. A store that needs a request for each
/// of thousands of small blocks would otherwise never answer in time.
const READ_WITHIN: Duration = Duration::from_secs(1);

/// The maximum size of the blocks in a response, which contains at least one block.
const ANSWER_BYTES_MAX: usize = BLOCK_BYTES_MAX;

/// Reads the blocks from a height on, also those behind a damaged one that are no part of the state yet, but none after
/// `last`. `founders` is the number of validators in the genesis, which [`Block::encode`] needs for the certificate.
pub(crate) fn answer(
    store: &dyn Store,
    from: Height,
    last: Option<Height>,
    founders: usize,
) -> Result<Bytes, RequestError> {
    read_blocks(store, from, last, founders, READ_WITHIN)
}

/// Decodes the blocks of an answer. Their certificates are not verified.
pub fn decode_blocks(bytes: &[u8], founders: usize) -> Result<Vec<Block>, DecodeError> {
    let mut reader = Reader::new("blocks", bytes);
    let mut blocks = Vec::new();
    while !reader.is_done() {
        blocks.push(Block::decode(reader.bytes(FRAME_BYTES_MAX)?, founders)?);
    }
    Ok(blocks)
}

fn read_blocks(
    store: &dyn Store,
    from: Height,
    last: Option<Height>,
    founders: usize,
    within: Duration,
) -> Result<Bytes, RequestError> {
    let mut writer = Writer::default();
    let watch = Stopwatch::start();
    let mut height = from;
    while last.is_none_or(|last| height <= last) && (writer.is_empty() || watch.elapsed() < within)
    {
        let block = match store.written_block(height) {
            Ok(Some(block)) => block,
            Ok(None) => break,
            // The blocks before a damaged one are a valid response.
            Err(_) if !writer.is_empty() => break,
            Err(error) => return Err(error.into()),
        };
        let bytes = block.encode(founders);
        if !writer.is_empty() && writer.len() + bytes.len() > ANSWER_BYTES_MAX {
            break;
        }
        writer.bytes(&bytes);
        height = height.next();
    }
    if writer.is_empty() { Err(RequestError::NoBlock(from)) } else { Ok(writer.finish().into()) }
}

#[cfg(test)]
mod tests {
    use cairn_store::{
        memory::MemoryStore,
        testing::{Federation, create, key},
    };

    use super::*;

    #[test]
    fn a_response_has_the_blocks_that_were_read_in_time() {
        let federation = Federation::new(4);
        let store = MemoryStore::new(&federation.genesis);
        for note in ["one", "two", "three"] {
            federation.commit(&store, &[create(&key(1), note, &[(&[key(1).public()], 1)]).bytes]);
        }
        for (last, within, count) in [
            (None, Duration::ZERO, 1),
            (None, Duration::MAX, 3),
            (Some(Height(2)), Duration::MAX, 2),
        ] {
            let response = read_blocks(&store, Height(1), last, 4, within).unwrap();
            assert_eq!(decode_blocks(&response, 4).unwrap().len(), count);
        }
    }
}
