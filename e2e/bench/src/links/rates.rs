//! Computes the rates and the longest pause of a window from the times of its commits.

use std::time::Duration;

use serde::Serialize;

use crate::load::Commit;

/// The rates of a closed loop, in committed transactions a second, and its longest pause.
#[derive(Debug, PartialEq, Serialize)]
pub(crate) struct Rates {
    /// From the first request to the last commit.
    pub(crate) whole: f64,
    /// Without the first third of the sending, and without the answers after it.
    pub(crate) sustained: f64,
    /// The whole rate of the validator that answered least.
    pub(crate) slowest: f64,
    /// The longest time in which the clients of one validator got no commit.
    pub(crate) longest_pause_ms: f64,
}

impl Rates {
    /// The rates of requests that were sent to so many addresses for this time. The window ends with
    /// the sending or with the last commit, whichever is later: the wait for requests that fail is no
    /// part of it.
    pub(super) fn of(commits: &[Commit], addresses: usize, sending: Duration) -> Self {
        let length = commits.last().map_or(sending, |last| sending.max(last.at));
        let of_address = |address| -> Vec<Commit> {
            commits.iter().filter(|commit| commit.address == address).copied().collect()
        };
        let each: Vec<_> = (0..addresses).map(of_address).collect();
        let pause = each.iter().map(|commits| longest_pause(commits, sending)).max();
        Self {
            whole: rate(commits, length),
            sustained: sustained(commits, sending),
            slowest: each.iter().map(|it| rate(it, length)).fold(f64::INFINITY, f64::min),
            longest_pause_ms: super::ms(pause.unwrap_or(length)),
        }
    }
}

fn rate(commits: &[Commit], length: Duration) -> f64 {
    let transactions: usize = commits.iter().map(|commit| commit.transactions).sum();
    if transactions == 0 { 0.0 } else { transactions as f64 / length.as_secs_f64() }
}

/// Answers come in bursts, one for each block. So the interval begins and ends with a commit.
fn sustained(commits: &[Commit], sending: Duration) -> f64 {
    let [first, end] = [sending / 3, sending].map(|at| commits.partition_point(|it| it.at <= at));
    let last_of = |count: usize| commits[..count].last().map_or(Duration::ZERO, |it| it.at);
    rate(&commits[first..end], last_of(end) - last_of(first))
}

fn longest_pause(commits: &[Commit], sending: Duration) -> Duration {
    let mut before = Duration::ZERO;
    let mut longest = Duration::ZERO;
    for at in commits.iter().map(|commit| commit.at).chain([sending]) {
        longest = longest.max(at.saturating_sub(before));
        before = at;
    }
    longest
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The rates of 12 s of sending. Each address has the seconds of its commits of 60 transactions.
    fn rates(addresses: &[&[u64]]) -> Rates {
        let mut commits = Vec::new();
        for (address, seconds) in addresses.iter().enumerate() {
            let commit =
                |at: &u64| Commit { at: Duration::from_secs(*at), transactions: 60, address };
            commits.extend(seconds.iter().map(commit));
        }
        commits.sort_by_key(|commit| commit.at);
        Rates::of(&commits, addresses.len(), Duration::from_secs(12))
    }

    #[test]
    fn rates_and_pauses_follow_from_the_commits() {
        #[rustfmt::skip]
        let table: [(&[&[u64]], _, _); 6] = [ // whole, sustained, slowest, pause in s
            (&[&[]],                   [ 0.0,  0.0,  0.0, 12.0], "nothing is committed"),
            (&[&[4, 6, 8, 10]],        [20.0, 30.0, 20.0,  4.0], "a pause at the start"),
            (&[&[1, 11]],              [10.0,  6.0, 10.0, 10.0], "in the middle"),
            (&[&[1, 2]],               [10.0,  0.0, 10.0, 10.0], "to the end"),
            (&[&[1, 30]],              [ 4.0,  0.0,  4.0, 29.0], "beyond the end"),
            (&[&[4, 8, 12], &[10]],    [20.0, 22.5,  5.0, 10.0], "at one validator"),
        ];
        for (commits, [whole, sustained, slowest, pause], why) in table {
            let expected = Rates { whole, sustained, slowest, longest_pause_ms: pause * 1e3 };
            assert_eq!(rates(commits), expected, "{why}");
        }
    }
}
