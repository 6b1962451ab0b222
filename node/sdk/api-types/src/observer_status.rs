//! The part of the status that only an observer has.

use cairn_ledger::ids::PublicKey;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::schema;

/// The state of an observer and of its sources.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ObserverStatus {
    /// The key that a member admits.
    #[schema(value_type = schema::PublicKey)]
    pub key: PublicKey,
    /// Whether it has the newest blocks.
    pub state: ObserverState,
    /// The validators, and while it is not current also the other addresses that it dials.
    pub sources: Vec<SourceStatus>,
}

/// Whether an observer has the newest blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ObserverState {
    /// A quorum has lately reported no block that it lacks.
    Current,
    /// It lacks blocks, and fetches them.
    Behind,
    /// The validators refuse its key.
    NotAdmitted,
    /// Too few validators answer.
    Unreachable,
    /// A state of a later version.
    #[serde(other)]
    Other,
}

/// A validator as a source of blocks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SourceStatus {
    /// The validator's name, or the address if its key is that of no validator.
    pub name: String,
    /// The address of its mesh port; empty if none is known.
    pub address: String,
    /// Whether it gets its turns.
    pub state: SourceState,
    /// Why it is passed over; null while it serves.
    pub why: Option<String>,
    /// The height that it reports.
    pub height: Option<u64>,
    /// The blocks that it has sent since the observer started.
    pub blocks: u64,
}

/// Whether a source gets its turns, from the best state to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SourceState {
    /// It gets its turns.
    Serving,
    /// It sends blocks late, or not at all.
    Slow,
    /// It lacks blocks that the observer has.
    Lagging,
    /// It has sent or reported a block that is not of this chain.
    Lying,
    /// It does not admit the observer's key.
    Refusing,
    /// It does not answer.
    Unreachable,
    /// A state of a later version.
    #[serde(other)]
    Other,
}
