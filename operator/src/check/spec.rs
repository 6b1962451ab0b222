//! Repeats the checks of the CRD's schema and CEL rules, for objects that were stored under an
//! older CRD or an API server whose CRD was changed. Also checks the total voting power and the
//! checksums of addresses, which are too expensive for CEL.

use std::collections::BTreeSet;

use cairn_api_types::address::{AddressError, parse_key};
use cairn_ledger::limits::VOTING_POWER_TOTAL_MAX;

use super::Refusal;
use crate::crd::{BlockchainClusterSpec, OrderKind, StoreKind};

/// All problems of the spec itself.
pub(super) fn refusals(spec: &BlockchainClusterSpec) -> Vec<Refusal> {
    let mut refusals = Vec::new();
    let mut refuse = |field: &str, message: String| {
        refusals.push(Refusal {
            reason: "SpecInvalid",
            condition: "SpecValid",
            field: field.to_owned(),
            message,
        });
    };
    let follows = spec.has_only_observers() && spec.bootstrap.genesis_ref.is_some();
    if spec.validators.is_empty() && !follows || spec.validators.len() > 31 {
        let count = spec.validators.len();
        refuse("spec.validators", format!("there are {count}: must be 1 to 31"));
    }
    if spec.observers.is_some() && spec.validators.iter().any(|it| it.name.starts_with("observers"))
    {
        refuse("spec.observers", "the name of a validator must not begin with observers".into());
    }
    let members = || spec.federation.iter().flat_map(|federation| &federation.members);
    let names = (spec.validators.iter().map(|v| &v.name)).chain(members().map(|m| &m.name));
    let mut seen = BTreeSet::new();
    for name in names {
        if !is_label(name) {
            let fine = "must be a lower-case DNS label of at most 20 characters";
            refuse("spec.validators", format!("{name:?} is not a valid name: {fine}"));
        }
        if !seen.insert(name) {
            refuse(
                "spec.validators",
                format!("two validators are named {name}: names must differ"),
            );
        }
    }
    for member in members() {
        for (name, key) in
            [("consensusKey", &member.consensus_key), ("memberKey", &member.member_key)]
        {
            if let Err(error @ AddressError::Mistyped) = parse_key(key) {
                refuse(
                    &format!("spec.federation.members[{}].{name}", member.name),
                    error.to_string(),
                );
            }
        }
    }
    let powers = spec.validators.iter().map(|v| v.power).chain(members().map(|m| m.power));
    let total: u64 = powers.clone().map(u64::from).sum();
    if powers.clone().any(|power| power == 0) || total > VOTING_POWER_TOTAL_MAX {
        refuse("spec.validators", "a power of 0: every validator has at least 1".into());
    }
    for name in &spec.fenced_validators {
        if !spec.validators.iter().any(|validator| validator.name == *name) {
            refuse("spec.fencedValidators", format!("{name} is not in spec.validators"));
        }
    }
    if spec.log_wait.is_some() && spec.log_wait_ms().is_none() {
        refuse("spec.logWait", "must be 1ms to 500ms".into());
    }
    let uses_tikv = spec.order.kind == OrderKind::TiKV || spec.store.kind == StoreKind::TiKV;
    if uses_tikv != spec.tikv.is_some() {
        let fine = "must be set if spec.order or spec.store is of type TiKV, and only then";
        refuse("spec.tikv", fine.into());
    }
    if let Some(tikv) = &spec.tikv
        && tikv.tls.is_some() == tikv.plaintext
    {
        let fine = "exactly one of tls and plaintext: true must be set";
        refuse("spec.tikv", fine.into());
    }
    refusals
}

fn is_label(name: &str) -> bool {
    let inside = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    (1..=20).contains(&name.len())
        && name.bytes().all(inside)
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
        let fields: Vec<_> = refusals(&spec).into_iter().map(|it| it.field).collect();
        assert_eq!(fields, ["spec.federation.members[bob].consensusKey"]);
        let members = spec.federation.unwrap().members;
        assert_eq!(members[0].member_key, "4K9sWUMFwTgaDGPfdynrbxWqWS6sWmKbZoTjxLtVUibD");
    }
}
