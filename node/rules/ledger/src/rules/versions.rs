//! The rules of registers for the versions of a class: what the next one may change, who consents to it, and how a record
//! comes under it.

use std::rc::Rc;

use super::{Checker, SIGNERS, View, authority::count_signers};
use crate::{
    class::{Authority, Class, RegisterRules},
    ids::TransactionId,
    refusal::{Refusal, RegisterRule, Rule},
    register::Acceptance,
    registry::class_key,
    transaction::{Declaration, Parsed},
};

const ACCEPT: &str = "metadata.$cairn.accept";

/// A version of a class, with its rules of a register.
#[derive(Clone)]
pub(super) struct Version {
    pub(super) class: Rc<Class>,
    pub(super) rules: Rc<RegisterRules>,
}

impl Version {
    /// Its authority, if that has a power.
    pub(super) fn authority(&self) -> Option<&Authority> {
        self.rules.authority.as_ref().filter(|it| !it.may.is_empty())
    }

    /// The authority that a transaction declares, if it declares the next version with no other change than who signs for
    /// the authority.
    pub(super) fn replaced_authority<'t>(&self, declaration: &'t Parsed) -> Option<&'t Authority> {
        let Declaration::Class(class) = declaration.declaration()? else { return None };
        let rules = declaration.declared_rules()?;
        let former = self.authority()?;
        let given = rules.authority.as_ref()?;
        // A short declaration must not cost the copying of long schemas.
        if (&class.data_schema, &class.metadata_schema)
            != (&self.class.data_schema, &self.class.metadata_schema)
        {
            return None;
        }
        let keys = given.keys.clone();
        let threshold = given.threshold;
        let mut wanted = (*self.rules).clone();
        wanted.authority = Some(Authority { keys, threshold, ..former.clone() });
        let next = Class { version: self.class.version + 1, ..(*self.class).clone() };
        (**class == next && *rules == wanted).then_some(given)
    }
}

impl Checker<'_, '_> {
    /// The current version of a class; `None` if there is no such class.
    pub(super) fn current_version(&mut self, view: &View, name: &str) -> Option<Version> {
        let key = class_key(name, self.registry.version(view, name));
        let class = self.registry.class(view, key)?;
        Some(Version { class, rules: self.registry.rules_at(view, key).unwrap_or_default() })
    }

    /// The version that gives powers over an asset with shares, if it has the rules of a register.
    pub(super) fn accepted_version(
        &mut self,
        view: &View,
        asset: TransactionId,
    ) -> Option<Version> {
        let rules = self.registry.accepted_rules(view, asset)?;
        Some(Version { class: self.registry.accepted_class(view, asset)?, rules })
    }

    /// Checks a TRANSFER by which the owners put a record under the current version, in place of `own`.
    pub(super) fn check_acceptance(
        &mut self,
        view: &View,
        transaction: &Parsed,
        Acceptance { class, version, .. }: &Acceptance,
        own: &Version,
    ) -> Result<(), Refusal> {
        if !own.rules.records || own.class.name != *class {
            return Err(not_acceptable());
        }
        let current = self.registry.version(view, class);
        if *version != current {
            return Err(not_current(format_args!("{ACCEPT}.version"), class, *version, current));
        }
        if own.class.version == current {
            let why =
                format_args!("names version {current} of `{class}`, which the record has already");
            return Err(Rule::ClassVersion.at(ACCEPT, why));
        }
        self.check_next_number(view, transaction, ACCEPT)
    }

    /// Checks who signs the version after `old`.
    pub(super) fn check_administrators(
        &mut self,
        view: &View,
        declaration: &Parsed,
        old: &Version,
    ) -> Result<(), Refusal> {
        let Class { name, administrators, threshold, .. } = &*old.class;
        if self.electorate.rules().has_living_registers()
            && administrators.is_empty()
            && old.replaced_authority(declaration).is_some()
        {
            return check_consent(declaration, old);
        }
        let signers =
            Vec::from_iter(declaration.signers(0).filter(|it| administrators.contains(it)));
        let given = administrators.iter().filter(|it| signers.contains(it)).count();
        if given < *threshold {
            let why = format_args!(
                "has {given} of the administrators of `{name}`: {threshold} must sign"
            );
            return Err(Rule::ClassAdministrator.at(SIGNERS, why));
        }
        // With the authority, a frozen administrator can still hand the class to another key.
        if check_consent(declaration, old).is_ok() {
            return Ok(());
        }
        self.check_may_act(view, old, signers.into_iter())
    }

    /// Checks the rules of a register in the version after `old`.
    pub(super) fn check_next_rules(
        &self,
        declaration: &Parsed,
        old: &Version,
    ) -> Result<(), Refusal> {
        let new = declaration.declared_rules().unwrap_or(&old.rules);
        check_lasting_rules(&old.rules, new)?;
        let stays = |former: &Authority| {
            let is_same = |it: &Authority| it.has_signers_of(former);
            new.authority.as_ref().is_some_and(is_same)
                && former.may.iter().all(|it| new.grants(*it))
        };
        if !self.electorate.rules().has_living_registers()
            || old.authority().is_none_or(stays)
            || planted!(AuthorityWithoutConsent)
        {
            return Ok(());
        }
        check_consent(declaration, old)
    }
}

/// The refusal of a field that names another version of a class than the current one.
pub(super) fn not_current(
    field: impl std::fmt::Display,
    class: &str,
    named: u32,
    current: u32,
) -> Refusal {
    let why = format_args!("is {named}, and the current version of `{class}` is {current}");
    Rule::ClassVersion.at(field, why)
}

pub(super) fn not_acceptable() -> Refusal {
    Rule::ClassMismatch.at(ACCEPT, "is only for a record, and names its class")
}

/// Checks that the authority of `old` has signed, if it has one.
fn check_consent(declaration: &Parsed, old: &Version) -> Result<(), Refusal> {
    let Some(authority) = old.authority() else { return Ok(()) };
    let given = count_signers(authority, declaration, 0);
    let needed = authority.needed();
    if given < needed {
        let why = format_args!(
            "has {given} of the keys of the present authority: {needed} must sign to replace it or to drop a power, or else the members vote for new keys"
        );
        return Err(RegisterRule::AuthoritySigner.at(SIGNERS, why));
    }
    Ok(())
}

/// Checks what no version may change.
fn check_lasting_rules(old: &RegisterRules, new: &RegisterRules) -> Result<(), Refusal> {
    let fixed = [
        ("decimals", old.decimals == new.decimals),
        ("records", old.records == new.records),
        ("compare", old.compare == new.compare),
        ("conserved_field", old.conserved_field == new.conserved_field),
    ];
    if let Some((name, _)) = fixed.into_iter().find(|(_, stays)| !stays) {
        return Err(
            Rule::ClassMismatch.at(format_args!("asset.data.{name}"), "must stay as in version 1")
        );
    }
    // Otherwise dismissed editors would get back the records that they own.
    if old.editors.is_some() && new.editors.is_none() {
        let why = "is missing: a class keeps it once it has it, and `{}` names nobody";
        return Err(Rule::ClassMismatch.at("asset.data.editors", why));
    }
    let (Some(former), given) = (&old.authority, new.authority.clone().unwrap_or_default()) else {
        return Ok(());
    };
    let mut wanted = given.clone();
    wanted.follow(former);
    match wanted.dropped.iter().find(|it| !given.dropped.contains(it)) {
        Some(power) => {
            let why = format_args!(
                "must list `{power}`: an earlier version had that power, and a dropped one never returns"
            );
            Err(Rule::ClassMismatch.at("asset.data.authority.dropped", why))
        }
        None => Ok(()),
    }
}
