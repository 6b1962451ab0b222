//! Reads how far a Job is from it and its pod, into which a service mesh may have put further containers.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use serde_json::Value;

use super::{Cause, NamespaceBackups, job_condition};
use crate::{crd::BackupPhase, health::one_line};

/// The containers that run `cairn backup`.
const OWN_CONTAINERS: [&str; 4] = ["create", "verify", "delete", "rehearse"];
/// The exit code for an unknown command.
const USAGE: i64 = 2;

/// How far a Job is.
pub(super) struct JobProgress {
    pub(super) name: String,
    pub(super) phase: BackupPhase,
    pub(super) finished_at: Option<Time>,
    /// What the last successful command has written with `--result`, or null.
    pub(super) result: Value,
    pub(super) cause: Cause,
}

impl JobProgress {
    /// `before` has the conditions that were published about this Job.
    pub(super) fn of(state: &NamespaceBackups, job: &Value, before: &[Condition]) -> Self {
        let pod = state.last_pod(job);
        let name = job["metadata"]["name"].as_str().unwrap_or_default();
        let results = pod.into_iter().flat_map(containers).filter(is_own).filter_map(|container| {
            let ended = &container["state"]["terminated"];
            serde_json::from_str::<Value>(
                ended["message"].as_str().filter(|_| ended["exitCode"] == 0)?,
            )
            .ok()
        });
        // A Job that is given up deletes its pod, and with it the cause.
        let known = before.iter().find(|it| it.reason == "Retrying");
        let known = known.filter(|_| !job["spec"]["activeDeadlineSeconds"].is_null());
        let problem =
            known.map(|it| ("Failed", it.message.clone())).or_else(|| pod.and_then(problem));
        let end = end_of(job, pod);
        let (phase, cause) = match (end, problem) {
            (Some((true, _)), _) => {
                let message = "its Job completed, and the pod with the result is gone";
                (BackupPhase::Completed, ("Completed", message.to_owned()))
            }
            (Some(_), problem) => {
                let of_job = job_condition(job, "Failed").and_then(|it| it["message"].as_str());
                (
                    BackupPhase::Failed,
                    problem.unwrap_or(("Failed", one_line(of_job.unwrap_or_default()))),
                )
            }
            (None, Some((_, why))) => (BackupPhase::Running, ("Retrying", why)),
            (None, None) if pod.is_some_and(has_started) => {
                let message =
                    format!("kubectl logs job/{name} --all-containers shows the progress");
                (BackupPhase::Running, ("Running", message))
            }
            (None, None) => {
                let message =
                    format!("if its pod does not start, kubectl describe job {name} says why");
                (BackupPhase::Running, ("Starting", message))
            }
        };
        let finished_at = end.and_then(|(_, time)| serde_json::from_value(time.clone()).ok());
        Self {
            name: name.to_owned(),
            phase,
            finished_at,
            result: results.last().unwrap_or_default(),
            cause,
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        matches!(self.phase, BackupPhase::Completed | BackupPhase::Failed)
    }
}

/// Whether the work of a Job has succeeded, and when it ended.
fn end_of<'a>(job: &'a Value, pod: Option<&'a Value>) -> Option<(bool, &'a Value)> {
    let by_condition =
        |kind, is_success| Some((is_success, &job_condition(job, kind)?["lastTransitionTime"]));
    let by_pod =
        || pod.and_then(exit_beside_sidecar).map(|it| (it["exitCode"] == 0, &it["finishedAt"]));
    by_condition("Complete", true).or_else(by_pod).or_else(|| by_condition("Failed", false))
}

/// How the last command has ended, if only a sidecar keeps its pod running. Such a Job never ends by itself.
pub(super) fn exit_beside_sidecar(pod: &Value) -> Option<&Value> {
    let all = pod["status"]["containerStatuses"].as_array()?;
    let has_sidecar = all.iter().any(|it| !is_own(&it) && it["state"]["running"].is_object());
    all.iter().find(is_own)?["state"].get("terminated").filter(|_| has_sidecar)
}

/// Whether the first command has begun.
pub(super) fn has_started(pod: &Value) -> bool {
    containers(pod).find(is_own).is_some_and(|first| first["state"]["waiting"].is_null())
}

/// Why a pod failed, or cannot start.
pub(super) fn problem(pod: &Value) -> Option<Cause> {
    let of_container = |container: &Value| {
        let ended = &container["state"]["terminated"];
        let waiting = &container["state"]["waiting"];
        let Some(code) = ended["exitCode"].as_i64() else {
            return Some(("Failed", one_line(waiting["message"].as_str()?)));
        };
        let said = ended["message"].as_str().and_then(|it| it.trim_end().lines().last());
        let why = match (ended["reason"].as_str(), said) {
            (Some("OOMKilled"), _) => "it ran out of memory: raise resources".to_owned(),
            _ if code == USAGE && container["name"] == "rehearse" => {
                "its image is too old for rehearsals: name a later one in spec.image".to_owned()
            }
            (_, Some(said)) => one_line(said),
            (_, None) => format!("it exited with code {code}"),
        };
        let reason = if container["name"] == "verify" { "VerificationFailed" } else { "Failed" };
        (code != 0).then_some((reason, why))
    };
    let conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
    let mut unscheduled = conditions.filter(|it| it["reason"] == "Unschedulable");
    let unscheduled =
        unscheduled.find_map(|it| Some(("Failed", one_line(it["message"].as_str()?))));
    // The exit code of a sidecar that was stopped means nothing.
    containers(pod)
        .filter(|it| is_own(it) || !has_started(pod))
        .find_map(of_container)
        .or(unscheduled)
}

fn is_own(container: &&Value) -> bool {
    OWN_CONTAINERS.iter().any(|name| container["name"] == *name)
}

/// The statuses of a pod's containers, in the order in which they run.
fn containers(pod: &Value) -> impl Iterator<Item = &Value> {
    let lists = ["initContainerStatuses", "containerStatuses"].into_iter();
    lists.filter_map(|list| pod["status"][list].as_array()).flatten()
}
