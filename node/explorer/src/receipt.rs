//! A receipt as a page to print. Its QR code leads from the paper back to this page.

use std::fmt::Write;

use axum::{
    extract::{Request, State},
    response::Response,
};
use cairn_api::{
    ApiState, PathSegment,
    pages::ApiError,
    reads::{assets, stored::StoredTransaction},
};
use cairn_base::text::bare;
use cairn_ledger::{block::Place, ids::TransactionId};
use cairn_query::{At, Decision, Query, StoreError};
use maud::{Markup, html};
use qrcode::{Color, QrCode};

use crate::{PATH, Page, blocks, data, layout, lines, prefix, respond};

/// The white border that readers of QR codes need, in modules (ISO/IEC 18004).
const QUIET_ZONE: usize = 4;

pub(super) async fn page(
    State(api): ApiState,
    PathSegment(id): PathSegment,
    request: Request,
) -> Response {
    let Ok(id) = bare(&id).parse::<TransactionId>() else {
        return respond(&api, Err(ApiError::NotFound));
    };
    let address = format!("{}{PATH}/receipts/{id}", prefix::root_url(&api.settings, &request));
    let answer = api.read(move |query| {
        let At { height, found } = query.decision(&id)?;
        let found = found.map(|decision| facts(query, &id, &decision)).transpose()?;
        Ok(At { height, found })
    });
    let page = answer.await.and_then(|At { height, found }| match found {
        Some(facts) => Ok(Page::new("Receipt", height, sheet(&id, &facts, &address))),
        None if api.mempool.is_pending(&id) => Err(ApiError::StillPending(id)),
        None => Err(ApiError::NotFound),
    });
    respond(&api, page)
}

/// A link that saves the receipt as a file.
pub(super) fn download(id: &TransactionId) -> Markup {
    html! {
        a href={ "/api/v2/transactions/" (id) "/receipt" } download={ "receipt-" (id) ".json" } { "Download the receipt" }
    }
}

fn sheet(id: &TransactionId, facts: &Markup, address: &str) -> Markup {
    html! {
        h1 { "Receipt" }
        div.receipt {
            dl.facts { (facts) }
            figure #qr-code { (qr_code(address)) figcaption { code { (address) } } }
        }
        p.muted {
            "Paper proves nothing by itself. Open the address in the QR code and choose “Verify in this browser”: "
            "that checks the signatures of the validators against your trust file, or the genesis of the federation."
        }
        p.pages {
            a.button href={ "/explorer/verify/" (id) } { "Verify in this browser" }
            button type="button" data-print hidden { "Print" }
            (download(id))
        }
    }
}

/// The entries of a description list. Ids and keys are whole, because paper has no links.
fn facts(query: &Query, id: &TransactionId, decision: &Decision) -> Result<Markup, StoreError> {
    let (Decision::Committed(place) | Decision::Refused(place, _)) = decision;
    let block = query.stored_block(place.height)?;
    Ok(html! {
        dt { "Transaction" } dd { a href={ "/explorer/transactions/" (id) } { code { (id) } } }
        @match decision {
            Decision::Committed(_) => {
                dt { "Status" } dd { span.good { "committed" } " in " (layout::block(place.height)) }
                (content(query, *place)?)
            }
            Decision::Refused(_, why) => {
                dt { "Status" } dd { span.bad { "refused" } " in " (layout::block(place.height)) }
                dt { "Reason" } dd { (data::visible(&why.text)) }
            }
        }
        dt { "Time" } dd { (layout::time(block.header.time_ms)) }
        dt { "Signed by" } dd { (blocks::signers(query, &block)) }
        @for recovery in query.history().tip().recoveries().iter().filter(|it| it.height <= place.height) {
            dt { "After a recovery" }
            dd { code { (recovery) } br; "Confirm it with the members: your trust file has to name it." }
        }
        dt { "Chain" } dd { (query.genesis().name()) br; code { (query.genesis().chain()) } }
    })
}

/// What a committed transaction gives to whom.
fn content(query: &Query, place: Place) -> Result<Markup, StoreError> {
    let (stored, _) = StoredTransaction::at(query, place, None)?;
    let (asset, step) = (stored.asset(), assets::transaction_at(query, place, place.height)?);
    let (shown, rest) = step.outputs.split_at(step.outputs.len().min(layout::PARTIES_MAX));
    Ok(html! {
        dt { "Operation" } dd { (step.operation.name()) }
        dt { "Asset" }
        dd {
            @if let Some(title) = lines::title_of(query, &asset, place.height)? { bdi { (title) } br; }
            code { (asset) }
        }
        dt { "Outputs" }
        dd {
            @for (output, owners) in shown {
                div {
                    (layout::count(&output.amount, "share", "shares")) " to "
                    code { (layout::owners_text(owners)) }
                }
            }
            @if !rest.is_empty() { "and " (rest.len()) " more" }
        }
    })
}

/// Black on white also on a dark page: not all readers take the inverse.
fn qr_code(address: &str) -> Markup {
    let code =
        QrCode::new(address).expect("an address has under 700 bytes, and a code takes 2,331");
    let (width, mut path) = (code.width(), String::new());
    for (at, _) in code.to_colors().iter().enumerate().filter(|(_, it)| **it == Color::Dark) {
        let _ = write!(path, "M{} {}h1v1h-1z", at % width + QUIET_ZONE, at / width + QUIET_ZONE);
    }
    let side = width + 2 * QUIET_ZONE;
    html! {
        svg viewBox={ "0 0 " (side) " " (side) } role="img" aria-label="QR code of the address of this page"
            shape-rendering="crispEdges" {
            rect width=(side) height=(side) fill="#fff" {}
            path d=(path) fill="#000" {}
        }
    }
}
