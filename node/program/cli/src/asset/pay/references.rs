//! Finds the paid rows of a file with references, and the due rows whose references only look new.

use std::collections::{BTreeMap, HashMap};

use cairn_base::exit::Failure;
use cairn_tables::references::{
    are_of_one_series, earlier_keys, has_lost_digits, rewritten_keys, typographic_keys,
};

use super::{
    review::{Asset, Ledger, Match, Request, Review},
    rows::{Payment, Status, conflict},
};
use crate::{asset::table::Faults, console::progress::Progress};

/// About so many spellings are held in memory.
const SPELLINGS_MAX: usize = 20_000;

const REMEDY: &str = "if it is another payment, --new ROWS pays it";

/// A key with which a due row may be paid already.
struct Spelling<'p> {
    payment: &'p Payment,
    key: String,
    /// Whether it is the same reference, whoever was paid. A date or a number can be two references by chance.
    is_same: bool,
}

pub(super) fn mark_paid(
    review: &mut Review,
    request: &Request<'_>,
    ledger: &impl Ledger,
    faults: &mut Faults,
) -> Result<(), Failure> {
    let mut first_rows = HashMap::new();
    review.payments.retain(|payment| {
        let first = *first_rows.entry(payment.key.clone()).or_insert(payment.row);
        if first != payment.row {
            let remedy = "each payment needs its own, such as an invoice number";
            faults.add(payment.row, format!("the reference is that of row {first}: {remedy}"));
        }
        first == payment.row
    });
    for asset in &review.assets {
        let own = review.payments.iter_mut().filter(|payment| payment.asset.id == asset.id);
        mark_by_keys(own.collect(), asset, ledger, faults)?;
    }
    let by_key: HashMap<&str, &Payment> =
        review.payments.iter().map(|payment| (payment.key.as_str(), payment)).collect();
    for asset in &review.assets {
        check_spellings(&review.due_in(asset), &by_key, request, ledger, faults)?;
    }
    Ok(())
}

/// Finds the rows whose own references are paid, and compares them with their payments.
fn mark_by_keys(
    mut payments: Vec<&mut Payment>,
    asset: &Asset,
    ledger: &impl Ledger,
    faults: &mut Faults,
) -> Result<(), Failure> {
    let mut keys = Vec::with_capacity(payments.len());
    for (at, payment) in payments.iter().enumerate() {
        let all = earlier_keys(&payment.reference).into_iter().chain([payment.key.clone()]);
        keys.extend(all.map(|key| (at, key)));
    }
    let found = ledger.find(asset, &Vec::from_iter(keys.iter().map(|(_, key)| key.as_str())))?;
    let progress = Progress::items("checking", payments.len() as u64).alone();
    for ((at, key), committed) in keys.into_iter().zip(found) {
        progress.at(at as u64);
        let payment = &mut *payments[at];
        let Some(committed) = committed.filter(|_| payment.status == Status::Due) else { continue };
        payment.key = key;
        match ledger.compare(payment)? {
            Match::Unpaid => continue,
            Match::Equal => {}
            Match::Differs(difference) => {
                faults.add(payment.row, conflict(committed.id, difference))
            }
        }
        payment.mark_paid_earlier(committed);
    }
    Ok(())
}

/// Adds a fault for each due row whose reference is another spelling of a paid one, or of one in the file.
fn check_spellings(
    due: &[&Payment],
    by_key: &HashMap<&str, &Payment>,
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
        if has_lost_digits(&payment.key) {
            let why = "a spreadsheet may have shortened the reference, and it may be paid already: take the original file";
            found.insert(payment.row, why.to_owned());
            continue;
        }
        let typographic = typographic_keys(&payment.key).into_iter().map(|key| (key, true));
        let rewritten = rewritten_keys(&payment.key, request.year).into_iter();
        for (key, is_same) in typographic.chain(rewritten.map(|key| (key, false))) {
            match by_key.get(key.as_str()) {
                None => spellings.push(Spelling { payment, key, is_same }),
                Some(other) => found.extend(twin(payment, other)),
            }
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

/// The faults of the rows that are paid under one of these spellings. All rows have one asset.
fn paid_spellings(
    spellings: &[Spelling<'_>],
    ledger: &impl Ledger,
) -> Result<BTreeMap<u64, String>, Failure> {
    let mut faults = BTreeMap::new();
    let Some(first) = spellings.first() else { return Ok(faults) };
    let asset = &first.payment.asset;
    let keys = Vec::from_iter(spellings.iter().map(|spelling| spelling.key.as_str()));
    for (Spelling { payment, key, is_same }, committed) in
        spellings.iter().zip(ledger.find(asset, &keys)?)
    {
        let Some(committed) = committed.filter(|_| !faults.contains_key(&payment.row)) else {
            continue;
        };
        let is_alike = *is_same
            || ledger.paid_by(asset, committed.id)?.is_none_or(|paid| {
                paid.recipient == payment.recipient.fingerprint()
                    || (paid.amount == payment.amount && !are_of_one_series(key, &payment.key))
            });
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
