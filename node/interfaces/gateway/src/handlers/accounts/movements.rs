//! Pages of the feed. The index says which rows they have, and the ledger gives their names and metadata.

mod sums;

use std::{collections::HashMap, sync::Arc};

use cairn_api::pages::parse_moment;
use cairn_client::{
    ErrorCode, Parsed, PublicKey, ReaderKeys, TransactionId,
    api::accounts::Amounts,
    keys::{address_of, parse_key},
};

pub(crate) use self::sums::sums;
use super::{Answer, PAGE_SIZE, is_final, limit, until_ms};
use crate::{
    accounts::check_name,
    call::Call,
    directory::Scope,
    feed::{
        Facet, Found, Metadata, Row, Selection, View, has_own_reference, readers_in, transactions,
    },
    grants::{Mention, Role},
    rejection::{ACCOUNT_UNKNOWN, LEDGER_UNAVAILABLE, Rejection},
    reply::{Object, Reply},
};

/// The transactions of so many rows are in memory together.
const ROWS_AT_ONCE: usize = 100;

/// A page ends once its metadata has so many bytes.
const PAGE_BYTES: usize = 1 << 20;

type Names = HashMap<PublicKey, String>;

#[derive(Default)]
struct Items {
    shown: Vec<Object>,
    /// The size of their metadata.
    bytes: usize,
    /// Whether a search has passed over a sealed reference.
    has_unseen: bool,
}

pub(crate) fn list(call: &Call<'_>) -> Answer {
    let limit = limit(call)?.unwrap_or(PAGE_SIZE);
    let is_final = until_ms(call)?.map(|time_ms| is_final(call.ledger, time_ms)).transpose()?;
    let (view, selection) = select(call)?;
    let (mut cursor, restored) = match call.parameters.text("cursor") {
        Some(text) => view.resume(text, call.ledger.all(), call.parameters.has("rewind"))?,
        None => (view.start(), Vec::new()),
    };
    cursor.keep_to(&selection, call.parameters.text("selection"))?;
    let erased = call.service.directory.check_whole(call, &selection.scopes)?;
    let mut items = Items { has_unseen: has_unseen(call, &view, &selection)?, ..Items::default() };
    let mut has_ended = false;
    while !has_ended
        && items.shown.len() < limit
        && items.bytes < PAGE_BYTES
        && !call.end.has_come()
    {
        let most = ROWS_AT_ONCE.min(limit - items.shown.len());
        let mut rows = Vec::new();
        has_ended = view.walk(&selection, &mut cursor, &mut |found| {
            let has_room = rows.len() < most;
            rows.extend(has_room.then_some(found));
            Ok(has_room)
        })?;
        add_items(call, &rows, &mut items)?;
    }
    let mut page = Object::default()
        .list("items", items.shown)
        .optional_text("next", (!has_ended).then(|| cursor.to_string()))
        .text("cursor", &cursor)
        .optional_json("final", is_final.map(|it| it.to_string()))
        .optional_json("erased_names", erased)
        .flag("unseen", items.has_unseen);
    if !restored.is_empty() {
        let shown = restored.into_iter().map(|it| {
            Object::default().optional_text("shard", it.shard).json("height", &it.height)
        });
        page = page.list("restored", shown.collect());
    }
    Ok(Reply::of(page))
}

/// The present feed, and the rows that the parameters and the grants select.
fn select<'a>(call: &'a Call<'_>) -> Result<(Arc<View>, Selection<'a>), Rejection> {
    let parameters = &call.parameters;
    let since = parameters.text("since").map(|text| parse_moment("since", text, None));
    let since_ms = since.transpose()?.map_or(0, |moment| moment.first_ms);
    let until_ms = until_ms(call)?.unwrap_or(u64::MAX);
    if since_ms > until_ms {
        return Err(invalid("until", "must not be before `since`"));
    }
    let scopes = scopes(call)?;
    let counterparty = counterparty(call)?;
    let asset = parameters.has("asset").then(|| call.asset(parameters)).transpose()?;
    let asset = asset.map(|(id, _)| id);
    let facet = parameters.text("reference").map(Facet::Reference);
    let facet = facet.or(counterparty.map(Facet::Counterparty)).or(asset.map(Facet::Asset));
    // Later pages keep to the moment of the first, or go on with what is opened later.
    if !parameters.has("cursor") {
        call.service.directory.check_whole(call, &scopes)?;
    }
    let view = call.service.feed.current()?;
    if let Some(name) = parameters.text("account")
        && !view.has_account(&call.service.accounts.public_key(name))?
    {
        let why = "the feed has only opened accounts: open this one with POST /v1/accounts";
        return Err(Rejection::own(ACCOUNT_UNKNOWN, why).in_field("account"));
    }
    let facet = facet.unwrap_or(Facet::All);
    Ok((view, Selection { scopes, facet, asset, counterparty, since_ms, until_ms }))
}

/// The accounts of the credential's grants, as far as `account` or `prefix` has them.
fn scopes(call: &Call<'_>) -> Result<Vec<Scope>, Rejection> {
    let is_prefix = |text: &str| text.strip_suffix(':').is_some_and(|it| check_name(it).is_ok());
    let wanted = match (call.parameters.text("account"), call.parameters.text("prefix")) {
        (Some(_), Some(_)) => return Err(invalid("prefix", "cannot be given with `account`")),
        (_, Some(prefix)) if !is_prefix(prefix) => {
            return Err(invalid("prefix", "must end with `:`, such as `customers:`"));
        }
        (account, prefix) => account.or(prefix).unwrap_or_default(),
    };
    let scopes = call.scopes(wanted);
    if scopes.is_empty() {
        let why = "has none of the `accounts` of this credential's grant";
        return Err(Rejection::at("prefix", ErrorCode::Forbidden, why));
    }
    Ok(scopes)
}

fn counterparty(call: &Call<'_>) -> Result<Option<PublicKey>, Rejection> {
    const ADDRESS: &str = "counterparty_address";
    match (call.parameters.text("counterparty"), call.parameters.text(ADDRESS)) {
        (Some(_), Some(_)) => Err(invalid(ADDRESS, "cannot be given with `counterparty`")),
        (Some(name), None) => Ok(Some(call.service.accounts.public_key(name))),
        (None, address) => {
            let key = address.map(parse_key).transpose();
            key.map_err(|error| invalid(ADDRESS, &format!("is invalid: {error}")))
        }
    }
}

/// Whether a search by reference passes over sealed references that the credential may be unable to open.
fn has_unseen(call: &Call<'_>, view: &View, selection: &Selection<'_>) -> Result<bool, Rejection> {
    if !matches!(selection.facet, Facet::Reference(_)) {
        return Ok(false);
    }
    let facet = if may_unseal(call, None, None) { Facet::Closed } else { Facet::Sealed };
    let sealed = Selection { facet, ..selection.clone() };
    Ok(!view.walk(&sealed, &mut view.start(), &mut |_| Ok(false))?)
}

/// Whether one grant has both accounts, and may open what is sealed for the reader. `None` stands for every account.
fn may_unseal(call: &Call<'_>, account: Option<&str>, reader: Option<&str>) -> bool {
    let mention = |role, name| Mention { field: String::new(), role, name };
    let reader = mention(Role::Reader, reader);
    let holder = mention(account.map_or(Role::AllHolders, |_| Role::Holder), account);
    call.authorize_also(&[holder, reader]).is_ok()
}

fn add_items(call: &Call<'_>, rows: &[Found], items: &mut Items) -> Result<(), Rejection> {
    let mut read = HashMap::<TransactionId, Parsed>::new();
    for (at, shard) in call.ledger.all().iter().enumerate() {
        let of_shard = rows.iter().filter(|found| found.shard == at);
        let ids = Vec::from_iter(of_shard.flat_map(|found| sources(&found.row)));
        read.extend(transactions(shard, &ids)?);
    }
    let mut keys = Vec::from_iter(read.values().flat_map(readers_in));
    for Found { row, .. } in rows {
        keys.push(row.account);
        keys.extend(&row.counterparties);
    }
    let names = call.service.directory.names(call, &keys)?;
    let unnamed =
        rows.iter().map(|found| &found.row.account).filter(|key| !names.contains_key(key));
    let unnamed = Vec::from_iter(unnamed);
    if !unnamed.is_empty() {
        let remnants = call.service.directory.remnants(call)?;
        if !unnamed.into_iter().all(|key| remnants.has(key)) {
            let why = "a validator lacks the name of an account: repeat the request";
            return Err(Rejection::own(LEDGER_UNAVAILABLE, why));
        }
    }
    for found in rows {
        let transaction = &read[&found.row.transaction];
        let account = names.get(&found.row.account).map(String::as_str);
        let open =
            |it: &Parsed| Metadata::opened(it, reader_keys(call, account, it, &names).as_ref());
        let mut metadata = open(transaction);
        if !found.row.origins.is_empty() {
            let source = sources(&found.row).map(|id| &read[&id]).find(|it| has_own_reference(it));
            metadata.reference = source.and_then(|it| open(it).reference);
        }
        // The ledger decides, because the reference may be erased by now, or sealed against this credential.
        let wanted = call.parameters.text("reference");
        if wanted.is_none() || wanted == metadata.reference.as_deref() {
            items.bytes += metadata.json.as_ref().map_or(0, String::len);
            let shard = call.ledger.all()[found.shard].shard_name().map(str::to_owned);
            let shown = item(found, transaction, &names)
                .optional_text("shard", shard)
                .optional_text("reference", metadata.reference)
                .optional_json("metadata", metadata.json)
                .flag("erased", transaction.mark().is_some());
            items.shown.push(shown);
        } else {
            // The name of its reader may be erased by now.
            items.has_unseen |= found.row.is_sealed;
        }
    }
    Ok(())
}

/// The transactions that may have the reference of a row, the nearest first.
fn sources(row: &Row) -> impl Iterator<Item = TransactionId> {
    [row.transaction].into_iter().chain(row.origins.iter().copied())
}

/// The keys of the own readers of a transaction, as far as the credential may use them.
fn reader_keys(
    call: &Call<'_>,
    account: Option<&str>,
    transaction: &Parsed,
    names: &Names,
) -> Option<ReaderKeys> {
    let mut keys = None;
    for reader in readers_in(transaction).iter().filter_map(|key| names.get(key)) {
        if may_unseal(call, account, Some(reader)) {
            keys.get_or_insert_with(ReaderKeys::default)
                .extend(call.service.accounts.reader_keys(reader));
        }
    }
    keys
}

fn item(Found { position, row, .. }: &Found, transaction: &Parsed, names: &Names) -> Object {
    let Amounts { own, joint, escrow_in, escrow_out } = row.net;
    let unless_zero = |shares: i128| (shares != 0).then(|| row.decimals.text(shares));
    let hold = match transaction.inputs() {
        _ if escrow_in > 0 || escrow_out > 0 => Some(row.transaction),
        [only] if escrow_in < 0 || escrow_out < 0 => only.spends.map(|spent| spent.transaction),
        _ => None,
    };
    // After a restore, the same transaction can be committed again, at a later time.
    let id = format!(
        "{:.16}{:016x}{:012x}{:04x}",
        row.transaction.to_string(),
        position.account,
        position.time_ms,
        position.part
    );
    let name = names.get(&row.account);
    Object::default()
        .text("id", &id)
        .time("time", position.time_ms)
        .optional_text("account", name.cloned())
        .optional_text("account_address", name.is_none().then(|| address_of(&row.account)))
        .text("kind", &row.kind)
        .text("amount", &row.decimals.text(own))
        .optional_text("held", unless_zero(escrow_out))
        .optional_text("incoming", unless_zero(escrow_in))
        .optional_text("joint", unless_zero(joint))
        .text("asset_id", &row.asset)
        .list("counterparties", parties(&row.counterparties, names))
        .text("transaction_id", &row.transaction)
        .json("height", &row.height)
        .optional_text("refund_of", row.refund_of.map(|id| id.to_string()))
        .optional_text("hold_id", hold.map(|id| id.to_string()))
}

fn parties(keys: &[PublicKey], names: &Names) -> Vec<Object> {
    let party = |key| {
        Object::default()
            .text("address", &address_of(key))
            .optional_text("name", names.get(key).cloned())
    };
    keys.iter().map(party).collect()
}

fn invalid(parameter: &str, why: &str) -> Rejection {
    Rejection::at(parameter, ErrorCode::ParamInvalid, why)
}
