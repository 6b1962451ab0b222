//! The account of a public key: its balances, escrows and latest movements, and statements about it.

use std::sync::Arc;

use axum::{extract::State, http::Uri, response::Response};
use cairn_accounts::{Listed, MovementRange};
use cairn_api::{
    Api, ApiState, PathSegment,
    pages::{ApiError, QueryParameters, parse_key_in_path},
    reads::{assets, stored::StoredTransaction},
};
use cairn_api_types::{AssetKind, accounts::OpenEscrow, address::address_of, time::Zone};
use cairn_ledger::{
    ids::{Height, PublicKey},
    register::Series,
    terms::Subject,
};
use cairn_search::{Label, Row, Rows, Selection};
use maud::{Markup, html};

use crate::{
    Page, acts, attestations, effect, holdings, layout, links, movements,
    paging::Trail,
    passport, past,
    reader::{self, Reader},
    respond,
};

/// Balances of a page, and escrows, and outputs.
const ROWS: usize = 50;

/// Movements on the page of the account.
const LATEST: usize = 10;

pub(super) async fn page(
    State(api): ApiState,
    PathSegment(key): PathSegment,
    uri: Uri,
) -> Response {
    respond(&api, account(&api, &key, &uri).await)
}

async fn account(api: &Arc<Api>, key: &str, uri: &Uri) -> Result<Page, ApiError> {
    let parameters =
        QueryParameters::parse_and_wait(api, uri, &["all", "after", "from", "escrows", "as_of"])
            .await?;
    let owner = parse_key_in_path(key)?;
    let wanted = parameters.height("as_of")?;
    let height = assets::resolve_height(api, wanted).await?;
    if let Some(all) = parameters.boolean("all")? {
        let trail = Trail::of(&parameters, "after");
        return reader::page(api, height, move |reader| {
            let notice = past::notice(reader, wanted, &format!("?all={all}"))?;
            Ok(framed(reader, owner, &notice, &outputs(reader, owner, all, &trail)?))
        })
        .await;
    }
    let [from, first_escrow] = [parameters.height("from")?, parameters.height("escrows")?]
        .map(|it| it.map_or(0, |it| it.0));
    let indexed = api.read_accounts(height, move |accounts| {
        let latest = MovementRange {
            owner,
            asset: None,
            opening: Height(0),
            newest_first: true,
            from: None,
            most: LATEST,
        };
        Ok((
            accounts.balances(&owner, from, ROWS)?,
            accounts.escrows(&owner, first_escrow, ROWS)?,
            accounts.movements(&latest)?,
        ))
    });
    let indexed = reader::available(indexed.await)?;
    reader::page(api, height, move |reader| {
        let prominent = attestations::prominent(reader, Subject::Key(owner))?;
        let held = indexed.iter().flat_map(|(it, ..)| &it.items).map(|it| it.asset_id);
        let (classes, has_all_classes) = acts::freezing_classes(reader, owner, held)?;
        let acts = acts::newest(reader, classes.iter().map(|it| Series::Freezes(it, Subject::Key(owner))))?;
        let alerts = html! { (past::notice(reader, wanted, "?")?) (passport::of_key(reader, owner, &classes)?) };
        let content = html! {
            @if !has_all_classes { p.notice { "There are too many statements about this key to find all its freezes. Those in the classes of the balances below are shown." } }
            (attestations::summary(reader, &prominent)?)
            (links::other_shards(reader, &format!("/keys/{owner}"))?)
            h2 { "Balances" }
            @if let Some((balances, open, latest)) = &indexed {
                (holdings::of_key(reader, &owner, balances)?)
                (escrows(reader, &owner, open)?)
                @if !latest.items.is_empty() {
                    h2 { "Latest movements" }
                    (movements::table(reader, &movements::entries_of(reader, &latest.items)?, Zone::UTC)?)
                    p.pages {
                        a.button href={ "/explorer/keys/" (owner) "/statement" } { "Account statement" }
                        a href={ "/explorer/keys/" (owner) "/statement.csv" } { "Download as CSV" }
                    }
                }
            } @else { (reader::not_indexed("Balances and movements")) }
            (acts::section(reader, &acts)?)
            (attestations::section(reader, Subject::Key(owner), &prominent, &acts)?)
            p.pages {
                a href={ "/explorer/assets?issuer=" (owner) } { "Assets that it created" }
                a href="?all=false" { "Unspent outputs" }
            }
        };
        Ok(framed(reader, owner, &alerts, &content))
    })
    .await
}

fn framed(reader: &Reader, owner: PublicKey, alerts: &Markup, content: &Markup) -> Page {
    let key = owner.to_string();
    let content = html! {
        h1 { (reader.key_with_source(&key)) }
        (alerts)
        dl.facts {
            dt { "Public key" } dd { (layout::copied(&key)) }
            dt { "Address" } dd { (layout::copied(&address_of(&owner))) }
        }
        (content)
    };
    Page::new(format!("Account {}", layout::shortened(&key)), reader.height, content)
}

fn escrows(
    reader: &Reader,
    owner: &PublicKey,
    open: &Listed<OpenEscrow>,
) -> Result<Markup, ApiError> {
    Ok(html! {
        @if !open.items.is_empty() {
            h2 { "Open escrows" }
            p.muted { "The receiver can claim the shares before the deadline. From then on, the sender can take them back." }
            ul.holdings.escrows {
                @for OpenEscrow { output, asset_id, amount, sender, receiver, until_ms, .. } in &open.items {
                    @let content = html! {
                        (reader.asset(asset_id)?)
                        @if sender == owner { " for " (reader.key(receiver)) } @else { " from " (reader.key(sender)) }
                        (passport::tags(reader, asset_id)?)
                        (passport::tag_of_owners(reader, asset_id, &[sender.to_string(), receiver.to_string()])?)
                        br;
                        @if *until_ms <= reader.query().time_of(reader.height)? { span.bad { "The deadline has passed: " } } @else { "Deadline: " }
                        (layout::time(*until_ms)) " " (layout::transaction(&output.transaction_id))
                    };
                    (holdings::item(&content, reader.decimals(asset_id)?, u128::from(*amount)))
                }
            }
        }
        (holdings::more(reader, "escrows", open.next))
    })
}

/// A page of the key's unspent outputs, or of `all`.
fn outputs(
    reader: &Reader,
    owner: PublicKey,
    all: bool,
    trail: &Trail,
) -> Result<Markup, ApiError> {
    let selection = Selection {
        owner: Some(owner),
        labels: vec![Label::Kind(AssetKind::Asset)],
        spent: (!all).then_some(false),
        descending: true,
        after: trail.page_token()?,
        most: ROWS,
        ..Selection::all(Rows::Outputs, reader.height)
    };
    let Some(page) = reader.select(selection)? else { return Ok(reader::not_indexed("Outputs")) };
    Ok(html! {
        h2 { @if all { "All outputs that it received" } @else { "Unspent outputs" } }
        @if page.rows.is_empty() { p { "None" @if page.next.is_some() { " on this page" } "." } }
        @else {
            table {
                thead { tr { th { "Asset" } th { "Shares" } th { "Since" } th.extra { "Transaction" } } }
                tbody { @for row in &page.rows { (output(reader, row)?) } }
            }
        }
        (trail.links(&format!("?all={all}&"), reader.height, page.next.map(|token| hex::encode(token.0)), ["Previous", "More"]))
        p.pages {
            a href={ "?all=" (!all) } { @if all { "Only unspent ones" } @else { "Also what it has spent" } }
            a href={ "/explorer/keys/" (owner) } { "Balances" }
        }
    })
}

fn output(reader: &Reader, row: &Row) -> Result<Markup, ApiError> {
    let stored = StoredTransaction::read(reader.query(), row.place, row.body.as_ref())?;
    let output =
        stored.outputs.get(row.output.unwrap_or_default() as usize).ok_or(ApiError::NotFound)?;
    Ok(html! {
        tr.spent[row.spent_by.is_some()] {
            td {
                (reader.asset(&stored.asset())?)
                @if let Some(escrow) = &output.escrow { " in " (effect::escrow(reader, escrow)) }
                @else if output.owners().is_joint() { (holdings::jointly(reader, &output.owners())) }
                @if output.retired && stored.register.authority.is_some() { " withdrawn" } @else if output.retired { " retired" } @else if output.moved_to.is_some() { " locked for a move" } @else if row.spent_by.is_some() { " spent" }
            }
            td { (layout::breakable(reader.decimals(&stored.asset())?, &output.amount)) }
            td { (layout::time(reader.query().time_of(row.place.height)?)) }
            td.extra { (layout::transaction(&row.transaction)) }
        }
    })
}
