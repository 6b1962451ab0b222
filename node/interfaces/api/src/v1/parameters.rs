//! Parses queries as BigchainDB does: parameters are checked one after the other, and the first
//! invalid one is reported.

use axum::{extract::Query, http::Uri};
use cairn_api_types::address::parse_key;
use cairn_ledger::{
    ids::{PublicKey, TransactionId},
    transaction::Operation,
};

use crate::error::ApiError;

const REQUIRED: &str =
    "Missing required parameter in the JSON body or the post body or the query string";

/// Maximum bytes of an invalid parameter in a message.
const ECHO_BYTES_MAX: usize = 100;

/// When a POST gets its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    Async,
    Sync,
    Commit,
}

/// The names and values of a query's parameters. A name may occur several times.
pub(super) struct V1Parameters(Vec<(String, String)>);

impl V1Parameters {
    pub(super) fn parse(uri: &Uri) -> Self {
        match Query::try_from_uri(uri) {
            Ok(Query(pairs)) => Self(pairs),
            // A query that cannot be decoded counts as empty; required parameters are then missing.
            Err(_) => Self(Vec::new()),
        }
    }

    /// Parses all values of a parameter and returns the first, as BigchainDB does. Any invalid value is an error with
    /// this `message`.
    fn parse_value<T>(
        &self,
        name: &'static str,
        message: &'static str,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>, ApiError> {
        let mut first = None;
        for text in self.values(name) {
            let value = parse(text).ok_or(ApiError::Parameter { name, text: message })?;
            first.get_or_insert(value);
        }
        Ok(first)
    }

    fn values(&self, name: &str) -> impl Iterator<Item = &str> {
        self.0.iter().filter(move |(key, _)| key == name).map(|(_, text)| text.as_str())
    }

    pub(super) fn required<T>(name: &'static str, value: Option<T>) -> Result<T, ApiError> {
        value.ok_or(ApiError::Parameter { name, text: REQUIRED })
    }

    pub(super) fn boolean(&self, name: &'static str) -> Result<Option<bool>, ApiError> {
        self.parse_value(
            name,
            r#"Boolean value must be "true" or "false" (lowercase)"#,
            // The message asks for lower case, but any case is accepted: the Python driver sends
            // `True`.
            |text| match text.to_lowercase().as_str() {
                "true" => Some(true),
                "false" => Some(false),
                _ => None,
            },
        )
    }

    pub(super) fn hash(&self, name: &'static str) -> Result<Option<TransactionId>, ApiError> {
        self.parse_value(name, "Invalid hash", |text| text.parse().ok())
    }

    pub(super) fn text(&self, name: &'static str) -> Result<Option<String>, ApiError> {
        // Every text is valid, so the message is never used.
        self.parse_value(name, REQUIRED, |text| Some(text.to_owned()))
    }

    /// An integer in the syntax of Python's `int`. Values that are too large are replaced by the
    /// maximum.
    pub(super) fn integer(&self, name: &'static str) -> Result<Option<i64>, ApiError> {
        let mut first = None;
        for text in self.values(name) {
            let value = parse_python_int(text).ok_or_else(|| {
                let shown = python_repr(truncate(text, ECHO_BYTES_MAX));
                let wanted = format!("invalid literal for int() with base 10: {shown}");
                ApiError::Value { name, wanted }
            })?;
            first.get_or_insert(value);
        }
        Ok(first)
    }

    pub(super) fn operation(&self) -> Result<Option<Operation>, ApiError> {
        let wanted = r#"Operation must be "CREATE" or "TRANSFER""#;
        self.parse_value("operation", wanted, |text| match text.to_uppercase().as_str() {
            "CREATE" => Some(Operation::Create),
            "TRANSFER" => Some(Operation::Transfer),
            _ => None,
        })
    }

    /// An address, or a text that matches BigchainDB's regular expression for keys: 43 or 44 characters of base58. The
    /// inner value is `None` if such a text is no valid public key. It then owns nothing.
    pub(super) fn public_key(
        &self,
        name: &'static str,
    ) -> Result<Option<Option<PublicKey>>, ApiError> {
        self.parse_value(name, "Invalid base58 ed25519 key", |text| {
            let is_base58 = |c: char| c.is_ascii_alphanumeric() && !"Il0O".contains(c);
            let matches_expression = (43..=44).contains(&text.len()) && text.chars().all(is_base58);
            let key = parse_key(text).ok();
            // An address is longer than any key. A valid key below 43 characters is rejected, as in BigchainDB.
            let is_address = text.len() > 44 && key.is_some();
            (matches_expression || is_address).then_some(key)
        })
    }

    pub(super) fn mode(&self) -> Result<Mode, ApiError> {
        let wanted = r#"Mode must be "async", "sync" or "commit""#;
        let mode = self.parse_value("mode", wanted, |text| match text {
            "async" => Some(Mode::Async),
            "sync" => Some(Mode::Sync),
            "commit" => Some(Mode::Commit),
            _ => None,
        });
        Ok(mode?.unwrap_or(Mode::Async))
    }

    /// Rejects parameters that the route does not have. As in BigchainDB, only the lists of outputs and of blocks do
    /// that.
    pub(super) fn reject_unknown(&self, known: &[&str]) -> Result<(), ApiError> {
        let mut unknown: Vec<&str> = Vec::new();
        let mut bytes = 0;
        for (name, _) in &self.0 {
            let name = name.as_str();
            // The message is cut after `ECHO_BYTES_MAX` bytes, so further names need not be collected.
            if bytes <= ECHO_BYTES_MAX && !known.contains(&name) && !unknown.contains(&name) {
                bytes += name.len() + ", ".len();
                unknown.push(name);
            }
        }
        if unknown.is_empty() {
            return Ok(());
        }
        Err(ApiError::UnknownArguments(truncate(&unknown.join(", "), ECHO_BYTES_MAX).to_owned()))
    }
}

/// Parses an id in lower case. BigchainDB compares texts, so an id with capitals does not exist.
pub(super) fn parse_exact_id(text: &str) -> Option<TransactionId> {
    if text.bytes().any(|byte| byte.is_ascii_uppercase()) {
        return None;
    }
    text.parse().ok()
}

/// The whole characters among the first `bytes_max` bytes.
fn truncate(text: &str, bytes_max: usize) -> &str {
    &text[..text.floor_char_boundary(bytes_max)]
}

/// Parses spaces, a sign, and digits with single underscores between them.
fn parse_python_int(text: &str) -> Option<i64> {
    let text = text.trim();
    let is_negative = text.starts_with('-');
    let digits = text.strip_prefix(['-', '+']).unwrap_or(text);
    let mut magnitude = 0_i64;
    for group in digits.split('_') {
        if group.is_empty() {
            return None;
        }
        for digit in group.chars() {
            magnitude = magnitude.saturating_mul(10).saturating_add(i64::from(digit.to_digit(10)?));
        }
    }
    Some(if is_negative { -magnitude } else { magnitude })
}

/// A text in quotes, as Python's `repr` formats it.
fn python_repr(text: &str) -> String {
    let quote = if text.contains('\'') && !text.contains('"') { '"' } else { '\'' };
    let mut shown = String::from(quote);
    for c in text.chars() {
        match c {
            '\\' => shown.push_str("\\\\"),
            '\n' => shown.push_str("\\n"),
            '\r' => shown.push_str("\\r"),
            '\t' => shown.push_str("\\t"),
            c if c == quote => shown.extend(['\\', c]),
            c if c.is_ascii_control() => shown.push_str(&format!("\\x{:02x}", u32::from(c))),
            c => shown.push(c),
        }
    }
    shown.push(quote);
    shown
}
