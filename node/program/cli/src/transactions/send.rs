//! `cairn tx send`: posts batches to `/api/v2/transactions` and prints one result a line.

use std::{
    collections::BTreeMap,
    fs::File,
    io::{self, BufRead, BufReader},
    path::{Path, PathBuf},
};

use cairn_base::{exit::Failure, text::without_mark};
use cairn_client::{BATCH_BYTES_MAX, batches, group_member};
use cairn_ledger::{limits::GROUP_MEMBERS_MAX, transaction::claimed_id};
use cairn_tables::{
    items::{ItemError, Items},
    json::Json,
};
use clap::Args;
use flate2::bufread::MultiGzDecoder;

use crate::{
    asset::Wait,
    console::{
        interrupt, number,
        print::{Printed, Row, Rows, cell},
        progress::Progress,
    },
    context::{Context, client::text, ledgers::Ledgers, profile::Connection},
};

const BATCH_MAX: u64 = cairn_client::BATCH_MAX as u64;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// A file with one signed transaction, an array, or one a line; - is stdin
    file: PathBuf,
    /// State to wait for
    #[arg(long, value_enum, ignore_case = true, default_value_t = Wait::Committed)]
    wait: Wait,
    /// Maximum number of transactions in one request
    #[arg(long, default_value_t = BATCH_MAX, value_parser = number::within(1, BATCH_MAX))]
    batch: u64,
    #[command(flatten)]
    connection: Connection,
}

pub(super) fn run(arguments: &Arguments, context: &Context) -> Result<Printed, Failure> {
    let ledgers = Ledgers::open(&arguments.connection, context)?;
    let named = |why: String| Failure::general(format!("{}: {why}", arguments.file.display()));
    let (reader, size) =
        open(&arguments.file).map_err(|error| named(format!("cannot be read: {error}")))?;
    let mut items = Items::new(reader);
    let progress = Progress::bytes("sending", size);
    let mut rows = Rows::new(context.output, &["transaction", "status", "block", "reason"]);
    let mut sent = 0;
    let mut bad = 0;
    let mut unknown = 0;
    let mut advice = "";
    loop {
        let (batch, end) = gather(&mut items, arguments.batch);
        if !batch.is_empty() {
            let note = format!(
                "{sent} transactions were answered before; those of this batch may still be \
                 committed, and sending all again does no harm: {}",
                ids(&batch)
            );
            let post = || post(&ledgers, &batch, arguments.wait);
            let reports = interrupt::explained(note, post).map_err(|failure| Failure {
                message: format!(
                    "{failure} ({sent} were answered before; sending all again does no harm)"
                ),
                ..failure
            })?;
            sent += reports.len();
            bad += reports.iter().filter(|report| !is_taken(report)).count();
            unknown += reports.iter().filter(|report| report["status"] == "unknown").count();
            let mut refused = lines(&batch).zip(&reports).filter(|(_, report)| !is_taken(report));
            advice = refused.find_map(|(line, _)| signing_advice(line)).unwrap_or(advice);
            progress.at(items.bytes);
            if !rows.print(reports.iter().map(row).collect())? {
                break;
            }
        }
        match end {
            Ok(true) => break,
            Ok(false) => {}
            Err(error) => return Err(named(error.to_string())),
        }
    }
    progress.done();
    if sent == 0 {
        return Err(named("it has no transactions".to_owned()));
    }
    if bad == 0 {
        return Ok(Printed::nothing());
    }
    if unknown == bad {
        return Err(Failure::general(format!("{bad} of {sent} transactions are not decided yet")));
    }
    Err(Failure::general(format!("{bad} of {sent} transactions were not accepted{advice}")))
}

/// Each shard gets its transactions in their order. A batch that was extended to the end of a group may need two requests.
fn post(ledgers: &Ledgers, batch: &[u8], wait: Wait) -> Result<Vec<Json>, Failure> {
    let mut by_shard = BTreeMap::new();
    let mut reports = BTreeMap::new();
    for (place, line) in lines(batch).enumerate() {
        let client = ledgers.for_signed(line)?;
        let name = client.library().shard_name().map(str::to_owned);
        by_shard.entry(name).or_insert((client, Vec::new())).1.push((place, line));
    }
    for (name, (client, own)) in by_shard {
        let (places, all): (Vec<_>, Vec<_>) = own.into_iter().unzip();
        let mut places = places.into_iter();
        for request in batches(&all) {
            for (mut report, place) in
                client.send_batch(request, wait.into())?.into_iter().zip(&mut places)
            {
                name.iter().for_each(|name| report.set("shard", name.as_str()));
                reports.insert(place, report);
            }
        }
    }
    Ok(reports.into_values().collect())
}

/// The ids of a batch, as far as they fit in a message.
fn ids(batch: &[u8]) -> String {
    const SHOWN: usize = 5;
    let id = |line| claimed_id(line).map_or_else(|| "no id".to_owned(), |id| id.to_string());
    let mut text = lines(batch).take(SHOWN).map(id).collect::<Vec<_>>().join(", ");
    let rest = lines(batch).count().saturating_sub(SHOWN);
    if rest > 0 {
        text.push_str(&format!(", and {rest} more"));
    }
    text
}

fn lines(batch: &[u8]) -> impl DoubleEndedIterator<Item = &[u8]> {
    batch.split(|byte| *byte == b'\n').filter(|line| !line.is_empty())
}

/// The remedy if it is a prepared transaction, which gets its id with the last signature.
fn signing_advice(transaction: &[u8]) -> Option<&'static str> {
    let json = Json::parse(transaction).ok()?;
    let advice = if json["metadata"]["$cairn"]["group"].is_null() {
        ": one without an id lacks signatures, which cairn tx sign and cairn tx combine add"
    } else {
        ": an offer needs cairn swap accept, and another group cairn group sign and cairn group send"
    };
    (json["id"].is_null() && !json["inputs"].is_null()).then_some(advice)
}

fn open(file: &Path) -> io::Result<(Box<dyn BufRead>, Option<u64>)> {
    if file == Path::new("-") {
        return Ok((plain(Box::new(io::stdin().lock()))?, None));
    }
    let file = File::open(file)?;
    let size = file.metadata()?.len();
    let reader = plain(Box::new(BufReader::new(file)))?;
    Ok((reader, Some(size)))
}

/// The text of a file: decompressed if it is gzip data, and in UTF-8 without a byte-order mark.
fn plain(mut reader: Box<dyn BufRead>) -> io::Result<Box<dyn BufRead>> {
    const GZIP: &[u8] = b"\x1f\x8b";
    const UTF_16: [&[u8]; 2] = [b"\xff\xfe", b"\xfe\xff"];
    const UTF_8: &[u8] = b"\xef\xbb\xbf";
    let begin = reader.fill_buf()?;
    if begin.starts_with(GZIP) {
        return plain(Box::new(BufReader::new(MultiGzDecoder::new(reader))));
    }
    if UTF_16.iter().any(|mark| begin.starts_with(mark)) {
        let mut bytes = Vec::new();
        reader.read_to_end(&mut bytes)?;
        return Ok(Box::new(io::Cursor::new(without_mark(bytes))));
    }
    if begin.starts_with(UTF_8) {
        reader.consume(UTF_8.len());
    }
    Ok(reader)
}

/// The next batch, and whether it is the last. Items before an invalid one are sent. A batch does not end
/// within a group.
fn gather<R: BufRead>(items: &mut Items<R>, most: u64) -> (Vec<u8>, Result<bool, ItemError>) {
    let mut batch = Vec::new();
    let end = items.found + most;
    let mut further_members = 1..GROUP_MEMBERS_MAX;
    let mut ends_within_group = |batch: &[u8]| {
        let last = lines(batch).next_back().and_then(group_member);
        last.is_some_and(|it| it.index + 1 < it.size) && further_members.next().is_some()
    };
    while items.found < end && batch.len() < BATCH_BYTES_MAX || ends_within_group(&batch) {
        match items.next_item() {
            Ok(Some(item)) => {
                batch.extend_from_slice(&item);
                batch.push(b'\n');
            }
            Ok(None) => return (batch, Ok(true)),
            Err(error) => return (batch, Err(error)),
        }
    }
    (batch, Ok(false))
}

fn is_taken(report: &Json) -> bool {
    matches!(report["status"].as_str(), Some("committed" | "pending"))
}

fn row(report: &Json) -> Row {
    let reason = match report["reason"]["message"].as_str() {
        Some(why) => format!("{}: {why}", text(&report["reason"]["code"])),
        None => String::new(),
    };
    let status = if report["resubmitted"] == true && report["status"] == "committed" {
        "was there already".to_owned()
    } else {
        cell(&report["status"])
    };
    let cells = vec![text(&report["id"]), status, cell(&report["height"]), reason];
    Row::line(cells, report)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use flate2::{Compression, write::GzEncoder};

    use super::*;

    #[test]
    fn files_are_read_in_the_form_in_which_they_are_saved() {
        let text = "{\"a\":\"ü\"}\r\n{}";
        let marked = format!("\u{feff}{text}").into_bytes();
        let wide: Vec<u8> =
            format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
        gzip.write_all(&marked).unwrap();
        for bytes in [text.as_bytes().to_vec(), marked, wide, gzip.finish().unwrap()] {
            let mut found = String::new();
            plain(Box::new(io::Cursor::new(bytes))).unwrap().read_to_string(&mut found).unwrap();
            assert_eq!(found, text);
        }
    }

    #[test]
    fn items_before_an_invalid_one_are_sent_in_full_batches() {
        let mut items = Items::new(&b"{}{}{}{}{} x"[..]);
        let (batch, end) = gather(&mut items, 2);
        assert_eq!((&batch[..], end.unwrap()), (&b"{}\n{}\n"[..], false));
        let (batch, end) = gather(&mut items, 2);
        assert_eq!((&batch[..], end.unwrap()), (&b"{}\n{}\n"[..], false));
        let (batch, end) = gather(&mut items, 2);
        assert_eq!(&batch[..], b"{}\n");
        assert!(end.unwrap_err().to_string().contains("after 5"));
    }
}
