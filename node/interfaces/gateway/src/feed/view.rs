//! The feed as it is at a block of each shard. Rows that the builder adds meanwhile are not part of it.

use std::{cmp::Reverse, collections::BinaryHeap, sync::Arc};

use cairn_client::{Client, ErrorCode, PublicKey, TransactionId};
use sha2::{Digest, Sha256};

use super::{
    blocks::Tip,
    cursor::{Cursor, Named, Position, Restored},
    index::{Facet, Index},
    rows::Row,
};
use crate::{directory::Scope, rejection::Rejection};

/// The cursor that follows the last movement.
const NOW: &str = "now";

type Result<T> = std::result::Result<T, Rejection>;

pub(crate) struct View {
    pub(super) index: Arc<Index>,
    pub(super) tips: Vec<Tip>,
}

/// The rows that a request asks for.
#[derive(Clone, Debug)]
pub(crate) struct Selection<'a> {
    /// None of them covers another.
    pub(crate) scopes: Vec<Scope>,
    /// The list that is read. The other fields test its rows.
    pub(crate) facet: Facet<'a>,
    pub(crate) asset: Option<TransactionId>,
    pub(crate) counterparty: Option<PublicKey>,
    pub(crate) since_ms: u64,
    pub(crate) until_ms: u64,
}

pub(crate) struct Found {
    pub(crate) shard: usize,
    pub(crate) position: Position,
    pub(crate) row: Row,
}

/// Takes a row, or returns `false` to end the walk before it.
type Take<'a> = &'a mut dyn FnMut(Found) -> Result<bool>;

impl Selection<'_> {
    /// The same at every replica. `until` is no part of it, because a cursor does not pass that time.
    pub(super) fn digest(&self) -> u64 {
        let reference = if let Facet::Reference(text) = self.facet { Some(text) } else { None };
        let parts = (&self.scopes, reference, self.asset, self.counterparty, self.since_ms);
        let hash = Sha256::digest(serde_json::to_vec(&parts).expect("it has no map"));
        u64::from_be_bytes(*hash.first_chunk().expect("it has 32 bytes"))
    }
}

impl View {
    pub(crate) fn has_account(&self, key: &PublicKey) -> Result<bool> {
        Ok(self.index.account(key)?.is_some_and(|account| account.named <= self.tips[0].height))
    }

    pub(crate) fn start(&self) -> Cursor {
        Cursor::start(&self.tips)
    }

    /// The cursor of a request, and the shards on which it had to go back.
    pub(crate) fn resume(
        &self,
        text: &str,
        shards: &[Client],
        may_rewind: bool,
    ) -> Result<(Cursor, Vec<Restored>)> {
        if text == NOW {
            return Ok((Cursor { after: self.ends(u64::MAX), ..self.start() }, Vec::new()));
        }
        let why = "must be `now`, or the `cursor` or `next` of a page of movements";
        let mut cursor: Cursor =
            text.parse().map_err(|()| Rejection::at("cursor", ErrorCode::CursorInvalid, why))?;
        let restored = cursor.renew(shards, &self.tips, may_rewind)?;
        Ok((cursor, restored))
    }

    /// Offers the selected rows after a cursor, and moves it past those that are taken. Returns whether all were taken.
    pub(crate) fn walk(
        &self,
        selection: &Selection<'_>,
        cursor: &mut Cursor,
        take: Take<'_>,
    ) -> Result<bool> {
        let scopes = &selection.scopes;
        let start = self.start();
        for account in self.index.accounts(cursor.named, self.tips[0].height) {
            let account = account?;
            if !account.scopes.iter().any(|scope| scopes.contains(scope)) {
                continue;
            }
            if cursor.named != Named::of(&account) {
                cursor.named = Named::of(&account);
                cursor.late.clone_from(&start.late);
            }
            if !self.merge(
                &account.scopes[..1],
                selection,
                &mut cursor.late,
                &cursor.after,
                take,
            )? {
                return Ok(false);
            }
        }
        (cursor.named, cursor.late) = (start.named, start.late);
        let ends = self.ends(selection.until_ms);
        if !self.merge(scopes, selection, &mut cursor.after, &ends, take)? {
            return Ok(false);
        }
        cursor.after.iter_mut().zip(ends).for_each(|(after, end)| *after = end.max(*after));
        Ok(true)
    }

    fn ends(&self, until_ms: u64) -> Vec<Position> {
        self.tips.iter().map(|tip| Position::end_of(tip.time_ms.min(until_ms))).collect()
    }

    /// Offers the rows of some scopes between two positions of each shard, the oldest first.
    pub(super) fn merge(
        &self,
        scopes: &[Scope],
        selection: &Selection<'_>,
        after: &mut [Position],
        last: &[Position],
        take: Take<'_>,
    ) -> Result<bool> {
        let facet = self.index.facet(selection.facet);
        let opening = Position::end_of(selection.since_ms.saturating_sub(1));
        let closing = Position::end_of(selection.until_ms);
        let mut lists = Vec::new();
        let mut heads = BinaryHeap::new();
        for (shard, (after, last)) in after.iter().zip(last).enumerate() {
            for scope in scopes {
                let (after, last) = (opening.max(*after), closing.min(*last));
                let mut list = self.index.list(*scope, facet, shard as u8, after, last);
                heads.extend(list.next().transpose()?.map(|it| Reverse((it, shard, lists.len()))));
                lists.push(list);
            }
        }
        while let Some(Reverse((position, shard, at))) = heads.pop() {
            let row = self.index.row(shard as u8, position)?.filter(|row| {
                row.named <= self.tips[0].height
                    && selection.asset.is_none_or(|asset| row.asset == asset)
                    && selection.counterparty.is_none_or(|key| row.counterparties.contains(&key))
            });
            if let Some(row) = row
                && !take(Found { shard, position, row })?
            {
                return Ok(false);
            }
            after[shard] = position;
            heads.extend(lists[at].next().transpose()?.map(|it| Reverse((it, shard, at))));
        }
        Ok(true)
    }
}
