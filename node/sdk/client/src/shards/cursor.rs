//! The cursor of a list over all shards: a checksum of the list and of the positions, and a position for each shard.

use std::fmt::Write;

use cairn_ledger::ids::Hash;
use sha2::{Digest, Sha256};

use crate::{Error, ErrorAnswer, ErrorCode, Height, Query, Result};

const SEPARATOR: char = '~';
const ENDED: &str = "end";

/// How far a list is on one shard.
#[derive(Clone, Debug, Default)]
pub(super) struct Position {
    /// The height of the shard's rows.
    pub(super) as_of: Height,
    /// The shard's own cursor; `None` before its first row.
    cursor: Option<String>,
}

/// The list to which cursors belong.
pub(super) struct Scope(String);

impl Position {
    pub(super) fn start(as_of: Height) -> Self {
        Self { as_of, cursor: None }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.cursor.as_deref() == Some(ENDED)
    }

    /// Takes the `next_cursor` of a page.
    pub(super) fn advance(&mut self, next_cursor: Option<String>) {
        self.cursor = next_cursor.or(Some(ENDED.to_owned()));
    }

    /// The query for the next rows.
    pub(super) fn next(&self, query: Query, rows: usize) -> Query {
        let query = query.without(&["cursor"]).page_size(rows as u64);
        self.cursor.iter().fold(query, |query, cursor| query.cursor(cursor))
    }
}

impl Scope {
    pub(super) fn new(list: &str, query: &Query) -> Self {
        Self(format!("{list}{}", query.clone().without(&["cursor", "limit"])))
    }

    /// `None` if the list has ended on every shard.
    pub(super) fn encode(&self, positions: &[Position]) -> Option<String> {
        let mut text = String::new();
        for Position { as_of, cursor } in positions {
            let _ = write!(text, "{SEPARATOR}{as_of}.{}", cursor.as_deref().unwrap_or_default());
        }
        (!positions.iter().all(Position::has_ended)).then(|| self.checksum(&text) + &text)
    }

    /// The positions in the cursor of a query, if it has one.
    pub(super) fn decode(&self, query: &Query, count: usize) -> Result<Option<Vec<Position>>> {
        let position = |text: &str| {
            let (as_of, cursor) = text.split_once('.')?;
            let cursor = (!cursor.is_empty()).then(|| cursor.to_owned());
            Some(Position { as_of: Height(as_of.parse().ok()?), cursor })
        };
        let decode = |cursor: &str| {
            let (checksum, text) = cursor.split_at(cursor.find(SEPARATOR)?);
            let positions =
                text.split(SEPARATOR).skip(1).map(position).collect::<Option<Vec<_>>>()?;
            (positions.len() == count && checksum == self.checksum(text)).then_some(positions)
        };
        query.value("cursor").map(|cursor| decode(cursor).ok_or_else(invalid)).transpose()
    }

    fn checksum(&self, positions: &str) -> String {
        Hash(Sha256::digest(format!("{} {positions}", self.0)).into()).to_string()[..16].to_owned()
    }
}

/// The answer that a validator gives to the cursor of another list.
fn invalid() -> Error {
    let detail = "`cursor` is not from this list, or a shard was added since: read the list again without it";
    Error::Rejected(Box::new(ErrorAnswer {
        url: String::new(),
        status: 400,
        code: Some(ErrorCode::CursorInvalid),
        detail: Some(detail.to_owned()),
        field: None,
        spent_by: None,
    }))
}
