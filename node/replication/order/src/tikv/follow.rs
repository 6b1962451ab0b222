//! Reads the log as it grows, until this validator holds the lease.

use std::sync::Arc;

use cairn_tikv::CallError;
use tokio::time::Instant;

use super::{
    Hint, Inner,
    lease::{self, Lease, ObservedLease},
    read::{damaged, gone},
    retention,
    slot::{self, NUMBER_MAX, Slot},
};

/// The maximum number of slots per read, which usually have 4 MiB.
const PAGE: u32 = 16;
/// A lease that this validator has acquired, and the time before the call that acquired it.
pub(super) type AcquiredLease = (Lease, Instant);

/// Follows the log. Returns the lease after this validator has acquired it and has read the log to
/// its end, or `None` when the validator stops.
pub(super) async fn until_lease_acquired(inner: &Arc<Inner>) -> Option<AcquiredLease> {
    let mut stopping = inner.stopping.subscribe();
    let mut follower = Follower {
        inner,
        observed: ObservedLease::default(),
        looked: None,
        placed: false,
        lost: None,
        rolled_back: 0,
    };
    let mut grew = Instant::now();
    let poll = inner.tuning.poll;
    loop {
        let before = inner.view.next();
        let taken = tokio::select! {
            biased;
            _ = stopping.wait_for(|stopping| *stopping) => return None,
            taken = follower.round() => taken,
        };
        match taken {
            Ok(Some(taken)) => return Some(taken),
            // A round without calls does not show that TiKV responds.
            Ok(None) => {}
            Err(error) => drop(inner.record_result::<()>(Err(error))),
        }
        if inner.view.next() > before {
            grew = Instant::now();
        }
        let pause = match () {
            () if inner.last_error.lock().is_some() || inner.view.alarm().is_some() => poll.idle,
            () if !follower.is_silent() => poll.idle,
            () if grew.elapsed() < poll.active => poll.short,
            () => poll.long,
        };
        tokio::select! {
            biased;
            _ = stopping.wait_for(|stopping| *stopping) => return None,
            () = inner.hinted.notified() => {}
            () = tokio::time::sleep(pause) => {}
        }
    }
}

struct Follower<'a> {
    inner: &'a Inner,
    observed: ObservedLease,
    looked: Option<Instant>,
    /// Whether the view's next position is known to be the beginning of a slot.
    placed: bool,
    /// The last position in this validator's blocks, if the log in TiKV ends before it.
    lost: Option<u64>,
    /// The term whose first slot showed that the log was rolled back.
    rolled_back: u64,
}

impl Follower<'_> {
    fn hint(&self) -> Hint {
        *self.inner.hint.lock()
    }

    fn is_silent(&self) -> bool {
        self.hint().at.is_none_or(|at| at.elapsed() >= self.inner.tuning.poll.silent)
    }

    /// Makes the reads that are due. Returns the lease if it was acquired.
    async fn round(&mut self) -> Result<Option<AcquiredLease>, CallError> {
        let view = &self.inner.view;
        // Nothing of the log is known yet, or its next slot cannot be read.
        if self.inner.is_independent && (!self.placed && view.next() == 1 || view.alarm().is_some())
        {
            self.skip_to_end().await?;
        }
        if !self.placed || view.released() >= view.next() {
            self.placed = self.locate(view.released()).await?;
            if !self.placed {
                return Ok(None);
            }
            self.catch_up().await?;
        }
        let hint = self.hint();
        let another = hint.term > self.inner.known.lock().term;
        if another
            || self.looked.is_none_or(|looked| looked.elapsed() >= self.inner.tuning.poll.look)
        {
            let looked = self.check_lease().await;
            self.inner.record_result(looked)?;
        }
        // A hint causes only one read beyond the end, because it may be false.
        if hint.end >= view.next() || self.is_silent() {
            self.inner.record_result(self.catch_up().await)?;
        }
        let tuning = &self.inner.tuning;
        let expires_after = tuning.lease + tuning.poll.stagger * u32::from(self.inner.me() % 8);
        let is_free = self.observed.is_free(self.inner.me(), expires_after, Instant::now());
        if (is_free || self.is_holder_deposed()) && self.inner.unfit_because().is_none() {
            return self.acquire_lease().await;
        }
        Ok(None)
    }

    /// A deposed writer may go on renewing. Taking its lease is safe, because its next key is taken.
    fn is_holder_deposed(&self) -> bool {
        let holder = self.observed.lease().and_then(|lease| lease.holder);
        holder.is_some_and(|holder| self.inner.supervisor.is_deposed(holder))
    }

    /// Releases an independent log up to its end in TiKV, unless the last slot is damaged.
    async fn skip_to_end(&self) -> Result<(), CallError> {
        let Inner { keys, view, .. } = self.inner;
        let last = keys.last(slot::key(view.next()), slot::key(NUMBER_MAX)).await?;
        let decode = |(key, value): (Vec<u8>, _)| {
            Slot::decode(self.inner.chain(), slot::position(&key)?, value).ok()
        };
        if let Some(slot) = last.and_then(decode) {
            view.release(slot.last());
        }
        Ok(())
    }

    /// Reads the lease and the next slot in one call.
    async fn check_lease(&mut self) -> Result<(), CallError> {
        let next = self.inner.view.next();
        let keys = vec![lease::KEY.to_vec(), slot::key(next)];
        let mut found = self.inner.keys.get(keys).await?;
        let now = Instant::now();
        self.observed.observe(found.remove(lease::KEY), now);
        self.looked = Some(now);
        *self.inner.renewal.lock() = self.observed.since();
        if let Some(lease) = self.observed.lease() {
            self.inner.set_writer(lease.holder, lease.term, false);
            self.check_first_slot(&lease).await?;
        }
        // If there is one, more may follow.
        let came = found.remove(&slot::key(next)).is_some_and(|value| self.take(next, value));
        if came { self.catch_up().await } else { Ok(()) }
    }

    /// The first slot of a writer is behind all existing ones. If it is before the end that was
    /// seen here, TiKV was rolled back, and the entries that are not in blocks are read again.
    async fn check_first_slot(&mut self, lease: &Lease) -> Result<(), CallError> {
        let view = &self.inner.view;
        let seen = view.term().max(self.rolled_back);
        if (1..lease.term).contains(&seen) && (1..view.next()).contains(&lease.began) {
            let end = view.next() - 1;
            let began = lease.began;
            let term = lease.term;
            tracing::error!(target: "cairn_node::order::tikv::follow", end, began, epoch = term, "the log in TiKV was rolled back below its end");
            self.rolled_back = lease.term;
            self.placed = self.locate(view.released()).await?;
        }
        Ok(())
    }

    /// Acquires the lease if the log could be read to its end.
    async fn acquire_lease(&mut self) -> Result<Option<AcquiredLease>, CallError> {
        self.catch_up().await?;
        let Inner { keys, view, .. } = self.inner;
        if let Some(after) = self.lost.filter(|after| view.next() == after + 1) {
            // The positions that blocks contain must not be written again.
            retention::raise_floor(&**keys, after).await?;
        } else if view.alarm().is_some() {
            return Ok(None);
        }
        let there = self.observed.value();
        let lease = Lease::after(self.observed.lease().as_ref(), view.term(), self.inner.me());
        if lease.term > NUMBER_MAX {
            return Ok(None);
        }
        let begun = Instant::now();
        match keys.replace(lease::KEY.to_vec(), there, lease.encode()).await? {
            Ok(()) => Ok(Some((lease, begun))),
            Err(other) => {
                self.observed.observe(other, Instant::now());
                Ok(None)
            }
        }
    }

    /// Reads the slots after the last known one.
    async fn catch_up(&self) -> Result<(), CallError> {
        loop {
            let next = self.inner.view.next();
            let to = slot::key(NUMBER_MAX);
            let pairs = self.inner.keys.scan(slot::key(next), to, PAGE).await?;
            let all = pairs.len() < PAGE as usize;
            if pairs.is_empty() && self.lost.is_none() {
                // An invalid slot was removed.
                self.inner.view.clear_alarm();
            }
            for (key, value) in pairs {
                let next = self.inner.view.next();
                if slot::position(&key).is_some_and(|first| first < next) {
                    // The slot was received from the writer in the meantime.
                    continue;
                }
                if slot::position(&key) != Some(next) {
                    return self.handle_gap(next).await;
                }
                if !self.take(next, value) {
                    return Ok(());
                }
            }
            if all {
                return Ok(());
            }
        }
    }

    /// Adds the slot at the next position, if it is valid.
    fn take(&self, next: u64, value: Vec<u8>) -> bool {
        match Slot::decode(self.inner.chain(), next, value) {
            Ok(slot) => self.inner.view.take(slot),
            Err(error) => {
                self.inner.alarm(damaged(next, &error));
                false
            }
        }
    }

    /// The next slot is missing, but later ones exist.
    async fn handle_gap(&self, next: u64) -> Result<(), CallError> {
        let keys = vec![slot::key(next), retention::FLOOR.to_vec()];
        if self.inner.keys.get(keys).await?.contains_key(&slot::key(next)) {
            return Ok(());
        }
        let floor = retention::floor(&*self.inner.keys).await?;
        if self.inner.view.next() != next {
            return Ok(());
        }
        if floor >= next {
            // It was deleted while this validator was not running.
            self.inner.view.restart_at(floor + 1, 0);
        } else {
            self.inner.alarm(gone(next));
        }
        Ok(())
    }

    /// Finds the place to continue after a position that blocks contain: the slot with the next
    /// position, or the place for a new one. Returns false if it cannot be determined.
    async fn locate(&mut self, after: u64) -> Result<bool, CallError> {
        let Inner { keys, view, .. } = self.inner;
        self.lost = None;
        let floor = retention::floor(&**keys).await?;
        let last = keys.last(slot::key(floor + 1), slot::key(after + 2)).await?;
        let mut end = floor;
        let mut term = 0;
        if let Some((key, value)) = last {
            let first = slot::position(&key).unwrap_or(0);
            match Slot::decode(self.inner.chain(), first, value) {
                Ok(slot) if slot.last() > after => {
                    // Blocks may contain a part of the slot, which is read completely.
                    view.restart_at(slot.first, 0);
                    return Ok(true);
                }
                Ok(slot) => (end, term) = (slot.last(), slot.term),
                Err(error) => {
                    // Its last position is unknown until blocks contain it.
                    self.inner.alarm(damaged(first, &error));
                    return Ok(false);
                }
            }
        }
        view.restart_at(end.max(after) + 1, term);
        let later = async || keys.names(slot::key(after + 1), slot::key(NUMBER_MAX), 1).await;
        if end < after && later().await?.is_empty() {
            self.lost = Some(after);
            self.inner
                .alarm(format!("the log in TiKV ends at {end}, blocks have it up to {after}"));
        }
        Ok(true)
    }
}
