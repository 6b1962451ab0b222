//! Filters that select the events of a stream.

use cairn_ledger::{
    ids::{PublicKey, TransactionId},
    transaction::Operation,
};

use super::events::TransactionFields;

/// Selects events. A non-empty list matches if one of its values does; all non-empty lists must
/// match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Filter {
    /// Whether transactions are selected at all.
    pub transactions: bool,
    /// Whether blocks are selected. Their events follow those of their transactions.
    pub blocks: bool,
    /// Whether refused transactions are selected too.
    pub refused: bool,
    /// Only transactions of these assets.
    pub assets: Vec<TransactionId>,
    /// Only transactions with one of these operations.
    pub operations: Vec<Operation>,
    /// Only transactions with one of these keys in inputs or outputs.
    pub owners: Vec<PublicKey>,
}

impl Default for Filter {
    fn default() -> Self {
        Self {
            transactions: true,
            blocks: true,
            refused: false,
            assets: Vec::new(),
            operations: Vec::new(),
            owners: Vec::new(),
        }
    }
}

impl Filter {
    /// Selects committed transactions only, as BigchainDB's stream does.
    pub fn committed() -> Self {
        Self { blocks: false, ..Self::default() }
    }

    /// Whether a transaction is selected.
    pub(super) fn selects(&self, fields: &TransactionFields) -> bool {
        let Self { transactions, blocks: _, refused, assets, operations, owners } = self;
        *transactions
            && (fields.committed || *refused)
            && (assets.is_empty() || fields.asset.is_some_and(|asset| assets.contains(&asset)))
            && (operations.is_empty()
                || fields.operation.is_some_and(|operation| operations.contains(&operation)))
            && (owners.is_empty() || fields.owners.iter().any(|owner| owners.contains(owner)))
    }
}
