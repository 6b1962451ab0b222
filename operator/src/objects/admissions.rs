//! What validators get for the observers that they admit: those of this cluster, and `spec.admittedObservers`.

use crate::check::Checked;

/// The text of `observers.toml`. A cluster that never had observers gets none, so that its members can admit
/// with the command.
pub(super) fn observers_toml(checked: &Checked) -> Option<String> {
    if !checked.can_admit_observers() {
        return None;
    }
    let own_key = checked.observers.public_key.as_ref();
    let mut table = toml::Table::new();
    for observer in &checked.spec.admitted_observers {
        if Some(&observer.public_key) != own_key {
            table.insert(observer.name.clone(), observer.public_key.as_str().into());
        }
    }
    if let Some(key) = own_key {
        table.insert(checked.name.observers(), key.as_str().into());
    }
    let is_needed = checked.observers.has_list || !table.is_empty();
    is_needed.then(|| format!("[observers]\n{table}"))
}

/// The names of the observers whose forwarded transactions the validators take, sorted.
pub(super) fn writers(checked: &Checked) -> Vec<String> {
    if !checked.can_admit_observers() {
        return vec![];
    }
    let admitted = checked.spec.admitted_observers.iter().filter(|observer| observer.allow_writes);
    let mut names: Vec<_> = admitted.map(|observer| observer.name.clone()).collect();
    if checked.spec.observers.as_ref().is_some_and(|own| own.forward_writes) {
        names.push(checked.name.observers());
    }
    names.sort();
    names
}
