//! `cairn asset import`: creates an asset from each row of a table.

mod class;
mod differences;
mod fingerprint;
mod former;
mod issuer;
mod lookalikes;
mod preview;
mod survey;

use std::path::PathBuf;

use cairn_base::exit::{ExitCode, Failure};
use cairn_client::api::Report;
use cairn_ledger::{signature::SigningKey, terms::Terms};
use cairn_tables::{Asset, Options, Plan, RowRange, json::Json, named_rows};
use clap::Args;
use serde_json::json;

use self::{
    class::TargetClass,
    differences::Difference,
    issuer::{Issuer, RowTerms},
    lookalikes::EarlierAssets,
    survey::{Existing, Survey, Surveyed},
};
use super::{
    recipient::{Recipient, keys_of},
    signers,
    stops::Stops,
    table::{self, Faults, TableFlags},
};
use crate::{
    console::{
        interrupt::Interrupt,
        print::{Printed, Row, Rows, cell},
        progress::Progress,
    },
    context::{
        Context,
        amounts::{self, Amount},
        bulk::{Bulk, Item},
        client::{Client, failure, text},
        known_keys::{self, KnownKeys},
        ledgers::Ledgers,
        names,
        profile::{Connection, Signer},
        seals::SealFlags,
    },
};

/// How many assets are signed and sent together.
const WINDOW: usize = 1000;

const HEAD: [&str; 5] = ["row", "asset", "status", "block", "reason"];

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The file with the table
    file: PathBuf,
    #[command(flatten)]
    signer: Signer,
    /// The class of the assets
    #[arg(long, value_name = "NAME", value_parser = names::class)]
    class: Option<String>,
    /// Skip the rows that were imported before with other values, flags or columns, and import the new rows
    #[arg(long)]
    skip_changed: bool,
    /// Import these rows even if they resemble assets that you have issued
    #[arg(long, value_name = "ROWS", value_delimiter = ',')]
    again: Vec<RowRange>,
    #[command(flatten)]
    table: TableFlags,
    /// Owner of the assets, as for `cairn asset create` [default: the issuer]
    #[arg(long, value_name = "KEY[+KEY][:AMOUNT]", conflicts_with = "owner_column")]
    to: Vec<Recipient>,
    /// Amount for each --to without its own :AMOUNT
    #[arg(long, default_value = "1", value_parser = amounts::amount, conflicts_with = "amount_column")]
    amount: Amount,
    /// Metadata of each transaction: a JSON object, or @FILE
    #[arg(long, value_name = "JSON", default_value = "null")]
    metadata: String,
    #[command(flatten)]
    sealed: SealFlags,
    /// Show what would be created, and send nothing
    #[arg(long)]
    dry_run: bool,
    /// With --dry-run: show every row
    #[arg(long, requires = "dry_run")]
    all: bool,
    /// With --dry-run: ask the ledger, and show only the rows that are not imported yet. --skip-changed has the same
    /// effect on a dry run
    #[arg(long, requires = "dry_run")]
    new: bool,
    #[command(flatten)]
    connection: Connection,
}

fn terms_of(class: Option<&TargetClass>, client: Option<&Client>) -> Result<RowTerms, Failure> {
    let chain = client.map(|it| it.library().chain_of_writes()).transpose().map_err(failure)?;
    let plain = Terms { chain, ..Terms::default() };
    Ok(class.map_or(RowTerms { plain, ..RowTerms::default() }, |it| it.terms(it.rules.version)))
}

/// A repeated import must meet its first run, so only a class with unique fields finds its shard.
fn target(arguments: &Arguments, context: &Context) -> Result<Client, Failure> {
    let ledgers = Ledgers::open(&arguments.connection, context)?;
    let class =
        ledgers.shards().zip(arguments.class.as_ref()).map(|(all, name)| all.current_class(name));
    let client = match class.transpose().map_err(failure)?.filter(|class| !class.unique.is_empty())
    {
        Some(class) => ledgers.choose(|shards| shards.home_of_class(&class)),
        None => ledgers.only("an import without unique fields"),
    }?;
    if let Some((name, _)) = arguments.class.as_ref().zip(client.library().shard_name()) {
        client.library().newest_class(name).map_err(failure)?;
    }
    Ok(client)
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let Arguments { table, to, dry_run, new, .. } = arguments;
    if table.amount_column.is_some() && !matches!(to[..], [] | [Recipient { amount: None, .. }]) {
        return Err(Failure::new(
            ExitCode::Usage,
            "--amount-column needs one --to at most, without an amount",
        ));
    }
    let may_skip =
        *dry_run && arguments.skip_changed && context.profile.keys(&arguments.signer).is_ok();
    let uses_ledger = !dry_run || *new || may_skip || arguments.class.is_some();
    let client = uses_ledger.then(|| target(arguments, context)).transpose()?;
    let class = arguments.class.as_ref().zip(client.as_ref());
    let class = class.map(|(name, client)| TargetClass::fetch(name, client)).transpose()?;
    let schema = class.as_ref().map(|class| class.schema.clone()).unwrap_or_default();
    let plan = table::read(&arguments.file, &Options { schema, ..table.options() })?;
    let key = key(arguments, class.as_ref(), context)?;
    let client = client.as_ref().filter(|_| key.is_some());
    // A dry run without a key checks the rows with any key.
    let key = key.unwrap_or_else(|| SigningKey::from_seed([1; 32]));
    let rules = class.as_ref().map(|it| it.register.clone()).unwrap_or_default();
    let has_authority = rules.authority.is_some();
    client.iter().try_for_each(|it| it.library().check_former_keys(&key)).map_err(failure)?;
    let mut issuer = Issuer::new(key, rules, arguments)?;
    protect(&mut issuer, (&plan, arguments), class.as_ref(), client)?;
    let terms = terms_of(class.as_ref(), client)?;
    let survey = Survey { issuer: &issuer, class: class.as_ref(), terms: &terms, client };
    let rows = checked_rows(&plan, &survey, arguments, context)?;
    check_unchanged(&rows, class.as_ref(), arguments, context)?;
    if let Some(client) = client.filter(|_| has_authority) {
        note_stopped(&rows, client);
    }
    let Some(client) = client.filter(|_| !dry_run) else {
        let missing = rows.iter().filter(|(_, existing)| existing.is_none());
        let new = (*new || may_skip).then(|| missing.map(|(draft, _)| draft.asset).collect());
        return Ok(preview::printed(&plan, new, arguments.all));
    };
    if let Some(header) = &plan.header {
        note!("{header}");
    }
    send(&rows, &survey, client, context)
}

/// The key of the issuer. A dry run needs it only to compare the rows with the ledger.
fn key(
    arguments: &Arguments,
    class: Option<&TargetClass>,
    context: &Context,
) -> Result<Option<SigningKey>, Failure> {
    if arguments.dry_run && !arguments.new {
        if class.is_none() && !arguments.skip_changed {
            return Ok(None);
        }
        if context.profile.keys(&arguments.signer).is_err() {
            note!("without --key, the rows are not compared with the assets of the ledger");
            return Ok(None);
        }
    }
    let Ok([key]) = <[SigningKey; 1]>::try_from(signers(&arguments.signer, context)?) else {
        return Err(Failure::general("an asset has one issuer: give one --key"));
    };
    class.map_or(Ok(()), |class| class.check_issuer(&key.public()))?;
    Ok(Some(key))
}

/// Finds the reader keys. Without a client it only checks the names of the fields.
fn protect(
    issuer: &mut Issuer<'_>,
    (plan, arguments): (&Plan, &Arguments),
    class: Option<&TargetClass>,
    client: Option<&Client>,
) -> Result<(), Failure> {
    let seals = arguments.sealed.seals()?;
    let rules = class.map(|class| &class.rules);
    let contents: Vec<_> = plan.assets.iter().map(|asset| issuer.content(asset)).collect();
    let Some(client) = client.map(Client::library) else {
        return seals.paths_in(&contents).map(drop).map_err(failure);
    };
    issuer.protection = client.protection(&contents, rules, &seals).map_err(failure)?;
    Ok(())
}

/// All rows, or an error that names each invalid one.
fn checked_rows<'p>(
    plan: &'p Plan,
    survey: &Survey<'_>,
    arguments: &Arguments,
    context: &Context,
) -> Result<Vec<Surveyed<'p>>, Failure> {
    let mut faults = Faults::default();
    let drafts = survey.issuer.drafts(&plan.assets, &mut faults);
    let mut rows: Vec<_> = drafts.into_iter().map(|draft| (draft, None)).collect();
    if let Some(class) = survey.class {
        class.check_metadata(&survey.issuer.metadata)?;
        class.note_unmatched_columns(&plan.columns);
        class.check_repetitions(&plan.assets, &mut faults);
    }
    let earlier = EarlierAssets::list(survey)?;
    // Other rows differ only in their data, which the plan has checked.
    let seals = !arguments.sealed.seals()?.is_empty();
    let has_owners = arguments.table.owner_column.is_some();
    if survey.class.is_some() || seals || arguments.new || has_owners || earlier.is_some() {
        survey.run(&mut rows, &mut faults)?;
    }
    survey.check_exported(&rows, &plan.exported, &mut faults)?;
    if let Some(client) = survey.client {
        let issuer = [survey.issuer.key.public()];
        known_keys::check(keys_of(&arguments.to), &issuer, &client.clone().into(), context)?;
        let owners =
            rows.iter().filter(|(_, existing)| existing.is_none()).filter_map(|(it, _)| {
                Some((it.asset.row, it.asset.owner.as_ref()?.parse::<Recipient>().ok()?.keys))
            });
        let known = KnownKeys::new(client.clone(), &issuer, context);
        faults.add_unknown_keys(owners.collect(), &known)?;
    }
    faults.check(&arguments.file)?;
    if let Some((class, client)) = survey.class.filter(|it| it.register.records).zip(survey.client)
    {
        former::skip_ended(&mut rows, class, client.library())?;
    }
    if let Some(earlier) = earlier {
        let mut faults = Faults::default();
        earlier.compare(&mut rows, &plan.columns, survey, arguments, &mut faults)?;
        faults.check(&arguments.file)?;
    }
    Ok(rows)
}

/// Names the rows whose assets the authority has withdrawn or frozen. An error must not stop the other rows.
fn note_stopped(rows: &[Surveyed<'_>], client: &Client) {
    let mut stops = Stops::on(client);
    let mut numbers = Vec::new();
    for (draft, existing) in rows {
        let Some(Existing { id, skipped: None, .. }) = existing else { continue };
        let Ok(words) = stops.of(id) else { break };
        if words.contains(&"withdrawn") || words.contains(&"frozen") {
            numbers.push(draft.asset.row);
        }
    }
    if !numbers.is_empty() {
        note!(
            "warning: {}: the authority has withdrawn or frozen the asset, and it is not written again",
            named_rows(&numbers)
        );
    }
}

/// Prints the rows that differ from their assets and fails, unless they are to be skipped.
fn check_unchanged(
    rows: &[Surveyed<'_>],
    class: Option<&TargetClass>,
    arguments: &Arguments,
    context: &Context,
) -> Result<(), Failure> {
    let found = rows.iter().filter_map(|(draft, it)| Some((draft.asset.row, it.as_ref()?)));
    let changed = found.filter(|(_, existing)| !existing.differences.is_empty());
    let (numbers, lines): (Vec<_>, Vec<_>) =
        changed.map(|(row, it)| (row, line_of_existing(row, it))).unzip();
    if numbers.is_empty() {
        return Ok(());
    }
    let what = changed_rows(&numbers, class.is_some_and(|it| !it.rules.unique.is_empty()));
    if arguments.skip_changed {
        note!("{what}, which stays as it is");
        return Ok(());
    }
    Rows::new(context.output, &HEAD).print(lines)?;
    let correction = if class.is_some_and(|it| it.register.records) {
        "An import changes no record: `cairn record update` does"
    } else {
        "The data of an asset never changes: `cairn attest asset` adds a correction"
    };
    Err(Failure::general(format!(
        "{}: {what}; nothing was written.\n{correction}, \
         and `cairn asset transfer` changes the owner. --skip-changed imports the new rows.",
        arguments.file.display()
    )))
}

/// Says what the rows share with the assets from which they differ.
fn changed_rows(numbers: &[u64], has_unique_field: bool) -> String {
    let same = if has_unique_field { "unique value" } else { "data" };
    format!("{}: the ledger has a different asset with the same {same}", named_rows(numbers))
}

fn send(
    surveyed: &[Surveyed<'_>],
    survey: &Survey<'_>,
    client: &Client,
    context: &Context,
) -> Result<Printed, Failure> {
    let mut bulk = Bulk::new(client, None)?;
    let interrupt = Interrupt::listen_while_sending()?;
    let progress = Progress::items("importing", surveyed.len() as u64);
    let mut rows = Rows::new(context.output, &HEAD);
    let mut sent = 0;
    let mut has_reader = true;
    let mut advice = "";
    for window in surveyed.chunks(WINDOW) {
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
        let mut printed = Vec::with_capacity(window.len());
        let mut reported = Vec::with_capacity(window.len());
        let mut note = |item: &Item, report: &Json| {
            advice = match report["reason"]["code"].as_str() {
                Some("CLASS_REQUIRED") => {
                    ": this chain allows only assets of a class; add --class with one of cairn class list"
                }
                Some("IDEMPOTENCY_KEY_USED") => {
                    ", because another run was faster: the same command lists the assets"
                }
                _ => advice,
            };
            reported.push((item.from, line(item.from, report)));
        };
        // Few values have belonged to an earlier record, so the ledger is asked only about those that it refuses.
        let first = |class: &TargetClass, asset: &Asset| Ok(class.first_claims(asset));
        let items = missing(window, survey, client, first, &mut printed).map_err(stopped)?;
        let is_taken = |report: &Json| report["reason"]["code"] == "NUMBER_TAKEN";
        let taken = bulk.send_unless(&items, is_taken, &mut note)?;
        let again = window.iter().filter(|(draft, _)| taken.contains(&draft.asset.row));
        let asked = |class: &TargetClass, asset: &Asset| class.claims(asset, client);
        bulk.send(&missing(again, survey, client, asked, &mut printed).map_err(stopped)?, note)?;
        printed.append(&mut reported);
        printed.sort_by_key(|(row, _)| *row);
        sent += window.len() as u64;
        progress.at(sent);
        has_reader = rows.print(printed.into_iter().map(|(_, line)| line).collect())?;
    }
    progress.done();
    if survey.class.is_some_and(|it| it.register.records) {
        note!(
            "an import changes no record: one that was there already may have been updated or deleted since"
        );
    }
    match bulk.counts.refused() {
        0 => Ok(Printed::nothing()),
        1 => Err(Failure::general(format!("one row was refused{advice}"))),
        refused => Err(Failure::general(format!("{refused} rows were refused{advice}"))),
    }
}

/// Signs the rows that the ledger lacks, and adds the others to `printed`.
fn missing<'r, 'p: 'r>(
    rows: impl IntoIterator<Item = &'r Surveyed<'p>>,
    Survey { issuer, class, terms, .. }: &Survey<'_>,
    client: &Client,
    claims: impl Fn(&TargetClass, &Asset) -> Result<Vec<u32>, Failure>,
    printed: &mut Vec<(u64, Row)>,
) -> Result<Vec<Item>, Failure> {
    let mut numbers = Vec::new();
    let mut writes = Vec::new();
    let mut items = Vec::new();
    for (draft, existing) in rows {
        let from = draft.asset.row;
        if let Some(existing) = existing {
            printed.push((from, line_of_existing(from, existing)));
        } else {
            numbers.push(from);
            let mut terms = RowTerms::clone(terms);
            terms.register.claims = class.map_or(Ok(Vec::new()), |it| claims(it, draft.asset))?;
            writes.push(issuer.sign(draft, &terms)?);
        }
    }
    let found = client.library().find_repeated(&writes).map_err(failure)?;
    for ((from, write), report) in numbers.into_iter().zip(writes).zip(found) {
        match report.map(|it| json!(Report { resubmitted: true, ..it })) {
            Some(report) => printed.push((from, line(from, &report.into()))),
            None => items.push(Item { from, line: write.signed }),
        }
    }
    Ok(items)
}

fn line_of_existing(row: u64, existing: &Existing) -> Row {
    let Existing { id, height, differences, erased, skipped } = existing;
    if let Some(why) = skipped {
        let report = json!({ "id": id, "status": "skipped", "reason": { "message": why } });
        return line(row, &report.into());
    }
    if differences.is_empty() {
        let mut report = json!({ "id": id, "status": "committed", "resubmitted": true });
        if height.is_some() {
            report["height"] = json!(height);
        }
        if erased.is_some() {
            report["erased"] = json!(erased);
        }
        return line(row, &report.into());
    }
    let mut json = Json::from(json!({ "row": row, "id": id, "status": "differs" }));
    json.set("differences", Json::Array(differences.iter().map(Difference::json).collect()));
    let cells = |it: &Difference| {
        vec![row.to_string(), id.to_string(), "differs".to_owned(), "-".to_owned(), it.to_string()]
    };
    Row::lines(differences.iter().map(cells).collect(), &json)
}

fn line(row: u64, report: &Json) -> Row {
    let status = if report["resubmitted"] == true && report["status"] == "committed" {
        "was there already".to_owned()
    } else {
        cell(&report["status"])
    };
    let reason = if report["erased"].is_null() {
        report["reason"]["message"].as_str().unwrap_or_default().to_owned()
    } else {
        "its data was erased, and is not written again".to_owned()
    };
    let mut json = report.clone();
    json.set("row", Json::Number(row.to_string()));
    let cells = vec![row.to_string(), text(&report["id"]), status, cell(&report["height"]), reason];
    Row::line(cells, &json)
}

#[cfg(test)]
mod tests {
    use super::changed_rows;

    #[test]
    fn only_a_class_with_a_unique_field_has_unique_values() {
        assert!(changed_rows(&[2], false).ends_with("the same data"));
        assert!(changed_rows(&[2], true).ends_with("the same unique value"));
    }
}
