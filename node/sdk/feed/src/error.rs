//! Why a sink cannot go on, and why a source is passed over.

use std::fmt::Display;

use cairn_base::exit::{ExitCode, Failure};
use cairn_ledger::ids::Height;

/// Why an attempt of a sink has ended.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SinkError {
    /// Another attempt may succeed.
    #[error("{0}")]
    Retry(String),
    /// A person must act.
    #[error(transparent)]
    Stop(#[from] Failure),
    /// The chain no longer has the last block of the sink.
    #[error(
        "the chain was restored to {}, and no longer has the block {height} that this sink has delivered",
        common.map_or("an earlier block".to_owned(), |it| format!("block {it}"))
    )]
    Restored {
        /// The height of that block.
        height: Height,
        /// The last block that both have, if it is known.
        common: Option<Height>,
    },
}

impl SinkError {
    /// A transient error.
    pub fn retry(why: impl Display) -> Self {
        Self::Retry(why.to_string())
    }

    /// An error that stops the sink.
    pub fn stop(why: impl Display) -> Self {
        Self::Stop(Failure::general(why))
    }

    /// An invalid setting.
    pub fn config(why: impl Display) -> Self {
        Self::Stop(Failure::new(ExitCode::Config, why))
    }
}

impl From<SinkError> for Failure {
    fn from(error: SinkError) -> Self {
        match error {
            SinkError::Stop(failure) => failure,
            SinkError::Retry(why) => Self::general(why),
            SinkError::Restored { .. } => Self::general(error)
                .advise("run the sink once with --rewind to continue from the last common block"),
        }
    }
}

/// What is wrong with a source.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Fault {
    #[error("does not serve blocks: {0}")]
    Unreachable(String),
    #[error("sent an invalid answer: {0}")]
    Invalid(String),
    #[error("has pruned the blocks: {0}")]
    Pruned(String),
    #[error(
        "lacks data of block {0}, and cannot show its erasure: if a restore has taken that back, run `cairn erase --unproven`"
    )]
    Unproven(Height),
    #[error("is on another branch of the chain")]
    OtherBranch,
    #[error("is behind: it lacks block {0}")]
    Lagging(Height),
    #[error("withholds block {0}")]
    Withholding(Height),
}

impl Fault {
    pub(crate) fn invalid(why: impl Display) -> Self {
        Self::Invalid(why.to_string())
    }

    pub(crate) fn in_block(height: Height, why: impl Display) -> Self {
        Self::Invalid(format!("block {height}: {why}"))
    }

    /// Its name in metrics and logs.
    pub(crate) fn label(&self) -> &'static str {
        match self {
            Self::Unreachable(_) | Self::Pruned(_) => "unreachable",
            Self::Invalid(_) | Self::OtherBranch => "invalid",
            Self::Lagging(_) => "lagging",
            Self::Withholding(_) | Self::Unproven(_) => "withholding",
        }
    }
}
