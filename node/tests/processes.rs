//! Four real `cairn` processes with faults: SIGKILL at any time, lost or full disks, data
//! directories of another chain. The federation must not fork or lose an acknowledged transaction,
//! and a process that cannot run must report the reason.
//!
//! `CAIRN_PROGRAM=FILE` runs another program as the validators; `CAIRN_OTHER_PROGRAM=FILE` as every
//! second one, to test two versions together.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

#[path = "processes/access.rs"]
mod access;
#[path = "processes/accounts.rs"]
mod accounts;
#[path = "processes/address.rs"]
mod address;
#[path = "processes/backup_claims.rs"]
mod backup_claims;
#[path = "processes/backups.rs"]
mod backups;
#[path = "processes/bigchaindb.rs"]
mod bigchaindb;
#[path = "processes/certified.rs"]
mod certified;
#[path = "processes/claims.rs"]
mod claims;
#[path = "processes/class_imports.rs"]
mod class_imports;
#[path = "processes/client.rs"]
mod client;
#[path = "processes/clocks.rs"]
mod clocks;
#[path = "processes/commands.rs"]
mod commands;
#[path = "processes/costs.rs"]
mod costs;
#[path = "processes/crashes.rs"]
mod crashes;
#[path = "processes/damage.rs"]
mod damage;
#[path = "processes/duplicates.rs"]
mod duplicates;
#[path = "processes/elections.rs"]
mod elections;
#[path = "processes/erasure.rs"]
mod erasure;
#[path = "processes/everyday.rs"]
mod everyday;
#[path = "processes/federation.rs"]
mod federation;
#[path = "processes/founding.rs"]
mod founding;
#[path = "processes/full_disk.rs"]
mod full_disk;
#[path = "processes/governance.rs"]
mod governance;
#[path = "processes/heal.rs"]
mod heal;
#[path = "processes/idle.rs"]
mod idle;
#[path = "processes/joining.rs"]
mod joining;
#[path = "processes/library.rs"]
mod library;
#[path = "processes/links.rs"]
mod links;
#[path = "processes/long_outage.rs"]
mod long_outage;
#[path = "processes/lost_log.rs"]
mod lost_log;
#[path = "processes/machines.rs"]
mod machines;
#[path = "processes/member_files.rs"]
mod member_files;
#[path = "processes/members.rs"]
mod members;
#[path = "processes/mock.rs"]
mod mock;
#[path = "processes/moves.rs"]
mod moves;
#[path = "processes/observer_admissions.rs"]
mod observer_admissions;
#[path = "processes/observers.rs"]
mod observers;
#[path = "processes/old_machines.rs"]
mod old_machines;
#[path = "processes/orders.rs"]
mod orders;
#[path = "processes/outbox.rs"]
mod outbox;
#[path = "processes/partial_copies.rs"]
mod partial_copies;
#[path = "processes/payments.rs"]
mod payments;
#[path = "processes/policies.rs"]
mod policies;
#[path = "processes/pruning.rs"]
mod pruning;
#[path = "sim/random.rs"]
mod random;
#[path = "processes/receipts.rs"]
mod receipts;
#[path = "processes/recovery.rs"]
mod recovery;
#[path = "processes/released.rs"]
mod released;
#[path = "processes/repair.rs"]
mod repair;
#[path = "processes/search_off.rs"]
mod search_off;
#[path = "processes/signers.rs"]
mod signers;
#[path = "processes/start_errors.rs"]
mod start_errors;
#[path = "processes/streams.rs"]
mod streams;
#[path = "processes/tables.rs"]
mod tables;
#[path = "processes/terms.rs"]
mod terms;
#[path = "processes/traces.rs"]
mod traces;
#[path = "processes/trade.rs"]
mod trade;
#[path = "processes/upgrade.rs"]
mod upgrade;
#[path = "processes/voting.rs"]
mod voting;

/// What a federation is made with by default.
fn backend() -> federation::Backend {
    federation::Backend { order: "raft", store: "embedded", section: String::new() }
}
