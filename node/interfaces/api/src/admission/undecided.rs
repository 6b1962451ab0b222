//! Lets a transaction use an output, an asset or a class of another one that is not decided yet: one before
//! it in the same request, or one in the mempool. A block executes both in this order.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use cairn_ledger::{
    election::Electorate,
    execution::row_of,
    ids::{OutputReference, TransactionId},
    rules::{self, OutputState, Reads, View},
    transaction::{Admitted, Declaration, Parsed},
};

use cairn_mempool::{Mempool, Prerequisite};

/// The undecided transactions that admission knows.
pub(super) struct Undecided<'a> {
    mempool: &'a Mempool,
    /// Admitted in this check, and not in `admitted` yet: most checks never need that map.
    unindexed: Vec<Arc<Admitted>>,
    admitted: HashMap<Prerequisite, Arc<Admitted>>,
    /// The entries of the moves and deliveries in this check. Later ones continue their tallies.
    of_moves: HashMap<OutputReference, TransactionId>,
}

impl<'a> Undecided<'a> {
    pub(super) fn new(mempool: &'a Mempool) -> Self {
        Self { mempool, unindexed: Vec::new(), admitted: HashMap::new(), of_moves: HashMap::new() }
    }

    pub(super) fn add(&mut self, admitted: &Arc<Admitted>) {
        self.unindexed.push(Arc::clone(admitted));
        if admitted.moved().is_some()
            || matches!(admitted.declaration(), Some(Declaration::Delivery(_)))
        {
            self.of_moves.extend(
                admitted.entries().iter().filter(|(_, value)| *value != admitted.id()).copied(),
            );
        }
    }

    /// The rows of these transactions, as if their undecided prerequisites were committed. It is a view of
    /// their own: in a shared one, a prerequisite that is sent again would be a duplicate of itself.
    pub(super) fn view_for(
        &mut self,
        transactions: &[&Parsed],
        stored: &View,
        electorate: &Electorate,
    ) -> View {
        let mut reads = Reads::default();
        transactions.iter().for_each(|it| rules::reads(it, electorate, &mut reads));
        let Reads { transactions: ids, outputs } = reads;
        let mut view = View {
            transactions: ids.into_iter().map(|id| (id, stored.transactions[&id])).collect(),
            outputs: outputs.into_iter().map(|at| (at, stored.outputs[&at].clone())).collect(),
        };
        for (key, state) in &mut view.outputs {
            let mut own = transactions.iter().flat_map(|it| it.entries());
            if let Some(value) = self.of_moves.get(key).filter(|_| own.all(|(it, _)| it != key)) {
                *state = OutputState::Spent(*value);
            }
        }
        let mut wanted: Vec<_> =
            transactions.iter().flat_map(|it| Prerequisite::required_by(it)).collect();
        let mut seen = HashSet::new();
        while let Some(next) = wanted.pop() {
            if seen.insert(next)
                && let Some(maker) = self.find(next)
            {
                assume_committed(&mut view, &maker);
                wanted.extend(Prerequisite::class_required_by(&maker));
            }
        }
        view
    }

    fn find(&mut self, wanted: Prerequisite) -> Option<Arc<Admitted>> {
        for admitted in self.unindexed.drain(..) {
            if let Some(class) = Prerequisite::declared_by(&admitted) {
                self.admitted.entry(class).or_insert_with(|| Arc::clone(&admitted));
            }
            self.admitted.insert(Prerequisite::Transaction(admitted.id()), admitted);
        }
        self.admitted.get(&wanted).cloned().or_else(|| self.mempool.prerequisite(wanted))
    }
}

fn assume_committed(view: &mut View, maker: &Admitted) {
    let id = maker.id();
    view.transactions.insert(id, true);
    for (index, output) in (0..).zip(maker.outputs()) {
        let at = OutputReference { transaction: id, index };
        if let Some(state @ OutputState::Unknown) = view.outputs.get_mut(&at) {
            *state = if maker.withdrawn() == Some(at) {
                OutputState::Spent(id)
            } else {
                OutputState::Unspent(row_of(maker.asset(), output))
            };
        }
    }
    // A refusal because of an idempotency key or a unique value says that its user is committed. So a block
    // decides these conflicts.
    let class = Prerequisite::declared_by(maker);
    for (key, value) in maker.entries() {
        if *value != id || class == Some(Prerequisite::Class(*key)) {
            view.outputs.insert(*key, OutputState::Spent(*value));
        }
    }
    view.outputs.extend(maker.revision_keys().into_iter().map(|key| (key, OutputState::Spent(id))));
}
