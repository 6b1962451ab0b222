//! Adds up the balances of many accounts.

use std::{collections::BTreeMap, thread};

use cairn_client::{
    Decimals, ErrorCode, Query, TransactionId, api::accounts::BalanceEntry, directory::ListedName,
};
use parking_lot::Mutex;

use super::{Answer, limit, listed};
use crate::{
    call::Call,
    ledger::Ledger,
    rejection::Rejection,
    reply::{Object, Reply},
};

/// The most accounts of a sum without pages. Each takes a request.
const ACCOUNTS_MAX: usize = 10_000;

const ASSETS_MAX: usize = 10_000;

/// So many accounts are read at once.
const READERS: usize = 8;

#[derive(Default)]
struct Sum {
    scale: Decimals,
    own: i128,
    held: i128,
    incoming: i128,
}

type Sums = Mutex<BTreeMap<TransactionId, Sum>>;

pub(crate) fn sums(call: &Call<'_>) -> Answer {
    let limit = limit(call)?;
    let list = listed(call, limit.unwrap_or(ACCOUNTS_MAX))?;
    // A caller that does not expect pages would take the first for the whole.
    if limit.is_none() && list.next.is_some() {
        let why = "is needed, because there are too many accounts for one sum: add up the pages";
        return Err(Rejection::at("limit", ErrorCode::ParamInvalid, why));
    }
    let mut query = Query::new().page_size(1000);
    // Each shard has its own heights.
    let mut height = Some(list.height).filter(|_| call.client.shard_name().is_none());
    if let Some(until) = call.parameters.text("until") {
        (query, height) = (query.parameter("until", until), None);
    }
    match height {
        Some(height) => query = query.as_of(height),
        None => call.ledger.catch_up()?,
    }
    if call.parameters.has("asset") {
        query = query.asset(&call.asset(&call.parameters)?.0);
    }
    let sums = add_up(call.ledger, &list.names, &query)?;
    let item = |(asset, sum): (TransactionId, Sum)| {
        let unless_zero = |shares: i128| (shares != 0).then(|| sum.scale.text(shares));
        Object::default()
            .text("asset_id", &asset)
            .text("amount", &sum.scale.text(sum.own))
            .optional_text("held", unless_zero(sum.held))
            .optional_text("incoming", unless_zero(sum.incoming))
    };
    Ok(Reply::of(
        Object::default()
            .list("items", sums.into_inner().into_iter().map(item).collect())
            .json("accounts", &list.names.len())
            .optional_json("height", height.map(|height| height.to_string()))
            .optional_text("next", list.next.map(|next| next.to_string())),
    ))
}

fn add_up(ledger: &Ledger, accounts: &[ListedName], query: &Query) -> Result<Sums, Rejection> {
    let sums = Sums::default();
    let read = |part: &[ListedName]| {
        part.iter().try_for_each(|account| add_account(ledger, account, query, &sums))
    };
    thread::scope(|scope| {
        let parts = accounts.chunks(accounts.len().div_ceil(READERS).max(1));
        let readers = Vec::from_iter(parts.map(|part| scope.spawn(move || read(part))));
        readers.into_iter().try_for_each(|reader| reader.join().expect("a read does not panic"))
    })?;
    Ok(sums)
}

fn add_account(
    ledger: &Ledger,
    account: &ListedName,
    query: &Query,
    sums: &Sums,
) -> Result<(), Rejection> {
    let mut next = Some(query.clone());
    // An honest validator has a new asset on each page.
    for _ in 0..ASSETS_MAX {
        let Some(asked) = next else { return Ok(()) };
        let page = ledger.balances(&account.key, asked)?;
        let mut sums = sums.lock();
        for entry in &page.items {
            sums.entry(entry.balance.asset_id).or_default().add(entry);
        }
        if sums.len() > ASSETS_MAX {
            break;
        }
        next = page.next_cursor.map(|cursor| query.clone().cursor(&cursor));
    }
    let why = format!("is needed, because these accounts have more than {ASSETS_MAX} assets");
    Err(Rejection::at("asset", ErrorCode::ParamInvalid, &why))
}

impl Sum {
    fn add(&mut self, entry: &BalanceEntry) {
        let amounts = entry.balance.amounts;
        self.scale = entry.decimals;
        self.own = self.own.saturating_add(amounts.own);
        self.held = self.held.saturating_add(amounts.escrow_out);
        self.incoming = self.incoming.saturating_add(amounts.escrow_in);
    }
}
