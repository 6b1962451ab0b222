//! The state of one validator, from its pod and its own report. Pure. `plan` and `report` both use
//! it, so that the status shows the reasons for which validators are changed.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{
    ContainerState, ContainerStateTerminated, ContainerStatus, Pod, PodCondition,
};

use crate::{
    condition::{Explanation, Reason},
    names::{CONTAINER, FETCH_CONTAINER, RESTORE_CONTAINER},
    observe::{NodeReport, Observed, ProbeResult},
};

/// Messages of other programs are cut to this many characters in a status.
const MESSAGE_CHARS_MAX: usize = 300;

/// What is known of one validator or observer.
#[derive(Clone, Copy, Debug)]
pub struct Health<'a> {
    /// Its pod, if it has one.
    pub pod: Option<&'a Pod>,
    /// Its report, or why it could not be asked. `None` if it was not asked, because it has no pod.
    pub answer: Option<&'a ProbeResult>,
    /// Why Kubernetes makes no pod for it or cannot mount its files, if it says so.
    pub refusal: Option<&'a str>,
}

impl<'a> Health<'a> {
    /// The state of the validator with this name.
    #[must_use]
    pub fn of_validator(observed: &'a Observed, validator: &str) -> Self {
        let refusal = observed.refused_pods.get(validator).map(String::as_str);
        Self { pod: observed.pods.get(validator), answer: observed.nodes.get(validator), refusal }
    }

    /// The state of the observer with this ordinal.
    #[must_use]
    pub fn of_observer(observed: &'a Observed, ordinal: u32) -> Self {
        let observers = &observed.observers;
        let refusal = observers.refused.get(&ordinal).map(String::as_str);
        Self { pod: observers.pods.get(&ordinal), answer: observers.nodes.get(&ordinal), refusal }
    }

    /// Its report, if it answered.
    #[must_use]
    pub fn report(&self) -> Option<&'a NodeReport> {
        self.answer?.as_ref().ok()
    }

    /// Whether its pod is ready and not being deleted, and it reports itself ready.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.is_pod_ready() && self.report().is_some_and(|report| report.ready)
    }

    /// Whether it votes, and sees a quorum.
    #[must_use]
    pub fn is_voting(&self) -> bool {
        !self.is_terminating() && self.report().is_some_and(|report| report.voting && report.quorum)
    }

    /// Whether it certainly does not vote: its container does not run, or it reports so.
    #[must_use]
    pub fn is_certainly_not_voting(&self) -> bool {
        !self.is_running() || self.report().is_some_and(|report| !report.voting)
    }

    /// Whether its container runs.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.state().is_some_and(|state| state.running.is_some())
    }

    /// Whether its pod is being deleted.
    #[must_use]
    pub fn is_terminating(&self) -> bool {
        self.pod.is_some_and(|pod| pod.metadata.deletion_timestamp.is_some())
    }

    /// The uid of its pod, which changes with each restart by the operator.
    #[must_use]
    pub fn pod_uid(&self) -> Option<&'a str> {
        self.pod.and_then(|pod| pod.metadata.uid.as_deref())
    }

    pub(crate) fn pod_annotation(&self, key: &str) -> Option<&'a str> {
        self.pod?.metadata.annotations.as_ref()?.get(key).map(String::as_str)
    }

    /// When its pod was created.
    #[must_use]
    pub fn pod_created_at(&self) -> Option<Timestamp> {
        Some(self.pod?.metadata.creation_timestamp.as_ref()?.0)
    }

    /// Why it does not run, if its pod's status has a reason. `None` while it is only starting.
    #[must_use]
    pub fn fault(&self) -> Option<Explanation> {
        if self.is_pod_ready() {
            return None;
        }
        if let Some(why) = self.refusal {
            let reason = match self.pod {
                None => Reason::PodRefused,
                Some(_) => Reason::ContainerNotCreated,
            };
            return Some(Explanation::new(reason, one_line(why)));
        }
        let container = self.pending_init_container().or_else(|| self.container());
        container.and_then(container_fault).or_else(|| self.scheduling_fault())
    }

    /// Why it is not ready, as one sentence.
    #[must_use]
    pub fn why_not_ready(&self) -> String {
        if let Some(fault) = self.fault() {
            return format!("{}: {}", fault.reason, fault.message);
        }
        if let Some(node) = self.lost_node() {
            return match self.answer {
                Some(Ok(_)) => format!(
                    "Kubernetes has lost contact with its node {node}; the validator answers"
                ),
                _ => format!("Kubernetes has lost contact with its node {node}"),
            };
        }
        match (self.pod, self.answer) {
            (None, _) => "it has no pod".into(),
            (Some(_), _) if self.is_terminating() => "its pod is being stopped".into(),
            // An observation asks every pod, so this arm only completes the match.
            (Some(_), None) => "its pod has no address yet".into(),
            (Some(_), Some(Err(why))) => {
                format!("it could not be asked: {}", one_line(&why.to_string()))
            }
            (Some(_), Some(Ok(report))) if !report.ready => match &report.not_ready_because {
                Some(why) => without_numbers(why),
                None => "it reports no reason".into(),
            },
            (Some(_), Some(Ok(_))) => "its pod is not ready yet".into(),
        }
    }

    /// Whether its pod is ready, but the validator does not answer.
    #[must_use]
    pub fn is_ready_but_unreachable(&self) -> bool {
        self.is_pod_ready() && matches!(self.answer, Some(Err(_)))
    }

    /// Whether its pod is ready and not being deleted.
    pub(crate) fn is_pod_ready(&self) -> bool {
        let ready = self.pod_condition("Ready");
        !self.is_terminating() && ready.is_some_and(|ready| ready.status == "True")
    }

    fn pod_condition(&self, type_: &str) -> Option<&'a PodCondition> {
        let conditions = self.pod?.status.as_ref()?.conditions.as_ref()?;
        conditions.iter().find(|condition| condition.type_ == type_)
    }

    /// Its Kubernetes node, if Kubernetes has lost contact with it. The node controller then marks the pod as
    /// not ready without a reason, while the kubelet's last conditions stay.
    fn lost_node(&self) -> Option<&'a str> {
        let ready = self.pod_condition("Ready")?;
        let containers_ready = self.pod_condition("ContainersReady")?;
        let has_reason = ready.reason.as_deref().is_some_and(|reason| !reason.is_empty());
        let is_lost = ready.status != "True" && !has_reason && containers_ready.status == "True";
        if is_lost { self.node() } else { None }
    }

    /// The Kubernetes node that its pod is scheduled to.
    #[must_use]
    pub fn node(&self) -> Option<&'a str> {
        self.pod?.spec.as_ref()?.node_name.as_deref()
    }

    fn container(&self) -> Option<&'a ContainerStatus> {
        let statuses = self.pod?.status.as_ref()?.container_statuses.as_ref()?;
        statuses.iter().find(|status| status.name == CONTAINER)
    }

    /// The init container that the pod waits for.
    fn pending_init_container(&self) -> Option<&'a ContainerStatus> {
        let statuses = self.pod?.status.as_ref()?.init_container_statuses.as_ref()?;
        let waiting = self.state()?.waiting.as_ref()?;
        if waiting.reason.as_deref() != Some("PodInitializing") {
            return None;
        }
        statuses.iter().find(|status| !status.ready)
    }

    fn state(&self) -> Option<&'a ContainerState> {
        self.container()?.state.as_ref()
    }

    fn scheduling_fault(&self) -> Option<Explanation> {
        let scheduled = self.pod_condition("PodScheduled")?;
        if scheduled.status != "False" || scheduled.reason.as_deref() != Some("Unschedulable") {
            return None;
        }
        let message = scheduled.message.as_deref().unwrap_or("the scheduler gives no reason");
        Some(Explanation::new(Reason::Unschedulable, one_line(message)))
    }
}

/// Whether the kubelet is still preparing a pod, for example by mounting its volumes.
pub(crate) fn is_being_created(pod: &Pod) -> bool {
    let health = Health { pod: Some(pod), answer: None, refusal: None };
    let reason = health.state().and_then(|state| state.waiting.as_ref()?.reason.as_deref());
    matches!(reason, Some("ContainerCreating" | "PodInitializing"))
}

/// Why a pod of a component does not run, if its status has a reason. The exit codes are not those of a validator.
pub(crate) fn pod_fault(pod: &Pod) -> Option<Explanation> {
    let status = pod.status.as_ref()?;
    let containers =
        status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
    let is_running = |container: &&ContainerStatus| {
        container.state.as_ref().is_some_and(|state| state.running.is_some())
    };
    let mut waiting = containers.filter(|container| !(container.ready && is_running(container)));
    // PD exits with code 0 when it rejects its configuration.
    let ends_again = |container: &ContainerStatus| {
        let reason = container.state.as_ref()?.waiting.as_ref()?.reason.as_deref()?;
        let message = format!("its container {} ends again and again: see its log", container.name);
        (reason == "CrashLoopBackOff").then(|| Explanation::new(Reason::Crashed, message))
    };
    let Some(mut fault) =
        waiting.find_map(|container| container_fault(container).or_else(|| ends_again(container)))
    else {
        return Health { pod: Some(pod), answer: None, refusal: None }.scheduling_fault();
    };
    if !matches!(
        fault.reason,
        Reason::ImagePullFailed | Reason::ContainerNotCreated | Reason::OutOfMemory
    ) {
        fault.reason = Reason::Crashed;
    }
    Some(fault)
}

/// The validator that leads the log. `None` if no validator reports that it leads, or if several do, which happens
/// for a moment after an election.
#[must_use]
pub fn leader(observed: &Observed) -> Option<&str> {
    let mut leaders = observed
        .nodes
        .iter()
        .filter(|(_, answer)| answer.as_ref().is_ok_and(|report| report.leads));
    let (name, _) = leaders.next()?;
    if leaders.next().is_some() {
        return None;
    }
    Some(name)
}

/// How many blocks a validator is behind the highest known height.
#[must_use]
pub fn blocks_behind(observed: &Observed, report: &NodeReport) -> u64 {
    let heights = observed.reports().map(|other| other.height.max(other.best_peer));
    heights.max().unwrap_or(0).saturating_sub(report.height)
}

/// Why a container cannot be created, or why it has exited with an error.
fn container_fault(container: &ContainerStatus) -> Option<Explanation> {
    let state = container.state.as_ref();
    if let Some(waiting) = state.and_then(|state| state.waiting.as_ref())
        && let Some(reason) = waiting.reason.as_deref().and_then(translate_waiting_reason)
    {
        let message = waiting.message.as_deref().unwrap_or("no reason is given");
        return Some(Explanation::new(reason, one_line(&without_attempt_details(message))));
    }
    // While the kubelet waits to start a container again, the exit is in the last state.
    let mut states = container.state.iter().chain(&container.last_state);
    let exit = states.find_map(|state| state.terminated.as_ref())?;
    if exit.exit_code == 0 {
        return None;
    }
    let mut fault = explain_exit(exit);
    if [FETCH_CONTAINER, RESTORE_CONTAINER].contains(&container.name.as_str()) {
        fault.reason = Reason::RestoreFailed;
    }
    Some(fault)
}

/// Translates the kubelet's reason for a waiting container. Returns `None` if the wait ends by itself.
fn translate_waiting_reason(kubelet_reason: &str) -> Option<Reason> {
    match kubelet_reason {
        "ErrImagePull"
        | "ImagePullBackOff"
        | "InvalidImageName"
        | "ErrImageNeverPull"
        | "RegistryUnavailable" => Some(Reason::ImagePullFailed),
        "CreateContainerConfigError" | "CreateContainerError" | "RunContainerError" => {
            Some(Reason::ContainerNotCreated)
        }
        _ => None,
    }
}

/// Why an image could not be pulled, without details that differ between attempts: otherwise the
/// status would be written again at each attempt.
fn without_attempt_details(message: &str) -> String {
    // Between two attempts, the kubelet reports the back-off first, and then the error of the last
    // attempt.
    let back_off = message.strip_prefix("Back-off pulling image ");
    let error = match back_off.and_then(|back_off| back_off.split_once(": ErrImagePull: ")) {
        Some((_image, error)) => error,
        None => message,
    };
    // The local port of a connection differs at each attempt.
    let without_port = |word: &str| {
        let (local, remote) = word.split_once("->")?;
        let (local_host, _port) = local.rsplit_once(':')?;
        Some(format!("{local_host}->{remote}"))
    };
    let words = error.split_whitespace();
    let words = words.map(|word| without_port(word).unwrap_or_else(|| word.to_owned()));
    words.collect::<Vec<_>>().join(" ")
}

/// The exit code of a process that was killed with SIGKILL.
const SIGKILLED: i32 = 137;

/// Explains an exit of `cairn node`. docs/reference/errors.md lists the exit codes. A code without a reason of its
/// own, such as 13 for a port in use, counts as a crash; the message then has the cause.
fn explain_exit(exit: &ContainerStateTerminated) -> Explanation {
    let reason = match exit.exit_code {
        // 2: an invalid flag or environment variable. 10: an invalid cairn.toml.
        2 | 10 => Reason::ConfigRejected,
        11 => Reason::GenesisMismatch,
        12 => Reason::VolumeForeignChain,
        14 => Reason::DiskFull,
        15 => Reason::StoreCorrupt,
        16 => Reason::FormatTooNew,
        17 => Reason::StorageFailed,
        18 => Reason::KeyMismatch,
        19 => Reason::SignStateLocked,
        20 => Reason::SafetyViolated,
        _ if exit.reason.as_deref() == Some("OOMKilled") => Reason::OutOfMemory,
        _ => Reason::Crashed,
    };
    // A killed process logs no cause: its last line is about something else.
    if exit.exit_code == SIGKILLED {
        return Explanation::new(reason, format!("it was killed (exit code {SIGKILLED})"));
    }
    let output = exit.message.as_deref().unwrap_or_default().trim_end();
    let message = match usage_error(output).or_else(|| output.lines().last()) {
        Some(error) if !error.is_empty() => one_line(error),
        _ => format!("it exited with code {}", exit.exit_code),
    };
    Explanation { reason, message }
}

/// The error in the output of a command line parser, without the usage hint after it.
fn usage_error(output: &str) -> Option<&str> {
    output.split("\n\n").find_map(|paragraph| paragraph.strip_prefix("error: "))
}

/// A message of another program on one line, cut to [`MESSAGE_CHARS_MAX`] characters. The middle is left
/// out: the beginning has the failed action, the end has its cause.
#[must_use]
pub fn one_line(message: &str) -> String {
    let line = message.split_whitespace().collect::<Vec<_>>().join(" ");
    let line = line.trim_end_matches('.');
    let length = line.chars().count();
    if length <= MESSAGE_CHARS_MAX {
        return line.to_owned();
    }
    let head_chars = MESSAGE_CHARS_MAX / 3;
    let tail_chars = MESSAGE_CHARS_MAX - head_chars - 1;
    let head = line.chars().take(head_chars);
    let tail = line.chars().skip(length - tail_chars);
    head.chain(['…']).chain(tail).collect()
}

/// Removes numbers such as heights, so that the status does not change with every block.
fn without_numbers(message: &str) -> String {
    let words: Vec<_> =
        message.split_whitespace().filter(|word| word.parse::<u64>().is_err()).collect();
    one_line(&words.join(" "))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_server_that_exits_with_code_0_again_and_again_has_crashed() {
        let container = json!({
            "name": "pd", "image": "", "imageID": "", "ready": false, "restartCount": 3,
            "state": { "waiting": { "reason": "CrashLoopBackOff" } }, "lastState": { "terminated": { "exitCode": 0 } },
        });
        let pod = serde_json::from_value(json!({ "status": { "containerStatuses": [container] } }))
            .unwrap();
        assert_eq!(pod_fault(&pod).map(|fault| fault.reason), Some(Reason::Crashed));
    }

    #[test]
    fn the_reason_names_a_node_that_kubernetes_lost_contact_with() {
        let pod = |containers: &str, reason: Option<&str>| -> Pod {
            let conditions = json!([
                { "type": "Ready", "status": "False", "reason": reason },
                { "type": "ContainersReady", "status": containers },
            ]);
            let pod = json!({ "spec": { "nodeName": "n1", "containers": [] }, "status": { "conditions": conditions } });
            serde_json::from_value(pod).unwrap()
        };
        let silent = Err(crate::observe::ProbeError::Transport("no route to host".into()));
        let answers = Ok(NodeReport { ready: true, ..NodeReport::default() });
        let table = [
            (pod("True", None), &silent, "Kubernetes has lost contact with its node n1"),
            (
                pod("True", None),
                &answers,
                "Kubernetes has lost contact with its node n1; the validator answers",
            ),
            (pod("False", None), &answers, "its pod is not ready yet"),
            (
                pod("False", Some("ContainersNotReady")),
                &silent,
                "it could not be asked: no route to host",
            ),
            (pod("True", Some("ReadinessGatesNotReady")), &answers, "its pod is not ready yet"),
        ];
        for (pod, answer, words) in &table {
            let health = Health { pod: Some(pod), answer: Some(answer), refusal: None };
            assert_eq!(health.why_not_ready(), *words);
        }
    }

    #[test]
    fn every_attempt_of_a_failing_pull_has_the_same_message() {
        let because = |port: &str| {
            format!(
                r#"failed to resolve reference "r/c:1": dial tcp: lookup r on 10.0.0.53:53: read udp 10.0.0.1:{port}->10.0.0.53:53: i/o timeout"#
            )
        };
        let attempt = without_attempt_details(&because("41001"));
        let waits =
            format!(r#"Back-off pulling image "r/c:1": ErrImagePull: {}"#, because("41002"));
        assert_eq!(without_attempt_details(&waits), attempt);
        assert!(attempt.ends_with("read udp 10.0.0.1->10.0.0.53:53: i/o timeout"), "{attempt}");
        let bare = r#"Back-off pulling image "r/c:1""#;
        assert_eq!(without_attempt_details(bare), bare, "an older kubelet says no more");
    }

    #[test]
    fn long_messages_keep_their_beginning_and_end() {
        let words = format!("cannot pull: {}: no such host.", "because ".repeat(99).trim_end());
        let line = one_line(&words);
        assert_eq!(line.chars().count(), MESSAGE_CHARS_MAX);
        assert!(line.starts_with("cannot pull: ") && line.ends_with(": no such host"), "{line}");
    }

    #[test]
    fn the_message_of_an_exit_is_the_error_without_usage_hints() {
        #[rustfmt::skip]
        let table = [ // exit code, its last words, reason, message
            (10, "a log line\ncairn: listen.api: no such address\n", Reason::ConfigRejected, "cairn: listen.api: no such address"),
            (2, "error: invalid value 'none' for '--order <ORDER>'\n  [possible values: raft, tikv]\n\nFor more information, try '--help'.\n",
             Reason::ConfigRejected, "invalid value 'none' for '--order <ORDER>' [possible values: raft, tikv]"),
            (101, "", Reason::Crashed, "it exited with code 101"),
            (137, "a log line\n", Reason::Crashed, "it was killed (exit code 137)"),
        ];
        for (exit_code, said, reason, message) in table {
            let message = message.to_owned();
            let ended = ContainerStateTerminated {
                exit_code,
                message: Some(said.into()),
                ..ContainerStateTerminated::default()
            };
            assert_eq!(explain_exit(&ended), Explanation { reason, message });
        }
    }
}
