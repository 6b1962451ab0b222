//! `kubectl cairn members add --from`: approves the validator of another organisation.

use std::path::Path;

use cairn_founding::{Entries, FoundingFile, differences, named};
use serde_json::{Value, json};

use super::{
    Addition, Member,
    federation::file::{compare, elected, member},
    is_confirmed,
    kubectl::Kubectl,
    validators::{announce_vote, others, position, readmit, refuse_shard, reported},
};
use crate::crd::{BlockchainCluster, MemberRole, MemberSpec};

/// Takes only the named validator from the file, because the fingerprint covers no other.
pub(super) fn approve(kubectl: &Kubectl, addition: &Addition, path: &Path) -> Result<(), String> {
    let Member { ledger, validator: name } = &addition.member;
    let request = FoundingFile::read(path)?;
    let fingerprint = request.fingerprint(name).map_err(|why| named(path, &why))?;
    let newcomer = member(name, &request.validators()[name]);
    let chain = request.genesis()?.chain().to_string();
    let change = |cluster: &BlockchainCluster| {
        refuse_shard(cluster)?;
        if cluster.status.as_ref().and_then(|it| it.chain_id.as_ref()) != Some(&chain) {
            return Err(named(path, &format!("is of chain {chain}, which {ledger} does not run")));
        }
        let mut patch = list(cluster, &newcomer, addition.power)?;
        let history = cluster.unreadmitted(name);
        if history.is_some_and(|history| history.replaced_keys.contains(&newcomer.member_key)) {
            patch.extend(readmit(cluster, name));
        }
        Ok(patch)
    };
    let cluster = kubectl.ledger(ledger)?;
    change(&cluster)?;
    if others(&cluster).iter().any(|it| it.name == *name && it.member_key != newcomer.member_key) {
        eprintln!("Warning: this replaces the member key of {name}, who is in the list already");
    }
    if let Some(given) = &addition.fingerprint {
        compare(&fingerprint, given, path)?;
    } else if !is_confirmed(&format!(
        "{name} at {} has the fingerprint\n\n  {fingerprint}\n\nA vote cannot be taken back. Has {name} told you the same?",
        newcomer.endpoint
    )) {
        return Err("nothing was changed; --fingerprint compares without asking".into());
    }
    addition.writer.edit(kubectl, ledger, change)?;
    if let Ok(ours) = elected(&cluster) {
        warn_of_differences(&ours, request.validators(), &addition.member);
    }
    announce_vote(&addition.member, addition.writer);
    Ok(())
}

/// The patch that adds the entry, or replaces that of an earlier request.
fn list(
    cluster: &BlockchainCluster,
    newcomer: &MemberSpec,
    power: Option<u32>,
) -> Result<Vec<Value>, String> {
    let MemberSpec { name, power: asked, .. } = newcomer;
    if position(cluster, name).is_ok() {
        return Err(format!("{name} is a validator of this cluster"));
    }
    let listed = others(cluster).iter().enumerate().find(|(_, it)| it.name == *name);
    if *asked != power.or(listed.map(|(_, it)| it.power)).unwrap_or(1) {
        return Err(format!("{name} asks for a power of {asked}: to agree, add --power {asked}"));
    }
    if cluster.spec.member_list().is_none()
        && let Some(other) = reported(cluster)
            .iter()
            .find(|member| member.role == MemberRole::External && member.name != *name)
    {
        return Err(format!(
            "spec.federation.members is missing, and a list of {name} alone would vote to remove {}: put the list back first",
            other.name
        ));
    }
    let Some((at, listed)) = listed else {
        return Ok(vec![match cluster.spec.federation {
            Some(_) if cluster.spec.member_list().is_none() => {
                json!({ "op": "add", "path": "/spec/federation/members", "value": [newcomer] })
            }
            Some(_) => {
                json!({ "op": "add", "path": "/spec/federation/members/-", "value": newcomer })
            }
            None => {
                json!({ "op": "add", "path": "/spec/federation", "value": { "members": [newcomer] } })
            }
        }]);
    };
    let entry = MemberSpec { admin_domain: listed.admin_domain.clone(), ..newcomer.clone() };
    let path = format!("/spec/federation/members/{at}");
    Ok(Vec::from_iter(
        (entry != *listed).then(|| json!({ "op": "replace", "path": path, "value": entry })),
    ))
}

/// The newcomer has listed the validators of its file, which may be old or forged.
fn warn_of_differences(ours: &Entries, theirs: &Entries, member: &Member) {
    let Member { ledger, validator } = member;
    let mut names = differences(ours, theirs);
    names.retain(|name| *name != validator.as_str());
    if !names.is_empty() {
        eprintln!(
            "Warning: the file of {validator} differs from this ledger in {}. {validator} should correct its list by the output of: kubectl cairn federation export {ledger}",
            names.join(", ")
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_list_is_begun_only_if_it_would_drop_nobody() {
        let erin = MemberSpec { name: "erin".into(), power: 1, ..MemberSpec::default() };
        let approve = |members: Value| {
            let cluster = json!({ "metadata": {}, "spec": { "federation": {} }, "status": { "members": members } });
            list(&serde_json::from_value(cluster).unwrap(), &erin, None)
        };
        assert_eq!(approve(json!([])).unwrap()[0]["value"], json!([erin]));
        let refusal = approve(json!([{ "name": "bob", "role": "External" }])).unwrap_err();
        assert!(refusal.contains("would vote to remove bob"), "{refusal}");
    }
}
