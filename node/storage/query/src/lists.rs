//! The lists of BigchainDB's API, which have no pages: the transactions of an asset, and the outputs of a key.
//!
//! A list that is cut has more than [`Query::list_max`] entries, or reaches [`ROWS_BYTES_MAX`]. That is how the caller
//! learns that it is incomplete.

use std::{cell::LazyCell, sync::Arc};

use cairn_ledger::{
    block::Place,
    ids::{OutputReference, PublicKey, TransactionId},
    rules::{OutputState, Reads},
    transaction::{Operation, operation_of, parse_stored},
};
use cairn_store::{AssetRange, Located, Spent, StoreError};

use crate::{At, Query, ROWS_BYTES_MAX, Transactions, unreadable};

impl Query {
    /// Committed transactions of an asset in chain order; optionally only those of one operation, or
    /// only the newest. As in BigchainDB, the id of a transaction that created no asset returns that
    /// transaction. A VOTE on an asset that is no election counts as a TRANSFER. The list is complete
    /// unless it exceeds [`crate::LIST_MAX`] or reaches [`ROWS_BYTES_MAX`].
    pub fn transactions_of(
        &self,
        asset: &TransactionId,
        operation: Option<Operation>,
        only_newest: bool,
    ) -> Result<At<Transactions>, StoreError> {
        self.read_at_tip(|| match operation {
            Some(operation) => self.transactions_with_operation(asset, operation, only_newest),
            None => self.transactions_with_any_operation(asset, only_newest),
        })
    }

    /// Outputs with `owner` among their public keys, in chain order: all, or one more than
    /// [`crate::LIST_MAX`]. A locked output is left out, because its keys are those of the receiver on another ledger.
    pub fn outputs_of(
        &self,
        owner: &PublicKey,
        spent: Spent,
    ) -> Result<At<Vec<OutputReference>>, StoreError> {
        self.read_at_tip(|| {
            let outputs = self.store.outputs_of(owner, spent, self.list_max + 1)?;
            // Locked outputs are removed only if there can be any: they count as spent, and only a ledger with a link
            // has them. Nothing is removed from a list that is cut, because its length shows the caller that it is.
            let is_cut = outputs.len() > self.list_max;
            if is_cut || matches!(spent, Spent::No) || !self.is_linked()? {
                return Ok(outputs);
            }
            self.remove_locked(outputs)
        })
    }

    fn transactions_with_any_operation(
        &self,
        asset: &TransactionId,
        only_newest: bool,
    ) -> Result<Transactions, StoreError> {
        let mut places: Vec<Place> = if only_newest {
            self.store.last_transaction_of(asset)?.into_iter().collect()
        } else {
            self.store.transactions_of(asset, self.list_max + 1)?
        };
        // The transaction with this id belongs to the answer even if it created no asset.
        if places.is_empty()
            && let Some(Located::Committed(place)) = self.store.locate(asset)?
        {
            places.push(place);
        }
        self.read_bodies(&places, |_| true)
    }

    fn transactions_with_operation(
        &self,
        asset: &TransactionId,
        operation: Operation,
        only_newest: bool,
    ) -> Result<Transactions, StoreError> {
        let is_election = LazyCell::new(|| self.is_election(asset));
        let is_wanted = |bytes: &[u8]| match operation_of(bytes) {
            Some(Operation::Vote) if operation == Operation::Transfer => !*is_election,
            actual => actual == Some(operation),
        };
        if only_newest && let Some(place) = self.store.last_transaction_of(asset)? {
            let newest = self.body_of(place)?;
            if is_wanted(&newest) {
                return Ok(vec![newest]);
            }
        }
        // Further issues, arrivals and refunds are CREATEs too.
        let may_have_later_creates = self.is_reissuable(*asset)? || self.is_linked()?;
        if may_have_later_creates {
            return self.search_all_transactions(asset, is_wanted, only_newest);
        }
        let mut places = self.candidates_for_operation(asset, operation)?;
        if !only_newest {
            return self.read_bodies(&places, is_wanted);
        }
        places.reverse();
        Ok(self.find_body(&places, is_wanted)?.into_iter().collect())
    }

    /// Whether an asset is an election. It is false if the asset's first transaction cannot be read: its VOTEs then
    /// count as TRANSFERs, so that no change of an owner is missed.
    fn is_election(&self, asset: &TransactionId) -> bool {
        let Ok(At { found: Some(first), .. }) = self.transaction(asset) else { return false };
        matches!(
            operation_of(&first),
            Some(Operation::ValidatorElection | Operation::ChainMigrationElection)
        )
    }

    /// The wanted transactions of an asset whose CREATEs may be anywhere among its transfers. If the asset has
    /// too many to search them, the list is not filtered, so that it exceeds a limit and shows that it is cut.
    fn search_all_transactions(
        &self,
        asset: &TransactionId,
        is_wanted: impl Fn(&[u8]) -> bool,
        only_newest: bool,
    ) -> Result<Transactions, StoreError> {
        let range = AssetRange {
            to: self.height(),
            newest_first: only_newest,
            after: None,
            most: self.list_max + 1,
        };
        let places = self.store.transactions_along(asset, &range)?;
        if only_newest && let Some(newest) = self.find_body(&places, &is_wanted)? {
            return Ok(vec![newest]);
        }
        if places.len() > self.list_max {
            self.read_bodies(&places, |_| true)
        } else if only_newest {
            Ok(Vec::new())
        } else {
            self.read_bodies(&places, is_wanted)
        }
    }

    /// The places of the transactions that may have an operation, for an asset with a single CREATE.
    fn candidates_for_operation(
        &self,
        asset: &TransactionId,
        operation: Operation,
    ) -> Result<Vec<Place>, StoreError> {
        if !operation.makes_asset() {
            // One more than usual, because the CREATE is among them.
            return self.store.transactions_of(asset, self.list_max + 2);
        }
        // The transaction that creates an asset has the asset's id.
        Ok(match self.store.locate(asset)? {
            Some(Located::Committed(place)) => vec![place],
            Some(Located::Refused(_)) | None => Vec::new(),
        })
    }

    /// The wanted transactions at these places, up to [`ROWS_BYTES_MAX`].
    fn read_bodies(
        &self,
        places: &[Place],
        is_wanted: impl Fn(&[u8]) -> bool,
    ) -> Result<Transactions, StoreError> {
        let bodies = self.bodies_of(places);
        let wanted_or_failed = bodies.filter(|body| match body {
            Ok(bytes) => is_wanted(bytes),
            Err(_) => true,
        });
        take_bytes(ROWS_BYTES_MAX, wanted_or_failed)
    }

    /// The first wanted transaction at these places.
    fn find_body(
        &self,
        places: &[Place],
        is_wanted: impl Fn(&[u8]) -> bool,
    ) -> Result<Option<Arc<[u8]>>, StoreError> {
        for place in places {
            let body = self.body_of(*place)?;
            if is_wanted(&body) {
                return Ok(Some(body));
            }
        }
        Ok(None)
    }

    fn remove_locked(
        &self,
        outputs: Vec<OutputReference>,
    ) -> Result<Vec<OutputReference>, StoreError> {
        let reads = Reads { transactions: Vec::new(), outputs };
        let view = self.store.view(&reads)?;
        let mut kept = Vec::new();
        for output in reads.outputs {
            // Only locks and retirements spend their own outputs, so few transactions are read.
            let is_withdrawn =
                view.outputs.get(&output) == Some(&OutputState::Spent(output.transaction));
            if !is_withdrawn || !self.is_locked(output)? {
                kept.push(output);
            }
        }
        Ok(kept)
    }

    /// Whether the transaction of an output moves it to another ledger.
    fn is_locked(&self, output: OutputReference) -> Result<bool, StoreError> {
        let Some(Located::Committed(place)) = self.store.locate(&output.transaction)? else {
            return Ok(false);
        };
        let parsed = parse_stored(self.body_of(place)?).map_err(|why| unreadable(place, why))?;
        Ok(parsed.locked() == Some(output))
    }
}

/// The first transactions, up to and including the one that reaches the limit.
fn take_bytes(
    bytes_max: usize,
    bodies: impl Iterator<Item = Result<Arc<[u8]>, StoreError>>,
) -> Result<Transactions, StoreError> {
    let mut taken = Vec::new();
    let mut bytes = 0;
    for body in bodies {
        let body = body?;
        bytes += body.len();
        taken.push(body);
        if bytes >= bytes_max {
            break;
        }
    }
    Ok(taken)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_are_limited_in_bytes() {
        let four = |_| Ok(Arc::from(&b"four"[..]));
        for (most, taken) in [(0, 1), (3, 1), (4, 1), (5, 2), (8, 2), (9, 3), (100, 3)] {
            assert_eq!(take_bytes(most, (0..3).map(four)).unwrap().len(), taken, "{most}");
        }
    }
}
