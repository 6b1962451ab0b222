//! The time from which deadlines count. The times of blocks never go back, so after wrong clocks a ledger can be ahead.

use std::{sync::PoisonError, time::Duration};

use cairn_base::clock;
use cairn_ledger::limits::CLOCK_DRIFT_MS_MAX;

use crate::{Client, Result, TermsError};

/// The time of each further validator to confirm that the ledger is ahead.
const CONFIRMATION_WITHIN: Duration = Duration::from_secs(2);

/// The time of the last block in a status, and as much of it as a second validator has confirmed.
#[derive(Clone, Copy)]
pub(crate) struct ConfirmedTime {
    claimed_ms: u64,
    confirmed_ms: u64,
}

impl Client {
    /// The time from which to count a deadline, in milliseconds since 1970: this machine's clock, or the time of the
    /// last block if that is later. The client asks for that at most once a minute.
    pub fn ledger_time_ms(&self) -> Result<u64> {
        let claimed_ms = self.status_with_protocol()?.time_ms;
        let now_ms = clock::unix_ms();
        if claimed_ms <= now_ms + CLOCK_DRIFT_MS_MAX || self.urls().len() == 1 {
            return Ok(now_ms.max(claimed_ms));
        }
        Ok(now_ms.max(self.confirm_time(claimed_ms).unwrap_or(0)))
    }

    /// One validator alone could lock an escrow for years.
    fn confirm_time(&self, claimed_ms: u64) -> Option<u64> {
        let known = || self.0.state.confirmed_time.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(time) = known().filter(|time| time.claimed_ms == claimed_ms) {
            return Some(time.confirmed_ms);
        }
        let mut others = self.others(self.current());
        let second = others.find_map(|at| self.only(at, CONFIRMATION_WITHIN).status().ok())?;
        let confirmed_ms = claimed_ms.min(second.time_ms);
        *known() = Some(ConfirmedTime { claimed_ms, confirmed_ms });
        Some(confirmed_ms)
    }
}

/// Fails unless a deadline is after the clock, and after a result of [`Client::ledger_time_ms`].
pub(crate) fn check_future(until: u64, ledger_ms: u64) -> Result<()> {
    if until <= clock::unix_ms() {
        Err(TermsError::DeadlinePassed(until).into())
    } else if until <= ledger_ms {
        Err(TermsError::LedgerAhead(ledger_ms).into())
    } else {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use cairn_testing::stub::Stub;
    use serde_json::Value;

    use super::*;

    /// In the year 2286.
    const AHEAD_MS: u64 = 10_000_000_000_000;

    fn validator(time_ms: u64) -> Stub {
        let mut status: Value = serde_json::from_str(&crate::status_of(4, true)).unwrap();
        status["time_ms"] = time_ms.into();
        Stub::start(vec![(200, &*status.to_string().leak())])
    }

    #[test]
    fn a_time_ahead_needs_a_second_validator_and_is_asked_for_once() {
        #[rustfmt::skip]
        let table = [
            // the last block at each validator, the time if it is not the clock's, the requests of two calls
            (vec![7, 7],                   None,           1),
            (vec![AHEAD_MS],               Some(AHEAD_MS), 1),
            (vec![AHEAD_MS + 9, AHEAD_MS], Some(AHEAD_MS), 2),
            (vec![AHEAD_MS, 7],            None,           2),
        ];
        for (times, expected, requests) in table {
            let stubs: Vec<_> = times.iter().copied().map(validator).collect();
            let client = Client::new(stubs.iter().map(|stub| &stub.url)).unwrap();
            for _ in 0..2 {
                let time_ms = client.ledger_time_ms().unwrap();
                assert_eq!((time_ms > clock::unix_ms()).then_some(time_ms), expected, "{times:?}");
            }
            assert_eq!(stubs.iter().map(|stub| stub.asked().len()).sum::<usize>(), requests);
        }
    }
}
