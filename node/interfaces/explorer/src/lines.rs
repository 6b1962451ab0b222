//! Lists of transactions, one line for each event.

use cairn_api::{
    pages::ApiError,
    reads::{assets::is_circulating, stored::StoredTransaction},
};
use cairn_api_types::AssetKind;
use cairn_ledger::{
    block::Place,
    erasure::refused_id,
    execution::Outcome,
    ids::{Height, TransactionId},
    register::Series,
};
use cairn_query::{Query, StoreError};
use maud::{Markup, html};

use crate::{
    data, endorsement,
    event::{Events, Listed},
    layout, passport,
    reader::Reader,
};

/// Sentences for each transaction.
const SENTENCES: usize = 2;

/// The events of committed transactions.
pub(super) fn list(reader: &Reader, places: &[Place]) -> Result<Markup, ApiError> {
    let mut events = Events::default();
    Ok(html! { ul.lines { @for place in places { (committed(reader, &mut events, *place)?) } } })
}

/// The line of a committed transaction; nothing if `events` has its group already.
pub(super) fn committed(
    reader: &Reader,
    events: &mut Events,
    place: Place,
) -> Result<Markup, ApiError> {
    let (title, sentences) = match described(reader, events, place) {
        Ok(Some(found)) => found,
        Ok(None) => return Ok(html! {}),
        Err(ApiError::Pruned(_)) => {
            ("Committed", html! { "It refers to blocks that this node has pruned." })
        }
        Err(other) => return Err(other),
    };
    let id = StoredTransaction::read(reader.query(), place, None)?.id;
    let what = html! { a href={ "/explorer/transactions/" (id) } { (title) } };
    Ok(line(&what, &sentences, reader.query().time_of(place.height)?, &id))
}

fn described(
    reader: &Reader,
    events: &mut Events,
    place: Place,
) -> Result<Option<(&'static str, Markup)>, ApiError> {
    Ok(match events.next(reader, place)? {
        Listed::Event(event) => {
            let sentences = event.sentences(reader, SENTENCES)?;
            let tag = endorsement::tag(reader, &event.assets())?;
            Some((event.title(), html! { (sentences) (tag) }))
        }
        Listed::Unread => Some((
            "Transferred",
            html! { "It has many inputs. Its page says who gave what to whom." },
        )),
        Listed::Repeated => None,
    })
}

/// The line of the asset that the transaction at a place has created or revised. A record has its present data, and the
/// time of its last revision.
pub(super) fn asset(reader: &Reader, place: Place) -> Result<Markup, ApiError> {
    let id = &StoredTransaction::read(reader.query(), place, None)?.asset();
    let asset = match reader.present(id) {
        Err(ApiError::Pruned(_)) => return committed(reader, &mut Events::default(), place),
        found => found?,
    };
    let is_gone = asset.kind == AssetKind::Asset
        && is_circulating(reader.query(), id, reader.height)? == Some(false);
    let last = reader
        .rules(id)?
        .records
        .then(|| reader.query().last_series_entry(Series::Revisions(*id), reader.height));
    let last = last.transpose()?.flatten().filter(|it| it.number > 1);
    let who = html! {
        "Issued by " (reader.keys(&asset.issuers)) (endorsement::tag(reader, &[&*asset])?)
        @if let Some(last) = last { ", now in revision " (last.number) " by " (reader.keys(&reader.state(&asset)?.written_by)) }
        @if is_gone { ". " b { "No longer in circulation here." } }
    };
    let (time_ms, made) = match last {
        Some(it) => (reader.query().time_of(it.place.height)?, it.id),
        None => (asset.created.time_ms, *id),
    };
    Ok(line(
        &html! { (reader.mention(&asset)?) (passport::tags(reader, id)?) },
        &who,
        time_ms,
        &made,
    ))
}

pub(super) fn line(what: &Markup, who: &Markup, time_ms: u64, id: &TransactionId) -> Markup {
    html! {
        li {
            span.what { (what) }
            div.who { (who) }
            span.when { (layout::time(time_ms)) " " (layout::transaction(id)) }
        }
    }
}

/// The latest committed transactions, from at most as many blocks.
pub(super) fn latest(query: &Query, tip: Height, most: usize) -> Result<Vec<Place>, StoreError> {
    let mut places = Vec::new();
    for height in (query.pruned_to().0 + 1..=tip.0).rev().take(most).map(Height) {
        let Some(block) = query.uncached_block(height)? else { break };
        let committed = (0..).zip(&block.outcomes).filter(|(_, it)| **it == Outcome::Committed);
        let committed: Vec<_> = committed.map(|(index, _)| Place { height, index }).collect();
        places.extend(committed.into_iter().rev().take(most - places.len()));
        if places.len() == most {
            break;
        }
    }
    Ok(places)
}

/// A refused transaction in the list of a block.
pub(super) fn refused(body: &[u8], outcome: &Outcome, reason: &str) -> Markup {
    html! {
        li.refused {
            span.what { "Refused" }
            span.who { (data::visible(reason)) }
            span.when { @if let Some(id) = refused_id(body, outcome) { (layout::transaction(&id)) } }
        }
    }
}
