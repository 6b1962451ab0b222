//! Grafana dashboards, recording rules and alerts for the metrics of validators
//! (`node/platform/telemetry/src/metrics.rs`) and of the operator (`operator/src/metrics.rs`).
//!
//! The JSON and YAML files beside this folder are generated from this crate. A test fails when they are
//! outdated.

pub mod boards;
pub mod rules;
