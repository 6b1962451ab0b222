//! Reads of assets, and their handovers between custodians.

use cairn_client::{
    Client, Error, Origin, PublicKey, TermsError, TransactionId,
    api::registers::AssetState,
    keys::address_of,
    writes::{Change, Step},
};

use super::{
    Answer, Outcome, Plan,
    authority::{public_keys, signers},
    has_passed, only,
    opening::opened,
    records,
};
use crate::{
    call::Call,
    rejection::{NOT_POSSIBLE, Rejection},
    reply::{Object, Reply},
};

pub(crate) fn asset(call: &Call<'_>) -> Answer {
    let (id, home) = call.current_asset()?;
    let (origin, has_shares) = match home.origin_or_state(&id, &[]) {
        Err(Error::Terms(error)) if matches!(*error, TermsError::NoShares(_)) => {
            (home.origin_of_attestation(&id)?.ok_or(Error::Terms(error))?, false)
        }
        origin => (origin?, true),
    };
    let state = home.asset_state(&id)?;
    let has_rules = has_shares && origin.class.is_some();
    let custodian = if has_rules { home.standing(&id)?.custodian } else { None };
    let decimals = if has_shares { call.scale(&id)?.0 } else { 0 };
    let asset = Object::default()
        .text("asset_id", &id)
        .optional_text("class", origin.class.as_ref().map(|class| class.name.clone()))
        .json("decimals", &decimals)
        .status(state.status(cairn_base::clock::unix_ms()))
        .ids("tainted_by", &tainting(&state))
        .optional_text("recall", state.recall.map(|lot| lot.to_string()))
        .and(content(call, home, &origin, &state)?)
        .optional_json("revision", state.revision.map(|revision| revision.to_string()))
        .and(shown_custodian(call, custodian)?)
        .flag("deleted", state.deleted)
        .flag("frozen", state.frozen_by.is_some())
        .flag("withdrawn", state.withdrawn_by.is_some())
        .flag("expired", has_passed(state.expires_ms));
    Ok(Reply::of(asset))
}

pub(crate) fn handover(call: &Call<'_>) -> Plan {
    let body = &call.body;
    let asset = call.asset_id(body, "asset")?;
    let custodian = call.recipient(body)?;
    let signers = signers(call, "by")?;
    let keys = public_keys(&signers);
    let data = body.json("data").unwrap_or_else(|| "null".to_owned());
    let draft = call.ledger.home(&asset)?.prepare_handover(&asset, custodian, &data, &keys)?;
    let draft = draft.ok_or_else(|| {
        let field = if body.has("to") { "to" } else { "to_address" };
        Rejection::own(NOT_POSSIBLE, format!("`{field}` is the custodian already")).in_field(field)
    })?;
    Ok(vec![Step { change: Change::Prepared(draft), signers }])
}

pub(crate) fn handed_over(_: &Call<'_>, outcome: Outcome) -> Answer {
    let sent = only(outcome?);
    Ok(Reply { sent: vec![sent], ..Reply::of(Object::default().committed(&sent)) })
}

/// The present data of an asset, or why it has none.
fn content(
    call: &Call<'_>,
    home: &Client,
    origin: &Origin,
    state: &AssetState,
) -> Result<Object, Rejection> {
    let pruned = Object::default().flag("pruned", true);
    let (data, is_erased) = if state.revision > Some(1) {
        match home.record(&origin.id) {
            Ok(last) => (records::data_of(call, &last)?, last.erased.is_some()),
            Err(error) if error.is_pruned() => return Ok(pruned),
            Err(error) => return Err(error.into()),
        }
    } else if origin.is_from_state {
        return Ok(pruned);
    } else {
        (opened(call, &origin.id, "data", Some(&origin.data))?, origin.erasure.is_some())
    };
    Ok(Object::default().optional_json("data", data).flag("erased", is_erased))
}

fn tainting(state: &AssetState) -> Vec<TransactionId> {
    let frozen = state.frozen_parents.iter().map(|parent| parent.asset_id);
    frozen.chain(state.withdrawn_parents.iter().copied()).collect()
}

pub(super) fn shown_custodian(
    call: &Call<'_>,
    custodian: Option<PublicKey>,
) -> Result<Object, Rejection> {
    let Some(key) = custodian else { return Ok(Object::default()) };
    let name = call.service.directory.names(call, &[key])?.remove(&key);
    Ok(Object::default()
        .optional_text("custodian", name)
        .text("custodian_address", &address_of(&key)))
}
