//! Compares every read at every height with a scan of all outputs.

use std::collections::BTreeMap;

use cairn_api_types::accounts::Amounts;
use cairn_ledger::{
    ids::{OutputReference, TransactionId},
    terms::Terms,
    transaction::build::{self, Spend},
};

use super::*;

const KEYS: u32 = 4;
const BLOCKS: u64 = 30;

/// An output as the generator made it. Its steps count the committed transactions.
#[derive(Clone)]
struct Made {
    at: OutputReference,
    asset: TransactionId,
    owners: Vec<u32>,
    amount: u64,
    /// If so, the first owner is the receiver.
    is_escrow: bool,
    unspent: std::ops::Range<usize>,
}

#[derive(Default)]
struct Model {
    seed: u64,
    outputs: Vec<Made>,
    /// The height, id and asset of each transaction.
    steps: Vec<(u64, TransactionId, TransactionId)>,
}

#[tokio::test]
async fn all_reads_at_all_heights_agree_with_a_scan() {
    for seed in 1..=3 {
        let chain = Chain::new();
        let mut model = Model { seed, ..Model::default() };
        let mut accounts = chain.open();
        for height in 1..=BLOCKS {
            let mut body: Vec<_> =
                (0..=model.below(7)).map(|_| model.transaction(height)).collect();
            body.insert(1, Arc::clone(&body[0]));
            let outcomes = chain.federation.commit(&*chain.store, &body).outcomes.clone();
            assert_eq!(
                outcomes.iter().filter(|it| **it != Outcome::Committed).count(),
                1,
                "only the copy is refused: {outcomes:?}"
            );
            chain.now(&accounts).await;
            if height % 11 == 0 {
                accounts.stop();
                accounts = chain.open();
            }
        }
        let now = chain.now(&accounts).await;
        for height in 0..=BLOCKS {
            let then = now.earlier(Height(height));
            let step = model.steps.partition_point(|it| it.0 <= height);
            model.compare_assets(&then, step);
            for owner in 0..KEYS {
                model.compare_account(&then, step, owner);
                model.compare_statement(&then, step, owner);
                // These reads parse transactions, which is slow.
                if height % 10 == 0 {
                    model.compare_unindexed(&then, &accounts, public(owner));
                }
            }
        }
    }
}

impl Model {
    fn below(&mut self, bound: usize) -> usize {
        self.seed = self.seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.seed >> 33) as usize % bound
    }

    /// Spends some outputs of one asset, or none.
    fn choose_inputs(&mut self, step: usize) -> Vec<Made> {
        let unspent: Vec<_> = self.unspent(step).cloned().collect();
        let Some(first) = unspent.get(self.below(unspent.len() * 9 / 8 + 1)) else {
            return Vec::new();
        };
        let same = unspent.iter().filter(|it| it.asset == first.asset);
        let inputs: Vec<_> =
            same.filter(|it| it.at == first.at || self.below(3) > 0).cloned().collect();
        for made in self.outputs.iter_mut().filter(|made| inputs.iter().any(|it| it.at == made.at))
        {
            made.unspent.end = step;
        }
        inputs
    }

    fn transaction(&mut self, height: u64) -> Arc<[u8]> {
        let step = self.steps.len() + 1;
        let inputs = self.choose_inputs(step);
        let mut left = if inputs.is_empty() { 40 } else { inputs.iter().map(|it| it.amount).sum() };
        let mut terms = Terms::default();
        let mut outputs = Vec::new();
        while left > 0 {
            let output = outputs.len() as u32;
            let first = self.below(KEYS as usize) as u32;
            let amount = left.min(1 + self.below(50) as u64);
            let mut owners = vec![first, (first + 1 + self.below(3) as u32) % KEYS];
            match self.below(10) {
                0 if !inputs.is_empty() => terms.retire = Some(output),
                1..=3 => {
                    let sender = inputs.first().map_or(0, |it| it.owners[0]);
                    owners = vec![owners[usize::from(first == sender)], sender];
                    terms.escrow.push(Escrow { output, receiver: public(owners[0]), until: 9 });
                }
                4 | 5 => {}
                _ => owners.truncate(1),
            }
            outputs.push((owners, amount));
            left -= amount;
        }
        let shares: Vec<_> =
            outputs.iter().map(|(owners, amount)| share(owners, *amount)).collect();
        let bytes =
            sign(&inputs, &shares, &terms.add_to(&json!({ "step": step }).to_string()).unwrap());
        let id = cairn_ledger::transaction::claimed_id(&bytes).unwrap();
        let asset = inputs.first().map_or(id, |it| it.asset);
        self.outputs.extend((0..).zip(outputs).map(|(index, (owners, amount))| Made {
            at: OutputReference { transaction: id, index },
            asset,
            owners,
            amount,
            is_escrow: terms.escrow.iter().any(|it| it.output == index),
            unspent: step..if terms.retire == Some(index) { step } else { usize::MAX },
        }));
        self.steps.push((height, id, asset));
        bytes.into()
    }

    fn unspent(&self, step: usize) -> impl Iterator<Item = &Made> {
        self.outputs.iter().filter(move |it| it.unspent.contains(&step))
    }

    fn assets(&self) -> impl Iterator<Item = TransactionId> {
        self.steps.iter().filter(|it| it.1 == it.2).map(|it| it.1)
    }

    fn balance(&self, step: usize, owner: u32, asset: TransactionId) -> [i128; 4] {
        let mut sums = [0; 4];
        for made in self.unspent(step).filter(|it| it.asset == asset) {
            if let Some(at) = made.owners.iter().position(|it| *it == owner) {
                sums[if made.is_escrow { 2 + at } else { made.owners.len() - 1 }] +=
                    i128::from(made.amount);
            }
        }
        sums
    }

    fn compare_assets(&self, then: &AccountsAt, step: usize) {
        let keys: Vec<_> = (0..KEYS).map(public).collect();
        for asset in self.assets() {
            let mut expected = BTreeMap::<_, u128>::new();
            for made in self.unspent(step).filter(|it| it.asset == asset) {
                let mut owners: Vec<_> = made.owners.iter().map(|it| keys[*it as usize]).collect();
                let receiver = made.is_escrow.then_some(owners[0]);
                owners.sort();
                *expected.entry((owners, receiver)).or_default() += u128::from(made.amount);
            }
            let exists = self.steps[..step].iter().any(|it| it.1 == asset);
            let sum: u128 = expected.values().sum();
            let supply = then
                .supply(&asset)
                .unwrap()
                .map(|it| (it.issued, it.retired, it.circulating, it.holders));
            assert_eq!(supply, exists.then_some((40, 40 - sum, sum, expected.len() as u64)));
            let found = all_pages(|from| then.holders(&asset, from.unwrap_or(0), 2));
            let mut found: Vec<_> =
                found.map(|it| ((it.public_keys, it.escrow_receiver), it.amount)).collect();
            found.sort();
            assert_eq!(found, Vec::from_iter(expected));
        }
    }

    fn compare_account(&self, then: &AccountsAt, step: usize, owner: u32) {
        let key = public(owner);
        let mut expected: BTreeMap<_, _> =
            self.assets().map(|it| (it, Amounts::from(self.balance(step, owner, it)))).collect();
        for (asset, amounts) in &expected {
            assert_eq!(then.balance(&key, asset).unwrap(), *amounts);
        }
        expected.retain(|_, it| *it != Amounts::default());
        let found = all_pages(|from| then.balances(&key, from.unwrap_or(0), 3));
        let mut found: Vec<_> = found.map(|it| (it.asset_id, it.amounts)).collect();
        found.sort_by_key(|it| it.0);
        assert_eq!(found, Vec::from_iter(expected));
        let expected = self.unspent(step).filter(|it| it.is_escrow && it.owners.contains(&owner));
        let expected: Vec<_> =
            expected.map(|it| (it.at, it.amount, it.owners[0] == owner)).collect();
        let found = all_pages(|from| then.escrows(&key, from.unwrap_or(0), 1));
        assert_eq!(
            expected,
            found.map(|it| (it.output.into(), it.amount, it.receiver == key)).collect::<Vec<_>>()
        );
    }

    fn compare_unindexed(&self, then: &AccountsAt, accounts: &Accounts, owner: PublicKey) {
        let unindexed = || accounts.unindexed(owner, then.height, SumLimits::LARGE).unwrap();
        for asset in self.assets() {
            assert_eq!(
                unindexed().balance_row(asset).unwrap(),
                then.balance_row(&owner, asset).unwrap()
            );
        }
        let mut expected = then.balances(&owner, 0, usize::MAX).unwrap().items;
        let found = all_pages(|from| Ok(unindexed().balances(from.unwrap_or(0), 3).unwrap()));
        let mut found: Vec<_> = found.collect();
        expected.sort_by_key(|balance| balance.asset_id);
        found.sort_by_key(|balance| balance.asset_id);
        assert_eq!(found, expected);
    }

    fn compare_statement(&mut self, then: &AccountsAt, step: usize, owner: u32) {
        let opening = self.below(then.height.0 as usize + 2) as u64;
        let newest_first = self.below(2) == 0;
        let chosen = self.below(2 * step + 1);
        let asset = self.steps[..step].get(chosen).map(|it| it.2);
        let mut expected = Vec::new();
        for (at, (height, id, of)) in self.steps[..step].iter().enumerate() {
            if *height > opening && asset.is_none_or(|it| it == *of) {
                let [before, after] = [at, at + 1].map(|step| self.balance(step, owner, *of));
                let net = Amounts::from(std::array::from_fn(|it| after[it] - before[it]));
                expected.extend((before != after).then_some((
                    *id,
                    height * 1000,
                    net,
                    Amounts::from(after),
                )));
            }
        }
        if newest_first {
            expected.reverse();
        }
        let range = MovementRange {
            asset,
            opening: Height(opening),
            newest_first,
            most: 5,
            ..all_of(public(owner))
        };
        let found = all_pages(|from| then.movements(&MovementRange { from, ..range }));
        assert_eq!(
            expected,
            found
                .map(|it| (it.transaction_id, it.decided.time_ms, it.net, it.balance))
                .collect::<Vec<_>>()
        );
    }
}

fn sign(inputs: &[Made], shares: &[Share], metadata: &str) -> Vec<u8> {
    let Some(first) = inputs.first() else {
        return build::create("null", metadata, shares, &key(0)).unwrap();
    };
    let spend = |made: &Made| {
        let condition = share(&made.owners, 1).condition;
        Spend { output: made.at, owners: condition.keys(), condition }
    };
    let spends = inputs.iter().map(spend).collect::<Vec<_>>();
    let keys = [0, 1, 2, 3].map(key);
    build::transfer(first.asset, metadata, &spends, shares, &keys.each_ref()).unwrap()
}

fn all_pages<T>(
    page: impl Fn(Option<u64>) -> Result<Listed<T>, StoreError>,
) -> impl Iterator<Item = T> {
    let first = page(None).unwrap();
    std::iter::successors(Some(first), move |it| Some(page(Some(it.next?)).unwrap()))
        .flat_map(|it| it.items)
}
