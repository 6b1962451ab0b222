//! Pages of sums. A *group* is the rows with one asset and the same counterparties, and a page has whole groups.
//!
//! A page goes on through the period from its cursor, and takes the groups that begin there. It reads their later rows from
//! their own lists. So all pages together read each row at most twice, however many they are.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use cairn_client::{Client, ErrorCode};

use super::{
    cursor::{Cursor, Position},
    index::{Facet, Tag},
    rows::Row,
    view::{Selection, View},
};
use crate::rejection::{LEDGER_RESTORED, Rejection};

/// A page remembers so many groups of earlier pages, and looks up further ones for each row.
const EARLIER_MAX: usize = 100_000;

type Result<T> = std::result::Result<T, Rejection>;

/// Gets a row with the place of its group on the page, which is `None` for a group of an earlier page.
type Visit<'a> = &'a mut dyn FnMut(Option<usize>, Row) -> Result<()>;

impl View {
    /// The feed as it was for the first page, and the place of the next one.
    pub(crate) fn for_groups(
        &self,
        selection: &Selection<'_>,
        cursor: Option<&str>,
        shards: &[Client],
    ) -> Result<(Self, Cursor)> {
        // It differs from that of every cursor of movements.
        let digest = selection.digest() ^ (selection.until_ms | (1 << 63));
        let cursor = match cursor {
            None => Cursor { selection: digest, ..self.start() },
            Some(text) => {
                let is_own = |it: &Cursor| it.selection == digest && it.tips.len() == shards.len();
                let why = "is no `next` of the sums of these accounts, filters and period";
                let cursor = text.parse::<Cursor>().ok().filter(is_own);
                let cursor =
                    cursor.ok_or_else(|| Rejection::at("cursor", ErrorCode::CursorInvalid, why))?;
                if !cursor.clone().renew(shards, &self.tips, true)?.is_empty() {
                    let why = "the ledger has lost blocks of the earlier pages: begin again without `cursor`";
                    return Err(Rejection::own(LEDGER_RESTORED, why).in_field("cursor"));
                }
                cursor
            }
        };
        Ok((Self { index: Arc::clone(&self.index), tips: cursor.tips.clone() }, cursor))
    }

    /// Visits all rows of the next `limit` groups, and moves the cursor to the group after them. Returns whether there is none.
    pub(crate) fn walk_groups(
        &self,
        selection: &Selection<'_>,
        cursor: &mut Cursor,
        limit: usize,
        visit: Visit<'_>,
    ) -> Result<bool> {
        let passed = cursor.after.clone();
        let mut places = HashMap::new();
        let mut earlier = HashSet::new();
        let has_ended = self.walk(selection, cursor, &mut |found| {
            let group = self.index.group(&found.row);
            if !places.contains_key(&group) && !earlier.contains(&group) {
                if self.begins_by(selection, group, &passed)? {
                    earlier.extend((earlier.len() < EARLIER_MAX).then_some(group));
                } else if places.len() == limit {
                    return Ok(false);
                } else {
                    places.insert(group, places.len());
                }
            }
            visit(places.get(&group).copied(), found.row).map(|()| true)
        })?;
        for (group, place) in places.into_iter().filter(|_| !has_ended) {
            let of_group = Selection { facet: Facet::Group(group), ..selection.clone() };
            self.walk(&of_group, &mut cursor.clone(), &mut |found| {
                visit(Some(place), found.row).map(|()| true)
            })?;
        }
        Ok(has_ended)
    }

    /// Whether a group has a selected row up to these positions.
    fn begins_by(&self, selection: &Selection<'_>, group: Tag, last: &[Position]) -> Result<bool> {
        let of_group = Selection { facet: Facet::Group(group), ..selection.clone() };
        let mut start = vec![Position::START; last.len()];
        Ok(!self.merge(&selection.scopes, &of_group, &mut start, last, &mut |_| Ok(false))?)
    }
}
