//! The rules for groups. Every member is checked against the state before the group, so none can depend on
//! another, and nothing has to be undone.

use std::collections::HashMap;

use super::{Checker, View, spent};
use crate::{
    ids::OutputReference,
    refusal::{Refusal, Rule},
    transaction::Parsed,
};

const FIELD: &str = "metadata.$cairn.group";

pub(super) fn incomplete() -> Refusal {
    let why = "needs all members next to each other, in their order, and with the hash of all";
    Rule::GroupIncomplete.at(FIELD, why)
}

impl Checker<'_, '_> {
    /// Checks the members that [`crate::transaction::group::leading`] has found. All pass, or none.
    pub fn check_group(&mut self, view: &View, members: &[&Parsed]) -> Vec<Result<(), Refusal>> {
        let mut taken = HashMap::new();
        let check = |(index, member): (usize, &&Parsed)| {
            self.check_member(view, member)?;
            check_conflicts(index, member, &mut taken)?;
            check_parents(member, members)?;
            self.check_other_records(view, member, members)?;
            self.check_conserved(view, member, members)
        };
        let results: Vec<_> = members.iter().enumerate().map(check).collect();
        let cause = results.iter().enumerate().find_map(|(index, result)| {
            let code = result.as_ref().err()?.code();
            let why = format_args!(
                "is committed whole or not at all, and member {index} is refused: {code}"
            );
            Some(Rule::GroupRefused.at(FIELD, why))
        });
        match cause.filter(|_| !planted!(HalfGroup)) {
            Some(cause) => results.into_iter().map(|own| own.and(Err(cause.clone()))).collect(),
            None => results,
        }
    }
}

/// `taken` has the inputs and entries of the members before it, with their indexes.
fn check_conflicts(
    index: usize,
    member: &Parsed,
    taken: &mut HashMap<OutputReference, usize>,
) -> Result<(), Refusal> {
    let mut keys = spent(member).chain(member.entries().iter().map(|(key, _)| *key));
    keys.find_map(|key| taken.insert(key, index)).map_or(Ok(()), |other| {
        let why = format_args!(
            "has an input, a unique value or an idempotency key twice: in members {other} and {index}"
        );
        Err(Rule::GroupConflict.at(FIELD, why))
    })
}

/// Otherwise anybody could claim that an asset was made from another person's.
fn check_parents(member: &Parsed, members: &[&Parsed]) -> Result<(), Refusal> {
    let is_retired = |asset| members.iter().any(|it| it.asset() == asset && it.retired().is_some());
    let parents = member.terms().into_iter().flat_map(|terms| &terms.parents);
    parents.copied().position(|parent| !is_retired(parent)).map_or(Ok(()), |at| {
        let why = "must be an asset of which a member of the group retires shares";
        Err(Rule::ParentNotRetired.at(format_args!("metadata.$cairn.parents[{at}]"), why))
    })
}
