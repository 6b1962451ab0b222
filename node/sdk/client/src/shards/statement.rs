//! The statement of a key over all shards, in the order of the times of their blocks.
//!
//! The rows of one block stay together. So at each row every other shard is between two blocks, and has a balance there.

use std::collections::{HashMap, VecDeque};

use cairn_api_types::{
    AssetHome,
    accounts::{Amounts, StatementEntry},
};
use serde::Deserialize;

use super::{
    Shards,
    cursor::{Position, Scope},
    holdings::{Holdings, plus},
    lists::merged_page,
};
use crate::{
    Client, Height, Page, PublicKey, Query, Result, TransactionId, accounts::account_path,
};

/// A page of one shard.
#[derive(Deserialize)]
struct Part {
    as_of: Height,
    opening_height: Height,
    items: VecDeque<StatementEntry>,
    next_cursor: Option<String>,
}

/// The rows of one shard that the next page can have.
struct Source<'a> {
    shard: &'a Client,
    owner: PublicKey,
    is_descending: bool,
    /// With the height, and without a cursor.
    query: Query,
    position: Position,
    /// `None` if the asset of the query has never reached the shard.
    part: Option<Part>,
    taken: usize,
    /// The balances that the taken rows have left.
    latest: HashMap<TransactionId, Amounts>,
    /// The balances of other assets.
    holdings: Option<Holdings<'a>>,
}

impl Shards {
    /// A page of the statement of a key. Rows and query name an asset by its id at home, and `balance` is the sum of all
    /// shards. A move between them has a row on each. Heights are those of a row's shard.
    #[doc(hidden)]
    pub fn statement_page(&self, owner: &PublicKey, query: Query) -> Result<Page<StatementEntry>> {
        let scope = Scope::new(&account_path(owner, "statement"), &query);
        let positions = scope.decode(&query, self.all().len())?;
        let read = |shard: &Client| {
            let position = positions.as_ref().map(|positions| positions[shard.index()].clone());
            Source::read(self, &self.all()[shard.index()], *owner, &query, position)
        };
        let mut sources = Vec::from_iter(self.each(read)?.into_iter().map(|answer| answer.value));
        let mut items = Vec::new();
        while items.len() < query.rows_max() && !sources.iter().any(Source::needs_next_page) {
            let times = sources
                .iter()
                .enumerate()
                .filter_map(|(index, source)| Some((source.next_time_ms()?, index)));
            let next = if sources[0].is_descending { times.max() } else { times.min() };
            let Some((_, index)) = next else { break };
            let mut row = sources[index].take();
            let movement = &mut row.movement;
            let asset =
                self.asset_of_row(sources[index].shard, movement.asset_id, movement.home)?;
            for other in sources.iter_mut().filter(|source| source.shard.index() != index) {
                movement.balance = plus(movement.balance, 1, other.balance(asset)?);
            }
            movement.asset_id = asset.asset_id;
            movement.home = movement.home.filter(|home| *home != asset);
            items.push(row);
        }
        let positions =
            sources.into_iter().map(Source::into_position).collect::<Result<Vec<_>>>()?;
        Ok(merged_page(&scope, &positions, items))
    }
}

impl<'a> Source<'a> {
    fn read(
        shards: &Shards,
        shard: &'a Client,
        owner: PublicKey,
        query: &Query,
        position: Option<Position>,
    ) -> Result<Self> {
        let local = shards.query_on(shard, query)?.without(&["cursor"]);
        // Cursors belong to their query, so every page has the height in place of `until`.
        let position = match position {
            Some(position) => position,
            None if local.value("until").is_none() => Position::start(shard.seen_height()),
            None => Position::start(
                part(shard, &owner, local.clone().without(&["asset_id"]).page_size(1))?.as_of,
            ),
        };
        let local = local.without(&["until"]).as_of(position.as_of);
        // A list that has ended still gives the heights of its period.
        let next = if position.has_ended() {
            local.clone().page_size(1)
        } else {
            position.next(local.clone(), query.rows_max())
        };
        let mut part = shards.unless_absent(shard, query, part(shard, &owner, next))?;
        if let Some(part) = part.as_mut().filter(|_| position.has_ended()) {
            part.items.clear();
            part.next_cursor = None;
        }
        Ok(Self {
            shard,
            owner,
            is_descending: query.value("order") == Some("desc"),
            query: local,
            position,
            part,
            taken: 0,
            latest: HashMap::new(),
            holdings: None,
        })
    }

    fn next_time_ms(&self) -> Option<u64> {
        Some(self.part.as_ref()?.items.front()?.movement.decided.time_ms)
    }

    /// Whether its next row is unknown, and could be the next of all.
    fn needs_next_page(&self) -> bool {
        self.part.as_ref().is_some_and(|part| part.items.is_empty() && part.next_cursor.is_some())
    }

    fn take(&mut self) -> StatementEntry {
        let row =
            self.part.as_mut().and_then(|part| part.items.pop_front()).expect("it has a next time");
        let movement = &row.movement;
        let left = if self.is_descending {
            plus(movement.balance, -1, movement.net)
        } else {
            movement.balance
        };
        self.latest.insert(movement.asset_id, left);
        self.taken += 1;
        row
    }

    /// The balance between the rows that are taken and the others.
    fn balance(&mut self, asset: AssetHome) -> Result<Amounts> {
        let Some(part) = &self.part else { return Ok(Amounts::default()) };
        let local = self.shard.id_of(asset)?;
        if let Some(amounts) = self.latest.get(&local) {
            return Ok(*amounts);
        }
        let holdings = match &mut self.holdings {
            Some(holdings) => holdings,
            unread => {
                let height = match (
                    part.items.front().map(|row| row.movement.decided.height),
                    self.is_descending,
                ) {
                    (Some(next), true) => next,
                    (Some(next), false) => Height(next.0.saturating_sub(1)),
                    (None, true) => part.opening_height,
                    (None, false) => part.as_of,
                };
                let query =
                    self.query.asset_id().iter().fold(Query::new().as_of(height), Query::asset);
                unread.insert(Holdings::read(self.shard, self.owner, query, false)?)
            }
        };
        Ok(holdings.row(&local)?.map(|row| row.balance.amounts).unwrap_or_default())
    }

    fn into_position(mut self) -> Result<Position> {
        match self.part {
            None => self.position.advance(None),
            Some(read) if read.items.is_empty() => self.position.advance(read.next_cursor),
            Some(_) if self.taken == 0 => {}
            Some(_) => {
                let taken = self.position.next(self.query, self.taken);
                self.position.advance(part(self.shard, &self.owner, taken)?.next_cursor);
            }
        }
        Ok(self.position)
    }
}

fn part(shard: &Client, owner: &PublicKey, query: Query) -> Result<Part> {
    shard.read(&account_path(owner, "statement"), query, Height(0))?.success()?.json()
}
