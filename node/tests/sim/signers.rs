//! The seeds of replacements and allowances, on two shards, with freezes, holds, erasure and a restore. Clients act on
//! the state before a block, and many of them lie. A second implementation of the rules judges every outcome.

mod model;

use std::collections::BTreeSet;

use cairn_ledger::{
    condition::Condition,
    erasure::Target,
    ids::{OutputReference, PublicKey},
    link::Link,
    planted::{Bug, with_bug},
    transaction::{
        build::{self, Share, Spend},
        group,
        prepared::Prepared,
    },
};
use cairn_store::testing::key;
use cairn_testing::Random;
use serde_json::{Value, json};

use self::model::{AUTHORITY, CASH, COIN, Granted, Held, Model, Pay, Request};
use crate::moves::ledger::{Ledger, OK, parsed};

/// The first of these seeds.
pub(crate) const SIGNERS: u64 = 7_000_000;

const SEEDS: u64 = 6;
const BLOCKS: usize = 240;

const ISSUER: u32 = 0;
const HOLDERS: [u32; 4] = [2, 3, 4, 5];

#[derive(Clone)]
struct Shard {
    ledger: Ledger,
    model: Model,
    /// The committed transactions that are not erased.
    erasable: Vec<Target>,
}

struct World {
    shards: [Shard; 2],
    random: Random,
    /// Makes equal requests differ, and numbers new keys.
    serial: u32,
}

fn public(number: u32) -> PublicKey {
    key(number).public()
}

/// The transaction, signed for each address by the key beside it.
fn sign(mut prepared: Prepared, keys: &[(u32, u32)]) -> Vec<u8> {
    for (address, signer) in keys {
        prepared.sign(&[&key(*signer).signing_for(public(*address))]);
    }
    prepared.signed().unwrap()
}

/// Runs a seed, and returns the kinds of its requests with their outcomes.
pub(crate) fn run(seed: u64) -> Vec<String> {
    let mut world = World::new(seed);
    let backup = world.shards[1].clone();
    let mut events = BTreeSet::new();
    for number in 1..=BLOCKS {
        let at = usize::from(world.random.permille(300));
        events.extend(world.decide_block(at));
        if world.random.permille(100) {
            world.carry();
        }
        if number % (BLOCKS / 3) == 0 {
            let Shard { ledger, erasable, .. } = &mut world.shards[at];
            ledger.erase(erasable.extract_if(.., |_| world.random.permille(500)).collect());
            ledger.restart();
        }
        // The restored shard has lost all replacements, and inherits them again.
        if number == BLOCKS / 2 {
            world.shards[1] = backup.clone();
        }
    }
    world.shards.iter().for_each(|shard| shard.ledger.audit());
    events.into_iter().collect()
}

impl World {
    fn new(seed: u64) -> Self {
        let [mut first, mut second] = [0, 1].map(|number| Ledger::new(number, 1));
        first.elect(&Link { shard: true, ..second.as_link(1) });
        second.elect(&Link { shard: true, classes: true, ..first.as_link(1) });
        let shards = [first, second].map(|ledger| Shard {
            ledger,
            model: Model::default(),
            erasable: Vec::new(),
        });
        let mut world = Self { shards, random: Random::new(seed), serial: 100 };
        world.shards[0].model.is_first = true;
        let class = json!({
            "name": "coin", "version": 1, "administrators": [], "issuers": [public(ISSUER)],
            "authority": {"keys": [public(AUTHORITY)], "may": ["freeze"]},
        });
        let declaration = world.statement(0, &[ISSUER], &class, json!({"declares": "class"}));
        world.shards[0].ledger.commit(&[sign(declaration, &[(ISSUER, ISSUER)])]);
        world.carry();
        for at in [0, 1] {
            let of_class = json!({"class": {"name": "coin", "version": 1}});
            for (asset, terms) in [(COIN, of_class), (CASH, json!({}))] {
                let outputs = HOLDERS.map(|holder| Share::to(public(holder), 10_000));
                let metadata = world.metadata(at, terms);
                let created = build::create("null", &metadata, &outputs, &key(ISSUER)).unwrap();
                let Shard { ledger, model, .. } = &mut world.shards[at];
                ledger.commit(&[&created]);
                let transaction = parsed(&created).id();
                model.assets[asset] = transaction;
                for (index, owner) in (0..).zip(HOLDERS) {
                    let at = OutputReference { transaction, index };
                    model.held.push(Held { at, asset, owner, sender: None, amount: 10_000 });
                }
            }
        }
        world
    }

    /// Brings all notices of the first shard to the second, which must then have the same successors.
    fn carry(&mut self) {
        let [first, second] = &mut self.shards;
        let plan = second.ledger.plan(first.ledger.chain(), &first.ledger.evidence, [true, false]);
        if !plan.transactions.is_empty() {
            second.ledger.commit(&plan.transactions);
        }
        second.model.successors.clone_from(&first.model.successors);
        for address in HOLDERS {
            let signer = second.ledger.read(|it, view| it.present_signer(view, &public(address)));
            assert_eq!(signer, Some(public(first.model.present_signer(address))), "it inherits");
        }
    }

    fn decide_block(&mut self, at: usize) -> Vec<String> {
        self.shards[at].ledger.clock_ms += 1000 * self.random.below(3);
        let count = 1 + self.random.below(4);
        let requests = Vec::from_iter((0..count).filter_map(|_| self.request(at)));
        let signed = Vec::from_iter(requests.iter().map(|request| self.transactions(at, request)));
        if signed.is_empty() {
            return Vec::new();
        }
        let Shard { ledger, model, erasable } = &mut self.shards[at];
        let mut codes = ledger.decide(&signed.concat()).into_iter();
        let mut events = Vec::new();
        for (request, members) in requests.iter().zip(&signed) {
            let own = Vec::from_iter(codes.by_ref().take(members.len()));
            let code = own.into_iter().find(|code| *code != "GROUP_REFUSED").unwrap();
            let verdict = model.verdict(request, ledger.tip.time_ms).err().unwrap_or(OK);
            assert_eq!(code, verdict, "{request:?}");
            if code == OK {
                let members = Vec::from_iter(members.iter().map(|bytes| parsed(bytes)));
                model.apply(request, &Vec::from_iter(members.iter().map(|it| it.id())));
                erasable.extend(members.iter().map(|it| Target::new(it.asset(), it.id())));
            }
            let kind = format!("{request:?}");
            events.push(format!("{}:{code}", kind.split([' ', '(']).next().unwrap()));
        }
        events
    }

    fn request(&mut self, at: usize) -> Option<Request> {
        let holder = self.random.pick(&HOLDERS);
        let model = self.shards[at].model.clone();
        let now_ms = self.shards[at].ledger.now_ms();
        let recent = Vec::from_iter(model.allowances.iter().rev().take(3).copied());
        let granted = (!recent.is_empty()).then(|| self.random.pick(&recent));
        Some(match self.random.below(40) {
            0..2 => {
                let address = self.random.pick(&[holder, holder, AUTHORITY]);
                let key = self.signer_of(&model, address);
                self.serial += 1;
                let other = self.signer_of(&model, HOLDERS[0]);
                let successor = if self.random.permille(200) { other } else { self.serial };
                (key != successor).then_some(Request::Replace { key, successor })?
            }
            2..4 => {
                // Most holders are not frozen most of the time.
                let holder = HOLDERS.into_iter().find(|it| model.is_frozen(*it)).unwrap_or(holder);
                let signer = self.signer_of(&model, AUTHORITY);
                Request::Freeze { holder, number: model.freezes(holder) + 1, signer }
            }
            4..9 => Request::Grant(Granted {
                owner: holder,
                granted_by: self.signer_of(&model, holder),
                spender: self.other_than(holder),
                amount: 5 + self.random.below(20),
                until: now_ms + 1000 * self.random.below(30),
                price: self.random.permille(500).then(|| 1 + self.random.below(100)),
                ..Granted::default()
            }),
            9 => {
                let granted = granted?;
                Request::Revoke { granted, signer: self.signer_of(&model, granted.owner) }
            }
            10..28 => {
                let granted = granted?;
                let mut pay = self.payment(&model, granted.owner, COIN)?;
                pay.signer = self.signer_of(&model, granted.spender);
                pay.is_hold = false;
                let price = granted.due(pay.amount).filter(|_| self.random.permille(900));
                let payment = price.and_then(|due| {
                    let payment = self.payment(&model, granted.spender, CASH)?;
                    let amount = (due - self.random.below(4) / 3).clamp(1, payment.from.amount);
                    Some(Pay { to: granted.owner, amount, is_hold: false, ..payment })
                });
                // A liar leaves earlier uses out of the total.
                let before = if self.random.permille(100) { 0 } else { granted.total };
                let total = before + pay.amount;
                (pay.signer != granted.owner).then_some(Request::Use {
                    granted,
                    pay,
                    total,
                    payment,
                })?
            }
            _ => {
                let asset = self.random.pick(&[COIN, CASH]);
                Request::Pay(self.payment(&model, holder, asset)?)
            }
        })
    }

    /// Mostly the present signer. A liar has an old key, or that of another holder.
    fn signer_of(&mut self, model: &Model, address: u32) -> u32 {
        match self.random.below(12) {
            0 => address,
            1 => self.random.pick(&model.keys_of(address)),
            2 => model.present_signer(self.random.pick(&HOLDERS)),
            _ => model.present_signer(address),
        }
    }

    fn other_than(&mut self, holder: u32) -> u32 {
        self.random.pick(&Vec::from_iter(HOLDERS.into_iter().filter(|it| *it != holder)))
    }

    fn payment(&mut self, model: &Model, owner: u32, asset: usize) -> Option<Pay> {
        let held = model.held.iter().filter(|held| (held.owner, held.asset) == (owner, asset));
        let held = Vec::from_iter(held.copied());
        let largest = *held.iter().max_by_key(|held| held.amount)?;
        let from = if self.random.permille(500) { largest } else { self.random.pick(&held) };
        Some(Pay {
            from,
            signer: self.signer_of(model, owner),
            to: self.other_than(owner),
            amount: 1 + self.random.below(from.amount.min(12)),
            is_hold: self.random.permille(300),
        })
    }

    fn transactions(&mut self, at: usize, request: &Request) -> Vec<Vec<u8>> {
        let assets = self.shards[at].model.assets;
        let (prepared, keys) = match *request {
            Request::Replace { key, successor } => {
                let terms = json!({"about": {"key": public(key)}, "successor": public(successor)});
                let statement = self.statement(at, &[key, successor], &Value::Null, terms);
                (statement, vec![(key, key), (successor, successor)])
            }
            Request::Freeze { holder, number, signer } => {
                let freeze = json!({"class": "coin", "number": number, "frozen": number % 2 == 1});
                let terms = json!({"about": {"key": public(holder)}, "freeze": freeze});
                let statement = self.statement(at, &[AUTHORITY], &json!({"reason": "x"}), terms);
                (statement, vec![(AUTHORITY, signer)])
            }
            Request::Grant(Granted {
                owner, granted_by, spender, amount, until, price, ..
            }) => {
                let mut allow =
                    json!({"asset": assets[COIN], "amount": amount.to_string(), "until": until});
                if let Some(price) = price {
                    allow["price"] = json!({"asset": assets[CASH], "amount": price.to_string()});
                }
                let terms = json!({"about": {"key": public(spender)}, "allow": allow});
                (self.statement(at, &[owner], &Value::Null, terms), vec![(owner, granted_by)])
            }
            Request::Revoke { granted: Granted { id, owner, .. }, signer } => {
                let spend = Spend::of(public(owner), OutputReference { transaction: id, index: 0 });
                let metadata = self.metadata(at, json!({"retire": 0}));
                let outputs = [Share::to(public(owner), 1)];
                (build::prepare(id, &metadata, &[spend], &outputs).unwrap(), vec![(owner, signer)])
            }
            Request::Pay(pay) => (self.transfer(at, pay, json!({})), vec![pay.keys()]),
            Request::Use { granted, pay, total, payment } => {
                let mut term = json!({
                    "id": granted.id, "spender": public(granted.spender),
                    "number": granted.uses + 1, "total": total.to_string(),
                });
                let Some(payment) = payment else {
                    return vec![sign(
                        self.transfer(at, pay, json!({"allowance": term})),
                        &[pay.keys()],
                    )];
                };
                term["payment"] = json!({"member": 1, "output": 0});
                let used = self.transfer(at, pay, json!({"allowance": term}));
                let members = group::bind(&[used, self.transfer(at, payment, json!({}))]);
                let members = members.into_iter().zip([pay, payment]);
                return members.map(|(member, pay)| sign(member, &[pay.keys()])).collect();
            }
        };
        vec![sign(prepared, &keys)]
    }

    fn metadata(&mut self, at: usize, mut terms: Value) -> String {
        self.serial += 1;
        let ledger = &self.shards[at].ledger;
        terms["chain"] = json!(ledger.chain());
        terms["until"] = json!(ledger.now_ms() + 60_000);
        terms["salt"] = json!(format!("{:064x}", self.serial));
        json!({"$cairn": terms}).to_string()
    }

    fn statement(&mut self, at: usize, signers: &[u32], data: &Value, terms: Value) -> Prepared {
        let keys = Vec::from_iter(signers.iter().copied().map(public));
        let outputs = [Share { amount: 1, condition: Condition::all_of(&keys) }];
        build::prepare_create(&data.to_string(), &self.metadata(at, terms), &outputs, &keys)
            .unwrap()
    }

    fn transfer(&mut self, at: usize, pay: Pay, mut terms: Value) -> Prepared {
        let Pay { from, to, amount, is_hold, .. } = pay;
        let owner = public(from.owner);
        let mut outputs =
            vec![Share::to(public(to), amount), Share::to(owner, from.amount - amount)];
        outputs.retain(|output| output.amount > 0);
        if is_hold {
            // No run reaches the deadline, so only the receiver can spend it.
            outputs[0].condition = Condition::all_of(&[public(to), owner]);
            terms["escrow"] = json!([{"output": 0, "receiver": public(to), "until": 1_u64 << 42}]);
        }
        let asset = self.shards[at].model.assets[from.asset];
        let spends = [Spend::of(owner, from.at)];
        build::prepare(asset, &self.metadata(at, terms), &spends, &outputs).unwrap()
    }
}

#[test]
fn replacements_and_allowances_hold_under_stale_clients_liars_erasure_and_a_restore() {
    let expected = "Replace:committed Replace:KEY_REPLACED Replace:CLASS_SHARD
        Pay:committed Pay:KEY_REPLACED Pay:KEY_NOT_SUCCESSOR Pay:FROZEN Pay:DOUBLE_SPEND
        Freeze:committed Freeze:KEY_REPLACED Grant:committed Grant:KEY_REPLACED Revoke:committed
        Use:committed Use:KEY_REPLACED Use:KEY_NOT_SUCCESSOR Use:ALLOWANCE_UNKNOWN Use:ALLOWANCE_ENDED
        Use:NUMBER_TAKEN Use:ALLOWANCE_LIMIT Use:ALLOWANCE_PRICE Use:FROZEN";
    crate::run_seeds_with(expected.split_whitespace(), SIGNERS, SEEDS, &run);
}

#[test]
#[ignore = "`make test-planted` runs it"]
fn each_planted_bug_of_signers_is_found() {
    let bugs: [(Bug, &[&str]); 2] = [
        (Bug::ReplacedKeySigns, &["KEY_REPLACED", "written once"]),
        (Bug::AllowanceOverspent, &["ALLOWANCE_LIMIT"]),
    ];
    for (bug, signs) in bugs {
        let found = crate::first_failure(2, SIGNERS..SIGNERS + SEEDS, &|seed| {
            with_bug(bug, || run(seed));
        });
        let (seed, why) = found.unwrap_or_else(|| panic!("{bug:?} was not found"));
        assert!(
            signs.iter().any(|it| why.contains(it)),
            "{bug:?} fails otherwise in seed {seed}: {why}"
        );
    }
}
