//! The voting protocol as a pure state machine.
//!
//! Read in this order: [`message`], the messages between validators; [`core`], Malachite's voting
//! rules behind one function `step`; [`machine`], the chain as a state machine around them;
//! [`record`], what it writes to the journal; [`reports`], clocks and votes of the peers.

pub mod core;
pub mod machine;
pub mod message;
#[cfg(feature = "planted-bugs")]
mod plant;
pub mod record;
pub mod reports;
mod validator_index;

pub use validator_index::ValidatorIndex;
