//! Refuses a cluster that would take over the keys in TiKV or the objects of another cluster.

use super::Refusal;
use crate::{
    condition::{ConditionType, Reason},
    crd::{BlockchainClusterSpec, OrderKind, StoreKind},
    manifest::{controller, controller_uid},
    observe::Observed,
};

/// Two ledgers with one prefix would overwrite each other. The cluster that had the prefix first keeps it.
pub(super) fn check_tikv_prefix(
    spec: &BlockchainClusterSpec,
    observed: &Observed,
) -> Option<Refusal> {
    if spec.order.kind != OrderKind::TiKV && spec.store.kind != StoreKind::TiKV {
        return None;
    }
    let range = spec.tikv.as_ref()?.key_range();
    let rival = observed.prefix_rivals.first()?;
    Some(Refusal::of_spec(
        Reason::PrefixConflict,
        "spec.tikv.keyPrefix",
        format!("the cluster {rival} uses {range} in this TiKV cluster: each ledger needs its own"),
    ))
}

/// Finds an object that has this cluster's label and another owner, usually a deleted cluster of the same name. `uid`
/// is that of the present cluster.
pub(super) fn check_owners(uid: &str, observed: &Observed) -> Option<Refusal> {
    let mut objects = observed.objects.iter();
    let ((kind, name), live) =
        objects.find(|(_, live)| controller_uid(live).is_some_and(|owner| owner != uid))?;
    let owner = controller(live)?;
    let owner_field = |field: &str| owner[field].as_str().unwrap_or_default();
    Some(Refusal {
        reason: Reason::NameConflict,
        condition: ConditionType::Progressing,
        field: "metadata.name".into(),
        message: format!(
            "the {} {name} belongs to the {} {} with the uid {}: the operator waits until it is deleted",
            kind.names().kind,
            owner_field("kind"),
            owner_field("name"),
            owner_field("uid")
        ),
    })
}
