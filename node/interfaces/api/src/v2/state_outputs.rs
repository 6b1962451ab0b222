//! Lists the unspent outputs of a key from the state, so that they stay spendable on a node that prunes, or
//! whose backup is away.
//!
//! The state has no past. The outputs that remain for later pages can only become fewer, so a cursor has the
//! next one and their number. While both hold, a page is true at the height of the first.
//!
//! With `source=state` no block adds to a row. So all nodes give the same bytes, which a certified read needs.

use std::sync::Arc;

use axum::{Json, response::Response};
use cairn_api_types::{AssetKind, Output, Page};
use cairn_base::planted::is_planted;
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

/// `None` if the query does not name the state, and either nothing is pruned or the state cannot answer it.
pub(super) async fn page(
    api: &Arc<Api>,
    parameters: &QueryParameters,
) -> Result<Option<Response>, ApiError> {
    let is_only_state = parameters.word("source", &[("state", ())])?.is_some()
        && !is_planted("certified-outputs-need-blocks");
    if !is_only_state && (api.require_history().is_ok() || certified::pinned().is_some()) {
        return Ok(None);
    }
    from_state(api, parameters, is_only_state).await
}

/// Answers like a node that prunes, after the usual list has failed: it needs a block from a backup that is away, or
/// its cursor may be one of the state. Otherwise it returns the error.
pub(super) async fn page_after(
    error: ApiError,
    api: &Arc<Api>,
    parameters: &QueryParameters,
) -> Result<Response, ApiError> {
    let has_other_cursor = matches!(error, ApiError::Cursor);
    let may_help = (has_other_cursor || matches!(error, ApiError::StoreUnavailable(_)))
        && api.query.dropped_to() > Height(0)
        && certified::pinned().is_none();
    if !may_help {
        return Err(error);
    }
    match from_state(api, parameters, false).await {
        Ok(Some(page)) => Ok(page),
        Err(own) if has_other_cursor => Err(own),
        Ok(None) | Err(_) => Err(error),
    }
}

/// `None` if the state cannot answer the query.
async fn from_state(
    api: &Arc<Api>,
    parameters: &QueryParameters,
    is_only_state: bool,
) -> Result<Option<Response>, ApiError> {
    let latest = certified::pinned();
    let selection = Criteria::of(parameters, Selection::all(Rows::Outputs, Height(0)))?.selection;
    let is_plain = matches!(selection.labels[..], [] | [Label::Kind(AssetKind::Asset)])
        && matches!(
            selection,
            Selection { spent: Some(false), filter: None, sort: SortBy::Chain, .. }
        )
        && ["as_of", "include"].iter().all(|name| parameters.text(name).is_none());
    let Some(owner) = selection.owner.filter(|_| is_plain) else {
        let text =
            "`state` needs `public_key` and `spent=false`, and selects further only by `asset_id`";
        return if is_only_state {
            Err(ApiError::Parameter { name: "source", text })
        } else {
            Ok(None)
        };
    };
    let scope = CursorScope::to(api.query.genesis().chain(), "outputs of the state", parameters);
    let cursor = Cursor::of(parameters, &scope, None)?;
    if let Some(least) = cursor.as_ref().map(|it| it.as_of).max(parameters.min_height()?) {
        stored(api, least).await?;
    }
    cursor.iter().try_for_each(|it| certified::select(it.as_of))?;
    // Only a node with the block can tell that an id is that of a transfer.
    if !is_only_state {
        asset_ids::check_filters(api, "asset_id", Vec::from_iter(selection.asset)).await?;
    }
    let list = StateList { owner, selection, scope, cursor, is_only_state, latest };
    let page =
        api.read(move |query| Ok(At { height: Height(0), found: list.page(query) })).await?.found?;
    Ok(Some(at(page.as_of, Json(page))))
}

struct StateList {
    owner: PublicKey,
    selection: Selection,
    scope: CursorScope,
    cursor: Option<Cursor>,
    is_only_state: bool,
    /// The latest block of a certified read.
    latest: Option<Height>,
}

impl StateList {
    fn page(self, query: &Query) -> Result<Page<Output>, ApiError> {
        let Self { owner, selection, scope, cursor, is_only_state, latest } = self;
        let (At { height, found }, to) = (query.unspent_rows(&owner)?, query.pruned_to());
        let as_of = cursor.as_ref().map(|it| it.as_of).or(latest).unwrap_or(height);
        // A signature must also hold for a cursor that no page has given.
        if latest.is_some() && query.may_have_spent(&owner, as_of, height)? {
            let why = "outputs of this key may have been spent during the read: repeat it from its first page";
            return Err(ApiError::NotCertified(why.to_owned()));
        }
        let place_of = |output: &OutputReference| query.committed_at(&output.transaction, as_of);
        let mut rows = found.ok_or_else(|| match is_only_state {
            true => {
                ApiError::TooMuch("this key has too many outputs for `source=state`".to_owned())
            }
            false => StoreError::Pruned { to }.into(),
        })?;
        rows.retain(|(_, row)| selection.asset.is_none_or(|it| it == row.asset));
        while let Some((newest, _)) = rows.last()
            && place_of(newest)?.is_none()
        {
            rows.pop();
        }
        let without_shares = query.without_shares(&rows)?;
        let has_all_kinds = selection.labels.is_empty() && !is_only_state;
        rows.retain(|(_, row)| has_all_kinds || !without_shares.contains(&row.asset));
        if selection.descending {
            rows.reverse();
        }
        let mark = |at: usize| {
            let (OutputReference { transaction, index }, left) =
                (rows[at].0, (rows.len() - at) as u64);
            [&transaction.0[..], &index.to_be_bytes(), &left.to_be_bytes()].concat()
        };
        let first = cursor.map_or(Some(0), |it| (0..rows.len()).find(|at| mark(*at) == it.mark));
        let spent = "outputs of this list were spent since its first page, and the state has no past: repeat the query without the cursor";
        let first = first.ok_or_else(|| ApiError::Pruned(spent.to_owned()))?;
        let (mut items, mut bytes) = (Vec::new(), 0);
        for unspent @ (output, row) in rows[first..].iter().take(selection.most) {
            let (place, transaction) =
                (place_of(output)?.ok_or(ApiError::Cursor)?, output.transaction);
            if is_only_state {
                items.push(query.pruned_output(unspent, place)?);
                continue;
            }
            let found =
                Row { place, transaction, output: Some(output.index), spent_by: None, body: None };
            match output_at(query, &found, as_of) {
                // Without its metadata, a statement would look like shares.
                Err(StoreError::Pruned { .. } | StoreError::Unreachable(_))
                    if place.height <= query.dropped_to()
                        && !without_shares.contains(&row.asset) =>
                {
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
