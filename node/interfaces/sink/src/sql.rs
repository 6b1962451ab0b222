//! The ledger in PostgreSQL.
//!
//! Every row follows from one block alone, and has that block's height. So [`run`] only adds rows, a rewind deletes
//! them by height, and [`check`] computes them again. The table `unspent` is the exception: it has the outputs without
//! a row in `spends`. An erasure changes earlier rows into those that follow from the erased blocks.
//!
//! Rows and position are one transaction, which moves the position only from the block before its rows. That makes
//! a second sink, a lost answer and a restored database the same case: the sink reads the position again.
//!
//! No state of a session outlives a transaction, so a pooler may change the session between two of them.
//!
//! | module | job |
//! |---|---|
//! | `database`, `connection` | libpq's connection strings, TLS, time limits |
//! | `migration`, `indexes` | the schema of `migrations/`, and the indexes that follow the first load |
//! | `tables`, `rows`, `binary`, `jsonb` | from blocks to PostgreSQL's binary formats, without I/O |
//! | `position`, `write`, `sink` | following the ledger, and rewinding |
//! | `shards` | the views over the schemas of several shards |
//! | `check`, `report` | comparing and repairing |

mod binary;
mod check;
mod connection;
mod database;
mod error;
mod indexes;
mod jsonb;
mod migration;
mod position;
mod report;
mod rows;
mod settings;
mod shards;
mod sink;
mod tables;
mod write;

pub use check::{CheckSettings, check};
pub use connection::{Connection, timed};
pub use database::Database;
pub use error::Error;
pub use migration::{migrate, migrate_ledger};
pub use position::other_chain;
pub use report::Report;
pub use settings::{Schema, Settings};
pub use sink::run;
