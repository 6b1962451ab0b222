//! A chain while it is signed: its requests so far, and the outputs that its accounts have left.

use std::collections::{HashMap, HashSet, VecDeque};

use super::sending::SignedRequest;
use crate::{
    BATCH_BYTES_MAX, BATCH_MAX, FreezeTarget, OutputReference, Parsed, Sent, Unspent,
    create::KnownClasses,
    transfer::{covering, payment::Payment},
    writes::{Account, Change, Step, queued::QueuedRequest},
};

/// What has become of a request whose turn it was to be signed.
pub(super) enum Signing {
    /// One transaction, or a group.
    Signed(Vec<Parsed>),
    /// It has to be first in a chain.
    Later,
    /// It needs no further transaction.
    Done(Vec<Sent>),
}

/// What an account can spend in a chain.
#[derive(Default)]
pub(super) struct Purse {
    /// In the order in which they are spent.
    pub(super) outputs: VecDeque<Unspent>,
    /// The sum of its payments that are not signed yet.
    pub(super) unpaid: u128,
}

#[derive(Default)]
pub(super) struct ChainDraft {
    pub(super) signed: VecDeque<SignedRequest>,
    pub(super) purses: HashMap<Account, Purse>,
    pub(super) classes: KnownClasses,
    spent: HashSet<OutputReference>,
    transactions: usize,
    bytes: usize,
    freezes: Vec<FreezeTarget>,
    has_class: bool,
}

impl ChainDraft {
    pub(super) fn new(purses: HashMap<Account, Purse>) -> Self {
        Self { purses, ..Self::default() }
    }

    /// Classes and freezes change what other steps may do, so they share a chain only with freezes of other targets.
    pub(super) fn takes(&self, steps: &[Step]) -> bool {
        let fits = |step: &Step| match &step.change {
            Change::Class(..) => false,
            Change::Freeze { target, .. } => {
                !self.freezes.is_empty() && !self.freezes.contains(target)
            }
            // It would leave what the earlier requests bring.
            Change::Act(act) if act.amount.is_none() => false,
            _ => self.freezes.is_empty() && !self.has_class,
        };
        self.signed.is_empty() || steps.iter().all(fits)
    }

    /// The first outputs of a payment's purse that pay it, after `skipped` ones.
    pub(super) fn outputs_for(
        &mut self,
        payment: &Payment,
        skipped: usize,
    ) -> Option<Vec<Unspent>> {
        let outputs = self.purses.get_mut(&payment.account())?.outputs.make_contiguous();
        let spent = covering(outputs.get(skipped..)?, payment.chained_amount()?)?;
        payment.has_room_for(spent).then(|| spent.to_vec())
    }

    /// Whether a signed request changes what the owners of a payment hold, which the ledger does not show yet.
    pub(super) fn concerns(&self, payment: &Payment) -> bool {
        let transactions = self.signed.iter().flat_map(|signed| &signed.transactions);
        transactions.filter(|transaction| transaction.asset() == payment.asset).any(|transaction| {
            let givers = transaction.inputs().iter().flat_map(|input| &input.owners_before);
            let receivers = transaction.outputs().iter().flat_map(|output| &output.public_keys);
            givers.chain(receivers).any(|key| payment.owners.contains(key))
        })
    }

    /// Notes the outputs of a payment that is made without the chain. `None` if it chooses them itself.
    pub(super) fn spend_outside(&mut self, outputs: Option<&[Unspent]>) {
        match outputs {
            Some(outputs) => self.spent.extend(outputs.iter().map(|it| it.spend.output)),
            None => self.purses.clear(),
        }
    }

    /// What the chain leaves of the committed outputs of each account.
    pub(super) fn take_unused(&mut self) -> HashMap<Account, Purse> {
        let transactions = self.signed.iter().flat_map(|signed| &signed.transactions);
        let pending = HashSet::<_>::from_iter(transactions.map(Parsed::id));
        let mut purses = std::mem::take(&mut self.purses);
        for purse in purses.values_mut() {
            purse.outputs.retain(|Unspent { spend, .. }| {
                !self.spent.contains(&spend.output) && !pending.contains(&spend.output.transaction)
            });
        }
        purses
    }

    /// Whether the list can take these transactions, and has none of their inputs.
    pub(super) fn has_room_for(&self, signed: &[Parsed]) -> bool {
        self.transactions + signed.len() <= BATCH_MAX
            && self.bytes + bytes_of(signed) <= BATCH_BYTES_MAX
            && inputs_of(signed).all(|output| !self.spent.contains(&output))
    }

    pub(super) fn add(&mut self, request: QueuedRequest, transactions: Vec<Parsed>) {
        self.transactions += transactions.len();
        self.bytes += bytes_of(&transactions);
        self.spent.extend(inputs_of(&transactions));
        for step in &request.write.steps {
            match &step.change {
                Change::Class(..) => self.has_class = true,
                Change::Freeze { target, .. } => self.freezes.push(target.clone()),
                _ => {}
            }
        }
        let mut changes = Vec::new();
        for payment in request.payments() {
            let is_its =
                |transaction: &&Parsed| transaction.idempotency_key() == payment.key.as_ref();
            let change = transactions.iter().find(is_its).and_then(|it| payment.change_in(it));
            let purse = self.purses.entry(payment.account()).or_default();
            while purse
                .outputs
                .pop_front_if(|output| self.spent.contains(&output.spend.output))
                .is_some()
            {}
            change.iter().for_each(|change| purse.outputs.push_front(change.clone()));
            purse.unpaid = purse.unpaid.saturating_sub(payment.amount.unwrap_or(0).into());
            changes.push((payment.account(), change));
        }
        self.signed.push_back(SignedRequest { request, transactions, changes, refusal: None });
    }
}

pub(super) fn inputs_of(transactions: &[Parsed]) -> impl Iterator<Item = OutputReference> {
    transactions.iter().flat_map(Parsed::inputs).filter_map(|input| input.spends)
}

fn bytes_of(transactions: &[Parsed]) -> usize {
    transactions.iter().map(|transaction| transaction.bytes().len()).sum()
}
