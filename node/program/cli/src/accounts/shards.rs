//! Balances, holders and supply as sums over shards. Nothing is printed before every shard has answered.

use std::{
    array,
    collections::{BTreeMap, BTreeSet},
};

use cairn_accounts::csv::amount_cells;
use cairn_base::exit::Failure;
use cairn_client::{
    PublicKey, Query,
    api::accounts::{Amounts, Balance, BalanceEntry, Cutoff, Holding, Supply, SupplyAt},
};
use cairn_ledger::link::LinkState;
use serde_json::{Value, json};

use super::{
    BALANCE_HEAD, HOLDERS_HEAD, PAGE_ROWS, When, balances, holding_cells, merged, note_stop,
    sheet::{Sheet, name_on},
    when_indexed,
};
use crate::{
    asset::Caveats,
    console::{
        Output,
        print::{Printed, harmless},
    },
    context::{
        Context,
        ledgers::Part,
        scales::{Scales, marked},
    },
};

/// A shard, and the height at which it is read.
struct Pinned<'a> {
    part: &'a Part,
    cutoff: Cutoff,
}

pub(super) fn balance(
    parts: &[Part],
    (owner, when): (PublicKey, &When),
    context: &Context,
) -> Result<Printed, Failure> {
    let shards = pin(parts, when)?;
    let mut assets = BTreeMap::new();
    for (index, shard @ Pinned { part: Part { client, asset, .. }, .. }) in
        shards.iter().enumerate()
    {
        let query = asset.iter().fold(shard.query().page_size(PAGE_ROWS), Query::asset);
        let all: Vec<BalanceEntry> =
            when_indexed(|| balances(client, &owner, query.clone()).items().collect())?;
        for listed @ BalanceEntry {
            balance: Balance { asset_id, home, amounts }, decimals, ..
        } in all
        {
            // A transaction that names no chain can create an asset with its id on each shard.
            let (home, id) = client.at_home(asset_id, home);
            note_stop(&listed, &id, when);
            let entry =
                assets.entry((id, home.library().shard_name().unwrap_or_default().to_owned()));
            entry.or_insert_with(|| (home, vec![Amounts::default(); shards.len()], decimals)).1
                [index] = amounts;
        }
    }
    let head = [&BALANCE_HEAD[..], &["home_shard"]].concat();
    let mut sheet = Sheet::new(&parts[0].client, context, &head);
    let mut read_names = BTreeMap::new();
    for Part { client, .. } in parts {
        let shard = client.library().shard_name().unwrap_or_default();
        let own = assets.keys().filter(|(_, home)| home == shard).map(|(id, _)| *id);
        read_names.insert(shard, sheet.read_names(client, own));
    }
    for ((id, home_shard), (home, amounts, decimals)) in assets {
        let name = match read_names.get(home_shard.as_str()).and_then(|names| names.get(&id)) {
            Some(name) => name.clone(),
            None if context.output == Output::Json => String::new(),
            None => name_on(&home, &id)?,
        };
        let column = |at: usize| {
            amounts.iter().map(|it| <[i128; 4]>::from(*it)[at]).fold(0, i128::saturating_add)
        };
        let sum = Amounts::from(array::from_fn::<_, 4, _>(column));
        let each =
            Value::from_iter(shards.iter().zip(&amounts).map(|(shard, it)| shard.with(json!(it))));
        let cells =
            [&[name][..], &amount_cells(sum, decimals), &[id.to_string(), home_shard.clone()]]
                .concat();
        sheet.push((
            cells,
            merged([
                json!({ "owner": owner, "asset_id": id, "home_shard": home_shard, "shards": each }),
                marked(json!(sum), decimals),
            ]),
        ))?;
    }
    sheet.flush().map(|()| Printed::nothing())
}

pub(super) fn holders(parts: &[Part], when: &When, context: &Context) -> Result<Printed, Failure> {
    let Part { client: home, asset, .. } = &parts[0];
    let decimals = asset.map(|id| Scales::on(home)?.of_asset(&id)).transpose()?.unwrap_or_default();
    let mut sheet = Sheet::new(home, context, &HOLDERS_HEAD);
    let mut owners = BTreeSet::new();
    for (holding, each) in holdings(&pin(parts, when)?)? {
        when.add_owners(&mut owners, &holding);
        sheet.push((
            holding_cells(&holding, decimals),
            merged([marked(json!(holding), decimals), json!({ "shards": each })]),
        ))?;
    }
    sheet.flush()?;
    asset.iter().try_for_each(|id| Caveats::note_frozen_owners(home, id, &owners))?;
    Ok(Printed::nothing())
}

/// The sums, and their JSON with the supply of each shard.
pub(super) fn supply(parts: &[Part], when: &When) -> Result<(Supply, Value), Failure> {
    let shards = pin(parts, when)?;
    let mut all = Vec::new();
    for (shard, asset) in shards.iter().filter_map(|it| Some((it, it.part.asset?))) {
        let SupplyAt { supply, .. } =
            when_indexed(|| shard.part.client.library().supply(&asset, shard.query()))?;
        all.push(supply);
    }
    let total = |of: fn(&Supply) -> u128| all.iter().map(of).fold(0, u128::saturating_add);
    let sum = Supply {
        issued: total(|it| it.issued),
        retired: total(|it| it.retired),
        retired_by_owners: all.iter().map(|it| it.retired_by_owners).sum(),
        withdrawn: all.iter().map(|it| it.withdrawn).sum(),
        circulating: total(|it| it.circulating),
        moved_out: total(|it| it.moved_out),
        moved_in: total(|it| it.moved_in),
        // A holder can be on several shards.
        holders: if all.len() == 1 { all[0].holders } else { holdings(&shards)?.len() as u64 },
        ..all[0]
    };
    let each = Value::from_iter(shards.iter().zip(&all).map(|(shard, it)| shard.with(json!(it))));
    Ok((sum, merged([json!(sum), json!({ "shards": each })])))
}

/// Each holder with its sum, and with its amount on each shard.
fn holdings(shards: &[Pinned<'_>]) -> Result<Vec<(Holding, Vec<Value>)>, Failure> {
    let mut all = BTreeMap::new();
    for (shard, asset) in shards.iter().filter_map(|it| Some((it, it.part.asset?))) {
        let pages =
            || shard.part.client.library().holders(&asset, shard.query().page_size(PAGE_ROWS));
        for holding in when_indexed::<Vec<_>>(|| pages().items().collect())? {
            let holder = (holding.public_keys.clone(), holding.signatures, holding.escrow_receiver);
            let amount = holding.amount;
            let (sum, each) =
                all.entry(holder).or_insert((Holding { amount: 0, ..holding }, Vec::new()));
            sum.amount = sum.amount.saturating_add(amount);
            each.push(shard.with(json!({ "amount": amount.to_string() })));
        }
    }
    Ok(all.into_values().collect())
}

/// Fixes the heights, and says on stderr what the sums mean.
fn pin<'a>(parts: &'a [Part], when: &When) -> Result<Vec<Pinned<'a>>, Failure> {
    let dated = when.select(Query::new().page_size(1), "--at");
    let mut shards = Vec::new();
    let any_key = cairn_client::keys::generate().public();
    for (part, (name, height)) in parts.iter().filter_map(|it| Some((it, it.shard.as_ref()?))) {
        let client = part.client.library();
        let query = if when.at.is_some() { dated.clone() } else { dated.clone().as_of(*height) };
        // The head of a statement has the height of a date, and whether it is final.
        let cutoff = when_indexed(|| client.account_statement(&any_key, query.clone()))?.cutoff;
        let links = client.links().map(|it| it.links).unwrap_or_default();
        let open = links.iter().fold(0, |sum, it| sum + it.status.open_moves);
        for link in links.iter().map(|it| &it.link).filter(|it| it.state == LinkState::Frozen) {
            let other = harmless(&link.name);
            note!(
                "warning: the link from {name} to {other} is frozen, so shares may be lost or exist twice: see cairn link check {other} --shard {name}"
            );
        }
        let remark = match when.at {
            Some(_) if !cutoff.is_final => ", and not final until it has a later block".to_owned(),
            None if open > 0 => format!(
                "; the shares of {open} moves from there may be on no shard: see cairn move list"
            ),
            _ => String::new(),
        };
        note!("as of block {} of {name}{remark}", cutoff.as_of);
        shards.push(Pinned { part, cutoff });
    }
    Ok(shards)
}

impl Pinned<'_> {
    fn query(&self) -> Query {
        Query::new().as_of(self.cutoff.as_of)
    }

    /// An answer with the name and the height of the shard.
    fn with(&self, answer: Value) -> Value {
        merged([
            json!({ "shard": self.part.client.library().shard_name() }),
            json!(self.cutoff),
            answer,
        ])
    }
}
