//! Why a validator has no pod, or why its pod does not start. Quotas, admission policies and missing
//! accounts refuse pods, and a missing Secret prevents their start. Only events say so.

use std::{collections::BTreeMap, fmt::Display};

use futures_util::future::join_all;
use k8s_openapi::api::core::v1::{Event, Pod};
use kube::{Api, Client, api::ListParams};
use serde_json::Value;
use tracing::warn;

use crate::{crd::BlockchainCluster, health::is_being_created, manifest::Kind, names::ClusterName};

/// The field selectors for the events that may have the cause, by validator.
pub(super) fn event_selectors(
    name: &ClusterName,
    cluster: &BlockchainCluster,
    objects: &BTreeMap<(Kind, String), Value>,
    pods: &BTreeMap<String, Pod>,
) -> BTreeMap<String, String> {
    let mut selectors = BTreeMap::new();
    for validator in &cluster.spec.validators {
        let set = objects.get(&(Kind::StatefulSet, name.validator(&validator.name)));
        if let Some(selector) = event_selector(pods.get(&validator.name), set) {
            selectors.insert(validator.name.clone(), selector);
        }
    }
    selectors
}

/// The field selector for one pod of a StatefulSet. `None` if the pod runs, or is not meant to.
pub(super) fn event_selector(pod: Option<&Pod>, set: Option<&Value>) -> Option<String> {
    match (pod, set) {
        (Some(pod), _) if is_being_created(pod) => {
            Some(format!("involvedObject.uid={},reason=FailedMount", pod.metadata.uid.as_deref()?))
        }
        (None, Some(set)) if set["spec"]["replicas"] != 0 => {
            let uid = set["metadata"]["uid"].as_str()?;
            Some(format!("involvedObject.uid={uid},reason=FailedCreate"))
        }
        _ => None,
    }
}

/// Lists the events of each selector, and returns the last cause among them. The keys are names of validators, or
/// ordinals of observers.
pub(super) async fn fetch_causes<K: Ord + Display>(
    client: &Client,
    namespace: &str,
    selectors: BTreeMap<K, String>,
) -> BTreeMap<K, String> {
    let events: Api<Event> = Api::namespaced(client.clone(), namespace);
    let causes = selectors.into_iter().map(async |(validator, selector)| {
        let listed = events.list(&ListParams::default().fields(&selector)).await;
        let listed = listed
            .inspect_err(|error| warn!(%error, %validator, "cannot list the events of its pod"));
        let lasting = listed.ok()?.items.into_iter().filter(needs_a_person).collect();
        Some((validator, last_cause(lasting)?))
    });
    join_all(causes).await.into_iter().flatten().collect()
}

/// Whether an event reports a lasting failure. A failed mount counts only if a Secret, a ConfigMap or one of their
/// keys is missing, because mounts also fail for a moment in an ordinary start, such as while a volume is attached.
fn needs_a_person(event: &Event) -> bool {
    let message = event.message.as_deref().unwrap_or_default();
    event.reason.as_deref() != Some("FailedMount")
        || message.ends_with("\" not found")
        || message.contains("references non-existent")
}

fn last_cause(events: Vec<Event>) -> Option<String> {
    let time = |event: &Event| {
        let last = event.last_timestamp.as_ref().map(|time| time.0);
        last.or_else(|| event.event_time.as_ref().map(|time| time.0))
    };
    let message = events.into_iter().max_by_key(time)?.message?;
    // The beginning of the message only names the pod and its StatefulSet.
    let why = message.split_once("failed error: ").map(|(_, why)| why.to_owned());
    Some(why.unwrap_or(message))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_last_event_has_the_reason() {
        let event = |time: &str, message: &str| -> Event {
            serde_json::from_value(json!({
                "metadata": {}, "involvedObject": {}, "lastTimestamp": time, "message": message,
            }))
            .unwrap()
        };
        let events = vec![
            event(
                "2031-01-01T00:00:09Z",
                r#"create Pod a-0 in StatefulSet a failed error: pods "a-0" is forbidden: exceeded quota: small"#,
            ),
            event("2031-01-01T00:00:01Z", "create Pod a-0 in StatefulSet a failed error: other"),
        ];
        let why = last_cause(events).unwrap();
        assert_eq!(why, r#"pods "a-0" is forbidden: exceeded quota: small"#);
        assert_eq!(last_cause(vec![]), None);
    }
}
