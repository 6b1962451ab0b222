//! `status.memberHistory`: notes who has lost the vote, and which member keys were replaced.

use cairn_api_types::MemberEntry;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::ReportInput;
use crate::{
    check::{current_report, member_key_secret},
    crd::{MemberHistory, key_place},
    manifest::Kind,
    plan::{PodRevision, pod_revision},
};

/// How many keys and places of each kind are remembered of a validator.
const KEYS_MAX: usize = 16;
/// How many validators are remembered. That is twice as many as can have a vote.
const VALIDATORS_MAX: usize = 256;

/// The stored history, with what a validator that has caught up reports now.
pub(super) fn update(input: &ReportInput<'_>) -> Vec<MemberHistory> {
    let mut all = input.cluster.member_history().to_vec();
    let report = current_report(input.observed).filter(|report| !report.members.is_empty());
    let (Some(report), Some(checked), Some(genesis)) = (report, input.checked(), input.genesis)
    else {
        return all;
    };
    if !checked.members_can_change() {
        return all;
    }
    // The genesis stands for the time before the status, in which a founder may have left or changed its key.
    let founders = genesis
        .validators()
        .iter()
        .map(|founder| (&founder.name, founder.member_key, founder.consensus_key));
    let elected =
        report.members.iter().map(|(name, entry)| (name, entry.member_key, entry.consensus_key));
    for (name, member_key, consensus_key) in founders.chain(elected) {
        if all.iter().all(|history| history.name != *name) {
            all.push(MemberHistory {
                name: name.clone(),
                height: report.height,
                member_key: member_key.to_string(),
                consensus_keys: vec![consensus_key.to_string()],
                ..MemberHistory::default()
            });
        }
    }
    // A report from before the last change would show the validators of the past.
    for history in all.iter_mut().filter(|history| history.height <= report.height) {
        // If other organisations expel a validator that this spec lists, they decide on its return.
        let is_expelled =
            checked.membership.listed.is_some() && input.cluster.spec.has_validator(&history.name);
        match report.members.get(&history.name) {
            Some(entry) => note_vote(input, history, entry, report.height),
            None if history.removed || is_expelled => {}
            None => {
                history.removed = true;
                note_change(input, history, report.height);
            }
        }
    }
    if all.len() > VALIDATORS_MAX {
        all.sort_by_key(|history| (history.removed, std::cmp::Reverse(history.height)));
        all.truncate(VALIDATORS_MAX);
    }
    all.sort_by(|a, b| a.name.cmp(&b.name));
    all
}

fn note_vote(
    input: &ReportInput<'_>,
    history: &mut MemberHistory,
    entry: &MemberEntry,
    height: u64,
) {
    if history.removed {
        history.removed = false;
        history.height = height;
    }
    remember(&mut history.consensus_keys, entry.consensus_key.to_string());
    let elected = entry.member_key.to_string();
    if history.member_key != elected {
        history.replaced_keys.retain(|key| *key != elected);
        remember(&mut history.replaced_keys, std::mem::replace(&mut history.member_key, elected));
        for place in history.key_places.drain(..) {
            remember(&mut history.replaced_places, place);
        }
        note_change(input, history, height);
    }
    if let Some(place) = place_of_key(input, history) {
        history.replaced_places.retain(|replaced| *replaced != place);
        remember(&mut history.key_places, place);
    }
}

/// The time is later than that of the last change, also if the clock was set back.
fn note_change(input: &ReportInput<'_>, history: &mut MemberHistory, height: u64) {
    let after_last = history.changed_at.as_ref().map_or(0, |time| time.0.as_second() + 1);
    let second = input.observed.now.as_second().max(after_last);
    history.changed_at = jiff::Timestamp::from_second(second).ok().map(Time);
    history.height = height;
}

/// Where a local validator has the elected member key. The template tells that only of a pod that was made from it.
fn place_of_key(input: &ReportInput<'_>, history: &MemberHistory) -> Option<String> {
    let name = &history.name;
    let set =
        input.observed.object(Kind::StatefulSet, input.cluster.cluster_name().validator(name))?;
    let is_current =
        matches!(pod_revision(input.observed.pods.get(name)?, set), PodRevision::Current);
    let has_key = input.observed.report(name)?.member_key == history.member_key;
    (is_current && has_key).then(|| key_place(member_key_secret(&set["spec"]["template"]).as_ref()))
}

fn remember(list: &mut Vec<String>, item: String) {
    if !list.contains(&item) {
        list.push(item);
    }
    if list.len() > KEYS_MAX {
        list.remove(0);
    }
}
