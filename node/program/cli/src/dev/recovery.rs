//! Finds ledgers that cannot decide a block because consensus keys are lost, as after a restore.

use cairn_api_types::NodeIdentity;
use cairn_ledger::{protocol::Protocol, quorum::is_quorum};

use crate::dev::{
    children::{ask_admin, status},
    layout::ValidatorHome,
    shards,
};

/// Names the command that continues each such ledger. It needs these validators running.
pub(super) async fn advise(running: &[&ValidatorHome]) {
    for ledger in running.chunk_by(|a, b| a.shard == b.shard) {
        if is_needed(ledger).await == Some(true) {
            let name = ledger[0].shard.map_or_else(|| "the ledger".to_owned(), shards::name);
            let admin = ledger[0].ports()[2].1;
            note!(
                "{name} serves only reads, because too many validators have lost their consensus keys: \
                 continue it with cairn federation recover --admin 127.0.0.1:{admin}"
            );
        }
    }
}

/// `None` if a validator does not answer.
pub(super) async fn is_needed(ledger: &[&ValidatorHome]) -> Option<bool> {
    let status = status(ledger[0]).await?;
    let mut kept = status.voting_power.clone();
    for home in ledger.iter().filter(|it| !it.is_observer) {
        let own: NodeIdentity = serde_json::from_str(&ask_admin(home, "/identity").await?).ok()?;
        if status.members.get(&home.name).is_some_and(|it| it.consensus_key != own.consensus_key) {
            kept.remove(&home.name);
        }
    }
    let has_quorum = is_quorum(kept.values().sum(), status.voting_power.values().sum());
    Some(!has_quorum && Protocol::of(status.protocol).changes_validators())
}
