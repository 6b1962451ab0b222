//! The client with a PD and three stores, which are real processes that the tests kill and pause.
//! Acknowledged writes are never lost, results are correct, and every call ends.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod common;
mod connecting;
mod faults;
mod garbage;
mod locks;
mod outcomes;
mod reading;
mod regions;
mod spaces;
