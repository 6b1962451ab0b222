//! A node that drops old blocks, or lacks blocks that the others have dropped.

use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What a node has pruned, and who still has it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PruningStatus {
    /// The blocks from 1 to this height are gone here; 0 if none is.
    pub pruned_to: u64,
    /// Why it keeps blocks that `retention` would drop.
    pub held_back_because: Option<String>,
    /// Why blocks that it lacks may be lost, or cannot be fetched.
    pub at_risk_because: Option<String>,
    /// Who has the pruned blocks.
    pub history: HistoryHolders,
}

/// Who has the blocks that a node has pruned.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HistoryHolders {
    /// The URL of an API with all blocks, according to the node's configuration.
    pub url: Option<String>,
    /// The connected validators that report to have them.
    pub validators: Vec<String>,
    /// Whether a verified backup has them.
    pub backup: bool,
}

impl fmt::Display for PruningStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.pruned_to {
            0 => f.write_str("has pruned nothing")?,
            to => write!(f, "has pruned up to block {to}")?,
        }
        self.held_back_because.iter().try_for_each(|why| write!(f, "; pruning waits: {why}"))?;
        self.at_risk_because.iter().try_for_each(|why| write!(f, "; history is at risk: {why}"))
    }
}

impl fmt::Display for HistoryHolders {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes: Vec<_> = self.url.iter().chain(&self.validators).map(String::as_str).collect();
        match (nodes.is_empty(), self.backup) {
            (false, _) => write!(f, "ask {}", nodes.join(" or ")),
            (true, true) => f.write_str("the verified backup of its operator has the history, and so does an observer without `retention`"),
            (true, false) => f.write_str("it reaches no validator with the history now: ask a validator or an observer without `retention`"),
        }
    }
}
