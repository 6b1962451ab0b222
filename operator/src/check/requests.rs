//! Decides whether validators without `resources` get the default requests.

use kube::ResourceExt;

use crate::{
    manifest::Kind,
    names::{ANNOTATION_DEFAULT_REQUESTS, LABEL_VALIDATOR},
    observe::Observed,
};

/// A new ledger gets them, and its pods record that. A ledger that runs without them stays as it is: a
/// change would restart its validators, whose nodes may have no room.
pub(super) fn has_default_requests(observed: &Observed) -> bool {
    let sets = observed.objects.iter().filter(|((kind, _), _)| *kind == Kind::StatefulSet);
    let sets = sets.filter(|(_, set)| set["metadata"]["labels"][LABEL_VALIDATOR].is_string());
    let sets = sets.map(|(_, set)| {
        set["spec"]["template"]["metadata"]["annotations"][ANNOTATION_DEFAULT_REQUESTS].is_string()
    });
    let pods = observed.pods.values();
    let pods = pods.map(|pod| pod.annotations().contains_key(ANNOTATION_DEFAULT_REQUESTS));
    sets.chain(pods).reduce(|any, is_marked| any || is_marked).unwrap_or(true)
}
