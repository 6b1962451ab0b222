//! Sends many signed transactions in batches, and counts what became of them.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{BufWriter, Write},
    path::Path,
};

use serde_json::json;

use super::{
    client::{BodyKind, Client, text},
    json::Json,
};
use cairn_base::exit::Failure;

/// The limits of a request.
const BATCH_MAX: usize = 1000;
const BATCH_BYTES_MAX: usize = 3 << 20;

/// A signed transaction on one line, and the number of the block or row that it is from.
pub(super) struct Item {
    pub(super) from: u64,
    pub(super) line: Vec<u8>,
}

/// What became of the transactions.
#[derive(Default)]
pub(super) struct Counts {
    pub(super) committed: u64,
    /// The ledger had them before.
    pub(super) known: u64,
    /// By the code of the reason.
    pub(super) refused: BTreeMap<String, u64>,
}

impl Counts {
    pub(super) fn refused(&self) -> u64 {
        self.refused.values().sum()
    }

    /// The reasons with their numbers.
    pub(super) fn reasons(&self) -> String {
        let reasons = self.refused.iter().map(|(code, count)| format!("{count} {code}"));
        let reasons: Vec<_> = reasons.collect();
        if reasons.is_empty() { "none".to_owned() } else { reasons.join(", ") }
    }
}

/// Sends transactions, and waits until the federation has decided them.
pub(super) struct Bulk<'a> {
    client: &'a Client,
    /// Gets the refused transactions, one a line.
    list: Option<BufWriter<File>>,
    pub(super) counts: Counts,
}

impl<'a> Bulk<'a> {
    /// `list` is the file for refused transactions, and whether it continues that of an earlier run.
    pub(super) fn new(client: &'a Client, list: Option<(&Path, bool)>) -> Result<Self, Failure> {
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
    pub(super) fn send(
        &mut self,
        items: &[Item],
        mut each: impl FnMut(&Item, &Json),
    ) -> Result<(), Failure> {
        for batch in batches(items) {
            let lines = batch.iter().flat_map(|item| [&*item.line, b"\n"]);
            let body = lines.collect::<Vec<_>>().concat();
            let path = "/api/v2/transactions?wait=committed";
            let answer = self.client.post(path, BodyKind::Lines, &body)?.success()?;
            let Json::Array(reports) = answer.json()? else {
                return Err(Failure::general(format!("{} returned no list", answer.url)));
            };
            if reports.len() != batch.len() {
                let (sent, got) = (batch.len(), reports.len());
                let why = format!("{} returned {got} results for {sent} transactions", answer.url);
                return Err(Failure::general(why));
            }
            for (item, report) in batch.iter().zip(&reports) {
                self.count(item, report)?;
                each(item, report);
            }
        }
        Ok(())
    }

    /// Counts a transaction by the API's report on it.
    pub(super) fn count(&mut self, item: &Item, report: &Json) -> Result<(), Failure> {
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
                let (code, why) = (&report["reason"]["code"], &report["reason"]["message"]);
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

/// Divides transactions into requests.
fn batches(items: &[Item]) -> Vec<&[Item]> {
    let (mut batches, mut from, mut bytes) = (Vec::new(), 0, 0);
    for (at, Item { line, .. }) in items.iter().enumerate() {
        if at - from == BATCH_MAX || (bytes + line.len() > BATCH_BYTES_MAX && at > from) {
            batches.push(&items[from..at]);
            (from, bytes) = (at, 0);
        }
        bytes += line.len() + 1;
    }
    if from < items.len() {
        batches.push(&items[from..]);
    }
    batches
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transactions_are_divided_by_number_and_size() {
        let of = |sizes: &[usize]| -> Vec<usize> {
            let item = |size: &usize| Item { from: 1, line: vec![b'x'; *size] };
            let items: Vec<_> = sizes.iter().map(item).collect();
            batches(&items).iter().map(|batch| batch.len()).collect()
        };
        let half = BATCH_BYTES_MAX / 2;
        assert_eq!(of(&[]), [0_usize; 0]);
        assert_eq!(of(&[1; 2001]), [1000, 1000, 1]);
        assert_eq!(of(&[half, half, 1, 4 * half, 1]), [1, 2, 1, 1]);
    }
}
