//! The parameters that forms send to lists. An empty field is no filter.

use std::{fmt::Write, str::FromStr};

use axum::{extract::Request, http::Uri};
use cairn_api::pages::{ApiError, QueryParameters, parse_moment, parse_public_key};
use cairn_api_types::time::{Moment, Zone};
use cairn_base::text::bare;
use cairn_ledger::{class, ids::PublicKey};
use cairn_search::{PageToken, Selection};

use crate::{paging::Trail, reader::Reader};

/// The beginnings of the parameters that mail programs and social networks add to links, besides their ids of clicks. Any
/// other unknown parameter is refused, because a page without it may not be what was asked.
#[rustfmt::skip]
const TRACKING: [&str; 25] = [
    "utm_", "mtm_", "pk_", "mc_", "ml_", "hsa_", "_hs", "__hs", "_ga", "_gl", "_kx", "gad_", "gbraid", "wbraid", "srsltid",
    "igsh", "mibextid", "mkt_tok", "li_fat_id", "trk", "ref_", "ck_subscriber_id", "oly_", "vero_", "sfnsn",
];

/// From one day or instant to another, including both.
#[derive(Clone, Copy)]
pub(super) struct Period {
    since: Option<Moment>,
    until: Option<Moment>,
    /// The zone in which it is shown.
    pub(super) zone: Zone,
}

impl Period {
    pub(super) fn of(parameters: &QueryParameters) -> Result<Self, ApiError> {
        let zone: Option<Zone> =
            parsed(parameters, "zone", "a name such as Europe/Paris, or an offset such as +01:00")?;
        let [since, until] = ["since", "until"]
            .map(|name| given(parameters, name).map(|it| parse_moment(name, it, zone)).transpose());
        let since = since?;
        let until = until?;
        if since.zip(until).is_some_and(|(since, until)| until.last_ms < since.first_ms) {
            return Err(ApiError::Value {
                name: "until",
                wanted: "must not be before the first day".to_owned(),
            });
        }
        let named = since.iter().chain(&until).find_map(|it| it.zone);
        let shown = zone.or(named).unwrap_or(Zone::UTC);
        let [since, until] = [since, until].map(|end| {
            end.map(|mut it| {
                it.zone = it.zone.or(zone);
                it
            })
        });
        Ok(Self { since, until, zone: shown })
    }

    /// Its first millisecond.
    pub(super) fn since_ms(self) -> Option<u64> {
        self.since.map(|it| it.first_ms)
    }

    /// Its last millisecond.
    pub(super) fn until_ms(self) -> Option<u64> {
        self.until.map(|it| it.last_ms)
    }

    /// Its ends and its zone, as a form shows them. A day of another zone is shown as an instant.
    pub(super) fn texts(self) -> [String; 3] {
        let text = |end: Option<Moment>, ms: Option<u64>| {
            let is_day =
                end.is_none_or(|it| it.is_day && it.zone.unwrap_or(Zone::UTC) == self.zone);
            let time = ms.map(|ms| self.zone.at(ms));
            time.map(|it| if is_day { it.day() } else { it.to_string() }).unwrap_or_default()
        };
        [
            text(self.since, self.since_ms()),
            text(self.until, self.until_ms()),
            self.zone.to_string(),
        ]
    }
}

/// The request for a page without the parameters of [`TRACKING`].
pub(super) async fn without_tracking(mut request: Request) -> Request {
    let is_own = |pair: &&str| {
        let name = pair.split('=').next().unwrap_or_default();
        let is_click =
            name.ends_with("clid") || name.ends_with("clkid") || name == "ref" || name == "si";
        !is_click && !TRACKING.iter().any(|start| name.starts_with(start))
    };
    let uri = request.uri();
    let pairs = || uri.query().unwrap_or_default().split('&');
    if pairs().all(|pair| is_own(&pair)) {
        return request;
    }
    let target = format!("{}?{}", uri.path(), Vec::from_iter(pairs().filter(is_own)).join("&"));
    if let Ok(uri) = target.parse::<Uri>() {
        *request.uri_mut() = uri;
    }
    request
}

/// A public key or an address.
pub(super) fn key(
    parameters: &QueryParameters,
    name: &'static str,
) -> Result<Option<PublicKey>, ApiError> {
    given(parameters, name).map(|text| parse_public_key(name, text)).transpose()
}

/// An id or a zone.
pub(super) fn parsed<T: FromStr>(
    parameters: &QueryParameters,
    name: &'static str,
    wanted: &str,
) -> Result<Option<T>, ApiError> {
    read(parameters, name, wanted, |text| text.parse().ok())
}

/// The name of a class, typed in any case.
pub(super) fn class(parameters: &QueryParameters) -> Result<Option<String>, ApiError> {
    read(parameters, "class", "the name of a class", |text| {
        Some(text.to_lowercase()).filter(|name| class::is_name(name))
    })
}

/// The row after which a list continues.
pub(super) fn mark(parameters: &QueryParameters) -> Result<Option<PageToken>, ApiError> {
    Trail::of(parameters, "after").page_token()
}

/// Fails for a path that is spelled as in a refusal, so that it does not look like one without matches.
pub(super) fn check_paths(reader: &Reader, selection: &Selection) -> Result<(), ApiError> {
    let advice = reader.advice_on_paths(selection)?;
    advice.map_or(Ok(()), |wanted| Err(ApiError::Value { name: "filter", wanted }))
}

/// The beginning of a query that repeats these parameters. They have been checked, so only the sign of an offset
/// needs an escape.
pub(super) fn repeated(parameters: &QueryParameters, names: &[&str]) -> String {
    let mut query = "?".to_owned();
    for name in names {
        if let Some(value) = given(parameters, name) {
            let _ = write!(query, "{name}={}&", value.replace('+', "%2B"));
        }
    }
    query
}

/// Any text as the value of a parameter.
pub(super) fn escaped(text: &str) -> String {
    let spelled = text.bytes().map(|byte| match byte {
        b'0'..=b'9' | b'A'..=b'Z' | b'a'..=b'z' | b'.' | b'-' | b'_' => {
            char::from(byte).to_string()
        }
        _ => format!("%{byte:02X}"),
    });
    spelled.collect()
}

fn given<'p>(parameters: &'p QueryParameters, name: &str) -> Option<&'p str> {
    parameters.text(name).map(bare).filter(|text| !text.is_empty())
}

fn read<T>(
    parameters: &QueryParameters,
    name: &'static str,
    wanted: &str,
    parse: impl FnOnce(&str) -> Option<T>,
) -> Result<Option<T>, ApiError> {
    let wrong = || ApiError::Value { name, wanted: format!("must be {wanted}") };
    given(parameters, name).map(|text| parse(text).ok_or_else(wrong)).transpose()
}
