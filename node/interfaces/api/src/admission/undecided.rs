//! Lets a transaction use an output, an asset or a class of a transaction that is not decided yet. That
//! *prerequisite* stands earlier in the same request, or is in the mempool. A block executes it first.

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

/// The undecided transactions that admission knows: those of the mempool, and those that this check has admitted.
pub(super) struct UndecidedTransactions<'a> {
    mempool: &'a Mempool,
    /// Admitted transactions that are not in `admitted` yet. Most checks never need that map.
    unindexed: Vec<Arc<Admitted>>,
    admitted: HashMap<Prerequisite, Arc<Admitted>>,
    /// The registry entries that the moves and deliveries of this check write. Later moves continue their tallies.
    move_entries: HashMap<OutputReference, TransactionId>,
}

impl<'a> UndecidedTransactions<'a> {
    pub(super) fn new(mempool: &'a Mempool) -> Self {
        Self {
            mempool,
            unindexed: Vec::new(),
            admitted: HashMap::new(),
            move_entries: HashMap::new(),
        }
    }

    pub(super) fn add(&mut self, admitted: &Arc<Admitted>) {
        self.unindexed.push(Arc::clone(admitted));
        let is_delivery = matches!(admitted.declaration(), Some(Declaration::Delivery(_)));
        if admitted.moved().is_some() || is_delivery {
            for (key, value) in admitted.entries() {
                if *value != admitted.id() {
                    self.move_entries.insert(*key, *value);
                }
            }
        }
    }

    /// The rows that these transactions read, as if their undecided prerequisites were committed. They get a view of
    /// their own: in a shared view, a prerequisite that is sent again would be a duplicate of itself.
    pub(super) fn view_for(
        &mut self,
        transactions: &[&Parsed],
        stored: &View,
        electorate: &Electorate,
    ) -> View {
        let mut view = copy_rows(transactions, stored, electorate);
        for (key, state) in &mut view.outputs {
            if let Some(value) = self.move_entries.get(key)
                && !writes_entry(transactions, key)
            {
                *state = OutputState::Spent(*value);
            }
        }

        let mut unresolved = Vec::new();
        for transaction in transactions {
            unresolved.extend(Prerequisite::required_by(transaction));
        }
        let mut seen = HashSet::new();
        while let Some(prerequisite) = unresolved.pop() {
            if seen.insert(prerequisite)
                && let Some(provider) = self.find_provider(prerequisite)
            {
                assume_committed(&mut view, &provider);
                unresolved.extend(Prerequisite::class_required_by(&provider));
            }
        }
        view
    }

    /// The undecided transaction that provides a prerequisite.
    fn find_provider(&mut self, prerequisite: Prerequisite) -> Option<Arc<Admitted>> {
        for admitted in self.unindexed.drain(..) {
            if let Some(class) = Prerequisite::declared_by(&admitted) {
                self.admitted.entry(class).or_insert_with(|| Arc::clone(&admitted));
            }
            self.admitted.insert(Prerequisite::Transaction(admitted.id()), admitted);
        }
        match self.admitted.get(&prerequisite) {
            Some(admitted) => Some(Arc::clone(admitted)),
            None => self.mempool.prerequisite(prerequisite),
        }
    }
}

/// A view with those rows of `stored` that the transactions read.
fn copy_rows(transactions: &[&Parsed], stored: &View, electorate: &Electorate) -> View {
    let mut reads = Reads::default();
    for transaction in transactions {
        rules::reads(transaction, electorate, &mut reads);
    }
    let Reads { transactions: ids, outputs: keys } = reads;
    View {
        transactions: ids.into_iter().map(|id| (id, stored.transactions[&id])).collect(),
        outputs: keys.into_iter().map(|key| (key, stored.outputs[&key].clone())).collect(),
    }
}

fn writes_entry(transactions: &[&Parsed], key: &OutputReference) -> bool {
    let mut entries = transactions.iter().flat_map(|transaction| transaction.entries());
    entries.any(|(written_key, _)| written_key == key)
}

/// Adds the outputs and the registry entries of an undecided transaction to a view.
fn assume_committed(view: &mut View, provider: &Admitted) {
    let id = provider.id();
    view.transactions.insert(id, true);
    for (index, output) in (0..).zip(provider.outputs()) {
        let reference = OutputReference { transaction: id, index };
        if let Some(state @ OutputState::Unknown) = view.outputs.get_mut(&reference) {
            *state = if provider.withdrawn() == Some(reference) {
                OutputState::Spent(id)
            } else {
                OutputState::Unspent(row_of(provider.asset(), output))
            };
        }
    }
    // Entries that name the provider are left out, except that of its class. A refusal because of an idempotency key
    // or a unique value says that its user is committed, so a block must decide these conflicts.
    let declared_class = Prerequisite::declared_by(provider);
    for (key, value) in provider.entries() {
        if *value != id || declared_class == Some(Prerequisite::Class(*key)) {
            view.outputs.insert(*key, OutputState::Spent(*value));
        }
    }
    for key in provider.revision_keys() {
        view.outputs.insert(key, OutputState::Spent(id));
    }
}
