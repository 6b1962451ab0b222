//! Adds up the balances of many accounts.

use std::{collections::BTreeMap, thread};

use cairn_client::{
    Decimals, ErrorCode, Page, PublicKey, Query, TransactionId,
    api::{accounts::BalanceEntry, bulk::BULK_READS_MAX},
    directory::{ListedName, Nameless},
};
use parking_lot::Mutex;

use super::{Answer, Funds, Moment, fields_of, limit, listed};
use crate::{
    call::Call,
    directory::Scope,
    ledger::Ledger,
    rejection::Rejection,
    reply::{Object, Reply},
};

/// The most accounts of a sum without pages.
const ACCOUNTS_MAX: usize = 10_000;

const ASSETS_MAX: usize = 10_000;

/// The first pages of many accounts are in memory together, so they are short.
const FIRST_PAGE_ROWS: u64 = 100;

/// With shards, each account takes its own requests. So many accounts are read at once.
const READERS: usize = 8;

#[derive(Default)]
struct Sum {
    scale: Decimals,
    funds: Funds,
}

type Sums = Mutex<BTreeMap<TransactionId, Sum>>;

pub(crate) fn sums(call: &Call<'_>) -> Answer {
    let limit = limit(call)?;
    // The list comes second, so that it has every account that was opened before `until`.
    let past = call.parameters.has("until").then(|| Moment::of(call, None)).transpose()?;
    let prefix = call.parameters.text("prefix").unwrap_or_default();
    let scopes = call.scopes(&prefix[..prefix.rfind(':').map_or(0, |at| at + 1)]);
    let is_in_scope = |account: &Nameless| Scope::any_has(&scopes, account);
    call.service.directory.check_whole(call, &scopes)?;
    let list = listed(call, limit.unwrap_or(ACCOUNTS_MAX), Some(&is_in_scope))?;
    // A caller that does not expect pages would take the first for the whole.
    if limit.is_none() && list.next.is_some() {
        let why = "is needed, because there are too many accounts for one sum: add up the pages";
        return Err(Rejection::at("limit", ErrorCode::ParamInvalid, why));
    }
    let erased = call.service.directory.check_whole(call, &scopes)?;
    // Each shard has its own heights.
    let has_height = call.client.shard_name().is_none() && past.is_none();
    let height = has_height.then_some(list.height);
    let moment = past.map_or_else(|| Moment::of(call, height), Ok)?;
    if height.is_none() {
        call.ledger.catch_up()?;
    }
    let mut query = moment.query().page_size(1000);
    if call.parameters.has("asset") {
        query = query.asset(&call.asset(&call.parameters)?.0);
    }
    let [accounts, doubtful] = by_prefix(call, prefix, list.names)?;
    let doubtful = add_up(call.ledger, &doubtful, &query, &moment)?.into_inner();
    if doubtful.values().any(|sum| sum.funds != Funds::default()) {
        let why = "must end with `:`, because an account with an erased name has shares that the sum may have to count";
        return Err(Rejection::at("prefix", ErrorCode::ParamInvalid, why));
    }
    let sums = add_up(call.ledger, &accounts, &query, &moment)?;
    let item = |(asset, sum): (TransactionId, Sum)| {
        Object::default().text("asset_id", &asset).and(fields_of(sum.funds, sum.scale))
    };
    Ok(Reply::of(
        Object::default()
            .list("items", sums.into_inner().into_iter().map(item).collect())
            .json("accounts", &accounts.len())
            .optional_json("erased_names", erased)
            .optional_json("height", height.map(|height| height.to_string()))
            .optional_text("next", list.next.map(|next| next.to_string())),
    ))
}

/// The listed accounts whose names have a prefix, and those whose erased names may have had it. A remnant has only the
/// prefixes that end with `:`.
fn by_prefix(
    call: &Call<'_>,
    prefix: &str,
    listed: Vec<ListedName>,
) -> Result<[Vec<ListedName>; 2], Rejection> {
    if prefix.is_empty() || prefix.ends_with(':') {
        return Ok([listed, Vec::new()]);
    }
    let sure = [call.scopes(prefix), call.scopes(&format!("{prefix}:"))].concat();
    let (mut accounts, mut doubtful): (Vec<_>, Vec<_>) = listed
        .into_iter()
        .partition(|it| it.remnant.as_ref().is_none_or(|account| Scope::any_has(&sure, account)));
    let keys = Vec::from_iter(doubtful.iter().map(|it| it.key));
    let names = call.service.directory.names(call, &keys)?;
    let named = doubtful.extract_if(.., |it| names.contains_key(&it.key));
    accounts.extend(named.filter(|it| names[&it.key].starts_with(prefix)));
    Ok([accounts, doubtful])
}

fn add_up(
    ledger: &Ledger,
    accounts: &[ListedName],
    query: &Query,
    moment: &Moment,
) -> Result<Sums, Rejection> {
    let sums = Sums::default();
    if !ledger.has_shards() {
        let short = query.clone().page_size(FIRST_PAGE_ROWS);
        for part in accounts.chunks(BULK_READS_MAX) {
            let pages = ledger.first().read_each(part, |client, account| {
                client.balance_page(&account.key, short.clone())
            });
            for (account, page) in part.iter().zip(pages) {
                add_account(ledger, &account.key, query, moment, Some(page?), &sums)?;
            }
        }
        return Ok(sums);
    }
    let read = |part: &[ListedName]| {
        part.iter()
            .try_for_each(|account| add_account(ledger, &account.key, query, moment, None, &sums))
    };
    thread::scope(|scope| {
        let parts = accounts.chunks(accounts.len().div_ceil(READERS).max(1));
        let readers = Vec::from_iter(parts.map(|part| scope.spawn(move || read(part))));
        readers.into_iter().try_for_each(|reader| reader.join().expect("a read does not panic"))
    })?;
    Ok(sums)
}

/// A first page from a read in bulk counts only if it is the last too. That read does not wait for the index, and its
/// cursor would keep the further pages off it.
fn add_account(
    ledger: &Ledger,
    key: &PublicKey,
    query: &Query,
    moment: &Moment,
    in_bulk: Option<Page<BalanceEntry>>,
    sums: &Sums,
) -> Result<(), Rejection> {
    let whole = in_bulk.filter(|page| page.next_cursor.is_none());
    let mut page = whole.map_or_else(|| ledger.balances(key, query.clone()), Ok)?;
    // An honest validator has a new asset on each page.
    for _ in 0..ASSETS_MAX {
        let expired = moment.expired_holds(ledger, key, &page.items)?;
        let mut locked = sums.lock();
        for entry in &page.items {
            locked
                .entry(entry.balance.asset_id)
                .or_default()
                .add(entry.decimals, expired.funds(entry));
        }
        if locked.len() > ASSETS_MAX {
            break;
        }
        drop(locked);
        let Some(cursor) = page.next_cursor else { return Ok(()) };
        page = ledger.balances(key, query.clone().cursor(&cursor))?;
    }
    let why = format!("is needed, because these accounts have more than {ASSETS_MAX} assets");
    Err(Rejection::at("asset", ErrorCode::ParamInvalid, &why))
}

impl Sum {
    fn add(&mut self, scale: Decimals, further: Funds) {
        let Funds { amount, expired_holds, held, incoming } = &mut self.funds;
        self.scale = scale;
        *amount = amount.saturating_add(further.amount);
        *expired_holds = expired_holds.saturating_add(further.expired_holds);
        *held = held.saturating_add(further.held);
        *incoming = incoming.saturating_add(further.incoming);
    }
}

#[cfg(test)]
mod tests {
    use cairn_client::Client;
    use cairn_testing::stub::Stub;

    use super::*;

    #[test]
    fn the_cursor_of_a_read_in_bulk_is_not_followed() {
        let stub = Stub::start(vec![(200, r#"{"as_of":1,"items":[],"next_cursor":null}"#)]);
        let ledger = Ledger::new(Client::new([&stub.url]).unwrap());
        let key: PublicKey = "FVen3X669xLzsi6N2V91DoiyzHzg1uAgqiT8jZ9nS96Z".parse().unwrap();
        let page = serde_json::from_str(r#"{"as_of":1,"items":[],"next_cursor":"a"}"#).unwrap();
        let (moment, sums) = (Moment::default(), Sums::default());
        assert!(add_account(&ledger, &key, &Query::new(), &moment, Some(page), &sums).is_ok());
        assert!(!stub.asked()[0].contains("cursor"), "{:?}", stub.asked());
    }
}
