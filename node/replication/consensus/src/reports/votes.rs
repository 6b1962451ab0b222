//! Which peers' votes arrive, and whether this validator takes part itself.
//!
//! [`PeerVotes`] answers the first question, and [`MissedBlocks`] the second. No vote depends on either.

use std::{collections::BTreeMap, time::Duration};

use cairn_ledger::ids::{Height, Peer};

/// The number of reports about missing votes after which a peer's votes count as lost. A report may
/// arrive before the votes that it mentions.
const LOST_REPORTS: u32 = 3;

/// After this number of consecutive missed blocks, a validator says in its status and its reports that it does not
/// vote (`not_voting_because` in the status). That does not stop it from voting.
const MISSED_BLOCKS: u32 = 3;

/// A block that follows its parent sooner does not count as missed, because the votes of a distant validator arrive too
/// late for it.
const BLOCK_SPACING_MIN: Duration = Duration::from_secs(1);

/// Detects lost votes. Missing votes in certificates do not show it: a certificate contains the
/// first votes that arrived, and a distant validator may learn of the decision before it votes. So
/// each peer reports the height of its last vote, which is compared with the highest height at
/// which a vote of it was seen.
#[derive(Clone, Debug, Default)]
pub(super) struct PeerVotes {
    by_peer: BTreeMap<Peer, VoteHeights>,
}

#[derive(Clone, Copy, Debug, Default)]
struct VoteHeights {
    /// The highest height at which a vote of the peer was seen.
    seen: Height,
    /// The height of its last vote according to its last report.
    reported: Height,
    /// The number of consecutive reports about votes that were not seen.
    lost_reports: u32,
}

impl PeerVotes {
    /// Records a verified vote of a validator.
    pub(super) fn record_vote(&mut self, validator: Peer, height: Height) {
        let heights = self.by_peer.entry(validator).or_default();
        heights.seen = heights.seen.max(height);
        if heights.seen >= heights.reported {
            heights.lost_reports = 0;
        }
    }

    /// Records a report: the peer's last vote was at `voted`. `tip` is the last block of this
    /// validator.
    pub(super) fn record_report(&mut self, peer: Peer, voted: Height, tip: Height) {
        let heights = self.by_peer.entry(peer).or_default();
        if voted <= heights.seen {
            heights.lost_reports = 0;
        } else if voted > heights.reported || voted > tip {
            // A missing vote of a decided height is never sent again, so it counts only at its first
            // report. One of an undecided height should be sent again, so it counts at each report.
            heights.lost_reports = heights.lost_reports.saturating_add(1);
        }
        heights.reported = voted;
    }

    /// Forgets the reports of a peer that has connected again. The votes that were seen still count.
    pub(super) fn reset(&mut self, peer: Peer) {
        if let Some(heights) = self.by_peer.get_mut(&peer) {
            heights.reported = Height(0);
            heights.lost_reports = 0;
        }
    }

    /// Whether the votes of a peer arrive, as far as is known.
    pub(super) fn are_arriving(&self, peer: Peer) -> bool {
        self.by_peer.get(&peer).is_none_or(|heights| heights.lost_reports < LOST_REPORTS)
    }
}

/// The number of consecutive blocks that this validator has *missed*: it was up to date, but it neither voted for a
/// block at that height nor saw the votes that decided it.
#[derive(Clone, Copy, Debug, Default)]
pub struct MissedBlocks {
    missed: u32,
    /// The last height at which it voted for a block.
    voted: Height,
    /// When the last block was stored.
    last_stored: Option<Duration>,
}

impl MissedBlocks {
    /// Records that this validator voted for a block. The caller leaves out votes for nil.
    pub fn record_vote(&mut self, height: Height) {
        self.voted = self.voted.max(height);
    }

    /// Records a stored block. `decided_here` is whether this validator saw it decided by votes,
    /// rather than receiving it from a peer; `caught_up` is whether no peer is known to be ahead.
    pub fn record_block(
        &mut self,
        height: Height,
        decided_here: bool,
        caught_up: bool,
        now: Duration,
    ) {
        let is_spaced =
            self.last_stored.is_none_or(|before| now.saturating_sub(before) >= BLOCK_SPACING_MIN);
        self.last_stored = Some(now);
        if decided_here || self.voted >= height {
            self.missed = 0;
        } else if caught_up && is_spaced {
            self.missed = self.missed.saturating_add(1);
        }
    }

    /// Whether this validator takes part in decisions.
    pub fn takes_part(&self) -> bool {
        self.missed < MISSED_BLOCKS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An event that concerns the votes of a peer.
    enum Step {
        Seen(u64),
        /// The height of the peer's last vote, and of the last block here.
        Reported(u64, u64),
        Connected,
    }

    #[test]
    fn reported_votes_that_never_arrive_are_lost() {
        use Step::{Connected, Reported, Seen};
        #[rustfmt::skip]
        let table = [
            (vec![],                                                        true,  "nothing is known"),
            (vec![Seen(5), Reported(5, 5), Reported(5, 5), Reported(5, 5)], true,  "idle"),
            (vec![Reported(6, 5), Seen(6), Reported(9, 8), Seen(9), Reported(12, 11)], true, "reports overtake votes"),
            (vec![Seen(2), Reported(4, 5), Reported(7, 8), Reported(9, 9)], false, "none has come since"),
            (vec![Seen(2), Reported(4, 5), Reported(7, 8)],                 true,  "too early to say"),
            (vec![Seen(2), Reported(4, 5), Reported(4, 5), Reported(4, 5)], true,  "the last one was lost, and nothing was decided since"),
            (vec![Seen(5), Reported(6, 5), Reported(6, 5), Reported(6, 5)], false, "the height in progress lacks it"),
            (vec![Seen(2), Reported(2, 50), Reported(2, 90), Reported(2, 130)], true, "it is overtaken, and signs nothing"),
            (vec![Seen(2), Reported(4, 5), Reported(7, 8), Reported(9, 9), Seen(10)], true, "they come again"),
            (vec![Seen(2), Reported(4, 5), Reported(7, 8), Reported(9, 9), Connected], true, "another connection"),
            (vec![Reported(u64::MAX, 0), Reported(u64::MAX, 0), Reported(u64::MAX, 0)], false, "a lie"),
        ];
        for (steps, arrive, why) in table {
            let mut votes = PeerVotes::default();
            for step in steps {
                match step {
                    Seen(height) => votes.record_vote(1, Height(height)),
                    Reported(voted, tip) => votes.record_report(1, Height(voted), Height(tip)),
                    Connected => votes.reset(1),
                }
            }
            assert_eq!(votes.are_arriving(1), arrive, "{why}");
        }
    }

    #[test]
    fn blocks_that_others_decide_alone_are_counted() {
        let here = true;
        let caught_up = true;
        #[rustfmt::skip]
        let table = [
            // for each block: seconds since the previous one, decided here, caught up, voted for it;
            // takes part
            (vec![(5, here, caught_up, true); 4],    true,  "it votes"),
            (vec![(5, here, caught_up, false); 4],   true,  "it is overtaken by others' votes"),
            (vec![(5, !here, caught_up, true); 4],   true,  "it voted, and a peer was faster with the block"),
            (vec![(5, !here, caught_up, false); 2],  true,  "too early to say"),
            (vec![(5, !here, caught_up, false); 3],  false, "it signs nothing"),
            (vec![(5, !here, !caught_up, false); 4], true,  "it catches up"),
            (vec![(0, !here, caught_up, false); 40], true,  "it is far away from a busy federation"),
            ([vec![(5, !here, caught_up, false); 4], vec![(5, here, caught_up, true)]].concat(), true, "it takes part again"),
        ];
        for (blocks, takes_part, why) in table {
            let mut record = MissedBlocks::default();
            let mut now = 0;
            for (height, (seconds, decided_here, caught_up, voted)) in (1..).zip(blocks) {
                now += seconds;
                if voted {
                    record.record_vote(Height(height));
                }
                record.record_block(
                    Height(height),
                    decided_here,
                    caught_up,
                    Duration::from_secs(now),
                );
            }
            assert_eq!(record.takes_part(), takes_part, "{why}");
        }
    }
}
