//! The binary answer of `GET /api/v2/feed`: a tag, the head, and blocks.

use cairn_ledger::{
    block::{Block, Header},
    encoding::{DecodeError, Reader, Writer},
    limits::{FRAME_BYTES_MAX, VALIDATORS_MAX},
    vote::Certificate,
};

const TAG: &[u8] = b"cairn/feed/1";

/// A page ends after the block with which it reaches this many bytes.
pub const PAGE_BYTES: usize = 2 << 20;

/// Maximum number of blocks in a page.
pub const PAGE_BLOCKS_MAX: usize = 1000;

/// Maximum size of a page without blocks, in bytes.
pub const HEAD_BYTES_MAX: usize = 16 << 10;

/// Maximum size of a page, in bytes.
pub const PAGE_BYTES_MAX: usize = PAGE_BYTES + FRAME_BYTES_MAX;

/// A page as it was received. Nothing in it is verified.
#[derive(Debug)]
pub struct FeedPage<'a> {
    /// Header and certificate of one block, by default the last; `None` in a chain without blocks.
    pub head: Option<(Header, Certificate)>,
    /// Blocks for [`Block::decode`].
    pub blocks: Vec<&'a [u8]>,
}

impl<'a> FeedPage<'a> {
    /// Writes a page with as many of `blocks` as fit. `founders` is the number of validators in the genesis.
    ///
    /// # Errors
    /// The first error of `blocks`.
    pub fn encode<B: AsRef<Block>, E>(
        head: Option<&Block>,
        blocks: impl Iterator<Item = Result<B, E>>,
        founders: usize,
    ) -> Result<Vec<u8>, E> {
        let mut page = Writer::tagged(TAG);
        page.bytes(&head.map(|it| it.header.encode()).unwrap_or_default());
        page.bytes(&head.map(|it| it.certificate.encode(VALIDATORS_MAX)).unwrap_or_default());
        for block in blocks.take(PAGE_BLOCKS_MAX) {
            if page.bytes(&block?.as_ref().encode(founders)).len() >= PAGE_BYTES {
                break;
            }
        }
        Ok(page.finish())
    }

    /// Reads a page.
    ///
    /// # Errors
    /// When it is malformed, or exceeds a limit.
    pub fn decode(bytes: &'a [u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("page of the feed", bytes);
        if reader.raw(TAG.len())? != TAG {
            return Err(reader.malformed());
        }
        let head = match (reader.bytes(Header::BYTES_MAX)?, reader.bytes(HEAD_BYTES_MAX)?) {
            ([], []) => None,
            (header, certificate) => {
                Some((Header::decode(header)?, Certificate::decode(certificate, VALIDATORS_MAX)?))
            }
        };
        let mut blocks = Vec::new();
        while !reader.is_done() && blocks.len() < PAGE_BLOCKS_MAX && reader.at() < PAGE_BYTES {
            blocks.push(reader.bytes(FRAME_BYTES_MAX)?);
        }
        reader.finish().map(|()| Self { head, blocks })
    }
}
