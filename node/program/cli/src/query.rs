//! `cairn query`: finds assets, transactions and outputs by fields or words, and prints them page by page.

mod mismatch;

use std::{cell::Cell, collections::BTreeSet};

use cairn_base::exit::Failure;
use cairn_client::{
    ErrorCode, Page, PublicKey, Query, Searched, TextMatch, TransactionId,
    api::{Count, Explain, Unseen},
    ledger::ids::Hash,
};
use cairn_tables::json::Json;
use clap::{Args, Subcommand, ValueEnum};
use serde_json::json;

use crate::{
    asset::{
        cells, history, required_signers,
        stops::{self, Stops},
    },
    certified::ReadSource,
    console::{
        Output, number,
        pasted::pasted,
        print::{Printed, Row, Rows, cell, harmless},
    },
    context::{
        Context,
        client::{Client, failure, json_of, query, text},
        dates::{self, Moment},
        ledgers::{Ledgers, Part, note_heights},
        names::{self, AssetName},
        pages::{Item, rows_of},
        profile::Connection,
        scales::Scales,
    },
};

#[derive(Debug, Subcommand)]
pub(super) enum Command {
    /// Find assets by their fields
    Assets(Assets),
    /// Find committed transactions by their fields, class, issuer, date, group or file
    Transactions(Transactions),
    /// Find outputs by their fields, owner or asset
    Outputs(Outputs),
    /// Find assets or metadata by words, best matches first
    Text(TextQuery),
}

/// Which rows to print, and how many.
#[derive(Debug, Args)]
pub(super) struct Selection {
    /// Only rows that match this expression
    #[arg(long, value_name = "EXPR")]
    filter: Option<String>,
    /// Only rows of assets of this class
    #[arg(long, value_name = "NAME", value_parser = names::class)]
    class: Option<String>,
    /// Only rows of assets that this key has issued
    #[arg(long, value_name = "PUBLICKEY", value_parser = names::key)]
    issuer: Option<PublicKey>,
    /// Sort by this field, or by height; a - before it reverses the order
    #[arg(long, value_name = "FIELD", allow_hyphen_values = true)]
    sort: Option<String>,
    /// Maximum number of rows; with shards, for each shard [default: 100 in a table, all in JSON]
    #[arg(long, value_parser = number::within(1, u64::MAX))]
    limit: Option<u64>,
    /// All rows
    #[arg(long, conflicts_with = "limit")]
    all: bool,
    /// Accept an answer although --filter could not see some rows, such as those with a sealed field
    #[arg(long)]
    allow_partial: bool,
    /// The state at this height
    #[arg(long, value_name = "HEIGHT", value_parser = number::within(0, u64::MAX))]
    as_of: Option<u64>,
    /// Only rows that were created on this day or later, and records that were updated since then; the newest row
    /// comes first
    #[arg(long, value_name = "DATE", value_parser = dates::moment, conflicts_with = "sort")]
    since: Option<Moment>,
    /// The state at the end of this day, or at this time
    #[arg(long, value_name = "DATE", value_parser = dates::moment, conflicts_with = "as_of")]
    until: Option<Moment>,
    /// Continue an earlier query that had the same options, from the cursor that it printed
    #[arg(long, value_name = "CURSOR")]
    cursor: Option<String>,
    /// Print on stderr which index served the query
    #[arg(long)]
    explain: bool,
    #[command(flatten)]
    source: ReadSource,
}

#[derive(Debug, Args)]
pub(super) struct Assets {
    /// Only assets that were made from this one
    #[arg(long, value_name = "ASSET")]
    parent: Option<AssetName>,
    #[command(flatten)]
    transactions: Transactions,
}

#[derive(Debug, Args)]
pub(super) struct Transactions {
    /// Only rows whose transaction attaches the file with this SHA-256
    #[arg(long, value_name = "HASH", value_parser = pasted::<Hash>)]
    sha256: Option<Hash>,
    /// Only rows whose transaction is a member of this group
    #[arg(long, value_name = "HASH", value_parser = pasted::<Hash>)]
    group: Option<Hash>,
    /// Only rows whose id begins with these digits, at least 8
    #[arg(long, value_name = "DIGITS")]
    id_prefix: Option<String>,
    /// Print the number of rows instead of the rows
    #[arg(long, conflicts_with_all = ["sort", "limit", "cursor", "explain"])]
    count: bool,
    #[command(flatten)]
    selection: Selection,
}

#[derive(Debug, Args)]
pub(super) struct Outputs {
    /// Only outputs that list this key among their owners
    #[arg(long, value_name = "PUBLICKEY", value_parser = names::key)]
    public_key: Option<PublicKey>,
    /// Only outputs of this asset
    #[arg(long, value_name = "ASSET")]
    asset: Option<AssetName>,
    /// Only spent outputs
    #[arg(long, conflicts_with = "unspent")]
    spent: bool,
    /// Only unspent outputs
    #[arg(long)]
    unspent: bool,
    #[command(flatten)]
    selection: Selection,
}

#[derive(Debug, Args)]
pub(super) struct TextQuery {
    /// What to search
    #[arg(value_enum)]
    collection: TextCollection,
    /// The words to search for
    words: String,
    /// Maximum number of results
    #[arg(long, value_parser = number::within(1, u64::MAX))]
    limit: Option<u64>,
    #[command(flatten)]
    connection: Connection,
}

/// Data that has a text index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum TextCollection {
    /// The data of assets.
    Assets,
    /// The metadata of transactions.
    Metadata,
}

pub(super) fn run(command: &Command, context: &Context) -> Result<Printed, Failure> {
    match command {
        Command::Assets(Assets { parent, transactions }) => {
            let rows =
                Rows::new(context.output, &["height", "asset", "amount", "data", "class", "state"]);

            transactions.print("/api/v2/assets", parent.as_ref(), context, (rows, asset))
        }
        Command::Transactions(transactions) => {
            let rows = Rows::new(context.output, history::HEAD);
            transactions.print("/api/v2/transactions", None, context, (rows, history::lines))
        }
        Command::Outputs(outputs) => {
            let Outputs { public_key, asset, spent, unspent, selection } = outputs;
            let mut pairs = Vec::new();
            pairs.extend(public_key.map(|key| ("public_key", key.to_string())));

            if *spent || *unspent {
                pairs.push(("spent", spent.to_string()));
            }
            let head = ["height", "output", "asset", "amount", "owners", "spent by"];
            let rows = Rows::new(context.output, &head);
            select(
                &Listing { path: "/api/v2/outputs", pairs, asset: ("asset_id", asset.as_ref()) },
                selection,
                context,
                (rows, output),
            )
        }
        Command::Text(words) => find(words, context),
    }
}

/// Formats an item as lines of a table.
type RowFormat = fn(&Json) -> Vec<Vec<String>>;

/// Most rows of one page; a limit of the API.
const PAGE_MAX: u64 = 1000;

/// The rows of a table without `--limit`. A program gets all rows.
const TABLE_ROWS_DEFAULT: u64 = 100;

/// A list of the API.
struct Listing<'a> {
    path: &'a str,
    pairs: Vec<(&'static str, String)>,
    /// A parameter with an asset, whose id differs from shard to shard.
    asset: (&'static str, Option<&'a AssetName>),
}

impl Listing<'_> {
    fn pairs_on(
        &self,
        part: &Part,
        selection: &Selection,
    ) -> Result<Vec<(&'static str, String)>, Failure> {
        let asset = Vec::from_iter(part.asset.map(|id| (self.asset.0, id.to_string())));
        let since = selection.since.filter(|_| self.takes_since());
        let since = Vec::from_iter(since.map(|time| ("since", format!("{:013}", time.start_ms()))));
        Ok([self.pairs.clone(), asset, since, selection.conditions(&part.client)?].concat())
    }

    /// Whether the API has the parameter `since` for it. Otherwise the command ends the list at the first older row.
    fn takes_since(&self) -> bool {
        self.path != "/api/v2/outputs"
    }
}

impl Transactions {
    /// Prints the rows of a list, or their number.
    fn print(
        &self,
        path: &str,
        parent: Option<&AssetName>,
        context: &Context,
        format: (Rows, RowFormat),
    ) -> Result<Printed, Failure> {
        let Self { sha256, group, id_prefix, count, selection } = self;
        let mut pairs = Vec::from_iter(sha256.map(|hash| ("file", hash.to_string())));
        pairs.extend(group.map(|hash| ("group", hash.to_string())));
        pairs.extend(id_prefix.clone().map(|digits| ("id_prefix", digits)));
        let listing = Listing { path, pairs, asset: ("parent", parent) };
        if !count {
            return select(&listing, selection, context, format);
        }
        let parts = selection.ledgers(context)?.parts(parent)?;
        let mut total = 0_u64;
        let mut shards = Vec::new();
        let mut unseen = Unseen::default();
        for part @ Part { client, .. } in &parts {
            client.library().check_no_other_shards().map_err(failure)?;
            let mut pairs = listing.pairs_on(part, selection)?;
            if selection.as_of.is_none() && !client.library().is_certified() {
                // A search index that lags would count fewer.
                let status = client.library().status().map_err(failure)?;
                pairs.push(("min_height", status.height.to_string()));
            }
            let answer = client.get(&format!("{path}/count{}", query(pairs)))?;
            let Count { count, as_of, unseen: unseen_here, .. } = answer.typed()?;
            unseen = unseen.or(unseen_here);
            selection.check_unseen(unseen, client)?;
            let Some((name, _)) = &part.shard else {
                return Ok(Printed {
                    table: selection.count_line(count, unseen),
                    json: Some(answer.json()?),
                });
            };
            total = total.saturating_add(count);
            shards.push(json!({ "shard": name, "as_of": as_of, "count": count }));
        }
        note_heights(&parts);
        let mut json = json!({ "count": total, "shards": shards });
        if unseen.is_any() {
            json["unseen"] = json!(unseen);
        }
        Ok(Printed { table: selection.count_line(total, unseen), json: Some(json.into()) })
    }
}

impl Selection {
    /// The flags that say how to reach validators.
    pub(super) fn connection(&self) -> &Connection {
        self.source.connection()
    }

    /// The value of `--class`.
    pub(super) fn class(&self) -> Option<&str> {
        self.class.as_deref()
    }

    /// Prints the rows of a list that has no further parameters. Returns whether there were any.
    pub(super) fn print(
        &self,
        path: &str,
        context: &Context,
        rows: Rows,
        show: RowFormat,
    ) -> Result<bool, Failure> {
        print_rows(
            &Listing { path, pairs: Vec::new(), asset: ("", None) },
            self,
            context,
            (rows, show),
        )
    }

    fn ledgers(&self, context: &Context) -> Result<Ledgers, Failure> {
        self.since.inspect(|time| time.note_zone("--since"));
        self.until.inspect(|time| time.note_zone("--until"));
        let ledgers = self.source.ledgers(context, Ledgers::reading)?;
        let flags = [
            ("--sort", self.sort.is_some()),
            ("--as-of", self.as_of.is_some()),
            ("--cursor", self.cursor.is_some()),
        ];
        flags.iter().filter(|it| it.1).try_for_each(|(flag, _)| ledgers.only(flag).map(drop))?;
        Ok(ledgers)
    }

    /// The most rows of one ledger.
    fn rows_max(&self, output: Output) -> u64 {
        match (self.limit, output) {
            (Some(limit), _) => limit,
            (None, Output::Table) if !self.all => TABLE_ROWS_DEFAULT,
            (None, _) => u64::MAX,
        }
    }

    /// Fails if the answer may lack rows, and the caller has not allowed that.
    fn check_unseen(&self, unseen: Unseen, client: &Client) -> Result<(), Failure> {
        let fails = unseen.needs_consent(client.library().is_certified()) && !self.allow_partial;
        if fails { Err(self.partial(unseen)) } else { Ok(()) }
    }

    fn partial(&self, unseen: Unseen) -> Failure {
        let mut why = unseen.warning().unwrap_or_default();
        if unseen.malformed {
            why +=
                ". A malformed value is compared with a time and is none, or is a number in quotes";
        }
        let how = if self.class.is_some() { "by a further condition" } else { "as with --class" };
        Failure::general(format!("{why}. Select fewer rows, {how}, or pass --allow-partial"))
    }

    /// A count as text. A second line says that it may lack rows, unless the caller has accepted that.
    fn count_line(&self, count: u64, unseen: Unseen) -> String {
        match unseen.warning() {
            Some(why) if !self.allow_partial => format!("{count}\n({why})\n"),
            _ => {
                note_unseen(unseen);
                format!("{count}\n")
            }
        }
    }

    /// The parameters that a list and its count share.
    fn conditions(&self, client: &Client) -> Result<Vec<(&'static str, String)>, Failure> {
        let as_of = self.until.map(|until| until.height_until(client)).transpose()?.or(self.as_of);
        let pairs = [
            self.filter.clone().map(|filter| ("filter", filter)),
            self.class.clone().map(|name| ("class", name)),
            self.issuer.map(|key| ("issuer", key.to_string())),
            as_of.map(|height| ("as_of", height.to_string())),
        ];
        Ok(pairs.into_iter().flatten().collect())
    }
}

fn select(
    listing: &Listing<'_>,
    selection: &Selection,
    context: &Context,
    format: (Rows, RowFormat),
) -> Result<Printed, Failure> {
    print_rows(listing, selection, context, format).map(|_| Printed::nothing())
}

/// Returns whether there were any rows.
fn print_rows(
    listing: &Listing<'_>,
    selection: &Selection,
    context: &Context,
    (rows, show): (Rows, RowFormat),
) -> Result<bool, Failure> {
    let ledgers = selection.ledgers(context)?;
    if ledgers.shards().is_some()
        && !["/api/v2/assets", "/api/v2/records"].contains(&listing.path)
        && (selection.issuer.is_some() || selection.filter.is_some())
    {
        note!(
            "only the home of an asset has its issuer and its data, so these match no row on another shard"
        );
    }
    let mut has_rows = false;
    ledgers.print_each(listing.asset.1, rows, |part, rows| {
        select_on(part, listing, selection, context.output, (rows, show))?;
        has_rows = rows.has_printed_any();
        Ok(())
    })?;
    if let Some(filter) = selection.filter.as_deref().filter(|_| !has_rows) {
        let advice = mismatch::advice(&ledgers.first()?, listing.path, selection.class(), filter);
        note!("nothing matches; {}", harmless(&advice));
    }
    Ok(has_rows)
}

fn select_on(
    part: &Part,
    listing: &Listing<'_>,
    selection: &Selection,
    output: Output,
    (rows, show): (&mut Rows, RowFormat),
) -> Result<(), Failure> {
    let Selection { sort, since, cursor, explain, .. } = selection;
    let client = &part.client;
    let path = listing.path;
    let mut pairs = listing.pairs_on(part, selection)?;
    let sort = sort.clone().or_else(|| since.map(|_| "-height".to_owned()));
    let since = since.filter(|_| !listing.takes_since());
    let since = since.map(|since| since.height_before(client)).transpose()?;
    let mut left = selection.rows_max(output);
    let of_asset = pairs.iter().find(|(name, _)| *name == "asset_id").map(|(_, id)| id.parse());
    let mut is_empty = true;
    let has_marked_row = Cell::new(false);
    let scales = Scales::on(client)?;
    let mut stops = Stops::on(client);
    let mut noted = BTreeSet::new();
    pairs.extend(sort.map(|sort| ("sort", sort)));
    pairs.extend(cursor.clone().map(|cursor| ("cursor", cursor)));
    pairs.extend(explain.then(|| ("explain", "true".to_owned())));
    let query = pairs.into_iter().fold(Query::new(), |all, (name, it)| all.parameter(name, it));
    let pages_of = |query| client.library().pages::<Item>(path, query);
    let (mut pages, mut fallback) = match path {
        "/api/v2/assets" => {
            (pages_of(query.clone().parameter("include", "circulation")), Some(query))
        }
        _ => (pages_of(query), None),
    };
    loop {
        pages.set_page_size(left.min(PAGE_MAX));
        let mut page = match (pages.next(), fallback.clone()) {
            // The validators may certify the list without its circulation.
            (Some(Err(error)), Some(query)) if error.code() == Some(&ErrorCode::NotCertified) => {
                (pages, fallback) = (pages_of(query), None);
                continue;
            }
            (Some(page), _) => page.map_err(failure)?,
            (None, _) => break,
        };
        fallback =
            fallback.zip(page.next_cursor.as_deref()).map(|(query, next)| query.cursor(next));
        let unseen = pages.unseen();
        selection.check_unseen(unseen, client)?;
        let marked_rows = |page: &Page<Item>| {
            let mut marked = rows_of(page, show);
            if unseen.is_any() {
                marked.iter_mut().for_each(|row| row.set("unseen", &json!(unseen)));
                has_marked_row.set(has_marked_row.get() || !marked.is_empty());
            }
            marked
        };
        is_empty &= page.items.is_empty();
        scales.mark_all(&mut page.items)?;
        if path == "/api/v2/outputs" && selection.as_of.is_none() && selection.until.is_none() {
            note_stopped_outputs(&page.items, &mut stops, &mut noted)?;
        }
        let is_old = |item: &Item| json_of(item)["created"]["height"].as_u64() <= since;
        if let Some(end) = since.and_then(|_| page.items.iter().position(is_old)) {
            page.items.truncate(end);
            rows.print(marked_rows(&page))?;
            break;
        }
        if let Some(explain) = &page.explain {
            note!("{}", explained(explain));
        }
        left = left.saturating_sub(page.items.len() as u64);
        if let Some(cursor) = page.next_cursor.as_ref().filter(|_| left == 0) {
            rows.print_cut(marked_rows(&page))?;
            note_more(part, cursor);
            break;
        }
        if !rows.print(marked_rows(&page))? {
            break;
        }
    }
    match (pages.unseen().warning(), output) {
        (Some(why), Output::Table) => rows.say_incomplete(&why)?,
        // JSON has only its rows to say it.
        _ if pages.unseen().needs_consent(true)
            && !has_marked_row.get()
            && !selection.allow_partial =>
        {
            return Err(selection.partial(pages.unseen()));
        }
        _ => note_unseen(pages.unseen()),
    }
    if let Some(Ok(asset)) = of_asset.filter(|_| is_empty)
        && let Err(why) = client.check_asset(&asset)
    {
        note!("{why}");
    }
    Ok(())
}

fn note_unseen(unseen: Unseen) {
    if let Some(why) = unseen.warning() {
        note!("{why}");
    }
}

fn note_more(part: &Part, cursor: &str) {
    let shard = String::from_iter(part.shard.iter().map(|(name, _)| format!("--shard {name} ")));
    note!("there are more: --all shows all, {shard}--cursor {} goes on", harmless(cursor));
}

/// Says on stderr what stops the unspent outputs of a page, once for each asset.
fn note_stopped_outputs(
    outputs: &[Item],
    stops: &mut Stops<'_>,
    noted: &mut BTreeSet<TransactionId>,
) -> Result<(), Failure> {
    for output in outputs.iter().map(|it| json_of(it)).filter(|it| it["spent_by"].is_null()) {
        let Ok(asset) = text(&output["asset_id"]).parse() else { continue };
        let words = stops.of(&asset)?;
        if !words.is_empty() && noted.insert(asset) {
            note!("asset {asset}: {}", words.join(", "));
        }
    }
    Ok(())
}

fn asset(item: &Json) -> Vec<Vec<String>> {
    let height = &item["created"]["height"];
    let state = match item["in_circulation"] {
        Json::Bool(true) => "in circulation",
        Json::Bool(false) => "retired or moved away",
        _ => "not known",
    };
    let stops = stops::words_in(item);
    vec![vec![
        cell(height),
        text(&item["id"]),
        cells::amount(item, &item["amount"]),
        free(&cells::data(item)),
        cells::class(item),
        if stops.is_empty() { state.to_owned() } else { stops.join(", ").to_uppercase() },
    ]]
}

fn output(item: &Json) -> Vec<Vec<String>> {
    let cells = vec![
        cell(&item["created"]["height"]),
        format!("{}:{}", text(&item["transaction_id"]), item["output_index"]),
        text(&item["asset_id"]),
        cells::amount(item, &item["amount"]),
        cells::escrow(item).unwrap_or_else(|| required_signers(&item["condition"]["details"])),
        if item["retired"] == true {
            "(retired)".to_owned()
        } else if !item["moved_to"].is_null() {
            "(moved)".to_owned()
        } else {
            cell(&item["spent_by"])
        },
    ];
    vec![cells]
}

/// Free-form data as JSON, so that quotes distinguish a string from a number.
fn free(value: &Json) -> String {
    crate::console::print::clip(&cells::whole(value))
}

/// The index that served a page, in one line.
fn explained(Explain { index, steps, examined }: &Explain) -> String {
    harmless(&format!("explain: index {index}, {examined} rows examined: {}", steps.join("; ")))
}

fn find(words: &TextQuery, context: &Context) -> Result<Printed, Failure> {
    let ledgers = Ledgers::reading(&words.connection, context)?;
    let (within, field) = match words.collection {
        TextCollection::Assets => (Searched::Assets, "data"),
        TextCollection::Metadata => (Searched::Metadata, "metadata"),
    };
    // One more shows whether there are more.
    let limit = words.limit.map(|limit| limit.min(1 << 32) + 1);
    ledgers.print_each(None, Rows::new(context.output, &["transaction", field]), |part, rows| {
        let found = part.client.library().search(&words.words, within, limit).map_err(failure)?;
        let shown = if field == "data" { cells::data } else { cells::metadata };
        let mut stops = Stops::on(&part.client);
        let row = |it: &TextMatch| {
            let words = if within == Searched::Assets { stops.of(&it.id)? } else { Vec::new() };
            let mut item = Json::Object(Vec::new());
            item.set(field, json_of(&it.content));
            item.set("id", json!(it.id));
            if !words.is_empty() {
                item.set("stops", json!(words));
            }
            let content = stops::marked(&words, free(&shown(&item)));
            Ok(Row::line(vec![it.id.to_string(), content], &item))
        };
        let most = words.limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX);
        let page = found.items.iter().take(most).map(row).collect::<Result<_, Failure>>()?;
        let count = found.items.len();
        if count > most || !found.is_complete {
            rows.print_cut(page)?;
        } else if !rows.print(page)? {
            return Ok(());
        }
        check_end(count, most, !found.is_complete)
    })
}

/// Fails if the server ended a search with fewer results than were wanted.
fn check_end(found: usize, wanted: usize, is_incomplete: bool) -> Result<(), Failure> {
    if found > wanted {
        note!("there are more: a greater --limit shows them");
    } else if is_incomplete {
        let why = format!(
            "the search ended at its limit after {found} results, and there may be more: use rarer words, or \
             cairn query assets --filter EXPR --all"
        );
        if found < wanted {
            return Err(Failure::general(why));
        }
        note!("{why}");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_search_fails_if_the_server_cut_what_was_wanted() {
        #[rustfmt::skip]
        let table = [
            (10_000, usize::MAX, true,  false, "all were wanted"),
            (10_000, 20_000,     true,  false, "more were wanted"),
            (3,      5,          true,  false, "a phrase of frequent words"),
            (10_000, 10_000,     true,  true,  "as many as were wanted"),
            (6,      5,          true,  true,  "the user's own limit"),
            (10_000, usize::MAX, false, true,  "there are no more"),
        ];
        for (found, wanted, is_incomplete, succeeds, why) in table {
            assert_eq!(check_end(found, wanted, is_incomplete).is_ok(), succeeds, "{why}");
        }
    }

    #[test]
    fn rows_show_the_main_fields_of_an_item() {
        let [x, y] = [1, 2].map(|byte| PublicKey([byte; 32]));
        let shown = output(&Json::from(json!({
            "transaction_id": "t", "output_index": 1, "asset_id": "a", "amount": "5",
            "condition": { "details": { "threshold": 1, "subconditions": [{ "public_key": x }, { "public_key": y }] } },
            "spent_by": null, "created": { "height": 7 },
        })));
        assert_eq!(shown, [["7", "t:1", "a", "5", &format!("1 of 2: {x}, {y}"), "-"]]);
        let shown = asset(&Json::from(json!({
            "id": "a", "data": { "k": "v" }, "amount": "5", "created": { "height": 7 },
        })));
        assert_eq!(shown, [["7", "a", "5", "{\"k\":\"v\"}", "-", "not known"]]);
        let explain = json!({ "index": "fields", "steps": ["one", "two"], "examined": 3 });
        let explain = serde_json::from_value(explain).unwrap();
        assert_eq!(explained(&explain), "explain: index fields, 3 rows examined: one; two");
    }
}
