//! The checks of a register's terms that need no state, and their entries.
//!
//! A *register* is a class with further rules; [`crate::register`] has its terms. A *record* is an asset of a register
//! whose data changes: its CREATE is revision 1, and each later *revision* is a TRANSFER with the whole new data, the
//! *document*. A *claim* takes a unique value for an asset. Claims are numbered, because a value that one record gives
//! up can be taken again. The *authority* may move or withdraw shares without their owner.
//!
//! A *deletion* is a revision that retires its record. A *handover* (`custody`) names the next custodian of an asset.
//! An *acceptance* (`accept`) puts a record under the powers of the current version of its class. Entries are written
//! once, so each change of a value takes the next number in a [`Series`] of entries.

use super::{
    Operation, Parsed, RESERVED, Reserved,
    combination::{MemberRule, check_members},
};
use crate::{
    class::{Power, RegisterRules},
    field::Field,
    ids::{OutputReference, TransactionId},
    json::Value,
    refund::Debt,
    refusal::{Refusal, SchemaFault},
    register::{
        DOCUMENT, REASON, RegisterTerms, Series, custodian_key, deletion_key, figures_key,
        holding_key, named_version_key, record_key,
    },
    registry::{self, Entry},
    terms::{ClassReference, Subject, Terms},
};

/// Takes the place of the key of an optional unique value that is absent. A real key is a hash, and never all zeros.
pub(super) const ABSENT: OutputReference =
    OutputReference { transaction: TransactionId([0; 32]), index: registry::HASHED };

/// A unique value of an asset, and the claim that the transaction takes for it.
pub(crate) struct UniqueClaim {
    /// The index of the field among the unique fields of the class.
    pub(crate) field_index: usize,
    /// The key of the value in the registry.
    pub(crate) value_key: OutputReference,
    /// The number that it takes in the [`Series::Claims`] of the value. It is 0 if the transaction takes none, because
    /// an earlier revision of the record has claimed the value.
    pub(crate) number: u32,
}

/// The number that a transaction takes in a series.
pub(crate) struct SeriesEntry<'s> {
    pub(crate) series: Series<'s>,
    pub(crate) number: u32,
}

/// Checks that the terms of a register fit each other, and the rest of the transaction.
pub(super) fn check_terms(
    field: Field<'_>,
    register_terms: &RegisterTerms,
    terms: &Terms,
    transaction: &Parsed,
) -> Result<(), Refusal> {
    check_register_members(field, transaction.operation)?;
    let unique = named_class(terms, Some(register_terms)).map_or(&[][..], |class| &class.unique);
    if let Some(rules) = &register_terms.register {
        rules.check_room(unique, field)?;
    }

    let invalid = |why: &str| Err(field.fault(SchemaFault::Value, why));
    if register_terms.register.as_ref().is_some_and(RegisterRules::is_empty) {
        return invalid("has an empty `register`: leave it out");
    }
    let is_record = register_terms.revision_number().is_some();
    let terms_of_records = ["revision", "claims", "unchanged"];
    if !is_record && terms_of_records.iter().any(|name| field.get(name).is_some()) {
        return invalid("has `revision`, `claims` or `unchanged`, so `register` needs `records`");
    }
    if is_record && !terms.has_shares() {
        return invalid("cannot make a statement in a class of records");
    }
    if !register_terms.claims.is_empty() && register_terms.claims.len() != unique.len() {
        return invalid("needs in `claims` a number for each unique field");
    }
    if register_terms.custody.is_some() && !matches!(terms.about, Some(Subject::Asset(_))) {
        return invalid("has `custody`, so it must be about an asset");
    }
    if let Some(lot) = register_terms.recall {
        let is_freeze = register_terms.freeze.as_ref().is_some_and(|freeze| freeze.frozen);
        if !is_freeze || !matches!(terms.about, Some(Subject::Asset(part)) if part != lot) {
            return invalid("has `recall`, so it must freeze another asset than that lot");
        }
    }
    // Without salt, two clients that make the same change would build the same transaction, and each would take its
    // commit for that of its own change. An erased revision has lost its salt with its data.
    if register_terms.revision.is_some() && !transaction.is_salted && !transaction.is_erased {
        return invalid("has `revision`, so it needs a random `salt`");
    }
    if register_terms.repays.is_some()
        && let [first, others @ ..] = transaction.outputs()
        && others.iter().any(|other| other.condition.fingerprint() == first.condition.fingerprint())
    {
        return invalid("has `repays`, so only the first output may go to the payer");
    }
    if let Some(authority) = &register_terms.authority {
        if (authority.act == Power::Withdraw) != terms.retire.is_some() {
            return invalid("needs `retire` in a withdrawal, and cannot have it in a reassignment");
        }
        if authority.act == Power::Reassign && register_terms.revision.is_some() {
            return invalid("cannot have `revision` in a reassignment");
        }
        if !lists_signers_as_owners(transaction) {
            return invalid("has `authority`, so `owners_before` must be the keys that sign");
        }
    } else if register_terms.edit.is_some() && !lists_signers_as_owners(transaction) {
        return invalid("has `edit`, so `owners_before` must be the keys that sign");
    }
    Ok(())
}

fn check_register_members(field: Field<'_>, operation: Operation) -> Result<(), Refusal> {
    // The term `register` repeats the rules of a class, so it needs the term that names this class: `class` in a
    // CREATE, and `revision` in a TRANSFER.
    let class_term = [if operation == Operation::Create { "class" } else { "revision" }];
    #[rustfmt::skip]
    let rules = [
        MemberRule { name: "register",      needs: &class_term,            excludes: &["issue"] },
        MemberRule { name: "revision",      needs: &["chain", "register"], excludes: &["move"] },
        MemberRule { name: "authority",     needs: &["chain"],             excludes: &["group", "escrow", "move"] },
        MemberRule { name: "freeze",        needs: &["chain", "about"],    excludes: &["class", "group", "motion", "custody"] },
        MemberRule { name: "custody",       needs: &["chain", "about"],    excludes: &["class", "motion"] },
        MemberRule { name: "custody_class", needs: &["custody"],           excludes: &[] },
        MemberRule { name: "edit",          needs: &["revision"],          excludes: &["authority", "escrow"] },
        MemberRule { name: "accept",        needs: &["chain"],             excludes: &["revision", "authority", "escrow", "retire", "move"] },
        MemberRule { name: "reverses",      needs: &["chain"],             excludes: &["revision", "accept", "escrow", "retire", "move"] },
        MemberRule { name: "repays",        needs: &["chain"],             excludes: &["revision", "accept", "escrow", "retire", "move", "reverses"] },
        MemberRule { name: "admission",     needs: &["class", "about"],    excludes: &[] },
    ];
    check_members(field, &rules)
}

/// Whether the `owners_before` of each input are the keys that sign it. If the authority or an editor signs in place of
/// the owners, `owners_before` names those signers, and the term names the owners: see `RegisterTerms::former_owners`.
fn lists_signers_as_owners(transaction: &Parsed) -> bool {
    transaction.inputs.iter().enumerate().all(|(index, input)| {
        let has_signed = |key| transaction.signers(index).any(|signer| signer == key);
        input.owners_before.len() == transaction.signers(index).count()
            && input.owners_before.iter().all(has_signed)
    })
}

/// The key in the registry that a reversal takes; `None` in other transactions. A *reversal* pays an earlier payment
/// back, which can be done once. The key covers who pays how much to whom, so only a true repayment can use it up.
/// The repayment is the first output. The rules never look at the payment itself: its id only tells reversals apart.
pub(super) fn reversal_key(
    register_terms: &RegisterTerms,
    transaction: &Parsed,
) -> Option<OutputReference> {
    let debt = Debt::of(transaction, register_terms.reverses?, register_terms.former_owners());
    Some(debt.reversal_key(transaction.outputs()[0].amount))
}

fn named_class<'t>(
    terms: &'t Terms,
    register_terms: Option<&'t RegisterTerms>,
) -> Option<&'t ClassReference> {
    match &terms.class {
        Some(class) => Some(class),
        None => Some(&register_terms?.revision.as_ref()?.class),
    }
}

impl Reserved {
    /// The class of a CREATE, or that of a revision's record.
    pub(crate) fn class(&self) -> Option<&ClassReference> {
        named_class(&self.terms, self.register.as_deref())
    }

    /// Checks the free-form data that the terms demand. `data` is `asset.data`, which is null in a TRANSFER. Returns
    /// the document if the transaction is a revision, `None` if it is a deletion, and otherwise `data`.
    pub(super) fn read_document<'v>(
        &self,
        transaction: &'v Value<'v>,
        data: &'v Value<'v>,
    ) -> Result<Option<&'v Value<'v>>, Refusal> {
        let Some(register_terms) = &self.register else { return Ok(Some(data)) };
        let metadata = Field::root(transaction.get("metadata").unwrap_or(&Value::Null), "metadata");
        if register_terms.freeze.is_some() {
            check_reason(Field::root(data, "asset.data"))?;
        }
        if register_terms.authority.is_some() {
            // The class's rules on metadata apply to owners only. So the authority may add nothing but its reason.
            metadata.only(&[RESERVED, REASON])?;
            check_reason(metadata)?;
        }
        if register_terms.revision.is_none() {
            return Ok(Some(data));
        }
        let document = metadata.value.get(DOCUMENT);
        let is_deletion = self.terms.retire.is_some();
        if is_deletion && document.is_some() {
            return Err(metadata.required(DOCUMENT)?.must_be("left out in a deletion"));
        }
        if !is_deletion && !matches!(document, Some(Value::Object(_))) {
            let expected = "an object: the whole new data of the record";
            return Err(metadata.required(DOCUMENT)?.must_be(expected));
        }
        Ok(document)
    }

    /// The claim of each unique value that the asset has.
    pub(crate) fn unique_claims(&self) -> impl Iterator<Item = UniqueClaim> {
        let register_terms = self.register.as_deref();
        let numbers = register_terms.map_or(&[][..], |terms| &terms.claims);
        // By default a CREATE takes the first claim of each value, and a later revision takes none.
        let is_revision = register_terms.is_some_and(|terms| terms.revision.is_some());
        let default_number = if is_revision { 0 } else { 1 };
        let present = self.unique_keys.iter().enumerate().filter(|(_, key)| **key != ABSENT);
        present.map(move |(field_index, key)| UniqueClaim {
            field_index,
            value_key: *key,
            number: numbers.get(field_index).copied().unwrap_or(default_number),
        })
    }

    /// The number that an acceptance, an admission, a freeze, a handover, a refund or a revision takes.
    pub(crate) fn series_entry(&self, transaction: &Parsed) -> Option<SeriesEntry<'_>> {
        let register_terms = self.register.as_deref()?;
        if let Some(refund) = register_terms.repays {
            let debt = Debt::of(transaction, refund.payment, register_terms.former_owners());
            return Some(SeriesEntry { series: debt.refunds(), number: refund.number });
        }
        if let Some(acceptance) = &register_terms.accept {
            let series = Series::Acceptances(transaction.asset);
            return Some(SeriesEntry { series, number: acceptance.number });
        }
        if let Some(number) = register_terms.admission
            && let Some(class) = &self.terms.class
            && let Some(Subject::Key(key)) = self.terms.about
        {
            return Some(SeriesEntry { series: Series::Admissions(&class.name, key), number });
        }
        if let Some(freeze) = &register_terms.freeze
            && let Some(subject) = self.terms.about
        {
            let series = Series::Freezes(&freeze.class, subject);
            return Some(SeriesEntry { series, number: freeze.number });
        }
        if let Some(handover) = register_terms.custody
            && let Some(Subject::Asset(asset)) = self.terms.about
        {
            return Some(SeriesEntry { series: Series::Handovers(asset), number: handover.number });
        }
        let number = register_terms.revision_number()?;
        Some(SeriesEntry { series: Series::Revisions(transaction.asset), number })
    }

    /// Adds the entries of the terms of a register. Those of the claims are among the exclusive keys.
    pub(super) fn add_register_entries(&self, transaction: &Parsed, entries: &mut Vec<Entry>) {
        let Some(register_terms) = &self.register else { return };
        let id = transaction.id;
        if let Some(figures) = self.figures {
            entries.push((figures_key(id), TransactionId(figures.0)));
        }
        if let Some(SeriesEntry { series, number }) = self.series_entry(transaction) {
            entries.push((series.key(number), id));
        }
        entries.extend(register_terms.repays.map(|refund| refund.total_entry(id)));
        if let Some(handover) = register_terms.custody {
            entries.push((custodian_key(id), TransactionId(handover.custodian.0)));
        }
        let named_version = match &register_terms.accept {
            Some(acceptance) => Some(registry::class_key(&acceptance.class, acceptance.version)),
            None => register_terms.custody_class.as_ref().map(ClassReference::key),
        };
        if let Some(key) = named_version {
            entries.push((named_version_key(id), key.transaction));
        }
        // The CREATE of a record has a revision number too, but only later revisions have the term `revision`.
        if register_terms.revision_number().is_some() {
            entries
                .extend(self.unique_claims().map(|claim| (holding_key(id, claim.value_key), id)));
        }
        if register_terms.revision.is_some() {
            entries.push((record_key(id), transaction.asset));
            if self.terms.retire.is_some() {
                entries.push((deletion_key(transaction.asset), id));
            }
        }
    }
}

#[doc(hidden)]
impl Parsed {
    /// The registry keys that the CREATE or a later revision of a record takes: one for each of its unique values, and
    /// one for its number among the revisions. Other transactions have none.
    pub fn revision_keys(&self) -> Vec<OutputReference> {
        let Some(reserved) = self.reserved() else { return Vec::new() };
        let Some(number) = self.register_terms().and_then(RegisterTerms::revision_number) else {
            return Vec::new();
        };
        let holdings = reserved.unique_claims().map(|claim| holding_key(self.id, claim.value_key));
        holdings.chain([Series::Revisions(self.asset).key(number)]).collect()
    }
}

fn check_reason(object: Field<'_>) -> Result<(), Refusal> {
    let reason = object.required(REASON)?;
    if reason.value.as_str().is_none_or(|text| text.trim_ascii().is_empty()) {
        return Err(reason.must_be("a text that says why the authority acts"));
    }
    Ok(())
}
