//! Runs work whose reads depend on each other, so that its reads of the disk still run together.
//!
//! The rules learn from one entry of the registry which one they need next. On a cold disk, each transaction of a block
//! would so wait in turn. Instead, a *round* of the work goes on without the entries that need the disk, and its result
//! is dropped. Those entries are then read together, and the work is repeated. Where all is cached, it runs once.

use std::collections::{BTreeSet, HashMap};

use cairn_ledger::{
    ids::OutputReference,
    rules::{OutputState, Reads, View},
};

use crate::{StoreError, StoreReader};

/// So many reads of a round wait for the disk in turn, which costs less than another round.
const WAITS_MAX: usize = 4;
/// The most rounds whose result may be dropped.
const ROUNDS_MAX: usize = 4;
/// After a round that has left out fewer entries, the next one waits for all that it needs.
const LEFT_OUT_MIN: usize = 16;

type Read<'a> = dyn FnMut(&Reads) -> Result<View, StoreError> + 'a;

/// Calls `work` until it has got a whole answer to each read, and returns that result. Its first read is always
/// answered, and any later one may give an empty view. The state must not change meanwhile.
///
/// # Errors
/// Those of the store and of `work`.
pub fn read_in_rounds<T>(
    store: &dyn StoreReader,
    work: impl FnMut(&mut Read<'_>) -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    in_rounds(&|reads| store.view(reads), &|reads| store.view_if_cached(reads), work)
}

fn in_rounds<T>(
    view: &dyn Fn(&Reads) -> Result<View, StoreError>,
    view_if_cached: &dyn Fn(&Reads) -> Option<View>,
    mut work: impl FnMut(&mut Read<'_>) -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    let mut fetched = HashMap::new();
    let mut rounds_left = ROUNDS_MAX;
    loop {
        let mut left_out = BTreeSet::new();
        let mut is_first = true;
        let mut waits = 0;
        let result = work(&mut |reads| {
            if std::mem::take(&mut is_first) || !reads.transactions.is_empty() {
                return view(reads);
            }
            if let Some(known) = view_of(&fetched, reads).or_else(|| view_if_cached(reads)) {
                return Ok(known);
            }
            waits += 1;
            if waits <= WAITS_MAX || rounds_left == 0 {
                return view(reads);
            }
            left_out.extend(&reads.outputs);
            Ok(View::default())
        })?;
        if left_out.is_empty() {
            return Ok(result);
        }
        rounds_left = if left_out.len() < LEFT_OUT_MIN { 0 } else { rounds_left - 1 };
        let outputs = Vec::from_iter(left_out);
        fetched.extend(view(&Reads { transactions: Vec::new(), outputs })?.outputs);
    }
}

fn view_of(fetched: &HashMap<OutputReference, OutputState>, reads: &Reads) -> Option<View> {
    let states = reads.outputs.iter().map(|at| Some((*at, fetched.get(at)?.clone())));
    Some(View { outputs: states.collect::<Option<_>>()?, ..View::default() })
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use cairn_ledger::{ids::TransactionId, registry::Registry};

    use super::*;

    /// Each of some series has `length` entries, which are read one after the other. Returns the number of entries
    /// that were found, of rounds, and of waits for the disk.
    fn read_series(series: u8, length: u32, is_cached: bool) -> (usize, usize, usize) {
        let state = |reads: &Reads| {
            let entry = |at: &OutputReference| match at.index < length {
                true => (*at, OutputState::Spent(at.transaction)),
                false => (*at, OutputState::Unknown),
            };
            View { outputs: reads.outputs.iter().map(entry).collect(), ..View::default() }
        };
        let waits = Cell::new(0);
        let view = |reads: &Reads| {
            waits.set(waits.get() + 1);
            Ok(state(reads))
        };
        let mut rounds = 0;
        let found = in_rounds(&view, &|reads| is_cached.then(|| state(reads)), |read| {
            rounds += 1;
            let first = read(&Reads::default())?;
            Registry::with(read, |registry| {
                let entries_of = |number| {
                    let transaction = TransactionId([number; 32]);
                    let keys = (0..).map(|index| OutputReference { transaction, index });
                    keys.map_while(|key| registry.get(&first, key)).count()
                };
                (0..series).map(entries_of).sum()
            })
        });
        (found.unwrap(), rounds, waits.get())
    }

    #[test]
    fn cached_work_and_work_with_few_reads_run_once() {
        assert_eq!(read_series(200, 2, true), (400, 1, 1));
        assert_eq!(read_series(1, 2, false), (2, 1, 4));
    }

    #[test]
    fn the_waits_follow_the_depth_of_the_reads_and_not_their_number() {
        assert_eq!(read_series(200, 2, false), (400, 4, 23));
        assert_eq!(read_series(100, 2, false), (200, 4, 23));
    }

    #[test]
    fn the_last_round_waits_for_whatever_is_left() {
        let (found, rounds, _) = read_series(200, 30, false);
        assert_eq!((found, rounds), (6000, ROUNDS_MAX + 1));
        let (found, rounds, _) = read_series(3, 30, false);
        assert_eq!((found, rounds), (90, 2));
    }
}
