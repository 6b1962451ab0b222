//! The revisions of a record, and the fields that each has changed.

use std::{collections::BTreeSet, sync::Arc};

use axum::{extract::State, http::Uri, response::Response};
use cairn_api::{
    Api, ApiState, PathSegment,
    pages::{ApiError, QueryParameters},
    reads::{assets::resolve_height, records::revision_at},
};
use cairn_api_types::registers::Record;
use cairn_base::text::bare;
use cairn_ledger::{
    block::Place,
    ids::{Height, TransactionId},
    json::{self, Strictness, Value},
    register::Series,
};
use maud::{Markup, html};

use crate::{
    Page, data,
    effect::Effect,
    erased,
    filters::{self, Period},
    forms::Form,
    layout,
    paging::Trail,
    reader::{self, Reader},
    respond,
    sealed::{self, is_envelope},
};

/// Revisions of a page.
const ROWS: usize = 20;

/// Changes of a revision in a list. The page of its transaction has the whole data.
const CHANGES_MAX: usize = 12;

/// Fields that a sentence names.
const NAMES_MAX: usize = 5;

/// A longer path is cut in a sentence.
const PATH_CHARS_MAX: usize = 40;

const PERIOD: [&str; 3] = ["since", "until", "zone"];

/// A revision of a record.
pub(super) fn revision(
    reader: &Reader,
    record: TransactionId,
    number: u32,
) -> Result<Record, ApiError> {
    Ok(revision_at(reader.query(), place_of(reader, record, number)?, None)?.value)
}

fn place_of(reader: &Reader, record: TransactionId, number: u32) -> Result<Place, ApiError> {
    reader.check(&record)?;
    let entry = reader.query().series_entry(Series::Revisions(record), number, reader.height)?;
    Ok(entry.ok_or(ApiError::NotFound)?.place)
}

/// The number of a record's revisions up to a height; 0 for any other asset.
pub(super) fn count(reader: &Reader, id: TransactionId, height: Height) -> Result<u32, ApiError> {
    if !reader.rules(&id)?.records {
        return Ok(0);
    }
    Ok(reader.query().last_series_entry(Series::Revisions(id), height)?.map_or(0, |it| it.number))
}

/// The same up to a place.
pub(super) fn count_at(reader: &Reader, id: TransactionId, place: Place) -> Result<u32, ApiError> {
    let mut early = count(reader, id, Height(place.height.0.saturating_sub(1)))?;
    let mut most = count(reader, id, place.height)?;
    while early < most {
        let middle = early + (most - early).div_ceil(2);
        if place_of(reader, id, middle)?.index <= place.index {
            early = middle;
        } else {
            most = middle - 1;
        }
    }
    Ok(early)
}

/// The whole data of a revision, or its erasure.
pub(super) fn shown(reader: &Reader, revision: &Record) -> Markup {
    shown_with(reader, revision, &[])
}

/// The same with some fields before the others.
pub(super) fn shown_with(reader: &Reader, revision: &Record, leading: &[String]) -> Markup {
    match &revision.erased {
        Some(it) => erased::notice(reader, it),
        None => data::shown_at(root(revision), &revision.data, leading, &|path, it| {
            sealed::field(reader, &revision.revision_id, path, it)
        }),
    }
}

/// The path of a revision's data in its transaction.
fn root(revision: &Record) -> &'static str {
    if revision.revision == 1 { "data" } else { "metadata.document" }
}

/// An update, and the revision that it replaces.
pub(super) struct Update {
    before: Record,
    pub(super) after: Record,
}

/// A field with its values before and after an update.
struct Change<'v> {
    path: String,
    values: [Option<&'v Value<'v>>; 2],
}

impl Update {
    /// `number` is at least 2.
    pub(super) fn of(reader: &Reader, id: TransactionId, number: u32) -> Result<Self, ApiError> {
        Ok(Self { before: revision(reader, id, number - 1)?, after: revision(reader, id, number)? })
    }

    /// `None` if one of the two revisions is erased.
    fn with_changes<T>(&self, show: impl FnOnce(&[Change<'_>]) -> T) -> Option<T> {
        let [before, after] = [&self.before, &self.after].map(|it| {
            let text = it.data.as_ref().map_or("{}", |it| it.get());
            json::parse(text.as_bytes(), Strictness::Lenient).ok().filter(|_| it.erased.is_none())
        });
        let before = before?;
        let after = after?;
        let mut changes = Vec::new();
        compare(None, [Some(&before), Some(&after)], &mut changes);
        Some(show(&changes))
    }

    /// The end of a sentence, which names the fields.
    pub(super) fn fields(&self) -> Markup {
        let named = |changes: &[Change<'_>]| {
            html! {
                @if changes.is_empty() { ", with the same data" } @else { ": " }
                @for (at, it) in changes.iter().take(NAMES_MAX).enumerate() {
                    @if at > 0 { ", " }
                    code { bdi { (data::one_line(&it.path, PATH_CHARS_MAX).unwrap_or_default()) } }
                }
                @if changes.len() > NAMES_MAX { " and " (changes.len() - NAMES_MAX) " more" }
            }
        };
        self.with_changes(named).unwrap_or_default()
    }

    /// The former and the new values. Empty if the update itself is erased.
    pub(super) fn table(&self, reader: &Reader) -> Markup {
        let cell = |revision: &Record, path: &str, value: Option<&Value<'_>>| match value {
            None => html! { span.muted { "absent" } },
            Some(it) => data::part(&format!("{}.{path}", root(revision)), it, &|path, it| {
                sealed::field(reader, &revision.revision_id, path, it)
            }),
        };
        let table = |changes: &[Change<'_>]| {
            html! {
                @if !changes.is_empty() {
                    table.changes {
                        thead { tr { th { "Field" } th { "Before" } th { "After" } } }
                        tbody {
                            @for Change { path, values: [before, after] } in changes.iter().take(CHANGES_MAX) {
                                tr { td { bdi { (data::visible(path)) } } td { (cell(&self.before, path, *before)) } td { (cell(&self.after, path, *after)) } }
                            }
                        }
                    }
                }
                @if changes.iter().any(|it| it.values.iter().all(|it| it.is_some_and(is_envelope))) {
                    p.muted { "Each revision seals its fields anew, so a sealed value may be the same." }
                }
                @if changes.len() > CHANGES_MAX {
                    p { (layout::count(changes.len() - CHANGES_MAX, "more field has", "more fields have")) " changed. " (layout::transaction(&self.after.revision_id)) " has the whole data." }
                }
            }
        };
        self.with_changes(table).unwrap_or_else(|| {
            html! { @if self.after.erased.is_none() { p.muted { "The revision before it is erased, so its changes are not known." } } }
        })
    }
}

/// Objects are compared member by member, and all other values as a whole.
fn compare<'v>(
    path: Option<&str>,
    values: [Option<&'v Value<'v>>; 2],
    found: &mut Vec<Change<'v>>,
) {
    match values.map(|it| it.filter(|it| path.is_none() || !is_envelope(it))?.as_object()) {
        [Some(before), Some(after)] => {
            let names: BTreeSet<&str> =
                before.iter().chain(after).map(|(it, _)| it.as_ref()).collect();
            for name in names {
                let path = path.map_or_else(|| name.to_owned(), |it| format!("{it}.{name}"));
                compare(Some(&path), [before, after].map(|it| json::member(it, name)), found);
            }
        }
        _ if values[0].map(data::text) == values[1].map(data::text) => {}
        _ => found.push(Change { path: path.unwrap_or_default().to_owned(), values }),
    }
}

pub(super) async fn page(State(api): ApiState, PathSegment(id): PathSegment, uri: Uri) -> Response {
    let known = [&PERIOD[..], &["from", "as_of"]].concat();
    let parameters = match QueryParameters::parse_and_wait(&api, &uri, &known).await {
        Ok(parameters) => parameters,
        Err(failure) => return respond(&api, Err(failure)),
    };
    match revisions(&api, &id, parameters.clone()).await {
        Ok(page) => respond(&api, Ok(page)),
        Err(failure) => Form::of(&parameters).refuse(&api, failure, "Revisions", form),
    }
}

fn form(form: Form<'_>) -> Markup {
    html! { form.filters { (form.period()) button { "Show" } } }
}

async fn revisions(
    api: &Arc<Api>,
    id: &str,
    parameters: QueryParameters,
) -> Result<Page, ApiError> {
    let period = Period::of(&parameters)?;
    let trail = Trail::of(&parameters, "from");
    let from = trail.number()?.and_then(|number| u32::try_from(number).ok());
    let id: TransactionId = bare(id).parse().map_err(|_| ApiError::NotFound)?;
    let height = resolve_height(api, parameters.height("as_of")?).await?;
    reader::page(api, height, move |reader| {
        if count(reader, id, height)? == 0 {
            return Err(ApiError::NotFound);
        }
        let heights = reader.query().heights_between(period.since_ms(), period.until_ms(), height)?;
        let first = count(reader, id, Height(heights.start().0 - 1))? + 1;
        let mut numbers = (first..=count(reader, id, *heights.end())?.min(from.unwrap_or(u32::MAX))).rev();
        let shown: Vec<_> = numbers.by_ref().take(ROWS).collect();
        let content = html! {
            h1 { "Revisions" }
            p { "Of " (reader.asset(&id)?) ". The newest is first." }
            (form(Form::of(&parameters)))
            @if shown.is_empty() { p { "There are none in this period." } }
            @for number in shown {
                @let effect = Effect::at(reader, place_of(reader, id, number)?)?;
                div.event {
                    p { b { "Revision " (number) } " " (layout::time_in(period.zone, effect.step.decided.time_ms)) " " (layout::transaction(&effect.step.id)) }
                    (effect.sentences(reader, 1)?)
                    @if number == 1 { (self::shown(reader, &revision(reader, id, 1)?)) } @else { (effect.details(reader)) }
                }
            }
            (trail.links(&filters::repeated(&parameters, &PERIOD), height, numbers.next().map(|next| next.to_string()), ["Newer", "Older"]))
        };
        Ok(Page::new("Revisions", height, content))
    })
    .await
}
