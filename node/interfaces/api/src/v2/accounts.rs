//! Routes that read the index of accounts: balances, account statements, escrows, holders and supply.

use std::sync::Arc;

use axum::{extract::State, http::Uri, response::Response};
use cairn_accounts::{Listed, MovementRange};
use cairn_api_types::{
    AssetOrigin,
    accounts::{
        AccountPage, AccountStatement, Amounts, BalanceEntry, Cutoff, Holding, OpenEscrow,
        StatementEntry, Supply, SupplyAt,
    },
    schema,
};
use cairn_base::text::bare;
use cairn_ledger::{
    class::Decimals,
    ids::{Height, PublicKey, TransactionId},
};
use cairn_query::{At, Query, StoreError, UnspentList};
use serde::Serialize;
use utoipa::IntoParams;

use super::{
    cursor::{Cursor, CursorScope},
    filters::{CLASS_NAME, class_name, dates, unknown_class},
    openapi::{CommonFailures, NotFound},
    parameters::{QueryParameters, parse_public_key},
    respond,
};
use crate::{
    Api, ApiState, PathSegment,
    certified::malformed_path,
    error::ApiError,
    reads::{
        PAGE_BYTES_MAX,
        asset_ids::missing_asset_error,
        assets::{creation_place, resolve_height},
        entries,
        units::InUnit,
    },
    with_height,
};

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
/// One row for each asset of which it has shares, the oldest holding first.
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
    let answer = async {
        let request =
            AccountRequest::parse(&api, &uri, &["asset_id", "class", "include", "limit", "cursor"])
                .await?;
        let with_holding = request.parameters.word("include", &[("holding", ())])?.is_some();
        let owner = parse_public_key("key", &key)?;
        let asset = request.asset(&api).await?;
        let class = request.class(&api).await?;
        let from = request.from.unwrap_or(0);
        let most = request.most;
        let listed = api.read_accounts(request.cutoff.as_of, move |accounts| {
            let Some(asset_id) = asset else { return accounts.balances(&owner, from, most) };
            Ok(Listed { items: vec![accounts.balance_row(&owner, asset_id)?], next: None })
        });
        let Listed { items, next } = listed.await?;
        let height = request.cutoff.as_of;
        let entries = api.read(move |query| {
            let mut found = Vec::new();
            for row in items {
                if class.is_none()
                    || query.class_reference(row.asset_id)?.map(|it| it.name) == class
                {
                    let entry = entries::of_balance(query, owner, row, height)?;
                    let holding = with_holding
                        .then(|| HoldingDetails::of(query, owner, row.asset_id, height));
                    found.push(BalanceRow { entry, holding: holding.transpose()? });
                }
            }
            Ok(At { height, found })
        });
        Ok(request.page(Listed { items: entries.await?.found, next }))
    };
    respond(answer.await)
}

#[derive(Serialize)]
struct BalanceRow {
    #[serde(flatten)]
    entry: BalanceEntry,
    #[serde(flatten)]
    holding: Option<HoldingDetails>,
}

/// What `include=holding` adds to a balance.
#[derive(Serialize)]
struct HoldingDetails {
    asset: Option<AssetOrigin>,
    /// `None` at an old height.
    outputs: Option<usize>,
}

impl HoldingDetails {
    fn of(
        query: &Query,
        owner: PublicKey,
        asset: TransactionId,
        as_of: Height,
    ) -> Result<Self, StoreError> {
        let outputs = query.unspent_count(UnspentList::Holding(owner, asset), as_of)?;
        Ok(Self { asset: query.origin(&asset)?, outputs })
    }
}

/// An [`AccountStatement`] with whole entries. The items of that released type cannot get further fields.
#[derive(Serialize)]
struct StatementPage {
    #[serde(flatten)]
    cutoff: Cutoff,
    opening_height: Height,
    opening: Option<Amounts>,
    closing: Option<Amounts>,
    items: Vec<StatementEntry>,
    next_cursor: Option<String>,
}

/// An account statement
///
/// The net effect of each transaction of a period on the balances of a key. Change is not a movement.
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
    let answer = async {
        let known = ["asset_id", "opening_height", "since", "order", "limit", "cursor"];
        let request = AccountRequest::parse(&api, &uri, &known).await?;
        let AccountRequest { mut cutoff, from, most, .. } = request;
        let newest_first =
            request.parameters.word("order", &[("asc", false), ("desc", true)])?.unwrap_or(false);
        let owner = parse_public_key("key", &key)?;
        let asset = request.asset(&api).await?;
        let opening = request.opening_height(&api).await?;
        // Without a block in the period, the next one can still fall before its beginning.
        let has = |name| request.parameters.text(name).is_some();
        if opening == cutoff.as_of && has("since") && !has("until") && !has("as_of") {
            cutoff.is_final = false;
        }
        let range = MovementRange { owner, asset, opening, newest_first, from, most };
        let indexed = api.read_accounts(cutoff.as_of, move |accounts| {
            let balance =
                |height| asset.map(|it| accounts.earlier(height).balance(&owner, &it)).transpose();
            Ok((balance(opening)?, accounts.movements(&range)?, balance(cutoff.as_of)?))
        });
        let (before, mut movements, closing) = indexed.await?;
        let statement = api.read(move |query| {
            let items = entries::complete_movements(query, &movements.items, PAGE_BYTES_MAX)?;
            movements.truncate(items.len());
            let next_cursor = request.cursor(movements.next);
            let found = StatementPage {
                cutoff,
                opening_height: opening,
                opening: before,
                closing,
                items,
                next_cursor,
            };
            Ok(At { height: cutoff.as_of, found })
        });
        Ok(with_height(cutoff.as_of, axum::Json(statement.await?.found)))
    };
    respond(answer.await)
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
    responses((status = 200, description = "A page", body = AccountPage<OpenEscrow>), CommonFailures),
)]
pub(super) async fn escrows(
    State(api): ApiState,
    PathSegment(key): PathSegment,
    uri: Uri,
) -> Response {
    let answer = async {
        let request = AccountRequest::parse(&api, &uri, &["limit", "cursor"]).await?;
        let party = parse_public_key("key", &key)?;
        let from = request.from.unwrap_or(0);
        let most = request.most;
        let listed =
            api.read_accounts(request.cutoff.as_of, move |it| it.escrows(&party, from, most));
        let Listed { items, next } = listed.await?;
        let height = request.cutoff.as_of;
        let entries = api.read(move |query| {
            let found = items.into_iter().map(|it| entries::of_escrow(query, it, height));
            Ok(At { height, found: found.collect::<Result<Vec<_>, _>>()? })
        });
        Ok(request.page(Listed { items: entries.await?.found, next }))
    };
    respond(answer.await)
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
    let answer = async {
        let request = AccountRequest::parse(&api, &uri, &["limit", "cursor"]).await?;
        let asset = existing(&api, bare(&id).parse().map_err(|_| malformed_path())?).await?;
        let from = request.from.unwrap_or(0);
        let most = request.most;
        let listed =
            api.read_accounts(request.cutoff.as_of, move |it| it.holders(&asset, from, most));
        let Listed { items, next } = listed.await?;
        let decimals = decimals_of(&api, asset).await?;
        let items = Vec::from_iter(items.into_iter().map(|item| InUnit { item, decimals }));
        Ok(request.page(Listed { items, next }))
    };
    respond(answer.await)
}

/// The supply of an asset
///
/// Its issued, retired, moved and circulating shares. All are zero before its creation, and for statements,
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
    let answer = async {
        let AccountRequest { cutoff, .. } = AccountRequest::parse(&api, &uri, &[]).await?;
        let asset_id = existing(&api, bare(&id).parse().map_err(|_| malformed_path())?).await?;
        let supply = api.read_accounts(cutoff.as_of, move |it| it.supply(&asset_id)).await?;
        let none = Supply { asset_id, ..Supply::default() };
        let item = SupplyAt { cutoff, supply: supply.unwrap_or(none) };
        let decimals = decimals_of(&api, asset_id).await?;
        Ok(with_height(cutoff.as_of, axum::Json(InUnit { item, decimals })))
    };
    respond(answer.await)
}

/// The height and the page that a request selects.
struct AccountRequest {
    parameters: QueryParameters,
    scope: CursorScope,
    cutoff: Cutoff,
    from: Option<u64>,
    most: usize,
}

impl AccountRequest {
    async fn parse(api: &Arc<Api>, uri: &Uri, known: &[&str]) -> Result<Self, ApiError> {
        let known = [known, &["as_of", "until"]].concat();
        let parameters = QueryParameters::parse_and_wait(api, uri, &known).await?;
        let most = parameters.limit()?;
        let wanted = parameters.height("as_of")?;
        let path = uri.path().trim_end_matches('/');
        let scope = CursorScope::to(api.query.genesis().chain(), path, &parameters);
        let mut from = None;
        let mut is_final = true;
        let height = match (Cursor::of(&parameters, &scope, wanted)?, dates(&parameters)?.1) {
            (Some(cursor), _) => {
                let Some((next, [flag])) = cursor.mark.split_first_chunk() else {
                    return Err(ApiError::Cursor);
                };
                (from, is_final) = (Some(u64::from_be_bytes(*next)), *flag != 0);
                resolve_height(api, Some(cursor.as_of)).await?
            }
            (None, Some(_)) if wanted.is_some() => {
                return Err(invalid("until", "excludes `as_of`"));
            }
            (None, Some(until_ms)) => {
                let tip = api.latest();
                let height = last_height_until(api, until_ms, tip).await?;
                is_final = height < tip;
                resolve_height(api, Some(height)).await?
            }
            (None, None) => resolve_height(api, wanted).await?,
        };
        Ok(Self { parameters, scope, cutoff: Cutoff { as_of: height, is_final }, from, most })
    }

    async fn asset(&self, api: &Arc<Api>) -> Result<Option<TransactionId>, ApiError> {
        let Some(id) = self.parameters.transaction("asset_id")? else { return Ok(None) };
        existing(api, id).await.map(Some)
    }

    /// Fails for the name of no class, so that a typing error is not answered with an empty list.
    async fn class(&self, api: &Arc<Api>) -> Result<Option<String>, ApiError> {
        let Some(name) = self.parameters.read("class", CLASS_NAME, class_name)? else {
            return Ok(None);
        };
        let height = api.latest();
        let checked = api.read(move |query| {
            let found = query.class(&name, None, height)?.ok_or_else(|| unknown_class(&name));
            Ok(At { height, found: found.map(|_| Some(name)) })
        });
        checked.await?.found
    }

    async fn opening_height(&self, api: &Arc<Api>) -> Result<Height, ApiError> {
        let end = self.cutoff.as_of;
        match (self.parameters.height("opening_height")?, dates(&self.parameters)?.0) {
            (Some(_), Some(_)) => Err(invalid("since", "excludes `opening_height`")),
            (Some(height), None) if height > end => {
                Err(invalid("opening_height", "must not be after the end of the period"))
            }
            (Some(height), None) => Ok(height),
            (None, None | Some(0)) => Ok(Height(0)),
            (None, Some(since_ms)) => last_height_until(api, since_ms - 1, end).await,
        }
    }

    fn cursor(&self, next: Option<u64>) -> Option<String> {
        let mark = [&next?.to_be_bytes()[..], &[self.cutoff.is_final.into()]].concat();
        Some(Cursor { as_of: self.cutoff.as_of, mark }.text(&self.scope))
    }

    fn page<T: Serialize>(&self, Listed { items, next }: Listed<T>) -> Response {
        let page = AccountPage { cutoff: self.cutoff, items, next_cursor: self.cursor(next) };
        with_height(self.cutoff.as_of, axum::Json(page))
    }
}

/// The last block up to `height` whose time is at most `until_ms`.
pub async fn last_height_until(
    api: &Arc<Api>,
    until_ms: u64,
    height: Height,
) -> Result<Height, ApiError> {
    let heights = api.read(move |query| {
        Ok(At { height, found: query.heights_between(None, Some(until_ms), height)? })
    });
    Ok(*heights.await?.found.end())
}

/// Fails for an id of no asset, so that a typing error is not answered with zero.
async fn existing(api: &Arc<Api>, id: TransactionId) -> Result<TransactionId, ApiError> {
    let height = api.latest();
    let checked = api.read(move |query| {
        let found = creation_place(query, &id, height)?
            .map(|_| id)
            .ok_or_else(|| missing_asset_error(query, id, height));
        Ok(At { height, found })
    });
    checked.await?.found
}

async fn decimals_of(api: &Arc<Api>, asset: TransactionId) -> Result<Decimals, ApiError> {
    let height = api.latest();
    let rules =
        api.read(move |query| Ok(At { height, found: entries::rules_of(query, asset, height)? }));
    Ok(rules.await?.found.decimals)
}

fn invalid(name: &'static str, text: &'static str) -> ApiError {
    ApiError::Parameter { name, text }
}
