//! The rules for records: the order of revisions, and unique values that follow the present state.

use std::rc::Rc;

use super::{
    Checker, View,
    versions::{Version, not_current},
};
use crate::{
    class::Class,
    ids::{OutputReference, TransactionId},
    json::Value,
    refusal::{Refusal, RegisterRule, Rule},
    register::{DOCUMENT, RegisterTerms, Series, Unchanged, holding_key},
    transaction::Parsed,
};

const REVISION: &str = "metadata.$cairn.revision";

/// The refusal of a revision whose record has changed, or has another owner by now.
pub(super) fn conflict() -> Refusal {
    let why = "does not follow the present state of the record: read it again";
    RegisterRule::RevisionConflict.at(REVISION, why)
}

impl Checker<'_, '_> {
    /// Checks a TRANSFER of an asset whose accepted version is `own`. One without `revision` changes only the owner of a
    /// record. Returns the version whose schemas it obeys.
    pub(super) fn check_revision(
        &mut self,
        view: &View,
        transaction: &Parsed,
        own: &Version,
    ) -> Result<Rc<Class>, Refusal> {
        let Some(RegisterTerms { revision: Some(revision), register, .. }) =
            transaction.register_terms()
        else {
            if own.rules.records && transaction.retired().is_some() {
                let why = "is for a record, which is retired by deleting it: that needs `revision`";
                return Err(Rule::ClassMismatch.at("metadata.$cairn.retire", why));
            }
            return Ok(Rc::clone(&own.class));
        };
        let named = &revision.class;
        if (&named.name, &named.unique) != (&own.class.name, &own.class.unique)
            || *register != own.rules.repeated()
        {
            return Err(other_class());
        }
        let current = self.current_for_revision(view, transaction, named.version, own)?;
        if !self.is_last(view, Series::Revisions(transaction.asset()), revision.number - 1) {
            return Err(conflict());
        }
        let class = Rc::clone(if named.version == current.version { &current } else { &own.class });
        if transaction.is_erased || transaction.retired().is_some() {
            return Ok(class);
        }
        let value = transaction.value();
        let document =
            value.get("metadata").and_then(|it| it.get(DOCUMENT)).unwrap_or(&Value::Null);
        let is_earlier = class.version < current.version && !planted!(LaterSealIgnored);
        let later = if is_earlier { current.sealed.as_slice() } else { &[] };
        class.check_document(document, later, self.electorate.rules(), &mut self.registry.meter)?;
        Ok(class)
    }

    /// Checks the version that a revision names, and returns the last one that counts for it: from protocol 5 on the
    /// current one. Owners may keep their own, because a schema that nothing fits would be a power over their records.
    fn current_for_revision(
        &mut self,
        view: &View,
        transaction: &Parsed,
        named: u32,
        own: &Version,
    ) -> Result<Rc<Class>, Refusal> {
        let Class { name, version, .. } = &*own.class;
        if !self.electorate.rules().has_living_registers() {
            return if named == *version { Ok(Rc::clone(&own.class)) } else { Err(other_class()) };
        }
        let current =
            self.current_version(view, name).map_or_else(|| Rc::clone(&own.class), |it| it.class);
        let is_withdrawal = transaction.register_terms().is_some_and(|it| it.authority.is_some());
        let may_keep = own.rules.editors.is_none() || is_withdrawal;
        // Released clients name the version of the CREATE, also after an acceptance.
        let first =
            self.registry.class_of(view, transaction.asset()).map_or(*version, |it| it.version);
        if named == current.version || may_keep && (first..=*version).contains(&named) {
            return Ok(current);
        }
        Err(not_current(format_args!("{REVISION}.class.version"), name, named, current.version))
    }

    /// Checks what a revision, or the CREATE of a record, says about other records. `members` is its group.
    pub(super) fn check_other_records(
        &mut self,
        view: &View,
        transaction: &Parsed,
        members: &[&Parsed],
    ) -> Result<(), Refusal> {
        let (Some(reserved), Some(terms)) = (transaction.reserved(), transaction.register_terms())
        else {
            return Ok(());
        };
        let (Some(number), Some(class)) = (terms.revision_number(), reserved.class()) else {
            return Ok(());
        };
        for (at, Unchanged { record, revision }) in terms.unchanged.iter().enumerate() {
            if !self.is_last(view, Series::Revisions(*record), *revision)
                && !planted!(ChangedReadCounts)
            {
                let why = "is not the last revision of that record: read it again";
                return Err(RegisterRule::RevisionConflict
                    .at(format_args!("metadata.$cairn.unchanged[{at}]"), why));
            }
        }
        let former = (number > 1).then(|| Series::Revisions(transaction.asset()).key(number - 1));
        let former = former.and_then(|key| self.registry.get(view, key));
        for (at, value, claim) in reserved.claims() {
            let keeps =
                former.is_some_and(|it| self.registry.get(view, holding_key(it, value)).is_some());
            let last = if keeps { 0 } else { self.registry.length(view, Series::Claims(value)) };
            let is_released = |holder: &TransactionId| {
                members.iter().any(|it| {
                    let is_revision = it.register_terms().is_some_and(|it| it.revision.is_some());
                    let has_value = it.reserved().is_some_and(|it| it.unique_keys.contains(&value));
                    it.asset() == *holder && is_revision && !has_value
                })
            };
            if let Some(by) = self
                .holder(view, value, last)
                .filter(|it| !is_released(it) && !planted!(UniqueTwice))
            {
                let why =
                    format_args!("is unique in `{}`, and asset {by} has this value", class.name);
                return Err(
                    Rule::ClassUnique.at(format_args!("asset.data.{}", class.unique[at]), why)
                );
            }
            let wanted = if keeps { 0 } else { last + 1 };
            if claim != wanted {
                let why = format_args!(
                    "must be {wanted}, since records take and release unique values by numbered claims"
                );
                return Err(
                    RegisterRule::NumberTaken.at(format_args!("metadata.$cairn.claims[{at}]"), why)
                );
            }
        }
        Ok(())
    }

    /// The record that has made a claim, if its last revision still has the value.
    fn holder(&mut self, view: &View, value: OutputReference, claim: u32) -> Option<TransactionId> {
        let key = (claim > 0).then(|| Series::Claims(value).key(claim))?;
        let claimant = self.registry.get(view, key)?;
        let record = self.registry.record_of(view, claimant);
        let last = self.registry.length(view, Series::Revisions(record));
        let revision = self.registry.get(view, Series::Revisions(record).key(last))?;
        self.registry.get(view, holding_key(revision, value)).map(|_| record)
    }
}

pub(super) fn other_class() -> Refusal {
    let why = "is only for a record, and repeats `class` and `register` of its CREATE";
    Rule::ClassMismatch.at(REVISION, why)
}
