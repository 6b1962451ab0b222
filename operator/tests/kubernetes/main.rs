//! Tests the operator against a real Kubernetes API server. It is one program, so that etcd and the
//! API server start once; each test has its own namespace.
#![allow(clippy::disallowed_methods, reason = "these tests wait for real servers")]
#![expect(clippy::unwrap_used, reason = "only tests")]

mod admission;
mod backups;
mod cache;
mod chart_files;
mod charts;
mod crashes;
mod environment;
mod faults;
mod gateway;
mod gitops;
mod idle;
mod install;
mod kubelet;
mod leader;
mod objects;
mod observers;
mod outage;
mod platforms;
mod pods;
mod process;
mod scale;
mod scenarios;
mod secrets;
mod series;
mod servers;
mod shards;
mod tikv;
mod volumes;
mod watched;
mod webhook;
