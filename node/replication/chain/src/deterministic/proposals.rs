//! The blocks that are proposed for the height in progress, as a chain sees them.
//!
//! The machine keeps the verdicts. The chain keeps what depends on its clock and its disk: when a proposal arrived, how
//! long its transactions may still take, and whether its body came from a peer and must go to the journal.

use std::{collections::BTreeMap, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_ledger::{block::Header, ids::BlockId};

/// The maximum number of proposals whose arrival is recorded.
const ARRIVALS_MAX: usize = 64;

/// The proposed blocks of one height.
#[derive(Default)]
pub(super) struct Proposals {
    blocks: BTreeMap<BlockId, ProposalState>,
}

/// When a proposal first arrived.
#[derive(Clone, Copy)]
pub(super) struct Arrival {
    /// By the clock of the chain.
    pub(super) time: Duration,
    /// For metrics and traces.
    pub(super) watch: Stopwatch,
}

/// A proposed block whose transactions are not here yet.
pub(super) struct AwaitedBody {
    pub(super) header: Header,
    /// After this time, the body is requested from a peer.
    pub(super) until: Duration,
}

#[derive(Default)]
struct ProposalState {
    arrival: Option<Arrival>,
    awaited: Option<AwaitedBody>,
    /// Whether a peer sent the body.
    is_fetched: bool,
    /// Whether the block's time was accepted.
    is_time_accepted: bool,
}

impl Proposals {
    /// Records the first arrival of a proposal. If a height has very many rounds, only the first proposals are
    /// recorded. Only metrics, traces and the pace read an arrival, and they can do without it. The other methods have
    /// no such limit, because votes depend on their records.
    pub(super) fn record_arrival(&mut self, block: BlockId, now: Duration) {
        if self.blocks.len() < ARRIVALS_MAX {
            let arrival = || Arrival { time: now, watch: Stopwatch::start() };
            self.blocks.entry(block).or_default().arrival.get_or_insert_with(arrival);
        }
    }

    pub(super) fn arrival(&self, block: &BlockId) -> Option<Arrival> {
        self.blocks.get(block)?.arrival
    }

    /// Records that the block's time is accepted, so that it is not compared with the clock again.
    pub(super) fn accept_time(&mut self, block: BlockId) {
        self.blocks.entry(block).or_default().is_time_accepted = true;
    }

    pub(super) fn is_time_accepted(&self, block: &BlockId) -> bool {
        self.blocks.get(block).is_some_and(|proposal| proposal.is_time_accepted)
    }

    /// Records that a peer sent the body.
    pub(super) fn mark_fetched(&mut self, block: BlockId) {
        self.blocks.entry(block).or_default().is_fetched = true;
    }

    /// Returns whether a peer sent the body since the last call.
    pub(super) fn take_fetched(&mut self, block: &BlockId) -> bool {
        let Some(proposal) = self.blocks.get_mut(block) else { return false };
        std::mem::take(&mut proposal.is_fetched)
    }

    /// Waits for a body until a deadline. A block that waits already keeps its deadline.
    pub(super) fn await_body(&mut self, header: Header, until: Duration) {
        let proposal = self.blocks.entry(header.id()).or_default();
        proposal.awaited.get_or_insert(AwaitedBody { header, until });
    }

    /// Ends the waits that `is_over` selects, and returns their headers.
    pub(super) fn take_awaited(&mut self, is_over: impl Fn(&AwaitedBody) -> bool) -> Vec<Header> {
        let mut headers = Vec::new();
        for proposal in self.blocks.values_mut() {
            if let Some(awaited) = proposal.awaited.take_if(|awaited| is_over(awaited)) {
                headers.push(awaited.header);
            }
        }
        headers
    }

    /// The earliest end of a wait for a body.
    pub(super) fn next_deadline(&self) -> Option<Duration> {
        let all_awaited = self.blocks.values().filter_map(|proposal| proposal.awaited.as_ref());
        all_awaited.map(|awaited| awaited.until).min()
    }

    /// Forgets all proposals. Call it when the height is decided.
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
        proposals.await_body(header(3), second(1));
        proposals.await_body(header(5), second(2));
        proposals.await_body(header(3), second(9));
        assert_eq!(
            proposals.next_deadline(),
            Some(second(1)),
            "waiting again does not wait longer"
        );
        let logged = proposals.take_awaited(|awaited| awaited.header.order_to.0 <= 4);
        assert_eq!(logged, [header(3)]);
        assert!(proposals.take_awaited(|awaited| awaited.until <= second(1)).is_empty());
        assert_eq!(proposals.take_awaited(|awaited| awaited.until <= second(2)), [header(5)]);
        assert_eq!(proposals.next_deadline(), None);
    }

    #[test]
    fn proposals_are_dropped_after_their_height() {
        let mut proposals = Proposals::default();
        let block = BlockId([1; 32]);
        assert!(!proposals.take_fetched(&block) && !proposals.is_time_accepted(&block));
        proposals.record_arrival(block, Duration::ZERO);
        proposals.mark_fetched(block);
        proposals.accept_time(block);
        assert!(proposals.arrival(&block).is_some() && proposals.is_time_accepted(&block));
        assert!(proposals.take_fetched(&block) && !proposals.take_fetched(&block));
        proposals.clear();
        assert!(proposals.arrival(&block).is_none() && !proposals.is_time_accepted(&block));
        for number in 0..200 {
            proposals.record_arrival(BlockId([number; 32]), Duration::ZERO);
        }
        assert_eq!(proposals.blocks.len(), ARRIVALS_MAX);
    }
}
