//! Decides whether validators without `resources` get the default requests.

use kube::ResourceExt;

use crate::{
    manifest::Kind,
    names::{ANNOTATION_DEFAULT_REQUESTS, LABEL_VALIDATOR},
    observe::Observed,
};

/// Whether this cluster's pods get the default requests for CPU and memory. A new ledger gets them, and an
/// annotation of its pods records that. A ledger that runs without them stays as it is: a change would restart its
/// validators, and their Kubernetes nodes may have no room for the requests.
pub(super) fn has_default_requests(observed: &Observed) -> bool {
    let sets: Vec<_> = observed
        .objects
        .iter()
        .filter(|((kind, _), _)| *kind == Kind::StatefulSet)
        .map(|(_, set)| set)
        .filter(|set| set["metadata"]["labels"][LABEL_VALIDATOR].is_string())
        .collect();
    let is_new = sets.is_empty() && observed.pods.is_empty();
    let has_marked_template = sets.iter().any(|set| {
        set["spec"]["template"]["metadata"]["annotations"][ANNOTATION_DEFAULT_REQUESTS].is_string()
    });
    let mut pods = observed.pods.values();
    let has_marked_pod =
        pods.any(|pod| pod.annotations().contains_key(ANNOTATION_DEFAULT_REQUESTS));
    is_new || has_marked_template || has_marked_pod
}
