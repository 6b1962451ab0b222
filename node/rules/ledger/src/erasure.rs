//! Erasure: the free-form data of a transaction is removed, and its block still verifies.
//!
//! 1. An [`Erasure`] is a declaration with targets and a [`Ground`]. The rules check its authority
//!    ([`Request`]) from the state alone, because a validator need not have old blocks.
//! 2. Whoever has a block asks whether the erasure [covers](Erasure::covers) a transaction in it, and then
//!    replaces the bytes by their [`erased_form`], which has the same leaf in the block's Merkle tree.
//! 3. The leaf proves all of an erased form but its [`Mark`]. So a mark from another node is only a claim,
//!    until its erasure [proves](CommittedErasure::proves) it.

mod authority;
mod claims;
mod coverage;
mod declaration;
pub(crate) mod form;
mod set;

pub use authority::Request;
pub use claims::{Claims, CommittedErasure, FalseMark};
pub(crate) use coverage::{ClaimedIds, claimed_ids};
pub use coverage::{Erasable, Uncovered, needs_protocol_4, refused_id, refused_names};
pub(crate) use declaration::read_vote;
pub use declaration::{Erasure, Ground, Target};
pub use form::{Mark, erased_form, mark_of};
pub use set::ErasureSet;
