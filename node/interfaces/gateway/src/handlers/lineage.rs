//! What was made from an asset, and what it was made from.

use cairn_client::{
    Decimals, Page, PublicKey,
    api::{Holder, registers::Relative},
    keys::address_of,
};

use super::{Answer, assets::shown_custodian, first_page};
use crate::{
    call::Call,
    rejection::Rejection,
    reply::{Object, Reply},
};

pub(crate) fn descendants(call: &Call<'_>) -> Answer {
    let (id, home) = call.current_asset()?;
    if home.shards().is_some() {
        return rows(call, &home.all_descendants(&id)?, None);
    }
    let Page { items, next_cursor, .. } = first_page(home.descendants(&id, call.current_query()?))?;
    rows(call, &items, next_cursor)
}

pub(crate) fn ancestors(call: &Call<'_>) -> Answer {
    let (id, home) = call.current_asset()?;
    if home.shards().is_some() {
        return rows(call, &home.all_ancestors(&id)?, None);
    }
    let Page { items, next_cursor, .. } = first_page(home.ancestors(&id, call.current_query()?))?;
    rows(call, &items, next_cursor)
}

fn rows(call: &Call<'_>, relatives: &[Relative], next: Option<String>) -> Answer {
    let keys_of = |holder: &Holder| {
        Vec::<PublicKey>::from_iter(holder.public_keys.iter().filter_map(|key| key.parse().ok()))
    };
    let owners =
        relatives.iter().flat_map(|it| it.holders.iter().chain(&it.used_by)).flat_map(keys_of);
    let names = call.service.directory.names(call, &Vec::from_iter(owners))?;
    let holder = |holder: &Holder, scale: Decimals| {
        let keys = keys_of(holder);
        Object::default()
            .text("amount", &scale.text(&holder.amount))
            .texts(
                "accounts",
                &Vec::from_iter(keys.iter().filter_map(|key| names.get(key).cloned())),
            )
            .texts("addresses", &Vec::from_iter(keys.iter().map(address_of)))
    };
    let row = |relative: &Relative| -> Result<Object, Rejection> {
        let Relative { asset, state, holders, used_by, .. } = relative;
        Ok(Object::default()
            .text("asset_id", &asset.id)
            .optional_text("class", asset.class.as_ref().map(|class| class.name.clone()))
            .status(relative.status)
            .optional_text("recall", state.recall.map(|lot| lot.to_string()))
            .optional_json("data", asset.data.as_ref().map(|data| data.get().to_owned()))
            .flag("erased", asset.erased.is_some())
            .ids("parents", &asset.parents)
            .list("holders", holders.iter().map(|held| holder(held, state.decimals)).collect())
            .flag("more_holders", !relative.holders_complete)
            .list("used_by", used_by.iter().map(|used| holder(used, state.decimals)).collect())
            .flag("more_used_by", relative.more_used_by)
            .and(shown_custodian(call, relative.custodian)?))
    };
    Ok(Reply::page(relatives.iter().map(row).collect::<Result<_, _>>()?, next))
}
