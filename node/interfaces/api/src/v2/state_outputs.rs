//! Lists the unspent outputs of a key or an asset on a node that has dropped blocks. The outputs of those blocks
//! come from the state, so they stay spendable without the blocks, and no wallet waits for a backup.
//!
//! With `source=state` no block adds to a row. So all nodes give the same bytes, which a certified read needs.
//!
//! The *state* has the owners and the amount of each unspent output, but not its transaction. A node that has *dropped*
//! old blocks may still read them from a backup; those that it has *pruned* it cannot read at all.

use std::sync::Arc;

use axum::{Json, http::Uri, response::Response};
use cairn_api_types::{AssetKind, Output, Page};
use cairn_ledger::{
    block::Place,
    encoding::Reader,
    ids::{Height, TransactionId},
    planted,
};
use cairn_query::{
    At, OutputPlace, Query, StoreError, UnspentList, UnspentOutput, UnspentRange,
    pruned::condition_details,
};
use cairn_search::{Label, PageToken, Row, Rows, Selection, SortBy};

use super::{
    cursor::{Cursor, CursorScope},
    filters::Criteria,
    output_reader::OutputReader,
    parameters::{QueryParameters, stored},
};
use crate::{
    Api, certified,
    error::ApiError,
    reads::{
        PAGE_BYTES_MAX, asset_ids,
        units::{InUnit, in_units, may_add_members},
    },
    with_height,
};

/// A page ends early when it has left out so many statements and declarations.
const LEFT_OUT_MAX: usize = 100_000;

/// Responds with a page from the state. `None` leaves the request to the search index: it does not have `source=state`,
/// and either no block is dropped, the read is certified, or the state cannot answer its filters.
pub(super) async fn page(
    api: &Arc<Api>,
    uri: &Uri,
    parameters: &QueryParameters,
) -> Result<Option<Response>, ApiError> {
    let is_only_state = parameters.word("source", &[("state", ())])?.is_some()
        && !planted!(CertifiedOutputsNeedBlocks);
    let pinned = certified::pinned();
    if !is_only_state && (api.query.dropped_to() == Height(0) || pinned.is_some()) {
        return Ok(None);
    }
    let selection = Criteria::of(parameters, Selection::all(Rows::Outputs, Height(0)))?.selection;
    // The state lists outputs by owner. It lists them by asset alone only if blocks are pruned: the editor of a record
    // finds its output that way. A node that reads dropped blocks from a backup gives the whole rows instead.
    let has_owner = selection.owner.is_some();
    let is_listable = has_owner || (!is_only_state && api.query.pruned_to() > Height(0));
    // The state has neither the data of transactions nor earlier heights, so it answers no other filter or order.
    let is_plain = is_listable
        && matches!(selection.labels[..], [] | [Label::Kind(AssetKind::Asset)])
        && matches!(selection, Selection { filter: None, sort: SortBy::Chain, .. })
        && ["as_of", "include"].iter().all(|name| parameters.text(name).is_none());
    let Some(list) = selection.unspent_list().filter(|_| is_plain) else {
        let text =
            "`state` needs `public_key` and `spent=false`, and selects further only by `asset_id`";
        return if is_only_state {
            Err(ApiError::Parameter { name: "source", text })
        } else {
            Ok(None)
        };
    };
    let chain = api.query.genesis().chain();
    let scope = CursorScope::to(chain, uri.path().trim_end_matches('/'), parameters);
    let start = match Cursor::of(parameters, &scope, None) {
        Ok(cursor) => cursor.map(Start::After),
        // Earlier releases made their cursors with another scope. A cursor of neither scope fails below.
        Err(_) => {
            let earlier = CursorScope::to(chain, "outputs of the state", parameters);
            Cursor::of(parameters, &earlier, None)?.map(Start::At)
        }
    };
    let first_height =
        start.as_ref().map(|(Start::After(cursor) | Start::At(cursor))| cursor.as_of);
    if let Some(least) = first_height.max(parameters.min_height()?) {
        stored(api, least).await?;
    }
    first_height.map_or(Ok(()), certified::select)?;
    // Only a node with the block can tell that an id is that of a transfer.
    if !is_only_state {
        asset_ids::check_filters(api, "asset_id", Vec::from_iter(selection.asset)).await?;
    }
    let range = UnspentRange {
        list,
        as_of: first_height.or(pinned).unwrap_or_else(|| api.query.height()),
        newest_first: selection.descending,
        after: None,
        most: selection.most,
    };
    let has_all_kinds = selection.labels.is_empty() && !is_only_state;
    let has_unit = may_add_members(api, is_only_state);
    let list = StateList { range, start, scope, has_all_kinds, is_only_state, has_unit };
    let read = api.read(move |query| Ok(At { height: range.as_of, found: list.page(query) }));
    let page = read.await?.found?;
    Ok(Some(with_height(page.as_of, Json(page))))
}

/// Where a later page begins.
enum Start {
    /// A cursor of the usual list.
    After(Cursor),
    /// A cursor of a release that had no lists of unspent outputs. It names the first output of the page.
    At(Cursor),
}

impl Start {
    /// The position after which the page begins. For a cursor that names the first output, that is the position just
    /// before this output in the order of the list. No output needs to be there.
    fn after(&self, query: &Query, newest_first: bool) -> Result<OutputPlace, ApiError> {
        let cursor = match self {
            Self::After(cursor) => return Ok(PageToken(cursor.mark.clone()).output_place()?),
            Self::At(cursor) => cursor,
        };
        let mut mark = Reader::new("cursor", &cursor.mark);
        let (Ok(id), Ok(index)) = (mark.array(), mark.u32()) else { return Err(ApiError::Cursor) };
        let transaction =
            query.committed_at(&TransactionId(id), cursor.as_of)?.ok_or(ApiError::Cursor)?;
        let last_of =
            |height, index| OutputPlace { transaction: Place { height, index }, index: u32::MAX };
        Ok(match (index, transaction) {
            _ if newest_first => OutputPlace { transaction, index: index.saturating_add(1) },
            (1.., _) => OutputPlace { transaction, index: index - 1 },
            (0, Place { height, index: 0 }) => last_of(Height(height.0 - 1), u32::MAX),
            (0, Place { height, index }) => last_of(height, index - 1),
        })
    }
}

struct StateList {
    range: UnspentRange,
    start: Option<Start>,
    scope: CursorScope,
    /// Whether statements and declarations are listed too.
    has_all_kinds: bool,
    is_only_state: bool,
    /// Whether outputs have `decimals`.
    has_unit: bool,
}

impl StateList {
    fn page(self, query: &Query) -> Result<Page<InUnit<Output>>, ApiError> {
        let UnspentRange { as_of, newest_first, most, .. } = self.range;
        let mut after =
            self.start.as_ref().map(|start| start.after(query, newest_first)).transpose()?;
        let mut reader = OutputReader::new(false);
        let mut items = Vec::new();
        let mut bytes = 0;
        let mut left_out = 0;
        let mut passed = 0;
        // `end` is the position after which the next page begins, or `None` on the last page.
        let end = 'parts: loop {
            // One output more shows whether there is another page.
            let part = query.unspent_part(&UnspentRange { after, most: most + 1, ..self.range })?;
            let without_shares = query.assets_without_shares(&part.outputs)?;
            for output in &part.outputs {
                let has_shares = !without_shares.contains(&output.row.asset);
                let is_full = items.len() == most || bytes > PAGE_BYTES_MAX;
                let is_listed = has_shares || self.has_all_kinds;
                if (is_listed && is_full) || left_out == LEFT_OUT_MAX {
                    break 'parts after;
                }
                after = Some(OutputPlace { transaction: output.place, index: output.at.index });
                if is_listed {
                    let (item, size) = self.item(query, &mut reader, output, has_shares)?;
                    items.extend(item);
                    bytes += size;
                } else {
                    left_out += 1;
                }
            }
            passed += part.passed();
            if part.next.is_none() || passed >= UnspentRange::PASSED_MAX {
                break part.next;
            }
            after = part.next;
        };
        let items =
            in_units(query, items, |output: &Output| self.has_unit.then_some(output.asset_id))?;
        let cursor = |end| Cursor { as_of, mark: PageToken::after_output(end).0 }.text(&self.scope);
        Ok(Page { as_of, items, next_cursor: end.map(cursor), explain: None })
    }

    /// An output, and the size of its texts.
    fn item(
        &self,
        query: &Query,
        reader: &mut OutputReader,
        output: &UnspentOutput,
        has_shares: bool,
    ) -> Result<(Option<Output>, usize), StoreError> {
        let UnspentOutput { place, at, row } = output;
        // An output of a dropped block comes from the state, with two exceptions. A statement needs its metadata,
        // without which it would look like shares. And the details of a nested condition are only in the block.
        let may_lack_block = || has_shares && place.height <= query.dropped_to();
        let from_state = || Ok((Some(query.pruned_output(output)?), 0));
        if self.is_only_state || (may_lack_block() && condition_details(row).is_some()) {
            return from_state();
        }
        let row = Row {
            place: *place,
            transaction: at.transaction,
            output: Some(at.index),
            spent_by: None,
            body: None,
        };
        // If the block cannot be read, a wallet can go on with the row from the state. The editor of a record, who
        // lists by asset, needs the output's condition: it gets the error, and tries the next node.
        let is_optional = !matches!(self.range.list, UnspentList::Asset(_));
        match reader.show(query, &row) {
            Err(StoreError::Pruned { .. } | StoreError::Unreachable(_))
                if is_optional && may_lack_block() =>
            {
                from_state()
            }
            shown => shown.map(|(item, size)| (item, size.shown)),
        }
    }
}
