//! Brings the index up to date. A new account gets its whole statement. For the others, new blocks say whose statements
//! have grown, so an update costs the same for any number of accounts.
//!
//! An update has a *target*, a block of each shard. After a failure the next one first completes that target, and every
//! step can be repeated.

use std::{
    collections::HashMap,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use cairn_client::{
    Client, Height, Parsed, PublicKey, Query, ReaderKeys,
    api::accounts::{AccountStatement, Movement, MovementKind},
};

use super::{
    blocks::{self, TRANSACTIONS_MAX, Tip, transactions, unusable},
    cursor::{Named, Position, short},
    index::{Account, Facet, Index},
    origins,
    rows::{Metadata, Row, readers_in, split},
    view::View,
};
use crate::{rejection::Rejection, service::Service};

/// The first pages of so many statements are in memory together.
const ACCOUNTS_AT_ONCE: usize = 500;
const FIRST_PAGE_ROWS: u64 = 20;

/// With more new blocks than accounts and this number together, it is faster to ask for every account's statement.
const BLOCKS_READ_MAX: u64 = 1000;

type Result<T> = std::result::Result<T, Rejection>;

pub(super) struct Builder<'a> {
    service: &'a Service,
    index: Arc<Index>,
    /// See [`Client::recoveries_noticed`].
    recoveries: u64,
    target: Vec<Tip>,
    /// For each shard, the height up to which the index has the rows of all its accounts.
    followed: Vec<u64>,
    /// For each shard, see [`blocks::founders`].
    founders: Vec<usize>,
    /// The height up to which it has all accounts.
    named: u64,
}

/// A line of a statement, without its metadata.
struct Line {
    movement: Movement,
    row: Row,
    /// Whether it ends a hold or is a refund, and has no reference.
    needs_origin: bool,
    /// Whether it needs an origin, its reference is sealed, or its amount may have several parts.
    needs_transaction: bool,
}

/// A page of such lines.
struct Lines {
    items: Vec<Line>,
    next: Option<String>,
}

impl<'a> Builder<'a> {
    /// Updates an index to the last blocks. It begins a new one if there is none, or if the chain has lost its blocks.
    pub(super) fn catch_up(builder: &mut Option<Self>, service: &'a Service) -> Result<View> {
        let shards = service.ledger.all();
        let tips = shards.iter().map(Tip::current).collect::<Result<Vec<_>>>()?;
        // Otherwise a sealed reference would stay closed, in the index and on a page that a cursor passes.
        service.directory.check_secrets(service.ledger.first())?;
        if let Some(known) = builder
            && !known.is_usable(&tips)?
        {
            *builder = None;
        }
        let builder = match builder {
            Some(known) => known,
            none => none.insert(Self::new(service, &tips)?),
        };
        builder.reach_target()?;
        builder.target.clone_from(&tips);
        builder.reach_target()?;
        if builder.recoveries != service.ledger.first().recoveries_noticed() {
            return Err(unusable("has reported a recovery"));
        }
        Ok(View { index: Arc::clone(&builder.index), tips })
    }

    fn new(service: &'a Service, tips: &[Tip]) -> Result<Self> {
        service.feed.accounts.store(0, Relaxed);
        Ok(Self {
            service,
            recoveries: service.ledger.first().recoveries_noticed(),
            founders: service.ledger.all().iter().map(blocks::founders).collect::<Result<_>>()?,
            index: Arc::new(Index::create(&service.feed.scratch)?),
            target: tips.to_vec(),
            followed: tips.iter().map(|tip| tip.height).collect(),
            named: 0,
        })
    }

    fn is_usable(&self, tips: &[Tip]) -> Result<bool> {
        let ledger = &self.service.ledger;
        if self.index.has_failed() || self.recoveries != ledger.first().recoveries_noticed() {
            return Ok(false);
        }
        for ((own, present), shard) in self.target.iter().zip(tips).zip(ledger.all()) {
            if !own.is_kept(shard, present)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn reach_target(&mut self) -> Result<()> {
        for shard in 0..self.target.len() {
            if self.followed[shard] < self.target[shard].height {
                self.erase(shard)?;
                self.follow(shard)?;
            }
        }
        if self.named < self.target[0].height {
            self.add_accounts()?;
            self.named = self.target[0].height;
        }
        Ok(())
    }

    fn erase(&self, shard: usize) -> Result<()> {
        for erasure in self.client(shard).erasures(Height(self.followed[shard] + 1)).items() {
            for target in erasure?.targets {
                let was_account =
                    self.index.erase(target.transaction_id, self.target.len() as u8)?;
                self.service.feed.accounts.fetch_sub(was_account.into(), Relaxed);
            }
        }
        Ok(())
    }

    fn follow(&mut self, shard: usize) -> Result<()> {
        let last = self.target[shard].height;
        if last - self.followed[shard] > self.service.feed.accounts.load(Relaxed) + BLOCKS_READ_MAX
        {
            let mut all = self.index.accounts(Named::end_of(0), self.named).peekable();
            while all.peek().is_some() {
                let some = all.by_ref().take(ACCOUNTS_AT_ONCE).collect::<Result<Vec<_>>>()?;
                self.copy_statements(shard, &some, self.followed[shard], last)?;
            }
            drop(all);
            self.followed[shard] = last;
        }
        while self.followed[shard] < last {
            let after = self.followed[shard];
            let (height, keys) = blocks::keys_after(
                self.client(shard),
                &self.index,
                self.founders[shard],
                after,
                last,
            )?;
            let own = keys.iter().filter_map(|key| self.index.account(key).transpose());
            self.copy_statements(shard, &own.collect::<Result<Vec<_>>>()?, after, height)?;
            self.followed[shard] = height;
        }
        Ok(())
    }

    /// Adds the accounts whose names were kept since the last update, with all their movements.
    fn add_accounts(&self) -> Result<()> {
        let heights = Height(self.named + 1)..=Height(self.target[0].height);
        self.service.directory.visit_kept(self.service, heights, &mut |kept| {
            let mut accounts = Vec::new();
            let mut entries = Vec::new();
            for listed in kept {
                if self.index.account(&listed.key)?.is_none() {
                    accounts.push(self.index.describe(listed.key, &listed.name, listed.height.0));
                    entries.push(listed.entry);
                }
            }
            for (shard, tip) in self.target.iter().enumerate() {
                self.copy_statements(shard, &accounts, 0, tip.height)?;
            }
            for (account, entry) in accounts.iter().zip(entries) {
                self.index.add_account(account, entry)?;
                self.service.feed.accounts.fetch_add(1, Relaxed);
            }
            Ok(())
        })
    }

    /// Adds the movements of these accounts after one height, and up to another.
    fn copy_statements(
        &self,
        shard: usize,
        accounts: &[Account],
        after: u64,
        last: u64,
    ) -> Result<()> {
        let client = self.client(shard);
        let query = Query::new().parameter("opening_height", after).as_of(Height(last));
        let read = |client: &Client, account: &Account, query: Query| {
            client.account_statement(&account.key, query).map(|page| self.lines(account, page))
        };
        for accounts in accounts.chunks(ACCOUNTS_AT_ONCE).filter(|_| after < last) {
            let first = query.clone().page_size(FIRST_PAGE_ROWS);
            let pages = client.read_each(accounts, |client, it| read(client, it, first.clone()));
            let mut lines = Vec::new();
            for (account, page) in accounts.iter().zip(pages) {
                let mut page = page?;
                loop {
                    lines.extend(page.items.into_iter().map(|line| (account, line)));
                    let Some(cursor) = page.next else { break };
                    self.add_lines(shard, std::mem::take(&mut lines))?;
                    page = read(client, account, query.clone().page_size(1000).cursor(&cursor))?;
                }
            }
            self.add_lines(shard, lines)?;
        }
        Ok(())
    }

    fn lines(&self, account: &Account, page: AccountStatement) -> Lines {
        let mut items = Vec::new();
        for entry in page.items {
            let metadata = entry.metadata.as_deref().map(|it| Metadata::parse(it.get()));
            let Metadata { reference, is_sealed, .. } = metadata.unwrap_or_default();
            let mut row = Row {
                account: account.key,
                named: account.named,
                transaction: entry.movement.transaction_id,
                asset: entry.movement.asset_id,
                height: entry.movement.decided.height.0,
                kind: entry.kind_name().to_owned(),
                decimals: entry.decimals,
                net: entry.movement.net,
                counterparties: entry.movement.counterparties.clone(),
                refund_of: entry.refund_of,
                origins: Vec::new(),
                reference: reference.map(|text| self.index.facet(Facet::Reference(&text))),
                is_sealed,
            };
            row.counterparties.sort_unstable();
            let is_mixed = entry.movement.kind == MovementKind::Sent
                && (entry.movement.retired > 0 || entry.moved.is_some());
            let follows =
                row.refund_of.is_some() || row.net.escrow_in < 0 || row.net.escrow_out < 0;
            let needs_origin = follows && row.reference.is_none() && !is_sealed;
            let needs_transaction =
                needs_origin || is_sealed || is_mixed || row.counterparties.len() > 1;
            items.push(Line { movement: entry.movement, row, needs_origin, needs_transaction });
        }
        Lines { items, next: page.next_cursor }
    }

    fn add_lines(&self, shard: usize, lines: Vec<(&Account, Line)>) -> Result<()> {
        for lines in lines.chunks(TRANSACTIONS_MAX) {
            let needed = lines.iter().filter(|(_, line)| line.needs_transaction);
            let ids = Vec::from_iter(needed.map(|(_, line)| line.row.transaction));
            let mut found = transactions(self.client(shard), &ids)?;
            let following = lines.iter().filter(|(_, line)| line.needs_origin);
            let following = following.map(|(_, line)| line.row.transaction).collect();
            origins::read_all(self.client(shard), following, &mut found)?;
            let readers = Vec::from_iter(found.values().flat_map(readers_in));
            let names = self.service.directory.own_names(self.service, readers)?;
            for (account, line) in lines {
                let mut row = line.row.clone();
                if row.net.escrow_in != 0 || row.net.escrow_out != 0 {
                    self.index.note_hold(row.asset)?;
                }
                if line.movement.home.is_some() {
                    row.asset = self.service.ledger.id_at_home(&row.asset)?;
                }
                let rows = match found.get(&row.transaction).filter(|_| line.needs_transaction) {
                    Some(transaction) => {
                        if line.needs_origin {
                            row.origins = origins::chain(transaction, &found);
                        }
                        let source = row.origins.last().map_or(transaction, |id| &found[id]);
                        self.read_reference(&mut row, source, &names);
                        split(row, &line.movement, transaction)
                    }
                    None => vec![row],
                };
                let decided = line.movement.decided;
                for (part, row) in (0..).zip(&rows) {
                    let (time_ms, index) = (decided.time_ms, decided.index);
                    let position = Position { time_ms, index, account: short(&account.key), part };
                    self.index.add_row(account, shard as u8, position, row)?;
                }
            }
        }
        Ok(())
    }

    fn read_reference(
        &self,
        row: &mut Row,
        transaction: &Parsed,
        names: &HashMap<PublicKey, String>,
    ) {
        if !row.origins.is_empty() {
            let Metadata { reference, is_sealed, .. } = Metadata::opened(transaction, None);
            row.reference = reference.map(|text| self.index.facet(Facet::Reference(&text)));
            row.is_sealed = is_sealed;
        }
        if row.is_sealed {
            let mut keys = ReaderKeys::default();
            for name in readers_in(transaction).iter().filter_map(|reader| names.get(reader)) {
                keys.extend(self.service.accounts.reader_keys(name));
            }
            let opened = Metadata::opened(transaction, Some(&keys));
            row.reference = opened.reference.map(|text| self.index.facet(Facet::Reference(&text)));
        }
    }

    fn client(&self, shard: usize) -> &'a Client {
        &self.service.ledger.all()[shard]
    }
}
