//! Work on a list, which the caller may spread over several cores. A *share* here is a run of consecutive items, and
//! has nothing to do with the shares of an asset. The shares are the same on any number of cores, and so are the
//! results.

/// The items in a share. It is a power of two, so that a share of leaves is a subtree of their Merkle tree.
pub const SHARE: usize = 256;

/// Where the work on shares runs.
pub trait Cores {
    /// Calls `work` with each share and the index of its first item. The results are in the order of the shares.
    fn map<T: Sync, R: Send>(&self, items: &[T], work: impl Fn(usize, &[T]) -> R + Sync) -> Vec<R>;
}

/// The calling thread.
#[derive(Clone, Copy, Debug)]
pub struct OneCore;

impl Cores for OneCore {
    fn map<T: Sync, R: Send>(&self, items: &[T], work: impl Fn(usize, &[T]) -> R + Sync) -> Vec<R> {
        items.chunks(SHARE).enumerate().map(|(number, share)| work(number * SHARE, share)).collect()
    }
}
