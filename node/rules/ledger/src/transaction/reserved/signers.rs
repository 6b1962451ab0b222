//! The checks of the terms `successor`, `allow` and `allowance` that need no state, and their entries.
//! [`crate::signers`] explains them.

use super::{
    Parsed, Reserved,
    combination::{MemberRule, check_members},
};
use crate::{
    condition::Fingerprint,
    field::{Field, check_keys},
    ids::PublicKey,
    limits::{AMOUNT_MAX, GROUP_MEMBERS_MAX},
    link::Notice,
    refusal::{Refusal, SchemaFault},
    registry::{Entry, padded},
    signers::{
        Allowance, AllowanceUse, GrantedAllowance, Price, PricePayment, Replacement,
        allowance_entries, use_key,
    },
    terms::{Subject, Terms},
};

pub(super) fn read_allowance(field: Field<'_>) -> Result<Box<Allowance>, Refusal> {
    field.only(&["asset", "amount", "until", "price"])?;
    let read_price = |price: Field<'_>| {
        price.only(&["asset", "amount"])?;
        read_shares(price)
    };
    let Price { asset, amount } = read_shares(field)?;
    let until = field.required("until")?.time()?;
    Ok(Box::new(Allowance::new(asset, amount, until, field.optional("price", read_price)?)))
}

fn read_shares(field: Field<'_>) -> Result<Price, Refusal> {
    let amount = field.required("amount")?.digits(1..=AMOUNT_MAX)?;
    Ok(Price::new(field.required("asset")?.hash()?, amount))
}

pub(super) fn read_use(field: Field<'_>) -> Result<Box<AllowanceUse>, Refusal> {
    field.only(&["id", "spender", "number", "total", "payment"])?;
    let read_payment = |payment: Field<'_>| {
        payment.only(&["member", "output"])?;
        let member = payment.required("member")?.integer(0..=GROUP_MEMBERS_MAX - 1)?;
        Ok(PricePayment::new(member, payment.required("output")?.integer(0..=u32::MAX)?))
    };
    Ok(Box::new(AllowanceUse {
        id: field.required("id")?.hash()?,
        spender: field.required("spender")?.key()?,
        number: field.required("number")?.integer(1..=u32::MAX - 1)?,
        total: field.required("total")?.digits(1..=AMOUNT_MAX)?,
        payment: field.optional("payment", read_payment)?,
    }))
}

/// Checks that these terms fit the others, and the rest of the transaction. Each lists the terms that it allows beside
/// itself, so that a term of a later protocol is not allowed by oversight.
pub(super) fn check_terms(
    field: Field<'_>,
    terms: &Terms,
    transaction: &Parsed,
) -> Result<(), Refusal> {
    const ANYWHERE: &[&str] = &["chain", "until", "idempotency", "salt"];
    #[rustfmt::skip]
    const RULES: [MemberRule<'static>; 3] = [
        MemberRule { name: "successor", needs: &["chain", "about"], excludes: &[] },
        MemberRule { name: "allow",     needs: &["chain", "about"], excludes: &[] },
        MemberRule { name: "allowance", needs: &["chain"],          excludes: &[] },
    ];
    if !terms.delegates_signing() {
        return Ok(());
    }
    check_members(field, &RULES)?;
    let require = |holds: bool, why: &str| {
        if holds { Ok(()) } else { Err(field.fault(SchemaFault::Value, why)) }
    };
    // All `owners_before` of a statement sign it: see `combination::check`.
    let first_owners = transaction.inputs[0].owners_before.as_slice();
    if terms.successor.is_some() {
        // Not in a group, whose members could replace two keys by each other.
        field.only_of(&[ANYWHERE, &["about", "successor"]])?;
        let is_signed_by_both =
            terms.replacement().is_some_and(|Replacement { key, successor }| {
                key != successor
                    && [[key, successor], [successor, key]].iter().any(|it| it == first_owners)
            });
        return require(
            is_signed_by_both && !transaction.has_proxy(),
            "has `successor`, so that key and `about.key` must both sign for themselves, and no other",
        );
    }
    if terms.allow.is_some() {
        field.only_of(&[ANYWHERE, &["about", "allow", "group", "files"]])?;
        let granted = granted_allowance(terms, transaction);
        check_keys(granted.iter().map(|granted| &granted.spender))?;
        return require(
            granted.is_some_and(|granted| granted.spender != granted.owner),
            "has `allow`, so one owner must sign it, and it must be about another key",
        );
    }
    field.only_of(&[ANYWHERE, &["allowance", "group", "files"]])?;
    let is_of_one_owner = matches!(first_owners, [owner] if transaction.inputs.iter().all(|input| {
        input.owners_before == first_owners && input.fulfils == Fingerprint::of_key(owner)
    }));
    require(
        is_of_one_owner && transaction.signatures.iter().all(|signed| signed.proxy.is_some()),
        "has `allowance`, so all inputs must have one owner, in whose place the spender signs",
    )?;
    let mut outputs = transaction.outputs.iter();
    let change = outputs.clone().filter(|output| output.public_keys == first_owners).count();
    require(
        change <= 1 && outputs.any(|output| output.public_keys != first_owners),
        "has `allowance`, so it must pay somebody, and give the owner at most one output",
    )
}

/// The allowance that a statement with these terms grants; `None` unless it has one signer, and is about a key.
fn granted_allowance(terms: &Terms, transaction: &Parsed) -> Option<GrantedAllowance> {
    let allowance = *terms.allow.as_deref()?;
    let Some(Subject::Key(spender)) = terms.about else { return None };
    let [signed] = transaction.signatures.as_slice() else { return None };
    Some(GrantedAllowance { owner: signed.key, granted_by: signed.signer(), spender, allowance })
}

impl Reserved {
    /// Adds the entries of these terms. A replacement also states a notice to the other shards.
    pub(super) fn add_signer_entries(&mut self, transaction: &Parsed, entries: &mut Vec<Entry>) {
        let id = transaction.id;
        if let Some(replacement) = self.terms.replacement() {
            entries.extend(replacement.entries(id));
            self.notices.push(Notice::Replaced(replacement));
        }
        if let Some(granted) = granted_allowance(&self.terms, transaction) {
            entries.extend(allowance_entries(id, &granted));
        }
        if let Some(used) = &self.terms.allowance {
            entries.push((use_key(used.id, used.number), padded(&used.total.to_be_bytes())));
        }
    }
}

#[doc(hidden)]
impl Parsed {
    /// The address and the signer of each signature. They differ if another key has signed in place of the address.
    /// Only the rules can tell whether it may.
    pub fn signing_keys(&self) -> impl Iterator<Item = (PublicKey, PublicKey)> {
        self.signatures.iter().map(|signed| (signed.key, signed.signer()))
    }

    /// Whether a key has signed in place of another.
    pub fn has_proxy(&self) -> bool {
        self.signatures.iter().any(|signed| signed.proxy.is_some())
    }

    /// The allowance that it grants.
    pub fn granted_allowance(&self) -> Option<GrantedAllowance> {
        granted_allowance(self.terms()?, self)
    }

    /// Its term `allowance`.
    pub fn allowance_use(&self) -> Option<&AllowanceUse> {
        self.terms()?.allowance.as_deref()
    }
}
