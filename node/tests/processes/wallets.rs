//! What the calls of the Rust library cost in requests and blocks, and that each payment of a chain is made once.

mod payers;

use std::{
    collections::BTreeSet,
    fs,
    sync::{
        Arc, Barrier,
        atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
    },
    thread,
};

use cairn_client::{
    ClassDefinition, Client, Create, Error, ErrorCode, PaymentError, PublicKey, RegisterRules,
    Result, Sent, SigningKey, TransactionId, Transfer, Update, Wait, api::TransactionStatus, keys,
};
use cairn_testing::stub::Stub;
use serde_json::json;

use super::{
    commands::Shell,
    federation::{Federation, until},
};

/// A federation, and a client that counts its requests.
struct Shop {
    federation: Federation,
    client: Client,
    requests: Arc<AtomicUsize>,
    owner: SigningKey,
    customer: PublicKey,
}

impl Shop {
    fn open(test: &str, validators: usize) -> Self {
        let federation = Federation::start(test, validators);
        for node in &federation.nodes {
            node.commits();
        }
        let requests = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&requests);
        // Each request asks for a token, and these validators need none.
        let token = move || format!("https://unused.example={}", counter.fetch_add(1, Relaxed));
        let urls = federation.ports().into_iter().map(|it| format!("http://127.0.0.1:{it}"));
        let client = Client::builder(urls).token_source(token).build().unwrap();
        let owner = keys::generate();
        let customer = keys::generate().public();
        Self { federation, client, requests, owner, customer }
    }

    /// An asset of which the owner has outputs with these amounts.
    fn issue(&self, amounts: &[u64]) -> TransactionId {
        let add = |asset: Create, amount: &u64| asset.to(self.owner.public(), *amount);
        let asset = amounts.iter().fold(Create::new(json!({ "name": "points" })), add);
        self.client.create(&asset, &self.owner).unwrap().asset
    }

    fn payment(&self, asset: TransactionId, amount: u64) -> Transfer {
        Transfer::of(asset).to(self.customer, amount)
    }

    fn pay(&self, payment: &Transfer) -> Result<Sent> {
        self.client.transfer(payment, &[&self.owner])
    }

    /// The result of some calls, and the number of their requests.
    fn count<T>(&self, calls: impl FnOnce() -> T) -> (T, usize) {
        let before = self.requests.load(Relaxed);
        (calls(), self.requests.load(Relaxed) - before)
    }

    fn received(&self, asset: TransactionId) -> u64 {
        until("a balance is read", || {
            self.client
                .current_height()
                .and_then(|_| self.client.balance(&self.customer, &asset))
                .ok()
        })
    }

    fn other_client(&self) -> Client {
        Client::new(self.client.urls()).unwrap()
    }
}

/// The results of so many threads, each of which gets its number.
fn at_once<T: Send>(threads: usize, call: impl Fn(usize) -> Vec<T> + Sync) -> Vec<T> {
    thread::scope(|scope| {
        let call = &call;
        let threads: Vec<_> = (0..threads).map(|at| scope.spawn(move || call(at))).collect();
        threads.into_iter().flat_map(|it| it.join().unwrap()).collect()
    })
}

fn distinct<T: Ord>(sent: &[Sent], part: impl Fn(&Sent) -> T) -> usize {
    sent.iter().map(part).collect::<BTreeSet<_>>().len()
}

#[test]
fn callers_of_one_key_share_requests_and_blocks() {
    let shop = Shop::open("wallet-shares", 1);
    let asset = shop.issue(&[10_000]);
    let plain = shop.payment(asset, 1);
    let noted = plain.clone().metadata(json!({ "order": 1 }));
    shop.pay(&noted).unwrap();
    shop.pay(&plain.clone().idempotency_key("first")).unwrap();
    let named = plain.clone().idempotency_key("second");
    for (further, requests) in [(&plain, 1), (&noted, 1), (&named, 2)] {
        // The client reads the status again after a minute.
        shop.client.status().unwrap();
        assert_eq!(shop.count(|| shop.pay(further).unwrap()).1, requests, "{further:?}");
    }

    let pay_four = |_| [(); 4].map(|()| shop.pay(&noted).unwrap()).to_vec();
    let (sent, requests) = shop.count(|| at_once(64, pay_four));
    let blocks = distinct(&sent, |it| it.height);
    assert_eq!((distinct(&sent, |it| it.id), shop.received(asset)), (256, 261));
    assert!(requests <= 32 && blocks <= 32, "{requests} requests, {blocks} blocks");
    let trust = shop.federation.nodes[0].trust();
    assert_eq!(
        shop.client.verify(&sent[255].id, &trust).unwrap().proven.height,
        sent[255].height.unwrap().0
    );

    let same = plain.idempotency_key("third");
    let sent = at_once(16, |_| vec![shop.pay(&same).unwrap()]);
    assert_eq!((distinct(&sent, |it| it.id), shop.received(asset)), (1, 262));
}

#[test]
fn each_payment_of_a_list_has_its_own_outcome() {
    let shop = Shop::open("wallet-each", 1);
    let signers = [&shop.owner];
    // The first outputs leave no change, so their payments do not depend on each other.
    let asset = shop.issue(&[1, 1, 1, 500]);
    let named = |row: usize| shop.payment(asset, 1).idempotency_key(format!("row {row}"));
    let rows: Vec<_> = (0..200).map(named).collect();
    let (first, requests) = shop.count(|| shop.client.transfer_each(&rows, &signers));
    let first: Vec<_> = first.into_iter().map(Result::unwrap).collect();
    assert!(first.is_sorted_by_key(|it| (it.height, it.index)));
    assert!(requests <= 6, "{requests} requests");

    let expired = |row| named(row).until(1);
    let mixed = [
        named(200),
        expired(201),
        named(202),
        named(7),
        shop.payment(asset, 2).idempotency_key("row 8"),
        shop.payment(asset, 1000),
        named(202),
        shop.payment(asset, 0),
        named(203),
    ];
    let describe = |outcome: Result<Sent>| match outcome {
        Ok(sent) if sent.resubmitted => "earlier".to_owned(),
        Ok(_) => "paid".to_owned(),
        Err(Error::Payment(why)) if matches!(*why, PaymentError::IdempotencyKeyUsed { .. }) => {
            "differs".to_owned()
        }
        Err(Error::Payment(why)) if matches!(*why, PaymentError::Insufficient { .. }) => {
            "too much".to_owned()
        }
        Err(error) => error.code().map_or_else(|| error.to_string(), ErrorCode::to_string),
    };
    let outcomes = shop.client.transfer_each(&mixed, &signers).into_iter().map(describe);
    #[rustfmt::skip]
    let wanted = ["paid", "EXPIRED", "paid", "earlier", "differs", "too much", "earlier", "AMOUNT_RANGE", "paid"];
    assert_eq!(Vec::from_iter(outcomes), wanted);

    let (again, requests) = shop.count(|| shop.client.transfer_each(&rows, &signers));
    assert!(requests <= 20, "{requests} requests");
    for (again, first) in again.into_iter().map(Result::unwrap).zip(first) {
        assert_eq!((again.id, again.resubmitted), (first.id, true));
    }
    assert_eq!(shop.received(asset), 203);
}

#[test]
fn two_clients_with_one_key_and_one_output_both_advance() {
    let shop = Shop::open("wallet-two", 1);
    let asset = shop.issue(&[1_000_000]);
    let payment = shop.payment(asset, 1);
    let late = shop.other_client();
    let is_done = AtomicBool::new(false);
    let paid = AtomicUsize::new(0);
    let pay_until_done = |_| {
        while !is_done.load(Relaxed) {
            shop.pay(&payment).unwrap();
            paid.fetch_add(1, Relaxed);
        }
        Vec::<()>::new()
    };
    let outcomes = thread::scope(|scope| {
        scope.spawn(|| at_once(8, pay_until_done));
        until("the first client pays", || (paid.load(Relaxed) > 8).then_some(()));
        let outcomes =
            at_once(8, |_| Vec::from([(); 4].map(|()| late.transfer(&payment, &[&shop.owner]))));
        is_done.store(true, Relaxed);
        outcomes
    });
    let sent: Vec<Sent> = outcomes.into_iter().map(Result::unwrap).collect();
    assert_eq!(shop.received(asset), (paid.into_inner() + sent.len()) as u64);
    let outputs = shop.client.unspent(&shop.owner.public(), Some(&asset)).count();
    assert!(outputs > 1, "a spare output lets the second client in");
}

#[test]
fn chains_pay_once_although_their_validator_is_killed() {
    let mut shop = Shop::open("wallet-killed", 4);
    let asset = shop.issue(&[1000]);
    let Shop { federation, client, owner, customer, .. } = &mut shop;
    let paid = AtomicUsize::new(0);
    let pay = |name: String| {
        let payment = Transfer::of(asset).to(*customer, 1).idempotency_key(name);
        let sent = until("a payment is made", || match client.transfer(&payment, &[&*owner]) {
            Err(Error::OutcomeUnknown { .. }) => None,
            Err(error) if error.is_transient() => None,
            outcome => Some(outcome.unwrap()),
        });
        paid.fetch_add(1, Relaxed);
        sent
    };
    let sent = thread::scope(|scope| {
        let pay_eight = |at: usize| Vec::from_iter((0..8).map(|it| pay(format!("{at} {it}"))));
        let callers = scope.spawn(move || at_once(12, pay_eight));
        while paid.load(Relaxed) < 12 && !callers.is_finished() {
            thread::yield_now();
        }
        let at = client.urls().iter().position(|url| url == client.url()).unwrap();
        federation.nodes[at].kill();
        callers.join().unwrap()
    });
    assert_eq!((distinct(&sent, |it| it.id), shop.received(asset)), (96, 96));
}

#[test]
fn equal_prepared_payments_are_different_payments() {
    let shop = Shop::open("wallet-prepared", 1);
    let send_three = |asset| {
        let signed = [(); 3].map(|()| {
            let prepared =
                shop.client.prepare_transfer(&shop.payment(asset, 10), &[shop.owner.public()]);
            let mut prepared = prepared.unwrap();
            prepared.sign(&[&shop.owner]);
            prepared.signed().unwrap()
        });
        let reports = shop.client.send_all(&signed, Wait::Committed).unwrap();
        let committed = reports.iter().filter(|it| it.status == TransactionStatus::Committed);
        (committed.count(), shop.received(asset))
    };
    assert_eq!(send_three(shop.issue(&[50; 3])), (3, 30));
    assert_eq!(send_three(shop.issue(&[50])), (1, 10), "the reports show the refusals");
}

#[test]
fn an_update_takes_four_requests_and_concurrent_creations_share_theirs() {
    let mut shop = Shop::open("wallet-records", 1);
    let client = &shop.client;
    let signers = [&shop.owner];
    let mut class = ClassDefinition::new("car", shop.owner.public());
    class.unique = vec!["vin".to_owned()];
    let mut rules = RegisterRules::default();
    rules.records = true;
    client.declare_register(&class, &rules, &signers).unwrap();
    let car = Create::new(json!({ "vin": "A", "km": 0 })).class("car");
    let car = client.create(&car, &shop.owner).unwrap().asset;
    let update = |revision, vin| Update::new(car, revision, json!({ "vin": vin, "km": revision }));
    client.status().unwrap();
    assert_eq!(shop.count(|| client.update_record(&update(1, "A"), &signers).unwrap()).1, 4);
    client.update_record(&update(2, "B"), &signers).unwrap();
    client.update_record(&update(3, "A"), &signers).unwrap();
    let stale = client.update_record(&update(3, "A"), &signers).unwrap_err();
    assert_eq!(stale.code(), Some(&ErrorCode::RevisionConflict));

    // The requests of the first writes stay open, so the others find no free place.
    shop.federation.nodes[0].pause();
    let started = AtomicUsize::new(0);
    let before = shop.requests.load(Relaxed);
    let gate = Barrier::new(64);
    let sent = thread::scope(|scope| {
        let create = |number| {
            let signed = client.sign_create(&Create::new(json!({ "n": number })), &shop.owner);
            gate.wait();
            started.fetch_add(1, Relaxed);
            vec![client.send(&signed.unwrap().bytes, Wait::Committed).unwrap()]
        };
        let callers = scope.spawn(move || at_once(64, create));
        until("all threads send", || (started.load(Relaxed) == 64).then_some(()));
        shop.federation.nodes[0].resume();
        callers.join().unwrap()
    });
    let requests = shop.requests.load(Relaxed) - before;
    assert_eq!(distinct(&sent, |it| it.id), 64);
    assert!(requests < 48, "{requests} requests");
}

#[test]
fn a_write_in_a_class_takes_a_proof_in_place_of_a_second_node() {
    let shop = Shop::open("wallet-proof", 1);
    let owner = &shop.owner;
    let honest = shop.client.url();
    let reader = shop.federation.scratch.0.join("owner.reader");
    shop.client.publish_reader_key(owner, reader).unwrap();
    let mut class = ClassDefinition::new("deal", owner.public());
    class.seal("metadata.price", &[owner.public()]).unwrap();
    shop.client.declare_class(&class, &[owner]).unwrap();
    let secret = json!({ "price": "a secret" });
    let deal = Create::new(json!({ "n": 1 })).class("deal").metadata(&secret).to(owner.public(), 9);

    let down = Stub::start(Vec::new());
    for urls in [[honest, down.url.as_str()], [down.url.as_str(), honest]] {
        let asset = Client::new(urls).unwrap().create(&deal, owner).unwrap().asset;
        let payment = shop.payment(asset, 1).metadata(&secret);
        let paid = Client::new(urls).unwrap().transfer(&payment, &[owner]).unwrap().id;
        for id in [asset, paid] {
            let written = shop.client.transaction(&id).unwrap();
            assert!(!String::from_utf8_lossy(written.bytes()).contains("a secret"));
        }
    }

    // A liar proves a class without the demand by a federation of its own.
    let liar = Shop::open("wallet-liar", 1);
    liar.client.declare_class(&ClassDefinition::new("deal", owner.public()), &[owner]).unwrap();
    let both = Client::new([liar.client.url(), honest]).unwrap();
    let error = both.create(&deal, owner).unwrap_err();
    assert!(error.to_string().contains("no second validator"), "{error}");
}

#[test]
fn an_import_of_records_makes_no_request_for_each_row() {
    let shop = Shop::open("wallet-import", 1);
    let node = &shop.federation.nodes[0];
    let shell = Shell::at(&shop.federation.scratch.0, node.api);
    shell.key("a.key");
    shell.says(&["class", "create", "car", "--records", "--unique", "vin", "--key", "a.key"]);
    let rows = Vec::from_iter((0..100).map(|row| json!({ "vin": format!("W{row}") })));
    fs::write(shell.home.join("cars.json"), json!(rows).to_string()).unwrap();
    let answered = || -> u64 {
        let (_, page) = node.asks(node.admin, "/metrics").unwrap();
        let counters = page.lines().filter(|it| it.starts_with("cairn_http_requests_total{"));
        counters.map(|it| it.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum()
    };
    let before = answered();
    let imported =
        shell.values(&["asset", "import", "cars.json", "--class", "car", "--key", "a.key"]);
    let requests = answered() - before;
    assert!(imported.len() == 100 && requests <= 20, "{requests} requests");
}
