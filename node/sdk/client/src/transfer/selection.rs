//! Chooses the outputs that a payment spends, and computes its change.

use std::cmp::Reverse;

use cairn_ledger::{
    limits::{AMOUNT_MAX, INPUTS_MAX, TRANSACTION_BYTES_MAX},
    transaction::build::Share,
};

use crate::{Error, PaymentError, Unspent, unspent::sum};

/// The approximate size of an input or output for each of its owners.
const OWNER_BYTES: usize = 340;
/// The size that stays free for the change and the fixed fields, and for the 47 further bytes in each input of a
/// successor.
const RESERVE_BYTES: usize = 8 * 1024;

/// The number of bytes that the inputs of a transaction may take.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Room(usize);

impl Room {
    /// Beside metadata of this size, and new outputs with so many owners in all.
    pub(crate) fn beside(metadata: usize, owners: usize) -> Self {
        let taken = RESERVE_BYTES + metadata + OWNER_BYTES * owners;
        Self(TRANSACTION_BYTES_MAX.saturating_sub(taken))
    }

    /// How many of the first outputs fit, by their size and their sum. One always counts as fitting.
    pub(crate) fn takes(self, outputs: &[Unspent]) -> usize {
        let mut bytes = 0;
        let mut amount = 0_u64;
        let fitting = outputs.iter().take(INPUTS_MAX).take_while(|output| {
            bytes += OWNER_BYTES * output.spend.owners.len();
            amount = amount.saturating_add(output.amount);
            bytes <= self.0 && amount <= AMOUNT_MAX
        });
        fitting.count().max(outputs.len().min(1))
    }
}

/// The outputs that cover the amount.
pub(crate) enum Choice {
    /// They fit into one transaction.
    Spend(Vec<Unspent>),
    /// They have to be merged first.
    Merge(Vec<Unspent>),
}

/// Takes outputs in the given order; if these do not fit, the largest. Without an amount it takes all. `None`
/// if all together are less.
pub(crate) fn select(outputs: &[Unspent], amount: Option<u64>, room: Room) -> Option<Choice> {
    let amount = amount.unwrap_or_else(|| sum(outputs));
    let first = covering(outputs, amount)?;
    if room.takes(first) == first.len() {
        return Some(Choice::Spend(first.to_vec()));
    }
    let mut largest = outputs.to_vec();
    largest.sort_by_key(|output| Reverse(output.amount));
    largest.truncate(covering(&largest, amount).map_or(0, <[Unspent]>::len));
    if room.takes(&largest) == largest.len() {
        Some(Choice::Spend(largest))
    } else {
        Some(Choice::Merge(largest))
    }
}

/// The shortest beginning of the outputs that has the amount.
pub(crate) fn covering(outputs: &[Unspent], amount: u64) -> Option<&[Unspent]> {
    let mut sum = 0_u64;
    let last = outputs.iter().position(|output| {
        sum = sum.saturating_add(output.amount);
        sum >= amount
    });
    last.map(|last| &outputs[..=last])
}

/// Groups of outputs that one transaction each can turn into one output with the same condition. The signatures of
/// a successor leave little of the reserve, so merges with the caller's metadata get a second one.
pub(crate) fn merges(outputs: Vec<Unspent>, has_metadata: bool) -> Vec<Vec<Unspent>> {
    let mut rest = outputs;
    let mut merges = Vec::new();
    while let Some(condition) = rest.first().map(|output| output.spend.condition.clone()) {
        let equal: Vec<_> = rest.extract_if(.., |it| it.spend.condition == condition).collect();
        let metadata = if has_metadata { RESERVE_BYTES } else { 0 };
        let most = Room::beside(metadata, condition.keys().len()).takes(&equal);
        merges.extend(equal.chunks(most).filter(|it| it.len() > 1).map(<[Unspent]>::to_vec));
    }
    merges
}

/// The error for outputs that do not fit into one transaction.
pub(crate) fn too_many(outputs: &[Unspent], room: Room) -> Error {
    let fitting = &outputs[..room.takes(outputs)];
    Error::from(PaymentError::TooManyOutputs {
        outputs: outputs.len(),
        fitting: fitting.len(),
        payable: sum(fitting),
        merge: merges(outputs.to_vec(), false).first().map(|first| sum(first)),
    })
}

/// What is left when the amount is taken from the outputs in their order. Each rest keeps its owners.
pub(crate) fn change(spent: &[Unspent], mut amount: u64) -> Vec<Share> {
    let mut change: Vec<Share> = Vec::new();
    for Unspent { amount: held, spend, .. } in spent {
        let left = held.saturating_sub(amount);
        amount = amount.saturating_sub(*held);
        match change.iter_mut().find(|share| share.condition == spend.condition) {
            Some(share) => share.amount = share.amount.saturating_add(left),
            None if left > 0 => {
                change.push(Share { amount: left, condition: spend.condition.clone() })
            }
            None => {}
        }
    }
    change
}

#[cfg(test)]
mod tests {
    use cairn_ledger::{
        condition::Condition,
        ids::{OutputReference, PublicKey, TransactionId},
        signature::SigningKey,
        transaction::build::{self, Spend},
    };

    use super::*;

    const ASSET: TransactionId = TransactionId([1; 32]);

    fn key(seed: u8) -> SigningKey {
        SigningKey::from_seed([seed; 32])
    }

    /// Outputs of these owners: so many of each amount.
    fn outputs(owners: &[u8], runs: &[(usize, u64)]) -> Vec<Unspent> {
        let owners: Vec<PublicKey> = owners.iter().map(|seed| key(*seed).public()).collect();
        let amounts = runs.iter().flat_map(|(count, amount)| vec![*amount; *count]);
        let output = |(index, amount)| {
            let condition = Condition::all_of(&owners);
            let owners = owners.clone();
            let spend =
                Spend { output: OutputReference { transaction: ASSET, index }, condition, owners };
            Unspent { asset: ASSET, amount, spend }
        };
        (0..).zip(amounts).map(output).collect()
    }

    /// Runs of outputs, the amount, and the kind, number and sum of the selection.
    type Case<'a> = (&'a [(usize, u64)], Option<u64>, (&'a str, usize, u64));

    #[test]
    fn the_oldest_outputs_are_spent_unless_they_do_not_fit() {
        #[rustfmt::skip]
        let table: [Case<'_>; 9] = [
            (&[(3, 5)],              Some(5),   ("fits", 1, 5)),
            (&[(3, 5), (1, 9)],      Some(6),   ("fits", 2, 10)),
            (&[(3, 5)],              Some(16),  ("short", 0, 0)),
            (&[(3, 5)],              None,      ("fits", 3, 15)),
            (&[],                    None,      ("short", 0, 0)),
            (&[(200, 1), (1, 800)],  Some(500), ("fits", 1, 800)),
            (&[(200, 1), (1, 800)],  Some(850), ("fits", 51, 850)),
            (&[(500, 1), (1, 2)],    Some(400), ("too many", 399, 400)),
            (&[(300, 1), (1, 5000)], None,      ("too many", 301, 5300)),
        ];
        for (runs, amount, wanted) in table {
            let (kind, chosen) = match select(&outputs(&[1], runs), amount, Room::beside(4, 1)) {
                Some(Choice::Spend(chosen)) => ("fits", chosen),
                Some(Choice::Merge(chosen)) => ("too many", chosen),
                None => ("short", Vec::new()),
            };
            assert_eq!((kind, chosen.len(), sum(&chosen)), wanted, "{runs:?} {amount:?}");
        }
    }

    #[test]
    fn as_many_inputs_as_have_room_fit_into_a_transaction() {
        for (owners, metadata) in [(1, 0), (1, 30_000), (3, 0), (32, 0)] {
            let seeds: Vec<u8> = (1..=owners).collect();
            let all = outputs(&seeds, &[(1000, 2)]);
            let metadata = format!(r#"{{"a":"{}"}}"#, "x".repeat(metadata));
            let spent = &all[..Room::beside(metadata.len(), seeds.len()).takes(&all)];
            let share = Share { amount: 1, condition: spent[0].spend.condition.clone() };
            let shares = [vec![share], change(spent, 1)].concat();
            let spends: Vec<Spend> = spent.iter().map(|it| it.spend.clone()).collect();
            // The signatures of successors are the longest.
            let successor = |seed: u8| key(seed + 100).signing_for(key(seed).public());
            let keys: Vec<_> = seeds.into_iter().map(successor).collect();
            let keys: Vec<_> = keys.iter().collect();
            let size = build::transfer(ASSET, &metadata, &spends, &shares, &keys).unwrap().len();
            let sizes = TRANSACTION_BYTES_MAX / 3..TRANSACTION_BYTES_MAX;
            assert!(sizes.contains(&size), "{owners} owners, {} inputs: {size}", spent.len());
        }
    }

    #[test]
    fn a_merge_by_a_successor_has_room_for_its_metadata() {
        let spent = merges(outputs(&[1], &[(1000, 2)]), true).remove(0);
        let spends = Vec::from_iter(spent.iter().map(|it| it.spend.clone()));
        let metadata = format!(r#"{{"a":"{}"}}"#, "x".repeat(7000));
        let successor = key(2).signing_for(key(1).public());
        let merge = build::transfer(ASSET, &metadata, &spends, &change(&spent, 0), &[&successor]);
        assert!(merge.unwrap().len() <= TRANSACTION_BYTES_MAX);
    }

    #[test]
    fn merges_and_change_keep_the_owners() {
        let [a, b, both] = [&[1][..], &[2], &[1, 2]].map(|owners| outputs(owners, &[(200, 10)]));
        let merged = merges([&a[..], &b[..1], &both[..2]].concat(), false);
        let sizes: Vec<_> = merged.iter().map(Vec::len).collect();
        assert_eq!((sizes.len(), sizes[0] + sizes[1], sizes[2]), (3, 200, 2));
        let spent = [&a[..1], &b[..1], &a[1..2]].concat();
        let [a, b] = [1, 2].map(|seed| key(seed).public());
        assert_eq!(change(&spent, 30), []);
        assert_eq!(change(&spent, 15), [Share::to(b, 5), Share::to(a, 10)]);
        assert_eq!(change(&spent, 4), [Share::to(a, 16), Share::to(b, 10)]);
    }
}
