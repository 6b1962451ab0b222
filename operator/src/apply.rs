//! Writes the steps of a plan to the API server, in order. No other module writes objects. An
//! object that the API server refuses or does not answer holds up only what depends on it; any other
//! failure ends the pass. Repeating a step has no further effect, so the operator may stop after any
//! of them.
//! Patches are built with `json!`, because they are not whole objects.

use kube::{
    Api, Client,
    api::{DeleteParams, DynamicObject, Patch, PatchParams, PostParams, Preconditions},
    core::Status,
};
use serde_json::{Value, json};
use tracing::{info, warn};

use crate::{
    api_client::NotAnswered,
    crd::BlockchainCluster,
    manifest::{Kind, KindNames, Manifest, Mutations},
    names::{ClusterName, FIELD_MANAGER, GENESIS_KEY, LABEL_CLUSTER, LABEL_VALIDATOR, MEMBERS_KEY},
    observe::{
        Observed,
        cache::{SyncMark, WatchedKind, WrittenObject},
        watch::{api_resource, as_value},
    },
    plan::{Plan, PlanStep},
};

/// The result of carrying out a plan.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Applied {
    /// Steps that succeeded.
    pub done: Vec<PlanStep>,
    /// The first step that failed, and why. Steps that depend on it were not tried.
    pub failed: Option<(PlanStep, ApplyError)>,
    /// What admission control changed in the applied objects.
    pub mutations: Mutations,
}

/// Why a step failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ApplyError {
    /// Another owner has an object of that name.
    #[error("{object} exists already and {owner}: rename one of the two, or delete it")]
    NameConflict {
        /// Kind and name.
        object: String,
        /// Whose it is, as a clause.
        owner: String,
    },
    /// The API server rejects the object: the spec has to change.
    #[error("the API server rejects {object}: {message}")]
    Refused {
        /// Kind and name.
        object: String,
        /// The API server's message.
        message: String,
    },
    /// A transient error: no connection, a conflict, too many requests.
    #[error("{object}: {message}; the operator retries it")]
    Transient {
        /// Kind and name.
        object: String,
        /// What happened.
        message: String,
    },
    /// A write was not answered in time. An admission webhook for that kind may hang.
    #[error(
        "{object}: {message}, perhaps because of an admission webhook; the operator retries it"
    )]
    Unanswered {
        /// Kind and name.
        object: String,
        /// What happened.
        message: String,
    },
}

/// A pass ends when writes of so many kinds were not answered: then the API server itself is slow.
const UNANSWERED_KINDS_MAX: usize = 2;

/// Carries out a plan. The second value lists the written objects, which the next pass waits to
/// see.
pub(crate) async fn apply(
    client: &Client,
    name: &ClusterName,
    observed: &Observed,
    plan: &Plan,
) -> (Applied, Vec<WrittenObject>) {
    let mut applied = Applied::default();
    let mut written = vec![];
    let mut refused: Vec<&PlanStep> = vec![];
    let mut unanswered: Vec<Kind> = vec![];
    for step in &plan.steps {
        if refused.iter().any(|refused| depends_on(step, refused, observed)) {
            continue;
        }
        if matches!(step, PlanStep::Apply(manifest) if unanswered.contains(&manifest.kind)) {
            refused.push(step);
            continue;
        }
        let writer = Writer { client, name, observed };
        match writer.carry_out(step, &mut applied.mutations).await {
            Ok(mark) => {
                info!(step = %described(step), "wrote");
                written.extend(mark);
                applied.done.push(step.clone());
            }
            Err(error) => {
                let ends = match (&error, step) {
                    (ApplyError::Unanswered { .. }, PlanStep::Apply(manifest)) => {
                        unanswered.push(manifest.kind);
                        unanswered.len() == UNANSWERED_KINDS_MAX
                    }
                    (ApplyError::Unanswered { .. } | ApplyError::Transient { .. }, _) => true,
                    (ApplyError::NameConflict { .. } | ApplyError::Refused { .. }, _) => false,
                };
                applied.failed.get_or_insert((step.clone(), error));
                if ends {
                    break;
                }
                refused.push(step);
            }
        }
    }
    (applied, written)
}

/// Whether a step has to wait for one that was refused. Everything waits for the genesis. A validator's
/// StatefulSet and restart wait for its configuration, and for objects that its pod would lack.
#[must_use]
pub fn depends_on(step: &PlanStep, refused: &PlanStep, observed: &Observed) -> bool {
    fn validator_of(manifest: &Manifest) -> Option<&str> {
        manifest.value["metadata"]["labels"][LABEL_VALIDATOR].as_str()
    }
    let PlanStep::Apply(refused) = refused else {
        return matches!(refused, PlanStep::CreateGenesis(_));
    };
    let is_missing = !observed.objects.contains_key(&(refused.kind, refused.name.clone()));
    let validator = match step {
        PlanStep::Apply(set) if set.kind == Kind::StatefulSet => validator_of(set),
        PlanStep::RestartPod { .. } if refused.kind == Kind::Certificate => return is_missing,
        PlanStep::RestartPod { validator, .. } => Some(validator.as_str()),
        _ => return false,
    };
    match refused.kind {
        Kind::ConfigMap if refused.value["data"][MEMBERS_KEY].is_string() => is_missing,
        Kind::ConfigMap | Kind::StatefulSet => validator_of(refused) == validator,
        Kind::PersistentVolumeClaim | Kind::ServiceAccount => {
            is_missing && validator_of(refused) == validator
        }
        _ => false,
    }
}

struct Writer<'a> {
    client: &'a Client,
    name: &'a ClusterName,
    observed: &'a Observed,
}

impl Writer<'_> {
    async fn carry_out(
        &self,
        step: &PlanStep,
        mutations: &mut Mutations,
    ) -> Result<Option<WrittenObject>, ApplyError> {
        match step {
            PlanStep::Apply(manifest) => self.write(manifest, mutations).await.map(Some),
            PlanStep::CreateGenesis(manifest) => self.create_genesis(manifest).await.map(Some),
            PlanStep::Delete { kind, name, uid } => {
                self.delete(WatchedKind::Owned(*kind), name, uid).await
            }
            PlanStep::RestartPod { pod, uid, .. } => self.delete(WatchedKind::Pod, pod, uid).await,
            PlanStep::AnnotatePod { pod, annotation, value } => {
                self.patch_pod(pod, json!({ "annotations": { *annotation: value } })).await
            }
            PlanStep::LabelPod { pod, label, value } => {
                self.patch_pod(pod, json!({ "labels": { *label: value } })).await
            }
        }
    }

    fn api(&self, watched: WatchedKind) -> Api<DynamicObject> {
        let resource = api_resource(watched);
        Api::namespaced_with(self.client.clone(), &self.name.namespace, &resource)
    }

    async fn write(
        &self,
        manifest: &Manifest,
        mutations: &mut Mutations,
    ) -> Result<WrittenObject, ApplyError> {
        let watched = WatchedKind::Owned(manifest.kind);
        let what = title(manifest);
        let api = self.api(watched);
        // The watches show only objects with this cluster's label, so another object of that name
        // may exist.
        if !self.observed.objects.contains_key(&(manifest.kind, manifest.name.clone())) {
            let existing = api.get_opt(&manifest.name).await.map_err(|e| classify(&what, e))?;
            if let Some(existing) = existing {
                self.may_write(manifest, &existing)?;
            }
        }
        let parameters = PatchParams::apply(FIELD_MANAGER).force();
        let patch = Patch::Apply(manifest.annotated());
        let answer = api.patch(&manifest.name, &parameters, &patch).await;
        let mut stored = answer.map_err(|e| classify(&what, e))?;
        if let Some(patch) = release(manifest, &stored) {
            let answer = api.patch(&manifest.name, &PatchParams::default(), &patch).await;
            stored = answer.map_err(|e| classify(&what, e))?;
        }
        let mark = written(watched, &stored);
        if let Some(mutation) = manifest.mutation(&as_value(watched, stored)) {
            let fields = mutation.fields.keys().cloned().collect::<Vec<_>>().join(", ");
            warn!(object = what, fields, "admission control changed it: accepted");
            mutations.insert((manifest.kind, manifest.name.clone()), mutation);
        }
        Ok(mark)
    }

    /// Checks that an object which the watches do not show belongs to this cluster.
    fn may_write(&self, manifest: &Manifest, existing: &DynamicObject) -> Result<(), ApplyError> {
        let what = title(manifest);
        let labels = existing.metadata.labels.as_ref();
        let label = |key: &str| labels.and_then(|labels| labels.get(key)).map(String::as_str);
        let ours = label("app.kubernetes.io/managed-by") == Some(FIELD_MANAGER)
            && label(LABEL_CLUSTER) == Some(&self.name.name);
        if !ours {
            return Err(name_conflict(what, existing));
        }
        let wanted = controller(&manifest.value["metadata"]["ownerReferences"]);
        let owners = serde_json::to_value(&existing.metadata.owner_references).unwrap_or_default();
        match controller(&owners) {
            None => Ok(()),
            owner if owner == wanted => Ok(()),
            // Garbage collection will delete it soon; then ours can be created.
            Some((kind, name, _)) if kind == "BlockchainCluster" && name == self.name.name => {
                let message = "belongs to a deleted cluster of this name, and is being \
                               garbage-collected";
                Err(ApplyError::Transient { object: what, message: message.into() })
            }
            Some(_) => Err(name_conflict(what, existing)),
        }
    }

    /// Creates an object once. If it exists already, its genesis document has to be the same.
    async fn create_genesis(&self, manifest: &Manifest) -> Result<WrittenObject, ApplyError> {
        let watched = WatchedKind::Owned(manifest.kind);
        let what = title(manifest);
        let api = self.api(watched);
        let object = serde_json::from_value(manifest.annotated()).map_err(|error| {
            ApplyError::Refused { object: what.clone(), message: error.to_string() }
        })?;
        let parameters =
            PostParams { field_manager: Some(FIELD_MANAGER.into()), ..PostParams::default() };
        match api.create(&parameters, &object).await {
            Ok(object) => Ok(written(watched, &object)),
            Err(kube::Error::Api(status)) if status.is_already_exists() => {
                let existing = api.get(&manifest.name).await.map_err(|e| classify(&what, e))?;
                let document = |value: &Value| value["data"][GENESIS_KEY].clone();
                if document(&existing.data) == document(&manifest.value) {
                    self.may_write(manifest, &existing)?;
                    Ok(written(watched, &existing))
                } else {
                    Err(name_conflict(what, &existing))
                }
            }
            Err(error) => Err(classify(&what, error)),
        }
    }

    async fn delete(
        &self,
        watched: WatchedKind,
        name: &str,
        uid: &str,
    ) -> Result<Option<WrittenObject>, ApplyError> {
        let preconditions = Preconditions { uid: Some(uid.into()), resource_version: None };
        let parameters =
            DeleteParams { preconditions: Some(preconditions), ..DeleteParams::background() };
        let deleted = self.api(watched).delete(name, &parameters).await;
        match deleted {
            // The object may take a while to end. The next pass only has to see that it is being
            // deleted.
            Ok(either) => Ok(either.left().map(|object| written(watched, &object)).or_else(|| {
                Some(WrittenObject {
                    watched,
                    name: name.into(),
                    mark: SyncMark::Deleted(uid.into()),
                })
            })),
            // The object is gone, or replaced by another one of that name.
            Err(kube::Error::Api(status)) if status.is_not_found() || is_another(&status) => {
                Ok(None)
            }
            Err(error) => Err(classify(&format!("{} {name}", watched.names().kind), error)),
        }
    }

    async fn patch_pod(
        &self,
        pod: &str,
        metadata: Value,
    ) -> Result<Option<WrittenObject>, ApplyError> {
        // A merge patch, because server-side apply would create the pod if it was just deleted.
        let patch = json!({ "metadata": metadata });
        let parameters =
            PatchParams { field_manager: Some(FIELD_MANAGER.into()), ..PatchParams::default() };
        match self.api(WatchedKind::Pod).patch(pod, &parameters, &Patch::Merge(patch)).await {
            Ok(object) => Ok(Some(written(WatchedKind::Pod, &object))),
            Err(kube::Error::Api(status)) if status.is_not_found() => Ok(None),
            Err(error) => Err(classify(&format!("Pod {pod}"), error)),
        }
    }
}

/// The field manager of the status.
const STATUS_MANAGER: &str = "cairn-operator-status";

/// Publishes a status. The uid keeps it from reaching a later object of the same name.
pub(crate) async fn write_status(
    client: &Client,
    name: &ClusterName,
    cluster: &BlockchainCluster,
    status: &crate::crd::BlockchainClusterStatus,
) -> Result<WrittenObject, kube::Error> {
    let KindNames { api_version, kind, .. } = WatchedKind::Cluster.names();
    let patch = json!({
        "apiVersion": api_version,
        "kind": kind,
        "metadata": {"name": name.name, "uid": cluster.metadata.uid},
        "status": status,
    });
    let api: Api<BlockchainCluster> = Api::namespaced(client.clone(), &name.namespace);
    let parameters = PatchParams::apply(STATUS_MANAGER).force();
    let answer = api.patch_status(&name.name, &parameters, &Patch::Apply(patch)).await?;
    let version = answer.metadata.resource_version.as_deref().unwrap_or_default();
    Ok(WrittenObject {
        watched: WatchedKind::Cluster,
        name: name.name.clone(),
        mark: SyncMark::Version(version.parse().unwrap_or_default()),
    })
}

fn described(step: &PlanStep) -> String {
    match step {
        PlanStep::Apply(manifest) => {
            format!("apply {} {}", manifest.kind.names().kind, manifest.name)
        }
        PlanStep::CreateGenesis(manifest) => format!("create {}", manifest.name),
        PlanStep::Delete { kind, name, .. } => format!("delete {} {name}", kind.names().kind),
        PlanStep::RestartPod { pod, .. } => format!("restart {pod}"),
        PlanStep::AnnotatePod { pod, .. } => format!("annotate {pod}"),
        PlanStep::LabelPod { pod, value, .. } => format!("label {pod} as {value}"),
    }
}

fn title(manifest: &Manifest) -> String {
    format!("{} {}", manifest.kind.names().kind, manifest.name)
}

fn written(watched: WatchedKind, object: &DynamicObject) -> WrittenObject {
    let version = object.metadata.resource_version.as_deref().unwrap_or_default();
    WrittenObject {
        watched,
        name: object.metadata.name.clone().unwrap_or_default(),
        mark: SyncMark::Version(version.parse().unwrap_or_default()),
    }
}

fn name_conflict(object: String, existing: &DynamicObject) -> ApplyError {
    let metadata = &existing.metadata;
    let mut owners = metadata.owner_references.iter().flatten();
    let cluster = metadata.labels.as_ref().and_then(|labels| labels.get(LABEL_CLUSTER));
    let owner = match (owners.find(|owner| owner.controller == Some(true)), cluster) {
        (Some(owner), _) => format!("belongs to the {} {}", owner.kind, owner.name),
        (None, Some(cluster)) => format!("belongs to the BlockchainCluster {cluster}"),
        (None, None) => "does not belong to this cluster".into(),
    };
    ApplyError::NameConflict { object, owner }
}

/// The patch that removes the cluster from the owners of a genesis that is to outlive it. Applying does
/// not remove that owner, because the genesis was created with it and not applied.
fn release(manifest: &Manifest, stored: &DynamicObject) -> Option<Patch<Value>> {
    let is_kept = manifest.value["data"][GENESIS_KEY].is_string()
        && manifest.value["metadata"]["ownerReferences"].is_null();
    let owners = stored.metadata.owner_references.iter().flatten();
    let (clusters, others): (Vec<_>, Vec<_>) =
        owners.partition(|it| it.kind == "BlockchainCluster");
    let metadata = serde_json::json!({ "metadata": { "ownerReferences": others } });
    (is_kept && !clusters.is_empty()).then_some(Patch::Merge(metadata))
}

/// Kind, name and uid of the owner that controls an object.
fn controller(owners: &Value) -> Option<(&str, &str, &str)> {
    let owners = owners.as_array()?;
    let owner = owners.iter().find(|owner| owner["controller"] == true)?;
    Some((owner["kind"].as_str()?, owner["name"].as_str()?, owner["uid"].as_str()?))
}

/// Whether a delete was refused because the object has another uid.
fn is_another(status: &Status) -> bool {
    status.is_conflict() && status.message.contains("UID")
}

/// Classifies an error of the API server: `Refused` if only a change of the spec helps, else
/// `Transient`.
fn classify(object: &str, error: kube::Error) -> ApplyError {
    let object = object.to_owned();
    match error {
        kube::Error::Api(status) if matches!(status.code, 400 | 403 | 405 | 413 | 415 | 422) => {
            ApplyError::Refused { object, message: status.message }
        }
        // A webhook that is down blocks only the kinds that it is configured for.
        kube::Error::Api(status) if status.message.contains("failed calling webhook") => {
            ApplyError::Refused { object, message: status.message }
        }
        kube::Error::Api(status) => ApplyError::Transient { object, message: status.message },
        kube::Error::Service(error) if error.is::<NotAnswered>() => {
            ApplyError::Unanswered { object, message: error.to_string() }
        }
        error => ApplyError::Transient { object, message: error.to_string() },
    }
}
