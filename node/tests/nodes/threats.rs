//! Liars and hostile writers. Each threat follows a round, and checks its promises of `docs/reference/trust.md`.

use crate::{
    clients::word,
    node::Node,
    plan::Threat,
    story::{tell_of, until},
    world::World,
};

mod branch;
mod erased_bytes;
mod false_mark;
mod gifts;
mod lying_proxy;
mod marked_text;
mod old_keys;
mod outside_sink;
mod replaced_machines;

impl World {
    pub(crate) fn face(&mut self, threat: Threat) {
        tell_of(threat, "");
        match threat {
            Threat::FalseMark => self.hide_behind_false_mark(),
            Threat::OldKeys => self.forge_with_old_keys(),
            Threat::ReplacedMachines => self.ask_replaced_machines(),
            Threat::LyingProxy => self.start_lying_proxies(),
            Threat::ErasedBytes => self.repeat_erased_bytes(),
            Threat::MarkedText => self.write_marked_text(),
            Threat::Gifts => self.give_gifts(),
        }
        self.settle();
    }

    fn word(&mut self) -> String {
        word(&mut self.random)
    }

    /// The places of the validators without which the others are a quorum.
    fn spare_validators(&self) -> Vec<usize> {
        let mut spare = self.spare_nodes();
        spare.retain(|at| !self.north.nodes[*at].is_observer);
        spare
    }

    /// Removes a random element.
    fn take_one(&mut self, places: &mut Vec<usize>) -> usize {
        places.remove(self.random.below(places.len() as u64) as usize)
    }

    /// Cuts some machines off from all other nodes, until [`World::end_faults`].
    fn cut_off(&mut self, machines: &[String]) {
        let names = self.all_nodes().map(|it| it.name.clone());
        let others: Vec<_> = names.filter(|it| !machines.contains(it)).collect();
        for (machine, other) in machines.iter().flat_map(|it| others.iter().map(move |o| (it, o))) {
            self.ongoing.cut(machine, other);
        }
    }
}

fn await_block(node: &Node, height: u64) {
    until(60, "a node has a block", || match node.status()?.height {
        has if has < height => Err(format!("{} has {has} of {height} blocks", node.name)),
        _ => Ok(()),
    });
}
