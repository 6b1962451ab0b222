//! The state of one validator, from its pod and its own report. Pure. `plan` and `report` both use
//! it, so that the status shows the reasons for which validators are changed.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerState, ContainerStateTerminated, ContainerStatus, Pod};

use crate::{
    names::{CONTAINER, FETCH_CONTAINER, RESTORE_CONTAINER},
    observe::{NodeReport, Observed, ProbeResult},
};

/// Messages of other programs are cut to this many characters in a status.
const MESSAGE_CHARS_MAX: usize = 300;

/// What is known of one validator.
#[derive(Clone, Copy, Debug)]
pub struct Health<'a> {
    /// Its pod, if it has one.
    pub pod: Option<&'a Pod>,
    /// Its report, or why it could not be asked. `None` without a pod.
    pub answer: Option<&'a ProbeResult>,
    /// Why Kubernetes makes no pod for it or cannot mount its files, if it says so.
    pub refusal: Option<&'a str>,
}

/// Why a validator does not run, from its pod's status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// CamelCase, for a condition.
    pub reason: &'static str,
    /// One sentence.
    pub message: String,
}

impl<'a> Health<'a> {
    /// The state of the validator with this name.
    #[must_use]
    pub fn of(observed: &'a Observed, validator: &str) -> Self {
        let refusal = observed.refused_pods.get(validator).map(String::as_str);
        Self { pod: observed.pods.get(validator), answer: observed.nodes.get(validator), refusal }
    }

    /// The state of the observer with this ordinal.
    #[must_use]
    pub fn of_observer(observed: &'a Observed, ordinal: u32) -> Self {
        let all = &observed.observers;
        let refusal = all.refused.get(&ordinal).map(String::as_str);
        Self { pod: all.pods.get(&ordinal), answer: all.nodes.get(&ordinal), refusal }
    }

    /// Its report, if it answered.
    #[must_use]
    pub fn report(&self) -> Option<&'a NodeReport> {
        self.answer.and_then(|said| said.as_ref().ok())
    }

    /// Whether its pod is ready and not being deleted, and it reports itself ready.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.pod_is_ready() && self.report().is_some_and(|report| report.ready)
    }

    /// Whether it votes, and sees a quorum.
    #[must_use]
    pub fn votes(&self) -> bool {
        let is_voting = |report: &NodeReport| report.voting && report.quorum;
        !self.is_terminating() && self.report().is_some_and(is_voting)
    }

    /// Whether it certainly does not vote: its container does not run, or it reports so.
    #[must_use]
    pub fn certainly_does_not_vote(&self) -> bool {
        !self.runs() || self.report().is_some_and(|report| !report.voting)
    }

    /// Whether its container runs.
    #[must_use]
    pub fn runs(&self) -> bool {
        self.state().is_some_and(|state| state.running.is_some())
    }

    /// Whether its pod is being deleted.
    #[must_use]
    pub fn is_terminating(&self) -> bool {
        self.pod.is_some_and(|pod| pod.metadata.deletion_timestamp.is_some())
    }

    /// The uid of its pod.
    #[must_use]
    pub fn pod_uid(&self) -> Option<&'a str> {
        self.pod.and_then(|pod| pod.metadata.uid.as_deref())
    }

    /// When its pod was created.
    #[must_use]
    pub fn pod_since(&self) -> Option<Timestamp> {
        Some(self.pod?.metadata.creation_timestamp.as_ref()?.0)
    }

    /// Why it does not run, if its pod's status has a reason. `None` while it is only starting.
    #[must_use]
    pub fn fault(&self) -> Option<Fault> {
        if self.pod_is_ready() {
            return None;
        }
        if let Some(why) = self.refusal {
            let reason = if self.pod.is_none() { "PodRefused" } else { "ContainerNotCreated" };
            return Some(Fault { reason, message: one_line(why) });
        }
        let container = self.init_container().or_else(|| self.container());
        let state = container.and_then(|container| container.state.as_ref());
        let last = container.and_then(|container| container.last_state.as_ref());
        let ended = |state: Option<&'a ContainerState>| state.and_then(|s| s.terminated.as_ref());
        let waiting = state.and_then(|state| state.waiting.as_ref());
        if let Some(waiting) = waiting
            && let Some(reason) = waiting.reason.as_deref().and_then(reason_of_waiting)
        {
            let words = waiting.message.as_deref().unwrap_or("no reason is given");
            return Some(Fault { reason, message: one_line(&without_attempt_details(words)) });
        }
        if let Some(ended) = ended(state).or_else(|| ended(last)).filter(|e| e.exit_code != 0) {
            let is_restore = container
                .is_some_and(|it| [FETCH_CONTAINER, RESTORE_CONTAINER].contains(&&*it.name));
            let fault = fault_of_exit(ended);
            return Some(if is_restore {
                Fault { reason: "RestoreFailed", ..fault }
            } else {
                fault
            });
        }
        self.unscheduled()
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
            (Some(_), None) => "its pod has no address yet".into(),
            (Some(_), Some(Err(why))) => {
                format!("it could not be asked: {}", one_line(&why.to_string()))
            }
            (Some(_), Some(Ok(report))) if !report.ready => report
                .not_ready_because
                .as_deref()
                .map_or_else(|| "it reports no reason".into(), without_numbers),
            (Some(_), Some(Ok(_))) => "its pod is not ready yet".into(),
        }
    }

    /// Whether its pod is ready, but the validator does not answer.
    #[must_use]
    pub fn is_unknown(&self) -> bool {
        self.pod_is_ready() && matches!(self.answer, Some(Err(_)))
    }

    /// Whether its pod is ready and not being deleted.
    pub(crate) fn pod_is_ready(&self) -> bool {
        let conditions = self.pod.and_then(|pod| pod.status.as_ref()?.conditions.as_ref());
        let ready =
            |c: &k8s_openapi::api::core::v1::PodCondition| c.type_ == "Ready" && c.status == "True";
        !self.is_terminating() && conditions.is_some_and(|conditions| conditions.iter().any(ready))
    }

    /// Its node, if Kubernetes has lost contact with it. The node controller then marks the pod as
    /// not ready without a reason, while the kubelet's last conditions stay.
    fn lost_node(&self) -> Option<&'a str> {
        let conditions = self.pod?.status.as_ref()?.conditions.as_ref()?;
        let find = |kind: &str| conditions.iter().find(|condition| condition.type_ == kind);
        let ready = find("Ready")?;
        let containers = find("ContainersReady")?;
        let given_up = ready.status != "True" && ready.reason.as_deref().unwrap_or("").is_empty();
        (given_up && containers.status == "True").then(|| self.node())?
    }

    /// The node that it runs on.
    #[must_use]
    pub fn node(&self) -> Option<&'a str> {
        self.pod?.spec.as_ref()?.node_name.as_deref()
    }

    fn container(&self) -> Option<&'a ContainerStatus> {
        let statuses = self.pod?.status.as_ref()?.container_statuses.as_ref()?;
        statuses.iter().find(|status| status.name == CONTAINER)
    }

    /// The init container that the pod waits for.
    fn init_container(&self) -> Option<&'a ContainerStatus> {
        let statuses = self.pod?.status.as_ref()?.init_container_statuses.as_ref()?;
        let waiting = self.state()?.waiting.as_ref()?;
        let initializes = waiting.reason.as_deref() == Some("PodInitializing");
        statuses.iter().find(|status| initializes && !status.ready)
    }

    fn state(&self) -> Option<&'a ContainerState> {
        self.container()?.state.as_ref()
    }

    fn unscheduled(&self) -> Option<Fault> {
        let conditions = self.pod?.status.as_ref()?.conditions.as_ref()?;
        let unscheduled = conditions.iter().find(|condition| {
            condition.type_ == "PodScheduled"
                && condition.status == "False"
                && condition.reason.as_deref() == Some("Unschedulable")
        })?;
        let words = unscheduled.message.as_deref().unwrap_or("the scheduler gives no reason");
        Some(Fault { reason: "Unschedulable", message: one_line(words) })
    }
}

/// Whether the kubelet is still preparing a pod, for example by mounting its volumes.
pub(crate) fn is_being_created(pod: &Pod) -> bool {
    let health = Health { pod: Some(pod), answer: None, refusal: None };
    let reason = health.state().and_then(|state| state.waiting.as_ref()?.reason.as_deref());
    matches!(reason, Some("ContainerCreating" | "PodInitializing"))
}

/// The validator that leads the log. `None` if several report it, which happens for a moment after
/// an election.
#[must_use]
pub fn leader(observed: &Observed) -> Option<&str> {
    let leads = |said: &ProbeResult| said.as_ref().is_ok_and(|said| said.leads);
    let mut leaders = observed.nodes.iter().filter(|(_, said)| leads(said));
    let leader = leaders.next().filter(|_| leaders.next().is_none());
    leader.map(|(name, _)| name.as_str())
}

/// How many blocks a validator is behind the highest known height.
#[must_use]
pub fn blocks_behind(observed: &Observed, report: &NodeReport) -> u64 {
    let reports = observed.nodes.values().filter_map(|said| said.as_ref().ok());
    let best = reports.map(|report| report.height.max(report.best_peer)).max().unwrap_or(0);
    best.saturating_sub(report.height)
}

/// Reasons for which a container waits that do not resolve by themselves.
fn reason_of_waiting(reason: &str) -> Option<&'static str> {
    match reason {
        "ErrImagePull"
        | "ImagePullBackOff"
        | "InvalidImageName"
        | "ErrImageNeverPull"
        | "RegistryUnavailable" => Some("ImagePullFailed"),
        "CreateContainerConfigError" | "CreateContainerError" | "RunContainerError" => {
            Some("ContainerNotCreated")
        }
        _ => None,
    }
}

/// Why an image could not be pulled, without details that differ between attempts: otherwise the
/// status would be written again at each attempt.
fn without_attempt_details(words: &str) -> String {
    // Between two attempts, the kubelet reports the back-off first, and then the error of the last
    // attempt.
    let attempt = words.strip_prefix("Back-off pulling image ");
    let attempt = attempt.and_then(|waits| waits.split_once(": ErrImagePull: "));
    let why = attempt.map_or(words, |(_, why)| why);
    // The local port of a connection differs at each attempt.
    let without_port = |word: &str| {
        let (here, there) = word.split_once("->")?;
        Some(format!("{}->{there}", here.rsplit_once(':')?.0))
    };
    let words = why.split_whitespace();
    let words = words.map(|word| without_port(word).unwrap_or_else(|| word.to_owned()));
    words.collect::<Vec<_>>().join(" ")
}

/// The exit code of a process that was killed with SIGKILL.
const SIGKILLED: i32 = 137;

/// The reason for an exit code of `cairn node`. docs/reference/errors.md lists them.
fn fault_of_exit(ended: &ContainerStateTerminated) -> Fault {
    let reason = match ended.exit_code {
        // 2: an invalid flag or environment variable. 10: an invalid cairn.toml.
        2 | 10 => "ConfigRejected",
        11 => "GenesisMismatch",
        12 => "VolumeForeignChain",
        14 => "DiskFull",
        15 => "StoreCorrupt",
        16 => "FormatTooNew",
        17 => "StorageFailed",
        18 => "KeyMismatch",
        19 => "SignStateLocked",
        20 => "SafetyViolated",
        _ if ended.reason.as_deref() == Some("OOMKilled") => "OutOfMemory",
        _ => "Crashed",
    };
    // A process that is killed says no reason: its last line is about something else.
    let said = ended.message.as_deref().filter(|_| ended.exit_code != SIGKILLED);
    let said = said.unwrap_or_default().trim_end();
    let words = match usage_error(said).or_else(|| said.lines().last()) {
        Some(words) if !words.is_empty() => one_line(words),
        _ if ended.exit_code == SIGKILLED => format!("it was killed (exit code {SIGKILLED})"),
        _ => format!("it exited with code {}", ended.exit_code),
    };
    Fault { reason, message: words }
}

/// The error in the output of a command line parser, without the usage hint after it.
fn usage_error(said: &str) -> Option<&str> {
    said.split("\n\n").find_map(|paragraph| paragraph.strip_prefix("error: "))
}

/// A message of another program on one line, cut to [`MESSAGE_CHARS_MAX`] characters. The middle is left
/// out: the beginning has the failed action, the end has its cause.
#[must_use]
pub fn one_line(words: &str) -> String {
    let words = words.split_whitespace().collect::<Vec<_>>().join(" ");
    let words = words.trim_end_matches('.').to_owned();
    let length = words.chars().count();
    if length <= MESSAGE_CHARS_MAX {
        return words;
    }
    let begin = MESSAGE_CHARS_MAX / 3;
    let end = length - (MESSAGE_CHARS_MAX - begin - 1);
    words.chars().take(begin).chain(['…']).chain(words.chars().skip(end)).collect()
}

/// Removes numbers such as heights, so that the status does not change with every block.
fn without_numbers(words: &str) -> String {
    let words: Vec<_> =
        words.split_whitespace().filter(|word| word.parse::<u64>().is_err()).collect();
    one_line(&words.join(" "))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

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
            (10, "a log line\ncairn: listen.api: no such address\n", "ConfigRejected", "cairn: listen.api: no such address"),
            (2, "error: invalid value 'none' for '--order <ORDER>'\n  [possible values: raft, tikv]\n\nFor more information, try '--help'.\n",
             "ConfigRejected", "invalid value 'none' for '--order <ORDER>' [possible values: raft, tikv]"),
            (101, "", "Crashed", "it exited with code 101"),
            (137, "a log line\n", "Crashed", "it was killed (exit code 137)"),
        ];
        for (exit_code, said, reason, message) in table {
            let message = message.to_owned();
            let ended = ContainerStateTerminated {
                exit_code,
                message: Some(said.into()),
                ..ContainerStateTerminated::default()
            };
            assert_eq!(fault_of_exit(&ended), Fault { reason, message });
        }
    }
}
