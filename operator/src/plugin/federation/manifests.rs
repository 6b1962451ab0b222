//! The objects of a member. They are built with `json!`, so that they have no defaults that a person must review.

use std::collections::BTreeMap;

use cairn_founding::{Entries, FoundingFile};
use cairn_ledger::genesis::Genesis;
use kube::ResourceExt;
use serde_json::{Value, json};

use super::{Run, file::member, key, running_chain};
use crate::{
    crd::{BlockchainCluster, ConfigMapKeyRef, MemberSpec},
    names::{ANNOTATION_RETURNS, GENESIS_KEY},
    plugin::validators::{others, position, set_endpoint, set_member_endpoint},
};

/// Where a new ledger expects its genesis.
pub(super) fn genesis_reference(ledger: &str) -> ConfigMapKeyRef {
    ConfigMapKeyRef { name: format!("{ledger}-founding"), key: GENESIS_KEY.into() }
}

pub(super) fn genesis(place: &ConfigMapKeyRef, genesis: &Genesis) -> Value {
    json!({
        "apiVersion": "v1", "kind": "ConfigMap", "immutable": true,
        "metadata": { "name": place.name },
        "data": { &place.key: genesis.to_json() },
    })
}

/// A new BlockchainCluster. With a complete file it has the chain and the other members.
pub(super) fn ledger(run: &Run<'_>, file: &FoundingFile) -> Result<Value, String> {
    let name = &run.validator;
    let mut validator = json!({
        "name": name,
        "memberKeySecret": key::secret(run),
        "meshService": { "type": run.own.service },
    });
    if let Some(address) = &run.own.address {
        validator["endpoint"] = address.as_str().into();
    } else if run.own.service == "NodePort" {
        return Err("with --service NodePort, --address says where the others reach it".into());
    }
    if let Some(listed) = file.validators().get(name) {
        validator["power"] = listed.power.into();
    }
    let annotations = run.own.annotation.iter().map(|text| {
        text.split_once('=').ok_or_else(|| format!("--annotation {text}: write KEY=VALUE"))
    });
    let annotations = annotations.collect::<Result<BTreeMap<_, _>, _>>()?;
    if !annotations.is_empty() {
        validator["meshService"]["annotations"] = json!(annotations);
    }
    let mut spec = json!({
        "validators": [validator],
        "federation": { "adminDomain": name },
        "bootstrap": { "genesisRef": genesis_reference(&run.ledger) },
    });
    if file.is_complete() {
        spec["federation"]["members"] = json!(elsewhere(file.validators(), &[name]));
        spec["chain"] = json!({ "chainId": file.genesis()?.chain() });
    }
    let mut metadata = json!({ "name": run.ledger });
    if run.returns {
        metadata["annotations"] = json!({ ANNOTATION_RETURNS: file.genesis()?.chain() });
    }
    Ok(json!({
        "apiVersion": "cairndb.io/v1alpha1", "kind": "BlockchainCluster",
        "metadata": metadata,
        "spec": spec,
    }))
}

/// The patch for `--address`, unless the spec has it.
pub(super) fn set_address(
    run: &Run<'_>,
    cluster: &BlockchainCluster,
) -> Result<Option<Value>, String> {
    let at = position(cluster, &run.validator)?;
    let present = cluster.spec.validators[at].endpoint.as_ref();
    let address = run.own.address.as_ref().filter(|it| present != Some(*it));
    Ok(address.map(|address| set_endpoint(at, address)))
}

/// The patch for `--returns`, with which the operator accepts a genesis that has other keys than the validator.
pub(super) fn mark_return(
    run: &Run<'_>,
    cluster: &BlockchainCluster,
    genesis: &Genesis,
) -> Option<Value> {
    let chain = genesis.chain().to_string();
    let present = cluster.annotations();
    if !run.returns || present.get(ANNOTATION_RETURNS) == Some(&chain) {
        return None;
    }
    if present.is_empty() {
        let value = json!({ ANNOTATION_RETURNS: chain });
        return Some(json!({ "op": "add", "path": "/metadata/annotations", "value": value }));
    }
    let path = format!("/metadata/annotations/{}", ANNOTATION_RETURNS.replace('/', "~1"));
    Some(json!({ "op": "add", "path": path, "value": chain }))
}

/// The patch that names the chain and the other members. An old file must not undo later changes of the validators, so
/// the second time it has only the addresses, and only for a return.
pub(super) fn bind(
    run: &Run<'_>,
    cluster: &BlockchainCluster,
    genesis: &Genesis,
    members: &Entries,
) -> Result<Vec<Value>, String> {
    let chain = genesis.chain().to_string();
    let named = cluster.spec.chain.chain_id.as_ref();
    if let Some(other) = named.filter(|it| **it != chain) {
        return Err(format!("{} belongs to chain {other} meanwhile", run.ledger));
    }
    let signs = [named.is_some(), !others(cluster).is_empty(), running_chain(cluster).is_some()];
    // A person may set the chain id or the members before the founding, and retained volumes bring a chain back.
    if signs.into_iter().filter(|it| *it).count() >= 2 {
        return Ok(if run.returns { update_addresses(cluster, members) } else { Vec::new() });
    }
    let own: Vec<_> = cluster.spec.validators.iter().map(|it| &it.name).collect();
    let is_missing = |name: &&String| **name != run.validator && !members.contains_key(*name);
    if let Some(name) = own.iter().copied().find(is_missing) {
        return Err(format!("{name} of spec.validators is not in the file: add it afterwards"));
    }
    let domain = cluster.spec.federation.as_ref().map(|it| &it.admin_domain);
    let domain = domain.filter(|it| *it != "self").unwrap_or(&run.validator);
    let mut patch = Vec::new();
    if cluster.spec.federation.is_none() {
        patch.push(json!({ "op": "add", "path": "/spec/federation", "value": {} }));
    }
    patch.extend([
        json!({ "op": "add", "path": "/spec/federation/adminDomain", "value": domain }),
        json!({ "op": "add", "path": "/spec/federation/members", "value": elsewhere(members, &own) }),
        json!({ "op": "add", "path": "/spec/chain/chainId", "value": chain }),
    ]);
    Ok(patch)
}

fn update_addresses(cluster: &BlockchainCluster, members: &Entries) -> Vec<Value> {
    let mut patch = Vec::new();
    for (at, listed) in others(cluster).iter().enumerate() {
        if let Some(entry) = members.get(&listed.name)
            && entry.address != listed.endpoint
        {
            patch.push(set_member_endpoint(at, &entry.address));
        }
    }
    patch
}

fn elsewhere(members: &Entries, own: &[&String]) -> Vec<MemberSpec> {
    let others = members.iter().filter(|(name, _)| !own.contains(name));
    others.map(|(name, entry)| member(name, entry)).collect()
}
