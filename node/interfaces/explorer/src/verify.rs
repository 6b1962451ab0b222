//! The page that verifies receipts in the browser: the same file as `docs/verify.html`, which needs no
//! server. With an id in the path, it has the receipt of that transaction, and those of its asset and class, which
//! prove the issuer and the decimals. It also has the recoveries
//! of this chain, to show whether a receipt's are among them; only the reader's trust file makes one count.
//!
//! A receipt proves only the past, so the page also gets the present status of the asset, as this validator's word.

use axum::{
    extract::State,
    http::{HeaderValue, StatusCode},
    response::Response,
};
use cairn_api::{
    Api, ApiState, PathSegment,
    pages::ApiError,
    reads::{assets::creation_place, stored::StoredTransaction},
};
use cairn_api_types::AssetKind;
use cairn_base::{clock, text::bare};
use cairn_ledger::{block::Place, ids::TransactionId, registry::class_key, terms::Subject};
use cairn_query::{At, Query, StoreError};
use maud::Markup;

use crate::{
    Page, asset,
    event::Event,
    html, layout,
    reader::{self, Reader},
    respond_failure, transaction,
};

const PAGE: &str = include_str!("../../../../docs/verify.html");

/// The part of the page before which a receipt is put.
const BEFORE: &str = "<script type=\"text/plain\" id=\"module\">";

/// The beginning of the page's script.
const SCRIPT: &str = "<script type=\"module\"";

pub(super) async fn page(State(api): ApiState) -> Response {
    shown(&api, &[], "")
}

pub(super) async fn with_receipt(State(api): ApiState, PathSegment(id): PathSegment) -> Response {
    let Ok(id) = bare(&id).parse::<TransactionId>() else {
        return respond_failure(&api, &ApiError::NotFound);
    };
    match api.read(move |query| receipts(query, &id)).await {
        Ok(At { found, height }) if !found.is_empty() => {
            let height = height.max(api.query.height());
            let now = reader::page(&api, height, move |reader| {
                Ok(Page::new("Now", height, present(reader, &id)?))
            });
            match now.await {
                Ok(now) => shown(&api, &found, &now.content.0),
                Err(failure) => respond_failure(&api, &failure),
            }
        }
        Ok(_) if api.mempool.is_pending(&id) => respond_failure(&api, &ApiError::StillPending(id)),
        Ok(_) => respond_failure(&api, &ApiError::NotFound),
        Err(failure) => respond_failure(&api, &failure),
    }
}

/// The receipt of a transaction, and then those of its asset and of that asset's class, unless they are pruned.
fn receipts(query: &Query, id: &TransactionId) -> Result<At<Vec<String>>, StoreError> {
    let At { height, found } = query.receipt(id)?;
    let mut found = Vec::from_iter(found);
    if let Some(place) = query.committed_at(id, height)?
        && let asset = StoredTransaction::read(query, place, None)?.asset()
        && let Some(class) = query.class_reference(asset)?
    {
        let declaration = query.entry(class_key(&class.name, class.version), height)?;
        // A later shard has only a delivery, which may bring other classes too.
        let is_first_shard =
            query.in_registry(|it, view| it.links(view))?.iter().all(|link| !link.classes);
        for other in [Some(asset), declaration.filter(|_| is_first_shard)].iter().flatten() {
            match query.receipt(other) {
                Ok(receipt) => found.extend(receipt.found),
                Err(StoreError::Pruned { .. }) => {}
                Err(error) => return Err(error),
            }
        }
    }
    Ok(At { height, found })
}

/// What holds now for the asset or the statement of a transaction. Empty if it has neither.
fn present(reader: &Reader, id: &TransactionId) -> Result<Markup, ApiError> {
    let Some(place) = reader.query().committed_at(id, reader.height)? else {
        return Ok(Markup::default());
    };
    let status = match status(reader, place) {
        Err(ApiError::Pruned(_) | ApiError::NotFound) => {
            maud::html! { p.notice { "It cannot show the present status." } }
        }
        other => other?,
    };
    Ok(maud::html! {
        @if !status.0.is_empty() {
            p.muted { "This validator says on " (layout::time(reader.now_ms)) ", without a proof:" }
            (status)
        }
    })
}

/// The first screen of a transaction's asset. For a statement, its own status and that of the asset that it is about.
fn status(reader: &Reader, place: Place) -> Result<Markup, ApiError> {
    let own = reader.present(&StoredTransaction::read(reader.query(), place, None)?.asset())?;
    let is_statement = own.about.is_some();
    let of_statement = match own.about {
        Some(_) => transaction::warnings(reader, &Event::at(reader, place)?)?,
        None => Markup::default(),
    };
    let subject = match own.about {
        Some(Subject::Asset(id))
            if reader.shows(&id)?
                && creation_place(reader.query(), &id, reader.height)?.is_some() =>
        {
            reader.present(&id)?
        }
        _ => own,
    };
    let total: u128 = subject.amount.parse().unwrap_or_default();
    Ok(maud::html! {
        (of_statement)
        @if subject.kind == AssetKind::Asset {
            @if is_statement { p.muted.subject { "Anybody can make a statement. It is about:" } }
            h2 { a href={ "/explorer/assets/" (subject.id) } { bdi { (reader::title(&subject)) } } }
            (asset::head(reader, &subject, &reader.standing(&subject.id)?, total, false)?)
        }
    })
}

/// `now` is the HTML of [`present`].
fn shown(api: &Api, receipts: &[String], now: &str) -> Response {
    // Only the script that has it runs.
    let nonce = hex::encode(clock::random::<16>());
    let mut page = PAGE.replacen(SCRIPT, &format!("{SCRIPT} nonce=\"{nonce}\""), 1);
    page = page.replacen("<main>", "<nav><a href=\"/explorer\">The ledger</a></nav>\n<main>", 1);
    // A receipt of the ledger ends with the session, like any other page.
    let session =
        format!("{SCRIPT} nonce=\"{nonce}\" src=\"/explorer/files/session.js\"></script>\n");
    if !receipts.is_empty() {
        // The file's own policy applies beside that of the header, and admits only inline scripts.
        page = page.replacen("script-src 'unsafe-inline'", "script-src 'self' 'unsafe-inline'", 1);
        page = page.replacen(
            BEFORE,
            &format!("{session}<template id=\"now\">{now}</template>\n{BEFORE}"),
            1,
        );
    }
    let recoveries: Vec<_> =
        api.query.history().tip().recoveries().iter().map(ToString::to_string).collect();
    let known =
        format!("<script type=\"text/plain\" id=\"known\">{}</script>\n", recoveries.join(" "));
    page = page.replacen(BEFORE, &format!("{known}{BEFORE}"), 1);
    for receipt in receipts {
        // In JSON, `<` occurs only in strings, where the escape has the same meaning.
        let receipt = receipt.replace('<', "\\u003c");
        let given =
            format!("<script type=\"application/json\" class=\"given\">{receipt}</script>\n");
        page = page.replacen(BEFORE, &format!("{given}{BEFORE}"), 1);
    }
    let policy = format!(
        "default-src 'none'; style-src 'unsafe-inline'; script-src 'nonce-{nonce}' 'wasm-unsafe-eval'; img-src data:; \
         base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
    );
    html(StatusCode::OK, page, HeaderValue::from_str(&policy).expect("it is plain text"))
}
