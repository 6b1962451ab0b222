//! An account statement as CSV, with the columns of `cairn statement`. It is whole, or it is refused.

use std::{collections::HashMap, sync::Arc};

use axum::{
    extract::State,
    http::{Uri, header},
    response::{IntoResponse, Response},
};
use cairn_accounts::{Listed, csv};
use cairn_api::{
    Api, ApiState, PathSegment, at,
    pages::{ApiError, QueryParameters},
};
use cairn_api_types::accounts::Balance;
use cairn_query::{At, Query, StoreError};

use super::{AccountStatement, Scope};
use crate::respond_failure;

/// Most movements of a file, and balances.
const ROWS_MAX: usize = if cfg!(test) { 150 } else { 10_000 };

pub(crate) async fn download(
    State(api): ApiState,
    PathSegment(key): PathSegment,
    uri: Uri,
) -> Response {
    file(&api, &key, &uri).await.unwrap_or_else(|failure| respond_failure(&api, &failure))
}

async fn file(api: &Arc<Api>, key: &str, uri: &Uri) -> Result<Response, ApiError> {
    let parameters = QueryParameters::ask(api, uri, &["asset", "since", "until", "as_of"]).await?;
    let scope = Scope::of(api, key, &parameters).await?;
    let (owner, statement) = (scope.owner, scope.read(api, None, ROWS_MAX).await?);
    if statement.movements.next.is_some() || !statement.has_all_balances() {
        return Err(ApiError::TooMuch(format!(
            "a download has at most {ROWS_MAX} movements and assets: choose a shorter period or one asset, or run \
             `cairn statement --owner {owner} -o csv`"
        )));
    }
    let text = api.read(move |query| {
        Ok(At { height: scope.closing, found: text(query, scope, &statement)? })
    });
    let name = format!("attachment; filename=\"statement-{owner}-{}.csv\"", scope.closing);
    let headers = [
        (header::CONTENT_TYPE, "text/csv; charset=utf-8"),
        (header::CONTENT_DISPOSITION, &name),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::CACHE_CONTROL, "private, no-cache"),
    ];
    Ok(at(scope.closing, (headers, text.await?.found).into_response()))
}

/// A cell has no room for the source of a name, so keys have none.
fn text(query: &Query, scope: Scope, statement: &AccountStatement) -> Result<String, StoreError> {
    let mut labels = HashMap::new();
    for id in statement.assets() {
        let name = match query.committed_at(&id, scope.as_of)? {
            Some(place) => csv::asset_name(&query.body_of(place)?),
            None => {
                query.origin(&id)?.filter(|it| it.home.is_some()).map_or_else(String::new, |it| {
                    csv::voucher_name(it.class.as_ref().map(|class| &*class.name))
                })
            }
        };
        labels.insert(id, name);
    }
    let balances = |kind, height, side: &Listed<Balance>| -> Vec<_> {
        side.items
            .iter()
            .map(|it| csv::balance_cells(kind, height, it, &labels[&it.asset_id]))
            .collect()
    };
    let mut rows = vec![csv::STATEMENT_HEAD.map(str::to_owned).to_vec()];
    rows.extend(balances("opening", scope.opening, &statement.opening));
    let movements = statement.movements.items.iter();
    rows.extend(
        movements.map(|it| csv::movement_cells(it, &labels[&it.asset_id], &|key| key.to_string())),
    );
    rows.extend(balances("closing", scope.closing, &statement.closing));
    Ok(rows.iter().map(|cells| csv::line(cells)).collect())
}
