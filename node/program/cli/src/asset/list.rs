//! `cairn asset list`: what a key owns of each asset, alone, with others and in escrow.

use std::collections::BTreeMap;

use cairn_base::exit::Failure;
use cairn_client::{
    Condition, Decimals, ErrorCode, PublicKey, Query, Subject, TransactionId,
    api::{
        AssetKind, AssetOrigin, Output, OutputEscrow,
        accounts::{Amounts, Balance, BalanceEntry},
    },
    output_condition,
};
use cairn_tables::json::Json;
use clap::Args;
use serde::Deserialize;
use serde_json::json;

use super::{
    cells,
    show::signers_of,
    signers,
    stops::{self, Stops},
};
use crate::{
    certified::ReadSource,
    console::print::{Printed, Row, Rows},
    context::{
        Context,
        client::{Client, failure},
        ledgers::Ledgers,
        names,
        profile::Signer,
        scales::{Scales, marked},
    },
};

/// The rows of a page. A key with so many outputs is listed from its balances.
const PAGE_ROWS: usize = 1000;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Public key of the owner [default: the public key of --key]
    #[arg(long, value_name = "PUBLICKEY", value_parser = names::key)]
    owner: Option<PublicKey>,
    /// Only holdings of this class; `cairn query assets --class NAME` lists the assets of all owners
    #[arg(long, value_name = "NAME", value_parser = names::class)]
    class: Option<String>,
    /// Only holdings of assets whose CREATE this key has signed
    #[arg(long, value_name = "PUBLICKEY", value_parser = names::key)]
    issuer: Option<PublicKey>,
    #[command(flatten)]
    signer: Signer,
    #[command(flatten)]
    source: ReadSource,
}

/// The sum and the number of some outputs.
#[derive(Clone, Copy, Default)]
struct Total {
    amount: u128,
    outputs: u64,
}

/// The unspent outputs of one asset that list a key.
#[derive(Default)]
struct Holding {
    own: Total,
    /// By the description of the condition.
    joint: BTreeMap<String, (Condition, Total)>,
    /// By the description of the escrow.
    escrowed: BTreeMap<String, (OutputEscrow, Total)>,
    /// `None` from a validator without classes.
    origin: Option<AssetOrigin>,
    decimals: Decimals,
    /// Its id on the ledger that lists it.
    local: TransactionId,
    /// What keeps the owner from spending it.
    stops: Vec<&'static str>,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let ledgers = arguments.source.ledgers(context, Ledgers::reading)?;
    let owners = match arguments.owner {
        Some(owner) => vec![owner],
        None => signers(&arguments.signer, context)?.iter().map(|key| key.public()).collect(),
    };
    let rows =
        Rows::new(context.output, &["asset", "owner", "amount", "outputs", "class", "issued by"]);
    ledgers.print_each(None, rows, |part, rows| {
        let mut stops = Stops::on(&part.client);
        for owner in &owners {
            let mut held = holdings(&part.client, owner, arguments)?;
            // The API's `issuer` also selects by the signer of a further issue, and so parts of holdings.
            if let Some(key) = &arguments.issuer {
                held.retain(|_, it| {
                    it.origin.as_ref().is_some_and(|origin| origin.issuers.contains(key))
                });
            }
            add_stops(&mut held, &part.client, owner, &mut stops)?;
            if !rows
                .print(held.iter().map(|(asset, holding)| holding.row(asset, owner)).collect())?
            {
                break;
            }
        }
        Ok(())
    })
}

type Holdings = BTreeMap<TransactionId, Holding>;

fn add_stops(
    held: &mut Holdings,
    client: &Client,
    owner: &PublicKey,
    stops: &mut Stops<'_>,
) -> Result<(), Failure> {
    stops.prepare(owner, held.len())?;
    let mut frozen_in = BTreeMap::new();
    for holding in held.values_mut() {
        holding.stops = stops.of(&holding.local)?;
        let class = holding.origin.as_ref().and_then(|it| it.class.as_ref());
        let Some(name) = class.map(|it| &it.name).filter(|_| stops.is_possible()) else { continue };
        if !frozen_in.contains_key(name) {
            let freezes = client.library().freezes(name, Subject::Key(*owner));
            frozen_in.insert(name.clone(), freezes.map_err(failure)?.frozen);
        }
        holding.stops.extend(frozen_in[name].then_some("owner frozen"));
    }
    Ok(())
}

fn holdings(
    client: &Client,
    owner: &PublicKey,
    arguments: &Arguments,
) -> Result<Holdings, Failure> {
    let of_class = arguments.class.as_deref().into_iter().fold(Query::new(), Query::class);
    let of_class = of_class.page_size(PAGE_ROWS as u64);
    let mut held = Holdings::new();
    let scales = Scales::on(client)?;
    let mut outputs = unspent(client, of_class.clone().owner(owner), arguments);
    let first: Vec<_> =
        outputs.by_ref().take(PAGE_ROWS).collect::<Result<_, _>>().map_err(failure)?;
    // A node that prunes has no such balances.
    let has_origins = first.get(PAGE_ROWS - 1).is_some_and(|it| it.asset.is_some());
    match has_origins.then(|| from_balances(client, owner, of_class, &scales)) {
        Some(Ok(all)) => held = all,
        Some(Err(_)) | None => {
            add_outputs(&mut held, client, first.into_iter().map(Ok).chain(outputs), &scales)?
        }
    }
    // Only the home of an asset knows its issuers.
    if let Some(shards) = client.library().shards() {
        let origins = held.iter_mut().filter_map(|(id, it)| Some((id, it.origin.as_mut()?)));
        for (id, origin) in origins.filter(|(_, origin)| origin.home.is_some()) {
            match shards.home(id).and_then(|home| home.origin(id)) {
                Ok(found) => origin.issuers = found.issuers,
                Err(error) if arguments.issuer.is_some() => return Err(failure(error)),
                Err(_) => {}
            }
        }
    }
    Ok(held)
}

/// The unspent outputs of a query, with the origins of their assets if the node can read those.
fn unspent(
    client: &Client,
    query: Query,
    arguments: &Arguments,
) -> impl Iterator<Item = cairn_client::Result<Output>> + use<> {
    let query = query.spent(false);
    let read = |query| client.library().outputs(query).items().peekable();
    let mut outputs = read(query.clone().parameter("include", "asset"));
    let Some(Err(error)) = outputs.peek().filter(|_| arguments.issuer.is_none()) else {
        return outputs;
    };
    let is_pruned = error.needs_blocks();
    let is_backup_away = error.code() == Some(&ErrorCode::StoreUnavailable);
    if !is_pruned && !is_backup_away {
        return outputs;
    }
    let is_from_state = is_pruned && client.library().is_certified();
    let mut plain = read(if is_from_state { query.parameter("source", "state") } else { query });
    if (is_from_state || is_backup_away) && matches!(plain.peek(), Some(Err(_))) {
        return outputs;
    }
    if is_pruned {
        note!("old blocks are pruned, so classes and issuers are not shown");
    } else {
        note!("old blocks cannot be read now, so classes and issuers are not shown");
    }
    plain
}

/// The holdings of a key with many outputs. Only those that it shares with others need their outputs.
fn from_balances(
    client: &Client,
    owner: &PublicKey,
    query: Query,
    scales: &Scales<'_>,
) -> Result<Holdings, Failure> {
    #[derive(Deserialize)]
    struct Listed {
        #[serde(flatten)]
        entry: BalanceEntry,
        asset: Option<AssetOrigin>,
        outputs: Option<u64>,
    }
    let mut held = Holdings::new();
    let library = client.library();
    let path = format!("/api/v2/accounts/{owner}/balances");
    for page in library.pages::<Listed>(&path, query.parameter("include", "holding")) {
        let page = page.map_err(failure)?;
        for Listed { entry, asset: origin, outputs } in page.items {
            let outputs =
                outputs.ok_or_else(|| Failure::general("the node has not counted the outputs"))?;
            let Balance { asset_id, home, amounts } = entry.balance;
            if amounts == (Amounts { own: amounts.own, ..Amounts::default() }) {
                let own = Total { amount: amounts.own.unsigned_abs(), outputs };
                let holding = Holding {
                    own,
                    origin,
                    decimals: entry.decimals,
                    local: asset_id,
                    ..Holding::default()
                };
                held.insert(client.home_id(asset_id, home), holding);
                continue;
            }
            let query = Query::new().owner(owner).asset(&asset_id).spent(false).as_of(page.as_of);
            let query = query.parameter("include", "asset").page_size(PAGE_ROWS as u64);
            add_outputs(&mut held, client, library.outputs(query).items(), scales)?;
        }
    }
    Ok(held)
}

fn add_outputs(
    held: &mut Holdings,
    client: &Client,
    outputs: impl Iterator<Item = cairn_client::Result<Output>>,
    scales: &Scales<'_>,
) -> Result<(), Failure> {
    for output in outputs {
        let mut output = output.map_err(failure)?;
        let decimals = match &output.asset {
            Some(origin) if origin.kind != AssetKind::Asset => Decimals(0),
            Some(origin) => scales.of_class(origin.class.as_ref().map(|it| it.name.as_str()))?,
            None => scales.of_asset(&output.asset_id)?,
        };
        let local = output.asset_id;
        output.asset_id = client.home_id(output.asset_id, output.home);
        let invalid =
            || Failure::general(format!("{} lists an output that is invalid", client.url()));
        let holding = held.entry(output.asset_id).or_insert_with(|| Holding {
            decimals,
            local,
            ..Holding::default()
        });
        holding.add(output).ok_or_else(invalid)?;
    }
    Ok(())
}

impl Holding {
    /// `None` if the output is invalid.
    fn add(&mut self, output: Output) -> Option<()> {
        let total = if let Some(escrow) = output.escrow {
            let entry = self.escrowed.entry(cells::escrow(&json!({ "escrow": escrow }).into())?);
            &mut entry.or_insert((escrow, Total::default())).1
        } else if output.public_keys.len() == 1 {
            &mut self.own
        } else {
            let condition = output_condition(&output)?;
            &mut self.joint.entry(signers_of(&condition)).or_insert((condition, Total::default())).1
        };
        total.amount += u128::from(output.amount.parse::<u64>().ok()?);
        total.outputs += 1;
        self.origin = output.asset;
        Some(())
    }

    fn row(&self, asset: &TransactionId, owner: &PublicKey) -> Row {
        let origin = Json::from(json!(self.origin));
        let line = |owner: &str, Total { amount, outputs }: Total| {
            vec![
                asset.to_string(),
                owner.to_owned(),
                self.decimals.text(amount),
                outputs.to_string(),
                stops::marked(&self.stops, cells::class(&origin)),
                cells::keys(&origin["issuers"]),
            ]
        };
        let own = (self.own.outputs > 0).then(|| line(&owner.to_string(), self.own));
        let joint = self.joint.iter().map(|(owners, (_, total))| line(owners, *total));
        let escrowed = self.escrowed.iter().map(|(parties, (_, total))| line(parties, *total));
        let lines = own.into_iter().chain(joint).chain(escrowed).collect();
        let escrowed = self.escrowed.values().map(|(escrow, total)| {
            json!({ "escrow": escrow, "amount": total.amount.to_string(), "outputs": total.outputs })
        });
        let joint = self.joint.values().map(|(condition, total)| {
            json!({
                "public_keys": condition.keys(), "signatures": condition.signatures_needed(),
                "amount": total.amount.to_string(), "outputs": total.outputs,
            })
        });
        let mut json = json!({
            "asset_id": asset, "owner": owner, "amount": self.own.amount.to_string(),
            "outputs": self.own.outputs, "joint": joint.collect::<Vec<_>>(),
            "escrowed": escrowed.collect::<Vec<_>>(), "asset": self.origin,
        });
        if !self.stops.is_empty() {
            json["stops"] = json!(self.stops);
        }
        Row::lines(lines, &marked(json, self.decimals))
    }
}
