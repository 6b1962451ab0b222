//! Chooses the rows that are sent together. A row that follows another is sent only after that one is committed.

use std::collections::{BTreeSet, HashMap};

use super::rows::{Payment, Status};

/// The most rows of a round.
pub(super) const ROUND_MAX: usize = 500;

/// The due rows that are not sent yet, by their indexes.
pub(super) struct Schedule {
    ready: BTreeSet<usize>,
    /// By the number of the row that each follows.
    waiting: HashMap<u64, usize>,
}

impl Schedule {
    pub(super) fn new(payments: &[Payment]) -> Self {
        let mut schedule = Self { ready: BTreeSet::new(), waiting: HashMap::new() };
        for (at, payment) in
            payments.iter().enumerate().filter(|(_, row)| row.status == Status::Due)
        {
            match payment.follows {
                Some(row) => {
                    assert!(schedule.waiting.insert(row, at).is_none(), "one row follows another")
                }
                None => drop(schedule.ready.insert(at)),
            }
        }
        schedule
    }

    /// The next rows to send, in the order of the file. None are left if it is empty.
    pub(super) fn next_round(&mut self) -> Vec<usize> {
        std::iter::from_fn(|| self.ready.pop_first()).take(ROUND_MAX).collect()
    }

    /// Releases the rows that follow the committed ones of a round, and refuses those that follow refused ones.
    pub(super) fn settle(&mut self, round: &[usize], payments: &mut [Payment]) {
        for &at in round {
            let Payment { row, status, .. } = payments[at];
            match status {
                Status::Paid | Status::PaidEarlier => self.ready.extend(self.waiting.remove(&row)),
                Status::Refused => {
                    let mut last = row;
                    while let Some(next) = self.waiting.remove(&last) {
                        let held = &mut payments[next];
                        held.status = Status::Refused;
                        held.reason = Some(format!(
                            "not sent, because the recipient's row {row} was refused"
                        ));
                        last = held.row;
                    }
                }
                Status::Due | Status::Unknown => {}
            }
        }
    }

    /// The index of the first row that is still to be sent.
    pub(super) fn first_open(&self) -> Option<usize> {
        self.ready.first().copied()
    }

    pub(super) fn open_rows(&self) -> usize {
        self.ready.len() + self.waiting.len()
    }
}
