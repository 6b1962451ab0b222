//! Reads from the API server's audit log who has deleted pods.

use serde_json::Value;

use crate::{scenario::Scenario, validator::text};

/// A request that deleted or evicted a pod.
#[derive(Debug)]
pub(crate) struct Deletion {
    pub(crate) pod: String,
    pub(crate) user: String,
    /// In RFC 3339 and UTC, so that the order of the texts is that of the times.
    pub(crate) time: String,
}

impl Scenario<'_> {
    /// The deletions of pods in this namespace, oldest first. Those of an earlier namespace of its name are
    /// included.
    pub(crate) fn pod_deletions(&self) -> anyhow::Result<Vec<Deletion>> {
        let folder = self.cluster.node(&["where"])?;
        let log = std::fs::read_to_string(format!("{}/box/cp/log/audit.log", folder.trim()))?;
        let of_pods = format!(r#""resource":"pods","namespace":"{}""#, self.namespace);
        let mut deletions = vec![];
        // The last line may be incomplete.
        for line in log.split_inclusive('\n').filter(|it| it.ends_with('\n')) {
            if !line.contains(&of_pods) {
                continue;
            }
            let event: Value = serde_json::from_str(line)?;
            let is_deletion = event["verb"] == "delete"
                || event["verb"] == "deletecollection"
                || event["objectRef"]["subresource"] == "eviction";
            if is_deletion && event["responseStatus"]["code"].as_u64() < Some(300) {
                deletions.push(Deletion {
                    pod: event["objectRef"]["name"].as_str().unwrap_or_default().to_owned(),
                    user: text(&event["user"]["username"])?,
                    time: text(&event["requestReceivedTimestamp"])?,
                });
            }
        }
        Ok(deletions)
    }
}
