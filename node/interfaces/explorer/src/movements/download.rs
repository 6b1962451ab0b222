//! An account statement as CSV, with the columns of `cairn statement`. It is whole, or it is refused.

use std::{collections::HashMap, sync::Arc};

use axum::{extract::State, http::Uri, response::Response};
use cairn_accounts::{Listed, csv};
use cairn_api::{
    Api, ApiState, PathSegment,
    pages::{ApiError, QueryParameters},
    reads::entries,
};
use cairn_api_types::{
    accounts::{Balance, StatementEntry},
    time::LocalTime,
};
use cairn_query::{At, Query, StoreError};

use super::{AccountStatement, FILTERS, Scope, refuse};
use crate::{
    downloads::{Turn, csv_file},
    respond_failure,
};

/// Most movements of a file, and balances.
const ROWS_MAX: usize = if cfg!(test) { 150 } else { 10_000 };

/// Most bytes of transactions that are read for a file.
const BYTES_MAX: usize = 32 << 20;

pub(crate) async fn download(
    State(api): ApiState,
    PathSegment(key): PathSegment,
    uri: Uri,
) -> Response {
    let known = [&FILTERS[..], &["as_of"]].concat();
    let parameters = match QueryParameters::parse_and_wait(&api, &uri, &known).await {
        Ok(parameters) => parameters,
        Err(failure) => return respond_failure(&api, &failure),
    };
    let answer = file(&api, &key, &parameters).await;
    answer.unwrap_or_else(|failure| refuse(&api, &key, &parameters, failure))
}

async fn file(
    api: &Arc<Api>,
    key: &str,
    parameters: &QueryParameters,
) -> Result<Response, ApiError> {
    let scope = Scope::of(api, key, parameters).await?;
    let owner = scope.owner;
    let turn = Turn::wait().await?;
    let statement = scope.read(api, None, ROWS_MAX).await?;
    let too_much = ApiError::TooMuch(format!(
        "a download has at most {ROWS_MAX} movements and assets, from {} MiB of transactions: choose a shorter \
         period or one asset, or run `cairn statement --owner {owner} -o csv`",
        BYTES_MAX >> 20
    ));
    if statement.movements.next.is_some() || !statement.has_all_balances() {
        return Err(too_much);
    }
    let text = api.read(move |query| {
        let entries = entries::complete_movements(query, &statement.movements.items, BYTES_MAX)?;
        let is_whole = entries.len() == statement.movements.items.len();
        let found = is_whole.then(|| text(query, scope, &statement, &entries)).transpose()?;
        Ok(At { height: scope.closing, found: found.map(|text| turn.into_file(text)) })
    });
    let [since, until] = ends(scope);
    let day = |word, end: Option<LocalTime>| {
        end.map(|it| format!("-{word}-{}", it.day())).unwrap_or_default()
    };
    let name = format!("statement-{owner}{}{}", day("from", since), day("to", until));
    Ok(csv_file(&name, scope.closing, text.await?.found.ok_or(too_much)?))
}

/// The first and the last moment of the period. A statement that ends with an earlier block may not reach the last.
fn ends(scope: Scope) -> [Option<LocalTime>; 2] {
    let is_cut = scope.is_past && scope.closing == scope.as_of;
    let ends = [scope.period.since_ms(), scope.period.until_ms().filter(|_| !is_cut)];
    ends.map(|end| end.map(|ms| scope.period.zone.at(ms)))
}

/// A cell has no room for the source of a name, so keys and ledgers have none.
fn text(
    query: &Query,
    scope: Scope,
    statement: &AccountStatement,
    entries: &[StatementEntry],
) -> Result<String, StoreError> {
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
        labels.insert(id, (name, query.rules_of_asset(id)?.decimals));
    }
    let balances = |kind, time, height, side: &Listed<Balance>| -> Vec<_> {
        let cells = |it: &Balance| {
            let (name, decimals) = &labels[&it.asset_id];
            csv::balance_cells(kind, time, height, it, name, *decimals)
        };
        side.items.iter().map(cells).collect()
    };
    let [since, until] = ends(scope);
    let mut rows = vec![csv::STATEMENT_HEAD.map(str::to_owned).to_vec()];
    rows.extend(balances("opening", since, scope.opening, &statement.opening));
    let style = csv::Style {
        zone: scope.period.zone,
        key: &|key| key.to_string(),
        ledger: &|chain| chain.to_string(),
    };
    rows.extend(
        entries.iter().map(|it| csv::movement_cells(it, &labels[&it.movement.asset_id].0, &style)),
    );
    rows.extend(balances("closing", until, scope.closing, &statement.closing));
    Ok(rows.iter().map(|cells| csv::line(cells)).collect())
}
