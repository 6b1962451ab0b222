//! Filters that select the events of a stream.

use cairn_ledger::{
    ids::{PublicKey, TransactionId},
    transaction::Operation,
};

use super::fields::TransactionFields;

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
    /// Only transactions of these assets, and their freezes and handovers.
    pub assets: Vec<TransactionId>,
    /// Only transactions with one of these operations.
    pub operations: Vec<Operation>,
    /// Only transactions with one of these keys in inputs or outputs, or as the former owner in an act of an authority,
    /// the subject of a freeze, or the next custodian.
    pub owners: Vec<PublicKey>,
    /// Only committed transactions of assets of these classes, and the freezes and handovers within them.
    pub classes: Vec<String>,
    /// Only committed transactions of assets that one of these keys has issued.
    pub issuers: Vec<PublicKey>,
    /// The optional fields that the reader has asked for.
    pub details: Details,
}

/// The optional fields of a transaction's event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Details {
    /// The class and the issuers of its asset.
    pub asset: bool,
    /// The transaction itself.
    pub transaction: bool,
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
            classes: Vec::new(),
            issuers: Vec::new(),
            details: Details::default(),
        }
    }
}

impl Filter {
    /// Selects committed transactions only, as BigchainDB's stream does.
    pub fn committed() -> Self {
        Self { blocks: false, ..Self::default() }
    }

    /// The requested fields, and those that selecting needs.
    pub fn needed_details(&self) -> Details {
        let asset = self.details.asset || !self.classes.is_empty() || !self.issuers.is_empty();
        Details { asset, ..self.details }
    }

    /// Whether a transaction is selected.
    pub fn selects(&self, fields: &TransactionFields) -> bool {
        let class = fields.origin.as_ref().and_then(|origin| origin.class.as_ref());
        let classes = [class.map(|class| &class.name), fields.class_about.as_ref()];
        let assets = [fields.asset, fields.asset_about()];
        let issuers = fields.origin.iter().flat_map(|origin| &origin.issuers);
        self.transactions
            && (fields.is_committed || self.refused)
            && allows(&self.assets, assets.iter().flatten())
            && allows(&self.operations, fields.operation.iter())
            && allows(&self.owners, fields.owners.iter())
            && allows(&self.classes, classes.into_iter().flatten())
            && allows(&self.issuers, issuers)
    }
}

/// Whether a list of the filter is empty, or contains one of the transaction's values.
fn allows<'v, T: PartialEq + 'v>(list: &[T], mut values: impl Iterator<Item = &'v T>) -> bool {
    list.is_empty() || values.any(|value| list.contains(value))
}
