//! The tests that all stores share.

pub(crate) mod contract;
mod retrying;
