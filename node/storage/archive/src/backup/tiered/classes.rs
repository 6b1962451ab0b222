//! Keeps the declarations of classes, because clients read one before each new asset. No erasure can cover them.
//!
//! They are rows of the table in `all-erasures`, which is filled from all blocks and belongs to one branch:
//!
//! | key | value |
//! |---|---|
//! | `c` ‖ slot | the transaction |

use std::sync::Arc;

use cairn_ledger::{
    block::{Block, Place},
    execution::Outcome,
    transaction::{Declaration, parse_stored},
};
use cairn_store::erasure_table::{ErasureTable, Slot, slot_key};

/// Keeps those among some transactions of a verified block.
pub(super) fn keep(table: &ErasureTable, block: &Block, indexes: impl Iterator<Item = u32>) {
    for index in indexes {
        let transaction = block.body.get(index as usize).zip(block.outcomes.get(index as usize));
        if let Some((bytes, Outcome::Committed)) = transaction
            && declares_class(bytes)
        {
            table.rows().put(key_of(Place { height: block.header.height, index }), bytes.to_vec());
        }
    }
}

/// The declaration at a place, if it is kept and can be read.
pub(super) fn get(table: &ErasureTable, place: Place) -> Option<Arc<[u8]>> {
    table.rows().get(&key_of(place)).ok()?.map(Arc::from)
}

/// It misses one that spells this word with escapes, which is then read from the backup.
fn declares_class(bytes: &Arc<[u8]>) -> bool {
    let parse = || parse_stored(Arc::clone(bytes));
    str::from_utf8(bytes).is_ok_and(|text| text.contains("\"declares\""))
        && parse().is_ok_and(|it| matches!(it.declaration(), Some(Declaration::Class(_))))
}

fn key_of(Place { height, index }: Place) -> Vec<u8> {
    slot_key(b'c', Slot { height, index })
}
