//! Reads of accounts.

use cairn_client::{api::accounts::BalanceEntry, keys::address_of};

use super::{Answer, has_passed, holds, opening::opened};
use crate::{
    call::Call,
    reply::{Object, Reply},
};

pub(crate) fn account(call: &Call<'_>) -> Answer {
    let name = call.parameters.required("name")?;
    let key = call.account()?;
    let account = Object::default().text("name", &name).text("address", &address_of(&key));
    Ok(Reply::of(account.text("public_key", &key)))
}

pub(crate) fn balances(call: &Call<'_>) -> Answer {
    let page = call.ledger.balances(&call.account()?, call.current_query()?)?;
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
    let page = call.ledger.statement(&call.account()?, call.current_query()?)?;
    let mut items = Vec::new();
    for (entry, of_hold) in page.items.iter().zip(holds::statement_fields(call, &page.items)?) {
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
        items.push(item.and(of_hold));
    }
    Ok(Reply::page(items, page.next_cursor))
}
