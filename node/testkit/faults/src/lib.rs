//! Faults between real validators, for `cairn-bench` and the tests with processes. The program `cairn`
//! does not contain this crate.
//!
//! A [`network`] describes delayed, thin and cut connections, and the [`relay`] imposes these faults.
//! The [`liar`] is a member that leads the log and does not serve.

pub mod liar;
pub mod network;
pub mod relay;
