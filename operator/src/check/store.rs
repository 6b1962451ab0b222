//! Decides which store each validator gets while `spec.store` changes. A validator copies its blocks by itself.
//! It needs an image that can do so, and its TiKV until the copy is complete.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Backend, Checked, Refusal,
    order::{image_obstacle, present_backends},
};
use crate::{
    crd::{OrderKind, StoreKind, StoreState},
    observe::{NodeReport, Observed},
};

/// The progress of the validators towards `spec.store`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct StoreChange {
    /// The validators that get another store or TiKV than the spec has, for now.
    pub interim: BTreeMap<String, Backend>,
    /// Where the blocks are. `None` unless the validators report it.
    pub state: Option<StoreState>,
}

/// The next step towards `spec.store`, and why the change is held, if it is. `recorded` is `status.store`.
pub(super) fn next_step(
    checked: &Checked,
    recorded: Option<StoreState>,
    observed: &Observed,
) -> (StoreChange, Option<Refusal>) {
    if !checked.founded {
        return (StoreChange::default(), None);
    }
    let present = present_backends(checked, checked.order_change.completed, observed);
    let state = state(&present, recorded, observed);
    let obstacle = image_obstacle(checked, observed).or_else(|| {
        (state.is_none() || running(observed).any(|it| it.store.is_none())).then(|| {
            "their image is not known to copy blocks: let a current one run first".to_owned()
        })
    });
    let mut change = StoreChange { state, ..StoreChange::default() };
    let mut held = None;
    for validator in &checked.spec.validators {
        let Some(has) = present.get(&validator.name) else { continue };
        let wanted = checked.backend_of(validator);
        let (next, why) = step(has, &wanted, state == Some(StoreState::Mixed), obstacle.as_deref());
        held = held.or(why);
        if next != wanted {
            change.interim.insert(validator.name.clone(), next);
        }
    }
    let refusal = held.map(|why| Refusal {
        reason: "StoreChangeHeld",
        condition: "SpecValid",
        field: "spec.store.type".into(),
        message: format!("validators keep their store, because {why}"),
    });
    (change, refusal)
}

/// The backend that a validator gets now, and why its change is held.
fn step(
    has: &Backend,
    wanted: &Backend,
    is_mixed: bool,
    obstacle: Option<&str>,
) -> (Backend, Option<String>) {
    let with_blocks = has.tikv.as_ref().filter(|_| is_mixed || has.store == StoreKind::TiKV);
    if let Some((old, new)) = with_blocks.zip(wanted.tikv.as_ref())
        && old.key_range() != new.key_range()
    {
        let why = format!(
            "blocks are still under {}: remove tikv, and wait until status.store is Embedded",
            old.key_range()
        );
        return (has.clone(), Some(why));
    }
    // Log and store share one prefix, and a validator keeps its log while a change of the order is held.
    if let Some((old, new)) = has.tikv.as_ref().zip(wanted.tikv.as_ref())
        && old.key_range() != new.key_range()
        && [has.order, wanted.order] == [OrderKind::TiKV; 2]
    {
        let why = format!("their log is still under {}", old.key_range());
        return (has.clone(), Some(why));
    }
    let held = obstacle.filter(|_| has.store != wanted.store).map(str::to_owned);
    let store = if held.is_some() { has.store } else { wanted.store };
    let needs_tikv =
        with_blocks.is_some() || store == StoreKind::TiKV || wanted.order == OrderKind::TiKV;
    let tikv = wanted.tikv.as_ref().or(with_blocks).filter(|_| needs_tikv).cloned();
    (Backend { order: wanted.order, store, tikv }, held)
}

/// A change ends only when every validator has reported that, a fenced one too.
fn state(
    present: &BTreeMap<String, Backend>,
    recorded: Option<StoreState>,
    observed: &Observed,
) -> Option<StoreState> {
    let reported = || running(observed).filter_map(|it| it.store.as_deref());
    let stores: BTreeSet<_> =
        present.values().map(|it| it.store.in_config()).chain(reported()).collect();
    if stores.len() > 1 || running(observed).any(|it| it.store_change.is_some()) {
        return Some(StoreState::Mixed);
    }
    let Some(first) = present.values().next() else { return recorded };
    let common = StoreState::from(first.store);
    let reports =
        |name: &String| running(observed).any(|it| it.validator == *name && it.store.is_some());
    // A status can be lost. The files then show a change by a TiKV that neither order nor store names.
    let is_leaving = |it: &Backend| {
        it.tikv.is_some() && it.store != StoreKind::TiKV && it.order != OrderKind::TiKV
    };
    let was_changing = recorded.map_or_else(|| present.values().any(is_leaving), |it| it != common);
    if was_changing && !present.keys().all(reports) {
        return Some(StoreState::Mixed);
    }
    match running(observed).next() {
        None => recorded,
        Some(_) => reported().next().map(|_| common),
    }
}

/// The reports of validators that have opened their store.
fn running(observed: &Observed) -> impl Iterator<Item = &NodeReport> {
    observed.nodes.values().flatten().filter(|it| it.ready || it.store.is_some())
}
