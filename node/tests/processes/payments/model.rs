//! Random payments at the same moment, and every balance against a model. `CAIRN_PAYMENT_SEEDS` is the
//! number of seeds.

use std::collections::{BTreeMap, HashMap};

use cairn_testing::Random;
use serde_json::{Value, json};

use super::Bank;
use crate::{client::Client, commands::text};

const NAMES: [&str; 4] = ["@A", "@B", "@C", "@D"];
const FILES: [&str; 4] = ["a.key", "b.key", "c.key", "d.key"];

/// The amount that each set of owners holds. Owners are indexes of keys, ascending.
type Balances = BTreeMap<Vec<usize>, u64>;

#[derive(Clone, Debug)]
struct Payment {
    payer: usize,
    to: Vec<usize>,
    amount: u64,
    key: Option<u64>,
}

impl Payment {
    fn random(random: &mut Random) -> Self {
        let payer = random.pick(&[0, 0, 1, 1, 2, 3]);
        let first = random.pick(&[0, 1, 2, 3]);
        let to = if first < 3 && random.permille(250) { vec![first, 3] } else { vec![first] };
        let amount = random.pick(&[5, 5, 5, 5, 40, 180, 900]);
        Self { payer, to, amount, key: random.permille(330).then(|| random.number()) }
    }

    fn line(&self, asset: &str) -> String {
        let to: Vec<_> = self.to.iter().map(|owner| NAMES[*owner]).collect();
        let key = self.key.map(|key| format!("--idempotency-key {key}")).unwrap_or_default();
        let file = FILES[self.payer];
        let to = to.join("+");
        let amount = self.amount;
        format!("asset transfer --key {file} --asset {asset} --to {to}:{amount} {key}")
    }
}

#[test]
fn every_balance_equals_the_payments_that_ended_with_0() {
    let bank = Bank::open("model", 4);
    let seeds = std::env::var("CAIRN_PAYMENT_SEEDS").map_or(2, |it| it.parse().unwrap());
    for seed in 0..seeds {
        run(&bank, seed);
    }
}

fn run(bank: &Bank, seed: u64) {
    let mut random = Random::new(seed);
    let outputs = [vec!["@A:1"; 190], vec!["@A:300", "@B:500", "@C:20", "@A+@B:70"]].concat();
    let asset = bank.create(&outputs);
    let mut model =
        Balances::from([(vec![0], 490), (vec![1], 500), (vec![2], 20), (vec![0, 1], 70)]);
    let mut payments = Vec::<Payment>::new();
    let mut keys = HashMap::new();
    let mut ids = Vec::new();
    for _ in 0..3 {
        // Some are equal to earlier ones: a retry if they have a key, and another payment if not.
        let round = payments.len()..payments.len() + 14;
        for at in round.clone() {
            let earlier = usize::try_from(random.below(3 * at as u64 + 1)).unwrap();
            let next =
                payments.get(earlier).cloned().unwrap_or_else(|| Payment::random(&mut random));
            payments.push(next);
        }
        let lines: Vec<_> = payments[round.clone()].iter().map(|it| it.line(&asset)).collect();
        let mut paid = Vec::new();
        let before = model.clone();
        for (payment, result) in payments[round.clone()].iter().zip(bank.at_once(&lines)) {
            let id = match result {
                Ok(report) => text(&report, "transaction_id").to_owned(),
                Err(said) => {
                    let own = payments[round.clone()].iter().filter(|it| it.payer == payment.payer);
                    let held = before.get(&vec![payment.payer]).copied().unwrap_or(0);
                    let may_lack = own.map(|it| it.amount).sum::<u64>() > held;
                    assert!(may_lack && said.contains("spend"), "seed {seed}: {payment:?}: {said}");
                    continue;
                }
            };
            match payment.key.and_then(|key| keys.insert(key, id.clone())) {
                Some(first) => assert_eq!(first, id, "seed {seed}: {payment:?} was made twice"),
                None => {
                    assert!(!ids.contains(&id), "seed {seed}: {payment:?} is another payment too");
                    ids.push(id);
                    paid.push(payment);
                }
            }
        }
        paid.iter().for_each(|it| *model.entry(it.to.clone()).or_default() += it.amount);
        paid.iter().for_each(|it| *model.entry(vec![it.payer]).or_default() -= it.amount);
        model.retain(|_, amount| *amount > 0);
        compare(bank, &asset, &model, seed);
    }
    assert!(ids.len() > 10, "seed {seed}: only {} payments", ids.len());
}

/// Compares what command, API and explorer show with the model.
fn compare(bank: &Bank, asset: &str, model: &Balances, seed: u64) {
    let by_owners = |outputs: &[Value]| {
        let mut balances = Balances::new();
        for output in outputs {
            let keys = output["public_keys"].as_array().unwrap();
            let owners = (0..4).filter(|at| keys.iter().any(|key| *key == bank.keys[*at]));
            *balances.entry(owners.collect()).or_default() +=
                text(output, "amount").parse::<u64>().unwrap();
        }
        balances
    };
    let port = bank.federation.nodes[usize::try_from(seed % 4).unwrap()].api;
    let list = |path: String, name: &str| {
        Client::new().json(port, &path).unwrap()[name].as_array().unwrap().clone()
    };
    let queried = bank.shell.values(&["query", "outputs", "--asset", asset, "--unspent", "--all"]);
    assert_eq!(by_owners(&queried), *model, "seed {seed}: cairn query outputs");
    let holders = list(format!("/api/v2/assets/{asset}?holders=20000"), "holders");
    assert_eq!(by_owners(&holders), *model, "seed {seed}: the asset in the API");
    let page = |path: String| {
        let (_, html) = Client::new().get(port, &format!("/explorer/{path}")).unwrap();
        let start = format!("<li data-asset=\"{asset}\"");
        let lines = html.split(&start).skip(1).map(|line| {
            let values: Vec<_> = line.split('"').collect();
            json!({"public_keys": values[1].split(" and ").collect::<Vec<_>>(), "amount": values[3]})
        });
        by_owners(&lines.collect::<Vec<_>>())
    };
    assert_eq!(page(format!("assets/{asset}")), *model, "seed {seed}: the page of the asset");
    for (owner, key) in bank.keys.iter().enumerate() {
        let mut wanted = model.clone();
        wanted.retain(|owners, _| owners.contains(&owner));
        let path =
            format!("/api/v2/outputs?public_key={key}&asset_id={asset}&spent=false&limit=1000");
        assert_eq!(by_owners(&list(path, "items")), wanted, "seed {seed}: the outputs of {owner}");
        assert_eq!(page(format!("keys/{key}")), wanted, "seed {seed}: the page of {owner}");
        let held = bank.holding(owner, asset);
        let mut listed = by_owners(held["joint"].as_array().map_or(&[], Vec::as_slice));
        let own = held["amount"].as_str().map_or(0, |it| it.parse().unwrap());
        listed.extend((own > 0).then(|| (vec![owner], own)));
        assert_eq!(listed, wanted, "seed {seed}: cairn asset list of {owner}");
    }
}
