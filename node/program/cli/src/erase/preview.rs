//! Says what the plan of an erasure removes, what stays, and what stands in its way.

use std::collections::BTreeSet;

use cairn_base::{
    exit::Failure,
    terminal::{harmless, table},
};
use cairn_client::api::erasures::{ErasurePlan, PlanItem, PlanState};

/// A list ends after so many entries, with the number of the rest.
const SHOWN_MAX: usize = 10;

pub(super) fn erasable(plan: &ErasurePlan) -> impl Iterator<Item = &PlanItem> {
    in_state(plan, PlanState::Erasable)
}

/// The transactions that the signers cannot erase.
pub(super) fn blocked(plan: &ErasurePlan) -> impl Iterator<Item = &PlanItem> {
    in_state(plan, PlanState::Impossible).chain(in_state(plan, PlanState::NeedsElection))
}

/// Fails unless everything can be erased, so that a part never passes for the whole.
pub(super) fn check(plan: &ErasurePlan) -> Result<(), Failure> {
    let line = |it: &PlanItem| {
        format!("{}: {}", it.transaction_id, it.reason.as_deref().unwrap_or_default())
    };
    let lines: Vec<_> = blocked(plan).map(line).collect();
    let advice = match in_state(plan, PlanState::NeedsElection).next() {
        _ if lines.is_empty() => return Ok(()),
        Some(_) => {
            "\nWhere no rule of a class allows it, the members decide: each runs cairn erase --vote with its member key."
        }
        None => "",
    };
    let count = transactions(lines.len());
    let lines = listed(lines, "\n  ");
    Err(Failure::general(format!(
        "{count} cannot be erased this way; nothing was sent\n  {lines}{advice}"
    )))
}

pub(super) fn text(plan: &ErasurePlan) -> String {
    let distinct =
        |of: fn(&PlanItem) -> &[String]| BTreeSet::from_iter(erasable(plan).flat_map(of));
    let count = erasable(plan).count();
    let unique = distinct(|it| &it.unique);
    // A transaction with an unproven mark has no fields. Its salt, if it had any, went with them.
    let unsalted = erasable(plan).filter(|it| !it.salted && !it.fields.is_empty()).count();
    let [erased, empty] =
        [PlanState::Erased, PlanState::NoData].map(|it| in_state(plan, it).count());
    let refused = &plan.refused_transfers;
    #[rustfmt::skip]
    let rows = [
        (count,         "to erase",       transactions(count)),
        (count,         "ground",         listed(distinct(|it| it.ground.as_slice()), ", ")),
        (count,         "goes",           format!("all data and metadata: {}", listed(distinct(|it| &it.fields), ", "))),
        (count,         "stays",          "ids, keys, amounts, times, an expiry or a conserved value, statements about the assets, and the copies that others have made".to_owned()),
        (unique.len(),  "unique",         format!("{}: a hash stays, and confirms a correct guess of the value", listed(&unique, ", "))),
        (unsalted,      "no salt",        format!("{}: the id stays, and confirms a correct guess of the data", transactions(unsalted))),
        (erased,        "erased already", transactions(erased)),
        (empty,         "without data",   transactions(empty)),
        (refused.len(), "left out",       format!("refused transfers with data, which need --vote: {}", listed(refused, " "))),
    ];
    let shown = rows.into_iter().filter(|(count, ..)| *count > 0);
    table(&Vec::from_iter(shown.map(|(_, name, text)| vec![name.to_owned(), text])))
}

fn in_state(plan: &ErasurePlan, state: PlanState) -> impl Iterator<Item = &PlanItem> {
    plan.items.iter().filter(move |it| it.state == state)
}

pub(super) fn transactions(count: usize) -> String {
    format!("{count} transaction{}", if count == 1 { "" } else { "s" })
}

fn listed(all: impl IntoIterator<Item = impl ToString>, separator: &str) -> String {
    let mut all = all.into_iter();
    let mut shown: Vec<_> =
        all.by_ref().take(SHOWN_MAX).map(|it| harmless(&it.to_string())).collect();
    shown.extend(Some(all.count()).filter(|rest| *rest > 0).map(|rest| format!("and {rest} more")));
    shown.join(separator)
}
