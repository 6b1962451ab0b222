//! The ConfigMap with the validators that the spec wants, for chains whose validators can change. Each
//! validator votes for elections that lead there. The format is that of `federation.members` in
//! docs/reference/configuration.md.

use cairn_ledger::protocol::Protocol;
use serde_json::json;

use super::owned;
use crate::{
    check::{Checked, Joining},
    manifest::{Kind, Manifest},
    names::MEMBERS_KEY,
};

/// Applied at any time: validators read the file without a restart.
pub(super) fn desired(checked: &Checked) -> Option<Manifest> {
    let name = checked.name.desired_members();
    let data = json!({ "data": { MEMBERS_KEY: text(checked) } });
    checked.members_can_change().then(|| owned(checked, Kind::ConfigMap, name, None, data))
}

/// Keys and addresses are only there for new validators: the ledger has those of the others. A new one
/// whose keys are not known yet is left out.
fn text(checked: &Checked) -> String {
    let members = checked.spec.federation.iter().flat_map(|federation| &federation.members);
    let members = members.map(|member| (&member.name, member.power));
    let validators = checked.spec.validators.iter().map(|it| (&it.name, it.power));
    let mut table = toml::Table::new();
    if let Some(protocol) = upgrade(checked) {
        table.insert("protocol".to_owned(), i64::from(protocol.number()).into());
    }
    for (name, power) in validators.chain(members) {
        let mut entry = toml::Table::from_iter([("power".to_owned(), i64::from(power).into())]);
        if checked.membership.pending.contains(name) {
            let Some(joining) = checked.membership.joining.get(name) else { continue };
            let Joining { consensus_key, member_key, address } = joining.clone();
            let fields = [
                ("consensus_key", consensus_key),
                ("member_key", member_key),
                ("address", address),
            ];
            entry.extend(fields.map(|(field, value)| (field.to_owned(), value.into())));
        }
        table.insert(name.clone(), entry.into());
    }
    table.to_string()
}

/// The protocol that the validators approve, if it is later than that of the genesis. The file exists only
/// if validators can change, so it is at least the first protocol that allows that.
fn upgrade(checked: &Checked) -> Option<Protocol> {
    let approved = checked.spec.approved_protocol().filter(|it| it.changes_validators());
    let approved = approved.unwrap_or(Protocol::V2);
    (!checked.genesis.as_ref()?.rules().includes(approved)).then_some(approved)
}
