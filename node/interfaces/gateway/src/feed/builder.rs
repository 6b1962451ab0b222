//! Brings the index up to date. A new account gets its whole statement. For the others, new blocks say whose statements
//! have grown, so an update costs the same for any number of accounts.
//!
//! An update has a *target*, a block of each shard. After a failure the next one first completes that target, and every
//! step can be repeated. The target is saved before its rows, so the next process can do the same, or notice a restore.

use std::{
    collections::HashMap,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use cairn_client::{
    Client, Height, Parsed, PublicKey, Query, ReaderKeys,
    api::accounts::{AccountStatement, Movement, MovementKind},
    directory::Nameless,
};
use serde::{Deserialize, Serialize};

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
    progress: Progress,
}

#[derive(Serialize, Deserialize)]
struct Progress {
    target: Vec<Tip>,
    /// For each shard, the height up to which the index has the rows of all its accounts.
    followed: Vec<u64>,
    /// For each shard, see [`blocks::founders`].
    founders: Vec<usize>,
    /// The height up to which it has all accounts.
    named: u64,
    /// Their number.
    accounts: u64,
    /// The number of names that were erased without a remnant. A new index would lack their accounts, so this one must too.
    erased_names: usize,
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
    /// Goes on with the index of an earlier process, if there is one.
    pub(super) fn reopen(service: &'a Service) -> Option<Self> {
        let (index, progress) =
            Index::reopen(&service.feed.home, service.directory.salt(), &purpose(service))?;
        Some(Self::of(service, index, progress))
    }

    /// Updates an index to the last blocks. It begins a new one if there is none, or if the chain has lost its blocks.
    pub(super) fn catch_up(builder: &mut Option<Self>, service: &'a Service) -> Result<View> {
        let shards = service.ledger.all();
        let tips = shards.iter().map(Tip::current).collect::<Result<Vec<_>>>()?;
        // Otherwise a sealed reference would stay closed, in the index and on a page that a cursor passes.
        service.directory.check_secrets(service.ledger.first())?;
        let erased_names = service.directory.erased_names(service)?;
        if let Some(known) = builder
            && (known.progress.erased_names != erased_names || !known.is_usable(&tips)?)
        {
            known.index.discard();
            *builder = None;
        }
        let builder = match builder {
            Some(known) => known,
            none => none.insert(Self::new(service, &tips, erased_names)?),
        };
        builder.reach_target()?;
        builder.progress.target.clone_from(&tips);
        builder.reach_target()?;
        if builder.recoveries != service.ledger.first().recoveries_noticed() {
            builder.index.discard();
            return Err(unusable("has reported a recovery"));
        }
        Ok(View { index: Arc::clone(&builder.index), tips })
    }

    fn new(service: &'a Service, tips: &[Tip], erased_names: usize) -> Result<Self> {
        let progress = Progress {
            target: tips.to_vec(),
            followed: tips.iter().map(|tip| tip.height).collect(),
            founders: service.ledger.all().iter().map(blocks::founders).collect::<Result<_>>()?,
            named: 0,
            accounts: 0,
            erased_names,
        };
        let index = Index::create(&service.feed.home, service.directory.salt())?;
        Ok(Self::of(service, index, progress))
    }

    fn of(service: &'a Service, index: Index, progress: Progress) -> Self {
        service.feed.accounts.store(progress.accounts, Relaxed);
        let recoveries = service.ledger.first().recoveries_noticed();
        Self { service, index: Arc::new(index), recoveries, progress }
    }

    fn is_usable(&self, tips: &[Tip]) -> Result<bool> {
        let ledger = &self.service.ledger;
        if self.index.is_void()
            || self.recoveries != ledger.first().recoveries_noticed()
            || self.progress.target.len() != tips.len()
        {
            return Ok(false);
        }
        for ((own, present), shard) in self.progress.target.iter().zip(tips).zip(ledger.all()) {
            if !own.is_kept(shard, present)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn reach_target(&mut self) -> Result<()> {
        let heights = Vec::from_iter(self.progress.target.iter().map(|tip| tip.height));
        if self.progress.followed == heights && self.progress.named == heights[0] {
            return Ok(());
        }
        self.save()?;
        for (shard, height) in heights.iter().enumerate() {
            if self.progress.followed[shard] < *height {
                self.erase(shard)?;
                self.follow(shard)?;
            }
        }
        if self.progress.named < heights[0] {
            self.add_accounts()?;
            self.progress.named = heights[0];
        }
        self.save()
    }

    fn save(&mut self) -> Result<()> {
        self.progress.accounts = self.service.feed.accounts.load(Relaxed);
        self.index.save(&purpose(self.service), &self.progress)
    }

    fn erase(&self, shard: usize) -> Result<()> {
        let from = Height(self.progress.followed[shard] + 1);
        for erasure in self.client(shard).erasures(from).items() {
            erasure?.targets.iter().try_for_each(|it| self.index.erase(it.transaction_id))?;
        }
        Ok(())
    }

    fn follow(&mut self, shard: usize) -> Result<()> {
        let last = self.progress.target[shard].height;
        if last - self.progress.followed[shard]
            > self.service.feed.accounts.load(Relaxed) + BLOCKS_READ_MAX
        {
            let mut all = self.index.accounts(Named::end_of(0), self.progress.named).peekable();
            while all.peek().is_some() {
                let some = all.by_ref().take(ACCOUNTS_AT_ONCE).collect::<Result<Vec<_>>>()?;
                self.copy_statements(shard, &some, self.progress.followed[shard], last)?;
            }
            drop(all);
            self.progress.followed[shard] = last;
        }
        while self.progress.followed[shard] < last {
            let after = self.progress.followed[shard];
            let (height, keys) = blocks::keys_after(
                self.client(shard),
                &self.index,
                self.progress.founders[shard],
                after,
                last,
            )?;
            let own = keys.iter().filter_map(|key| self.index.account(key).transpose());
            self.copy_statements(shard, &own.collect::<Result<Vec<_>>>()?, after, height)?;
            self.progress.followed[shard] = height;
        }
        Ok(())
    }

    /// Adds the accounts that were opened since the last update, with all their movements.
    fn add_accounts(&self) -> Result<()> {
        let heights = Height(self.progress.named + 1)..=Height(self.progress.target[0].height);
        self.service.directory.visit_opened(self.service, heights, &mut |opened: Vec<(
            Nameless,
            Height,
        )>| {
            let mut accounts = Vec::new();
            for (account, height) in opened {
                if self.index.account(&account.key)?.is_none() {
                    accounts.push(Account::of(&account, height.0));
                }
            }
            for (shard, tip) in self.progress.target.iter().enumerate() {
                self.copy_statements(shard, &accounts, 0, tip.height)?;
            }
            for account in &accounts {
                self.index.add_account(account)?;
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

/// What the rows depend on, besides the ledger and the secret.
fn purpose(service: &Service) -> String {
    format!("{} {}", env!("CARGO_PKG_VERSION"), service.accounts.describe_files())
}
