//! Many payers share their reads and blocks, and none waits for the trouble of another.

use std::sync::{Mutex, mpsc};

use cairn_client::{
    NamedRequest,
    writes::{Change, Step, WriteRequest},
};

use super::*;

type Payer = Arc<SigningKey>;

impl Shop {
    /// An asset of which each of some new keys has one output of 100.
    fn payers(&self, count: usize) -> (TransactionId, Vec<Payer>) {
        let payers = Vec::from_iter((0..count).map(|_| Arc::new(keys::generate())));
        let add = |asset: Create, payer: &Payer| asset.to(payer.public(), 100);
        let asset = payers.iter().fold(Create::new(json!({ "name": "points" })), add);
        (self.client.create(&asset, &self.owner).unwrap().asset, payers)
    }

    fn request(&self, asset: TransactionId, payer: &Payer, amount: u64, key: &str) -> WriteRequest {
        let step = Step::new(Change::Transfer(self.payment(asset, amount)), Arc::clone(payer));
        WriteRequest::new(vec![step], Some(NamedRequest::new(key, "")))
    }

    /// Each payer pays 1 in one list.
    fn pay_each(
        &self,
        client: &Client,
        asset: TransactionId,
        payers: &[Payer],
        key: &str,
    ) -> Vec<Sent> {
        let requests = payers.iter().map(|payer| self.request(asset, payer, 1, key)).collect();
        client.write_each(requests).into_iter().flat_map(Result::unwrap).collect()
    }

    /// Starts a call of one request.
    fn submit(&self, request: WriteRequest) -> mpsc::Receiver<Result<Vec<Sent>>> {
        let (reply, outcome) = mpsc::channel();
        let done = move |mut outcomes: Vec<_>| drop(reply.send(outcomes.remove(0)));
        self.client.submit_each(vec![request], Box::new(done));
        outcome
    }

    /// The same as [`Shop::count`], without the status that a client reads once a minute.
    fn count_afresh<T>(&self, calls: impl FnOnce() -> T) -> (T, usize) {
        self.client.status().unwrap();
        self.count(calls)
    }
}

#[test]
fn a_list_of_many_payers_takes_one_read_and_one_list() {
    let shop = Shop::open("payers-list", 1);
    for count in [10, 150] {
        let (asset, payers) = shop.payers(count);
        let mut first = Vec::new();
        for memory in ["cold", "warm"] {
            let (sent, requests) =
                shop.count_afresh(|| shop.pay_each(&shop.client, asset, &payers, memory));
            let blocks = distinct(&sent, |it| it.height);
            assert!(requests == 2 && blocks <= 2, "{count} {memory}: {requests}, {blocks} blocks");
            first = sent;
        }
        // Another client spends all remembered change.
        let other = shop.other_client();
        other.current_height().unwrap();
        let again = shop.pay_each(&other, asset, &payers, "warm");
        assert!(again.iter().zip(&first).all(|(again, first)| again.id == first.id));
        shop.pay_each(&other, asset, &payers, "other");
        let (_, requests) =
            shop.count_afresh(|| shop.pay_each(&shop.client, asset, &payers, "stale"));
        assert_eq!((requests, shop.received(asset)), (4, 4 * count as u64));
    }
}

#[test]
fn callers_with_a_payer_each_share_requests_and_pay_in_their_order() {
    let shop = Shop::open("payers-callers", 1);
    let (asset, payers) = shop.payers(150);
    let requests = Vec::from_iter(["a", "b"].into_iter().flat_map(|key| {
        Vec::from_iter(payers.iter().map(|payer| shop.request(asset, payer, 1, key)))
    }));
    let (sent, requests) = shop.count(|| {
        let calls = Vec::from_iter(requests.into_iter().map(|request| shop.submit(request)));
        Vec::from_iter(calls.iter().flat_map(|call| call.recv().unwrap().unwrap()))
    });
    let (first, second) = sent.split_at(payers.len());
    let place = |sent: &Sent| (sent.height, sent.index);
    assert!(first.iter().zip(second).all(|(first, second)| place(first) < place(second)));
    // A round for each account took more than 600 requests. How many calls meet depends on the machine.
    assert!(requests <= 200, "{requests} requests");
    assert_eq!(shop.received(asset), 300);
}

#[test]
fn a_payer_with_many_receipts_reads_for_several_payments_at_once() {
    let shop = Shop::open("payers-receipts", 1);
    for receipts in [40, 160] {
        let asset = shop.issue(&vec![1; receipts]);
        let payment = shop.payment(asset, 1);
        let (_, requests) = shop.count_afresh(|| [(); 18].map(|()| shop.pay(&payment).unwrap()));
        assert_eq!((requests, shop.received(asset)), (18 + 2, 18));
    }
}

#[test]
fn a_blocked_signer_and_failing_accounts_delay_no_other_account() {
    let shop = Shop::open("payers-blocked", 1);
    let (asset, payers) = shop.payers(40);
    let (troubled, healthy) = payers.split_at(10);
    let gate = Arc::new(Mutex::new(()));
    let (asked, signer_calls) = mpsc::channel();
    let behind_gate = |key: &Payer| {
        let (own, gate, asked) = (Arc::clone(key), Arc::clone(&gate), asked.clone());
        let sign = move |message: &[u8]| {
            asked.send(()).unwrap();
            drop(gate.lock().unwrap());
            Ok::<_, String>(own.sign(message))
        };
        Arc::new(SigningKey::external(key.public(), sign).unwrap())
    };
    let blocked = Vec::from_iter(troubled[..8].iter().map(behind_gate));
    assert_eq!(signer_calls.try_iter().count(), blocked.len());
    let closed = gate.lock().unwrap();

    let start =
        |payer: &Payer, amount, key: &str| shop.submit(shop.request(asset, payer, amount, key));
    let waiting = Vec::from_iter(blocked.iter().map(|payer| start(payer, 1, "a")));
    let behind = start(&troubled[0], 1, "b");
    let poor = start(&troubled[8], 101, "a");
    let mut late = shop.request(asset, &troubled[9], 1, "a");
    late.steps[0].change = Change::Transfer(shop.payment(asset, 1).until(1));
    let late = shop.submit(late);
    for key in ["a", "b"] {
        for call in Vec::from_iter(healthy.iter().map(|payer| start(payer, 1, key))) {
            call.recv().unwrap().unwrap();
        }
    }
    let error = poor.recv().unwrap().unwrap_err();
    assert!(
        matches!(&error, Error::Payment(why) if matches!(**why, PaymentError::Insufficient { .. })),
        "{error}"
    );
    assert_eq!(late.recv().unwrap().unwrap_err().code(), Some(&ErrorCode::Expired));
    assert_eq!(signer_calls.iter().take(blocked.len()).count(), blocked.len());
    assert!(behind.try_recv().is_err(), "an account serves its calls in order");
    assert_eq!(shop.received(asset), 60);

    drop(closed);
    for call in waiting.iter().chain([&behind]) {
        call.recv().unwrap().unwrap();
    }
    assert_eq!(shop.received(asset), 69);
}

#[test]
fn two_clients_pay_each_key_of_many_payers_once_although_a_validator_is_killed() {
    let mut shop = Shop::open("payers-killed", 4);
    let (asset, payers) = shop.payers(12);
    let clients = [shop.client.clone(), shop.other_client()];
    let keys = ["a", "b", "c", "d"];
    let requests = Vec::from_iter(
        payers.iter().map(|payer| keys.map(|key| shop.request(asset, payer, 1, key))),
    );
    let paid = AtomicUsize::new(0);
    let pay = |client: &Client, request: &WriteRequest| {
        let sent = until("a payment is made", || match client.write(request.clone()) {
            Err(Error::OutcomeUnknown { .. }) => None,
            Err(error) if error.is_transient() => None,
            outcome => Some(outcome.unwrap()),
        });
        paid.fetch_add(1, Relaxed);
        sent[0]
    };
    // Both clients make each request.
    let pay_all =
        |at: usize| Vec::from_iter(requests[at / 2].iter().map(|it| pay(&clients[at % 2], it)));
    clients[1].current_height().unwrap();
    let sent = thread::scope(|scope| {
        let callers = scope.spawn(|| at_once(2 * payers.len(), pay_all));
        until("payments begin", || (paid.load(Relaxed) >= 12).then_some(()));
        let at = clients[0].urls().iter().position(|url| url == clients[0].url()).unwrap();
        shop.federation.nodes[at].kill();
        callers.join().unwrap()
    });
    assert_eq!((distinct(&sent, |it| it.id), shop.received(asset)), (48, 48));
}
