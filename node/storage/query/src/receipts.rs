//! Receipts, and the trust file that verifies them.
//!
//! A *receipt* proves offline that a block has committed or refused a transaction. A *trust file* names the validators
//! that the verifier begins with: those of the genesis, or those after a later block, its *checkpoint*. A receipt
//! includes the changes of the validators since then.

use std::sync::Arc;

use cairn_ledger::{
    block::Place,
    ids::{Height, TransactionId},
    trust::{Checkpoint, Trust},
};
use cairn_store::Located;

use super::{At, Query, StoreError, missing_at};

impl Query {
    /// The receipt of a decided transaction, as the text of its file.
    pub fn receipt(&self, id: &TransactionId) -> Result<At<Option<String>>, StoreError> {
        // A trust file without a checkpoint begins at the genesis.
        self.receipt_from(Height(0), id)
    }

    /// The receipt of a decided transaction, for a trust file with a checkpoint at this height.
    pub fn receipt_from(
        &self,
        checkpoint: Height,
        id: &TransactionId,
    ) -> Result<At<Option<String>>, StoreError> {
        self.read_at_tip(|| {
            let Some(located) = self.store.locate(id)? else { return Ok(None) };
            let (Located::Committed(place) | Located::Refused(place)) = located;
            let receipt = self.receipt_at(checkpoint, place)?.ok_or_else(|| missing_at(place))?;
            Ok(Some(receipt))
        })
    }

    /// The receipt of a place in a block. It also reaches a refused duplicate, whose id leads to the place of the first
    /// copy.
    pub fn receipt_at(
        &self,
        checkpoint: Height,
        place: Place,
    ) -> Result<Option<String>, StoreError> {
        let Some(proof) = self.block_proof(place.height)? else { return Ok(None) };
        let Some(transaction) = self.store.transaction(place)? else { return Ok(None) };
        let history = self.history();
        let changes = history.changes_between(checkpoint, place.height);
        let receipt =
            proof.receipt_for(place.index, transaction, history.at(place.height), changes);
        Ok(receipt.map(|receipt| receipt.to_json()))
    }

    /// The trust file that names the recoveries of this chain.
    pub fn trust(&self) -> Trust {
        let mut trust = Trust::of(Arc::clone(&self.genesis));
        for recovery in self.history().tip().recoveries() {
            trust.add_recovery(*recovery).expect("a chain has one block at a height");
        }
        trust
    }

    /// The trust file of [`Self::trust`] with a checkpoint; `None` without a block at that height.
    pub fn trust_with_checkpoint(&self, checkpoint: Height) -> Result<Option<Trust>, StoreError> {
        let Some(header) = self.header(checkpoint)? else { return Ok(None) };
        let validators = Arc::clone(self.history().at(checkpoint.next()));
        let mut trust = self.trust();
        let block = header.reference();
        trust.set_checkpoint(Checkpoint { block, validators }).expect("it is of the same chain");
        Ok(Some(trust))
    }
}
