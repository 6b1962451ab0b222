//! A receipt as a page to print. Its QR code leads from the paper back to this page.

use std::fmt::Write;

use axum::{
    extract::{Request, State},
    response::Response,
};
use cairn_api::{ApiState, PathSegment, pages::ApiError, reads::stored::StoredTransaction};
use cairn_base::text::bare;
use cairn_ledger::{block::Place, ids::TransactionId, terms::Subject};
use cairn_query::Decision;
use maud::{Markup, html};
use qrcode::{Color, QrCode};

use crate::{
    PATH, Page, attestations, blocks, data,
    event::Event,
    layout, prefix,
    reader::{self, Reader},
    respond, transaction,
};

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
    let page = reader::page(&api, api.query.height(), move |reader| {
        let Some(decision) = reader.query().decision(&id)?.found else {
            let is_pending = reader.api.mempool.is_pending(&id);
            return Err(if is_pending { ApiError::StillPending(id) } else { ApiError::NotFound });
        };
        let (Decision::Committed(place) | Decision::Refused(place, _)) = &decision;
        (reader.is_paper, reader.height) = (true, reader.height.max(place.height));
        let (title, alert) = match &decision {
            Decision::Committed(place) if is_retirement(reader, *place)? => {
                ("Certificate of retirement", html! {})
            }
            Decision::Committed(_) => ("Receipt", html! {}),
            Decision::Refused(..) => ("Proof of a refusal", transaction::refusal_alert()),
        };
        let sheet = sheet(&id, &facts(reader, &id, &decision)?, &address);
        Ok(Page::new(title, reader.height, html! { h1 { (title) } (alert) (sheet) }))
    });
    respond(&api, page.await)
}

/// A link that saves the receipt as a file.
pub(super) fn download(id: &TransactionId) -> Markup {
    html! {
        a href={ "/api/v2/transactions/" (id) "/receipt" } download={ "receipt-" (id) ".json" } { "Download the receipt" }
    }
}

/// Whether the owners of an asset have retired shares, and made nothing from them.
fn is_retirement(reader: &Reader, place: Place) -> Result<bool, ApiError> {
    let StoredTransaction { terms, register, id, .. } =
        &StoredTransaction::read(reader.query(), place, None)?;
    let is_by_owners = register.authority.is_none() && register.revision.is_none();
    if terms.retire.is_none() || !is_by_owners {
        return Ok(false);
    }
    let event = Event::at(reader, place)?;
    Ok(event.is_whole()
        && event.0.iter().all(|effect| {
            effect.step.terms.parents.is_empty() && (effect.step.id != *id || effect.has_shares())
        }))
}

fn sheet(id: &TransactionId, facts: &Markup, address: &str) -> Markup {
    html! {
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
fn facts(reader: &Reader, id: &TransactionId, decision: &Decision) -> Result<Markup, ApiError> {
    let query = reader.query();
    let (Decision::Committed(place) | Decision::Refused(place, _)) = decision;
    let block = query.stored_block(place.height)?;
    Ok(html! {
        @if let Decision::Committed(place) = decision { (content(reader, *place)?) }
        dt { "Transaction" } dd { a href={ "/explorer/transactions/" (id) } { code { (id) } } }
        @match decision {
            Decision::Committed(_) => {
                dt { "Status" } dd { span.good { "committed" } " in " (layout::block(place.height)) }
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

/// Who gave what to whom.
fn content(reader: &Reader, place: Place) -> Result<Markup, ApiError> {
    let event = Event::at(reader, place)?;
    let effect = event.member(place);
    let step = &effect.step;
    Ok(html! {
        dt { (event.title()) }
        dd { (event.sentences(reader, layout::PARTIES_MAX)?) (transaction::warnings(reader, &event)?) }
        @for asset in event.assets() {
            dt { "Asset" }
            dd {
                (reader.mention(asset)?) br; code { (asset.id) } br;
                @match asset.home {
                    Some(home) => { "for asset " code { (home.asset_id) } br; "of chain " code { (home.chain_id) } }
                    None => { "issued by " (reader.keys(&asset.issuers)) }
                }
            }
        }
        @if is_retirement(reader, place)? && effect.asset.home.is_none() {
            dt { "Its data" } dd { (reader.data(&effect.asset.id, &effect.asset.data, effect.asset.erased.as_ref())) }
        }
        @if let Some(Subject::Asset(id)) = effect.asset.about { dt { "About" } dd { code { (id) } } }
        @for (heading, part) in effect.contents(reader)? { dt { (heading) } dd { (part) } }
        dt { "Keys and addresses" } dd { @for key in reader.names.keys() { div { code { (key) } (layout::address(&key)) } } }
        @if !step.terms.files.is_empty() { dt { "Attached" } dd { (attestations::files(&step.terms.files)) } }
        @if event.0.len() > 1 {
            dt { "Together with" }
            dd {
                @for other in event.0.iter().map(|it| it.step.id).filter(|id| *id != step.id) {
                    div { a href={ "/explorer/receipts/" (other) } { code { (other) } } }
                }
                span.muted { "Each transaction has a receipt that proves its part." }
            }
        }
    })
}

/// Black on white also on a dark page: not all readers take the inverse.
fn qr_code(address: &str) -> Markup {
    let code =
        QrCode::new(address).expect("an address has under 700 bytes, and a code takes 2,331");
    let width = code.width();
    let mut path = String::new();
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
