//! Signatures and terms that are well-formed, and that only the ledger's state shows to be false.

use cairn_base::clock::unix_ms;
use cairn_client::{Client, ErrorCode, Share, SigningKey, Swap, Transfer, Wait};
use cairn_ledger::transaction::build;
use serde_json::json;

use super::federation::Federation;

#[test]
fn a_stranger_approves_nothing_and_no_refund_follows_a_reversal() {
    let mut federation = Federation::found("false-terms", 1);
    federation.start_all();
    let client = Client::new([format!("http://127.0.0.1:{}", federation.nodes[0].api)]).unwrap();
    let [buyer, shop, stranger] = [1, 2, 3].map(|seed| SigningKey::from_seed([seed; 32]));
    let [money, goods] = [&buyer, &shop].map(|issuer| {
        let shares = [&buyer, &shop].map(|owner| Share::to(owner.public(), 100));
        let creation = build::create("null", "null", &shares, issuer).unwrap();
        client.send(&creation, Wait::Committed).unwrap().id
    });

    let swap = Swap::with(buyer.public(), unix_ms() + 600_000).give(goods, 1).get(money, 1);
    let mut group = client.offer(&swap, &shop).unwrap().group;
    assert_eq!(group.sign(&[&stranger.signing_for(buyer.public())]), 1);
    assert_eq!(client.review(group).unwrap().group.missing(), [buyer.public()]);

    let payment = Transfer::of(money).to(shop.public(), 10);
    let payment = client.transfer(&payment, &[&buyer]).unwrap().id;
    let pay_back = |amount, terms| {
        let transfer = Transfer::of(money).to(buyer.public(), amount);
        client.transfer(&transfer.metadata(json!({"$cairn": terms})), &[&shop])
    };
    pay_back(10, json!({"reverses": payment})).unwrap();
    let refund = json!({"payment": payment, "number": 1, "total": "9", "limit": "9"});
    let error = pay_back(9, json!({"repays": refund})).unwrap_err();
    assert_eq!(error.code(), Some(&ErrorCode::ReversalDone), "{error}");
}
