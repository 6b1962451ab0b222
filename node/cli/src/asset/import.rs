//! `cairn asset import`: creates an asset from each row of a table.

mod flags;
mod preview;

use std::{collections::BTreeMap, path::PathBuf};

use cairn_ledger::{
    signature::SigningKey,
    transaction::build::{self, Share},
};
use cairn_tables::{Asset, Doubts, Plan};
use clap::Args;
use sha2::{Digest, Sha256};

use self::flags::TableFlags;
use super::{json_text, recipient::Recipient, signers};
use crate::{
    Context,
    bulk::{Bulk, Item},
    client::{Client, text},
    interrupt::Interrupt,
    json::Json,
    number,
    print::{Printed, Row, Rows, cell, harmless},
    profile::{Connection, Signer},
    progress::Progress,
};
use cairn_base::exit::Failure;

/// How many assets are signed and sent together.
const WINDOW: usize = 1000;

#[derive(Debug, Args)]
#[command(after_help = "\
The file may be CSV with any separator, an Excel or OpenDocument sheet, or JSON: an array, or one object a
line. The first complete row has the names of the columns, which become the fields of the asset. Numbers
become JSON numbers if the whole column has them, and dates become 2026-12-31; empty cells are left out.
Where a column or a row can mean two things, nothing is sent, and the message has the flags that decide it.

The same row makes the same asset each time. So after a stop the same command continues, and a longer file
adds only what is new.

Examples:
  cairn asset import bikes.csv --key shop.key --dry-run
  cairn asset import bikes.xlsx --key shop.key --field 'Serial no=bicycle.serial' --field 'Remarks=' > ids.txt
  cairn asset import tickets.csv --key shop.key --text Gate --to alice")]
pub(crate) struct Arguments {
    /// The table
    file: PathBuf,
    #[command(flatten)]
    signer: Signer,
    #[command(flatten)]
    table: TableFlags,
    /// Owner of the assets, as for `cairn asset create` [default: the issuer]
    #[arg(long, value_name = "KEY[+KEY][:AMOUNT]")]
    to: Vec<Recipient>,
    /// Amount for each --to that names none
    #[arg(long, default_value_t = 1, value_parser = number::amount)]
    amount: u64,
    /// Metadata of each transaction: a JSON object, or @FILE
    #[arg(long, value_name = "JSON", default_value = "null")]
    metadata: String,
    /// Show what would be created, and send nothing
    #[arg(long)]
    dry_run: bool,
    /// With --dry-run: show every row
    #[arg(long, requires = "dry_run")]
    all: bool,
    /// With --dry-run: ask the ledger, and show only the rows that it does not have
    #[arg(long, requires = "dry_run")]
    new: bool,
    #[command(flatten)]
    connection: Connection,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let plan = plan(arguments)?;
    if arguments.dry_run && !arguments.new {
        return Ok(preview::printed(&plan, None, arguments.all));
    }
    let issuer = Issuer::new(arguments, context)?;
    let client = Client::new(&arguments.connection, context)?;
    if arguments.dry_run {
        let new = new_assets(&plan, issuer, &client)?;
        return Ok(preview::printed(&plan, Some(new), arguments.all));
    }
    send(&plan, issuer, &client, context)
}

/// Reads the file. The sentences that quote it are made safe for a terminal.
fn plan(Arguments { file, table, .. }: &Arguments) -> Result<Plan, Failure> {
    let plan = Plan::read(file, &table.options()).map_err(|Doubts(doubts)| {
        let doubts = Doubts(doubts.iter().map(|doubt| harmless(doubt)).collect());
        Failure::general(format!("{}: {doubts}", file.display()))
    })?;
    Ok(Plan { header: plan.header.as_deref().map(harmless), ..plan })
}

/// Signs the assets of a file, in the order of their rows.
struct Issuer<'a> {
    key: SigningKey,
    shares: Vec<Share>,
    metadata: String,
    /// How often each row has occurred. Equal rows become different assets, the same ones each time.
    copies: BTreeMap<&'a str, u64>,
}

impl<'a> Issuer<'a> {
    fn new(arguments: &Arguments, context: &Context) -> Result<Self, Failure> {
        let Ok([key]) = <[SigningKey; 1]>::try_from(signers(&arguments.signer, context)?) else {
            return Err(Failure::general("an asset has one issuer: give one --key"));
        };
        let shares = match &arguments.to[..] {
            [] => vec![Share::to(key.public(), arguments.amount)],
            to => to.iter().map(|to| to.share(to.amount.unwrap_or(arguments.amount))).collect(),
        };
        let metadata = json_text("--metadata", &arguments.metadata)?;
        Ok(Self { key, shares, metadata, copies: BTreeMap::new() })
    }

    fn sign(&mut self, Asset { row, data }: &'a Asset) -> Result<Item, Failure> {
        let copy = self.copies.entry(data).or_default();
        let again = (*copy > 0).then(|| {
            let entropy =
                Sha256::new().chain_update("cairn asset import").chain_update(copy.to_be_bytes());
            self.key.with_entropy(entropy.finalize().into())
        });
        *copy += 1;
        let made =
            build::create(data, &self.metadata, &self.shares, again.as_ref().unwrap_or(&self.key));
        let line = made.map_err(|why| Failure::general(format!("row {row}: {why}")))?;
        Ok(Item { from: *row, line })
    }
}

/// The assets that the ledger has not committed.
fn new_assets<'a>(
    plan: &'a Plan,
    mut issuer: Issuer<'a>,
    client: &Client,
) -> Result<Vec<&'a Asset>, Failure> {
    let (progress, mut new) = (Progress::items("comparing", plan.assets.len() as u64), Vec::new());
    for (done, asset) in (1..).zip(&plan.assets) {
        let transaction = Json::parse(&issuer.sign(asset)?.line).map_err(Failure::general)?;
        let id = transaction["id"].as_str().unwrap_or_default();
        let report = client.find(&format!("/api/v2/transactions/{id}"))?;
        if report.map(|it| it.json()).transpose()?.is_none_or(|it| it["status"] != "committed") {
            new.push(asset);
        }
        progress.at(done);
    }
    progress.done();
    Ok(new)
}

fn send<'a>(
    plan: &'a Plan,
    mut issuer: Issuer<'a>,
    client: &Client,
    context: &Context,
) -> Result<Printed, Failure> {
    let (mut bulk, interrupt) = (Bulk::new(client, None)?, Interrupt::listen_while_sending()?);
    if let Some(header) = &plan.header {
        note!("{header}");
    }
    let progress = Progress::items("importing", plan.assets.len() as u64);
    let mut rows = Rows::new(context.output, &["row", "asset", "status", "block", "reason"]);
    let (mut sent, mut has_reader) = (0, true);
    for window in plan.assets.chunks(WINDOW) {
        let stopped = |failure: Failure| Failure {
            message: format!("{failure}; the same command continues"),
            ..failure
        };
        interrupt.check().map_err(stopped)?;
        if !has_reader {
            return Err(stopped(Failure::general(format!(
                "the output was closed after {sent} rows"
            ))));
        }
        let items: Vec<Item> = window.iter().map(|it| issuer.sign(it)).collect::<Result<_, _>>()?;
        let mut printed = Vec::with_capacity(items.len());
        bulk.send(&items, |item, report| printed.push(line(item, report)))?;
        sent += items.len() as u64;
        progress.at(sent);
        has_reader = rows.print(printed)?;
    }
    progress.done();
    match bulk.counts.refused() {
        0 => Ok(Printed::nothing()),
        1 => Err(Failure::general("one row was refused")),
        refused => Err(Failure::general(format!("{refused} rows were refused"))),
    }
}

fn line(item: &Item, report: &Json) -> Row {
    let status = match report["resubmitted"] == true && report["status"] == "committed" {
        true => "was there already".to_owned(),
        false => cell(&report["status"]),
    };
    let reason = report["reason"]["message"].as_str().unwrap_or_default().to_owned();
    let mut json = report.clone();
    json.set("row", Json::Number(item.from.to_string()));
    let cells =
        vec![item.from.to_string(), text(&report["id"]), status, cell(&report["height"]), reason];
    Row::line(cells, &json)
}
