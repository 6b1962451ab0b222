//! `cairn erasure status`: collects a row for every copy that Cairn knows of, until those that count are done.

use std::{path::PathBuf, thread::sleep, time::Duration};

use cairn_base::{clock::Stopwatch, exit::Failure};
use cairn_client::{TransactionId, api::erasures::ErasureEntry};
use clap::Args;
use serde_json::{Value, json};

use super::{
    Waiting, assets, authority, awaited, backups,
    copies::{self, CopyRow, Need},
    ledger::Ledger,
    nodes,
    sinks::SinkAddress,
};
use crate::{
    certified::ReadSource,
    console::{
        pasted::pasted,
        print::{self, Printed},
    },
    context::{Context, client::Client, dates, ledgers::Ledgers, names, profile::checked_url},
};

/// A round can list a bucket, so it is repeated less often than the question to validators.
const ROUND_EVERY: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The id of an erasure, or of a transaction that it has erased [default: the newest erasure]
    #[arg(value_parser = pasted::<TransactionId>)]
    id: Option<TransactionId>,
    /// URL of the API of an observer to check, or of a validator whose sinks to check. If that node needs an API key,
    /// add the key to --api-key
    #[arg(long, visible_alias = "observer", value_name = "URL", value_parser = checked_url, value_delimiter = ',')]
    node: Vec<String>,
    /// Also check the sink that listens at this address (its --listen); with several shards, SHARD=ADDRESS
    #[arg(long, value_name = "ADDRESS", value_delimiter = ',')]
    sink: Vec<SinkAddress>,
    /// Also check this backup, a directory or the URL of a bucket; repeat it for several
    #[arg(long, value_name = "PLACE")]
    backup: Vec<PathBuf>,
    /// Fail unless the command has also checked every shard and the sinks in every node, and all of them have erased
    /// the data
    #[arg(long, conflicts_with = "validators_only")]
    all: bool,
    #[command(flatten)]
    waiting: Waiting,
    #[command(flatten)]
    source: ReadSource,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<(), Failure> {
    let Arguments { id, all, waiting, source, .. } = arguments;
    let opened = source.ledgers(context, Ledgers::open)?;
    let mut ledgers: Vec<Ledger> = match opened.shards() {
        Some(shards) => shards.all().iter().map(|it| Ledger::new(Client(it.clone()))).collect(),
        None => vec![Ledger::new(opened.first()?)],
    };
    let since = Stopwatch::start();
    loop {
        match &mut ledgers[..] {
            [only] => {
                let status = awaited(&only.client, only.erasure.or(*id), waiting, &since)?;
                only.record(Ok(Some(status)));
            }
            shards => Ledger::ask_shards(shards, *id)?,
        }
        let mut notes = Vec::new();
        let rows = arguments.rows(&ledgers, &mut notes, context)?;
        if !(copies::is_pending(&rows, *all) && waiting.goes_on(&since)) {
            print::out(&printed(&ledgers, &rows).text(context.output))?;
            for note in &notes {
                note!("{note}");
            }
            return copies::require(&rows, *all);
        }
        sleep(ROUND_EVERY);
    }
}

impl Arguments {
    fn rows(
        &self,
        ledgers: &[Ledger],
        notes: &mut Vec<String>,
        context: &Context,
    ) -> Result<Vec<CopyRow>, Failure> {
        let settings = context.profile.plain_settings(self.source.connection())?;
        let mut rows = Vec::from_iter(ledgers.iter().flat_map(Ledger::rows));
        rows.extend(self.id.into_iter().flat_map(|id| assets::rows(ledgers, id)));
        let observers = if self.waiting.validators_only { Need::WithAll } else { Need::Always };
        let of_nodes = nodes::rows(ledgers, &self.node, &settings, notes);
        rows.extend(of_nodes.into_iter().map(|row| row.with_observers_needed(observers)));
        for address in &self.sink {
            rows.extend(address.rows(ledgers, context)?);
        }
        if self.sink.is_empty() {
            let name = "sinks outside nodes";
            rows.push(CopyRow::unchecked("sink", name, "add --sink ADDRESS", Need::Never));
        }
        for place in &self.backup {
            rows.push(backups::row(place, ledgers)?);
        }
        if self.backup.is_empty() {
            rows.push(CopyRow::unchecked("backup", "all", "add --backup PLACE", Need::Never));
        }
        Ok(rows)
    }
}

fn printed(ledgers: &[Ledger], rows: &[CopyRow]) -> Printed {
    let mut fields = Vec::new();
    let mut each = Vec::<Value>::new();
    for ledger in ledgers {
        let Ok(Some(status)) = &ledger.status else { continue };
        let ErasureEntry { id, height, time_ms, ground, signers, targets, .. } = &status.erasure;
        let mut json = json!(status);
        if let Some(shard) = ledger.shard() {
            fields.push(("shard", shard.to_owned()));
            json["shard"] = shard.into();
        }
        fields.extend([
            ("erasure", id.to_string()),
            ("committed", format!("{}, in block {height}", dates::utc(*time_ms))),
            ("by", authority(ground, &names::all_shown(signers))),
            ("transactions", targets.len().to_string()),
        ]);
        each.push(json);
    }
    let mut json = match ledgers {
        [_] => each.pop().unwrap_or_default(),
        _ => {
            let validators = Vec::from_iter(ledgers.iter().flat_map(Ledger::rows));
            json!({"shards": each, "complete": !copies::is_pending(&validators, false)})
        }
    };
    if copies::lacks_observer(rows) {
        json["complete"] = false.into();
    }
    json["copies"] = json!(rows);
    let head = Printed::fields(&fields, json);
    Printed { table: format!("{}\n{}", head.table, copies::text(rows)), ..head }
}
