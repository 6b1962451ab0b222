//! The lease of the writer: a record with a term that grows with each holder, changed only by
//! compare-and-set.
//!
//! The lease is for liveness: it keeps validators from writing at the same time. It is free when
//! this validator has not seen a renewal for some time by its own clock; clocks of two machines are
//! never compared. Safety does not depend on it: two writers insert under the same key, and one of
//! them fails.

use std::time::Duration;

use cairn_base::clock;
use cairn_ledger::encoding::{DecodeError, Reader, Writer};
use cairn_mesh::Peer;
use tokio::time::Instant;

use crate::NUMBER_MAX;

/// The key of the lease.
pub(super) const KEY: &[u8] = b"lease";
/// The version of the layout.
const VERSION: u8 = 1;

/// The value of [`KEY`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Lease {
    /// Increases with each holder.
    pub(super) term: u64,
    /// `None` after the lease was released.
    pub(super) holder: Option<Peer>,
    /// Random, and drawn for each acquisition. Unlike the term, it does not repeat after the record was damaged or
    /// rolled back, so the holder recognises its own record by it.
    pub(super) id: [u8; 16],
    /// Increases with each renewal, so that followers see the value of the key change.
    pub(super) renewals: u64,
    /// The position of the holder's first slot; 0 before it was written.
    pub(super) first_position: u64,
}

impl Lease {
    /// The next lease, with a term above the current lease's, and above the last term in the log.
    pub(super) fn succeeding(current: Option<&Self>, log_term: u64, me: Peer) -> Self {
        let term = current.map_or(0, |lease| lease.term).max(log_term) + 1;
        Self { term, holder: Some(me), id: clock::random(), renewals: 0, first_position: 0 }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        // 0 stands for no holder.
        let holder = self.holder.map_or(0, |holder| holder.saturating_add(1));
        writer.u8(VERSION).u64(self.term).u16(holder);
        writer.raw(&self.id).u64(self.renewals).u64(self.first_position);
        writer.finish()
    }

    pub(super) fn decode(value: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("lease", value);
        if reader.u8()? != VERSION {
            return Err(reader.malformed());
        }
        let lease = Self {
            term: reader.u64()?,
            holder: reader.u16()?.checked_sub(1),
            id: reader.array()?,
            renewals: reader.u64()?,
            first_position: reader.u64()?,
        };
        if [lease.term, lease.renewals, lease.first_position]
            .iter()
            .any(|number| *number > NUMBER_MAX)
        {
            return Err(reader.malformed());
        }
        reader.finish()?;
        Ok(lease)
    }
}

/// The lease as it was last read, and the time since it last changed.
#[derive(Debug, Default)]
pub(super) struct ObservedLease {
    value: Option<Vec<u8>>,
    since: Option<Instant>,
}

impl ObservedLease {
    /// Records the current value of the key.
    pub(super) fn observe(&mut self, value: Option<Vec<u8>>, now: Instant) {
        if self.since.is_none() || self.value != value {
            self.value = value;
            self.since = Some(now);
        }
    }

    /// When the value was first seen.
    pub(super) fn since(&self) -> Option<Instant> {
        self.since
    }

    /// The value of the key, for compare-and-set.
    pub(super) fn value(&self) -> Option<Vec<u8>> {
        self.value.clone()
    }

    /// The decoded lease; `None` if the key has no value or a damaged one. A successor then takes its term from the
    /// slots of the log.
    pub(super) fn lease(&self) -> Option<Lease> {
        self.value.as_deref().and_then(|value| Lease::decode(value).ok())
    }

    /// Whether this validator may acquire the lease. A lease in its own name is left from an earlier term or process. A
    /// damaged lease has to expire.
    pub(super) fn is_free(&self, me: Peer, expires_after: Duration, now: Instant) -> bool {
        let Some(since) = self.since else { return false };
        let is_released = match self.lease() {
            Some(lease) => lease.holder.is_none_or(|holder| holder == me),
            None => self.value.is_none(),
        };
        is_released || now.duration_since(since) >= expires_after
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_records_are_decoded() {
        let lease =
            Lease { term: 7, holder: Some(3), id: [5; 16], renewals: 9, first_position: 70 };
        let value = lease.encode();
        assert_eq!(Lease::decode(&value), Ok(lease.clone()));
        let nobody = Lease { holder: None, ..lease };
        assert_eq!(Lease::decode(&nobody.encode()), Ok(nobody));
        for length in 0..value.len() {
            assert!(Lease::decode(&value[..length]).is_err(), "{length} bytes");
        }
        assert!(Lease::decode(&[&value[..], &[0]].concat()).is_err());
        let mut huge_term = value;
        huge_term[1] = 0xff;
        assert!(Lease::decode(&huge_term).is_err(), "a term above the limit");
    }

    #[test]
    fn a_lease_is_free_if_missing_released_own_or_expired() {
        let expires_after = Duration::from_secs(3);
        let held = |holder, renewals| {
            let lease = Lease { term: 1, holder, id: [0; 16], renewals, first_position: 0 };
            Some(lease.encode())
        };
        let mut now = Instant::now();
        let mut observed = ObservedLease::default();
        assert!(!observed.is_free(0, expires_after, now), "it was not read yet");
        for (value, free, why) in [
            (None, true, "not there"),
            (held(None, 0), true, "given back"),
            (held(Some(0), 0), true, "of an earlier life of mine"),
            (held(Some(1), 0), false, "another's"),
            (Some(b"junk".to_vec()), false, "damaged, so it may be held"),
        ] {
            observed.observe(value, now);
            assert_eq!(observed.is_free(0, expires_after, now), free, "{why}");
        }
        for renewals in 1..4 {
            observed.observe(held(Some(1), renewals), now);
            now += expires_after / 2;
            observed.observe(held(Some(1), renewals), now);
            assert!(!observed.is_free(0, expires_after, now), "it is renewed");
        }
        now += expires_after / 2;
        assert!(observed.is_free(0, expires_after, now));
        assert_eq!(Lease::succeeding(observed.lease().as_ref(), 0, 2).term, 2);
        assert_eq!(
            Lease::succeeding(observed.lease().as_ref(), 8, 2).term,
            9,
            "the log has seen more"
        );
    }
}
