//! An idempotency key pays once, whether it is sealed or not, and whether it is typed or in a table.

use std::{slice, sync::Arc};

use cairn_base::clock;
use cairn_client::{
    Client, NamedRequest, SigningKey, Transfer, Wait, Write,
    writes::closing::{FinalKey, close_key},
};

use super::{Market, text};

/// The client, the key `a`, and a payment of 5 of its 100 `eur` to `b`.
fn stocked(test: &str) -> (Market, Client, Arc<SigningKey>, Transfer) {
    let market = Market::open(test);
    market.run("reader publish");
    market.run("class create eur");
    let asset = market.run("asset create --class eur --data {} --amount 100");
    let [a, b] = ["a", "b"].map(|it| cairn_client::keys::load(market.shell.home.join(it)).unwrap());
    let payment = Transfer::of(text(&asset, "asset_id").parse().unwrap()).to(b.public(), 5);
    let client = Client::new([&market.shell.url]).unwrap();
    (market, client, Arc::new(a), payment)
}

fn sealed(payment: &Transfer, key: &str, payer: &SigningKey) -> Transfer {
    let payment = payment.clone().metadata(format!(r#"{{"reference":"{key}"}}"#));
    payment.seal("reference", [payer.public()]).idempotency_key(key)
}

#[test]
fn a_request_and_a_sealed_payment_with_one_key_pay_once() {
    let (market, client, a, payment) = stocked("forms-request");
    let request = |key| {
        client.write_once(&[(Write::Transfer(&payment), &a)], Some(&NamedRequest::new(key, "")))
    };
    let paid = client.transfer(&sealed(&payment, "INV-1", &a), &[&a]).unwrap();
    assert!(request("INV-1").is_err());
    let closed =
        close_key(slice::from_ref(&client), &NamedRequest::new("INV-1", ""), &a, None).unwrap();
    assert!(matches!(closed, FinalKey::Written(sent) if sent[0].id == paid.id));
    request("INV-2").unwrap();
    assert!(client.transfer(&sealed(&payment, "INV-2", &a), &[&a]).is_err());
    assert_eq!(market.holdings("eur"), [90, 10, 0]);
}

#[test]
fn a_run_of_payments_finds_a_sealed_one() {
    let (market, client, a, payment) = stocked("forms-run");
    let plain = |key| payment.clone().idempotency_key(key);
    let other = Client::new([&market.shell.url]).unwrap();
    other.transfer(&sealed(&payment, "INV-1", &a), &[&a]).unwrap();
    client.transfer(&plain("INV-2"), &[&a]).unwrap();
    assert!(client.transfer(&plain("INV-1"), &[&a]).is_err());
    let both = client.transfer_each(&[sealed(&payment, "INV-3", &a), plain("INV-3")], &[&a]);
    assert!(both[0].is_ok() && both[1].is_err());
    assert_eq!(market.holdings("eur"), [85, 15, 0]);
}

#[test]
fn a_row_is_not_paid_both_by_hand_and_by_its_table() {
    let (market, ..) = stocked("forms-table");
    let by_hand = |key| format!("asset transfer --asset eur --to b:5 --idempotency-key {key}");
    let table = |reference| {
        market.write("pay.csv", &format!("recipient,amount,reference\nb,5,{reference}\n"));
        "asset pay pay.csv --asset eur"
    };
    for (key, reference) in [("inv-1", "INV-1"), ("Inv-2", "inv-2"), ("0017", "17")] {
        let paid = market.run(&by_hand(key));
        market.refuses(table(reference), text(&paid, "transaction_id"));
    }
    for (key, reference, flags) in
        [("iNv-3", "inv-3", ""), ("018", "18", ""), ("inv-4", "INV-4", " --seal reference --for a")]
    {
        let paid = market.list(&format!("{}{flags}", table(reference)));
        market.refuses(&by_hand(key), text(&paid[0], "id"));
    }
    // Another spelling is never reported as a repetition, and a repetition still is one.
    let paid = market.run(&by_hand("77"));
    market.refuses(&by_hand("077"), text(&paid, "transaction_id"));
    market.run(&by_hand("INV-1"));
    assert_eq!(market.run(&by_hand("inv-1"))["resubmitted"], true);
    assert_eq!(market.holdings("eur"), [60, 40, 0]);
}

#[test]
fn a_claim_names_its_chain() {
    let (market, client, a, payment) = stocked("forms-claim");
    let b = cairn_client::keys::load(market.shell.home.join("b")).unwrap();
    let hold = payment.escrow(a.public(), b.public(), 2, clock::unix_ms() + 600_000);
    let held = client.transfer(&hold, &[&a]).unwrap().id;
    let claim = client.escrowed_by(&held).unwrap()[0].claim("null", &b).unwrap();
    let claimed = client.send(&claim, Wait::Committed).unwrap().id;
    let [of_hold, of_claim] =
        [held, claimed].map(|id| client.transaction(&id).unwrap().terms().and_then(|it| it.chain));
    assert!(of_hold.is_some() && of_claim == of_hold);
}
