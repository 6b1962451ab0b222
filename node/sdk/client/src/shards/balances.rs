//! The balances of a key, each over all shards.
//!
//! The shards share no moment. So a key's shares that move to the same key can be on neither shard at the heights that
//! are read, or on both. The heights of the lock and of the arrival say which, and the sum is corrected.

use std::{
    collections::{BTreeMap, HashMap},
    time::Duration,
};

use cairn_api_types::{
    AssetHome,
    accounts::{Amounts, Balance, BalanceEntry, MovementKind, StatementEntry},
    links::MoveStage,
};
use cairn_ledger::{ids::Hash, link};

use super::{
    Shards,
    cursor::{Position, Scope},
    holdings::{Holdings, plus},
    lists::merged_page,
    merged::at_once,
};
use crate::{
    Client, Condition, Height, NotFound, Page, PublicKey, Query, Result, TransactionId, Transient,
    accounts::{account_path, sorted_page},
};

/// What a key has on each shard, and between them.
struct Cut<'a> {
    shards: &'a Shards,
    owner: PublicKey,
    holdings: Vec<Holdings<'a>>,
    /// What the sum of all shards lacks of an asset, by its id at home. It is negative for shares that count twice.
    moving: BTreeMap<TransactionId, (AssetHome, i128)>,
}

impl Shards {
    /// A page of the balances of a key. Rows and query name an asset by its id at home. `as_of` is a height of the first
    /// shard.
    #[doc(hidden)]
    pub fn balance_page(&self, owner: &PublicKey, query: Query) -> Result<Page<BalanceEntry>> {
        let scope = Scope::new(&account_path(owner, "balances"), &query);
        // The last position is that among the assets of which all shares are under way.
        let positions = scope.decode(&query, self.all().len() + 1)?;
        let cut = Cut::read(self, *owner, &query, positions.as_deref())?;
        let heights = cut.holdings.iter().map(|holdings| holdings.as_of).chain([Height(0)]);
        let mut positions = positions.unwrap_or_else(|| heights.map(Position::start).collect());
        let mut items = Vec::new();
        if let Some(asset) = query.asset_id() {
            let (home, asset_id) = self.locate(&asset)?;
            let holdings = &cut.holdings[home.index()];
            let row = holdings.only_row().ok_or(NotFound::Asset(asset))?;
            let asset = AssetHome { chain_id: home.chain_for_terms()?, asset_id };
            items.push(cut.total(asset, holdings.with_rules(row)?)?);
            positions.iter_mut().for_each(|position| position.advance(None));
        }
        for (index, position) in positions.iter_mut().enumerate() {
            while !position.has_ended() && items.len() < query.rows_max() {
                let next = position.next(Query::new(), query.rows_max() - items.len());
                let page = match cut.holdings.get(index) {
                    Some(holdings) => cut.first_held_on(holdings, next)?,
                    None => cut.only_moving(&next)?,
                };
                items.extend(page.items);
                position.advance(page.next_cursor);
            }
        }
        Ok(merged_page(&scope, &positions, items))
    }
}

impl<'a> Cut<'a> {
    fn read(
        shards: &'a Shards,
        owner: PublicKey,
        query: &Query,
        positions: Option<&[Position]>,
    ) -> Result<Self> {
        let is_present = query.value("until").is_none();
        let read = |shard: &Client| {
            let local = shards.query_on(shard, query)?.without(&["cursor"]);
            let local = match positions {
                Some(positions) => local.without(&["until"]).as_of(positions[shard.index()].as_of),
                None if is_present => local.as_of(shard.seen_height()),
                None => local,
            };
            Holdings::read(&shards.all()[shard.index()], owner, local, is_present)
        };
        let holdings = shards.each(read)?.into_iter().map(|answer| answer.value).collect();
        let mut cut = Self { shards, owner, holdings, moving: BTreeMap::new() };
        for record in cut.own_moves()? {
            let lacking = i128::from(record.amount) * cut.times_lacking(&record)?;
            let asset = AssetHome { chain_id: record.home, asset_id: record.asset };
            cut.moving.entry(record.asset).or_insert((asset, 0)).1 += lacking;
        }
        Ok(cut)
    }

    /// The sum of all shards, with the rules of one of its rows.
    fn total(&self, asset: AssetHome, mut row: BalanceEntry) -> Result<BalanceEntry> {
        let own = self.moving.get(&asset.asset_id).map_or(0, |(_, lacking)| *lacking);
        let mut amounts = Amounts { own, ..Amounts::default() };
        for holdings in &self.holdings {
            if let Some(part) = holdings.row(&holdings.shard.id_of(asset)?)? {
                amounts = plus(amounts, 1, part.balance.amounts);
                row.frozen_by = row.frozen_by.or(part.frozen_by);
                // Only the home of an asset knows what it was made from.
                if part.frozen_by.is_some()
                    || row.frozen_by.is_none() && part.balance.home != Some(asset)
                {
                    row.status = part.status;
                }
            }
        }
        let home = row.balance.home.filter(|home| *home != asset);
        row.balance = Balance { asset_id: asset.asset_id, home, amounts };
        Ok(row)
    }

    /// The index of the first shard on which the key has an asset.
    fn first_holding(&self, asset: AssetHome) -> Result<Option<usize>> {
        for holdings in &self.holdings {
            if holdings.row(&holdings.shard.id_of(asset)?)?.is_some() {
                return Ok(Some(holdings.shard.index()));
            }
        }
        Ok(None)
    }

    /// The totals of the assets in a page of one shard, without those of the shards before it.
    fn first_held_on(&self, holdings: &Holdings<'_>, query: Query) -> Result<Page<BalanceEntry>> {
        let mut page = holdings.page(query)?;
        for row in std::mem::take(&mut page.items) {
            let asset =
                self.shards.asset_of_row(holdings.shard, row.balance.asset_id, row.balance.home)?;
            if self.first_holding(asset)? == Some(holdings.shard.index()) {
                page.items.push(self.total(asset, holdings.with_rules(row)?)?);
            }
        }
        Ok(page)
    }

    fn only_moving(&self, query: &Query) -> Result<Page<BalanceEntry>> {
        let mut rows = Vec::new();
        for (asset, lacking) in self.moving.values() {
            if *lacking > 0 && self.first_holding(*asset)?.is_none() {
                let zero =
                    Balance { asset_id: asset.asset_id, home: None, amounts: Amounts::default() };
                let row = self.shards.of_chain(asset.chain_id)?.with_rules(&self.owner, zero)?;
                rows.push(self.total(*asset, row)?);
            }
        }
        Ok(sorted_page(Height(0), rows, query, |row| row.balance.asset_id.to_string()))
    }

    /// The key's moves to itself that may span the heights: those that are open, and those with one end above them.
    fn own_moves(&self) -> Result<Vec<link::Move>> {
        let open = |holdings: &Holdings<'_>| {
            holdings.shard.open_moves(None).items().collect::<Result<Vec<_>>>()
        };
        let mut records = HashMap::new();
        for reports in at_once(&self.holdings, open) {
            records.extend(
                reports?.into_iter().filter_map(|report| Some((report.id, report.record?))),
            );
        }
        // After the open moves, so that these rows have each move that has ended meanwhile.
        let mut later: HashMap<Hash, Vec<StatementEntry>> = HashMap::new();
        for rows in at_once(&self.holdings, |holdings| self.rows_after(holdings)) {
            for row in rows? {
                if let Some(id) = row.moved.as_ref().map(|moved| moved.id) {
                    later.entry(id).or_default().push(row);
                }
            }
        }
        for (id, rows) in later {
            let has_lock = rows.iter().any(|row| row.movement.kind == MovementKind::MovedOut);
            let moved = rows[0].moved.as_ref().filter(|moved| moved.refund_to == [self.owner]);
            if has_lock && rows.len() > 1 {
                records.remove(&id);
            } else if let Some(Ok(source)) =
                moved.map(|moved| self.shards.of_chain(moved.from_chain))
            {
                source.current_height()?;
                let record =
                    source.move_report(&id, Duration::ZERO)?.and_then(|report| report.record);
                records.extend(record.map(|record| (id, record)));
            }
        }
        let own = Condition::Ed25519(self.owner);
        let is_own = |record: &link::Move| {
            record.receiver == own
                && record.refund == own
                && self.shards.of_chain(record.to).is_ok()
        };
        Ok(records.into_values().filter(is_own).collect())
    }

    /// The key's first rows above the height of a shard. A validator that prunes has none.
    fn rows_after(
        &self,
        Holdings { shard, as_of, .. }: &Holdings<'_>,
    ) -> Result<Vec<StatementEntry>> {
        if shard.current_height()? <= *as_of {
            return Ok(Vec::new());
        }
        let query = Query::new().parameter("opening_height", as_of).page_size(1000);
        match shard.first_page(&account_path(&self.owner, "statement"), query) {
            Err(error) if error.is_pruned() => Ok(Vec::new()),
            page => Ok(page?.items),
        }
    }

    /// 1 if the shares of a move are on neither shard, -1 if they are on both, and otherwise 0.
    fn times_lacking(&self, record: &link::Move) -> Result<i128> {
        let source = self.shards.of_chain(record.from)?;
        let has_reached =
            |shard: &Client, stage| match shard.move_report(&record.id(), Duration::ZERO)? {
                Some(report) if report.state == stage => self.includes(shard, &report.transaction),
                _ => Ok(false),
            };
        let has_ended = has_reached(self.shards.of_chain(record.to)?, MoveStage::Arrived)?
            || has_reached(source, MoveStage::Refunded)?;
        Ok(i128::from(self.includes(source, &record.lock)?) - i128::from(has_ended))
    }

    /// Whether a committed transaction is at or below the height of its shard.
    fn includes(&self, shard: &Client, transaction: &TransactionId) -> Result<bool> {
        let height = match shard.report(transaction) {
            Err(error) if error.is_pruned() => return Ok(true),
            report => report?.and_then(|report| report.height),
        };
        let height = height.ok_or(Transient::Unconfirmed("the height of a move"))?;
        Ok(height <= self.holdings[shard.index()].as_of)
    }
}
