//! The work of checking transactions against the state, counted in steps of about 10 ns.
//!
//! The size of a block does not bound it: a small transaction can name a large class, or meet a schema with many
//! alternatives. So a [`Meter`] counts what depends on the state, and each stage has a limit:
//!
//! | stage | limit | beyond it |
//! |---|---|---|
//! | one check against a schema | [`SCHEMA_STEPS_MAX`] | The transaction is refused. |
//! | admission of a transaction or a group | [`BATCH_STEPS_MAX`] | It is rejected. |
//! | a batch, by the counts of admission | [`BATCH_STEPS_MAX`] | The transaction goes into the next batch. |
//! | a proposer | [`BLOCK_STEPS_MAX`] | The batch waits for the next block. |
//! | a voter | [`BLOCK_STEPS_MAX`] | It does not vote for the block. |
//!
//! Only the limit of a schema decides an outcome. A certified block is executed without the other limits, because its
//! erased transactions would give another count than its voters had. The limits of a schema and of a voter apply from
//! protocol 5 on. Voters must count alike, so no count may depend on a cache.
//!
//! [`SCHEMA_STEPS_MAX`]: crate::limits::SCHEMA_STEPS_MAX
//! [`BATCH_STEPS_MAX`]: crate::limits::BATCH_STEPS_MAX
//! [`BLOCK_STEPS_MAX`]: crate::limits::BLOCK_STEPS_MAX

use std::collections::HashSet;

use crate::ids::OutputReference;

/// The steps for reading or writing one entry of the registry.
pub(crate) const ENTRY_STEPS: usize = 150;

/// The steps of one transaction or group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StepCount {
    /// The steps that it takes in any block.
    own: usize,
    /// The steps for reading its classes, which a block does once for all its transactions.
    shared: usize,
    /// A fingerprint of the set of those classes, by which [`StepSum`] recognizes transactions that read the same ones.
    classes_fingerprint: u64,
}

impl StepCount {
    /// A count of steps that are not shared with another transaction.
    pub fn of(own: usize) -> Self {
        Self { own, ..Self::default() }
    }

    /// Its steps if it is alone in a block.
    pub fn total(self) -> usize {
        self.own + self.shared
    }
}

/// The steps of transactions that are executed together.
#[derive(Clone, Debug, Default)]
pub struct StepSum {
    total: usize,
    /// The fingerprints of the classes whose reading is in the total.
    counted_classes: HashSet<u64>,
}

impl StepSum {
    /// Adds a transaction or a group.
    pub fn add(&mut self, count: StepCount) {
        let reads_new_classes =
            count.shared > 0 && self.counted_classes.insert(count.classes_fingerprint);
        self.total += if reads_new_classes { count.total() } else { count.own };
    }

    /// The steps of all transactions that were added. Transactions with the same classes count their reading once.
    pub fn total(&self) -> usize {
        self.total
    }
}

/// Counts steps up to a limit. Beyond it the rules skip their work, so their result means nothing.
#[derive(Clone, Debug)]
pub struct Meter {
    limit: usize,
    count: StepCount,
    /// The keys of the classes whose reading is counted.
    classes: HashSet<OutputReference>,
}

impl Meter {
    /// A meter at zero, which is exceeded after `limit` steps.
    pub fn up_to(limit: usize) -> Self {
        Self { limit, count: StepCount::default(), classes: HashSet::new() }
    }

    /// A meter whose limit is never reached.
    pub fn unlimited() -> Self {
        // The other half of the range keeps sums with the limit from overflowing.
        Self::up_to(usize::MAX / 2)
    }

    /// The steps so far.
    pub fn count(&self) -> StepCount {
        self.count
    }

    /// Whether the steps are more than the limit.
    pub fn is_exceeded(&self) -> bool {
        self.count.total() > self.limit
    }

    /// The fewest further steps that exceed the limit.
    pub(crate) fn steps_to_exceed(&self) -> usize {
        (self.limit + 1).saturating_sub(self.count.total())
    }

    pub(crate) fn add(&mut self, steps: usize) {
        self.count.own += steps;
    }

    /// Counts the reading of a version of a class, unless that is counted already.
    pub(crate) fn add_class(&mut self, key: OutputReference, steps: usize) {
        if self.classes.insert(key) {
            // The key is a hash already. A sum of such hashes does not depend on the order in which classes are read.
            let hash = key.transaction.0.first_chunk().expect("a key has 32 bytes");
            self.count.classes_fingerprint =
                self.count.classes_fingerprint.wrapping_add(u64::from_be_bytes(*hash));
            self.count.shared += steps;
        }
    }
}
