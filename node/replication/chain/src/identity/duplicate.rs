//! Decides when peers have proven that another process runs with this validator's keys, and when it is
//! gone.

use std::collections::BTreeSet;

use cairn_ledger::{quorum::includes_correct, validator_set::ValidatorSet};

use cairn_mesh::{Mesh, Peer};

/// Whether these peers have more than a third of the voting power: then one of them is honest. Guests
/// have none.
pub fn is_more_than_a_third(set: &ValidatorSet, peers: impl Iterator<Item = Peer>) -> bool {
    let power = |peer| set.validators().get(usize::from(peer)).map_or(0, |it| it.power);
    includes_correct(peers.map(power).sum(), set.total_power())
}

/// Returns when enough peers report another process of this validator: why, and what to do.
pub(crate) async fn await_duplicate(mesh: &Mesh, set: &ValidatorSet) -> String {
    let mut reports = mesh.duplicate_reports();
    let believed = reports
        .wait_for(|reports| is_more_than_a_third(set, reports.keys().copied()))
        .await
        .expect("the mesh keeps the sender");
    let addresses: BTreeSet<_> = believed.values().map(ToString::to_string).collect();
    let addresses: Vec<_> = addresses.into_iter().collect();
    format!(
        "another process runs as this validator, at {}; stop the one with the older data, and the other signs again",
        addresses.join(" and ")
    )
}

/// Returns when too few peers report it any more.
pub(crate) async fn await_no_duplicate(mesh: &Mesh, set: &ValidatorSet) {
    let mut reports = mesh.duplicate_reports();
    let is_gone = reports.wait_for(|reports| !is_more_than_a_third(set, reports.keys().copied()));
    drop(is_gone.await.expect("the mesh keeps the sender"));
}
