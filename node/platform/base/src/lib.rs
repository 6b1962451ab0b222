//! The operating system, as the other crates use it.
//!
//! [`clock`] is the only source of time and random numbers, and [`backoff`] computes the pauses between retries.
//! [`files`] replaces files atomically and durably, and [`pace`] and [`priority`] slow background work down.
//! [`salvage`] reads and writes around unreadable sectors.
//! `http` has the settings of HTTP clients. [`text`] and [`toml_text`] read files that people write, and [`exit`]
//! defines the exit codes.

pub mod backoff;
pub mod clock;
pub mod exit;
pub mod files;
#[cfg(feature = "http")]
pub mod http;
pub mod pace;
pub mod priority;
pub mod salvage;
pub mod terminal;
pub mod text;
pub mod toml_text;
