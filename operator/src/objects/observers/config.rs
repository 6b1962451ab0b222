//! Writes the `cairn.toml` that all replicas share.
//! The fields are built with `json!`, because they are merged with the JSON of the user's `config`.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::{
    check::Checked,
    crd::ObserversSpec,
    objects::{
        config::{common_fields, text_of},
        history,
        members::mesh_addresses,
        merge, pruned,
    },
};

/// Where the Secret with the key is mounted.
pub(super) const KEY_FOLDER: &str = "/etc/cairn-observer";
pub(super) const KEY_FILE: &str = "observer.key";

/// The fields of `spec.config` that hold for observers, too. `api` has the rules of access.
const INHERITED: [&str; 4] = ["accounts", "api", "log", "traces"];

/// The text of the file, with these sections for sinks.
pub(super) fn cairn_toml(checked: &Checked, observers: &ObserversSpec, sinks: &Value) -> String {
    let mut fields = json!({
        "role": "observer",
        "name": checked.name.observers(),
        "key": format!("{KEY_FOLDER}/{KEY_FILE}"),
        "observer": { "forward_writes": observers.forward_writes },
        "sinks": sinks,
    });
    // A null would remove what the user has set in the section of a sink.
    pruned(&mut fields);
    if let Some(retention) = observers.retention.as_ref().and_then(history::settings) {
        fields["retention"] = retention;
    }
    let mut config = of_user(checked, observers);
    merge(&mut config, &common_fields(&checked.spec));
    merge(&mut config, &fields);
    text_of(config)
}

/// The fields that the spec sets as they are.
pub(super) fn of_user(checked: &Checked, observers: &ObserversSpec) -> Value {
    let inherited =
        |field: &str| Some((field.to_owned(), checked.spec.config.as_ref()?.get(field)?.clone()));
    let mut config = Value::Object(INHERITED.into_iter().filter_map(inherited).collect());
    if let Some(own) = &observers.config {
        merge(&mut config, own);
    }
    config
}

/// The mesh addresses of validators by name. They are in a file of their own, so that an election restarts
/// no observer.
pub(super) fn peers(checked: &Checked, observers: &ObserversSpec) -> BTreeMap<String, String> {
    let listed = observers.peers.iter().map(|it| (&it.name, it.endpoint.clone()));
    let all = mesh_addresses(checked).chain(listed);
    all.map(|(name, address)| (name.clone(), address)).collect()
}
