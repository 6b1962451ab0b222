//! Sends many signed transactions in batches, and counts what became of them.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::{BufWriter, Write},
    path::Path,
};

use cairn_base::exit::Failure;
use cairn_client::{Wait, batches};
use cairn_tables::json::Json;
use serde_json::json;

use super::client::{Client, text};

/// A signed transaction on one line, and the number of the block or row that it is from.
pub(crate) struct Item {
    /// The block or the row.
    pub from: u64,
    /// The transaction.
    pub line: Vec<u8>,
}

impl AsRef<[u8]> for Item {
    fn as_ref(&self) -> &[u8] {
        &self.line
    }
}

/// What became of the transactions.
#[derive(Default)]
pub(crate) struct Counts {
    /// This run has added them.
    pub committed: u64,
    /// The ledger had them before.
    pub known: u64,
    /// By the code of the reason.
    pub refused: BTreeMap<String, u64>,
}

impl Counts {
    /// The number of refusals.
    pub(crate) fn refused(&self) -> u64 {
        self.refused.values().sum()
    }

    /// The reasons with their numbers.
    pub(crate) fn reasons(&self) -> String {
        let reasons = self.refused.iter().map(|(code, count)| format!("{count} {code}"));
        let reasons: Vec<_> = reasons.collect();
        if reasons.is_empty() { "none".to_owned() } else { reasons.join(", ") }
    }
}

/// Sends transactions, and waits until the federation has decided them.
pub(crate) struct Bulk<'a> {
    client: &'a Client,
    /// Gets the refused transactions, one a line.
    list: Option<BufWriter<File>>,
    /// The outcomes so far.
    pub counts: Counts,
}

impl<'a> Bulk<'a> {
    /// `list` is the file for refused transactions, and whether it continues that of an earlier run.
    pub(crate) fn new(client: &'a Client, list: Option<(&Path, bool)>) -> Result<Self, Failure> {
        let create = |(path, continues): (&Path, bool)| {
            let unwritten =
                |error| Failure::general(format!("{} cannot be written: {error}", path.display()));
            let file = File::options()
                .write(true)
                .append(continues)
                .truncate(!continues)
                .create(true)
                .open(path);
            file.map(BufWriter::new).map_err(unwritten)
        };
        Ok(Self { client, list: list.map(create).transpose()?, counts: Counts::default() })
    }

    /// `each` gets every transaction with the API's report on it.
    pub(crate) fn send(
        &mut self,
        items: &[Item],
        each: impl FnMut(&Item, &Json),
    ) -> Result<(), Failure> {
        self.send_unless(items, |_| false, each).map(drop)
    }

    /// The same, but returns the block or row of each transaction whose report `is_retried`, and does not count it.
    pub(crate) fn send_unless(
        &mut self,
        items: &[Item],
        is_retried: impl Fn(&Json) -> bool,
        mut each: impl FnMut(&Item, &Json),
    ) -> Result<BTreeSet<u64>, Failure> {
        let mut retried = BTreeSet::new();
        for batch in batches(items) {
            let reports = self.client.send_batch(batch, Wait::Committed)?;
            for (item, report) in batch.iter().zip(&reports) {
                if is_retried(report) {
                    retried.insert(item.from);
                } else {
                    self.count(item, report)?;
                    each(item, report);
                }
            }
        }
        Ok(retried)
    }

    /// Counts a transaction by the API's report on it.
    pub(crate) fn count(&mut self, item: &Item, report: &Json) -> Result<(), Failure> {
        match report["status"].as_str() {
            Some("committed") if report["resubmitted"] == true => self.counts.known += 1,
            Some("committed") => self.counts.committed += 1,
            _ if report["status"] == "pending" || report["reason"]["code"] == "NO_QUORUM" => {
                let why = report["reason"]["message"].as_str().unwrap_or_default();
                return Err(Failure::general(format!(
                    "the federation has not decided all transactions in time, and may still do so: repeat the \
                     command later, which adds nothing twice; {why}"
                )));
            }
            _ => {
                let code = &report["reason"]["code"];
                let why = &report["reason"]["message"];
                *self.counts.refused.entry(text(code)).or_default() += 1;
                let Some(list) = &mut self.list else { return Ok(()) };
                // The validator may have refused it before it read the id.
                let own = Json::parse(&item.line).unwrap_or_default();
                let id = if report["id"].is_null() { &own["id"] } else { &report["id"] };
                let line = json!({
                    "from": item.from, "id": text(id), "code": text(code),
                    "message": why.as_str(),
                });
                writeln!(list, "{line}").and_then(|()| list.flush()).map_err(|error| {
                    Failure::general(format!("the list of refused transactions: {error}"))
                })?;
            }
        }
        Ok(())
    }
}
