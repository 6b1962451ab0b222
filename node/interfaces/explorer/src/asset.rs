//! An asset: its class and issuer, its data, its supply and owners, statements about it, and its provenance.

use std::sync::Arc;

use axum::{extract::State, http::Uri, response::Response};
use cairn_api::{
    Api, ApiState, PathSegment,
    pages::{ApiError, QueryParameters},
    reads::{asset_ids::missing_asset_error, assets, state::StateReader},
};
use cairn_api_types::{
    Asset, AssetClass, AssetKind,
    accounts::Supply,
    registers::{AssetStatus, Standing},
};
use cairn_base::text::bare;
use cairn_ledger::{
    block::Place,
    class::{Power, RegisterRules},
    ids::{Height, TransactionId},
    register::Series,
    terms::Subject,
};
use cairn_query::AssetRange;
use maud::{Markup, html};

use crate::{
    Page, acts, attestations, classes,
    endorsement::Endorsement,
    holdings, layout, lineage, links, moves, passport, past, provenance,
    reader::{self, Reader},
    records, respond, schema, sealed, skipped, transaction,
};

/// Transactions of a page.
const ROWS: usize = 50;

/// Issuers below the title.
const ISSUERS_MAX: usize = 2;

pub(super) async fn page(State(api): ApiState, PathSegment(id): PathSegment, uri: Uri) -> Response {
    respond(&api, asset(&api, &id, &uri).await)
}

async fn asset(api: &Arc<Api>, id: &str, uri: &Uri) -> Result<Page, ApiError> {
    let parameters =
        QueryParameters::parse_and_wait(api, uri, &["after", "from", "holders", "parts", "as_of"])
            .await?;
    let after = parameters.text("after").map(|text| place(text).ok_or(ApiError::Cursor));
    let after = after.transpose()?;
    let last_part = parameters.text("parts").map(|id| id.parse().map_err(|_| ApiError::Cursor));
    let last_part: Option<TransactionId> = last_part.transpose()?;
    let from = skipped(&parameters)?;
    let first_holder = parameters.height("holders")?.map_or(0, |it| it.0);
    let id: TransactionId = bare(id).parse().map_err(|_| ApiError::NotFound)?;
    let wanted = parameters.height("as_of")?;
    let height = assets::resolve_height(api, wanted).await?;
    let indexed = api.read_accounts(height, move |accounts| {
        let withdrawn = accounts.withdrawn(&id)?;
        let supply = accounts.supply(&id)?.map(|supply| (supply, withdrawn));
        Ok((supply, accounts.holders(&id, first_holder, holdings::OWNERS_MAX)?))
    });
    let indexed = indexed.await;
    let has_accounts = !matches!(indexed, Err(ApiError::Pruned(_) | ApiError::NoAccounts));
    let (supply, holders) = if has_accounts { reader::available(indexed)? } else { None }.unzip();
    reader::page(api, height, move |reader| {
        let made = assets::creation_place(reader.query(), &id, height)?.ok_or_else(|| missing_asset_error(reader.query(), id, height))?;
        let asset = reader.present(&id)?;
        let is_past = past::is_asked(reader, wanted);
        if is_past {
            reader.now_ms = reader.query().time_of(height)?;
        }
        let notice = past::notice(reader, wanted, "?")?;
        if asset.kind != AssetKind::Asset {
            let page = transaction::committed(reader, made)?;
            return Ok(Page { content: html! { (notice) (page.content) }, ..page });
        }
        let standing = reader.standing(&id)?;
        let prominent = attestations::prominent(reader, Subject::Asset(id))?;
        let title = reader::title(&asset);
        let total = supply.flatten().map_or_else(|| asset.amount.parse().unwrap_or_default(), |(it, _)| if it.home.is_some() { it.moved_in } else { it.issued });
        let head = html! { (notice) h1 { bdi { (title) } } (head(reader, &asset, &standing, total, is_past)?) };
        if last_part.is_some() {
            return Ok(Page::new(title, height, html! { (head) (lineage::further(reader, &asset, last_part)?) }));
        }
        let is_record = standing.revision > 0;
        let content = html! {
            (head)
            (attestations::summary(reader, &prominent)?)
            @if reader.has_terms() { (attestations::withdrawn(reader, Subject::Asset(id))?) }
            // Later pages continue the provenance.
            @if after.is_none() {
                @if is_record { (record(reader, &asset, &standing)?) } @else { section { (data(reader, &asset)?) } }
                (lineage::trees(reader, &asset)?)
                div.columns {
                    section {
                        h2 { "Owners" }
                        @if supply.is_none() && has_accounts { (reader::not_indexed("Issued and retired amounts")) }
                        @if let Some((supply, withdrawn)) = supply.flatten().filter(|(it, _)| it.issued > 1 || it.moved_out > 0 || it.moved_in > 0) { (amounts(&supply, withdrawn, &standing.rules)) }
                        @let largest = if first_holder == 0 { holdings::largest(reader, &asset, from, holders.is_some())? } else { None };
                        @if let Some(owners) = largest { (owners) } @else { (holdings::indexed(reader, id, holders, first_holder == 0)?) }
                    }
                    section { h2 { "Origin" } (origin(reader, &asset, &standing)?) (layout::copied(&id.to_string())) }
                }
                @let freezes = standing.class.as_ref().map(|it| Series::Freezes(&it.name, Subject::Asset(id)));
                @let acts = acts::newest(reader, freezes.into_iter().chain(standing.rules.custody.then_some(Series::Handovers(id))))?;
                (acts::section(reader, &acts)?)
                (attestations::section(reader, Subject::Asset(id), &prominent, &acts)?)
            }
            (history(reader, &id, after, total)?)
        };
        Ok(Page::new(title, height, content))
    })
    .await
}

/// What follows the title on the first screen: the class, the issuer, and whether one can rely on the asset.
pub(super) fn head(
    reader: &Reader,
    asset: &Asset,
    standing: &Standing,
    total: u128,
    is_past: bool,
) -> Result<Markup, ApiError> {
    let state = reader.state(asset)?;
    let alerts = match passport::end(reader, &asset.id, total)? {
        Some(end) => end,
        None if state.retired && state.frozen_by.is_none() => html! {},
        None => passport::alerts(reader, asset, standing, &state)?,
    };
    let endorsement = Endorsement::of(reader, asset)?;
    Ok(html! {
        p.identity {
            @match &asset.class { Some(class) => (layout::class(&class.name)), None => span.tag.none { "no class" } }
            @match asset.home {
                Some(home) => { " voucher of " (links::ledger(reader, home.chain_id)?) }
                None => {
                    " issued by "
                    @for (at, key) in asset.issuers.iter().take(ISSUERS_MAX).enumerate() { @if at > 0 { " and " } (reader.key_with_source(key)) }
                    @if asset.issuers.len() > ISSUERS_MAX { " and others" }
                }
            }
        }
        @if is_past { (status_now(reader, asset)?) }
        (endorsement.warning(reader, asset)?)
        @if alerts.0.is_empty() { (passport::verdict(reader, asset, &state, &endorsement, is_past)?) } @else { (alerts) }
        (passport::of_parents(reader, &state)?)
    })
}

/// For a page of the past: a warning if the asset is not in force now.
fn status_now(reader: &Reader, asset: &Asset) -> Result<Markup, ApiError> {
    let query = reader.query();
    let now = StateReader::default().judge(query, asset, query.height())?;
    let is_recalled = now.state.is_some_and(|it| it.recall.is_some());
    Ok(html! {
        @if let Some(status) = now.status.filter(|it| *it != AssetStatus::InForce) {
            p.warning { "Its present status is " b { @if is_recalled && status == AssetStatus::Frozen { "recalled" } @else { (status) } } "." }
        }
    })
}

/// The data of a record, with its class and its writer.
fn record(reader: &Reader, asset: &Asset, standing: &Standing) -> Result<Markup, ApiError> {
    let revision =
        records::revision(reader, asset.id, standing.revision - u32::from(standing.deleted))?;
    let name = asset.class.as_ref().map_or("", |it| &it.name);
    let leading =
        schema::choice_fields(&classes::version(reader, name, Some(revision.class_version))?.0);
    let can_edit = reader.api.settings.access.settings().explorer_try && !standing.deleted;
    Ok(html! {
        section.record aria-label="Data" {
            @if standing.deleted { h2 { "Its last data" } }
            p.muted {
                "This is revision " (revision.revision) ", written by " (reader.keys(&revision.signers))
                " on " (layout::time(revision.decided.time_ms)) "."
            }
            (records::shown_with(reader, &revision, &leading))
            @if can_edit { p.pages { a.button href={ "/explorer/try?record=" (asset.id) } { "Edit" } } }
            (sealed::grants(reader, &revision.revision_id)?)
            (attestations::files(&asset.files))
        }
    })
}

fn data(reader: &Reader, asset: &Asset) -> Result<Markup, ApiError> {
    let Asset { id, data, erased, files, .. } = asset;
    Ok(html! {
        h2 { "Data" }
        @if let Some(home) = asset.home {
            p { "A voucher stands for shares that are locked on their home ledger. Data and issuers stay there." }
            p { (links::remote(reader, home.chain_id, &format!("/assets/{}", home.asset_id), "The asset on its home ledger")?) }
        } @else { (reader.data(id, data, erased.as_ref())) (sealed::grants(reader, id)?) }
        (attestations::files(files))
    })
}

/// Parses `HEIGHT.INDEX`.
fn place(text: &str) -> Option<Place> {
    let (height, index) = text.split_once('.')?;
    Some(Place { height: Height(height.parse().ok()?), index: index.parse().ok()? })
}

fn origin(reader: &Reader, asset: &Asset, standing: &Standing) -> Result<Markup, ApiError> {
    Ok(html! {
        dl.facts.origin {
            @if let Some(class) = &asset.class { (class_and_issuer(reader, asset, class)?) }
            @else if asset.home.is_none() { dt { "Issuer" } dd { (reader.keys(&asset.issuers)) } }
            @if let Some(home) = asset.home { dt { "Voucher of" } dd { (links::ledger(reader, home.chain_id)?) ", asset " code { (home.asset_id) } } }
            dt { @if asset.home.is_some() { "First arrival" } @else { "Created on" } } dd { (layout::time(asset.created.time_ms)) }
            (passport::facts(reader, &asset.id, standing)?)
        }
    })
}

fn class_and_issuer(
    reader: &Reader,
    asset: &Asset,
    class: &AssetClass,
) -> Result<Markup, ApiError> {
    let AssetClass { name, version } = class;
    let declared =
        match moves::declarer(reader, &classes::version(reader, name, Some(*version))?.0.id) {
            Err(ApiError::Pruned(_)) => html! { "in a block that this node has pruned" },
            found => found?,
        };
    let (_, current) = classes::version(reader, name, None)?;
    Ok(html! {
        dt { "Class" }
        dd {
            (layout::class(name)) " " a href={ "/explorer/classes/" (name) "?version=" (version) } { "version " (version) }
            ", declared " (declared)
        }
        @if asset.home.is_none() {
            dt { "Issuer" }
            dd {
                (reader.keys(&asset.issuers))
                @if !current.issuers.iter().any(|key| asset.issuers.contains(&key.to_string())) {
                    ", " span.bad { "no longer an issuer of this class" }
                }
            }
        }
    })
}

fn amounts(supply: &Supply, withdrawn: u128, rules: &RegisterRules) -> Markup {
    let Supply { home, issued, retired, moved_out, moved_in, circulating, holders, .. } = *supply;
    let mut figures = match home {
        Some(_) => vec![("Arrived", moved_in), ("Sent home", moved_out)],
        None if moved_out > moved_in => {
            vec![("Issued", issued), ("Moved away", moved_out - moved_in)]
        }
        None => vec![("Issued", issued)],
    };
    figures.push(("Retired", retired - withdrawn));
    figures.extend(rules.grants(Power::Withdraw).then_some(("Withdrawn", withdrawn)));
    figures.push(("Circulating", circulating));
    html! {
        dl.summary.supply {
            @for (name, amount) in figures {
                div { dt { (name) } dd { (layout::breakable(rules.decimals, amount)) } }
            }
            div { dt { "Holders" } dd { (layout::grouped(&holders.to_string())) } }
        }
    }
}

fn history(
    reader: &Reader,
    id: &TransactionId,
    after: Option<Place>,
    total: u128,
) -> Result<Markup, ApiError> {
    let range = AssetRange { to: reader.height, newest_first: true, after, most: ROWS + 1 };
    let assets::HistoryPage { transactions: steps, continue_after: next } =
        assets::read_history(reader.query(), id, &range)?.ok_or(ApiError::NotFound)?;
    Ok(html! {
        h2 { "Provenance" }
        p.muted { "The newest event is first. A line follows shares to the event that spent them, in the colour of their "
            "owner; a wider one has more shares." }
        (provenance::picture(reader, steps, total)?)
        p.pages {
            @if after.is_some() { a href={ "/explorer/assets/" (id) } { "Newest" } }
            @if let Some(Place { height, index }) = next {
                a href={ "?after=" (height) "." (index) } rel="next" { "Older" }
            }
            a href={ "/api/v2/assets/" (id) } { "As JSON" }
        }
    })
}
