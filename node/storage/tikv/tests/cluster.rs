//! The client with a PD and three stores, which are real processes that the tests kill and pause.
//! Acknowledged writes are never lost, results are correct, and every call ends.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

#[path = "cluster/common.rs"]
mod common;
#[path = "cluster/connecting.rs"]
mod connecting;
#[path = "cluster/faults.rs"]
mod faults;
#[path = "cluster/garbage.rs"]
mod garbage;
#[path = "cluster/locks.rs"]
mod locks;
#[path = "cluster/outcomes.rs"]
mod outcomes;
#[path = "cluster/reading.rs"]
mod reading;
#[path = "cluster/regions.rs"]
mod regions;
#[path = "../../../tests/tikv/servers.rs"]
mod servers;
#[path = "cluster/spaces.rs"]
mod spaces;
