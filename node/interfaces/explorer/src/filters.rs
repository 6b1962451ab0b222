//! The parameters that forms send to lists. An empty field is no filter.

use std::{fmt::Write, str::FromStr};

use cairn_api::pages::{ApiError, QueryParameters, parse_moment, parse_public_key};
use cairn_api_types::time::{Moment, Zone};
use cairn_base::text::bare;
use cairn_ledger::{class, ids::PublicKey};
use cairn_search::{PageToken, Selection};
use maud::{Markup, html};

use crate::reader::Reader;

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
            parsed(parameters, "zone", "a zone such as Europe/Paris, or an offset such as +01:00")?;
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

    pub(super) fn fields(self) -> Markup {
        html! {
            label { "First day" (self.field("since", self.since, self.since_ms())) }
            label { "Last day" (self.field("until", self.until, self.until_ms())) }
            label { "Time zone" input name="zone" value=(self.zone.to_string()) placeholder="Europe/Paris" spellcheck="false"; }
        }
    }

    /// A field for dates holds neither an instant nor a day of another zone.
    fn field(self, name: &str, end: Option<Moment>, ms: Option<u64>) -> Markup {
        let is_day = end.is_none_or(|it| it.is_day && it.zone.unwrap_or(Zone::UTC) == self.zone);
        let value =
            ms.map(|ms| self.zone.at(ms)).map(|it| if is_day { it.day() } else { it.to_string() });
        html! { input type=(if is_day { "date" } else { "text" }) name=(name) value=[value]; }
    }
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
    parameters
        .text("after")
        .map(|text| hex::decode(text).map(PageToken).map_err(|_| ApiError::Cursor))
        .transpose()
}

/// Fails for a path that is spelled as in a refusal, so that it does not look like one without matches.
pub(super) fn check_paths(reader: &Reader, selection: &Selection) -> Result<(), ApiError> {
    let advice = reader.api.search.advise_on_paths(selection)?;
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
    Vec::from_iter(text.bytes().map(|byte| format!("%{byte:02X}"))).concat()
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
