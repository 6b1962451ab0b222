//! Divides a block among the origins, so that one that floods cannot crowd out another.
//!
//! An *origin* is the validator that has signed a batch, and a *load* is the room that a batch takes in a block: see
//! [`Limits`](super::Limits).

use cairn_ledger::limits::BLOCK_BYTES_MAX;

/// How many of each origin's batches go into a block, given their loads in order.
///
/// Batches are added one by one, each time from the origin whose total load would be the lowest with its next batch. So
/// each origin has an equal quota, and the others divide what one leaves unused. Ties go to the origin `first`, and
/// then to those after it.
pub(crate) fn divide(loads: &[Vec<usize>], first: usize) -> Vec<usize> {
    let origins = loads.len();
    let mut counts = vec![0; origins];
    let mut taken_loads = vec![0; origins];
    let mut room = BLOCK_BYTES_MAX;
    loop {
        let in_turn = (0..origins).map(|offset| (first + offset) % origins);
        let next_loads =
            in_turn.filter_map(|origin| Some((origin, *loads[origin].get(counts[origin])?)));
        let fitting = next_loads.filter(|(_, load)| *load <= room);
        let least = fitting.min_by_key(|(origin, load)| taken_loads[*origin] + load);
        let Some((origin, load)) = least else { return counts };
        counts[origin] += 1;
        taken_loads[origin] += load;
        room -= load;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_origin_that_floods_gets_what_the_others_leave() {
        let quarter = BLOCK_BYTES_MAX / 4;
        let tiny = BLOCK_BYTES_MAX / 1024;
        let large = |count| vec![quarter; count];
        let small = |count| vec![tiny; count];
        #[rustfmt::skip]
        let table = [
            ([large(9), vec![],   vec![],     vec![]],   [4, 0, 0, 0],   "alone"),
            ([large(9), small(1), vec![],     vec![]],   [3, 1, 0, 0],   "one small batch has room"),
            ([large(9), large(9), large(1),   large(2)], [1, 1, 1, 1],   "equal quotas"),
            ([large(1), large(1), small(999), large(1)], [1, 1, 256, 1], "small batches gain nothing"),
            ([large(9), large(9), large(9),   vec![]],   [1, 2, 1, 0],   "the rest goes in turn"),
        ];
        for (loads, expected, why) in table {
            assert_eq!(divide(&loads, 1), expected, "{why}");
        }
    }
}
