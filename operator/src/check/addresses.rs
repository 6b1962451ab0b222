//! Decides how addresses reach the validators of a ledger that is shared with other organisations. A change of
//! `[peers]` restarts a validator, so that table stays as it was written, and `addresses.toml` has the present ones.

use std::collections::BTreeMap;

use super::{Checked, membership::public_endpoint, written};
use crate::observe::Observed;

/// What the files of the validators here depend on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Addresses {
    /// The addresses at which other organisations reach the validators here, which announce them.
    pub public: BTreeMap<String, String>,
    /// The present `[peers]` of each validator that also dials the addresses in `addresses.toml`.
    pub written_peers: BTreeMap<String, BTreeMap<String, String>>,
}

pub(super) fn find(checked: &Checked, observed: &Observed) -> Addresses {
    let mut addresses = Addresses::default();
    if !checked.is_shared() || !checked.members_can_change() {
        return addresses;
    }
    for validator in &checked.spec.validators {
        let name = &validator.name;
        let public = public_endpoint(&checked.name, validator, observed);
        addresses.public.extend(public.map(|it| (name.clone(), it)));
        let peers = written_peers(checked, name, observed);
        addresses.written_peers.extend(peers.map(|it| (name.clone(), it)));
    }
    addresses
}

fn written_peers(
    checked: &Checked,
    validator: &str,
    observed: &Observed,
) -> Option<BTreeMap<String, String>> {
    // Versions that report no newest protocol dial only `[peers]`. Silence must not cause a restart.
    let report = observed.nodes.get(validator).and_then(|report| report.as_ref().ok());
    if report.is_some_and(|it| it.newest_protocol.is_none()) {
        return None;
    }
    let config = written::applied_config(checked, validator, observed)?;
    let has_file = config["federation"]["members"].is_string();
    has_file.then(|| serde_json::from_value(config["peers"].clone()).unwrap_or_default())
}
