//! The seeds of lots: splits of assets that expire, freezes and recalls. Clients act on the state before a block, and
//! choose any expiry and any lot. A second implementation of the rules judges every outcome.

use std::collections::BTreeSet;

use cairn_ledger::{
    ids::{OutputReference, TransactionId},
    planted::{Bug, with_bug},
    transaction::{
        build::{self, Share, Spend},
        claimed_id, group,
        prepared::Prepared,
    },
};
use cairn_store::testing::key;
use cairn_testing::Random;
use serde_json::{Value, json};

use crate::moves::ledger::{Ledger, OK};

/// The first of these seeds.
pub(crate) const LOTS: u64 = 10_000_000;

const SEEDS: u64 = 4;
const BLOCKS: usize = 80;

/// An asset of one share. One key issues and owns all, and is their authority.
#[derive(Clone, Copy)]
struct Lot {
    id: TransactionId,
    /// The year in which it expires.
    year: Option<u64>,
    /// The number of its freezes and of their ends.
    freezes: u32,
    is_retired: bool,
}

/// Lots are named by their index.
#[derive(Debug)]
enum Request {
    /// Without parents it is a new lot.
    Make {
        parents: BTreeSet<usize>,
        year: Option<u64>,
    },
    Freeze {
        lot: usize,
        number: u32,
        recall: Option<usize>,
    },
}

struct World {
    ledger: Ledger,
    random: Random,
    lots: Vec<Lot>,
    /// Makes equal requests differ.
    serial: u64,
}

fn sign(mut prepared: Prepared) -> Vec<u8> {
    prepared.sign(&[&key(0)]);
    prepared.signed().unwrap()
}

fn class_of(year: Option<u64>) -> &'static str {
    if year.is_some() { "dated" } else { "loose" }
}

impl Lot {
    fn is_frozen(self) -> bool {
        self.freezes % 2 == 1
    }
}

/// Runs a seed, and returns its outcomes.
pub(crate) fn run(seed: u64) -> BTreeSet<&'static str> {
    let mut world = World::new(seed);
    let mut outcomes = BTreeSet::new();
    for number in 1..=BLOCKS {
        let count = 1 + world.random.below(4);
        let requests = Vec::from_iter((0..count).map(|_| world.request()));
        let signed = Vec::from_iter(requests.iter().map(|request| world.transactions(request)));
        let mut codes = world.ledger.decide(&signed.concat()).into_iter();
        for (request, members) in requests.iter().zip(&signed) {
            let own = Vec::from_iter(codes.by_ref().take(members.len()));
            let code = own.into_iter().find(|code| *code != "GROUP_REFUSED").unwrap();
            assert_eq!(code, world.verdict(request), "{request:?}");
            if code == OK {
                world.apply(request, claimed_id(&members[0]).unwrap());
            }
            outcomes.insert(code);
        }
        if number % (BLOCKS / 2) == 0 {
            world.ledger.restart();
        }
    }
    world.ledger.audit();
    outcomes
}

impl World {
    fn new(seed: u64) -> Self {
        let (ledger, random) = (Ledger::new(0, 1), Random::new(seed));
        let mut world = Self { ledger, random, lots: Vec::new(), serial: 0 };
        let keys = [key(0).public()];
        for mut class in
            [json!({"name": "dated", "expires_field": "until"}), json!({"name": "loose"})]
        {
            class["version"] = json!(1);
            class["administrators"] = json!([]);
            class["issuers"] = json!(keys);
            class["authority"] = json!({"keys": keys, "may": ["freeze"]});
            let declaration = world.create(&class, json!({"declares": "class"}));
            world.ledger.commit(&[sign(declaration)]);
        }
        world
    }

    fn request(&mut self) -> Request {
        if self.lots.is_empty() || self.random.permille(500) {
            let year = self.random.pick(&[None, Some(2090), Some(2091), Some(2092)]);
            let count = if self.lots.is_empty() { 0 } else { self.random.below(3) };
            return Request::Make {
                parents: (0..count).map(|_| self.recent_lot()).collect(),
                year,
            };
        }
        let (lot, other) = (self.recent_lot(), self.recent_lot());
        let number = self.lots[lot].freezes + 1;
        let is_recall = other != lot && number % 2 == 1 && self.random.permille(600);
        Request::Freeze { lot, number, recall: is_recall.then_some(other) }
    }

    fn recent_lot(&mut self) -> usize {
        let count = self.lots.len();
        count - 1 - self.random.below(count.min(5) as u64) as usize
    }

    /// The code that the rules must give, in the order of the members and of their checks.
    fn verdict(&self, request: &Request) -> &'static str {
        match request {
            Request::Make { parents, year } => {
                let parents = || parents.iter().map(|index| self.lots[*index]);
                let outlives = |limit| year.is_none_or(|year| year > limit);
                if parents().any(|parent| parent.year.is_some_and(outlives)) {
                    return "PART_EXPIRY";
                }
                match parents().find(|parent| parent.is_retired || parent.is_frozen()) {
                    Some(parent) if parent.is_retired => "DOUBLE_SPEND",
                    Some(_) => "FROZEN",
                    None => OK,
                }
            }
            Request::Freeze { recall: Some(lot), .. } if !self.lots[*lot].is_frozen() => {
                "RECALL_LOT"
            }
            Request::Freeze { lot, number, .. } if self.lots[*lot].freezes + 1 != *number => {
                "NUMBER_TAKEN"
            }
            Request::Freeze { .. } => OK,
        }
    }

    fn apply(&mut self, request: &Request, id: TransactionId) {
        match request {
            Request::Make { parents, year } => {
                parents.iter().for_each(|index| self.lots[*index].is_retired = true);
                self.lots.push(Lot { id, year: *year, freezes: 0, is_retired: false });
            }
            Request::Freeze { lot, .. } => self.lots[*lot].freezes += 1,
        }
    }

    fn transactions(&mut self, request: &Request) -> Vec<Vec<u8>> {
        let members = match request {
            Request::Make { parents, year } => {
                let ids = Vec::from_iter(parents.iter().map(|index| self.lots[*index].id));
                let mut terms = json!({"class": {"name": class_of(*year), "version": 1}});
                if year.is_some() {
                    terms["register"] = json!({"expires_field": "until"});
                }
                if !ids.is_empty() {
                    terms["parents"] = json!(ids);
                }
                let data = json!({"until": year.map(|year| format!("{year}-01-01"))});
                let mut members = vec![self.create(&data, terms)];
                members.extend(ids.into_iter().map(|id| self.retire(id)));
                members
            }
            Request::Freeze { lot, number, recall } => {
                let Lot { id, year, .. } = self.lots[*lot];
                let freeze =
                    json!({"class": class_of(year), "number": number, "frozen": number % 2 == 1});
                let mut terms = json!({"about": {"asset": id}, "freeze": freeze});
                if let Some(recalled) = recall {
                    terms["recall"] = json!(self.lots[*recalled].id);
                }
                vec![self.create(&json!({"reason": "mould"}), terms)]
            }
        };
        let members = if members.len() > 1 { group::bind(&members) } else { members };
        members.into_iter().map(sign).collect()
    }

    fn metadata(&mut self, mut terms: Value) -> String {
        self.serial += 1;
        terms["chain"] = json!(self.ledger.chain());
        terms["until"] = json!(self.ledger.now_ms() + 60_000 + self.serial);
        json!({"$cairn": terms}).to_string()
    }

    fn create(&mut self, data: &Value, terms: Value) -> Prepared {
        let (owner, metadata) = (key(0).public(), self.metadata(terms));
        build::prepare_create(&data.to_string(), &metadata, &[Share::to(owner, 1)], &[owner])
            .unwrap()
    }

    fn retire(&mut self, lot: TransactionId) -> Prepared {
        let (owner, metadata) = (key(0).public(), self.metadata(json!({"retire": 0})));
        let spend = Spend::of(owner, OutputReference { transaction: lot, index: 0 });
        build::prepare(lot, &metadata, &[spend], &[Share::to(owner, 1)]).unwrap()
    }
}

#[test]
fn no_part_outlives_its_parent_and_no_recall_its_lot() {
    let outcomes = parking_lot::Mutex::new(BTreeSet::new());
    crate::run_seeds(LOTS, SEEDS, &|seed| {
        let own = run(seed);
        outcomes.lock().extend(own);
    });
    let expected = [OK, "PART_EXPIRY", "RECALL_LOT", "FROZEN", "DOUBLE_SPEND", "NUMBER_TAKEN"];
    assert_eq!(outcomes.into_inner(), BTreeSet::from(expected));
}

#[test]
#[ignore = "`make test-planted` runs it"]
fn each_planted_bug_of_lots_is_found() {
    for (bug, code) in
        [(Bug::PartOutlivesParent, "PART_EXPIRY"), (Bug::RecallOfFreeLot, "RECALL_LOT")]
    {
        let found = crate::first_failure(2, LOTS..LOTS + SEEDS, &|seed| {
            with_bug(bug, || run(seed));
        });
        let (seed, why) = found.unwrap_or_else(|| panic!("{bug:?} was not found"));
        assert!(why.contains(code), "{bug:?} fails otherwise in seed {seed}: {why}");
    }
}
