//! Reads that a node answers although it has pruned the blocks.

use std::{collections::HashSet, sync::Arc};

use cairn_api_types::{DecisionTime, Output, OutputEscrow, Reference};
use cairn_ledger::{
    block::Place,
    condition::Condition,
    ids::{Height, PublicKey, TransactionId},
    registry::Kind,
    rules::OutputRow,
};
use serde_json::{Value, json, value::to_raw_value};

use crate::{Query, StoreError, UnspentOutput, missing_at};

impl Query {
    /// The height up to which the blocks are gone; 0 if none is.
    pub fn pruned_to(&self) -> Height {
        self.store.pruned_to()
    }

    /// The height up to which the blocks are not in the node's own store. It may read them from a backup.
    pub fn dropped_to(&self) -> Height {
        self.store.dropped_to()
    }

    /// The statements and declarations among the assets of some outputs.
    pub fn assets_without_shares(
        &self,
        outputs: &[UnspentOutput],
    ) -> Result<HashSet<TransactionId>, StoreError> {
        let mut assets: HashSet<_> = outputs.iter().map(|it| it.row.asset).collect();
        self.in_registry(|registry, view| {
            assets.retain(|it| {
                matches!(registry.kind(view, *it), Kind::Statement | Kind::Declaration)
            });
        })?;
        Ok(assets)
    }

    /// The escrow that an unspent output is in.
    pub fn escrow_of(&self, output: &UnspentOutput) -> Result<Option<OutputEscrow>, StoreError> {
        let owners = &output.row.owners;
        if owners.len() < 2 {
            return Ok(None);
        }
        let lock = self.in_registry(|registry, view| registry.lock(view, output.at))?;
        Ok(lock.and_then(|lock| {
            let receiver = owners.get(lock.receiver)?;
            let sender = owners.get(1 - lock.receiver)?;
            Some(OutputEscrow { receiver: *receiver, sender: *sender, until_ms: lock.until })
        }))
    }

    /// An unspent output of a pruned transaction, as far as the state describes it.
    pub fn pruned_output(&self, output: &UnspentOutput) -> Result<Output, StoreError> {
        let UnspentOutput { place, at, row } = output;
        let escrow = self.escrow_of(output)?;
        let condition = json!({ "details": condition_details(row), "uri": row.condition.uri() });
        Ok(Output {
            output: Reference { transaction_id: at.transaction, output_index: at.index },
            asset_id: row.asset,
            home: self.home_of(row.asset)?,
            amount: row.amount.to_string(),
            public_keys: row.owners.iter().map(ToString::to_string).collect(),
            condition: to_raw_value(&condition).expect("a value is JSON"),
            metadata: None,
            created: DecisionTime { height: place.height, index: place.index, time_ms: 0 },
            spent_by: None,
            retired: false,
            moved_to: None,
            escrow,
            asset: None,
            pruned: true,
            erased: None,
        })
    }

    /// An open election from the copy of its pruned block, because a vote is made from it. Otherwise the error.
    pub(crate) fn open_election(
        &self,
        id: &TransactionId,
        place: Place,
        error: StoreError,
    ) -> Result<Arc<[u8]>, StoreError> {
        let history = self.history();
        if !history.tip().record().elections().iter().any(|it| it.id == *id) {
            return Err(error);
        }
        let block = history.or_copy(place.height, Err(error))?;
        block
            .and_then(|it| it.body.get(place.index as usize).cloned())
            .ok_or_else(|| missing_at(place))
    }
}

/// The `details` of an output's condition. The state has only its fingerprint, which identifies one key, or a threshold
/// of the owners.
pub fn condition_details(row: &OutputRow) -> Option<Value> {
    let key = |key: &PublicKey| json!({ "public_key": key, "type": "ed25519-sha-256" });
    let is_it = |condition: Condition| {
        condition.check().is_ok() && condition.fingerprint() == row.condition
    };
    if let Some(only) = row.owners.iter().find(|it| is_it(Condition::Ed25519(**it))) {
        return Some(key(only));
    }
    let threshold = (1..).take(row.owners.len()).find(|&threshold| {
        let subconditions = row.owners.iter().copied().map(Condition::Ed25519).collect();
        is_it(Condition::Threshold { threshold, subconditions })
    })?;
    let keys: Vec<_> = row.owners.iter().map(key).collect();
    Some(json!({ "subconditions": keys, "threshold": threshold, "type": "threshold-sha-256" }))
}
