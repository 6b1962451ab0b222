//! The route that finds the funds of many payers.

use super::*;

async fn ask(story: &Story, accounts: &[(u32, &Signed, u64)]) -> Reply {
    let account = |(seed, asset, amount): &(u32, &Signed, u64)| json!({"public_key": public(*seed), "asset_id": asset.id, "amount": amount.to_string()});
    let body = json!({ "accounts": Vec::from_iter(accounts.iter().map(account)) });
    story.world.post("/api/v2/funds", body.to_string()).await
}

#[tokio::test]
async fn funds_are_unspent_outputs_of_one_key_and_each_maker_is_shown_once() {
    let story = Story::tell().await;
    let made = &story.made;
    // Key 1 has only a joint output, and key 2 has spent its first one.
    let accounts = [(4, made, 2), (1, made, 1), (2, made, 9), (4, &story.other, 1)];
    let found = ask(&story, &accounts).await.json();
    let only = |index: u32, amount: &str| json!({"outputs": [{"transaction_id": story.moved.id, "output_index": index, "amount": amount}]});
    let none = json!({"outputs": []});
    assert_eq!(found["accounts"], json!([only(0, "3"), none, only(1, "1"), none]));
    let moved: Value = serde_json::from_slice(&story.moved.bytes).unwrap();
    assert_eq!((&found["transactions"], &found["as_of"]), (&json!([moved]), &json!(3)));
}

#[tokio::test]
async fn the_funds_of_a_payer_with_many_receipts_follow_the_amount() {
    let mut story = Story::tell().await;
    story.world.set_timeout(Duration::from_secs(60));
    let owners = [public(7)];
    for receipts in [60, 120] {
        let made = create(&key(7), "receipts", &vec![(&owners[..], 1); receipts]);
        story.world.commit(&made).await;
        let found = ask(&story, &[(7, &made, 1), (7, &made, 5), (7, &made, 500)]).await.json();
        let count = |at: usize| found["accounts"][at]["outputs"].as_array().unwrap().len();
        assert_eq!([0, 1, 2].map(count), [33, 37, receipts]);
    }
}

#[tokio::test]
async fn a_request_for_funds_has_limits() {
    let story = Story::tell().await;
    assert_eq!(ask(&story, &vec![(4, &story.made, 1); 1000]).await.status, 200);
    let reply = ask(&story, &vec![(4, &story.made, 1); 1001]).await;
    assert!(reply.status == 400 && reply.text.contains("at most 1000"), "{}", reply.text);
    let unknown = story.world.post("/api/v2/funds", r#"{"ids":[]}"#.to_owned()).await;
    assert_eq!(unknown.status, 400);
}
