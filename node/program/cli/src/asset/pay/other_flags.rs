//! Finds the due rows that a run with other flags has paid, and so under other idempotency keys.
//!
//! The keys of other columns are looked up. The name of an earlier batch and the references of a removed column cannot
//! be derived from the file, so they are read from the payments that the recipients have got.

use std::collections::{HashMap, HashSet};

use cairn_base::exit::Failure;
use cairn_tables::{Payout, quoted, references};

use super::{
    batch,
    review::{LastPayment, Ledger, Request, Review},
    rows::{Payment, Status},
};
use crate::asset::table::Faults;

const REMEDY: &str = "if the row is a further payment, --new ROWS pays it";

/// Adds a fault for each such row.
pub(super) fn check(
    review: &Review,
    payout: &Payout,
    request: &Request<'_>,
    ledger: &impl Ledger,
    faults: &mut Faults,
) -> Result<(), Failure> {
    let is_open = |row: &&Payment| row.status == Status::Due && !request.calls_new(row.row);
    let due = review.payments.iter().filter(is_open);
    let mut due: HashMap<u64, &Payment> = due.map(|payment| (payment.row, payment)).collect();
    for (name, cells) in &payout.identifiers {
        for row in paid_by_column(cells, &due, request, ledger)? {
            let why = format!(
                "the value in column {name:?} is a paid reference: --reference-column {} pays each once; {REMEDY}",
                quoted(name)
            );
            faults.add(row, why);
            due.remove(&row);
        }
    }
    let rows = review.payments.iter().filter(|payment| due.contains_key(&payment.row));
    for (row, how) in paid_in_other_form(&by_recipient(rows), request, ledger)? {
        faults.add(row, format!("you have last paid the recipient {how}; {REMEDY}"));
    }
    Ok(())
}

/// The due rows that were paid with their cell of another column as the reference.
fn paid_by_column(
    cells: &[(u64, String)],
    due: &HashMap<u64, &Payment>,
    request: &Request<'_>,
    ledger: &impl Ledger,
) -> Result<Vec<u64>, Failure> {
    let rows = cells.iter().filter_map(|(row, text)| Some((*due.get(row)?, references::key(text))));
    let rows: Vec<(&Payment, String)> = rows.collect();
    let keys = Vec::from_iter(rows.iter().map(|(_, key)| key.as_str()));
    let mut paid_rows = Vec::new();
    for shard in 0..ledger.shards() {
        let found = ledger.find(shard, &keys)?;
        ledger.read_ahead(&Vec::from_iter(found.iter().flatten().copied()));
        for ((payment, key), committed) in rows.iter().zip(found) {
            let Some(committed) = committed else { continue };
            // Beside a reference of its own, a small number may be a paid one by chance.
            let is_alike = ledger.paid_by(committed, key)?.is_none_or(|paid| {
                paid.recipient == payment.recipient.fingerprint()
                    && (request.is_batch
                        || paid.amount == payment.amount
                        || payment.other_amounts.contains(&paid.amount))
            });
            paid_rows.extend(is_alike.then_some(payment.row));
        }
    }
    paid_rows.sort_unstable();
    paid_rows.dedup();
    Ok(paid_rows)
}

/// The rows of each asset and recipient, in the order of the file.
fn by_recipient<'p>(rows: impl Iterator<Item = &'p Payment>) -> Vec<Vec<&'p Payment>> {
    let mut groups = HashMap::<_, Vec<&Payment>>::new();
    for row in rows {
        groups.entry((row.asset.id, row.recipient.fingerprint())).or_default().push(row);
    }
    let mut groups = Vec::from_iter(groups.into_values());
    groups.sort_unstable_by_key(|rows| rows[0].row);
    groups
}

/// The rows with a reference whose last equal payment was in a batch, or the reverse, each with what was paid and how.
/// Only the last one counts, so a payer who changes for good is asked once.
fn paid_in_other_form(
    recipients: &[Vec<&Payment>],
    request: &Request<'_>,
    ledger: &impl Ledger,
) -> Result<Vec<(u64, String)>, Failure> {
    let how = |reference: Option<&str>| match (request.is_batch, reference) {
        (true, _) => "under a reference, which --batch does not see".to_owned(),
        (false, Some(name)) => format!("with --batch {}", quoted(name)),
        (false, None) => "with --batch and a sealed name".to_owned(),
    };
    // A payment without a tag is of the other form if this key is used.
    let key_of = |payment: &Payment, last: &LastPayment| {
        let text = last.reference.as_deref().filter(|_| !last.is_tagged)?;
        Some(match request.is_batch {
            true => references::key(text),
            false => batch::first_key(text, &payment.recipient),
        })
    };
    let last_payments = ledger.last_payments(recipients)?.into_iter().flatten();
    let rows = Vec::from_iter(recipients.iter().flatten().copied().zip(last_payments));
    let mut used = HashSet::new();
    for shard in 0..ledger.shards() {
        let mut keys = Vec::new();
        for (payment, last) in rows.iter().filter(|(payment, _)| payment.asset.home == shard) {
            let wanted = if last[1].is_some() { &last[..] } else { &last[..1] };
            keys.extend(wanted.iter().flatten().filter_map(|last| key_of(payment, last)));
        }
        let found = ledger.find(shard, &Vec::from_iter(keys.iter().map(String::as_str)))?;
        used.extend(keys.into_iter().zip(found).filter_map(|(key, it)| it.map(|_| (shard, key))));
    }
    let has_former_keys = ledger.has_former_keys()?;
    let other_form = |payment: &Payment, last: Option<LastPayment>| {
        let last = last?;
        let text = last.reference.as_deref();
        match key_of(payment, &last) {
            Some(key) => used.contains(&(payment.asset.home, key)).then(|| how(text)),
            None if last.is_tagged != request.is_batch => Some(how(text)),
            None if last.has_sealed_reference && !has_former_keys => Some(
                "under a sealed reference, which a key that lacks a former key cannot compare"
                    .to_owned(),
            ),
            None => (!last.is_tagged && !last.has_sealed_reference)
                .then(|| "under a sealed text, which may be the name of a batch".to_owned()),
        }
    };
    let mut found = Vec::new();
    for (payment, last) in rows {
        let [own, other, newest] = last.map(|last| other_form(payment, last));
        // No later payment would replace one of another amount, so it counts only until the form has changed.
        let other = newest.and(other).map(|how| format!("the amount of another column {how}"));
        let what = own.map(|how| format!("this amount {how}")).or(other);
        found.extend(what.map(|what| (payment.row, what)));
    }
    Ok(found)
}
