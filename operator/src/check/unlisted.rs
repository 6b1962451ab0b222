//! Finds the addresses of validators elsewhere that the spec no longer lists. They vote until an election
//! removes them, which may never happen. A founder's address also stays afterwards, because a change of
//! `[peers]` restarts every validator.

use std::collections::BTreeMap;

use cairn_ledger::genesis::Genesis;

use super::{Checked, membership::newest_report, written};
use crate::{
    crd::{BlockchainCluster, MemberRole},
    observe::Observed,
};

/// The last known addresses by name, without those of Services in this namespace.
pub(super) fn endpoints(
    checked: &Checked,
    cluster: &BlockchainCluster,
    observed: &Observed,
) -> BTreeMap<String, String> {
    let own = || checked.spec.validators.iter().map(|it| &it.name);
    let others = || checked.spec.federation.iter().flat_map(|it| &it.members).map(|it| &it.name);
    let founders = || checked.genesis.iter().flat_map(Genesis::validators).map(|it| &it.name);
    let unlisted = founders().chain(&checked.needed);
    let mut unlisted =
        unlisted.filter(|name| own().chain(others()).all(|it| it != *name)).peekable();
    if unlisted.peek().is_none() {
        return BTreeMap::new();
    }
    let here = own().chain(&checked.membership.left_out);
    let configs: Vec<_> = here.filter_map(|it| written::config(checked, it, observed)).collect();
    let endpoint = |name: &String| {
        let mut members = cluster.status.iter().flat_map(|status| &status.members);
        let recorded = members.find(|it| it.name == *name && it.role == MemberRole::External);
        let recorded = recorded.and_then(|it| it.endpoint.as_deref());
        let configured = configs.iter().filter_map(|config| config["peers"][name].as_str());
        let elected = newest_report(observed).and_then(|report| report.members.get(name));
        let elected = elected.filter(|_| founders().all(|it| it != name)).map(|it| &*it.address);
        let mut known = elected.into_iter().chain(recorded).chain(configured);
        Some((name.clone(), known.find(|it| *it != checked.name.mesh(name))?.to_owned()))
    };
    unlisted.filter_map(endpoint).collect()
}
