//! Publishes Kubernetes Events. They are best effort; the status has the same information.

use k8s_openapi::api::core::v1::ObjectReference;
use kube::{
    Client, Resource,
    runtime::events::{Event, EventType, Recorder, Reporter},
};
use tracing::warn;

use crate::{crd::BlockchainCluster, names::FIELD_MANAGER, report::ConditionEvent};

/// The API server accepts notes of up to 1024 bytes; a character has at most four.
const NOTE_CHARS_MAX: usize = 250;
/// The longest reason or action, in characters.
const REASON_CHARS_MAX: usize = 128;

/// Publishes the Events of clusters and backups.
pub(crate) struct EventPublisher(Recorder);

impl EventPublisher {
    pub(crate) fn new(client: Client, identity: &str) -> Self {
        let reporter =
            Reporter { controller: FIELD_MANAGER.into(), instance: Some(identity.into()) };
        Self(Recorder::new(client, reporter))
    }

    pub(crate) async fn publish(&self, cluster: &BlockchainCluster, events: Vec<ConditionEvent>) {
        self.publish_about(&cluster.object_ref(&()), events).await;
    }

    pub(crate) async fn publish_about(&self, about: &ObjectReference, events: Vec<ConditionEvent>) {
        for event in events {
            let event = Event {
                type_: if event.warning { EventType::Warning } else { EventType::Normal },
                reason: truncate(event.reason.as_str(), REASON_CHARS_MAX),
                note: Some(truncate(&event.note, NOTE_CHARS_MAX)),
                action: truncate(&event.action, REASON_CHARS_MAX),
                secondary: None,
            };
            if let Err(error) = self.0.publish(&event, about).await {
                warn!(%error, reason = event.reason, "could not publish an event");
            }
        }
    }
}

fn truncate(text: &str, chars: usize) -> String {
    text.chars().take(chars).collect()
}
