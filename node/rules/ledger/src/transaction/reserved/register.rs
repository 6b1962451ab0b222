//! The checks of a register's terms that need no state, and their entries.

use super::{Operation, Parsed, RESERVED, Reserved, check_members};
use crate::{
    class::Power,
    field::Field,
    ids::{OutputReference, TransactionId},
    json::Value,
    refusal::{Refusal, SchemaFault},
    register::{
        DOCUMENT, REASON, RegisterTerms, Series, custodian_key, deletion_key, figures_key,
        holding_key, named_version_key, record_key,
    },
    registry::{self, Entry},
    terms::{ClassReference, Subject, Terms},
};

/// Takes the place of an optional unique value that is absent. No hash has it.
pub(crate) const ABSENT: OutputReference =
    OutputReference { transaction: TransactionId([0; 32]), index: registry::HASHED };

/// Checks that they fit each other, and the rest of the transaction.
pub(super) fn check_terms(
    field: Field<'_>,
    own: &RegisterTerms,
    terms: &Terms,
    transaction: &Parsed,
) -> Result<(), Refusal> {
    let repeats = if transaction.operation == Operation::Create { "class" } else { "revision" };
    check_members(
        field,
        &[
            ("register", &[repeats], &["issue"]),
            ("revision", &["chain", "register"], &["move"]),
            ("authority", &["chain"], &["group", "escrow", "move"]),
            ("freeze", &["chain", "about"], &["class", "group", "motion", "custody"]),
            ("custody", &["chain", "about"], &["class", "motion"]),
            ("custody_class", &["custody"], &[]),
            ("edit", &["revision"], &["authority", "escrow"]),
            ("accept", &["chain"], &["revision", "authority", "escrow", "retire", "move"]),
            ("reverses", &["chain"], &["revision", "accept", "escrow", "retire", "move"]),
        ],
    )?;
    let unique = class_of(terms, Some(own)).map_or(&[][..], |it| &it.unique);
    own.register.as_ref().map_or(Ok(()), |it| it.check_room(unique, field))?;
    let is_record = own.revision_number().is_some();
    let all_sign = |(at, input): (usize, &super::super::Input)| {
        let has_signed = |key| transaction.signers(at).any(|it| it == key);
        input.owners_before.len() == transaction.signers(at).count()
            && input.owners_before.iter().all(has_signed)
    };
    let why = match &own.authority {
        _ if own.register.as_ref().is_some_and(|it| it.is_empty()) => {
            "has an empty `register`: leave it out"
        }
        _ if !is_record
            && ["revision", "claims", "unchanged"].iter().any(|it| field.get(it).is_some()) =>
        {
            "has `revision`, `claims` or `unchanged`, so `register` needs `records`"
        }
        _ if is_record && !terms.has_shares() => "cannot make a statement in a class of records",
        _ if !own.claims.is_empty() && own.claims.len() != unique.len() => {
            "needs in `claims` a number for each unique field"
        }
        _ if own.custody.is_some() && !matches!(terms.about, Some(Subject::Asset(_))) => {
            "has `custody`, so it must be about an asset"
        }
        // Otherwise two equal updates would be one transaction, and both callers would be told that theirs was made.
        _ if own.revision.is_some() && !transaction.is_salted && !transaction.is_erased => {
            "has `revision`, so it needs a random `salt`"
        }
        Some(it) if (it.act == Power::Withdraw) != terms.retire.is_some() => {
            "needs `retire` in a withdrawal, and cannot have it in a reassignment"
        }
        Some(it) if it.act == Power::Reassign && own.revision.is_some() => {
            "cannot have `revision` in a reassignment"
        }
        Some(_) if !transaction.inputs.iter().enumerate().all(all_sign) => {
            "has `authority`, so `owners_before` must be the keys that sign"
        }
        None if own.edit.is_some() && !transaction.inputs.iter().enumerate().all(all_sign) => {
            "has `edit`, so `owners_before` must be the keys that sign"
        }
        Some(_) | None => return Ok(()),
    };
    Err(field.fault(SchemaFault::Value, why))
}

/// The key that a reversal takes. It covers who pays how much to whom, so only a true repayment can use it up.
pub(super) fn reversal_key(own: &RegisterTerms, transaction: &Parsed) -> Option<OutputReference> {
    let payment = own.reverses?;
    let repaid = transaction.outputs().first()?;
    let mut debtors = match own.former_owners() {
        Some(owners) => Vec::from_iter(owners.iter().map(|it| it.0)),
        None => Vec::from_iter(transaction.signers(0).map(|it| it.0)),
    };
    debtors.sort_unstable();
    Some(registry::hashed(&[
        b"cairn/reversal/1",
        &transaction.asset.0,
        &payment.0,
        debtors.as_flattened(),
        &repaid.condition.fingerprint().sha256,
        &repaid.amount.to_be_bytes(),
    ]))
}

fn class_of<'t>(terms: &'t Terms, own: Option<&'t RegisterTerms>) -> Option<&'t ClassReference> {
    terms.class.as_ref().or_else(|| Some(&own?.revision.as_ref()?.class))
}

impl Reserved {
    /// The class of a CREATE, or that of a revision's record.
    pub(crate) fn class(&self) -> Option<&ClassReference> {
        class_of(&self.terms, self.register.as_deref())
    }

    /// Checks the free-form data that the terms demand. Returns the asset's data: that of a CREATE, or the document of a
    /// revision. A deletion has none.
    pub(super) fn described<'v>(
        &self,
        transaction: &'v Value<'v>,
        data: &'v Value<'v>,
    ) -> Result<Option<&'v Value<'v>>, Refusal> {
        let Some(own) = &self.register else { return Ok(Some(data)) };
        let metadata = Field::root(transaction.get("metadata").unwrap_or(&Value::Null), "metadata");
        if own.freeze.is_some() {
            check_reason(Field::root(data, "asset.data"))?;
        }
        if own.authority.is_some() {
            // The class's rules on metadata are for owners. So the authority has no room for what they would refuse.
            metadata.only(&[RESERVED, REASON])?;
            check_reason(metadata)?;
        }
        match (&own.revision, self.terms.retire, metadata.value.get(DOCUMENT)) {
            (None, ..) => Ok(Some(data)),
            (Some(_), Some(_), None) => Ok(None),
            (Some(_), None, Some(document @ Value::Object(_))) => Ok(Some(document)),
            (Some(_), Some(_), Some(_)) => {
                Err(metadata.required(DOCUMENT)?.must_be("left out in a deletion"))
            }
            (Some(_), None, _) => Err(metadata
                .required(DOCUMENT)?
                .must_be("an object: the whole new data of the record")),
        }
    }

    /// Each unique value that it has: the index of the field, the key, and the number of its claim or 0.
    pub(crate) fn claims(&self) -> impl Iterator<Item = (usize, OutputReference, u32)> {
        let own = self.register.as_deref();
        let default = u32::from(own.is_none_or(|it| it.revision.is_none()));
        let number =
            move |at: usize| own.and_then(|it| it.claims.get(at).copied()).unwrap_or(default);
        let present = self.unique_keys.iter().enumerate().filter(|(_, key)| **key != ABSENT);
        present.map(move |(at, key)| (at, *key, number(at)))
    }

    /// The series in which it takes a number, beside those of its claims.
    pub(crate) fn numbered(&self, transaction: &Parsed) -> Option<(Series<'_>, u32)> {
        let own = self.register.as_deref()?;
        if let Some(it) = &own.accept {
            return Some((Series::Acceptances(transaction.asset), it.number));
        }
        match (&own.freeze, own.custody, self.terms.about) {
            (Some(it), _, Some(subject)) => Some((Series::Freezes(&it.class, subject), it.number)),
            (_, Some(it), Some(Subject::Asset(asset))) => {
                Some((Series::Handovers(asset), it.number))
            }
            _ => Some((Series::Revisions(transaction.asset), own.revision_number()?)),
        }
    }

    /// Its entries, without its claims.
    pub(super) fn add_register_entries(&self, transaction: &Parsed, entries: &mut Vec<Entry>) {
        let (Some(own), id) = (&self.register, transaction.id) else { return };
        entries.extend(self.figures.map(|it| (figures_key(id), TransactionId(it.0))));
        entries.extend(self.numbered(transaction).map(|(series, number)| (series.key(number), id)));
        entries.extend(own.custody.map(|it| (custodian_key(id), TransactionId(it.custodian.0))));
        let accepted = own.accept.as_ref().map(|it| registry::class_key(&it.class, it.version));
        let named = accepted.or_else(|| own.custody_class.as_ref().map(ClassReference::key));
        entries.extend(named.map(|key| (named_version_key(id), key.transaction)));
        if own.revision_number().is_some() {
            entries.extend(self.claims().map(|(_, value, _)| (holding_key(id, value), id)));
        }
        if own.revision.is_some() {
            entries.push((record_key(id), transaction.asset));
            entries.extend(self.terms.retire.map(|_| (deletion_key(transaction.asset), id)));
        }
    }
}

#[doc(hidden)]
impl Parsed {
    /// The keys of the entries which say that it is a revision of its record, and which unique values it has.
    pub fn revision_keys(&self) -> Vec<OutputReference> {
        let number = self.register_terms().and_then(RegisterTerms::revision_number);
        let Some((reserved, number)) = self.reserved().zip(number) else { return Vec::new() };
        let holdings = reserved.claims().map(|(_, value, _)| holding_key(self.id, value));
        holdings.chain([Series::Revisions(self.asset).key(number)]).collect()
    }
}

fn check_reason(object: Field<'_>) -> Result<(), Refusal> {
    let reason = object.required(REASON)?;
    let is_given = reason.value.as_str().is_some_and(|it| !it.trim_ascii().is_empty());
    is_given.then_some(()).ok_or_else(|| reason.must_be("a text that says why the authority acts"))
}
