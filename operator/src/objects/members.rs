//! The ConfigMap with the validators that the spec wants, for chains whose validators can change. Each
//! validator votes for elections that lead there. The format is that of `federation.members` in
//! docs/reference/configuration.md.

use cairn_ledger::protocol::Protocol;

use super::{
    admissions, links, owned,
    parts::{config_map, string_map},
};
use crate::{
    check::{Checked, Joining, NewKeys, Outdated},
    manifest::{Kind, Manifest},
    names::{
        ADDRESSES_KEY, ANNOTATION_AWAITED, ANNOTATION_LISTED, LINKS_CA_KEY, LINKS_KEY, MEMBERS_KEY,
        OBSERVERS_KEY, REMOVALS_KEY,
    },
};

/// Applied at any time: validators read the files without a restart.
pub(super) fn desired(checked: &Checked) -> Option<Manifest> {
    let name = checked.name.desired_members();
    let awaited = &checked.membership.awaited;
    let mut rest = config_map([
        (MEMBERS_KEY, Some(text(checked))),
        (REMOVALS_KEY, Some(removals(checked))),
        (ADDRESSES_KEY, addresses(checked)),
        (OBSERVERS_KEY, admissions::list(checked)),
        (LINKS_KEY, links::list(checked)),
        (LINKS_CA_KEY, checked.spec.links.as_ref().and_then(|it| it.ca_bundle.clone())),
    ]);
    if !awaited.is_empty() {
        rest.metadata.annotations = Some(string_map([(ANNOTATION_AWAITED, &awaited.join(","))]));
    }
    if let Some(listed) = &checked.membership.listed {
        let text = serde_json::to_string(listed).expect("names, keys and numbers are JSON");
        rest.metadata.annotations.get_or_insert_default().insert(ANNOTATION_LISTED.into(), text);
    }
    checked.members_can_change().then(|| owned(checked, Kind::ConfigMap, name, None, rest))
}

/// The validators to vote out. With this file, a validator votes out no others, so it keeps a newcomer also before
/// the operator has seen the election.
fn removals(checked: &Checked) -> String {
    let due = checked.membership.removing.iter().filter(|_| checked.membership.awaited.is_empty());
    format!("validators = {}\n", toml::Value::from(due.cloned().collect::<Vec<_>>()))
}

/// The validators of the spec, and removed validators that stay until their replacements vote. It also has those
/// that the spec never had, which validators of earlier versions would vote out.
fn text(checked: &Checked) -> String {
    let members = checked.spec.federation.iter().flat_map(|federation| &federation.members);
    let members = members.map(|member| (&member.name, Some(member.power)));
    let validators = checked.spec.validators.iter().map(|it| (&it.name, Some(it.power)));
    let staying =
        checked.membership.removing.iter().filter(|_| !checked.membership.awaited.is_empty());
    let outdated = checked.membership.outdated.keys();
    let unlisted = outdated.filter(|it| checked.membership.is_outdated(it, Outdated::Unlisted));
    let staying = staying.chain(unlisted);
    let mut table = toml::Table::new();
    if let Some(protocol) = upgrade(checked) {
        table.insert("protocol".to_owned(), i64::from(protocol.number()).into());
    }
    for (name, power) in validators.chain(members).chain(staying.map(|name| (name, None))) {
        table.extend(entry(checked, name, power).map(|entry| (name.clone(), entry.into())));
    }
    table.to_string()
}

/// Keys and address are only there if they are new: the ledger has the others. `None` for a new validator whose
/// keys are not known yet, and for one that the others have removed.
fn entry(checked: &Checked, name: &String, mut power: Option<u32>) -> Option<toml::Table> {
    let membership = &checked.membership;
    if membership.is_outdated(name, Outdated::Removed) {
        return None;
    }
    let mut texts = Vec::new();
    if membership.pending.contains(name) {
        let Joining { consensus_key, member_key, address } = membership.joining.get(name)?;
        texts = vec![
            ("consensus_key", consensus_key),
            ("member_key", member_key),
            ("address", address),
        ];
    } else if let Some(NewKeys { consensus_key, member_key, .. }) = membership.new_keys.get(name) {
        texts = vec![("consensus_key", consensus_key), ("member_key", member_key)];
        // The power changes after the keys: one election for both could move too much voting power.
        power = None;
    } else if membership.listed.is_some() && membership.reweighted.iter().all(|it| it.0 != *name) {
        // Other organisations may elect another power at any time.
        power = None;
    }
    let power = power.map(|power| ("power", toml::Value::from(power)));
    let fields =
        power.into_iter().chain(texts.into_iter().map(|(field, it)| (field, it.as_str().into())));
    Some(fields.map(|(field, value)| (field.to_owned(), value)).collect())
}

/// The addresses that `[peers]` may lack. An empty volume gets its first blocks there when the founders have left.
/// A validator announces its own entry to the others.
fn addresses(checked: &Checked) -> Option<String> {
    let founders = checked.genesis.as_ref()?.validators();
    let is_needed =
        |name: &String| checked.is_shared() || founders.iter().all(|it| it.name != *name);
    let public = checked.membership.addresses.public.iter().map(|(name, it)| (name, it.clone()));
    let all = mesh_addresses(checked).chain(public).filter(|(name, _)| is_needed(name));
    let table: toml::Table = all.map(|(name, address)| (name.clone(), address.into())).collect();
    (!table.is_empty()).then(|| table.to_string())
}

/// The known addresses of validators by name. If a name occurs twice, its later address holds.
pub(super) fn mesh_addresses(checked: &Checked) -> impl Iterator<Item = (&String, String)> {
    let membership = &checked.membership;
    let here = checked.spec.validators.iter().map(|it| &it.name).chain(&membership.left_out);
    let members = checked.spec.federation.iter().flat_map(|federation| &federation.members);
    let elsewhere =
        members.map(|it| (&it.name, &it.endpoint)).chain(&membership.unlisted_endpoints);
    let all = elsewhere.map(|(name, endpoint)| (name, endpoint.clone()));
    all.chain(here.map(|name| (name, checked.name.mesh(name))))
}

/// The protocol that the validators approve, if it is later than that of the genesis. The file exists only
/// if validators can change, so it is at least the first protocol that allows that.
fn upgrade(checked: &Checked) -> Option<Protocol> {
    let approved = checked.spec.approved_protocol().filter(|it| it.changes_validators());
    let approved = approved.unwrap_or(Protocol::V2);
    (!checked.genesis.as_ref()?.rules().includes(approved)).then_some(approved)
}
