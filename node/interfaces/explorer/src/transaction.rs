//! A transaction: committed, refused and why, or waiting.

use std::{collections::HashSet, sync::Arc};

use axum::{extract::State, response::Response};
use cairn_api::{
    Api, ApiState, PathSegment,
    pages::{ApiError, KnownStatus, read_status},
    reads::{state::StateReader, stored::StoredTransaction},
};
use cairn_api_types::{Asset, AssetKind, DecisionTime, registers::AssetStatus};
use cairn_base::text::bare;
use cairn_ledger::{
    block::Place, erasure::mark_of, execution::Outcome, ids::TransactionId,
    refusal::RecordedRefusal, terms::Subject, transaction::Operation,
};
use cairn_query::{At, Decision};
use maud::{Markup, html};

use crate::{
    Page, attestations, data,
    effect::{self, Effect},
    elections,
    endorsement::Endorsement,
    erased,
    event::Event,
    layout, passport,
    reader::{self, Reader},
    respond, sealed,
};

pub(super) async fn page(State(api): ApiState, PathSegment(id): PathSegment) -> Response {
    let page = transaction(&api, &id).await;
    respond(&api, page)
}

async fn transaction(api: &Arc<Api>, id: &str) -> Result<Page, ApiError> {
    let id: TransactionId = bare(id).parse().map_err(|_| ApiError::NotFound)?;
    let KnownStatus { is_pending: pending, decision: At { height, found } } =
        read_status(api, id).await?;
    let page = |title: &str, content| Page::new(title, height, content);
    match found {
        Some(Decision::Committed(place)) => {
            reader::page(api, height.max(place.height), move |reader| {
                match committed(reader, place) {
                    Err(cause @ ApiError::Pruned(_)) => without_history(reader, place, &cause),
                    page => page,
                }
            })
            .await
        }
        _ if pending => {
            let no_quorum_because = api.status.borrow().no_quorum_because.clone();
            Ok(page("Waiting", waiting(&id, no_quorum_because)))
        }
        Some(Decision::Refused(place, why)) => {
            reader::page(api, height, move |reader| {
                Ok(Page::new("Refused", height, refused(reader, &id, place, &why)?))
            })
            .await
        }
        None => Err(ApiError::NotFound),
    }
}

/// The page of a committed transaction. It begins with the whole event.
pub(super) fn committed(reader: &Reader, place: Place) -> Result<Page, ApiError> {
    let event = Event::at(reader, place)?;
    let effect = event.member(place);
    let Effect { step, asset, .. } = effect;
    let has_result = match step.operation {
        Operation::ValidatorElection | Operation::Vote => true,
        Operation::Create | Operation::Transfer | Operation::ChainMigrationElection => false,
    };
    let content = html! {
        h1 { (event.title()) }
        (layout::copied(&step.id.to_string()))
        div.event { (event.sentences(reader, usize::MAX)?) }
        (warnings(reader, &event)?)
        dl.facts {
            dt { "Status" } dd { span.good { "committed" } " in " (layout::block(place.height)) }
            dt { "Time" } dd { (layout::time(step.decided.time_ms)) }
            @if step.register.authority.is_some() { dt { "Signed by" } dd { "The authority, " (reader.keys(effect.signers())) ", in place of the owner" } }
            @if let Some(until) = step.terms.until { dt { "Deadline" } dd { (layout::time(until)) } }
            @if let Some(class) = asset.class.as_ref().filter(|_| !effect.has_shares()) { dt { "Class" } dd { (layout::class(&class.name)) } }
            @if event.0.len() > 1 {
                dt { "Group" }
                dd {
                    "These transactions could only be committed together:"
                    @for member in &event.0 { div { (layout::transaction(&member.step.id)) @if member.step.id == step.id { ", shown below" } } }
                }
            }
            @if has_result { (elections::result(reader.query(), &asset.id)) }
        }
        @if asset.kind == AssetKind::Erasure { (erased::targets(&step.id, &asset.data)) }
        @else { @for (heading, part) in effect.contents(reader)? { h2 { (heading) } (part) } }
        (sealed::grants(reader, &step.id)?)
        @if !step.terms.files.is_empty() {
            h2 { "Attached files" }
            (attestations::files(&step.terms.files))
            p.muted { "The ledger has only the hash. " code { "cairn verify file" } " checks a copy against it." }
        }
        @if asset.kind == AssetKind::Asset { h2 { "Inputs and outputs" } (flow(reader, effect, &effect.other_ledger(reader)?)) }
        (attestations::section(reader, Subject::Asset(step.id), &Default::default(), &[])?)
        (receipt(&step.id))
    };
    Ok(Page::new(event.title(), reader.height, content))
}

/// The page of a transaction whose asset or inputs are in pruned blocks.
fn without_history(reader: &Reader, place: Place, cause: &ApiError) -> Result<Page, ApiError> {
    let StoredTransaction { id, metadata, erased, .. } =
        StoredTransaction::read(reader.query(), place, None)?;
    let content = html! {
        h1 { "Committed" }
        (layout::copied(&id.to_string()))
        p.notice { "Its asset or its inputs are in earlier blocks: " (cause.detail()) }
        dl.facts {
            dt { "Status" } dd { span.good { "committed" } " in " (layout::block(place.height)) }
            dt { "Time" } dd { (layout::time(reader.query().time_of(place.height)?)) }
        }
        @if let Some(metadata) = reader.metadata(&id, (&metadata, &Default::default()), erased.as_ref()) { h2 { "Metadata" } (metadata) }
        (receipt(&id))
    };
    Ok(Page::new("Committed", reader.height, content))
}

/// Names the assets of an event for which nobody vouches or that were stopped at its block, what has stopped them since,
/// and its statements that have ended.
pub(super) fn warnings(reader: &Reader, event: &Event) -> Result<Markup, ApiError> {
    let mut advised = HashSet::new();
    Ok(html! {
        @for asset in event.assets() {
            @let endorsement = Endorsement::of(reader, asset)?;
            @let advice = endorsement.advice(reader, asset)?;
            (endorsement.warning(reader, asset)?)
            @if !advice.0.is_empty() && advised.insert(advice.0.clone()) { p.doubt { (advice) } }
            (judged(reader, asset, event.0[0].step.decided)?)
        }
        @for Effect { step, .. } in event.shown().into_iter().filter(|it| it.step.terms.about.is_some() && it.act.is_none()) {
            @let state = reader.attestation_state(step.id)?;
            @match (step.outputs.first().and_then(|(output, _)| output.spent_by), state.expires_ms) {
                (Some(by), _) if state.withdrawn_by.is_some() => p.warning { b { "The authority has withdrawn the statement" } ": " (layout::transaction(&by)) },
                (Some(by), _) => p.warning { b { "The statement is revoked" } ": " (layout::transaction(&by)) },
                (None, Some(expires_ms)) if state.status(reader.now_ms) == AssetStatus::Expired => {
                    p.warning { b { "The statement is expired." } " It was valid until " (passport::end_of_validity(expires_ms)) "." }
                }
                (None, _) => p.muted { "The statement is not revoked at block " (reader.height) ". The ledger proves who made it, not that it is true." },
            }
        }
    })
}

/// An event is judged at its own block. An expiry that came later says nothing against it.
fn judged(reader: &Reader, asset: &Asset, decided: DecisionTime) -> Result<Markup, ApiError> {
    let then = StateReader::default().judge(reader.query(), asset, decided.height)?.state;
    let mut then = then.unwrap_or_default();
    // The last shares can be retired late too.
    then.retired = false;
    let words = passport::words(reader, asset.id, &then, decided.time_ms)?;
    let mut later = passport::words(reader, asset.id, &reader.state(asset)?, decided.time_ms)?;
    later.retain(|word| !words.contains(word));
    Ok(html! {
        @if !words.is_empty() {
            p.warning { "At its block, " (reader.asset(&asset.id)?) " was" @for word in words { " " (passport::tag(word)) } }
        }
        @if let Some(expires_ms) = then.expires_ms {
            p.muted { "Valid until " (passport::end_of_validity(expires_ms)) @if expires_ms <= decided.time_ms { ", so this was late." } @else { ", so this was in time." } }
        }
        @if !later.is_empty() {
            p.warning { "At block " (reader.height) ", " (reader.asset(&asset.id)?) " is" @for word in later { " " (passport::tag(word)) } }
        }
    })
}

fn flow(reader: &Reader, effect: &Effect, other_ledger: &Markup) -> Markup {
    html! {
        div.flow {
            ul {
                @for (input, owners) in &effect.step.inputs {
                    li {
                        @if let Some(amount) = &input.amount { (reader.owners(owners)) " " (layout::amount(effect.decimals, amount)) }
                        @else if effect.step.terms.arrival.is_some() { "Shares locked on " (other_ledger) }
                        @else if effect.step.terms.refund.is_some() { "Shares locked for " (other_ledger) }
                        @else { "New shares" }
                    }
                }
            }
            span.arrow { "→" }
            ul {
                @for (output, owners) in &effect.step.outputs {
                    li {
                        @if output.retired { (effect.retirement()) }
                        @else if output.moved_to.is_some() { "Locked for " (reader.owners(owners)) " on " (other_ledger) ":" }
                        @else if let Some(escrow) = &output.escrow { "In " (effect::escrow(reader, escrow)) ":" }
                        @else if effect.is_change(owners) { span.muted { "Change, kept by " } (reader.owners(owners)) }
                        @else { (reader.owners(owners)) }
                        " " (layout::amount(effect.decimals, &output.amount))
                        @if output.spent_by.is_none() { " " span.held { "unspent" } }
                    }
                }
            }
        }
    }
}

/// What proves the decision.
fn receipt(id: &TransactionId) -> Markup {
    html! {
        h2 { "Proof" }
        p {
            "The receipt proves this decision to whoever has the genesis of the federation. This server need not "
            "be trusted."
        }
        p.pages {
            a.button href={ "/explorer/verify/" (id) } { "Verify in this browser" }
            a href={ "/explorer/receipts/" (id) } { "Receipt to print" }
            (super::receipt::download(id))
            a href={ "/api/v2/transactions/" (id) } { "As JSON" }
        }
    }
}

fn waiting(id: &TransactionId, no_quorum_because: Option<String>) -> Markup {
    html! {
        h1 { "Waiting for a decision" }
        (layout::copied(&id.to_string()))
        p #live {
            "The federation has not decided this transaction yet. "
            @match no_quorum_because {
                Some(why) => { "It will when there is a quorum: " (why) "." }
                None => "That usually takes less than a second.",
            }
        }
    }
}

/// What nobody takes for a payment.
pub(super) fn refusal_alert() -> Markup {
    html! { div.alert { h2 { "Refused" } p { "The federation has refused this transaction. It has paid, created and changed nothing." } } }
}

fn refused(
    reader: &Reader,
    id: &TransactionId,
    place: Place,
    why: &RecordedRefusal,
) -> Result<Markup, ApiError> {
    let query = reader.query();
    let mark = mark_of(&query.body_of(place)?, &Outcome::Refused(why.clone()));
    Ok(html! {
        h1 { "Refused transaction" }
        (refusal_alert())
        (layout::copied(&id.to_string()))
        dl.facts {
            dt { "Status" } dd { span.bad { "refused" } " in " (layout::block(place.height)) }
            dt { "Time" } dd { (layout::time(query.time_of(place.height)?)) }
            dt { "Reason" } dd { (data::with_links(&why.text)) }
        }
        @if let Some(mark) = mark { (erased::notice(reader, &query.explain_mark(mark))) }
        (receipt(id))
    })
}
