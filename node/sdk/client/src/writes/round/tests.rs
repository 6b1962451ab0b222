//! Rounds at a stub that gives exactly the expected answers.

use std::sync::{Arc, mpsc};

use cairn_ledger::transaction::{
    build::{self, Share, Spend},
    claimed_id,
};
use cairn_testing::stub::Stub;
use serde_json::json;

use super::*;
use crate::{
    ErrorCode, OutputReference, SigningKey, TransactionId, Transfer, client_of, status_of,
    writes::{Change, NamedRequest, Step, WriteRequest, queued::Checked},
};

const ASSET: TransactionId = TransactionId([1; 32]);

const UNUSED: (u16, &str) = (200, r#"{"ids":[],"idempotency_keys":[null,null],"as_of":1}"#);
const UNREADABLE: (u16, &str) = (200, "no JSON");
const CONFLICT: (u16, &str) = (409, r#"{"status":409,"code":"DOUBLE_SPEND"}"#);
const EXPIRED: (u16, &str) = (409, r#"{"status":409,"code":"EXPIRED"}"#);

/// A client whose validator takes no connection.
pub(in crate::writes) fn offline() -> Client {
    Client::new([format!("http://{}", cairn_testing::closed_address())]).unwrap()
}

/// A payment by the key of a seed, under an idempotency key.
pub(in crate::writes) fn payment(seed: u8, name: &str) -> WriteRequest {
    payment_of(ASSET, seed, name)
}

/// A payment by the key of a seed, under the idempotency key of a refund.
pub(in crate::writes) fn refund(seed: u8) -> WriteRequest {
    let key = Arc::new(SigningKey::from_seed([seed; 32]));
    let name = format!("reversal of {ASSET}");
    let transfer = Transfer::of(ASSET).to(key.public(), 5).idempotency_key(name.as_str());
    WriteRequest::new(vec![Step::new(Change::Transfer(transfer), key)], None)
}

fn payment_of(asset: TransactionId, seed: u8, name: &str) -> WriteRequest {
    let key = Arc::new(SigningKey::from_seed([seed; 32]));
    let step = Step::new(Change::Transfer(Transfer::of(asset).to(key.public(), 5)), key);
    WriteRequest::new(vec![step], Some(NamedRequest::new(name, "")))
}

/// Pays remembered change under an idempotency key.
fn pay(answers: &[(u16, &str)]) -> Outcome {
    let key = Arc::new(SigningKey::from_seed([1; 32]));
    let transfer = Transfer::of(ASSET).to(key.public(), 5).idempotency_key("invoice 1");
    // How often the status is read depends on the clock, so it has its own stub.
    let status = status_of(6, true);
    let statuses = Stub::start(vec![(200, status.as_str()); 4]);
    let payment = Payment::by(&transfer, &client_of(&[&statuses]), &[&*key]).unwrap();

    let spend = Spend::of(key.public(), OutputReference { transaction: ASSET, index: 0 });
    let change = Some(Unspent { asset: ASSET, amount: 9, spend });
    let memory = Memory { change, ..Memory::default() };
    let mut memories = HashMap::from([(payment.account(), memory)]);
    let write = WriteRequest::new(vec![Step::new(Change::Transfer(transfer), key)], None);
    let stub = Stub::start(answers.to_vec());
    let client = client_of(&[&stub]);
    let (reply, outcomes) = mpsc::channel();
    let checked = vec![Checked::Queued(write, Some(Box::new(payment)))];
    let receiver = Box::new(move |outcomes: Vec<Outcome>, _| reply.send(outcomes).unwrap());
    let mut requests = QueuedRequest::all(checked, &client, receiver);
    while !requests.is_empty() {
        let mut round = Round::new(client.clone(), 0, memories, requests);
        while round.progress() != Progress::Ended {
            round.advance();
        }
        let ended = round.end();
        (memories, requests) = (ended.memories, ended.unfinished);
    }
    let outcome = outcomes.try_recv().expect("the transfer has an outcome").remove(0);
    assert_eq!(stub.asked().len(), answers.len(), "{:?}: {outcome:?}", stub.asked());
    outcome
}

#[test]
fn the_refusal_of_a_sent_transfer_stands_only_after_a_lookup() {
    for refusal in [CONFLICT, EXPIRED] {
        // After the lookup of both forms of the key, the first one is read by itself.
        let error = pay(&[UNUSED, refusal, UNREADABLE, UNREADABLE]).unwrap_err();
        let Error::OutcomeUnknown { cause, .. } = &error else { panic!("{refusal:?}: {error:?}") };
        assert!(matches!(**cause, Error::InvalidAnswer(_)), "{refusal:?}: {cause:?}");
    }
    let error = pay(&[UNUSED, EXPIRED, UNUSED]).unwrap_err();
    assert_eq!(error.code(), Some(&ErrorCode::Expired), "{error:?}");
}

#[test]
fn the_shared_read_confirms_an_output_only_as_its_transaction_has_it() {
    let [alice, bob] = [1, 2].map(|seed| SigningKey::from_seed([seed; 32]));
    let shares = [Share::to(alice.public(), 9), Share::to(bob.public(), 9)];
    let made = build::create("null", "null", &shares, &alice).unwrap();
    let asset = claimed_id(&made).unwrap();
    let made = String::from_utf8(made).unwrap();
    let forged = made.replace(r#""amount":"9""#, r#""amount":"8""#);
    let answer = |index: u32, amount: &str, maker: &str, key: &str| {
        let output = json!({"transaction_id": asset, "output_index": index, "amount": amount});
        let accounts = json!([{ "outputs": [output] }]);
        format!(
            r#"{{"accounts":{accounts},"transactions":[{maker}],"idempotency_keys":[null{key}],"as_of":1}}"#
        )
    };
    let used = r#",{"status":"committed","as_of":1}"#;
    #[rustfmt::skip]
    let table = [
        (answer(0, "9", &made, ",null"),   true,  Some(1), "the truth"),
        (answer(0, "9", &made, used),      false, Some(1), "the other form of the key is used"),
        (answer(0, "8", &made, ",null"),   true,  Some(0), "another amount"),
        (answer(0, "8", &forged, ",null"), true,  Some(0), "a forged transaction"),
        (answer(1, "9", &made, ",null"),   true,  Some(0), "another owner"),
        (answer(0, "9", "", ",null"),      true,  Some(0), "a pruned transaction"),
        (answer(0, "4", &made, ",null"),   true,  None,    "too little"),
        (answer(0, "9", &made, ""),        false, None,    "a key is left out"),
    ];
    for (answer, is_looked_up, confirmed, why) in table {
        let stub = Stub::start(vec![(200, &answer)]);
        let client = client_of(&[&stub]);
        let checked = vec![payment_of(asset, 1, "a").checked()];
        let requests = QueuedRequest::all(checked, &client, Box::new(|_, _| {}));
        let account = Account::new(asset, &[alice.public()]);
        let memories = HashMap::from([(account, Memory::default())]);
        let mut rounds = [Round::new(client, 0, memories, requests)];
        Round::read_together(&mut rounds);
        let [round] = rounds;
        let found = round.listings.get(&account).map(|listing| listing.confirmed.len());
        assert_eq!((round.requests[0].is_looked_up, found), (is_looked_up, confirmed), "{why}");
        assert!(round.outage.is_none(), "{why}");
    }
}

#[test]
fn a_submitted_call_gets_each_outcome_once_also_after_a_panic() {
    let url = format!("http://{}", cairn_testing::closed_address());
    // The builder asks for the first token, and a thread of the queue for the next.
    let own_thread = std::thread::current().id();
    let panicking = Client::builder([url]).token_source(move || {
        assert_eq!(std::thread::current().id(), own_thread, "this source has no further token");
        "https://unused.example=1".to_owned()
    });
    for (client, is_transient) in [(offline(), true), (panicking.build().unwrap(), false)] {
        let (reply, outcomes) = mpsc::channel();
        let requests = vec![payment(1, "a"), payment(1, " "), payment(2, "b")];
        client.submit_each(requests, Box::new(move |outcomes| reply.send(outcomes).unwrap()));
        let errors = Vec::from_iter(outcomes.iter().flatten().map(Result::unwrap_err));
        let found = Vec::from_iter(errors.iter().map(Error::is_transient));
        assert_eq!(found, [is_transient, false, is_transient], "{errors:?}");
    }
}
