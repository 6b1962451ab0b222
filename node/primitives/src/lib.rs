//! What the ledger's rules are built from: identifiers, limits, binary layouts, hashes and signatures.
//!
//! Like the rules, it does no I/O, reads no clock and draws no random numbers. Other crates use its modules
//! through `cairn_ledger`, whose first page says in which order to read them.

#![warn(clippy::wildcard_enum_match_arm)]

pub mod condition;
pub mod cores;
pub mod delegation;
pub mod encoding;
pub mod ids;
pub mod limits;
pub mod merkle;
pub mod protocol;
pub mod quorum;
pub mod signature;
pub mod sponge;

use cairn_json as json;
