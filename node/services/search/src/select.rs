//! Finds a page of rows. An index names the transactions that may match, and these are then read and checked.
//!
//! | selection | candidates from | module |
//! |---|---|---|
//! | outputs of an owner or an asset, in the order of the chain | the store, part by part | `walk` |
//! | such outputs, sorted by a field | the store, all at once | `sorted` |
//! | revoked statements, if they are few | their revocations in the search index | `revoked` |
//! | any other | the search index, and the blocks that it lacks | `indexed` |
//!
//! `reader` turns a candidate into its rows.

mod indexed;
mod reader;
mod revoked;
mod sorted;
mod walk;

use cairn_query::At;
use cairn_store::{StoreReader, paged::ReadScope};

use self::reader::RowReader;
use crate::{
    Page, SearchError, Selection, SortBy, filter::UnseenFilters, index::Index,
    newest::NewestBlocks, order::Position,
};

/// The number of transactions that may be read for one page. It is checked only between batches of candidates, so a
/// page can exceed it.
const EXAMINED_MAX: usize = 20_000;

/// Finds a page of rows. `index` is `None` for the outputs of an owner or an asset, which are found in the store.
pub(super) fn find_page(
    store: &dyn StoreReader,
    index: Option<&Index>,
    selection: &Selection,
) -> Result<At<Page>, SearchError> {
    let _scope = ReadScope::enter();
    let after = selection.start_after()?;
    let snapshot = index.map(Index::snapshot).transpose()?;
    let mut height = match &snapshot {
        Some(snapshot) => snapshot.height,
        None => store.tip().height,
    };
    // If the index lacks too many blocks to read them here, the answer is for the height of the index.
    let mut unindexed = Vec::new();
    if let Some(index) = index
        && let Some(newest) = NewestBlocks::read(store, height, selection.as_of)?
    {
        if newest.needs_commit() {
            index.request_commit();
        }
        height = height.max(selection.as_of);
        unindexed = newest.candidates(selection.rows);
    }

    let mut reader = RowReader::new(store, selection, after.clone(), height);
    reader.unseen_filters = selection.filter.as_ref().and_then(UnseenFilters::of);
    let mut rows = if selection.most == 0 {
        Vec::new()
    } else if let (Some(index), Some(snapshot)) = (index, snapshot) {
        reader.read_with_index(index, &snapshot, &unindexed)?
    } else if selection.sort == SortBy::Chain {
        reader.walk_outputs()?
    } else {
        reader.read_outputs_to_sort()?
    };

    selection.order().sort_rows(&mut rows);
    let has_more = rows.len() > selection.most;
    rows.truncate(selection.most);
    // `walk` ends a page early if few outputs match. The next page then continues at `ended_at`.
    let end =
        if has_more { rows.last().map(|last| &last.position) } else { reader.ended_at.as_ref() };
    let end = end.cloned();
    let next = end.as_ref().map(Position::page_token);
    // How far a walk reads beyond its page differs between nodes, which must agree on a certified answer.
    let is_walk = index.is_none() && selection.sort == SortBy::Chain;
    let order = selection.order();
    let unseen = reader.take_unseen(|position| {
        let is_in_page = after.as_ref().is_none_or(|after| order.compare(position, after).is_gt())
            && end.as_ref().is_none_or(|end| order.compare(position, end).is_le());
        !is_walk || is_in_page
    })?;
    let mut rows: Vec<_> = rows.into_iter().map(|entry| entry.row).collect();
    // With a condition on `spent`, the spenders are known already.
    if selection.spent.is_none() {
        reader.set_spenders(rows.iter_mut())?;
    }
    let mut explanation = reader.explanation;
    explanation.steps.push(format!("{} transactions were read", explanation.examined));
    Ok(At { height, found: Page { rows, next, unseen, explanation } })
}

/// The number of rows. It reads a transaction only if the index cannot say whether it matches.
pub(super) fn count_rows(
    store: &dyn StoreReader,
    index: &Index,
    selection: &Selection,
) -> Result<u64, SearchError> {
    let snapshot = index.snapshot()?;
    let matches = index.count_matches(&snapshot, selection, EXAMINED_MAX + 1)?;
    check_examined_limit(
        matches.doubtful.len(),
        "too many transactions would have to be read to count them: add a condition with =, or dates",
    )?;
    let mut reader = RowReader::new(store, selection, None, snapshot.height);
    let mut count = matches.certain;
    let places = Vec::from_iter(matches.doubtful.iter().map(|document| document.place));
    reader.read_each(&places, |reader, at| {
        count += reader.read_rows(places[at], None)?.len() as u64;
        Ok(())
    })?;
    Ok(count)
}

/// Fails with `advice` if one request may not read so many transactions.
fn check_examined_limit(transactions: usize, advice: &str) -> Result<(), SearchError> {
    if transactions > EXAMINED_MAX {
        return Err(SearchError::TooMuch(advice.to_owned()));
    }
    Ok(())
}
