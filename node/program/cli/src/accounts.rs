//! `cairn balance`, `cairn statement`, `cairn asset holders` and `cairn asset supply`.

mod shards;
mod sheet;
pub(super) mod statement;

use std::{collections::BTreeSet, thread, time::Duration};

use cairn_accounts::csv::{amount_cells, line};
use cairn_base::{
    clock::unix_ms,
    exit::{ExitCode, Failure},
};
use cairn_client::{
    Decimals, ErrorCode, Height, Pages, PublicKey, Query, TransactionId,
    api::accounts::{BalanceEntry, Cutoff, Holding, Supply, SupplyAt},
};
use clap::Args;
use serde_json::{Value, json};

use self::sheet::Sheet;
use crate::{
    asset::{Caveats, signers},
    certified::ReadSource,
    console::print::Printed,
    context::{
        Context,
        client::{Client, failure},
        dates::{self, Moment},
        ledgers::Ledgers,
        names::{self, AssetName},
        profile::Signer,
        scales::{Scales, marked},
    },
};

const PAGE_ROWS: u64 = 1000;
const BALANCE_HEAD: [&str; 6] = ["asset", "own", "joint", "escrow_in", "escrow_out", "asset_id"];
const HOLDERS_HEAD: [&str; 3] = ["amount", "held", "holder"];

#[derive(Debug, Args)]
pub(super) struct BalanceArguments {
    #[command(flatten)]
    account: Account,
    #[command(flatten)]
    when: When,
}

/// The arguments of `cairn asset holders` and `cairn asset supply`.
#[derive(Debug, Args)]
pub(super) struct AssetArguments {
    /// The asset: its id, a name such as diamond/A-17, or the name of a class that has only one asset
    asset: AssetName,
    #[command(flatten)]
    when: When,
    #[command(flatten)]
    source: ReadSource,
}

#[derive(Debug, Args)]
struct Account {
    /// Public key or name of the owner [default: the public key of --key]
    #[arg(long, value_name = "PUBLICKEY", value_parser = names::key)]
    owner: Option<PublicKey>,
    /// Only this asset: its id, a name such as diamond/A-17, or the name of a class that has only one asset
    #[arg(long)]
    asset: Option<AssetName>,
    #[command(flatten)]
    signer: Signer,
    #[command(flatten)]
    source: ReadSource,
}

#[derive(Debug, Args)]
struct When {
    /// The state at this moment, or at the end of this day; without a zone, the time is in UTC [default: now]
    #[arg(long, value_name = "DATE", value_parser = dates::moment, conflicts_with = "as_of")]
    at: Option<Moment>,
    /// The state after the block at this height
    #[arg(long, value_name = "HEIGHT")]
    as_of: Option<u64>,
}

pub(super) fn balance(
    BalanceArguments { account, when }: &BalanceArguments,
    context: &Context,
) -> Result<Printed, Failure> {
    let (ledgers, owner) = account.open(context)?;
    if when.merges(&ledgers) {
        return shards::balance(&ledgers.parts(account.asset.as_ref())?, (owner, when), context);
    }
    let (client, query) = account.on_one(&ledgers, "--as-of")?;
    client.library().check_no_other_shards().map_err(failure)?;
    // The head of a statement has the height of a date, and whether it is final.
    let first = when.select(query.clone().page_size(1), "--at");
    let needs_blocks = std::cell::Cell::new(false);
    let statement = when_indexed(|| {
        let statement = client.library().account_statement(&owner, first.clone());
        statement.inspect_err(|error| needs_blocks.set(error.is_pruned()))
    });
    let advice = "cairn asset list shows what a key owns without old blocks, also with --certified";
    let cutoff =
        statement.map_err(|it| if needs_blocks.get() { it.advise(advice) } else { it })?.cutoff;
    explain(cutoff, when.last_ms());

    let mut sheet = Sheet::new(&client, context, &BALANCE_HEAD);
    let pages = || balances(&client, &owner, query.clone().as_of(cutoff.as_of));
    let asset_of = |entry: &BalanceEntry| Some(entry.balance.asset_id);
    sheet.add(pages, asset_of, |sheet, entry: &BalanceEntry| {
        let balance = &entry.balance;
        note_stop(entry, &balance.asset_id, when);
        let name = sheet.asset_name(&balance.asset_id, balance.home)?;
        let id = balance.asset_id.to_string();
        let cells = [&[name][..], &amount_cells(balance.amounts, entry.decimals), &[id]].concat();
        Ok((cells, merged([json!({ "owner": owner }), json!(entry), json!(cutoff)])))
    })?;
    sheet.flush().map(|()| Printed::nothing())
}

/// The balances of a key, with their decimals.
fn balances(client: &Client, owner: &PublicKey, query: Query) -> Pages<BalanceEntry> {
    client.library().pages(&format!("/api/v2/accounts/{owner}/balances"), query)
}

/// Says on stderr that the owner cannot pay with a present balance.
fn note_stop(entry: &BalanceEntry, asset: &TransactionId, when: &When) {
    if when.at.is_some() || when.as_of.is_some() {
        return;
    }
    if let Some(freeze) = entry.frozen_by {
        note!("the shares of asset {asset} are frozen: cairn tx show {freeze} says why");
    }
    if let Some(ms) = entry.expires_ms.filter(|it| *it <= unix_ms()) {
        note!("the shares of asset {asset} have expired at {}", dates::utc(ms));
    }
}

pub(super) fn holders(arguments: &AssetArguments, context: &Context) -> Result<Printed, Failure> {
    let ledgers = arguments.open(context)?;
    if arguments.when.merges(&ledgers) {
        return shards::holders(&ledgers.parts(Some(&arguments.asset))?, &arguments.when, context);
    }
    let (client, SupplyAt { cutoff, supply }) = arguments.supply(&ledgers)?;
    let decimals = Scales::on(&client)?.of_asset(&supply.asset_id)?;
    let mut sheet = Sheet::new(&client, context, &HOLDERS_HEAD);
    let query = Query::new().as_of(cutoff.as_of).page_size(PAGE_ROWS);
    let mut owners = BTreeSet::new();
    sheet.add(
        || client.library().holders(&supply.asset_id, query.clone()),
        |_| None,
        |_, holding| {
            arguments.when.add_owners(&mut owners, holding);
            Ok((
                holding_cells(holding, decimals),
                marked(merged([json!(holding), json!(cutoff)]), decimals),
            ))
        },
    )?;
    sheet.flush()?;
    Caveats::note_frozen_owners(&client, &supply.asset_id, &owners).map(|()| Printed::nothing())
}

fn holding_cells(holding: &Holding, decimals: Decimals) -> Vec<String> {
    let Holding { public_keys, signatures, escrow_receiver, amount, .. } = holding;
    let keys = public_keys.iter().filter(|key| Some(**key) != *escrow_receiver);
    let keys = keys.map(names::shown).collect::<Vec<_>>().join(", ");
    let (held, holder) = match (escrow_receiver, public_keys.len()) {
        (Some(receiver), _) => {
            ("in escrow".to_owned(), format!("from {keys} for {}", names::shown(receiver)))
        }
        (None, 1) => ("alone".to_owned(), keys),
        (None, all) => (format!("jointly, {signatures} of {all}"), keys),
    };
    vec![decimals.text(amount), held, holder]
}

pub(super) fn supply(arguments: &AssetArguments, context: &Context) -> Result<Printed, Failure> {
    let ledgers = arguments.open(context)?;
    let (client, (supply, json)) = if arguments.when.merges(&ledgers) {
        let parts = ledgers.parts(Some(&arguments.asset))?;
        (parts[0].client.clone(), shards::supply(&parts, &arguments.when)?)
    } else {
        let (client, answer) = arguments.supply(&ledgers)?;
        (client, (answer.supply, json!(answer)))
    };
    let decimals = Scales::on(&client)?.of_asset(&supply.asset_id)?;
    let Supply { asset_id, issued, retired, circulating, holders, moved_out, moved_in, .. } =
        supply;
    let mut fields = vec![
        ("asset_id", asset_id.to_string()),
        ("issued", decimals.text(issued)),
        ("retired", decimals.text(retired)),
        ("circulating", decimals.text(circulating)),
        ("holders", holders.to_string()),
    ];
    if (moved_out, moved_in) != (0, 0) {
        fields.extend([
            ("moved_out", decimals.text(moved_out)),
            ("moved_in", decimals.text(moved_in)),
        ]);
    }
    if let (Some(by_owners), Some(withdrawn @ 1..)) = (supply.retired_by_owners, supply.withdrawn) {
        let parts = [
            ("retired_by_owners", decimals.text(by_owners)),
            ("withdrawn", decimals.text(withdrawn)),
        ];
        // The columns of a file stay, and a person sees no sum that overstates what was retired.
        if context.is_csv {
            fields.extend(parts);
        } else {
            let [(_, retired), withdrawn] = parts;
            fields.splice(2..=2, [("retired", retired), withdrawn]);
        }
    }
    if !context.is_csv {
        return Ok(Printed::fields(&fields, marked(json, decimals)));
    }
    let (head, cells): (Vec<_>, Vec<_>) = fields.into_iter().unzip();
    Ok(Printed { table: line(&head) + &line(&cells), json: None })
}

/// Repeats a call while the validators build their index of accounts. The client reports the progress.
pub(super) fn when_indexed<T>(
    mut call: impl FnMut() -> cairn_client::Result<T>,
) -> Result<T, Failure> {
    loop {
        match call() {
            Err(error) if error.code() == Some(&ErrorCode::IndexBehind) => {
                thread::sleep(Duration::from_secs(1))
            }
            answer => return answer.map_err(failure),
        }
    }
}

impl AssetArguments {
    /// The ledgers. It says on stderr what stops the asset now.
    fn open(&self, context: &Context) -> Result<Ledgers, Failure> {
        let ledgers = self.source.ledgers(context, Ledgers::reading)?;
        let home = ledgers.home(&self.asset)?;
        let id = self.asset.resolve(&home)?;
        if home.check_asset(&id).is_ok() {
            Caveats::note_stops(&home, &id);
        }
        Ok(ledgers)
    }

    fn supply(&self, ledgers: &Ledgers) -> Result<(Client, SupplyAt), Failure> {
        let client = ledgers.only("--as-of")?;
        let asset = self.asset.resolve(&client)?;
        let query = self.when.select(Query::new(), "--at");
        let supply = when_indexed(|| client.library().supply(&asset, query.clone()))?;
        explain(supply.cutoff, self.when.last_ms());
        Ok((client, supply))
    }
}

impl Account {
    /// The ledgers, and the owner.
    fn open(&self, context: &Context) -> Result<(Ledgers, PublicKey), Failure> {
        let owner = match self.owner {
            Some(owner) => owner,
            None => match &signers(&self.signer, context)
                .map_err(|it| it.advise("or name the account with --owner"))?[..]
            {
                [only] => only.public(),
                _ => {
                    return Err(Failure::new(
                        ExitCode::Usage,
                        "an account has one key: name it with --owner",
                    ));
                }
            },
        };
        Ok((self.source.ledgers(context, Ledgers::reading)?, owner))
    }

    /// The only ledger, and a query for the asset.
    fn on_one(&self, ledgers: &Ledgers, subject: &str) -> Result<(Client, Query), Failure> {
        let client = ledgers.only(subject)?;
        let mut query = Query::new().page_size(PAGE_ROWS);
        if let Some(asset) = &self.asset {
            query = query.asset(&asset.resolve(&client)?);
        }
        Ok((client, query))
    }
}

impl When {
    /// Collects the keys to check for a freeze, which says nothing about the past.
    fn add_owners(&self, owners: &mut BTreeSet<PublicKey>, holding: &Holding) {
        if self.at.is_none() && self.as_of.is_none() && owners.len() < PAGE_ROWS as usize {
            owners.extend(&holding.public_keys);
        }
    }

    /// A height has a meaning on one shard only.
    fn merges(&self, ledgers: &Ledgers) -> bool {
        ledgers.shards().is_some() && self.as_of.is_none()
    }

    fn select(&self, query: Query, flag: &str) -> Query {
        match (self.at, self.as_of) {
            (Some(at), _) => {
                at.note_zone(flag);
                query.until_ms(at.end_ms() - 1)
            }
            (None, Some(height)) => query.as_of(Height(height)),
            (None, None) => query,
        }
    }

    fn last_ms(&self) -> Option<u64> {
        self.at.map(|at| at.end_ms() - 1)
    }
}

/// Names the height of the answer on stderr.
fn explain(Cutoff { as_of, is_final }: Cutoff, date_ms: Option<u64>) {
    match date_ms.filter(|_| !is_final) {
        None => note!("as of block {as_of}"),
        Some(end) if end > unix_ms() => {
            note!("as of block {as_of}, and not final: {} is in the future", dates::utc(end))
        }
        Some(end) => note!(
            "as of block {as_of}, and not final until there is a block after {}",
            dates::utc(end)
        ),
    }
}

/// One JSON object with the members of several.
fn merged<const N: usize>(objects: [Value; N]) -> Value {
    Value::Object(objects.iter().filter_map(Value::as_object).flat_map(Clone::clone).collect())
}
