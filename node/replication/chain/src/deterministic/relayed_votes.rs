//! The validators whose votes arrive through others. When the node's status says whether a quorum is voting, it counts
//! them although they have no connection to this node. No decision of the chain depends on them.

use std::{collections::BTreeMap, time::Duration};

use cairn_ledger::ids::{Height, Peer};

/// One relayed height proves nothing, because peers also repeat the last votes of a validator that has died.
const RELAYED_HEIGHTS_MIN: u32 = 2;

/// The first vote of a validator that has arrived for its highest height.
#[derive(Clone, Copy, Debug, Default)]
struct NewestVote {
    height: Height,
    arrived: Duration,
    /// The number of heights in a row for which another validator has brought the first vote.
    relayed_heights: u32,
}

/// The newest vote of each validator.
#[derive(Debug, Default)]
pub(super) struct RelayedVotes(BTreeMap<Peer, NewestVote>);

impl RelayedVotes {
    /// Records a verified vote of `signer`, which the peer `from` has sent.
    pub(super) fn add(&mut self, signer: Peer, from: Peer, height: Height, arrived: Duration) {
        let newest = self.0.entry(signer).or_default();
        if height > newest.height {
            let relayed_heights =
                if signer == from { 0 } else { newest.relayed_heights.saturating_add(1) };
            *newest = NewestVote { height, arrived, relayed_heights };
        }
    }

    /// The validators that have voted through others since a time.
    pub(super) fn voters_since(&self, since: Duration) -> Vec<Peer> {
        self.0
            .iter()
            .filter(|(_, vote)| {
                vote.relayed_heights >= RELAYED_HEIGHTS_MIN && vote.arrived >= since
            })
            .map(|(signer, _)| *signer)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_votes_through_others_count() {
        let mut votes = RelayedVotes::default();
        let at = Duration::from_secs;
        #[rustfmt::skip]
        let table = [
            // The sender of a vote of validator 1, its height, the second of its arrival; whether validator 1 counts
            (2, 5, 10, false, "it may have died after this vote"),
            (2, 6, 20, true,  "it goes on"),
            (3, 6, 30, false, "a copy"),
            (1, 7, 40, false, "the connection says whether it runs"),
        ];
        for (from, height, second, counts, why) in table {
            votes.add(1, from, Height(height), at(second));
            assert_eq!(votes.voters_since(at(second - 5)) == [1], counts, "{why}");
        }
    }
}
