//! The requests and the blocks of each list operation of the Rust client, at two sizes.

use std::sync::Arc;

use cairn_client::{
    Authority, ClassDefinition, Client, Create, Error, FreezeTarget, Height, PaymentError, Power,
    Query, RecallRequest, RegisterRules, Reversal, Sent, SigningKey, Split, Subject, TransactionId,
    Transfer, Update, keys,
    writes::{Change, RequestEnd, Step, WriteRequest},
};
use serde_json::json;

use super::federation::Federation;

const SIZES: [usize; 2] = [10, 100];

/// The larger list may take so many more requests: for a second window of reads, and for a slow machine.
const FURTHER_REQUESTS_MAX: u64 = 18;

const BLOCKS_MAX: u64 = 3;
const PARTS_OF_A_SPLIT: usize = 10;

/// One validator with the classes `food`, whose assets `office` may freeze, and `car`, of records.
struct Ledger {
    federation: Federation,
    client: Client,
    office: Arc<SigningKey>,
}

/// For each operation, its requests and its blocks.
type Costs = Vec<(&'static str, u64, u64)>;

impl Ledger {
    fn start(test: &str) -> Self {
        let federation = Federation::start(test, 1);
        federation.nodes[0].commits();
        let client = client_of(&federation);
        let office = Arc::new(keys::generate());
        let mut authority = Authority::default();
        (authority.keys, authority.may) = (vec![office.public()], vec![Power::Freeze]);
        let mut rules = RegisterRules::default();
        rules.authority = Some(authority);
        let food = ClassDefinition::new("food", office.public());
        client.declare_register(&food, &rules, &[&office]).unwrap();
        let mut car = ClassDefinition::new("car", office.public());
        car.unique = vec!["plate".to_owned()];
        rules.records = true;
        client.declare_register(&car, &rules, &[&office]).unwrap();
        Self { federation, client, office }
    }

    /// Runs an operation with a client that remembers nothing.
    fn measure<T>(&self, costs: &mut Costs, name: &'static str, run: impl Fn(&Client) -> T) -> T {
        let Height(first) = self.client.current_height().unwrap();
        let before = self.requests();
        let result = run(&client_of(&self.federation));
        let requests = self.requests() - before;
        costs.push((name, requests, self.client.current_height().unwrap().0 - first));
        result
    }

    fn requests(&self) -> u64 {
        let node = &self.federation.nodes[0];
        let (_, page) = node.asks(node.admin, "/metrics").unwrap();
        let series = page.lines().filter(|line| line.starts_with("cairn_http_requests_total{"));
        series.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
    }

    fn lot(&self, shares: usize) -> TransactionId {
        let lot = Create::new(json!({})).class("food").to(self.office.public(), shares as u64);
        self.client.create(&lot, &self.office).unwrap().asset
    }

    fn split(&self, parent: TransactionId, parts: usize) -> Vec<TransactionId> {
        let part = |number| Create::new(json!({"part": number}));
        let split = (0..parts).map(part).fold(Split::of(parent, parts as u64), Split::part);
        let sent = self.client.split(&split, &self.office, &self.office).unwrap();
        sent[1..].iter().map(|sent| sent.asset).collect()
    }

    /// One request of `office` for each change.
    fn write(&self, client: &Client, changes: impl Iterator<Item = Change>) -> Vec<Sent> {
        write(client, changes.map(|change| vec![Step::new(change, Arc::clone(&self.office))]))
    }
}

/// It knows the validator by two URLs, so that it asks for second opinions.
fn client_of(federation: &Federation) -> Client {
    let port = federation.nodes[0].api;
    Client::new(["127.0.0.1", "localhost"].map(|host| format!("http://{host}:{port}"))).unwrap()
}

/// Returns the last transaction of each request.
fn write(client: &Client, requests: impl Iterator<Item = Vec<Step>>) -> Vec<Sent> {
    let outcomes =
        client.write_each(requests.map(|steps| WriteRequest::new(steps, None)).collect());
    outcomes.into_iter().map(|outcome| outcome.unwrap().pop().unwrap()).collect()
}

/// `run` measures its operations with so many items.
fn assert_flat(test: &str, run: impl Fn(&Ledger, &mut Costs, usize)) {
    let ledger = Ledger::start(test);
    let [few, many] = SIZES.map(|size| {
        let mut costs = Costs::new();
        run(&ledger, &mut costs, size);
        costs
    });
    println!("{few:?}\n{many:?}");
    for ((name, few, _), (_, requests, blocks)) in few.into_iter().zip(many) {
        assert!(requests <= few + FURTHER_REQUESTS_MAX, "{name}: {few} and {requests} requests");
        assert!((1..=BLOCKS_MAX).contains(&blocks), "{name}: {blocks} blocks");
    }
}

#[test]
fn payments_and_refunds_share_requests_and_blocks() {
    assert_flat("list-payments", |ledger, costs, size| {
        let office = &ledger.office;
        let asset = ledger.lot(2 * size);
        let shops = Vec::from_iter((0..size).map(|_| Arc::new(keys::generate())));
        let payments = ledger.measure(costs, "one payer", |client| {
            let pay = |shop: &Arc<SigningKey>| Transfer::of(asset).to(shop.public(), 2);
            ledger.write(client, shops.iter().map(pay).map(Change::Transfer))
        });
        let paid = Vec::from_iter(payments.iter().map(|sent| sent.id).zip(&shops));
        ledger.measure(costs, "refunds", |client| {
            let plans = client.read_each(&paid, |client, (payment, shop)| {
                let payment = client.refundable(Reversal::of(*payment), shop.public())?;
                client.refund_steps(&payment, Some(1), shop)
            });
            write(client, plans.into_iter().map(Result::unwrap))
        });
        ledger.measure(costs, "many payers", |client| {
            let pay = Change::Transfer(Transfer::of(asset).to(office.public(), 1));
            write(client, shops.iter().map(|shop| vec![Step::new(pay.clone(), Arc::clone(shop))]))
        });
        assert_eq!(ledger.client.balance(&office.public(), &asset).unwrap(), 2 * size as u64);
    });
}

#[test]
fn the_escrows_of_one_asset_cost_no_request_for_those_of_others() {
    let ledger = Ledger::start("list-escrows");
    let Ledger { client, office, .. } = &ledger;
    let until = cairn_base::clock::unix_ms() + 3_600_000;
    let hold = |asset, count| {
        let escrow =
            |_| Transfer::of(asset).escrow(office.public(), keys::generate().public(), 1, until);
        ledger.write(client, (0..count).map(escrow).map(Change::Transfer));
    };
    let (wanted, other) = (ledger.lot(3), ledger.lot(1000));
    hold(wanted, 3);
    client.freeze(&FreezeTarget::Asset(wanted), "mould", &[office]).unwrap();
    let mut costs = Costs::new();
    for count in [110, 600] {
        hold(other, count);
        let all =
            client.escrows(&office.public(), Query::new()).items().collect::<Result<Vec<_>, _>>();
        let mut expected = all.unwrap();
        expected.retain(|escrow| escrow.asset_id == wanted);
        let list = |client: &Client| client.escrows_of_asset(&office.public(), &wanted).unwrap();
        assert_eq!(ledger.measure(&mut costs, "escrows", list), expected);
    }
    assert!(costs[1].1 <= costs[0].1 + 2, "{costs:?}");
}

#[test]
fn records_share_requests_and_blocks() {
    assert_flat("list-records", |ledger, costs, size| {
        let data = |town: &str, at: usize, km: u32| json!({"plate": format!("{town}-{size}-{at}"), "km": km});
        let cars = ledger.measure(costs, "creations", |client| {
            let car = |at| Change::Create(Create::new(data("BN", at, 0)).class("car"));
            ledger.write(client, (0..size).map(car))
        });
        for (name, revision, town) in [("updates", 1, "BN"), ("updates of unique values", 2, "UL")]
        {
            let update = |at: usize| Update::new(cars[at].id, revision, data(town, at, revision));
            ledger.measure(costs, name, |client| {
                ledger.write(client, (0..size).map(update).map(Change::Update))
            });
        }
        let last = ledger.client.unique_asset("car", "plate", &format!("UL-{size}-{}", size - 1));
        assert_eq!(last.unwrap(), Some(cars[size - 1].id));
        ledger.measure(costs, "attestations", |client| {
            let about = |car: &Sent| Create::new(json!({})).about(Subject::Asset(car.id));
            ledger.write(client, cars.iter().map(about).map(Change::Create))
        });
        ledger.measure(costs, "deletions", |client| {
            ledger.write(client, cars.iter().map(|car| Change::Update(Update::deletion(car.id, 3))))
        });
    });
}

#[test]
fn freezes_and_recalls_share_requests_and_blocks() {
    assert_flat("list-freezes", |ledger, costs, size| {
        let authority = [Arc::clone(&ledger.office)];
        let lot = ledger.lot(size);
        for _ in 0..size / PARTS_OF_A_SPLIT {
            ledger.split(lot, PARTS_OF_A_SPLIT);
        }
        let recall = ledger
            .measure(costs, "recall", |client| client.recall(&lot, "mould", &authority).unwrap());
        assert_eq!((recall.frozen.len(), recall.sent.len()), (size, size + 1));
        let end = ledger.measure(costs, "its end", |client| {
            client.end_recall(&lot, "clean", &authority).unwrap()
        });
        assert_eq!((end.frozen.len(), end.sent.len()), (0, size + 1));
        ledger.measure(costs, "freezes of keys", |client| {
            let freeze = |_| {
                let target = FreezeTarget::Key("food".to_owned(), keys::generate().public());
                Change::Freeze {
                    target,
                    frozen: true,
                    reason: "fraud".to_owned(),
                    recall: None,
                    otherwise: None,
                }
            };
            ledger.write(client, (0..size).map(freeze))
        });
    });
}

#[test]
fn a_recall_and_its_end_stop_with_their_request_and_a_repetition_completes_them() {
    let ledger = Ledger::start("list-ended");
    let Ledger { client, office, .. } = &ledger;
    let authority = [Arc::clone(office)];
    let lot = ledger.lot(2);
    let parts = ledger.split(lot, 2);
    let pieces = Vec::from_iter(parts.iter().map(|part| ledger.split(*part, 1)[0]));
    client.freeze(&FreezeTarget::Asset(parts[0]), "stolen", &[office]).unwrap();
    // The end spares the part that was frozen by itself, and the piece of that part.
    for (frozen, changed, left) in [(true, 3, 4), (false, 2, 2)] {
        let change = if frozen { Client::freeze } else { Client::unfreeze };
        change(client, &FreezeTarget::Asset(lot), "mould", &[office]).unwrap();
        let request = RecallRequest { frozen, reason: "mould", keys: &authority, end: None };
        let mut sent = Vec::new();
        let ended = RequestEnd::default();
        ended.end();
        let height = client.current_height().unwrap();
        let late = RecallRequest { end: Some(&ended), ..request };
        let error = client.change_descendants(&lot, &late, &mut sent).unwrap_err();
        let Error::Payment(cause) = error else { panic!("{error}") };
        assert!(matches!(*cause, PaymentError::RequestEnded), "{cause}");
        assert_eq!((sent.len(), client.current_height().unwrap()), (0, height));

        let open = RequestEnd::default();
        let again = RecallRequest { end: Some(&open), ..request };
        let recall = client.change_descendants(&lot, &again, &mut sent).unwrap();
        assert_eq!((sent.len(), recall.frozen.len()), (changed, left));
        assert!(recall.frozen.contains(&pieces[0]));
        // Only a write that ends with its request gets a deadline.
        let freeze = client.transaction(&sent[0].id).unwrap();
        assert!(freeze.terms().unwrap().until.is_some());
    }
}
