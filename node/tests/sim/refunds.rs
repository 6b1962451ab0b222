//! The seeds of refunds. Receivers, their authority and strangers act on the state before a block, and many of them lie.
//! A second implementation of the rule judges every outcome.

use std::collections::{BTreeMap, BTreeSet};

use cairn_ledger::{
    ids::{OutputReference, TransactionId},
    planted::{Bug, with_bug},
    transaction::{
        build::{self, Share, Spend},
        claimed_id,
    },
};
use cairn_store::testing::key;
use cairn_testing::Random;
use serde_json::{Value, json};

use crate::moves::ledger::{Ledger, OK};

/// The first of these seeds.
pub(crate) const REFUNDS: u64 = 9_000_000;

const SEEDS: u64 = 12;
const PAYMENTS: u32 = 4;
const BLOCKS_PER_PAYMENT: u32 = 5;
const REQUESTS_PER_BLOCK: u32 = 3;

/// The amount of each payment, and of each output that a request spends.
const PAID: u64 = 10;

const PAYER: u32 = 0;
const AUTHORITY: u32 = 1;
const SHOP: u32 = 2;
const STRANGER: u32 = 3;

#[derive(Clone, Copy, Debug)]
struct Request {
    signer: u32,
    amount: u64,
    /// The number and the total of the term `repays`. Without them it has the term `reverses`.
    stated: Option<(u64, u64)>,
}

/// What one key has paid back of a payment.
#[derive(Clone, Copy, Default)]
struct Repaid {
    number: u64,
    total: u64,
    is_reversed: bool,
}

struct World {
    ledger: Ledger,
    random: Random,
    asset: TransactionId,
    /// For each owner, the unused outputs of the asset's CREATE.
    outputs: BTreeMap<u32, Vec<u32>>,
}

/// Runs a seed, and returns the outcomes of its requests.
pub(crate) fn run(seed: u64) -> BTreeSet<&'static str> {
    let mut world = World::new(seed);
    let mut outcomes = BTreeSet::new();
    for _ in 0..PAYMENTS {
        let payment = world.transfer(PAYER, PAYER, json!({}), &[share(SHOP, PAID)]);
        world.ledger.commit(&[&payment]);
        let payment = claimed_id(&payment).unwrap();
        let mut repaid = BTreeMap::<u32, Repaid>::new();
        for _ in 0..BLOCKS_PER_PAYMENT {
            let requests = Vec::from_iter((0..REQUESTS_PER_BLOCK).map(|_| world.request(&repaid)));
            let signed = Vec::from_iter(requests.iter().map(|it| world.refund(payment, it)));
            for (request, code) in requests.iter().zip(world.ledger.decide(&signed)) {
                let own = repaid.entry(request.owner()).or_default();
                assert_eq!(code, own.judge(request), "{request:?}");
                assert!(own.total <= PAID, "{} of {PAID} went back", own.total);
                outcomes.insert(code);
            }
        }
    }
    outcomes
}

fn share(owner: u32, amount: u64) -> Share {
    Share::to(key(owner).public(), amount)
}

impl Request {
    fn owner(&self) -> u32 {
        if self.signer == AUTHORITY { SHOP } else { self.signer }
    }
}

impl Repaid {
    /// The outcome of a request, which it adds if that is committed.
    fn judge(&mut self, request: &Request) -> &'static str {
        let total = self.total + request.amount;
        match request.stated {
            _ if self.is_reversed => return "REVERSAL_DONE",
            None if self.number > 0 => return "REVERSAL_DONE",
            Some(stated) if stated != (self.number + 1, total) => return "REFUND_STALE",
            Some(_) if total > PAID => return "REFUND_TOO_LARGE",
            Some(_) | None => {}
        }
        *self = Self { number: self.number + 1, total, is_reversed: request.stated.is_none() };
        OK
    }
}

impl World {
    fn new(seed: u64) -> Self {
        let mut ledger = Ledger::new(0, 1);
        let issuer = key(PAYER);
        let create = |data: Value, mut terms: Value, shares: &[Share]| {
            terms["chain"] = json!(ledger.chain());
            let metadata = json!({"$cairn": terms}).to_string();
            build::create(&data.to_string(), &metadata, shares, &issuer).unwrap()
        };
        let class = json!({
            "name": "points", "version": 1, "administrators": [], "issuers": [issuer.public()],
            "authority": {"keys": [key(AUTHORITY).public()], "may": ["reassign"]},
        });
        let class = create(class, json!({"declares": "class"}), &[share(PAYER, 1)]);
        let requests = PAYMENTS * BLOCKS_PER_PAYMENT * REQUESTS_PER_BLOCK;
        let mut shares = Vec::new();
        let mut outputs = BTreeMap::new();
        for (owner, count) in [(PAYER, PAYMENTS), (SHOP, requests), (STRANGER, requests)] {
            outputs.insert(owner, Vec::from_iter((shares.len() as u32..).take(count as usize)));
            shares.extend((0..count).map(|_| share(owner, PAID)));
        }
        let points =
            create(Value::Null, json!({"class": {"name": "points", "version": 1}}), &shares);
        let asset = claimed_id(&points).unwrap();
        ledger.commit(&[class, points]);
        Self { ledger, random: Random::new(seed), asset, outputs }
    }

    fn request(&mut self, repaid: &BTreeMap<u32, Repaid>) -> Request {
        let signer = [SHOP, SHOP, AUTHORITY, AUTHORITY, STRANGER][self.random.below(5) as usize];
        let mut request = Request { signer, amount: 1 + self.random.below(6), stated: None };
        let Repaid { number, total, .. } =
            repaid.get(&request.owner()).copied().unwrap_or_default();
        match self.random.below(12) {
            0 => request.amount = PAID,
            1 | 2 => request.stated = Some((number + 1, request.amount)),
            3 => request.stated = Some((number + 2, total + request.amount)),
            _ => request.stated = Some((number + 1, total + request.amount)),
        }
        request
    }

    fn refund(&mut self, payment: TransactionId, request: &Request) -> Vec<u8> {
        let terms = match request.stated {
            Some((number, total)) => json!({"repays": {
                "payment": payment, "number": number, "total": total.to_string(), "limit": PAID.to_string(),
            }}),
            None => json!({"reverses": payment}),
        };
        let owner = request.owner();
        let mut shares = vec![share(PAYER, request.amount), share(owner, PAID - request.amount)];
        shares.retain(|share| share.amount > 0);
        self.transfer(request.signer, owner, terms, &shares)
    }

    fn transfer(&mut self, signer: u32, owner: u32, mut terms: Value, shares: &[Share]) -> Vec<u8> {
        terms["chain"] = json!(self.ledger.chain());
        if signer != owner {
            terms["authority"] = json!({"act": "reassign", "from": [key(owner).public()]});
        }
        let metadata = json!({"$cairn": terms, "reason": "a dispute"}).to_string();
        let index = self.outputs.get_mut(&owner).unwrap().pop().unwrap();
        let signer = key(signer);
        let spend = Spend::of(signer.public(), OutputReference { transaction: self.asset, index });
        build::transfer(self.asset, &metadata, &[spend], shares, &[&signer]).unwrap()
    }
}

#[test]
fn refunds_never_exceed_their_payment_under_stale_clients_and_liars() {
    let outcomes = parking_lot::Mutex::new(BTreeSet::new());
    crate::run_seeds(REFUNDS, SEEDS, &|seed| {
        let own = run(seed);
        outcomes.lock().extend(own);
    });
    let expected = [OK, "REFUND_STALE", "REFUND_TOO_LARGE", "REVERSAL_DONE"];
    assert_eq!(outcomes.into_inner(), expected.into());
}

#[test]
#[ignore = "`make test-planted` runs it"]
fn each_planted_bug_of_refunds_is_found() {
    for (bug, code) in
        [(Bug::RefundForgetsEarlier, "REFUND_STALE"), (Bug::RefundBeyondLimit, "REFUND_TOO_LARGE")]
    {
        let found = crate::first_failure(2, REFUNDS..REFUNDS + SEEDS, &|seed| {
            with_bug(bug, || run(seed));
        });
        let (seed, why) = found.unwrap_or_else(|| panic!("{bug:?} was not found"));
        assert!(why.contains(code), "{bug:?} fails otherwise in seed {seed}: {why}");
    }
}
