//! Allowances: a spender transfers some shares of an owner, and pays their price.

use std::sync::Arc;

use cairn_client::{
    Allowance, Client, Create, ErrorCode, OutputReference, Price, Subject, TransactionId, Transfer,
    api::signers::{AllowanceStatus, GivenAllowance},
    keys::address_of,
    ledger::signers::PricePayment,
    seal::Sealed,
    writes::{Change, Step},
};

use super::{Answer, Outcome, Plan, only};
use crate::{
    call::{Call, amount, metadata},
    grants::{Mention, Role},
    rejection::Rejection,
    reply::{Object, Reply},
    writes::atomic::lack_in,
};

const SPENDER: [&str; 2] = ["spender", "spender_address"];

pub(crate) fn allowance(call: &Call<'_>) -> Plan {
    let body = &call.body;
    let owner = call.signer(body, "owner")?;
    let spender = call.party(body, SPENDER)?;
    call.check_payable(body, SPENDER[1])?;
    if spender == owner.public() {
        return Err(body.rejection("owner", ErrorCode::FieldValue, "is the spender too"));
    }
    let (asset, scale) = call.asset(body)?;
    let home = call.ledger.home(&asset)?;
    let mut price = None;
    if let Some(fields) = body.object("price") {
        let (asset, scale) = call.asset(&fields)?;
        let local = call.client.shards().map_or(Ok(asset), |all| all.id_on(home, &asset))?;
        if local != asset && home.voucher(&local)?.is_none() {
            let why = "has never been on the shard of `asset`: move a share there with `cairn asset move`";
            return Err(fields.rejection("asset", ErrorCode::FieldValue, why));
        }
        price = Some(Price::new(local, amount(&fields, scale)?));
    }
    let until = body.parsed::<jiff::Timestamp>("until").ok_or_else(|| body.missing("until"))?;
    let until = u64::try_from(until.as_millisecond()).unwrap_or(0);
    let allowance = Allowance::new(asset, amount(body, scale)?, until, price);
    home.check_allowance(&allowance)?;
    let statement = Create::allowance(spender, allowance).metadata(metadata(body)?);
    Ok(vec![Step::new(Change::Create(statement.seals(call.seals(body)?)), owner)])
}

pub(crate) fn revocation(call: &Call<'_>) -> Plan {
    let owner = call.signer(&call.body, "owner")?;
    let (_, given) = find(call)?;
    if given.owner != owner.public() {
        return Err(Rejection::at(
            "owner",
            ErrorCode::OwnerMismatch,
            "has not given this allowance",
        ));
    }
    // A block that is dated back can still use an expired one.
    if !matches!(given.status, AllowanceStatus::InForce | AllowanceStatus::Expired) {
        let why = format!("names an allowance that is {}", given.status.words());
        return Err(Rejection::at("id", ErrorCode::AllowanceEnded, &why));
    }
    let output = OutputReference { transaction: given.id, index: 0 };
    let retirement = Transfer::of(given.id).spend(output).retire(given.owner, 1);
    Ok(vec![Step::new(Change::Transfer(retirement), owner)])
}

/// The answer to an allowance or its revocation.
pub(crate) fn written(_: &Call<'_>, outcome: Outcome) -> Answer {
    let sent = only(outcome?);
    let answer = Object::default().text("id", &sent.asset).committed(&sent);
    Ok(Reply { sent: vec![sent], ..Reply::of(answer) })
}

/// The use, and then the payment of its price.
pub(crate) fn transfer(call: &Call<'_>) -> Plan {
    let body = &call.body;
    let spender = call.signer(body, "by")?;
    let (shard, given) = find(call)?;
    if given.spender != spender.public() {
        return Err(Rejection::at(
            "by",
            ErrorCode::OwnerMismatch,
            "is not this allowance's spender",
        ));
    }
    let shares = amount(body, call.scale(&call.ledger.id_at_home(&given.allow.asset)?)?)?;
    let goods = Transfer::of(given.allow.asset).to(call.recipient(body)?, shares);
    let goods = goods.metadata(metadata(body)?);
    let price = given.allow.price_of(shares);
    let paid_by = price.map(|_| PricePayment::new(call.steps_before + 1, 0));
    let draft = shard.prepare_use(&given, &goods, spender.public(), paid_by)?;
    // Envelopes are bound to the terms, which the idempotency key changes afterwards.
    if !Sealed::read(&draft.to_json()).open(&Default::default(), &[]).is_empty() {
        let why = "has a field that the class seals, which a transfer by an allowance cannot have";
        return Err(body.rejection("metadata", ErrorCode::FieldValue, why));
    }
    let for_owner = Arc::new(spender.signing_for(given.owner));
    let signers = vec![Arc::clone(&spender), for_owner];
    let mut steps = vec![Step { change: Change::Prepared(draft), signers }];
    let Some(price) = price else {
        let Some(field) = ["payer", "commission"].into_iter().find(|it| body.has(it)) else {
            return Ok(steps);
        };
        return Err(body.rejection(
            field,
            ErrorCode::FieldValue,
            "needs an allowance with a price",
        ));
    };
    let names = call.service.directory.names(call, &[given.owner])?;
    let name = names.get(&given.owner).map(String::as_str);
    call.authorize_also(&[Mention { field: "id".to_owned(), role: Role::Recipient, name }])?;
    let asset = call.ledger.id_at_home(&price.asset)?;
    let mut payment = Transfer::of(asset).to(given.owner, price.amount).metadata(metadata(body)?);
    if let Some(commission) = body.object("commission") {
        payment = payment.to(spender.public(), amount(&commission, call.scale(&asset)?)?);
    }
    let payer = if body.has("payer") { call.signer(body, "payer")? } else { spender };
    if payer.public() == given.owner {
        return Err(body.rejection("payer", ErrorCode::FieldValue, "is the owner"));
    }
    steps.push(Step::new(Change::Transfer(payment), payer));
    Ok(steps)
}

pub(crate) fn transferred(call: &Call<'_>, outcome: Outcome) -> Answer {
    let sent = outcome.map_err(|error| {
        let lacking = lack_in(&error).and_then(|(_, asset)| call.scale(asset).ok());
        match lacking {
            Some(scale) => Rejection::in_scale(error, scale),
            None => error.into(),
        }
    })?;
    let payment = sent.get(1).map(|payment| Object::written(payment).finish());
    let answer = Object::written(&sent[0]).optional_json("payment", payment);
    Ok(Reply { sent, ..Reply::of(answer) })
}

pub(crate) fn list(call: &Call<'_>) -> Answer {
    let (account, query) = (call.account()?, call.current_query()?);
    let query = match call.parameters.text("as") {
        Some("spender") => query.about(Subject::Key(account)),
        _ => query.issuer(&account),
    };
    let page = call.ledger.page::<GivenAllowance>("/api/v2/allowances", query)?;
    let parties = Vec::from_iter(page.items.iter().flat_map(|it| [it.owner, it.spender]));
    let names = call.service.directory.names(call, &parties)?;
    let mut items = Vec::new();
    for given in &page.items {
        // Anybody can give an account an allowance for an asset that does not exist.
        let limits = match limits(call, given) {
            Err(rejection) if rejection.0.status == 404 => continue,
            limits => limits?,
        };
        let item = Object::default()
            .text("id", &given.id)
            .optional_text("owner", names.get(&given.owner).cloned())
            .text("owner_address", &address_of(&given.owner))
            .optional_text(SPENDER[0], names.get(&given.spender).cloned())
            .text(SPENDER[1], &address_of(&given.spender))
            .time("until", given.allow.until)
            .json("status", &serde_json::json!(given.status));
        items.push(item.and(limits));
    }
    Ok(Reply::page(items, page.next_cursor))
}

fn limits(call: &Call<'_>, given: &GivenAllowance) -> Result<Object, Rejection> {
    let shares = |local: &TransactionId, amount: u64| -> Result<_, Rejection> {
        let asset = call.ledger.id_at_home(local)?;
        let scale = call.scale(&asset)?;
        Ok((Object::default().text("asset_id", &asset).text("amount", &scale.text(amount)), scale))
    };
    let (limits, scale) = shares(&given.allow.asset, given.allow.amount)?;
    let price = given.allow.price.map(|price| shares(&price.asset, price.amount)).transpose()?;
    Ok(limits
        .text("used", &scale.text(given.used))
        .text("left", &scale.text(given.left))
        .optional_json("price", price.map(|(price, _)| price.finish())))
}

/// The allowance in the path, and its shard.
fn find<'a>(call: &Call<'a>) -> Result<(&'a Client, GivenAllowance), Rejection> {
    let id = call.parameters.id("id")?;
    let found = call.ledger.home(&id).and_then(|shard| Ok((shard, shard.allowance(&id)?)));
    found.map_err(|error| Rejection::from(error).blaming("id"))
}
