//! Reads of accounts, assets and transactions, and those that pass through to API v2.

use cairn_base::clock;
use cairn_client::{
    Decimals, Error, ErrorCode, NotFound, Page, Pages, PublicKey, Query,
    api::{Step, TransactionStatus, accounts::BalanceEntry},
    keys::address_of,
    ledger::{
        json::{self, Strictness, Value},
        terms::Terms,
    },
};
use percent_encoding::percent_decode_str;
use serde::de::DeserializeOwned;

use super::{Answer, opening::opened, records};
use crate::{
    call::Call,
    rejection::Rejection,
    reply::{Object, Reply},
    schema::text_of,
};

/// The routes of API v2 that answer with no JSON document.
const NOT_PASSED: [&str; 3] = ["docs", "feed", "stream"];

pub(super) fn first_page<T: DeserializeOwned>(mut pages: Pages<T>) -> Result<Page<T>, Rejection> {
    Ok(pages.next().expect("every list has a page")?)
}

pub(super) fn has_passed(unix_ms: Option<u64>) -> bool {
    unix_ms.is_some_and(|it| it <= clock::unix_ms())
}

pub(crate) fn account(call: &Call<'_>) -> Answer {
    let name = call.parameters.required("name")?;
    let key = call.account()?;
    let account = Object::default().text("name", &name).text("address", &address_of(&key));
    Ok(Reply::of(account.text("public_key", &key)))
}

pub(crate) fn balances(call: &Call<'_>) -> Answer {
    let path = format!("/api/v2/accounts/{}/balances", call.account()?);
    let page: Page<BalanceEntry> = first_page(call.client.pages(&path, call.current_query()?))?;
    let item = |entry: &BalanceEntry| {
        let amounts = entry.balance.amounts;
        let scale = entry.decimals;
        let unless_zero = |shares: i128| (shares != 0).then(|| scale.text(shares));
        Object::default()
            .text("asset_id", &entry.balance.asset_id)
            .text("amount", &scale.text(amounts.own))
            .optional_text("held", unless_zero(amounts.escrow_out))
            .optional_text("incoming", unless_zero(amounts.escrow_in))
            .optional_text("joint", unless_zero(amounts.joint))
            .flag("frozen", entry.frozen_by.is_some())
            .flag("expired", has_passed(entry.expires_ms))
    };
    Ok(Reply::page(page.items.iter().map(item).collect(), page.next_cursor))
}

pub(crate) fn statement(call: &Call<'_>) -> Answer {
    let page = first_page(call.client.statement_entries(&call.account()?, call.current_query()?))?;
    let mut items = Vec::new();
    for entry in &page.items {
        let movement = &entry.movement;
        let metadata = entry.metadata.as_deref().map(|it| it.get());
        let item = Object::default()
            .text("transaction_id", &movement.transaction_id)
            .text("asset_id", &movement.asset_id)
            .json("height", &movement.decided.height)
            .time("time", movement.decided.time_ms)
            .text("kind", &entry.kind_name())
            .text("amount", &entry.decimals.text(movement.net.own))
            .text("balance", &entry.decimals.text(movement.balance.own))
            .addresses("counterparties", &movement.counterparties)
            .optional_json(
                "metadata",
                opened(call, &movement.transaction_id, "metadata", metadata)?,
            )
            .flag("erased", entry.erased.is_some());
        items.push(item);
    }
    Ok(Reply::page(items, page.next_cursor))
}

pub(crate) fn asset(call: &Call<'_>) -> Answer {
    call.client.current_height()?;
    let origin = call.client.origin(&call.parameters.id("id")?)?;
    let state = call.client.asset_state(&origin.id)?;
    let (data, is_erased) = if state.revision > Some(1) {
        let last = call.client.record(&origin.id)?;
        (records::data_of(call, &last)?, last.erased.is_some())
    } else {
        (opened(call, &origin.id, "data", Some(&origin.data))?, origin.erasure.is_some())
    };
    let asset = Object::default()
        .text("asset_id", &origin.id)
        .optional_text("class", origin.class.map(|it| it.name))
        .json("decimals", &call.scale(&origin.id)?.0)
        .optional_json("data", data)
        .flag("deleted", state.deleted)
        .flag("frozen", state.frozen_by.is_some())
        .flag("withdrawn", state.withdrawn_by.is_some())
        .flag("expired", has_passed(state.expires_ms))
        .flag("erased", is_erased);
    Ok(Reply::of(asset))
}

pub(crate) fn history(call: &Call<'_>) -> Answer {
    let asset = call.parameters.id("id")?;
    let query = call.current_query()?;
    let scale = call.scale(&asset)?;
    let page: Page<Step> =
        first_page(call.client.pages(&format!("/api/v2/assets/{asset}/history"), query))?;
    let keys = |texts: &[String]| {
        Vec::<PublicKey>::from_iter(texts.iter().filter_map(|it| it.parse().ok()))
    };
    let mut items = Vec::new();
    for step in &page.items {
        let outputs = step
            .outputs
            .iter()
            .map(|it| output(&scale.text(&it.amount), &keys(&it.public_keys), it.retired));
        let signers = step.inputs.iter().flat_map(|it| keys(&it.owners_before)).collect();
        let metadata = step.metadata.as_deref().map(|it| it.get());
        let item = Object::default()
            .text("transaction_id", &step.id)
            .text("asset_id", &asset)
            .text("operation", &step.operation.as_str())
            .json("height", &step.decided.height)
            .addresses("signers", &distinct(signers))
            .list("outputs", outputs.collect())
            .optional_json("metadata", opened(call, &step.id, "metadata", metadata)?)
            .flag("erased", step.erased.is_some());
        items.push(item);
    }
    Ok(Reply::page(items, page.next_cursor))
}

pub(crate) fn transaction(call: &Call<'_>) -> Answer {
    let id = call.parameters.id("id")?;
    call.client.current_height()?;
    let report = call.client.report(&id)?.ok_or(Error::NotFound(NotFound::Transaction(id)))?;
    let height = match (report.status, report.height, report.reason) {
        (TransactionStatus::Committed, Some(height), _) => height,
        (TransactionStatus::Refused, _, Some(reason)) => {
            let why = format!("transaction {id} was refused: {}: {}", reason.code, reason.message);
            return Err(Rejection::new(ErrorCode::NotFound, why));
        }
        _ => return Err(Error::NotFound(NotFound::Pending(id)).into()),
    };
    let found = call.client.transaction(&id)?;
    let has_scale = found.terms().is_none_or(Terms::has_shares);
    let scale = match call.scale(&found.asset()) {
        // The revocation of an attestation, and an election, concern no asset.
        Err(rejection) if !has_scale || rejection.0.code == ErrorCode::NotFound => Decimals(0),
        scale => scale?,
    };
    let is_retired = |at: usize| found.retired().is_some_and(|it| it.index as usize == at);
    let outputs = found.outputs().iter().enumerate();
    let outputs =
        outputs.map(|(at, it)| output(&scale.text(it.amount), &it.public_keys, is_retired(at)));
    let signers = found.inputs().iter().flat_map(|it| it.owners_before.clone()).collect();
    let whole = json::parse(found.bytes(), Strictness::Lenient).unwrap_or(Value::Null);
    let data = whole.get("asset").and_then(|it| it.get("data")).map(text_of);
    let metadata = whole.get("metadata").map(text_of);
    let shown = Object::default()
        .text("transaction_id", &id)
        .text("asset_id", &found.asset())
        .text("operation", &found.operation().name())
        .json("height", &height)
        .addresses("signers", &distinct(signers))
        .list("outputs", outputs.collect())
        .optional_json("data", opened(call, &id, "data", data.as_deref())?)
        .optional_json("metadata", opened(call, &id, "metadata", metadata.as_deref())?)
        .flag("erased", found.mark().is_some());
    Ok(Reply::of(shown))
}

pub(crate) fn receipt(call: &Call<'_>) -> Answer {
    let query = Query::new().parameter("min_height", call.client.current_height()?);
    passed(call, &format!("/api/v2/transactions/{}/receipt{query}", call.parameters.id("id")?))
}

pub(crate) fn pass_through(call: &Call<'_>) -> Answer {
    let uri = &call.request.head.uri;
    let path = percent_decode_str(uri.path()).decode_utf8_lossy();
    let segments = Vec::from_iter(path.split(['/', '\\']));
    // A proxy before the validators would resolve `..`, and so leave API v2 with the gateway's own API key.
    if segments.iter().any(|it| it.starts_with(".."))
        || segments.get(3).is_some_and(|it| NOT_PASSED.contains(it))
    {
        let why = "this path does not pass through the gateway: ask a validator";
        return Err(Rejection::new(ErrorCode::NotFound, why));
    }
    passed(call, uri.path_and_query().map_or(uri.path(), |it| it.as_str()))
}

fn passed(call: &Call<'_>, target: &str) -> Answer {
    let answer = call.client.get(target)?;
    Ok(Reply { body: answer.body, height: answer.height, ..Reply::default() })
}

fn output(amount: &str, owners: &[PublicKey], is_retired: bool) -> Object {
    Object::default()
        .text("amount", &amount)
        .addresses("addresses", owners)
        .flag("retired", is_retired)
}

fn distinct(mut keys: Vec<PublicKey>) -> Vec<PublicKey> {
    keys.sort_unstable();
    keys.dedup();
    keys
}
