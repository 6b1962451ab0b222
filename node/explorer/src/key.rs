//! A public key, and what it owns.

use std::sync::Arc;

use axum::{extract::State, http::Uri, response::Response};
use cairn_api::{
    Api, ApiState, PathSegment,
    pages::{ApiError, QueryParameters},
    reads::{assets, owners::Owners, stored::StoredTransaction, unspent},
};
use cairn_base::text::bare;
use cairn_ledger::ids::{Height, PublicKey, TransactionId};
use cairn_query::{At, Query, StoreError};
use cairn_search::{Mark, Row, Rows, Selection, SortBy};
use maud::{Markup, html};

use crate::{Page, holdings, layout, lines, respond, skipped};

/// Holdings of a page, and outputs.
const ROWS: usize = 50;

pub(super) async fn page(
    State(api): ApiState,
    PathSegment(key): PathSegment,
    uri: Uri,
) -> Response {
    let page = owned(&api, &key, &uri).await;
    respond(&api, page)
}

/// An output of the key.
struct Owned {
    asset: TransactionId,
    title: Option<String>,
    amount: String,
    /// Its owners, if there are several.
    joint: Option<Owners>,
    transaction: TransactionId,
    time_ms: u64,
    is_spent: bool,
}

impl Owned {
    fn of(query: &Query, row: &Row) -> Result<Self, StoreError> {
        let (stored, _) = StoredTransaction::at(query, row.place, row.body.as_ref())?;
        let asset = stored.asset();
        let output = stored.outputs.get(row.output.unwrap_or_default() as usize);
        Ok(Self {
            asset,
            title: lines::title_of(query, &asset, row.place.height)?,
            amount: output.map(|output| output.amount.clone()).unwrap_or_default(),
            joint: output.map(|output| output.owners()).filter(Owners::is_joint),
            transaction: row.transaction,
            time_ms: query.time_of(row.place.height)?,
            is_spent: row.spent_by.is_some(),
        })
    }
}

async fn owned(api: &Arc<Api>, key: &str, uri: &Uri) -> Result<Page, ApiError> {
    let parameters = QueryParameters::ask(api, uri, &["all", "after", "from", "as_of"]).await?;
    let owner: PublicKey = bare(key).parse().map_err(|_| ApiError::NotFound)?;
    let all = parameters.boolean("all")?.unwrap_or(false);
    let after =
        parameters.text("after").map(|text| hex::decode(text).map_err(|_| ApiError::Cursor));
    let from = skipped(&parameters)?;
    let height = assets::as_of(api, parameters.height("as_of")?).await?;
    let selection = Selection {
        rows: Rows::Outputs,
        filter: None,
        owner: Some(owner),
        asset: None,
        spent: (!all).then_some(false),
        sort: SortBy::Chain,
        descending: true,
        after: after.transpose()?.map(Mark),
        as_of: height,
        most: ROWS,
    };
    let shared = Arc::clone(api);
    let read = tokio::task::spawn_blocking(move || -> Result<_, ApiError> {
        let (query, key) = (&shared.query, owner.to_string());
        // Later pages continue one of the two lists.
        let held =
            selection.after.is_none().then(|| held(&shared, &owner, from, height)).transpose()?;
        let page = (from == 0).then(|| shared.search.select(&selection)).transpose()?;
        Ok(html! {
            h1 { (layout::key(&key)) }
            (layout::copied(&key))
            @if let Some(held) = held { (held) }
            @if let Some(At { found: page, .. }) = page {
                @let rows = page.rows.iter().map(|row| Owned::of(query, row)).collect::<Result<Vec<_>, _>>()?;
                (outputs(&key, all, &rows, (page.next, height)))
            }
        })
    });
    let content =
        read.await.map_err(|_| ApiError::Internal("a read was given up".to_owned()))??;
    Ok(Page::new(format!("Key {}", layout::shortened(key)), height, content))
}

/// What the key holds at a height, the newest first, without the first `from`.
fn held(api: &Api, key: &PublicKey, from: usize, as_of: Height) -> Result<Markup, StoreError> {
    let query = &api.query;
    let Some(outputs) = unspent::of_key(query, key, as_of, api.settings.unspent)? else {
        let command = format!("cairn asset list --owner {key}");
        let notice = holdings::not_shown(&command, &format!("public_key={key}"));
        return Ok(html! { h2 { "Holdings" } (notice) });
    };
    let all = holdings::of(&outputs);
    Ok(html! {
        @if !all.is_empty() {
            h2 { "Holdings" }
            @if from > 0 { p.muted { "Without the " (layout::count(from, "newest holding", "newest holdings")) ":" } }
            ul.holdings {
                @for holding in all.iter().skip(from).take(ROWS) {
                    @let title = lines::title_of(query, &holding.asset, as_of)?;
                    (holding.item(&html! {
                        span { (asset(&holding.asset, title)) @if holding.owners.is_joint() { (jointly(&holding.owners)) } }
                        " " (holding.amount())
                    }))
                }
            }
            (holdings::more(from.saturating_add(ROWS), all.len(), as_of))
        }
    })
}

fn asset(id: &TransactionId, title: Option<String>) -> Markup {
    let title = title.unwrap_or_else(|| layout::shortened(&id.to_string()));
    html! { a href={ "/explorer/assets/" (id) } { bdi { (title) } } }
}

fn jointly(owners: &Owners) -> Markup {
    html! { span.muted.joint { " with others: " (layout::owners(owners)) } }
}

/// A page of outputs. `next` continues it at the height `as_of`.
fn outputs(key: &str, all: bool, rows: &[Owned], (next, as_of): (Option<Mark>, Height)) -> Markup {
    html! {
        h2 { @if all { "All outputs that it received" } @else { "Unspent outputs" } }
        @if rows.is_empty() { p { "None" @if next.is_some() { " on this page" } ". Upper and lower case matter in keys." } }
        @if !rows.is_empty() {
            table {
                thead { tr { th { "Asset" } th { "Shares" } th { "Since" } th.extra { "Transaction" } } }
                tbody {
                    @for row in rows {
                        tr.spent[row.is_spent] {
                            td {
                                (asset(&row.asset, row.title.clone()))
                                @if let Some(owners) = &row.joint { (jointly(owners)) }
                                @if row.is_spent { span.muted { " spent" } }
                            }
                            td { (layout::breakable(&row.amount)) }
                            td { (layout::time(row.time_ms)) }
                            td.extra { (layout::transaction(&row.transaction)) }
                        }
                    }
                }
            }
        }
        p.pages {
            @if let Some(Mark(mark)) = next {
                a href={ "?all=" (all) "&after=" (hex::encode(mark)) "&as_of=" (as_of) } rel="next" { "More" }
            }
            @if all { a href={ "/explorer/keys/" (key) } { "Only unspent ones" } }
            @else { a href="?all=true" { "Also what it has spent" } }
        }
    }
}
