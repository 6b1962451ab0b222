//! Routes that read the index of accounts: balances, account statements, escrows, holders and supply.

use std::{sync::Arc, time::Duration};

use axum::{Json, extract::State, http::Uri, response::Response};
use cairn_accounts::{AccountsAt, Listed, MovementRange, NotSummed, SumLimits};
use cairn_api_types::{
    AssetOrigin,
    accounts::{
        AccountPage, AccountStatement, Amounts, Balance, BalanceEntry, Holding, Movement,
        OpenEscrow, Supply, SupplyAt,
    },
    schema,
};
use cairn_ledger::{
    class::Decimals,
    ids::{Height, PublicKey, TransactionId},
};
use cairn_query::{Query, StoreError, UnspentList};
use serde::Serialize;
use utoipa::IntoParams;

use self::request::AccountRequest;
use super::{
    openapi::{CommonFailures, NotFound},
    parameters::{parse_id_in_path, parse_public_key},
    respond,
};
use crate::{
    Api, ApiState, PathSegment,
    certified::pinned_height,
    error::ApiError,
    reads::{
        PAGE_BYTES_MAX, asset_ids::missing_asset_error, assets::creation_place, entries,
        state::StateReader,
    },
    with_height,
};

mod request;

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
#[expect(dead_code, reason = "only its schema is used")]
struct CutoffParameters {
    /// The height of the response; by default the latest
    as_of: Option<u64>,
    /// Instead of `as_of`: the last day or time that counts: a day in UTC, a day such as `2026-12-31[Asia/Tokyo]`,
    /// a time of RFC 3339, or Unix milliseconds
    until: Option<String>,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
#[expect(dead_code, reason = "only its schema is used")]
struct PageParameters {
    /// Maximum number of rows in a page
    #[param(minimum = 1, maximum = 1000)]
    limit: Option<u32>,
    /// `next_cursor` of the previous page
    cursor: Option<schema::Cursor>,
}

/// The balances of a key
///
/// One row for each asset of which it has shares: the oldest holding first, or while the index is behind the
/// asset with the oldest unspent output.
#[utoipa::path(
    get,
    path = "/api/v2/accounts/{key}/balances",
    operation_id = "get_balances",
    tag = "accounts",
    params(
        ("key" = schema::KeyOrAddress, Path, description = "The owner"),
        ("asset_id" = Option<schema::Id>, Query, description = "Only the row of this asset, also if it is zero"),
        ("class" = Option<String>, Query, description = "Only the rows of assets of this class. A page can then be empty and have a `next_cursor`"),
        ("include" = Option<String>, Query, pattern = "^holding$", description = "`holding` adds to each row `asset`, with \
            the asset's kind, class and issuers, and `outputs`, the number of its unspent outputs that list the key"),
        CutoffParameters,
        PageParameters,
    ),
    responses((status = 200, description = "A page", body = AccountPage<BalanceEntry>), NotFound, CommonFailures),
)]
pub(super) async fn balances(
    State(api): ApiState,
    PathSegment(key): PathSegment,
    uri: Uri,
) -> Response {
    respond(get_balances(&api, &key, &uri, api.settings.height_timeout).await)
}

/// Waits for the index up to `timeout`.
pub(super) async fn get_balances(
    api: &Arc<Api>,
    key: &str,
    uri: &Uri,
    timeout: Duration,
) -> Result<Response, ApiError> {
    let known = ["asset_id", "class", "include", "limit", "cursor"];
    let mut request = AccountRequest::parse(api, uri, &known).await?;
    let with_holding = request.parameters.has_keyword("include", "holding")?;
    let owner = parse_public_key("key", key)?;
    let asset = request.check_asset(api).await?;
    let class = request.check_class(api).await?;
    let as_of = request.cutoff.as_of;

    let Listed { items: balances, next } =
        read_balances(api, &mut request, owner, asset, timeout).await?;
    let mut states = StateReader::for_request(api);
    let completing = api.read_blocking(move |query| {
        let read_row = |states: &mut StateReader, balance: &Balance| match &class {
            Some(class) if !is_of_class(query, balance.asset_id, class)? => Ok(None),
            _ => {
                let mut row = BalanceRow::read(query, owner, *balance, as_of, with_holding)?;
                row.entry.status = states.status_of_balance(query, &row.entry, as_of)?;
                Ok(Some(row))
            }
        };
        let mut copy = states.clone();
        let _scope = query.rehearse(&balances, |balance| read_row(&mut copy, balance));
        let rows = balances.iter().filter_map(|balance| read_row(&mut states, balance).transpose());
        Ok(rows.collect::<Result<Vec<_>, StoreError>>()?)
    });
    let items = completing.await?;
    Ok(request.page_response(Listed { items, next }))
}

/// Reads a page from the index, or from the key's unspent outputs if the index is behind or not needed. The two have
/// their rows in different orders, so a list goes on as it began.
async fn read_balances(
    api: &Arc<Api>,
    request: &mut AccountRequest,
    owner: PublicKey,
    asset: Option<TransactionId>,
    timeout: Duration,
) -> Result<Listed<Balance>, ApiError> {
    let limit = request.limit;
    if request.is_unindexed {
        let page = sum_outputs(api, request, owner, asset, limit, SumLimits::LARGE).await?;
        let advice = "this page needs too many outputs: read the list again without `cursor`";
        return page.ok_or_else(|| ApiError::TooMuch(advice.to_owned()));
    }
    let is_same_as_indexed = |page: &Listed<Balance>| page.items.len() <= 1 && page.next.is_none();
    // One read keeps the index at work for a minute. Unlike a sum it needs no block, so it also answers if a block
    // is only in a backup, or cannot be read.
    if request.is_of_the_present()
        && api.query.dropped_to() == Height(0)
        && let Ok(Some(page)) = sum_outputs(api, request, owner, asset, 1, SumLimits::SMALL).await
        && is_same_as_indexed(&page)
    {
        return Ok(page);
    }
    let from = request.from.unwrap_or(0);
    let indexed =
        api.read_accounts_within(request.cutoff.as_of, timeout, move |accounts| match asset {
            Some(asset) => {
                Ok(Listed { items: vec![accounts.balance_row(&owner, asset)?], next: None })
            }
            None => accounts.balances(&owner, from, limit),
        });
    let behind = match indexed.await {
        Err(behind @ ApiError::IndexBehind { .. }) if request.from.is_none() => behind,
        page => return page,
    };
    // All signers of a certified read must compute the same bytes, also those whose index is current.
    let is_certified = pinned_height().is_some();
    let page = sum_outputs(api, request, owner, asset, limit, SumLimits::LARGE).await?;
    request.is_unindexed = true;
    page.filter(|page| !is_certified || is_same_as_indexed(page)).ok_or(behind)
}

/// A page of balances from the key's unspent outputs; `None` if they are too many.
async fn sum_outputs(
    api: &Api,
    request: &AccountRequest,
    owner: PublicKey,
    asset: Option<TransactionId>,
    most: usize,
    limits: SumLimits,
) -> Result<Option<Listed<Balance>>, ApiError> {
    api.require_history()?;
    let account =
        api.accounts.unindexed(owner, request.cutoff.as_of, limits).ok_or(ApiError::NoAccounts)?;
    let from = request.from.unwrap_or(0);
    api.read_blocking(move |_| {
        let page = match asset {
            Some(asset) => {
                account.balance_row(asset).map(|row| Listed { items: vec![row], next: None })
            }
            None => account.balances(from, most),
        };
        match page {
            Ok(page) => Ok(Some(page)),
            Err(NotSummed::TooMuch) => Ok(None),
            Err(NotSummed::Store(error)) => Err(error.into()),
        }
    })
    .await
}

fn is_of_class(query: &Query, asset: TransactionId, class: &str) -> Result<bool, StoreError> {
    Ok(query.class_reference(asset)?.is_some_and(|reference| reference.name == class))
}

#[derive(Serialize)]
struct BalanceRow {
    #[serde(flatten)]
    entry: BalanceEntry,
    #[serde(flatten)]
    holding: Option<HoldingDetails>,
}

/// The fields that `include=holding` adds to a balance.
#[derive(Serialize)]
struct HoldingDetails {
    asset: Option<AssetOrigin>,
    /// The number of the asset's unspent outputs that list the key. `None` if the store would have to read the history
    /// to count them: the height is too old, or the store's lists of unspent outputs are being built or far behind.
    outputs: Option<usize>,
}

impl BalanceRow {
    fn read(
        query: &Query,
        owner: PublicKey,
        balance: Balance,
        as_of: Height,
        with_holding: bool,
    ) -> Result<Self, StoreError> {
        let entry = entries::complete_balance(query, owner, balance, as_of)?;
        if !with_holding {
            return Ok(Self { entry, holding: None });
        }
        let outputs = query.unspent_count(UnspentList::Holding(owner, balance.asset_id), as_of)?;
        let asset = query.origin(&balance.asset_id)?;
        Ok(Self { entry, holding: Some(HoldingDetails { asset, outputs }) })
    }
}

/// An account statement
///
/// The net effect of each transaction of a period on the balances of a key. Shares that the key pays back to
/// itself, as change, do not count.
#[utoipa::path(
    get,
    path = "/api/v2/accounts/{key}/statement",
    operation_id = "get_account_statement",
    tag = "accounts",
    params(
        ("key" = schema::KeyOrAddress, Path, description = "The owner"),
        ("asset_id" = Option<schema::Id>, Query, description = "Only this asset, with its opening and closing balance"),
        ("opening_height" = Option<u64>, Query, description = "The last block before the period; by default 0"),
        ("since" = Option<String>, Query, description = "Instead of `opening_height`: the first day or time of the period"),
        ("order" = Option<String>, Query, description = "`asc` (default): the oldest first; `desc`: the newest first", pattern = "^(asc|desc)$"),
        CutoffParameters,
        PageParameters,
    ),
    responses((status = 200, description = "A page", body = AccountStatement), NotFound, CommonFailures),
)]
pub(super) async fn statement(
    State(api): ApiState,
    PathSegment(key): PathSegment,
    uri: Uri,
) -> Response {
    respond(get_account_statement(&api, &key, &uri).await)
}

async fn get_account_statement(api: &Arc<Api>, key: &str, uri: &Uri) -> Result<Response, ApiError> {
    let known = ["asset_id", "opening_height", "since", "order", "limit", "cursor"];
    let request = AccountRequest::parse(api, uri, &known).await?;
    let newest_first = request.parameters.is_order_descending()?.unwrap_or(false);
    let owner = parse_public_key("key", key)?;
    let asset = request.check_asset(api).await?;
    let opening_height = request.opening_height(api).await?;

    let mut cutoff = request.cutoff;
    let parameters = &request.parameters;
    let is_open_ended =
        parameters.has("since") && !parameters.has("until") && !parameters.has("as_of");
    // If the period has no block yet, the next block may still have a time before `since`, and change the opening
    // balance.
    if is_open_ended && opening_height == cutoff.as_of {
        cutoff.is_final = false;
    }

    let range = MovementRange {
        owner,
        asset,
        opening: opening_height,
        newest_first,
        from: request.from,
        most: request.limit,
    };
    let reading = api.read_accounts(cutoff.as_of, move |accounts| {
        IndexedStatement::read(accounts, &range, cutoff.as_of)
    });
    let IndexedStatement { opening, mut movements, closing } = reading.await?;
    let completing = api.read_blocking(move |query| {
        let items = entries::complete_movements(query, &movements.items, PAGE_BYTES_MAX)?;
        // If the limit of bytes has ended the page early, this moves the cursor back to the first omitted movement.
        movements.truncate(items.len());
        let next_cursor = request.next_cursor(movements.next);
        Ok(AccountStatement { cutoff, opening_height, opening, closing, items, next_cursor })
    });
    let page = completing.await?;
    Ok(with_height(cutoff.as_of, Json(page)))
}

/// The part of an account statement that the index of accounts has. Only a statement of one asset has balances.
struct IndexedStatement {
    opening: Option<Amounts>,
    movements: Listed<Movement>,
    closing: Option<Amounts>,
}

impl IndexedStatement {
    fn read(
        accounts: &AccountsAt,
        range: &MovementRange,
        as_of: Height,
    ) -> Result<Self, StoreError> {
        let balance_at = |height: Height| match &range.asset {
            Some(asset) => accounts.earlier(height).balance(&range.owner, asset).map(Some),
            None => Ok(None),
        };
        Ok(Self {
            opening: balance_at(range.opening)?,
            movements: accounts.movements(range)?,
            closing: balance_at(as_of)?,
        })
    }
}

/// The open escrows of a key
///
/// The unspent outputs in escrow of which it is the sender or the receiver, the oldest first.
#[utoipa::path(
    get,
    path = "/api/v2/accounts/{key}/escrows",
    operation_id = "get_escrows",
    tag = "accounts",
    params(("key" = schema::KeyOrAddress, Path, description = "The sender or the receiver"), CutoffParameters, PageParameters),
    responses((status = 200, description = "A page", body = AccountPage<OpenEscrow>), NotFound, CommonFailures),
)]
pub(super) async fn escrows(
    State(api): ApiState,
    PathSegment(key): PathSegment,
    uri: Uri,
) -> Response {
    respond(get_escrows(&api, &key, &uri).await)
}

async fn get_escrows(api: &Arc<Api>, key: &str, uri: &Uri) -> Result<Response, ApiError> {
    let request = AccountRequest::parse(api, uri, &["limit", "cursor"]).await?;
    let party = parse_public_key("key", key)?;
    let as_of = request.cutoff.as_of;
    let from = request.from.unwrap_or(0);
    let limit = request.limit;
    let Listed { items: escrows, next } =
        api.read_accounts(as_of, move |accounts| accounts.escrows(&party, from, limit)).await?;
    let completing = api.read_blocking(move |query| {
        let _scope = query.rehearse(&escrows, |it| entries::complete_escrow(query, **it, as_of));
        let mut items = Vec::with_capacity(escrows.len());
        for escrow in escrows {
            items.push(entries::complete_escrow(query, escrow, as_of)?);
        }
        Ok(items)
    });
    let items = completing.await?;
    Ok(request.page_response(Listed { items, next }))
}

/// The holders of an asset
///
/// The oldest holding comes first. Joint owners have one row together, so the amounts add up to the
/// circulating shares.
#[utoipa::path(
    get,
    path = "/api/v2/assets/{id}/holders",
    operation_id = "get_holders",
    tag = "accounts",
    params(("id" = schema::Id, Path, description = "The asset's id"), CutoffParameters, PageParameters),
    responses((status = 200, description = "A page", body = AccountPage<Holding>), NotFound, CommonFailures),
)]
pub(super) async fn holders(
    State(api): ApiState,
    PathSegment(id): PathSegment,
    uri: Uri,
) -> Response {
    respond(get_holders(&api, &id, &uri).await)
}

async fn get_holders(api: &Arc<Api>, id: &str, uri: &Uri) -> Result<Response, ApiError> {
    let request = AccountRequest::parse(api, uri, &["limit", "cursor"]).await?;
    let asset = parse_id_in_path(id)?;
    check_asset_exists(api, asset).await?;
    let from = request.from.unwrap_or(0);
    let limit = request.limit;
    let Listed { items: holdings, next } = api
        .read_accounts(request.cutoff.as_of, move |accounts| accounts.holders(&asset, from, limit))
        .await?;
    let decimals = read_decimals(api, asset).await?;
    let items = holdings.into_iter().map(|holding| Holding { decimals, ..holding }).collect();
    Ok(request.page_response(Listed { items, next }))
}

/// The supply of an asset
///
/// Its issued, retired, withdrawn, moved and circulating shares. All are zero before its creation, and for statements,
/// declarations and elections.
#[utoipa::path(
    get,
    path = "/api/v2/assets/{id}/supply",
    operation_id = "get_supply",
    tag = "accounts",
    params(("id" = schema::Id, Path, description = "The asset's id"), CutoffParameters),
    responses((status = 200, description = "The supply", body = SupplyAt), NotFound, CommonFailures),
)]
pub(super) async fn supply(
    State(api): ApiState,
    PathSegment(id): PathSegment,
    uri: Uri,
) -> Response {
    respond(get_supply(&api, &id, &uri).await)
}

async fn get_supply(api: &Arc<Api>, id: &str, uri: &Uri) -> Result<Response, ApiError> {
    let cutoff = AccountRequest::parse(api, uri, &[]).await?.cutoff;
    let asset_id = parse_id_in_path(id)?;
    check_asset_exists(api, asset_id).await?;
    let reading = api.read_accounts(cutoff.as_of, move |accounts| {
        Ok((accounts.supply(&asset_id)?, accounts.withdrawn(&asset_id)?))
    });
    let (supply, withdrawn) = reading.await?;
    let mut supply = supply.unwrap_or(Supply { asset_id, ..Supply::default() });
    supply.decimals = read_decimals(api, asset_id).await?;
    // Before protocol 6, the signed bytes do not have these parts.
    if pinned_height().is_none() || api.query.history().rules().certifies_status() {
        supply.retired_by_owners = Some(supply.retired - withdrawn);
        supply.withdrawn = Some(withdrawn);
    }
    Ok(with_height(cutoff.as_of, Json(SupplyAt { cutoff, supply })))
}

/// Fails for an id that is no asset's, so that a typing error is not answered with zero. It looks at the latest height:
/// at a requested height before its creation, an asset has no shares, which is no error.
async fn check_asset_exists(api: &Api, id: TransactionId) -> Result<(), ApiError> {
    let height = api.latest_height();
    api.read_blocking(move |query| match creation_place(query, &id, height)? {
        Some(_) => Ok(()),
        None => Err(missing_asset_error(query, id, height)),
    })
    .await
}

/// The decimal places of an asset never change. They are read at the latest height, as in [`check_asset_exists`].
async fn read_decimals(api: &Api, asset: TransactionId) -> Result<Decimals, ApiError> {
    let height = api.latest_height();
    api.read_blocking(move |query| Ok(entries::asset_rules(query, asset, height)?.decimals)).await
}
