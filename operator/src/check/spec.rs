//! Repeats the checks of the CRD's schema and CEL rules, for objects that were stored under an
//! older CRD or an API server whose CRD was changed. Also checks the checksums of keys that are
//! written as addresses, which are too expensive for CEL.

use std::collections::BTreeSet;

use cairn_api_types::address::{AddressError, parse_key};
use cairn_ledger::limits::VOTING_POWER_TOTAL_MAX;

use super::Refusal;
use crate::crd::{BlockchainClusterSpec, OrderKind, StoreKind};

/// The most entries of `spec.validators`, as in the CRD's schema.
const VALIDATORS_MAX: usize = 31;

/// The longest name of a validator, as in the CRD's schema.
const NAME_BYTES_MAX: usize = 20;

/// Finds all problems of the spec that do not depend on the state of the cluster.
pub(super) fn check_fields(spec: &BlockchainClusterSpec) -> Vec<Refusal> {
    let mut refusals = Vec::new();
    let mut refuse = |field: &str, message: String| refusals.push(Refusal::invalid(field, message));
    let count = spec.validators.len();
    let only_follows = spec.has_only_observers() && spec.bootstrap.genesis_ref.is_some();
    if (count == 0 && !only_follows) || count > VALIDATORS_MAX {
        refuse("spec.validators", format!("there are {count}: must be 1 to {VALIDATORS_MAX}"));
    }
    let local_names = spec.validators.iter().map(|validator| &validator.name);
    // The objects of such a validator could have the same names as those of the observers.
    if spec.observers.is_some() && local_names.clone().any(|name| name.starts_with("observers")) {
        refuse("spec.observers", "the name of a validator must not begin with observers".into());
    }
    let members = spec.remote_members();
    let names = local_names.chain(members.iter().map(|member| &member.name));
    let mut seen = BTreeSet::new();
    for name in names {
        if !is_dns_label(name) {
            let rule = "must be a lower-case DNS label of at most 20 characters";
            refuse("spec.validators", format!("{name:?} is not a valid name: {rule}"));
        }
        if !seen.insert(name) {
            refuse(
                "spec.validators",
                format!("two validators are named {name}: names must differ"),
            );
        }
    }
    for member in members {
        for (name, key) in
            [("consensusKey", &member.consensus_key), ("memberKey", &member.member_key)]
        {
            // The CRD checks the form of a key, but not the checksum of an address.
            if let Err(error @ AddressError::Mistyped) = parse_key(key) {
                refuse(
                    &format!("spec.federation.members[{}].{name}", member.name),
                    error.to_string(),
                );
            }
        }
    }
    let local_powers = spec.validators.iter().map(|validator| validator.power);
    let mut powers = local_powers.chain(members.iter().map(|member| member.power));
    let total: u64 = powers.clone().map(u64::from).sum();
    // Powers of 32 bits cannot reach the ledger's limit on the total, so the message names only the other fault.
    if powers.any(|power| power == 0) || total > VOTING_POWER_TOTAL_MAX {
        refuse("spec.validators", "a power of 0: every validator has at least 1".into());
    }
    for name in &spec.fenced_validators {
        if !spec.has_validator(name) {
            refuse("spec.fencedValidators", format!("{name} is not in spec.validators"));
        }
    }
    if spec.log_wait.is_some() && spec.log_wait_ms().is_none() {
        refuse("spec.logWait", "must be 1ms to 500ms".into());
    }
    let uses_tikv = spec.order.kind == OrderKind::TiKV || spec.store.kind == StoreKind::TiKV;
    if uses_tikv != spec.tikv.is_some() {
        let rule = "must be set if spec.order or spec.store is of type TiKV, and only then";
        refuse("spec.tikv", rule.into());
    }
    if let Some(tikv) = &spec.tikv
        && tikv.managed.is_none()
        && tikv.tls.is_some() == tikv.plaintext
    {
        let rule = "exactly one of tls and plaintext: true must be set";
        refuse("spec.tikv", rule.into());
    }
    refusals
}

fn is_dns_label(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    (1..=NAME_BYTES_MAX).contains(&name.len())
        && name.bytes().all(is_allowed)
        && !name.starts_with('-')
        && !name.ends_with('-')
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_address_is_read_as_its_key_unless_it_is_mistyped() {
        let address = "cairn1xyuchtwun7zlcn7rwkcemfs6gfp7v563nsfns0vcprlnhumwh7wqsjmzn3";
        let mistyped = address.replace("xyu", "xuy");
        let bob = json!({
            "name": "bob", "endpoint": "b:1", "adminDomain": "b",
            "memberKey": address, "consensusKey": mistyped,
        });
        let spec = json!({"validators": [{"name": "alice"}], "federation": {"members": [bob]}});
        let spec: BlockchainClusterSpec = serde_json::from_value(spec).unwrap();
        let fields: Vec<_> = check_fields(&spec).into_iter().map(|refusal| refusal.field).collect();
        assert_eq!(fields, ["spec.federation.members[bob].consensusKey"]);
        let members = spec.remote_members();
        assert_eq!(members[0].member_key, "4K9sWUMFwTgaDGPfdynrbxWqWS6sWmKbZoTjxLtVUibD");
    }
}
