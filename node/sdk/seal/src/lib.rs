//! Adds salt to transactions, and encrypts fields so that only named readers can open them.
//! This crate has the formats of `docs/reference/sealing.md`, and
//! makes no request.
//!
//! A writer builds its transaction in clear, and calls [`protect`] before it signs. That encrypts each field under
//! a key of its own, wraps the key for each reader by HPKE, and binds both to the rest of the transaction. A reader
//! gives the whole transaction to [`Sealed::read`].

mod envelope;
mod keys;
mod nesting;
mod opening;
mod publication;
mod salt;
#[cfg(test)]
mod tests;
mod tree;
mod writing;

pub use self::{
    envelope::Reader,
    keys::{ReaderFileError, ReaderKey, ReaderKeys},
    opening::{Field, Grant, OpenError, Sealed},
    salt::Derived,
    writing::{Fields, SealError, protect},
};
#[doc(hidden)]
pub use self::{
    envelope::{is_envelope, sealed_bytes_max},
    nesting::nested,
    opening::{in_clear, may_be_sealed},
    publication::Publication,
    salt::has_data,
    tree::{dotted_fields, folded, free_form, has_field, obstacle, similar_fields},
    writing::with_terms,
};
