//! The two quantities that the mempool limits.

use std::ops::{AddAssign, SubAssign};

/// A number of transactions, and the bytes that count for them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    pub(crate) transactions: usize,
    pub(crate) bytes: usize,
}

impl Usage {
    /// The usage of one transaction.
    pub(crate) fn single(bytes: usize) -> Self {
        Self { transactions: 1, bytes }
    }

    /// Whether neither quantity exceeds that of `limit`.
    pub(crate) fn is_within(self, limit: Self) -> bool {
        self.transactions <= limit.transactions && self.bytes <= limit.bytes
    }
}

impl AddAssign for Usage {
    fn add_assign(&mut self, added: Self) {
        self.transactions += added.transactions;
        self.bytes += added.bytes;
    }
}

impl SubAssign for Usage {
    /// Panics instead of wrapping, also in a release build.
    fn sub_assign(&mut self, released: Self) {
        assert!(released.is_within(*self), "{released:?} is released from only {self:?}");
        self.transactions -= released.transactions;
        self.bytes -= released.bytes;
    }
}
