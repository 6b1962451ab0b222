//! The rules for spending outputs: double spends, amounts, owners, escrow.
//!
//! An output in *escrow* has two owners and a deadline. Together they can always spend it. The receiver can do so alone
//! before the deadline, and the sender from then on. `rows` are the spent outputs, in the order of the inputs.

use super::{Checker, OutputRow, OutputState, View, is_revision, records, spent_outputs};
use crate::{
    condition::Fingerprint,
    election::Electorate,
    ids::{OutputReference, PublicKey},
    json::Strictness,
    refusal::{Refusal, Rule},
    register::RegisterTerms,
    registry::{self, Kind, Lock},
    transaction::{Input, Parsed},
};

impl Checker<'_, '_> {
    pub(super) fn check_transfer(
        &mut self,
        view: &View,
        transaction: &Parsed,
    ) -> Result<(), Refusal> {
        let rows = spent_rows(view, transaction)?;
        check_amounts(transaction, &rows)?;
        match transaction.register_terms() {
            Some(RegisterTerms { authority: Some(act), .. }) => {
                self.check_act(view, transaction, act, &rows)?;
            }
            Some(RegisterTerms { edit: Some(edit), .. }) => {
                self.check_edit(view, transaction, edit, &rows)?;
            }
            Some(_) | None => self.check_owners(view, transaction, &rows)?,
        }
        if self.electorate.rules().has_terms() {
            self.check_kind(view, transaction, &rows)?;
            if let Some(record) = transaction.moved() {
                self.check_lock(view, transaction, record)?;
            }
        }
        Ok(())
    }

    /// Checks that each input fulfils the condition of its output, and then that it names the owners.
    fn check_owners(
        &mut self,
        view: &View,
        transaction: &Parsed,
        rows: &[&OutputRow],
    ) -> Result<(), Refusal> {
        for (index, (input, row)) in transaction.inputs().iter().zip(rows).enumerate() {
            if input.fulfils != row.condition {
                self.check_escrow(view, index, input, row)?;
            }
        }
        // BigchainDB does not compare the named owners, and neither do the lenient rules. `check_escrow` has compared
        // those of the inputs that do not fulfil their condition.
        if transaction.strictness() == Strictness::Strict {
            for (index, (input, row)) in transaction.inputs().iter().zip(rows).enumerate() {
                if input.fulfils == row.condition
                    && !are_owners(&input.owners_before, row, self.electorate)
                {
                    return Err(Refusal::InputOwners { input: index });
                }
            }
        }
        Ok(())
    }

    /// Checks an input that does not fulfil the condition of its output: one party of an escrow may sign alone.
    fn check_escrow(
        &mut self,
        view: &View,
        index: usize,
        input: &Input,
        row: &OutputRow,
    ) -> Result<(), Refusal> {
        let Some(signer) =
            row.owners.iter().position(|key| Fingerprint::of_key(key) == input.fulfils)
        else {
            return Err(Refusal::ConditionMismatch { input: index });
        };
        let escrow = input.spends.and_then(|output| self.registry.lock(view, output));
        let Some(Lock { until, receiver }) = escrow else {
            return Err(Refusal::ConditionMismatch { input: index });
        };
        if input.owners_before != [row.owners[signer]] {
            return Err(Refusal::InputOwners { input: index });
        }
        // The receiver may spend it before the deadline, and the sender from then on.
        let is_receiver = signer == receiver;
        let is_before_deadline = self.time.expected_ms < until;
        if planted!(EscrowAnyTime) || is_receiver == is_before_deadline {
            return Ok(());
        }
        let rule = if is_receiver { Rule::EscrowExpired } else { Rule::EscrowLocked };
        let clause = if is_receiver {
            "which has passed: only its sender"
        } else {
            "before which only its receiver"
        };
        let why = format_args!(
            "is in escrow with a deadline ({until} ms since 1970), {clause} can spend it"
        );
        Err(rule.at(format_args!("inputs[{index}]"), why))
    }

    /// Checks that the asset can be transferred, and the rules of its class.
    fn check_kind(
        &mut self,
        view: &View,
        transaction: &Parsed,
        rows: &[&OutputRow],
    ) -> Result<(), Refusal> {
        let mut kind = self.registry.kind(view, transaction.asset());
        // An asset without a class is checked too if the TRANSFER has terms of a register, so that the terms `revision`
        // and `accept` are refused for it.
        if self.electorate.rules().has_registers()
            && (matches!(kind, Kind::OfClass(_)) || transaction.register_terms().is_some())
            && let Some(class) = self.check_register_transfer(view, transaction, rows)?
        {
            // A record can be under a later version of its class than that of its CREATE.
            kind = Kind::OfClass(class);
        }
        let why = match kind {
            Kind::Plain => return Ok(()),
            Kind::OfClass(class) => return self.check_metadata(&class, transaction),
            // Retiring a statement revokes it.
            Kind::Statement if transaction.retired().is_some() => {
                if self.electorate.rules().checks_revocations()
                    && let Some(class) = self.registry.class_of(view, transaction.asset())
                {
                    return self.check_metadata(&class, transaction);
                }
                return Ok(());
            }
            Kind::Statement => "is a statement, which can only be revoked, by retiring it",
            Kind::Declaration => "is a declaration, which has no owner",
        };
        Err(Rule::NotTransferable.at("asset.id", why))
    }
}

/// The row of the output that each input spends.
fn spent_rows<'v>(view: &'v View, transaction: &Parsed) -> Result<Vec<&'v OutputRow>, Refusal> {
    let mut rows = Vec::new();
    for spent in spent_outputs(transaction) {
        match unspent_row(view, spent) {
            Ok(row) => rows.push(row),
            // Another writer has changed the record first. The remedy is to read it again, which this refusal says.
            Err(Refusal::DoubleSpend { .. }) if is_revision(transaction) => {
                return Err(records::revision_conflict());
            }
            Err(refusal) => return Err(refusal),
        }
    }
    let mut references: Vec<OutputReference> = spent_outputs(transaction).collect();
    references.sort_unstable();
    if references.windows(2).any(|pair| pair[0] == pair[1]) {
        return Err(Refusal::InputTwice(transaction.id()));
    }
    Ok(rows)
}

/// Checks that the spent `rows` are of the transaction's asset, and have as many shares as its outputs.
fn check_amounts(transaction: &Parsed, rows: &[&OutputRow]) -> Result<(), Refusal> {
    if rows.windows(2).any(|pair| pair[0].asset != pair[1].asset) {
        return Err(Refusal::AssetsMixed);
    }
    if rows.first().is_some_and(|row| row.asset != transaction.asset()) {
        return Err(Refusal::AssetMismatch);
    }
    // At most 256 amounts of 64 bits are added, so 128 bits suffice.
    let inputs: u128 = rows.iter().map(|row| u128::from(row.amount)).sum();
    let outputs: u128 = transaction.outputs().iter().map(|output| u128::from(output.amount)).sum();
    if inputs != outputs {
        return Err(Refusal::AmountMismatch { inputs, outputs });
    }
    Ok(())
}

/// Whether these are the listed owners of an output; in protocol 1 also in their order.
fn are_owners(named: &[PublicKey], row: &OutputRow, electorate: &Electorate) -> bool {
    let sorted = |keys: &[PublicKey]| {
        let mut keys = keys.to_vec();
        keys.sort_unstable();
        keys
    };
    *named == *row.owners || (!electorate.is_protocol_1() && sorted(named) == sorted(&row.owners))
}

fn unspent_row(view: &View, spent: OutputReference) -> Result<&OutputRow, Refusal> {
    if !view.is_committed(&spent.transaction) {
        return Err(Refusal::InputUnknown(spent.transaction));
    }
    match view.output(&spent) {
        OutputState::Unspent(row) => Ok(row),
        // A transaction that retires or moves its output is recorded as the spender.
        OutputState::Spent(by) if *by == spent.transaction => {
            let why = format_args!(
                "has output {} of transaction {by}, which is retired or moved",
                spent.index
            );
            Err(Rule::OutputRetired.at("inputs", why))
        }
        OutputState::Spent(by) if !registry::is_key(&spent) => {
            Err(Refusal::DoubleSpend { spent: spent.transaction, by: *by })
        }
        // The transaction has no output with this index. An entry of the registry looks like a spent output, but is
        // none either. BigchainDB answers this case with an internal error, so the refusal is Cairn's own.
        OutputState::Unknown | OutputState::Spent(_) => {
            Err(Refusal::OutputUnknown { transaction: spent.transaction, index: spent.index })
        }
    }
}
