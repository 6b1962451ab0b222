//! The blocks that are proposed for the height in progress, as a chain sees them.

use std::{collections::BTreeMap, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_ledger::{block::Header, ids::BlockId};

/// The maximum number of proposals whose arrival is recorded.
const SEEN_MAX: usize = 64;

/// The proposed blocks of one height.
#[derive(Default)]
pub(super) struct Proposals {
    blocks: BTreeMap<BlockId, ProposalState>,
}

/// When a proposal first arrived.
#[derive(Clone, Copy)]
pub(super) struct Arrival {
    /// By the clock of the chain.
    pub(super) at: Duration,
    /// For metrics and traces.
    pub(super) watch: Stopwatch,
}

/// A proposed block.
#[derive(Default)]
struct ProposalState {
    seen: Option<Arrival>,
    /// The header while the body is missing, and how long the log may take to provide it.
    expected: Option<(Header, Duration)>,
    /// Whether a peer sent its body.
    is_fetched: bool,
    /// Whether its time was accepted.
    is_timely: bool,
}

impl Proposals {
    /// Records the arrival of a proposal. If a height has very many rounds, only the first
    /// proposals are recorded.
    pub(super) fn saw(&mut self, block: BlockId, now: Duration) {
        if self.blocks.len() < SEEN_MAX {
            let arrival = || Arrival { at: now, watch: Stopwatch::start() };
            self.blocks.entry(block).or_default().seen.get_or_insert_with(arrival);
        }
    }

    /// When a block was first proposed.
    pub(super) fn seen(&self, block: &BlockId) -> Option<Arrival> {
        self.blocks.get(block)?.seen
    }

    /// Its time is not compared with the clock again.
    pub(super) fn accept_time(&mut self, block: BlockId) {
        self.blocks.entry(block).or_default().is_timely = true;
    }

    pub(super) fn is_timely(&self, block: &BlockId) -> bool {
        self.blocks.get(block).is_some_and(|proposal| proposal.is_timely)
    }

    /// Records that a peer sent the body.
    pub(super) fn fetched(&mut self, block: BlockId) {
        self.blocks.entry(block).or_default().is_fetched = true;
    }

    /// Returns whether a peer sent the body, and resets it.
    pub(super) fn take_fetched(&mut self, block: &BlockId) -> bool {
        let proposal = self.blocks.get_mut(block);
        proposal.is_some_and(|proposal| std::mem::take(&mut proposal.is_fetched))
    }

    /// Waits for the log to provide a body, until a deadline.
    pub(super) fn expect(&mut self, header: Header, until: Duration) {
        let proposal = self.blocks.entry(header.id()).or_default();
        proposal.expected.get_or_insert((header, until));
    }

    /// Removes and returns the blocks that wait for their body and fulfil a condition on header and
    /// deadline.
    pub(super) fn take_expected(&mut self, is: impl Fn(&Header, Duration) -> bool) -> Vec<Header> {
        let expected = self
            .blocks
            .values_mut()
            .filter_map(|proposal| proposal.expected.take_if(|(header, until)| is(header, *until)));
        expected.map(|(header, _)| header).collect()
    }

    /// The earliest deadline.
    pub(super) fn next(&self) -> Option<Duration> {
        let expected = self.blocks.values().filter_map(|proposal| proposal.expected.as_ref());
        expected.map(|(_, until)| *until).min()
    }

    /// The height is decided.
    pub(super) fn clear(&mut self) {
        self.blocks.clear();
    }
}

#[cfg(test)]
mod tests {
    use cairn_ledger::{block::Tip, ids::ChainId};

    use super::*;

    #[test]
    fn a_body_is_waited_for_until_the_log_or_the_time_is_there() {
        let tip = Tip::genesis(ChainId([7; 32]));
        let header = |to: u64| Header {
            chain: tip.chain,
            height: tip.height.next(),
            parent: tip.block,
            time_ms: 1,
            proposer: 0,
            order_from: tip.order,
            order_to: cairn_ledger::ids::Position(to),
            transactions: 1,
            committed: 1,
            outcomes_root: cairn_ledger::ids::Hash([1; 32]),
            state_root: tip.state_root,
            federation: None,
        };
        let mut proposals = Proposals::default();
        let second = Duration::from_secs;
        proposals.expect(header(3), second(1));
        proposals.expect(header(5), second(2));
        proposals.expect(header(3), second(9));
        assert_eq!(proposals.next(), Some(second(1)), "waiting again does not wait longer");
        let logged = proposals.take_expected(|header, _| header.order_to.0 <= 4);
        assert_eq!(logged, [header(3)]);
        assert!(proposals.take_expected(|_, until| until <= second(1)).is_empty());
        assert_eq!(proposals.take_expected(|_, until| until <= second(2)), [header(5)]);
        assert_eq!(proposals.next(), None);
    }

    #[test]
    fn proposals_are_dropped_after_their_height() {
        let mut proposals = Proposals::default();
        let block = BlockId([1; 32]);
        assert!(!proposals.take_fetched(&block) && !proposals.is_timely(&block));
        proposals.saw(block, Duration::ZERO);
        proposals.fetched(block);
        proposals.accept_time(block);
        assert!(proposals.seen(&block).is_some() && proposals.is_timely(&block));
        assert!(proposals.take_fetched(&block) && !proposals.take_fetched(&block));
        proposals.clear();
        assert!(proposals.seen(&block).is_none() && !proposals.is_timely(&block));
        for number in 0..200 {
            proposals.saw(BlockId([number; 32]), Duration::ZERO);
        }
        assert_eq!(proposals.blocks.len(), SEEN_MAX);
    }
}
