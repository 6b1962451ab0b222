//! Finds the addresses of remote validators that the spec no longer lists. They vote until an election
//! removes them, which may never happen. A founder's address also stays afterwards, because a change of
//! `[peers]` restarts every validator.

use std::collections::BTreeMap;

use cairn_ledger::genesis::Genesis;

use super::{Checked, find_founder, newest_report, written};
use crate::{
    crd::{BlockchainCluster, MemberRole},
    observe::Observed,
};

/// Finds the last known address of each such validator. The address of a Service of this cluster is left out, because
/// it belongs to a local validator.
pub(super) fn find_endpoints(
    checked: &Checked,
    cluster: &BlockchainCluster,
    observed: &Observed,
) -> BTreeMap<String, String> {
    let spec = &checked.spec;
    let founders = checked.genesis.iter().flat_map(Genesis::validators);
    let unlisted: Vec<&String> = founders
        .map(|founder| &founder.name)
        .chain(&checked.needed)
        .filter(|name| !spec.has_validator(name) && spec.remote_member(name).is_none())
        .collect();
    let mut endpoints = BTreeMap::new();
    // Usually there is none, and no file has to be parsed.
    if unlisted.is_empty() {
        return endpoints;
    }
    let local = spec.validators.iter().map(|validator| &validator.name);
    let configs: Vec<_> = local
        .chain(&checked.membership.left_out)
        .filter_map(|validator| written::config(checked, validator, observed))
        .collect();
    for name in unlisted {
        let elected = elected_endpoint(checked, name, observed);
        let recorded = recorded_endpoint(cluster, name);
        let configured = configs.iter().filter_map(|config| config["peers"][name].as_str());
        // Without a list, the address of its last entry stays, which may be newer than that of the chain.
        let last_listed = recorded.filter(|_| spec.member_list().is_none());
        let mut candidates =
            last_listed.into_iter().chain(elected).chain(recorded).chain(configured);
        let local_service = checked.name.mesh(name);
        if let Some(endpoint) = candidates.find(|endpoint| *endpoint != local_service) {
            endpoints.insert(name.clone(), endpoint.to_owned());
        }
    }
    endpoints
}

/// The address that the chain has for a validator. A founder keeps the address of `[peers]` instead.
fn elected_endpoint<'a>(checked: &Checked, name: &str, observed: &'a Observed) -> Option<&'a str> {
    if checked.genesis.as_ref().is_some_and(|genesis| find_founder(genesis, name).is_some()) {
        return None;
    }
    Some(&newest_report(observed)?.members.get(name)?.address)
}

fn recorded_endpoint<'a>(cluster: &'a BlockchainCluster, name: &str) -> Option<&'a str> {
    let mut members = cluster.recorded_members().iter();
    let member =
        members.find(|member| member.name == name && member.role == MemberRole::External)?;
    member.endpoint.as_deref()
}
