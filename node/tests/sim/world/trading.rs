//! Terms in a run: the batches of the market, and a liar that chooses the times of its blocks.

use super::*;

impl World {
    pub(super) fn trade(&mut self) {
        let Self { market, network, invariants, nodes, .. } = self;
        let liar = invariants.byzantine;
        if let Some(liar) = liar {
            network.faults.clocks.falsify(liar, &mut network.random);
        }
        let model = invariants.terms.as_mut().unwrap();
        // Clients have the clock of an honest validator.
        model.now_ms = network.unix_ms(Peer::from(liar == Some(0)));
        if market.is_waiting(model) && network.random.permille(850) {
            return network.at(500, Event::Trade);
        }
        let [honest, lies] = market.next(model, &mut network.random);
        honest.iter().chain(&lies).for_each(|bytes| invariants.admit(bytes));
        let delay = network.log_delay();
        network.at(delay, Event::Append(Batch { transactions: honest }));
        if !market.is_closed() {
            let again = network.random.below(1500);
            network.at(again, Event::Trade);
        }
        match liar.map(usize::from).filter(|liar| nodes[*liar].is_up()) {
            Some(liar) => {
                let (nodes, mut scene) = self.scene();
                nodes[liar].submit(lies, &mut scene);
            }
            None => network.at(0, Event::Append(Batch { transactions: lies })),
        }
    }

    /// Erases the blocks that a peer serves, as its eraser would have.
    pub(super) fn erase_served(&mut self, peer: Peer, blocks: &mut [cairn_ledger::block::Block]) {
        let is_liar = self.invariants.byzantine == Some(peer);
        let Some(model) = &mut self.invariants.terms else { return };
        for block in blocks {
            model.serve(block, is_liar.then_some(&mut self.network.random));
        }
    }

    /// Runs until the clients have sent their last batch.
    pub(super) fn close_market(&mut self) {
        while !self.market.is_closed() && self.turn() {}
        self.run_for(2000);
    }
}
