//! JSON parsing, and the canonical form that is hashed and signed.
//!
//! [`parse`] returns a tree that borrows from the text. [`write_canonical`] writes it as BigchainDB
//! 2.x does before hashing (python-rapidjson 0.9.1: sorted keys, no spaces, floats as in Python).
//! [`JSON_DEPTH_MAX`] bounds the recursion of both.

mod canonical;
mod parser;
#[cfg(test)]
mod tests;

use std::borrow::Cow;

pub use canonical::{Spelling, write_canonical, write_canonical_text, write_spelled};
pub use parser::{parse, parse_nested, parse_prefix, plain_bytes};

/// Maximum nesting depth of JSON. The parser is recursive; deeper input is refused.
pub const JSON_DEPTH_MAX: usize = 64;

/// Which rules apply to JSON and transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Strictness {
    /// The rules of this ledger, which reject ambiguous input.
    Strict,
    /// The rules of BigchainDB 2.2.2, for importing its ledgers. Readers of stored transactions use them too, because
    /// they accept all that the strict rules do.
    Lenient,
}

/// Why a text is not valid JSON.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JsonError {
    /// The text is empty or white space.
    #[error("empty text: one JSON value was expected")]
    Empty,
    /// The text is not JSON.
    #[error("line {line}, column {column}: {expected}")]
    Syntax {
        /// The line, from 1.
        line: usize,
        /// The column, from 1, in bytes.
        column: usize,
        /// What the parser expected there.
        expected: &'static str,
    },
    /// An object has a key twice, compared after unescaping.
    #[error("the key {path} is there twice: each key may be given once")]
    DuplicateKey {
        /// The path of the key, for example `asset.data.list[2].name`, cut to 100 bytes.
        path: String,
    },
}

/// A string value. It is borrowed exactly when the source has no escapes in it, so borrowed text is
/// written without escaping.
pub type Text<'a> = Cow<'a, str>;

/// A JSON value that borrows from the parsed text.
#[derive(Clone, Debug, PartialEq)]
pub enum Value<'a> {
    /// `null`
    Null,
    /// `true` or `false`
    Bool(bool),
    /// The number as it was written: `1`, `1.0` and `1e0` are different numbers.
    Number(&'a str),
    /// A string, unescaped.
    String(Text<'a>),
    /// The elements of an array.
    Array(Vec<Value<'a>>),
    /// The members of an object, sorted by the UTF-8 bytes of their keys. Every key occurs once.
    Object(Vec<(Text<'a>, Value<'a>)>),
}

impl<'a> Value<'a> {
    /// The member `key`, when this is an object that has one.
    #[inline]
    pub fn get(&self, key: &str) -> Option<&Value<'a>> {
        self.as_object().and_then(|members| member(members, key))
    }
    /// The members, when this is an object.
    #[inline]
    pub fn as_object(&self) -> Option<&[(Text<'a>, Value<'a>)]> {
        if let Value::Object(members) = self { Some(members) } else { None }
    }
    /// The elements, when this is an array.
    #[inline]
    pub fn as_array(&self) -> Option<&[Value<'a>]> {
        if let Value::Array(elements) = self { Some(elements) } else { None }
    }
    /// The text, when this is a string.
    #[inline]
    pub fn as_str(&self) -> Option<&str> {
        if let Value::String(text) = self { Some(text) } else { None }
    }
    /// Whether this is `null`.
    #[inline]
    pub fn is_null(&self) -> bool {
        matches!(self, Value::Null)
    }
    /// Whether this is a number without a fraction and an exponent.
    #[inline]
    pub fn is_integer(&self) -> bool {
        if let Value::Number(text) = self { !is_float(text) } else { false }
    }
}

/// Up to this number of members a linear search is faster than a binary search.
const LINEAR_SEARCH_MAX: usize = 8;

/// The member `key` of sorted members.
#[inline]
pub fn member<'v, 'a>(members: &'v [(Text<'a>, Value<'a>)], key: &str) -> Option<&'v Value<'a>> {
    if members.len() <= LINEAR_SEARCH_MAX {
        return members.iter().find_map(|(name, value)| (name == key).then_some(value));
    }
    let index = members.binary_search_by(|(name, _)| name.as_bytes().cmp(key.as_bytes())).ok()?;
    let (_, value) = &members[index];
    Some(value)
}

/// Whether Python reads this number as a float rather than as an integer.
#[inline]
pub fn is_float(number: &str) -> bool {
    number.bytes().any(|byte| matches!(byte, b'.' | b'e' | b'E'))
}

/// The longest prefix of `text` that has at most `bytes_max` bytes and ends at a character boundary.
#[inline]
pub fn truncated(text: &str, bytes_max: usize) -> &str {
    let mut end = text.len().min(bytes_max);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    &text[..end]
}
