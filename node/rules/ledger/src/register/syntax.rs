//! Reads the terms of registers from `metadata.$cairn`.

use super::{Acceptance, Act, Edit, Freeze, Handover, RegisterTerms, Revision, Unchanged};
use crate::{
    class::{self, Comparison, Power, RegisterRules},
    field::{Field, check_keys},
    limits::{CONDITION_KEYS_MAX, GROUP_MEMBERS_MAX, UNIQUE_FIELDS_MAX},
    protocol::Protocol,
    refund::Refund,
    refusal::Refusal,
    terms::ClassReference,
};

/// The last number of a series. The rules also read the entry after it, whose number must fit.
pub(crate) const NUMBER_MAX: u32 = u32::MAX - 1;

impl RegisterTerms {
    /// Reads each of these terms from `metadata.$cairn`, without regard to the others. `None` if it has none of them.
    pub(crate) fn read(reserved: Field<'_>, rules: Protocol) -> Result<Option<Box<Self>>, Refusal> {
        if !reserved.members()?.any(|(name, _)| Self::has_name(name)) {
            return Ok(None);
        }
        let register =
            reserved.optional("register", |field| RegisterRules::read_repeated(field, rules))?;
        let compare = register.as_ref().and_then(|register| register.compare);
        let revision = reserved.optional("revision", |field| read_revision(field, compare))?;
        let claims = reserved.optional("claims", read_claims)?;
        let unchanged = reserved
            .optional("unchanged", |field| field.list(GROUP_MEMBERS_MAX, read_unchanged))?;
        Ok(Some(Box::new(Self {
            register,
            revision,
            claims: claims.unwrap_or_default(),
            unchanged: unchanged.unwrap_or_default(),
            authority: reserved.optional("authority", read_act)?,
            freeze: reserved.optional("freeze", read_freeze)?,
            recall: reserved.optional("recall", |lot| lot.hash())?,
            custody: reserved.optional("custody", read_handover)?,
            custody_class: reserved.optional("custody_class", ClassReference::read_version)?,
            edit: reserved.optional("edit", read_edit)?,
            accept: reserved.optional("accept", read_acceptance)?,
            reverses: reserved.optional("reverses", |id| id.hash())?,
            repays: reserved.optional("repays", Refund::read)?,
            admission: reserved.optional("admission", |number| number.integer(1..=NUMBER_MAX))?,
        })))
    }
}

fn read_revision(field: Field<'_>, compare: Option<Comparison>) -> Result<Revision, Refusal> {
    field.only(&["number", "class"])?;
    let number = field.required("number")?.integer(2..=NUMBER_MAX)?;
    Ok(Revision { number, class: ClassReference::read(field.required("class")?, compare)? })
}

fn read_claims(field: Field<'_>) -> Result<Vec<u32>, Refusal> {
    field.elements(UNIQUE_FIELDS_MAX)?.map(|claim| claim.integer(0..=NUMBER_MAX)).collect()
}

fn read_unchanged(field: Field<'_>) -> Result<Unchanged, Refusal> {
    field.only(&["record", "revision"])?;
    let revision = field.required("revision")?.integer(1..=NUMBER_MAX)?;
    Ok(Unchanged { record: field.required("record")?.hash()?, revision })
}

fn read_act(field: Field<'_>) -> Result<Act, Refusal> {
    field.only(&["act", "from"])?;
    Ok(Act {
        act: Power::read(field.required("act")?, &[Power::Reassign, Power::Withdraw])?,
        from: field.required("from")?.list(CONDITION_KEYS_MAX, |owner| owner.key())?,
    })
}

fn read_edit(field: Field<'_>) -> Result<Edit, Refusal> {
    field.only(&["from"])?;
    field.required("from")?.list(CONDITION_KEYS_MAX, |owner| owner.key()).map(Edit::new)
}

fn read_acceptance(field: Field<'_>) -> Result<Acceptance, Refusal> {
    field.only(&["class", "version", "number"])?;
    Ok(Acceptance {
        class: class::read_name(field.required("class")?)?,
        version: class::read_version(field.required("version")?)?,
        number: field.required("number")?.integer(1..=NUMBER_MAX)?,
    })
}

fn read_freeze(field: Field<'_>) -> Result<Freeze, Refusal> {
    field.only(&["class", "number", "frozen"])?;
    let number = field.required("number")?.integer(1..=NUMBER_MAX)?;
    let frozen = field.required("frozen")?.boolean()?;
    if frozen != (number % 2 == 1) {
        return Err(field.required("number")?.must_be("odd in a freeze, and even at its end"));
    }
    Ok(Freeze { class: class::read_name(field.required("class")?)?, number, frozen })
}

fn read_handover(field: Field<'_>) -> Result<Handover, Refusal> {
    field.only(&["number", "custodian", "owned_in"])?;
    let custodian = field.required("custodian")?.key()?;
    check_keys([&custodian])?;
    let number = field.required("number")?.integer(1..=NUMBER_MAX)?;
    Ok(Handover { number, custodian, owned_in: field.optional("owned_in", |id| id.hash())? })
}
