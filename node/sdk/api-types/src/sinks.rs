//! The status of a sink.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What a sink is doing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum SinkState {
    /// It has not reached its target yet.
    #[default]
    Starting,
    /// It works.
    Running,
    /// It has a transient error, and retries.
    Failing,
    /// It has an error that a person must resolve.
    Stopped,
    /// A state of a later version.
    #[serde(other)]
    Other,
}

impl fmt::Display for SinkState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// The status of a sink.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SinkStatus {
    /// `postgres`, `resolve`, `webhook.NAME` or `nats.NAME`.
    pub name: String,
    /// What it is doing.
    pub state: SinkState,
    /// The last block that its target has; null until that is known, and for the resolver.
    pub height: Option<u64>,
    /// The blocks that its target lacks. While `height` is null, those since the sink started.
    pub behind_blocks: u64,
    /// The age of the oldest of these blocks.
    pub behind_seconds: u64,
    /// Errors since the start.
    pub errors: u64,
    /// Why it is failing or stopped.
    pub error: Option<String>,
}

impl fmt::Display for SinkStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "sink {} is {}", self.name, self.state)?;
        if let Some(height) = self.height {
            write!(f, " at block {height}")?;
        }
        if self.behind_blocks > 0 {
            write!(f, ", {} behind for {} s", self.behind_blocks, self.behind_seconds)?;
        }
        self.error.iter().try_for_each(|error| write!(f, ": {error}"))
    }
}
