//! Shares of the voting power. Less than a third of it may be faulty.
//!
//! The verifier of receipts and the operator's audit of its plans have their own arithmetic, so that
//! they check this one.

/// Whether `have` is more than two thirds of `total`. Two such sets have a correct validator in common.
pub fn is_quorum(have: u64, total: u64) -> bool {
    exceeds_thirds(have, total, 2)
}

/// Whether `have` is more than a third of `total`, and so includes a correct validator.
pub fn includes_correct(have: u64, total: u64) -> bool {
    exceeds_thirds(have, total, 1)
}

/// Whether `have` is more than so many thirds of `total`.
pub fn exceeds_thirds(have: u64, total: u64, thirds: u128) -> bool {
    u128::from(have) * 3 > u128::from(total) * thirds
}

/// Whether `have` is so many thirds of `total`, or more. BigchainDB's rules of elections count so.
pub fn reaches_thirds(have: u64, total: u64, thirds: u128) -> bool {
    u128::from(have) * 3 >= u128::from(total) * thirds
}

/// The least power that is a quorum.
pub fn least_quorum(total: u64) -> u64 {
    (total - tolerated(total)).max(1)
}

/// The most power that may be faulty: f of 3f + 1.
pub fn tolerated(total: u64) -> u64 {
    total.saturating_sub(1) / 3
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_least_quorum_is_what_the_faulty_leave() {
        #[rustfmt::skip]
        let table = [(1, 1, 0), (2, 2, 0), (3, 3, 0), (4, 3, 1), (6, 5, 1), (7, 5, 2), (100, 67, 33)];
        for (total, least, faulty) in table {
            assert_eq!((least_quorum(total), tolerated(total)), (least, faulty), "{total}");
        }
        for total in (1..200).chain(u64::MAX - 3..=u64::MAX) {
            let least = least_quorum(total);
            let faulty = tolerated(total);
            assert!(is_quorum(least, total) && !is_quorum(least - 1, total), "{total}");
            assert!(!includes_correct(faulty, total), "{total}");
            assert!(reaches_thirds(faulty + 1, total, 1) && !reaches_thirds(faulty, total, 1));
        }
    }
}
