//! Cursors, which clients use to request the next page.
//!
//! A cursor contains the height at which all pages are valid, and a position in the list. So it stays valid after new
//! blocks and restarts, and on other validators. Its checksum covers the chain and the query. The checksum detects
//! damaged cursors and those of other queries before anything is read; it does not authenticate a cursor.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use cairn_ledger::ids::{ChainId, Height};
use sha2::{Digest, Sha256};

use super::parameters::QueryParameters;
use crate::error::ApiError;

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
    /// The position in the list. Each route has its own encoding.
    pub(super) token: Vec<u8>,
}

impl Cursor {
    /// The parameter `cursor`, if the query has it. If the query also has a height, that must be the cursor's.
    pub(super) fn from_parameters(
        parameters: &QueryParameters,
        scope: &CursorScope,
        requested_height: Option<Height>,
    ) -> Result<Option<Self>, ApiError> {
        let Some(text) = parameters.text("cursor") else { return Ok(None) };
        let cursor = Self::decode(text, scope)?;
        if requested_height.is_some_and(|height| height != cursor.as_of) {
            return Err(ApiError::Cursor);
        }
        Ok(Some(cursor))
    }

    /// The text for the client: height, token and checksum in base64url.
    pub(super) fn encode(&self, scope: &CursorScope) -> String {
        let mut bytes = self.as_of.0.to_be_bytes().to_vec();
        bytes.extend(&self.token);
        bytes.extend(scope.checksum(&bytes));
        BASE64_URL_SAFE_NO_PAD.encode(bytes)
    }

    /// The token of a route whose tokens have exactly `N` bytes.
    pub(super) fn fixed_token<const N: usize>(&self) -> Result<[u8; N], ApiError> {
        self.token.as_slice().try_into().map_err(|_| ApiError::Cursor)
    }

    fn decode(text: &str, scope: &CursorScope) -> Result<Self, ApiError> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(ApiError::Cursor);
        }
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(text).map_err(|_| ApiError::Cursor)?;
        let (content, checksum) =
            bytes.split_last_chunk::<CHECKSUM_BYTES>().ok_or(ApiError::Cursor)?;
        if *checksum != scope.checksum(content) {
            return Err(ApiError::Cursor);
        }
        let (as_of, token) = content.split_first_chunk().ok_or(ApiError::Cursor)?;
        Ok(Self { as_of: Height(u64::from_be_bytes(*as_of)), token: token.to_vec() })
    }
}

/// The chain, the list and the query to which a cursor belongs, as the beginning of its checksum.
#[derive(Clone, Debug)]
pub(super) struct CursorScope(Sha256);

impl CursorScope {
    /// `list` names the list, usually by its path. Changing the name invalidates the cursors that clients have.
    ///
    /// The scope covers the parameters that select and order the rows, so a client may change `limit` between pages.
    pub(super) fn new(chain: ChainId, list: &str, parameters: &QueryParameters) -> Self {
        let mut hash = Sha256::new().chain_update(TAG).chain_update(chain.0);
        let mut add_text = |text: &str| {
            hash.update((text.len() as u64).to_be_bytes());
            hash.update(text);
        };
        add_text(list);
        for (name, value) in parameters.list_identity() {
            add_text(name);
            add_text(value);
        }
        Self(hash)
    }

    fn checksum(&self, content: &[u8]) -> [u8; CHECKSUM_BYTES] {
        let hash: [u8; 32] = self.0.clone().chain_update(content).finalize().into();
        *hash.first_chunk().expect("a checksum is shorter than the hash")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scope(chain: u8, query: &str) -> CursorScope {
        let uri = format!("/assets?{query}").parse().unwrap();
        let parameters =
            QueryParameters::parse(&uri, &["filter", "sort", "limit", "cursor"]).unwrap();
        CursorScope::new(ChainId([chain; 32]), "/assets", &parameters)
    }

    #[test]
    fn cursors_are_valid_for_one_query_only() {
        for length in 0..40 {
            let cursor = Cursor { as_of: Height(7 << 40), token: vec![0xA5; length] };
            let own = scope(1, "filter=a&sort=b");
            let text = cursor.encode(&own);
            assert_eq!(Cursor::decode(&text, &own), Ok(cursor));
            let same = scope(1, &format!("sort=b&limit=7&filter=a&cursor={text}"));
            assert!(Cursor::decode(&text, &same).is_ok(), "in any order, with any limit");
            for other in
                [scope(2, "filter=a&sort=b"), scope(1, "filter=a"), scope(1, "filter=asort&sort=b")]
            {
                assert_eq!(Cursor::decode(&text, &other), Err(ApiError::Cursor));
            }
        }
    }

    #[test]
    fn changed_cursors_are_rejected() {
        let own = scope(1, "");
        let text = Cursor { as_of: Height(9), token: b"a mark".to_vec() }.encode(&own);
        for at in 0..text.len() {
            for digit in base64::alphabet::URL_SAFE.as_str().chars().chain(['=', '+', 'é']) {
                let changed = format!("{}{digit}{}", &text[..at], &text[at + 1..]);
                let read = Cursor::decode(&changed, &own);
                assert_eq!(read.is_ok(), changed == text, "{at} {digit}");
            }
            assert!(Cursor::decode(&text[..at], &own).is_err());
            assert!(Cursor::decode(&text[at + 1..], &own).is_err());
        }
        assert!(Cursor::decode(&"A".repeat(TEXT_BYTES_MAX + 1), &own).is_err());
        assert!(Cursor::decode("", &own).is_err());
    }
}
