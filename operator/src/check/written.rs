//! Reads what the operator last wrote for a validator.
//!
//! A validator's `cairn.toml` is in a ConfigMap, and the pod template of its StatefulSet has the hash of that file.
//! The operator writes the ConfigMap first, so the two differ for a moment; they also differ if a person edits the
//! file. The functions here differ in which of these states they accept.

use serde_json::Value;

use super::Checked;
use crate::{
    manifest::{Kind, is_unedited_config_map, short_hash},
    names::{ANNOTATION_CONFIG, CONFIG_KEY},
    observe::Observed,
};

/// A validator's `cairn.toml`. `None` if the file is missing, or is not the one that the operator wrote with
/// the pod template.
pub(super) fn config(checked: &Checked, validator: &str, observed: &Observed) -> Option<Value> {
    let text = config_text(checked, validator, observed)?;
    if config_hash(template(checked, validator, observed)?)? != short_hash(text.as_bytes()) {
        return None;
    }
    toml::from_str(text).ok()
}

/// A validator's `cairn.toml` as the operator applied it last, even if the pod template has not followed yet.
/// `None` if someone has edited the file.
pub(super) fn applied_config(
    checked: &Checked,
    validator: &str,
    observed: &Observed,
) -> Option<Value> {
    let text = config_text(checked, validator, observed)?;
    let live = observed.object(Kind::ConfigMap, checked.name.validator(validator))?;
    if !is_unedited_config_map(live) {
        return None;
    }
    toml::from_str(text).ok()
}

/// The text of a validator's `cairn.toml`, whoever wrote it.
pub(super) fn config_text<'a>(
    checked: &Checked,
    validator: &str,
    observed: &'a Observed,
) -> Option<&'a str> {
    let live = observed.object(Kind::ConfigMap, checked.name.validator(validator))?;
    live["data"][CONFIG_KEY].as_str()
}

/// The pod template of a validator's StatefulSet.
pub(super) fn template<'a>(
    checked: &Checked,
    validator: &str,
    observed: &'a Observed,
) -> Option<&'a Value> {
    let live = observed.object(Kind::StatefulSet, checked.name.validator(validator))?;
    live.pointer("/spec/template")
}

/// The hash of the `cairn.toml` that was written together with a pod template.
pub(super) fn config_hash(template: &Value) -> Option<&str> {
    template["metadata"]["annotations"][ANNOTATION_CONFIG].as_str()
}

/// Finds an element in a list of containers or volumes.
pub(super) fn find_named<'a>(list: &'a Value, name: &str) -> Option<&'a Value> {
    list.as_array()?.iter().find(|item| item["name"] == name)
}
