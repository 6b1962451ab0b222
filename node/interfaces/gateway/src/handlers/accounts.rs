//! Reads of accounts, and their names.

mod moment;
pub(crate) mod movements;
mod sums;

use cairn_client::{
    Decimals, ErrorCode, PublicKey,
    api::{accounts::BalanceEntry, registers::AssetStatus},
    directory::{NameFilter, NameList, Nameless},
    keys::address_of,
};

use self::moment::{Funds, Moment, is_final, until_ms};
pub(crate) use self::{moment::wait_until_final, sums::sums};
use super::{Answer, has_passed, holds, opening::opened};
use crate::{
    accounts::check_name,
    call::Call,
    grants::{Mention, Role},
    rejection::{ACCOUNT_UNKNOWN, NOT_POSSIBLE, Rejection},
    reply::{Object, Reply},
    threads::block_on,
};

const PAGE_SIZE: usize = 100;

const LEAVE_SHARES: &str = "leave_shares";

/// What is paid to the address of a name that is not kept would be in no list and no sum.
pub(crate) fn account(call: &Call<'_>) -> Answer {
    let (name, key) = (call.parameters.required("name")?, call.account()?);
    let is_kept = call.service.directory.is_kept(call, key)?;
    // After a change of secret, the first one may still control such an account.
    let has_changed =
        || call.service.directory.secret_in_force(call.client).map(|it| it.number > 0);
    if !is_kept && (has_changed()? || !call.client.knows_key(&key)?) {
        let why = format!(
            "there is no such account: POST /v1/accounts with {{\"names\": [\"{name}\"]}} opens it, and answers its address"
        );
        return Err(Rejection::own(ACCOUNT_UNKNOWN, why).in_field("name"));
    }
    Ok(Reply::of(described(name, &key).flag("unlisted", !is_kept)))
}

pub(crate) fn list(call: &Call<'_>) -> Answer {
    let list = listed(call, limit(call)?.unwrap_or(PAGE_SIZE), None)?;
    let items = list.names.iter().map(|listed| described(&listed.name, &listed.key));
    Ok(Reply::page(items.collect(), list.next.map(|next| next.to_string())))
}

pub(crate) fn enter(call: &Call<'_>) -> Answer {
    const COMPLETE: &str = "complete";
    let (names, is_complete) =
        (call.body.texts("names"), call.body.boolean(COMPLETE) == Some(true));
    if !is_complete && !call.body.mentions("names") {
        return Err(call.body.missing("names"));
    }
    let all = Mention { field: COMPLETE.to_owned(), role: Role::AllHolders, name: None };
    if is_complete && call.authorize_also(&[all]).is_err() {
        return Err(Rejection::at(
            COMPLETE,
            ErrorCode::Forbidden,
            "needs a grant for all accounts",
        ));
    }
    let sent = call.service.directory.enter(call, &names)?;
    let secret = call.service.directory.secret_in_force(call.client)?;
    if secret.moves_all {
        block_on(call.move_all(&names, secret.number))?;
    }
    if is_complete {
        call.service.directory.declare_complete(call)?;
    }
    let items = names.iter().map(|name| described(name, &call.service.accounts.public_key(name)));
    Ok(Reply { sent, ..Reply::page(items.collect(), None) })
}

pub(crate) fn erase_name(call: &Call<'_>) -> Answer {
    if call.body.boolean(LEAVE_SHARES) != Some(true) && has_shares(call)? {
        let why = format!(
            "the account has shares, which nobody could spend without its name: empty it first, or add \
             \"{LEAVE_SHARES}\": true"
        );
        return Err(Rejection::own(NOT_POSSIBLE, why).in_field(LEAVE_SHARES));
    }
    let Some(erasure) = call.service.directory.erase(call, call.parameters.required("name")?)?
    else {
        return Err(Rejection::at("name", ErrorCode::NotFound, "is not kept on the ledger"));
    };
    Ok(Reply { sent: vec![erasure], ..Reply::of(Object::default().committed(&erasure)) })
}

pub(crate) fn balances(call: &Call<'_>) -> Answer {
    let (account, moment) = (call.account()?, Moment::of(call, None)?);
    let page = call.ledger.balances(&account, call.current_query()?)?;
    let expired = moment.expired_holds(call.ledger, &account, &page.items)?;
    let mut has_lookup_failed = false;
    let item = |entry: &BalanceEntry| {
        let joint = entry.balance.amounts.joint;
        let balance = Object::default()
            .text("asset_id", &entry.balance.asset_id)
            .and(fields_of(expired.funds(entry), entry.decimals))
            .optional_text("joint", (joint != 0).then(|| entry.decimals.text(joint)))
            .flag("frozen", entry.frozen_by.is_some())
            .flag("expired", has_passed(entry.expires_ms));
        let status = status_of(call, entry, &mut has_lookup_failed);
        let status = Some(status).filter(|status| *status != AssetStatus::InForce);
        status.into_iter().fold(balance, Object::status)
    };
    let items = page.items.iter().map(item).collect();
    Ok(Reply::page(items, page.next_cursor))
}

fn fields_of(funds: Funds, scale: Decimals) -> Object {
    let unless_zero = |shares: i128| (shares != 0).then(|| scale.text(shares));
    Object::default()
        .text("amount", &scale.text(funds.amount))
        .optional_text("expired_holds", unless_zero(funds.expired_holds))
        .optional_text("held", unless_zero(funds.held))
        .optional_text("incoming", unless_zero(funds.incoming))
}

/// A shard that has only vouchers of an asset does not know what it was made from. A balance from a pruned node's
/// state has no status. A balance needs no block, so after one failure a page asks for none.
fn status_of(call: &Call<'_>, entry: &BalanceEntry, has_lookup_failed: &mut bool) -> AssetStatus {
    let is_present = !call.parameters.has("until");
    let has_shards = call.ledger.all().len() > 1;
    let by_entry =
        if has_passed(entry.expires_ms) { AssetStatus::Expired } else { AssetStatus::Unchecked };
    match entry.status {
        Some(AssetStatus::InForce) if is_present && has_shards => {}
        Some(status) => return status,
        None if entry.frozen_by.is_some() => return AssetStatus::Frozen,
        None if is_present => {}
        None => return by_entry,
    }
    if *has_lookup_failed {
        return by_entry;
    }
    let asset = &entry.balance.asset_id;
    let lookup = call.ledger.home(asset).and_then(|home| match home.state_from_blocks(asset) {
        Err(error) if has_shards && error.needs_blocks() => home.state_without_blocks(asset),
        state => state,
    });
    *has_lookup_failed = lookup.as_ref().is_err_and(|error| !error.needs_blocks());
    let Ok(mut state) = lookup else { return by_entry };
    // The account has shares, whatever has become of those at home.
    (state.withdrawn_by, state.retired) = (None, false);
    state.status(cairn_base::clock::unix_ms())
}

pub(crate) fn statement(call: &Call<'_>) -> Answer {
    let is_final = until_ms(call)?.map(|time_ms| is_final(call.ledger, time_ms)).transpose()?;
    let page = call.ledger.statement(&call.account()?, call.current_query()?)?;
    let parties = page.items.iter().flat_map(|entry| &entry.movement.counterparties);
    let names = call.service.directory.names(call, &Vec::from_iter(parties.copied()))?;
    let mut items = Vec::new();
    for (entry, of_hold) in page.items.iter().zip(holds::statement_fields(call, &page.items)?) {
        let movement = &entry.movement;
        let metadata = entry.metadata.as_deref().map(|it| it.get());
        let named =
            movement.counterparties.iter().filter_map(|key| Some(described(names.get(key)?, key)));
        let named = Vec::from_iter(named);
        let item = Object::default()
            .text("transaction_id", &movement.transaction_id)
            .text("asset_id", &movement.asset_id)
            .json("height", &movement.decided.height)
            .time("time", movement.decided.time_ms)
            .text("kind", &entry.kind_name())
            .text("amount", &entry.decimals.text(movement.net.own))
            .text("balance", &entry.decimals.text(movement.balance.own))
            .addresses("counterparties", &movement.counterparties)
            .flag("more_counterparties", !movement.counterparties_complete)
            .optional_json(
                "metadata",
                opened(call, &movement.transaction_id, "metadata", metadata)?,
            )
            .optional_text("refund_of", entry.refund_of.map(|id| id.to_string()))
            .flag("erased", entry.erased.is_some());
        let item = if named.is_empty() { item } else { item.list("counterparty_accounts", named) };
        items.push(item.and(of_hold));
    }
    let page = Object::default().list("items", items).optional_text("next", page.next_cursor);
    Ok(Reply::of(page.optional_json("final", is_final.map(|it| it.to_string()))))
}

/// Whether the account in the path owns anything, also jointly or in a hold.
fn has_shares(call: &Call<'_>) -> Result<bool, Rejection> {
    let (account, query) = (call.account()?, call.current_query()?.page_size(1000));
    let mut next = Some(query.clone());
    while let Some(asked) = next {
        let page = call.ledger.balances(&account, asked)?;
        let mut amounts = page.items.iter().map(|entry| entry.balance.amounts);
        if amounts.any(|it| [it.own, it.joint, it.escrow_out, it.escrow_in] != [0; 4]) {
            return Ok(true);
        }
        next = page.next_cursor.map(|cursor| query.clone().cursor(&cursor));
    }
    Ok(false)
}

fn described(name: &str, key: &PublicKey) -> Object {
    Object::default().text("name", &name).text("address", &address_of(key)).text("public_key", key)
}

pub(super) fn limit(call: &Call<'_>) -> Result<Option<usize>, Rejection> {
    match call.parameters.parsed("limit") {
        Some(0) => Err(Rejection::at("limit", ErrorCode::ParamInvalid, "must be at least 1")),
        limit => Ok(limit),
    }
}

/// The accounts with the parameter `prefix` that the credential may read. See [`NameFilter::remnant`].
fn listed(
    call: &Call<'_>,
    limit: usize,
    remnant: Option<&dyn Fn(&Nameless) -> bool>,
) -> Result<NameList, Rejection> {
    let prefix = call.parameters.text("prefix").unwrap_or_default();
    if check_name(prefix).is_err() && check_name(&format!("{prefix}a")).is_err() {
        let why = "must be the beginning of a name, such as `customers:`";
        return Err(Rejection::at("prefix", ErrorCode::ParamInvalid, why));
    }
    call.service.directory.list(
        call,
        limit,
        NameFilter { name: &|name| is_listed(call, name), remnant },
    )
}

fn is_listed(call: &Call<'_>, name: &str) -> bool {
    let mention = Mention { field: String::new(), role: Role::Holder, name: Some(name) };
    name.starts_with(call.parameters.text("prefix").unwrap_or_default())
        && call.authorize_also(&[mention]).is_ok()
}
