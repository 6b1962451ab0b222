//! Checks everything that a stopped validator keeps, and repairs it as its next start would, without a
//! connection to anybody.

use std::time::Duration;

use cairn_ledger::ids::Height;
use cairn_order::raft;
use cairn_store::embedded::Embedded;

use super::{OpenedNode, founding, log::raft_of, open_search, store_failure};
use crate::config::{Config, OrderKind};
use cairn_base::exit::{ExitCode, Failure};

const LOG_TARGET: &str = "cairn_node::node::examination";

/// The state of a validator that could start now.
pub struct Examined {
    /// The height of its last block.
    pub height: Height,
    /// Damaged blocks, which the next start fetches from other validators.
    pub damaged: Vec<Height>,
    /// The number of blocks before its snapshot that it has not fetched yet.
    pub absent: usize,
    /// Why it will not vote, in one sentence.
    pub not_voting_because: Option<String>,
}

/// Reads and repairs everything. What was damaged, and what was done about it, is logged as warnings.
///
/// # Errors
/// Why the validator cannot start.
pub fn examine(config: &Config) -> Result<Examined, Failure> {
    if !founding::has_chain(&config.data) {
        let data = config.data.display();
        return Err(Failure::new(ExitCode::DataDirectory, format!("{data} holds no ledger")));
    }
    let runtime = tokio::runtime::Runtime::new().map_err(Failure::general)?;
    let _within = runtime.enter();
    let opened = OpenedNode::open(config, None)?;
    let store = &opened.store;
    store.scrub().map_err(store_failure)?;
    let (height, damaged) = (store.tip().0.height, store.damaged());
    if opened.history.era().set.validators().len() == 1 && !damaged.is_empty() {
        let blocks: Vec<_> = damaged.iter().take(10).map(ToString::to_string).collect();
        let why = format!(
            "blocks {} are damaged, and no other validator has them: put the files back from a backup",
            blocks.join(", ")
        );
        return Err(Failure::new(ExitCode::Corrupt, why));
    }
    let search = open_search(config, store, &opened.http.api.metrics)?;
    // A missing block delays the search index, but not the check of its files.
    let has_all = damaged.is_empty() && store.incomplete_because().is_none();
    while search.nearly().is_none() || search.height().is_err() && has_all {
        std::thread::sleep(Duration::from_millis(20));
    }
    search.stop();
    if config.order == OrderKind::Raft {
        let (name, chain) = raft_of(&opened.history);
        let repaired = raft::repair(&config.data.join(name), chain);
        let repaired = repaired.map_err(|error| Failure::new(ExitCode::StorageFailed, error))?;
        if let Some(why) = repaired {
            tracing::warn!(
                target: LOG_TARGET,
                why,
                "the ordered log is damaged: the next start fetches it from the others"
            );
        }
    }
    let not_voting_because = opened.signing(config)?.not_because;
    store.stop();
    let absent = store.embedded().map_or(0, Embedded::absent_count);
    Ok(Examined { height, damaged, absent, not_voting_because })
}
