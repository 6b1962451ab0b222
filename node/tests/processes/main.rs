//! Four real `cairn` processes with faults: SIGKILL at any time, lost or full disks, data
//! directories of another chain. The federation must not fork or lose an acknowledged transaction,
//! and a process that cannot run must report the reason.
//!
//! `CAIRN_PROGRAM=FILE` runs another program as the validators; `CAIRN_OTHER_PROGRAM=FILE` as every
//! second one, to test two versions together.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod access;
mod accounts;
mod address;
mod aged;
mod api_keys;
mod backup_claims;
mod backups;
mod bigchaindb;
mod certified;
mod certified_state;
mod claims;
mod class_imports;
mod client;
mod clocks;
mod closed;
mod commands;
mod costs;
mod crashes;
mod current;
mod damage;
mod decimals;
mod duplicates;
mod elections;
mod erasure;
mod everyday;
mod exposure;
mod false_terms;
mod federation;
mod founding;
mod full_disk;
mod governance;
mod guesses;
mod heal;
mod history;
mod idle;
mod joining;
mod library;
mod links;
mod list_costs;
mod living_registers;
mod lost_data;
mod lost_log;
mod lost_moves;
mod machines;
mod member_files;
mod members;
mod mock;
mod moves;
mod named_chains;
mod observer_admissions;
mod observers;
mod old_machines;
mod orders;
mod outbox;
mod partial_copies;
mod parts;
mod payments;
mod policies;
mod protocol_5;
mod pruning;
mod receipts;
mod recovery;
mod registers;
mod released;
mod repair;
mod restores;
mod search_off;
mod secrets;
mod signers;
mod start_errors;
mod streams;
mod tables;
mod terms;
mod traces;
mod trade;
mod upgrade;
mod voting;
mod wallets;

/// What a federation is made with by default.
fn backend() -> federation::Backend {
    federation::Backend { order: "raft", store: "embedded", section: String::new() }
}
