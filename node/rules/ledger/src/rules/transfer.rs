//! The rules for spending outputs: double spends, amounts, owners, escrow.

use super::{Checker, OutputRow, OutputState, View, records, spent};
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
        let rows = spent(transaction)
            .map(|spent| unspent(view, spent))
            .collect::<Result<Vec<&OutputRow>, Refusal>>();
        let of_register = transaction.register_terms();
        let rows = match rows {
            Err(Refusal::DoubleSpend { .. })
                if of_register.is_some_and(|it| it.revision.is_some()) =>
            {
                return Err(records::conflict());
            }
            rows => rows?,
        };
        let mut references: Vec<OutputReference> = spent(transaction).collect();
        references.sort_unstable();
        if references.windows(2).any(|pair| pair[0] == pair[1]) {
            return Err(Refusal::InputTwice(transaction.id()));
        }
        if rows.windows(2).any(|pair| pair[0].asset != pair[1].asset) {
            return Err(Refusal::AssetsMixed);
        }
        if rows.first().is_some_and(|row| row.asset != transaction.asset()) {
            return Err(Refusal::AssetMismatch);
        }
        // At most 256 amounts of 64 bits are added, so 128 bits suffice.
        let inputs: u128 = rows.iter().map(|row| u128::from(row.amount)).sum();
        let outputs: u128 =
            transaction.outputs().iter().map(|output| u128::from(output.amount)).sum();
        if inputs != outputs {
            return Err(Refusal::AmountMismatch { inputs, outputs });
        }
        match of_register {
            Some(RegisterTerms { authority: Some(act), .. }) => {
                self.check_act(view, transaction, act, &rows)?
            }
            Some(RegisterTerms { edit: Some(edit), .. }) => {
                self.check_edit(view, transaction, edit, &rows)?
            }
            Some(_) | None => self.check_owners(view, transaction, &rows)?,
        }
        if self.electorate.rules().has_terms() {
            self.check_kind(view, transaction, &rows)?;
            transaction.moved().map_or(Ok(()), |record| self.check_lock(view, transaction, record))
        } else {
            Ok(())
        }
    }

    fn check_owners(
        &mut self,
        view: &View,
        transaction: &Parsed,
        rows: &[&OutputRow],
    ) -> Result<(), Refusal> {
        for (at, (input, row)) in transaction.inputs().iter().zip(rows).enumerate() {
            if input.fulfils != row.condition {
                self.check_escrow(view, at, input, row)?;
            }
        }
        if transaction.strictness() == Strictness::Strict {
            for (at, (input, row)) in transaction.inputs().iter().zip(rows).enumerate() {
                if input.fulfils == row.condition
                    && !are_owners(&input.owners_before, row, self.electorate)
                {
                    return Err(Refusal::InputOwners { input: at });
                }
            }
        }
        Ok(())
    }

    /// Checks an input that does not fulfil the condition of its output: one party of an escrow may sign alone.
    fn check_escrow(
        &mut self,
        view: &View,
        at: usize,
        input: &Input,
        row: &OutputRow,
    ) -> Result<(), Refusal> {
        let signer = row.owners.iter().position(|key| Fingerprint::of_key(key) == input.fulfils);
        let output = input.spends.filter(|_| signer.is_some());
        let lock = output.and_then(|output| self.registry.lock(view, output));
        let (Some(signer), Some(Lock { until, receiver })) = (signer, lock) else {
            return Err(Refusal::ConditionMismatch { input: at });
        };
        if input.owners_before != [row.owners[signer]] {
            return Err(Refusal::InputOwners { input: at });
        }
        let (rule, who) = match (signer == receiver, self.time.expected_ms < until) {
            _ if planted!(EscrowAnyTime) => return Ok(()),
            (true, true) | (false, false) => return Ok(()),
            (true, false) => (Rule::EscrowExpired, "which has passed: only its sender"),
            (false, true) => (Rule::EscrowLocked, "before which only its receiver"),
        };
        let why = format_args!(
            "is in escrow with a deadline ({until} ms since 1970), {who} can spend it"
        );
        Err(rule.at(format_args!("inputs[{at}]"), why))
    }

    fn check_kind(
        &mut self,
        view: &View,
        transaction: &Parsed,
        rows: &[&OutputRow],
    ) -> Result<(), Refusal> {
        let mut kind = self.registry.kind(view, transaction.asset());
        if self.electorate.rules().has_registers()
            && (matches!(kind, Kind::OfClass(_)) || transaction.register_terms().is_some())
            && let Some(obeyed) = self.check_registered_transfer(view, transaction, rows)?
        {
            kind = Kind::OfClass(obeyed);
        }
        let why = match kind {
            Kind::Plain => return Ok(()),
            Kind::OfClass(class) => return self.check_metadata(&class, transaction),
            Kind::Statement if transaction.retired().is_some() => {
                let class = (self.electorate.rules().checks_revocations())
                    .then(|| self.registry.class_of(view, transaction.asset()));
                return class.flatten().map_or(Ok(()), |it| self.check_metadata(&it, transaction));
            }
            Kind::Statement => "is a statement, which can only be revoked, by retiring it",
            Kind::Declaration => "is a declaration, which has no owner",
        };
        Err(Rule::NotTransferable.at("asset.id", why))
    }
}

/// Whether these are the listed owners of an output; in protocol 1 also in their order.
fn are_owners(named: &[PublicKey], row: &OutputRow, electorate: &Electorate) -> bool {
    let sorted = |keys: &[PublicKey]| {
        let mut keys = keys.to_vec();
        keys.sort_unstable();
        keys
    };
    *named == *row.owners || !electorate.is_protocol_1() && sorted(named) == sorted(&row.owners)
}

fn unspent(view: &View, spent: OutputReference) -> Result<&OutputRow, Refusal> {
    if !view.is_committed(&spent.transaction) {
        return Err(Refusal::InputUnknown(spent.transaction));
    }
    match view.output(&spent) {
        OutputState::Unspent(row) => Ok(row),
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
        // BigchainDB answers this case with an internal error.
        OutputState::Unknown | OutputState::Spent(_) => {
            Err(Refusal::OutputUnknown { transaction: spent.transaction, index: spent.index })
        }
    }
}
