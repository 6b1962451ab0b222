//! The state of a ledger on one screen.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::ResourceExt;

use super::{advice::next_step, details::Details};
use crate::{
    condition::{ConditionStatus, ConditionType, Reason},
    crd::{BackupPhase, BlockchainCluster, Lag, MemberStatus},
};

/// Conditions that are fine when they are false. All others are fine when they are true.
const FINE_IF_FALSE: &[ConditionType] = &[
    ConditionType::Progressing,
    ConditionType::Degraded,
    ConditionType::QuorumAtRisk,
    ConditionType::ReconciliationPaused,
    ConditionType::Suspended,
    ConditionType::MembershipChangePending,
];

/// Reasons that are worth a line although their condition is fine.
const NOTABLE: &[Reason] = &[
    Reason::ElectionProposed,
    Reason::SpecOutdated,
    Reason::SharedNode,
    Reason::ExpiresSoon,
    Reason::AwaitingApproval,
    Reason::AwaitingDeletion,
    Reason::AwaitingTurn,
    Reason::NotCaughtUp,
    Reason::SomeKeysOnVolumes,
];

/// Conditions that repeat others, or that are about a choice that a person made once.
const NEVER_SHOWN: &[ConditionType] = &[
    ConditionType::Ready,
    ConditionType::Reconciling,
    ConditionType::Stalled,
    ConditionType::FederationTrust,
];

/// Whether the ledger is ready.
pub fn is_ready(cluster: &BlockchainCluster) -> bool {
    ConditionType::Ready.is_true_in(cluster.conditions())
}

/// Lays out the state of a ledger: its validators, and each condition that needs attention with the next
/// step.
#[must_use]
pub fn screen(cluster: &BlockchainCluster, details: &Details, now: Timestamp) -> String {
    let name = cluster.name_any();
    let place = format!("{name} in namespace {}", cluster.namespace().unwrap_or_default());
    let Some(status) = cluster.status.as_ref().filter(|it| !it.conditions.is_empty()) else {
        return format!(
            "{place}: no status\n  The operator has not seen it. Does it run, and watch this namespace?\n    \
             kubectl get pods --all-namespaces --selector app.kubernetes.io/name=cairn-operator\n"
        );
    };
    let ready = ConditionType::Ready.find_in(cluster.conditions());
    let word = ready.map_or("unknown", |it| it.reason.as_str());
    let mut text = format!("{place}: {word}\n");
    let mut line = |what: &str, value: &str| {
        if !value.is_empty() {
            text.push_str(&format!("  {what:<11} {value}\n"));
        }
    };
    line("chain", status.chain_id.as_deref().unwrap_or_default());
    line("version", status.current_version.as_deref().unwrap_or_default());
    line("protocol", &status.protocol.map(|it| it.to_string()).unwrap_or_default());
    line("members", status.membership.as_deref().unwrap_or_default());
    if !cluster.spec.has_only_observers() {
        line("validators", &format!("{} of {} ready", status.ready_validators, status.validators));
    }
    if let Some((spec, observers)) = cluster.spec.observers.as_ref().zip(status.observers.as_ref())
    {
        line("observers", &format!("{} of {} current", observers.ready_replicas, spec.replicas));
        line("their key", observers.public_key.as_deref().unwrap_or_default());
        line("sinks", &spec.sinks.names().join(", "));
    }
    if let Some((votes, needed)) = status.quorum.as_deref().and_then(|it| it.split_once('/')) {
        line("votes", &format!("{votes}, {needed} are needed"));
    }
    line("order", &status.order.map(|it| format!("{it:?}")).unwrap_or_default());
    line("store", &status.store.map(|it| format!("{it:?}")).unwrap_or_default());
    if let Some(tikv) = status.tikv.as_ref().filter(|tikv| !tikv.pd.is_empty()) {
        line("TiKV", &format!("{} PDs and {} stores up", tikv.pd, tikv.stores));
    }
    if let Some(gateway) = status.gateway.as_ref().filter(|_| cluster.spec.gateway.is_some()) {
        line("gateway", &format!("{} ready", gateway.ready_replicas));
    }
    line("open links", &status.open_links.join(", "));
    line("leader", status.leader.as_deref().unwrap_or_default());
    for (secret, expiry) in &status.certificates {
        line(
            "certificate",
            &format!("{secret}, until {}", expiry.0.strftime("%Y-%m-%d %H:%M UTC")),
        );
    }
    if cluster.spec.has_only_observers() {
        return text + &attention(cluster, details, now);
    }
    line("backup", &last_backup(cluster, details, now));
    line("rehearsal", &last_rehearsal(details, now).unwrap_or_default());
    // A condition that needs attention repeats what is wrong with a validator.
    let said: String = cluster
        .conditions()
        .iter()
        .filter(|it| needs_attention(it))
        .map(|it| it.message.as_str())
        .collect();
    text.push_str(&members(&status.members, details, &said));
    text.push_str(&attention(cluster, details, now));
    text
}

fn last_backup(cluster: &BlockchainCluster, details: &Details, now: Timestamp) -> String {
    let (outdated, current): (Vec<_>, Vec<_>) =
        details.backups.iter().partition(|it| it.is_outdated(cluster));
    let all = current.iter().filter_map(|backup| backup.status.as_ref());
    let completed = all.filter(|status| status.phase == BackupPhase::Completed);
    let last = completed
        .filter_map(|it| Some((it.finished_at.as_ref()?.0, it.height?, it.verified_height?)))
        .max();
    let text = match (last, details.schedules.as_deref()) {
        (Some((at, height, verified)), _) => {
            format!(
                "{} ago, up to block {height}, verified up to {verified}",
                age(now.duration_since(at))
            )
        }
        (None, _) if !outdated.is_empty() => {
            "none since this cluster was created; earlier ones are of another history".to_owned()
        }
        (None, Some([])) => "none, and no LedgerBackupSchedule".to_owned(),
        (None, Some(_)) => "none yet".to_owned(),
        (None, None) => String::new(),
    };
    let ended = current.iter().filter_map(|backup| Some((backup, backup.status.as_ref()?)));
    match ended.max_by_key(|(_, status)| status.finished_at.clone()) {
        Some((backup, status)) if status.phase == BackupPhase::Failed => {
            format!("{text}; the newest, {}, FAILED", backup.name_any())
        }
        _ => text,
    }
}

fn last_rehearsal(details: &Details, now: Timestamp) -> Option<String> {
    let runs = details.rehearsals.iter().filter_map(|it| it.status.as_ref()?.last.as_ref());
    let last = runs.max_by_key(|run| run.finished_at.clone())?;
    let ago = age(now.duration_since(last.finished_at.as_ref()?.0));
    Some(match last.error {
        Some(_) => format!("{ago} ago, FAILED"),
        None => format!("{ago} ago, {} blocks in {} s", last.height?, last.duration_seconds?),
    })
}

fn members(members: &[MemberStatus], details: &Details, said: &str) -> String {
    let mut rows = vec![
        ["VALIDATOR", "ROLE", "READY", "HEIGHT", "POWER", "VOLUME", "VERSION"].map(str::to_owned),
    ];
    rows.extend(members.iter().map(|member| {
        let ready = member.ready.map_or("?", |ready| if ready { "yes" } else { "no" });
        let blocks = match member.lag {
            Some(Lag::None) => "current",
            Some(Lag::Blocks) => "some behind",
            Some(Lag::Far) => "far behind",
            None => "?",
        };
        let version = member.version.clone().unwrap_or_else(|| "?".to_owned());
        let role = format!("{:?}", member.role);
        let height = details.heights.get(&member.name).map_or(blocks.into(), u64::to_string);
        let volume = member.claim.as_ref().and_then(|claim| details.volumes.get(claim));
        let volume = volume.map_or("-", String::as_str).to_owned();
        [member.name.clone(), role, ready.into(), height, member.power.to_string(), volume, version]
    }));
    let width = |at: usize| rows.iter().map(|row| row[at].chars().count()).max().unwrap_or(0);
    let widths: Vec<_> = (0..rows[0].len()).map(width).collect();
    let mut text = "\n".to_owned();
    for row in &rows {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}"));
        text.push_str(&format!("  {}\n", cells.collect::<Vec<_>>().join("  ").trim_end()));
    }
    let why =
        |member: &MemberStatus| member.message.clone().filter(|why| !said.contains(why.as_str()));
    for (member, why) in members.iter().filter_map(|member| Some((member, why(member)?))) {
        text.push_str(&format!("  {}: {why}\n", member.name));
    }
    text
}

/// The conditions that are not as they should be, each message once.
fn attention(cluster: &BlockchainCluster, details: &Details, now: Timestamp) -> String {
    let name = &cluster.name_any();
    let mut shown: Vec<&str> = Vec::new();
    let mut text = super::tracking::warn_of_unpinned_chain(cluster).unwrap_or_default();
    let of_ledger = cluster.conditions().iter().filter(|it| needs_attention(it));
    let of_schedules = details.schedules.iter().flatten().filter_map(|schedule| {
        let ready = schedule.status.as_ref()?.conditions.first()?;
        let subject = format!("Backups of {}", schedule.name_any());
        let is_fine = ConditionStatus::parse(&ready.status).is_true()
            || Reason::parse(&ready.reason) == Reason::Suspended;
        (!is_fine).then_some((subject, ready))
    });
    let of_rehearsals = details.rehearsals.iter().filter_map(|rehearsal| {
        let ready = rehearsal.status.as_ref()?.conditions.first()?;
        let is_fine = ConditionStatus::parse(&ready.status).is_true()
            || matches!(
                Reason::parse(&ready.reason),
                Reason::Suspended | Reason::Pending | Reason::Starting | Reason::Running
            );
        (!is_fine).then(|| (format!("Rehearsal {}", rehearsal.name_any()), ready))
    });
    for (subject, condition) in
        of_ledger.map(|it| (it.type_.clone(), it)).chain(of_schedules).chain(of_rehearsals)
    {
        if shown.contains(&condition.message.as_str()) {
            continue;
        }
        shown.push(&condition.message);
        let Condition { reason, message, last_transition_time, .. } = condition;
        let since = age(now.duration_since(last_transition_time.0));
        text.push_str(&format!("\n  {subject}: {reason}, for {since}\n    {message}\n"));
        if let Some(step) = next_step(&Reason::parse(reason)) {
            text.push_str(&format!("    -> {}\n", step.replace("LEDGER", name)));
        }
    }
    if text.is_empty() { "\n  Nothing needs attention.\n".to_owned() } else { text }
}

pub(super) fn needs_attention(condition: &Condition) -> bool {
    // A type that only another version of the operator writes counts as fine when it is true.
    let type_ = ConditionType::parse(&condition.type_);
    let reason = Reason::parse(&condition.reason);
    if type_.is_some_and(|type_| NEVER_SHOWN.contains(&type_)) || reason == Reason::NotRequested {
        return false;
    }
    let is_fine_if_false = type_.is_some_and(|type_| FINE_IF_FALSE.contains(&type_));
    let fine = if is_fine_if_false { ConditionStatus::False } else { ConditionStatus::True };
    ConditionStatus::parse(&condition.status) != fine || NOTABLE.contains(&reason)
}

/// A duration in its largest unit.
fn age(since: SignedDuration) -> String {
    let seconds = since.as_secs().max(0);
    match seconds {
        0..120 => format!("{seconds} s"),
        120..7200 => format!("{} min", seconds / 60),
        7200..172_800 => format!("{} h", seconds / 3600),
        _ => format!("{} days", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ages_have_one_unit() {
        let table =
            [(-5, "0 s"), (119, "119 s"), (120, "2 min"), (7200, "2 h"), (172_800, "2 days")];
        for (seconds, text) in table {
            assert_eq!(age(SignedDuration::from_secs(seconds)), text);
        }
    }
}
