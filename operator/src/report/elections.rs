//! Compares the open elections with the spec.

use crate::{
    check::{Checked, Outdated, newest_report},
    observe::{MemberEntry, NodeReport, Observed, OpenElection},
};

/// How many elections a message describes. `cairn federation elections` lists all.
const DESCRIBED_MAX: usize = 3;

/// The fields of an entry of `spec.federation.members` that an election decides, beside the power.
const FIELDS: [&str; 3] = ["consensusKey", "memberKey", "endpoint"];

/// The open election with the most votes among those that the validators here vote for.
pub(super) fn supported<'a>(checked: &Checked, observed: &'a Observed) -> Option<&'a OpenElection> {
    let report = newest_report(observed)?;
    let agreeing = report.elections.iter().filter(|it| disagreement(checked, report, it).is_none());
    let is_due = |it: &&OpenElection| it.power > 0 || checked.membership.awaited.is_empty();
    agreeing.filter(is_due).max_by_key(|it| it.votes)
}

/// Describes the elections of other organisations that the spec does not agree with.
pub(super) fn opposed(checked: &Checked, observed: &Observed) -> Option<String> {
    let report = newest_report(observed)?;
    let needed = checked.power.as_ref()?.needed();
    let mut described: Vec<(String, String)> = Vec::new();
    for election in &report.elections {
        if let Some(proposer) = proposer_elsewhere(checked, report, election)
            && let Some(change) = disagreement(checked, report, election)
            && described.iter().all(|(earlier, _)| *earlier != change)
        {
            let sentence = format!(
                "{proposer} proposes to {change}: {} voting power is for it, {needed} is needed",
                election.votes
            );
            described.push((change, sentence));
        }
    }
    let sentences: Vec<_> = described.into_iter().take(DESCRIBED_MAX).map(|it| it.1).collect();
    (!sentences.is_empty()).then(|| sentences.join("; "))
}

/// `None` for a validator here: its election stays open after an edit was taken back.
fn proposer_elsewhere<'a>(
    checked: &Checked,
    report: &'a NodeReport,
    election: &OpenElection,
) -> Option<&'a str> {
    let Some(key) = election.proposer else {
        // Older versions name no proposer.
        let has_others = checked.spec.federation.iter().any(|it| !it.members.is_empty());
        return has_others.then_some("a member");
    };
    let (name, _) = report.members.iter().find(|(_, it)| it.member_key == key)?;
    let mut here =
        checked.spec.validators.iter().map(|it| &it.name).chain(&checked.membership.left_out);
    here.all(|it| it != name).then_some(name)
}

/// What an election would do against the spec. `None` if they agree.
fn disagreement(checked: &Checked, report: &NodeReport, election: &OpenElection) -> Option<String> {
    let OpenElection { validator: name, power, entry, .. } = election;
    let wanted = wanted_power(checked, name);
    if *power == 0 && checked.membership.is_outdated(name, Outdated::Unlisted) {
        return Some(format!("remove {name}, which no edit of this spec has deleted"));
    }
    if *power == 0 {
        return wanted.map(|_| format!("remove {name}, which this spec lists"));
    }
    let own = wanted.and_then(|_| wanted_values(checked, report, name));
    let values = FIELDS.into_iter().zip(entry.iter().flat_map(values)).enumerate();
    let values =
        values.map(|(at, (field, value))| (field, value, own.as_ref().map(|it| it[at].clone())));
    let fields =
        [("power", power.to_string(), wanted.map(|it| it.to_string()))].into_iter().chain(values);
    let differing = fields.filter_map(|(field, value, own)| match own {
        Some(own) if own == value => None,
        Some(own) if !own.is_empty() => Some(format!("{field} {value} (this spec: {own})")),
        _ => Some(format!("{field} {value}")),
    });
    let differing = differing.collect::<Vec<_>>().join(", ");
    let has_vote = checked.power.as_ref().is_some_and(|power| power.held_by(name) > 0);
    let lacks = if wanted.is_none() { ", which this spec does not list," } else { "" };
    (!differing.is_empty()).then(|| {
        if has_vote {
            format!("give {name}{lacks} the {differing}")
        } else {
            format!("admit {name}{lacks} with {differing}")
        }
    })
}

/// The power that the next election of a validator should give it. `None` if the spec does not list it.
fn wanted_power(checked: &Checked, name: &str) -> Option<u64> {
    if checked.membership.new_keys.contains_key(name) {
        return Some(checked.power.as_ref()?.held_by(name));
    }
    let own = checked.spec.validators.iter().map(|it| (&it.name, it.power));
    let others = checked.spec.federation.iter().flat_map(|it| &it.members);
    let mut all = own.chain(others.map(|it| (&it.name, it.power)));
    all.find(|(listed, _)| *listed == name).map(|(_, power)| power.into())
}

/// The same for the [`FIELDS`], if they are known.
fn wanted_values(checked: &Checked, report: &NodeReport, name: &str) -> Option<[String; 3]> {
    if let Some(it) = checked.membership.joining.get(name).cloned() {
        return Some([it.consensus_key, it.member_key, it.address]);
    }
    let elected = report.members.get(name)?;
    Some(match checked.membership.new_keys.get(name).cloned() {
        Some(it) => [it.consensus_key, it.member_key, elected.address.clone()],
        None => values(elected),
    })
}

fn values(entry: &MemberEntry) -> [String; 3] {
    [entry.consensus_key.to_string(), entry.member_key.to_string(), entry.address.clone()]
}
