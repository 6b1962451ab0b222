//! Reads that a node answers although it has pruned the blocks.

use std::{collections::HashSet, sync::Arc};

use cairn_api_types::{DecisionTime, Output, OutputEscrow, Reference};
use cairn_ledger::{
    block::Place,
    condition::Condition,
    execution::Outcome,
    ids::{Height, OutputReference, PublicKey, TransactionId},
    registry::Kind,
    rules::{OutputRow, OutputState, Reads},
    transaction::parse_all_stored,
};
use serde_json::{Value, json, value::to_raw_value};

use crate::{At, Query, Spent, StoreError, missing_at};

/// How often the outputs of a key are read while blocks keep spending them.
const ATTEMPTS: usize = 16;

/// So many blocks are searched for the inputs of a key.
const SEARCHED_BLOCKS_MAX: u64 = 16;

/// Unspent outputs with their rows of the state, in chain order.
pub type StateOutputs = Vec<(OutputReference, OutputRow)>;

impl Query {
    /// The height up to which the blocks are gone; 0 if none is.
    pub fn pruned_to(&self) -> Height {
        self.store.pruned_to()
    }

    /// The height up to which the blocks are not in the node's own store. It may read them from a backup.
    pub fn dropped_to(&self) -> Height {
        self.store.dropped_to()
    }

    /// The unspent outputs of a key, and perhaps some of later blocks at the end. `None` if there are more than
    /// [`Query::list_max`].
    pub fn unspent_rows(&self, owner: &PublicKey) -> Result<At<Option<StateOutputs>>, StoreError> {
        let list = || self.store.outputs_of(owner, Spent::No, self.list_max + 1);
        for _ in 0..ATTEMPTS {
            // The list is true at the height between the two reads, if no output was spent meanwhile.
            let (earlier, height, outputs) = (list()?, self.height(), list()?);
            if outputs.len() > self.list_max {
                return Ok(At { height, found: None });
            }
            let reads = Reads { transactions: Vec::new(), outputs };
            let mut view = self.store.view(&reads)?;
            let rows = reads.outputs.iter().map(|output| match view.outputs.remove(output)? {
                OutputState::Unspent(row) => Some((*output, row)),
                OutputState::Spent(_) | OutputState::Unknown => None,
            });
            let found: Option<StateOutputs> = rows.collect();
            if found.is_some() && reads.outputs.starts_with(&earlier) {
                return Ok(At { height, found });
            }
        }
        Err(StoreError::Unreachable("the outputs of this key changed during every read".to_owned()))
    }

    /// Whether a block after one height and up to another may have spent an output of a key. An input names all owners
    /// of its output, but of an escrow only one. If an authority signs it, the term `authority` names them.
    pub fn may_have_spent(
        &self,
        owner: &PublicKey,
        after: Height,
        to: Height,
    ) -> Result<bool, StoreError> {
        if to.0.saturating_sub(after.0) > SEARCHED_BLOCKS_MAX {
            return Ok(true);
        }
        for height in (after.0 + 1..=to.0).map(Height) {
            let block = self.block_to_copy(height)?;
            let entries = block.body.iter().zip(&block.outcomes);
            let committed = entries.filter(|(_, outcome)| **outcome == Outcome::Committed);
            for parsed in parse_all_stored(&Vec::from_iter(committed.map(|it| Arc::clone(it.0)))) {
                let Ok(parsed) = parsed else { return Ok(true) };
                let act = parsed.register_terms().and_then(|it| it.authority.as_ref());
                for input in parsed.inputs() {
                    let Some(output) = input.spends else { continue };
                    if act.map_or(&input.owners_before[..], |it| &it.from).contains(owner)
                        || self.in_registry(|registry, view| registry.lock(view, output))?.is_some()
                    {
                        return Ok(true);
                    }
                }
            }
        }
        Ok(false)
    }

    /// The statements and declarations among the assets of some outputs.
    pub fn without_shares(
        &self,
        outputs: &StateOutputs,
    ) -> Result<HashSet<TransactionId>, StoreError> {
        let mut assets: HashSet<_> = outputs.iter().map(|(_, row)| row.asset).collect();
        self.in_registry(|registry, view| {
            assets.retain(|it| {
                matches!(registry.kind(view, *it), Kind::Statement | Kind::Declaration)
            });
        })?;
        Ok(assets)
    }

    /// An unspent output of a pruned transaction, as far as the state describes it.
    pub fn pruned_output(
        &self,
        (at, row): &(OutputReference, OutputRow),
        place: Place,
    ) -> Result<Output, StoreError> {
        let lock = self.in_registry(|registry, view| registry.lock(view, *at))?;
        let escrow = lock.and_then(|lock| {
            let (receiver, sender) =
                (row.owners.get(lock.receiver)?, row.owners.get(1 - lock.receiver)?);
            Some(OutputEscrow { receiver: *receiver, sender: *sender, until_ms: lock.until })
        });
        let condition = json!({ "details": details(row), "uri": row.condition.uri() });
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

/// The state has only the fingerprint of a condition. It identifies one key, or a threshold of the owners.
fn details(row: &OutputRow) -> Option<Value> {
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
