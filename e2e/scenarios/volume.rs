//! Volumes and their claims: keeping a volume when its claim is deleted, and binding a new claim to
//! it.

use anyhow::ensure;
use serde_json::{Value, json};

use crate::{federation::Federation, scenario::Scenario, validator::text};

/// The name of a PersistentVolume that is kept when its claim is deleted.
pub(crate) struct RetainedVolume(String);

impl Federation {
    /// Whether the StorageClass allows volumes to grow.
    pub(crate) fn volumes_grow(&self, scenario: &Scenario) -> anyhow::Result<bool> {
        let claim = scenario.object("pvc", &self.claim(&self.validators[0]))?;
        let class = text(&claim["spec"]["storageClassName"])?;
        let grow = scenario.object("storageclass", &class)?["allowVolumeExpansion"] == true;
        if !grow {
            scenario
                .print(format!("volumes of the class {class} cannot grow: this step is skipped"));
        }
        Ok(grow)
    }

    /// Deletes the claim of a validator without a pod, and waits until it is gone.
    pub(crate) fn drop_claim(&self, scenario: &Scenario, validator: &str) -> anyhow::Result<()> {
        scenario.kubectl(&["delete", "pvc", &self.claim(validator)]).map(drop)
    }
}

impl Scenario<'_> {
    /// Keeps a volume when its claim is deleted.
    pub(crate) fn keep_volume(&self, claim: &str) -> anyhow::Result<RetainedVolume> {
        let claim = self.object("pvc", claim)?;
        let kept = RetainedVolume(text(&claim["spec"]["volumeName"])?);
        kept.reclaim(self, "Retain")?;
        Ok(kept)
    }

    /// Creates a claim on this volume, with these labels, and waits until it is
    /// bound. From then on the volume is deleted together with the claim.
    pub(crate) fn claim_volume(
        &self,
        name: &str,
        kept: &RetainedVolume,
        labels: &Value,
    ) -> anyhow::Result<()> {
        let volume = self.object("pv", &kept.0)?;
        // Without a reference, a new claim of any namespace could take the volume.
        let reference = json!({ "name": name, "uid": null, "resourceVersion": null });
        let reserve = json!({ "spec": { "claimRef": reference } }).to_string();
        self.kubectl(&["patch", "pv", &kept.0, "--type=merge", "--patch", &reserve])?;
        let claim = json!({
            "apiVersion": "v1",
            "kind": "PersistentVolumeClaim",
            "metadata": { "name": name, "labels": labels },
            "spec": {
                "volumeName": kept.0,
                "accessModes": volume["spec"]["accessModes"],
                "storageClassName": volume["spec"]["storageClassName"],
                "resources": { "requests": { "storage": volume["spec"]["capacity"]["storage"] } },
            },
        });
        self.apply(&format!("a claim {name} on the volume {}", kept.0), &claim)?;
        self.until(&format!("{name} is bound"), || {
            let claim = self.object("pvc", name)?;
            ensure!(claim["status"]["phase"] == "Bound", "{}", claim["status"]);
            Ok(())
        })?;
        kept.reclaim(self, "Delete")
    }
}

impl RetainedVolume {
    fn reclaim(&self, scenario: &Scenario, policy: &str) -> anyhow::Result<()> {
        let patch = json!({ "spec": { "persistentVolumeReclaimPolicy": policy } }).to_string();
        scenario.kubectl(&["patch", "pv", &self.0, "--patch", &patch]).map(drop)
    }
}
