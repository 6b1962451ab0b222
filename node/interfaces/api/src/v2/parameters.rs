//! Parses the parameters of a query.
//!
//! Unknown parameters, duplicates and invalid values are rejected, so that a typing error cannot change the meaning of
//! a query. The error says what would be valid.

use std::{ops::RangeInclusive, sync::Arc};

use axum::http::Uri;
use cairn_api_types::{
    address::{AddressError, parse_key},
    time::{Moment, TimeError, Zone},
};
use cairn_base::text::bare;
use cairn_ledger::ids::{Height, PublicKey, TransactionId};

use crate::{Api, certified::malformed_path, error::ApiError, heights::wait_until_stored};

/// Maximum number of rows in a page.
const LIMIT_MAX: usize = 1000;

/// Default number of rows in a page.
const LIMIT_DEFAULT: usize = 100;

/// Maximum height in a query: the largest signed 64-bit integer, because some languages have no unsigned one.
pub(super) const HEIGHT_MAX: u64 = i64::MAX.cast_unsigned();

/// Maximum bytes of a client's text in an error.
const ECHO_BYTES_MAX: usize = 100;

/// Every route accepts this parameter. It names a block that must be stored before a read is answered.
const MIN_HEIGHT: &str = "min_height";

/// Parameters that a client may add, drop or change between the pages of a list. `as_of` is among them because the
/// cursor carries the height, and is compared with it separately.
const NOT_IN_LIST_IDENTITY: &[&str] = &["limit", "cursor", "explain", "as_of", MIN_HEIGHT];

/// The names and values of a request's parameters. Each name occurs once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryParameters(Vec<(String, String)>);

impl QueryParameters {
    /// Parses the query of a request. It may have the parameters `known` and `min_height`.
    pub fn parse(uri: &Uri, known: &[&str]) -> Result<Self, ApiError> {
        Self::parse_among(uri, Some(known))
    }

    /// Parses a query with any parameters, for a check before the handler that knows them.
    pub(crate) fn parse_all(uri: &Uri) -> Result<Self, ApiError> {
        Self::parse_among(uri, None)
    }

    fn parse_among(uri: &Uri, known: Option<&[&str]>) -> Result<Self, ApiError> {
        let mut pairs: Vec<(String, String)> = Vec::new();
        let query = uri.query().unwrap_or_default();
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let name = percent_decode(name)?;
            let value = percent_decode(value)?;
            if let Some(known) = known
                && name != MIN_HEIGHT
                && !known.contains(&name.as_str())
            {
                return Err(unknown_parameter(&name, known));
            }
            if pairs.iter().any(|(earlier_name, _)| *earlier_name == name) {
                let wanted = format!("{name} must not be repeated");
                return Err(ApiError::Value { name: "query", wanted });
            }
            pairs.push((name, value));
        }
        Ok(Self(pairs))
    }

    /// Parses the query, then waits shortly until the block `min_height` is stored.
    pub async fn parse_and_wait(
        api: &Arc<Api>,
        uri: &Uri,
        known: &[&str],
    ) -> Result<Self, ApiError> {
        let parameters = Self::parse(uri, known)?;
        if let Some(min_height) = parameters.min_height()? {
            wait_until_stored(api, min_height).await?;
        }
        Ok(parameters)
    }

    /// The decoded value of a parameter; `None` if the query does not have it.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(own_name, _)| own_name == name).map(|(_, value)| value.as_str())
    }

    /// A parameter that is `true` or `false`.
    pub fn boolean(&self, name: &'static str) -> Result<Option<bool>, ApiError> {
        self.keyword(name, &[("true", true), ("false", false)])
    }

    /// A parameter that is the height of a block.
    pub fn height(&self, name: &'static str) -> Result<Option<Height>, ApiError> {
        self.parse_value(name, "a height (a whole number)", parse_height)
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.text(name).is_some()
    }

    /// Parses a parameter if the query has it. If `parse` fails, the error says that the value must be `expected`.
    pub(super) fn parse_value<T>(
        &self,
        name: &'static str,
        expected: &str,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Result<Option<T>, ApiError> {
        let Some(text) = self.text(name) else { return Ok(None) };
        match parse(text) {
            Some(value) => Ok(Some(value)),
            None => Err(ApiError::Value { name, wanted: format!("must be {expected}") }),
        }
    }

    /// A parameter that is one of some keywords. Returns the value that stands beside the keyword.
    pub(super) fn keyword<T: Copy>(
        &self,
        name: &'static str,
        keywords: &[(&str, T)],
    ) -> Result<Option<T>, ApiError> {
        let Some(text) = self.text(name) else { return Ok(None) };
        for (keyword, value) in keywords {
            // The case is ignored, because Python writes `True`.
            if keyword.eq_ignore_ascii_case(text) {
                return Ok(Some(*value));
            }
        }
        let quoted: Vec<_> = keywords.iter().map(|(keyword, _)| format!("`{keyword}`")).collect();
        Err(ApiError::Value { name, wanted: format!("must be {}", quoted.join(" or ")) })
    }

    /// Whether the query has a parameter whose only valid value is `keyword`.
    pub(super) fn has_keyword(&self, name: &'static str, keyword: &str) -> Result<bool, ApiError> {
        Ok(self.keyword(name, &[(keyword, ())])?.is_some())
    }

    /// A parameter that is a whole number in the `allowed` range.
    pub(super) fn number_in(
        &self,
        name: &'static str,
        allowed: RangeInclusive<u64>,
    ) -> Result<Option<u64>, ApiError> {
        let Some(text) = self.text(name) else { return Ok(None) };
        match parse_number(text) {
            Some(number) if allowed.contains(&number) => Ok(Some(number)),
            _ => {
                let wanted =
                    format!("must be a whole number from {} to {}", allowed.start(), allowed.end());
                Err(ApiError::Value { name, wanted })
            }
        }
    }

    pub(crate) fn min_height(&self) -> Result<Option<Height>, ApiError> {
        self.height(MIN_HEIGHT)
    }

    /// The maximum number of rows in a page.
    pub(super) fn limit(&self) -> Result<usize, ApiError> {
        let limit = self.number_in("limit", 1..=LIMIT_MAX as u64)?;
        Ok(limit.map_or(LIMIT_DEFAULT, |limit| limit as usize))
    }

    /// The parameter `order`; `None` if the query leaves the order to the route.
    pub(super) fn is_order_descending(&self) -> Result<Option<bool>, ApiError> {
        self.keyword("order", &[("asc", false), ("desc", true)])
    }

    pub(crate) fn transaction_id(
        &self,
        name: &'static str,
    ) -> Result<Option<TransactionId>, ApiError> {
        self.parse_value(name, "an id (64 hexadecimal digits)", |text| bare(text).parse().ok())
    }

    pub(super) fn public_key(&self, name: &'static str) -> Result<Option<PublicKey>, ApiError> {
        self.text(name).map(|text| parse_public_key(name, text)).transpose()
    }

    /// The names and values that identify a list, in a fixed order. They are the same for all its pages.
    pub(super) fn list_identity(&self) -> Vec<(&str, &str)> {
        let mut pairs = Vec::new();
        for (name, value) in &self.0 {
            // `include=circulation` only adds a field. A client may go on without it, and keeps its cursor.
            let is_circulation = name == "include" && value == "circulation";
            if !is_circulation && !NOT_IN_LIST_IDENTITY.contains(&name.as_str()) {
                pairs.push((name.as_str(), value.as_str()));
            }
        }
        pairs.sort_unstable();
        pairs
    }
}

/// The failure for a parameter that is not among the `known` ones.
pub(super) fn unknown_parameter(name: &str, known: &[&str]) -> ApiError {
    let quoted: Vec<_> = known
        .iter()
        .chain(&[MIN_HEIGHT, crate::current::STALE])
        .map(|known| format!("`{known}`"))
        .collect();
    let echo = &name[..name.floor_char_boundary(ECHO_BYTES_MAX)];
    ApiError::UnknownParameter { name: echo.to_owned(), known: quoted.join(", ") }
}

/// Parses the value of the parameter `name` as a public key or an address.
pub fn parse_public_key(name: &'static str, text: &str) -> Result<PublicKey, ApiError> {
    let wanted = match parse_key(bare(text)) {
        Ok(key) => return Ok(key),
        Err(AddressError::NoKey) => {
            "must be a public key (32 bytes in base58) or an address".to_owned()
        }
        Err(mistyped) => mistyped.to_string(),
    };
    Err(ApiError::Value { name, wanted })
}

/// Parses the id of a transaction or an asset in a path. A malformed id fails with [`malformed_path`].
pub(super) fn parse_id_in_path(text: &str) -> Result<TransactionId, ApiError> {
    bare(text).parse().map_err(|_| malformed_path())
}

/// Parses a public key or an address in a path. A text that resembles neither fails with `malformed_path`, usually as
/// not found. A mistyped address gets an error that says so.
pub fn parse_key_in_path(text: &str) -> Result<PublicKey, ApiError> {
    match parse_key(bare(text)) {
        Err(AddressError::NoKey) => Err(malformed_path()),
        _ => parse_public_key("key", text),
    }
}

/// Parses a day or an instant. `zone` applies to a text that names no zone. Without either, a day is in UTC, and a time
/// of day is an error.
pub fn parse_moment(
    name: &'static str,
    text: &str,
    zone: Option<Zone>,
) -> Result<Moment, ApiError> {
    let wanted = match Moment::parse(bare(text), zone.unwrap_or(Zone::UTC)) {
        Ok(moment) if moment.is_day || moment.zone.or(zone).is_some() => return Ok(moment),
        Ok(_) => "a time of day needs a zone: add Z, %2B01:00 or [Europe/Paris]".to_owned(),
        Err(error @ TimeError::NoTime) => format!("{error}; in a URL, + is written %2B"),
        Err(error) => error.to_string(),
    };
    Err(ApiError::Value { name, wanted })
}

/// Parses a height of at most [`HEIGHT_MAX`].
pub(crate) fn parse_height(text: &str) -> Option<Height> {
    parse_number(text).filter(|height| *height <= HEIGHT_MAX).map(Height)
}

/// Parses a number that consists of digits only. `str::parse` would also take a plus sign.
pub fn parse_number(text: &str) -> Option<u64> {
    if !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    text.parse().ok()
}

/// Parses a number that consists of digits only, and fits into 32 bits.
pub(super) fn parse_u32(text: &str) -> Option<u32> {
    u32::try_from(parse_number(text)?).ok()
}

/// Decodes form encoding (WHATWG URL §5.1). Invalid encodings are rejected, because programs differ
/// in how they repair them.
pub(crate) fn percent_decode(text: &str) -> Result<String, ApiError> {
    let invalid = || {
        let wanted = "must be percent-encoded UTF-8 without NUL".to_owned();
        ApiError::Value { name: "query", wanted }
    };
    let mut decoded = Vec::with_capacity(text.len());
    let mut encoded = text.bytes();
    while let Some(byte) = encoded.next() {
        match byte {
            b'+' => decoded.push(b' '),
            b'%' => {
                let high = encoded.next().and_then(hex_digit).ok_or_else(invalid)?;
                let low = encoded.next().and_then(hex_digit).ok_or_else(invalid)?;
                decoded.push((high << 4) | low);
            }
            other => decoded.push(other),
        }
    }
    if decoded.contains(&0) {
        return Err(invalid());
    }
    String::from_utf8(decoded).map_err(|_| invalid())
}

fn hex_digit(byte: u8) -> Option<u8> {
    u8::try_from(char::from(byte).to_digit(16)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_query(query: &str) -> Result<QueryParameters, ApiError> {
        let uri: Uri = format!("/?{query}").parse().unwrap();
        QueryParameters::parse(&uri, &["limit", "filter", "spent"])
    }

    #[test]
    fn ambiguous_queries_are_rejected() {
        #[rustfmt::skip]
        let table = [
            ("",                          Ok(()),               "nothing"),
            ("&&",                        Ok(()),               "nothing, thrice"),
            ("limit=1000&spent=false",    Ok(()),               "known ones"),
            ("min_height=7",              Ok(()),               "known everywhere"),
            ("filter=a%20b+c",            Ok(()),               "spaces in both spellings"),
            ("filter=%F0%9F%9A%B2",       Ok(()),               "a bicycle"),
            ("colour=red",                Err("PARAM_UNKNOWN"), "a name that is not known"),
            ("limit=1&limit=1",           Err("PARAM_INVALID"), "twice, even if the same"),
            ("limit=1&l%69mit=1",         Err("PARAM_INVALID"), "twice in two spellings"),
            ("filter=%",                  Err("PARAM_INVALID"), "cut short"),
            ("filter=%f",                 Err("PARAM_INVALID"), "cut shorter"),
            ("filter=%zz",                Err("PARAM_INVALID"), "no digits"),
            ("filter=%+1",                Err("PARAM_INVALID"), "a sign is no digit"),
            ("filter=%ff",                Err("PARAM_INVALID"), "no UTF-8"),
            ("filter=a%00b",              Err("PARAM_INVALID"), "NUL"),
        ];
        for (query, wanted, why) in table {
            let read = parse_query(query).map(|_| ()).map_err(|failure| failure.description().name);
            assert_eq!(read, wanted, "{why}: {query}");
        }
        assert_eq!(parse_query("filter=a%20b+c%2b").unwrap().text("filter"), Some("a b c+"));
    }

    #[test]
    fn invalid_values_are_reported_with_valid_ones() {
        for limit in ["", "0", "-1", "+1", "1001", "1e9", "1.0", "99999999999999999999", " 1", "١"]
        {
            let failure =
                parse_query(&format!("limit={limit}").replace(' ', "%20").replace('+', "%2B"));
            let failure = failure.and_then(|parameters| parameters.limit()).unwrap_err();
            assert_eq!(failure.to_string(), "limit: must be a whole number from 1 to 1000");
        }
        assert_eq!(
            parse_query("spent=True").unwrap().boolean("spent"),
            Ok(Some(true)),
            "as Python has it"
        );
        let wrong = parse_query("spent=yes").unwrap().boolean("spent").unwrap_err();
        assert_eq!(wrong.to_string(), "spent: must be `true` or `false`");
        let unknown = parse_query(&"ü".repeat(90)).unwrap_err().to_string();
        assert!(
            unknown.ends_with("known are `limit`, `filter`, `spent`, `min_height`, `stale`"),
            "{unknown}"
        );
        assert!(unknown.len() < 200, "{unknown}");
    }
}
