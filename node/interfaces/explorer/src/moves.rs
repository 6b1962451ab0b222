//! A move between two ledgers, and the declarations that carry it.

use axum::{extract::State, response::Response};
use cairn_api::{
    ApiState, PathSegment,
    pages::ApiError,
    reads::{catalog::parsed_at, owners::Owners},
};
use cairn_base::text::bare;
use cairn_ledger::{
    block::Place,
    class::Class,
    condition::Condition,
    ids::{ChainId, Hash, TransactionId},
    link::{LinkProof, Move, MoveState, Notice},
    transaction::{Declaration, Parsed},
};
use maud::{Markup, html};

use crate::{
    Page, layout, lines, links,
    reader::{self, Reader},
    respond,
};

pub(super) async fn page(State(api): ApiState, PathSegment(id): PathSegment) -> Response {
    let page = reader::page(&api, api.query.height(), move |reader| {
        let id: Hash = bare(&id).parse().map_err(|_| ApiError::NotFound)?;
        let MoveState { lock, arrival, settlement, refund } = state(reader, id)?;
        let steps = [lock, arrival, settlement, refund].into_iter().flatten();
        let places = steps.map(|it| place_of(reader, &it)).collect::<Result<Vec<_>, _>>()?;
        let first = parsed_at(reader.query(), *places.first().ok_or(ApiError::NotFound)?)?;
        let record = first.moved().ok_or(ApiError::NotFound)?;
        let is_open = arrival.or(settlement).or(refund).is_none();
        let content = html! {
            h1 { "Move" }
            (layout::copied(&id.to_string()))
            div #live {
                @if let Some(link) = reader.link(record.to)?.filter(|_| is_open) { (links::warning(reader, &link)) }
                (facts(reader, record)?)
                h2 { "Steps on this ledger" }
                (lines::list(reader, &places)?)
            }
            p.pages { a href={ "/api/v2/moves/" (id) } { "As JSON" } }
        };
        Ok(Page::new("Move", reader.height, content))
    });
    respond(&api, page.await)
}

/// The sentence below that of a lock, an arrival or a refund.
pub(super) fn outcome(reader: &Reader, record: &Move) -> Result<Markup, ApiError> {
    let id = record.id();
    let state = state(reader, id)?;
    Ok(html! {
        p.effect.muted {
            a href={ "/explorer/moves/" (id) } { "The move" } " " (status(state)) ". "
            @if state.arrival.is_some() { (provenance(reader, record, record.from, "Earlier history")?) }
            @else if state.settlement.is_some() { (provenance(reader, record, record.to, "Later history")?) }
        }
    })
}

/// What the signers of a declaration about a link have done.
pub(super) fn predicate(reader: &Reader, id: &TransactionId) -> Result<Markup, ApiError> {
    let parsed = parsed(reader, id)?;
    let notices = |count| layout::count(count, "notice", "notices");
    Ok(html! {
        @match parsed.declaration() {
            Some(Declaration::LinkVote(link)) => { " voted that the link to " (link.name) " be " (link.state) }
            Some(Declaration::Link(link, _)) => { " put an election in force: the link to " (links::ledger(reader, link.chain)?) " is " (link.state) }
            Some(Declaration::LinkProof(link, proof)) => {
                @match **proof {
                    LinkProof::Change { .. } => " proved a change of the validators of ",
                    LinkProof::Recovery(_) => " proved a recovery, which froze the link to ",
                    LinkProof::Fork(..) => " proved a fork, which froze the link to ",
                }
                (links::ledger(reader, link.chain)?)
            }
            Some(Declaration::Delivery(it)) => { " delivered " (notices(it.notices().count())) " from " (links::ledger(reader, it.chain())?) }
            _ => { " stated " (notices(parsed.notices().len())) " for other ledgers" }
        }
    })
}

/// The notices of a declaration, instead of its binary data. `None` if it has none.
pub(super) fn notices(reader: &Reader, id: &TransactionId) -> Result<Option<Markup>, ApiError> {
    let parsed = parsed(reader, id)?;
    let notices: Vec<_> = match parsed.declaration() {
        Some(Declaration::Delivery(delivery)) => delivery.notices().collect(),
        _ => parsed.notices().iter().collect(),
    };
    let list = html! { ul.notices { @for it in &notices { li { (notice(reader, it)?) } } } };
    Ok((!notices.is_empty()).then_some(list))
}

/// Who has declared a version of a class: its signers, or the shard from which a delivery has brought it.
pub(super) fn declarer(reader: &Reader, id: &TransactionId) -> Result<Markup, ApiError> {
    Ok(match parsed(reader, id)?.declaration() {
        Some(Declaration::Delivery(it)) => html! { "on " (links::ledger(reader, it.chain())?) },
        _ => html! { "by " (reader.keys(&reader.created(id)?.issuers)) },
    })
}

fn notice(reader: &Reader, notice: &Notice) -> Result<Markup, ApiError> {
    let (record, fact) = match notice {
        Notice::Locked(record) => (record, "is locked"),
        Notice::Arrived(record) => (record, "has arrived"),
        Notice::Expired(record) => (record, "has expired"),
        Notice::Policy(_) => return Ok(html! { "A policy is in force." }),
        Notice::Replaced(it) => {
            let [key, successor] =
                [it.key, it.successor].map(|key| reader.keys(&[key.to_string()]));
            return Ok(html! { "The key " (key) " is replaced by " (successor) "." });
        }
        Notice::Class(text) => {
            let class = Class::parse(text).map_err(|why| ApiError::Internal(why.to_string()))?;
            return Ok(
                html! { "The class " (layout::class(&class.name)) " has a version " (class.version) "." },
            );
        }
    };
    let decimals = reader.decimals(&record.asset_on(reader.query().genesis().chain()))?;
    let shares = if decimals.is_zero() {
        layout::count(record.amount, "share", "shares")
    } else {
        layout::grouped(&decimals.text(record.amount))
    };
    let id = record.id();
    Ok(html! {
        @if state(reader, id)? == MoveState::default() { "A move" } @else { a href={ "/explorer/moves/" (id) } { "A move" } }
        " of " (shares) " from " (end(reader, record.from)?) " to " (end(reader, record.to)?) " " (fact) "."
    })
}

fn facts(reader: &Reader, record: &Move) -> Result<Markup, ApiError> {
    let id = record.id();
    let chain = reader.query().genesis().chain();
    let state = state(reader, id)?;
    let path = format!("/moves/{id}");
    Ok(html! {
        dl.facts {
            dt { "Status" } dd { "It " (status(state)) "." }
            dt { "Shares" } dd { (layout::amount(reader.decimals(&record.asset_on(chain))?, record.amount)) "\u{a0}× " (reader.asset(&record.asset_on(chain))?) }
            dt { "From" } dd { (end(reader, record.from)?) @if state.arrival.is_some() { ", " (links::remote(reader, record.from, &path, "locked there")?) } }
            dt { "To" } dd { (end(reader, record.to)?) @if state.settlement.is_some() { ", " (links::remote(reader, record.to, &path, "arrived there")?) } }
            dt { "Receiver" } dd { (reader.owners(&owners(&record.receiver))) }
            dt { "Deadline" } dd { (layout::time(record.until)) }
            dt { "Refund to" } dd { (reader.owners(&owners(&record.refund))) ", if the shares do not arrive before the deadline" }
        }
    })
}

fn status(state: MoveState) -> Markup {
    html! {
        @if state.refund.is_some() { span.bad { "was refunded" } }
        @else if state.arrival.or(state.settlement).is_some() { span.good { "has arrived" } }
        @else { b { "is under way" } }
    }
}

fn provenance(
    reader: &Reader,
    record: &Move,
    chain: ChainId,
    text: &str,
) -> Result<Markup, ApiError> {
    let name = reader.link(chain)?.map_or_else(|| chain.to_string(), |it| it.name.clone());
    let path = format!("/assets/{}", record.asset_on(chain));
    links::remote(reader, chain, &path, &format!("{text} on {name}"))
}

/// One end of a move.
fn end(reader: &Reader, chain: ChainId) -> Result<Markup, ApiError> {
    if chain == reader.query().genesis().chain() {
        Ok(html! { "this ledger" })
    } else {
        links::ledger(reader, chain)
    }
}

/// The steps up to the height of the page.
fn state(reader: &Reader, id: Hash) -> Result<MoveState, ApiError> {
    let mut state = reader.query().in_registry(|registry, view| registry.move_state(view, id))?;
    for step in [&mut state.lock, &mut state.arrival, &mut state.settlement, &mut state.refund] {
        if let Some(id) = step
            && reader.query().committed_at(id, reader.height)?.is_none()
        {
            *step = None;
        }
    }
    Ok(state)
}

fn place_of(reader: &Reader, id: &TransactionId) -> Result<Place, ApiError> {
    reader.query().committed_at(id, reader.height)?.ok_or(ApiError::NotFound)
}

fn parsed(reader: &Reader, id: &TransactionId) -> Result<Parsed, ApiError> {
    Ok(parsed_at(reader.query(), place_of(reader, id)?)?)
}

fn owners(condition: &Condition) -> Owners {
    match condition {
        Condition::Ed25519(key) => Owners::Key { public_key: key.to_string() },
        Condition::Threshold { threshold, subconditions } => Owners::Joint {
            threshold: *threshold as usize,
            subconditions: subconditions.iter().map(owners).collect(),
        },
    }
}
