//! Reads parts of the log: the last slots from memory, older ones from TiKV. Every slot is checked.

use std::sync::Arc;

use cairn_ledger::ids::Position;

use super::{
    Inner, retention,
    slot::{self, Slot},
};
use crate::{Batch, Ordered, ReadError};

/// The maximum number of slots per read.
const FETCH: u32 = 8;

impl Inner {
    pub(super) async fn read(
        &self,
        after: Position,
        most_bytes: usize,
    ) -> Result<Vec<Ordered>, ReadError> {
        let released = self.view.released();
        if after.0 < released {
            return Err(ReadError::Released(Position(released)));
        }
        let end = self.view.end().borrow().0;
        if after.0 >= end {
            // No more slots can follow until the damage was repaired.
            return self.view.alarm().map_or_else(|| Ok(Vec::new()), |it| Err(unreadable(it)));
        }
        let mut next = after.0 + 1;
        let mut bytes = 0_usize;
        let mut taken = Vec::new();
        while next <= end {
            let slot = match self.slot_of(next, end).await {
                Ok(slot) => slot,
                Err(_) if !taken.is_empty() => break,
                Err(error) => return Err(error),
            };
            for (position, batch) in (slot.first..).zip(&slot.batches) {
                if position < next {
                    continue;
                }
                bytes = bytes.saturating_add(batch.len());
                if bytes > most_bytes && !taken.is_empty() {
                    return Ok(taken);
                }
                // All validators treat an invalid batch as an empty one.
                let batch = Batch::decode(batch).unwrap_or_default();
                taken.push(Ordered { position: Position(position), batch });
            }
            next = slot.last() + 1;
        }
        Ok(taken)
    }

    /// The slot with a position.
    async fn slot_of(&self, position: u64, end: u64) -> Result<Arc<Slot>, ReadError> {
        if let Some(slot) = self.view.find(position) {
            return Ok(slot);
        }
        let from = slot::key(position);
        let to = slot::key(end + 1);
        let scanned = self.record_result(self.keys.scan(from.clone(), to, FETCH).await);
        let mut pairs = scanned.map_err(unreadable)?;
        // Readers usually continue at the beginning of a slot. Otherwise the slot begins earlier.
        if pairs.first().is_none_or(|(key, _)| *key != from) {
            let last = self.record_result(self.keys.last(slot::key(0), from).await);
            pairs = last.map_err(unreadable)?.into_iter().collect();
        }
        let mut slots: Vec<Arc<Slot>> = Vec::new();
        let mut expected = None;
        for (key, value) in pairs {
            let first = slot::position(&key).filter(|it| expected.is_none_or(|next| next == *it));
            let Some(first) = first else { break };
            match Slot::decode(self.chain(), first, value) {
                Ok(slot) => {
                    expected = Some(slot.last() + 1);
                    slots.push(Arc::new(slot));
                }
                Err(_) if !slots.is_empty() => break,
                Err(error) => return Err(self.missing(position, &damaged(first, &error)).await),
            }
        }
        let found = slots.first().filter(|it| it.first <= position && position <= it.last());
        let Some(found) = found.cloned() else {
            return Err(self.missing(position, &gone(position)).await);
        };
        self.view.keep_reread(slots);
        Ok(found)
    }

    /// Why a position cannot be read: it was deleted regularly, or the log was damaged.
    async fn missing(&self, position: u64, why: &str) -> ReadError {
        match self.record_result(retention::floor(&*self.keys).await) {
            Ok(floor) if floor >= position => ReadError::Released(Position(floor)),
            Ok(_) => {
                tracing::error!(target: "cairn_node::order::tikv::read", alarm = why, "the log in TiKV is not what was written");
                if self.is_independent {
                    ReadError::Released(*self.view.end().borrow())
                } else {
                    unreadable(why)
                }
            }
            Err(error) => unreadable(error),
        }
    }
}

/// The message for an invalid slot.
pub(super) fn damaged(first: u64, why: &dyn std::fmt::Display) -> String {
    format!("TiKV key log/s {first} was changed: {why}")
}

/// The message for a missing slot.
pub(super) fn gone(position: u64) -> String {
    format!("the TiKV key of the slot log/s {position} is gone")
}

fn unreadable(why: impl std::fmt::Display) -> ReadError {
    ReadError::Unavailable(why.to_string())
}
