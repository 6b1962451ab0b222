//! Parses queries as BigchainDB does: parameters are checked one after the other, and the first
//! invalid one is reported.

use axum::{extract::Query, http::Uri};
use cairn_api_types::address::parse_key;
use cairn_ledger::{
    ids::{PublicKey, TransactionId},
    transaction::Operation,
};

use super::super::error::ApiError;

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

/// The parameters of a query.
pub(super) struct Parameters(Vec<(String, String)>);

impl Parameters {
    pub(super) fn of(uri: &Uri) -> Self {
        // A query that cannot be decoded counts as empty; required parameters are then missing.
        Self(Query::try_from_uri(uri).map_or_else(|_| Vec::new(), |Query(pairs)| pairs))
    }

    fn get<T>(
        &self,
        name: &'static str,
        wanted: &'static str,
        read: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>, ApiError> {
        let mut first = None;
        for text in self.all(name) {
            let value = read(text).ok_or(ApiError::Parameter { name, text: wanted })?;
            first.get_or_insert(value);
        }
        Ok(first)
    }

    /// All values of a parameter. BigchainDB uses the first, but rejects the request if any is
    /// invalid.
    fn all(&self, name: &str) -> impl Iterator<Item = &str> {
        self.0.iter().filter(move |(key, _)| key == name).map(|(_, text)| text.as_str())
    }

    pub(super) fn required<T>(name: &'static str, value: Option<T>) -> Result<T, ApiError> {
        value.ok_or(ApiError::Parameter { name, text: REQUIRED })
    }

    pub(super) fn boolean(&self, name: &'static str) -> Result<Option<bool>, ApiError> {
        self.get(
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
        self.get(name, "Invalid hash", |text| text.parse().ok())
    }

    pub(super) fn text(&self, name: &'static str) -> Result<Option<String>, ApiError> {
        self.get(name, REQUIRED, |text| Some(text.to_owned()))
    }

    /// An integer in the syntax of Python's `int`. Values that are too large are replaced by the
    /// maximum.
    pub(super) fn integer(&self, name: &'static str) -> Result<Option<i64>, ApiError> {
        let mut first = None;
        for text in self.all(name) {
            let value = python_int(text).ok_or_else(|| {
                let shown = python_repr(cut(text, ECHO_BYTES_MAX));
                let wanted = format!("invalid literal for int() with base 10: {shown}");
                ApiError::Value { name, wanted }
            })?;
            first.get_or_insert(value);
        }
        Ok(first)
    }

    pub(super) fn operation(&self) -> Result<Option<Operation>, ApiError> {
        let wanted = r#"Operation must be "CREATE" or "TRANSFER""#;
        self.get("operation", wanted, |text| match text.to_uppercase().as_str() {
            "CREATE" => Some(Operation::Create),
            "TRANSFER" => Some(Operation::Transfer),
            _ => None,
        })
    }

    /// An address, or a key that matches BigchainDB's expression. The inner value is `None` if it is not a valid
    /// public key, which therefore owns nothing.
    pub(super) fn key(&self, name: &'static str) -> Result<Option<Option<PublicKey>>, ApiError> {
        self.get(name, "Invalid base58 ed25519 key", |text| {
            let is_base58 = |c: char| c.is_ascii_alphanumeric() && !"Il0O".contains(c);
            let looks_right = (43..=44).contains(&text.len()) && text.chars().all(is_base58);
            let is_address = text.len() > 44;
            let key = parse_key(text).ok();
            (looks_right || is_address && key.is_some()).then_some(key)
        })
    }

    pub(super) fn mode(&self) -> Result<Mode, ApiError> {
        let wanted = r#"Mode must be "async", "sync" or "commit""#;
        let mode = self.get("mode", wanted, |text| match text {
            "async" => Some(Mode::Async),
            "sync" => Some(Mode::Sync),
            "commit" => Some(Mode::Commit),
            _ => None,
        });
        Ok(mode?.unwrap_or(Mode::Async))
    }

    /// Rejects parameters that the route does not have.
    pub(super) fn only(&self, known: &[&str]) -> Result<(), ApiError> {
        let mut unknown: Vec<&str> = Vec::new();
        let mut bytes = 0;
        for (name, _) in &self.0 {
            let name = name.as_str();
            // Names that are too long for the message need not be collected.
            if bytes <= ECHO_BYTES_MAX && !known.contains(&name) && !unknown.contains(&name) {
                bytes += name.len() + ", ".len();
                unknown.push(name);
            }
        }
        if unknown.is_empty() {
            return Ok(());
        }
        Err(ApiError::UnknownArguments(cut(&unknown.join(", "), ECHO_BYTES_MAX).to_owned()))
    }
}

/// An id in lower case. BigchainDB compares texts, so an id with capitals does not exist.
pub(super) fn exact_id(text: &str) -> Option<TransactionId> {
    text.parse().ok().filter(|_| !text.bytes().any(|byte| byte.is_ascii_uppercase()))
}

/// At most `most` bytes of the text.
fn cut(text: &str, most: usize) -> &str {
    let end = (0..=most.min(text.len())).rev().find(|at| text.is_char_boundary(*at));
    &text[..end.unwrap_or(0)]
}

/// Parses spaces, a sign, and digits with single underscores between them.
fn python_int(text: &str) -> Option<i64> {
    let text = text.trim();
    let (negative, digits) = match text.strip_prefix('-') {
        Some(digits) => (true, digits),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    let groups = digits.split('_');
    let sound = |group: &str| !group.is_empty() && group.bytes().all(|byte| byte.is_ascii_digit());
    groups.clone().all(sound).then(|| {
        let digits = groups.flat_map(str::bytes).map(|digit| i64::from(digit - b'0'));
        let size =
            digits.fold(0_i64, |value, digit| value.saturating_mul(10).saturating_add(digit));
        if negative { -size } else { size }
    })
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
