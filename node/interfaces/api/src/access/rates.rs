//! Rate limits, as token buckets.
//!
//! A bucket is stored as one number: the time at which it will be full again. A request is accepted
//! if there is at least one token, and may take more than there are. So a batch that is larger than
//! the bucket is possible, and the following requests wait until the difference is refilled.

use std::{collections::HashMap, hash::Hash, net::IpAddr, time::Duration};

use parking_lot::Mutex;

/// A rate limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rate {
    /// Tokens that are refilled each second; at least 1.
    pub per_second: u32,
    /// Tokens in a full bucket; at least 1.
    pub burst: u32,
}

impl Rate {
    /// Makes a rate from the fields `NAME_per_s` and `NAME_burst` of a file; `None` if neither is set.
    ///
    /// # Errors
    /// A sentence with the field and its valid values.
    pub fn from_fields(
        name: &str,
        per_second: Option<u32>,
        burst: Option<u32>,
    ) -> Result<Option<Self>, String> {
        match (per_second, burst) {
            (None, None) => Ok(None),
            (Some(0), _) | (None, Some(_)) => Err(format!("{name}_per_s: must be at least 1")),
            (_, Some(0)) => {
                Err(format!("{name}_burst: must be at least 1, because 0 rejects all requests"))
            }
            (Some(per_second), burst) => {
                Ok(Some(Self { per_second, burst: burst.unwrap_or(per_second) }))
            }
        }
    }

    /// The same rate, which accepts a request without a token. A bucket's number does not depend on the burst.
    pub(super) fn with_any_debt(self) -> Self {
        Self { burst: u32::MAX, ..self }
    }

    /// The same rate, which leaves half of a full bucket to other requests.
    pub(super) fn with_reserve(self) -> Self {
        Self { burst: self.burst.div_ceil(2), ..self }
    }

    /// Time to refill one token, in nanoseconds.
    fn interval_ns(self) -> u64 {
        (1_000_000_000 / u64::from(self.per_second.max(1))).max(1)
    }
}

/// Minimum time between two removals of the full buckets.
const SWEEP_INTERVAL_NS: u64 = 1_000_000_000;

/// The buckets of many clients. Once there are `clients_max`, the full ones are removed, because a new one is full too.
#[derive(Debug)]
pub(crate) struct Buckets<K> {
    clients_max: usize,
    state: Mutex<BucketTimes<K>>,
}

#[derive(Debug)]
struct BucketTimes<K> {
    /// When the bucket of each client is full again.
    full_at_ns: HashMap<K, u64>,
    /// When the shared bucket is full again. New clients share it while `full_at_ns` has `clients_max` entries.
    shared_full_at_ns: u64,
    last_sweep_ns: u64,
}

impl<K: Eq + Hash> Buckets<K> {
    /// Tracks at most `clients_max` clients separately.
    pub(crate) fn new(clients_max: usize) -> Self {
        let state =
            BucketTimes { full_at_ns: HashMap::new(), shared_full_at_ns: 0, last_sweep_ns: 0 };
        Self { clients_max, state: Mutex::new(state) }
    }

    /// Takes tokens from the bucket of a client.
    ///
    /// # Errors
    /// How long the client has to wait until there is a token.
    pub(crate) fn take(
        &self,
        client: K,
        tokens: u32,
        rate: Rate,
        now: Duration,
    ) -> Result<(), Duration> {
        // `u64` holds more than 500 years in nanoseconds. The fallback leaves room for the additions below.
        let now_ns = u64::try_from(now.as_nanos()).unwrap_or(u64::MAX / 2);
        let mut state = self.state.lock();
        let state = &mut *state;

        let is_sweep_due = now_ns.saturating_sub(state.last_sweep_ns) >= SWEEP_INTERVAL_NS;
        if state.full_at_ns.len() >= self.clients_max && is_sweep_due {
            state.full_at_ns.retain(|_, full_at_ns| *full_at_ns > now_ns);
            state.last_sweep_ns = now_ns;
        }
        let has_own_bucket =
            state.full_at_ns.contains_key(&client) || state.full_at_ns.len() < self.clients_max;
        let full_at_ns = if has_own_bucket {
            state.full_at_ns.entry(client).or_insert(now_ns)
        } else {
            &mut state.shared_full_at_ns
        };

        // The bucket has a token if it would refill within `capacity_ns` after one more is taken.
        let refilled_at_ns = (*full_at_ns).max(now_ns);
        let interval_ns = rate.interval_ns();
        let capacity_ns = interval_ns.saturating_mul(rate.burst.into());
        let wait_ns = (refilled_at_ns + interval_ns).saturating_sub(now_ns + capacity_ns);
        if wait_ns > 0 {
            return Err(Duration::from_nanos(wait_ns));
        }
        *full_at_ns = refilled_at_ns.saturating_add(interval_ns.saturating_mul(tokens.into()));
        Ok(())
    }
}

/// The part of an address that has a rate limit: an IPv4 address, or the /64 network that one IPv6
/// customer gets.
pub(super) fn client_network(address: IpAddr) -> u128 {
    match address.to_canonical() {
        IpAddr::V4(address) => address.to_ipv6_mapped().to_bits(),
        IpAddr::V6(address) => address.to_bits() >> 64 << 64,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RATE: Rate = Rate { per_second: 10, burst: 3 };

    fn ms(milliseconds: u64) -> Duration {
        Duration::from_millis(milliseconds)
    }

    #[test]
    fn a_bucket_allows_its_burst_and_then_its_rate() {
        let buckets = Buckets::new(10);
        #[rustfmt::skip]
        let table = [
            // at, tokens, wait
            (  0, 1, None,      "the first of three"),
            (  0, 1, None,      "the second"),
            (  0, 1, None,      "the third"),
            (  0, 1, Some(100), "empty: one comes back every 100 ms"),
            ( 60, 1, Some(40),  "not yet; being refused costs nothing"),
            (100, 1, None,      "now"),
            (100, 1, Some(100), "and empty again"),
            (900, 1, None,      "it is full, and fuller it does not get"),
            (900, 5, None,      "two are there; a batch may borrow three more"),
            (900, 1, Some(400), "which come first"),
            (1299, 1, Some(1),  "to the millisecond"),
            (1300, 1, None,     "when they are paid back"),
        ];
        for (at, tokens, wait, why) in table {
            let answer = buckets.take("client", tokens, RATE, ms(at));
            assert_eq!(answer.err(), wait.map(ms), "at {at}: {why}");
        }
        assert_eq!(buckets.take("other", 3, RATE, ms(900)), Ok(()), "everyone has a bucket");
    }

    #[test]
    fn a_debt_is_never_refused_and_delays_later_requests() {
        let buckets = Buckets::new(10);
        for _ in 0..3 {
            assert_eq!(buckets.take("client", 10, RATE.with_any_debt(), ms(0)), Ok(()));
        }
        assert_eq!(buckets.take("client", 1, RATE, ms(0)), Err(ms(2800)));
    }

    #[test]
    fn a_retry_after_the_returned_wait_succeeds() {
        for rate in [RATE, Rate { per_second: 3, burst: 1 }, Rate { per_second: 7, burst: 50 }] {
            let buckets = Buckets::new(10);
            let mut now = ms(5);
            for tokens in (1..200).map(|n| n * 7 % 13 + 1) {
                if let Err(wait) = buckets.take("client", tokens, rate, now) {
                    let early = now + wait - Duration::from_nanos(1);
                    assert!(buckets.take("client", tokens, rate, early).is_err());
                    now += wait;
                    assert_eq!(buckets.take("client", tokens, rate, now), Ok(()));
                }
            }
        }
    }

    #[test]
    fn the_number_of_buckets_is_limited() {
        let buckets = Buckets::new(100);
        for client in 0..1000 {
            let _ = buckets.take(client, 1, RATE, ms(0));
        }
        assert_eq!(buckets.state.lock().full_at_ns.len(), 100);
        assert!(buckets.take(5000, 1, RATE, ms(0)).is_err(), "the rest share one bucket");
        assert_eq!(buckets.take(5, 1, RATE, ms(0)), Ok(()), "those known keep theirs");
        assert_eq!(buckets.take(5000, 1, RATE, ms(2000)), Ok(()));
        assert_eq!(buckets.state.lock().full_at_ns.len(), 1, "full buckets are forgotten");
    }

    #[test]
    fn an_ipv6_network_counts_as_one_client() {
        #[rustfmt::skip]
        let table = [
            ("192.0.2.1",   "::ffff:192.0.2.1",   true,  "one IPv4 address in two spellings"),
            ("192.0.2.1",   "192.0.2.2",          false, "two IPv4 addresses"),
            ("2001:db8::1", "2001:db8::ffff:1:2", true,  "one /64"),
            ("2001:db8::1", "2001:db8:0:1::1",    false, "two /64"),
        ];
        for (one, other, same, why) in table {
            let [one, other] = [one, other].map(|text| client_network(text.parse().unwrap()));
            assert_eq!(one == other, same, "{why}");
        }
    }
}
