//! Reads of assets.

use super::{Answer, has_passed, opening::opened, records};
use crate::{
    call::Call,
    reply::{Object, Reply},
};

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
