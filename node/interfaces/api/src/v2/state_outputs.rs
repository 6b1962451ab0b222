//! Lists the unspent outputs of a key from the state, so that they stay spendable on a node that prunes.
//!
//! The state has no past. The outputs that remain for later pages can only become fewer, so a cursor has the
//! next one and their number. While both hold, a page is true at the height of the first.

use std::sync::Arc;

use axum::{Json, response::Response};
use cairn_api_types::{AssetKind, Output, Page};
use cairn_ledger::ids::{Height, OutputReference, PublicKey};
use cairn_query::{At, Query, StoreError};
use cairn_search::{Label, Row, Rows, Selection, SortBy};

use super::{
    cursor::{Cursor, CursorScope},
    filters::Criteria,
    parameters::{QueryParameters, stored},
    select::output_at,
};
use crate::{
    Api, at, certified,
    error::ApiError,
    reads::{PAGE_BYTES_MAX, asset_ids},
};

/// `None` if nothing is pruned, or the state cannot answer this query.
pub(super) async fn page(
    api: &Arc<Api>,
    parameters: &QueryParameters,
) -> Result<Option<Response>, ApiError> {
    if api.require_history().is_ok()
        || certified::pinned().is_some()
        || parameters.text("as_of").is_some()
    {
        return Ok(None);
    }
    let selection = Criteria::of(parameters, Selection::all(Rows::Outputs, Height(0)))?.selection;
    let is_plain = matches!(selection.labels[..], [] | [Label::Kind(AssetKind::Asset)])
        && matches!(
            selection,
            Selection { spent: Some(false), filter: None, sort: SortBy::Chain, .. }
        );
    let Some(owner) = selection.owner.filter(|_| is_plain) else { return Ok(None) };
    let scope = CursorScope::to(api.query.genesis().chain(), "outputs of the state", parameters);
    let cursor = Cursor::of(parameters, &scope, None)?;
    if let Some(least) = cursor.as_ref().map(|it| it.as_of).max(parameters.min_height()?) {
        stored(api, least).await?;
    }
    asset_ids::check_filters(api, "asset_id", Vec::from_iter(selection.asset)).await?;
    let list = StateList { owner, selection, scope, cursor };
    let page =
        api.read(move |query| Ok(At { height: Height(0), found: list.page(query) })).await?.found?;
    Ok(Some(at(page.as_of, Json(page))))
}

struct StateList {
    owner: PublicKey,
    selection: Selection,
    scope: CursorScope,
    cursor: Option<Cursor>,
}

impl StateList {
    fn page(self, query: &Query) -> Result<Page<Output>, ApiError> {
        let Self { owner, selection, scope, cursor } = self;
        let (At { height, found }, to) = (query.unspent_rows(&owner)?, query.pruned_to());
        let as_of = cursor.as_ref().map_or(height, |it| it.as_of);
        let place_of = |output: &OutputReference| query.committed_at(&output.transaction, as_of);
        let mut rows = found.ok_or(StoreError::Pruned { to })?;
        rows.retain(|(_, row)| selection.asset.is_none_or(|it| it == row.asset));
        while let Some((newest, _)) = rows.last()
            && place_of(newest)?.is_none()
        {
            rows.pop();
        }
        let without_shares = query.without_shares(&rows)?;
        rows.retain(|(_, row)| selection.labels.is_empty() || !without_shares.contains(&row.asset));
        if selection.descending {
            rows.reverse();
        }
        let mark = |at: usize| {
            let (OutputReference { transaction, index }, left) =
                (rows[at].0, (rows.len() - at) as u64);
            [&transaction.0[..], &index.to_be_bytes(), &left.to_be_bytes()].concat()
        };
        let first = cursor.map_or(Some(0), |it| (0..rows.len()).find(|at| mark(*at) == it.mark));
        let spent = "outputs of this list were spent since its first page, and this node prunes: repeat the query without the cursor";
        let first = first.ok_or_else(|| ApiError::Pruned(spent.to_owned()))?;
        let (mut items, mut bytes) = (Vec::new(), 0);
        for unspent @ (output, row) in rows[first..].iter().take(selection.most) {
            let (place, transaction) =
                (place_of(output)?.ok_or(ApiError::Cursor)?, output.transaction);
            let found =
                Row { place, transaction, output: Some(output.index), spent_by: None, body: None };
            match output_at(query, &found, as_of) {
                // Without its metadata, a statement would look like shares.
                Err(StoreError::Pruned { .. }) if !without_shares.contains(&row.asset) => {
                    items.push(query.pruned_output(unspent, place)?)
                }
                shown => {
                    let (item, size) = shown?;
                    items.extend(item);
                    bytes += size.shown;
                }
            }
            if bytes > PAGE_BYTES_MAX {
                break;
            }
        }
        let next = Some(first + items.len()).filter(|it| *it < rows.len());
        let next_cursor = next.map(|it| Cursor { as_of, mark: mark(it) }.text(&scope));
        Ok(Page { as_of, items, next_cursor, explain: None })
    }
}
