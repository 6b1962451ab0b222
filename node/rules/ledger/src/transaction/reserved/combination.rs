//! Checks that the terms fit each other, and the rest of their transaction.
//!
//! [`Terms`] explains each term. A *statement* (`about`) and a *declaration* (`declares`) are CREATEs that say
//! something and have no shares to own: for them `Terms::has_shares` is false.

use crate::{
    field::Field,
    json::Value,
    refusal::{Refusal, SchemaFault},
    terms::Terms,
    transaction::{Operation, Output, Parsed},
};

/// The members of `metadata.$cairn` that one of its members needs and excludes.
pub(super) struct MemberRule<'a> {
    pub(super) name: &'a str,
    pub(super) needs: &'a [&'a str],
    pub(super) excludes: &'a [&'a str],
}

#[rustfmt::skip]
const MEMBER_RULES: [MemberRule<'static>; 8] = [
    MemberRule { name: "move",     needs: &["chain"],          excludes: &["group", "retire"] },
    MemberRule { name: "class",    needs: &["chain"],          excludes: &[] },
    MemberRule { name: "group",    needs: &["chain", "until"], excludes: &[] },
    MemberRule { name: "parents",  needs: &["group"],          excludes: &[] },
    MemberRule { name: "issue",    needs: &["class"],          excludes: &["parents", "about"] },
    MemberRule { name: "about",    needs: &[],                 excludes: &["parents", "escrow"] },
    MemberRule { name: "declares", needs: &["chain"],          excludes: &["group", "class", "about", "escrow"] },
    MemberRule { name: "motion",   needs: &["chain"],          excludes: &["group", "class"] },
];

/// `field` is the reserved member from which `terms` were read, and `data` is `asset.data`.
pub(super) fn check(
    field: Field<'_>,
    terms: &Terms,
    transaction: &Parsed,
    data: &Value<'_>,
) -> Result<(), Refusal> {
    check_members(field, &MEMBER_RULES)?;
    let invalid = |why: &str| Err(field.fault(SchemaFault::Value, why));
    if field.get("motion").is_some() && terms.has_shares() {
        return invalid("has `motion`, so it needs `about` in a vote, or `declares`");
    }

    let mut outputs: Vec<_> =
        terms.escrow.iter().map(|escrow| escrow.output).chain(terms.retire).collect();
    outputs.sort_unstable();
    if outputs.windows(2).any(|pair| pair[0] == pair[1]) {
        return invalid("names an output twice in `escrow` and `retire`");
    }
    if terms.lock.as_ref().is_some_and(|lock| outputs.contains(&lock.output)) {
        return invalid("names an output in both `escrow` and `move`");
    }

    let has_unique = terms.class.as_ref().is_some_and(|class| !class.unique.is_empty());
    if terms.issue.is_some() && (has_unique || !data.is_null()) {
        return invalid("has `issue`, so `asset.data` must be null and `class.unique` left out");
    }

    // The rules treat the `owners_before` of these CREATEs as their authors, so all of them must sign. Otherwise a
    // threshold could name a key as an issuer that has not signed. A CREATE has exactly one input. Comparing the
    // numbers is enough, because `body::check_issuers` has found each signer in `owners_before`.
    let input = &transaction.inputs[0];
    let is_grouped_create = terms.group.is_some() && transaction.operation == Operation::Create;
    let needs_all_issuers = is_grouped_create || terms.class.is_some() || !terms.has_shares();
    if needs_all_issuers && input.owners_before.len() != transaction.signers(0).count() {
        return invalid(
            "has `group`, `class`, `about` or `declares`, so all `owners_before` must sign",
        );
    }
    // The format demands an output. That of a statement or a declaration is not something to own, so its form is fixed.
    let gives_one_to_signers =
        |output: &Output| output.amount == 1 && output.condition.fingerprint() == input.fulfils;
    if !terms.has_shares() && !matches!(transaction.outputs(), [only] if gives_one_to_signers(only))
    {
        return invalid("has `about` or `declares`, so the only output must give 1 to the signers");
    }
    Ok(())
}

/// Applies the rule of each member that `field` has, in the order of `rules`.
pub(super) fn check_members(field: Field<'_>, rules: &[MemberRule<'_>]) -> Result<(), Refusal> {
    let has = |name: &str| field.get(name).is_some();
    for MemberRule { name, needs, excludes } in rules.iter().filter(|rule| has(rule.name)) {
        if let Some(other) = needs.iter().find(|other| !has(other)) {
            let why = format_args!("lacks `{other}`, which `{name}` needs");
            return Err(field.fault(SchemaFault::Missing, why));
        }
        if let Some(other) = excludes.iter().find(|other| has(other)) {
            let why = format_args!("cannot have both `{name}` and `{other}`");
            return Err(field.fault(SchemaFault::Value, why));
        }
    }
    Ok(())
}
