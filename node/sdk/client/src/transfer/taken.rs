//! The outputs that a client has put into transactions outside its queues, such as prepared transfers and groups. It
//! prefers other outputs. These are not reserved, because such a transaction may be thrown away.

use std::{
    collections::HashMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use cairn_base::clock::Stopwatch;

use crate::{Client, OutputReference, Parsed, Unspent};

/// For so long an output counts as taken.
const TAKEN_FOR: Duration = Duration::from_secs(60);

/// Each output with the time since it was taken.
#[derive(Default)]
pub(crate) struct TakenOutputs(Mutex<HashMap<OutputReference, Stopwatch>>);

impl Client {
    pub(crate) fn note_inputs(&self, transaction: &Parsed) {
        self.note_taken(transaction.inputs().iter().filter_map(|it| it.spends));
    }

    pub(super) fn note_taken(&self, outputs: impl Iterator<Item = OutputReference>) {
        let mut taken = self.taken_outputs();
        for output in outputs {
            // Only a full table is cleaned, so that the mean work for each output is constant.
            if taken.len() == taken.capacity() {
                taken.retain(|_, age| age.elapsed() < TAKEN_FOR);
                let count = taken.len();
                taken.reserve(count);
            }
            taken.insert(output, Stopwatch::start());
        }
    }

    pub(super) fn is_taken(&self, output: &Unspent) -> bool {
        self.taken_outputs().get(&output.spend.output).is_some_and(|age| age.elapsed() < TAKEN_FOR)
    }

    pub(super) fn put_taken_last(&self, outputs: &mut [Unspent]) {
        outputs.sort_by_cached_key(|it| self.is_taken(it));
    }

    fn taken_outputs(&self) -> MutexGuard<'_, HashMap<OutputReference, Stopwatch>> {
        self.0.state.taken.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
