//! The frame of the small files of the log: a checksum, a length and a body. The checksum covers the id of the chain,
//! so that a file of another chain counts as damaged. To *seal* is to add this frame; nothing is encrypted.

use cairn_ledger::{
    encoding::{Reader, Writer},
    ids::ChainId,
};

pub(super) fn seal(chain: &ChainId, body: &[u8]) -> Vec<u8> {
    let mut writer = Writer::default();
    writer.u32(checksum(chain, body)).bytes(body);
    writer.finish()
}

/// The body of the frame at the beginning of `bytes`; `None` if it is damaged or too long.
pub(super) fn unseal<'a>(chain: &ChainId, bytes: &'a [u8], max_bytes: usize) -> Option<&'a [u8]> {
    let mut reader = Reader::new("sealed record", bytes);
    let stored_checksum = reader.u32().ok()?;
    let body = reader.bytes(max_bytes).ok()?;
    (checksum(chain, body) == stored_checksum).then_some(body)
}

fn checksum(chain: &ChainId, body: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(chain.as_bytes());
    hasher.update(body);
    hasher.finalize()
}
