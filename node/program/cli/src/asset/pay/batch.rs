//! Finds the paid rows of a file without references.
//!
//! The idempotency keys of a batch number the payments to each recipient on each shard. A row is paid if one of its
//! recipient's payments has its asset and amount, so the order of the rows does not matter.
//!
//! A run sends a number only after it has seen all lower ones committed, and has matched them with its rows. So the
//! numbers have no gaps, and two runs that would pay one row meet at one key, of which the ledger commits one.

use std::collections::{BTreeMap, HashMap, HashSet};

use cairn_base::exit::Failure;
use cairn_client::{Condition, TransactionId, ledger::condition::Fingerprint};
use cairn_tables::{Payout, references};

use super::{
    review::{Committed, Ledger, ROWS_READ, Request, unconfirmed},
    rows::{Payment, Status, conflict},
};
use crate::{
    asset::{recipient::Recipient, table::Faults},
    console::progress::Progress,
};

/// Its hash is the term `idempotency.request` of each payment. It tells a sealed name from a sealed reference.
pub(super) const TAG: &str = "cairn/batch/1";

const NAME_CHARS_MAX: usize = 100;

/// The rows of one recipient, in the order of the file.
struct Group<'p> {
    payments: Vec<&'p mut Payment>,
    /// The keys without their numbers.
    stem: String,
    /// For each shard, the committed payments by their numbers.
    used: Vec<Vec<Committed>>,
}

/// The payments that no row has claimed, with their numbers, by asset and amount.
type Unmatched = HashMap<(TransactionId, u64), Vec<(usize, Committed)>>;

/// How many rows the flags leave out, by recipient and [`cairn_tables::LeftOut::money`].
type LeftOut<'p> = HashMap<(Fingerprint, &'p str), usize>;

/// Parses the name of a batch.
pub(super) fn name(text: &str) -> Result<String, String> {
    let name = text.trim();
    let is_valid = (1..=NAME_CHARS_MAX).contains(&name.chars().count());
    is_valid
        .then(|| name.to_owned())
        .ok_or_else(|| format!("must have 1 to {NAME_CHARS_MAX} characters"))
}

/// Gives each row its idempotency key.
pub(super) fn mark_paid(
    payments: &mut [Payment],
    payout: &Payout,
    request: &Request<'_>,
    ledger: &impl Ledger,
    faults: &mut Faults,
) -> Result<(), Failure> {
    let progress = Progress::items("checking", payments.len() as u64).alone();
    let mut groups = BTreeMap::<String, Vec<&mut Payment>>::new();
    for payment in payments.iter_mut() {
        groups.entry(stem(&payment.reference, &payment.recipient)).or_default().push(payment);
    }
    let group =
        |(stem, payments)| Group { payments, stem, used: vec![Vec::new(); ledger.shards()] };
    let mut groups: Vec<Group<'_>> = groups.into_iter().map(group).collect();
    for shard in 0..ledger.shards() {
        look_up(&mut groups, shard, ledger)?;
    }
    let mut left_out = LeftOut::new();
    for row in &payout.left_out {
        if let Ok(recipient) = Recipient::without_amount(&row.recipient) {
            *left_out.entry((recipient.condition.fingerprint(), &row.money)).or_default() += 1;
        }
    }
    let mut done = 0;
    for part in groups.chunks_mut(ROWS_READ) {
        let used = part.iter().flat_map(|group| &group.used).flatten();
        ledger.read_ahead(&Vec::from_iter(used.copied()));
        for group in part {
            let unmatched = group.match_rows(ledger, faults)?;
            group.check_lookalikes(&unmatched, payout, &left_out, faults);
            group.check_corrections(&unmatched, request, faults);
            group.check_repetitions(request, faults);
            group.number_due_rows();
            done += group.payments.len() as u64;
            progress.at(done);
        }
    }
    Ok(())
}

/// The key of the first payment to a recipient in the batch of this name.
pub(super) fn first_key(name: &str, recipient: &Condition) -> String {
    key(&stem(name, recipient), 0)
}

/// Finds each group's payments on a shard, up to the first free number.
fn look_up(groups: &mut [Group<'_>], shard: usize, ledger: &impl Ledger) -> Result<(), Failure> {
    let mut open: Vec<&mut Group<'_>> = groups.iter_mut().collect();
    while !open.is_empty() {
        let numbers = |group: &Group<'_>| group.used[shard].len()..2 * group.used[shard].len() + 2;
        let keys =
            open.iter().flat_map(|group| numbers(group).map(|number| key(&group.stem, number)));
        let keys: Vec<String> = keys.collect();
        let mut found =
            ledger.find(shard, &Vec::from_iter(keys.iter().map(String::as_str)))?.into_iter();
        open.retain_mut(|group| {
            let own: Vec<_> = found.by_ref().take(numbers(group).len()).collect();
            group.used[shard].extend(own.iter().map_while(|committed| *committed));
            own.iter().all(Option::is_some)
        });
    }
    Ok(())
}

/// No reference has such a key, because those are in capitals.
fn stem(name: &str, recipient: &Condition) -> String {
    let recipient = hex::encode(recipient.fingerprint().sha256);
    format!("batch {} {recipient}", references::folded_key(name))
}

fn key(stem: &str, number: usize) -> String {
    format!("{stem} {number}")
}

impl Group<'_> {
    /// Marks the rows that are paid.
    fn match_rows(
        &mut self,
        ledger: &impl Ledger,
        faults: &mut Faults,
    ) -> Result<Unmatched, Failure> {
        let Self { payments, stem, used } = self;
        let mut unmatched = Unmatched::new();
        for (number, &committed) in used.iter().flat_map(|of_shard| of_shard.iter().enumerate()) {
            let id = committed.id;
            let paid = ledger.paid_by(committed, &key(stem, number))?.ok_or_else(|| {
                Failure::general(format!(
                    "transaction {id} of this batch is pruned: use a node that has it"
                ))
            })?;
            if paid.recipient != payments[0].recipient.fingerprint() {
                return Err(unconfirmed(id));
            }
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
                    match ledger.compare(payment, committed)? {
                        None => {}
                        Some(_) if needs_equal => continue,
                        Some(how) => {
                            faults.add(payment.row, conflict(payment, committed, how, ledger))
                        }
                    }
                    payment.mark_paid_earlier(committed);
                    alike.remove(at);
                    break;
                }
            }
        }
        Ok(unmatched)
    }

    /// Adds a fault for each row whose earlier payment may be that of an equal row which the flags leave out.
    fn check_lookalikes(
        &self,
        unmatched: &Unmatched,
        payout: &Payout,
        left_out: &LeftOut<'_>,
        faults: &mut Faults,
    ) {
        for payment in self.payments.iter().filter(|row| row.status == Status::PaidEarlier) {
            let Some(money) = payout.money.get(&payment.row) else { continue };
            let equal = left_out.get(&(payment.recipient.fingerprint(), money.as_str()));
            if equal
                .is_some_and(|rows| *rows > unmatched[&(payment.asset.id, payment.amount)].len())
            {
                let why = "this batch has paid either this row, or an equal one that the flags leave out; \
                           if it was the other one, pay both rows in one run, or this one under another --batch";
                faults.add(payment.row, why.to_owned());
            }
        }
    }

    /// Adds a fault for each due row that may be a paid one with a corrected amount or asset.
    fn check_corrections(&self, unmatched: &Unmatched, request: &Request<'_>, faults: &mut Faults) {
        let mut firsts = BTreeMap::<TransactionId, (usize, TransactionId)>::new();
        for ((asset, _), payments) in unmatched {
            for (number, Committed { id, .. }) in payments {
                let first = firsts.entry(*asset).or_insert((*number, *id));
                *first = (*first).min((*number, *id));
            }
        }
        let due = self.payments.iter().filter(|payment| payment.status == Status::Due);
        for payment in due.filter(|payment| !request.calls_new(payment.row)) {
            let other = firsts.values().next().filter(|_| !request.chooses_rows);
            if let Some((_, id)) = firsts.get(&payment.asset.id).or(other) {
                let why = format!(
                    "this batch has paid the recipient another amount or asset, by transaction {id}; \
                     if the row is a further payment, --new ROWS pays all of it"
                );
                faults.add(payment.row, why);
            }
        }
    }

    /// Adds a fault for each due row that equals another, as in a table that was pasted twice.
    fn check_repetitions(&self, request: &Request<'_>, faults: &mut Faults) {
        let mut seen = HashSet::new();
        for payment in &self.payments {
            let is_repeated = !seen.insert((payment.asset.id, payment.amount));
            if is_repeated && payment.status == Status::Due && !request.calls_new(payment.row) {
                let why = "an earlier row has the same recipient and amount; if each is a payment of its own, \
                           --new ROWS pays it";
                faults.add(payment.row, why.to_owned());
            }
        }
    }

    fn number_due_rows(&mut self) {
        for (shard, used) in self.used.iter().enumerate() {
            let is_due =
                |row: &&mut &mut Payment| row.status == Status::Due && row.asset.home == shard;
            let mut last = None;
            for (number, payment) in (used.len()..).zip(self.payments.iter_mut().filter(is_due)) {
                payment.key = key(&self.stem, number);
                payment.follows = last.replace(payment.row);
            }
        }
    }
}
