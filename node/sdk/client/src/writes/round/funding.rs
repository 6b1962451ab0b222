//! The outputs with which a chain begins, and the spare output that lets other processes pay with the same keys.

use std::collections::{BTreeMap, HashMap, HashSet};

use cairn_base::clock;

use super::{
    Round,
    draft::{ChainDraft, Purse},
    reading::Listing,
};
use crate::{
    Client, Height, Result, Unspent,
    transfer::{
        payment::Payment,
        selection::covering,
        wallet::{Holdings, makers_of},
    },
    unspent::sum,
    writes::{Account, memory::Memory},
};

/// So many payments after a read, the change is split in two. A queue spends its change again before any other
/// process can, and so that process needs the other half. A key that pays seldom keeps one output.
pub(super) const SPARE_AFTER: usize = 7;

/// With so many outputs that each pay the first amount, no spare is needed.
const SPARES_ENOUGH: usize = 32;

/// The reserve of a transaction has room for two outputs with so many owners.
const SPARE_OWNERS_MAX: usize = 8;

/// An account remembers so many outputs that its chain has not needed.
const UNUSED_MAX: usize = 8;

/// After a conflict, an account remembers so many of its listed outputs.
const LISTED_MAX: usize = 256;

/// The payments of one account in a chain.
#[derive(Default)]
struct Dues<'a> {
    /// Each with its amount.
    payments: Vec<(&'a Payment, u64)>,
    /// Whether one of them has lost to a rival.
    follows_conflict: bool,
}

impl Round {
    /// For each account of the first requests, the outputs that pay as many of its amounts as possible. It fails only if no
    /// validator serves the client: a payment without outputs meets any other error by itself.
    pub(super) fn fund(&mut self, count: usize) -> Result<HashMap<Account, Purse>> {
        let client = &self.client;
        let mut dues = BTreeMap::<Account, Dues<'_>>::new();
        for request in self.requests.iter().take(count) {
            for payment in request.payments() {
                let Some(amount) = payment.chained_amount() else { continue };
                let dues = dues.entry(payment.account()).or_default();
                dues.payments.push((payment, amount));
                dues.follows_conflict |= request.losses > 0;
            }
        }
        let mut purses = HashMap::new();
        let mut unconfirmed = Vec::new();
        for (account, dues) in &dues {
            let memory =
                self.memories.get_mut(account).expect("a round has all accounts of its requests");
            let unpaid = dues.payments.iter().map(|(_, amount)| u128::from(*amount)).sum();
            let outputs = if memory.pays(client, unpaid) {
                memory.take_outputs().filter(|output| !client.is_taken(output)).collect()
            } else {
                memory.forget_outputs();
                let listing = self.listings.remove(account);
                let listing = listing.filter(|it| u128::from(sum(&it.outputs)) >= unpaid);
                let listing = listing.map_or_else(|| list_outputs(client, dues), Ok)?;
                let Listing { outputs, confirmed } = memory.choose(client, dues, listing);
                let rest = outputs.iter().filter(|it| !confirmed.contains(&it.spend.output));
                unconfirmed.push((*account, Vec::from_iter(rest.cloned())));
                outputs.into()
            };
            purses.insert(*account, Purse { outputs, unpaid });
        }
        let mut makers = makers_of(client, unconfirmed.iter().flat_map(|(_, outputs)| outputs));
        for (account, outputs) in unconfirmed.into_iter().filter(|(_, it)| !it.is_empty()) {
            let wallet = dues[&account].payments[0].0.wallet(client);
            if unless_outage(wallet.confirm_with(outputs, &mut makers))?.is_empty() {
                purses.entry(account).or_default().outputs.clear();
            }
        }
        Ok(purses)
    }

    /// Remembers the outputs that a signed chain has not needed.
    pub(super) fn keep_unused(&mut self, draft: &mut ChainDraft) {
        for (account, purse) in draft.take_unused() {
            let mut unused = Vec::from_iter(purse.outputs.into_iter().take(UNUSED_MAX));
            unused.shrink_to_fit();
            self.memory(account).unused = unused;
        }
    }

    /// Whether a payment splits its change. A half must pay the same again, and all that its account has unpaid in this
    /// chain.
    pub(super) fn leaves_spare(
        &mut self,
        payment: &Payment,
        spent: &[Unspent],
        draft: &ChainDraft,
    ) -> bool {
        let (Some(amount), Some(purse)) =
            (payment.chained_amount(), draft.purses.get(&payment.account()))
        else {
            return false;
        };
        let memory = self.memory(payment.account());
        let half = sum(spent).saturating_sub(amount) / 2;
        let leaves_spare = memory.spare_after == Some(0)
            && half >= amount
            && u128::from(half) >= purse.unpaid.saturating_sub(amount.into())
            && spent.iter().all(|it| it.spend.owners.len() <= SPARE_OWNERS_MAX)
            && spent.iter().all(|output| output.spend.condition == spent[0].spend.condition);
        memory.spare_after =
            memory.spare_after.filter(|_| !leaves_spare).map(|left| left.saturating_sub(1));
        leaves_spare
    }
}

fn unless_outage(outputs: Result<Vec<Unspent>>) -> Result<Vec<Unspent>> {
    outputs.or_else(|error| error.for_other_calls().map_or(Ok(Vec::new()), |_| Err(error)))
}

/// Reads the outputs of one account, until they cover its dues.
fn list_outputs(client: &Client, dues: &Dues<'_>) -> Result<Listing> {
    let (first, _) = dues.payments[0];
    let total = dues.payments.iter().fold(0_u64, |sum, (_, amount)| sum.saturating_add(*amount));
    let covers = |held: &Holdings| sum(&held.own) >= total;
    let held = first.wallet(client).read_until(covers, Height(0));
    let mut outputs = unless_outage(held.map(|held| held.own))?;
    // A random idempotency key would tie a payment to the first key, while another key may have to pay it.
    outputs.retain(|it| first.owners.iter().all(|key| it.spend.owners.contains(key)));
    Ok(Listing { outputs, confirmed: HashSet::new() })
}

/// How many of the first outputs a chain spends.
fn count_spent(outputs: &[Unspent], dues: &Dues<'_>) -> usize {
    let mut count = 0;
    let mut change = 0;
    for &(payment, amount) in &dues.payments {
        if change < amount {
            let more = covering(&outputs[count..], amount - change);
            let Some(more) = more.filter(|it| payment.has_room_for(it)) else { break };
            count += more.len();
            change = change.saturating_add(sum(more));
        }
        change -= amount;
    }
    count
}

impl Memory {
    /// Whether the remembered outputs cover an amount.
    pub(super) fn pays(&self, client: &Client, amount: u128) -> bool {
        let free = self.outputs().filter(|output| !client.is_taken(output));
        free.map(|output| u128::from(output.amount)).sum::<u128>() >= amount.max(1)
    }

    /// The listed outputs that a chain spends, in that order, and then those for later chains that need no further read.
    fn choose(&mut self, client: &Client, dues: &Dues<'_>, mut listing: Listing) -> Listing {
        let Listing { outputs, confirmed } = &mut listing;
        self.note_read(outputs, dues.payments[0].1, dues.follows_conflict);
        client.put_taken_last(outputs);
        let further = outputs.split_off(count_spent(outputs, dues));
        // A rival is likely to spend the others.
        if !dues.follows_conflict {
            let known = further.into_iter().filter(|it| confirmed.contains(&it.spend.output));
            outputs.extend(known.take(UNUSED_MAX));
        }
        listing
    }

    /// After a second conflict, it puts first the outputs that the last read has listed too: no queue is spending those.
    fn note_read(&mut self, outputs: &mut [Unspent], amount: u64, follows_conflict: bool) {
        let spares = outputs.iter().filter(|it| it.amount >= amount).count();
        let spare_after = if follows_conflict { 0 } else { SPARE_AFTER };
        self.spare_after = (spares <= SPARES_ENOUGH).then_some(spare_after);
        let kept = if follows_conflict { LISTED_MAX } else { 0 };
        let listed = outputs.iter().take(kept).map(|it| it.spend.output).collect();
        let before = HashSet::<_>::from_iter(std::mem::replace(&mut self.listed, listed));
        if follows_conflict && !before.is_empty() {
            let rank = |it: &Unspent| (!before.contains(&it.spend.output), clock::random::<4>());
            outputs.sort_by_cached_key(rank);
        }
    }
}
