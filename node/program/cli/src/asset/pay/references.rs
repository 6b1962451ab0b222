//! Finds the paid rows of a file with references, and the due rows whose references only look new.

use std::collections::{BTreeMap, HashMap};

use cairn_base::exit::Failure;
use cairn_client::Difference;
use cairn_tables::references::{
    are_of_one_series, folded_key, has_lost_characters, has_lost_digits, other_keys, recoded_keys,
    rewritten_keys, transposed_key, typographic_keys,
};

use super::{
    batch,
    review::{Ledger, ROWS_READ, Request, Review},
    rows::{Payment, Status, conflict},
};
use crate::{asset::table::Faults, console::progress::Progress};

/// Its hash is the term `idempotency.request` of each payment with a sealed reference. Earlier releases wrote no tag, so
/// their sealed references look like the sealed names of their batches.
pub(super) const SEALED_TAG: &str = "cairn/sealed-reference/1";

/// About so many spellings are held in memory.
const SPELLINGS_MAX: usize = 20_000;

/// A number is looked up with leading zeros, up to this width.
const PADDED_DIGITS_MAX: usize = 10;

const REMEDY: &str = "if it is another payment, --new ROWS pays it";

/// A key with which a due row may be paid already.
struct Spelling<'p> {
    payment: &'p Payment,
    key: String,
    likeness: Likeness,
}

/// How near a spelling is to the reference. The further it is, the more of its payment must be that of the row.
#[derive(Clone, Copy)]
enum Likeness {
    /// It is the same reference, whoever was paid.
    Same,
    /// A date or a number can be two references by chance.
    Rewritten,
    /// It is another day, unless an earlier run or a spreadsheet has read the date in another order.
    Transposed,
}

pub(super) fn mark_paid(
    review: &mut Review,
    request: &Request<'_>,
    ledger: &impl Ledger,
    faults: &mut Faults,
) -> Result<(), Failure> {
    let mut first_rows = HashMap::new();
    review.payments.retain(|payment| {
        let first = *first_rows.entry(folded_key(&payment.reference)).or_insert(payment.row);
        if first != payment.row {
            let remedy = "each payment needs its own, such as an invoice number";
            faults.add(payment.row, format!("the reference is that of row {first}: {remedy}"));
        }
        first == payment.row
    });
    // A row's home comes first, because an earlier release may have paid its reference on two shards.
    for is_home in [true, false] {
        for shard in 0..ledger.shards() {
            let is_wanted = |row: &&mut Payment| {
                row.status == Status::Due && (row.asset.home == shard) == is_home
            };
            let mut wanted = Vec::from_iter(review.payments.iter_mut().filter(is_wanted));
            let progress = Progress::items("checking", wanted.len() as u64).alone();
            for (at, part) in wanted.chunks_mut(ROWS_READ).enumerate() {
                progress.at((at * ROWS_READ) as u64);
                mark_by_keys(part, shard, ledger, faults)?;
            }
        }
    }
    let rows = review.payments.iter();
    let by_key = rows.clone().map(|payment| (folded_key(&payment.reference), payment)).collect();
    let due: Vec<&Payment> = rows.filter(|payment| payment.status == Status::Due).collect();
    check_spellings(&due, &by_key, request, ledger, faults)
}

/// Finds the rows whose own references are paid on a shard, and compares them with their payments.
fn mark_by_keys(
    payments: &mut [&mut Payment],
    shard: usize,
    ledger: &impl Ledger,
    faults: &mut Faults,
) -> Result<(), Failure> {
    let mut keys = Vec::with_capacity(payments.len());
    for (at, payment) in payments.iter().enumerate() {
        let all = [payment.key.clone()].into_iter().chain(other_keys(&payment.reference));
        keys.extend(all.map(|key| (at, key)));
    }
    let found = ledger.find(shard, &Vec::from_iter(keys.iter().map(|(_, key)| key.as_str())))?;
    ledger.read_ahead(&Vec::from_iter(found.iter().flatten().copied()));
    for ((at, key), committed) in keys.into_iter().zip(found) {
        let payment = &mut *payments[at];
        let Some(committed) = committed.filter(|_| payment.status == Status::Due) else { continue };
        payment.key = key;
        let of_row = |failure: Failure| Failure {
            message: format!(
                "row {}, whose reference is paid: {failure}; --skip leaves out rows",
                payment.row
            ),
            ..failure
        };
        let difference = match shard == payment.asset.home {
            true => ledger.compare(payment, committed).map_err(of_row)?,
            false => Some(Difference::Asset),
        };
        if let Some(difference) = difference {
            faults.add(payment.row, conflict(payment, committed, difference, ledger));
        }
        payment.mark_paid_earlier(committed);
    }
    Ok(())
}

/// Adds a fault for each due row whose reference is another spelling of a paid one, or of one in the file.
fn check_spellings(
    due: &[&Payment],
    by_key: &HashMap<String, &Payment>,
    request: &Request<'_>,
    ledger: &impl Ledger,
    faults: &mut Faults,
) -> Result<(), Failure> {
    let progress = Progress::items("comparing", due.len() as u64).alone();
    let mut found = BTreeMap::<u64, String>::new();
    let mut spellings = Vec::new();
    for (at, &payment) in due.iter().enumerate() {
        progress.at(at as u64);
        if request.calls_new(payment.row) {
            continue;
        }
        let folded = folded_key(&payment.reference);
        if has_lost_digits(&folded) || has_lost_characters(&folded) {
            let why = "a spreadsheet may have shortened or damaged the reference, and it may be paid already: take the original file";
            found.insert(payment.row, why.to_owned());
            continue;
        }
        let same = typographic_keys(&folded).into_iter().chain(recoded_keys(&payment.reference));
        let same = same
            .chain([batch::first_key(&payment.reference, &payment.recipient)])
            .map(|key| (key, true));
        let rewritten = rewritten_keys(&folded, request.year).into_iter();
        let typed = typed_keys(payment).into_iter();
        for (key, is_same) in same.chain(rewritten.map(|key| (key, false))).chain(typed) {
            match by_key.get(key.as_str()) {
                None => {
                    let likeness = if is_same { Likeness::Same } else { Likeness::Rewritten };
                    spellings.push(Spelling { payment, key, likeness });
                }
                Some(other) => found.extend(twin(payment, other)),
            }
        }
        if let Some(key) = transposed_key(&folded).filter(|key| !by_key.contains_key(key)) {
            spellings.push(Spelling { payment, key, likeness: Likeness::Transposed });
        }
        if spellings.len() >= SPELLINGS_MAX {
            found.extend(paid_spellings(&std::mem::take(&mut spellings), ledger)?);
        }
    }
    found.extend(paid_spellings(&spellings, ledger)?);
    for (row, why) in found.into_iter().filter(|(row, _)| !request.calls_new(*row)) {
        faults.add(row, format!("{why}; {REMEDY}"));
    }
    Ok(())
}

/// The usual spellings of a row's key in `--idempotency-key`, which is taken literally, each with whether it is
/// [`Likeness::Same`]. The ledger has only their hashes, so no lookup can cover all.
fn typed_keys(payment: &Payment) -> BTreeMap<String, bool> {
    let key = &payment.key;
    let lower = key.to_lowercase();
    let capitalised = |word: &str| {
        let mut letters = word.chars();
        letters.next().into_iter().flat_map(char::to_uppercase).chain(letters).collect::<String>()
    };
    let words = lower.split_inclusive(|it: char| !it.is_alphabetic()).map(capitalised).collect();
    let mut keys = BTreeMap::from([capitalised(&lower), words, lower.clone()].map(|it| (it, true)));
    if key.bytes().all(|it| it.is_ascii_digit()) {
        keys.extend(
            (key.len()..=PADDED_DIGITS_MAX).map(|width| (format!("{key:0>width$}"), false)),
        );
    }
    keys.retain(|other, _| other != key && *other != payment.reference);
    keys
}

/// The fault if a due row and one with another spelling of its reference may be one payment. Of two due rows, the
/// later one has it.
fn twin(due: &Payment, other: &Payment) -> Option<(u64, String)> {
    let is_twin = due.recipient.fingerprint() == other.recipient.fingerprint()
        && !are_of_one_series(&due.key, &other.key);
    let is_first = other.status == Status::Due && due.row < other.row;
    let (first, second) = if is_first { (due, other) } else { (other, due) };
    is_twin.then(|| {
        let why = format!(
            "a spreadsheet takes the reference {:?} for {:?}, which row {} has for the same recipient",
            second.reference, first.reference, first.row
        );
        (second.row, why)
    })
}

/// The faults of the rows that are paid under one of these spellings.
fn paid_spellings(
    spellings: &[Spelling<'_>],
    ledger: &impl Ledger,
) -> Result<BTreeMap<u64, String>, Failure> {
    let mut faults = BTreeMap::new();
    let keys = Vec::from_iter(spellings.iter().map(|spelling| spelling.key.as_str()));
    let mut found = Vec::new();
    for shard in 0..ledger.shards() {
        found.extend(spellings.iter().zip(ledger.find(shard, &keys)?));
    }
    ledger.read_ahead(&Vec::from_iter(found.iter().filter_map(|(_, committed)| *committed)));
    for (Spelling { payment, key, likeness }, committed) in found {
        let Some(committed) = committed.filter(|_| !faults.contains_key(&payment.row)) else {
            continue;
        };
        let recipient = payment.recipient.fingerprint();
        let is_alike = match likeness {
            Likeness::Same => true,
            Likeness::Rewritten => ledger.paid_by(committed, key)?.is_none_or(|paid| {
                paid.recipient == recipient
                    || (paid.amount == payment.amount && !are_of_one_series(key, &payment.key))
            }),
            Likeness::Transposed => ledger
                .paid_by(committed, key)?
                .is_none_or(|paid| paid.recipient == recipient && paid.amount == payment.amount),
        };
        if is_alike {
            let why = format!(
                "the reference {:?} may be a changed form of {key:?}, which was paid by transaction {}",
                payment.reference, committed.id
            );
            faults.insert(payment.row, why);
        }
    }
    Ok(faults)
}
