//! Deletes the slots that protocols 1 and 2 have left, which have whole transactions. The writer does that
//! after a minute, but a chain may have no writer any more.

use std::sync::Arc;

use cairn_ledger::ids::ChainId;
use cairn_tikv::{CallError, Write};

use super::{
    keys::LogKeys,
    retention::raise_floor,
    slot::{self, Slot},
};
use crate::{Batch, NUMBER_MAX};

/// The number of slots per read.
const SLOTS_PER_READ: u32 = 16;
/// The reference to a batch is shorter, and every transaction is longer.
const REFERENCE_BYTES_MAX: usize = 64;

/// Deletes the slots with transactions before the first slot with references, and the damaged slots among them.
pub(super) async fn delete_transactions(
    keys: &dyn LogKeys,
    chain: &ChainId,
) -> Result<(), CallError> {
    let mut from = slot::key(0);
    loop {
        let page = keys.scan(from, slot::key(NUMBER_MAX), SLOTS_PER_READ).await?;
        let Some((last, _)) = page.last() else { return Ok(()) };
        from = [&last[..], &[0]].concat();
        for (key, value) in page {
            let slot =
                slot::position(&key).and_then(|first| Slot::decode(chain, first, value).ok());
            match slot {
                Some(slot) if slot.batches.is_empty() => continue,
                Some(slot) if has_only_references(&slot) => return Ok(()),
                Some(slot) => raise_floor(keys, slot.last()).await?,
                None => {}
            }
            keys.write(vec![Write::Delete(key)]).await?;
        }
    }
}

fn has_only_references(slot: &Slot) -> bool {
    let is_reference = |transaction: &Arc<[u8]>| transaction.len() <= REFERENCE_BYTES_MAX;
    slot.batches.iter().all(|bytes| {
        Batch::decode(bytes).is_ok_and(|batch| batch.transactions.iter().all(is_reference))
    })
}
