//! The ordered log of a run. Virtual time stands still during its calls; the seed determines when
//! its entries reach which validator.

use std::cell::Cell;

use cairn_mesh::Peer;
use cairn_order::{Batch, Ordered};

/// One log for all validators of a run.
pub(crate) trait LogBackend {
    /// Appends a batch at a running validator. Returns its position, unless there is no leader.
    fn append(&self, at: Peer, batch: &Batch) -> Option<u64>;

    /// Reads the entries between two positions at a running validator.
    fn read(&self, who: Peer, after: u64, end: u64) -> Vec<Ordered>;

    /// A validator starts. Its blocks contain the log up to a position.
    fn starts(&self, _who: Peer, _after: u64) {}

    /// A validator crashed.
    fn crashes(&self, _who: Peer) {}

    /// A validator loses its volume.
    fn loses_volume(&self, _who: Peer) {}

    /// A change of the validators is decided.
    fn changes(&self) {}
}

pub(crate) fn between(entries: &[Ordered], after: u64, end: u64) -> Vec<Ordered> {
    let within = |entry: &&Ordered| (after + 1..=end).contains(&entry.position.0);
    entries.iter().filter(within).cloned().collect()
}

/// A log that another run wrote.
pub(crate) struct Replayed {
    pub(crate) entries: Vec<Ordered>,
    /// The position of each append.
    pub(crate) ends: Vec<u64>,
    pub(crate) next: Cell<usize>,
}

impl LogBackend for Replayed {
    fn append(&self, _: Peer, batch: &Batch) -> Option<u64> {
        let next = self.next.get();
        self.next.set(next + 1);
        let end = *self.ends.get(next).expect("the other run appended as often");
        let entry = self.entries.iter().find(|entry| entry.position.0 == end);
        assert_eq!(entry.map(|entry| &entry.batch), Some(batch), "and the same");
        Some(end)
    }

    fn read(&self, _: Peer, after: u64, end: u64) -> Vec<Ordered> {
        between(&self.entries, after, end)
    }
}
