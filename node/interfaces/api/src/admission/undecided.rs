//! Lets a transaction use an output, an asset or a class of a transaction that is not decided yet. That
//! *prerequisite* is in the mempool, or was admitted earlier in the same check or list. A block executes it first.
//!
//! The rules read the state through a [`View`]. Its `outputs` also hold the entries of the
//! [registry](cairn_ledger::registry): an entry that exists is `OutputState::Spent`, with its value in place of the
//! spender. The *provider* of a prerequisite is the undecided transaction that creates it.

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
    /// Transactions that `find_provider` has yet to move into `admitted`. Most checks never need that map.
    unindexed: Vec<Arc<Admitted>>,
    admitted: HashMap<Prerequisite, Arc<Admitted>>,
    /// The registry entries that the moves and the deliveries of this check write. A later move needs them, because it
    /// continues the tally of an earlier one.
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
                // Entries that name the transaction itself are left out, for the reason that `assume_committed` gives.
                if *value != admitted.id() {
                    self.move_entries.insert(*key, *value);
                }
            }
        }
    }

    /// Returns the rows that these transactions read, as if their undecided prerequisites were committed. The rows are
    /// copied into a new view. If the shared view were changed, a prerequisite that is sent again in the same check
    /// would be refused as a duplicate of itself.
    pub(super) fn view_for(
        &mut self,
        transactions: &[&Parsed],
        stored: &View,
        electorate: &Electorate,
    ) -> View {
        let mut view = copy_rows(transactions, stored, electorate);
        for (key, state) in &mut view.outputs {
            // A move that is sent again must not find its own entries taken.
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
                // The provider is not checked again, so its inputs are not needed. Its class is, because the rules of
                // that class apply to the transactions that use its asset.
                unresolved.extend(Prerequisite::class_required_by(&provider));
            }
        }
        view
    }

    /// The undecided transaction that provides a prerequisite.
    fn find_provider(&mut self, prerequisite: Prerequisite) -> Option<Arc<Admitted>> {
        for admitted in self.unindexed.drain(..) {
            // If two transactions declare the same version of a class, the first one counts.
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
            // An output that the provider retires, or locks for a move, can never be spent.
            *state = if provider.withdrawn() == Some(reference) {
                OutputState::Spent(id)
            } else {
                OutputState::Unspent(row_of(provider.asset(), output))
            };
        }
    }
    // An entry whose value is the provider's id says that the provider has taken a key, such as an idempotency key or a
    // unique value. These entries are left out: the refusal for a taken key tells the client that the other transaction
    // is committed, so only a block may decide such a conflict. The exceptions are the entries that dependent
    // transactions must find: the class that the provider declares and, in the second loop, its revision of a record.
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
