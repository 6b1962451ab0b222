//! Searches data and metadata for words.

use serde::Deserialize;
use serde_json::value::RawValue;

use crate::{Client, Result, TransactionId, Transient, http::query};

/// How often a search is sent. A validator waits some seconds for its index each time.
const ATTEMPTS: usize = 6;

/// The texts that a search reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Searched {
    /// The data of assets.
    Assets,
    /// The metadata of transactions.
    Metadata,
}

/// A transaction that has one of the words.
#[derive(Clone, Debug, Deserialize)]
#[non_exhaustive]
pub struct TextMatch {
    /// Its id.
    pub id: TransactionId,
    /// Its data or its metadata.
    #[serde(rename = "data", alias = "metadata")]
    pub content: Box<RawValue>,
}

/// The result of [`Client::search`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct TextMatches {
    /// The best match is first.
    pub items: Vec<TextMatch>,
    /// It is false if the search has ended at a limit, so that other transactions may match too.
    pub is_complete: bool,
}

impl Client {
    /// Finds the transactions with any of these words, in all blocks that this client has seen.
    ///
    /// # Errors
    /// [`Transient::IndexLags`] in place of a result that could lack them.
    pub fn search(&self, words: &str, within: Searched, limit: Option<u64>) -> Result<TextMatches> {
        let route = match within {
            Searched::Assets => "assets",
            Searched::Metadata => "metadata",
        };
        let limit = limit.map(|it| ("limit", it.to_string()));
        let path = format!(
            "/api/v1/{route}{}",
            query([("search", words.to_owned())].into_iter().chain(limit))
        );
        let seen = self.seen_height().0;
        for _ in 0..ATTEMPTS {
            let answer = self.get(&path)?;
            if answer.height.unwrap_or(0) >= seen {
                return Ok(TextMatches {
                    items: answer.json()?,
                    is_complete: !answer.is_incomplete,
                });
            }
            self.fail_over(answer.at);
        }
        Err(Transient::IndexLags(self.url().to_owned()).into())
    }
}
