//! Converts between the founding file and the objects of a cluster.

use std::path::Path;

use cairn_base::text;
use cairn_founding::{Entries, Entry, FoundingFile};
use cairn_ledger::{genesis::Genesis, ids::PublicKey};
use k8s_openapi::api::core::v1::ConfigMap;

use crate::{
    crd::{BlockchainCluster, ConfigMapKeyRef, MemberRole, MemberSpec, MemberStatus},
    names::GENESIS_KEY,
    plugin::{entry::check_current, kubectl::Kubectl, validators::reported},
};

/// Prints the founding file of a running chain.
pub(in crate::plugin) fn export(kubectl: &Kubectl, ledger: &str) -> Result<(), String> {
    let cluster = kubectl.ledger(ledger)?;
    check_current(&cluster)?;
    let place = ConfigMapKeyRef { name: cluster.cluster_name().genesis(), key: GENESIS_KEY.into() };
    let genesis = read_genesis(kubectl, &place)?;
    let genesis = genesis.ok_or_else(|| format!("{ledger} is not founded yet"))?;
    print!("{}", FoundingFile::of_chain(&genesis, elected(&cluster)?)?.to_json());
    Ok(())
}

/// The validators that have a vote, as the status describes them.
pub(in crate::plugin) fn elected(cluster: &BlockchainCluster) -> Result<Entries, String> {
    let mut entries = Entries::new();
    for member in reported(cluster).iter().filter(|it| it.role != MemberRole::Pending) {
        let MemberStatus { name, consensus_key, member_key, endpoint, power, .. } = member.clone();
        let (Some(consensus_key), Some(member_key), Some(endpoint)) =
            (consensus_key, member_key, endpoint)
        else {
            return Err(format!(
                "{name} has a vote, but the status lacks its keys or its address: list it in the spec, or wait until it runs or is removed"
            ));
        };
        let admin_domain = name.clone();
        let spec = MemberSpec { name, consensus_key, member_key, power, endpoint, admin_domain };
        entries.insert(spec.name.clone(), entry(&spec)?);
    }
    Ok(entries)
}

/// An entry of the file as one of `spec.federation.members`.
pub(in crate::plugin) fn member(name: &str, entry: &Entry) -> MemberSpec {
    MemberSpec {
        name: name.to_owned(),
        consensus_key: entry.consensus_key.to_string(),
        member_key: entry.member_key.to_string(),
        power: entry.power,
        endpoint: entry.address.clone(),
        admin_domain: name.to_owned(),
    }
}

/// Fails unless a file has the fingerprint that a person has given.
pub(in crate::plugin) fn compare(actual: &str, given: &str, path: &Path) -> Result<(), String> {
    if actual.eq_ignore_ascii_case(text::bare(given)) {
        return Ok(());
    }
    // Naming the file's fingerprint would invite people to paste it.
    Err(format!(
        "{} has another fingerprint, so nothing was changed: check yours, or ask for the file again",
        path.display()
    ))
}

pub(super) fn entry(member: &MemberSpec) -> Result<Entry, String> {
    let key = |text: &str| {
        text.parse::<PublicKey>().map_err(|error| format!("a key of {}: {error}", member.name))
    };
    Ok(Entry {
        address: member.endpoint.clone(),
        consensus_key: key(&member.consensus_key)?,
        member_key: key(&member.member_key)?,
        power: member.power,
    })
}

/// `None` if the ConfigMap is missing.
pub(super) fn read_genesis(
    kubectl: &Kubectl,
    place: &ConfigMapKeyRef,
) -> Result<Option<Genesis>, String> {
    let Some(map) = kubectl.find::<ConfigMap>("configmaps", &place.name)? else { return Ok(None) };
    let text = map.data.unwrap_or_default().remove(&place.key).unwrap_or_default();
    let genesis = Genesis::from_json(&text);
    genesis.map(Some).map_err(|why| format!("the ConfigMap {}, {}: {why}", place.name, place.key))
}
