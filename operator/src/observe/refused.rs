//! Why a validator has no pod, or why its pod does not start. Quotas, admission policies and missing
//! accounts refuse pods, and a missing Secret prevents their start. Only events say so.

use std::{collections::BTreeMap, fmt::Display};

use futures_util::future::join_all;
use k8s_openapi::api::core::v1::{Event, Pod};
use kube::{Api, Client, api::ListParams};
use serde_json::Value;
use tracing::warn;

use crate::{crd::BlockchainCluster, health::is_being_created, manifest::Kind, names::ClusterName};

/// Field selectors for the events that may have the reason, by validator.
pub(super) fn queries(
    name: &ClusterName,
    cluster: &BlockchainCluster,
    objects: &BTreeMap<(Kind, String), Value>,
    pods: &BTreeMap<String, Pod>,
) -> Vec<(String, String)> {
    let of = |validator: &String| {
        let set = objects.get(&(Kind::StatefulSet, name.validator(validator)));
        Some((validator.clone(), query(pods.get(validator), set)?))
    };
    cluster.spec.validators.iter().filter_map(|validator| of(&validator.name)).collect()
}

/// The field selector for one pod of a StatefulSet. `None` if the pod runs, or is not meant to.
pub(super) fn query(pod: Option<&Pod>, set: Option<&Value>) -> Option<String> {
    let (uid, reason) = match pod {
        Some(pod) if is_being_created(pod) => (pod.metadata.uid.as_deref()?, "FailedMount"),
        Some(_) => return None,
        None => {
            let set = set.filter(|set| set["spec"]["replicas"] != 0)?;
            (set["metadata"]["uid"].as_str()?, "FailedCreate")
        }
    };
    Some(format!("involvedObject.uid={uid},reason={reason}"))
}

/// The last reason of each query, by the name of a validator or the ordinal of an observer.
pub(super) async fn reasons<K: Ord + Display>(
    client: &Client,
    namespace: &str,
    queries: Vec<(K, String)>,
) -> BTreeMap<K, String> {
    let events: Api<Event> = Api::namespaced(client.clone(), namespace);
    let reasons = queries.into_iter().map(async |(validator, fields)| {
        let found = events.list(&ListParams::default().fields(&fields)).await;
        let found = found
            .inspect_err(|error| warn!(%error, %validator, "cannot list the events of its pod"));
        let lasting = found.ok()?.items.into_iter().filter(needs_a_person).collect();
        Some((validator, reason(lasting)?))
    });
    join_all(reasons).await.into_iter().flatten().collect()
}

/// Mounts also fail for a moment in an ordinary start, for example while a volume is attached.
fn needs_a_person(event: &Event) -> bool {
    let message = event.message.as_deref().unwrap_or_default();
    event.reason.as_deref() != Some("FailedMount")
        || message.ends_with("\" not found")
        || message.contains("references non-existent")
}

fn reason(events: Vec<Event>) -> Option<String> {
    let time = |event: &Event| {
        let last = event.last_timestamp.as_ref().map(|time| time.0);
        last.or_else(|| event.event_time.as_ref().map(|time| time.0))
    };
    let message = events.into_iter().max_by_key(time)?.message?;
    // What comes before names the pod and its StatefulSet.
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
        let why = reason(events).unwrap();
        assert_eq!(why, r#"pods "a-0" is forbidden: exceeded quota: small"#);
        assert_eq!(reason(vec![]), None);
    }
}
