//! Finds the paid rows of a file without references.
//!
//! The idempotency keys of a batch number the payments to each recipient. A row is paid if one of its recipient's
//! payments has its asset and amount, so the order of the rows does not matter.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use cairn_base::exit::Failure;
use cairn_tables::{named_rows, references};

use super::{
    review::{Committed, Ledger, Match, Request},
    rows::{Payment, Status, conflict},
};
use crate::{asset::table::Faults, console::progress::Progress};

const NAME_CHARS_MAX: usize = 100;

/// So many numbers after the last used one are looked up, because a refused payment leaves a gap.
const GAP_MAX: usize = 4;

/// The rows of one recipient on one shard.
struct Group<'p> {
    payments: Vec<&'p mut Payment>,
    /// The keys without their numbers.
    stem: String,
    /// The committed payment of each number that was looked up.
    used: Vec<Option<Committed>>,
}

/// Parses the name of a batch.
pub(super) fn name(text: &str) -> Result<String, String> {
    let name = text.trim();
    let is_valid = (1..=NAME_CHARS_MAX).contains(&name.chars().count());
    is_valid
        .then(|| name.to_owned())
        .ok_or_else(|| format!("must have 1 to {NAME_CHARS_MAX} characters"))
}

/// The warning about rows that may have been pasted twice.
pub(super) fn warning(payments: &[Payment]) -> Option<String> {
    let mut seen = HashSet::new();
    let is_repeated =
        |row: &&Payment| !seen.insert((row.recipient.fingerprint(), row.asset.id, row.amount));
    let rows: Vec<u64> = payments.iter().filter(is_repeated).map(|payment| payment.row).collect();
    let what = "an earlier row has the same recipient and amount, and each is a payment of its own";
    (!rows.is_empty()).then(|| format!("{}: {what}", named_rows(&rows)))
}

/// Gives each row its idempotency key.
pub(super) fn mark_paid(
    payments: &mut [Payment],
    request: &Request<'_>,
    ledger: &impl Ledger,
    faults: &mut Faults,
) -> Result<(), Failure> {
    let progress = Progress::items("checking", payments.len() as u64).alone();
    let mut homes = BTreeMap::<Option<String>, BTreeMap<String, Vec<&mut Payment>>>::new();
    for payment in payments {
        // No reference has such a key, because those are in capitals.
        let recipient = hex::encode(payment.recipient.fingerprint().sha256);
        let stem = format!("batch {} {recipient}", references::key(&payment.reference));
        homes.entry(payment.asset.home.clone()).or_default().entry(stem).or_default().push(payment);
    }
    let mut done = 0;
    for groups in homes.into_values() {
        let group = |(stem, payments)| Group { payments, stem, used: Vec::new() };
        let mut groups: Vec<Group<'_>> = groups.into_iter().map(group).collect();
        look_up(&mut groups, ledger)?;
        for group in &mut groups {
            group.assign(request, ledger, faults)?;
            done += group.payments.len() as u64;
            progress.at(done);
        }
    }
    Ok(())
}

/// Adds a fault for each row whose earlier payment may be that of a row which `--only` leaves out.
pub(super) fn check_lookalikes(payments: &[Payment], rows: &BTreeSet<u64>, faults: &mut Faults) {
    let paid = payments.iter().filter(|payment| payment.status == Status::PaidEarlier);
    for payment in paid.filter(|payment| rows.contains(&payment.row)) {
        let why = "this batch has paid either this row, or an equal one that --only leaves out; \
                   if it was the other one, pay this row under another --batch";
        faults.add(payment.row, why.to_owned());
    }
}

/// Finds all payments of groups that have one home.
fn look_up(groups: &mut [Group<'_>], ledger: &impl Ledger) -> Result<(), Failure> {
    loop {
        let mut wanted = Vec::new();
        for (at, group) in groups.iter().enumerate() {
            let used = group.used.iter().rposition(Option::is_some).map_or(0, |last| last + 1);
            let end = used.max(group.payments.len()) + GAP_MAX;
            wanted.extend((group.used.len()..end).map(|number| (at, key(&group.stem, number))));
        }
        if wanted.is_empty() {
            return Ok(());
        }
        let keys = Vec::from_iter(wanted.iter().map(|(_, key)| key.as_str()));
        let found = ledger.find(&groups[0].payments[0].asset, &keys)?;
        for ((at, _), committed) in wanted.iter().zip(found) {
            groups[*at].used.push(committed);
        }
    }
}

fn key(stem: &str, number: usize) -> String {
    format!("{stem} {number}")
}

impl Group<'_> {
    fn assign(
        &mut self,
        request: &Request<'_>,
        ledger: &impl Ledger,
        faults: &mut Faults,
    ) -> Result<(), Failure> {
        let Self { payments, stem, used } = self;
        // Concurrent runs then give a row the same number, in whichever order their files are.
        payments
            .sort_by_key(|payment| (payment.asset.id, payment.amount, payment.metadata.clone()));
        let mut unmatched = HashMap::<_, Vec<(usize, Committed)>>::new();
        for (number, committed) in used.iter().enumerate() {
            let Some(committed) = *committed else { continue };
            let paid = ledger.paid_by(&payments[0].asset, committed.id)?.ok_or_else(|| {
                let id = committed.id;
                Failure::general(format!(
                    "transaction {id} of this batch is pruned: use a node that has it"
                ))
            })?;
            unmatched.entry((paid.asset, paid.amount)).or_default().push((number, committed));
        }
        // Equal payments are matched first, and then those with other metadata.
        for needs_equal in [true, false] {
            for payment in payments.iter_mut().filter(|payment| payment.status == Status::Due) {
                let Some(alike) = unmatched.get_mut(&(payment.asset.id, payment.amount)) else {
                    continue;
                };
                for at in 0..alike.len() {
                    let (number, committed) = alike[at];
                    payment.key = key(stem, number);
                    match ledger.compare(payment)? {
                        Match::Equal | Match::Unpaid => {}
                        Match::Differs(_) if needs_equal => continue,
                        Match::Differs(how) => faults.add(payment.row, conflict(committed.id, how)),
                    }
                    payment.mark_paid_earlier(committed);
                    alike.remove(at);
                    break;
                }
            }
        }
        let mut free = (0_usize..).filter(|number| used.get(*number).is_none_or(Option::is_none));
        for payment in payments.iter_mut().filter(|payment| payment.status == Status::Due) {
            payment.key = key(stem, free.next().expect("the numbers do not end"));
            let others = unmatched.iter();
            let others = others
                .filter(|((asset, _), _)| *asset == payment.asset.id || !request.chooses_rows);
            let other = others.flat_map(|(_, all)| all).min_by_key(|(number, _)| *number);
            if let Some((_, Committed { id, .. })) =
                other.filter(|_| !request.calls_new(payment.row))
            {
                let why = format!(
                    "this batch has paid the recipient another amount or asset, by transaction {id}; \
                     if the row is a further payment, --new ROWS pays all of it"
                );
                faults.add(payment.row, why);
            }
        }
        Ok(())
    }
}
