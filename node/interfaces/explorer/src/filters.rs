//! The parameters that forms send to lists. An empty field is no filter.

use std::{fmt::Write, str::FromStr};

use cairn_api::pages::{ApiError, QueryParameters};
use cairn_base::text::bare;
use cairn_ledger::class;
use cairn_search::PageToken;
use jiff::{civil::Date, tz::Offset};
use maud::{Markup, html};

const DAY_MS: u64 = 24 * 60 * 60 * 1000;

/// Whole days in UTC, including the first and the last.
#[derive(Clone, Copy, Default)]
pub(super) struct Period {
    pub(super) since: Option<Date>,
    pub(super) until: Option<Date>,
}

impl Period {
    pub(super) fn of(parameters: &QueryParameters) -> Result<Self, ApiError> {
        let [since, until] = ["since", "until"].map(|name| {
            read(parameters, name, "a date such as 2026-12-31", |text| {
                Date::strptime("%Y-%m-%d", text).ok().filter(|date| date.year() >= 1970)
            })
        });
        let (since, until) = (since?, until?);
        if since.zip(until).is_some_and(|(since, until)| until < since) {
            return Err(ApiError::Value {
                name: "until",
                wanted: "must not be before the first day".to_owned(),
            });
        }
        Ok(Self { since, until })
    }

    /// Its first millisecond.
    pub(super) fn since_ms(self) -> Option<u64> {
        self.since.map(start_ms)
    }

    /// Its last millisecond.
    pub(super) fn until_ms(self) -> Option<u64> {
        self.until.map(|date| start_ms(date).saturating_add(DAY_MS - 1))
    }

    pub(super) fn fields(self) -> Markup {
        html! {
            label { "First day (UTC)" input type="date" name="since" value=[self.since]; }
            label { "Last day (UTC)" input type="date" name="until" value=[self.until]; }
        }
    }
}

fn start_ms(date: Date) -> u64 {
    Offset::UTC
        .to_timestamp(date.into())
        .map_or(u64::MAX, |time| time.as_millisecond().unsigned_abs())
}

/// An id or a key.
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

/// The beginning of a query that repeats these parameters. They have been checked, so nothing needs escapes.
pub(super) fn repeated(parameters: &QueryParameters, names: &[&str]) -> String {
    let mut query = "?".to_owned();
    for name in names {
        if let Some(value) = given(parameters, name) {
            let _ = write!(query, "{name}={value}&");
        }
    }
    query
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
