//! The rules of registers for new assets, transfers and splits. `authority`, `custody`, `editors`, `records` and
//! `versions` have the others.

use std::{collections::BTreeSet, rc::Rc};

use super::{Checker, OutputRow, Reads, View, editors, records, spent, versions};
use crate::{
    class::{Class, Figures, RegisterRules},
    ids::{OutputReference, TransactionId},
    refusal::{Refusal, RegisterRule, Rule},
    register::{RegisterTerms, Series},
    transaction::{Parsed, Reserved},
};

/// Its own number is read with its id. From a later state it would conflict with itself.
pub(super) fn reads(transaction: &Parsed, reserved: &Reserved, reads: &mut Reads) {
    if let Some((series, number)) = reserved.numbered(transaction) {
        reads.outputs.extend([series.key(number - 1), series.key(number)]);
    }
    if reserved.register.as_ref().is_some_and(|it| it.revision.is_some()) {
        reads.outputs.push(Series::Acceptances(transaction.asset()).key(1));
    }
    let owned_in = reserved.register.as_ref().and_then(|it| it.custody?.owned_in);
    reads.outputs.extend(owned_in.map(|transaction| OutputReference { transaction, index: 0 }));
}

fn receivers(transaction: &Parsed) -> impl Iterator<Item = &crate::ids::PublicKey> {
    transaction.outputs().iter().flat_map(|it| &it.public_keys)
}

impl Checker<'_, '_> {
    /// Whether a series has this many entries.
    pub(super) fn is_last(&mut self, view: &View, series: Series<'_>, number: u32) -> bool {
        (number == 0 || self.registry.get(view, series.key(number)).is_some())
            && (self.registry.get(view, series.key(number + 1)).is_none() || planted!(NumberTwice))
    }

    pub(super) fn check_next_number(
        &mut self,
        view: &View,
        transaction: &Parsed,
        field: &str,
    ) -> Result<(), Refusal> {
        let numbered = transaction.reserved().and_then(|it| it.numbered(transaction));
        let Some((series, _)) =
            numbered.filter(|(series, number)| !self.is_last(view, *series, number - 1))
        else {
            return Ok(());
        };
        let why = format_args!(
            "must have the next number, which is {}",
            self.registry.length(view, series) + 1
        );
        Err(RegisterRule::NumberTaken.at(field, why))
    }

    /// Checks the CREATE of an asset or a statement of a class.
    pub(super) fn check_registered(
        &mut self,
        view: &View,
        transaction: &Parsed,
        class: &Class,
        rules: Option<&RegisterRules>,
    ) -> Result<(), Refusal> {
        if transaction.register_terms().and_then(|it| it.register.as_ref())
            != rules.and_then(RegisterRules::repeated).as_ref()
        {
            let why = format_args!(
                "must repeat those of `records`, `compare`, `expires_field` and `conserved_field` that `{}` has",
                class.name
            );
            return Err(Rule::ClassMismatch.at("metadata.$cairn.register", why));
        }
        let Some(rules) = rules.filter(|_| transaction.terms().is_some_and(|it| it.has_shares()))
        else {
            return Ok(());
        };
        if rules.has_one_share() && !matches!(transaction.outputs(), [only] if only.amount == 1) {
            let why = format_args!("must be one share, by the rule of the class `{}`", class.name);
            return Err(RegisterRule::ClassShares.at("outputs", why));
        }
        editors::check_no_escrow(transaction, rules)?;
        self.check_not_frozen(view, (class, rules), None, receivers(transaction))
    }

    /// Checks a further issue of an asset of this version.
    pub(super) fn check_reissued(
        &mut self,
        view: &View,
        transaction: &Parsed,
        class: &Class,
    ) -> Result<(), Refusal> {
        let asset = transaction.asset();
        let Some(rules) = self.registry.rules_of(view, asset) else { return Ok(()) };
        self.check_not_frozen(view, (class, &rules), Some(asset), receivers(transaction))?;
        self.check_not_expired(view, asset, &rules)
    }

    /// Checks a TRANSFER of the outputs `rows`, beside its signatures. Returns the version of the class whose rules on
    /// metadata it must obey, if the asset has the rules of a register.
    pub(super) fn check_registered_transfer(
        &mut self,
        view: &View,
        transaction: &Parsed,
        rows: &[&OutputRow],
    ) -> Result<Option<Rc<Class>>, Refusal> {
        let asset = transaction.asset();
        let terms = transaction.register_terms();
        let Some(own) = self.accepted_version(view, asset) else {
            return match terms {
                Some(RegisterTerms { revision: Some(_), .. }) => Err(records::other_class()),
                Some(RegisterTerms { accept: Some(_), .. }) => Err(versions::not_acceptable()),
                Some(_) | None => Ok(None),
            };
        };
        if terms.is_none_or(|it| it.former_owners().is_none())
            && !self.is_refund(view, transaction, rows)
        {
            if !planted!(FrozenMoves) {
                let owners = rows.iter().flat_map(|it| &it.owners);
                self.check_not_frozen(view, (&own.class, &own.rules), Some(asset), owners)?;
            }
            if !keeps_owner(transaction, rows) && !planted!(ExpiredMoves) {
                self.check_not_expired(view, asset, &own.rules)?;
            }
            self.check_owner_beside_editors(view, transaction, &own)?;
        }
        if let Some(acceptance) = terms.and_then(|it| it.accept.as_ref()) {
            self.check_acceptance(view, transaction, acceptance, &own)?;
        }
        self.check_revision(view, transaction, &own).map(Some)
    }

    fn check_not_expired(
        &mut self,
        view: &View,
        asset: TransactionId,
        rules: &RegisterRules,
    ) -> Result<(), Refusal> {
        let expiry = rules
            .expires_field
            .as_ref()
            .and_then(|_| self.registry.figures(view, asset).expires_ms);
        // The refusal is recorded for ever, and so does not quote the time.
        expiry.filter(|it| *it <= self.time.expected_ms).map_or(Ok(()), |_| {
            Err(RegisterRule::AssetExpired
                .at("asset", "has expired: its shares can only be retired"))
        })
    }

    /// Whether the sender of escrows takes them back, and does nothing else.
    fn is_refund(&mut self, view: &View, transaction: &Parsed, rows: &[&OutputRow]) -> bool {
        let first = &transaction.inputs()[0];
        let mut inputs = transaction.inputs().iter().zip(rows).zip(spent(transaction));
        transaction.withdrawn().is_none()
            && transaction.register_terms().is_none()
            && transaction.outputs().iter().all(|it| it.condition.fingerprint() == first.fulfils)
            && inputs.all(|((input, row), at)| {
                input.fulfils == first.fulfils
                    && input.fulfils != row.condition
                    && self
                        .registry
                        .lock(view, at)
                        .is_some_and(|it| input.owners_before != [row.owners[it.receiver]])
            })
    }

    /// Checks that the parts that `members` make from the parents of one of them have at most the parents' value.
    pub(super) fn check_conserved(
        &mut self,
        view: &View,
        part: &Parsed,
        members: &[&Parsed],
    ) -> Result<(), Refusal> {
        let parents = self.conserved_parents(view, part);
        let broken =
            |why: &str| Err(RegisterRule::ClassConserved.at("metadata.$cairn.parents", why));
        let mut left = 0_u128;
        for (parent, field) in &parents {
            let Some(quantity) = self.registry.figures(view, *parent).quantity else {
                return broken(
                    "has a voucher with a conserved field: move it to its home, and split it there",
                );
            };
            if part.register_terms().and_then(|it| it.register.as_ref()?.conserved_field.as_ref())
                != Some(field)
            {
                return broken(&format!(
                    "has an asset whose `{field}` is conserved, so the class of each part must conserve it too"
                ));
            }
            left += quantity;
        }
        for member in members.iter().filter(|_| !parents.is_empty()) {
            let others = self.conserved_parents(view, member);
            if others.is_disjoint(&parents) {
                continue;
            }
            if others != parents {
                return broken(
                    "must be the same in all parts that share a parent with a conserved field",
                );
            }
            let figures = member.reserved().and_then(|it| it.figures).map(Figures::decode);
            match left.checked_sub(figures.and_then(|it| it.quantity).unwrap_or(0)) {
                Some(rest) => left = rest,
                None if planted!(SplitGains) => {}
                None => {
                    return broken("has less of the conserved field than the parts have together");
                }
            }
        }
        Ok(())
    }

    /// The parents of a transaction that have a conserved field, each with its path.
    fn conserved_parents(
        &mut self,
        view: &View,
        part: &Parsed,
    ) -> BTreeSet<(TransactionId, String)> {
        let parents = part.terms().into_iter().flat_map(|it| &it.parents);
        let with_field = |it: &TransactionId| {
            Some((*it, self.registry.rules_of(view, *it)?.conserved_field.clone()?))
        };
        parents.filter_map(with_field).collect()
    }
}

/// Whether a TRANSFER only retires or merges shares of one owner.
fn keeps_owner(transaction: &Parsed, rows: &[&OutputRow]) -> bool {
    let owner = rows[0].condition;
    let retired = transaction.retired().map(|it| it.index);
    let mut kept = (0..).zip(transaction.outputs()).filter(|(index, _)| Some(*index) != retired);
    transaction.terms().is_none_or(|it| it.escrow.is_empty() && it.lock.is_none())
        && transaction
            .inputs()
            .iter()
            .zip(rows)
            .all(|(input, row)| input.fulfils == owner && row.condition == owner)
        && kept.all(|(_, it)| it.condition.fingerprint() == owner)
}
