//! What validators get for the observers that they admit: those of this cluster, and `spec.admittedObservers`.

use crate::check::Checked;

/// The text of `observers.toml`. A cluster that never had observers gets none, so that its members can admit
/// with the command.
pub(super) fn list(checked: &Checked) -> Option<String> {
    let spec = &checked.spec;
    let own_key = checked.observers.public_key.as_ref();
    let own = own_key.map(|key| (checked.name.observers(), key));
    let others = spec.admitted_observers.iter().filter(|it| Some(&it.public_key) != own_key);
    let all = others.map(|it| (it.name.clone(), &it.public_key)).chain(own);
    let table: toml::Table = all.map(|(name, key)| (name, key.as_str().into())).collect();
    let is_needed = checked.observers.has_list || !table.is_empty();
    (is_needed && checked.can_admit_observers()).then(|| format!("[observers]\n{table}"))
}

/// The names of the observers whose forwarded transactions the validators take, sorted.
pub(super) fn writers(checked: &Checked) -> Vec<String> {
    if !checked.can_admit_observers() {
        return vec![];
    }
    let own = checked.spec.observers.iter().filter(|it| it.forward_writes);
    let others = checked.spec.admitted_observers.iter().filter(|it| it.allow_writes);
    let mut names: Vec<_> = others.map(|it| it.name.clone()).collect();
    names.extend(own.map(|_| checked.name.observers()));
    names.sort();
    names
}
