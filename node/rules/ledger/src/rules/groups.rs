//! The rules for groups. A *group* is a list of transactions, its *members*, that is committed whole or not at all.
//!
//! Every member is checked against the state as it was before the group. So none can spend an output of another, and
//! nothing has to be undone when a later member is refused. The rules that span members, on conflicts, parents, unique
//! values and conserved fields, read the other members themselves.

use std::collections::HashMap;

use super::{Checker, View, spent_outputs};
use crate::{
    ids::OutputReference,
    refusal::{Refusal, Rule},
    transaction::Parsed,
};

const FIELD: &str = "metadata.$cairn.group";

pub(super) fn incomplete_group() -> Refusal {
    let why = "needs all members next to each other, in their order, and with the hash of all";
    Rule::GroupIncomplete.at(FIELD, why)
}

impl Checker<'_, '_> {
    /// Checks the members that [`crate::transaction::group::leading`] has found. All pass, or none.
    pub fn check_group(&mut self, view: &View, members: &[&Parsed]) -> Vec<Result<(), Refusal>> {
        let mut taken = HashMap::new();
        let mut results = Vec::with_capacity(members.len());
        for index in 0..members.len() {
            results.push(self.check_in_group(view, members, index, &mut taken));
        }
        if let Some(refusal) = group_refusal(&results)
            && !planted!(HalfGroup)
        {
            // A member that is refused itself keeps its own reason.
            for result in results.iter_mut().filter(|result| result.is_ok()) {
                *result = Err(refusal.clone());
            }
        }
        results
    }

    fn check_in_group(
        &mut self,
        view: &View,
        members: &[&Parsed],
        index: usize,
        taken: &mut HashMap<OutputReference, usize>,
    ) -> Result<(), Refusal> {
        let member = members[index];
        self.check_member(view, member)?;
        check_conflicts(index, member, taken)?;
        check_parents(member, members)?;
        self.check_with_members(view, member, members)?;
        self.check_conserved(view, member, members)?;
        self.check_expiry_of_part(view, member)
    }
}

/// The refusal of a whole group, which names its first refused member. `None` if all members pass.
fn group_refusal(results: &[Result<(), Refusal>]) -> Option<Refusal> {
    for (index, result) in results.iter().enumerate() {
        if let Err(refusal) = result {
            let code = refusal.code();
            let why = format_args!(
                "is committed whole or not at all, and member {index} is refused: {code}"
            );
            return Some(Rule::GroupRefused.at(FIELD, why));
        }
    }
    None
}

/// Checks that a member shares no input and no entry with an earlier member. `taken` has those of the earlier members,
/// each with the member's index.
fn check_conflicts(
    index: usize,
    member: &Parsed,
    taken: &mut HashMap<OutputReference, usize>,
) -> Result<(), Refusal> {
    let entry_keys = member.entries().iter().map(|(key, _)| *key);
    for key in spent_outputs(member).chain(entry_keys) {
        if let Some(other) = taken.insert(key, index) {
            let why = format_args!(
                "has an input, a unique value or an idempotency key twice: in members {other} and {index}"
            );
            return Err(Rule::GroupConflict.at(FIELD, why));
        }
    }
    Ok(())
}

/// Checks that the group retires shares of each parent of a member. Otherwise anybody could claim that an asset was
/// made from another person's.
fn check_parents(member: &Parsed, members: &[&Parsed]) -> Result<(), Refusal> {
    let Some(terms) = member.terms() else { return Ok(()) };
    for (index, parent) in terms.parents.iter().enumerate() {
        let is_retired =
            members.iter().any(|other| other.asset() == *parent && other.retired().is_some());
        if !is_retired {
            let why = "must be an asset of which a member of the group retires shares";
            return Err(
                Rule::ParentNotRetired.at(format_args!("metadata.$cairn.parents[{index}]"), why)
            );
        }
    }
    Ok(())
}
