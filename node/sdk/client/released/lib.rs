//! Uses every public item of the released Rust libraries, so a change that breaks their users does not compile.
//!
//! `generate.py` writes one file for each release, with the items that it has added.

#![allow(unused, deprecated, clippy::all, reason = "the code is generated, and never runs")]

/// Compiles only for a reference to exactly `T`, without a coercion.
fn is<T: ?Sized>(_: impl std::ops::Deref<Target = T>) {}

include!("89aec61a.rs");
include!("cb39863f.rs");
include!("23286790.rs");
