//! Deletes old slots. The mark of each validator is the position up to which its blocks contain the
//! log. The writer deletes what all validators have and, when much is retained, what more than two
//! thirds have: the others fetch blocks from their peers. The floor is the position up to which
//! slots were deleted.
//!
//! An independent log has no marks, because validators with another order would never move theirs. Its
//! writer deletes what it has read itself.

use std::{collections::VecDeque, sync::Arc};

use cairn_tikv::{CallError, Write};
use tokio::time::Instant;

use super::{Inner, keys::Keys, slot};
use cairn_mesh::Peer;

/// The key with the position up to which slots may have been deleted. It is increased before the
/// deletion.
pub(super) const FLOOR: &[u8] = b"floor";
/// The maximum number of slots per deletion.
const DELETED: u32 = 256;

/// An idle writer reads the positions of the others only once in this number of rounds.
const SELDOM: u32 = 10;

/// The key with the released position of a validator.
fn mark(peer: Peer) -> Vec<u8> {
    let mut key = b"m".to_vec();
    key.extend(peer.to_be_bytes());
    key
}

/// Decodes a position. An invalid one counts as 0, so that more than necessary is kept.
fn number(value: Option<&Vec<u8>>) -> u64 {
    value.and_then(|it| it.as_slice().try_into().ok()).map_or(0, u64::from_be_bytes)
}

/// The position up to which slots may have been deleted.
pub(super) async fn floor(keys: &dyn Keys) -> Result<u64, CallError> {
    let found = keys.get(vec![FLOOR.to_vec()]).await?;
    Ok(number(found.get(FLOOR)).min(slot::NUMBER_MAX))
}

/// Increases the position up to which slots may be deleted. Returns the new position.
pub(super) async fn raise_floor(keys: &dyn Keys, to: u64) -> Result<u64, CallError> {
    let found = keys.get(vec![FLOOR.to_vec()]).await?;
    let mut there = found.get(FLOOR).cloned();
    loop {
        let at = number(there.as_ref());
        if at >= to {
            return Ok(at);
        }
        let value = to.to_be_bytes().to_vec();
        match keys.replace(FLOOR.to_vec(), there, value).await? {
            Ok(()) => return Ok(to),
            Err(other) => there = other,
        }
    }
}

/// Publishes the released position and deletes slots, until the validator stops.
pub(super) async fn run(inner: Arc<Inner>) {
    let mut stopping = inner.stopping.subscribe();
    let mut retention = Retention::default();
    loop {
        let pause = tokio::time::timeout(inner.tuning.retention, stopping.wait_for(|it| *it));
        if pause.await.is_ok() {
            return;
        }
        // A round without calls does not show that TiKV responds.
        if let Err(error) = retention.round(&inner).await {
            drop(inner.record_result::<()>(Err(error)));
        }
    }
}

#[derive(Default)]
struct Retention {
    marked: u64,
    /// Earlier ends of the log, and when they were seen.
    ends: VecDeque<(Instant, u64)>,
    /// The end of the log at the time of the minimum age.
    aged: u64,
    /// The first position that may still exist. It begins at 0, because an earlier writer may have
    /// left some.
    from: u64,
    rounds: u32,
}

impl Retention {
    async fn round(&mut self, inner: &Inner) -> Result<(), CallError> {
        let released = inner.view.released();
        let news = released > self.marked;
        if news && !inner.is_independent {
            let value = released.to_be_bytes().to_vec();
            inner.keys.write(vec![Write::Put(mark(inner.me()), value)]).await?;
        }
        self.marked = released;
        let leading = inner.known.lock().leading;
        if !leading {
            *self = Self { marked: self.marked, ..Self::default() };
            return Ok(());
        }
        let aged = self.aged(inner);
        self.rounds = self.rounds.wrapping_add(1);
        // While nothing changes here, the positions of the others are read rarely.
        if aged > self.from && (news || self.rounds.is_multiple_of(SELDOM)) {
            let up_to = releasable(inner).await?.min(aged);
            if up_to > self.from {
                self.delete(inner, up_to).await?;
            }
        }
        Ok(())
    }

    /// The end of the log at the time of the minimum age.
    fn aged(&mut self, inner: &Inner) -> u64 {
        let end = inner.view.end().borrow().0;
        if self.ends.back().is_none_or(|(_, last)| *last < end) {
            self.ends.push_back((Instant::now(), end));
        }
        while let Some((since, end)) = self.ends.front().copied() {
            if since.elapsed() < inner.tuning.age_min {
                break;
            }
            self.aged = end;
            self.ends.pop_front();
        }
        self.aged
    }

    /// Deletes complete slots up to a position. The slot with the following position is kept,
    /// because it shows where the log continues.
    async fn delete(&mut self, inner: &Inner, up_to: u64) -> Result<(), CallError> {
        loop {
            let from = slot::key(self.from);
            let to = slot::key(up_to + 2);
            let names = inner.keys.names(from, to, DELETED).await?;
            let Some((last, gone)) = names.split_last() else { return Ok(()) };
            let Some(first) = slot::position(last).filter(|_| !gone.is_empty()) else {
                return Ok(());
            };
            raise_floor(&*inner.keys, first - 1).await?;
            inner.keys.write(gone.iter().cloned().map(Write::Delete).collect()).await?;
            self.from = first;
            if gone.len() + 1 < DELETED as usize {
                return Ok(());
            }
        }
    }
}

/// The position up to which slots are not needed any more.
async fn releasable(inner: &Inner) -> Result<u64, CallError> {
    if inner.is_independent {
        return Ok(inner.view.released());
    }
    let marks: Vec<Vec<u8>> = (0..inner.forwarder.validators).map(mark).collect();
    let found = inner.keys.get(marks.clone()).await?;
    let mut marks: Vec<u64> = marks.iter().map(|key| number(found.get(key))).collect();
    marks.sort_unstable();
    let by_all = marks.first().copied().unwrap_or(0);
    // The position that more than two thirds of the validators have released.
    let most = marks.len() * 2 / 3 + 1;
    let by_most = marks.get(marks.len().saturating_sub(most)).copied().unwrap_or(0);
    let tuning = &inner.tuning;
    let excess = inner.view.exceeding(tuning.retained_bytes, tuning.retained_positions);
    Ok(by_all.max(by_most.min(excess)))
}
