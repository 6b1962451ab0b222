//! Reads the genesis that the federation has agreed on, from `spec.bootstrap.genesisRef`.
//!
//! An organisation that founds the chain must have exactly the validators and keys of that document. An
//! organisation that joins or returns later need not, because elections may have changed the validators since.

use cairn_ledger::{
    genesis::{Genesis, Validator},
    ids::PublicKey,
};
use kube::ResourceExt;

use super::{Lookup, refuse_mismatch, report_with_keys};
use crate::{
    check::{Refusal, find_founder, members_can_change, volumes::find_claim},
    condition::{ConditionType, Reason},
    crd::{BlockchainCluster, ConfigMapKeyRef, ValidatorSpec},
    names::{ANNOTATION_RETURNS, ClusterName},
    observe::Observed,
};

/// Reads the document, and checks that this cluster may use it.
pub(super) fn read(
    cluster: &BlockchainCluster,
    name: &ClusterName,
    reference: &ConfigMapKeyRef,
    observed: &Observed,
) -> Result<Lookup, Vec<Refusal>> {
    let Some(text) = &observed.genesis_reference else {
        return Ok(Lookup::WaitingFor(format!(
            "the ConfigMap {} with the federation's genesis in {}",
            reference.name, reference.key
        )));
    };
    let genesis = Genesis::from_json(text).map_err(|error| {
        let message = format!("ConfigMap {}, {}: {error}", reference.name, reference.key);
        vec![refuse_mismatch("spec.bootstrap.genesisRef", message)]
    })?;
    if cluster.spec.has_only_observers() {
        Ok(Lookup::Found(genesis))
    } else if members_can_change(&genesis, cluster, observed) {
        check_joining_or_founding(cluster, name, observed, genesis)
    } else {
        check_founding(cluster, observed, genesis)
    }
}

/// Accepts the genesis if this cluster joins or returns to a running chain, and otherwise checks it as for a
/// founding.
fn check_joining_or_founding(
    cluster: &BlockchainCluster,
    name: &ClusterName,
    observed: &Observed,
    genesis: Genesis,
) -> Result<Lookup, Vec<Refusal>> {
    let chain = genesis.chain().to_string();
    let mut local_founders: Vec<&ValidatorSpec> = cluster.spec.validators.iter().collect();
    local_founders.retain(|validator| find_founder(&genesis, &validator.name).is_some());
    // The genesis has a consensus key for each founder. If no local founder has a volume yet, those keys come
    // from earlier volumes, and the cluster returns. A founder can return only if a Secret has kept its member key.
    // If there is no local founder, the cluster joins.
    let has_only_new_volumes = local_founders.iter().all(|validator| {
        validator.member_key_secret.is_some()
            && find_claim(name, &validator.name, observed).is_none()
    });
    let is_return_declared = cluster.annotations().get(ANNOTATION_RETURNS) == Some(&chain);
    if has_only_new_volumes || is_return_declared {
        return Ok(Lookup::Found(genesis));
    }
    let mut without_keys = Vec::new();
    let mut all_run_the_chain = true;
    let mut all_have_other_keys = true;
    for validator in local_founders {
        let Some(report) = report_with_keys(observed, &validator.name) else {
            without_keys.push(validator.name.as_str());
            continue;
        };
        all_run_the_chain &= report.chain_id == chain;
        all_have_other_keys &= find_founder(&genesis, &validator.name)
            .is_some_and(|founder| founder.consensus_key.to_string() != report.consensus_key);
    }
    if !without_keys.is_empty() {
        return Ok(Lookup::waiting_for_keys(&without_keys));
    }
    // The founders run this chain already, so only the published ConfigMap is missing.
    if all_run_the_chain {
        return Ok(Lookup::Found(genesis));
    }
    let mut result = check_founding(cluster, observed, genesis);
    if all_have_other_keys && let Err(refusals) = &mut result {
        let message = format!(
            "only if this member returns to a running chain, set {ANNOTATION_RETURNS} to {chain}"
        );
        refusals.push(refuse_mismatch("metadata.annotations", message));
    }
    result
}

/// Checks that the genesis has exactly the validators of the spec, with their keys and their power.
fn check_founding(
    cluster: &BlockchainCluster,
    observed: &Observed,
    genesis: Genesis,
) -> Result<Lookup, Vec<Refusal>> {
    let spec = &cluster.spec;
    let mut refusals = Vec::new();
    let mut without_keys = Vec::new();
    for validator in &spec.validators {
        let name = &validator.name;
        let field = format!("spec.validators[{name}]");
        let Some(founder) = find_founder(&genesis, name) else {
            refusals.push(refuse_stranger(&field, name));
            continue;
        };
        refusals.extend(check_power(&field, founder, validator.power));
        match report_with_keys(observed, name) {
            Some(report) => {
                refusals.extend(check_keys(
                    &field,
                    founder,
                    &report.consensus_key,
                    &report.member_key,
                ));
            }
            None => without_keys.push(name.as_str()),
        }
    }
    for member in spec.remote_members() {
        let name = &member.name;
        let field = format!("spec.federation.members[{name}]");
        let Some(founder) = find_founder(&genesis, name) else {
            refusals.push(refuse_stranger(&field, name));
            continue;
        };
        refusals.extend(check_power(&field, founder, member.power));
        refusals.extend(check_keys(&field, founder, &member.consensus_key, &member.member_key));
    }
    for Validator { name, .. } in genesis.validators() {
        if !spec.has_validator(name) && spec.remote_member(name).is_none() {
            let message = format!(
                "the agreed genesis names {name}, which is neither in spec.validators nor in spec.federation.members"
            );
            refusals.push(refuse_mismatch("spec.federation.members", message));
        }
    }
    if !refusals.is_empty() {
        Err(refusals)
    } else if !without_keys.is_empty() {
        Ok(Lookup::waiting_for_keys(&without_keys))
    } else {
        Ok(Lookup::Found(genesis))
    }
}

fn refuse_stranger(field: &str, validator: &str) -> Refusal {
    refuse_mismatch(field, format!("the agreed genesis does not name {validator}"))
}

fn check_power(field: &str, founder: &Validator, power: u32) -> Option<Refusal> {
    if founder.power == u64::from(power) {
        return None;
    }
    let message = format!("power is {power}, the agreed genesis gives {}", founder.power);
    Some(refuse_mismatch(&format!("{field}.power"), message))
}

fn check_keys(
    field: &str,
    founder: &Validator,
    consensus_key: &str,
    member_key: &str,
) -> Vec<Refusal> {
    let mut refusals = Vec::new();
    let mut check_key = |role: &str, expected: PublicKey, actual: &str| {
        if expected.to_string() != actual {
            refusals.push(Refusal {
                reason: Reason::KeyMismatch,
                condition: ConditionType::KeysAvailable,
                field: field.to_owned(),
                message: format!(
                    "the agreed genesis expects the {role} {expected} of {}, got {actual}",
                    founder.name
                ),
            });
        }
    };
    check_key("consensus key", founder.consensus_key, consensus_key);
    check_key("member key", founder.member_key, member_key);
    refusals
}
