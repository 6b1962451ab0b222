//! Deletes the transactions that protocols 1 and 2 have left in the log, after an upgrade to protocol 3.
//!
//! Up to protocol 2 the [slots](super::slot) hold whole transactions; later slots hold only *references*, the ids of
//! batches. A writer deletes old slots (see [`super::retention`]), but an upgraded chain may not use the log any more,
//! and then has no writer. Its slots would keep copies of erased transactions for ever.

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
/// Tells the two kinds of content apart: no reference is longer than this, and every transaction is.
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
        // The least key after the page.
        from = [&last[..], &[0]].concat();
        for (key, value) in page {
            let slot =
                slot::position(&key).and_then(|first| Slot::decode(chain, first, value).ok());
            match slot {
                // Such a slot does not show which protocol has written it.
                Some(slot) if has_no_content(&slot) => continue,
                Some(slot) if has_only_references(&slot) => return Ok(()),
                Some(slot) => raise_floor(keys, slot.last()).await?,
                // A damaged slot may still hold transactions. Its last position is unknown, so the floor stays.
                None => {}
            }
            keys.write(vec![Write::Delete(key)]).await?;
        }
    }
}

/// Whether a slot is empty, or has only the empty batches with which [`crate::supervision`] probes a writer.
fn has_no_content(slot: &Slot) -> bool {
    slot.batches
        .iter()
        .all(|bytes| Batch::decode(bytes).is_ok_and(|batch| batch.transactions.is_empty()))
}

fn has_only_references(slot: &Slot) -> bool {
    let is_reference = |transaction: &Arc<[u8]>| transaction.len() <= REFERENCE_BYTES_MAX;
    slot.batches.iter().all(|bytes| {
        Batch::decode(bytes).is_ok_and(|batch| batch.transactions.iter().all(is_reference))
    })
}
