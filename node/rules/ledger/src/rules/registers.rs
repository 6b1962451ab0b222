//! The rules of registers for new assets and transfers. `authority`, `custody`, `editors`, `receivers`, `records`,
//! `splits` and `versions` have the others.
//!
//! A *register* is a class with [`RegisterRules`], such as an authority that freezes, or a field with an expiry.
//! `docs/reference/registers.md` specifies these rules.

use std::rc::Rc;

use super::{
    Checker, OutputRow, Reads, View, editors, is_revision, records, spent_outputs,
    unretired_conditions, versions,
};
use crate::{
    class::{Class, RegisterRules},
    ids::{OutputReference, PublicKey, TransactionId},
    refusal::{Refusal, Rule},
    register::{RegisterTerms, Series},
    transaction::{Parsed, Reserved, SeriesEntry},
};

/// Adds to `reads` the rows that the terms of a register need. Entries of the registry are read like outputs.
pub(super) fn add_reads(transaction: &Parsed, reserved: &Reserved, reads: &mut Reads) {
    // The entry that the transaction itself would write must come from the same state as the row of its id, which
    // `rules::reads` adds. Read later, the entry could be there because the transaction was committed meanwhile, and
    // the transaction would seem to conflict with itself.
    if let Some(SeriesEntry { series, number }) = reserved.series_entry(transaction) {
        reads.outputs.extend([series.key(number - 1), series.key(number)]);
    }
    if let Some(refund) = transaction.register_terms().and_then(|terms| terms.repays) {
        reads.transactions.push(refund.payment);
    }
    // The search for the accepted version of a record begins at acceptance 1, and ends there if the record has none.
    if is_revision(transaction) {
        reads.outputs.push(Series::Acceptances(transaction.asset()).key(1));
    }
    reads.transactions.extend(reserved.register.as_ref().and_then(|terms| terms.recall));
    if let Some(owned_in) = reserved.register.as_ref().and_then(|terms| terms.custody?.owned_in) {
        // An asset with a custodian has one share, so its transactions have one output.
        reads.outputs.push(OutputReference { transaction: owned_in, index: 0 });
    }
}

fn receivers(transaction: &Parsed) -> impl Iterator<Item = &PublicKey> {
    transaction.outputs().iter().flat_map(|output| &output.public_keys)
}

impl Checker<'_, '_> {
    /// Whether a series has exactly this many entries. It needs two reads, fewer than a search for the length.
    ///
    /// The parser keeps the numbers of a series within `1..u32::MAX` (`register/syntax.rs`). So neither `number + 1`
    /// here nor `number - 1` in the callers overflows.
    pub(super) fn has_length(&mut self, view: &View, series: Series<'_>, number: u32) -> bool {
        (number == 0 || self.registry.get(view, series.key(number)).is_some())
            && (self.registry.get(view, series.key(number + 1)).is_none() || planted!(NumberTwice))
    }

    /// Checks that a freeze, a handover, an acceptance or an admission takes the next number of its series.
    pub(super) fn check_next_number(
        &mut self,
        view: &View,
        transaction: &Parsed,
        field: &str,
    ) -> Result<(), Refusal> {
        let entry = transaction.reserved().and_then(|reserved| reserved.series_entry(transaction));
        let Some(SeriesEntry { series, number }) = entry else { return Ok(()) };
        if self.has_length(view, series, number - 1) {
            return Ok(());
        }
        let next = self.registry.length(view, series) + 1;
        let why = format_args!("must have the next number, which is {next}");
        Err(Rule::NumberTaken.at(field, why))
    }

    /// Checks the CREATE of an asset or a statement of a class.
    pub(super) fn check_register_create(
        &mut self,
        view: &View,
        transaction: &Parsed,
        class: &Class,
        rules: Option<&RegisterRules>,
    ) -> Result<(), Refusal> {
        // In its term `register` a CREATE repeats some rules of its class, so that a node can replay it without the
        // class.
        let stated_rules = transaction.register_terms().and_then(|terms| terms.register.as_ref());
        if stated_rules != rules.and_then(RegisterRules::repeated).as_ref() {
            let why = format_args!(
                "must repeat those of `records`, `compare`, `expires_field` and `conserved_field` that `{}` has",
                class.name
            );
            return Err(Rule::ClassMismatch.at("metadata.$cairn.register", why));
        }
        self.check_admission(view, transaction, class, rules)?;
        let Some(rules) = rules else { return Ok(()) };
        // The remaining rules are on shares and their receivers, and a statement has neither.
        if !transaction.terms().is_some_and(|terms| terms.has_shares()) {
            return Ok(());
        }
        if rules.has_one_share() && !matches!(transaction.outputs(), [only] if only.amount == 1) {
            let why = format_args!("must be one share, by the rule of the class `{}`", class.name);
            return Err(Rule::ClassShares.at("outputs", why));
        }
        editors::check_no_escrow(transaction, rules)?;
        self.check_not_frozen(view, class, rules, None, receivers(transaction))
    }

    /// Checks a further issue of an asset. `class` is the version with which the asset was created.
    pub(super) fn check_register_issue(
        &mut self,
        view: &View,
        transaction: &Parsed,
        class: &Class,
    ) -> Result<(), Refusal> {
        let asset = transaction.asset();
        let Some(rules) = self.registry.rules_of(view, asset) else { return Ok(()) };
        self.check_not_frozen(view, class, &rules, Some(asset), receivers(transaction))?;
        self.check_not_expired(view, asset, &rules)
    }

    /// Checks a TRANSFER of the outputs `rows`, beside its signatures. Returns the version of the class whose rules on
    /// metadata it must obey, if the asset has the rules of a register.
    pub(super) fn check_register_transfer(
        &mut self,
        view: &View,
        transaction: &Parsed,
        rows: &[&OutputRow],
    ) -> Result<Option<Rc<Class>>, Refusal> {
        let asset = transaction.asset();
        let terms = transaction.register_terms();
        let Some(accepted) = self.accepted_version(view, asset) else {
            return match terms {
                Some(RegisterTerms { revision: Some(_), .. }) => Err(records::other_class()),
                Some(RegisterTerms { accept: Some(_), .. }) => Err(versions::not_acceptable()),
                Some(_) | None => Ok(None),
            };
        };
        // Freezes and expiry stop the owners. They stop neither the authority nor a sender who takes back an escrow,
        // and `check_edit` has the rules for editors.
        let is_signed_by_owners = terms.is_none_or(|terms| terms.former_owners().is_none());
        if is_signed_by_owners && !self.is_escrow_refund(view, transaction, rows) {
            if !planted!(FrozenMoves) {
                // Only the senders are checked. A frozen key gets no new shares, but still receives transfers, because
                // each payer would otherwise have to check first.
                let spender = transaction.allowance_use().map(|used| &used.spender);
                let owners = rows.iter().flat_map(|row| &row.owners).chain(spender);
                self.check_not_frozen(view, &accepted.class, &accepted.rules, Some(asset), owners)?;
            }
            if !keeps_owner(transaction, rows) && !planted!(ExpiredMoves) {
                self.check_not_expired(view, asset, &accepted.rules)?;
            }
            self.check_owner_beside_editors(view, transaction, &accepted)?;
        }
        if let Some(acceptance) = terms.and_then(|terms| terms.accept.as_ref()) {
            self.check_acceptance(view, transaction, acceptance, &accepted)?;
        }
        self.check_revision(view, transaction, &accepted).map(Some)
    }

    fn check_not_expired(
        &mut self,
        view: &View,
        asset: TransactionId,
        rules: &RegisterRules,
    ) -> Result<(), Refusal> {
        if rules.expires_field.is_some()
            && let Some(expires_ms) = self.registry.figures(view, asset).expires_ms
            && expires_ms <= self.time.expected_ms
        {
            // The time is part of the asset's data, which a recorded refusal never quotes.
            let why = "has expired: its shares can only be retired";
            return Err(Rule::AssetExpired.at("asset", why));
        }
        Ok(())
    }

    /// Whether the sender of escrows takes them back, and does nothing else. `check_escrow` has already checked that
    /// their deadlines have passed.
    fn is_escrow_refund(&mut self, view: &View, transaction: &Parsed, rows: &[&OutputRow]) -> bool {
        let sender = transaction.inputs()[0].fulfils;
        let only_pays_sender = transaction.withdrawn().is_none()
            && transaction.register_terms().is_none()
            && transaction.outputs().iter().all(|output| output.condition.fingerprint() == sender);
        if !only_pays_sender {
            return false;
        }
        for ((input, row), spent) in
            transaction.inputs().iter().zip(rows).zip(spent_outputs(transaction))
        {
            // One party of an escrow signs alone, and so does not fulfil the condition of the output.
            if input.fulfils != sender || input.fulfils == row.condition {
                return false;
            }
            let Some(escrow) = self.registry.lock(view, spent) else { return false };
            if input.owners_before == [row.owners[escrow.receiver]] {
                return false;
            }
        }
        true
    }
}

/// Whether a TRANSFER only retires or merges shares of one owner.
fn keeps_owner(transaction: &Parsed, rows: &[&OutputRow]) -> bool {
    let owner = rows[0].condition;
    let locks_nothing =
        transaction.terms().is_none_or(|terms| terms.escrow.is_empty() && terms.lock.is_none());
    let mut inputs = transaction.inputs().iter().zip(rows);
    locks_nothing
        && inputs.all(|(input, row)| input.fulfils == owner && row.condition == owner)
        && unretired_conditions(transaction).all(|condition| condition == owner)
}
