//! Parses the parameters of a query.
//!
//! Unknown parameters, duplicates and invalid values are rejected with the valid ones, so that a
//! typing error cannot change the meaning of a query.

use std::sync::Arc;

use axum::http::Uri;
use cairn_api_types::{
    address::{AddressError, parse_key},
    time::{Moment, TimeError, Zone},
};
use cairn_base::text::bare;
use cairn_ledger::ids::{Height, PublicKey, TransactionId};

use crate::{Api, certified::malformed_path, error::ApiError};

/// Maximum number of rows in a page.
pub(super) const LIMIT_MAX: usize = 1000;

/// Default number of rows in a page.
pub(super) const LIMIT_DEFAULT: usize = 100;

/// Maximum height in a query: the largest value of a signed 64-bit integer, which other languages
/// have.
const HEIGHT_MAX: u64 = i64::MAX.cast_unsigned();

/// Maximum bytes of a client's text in an error.
const ECHO_BYTES_MAX: usize = 100;

/// Every query may require a height that must be stored first.
const MIN_HEIGHT: &str = "min_height";

/// Parameters that do not belong to the identity of a list, because they only select a part of it.
const PAGING: &[&str] = &["limit", "cursor", "explain", "as_of", MIN_HEIGHT];

/// The parameters of a request, each at most once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryParameters(Vec<(String, String)>);

impl QueryParameters {
    /// Parses the parameters. `known` and `min_height` are allowed.
    pub fn parse(uri: &Uri, known: &[&str]) -> Result<Self, ApiError> {
        let mut pairs: Vec<(String, String)> = Vec::new();
        let query = uri.query().unwrap_or_default();
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let name = decode(name)?;
            let value = decode(value)?;
            if name != MIN_HEIGHT && !known.contains(&name.as_str()) {
                return Err(unknown(name, known));
            }
            if pairs.iter().any(|(before, _)| *before == name) {
                let wanted = format!("{name} must not be repeated");
                return Err(ApiError::Value { name: "query", wanted });
            }
            pairs.push((name, value));
        }
        Ok(Self(pairs))
    }

    /// Parses the parameters, then waits shortly for the requested `min_height`.
    pub async fn parse_and_wait(
        api: &Arc<Api>,
        uri: &Uri,
        known: &[&str],
    ) -> Result<Self, ApiError> {
        let parameters = Self::parse(uri, known)?;
        if let Some(wanted) = parameters.min_height()? {
            stored(api, wanted).await?;
        }
        Ok(parameters)
    }

    pub(super) fn min_height(&self) -> Result<Option<Height>, ApiError> {
        self.height(MIN_HEIGHT)
    }

    /// The value of a parameter.
    pub fn text(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(given, _)| given == name).map(|(_, value)| value.as_str())
    }

    pub(super) fn read<T>(
        &self,
        name: &'static str,
        wanted: &str,
        read: impl FnOnce(&str) -> Option<T>,
    ) -> Result<Option<T>, ApiError> {
        let Some(text) = self.text(name) else { return Ok(None) };
        let wrong = || ApiError::Value { name, wanted: format!("must be {wanted}") };
        read(text).map(Some).ok_or_else(wrong)
    }

    /// A value from a fixed list.
    pub(super) fn word<T: Copy>(
        &self,
        name: &'static str,
        words: &[(&str, T)],
    ) -> Result<Option<T>, ApiError> {
        let wanted: Vec<_> = words.iter().map(|(word, _)| format!("`{word}`")).collect();
        // Python writes `True`.
        let is = |word: &str, text: &str| word.eq_ignore_ascii_case(text);
        let find = |text: &str| words.iter().find(|(word, _)| is(word, text)).map(|(_, it)| *it);
        self.read(name, &wanted.join(" or "), find)
    }

    /// A parameter that is `true` or `false`.
    pub fn boolean(&self, name: &'static str) -> Result<Option<bool>, ApiError> {
        self.word(name, &[("true", true), ("false", false)])
    }

    pub(super) fn limit(&self) -> Result<usize, ApiError> {
        let wanted = format!("a whole number from 1 to {LIMIT_MAX}");
        let fits = |text: &str| parse_number(text).and_then(|n| usize::try_from(n).ok());
        let limit = self.read("limit", &wanted, |text| {
            fits(text).filter(|limit| (1..=LIMIT_MAX).contains(limit))
        });
        Ok(limit?.unwrap_or(LIMIT_DEFAULT))
    }

    /// A parameter that is a height.
    pub fn height(&self, name: &'static str) -> Result<Option<Height>, ApiError> {
        self.read(name, "a height (a whole number)", height)
    }

    pub(super) fn transaction(
        &self,
        name: &'static str,
    ) -> Result<Option<TransactionId>, ApiError> {
        self.read(name, "an id (64 hexadecimal digits)", |text| bare(text).parse().ok())
    }

    pub(super) fn key(&self, name: &'static str) -> Result<Option<PublicKey>, ApiError> {
        self.text(name).map(|text| parse_public_key(name, text)).transpose()
    }

    /// The parameters that identify a list: the same for all its pages.
    pub(super) fn identity(&self) -> Vec<(&str, &str)> {
        let pairs = self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let mut pairs: Vec<_> = pairs.filter(|(name, _)| !PAGING.contains(name)).collect();
        // A list goes on without it at a validator of an earlier version.
        pairs.retain(|pair| *pair != ("include", "circulation"));
        pairs.sort_unstable();
        pairs
    }
}

/// Waits shortly until a height is stored here.
pub(crate) async fn stored(api: &Arc<Api>, wanted: Height) -> Result<(), ApiError> {
    if api.query.reaches(wanted, api.settings.height_timeout).await {
        return Ok(());
    }
    Err(ApiError::HeightNotReached { wanted, reached: api.query.height() })
}

/// Waits shortly until searches are complete up to a height.
pub(super) async fn searchable(api: &Arc<Api>, wanted: Height) -> Result<(), ApiError> {
    api.require_search()?;
    if api.search.reaches(wanted, api.settings.height_timeout).await {
        return Ok(());
    }
    let reached = api.search.height()?;
    Err(api.search.stalled_because().map_or(
        ApiError::HeightNotReached { wanted, reached },
        |why| {
            ApiError::StoreUnavailable(format!("its search index stays at block {reached}: {why}"))
        },
    ))
}

pub(super) fn unknown(name: String, known: &[&str]) -> ApiError {
    let known: Vec<_> = known.iter().chain(&[MIN_HEIGHT]).map(|name| format!("`{name}`")).collect();
    let end = name.floor_char_boundary(ECHO_BYTES_MAX);
    ApiError::UnknownParameter { name: name[..end].to_owned(), known: known.join(", ") }
}

/// Parses a public key or an address.
pub fn parse_public_key(name: &'static str, text: &str) -> Result<PublicKey, ApiError> {
    parse_key(bare(text)).map_err(|why| {
        let wanted = match why {
            AddressError::NoKey => {
                "must be a public key (32 bytes in base58) or an address".to_owned()
            }
            mistyped => mistyped.to_string(),
        };
        ApiError::Value { name, wanted }
    })
}

/// Parses the id of a transaction or an asset in a path. A malformed id is not found.
pub(super) fn parse_id_in_path(text: &str) -> Result<TransactionId, ApiError> {
    bare(text).parse().map_err(|_| malformed_path())
}

/// Parses a public key or an address in a path. A text that resembles neither is not found.
pub fn parse_key_in_path(text: &str) -> Result<PublicKey, ApiError> {
    match parse_key(bare(text)) {
        Err(AddressError::NoKey) => Err(malformed_path()),
        _ => parse_public_key("key", text),
    }
}

/// Parses a day or an instant. Unless the request has chosen a `zone`, a day is in UTC, and a time needs its own.
pub fn parse_moment(
    name: &'static str,
    text: &str,
    zone: Option<Zone>,
) -> Result<Moment, ApiError> {
    let wanted = match Moment::parse(bare(text), zone.unwrap_or(Zone::UTC)) {
        Ok(moment) if moment.is_day || moment.zone.or(zone).is_some() => return Ok(moment),
        Ok(_) => "a time of day needs a zone: add Z, %2B01:00 or [Europe/Paris]".to_owned(),
        Err(why @ TimeError::NoTime) => format!("{why}; in a URL, + is written %2B"),
        Err(why) => why.to_string(),
    };
    Err(ApiError::Value { name, wanted })
}

/// Parses a height.
pub(crate) fn height(text: &str) -> Option<Height> {
    parse_number(text).filter(|height| *height <= HEIGHT_MAX).map(Height)
}

/// Parses digits only.
pub fn parse_number(text: &str) -> Option<u64> {
    let digits = text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|_| digits)
}

/// Decodes form encoding (WHATWG URL §5.1). Invalid encodings are rejected, because programs differ
/// in how they repair them.
pub(crate) fn decode(text: &str) -> Result<String, ApiError> {
    let wrong = || {
        let wanted = "must be percent-encoded UTF-8 without NUL".to_owned();
        ApiError::Value { name: "query", wanted }
    };
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.bytes();
    while let Some(byte) = rest.next() {
        bytes.push(match byte {
            b'+' => b' ',
            b'%' => {
                let mut digit = || rest.next().and_then(|digit| char::from(digit).to_digit(16));
                let pair = digit().zip(digit()).map(|(high, low)| high << 4 | low);
                pair.and_then(|byte| u8::try_from(byte).ok()).ok_or_else(wrong)?
            }
            other => other,
        });
    }
    if bytes.contains(&0) {
        return Err(wrong());
    }
    String::from_utf8(bytes).map_err(|_| wrong())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(query: &str) -> Result<QueryParameters, ApiError> {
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
            let read = of(query).map(|_| ()).map_err(|failure| failure.description().name);
            assert_eq!(read, wanted, "{why}: {query}");
        }
        assert_eq!(of("filter=a%20b+c%2b").unwrap().text("filter"), Some("a b c+"));
    }

    #[test]
    fn invalid_values_are_reported_with_valid_ones() {
        for limit in ["", "0", "-1", "+1", "1001", "1e9", "1.0", "99999999999999999999", " 1", "١"]
        {
            let failure = of(&format!("limit={limit}").replace(' ', "%20").replace('+', "%2B"));
            let failure = failure.and_then(|parameters| parameters.limit()).unwrap_err();
            assert_eq!(failure.to_string(), "limit: must be a whole number from 1 to 1000");
        }
        assert_eq!(of("spent=True").unwrap().boolean("spent"), Ok(Some(true)), "as Python has it");
        let wrong = of("spent=yes").unwrap().boolean("spent").unwrap_err();
        assert_eq!(wrong.to_string(), "spent: must be `true` or `false`");
        let unknown = of(&"ü".repeat(90)).unwrap_err().to_string();
        assert!(
            unknown.ends_with("known are `limit`, `filter`, `spent`, `min_height`"),
            "{unknown}"
        );
        assert!(unknown.len() < 200, "{unknown}");
    }
}
