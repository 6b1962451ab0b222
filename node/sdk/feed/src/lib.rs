//! Certified blocks over HTTP, verified and in order: the input of every sink.
//!
//! A sink stores a [`Position`] together with its output, and reads on with [`Context::follow`]. No source
//! is trusted. Read in this order:
//!
//! * `verify`: what is checked of a block.
//! * `erasures`: what is checked of erased transactions.
//! * `position`: what a sink stores, and how two branches of a chain are told apart.
//! * `transport`, `source`, `ledger`: requests, verified reads from one node, and from several.
//! * `follower`: chooses the source, and notices a restored chain.
//! * `context`, `reporter`: the interface of a sink.

mod context;
mod erasures;
mod error;
mod follower;
mod ledger;
mod position;
mod reporter;
mod secret;
mod source;
mod transport;
mod verify;

#[cfg(test)]
mod tests;

pub use cairn_client::http::BodyKind;

pub use self::{
    context::{Batch, Context, Feed},
    error::SinkError,
    ledger::{Ledger, Recoveries},
    position::Position,
    reporter::{Pending, Reporter},
    secret::{Secret, secret},
    transport::{Answer, Remotes, Request, Transport, TransportError},
    verify::{Block, Transaction},
};

/// The target of the log lines of all sinks.
pub const LOG_TARGET: &str = "cairn_node::sink";
