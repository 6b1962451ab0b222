//! The custom resource `BlockchainCluster`: [`spec`] is written by users, [`status`] by the
//! operator; and those of [`backup`] and [`sharded`]. [`definition`] makes the CRDs from these types; `cairn-operator crds` writes it into
//! `crds/`. The schema and the CEL rules of `rules` reject invalid objects before the operator sees
//! them.

#![expect(unreachable_pub, reason = "KubeSchema's derive repeats each type within a function")]

pub mod spec;

pub mod api;
pub mod backend;
pub mod backup;
pub mod components;
pub mod gateway;
pub mod history;
pub mod links;
pub mod observers;
pub mod rehearsal;
pub mod retention;
pub mod running;
pub mod secrets;
pub mod sharded;
pub mod signer;
pub mod sinks;
pub mod storage;
pub mod tikv;

pub mod status;

mod keys;
mod rules;
mod schemas;

pub mod definition;

pub use api::*;
pub use backend::*;
pub use backup::*;
pub use components::*;
pub use definition::{ANNOTATION_SCHEMA, crd, crds, schema_hash};
pub use gateway::*;
pub use history::*;
pub use links::*;
pub use observers::*;
pub use rehearsal::*;
pub use retention::*;
pub use running::*;
pub use secrets::*;
pub use sharded::*;
pub use signer::*;
pub use sinks::*;
pub use spec::*;
pub use status::*;
pub use storage::*;
pub use tikv::*;
