//! The numbers of generations, which clients must not be able to guess.
//!
//! Recovery searches the remains of old bodies for records, and a transaction can contain any bytes, also a record with
//! a valid checksum. Its stamp could close any number of heights. So a journal counts its generations from a secret
//! number, and believes only stamps that are near its own generation.

use cairn_base::clock::random;

/// Secret numbers are at least this. Journals of earlier programs count from 1, and get one with their next generation.
pub(super) const SECRET_MIN: u64 = 1 << 62;

/// How far the generation of a believed stamp may be ahead of the slot's. Each stored block begins a generation without
/// a sync, so a node that stores many blocks without signing can lose the slots of all of them in a crash. A client's
/// guess falls into this distance once in 2^34 times.
const AHEAD_MAX: u64 = 1 << 28;

/// A random number from [`SECRET_MIN`] up to twice that, so that counting on never overflows.
pub(super) fn draw_secret() -> u64 {
    SECRET_MIN + u64::from_be_bytes(random()) % SECRET_MIN
}

pub(super) fn is_secret(generation: u64) -> bool {
    generation >= SECRET_MIN
}

/// The generation after `current`.
pub(super) fn next(current: u64, secret: u64) -> u64 {
    if is_secret(current) { current + 1 } else { secret }
}

/// A secret number that is at least `known`, which a client may have chosen. The random part of `secret` is added, so
/// that this client does not know the result either.
pub(super) fn secret_from(known: u64, secret: u64) -> u64 {
    known.max(SECRET_MIN) + (secret - SECRET_MIN)
}

/// Whether the journal can have written a stamp of generation `stamped` since it began generation `current`.
pub(super) fn can_follow(current: u64, stamped: u64) -> bool {
    // The lost slot may be the one that had the first secret number.
    let highest = if is_secret(current) { current } else { 2 * SECRET_MIN };
    (current..=highest.saturating_add(AHEAD_MAX)).contains(&stamped)
}
