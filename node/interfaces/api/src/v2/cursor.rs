//! Cursors, which clients use to request the next page.
//!
//! A cursor contains the height at which all pages are valid, and the last row of the previous
//! page. So it stays valid after new blocks and restarts, and on other validators. Its checksum
//! covers the chain and the query. It detects damaged cursors and those of other queries before
//! anything is read; it does not authenticate them.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use cairn_ledger::ids::{ChainId, Height};
use sha2::{Digest, Sha256};

use super::{super::error::ApiError, parameters::QueryParameters};

/// Domain tag of the checksum; change it with the layout.
const TAG: &[u8] = b"cairn/cursor/1";

const CHECKSUM_BYTES: usize = 16;

/// Maximum length of a cursor in bytes.
const TEXT_BYTES_MAX: usize = 8 * 1024;

/// The end of a page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Cursor {
    /// The height at which the pages are valid.
    pub(super) as_of: Height,
    /// The last row, encoded by the route.
    pub(super) mark: Vec<u8>,
}

/// The checksum of the query to which a cursor belongs.
#[derive(Clone, Debug)]
pub(super) struct CursorScope(Sha256);

impl CursorScope {
    /// The scope of a query of `path` on a chain. It covers the parameters that select and order the rows, so a client
    /// may change `limit` between pages.
    pub(super) fn to(chain: ChainId, path: &str, parameters: &QueryParameters) -> Self {
        let mut hash = Sha256::new().chain_update(TAG).chain_update(chain.0);
        let mut part = |text: &str| {
            hash.update((text.len() as u64).to_be_bytes());
            hash.update(text);
        };
        part(path);
        for (name, value) in parameters.identity() {
            part(name);
            part(value);
        }
        Self(hash)
    }

    fn checksum(&self, content: &[u8]) -> [u8; CHECKSUM_BYTES] {
        let hash: [u8; 32] = self.0.clone().chain_update(content).finalize().into();
        *hash.first_chunk().expect("32 bytes begin with 16")
    }
}

impl Cursor {
    /// The cursor as text.
    pub(super) fn text(&self, scope: &CursorScope) -> String {
        let mut bytes = self.as_of.0.to_be_bytes().to_vec();
        bytes.extend(&self.mark);
        bytes.extend(scope.checksum(&bytes));
        BASE64_URL_SAFE_NO_PAD.encode(bytes)
    }

    /// Parses a client's cursor.
    pub(super) fn read(text: &str, scope: &CursorScope) -> Result<Self, ApiError> {
        Self::decode(text, scope).ok_or(ApiError::Cursor)
    }

    fn decode(text: &str, scope: &CursorScope) -> Option<Self> {
        if text.len() > TEXT_BYTES_MAX {
            return None;
        }
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(text).ok()?;
        let (content, checksum) = bytes.split_last_chunk::<CHECKSUM_BYTES>()?;
        if *checksum != scope.checksum(content) {
            return None;
        }
        let (as_of, mark) = content.split_first_chunk()?;
        Some(Self { as_of: Height(u64::from_be_bytes(*as_of)), mark: mark.to_vec() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scope(chain: u8, query: &str) -> CursorScope {
        let uri = format!("/assets?{query}").parse().unwrap();
        let parameters =
            QueryParameters::parse(&uri, &["filter", "sort", "limit", "cursor"]).unwrap();
        CursorScope::to(ChainId([chain; 32]), "/assets", &parameters)
    }

    #[test]
    fn cursors_are_valid_for_one_query_only() {
        for length in 0..40 {
            let cursor = Cursor { as_of: Height(7 << 40), mark: vec![0xA5; length] };
            let own = scope(1, "filter=a&sort=b");
            let text = cursor.text(&own);
            assert_eq!(Cursor::read(&text, &own), Ok(cursor));
            let same = scope(1, &format!("sort=b&limit=7&filter=a&cursor={text}"));
            assert!(Cursor::read(&text, &same).is_ok(), "in any order, with any limit");
            for other in
                [scope(2, "filter=a&sort=b"), scope(1, "filter=a"), scope(1, "filter=asort&sort=b")]
            {
                assert_eq!(Cursor::read(&text, &other), Err(ApiError::Cursor));
            }
        }
    }

    #[test]
    fn changed_cursors_are_rejected() {
        let own = scope(1, "");
        let text = Cursor { as_of: Height(9), mark: b"a mark".to_vec() }.text(&own);
        for at in 0..text.len() {
            for digit in base64::alphabet::URL_SAFE.as_str().chars().chain(['=', '+', 'é']) {
                let changed = format!("{}{digit}{}", &text[..at], &text[at + 1..]);
                let read = Cursor::read(&changed, &own);
                assert_eq!(read.is_ok(), changed == text, "{at} {digit}");
            }
            assert!(Cursor::read(&text[..at], &own).is_err());
            assert!(Cursor::read(&text[at + 1..], &own).is_err());
        }
        assert!(Cursor::read(&"A".repeat(TEXT_BYTES_MAX + 1), &own).is_err());
        assert!(Cursor::read("", &own).is_err());
    }
}
