//! The operator: a controller that runs the validators of `BlockchainCluster` objects.
//!
//! A reconciliation has five steps, each in a module of its own: [`observe`],
//! [`check`](check::check), [`plan`](plan::plan), [`apply`], [`report`](report::report). `check`,
//! `plan` and `report` are pure; only `observe` and `apply` use a Kubernetes client. [`reconcile`]
//! calls them in order. [`backup`] and [`shards`] have the decisions about the other resources, which
//! are pure as well.

pub mod reconcile;

pub mod crd;
pub mod manifest;
pub mod names;
pub mod power;
pub mod quantity;

pub mod apply;
pub mod backup;
pub mod check;
pub mod health;
pub mod objects;
pub mod observe;
pub mod plan;
pub mod plugin;
pub mod report;
pub mod shards;
pub mod votes;

pub mod render;
pub mod run;

pub mod api_client;
mod clock;
mod events;
pub mod leader;
pub mod metrics;
pub mod server;
