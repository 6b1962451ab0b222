//! Validation against the state: which rows a transaction needs, then the checks on these rows.

use std::collections::HashMap;

use crate::{
    condition::Fingerprint,
    election::{self, Electorate},
    ids::{OutputReference, PublicKey, TransactionId},
    json::Strictness,
    refusal::Refusal,
    transaction::{Operation, Parsed, refusal_in_protocol_1, refusal_without_reserved_name},
};

/// An unspent output as the state stores it: the fields that checking a spender needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutputRow {
    /// The asset of which the output holds a share.
    pub asset: TransactionId,
    /// The number of shares.
    pub amount: u64,
    /// The condition that a spender must fulfil.
    pub condition: Fingerprint,
    /// The listed owners. By the strict rules the `owners_before` of a spender must be these.
    pub owners: Box<[PublicKey]>,
}

/// The state of an output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OutputState {
    /// It does not exist, or the transaction that would have created it was refused.
    Unknown,
    /// It can be spent.
    Unspent(OutputRow),
    /// It was spent by this transaction.
    Spent(TransactionId),
}

/// The read set: the keys of all rows that checking some transactions needs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reads {
    /// Transactions whose existence is checked: the own ids, and those that inputs refer to.
    pub transactions: Vec<TransactionId>,
    /// Outputs whose state is needed.
    pub outputs: Vec<OutputReference>,
}

/// The rows of a [`Reads`], all as of one height. Access to a row that was not requested is a bug
/// and panics.
#[derive(Clone, Debug, Default)]
pub struct View {
    /// Whether each transaction is committed.
    pub transactions: HashMap<TransactionId, bool>,
    /// The state of each output.
    pub outputs: HashMap<OutputReference, OutputState>,
}

/// Adds the rows that [`check`] needs for `transaction` to `reads`.
pub fn reads(transaction: &Parsed, electorate: &Electorate, reads: &mut Reads) {
    reads.transactions.push(transaction.id());
    for spent in spent(transaction) {
        reads.transactions.push(spent.transaction);
        reads.outputs.push(spent);
    }
    if let Some(key) = transaction.idempotency_key() {
        reads.outputs.push(key.row());
    }
    if transaction.operation() == Operation::Vote {
        reads.outputs.extend(electorate.ballots(transaction.asset()));
    }
}

fn spent(transaction: &Parsed) -> impl Iterator<Item = OutputReference> + '_ {
    transaction.inputs().iter().filter_map(|input| input.spends)
}

impl View {
    fn is_committed(&self, id: &TransactionId) -> bool {
        *self.transactions.get(id).unwrap_or_else(|| panic!("the row of {id:?} was not requested"))
    }

    pub(crate) fn output(&self, at: &OutputReference) -> &OutputState {
        self.outputs.get(at).unwrap_or_else(|| panic!("the row of {at:?} was not requested"))
    }
}

/// The refusal of bytes whose parsing or signatures failed with `refusal`, by the protocol in force.
pub fn refusal_of(bytes: &[u8], refusal: Refusal, electorate: &Electorate) -> Refusal {
    refusal_in_earlier_protocol(bytes, electorate).unwrap_or(refusal)
}

/// The refusal by the protocol in force, where the parser has the rules of a later one.
fn refusal_in_earlier_protocol(bytes: &[u8], electorate: &Electorate) -> Option<Refusal> {
    if electorate.rules().has_idempotency_keys() {
        return None;
    }
    let in_protocol_1 = electorate.is_protocol_1().then(|| refusal_in_protocol_1(bytes)).flatten();
    in_protocol_1.or_else(|| refusal_without_reserved_name(bytes))
}

/// Checks one transaction against the state. `electorate` has the validators and the protocol.
///
/// First come the checks of BigchainDB, in its order and with its texts, then those that Cairn
/// adds. The caller verifies the signatures, and reports an invalid one only when this check
/// passes. For elections BigchainDB reports it earlier, and so does this function.
///
/// # Panics
/// When `view` lacks a row that [`reads`] adds.
pub fn check(view: &View, transaction: &Parsed, electorate: &Electorate) -> Result<(), Refusal> {
    let key = transaction.idempotency_key();
    if (key.is_some() || transaction.needs_protocol_2 && electorate.is_protocol_1())
        && let Some(refusal) = refusal_in_earlier_protocol(transaction.bytes(), electorate)
    {
        return Err(refusal);
    }
    if view.is_committed(&transaction.id()) {
        return Err(Refusal::Duplicate(transaction.id()));
    }
    #[cfg(feature = "planted-bugs")]
    let key = key.filter(|_| !crate::federation::plants::Plant::KeyUsedTwice.is_planted());
    // Before the inputs: a retry learns that the payment is made, not that it has to choose again.
    if let Some(OutputState::Spent(by)) = key.map(|key| view.output(&key.row())) {
        return Err(Refusal::IdempotencyKeyUsed(*by));
    }
    match transaction.operation() {
        Operation::Create => Ok(()),
        Operation::Transfer => check_transfer(view, transaction, electorate),
        Operation::ValidatorElection | Operation::ChainMigrationElection => {
            election::check_election(electorate, transaction)
        }
        Operation::Vote => {
            check_transfer(view, transaction, electorate)?;
            election::check_vote(electorate, view, transaction)
        }
    }
}

fn check_transfer(
    view: &View,
    transaction: &Parsed,
    electorate: &Electorate,
) -> Result<(), Refusal> {
    let rows = spent(transaction)
        .map(|spent| unspent(view, spent))
        .collect::<Result<Vec<&OutputRow>, Refusal>>()?;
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
    let outputs: u128 = transaction.outputs().iter().map(|output| u128::from(output.amount)).sum();
    if inputs != outputs {
        return Err(Refusal::AmountMismatch { inputs, outputs });
    }
    for (at, (input, row)) in transaction.inputs().iter().zip(&rows).enumerate() {
        if input.fulfils != row.condition {
            return Err(Refusal::ConditionMismatch { input: at });
        }
    }
    if transaction.strictness() == Strictness::Strict {
        for (at, (input, row)) in transaction.inputs().iter().zip(&rows).enumerate() {
            if !are_owners(&input.owners_before, row, electorate) {
                return Err(Refusal::InputOwners { input: at });
            }
        }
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
    *named == *row.owners || !electorate.is_protocol_1() && sorted(named) == sorted(&row.owners)
}

fn unspent(view: &View, spent: OutputReference) -> Result<&OutputRow, Refusal> {
    if !view.is_committed(&spent.transaction) {
        return Err(Refusal::InputUnknown(spent.transaction));
    }
    match view.output(&spent) {
        OutputState::Unspent(row) => Ok(row),
        OutputState::Spent(by) => Err(Refusal::DoubleSpend { spent: spent.transaction, by: *by }),
        // BigchainDB answers this case with an internal error.
        OutputState::Unknown => {
            Err(Refusal::OutputUnknown { transaction: spent.transaction, index: spent.index })
        }
    }
}
