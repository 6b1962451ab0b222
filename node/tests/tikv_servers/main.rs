//! Tests the TiKV servers that other tests use: three Raft-replicated stores lose no acknowledged
//! write when processes are killed, and reject requests that they do not support.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod faults;
mod guarantees;
mod world;
