//! The routes of accounts: heights, dates, pages and rejections.

use cairn_query::At;
use cairn_verifier::read::Question;

use super::*;
use crate::certified::{Certify, Uncertified};

async fn story() -> Story {
    let mut story = Story::tell().await;
    story.world.set_timeout(Duration::from_secs(60));
    story
}

fn own(amount: &str) -> Value {
    json!({"own": amount, "joint": "0", "escrow_in": "0", "escrow_out": "0"})
}

#[tokio::test]
async fn a_balance_names_its_height_and_whether_that_is_final() {
    let story = story().await;
    #[rustfmt::skip]
    let table = [
        ("",                               3, true,  "1"),
        ("as_of=2",                        2, true,  "4"),
        ("as_of=0",                        0, true,  "0"),
        ("until=1970-01-01T00:00:01.999Z", 1, true,  "0"),
        ("until=1970-01-01T00:00:02Z",     2, true,  "4"),
        ("until=1970-01-01",               3, false, "1"),
        ("until=1969-12-31[-01:00]",       3, false, "1"),
        ("until=9999-12-31[Asia/Tokyo]",   3, false, "1"),
    ];
    for (when, height, is_final, amount) in table {
        let page = story
            .json(&format!("/accounts/{}/balances?asset_id={}&{when}", public(2), story.made.id))
            .await;
        assert_eq!(
            json!([page["as_of"], page["final"], page["items"][0]["own"]]),
            json!([height, is_final, amount]),
            "{when}"
        );
    }
}

#[tokio::test]
async fn a_balance_can_name_its_asset_and_count_its_outputs() {
    let story = story().await;
    let made = create(&key(7), "two", &[(&[public(7)], 1), (&[public(7)], 2)]);
    story.world.commit(&made).await;
    let path = format!("/accounts/{}/balances", public(7));
    let row = &story.json(&format!("{path}?include=holding")).await["items"][0];
    assert_eq!(
        json!([row["own"], row["outputs"], row["asset"]["issuers"]]),
        json!(["3", 2, [public(7)]])
    );
    assert_eq!(story.json(&path).await["items"][0].get("outputs"), None);
}

#[tokio::test]
async fn a_statement_has_its_balances_and_its_pages_keep_their_height() {
    let story = story().await;
    let path = format!("/accounts/{}/statement?asset_id={}", public(2), story.made.id);
    let last = story.json(&format!("{path}&since=1970-01-01T00:00:03Z")).await;
    assert_eq!(
        json!([last["opening"], last["items"][0]["net"], last["closing"]]),
        json!([own("4"), own("-3"), own("1")])
    );
    assert_eq!(story.json(&format!("{path}&since=2999-01-01")).await["final"], false);
    let first = story.json(&format!("{path}&limit=1")).await;
    story
        .world
        .commit(&transfer(story.made.id, &[(&key(2), story.moved.output(1))], &[(&[public(4)], 1)]))
        .await;
    let second =
        story.json(&format!("{path}&cursor={}", first["next_cursor"].as_str().unwrap())).await;
    assert_eq!((&second["items"], &second["closing"]), (&last["items"], &own("1")));
    assert_eq!(story.json(&path).await["closing"], own("0"), "a new read sees the commit");
}

#[tokio::test]
async fn a_joint_output_counts_once_among_the_holders() {
    let story = story().await;
    let holders = story.pages(&format!("/assets/{}/holders", story.made.id), 1).await;
    let mut amounts: Vec<_> = holders.iter().map(|it| it["amount"].as_str().unwrap()).collect();
    amounts.sort_unstable();
    assert_eq!(amounts, ["1", "3", "6"]);
    assert_eq!(story.json(&format!("/assets/{}/supply", story.made.id)).await["circulating"], "10");
}

#[tokio::test]
async fn neither_a_mistake_nor_an_index_that_is_behind_is_answered_with_zero() {
    let story = Story::tell().await;
    story.world.api.accounts.stop();
    let account = format!("/accounts/{}", public(2));
    let no_asset = story.split.id;
    let table = [
        (format!("{account}/balances?asset_id={no_asset}"), "NOT_FOUND"),
        (format!("/assets/{no_asset}/supply"), "NOT_FOUND"),
        ("/accounts/alice/balances".to_owned(), "PARAM_INVALID"),
        (format!("{account}/balances?as_of=1&until=2026-12-31"), "PARAM_INVALID"),
        (format!("{account}/statement?since=2027-01-01&until=2026-12-31"), "PARAM_INVALID"),
        (format!("{account}/balances?until=2026-12-31T12:00"), "PARAM_INVALID"),
        (format!("{account}/statement?opening_height=4"), "PARAM_INVALID"),
        (format!("{account}/escrows?as_of=4"), "HEIGHT_NOT_REACHED"),
        (format!("{account}/escrows"), "INDEX_BEHIND"),
    ];
    for (path, code) in table {
        assert_eq!(story.get(&path).await.json()["code"], code, "{path}");
    }
    let reply = story.get(&format!("{account}/statement")).await;
    assert_eq!((reply.status.as_u16(), reply.header("retry-after")), (503, "1"));
    assert_eq!(json!([reply.json()["height"], reply.json()["wanted_height"]]), json!([0, 3]));
}

#[tokio::test]
async fn a_cold_index_fails_no_balance() {
    let warm = story().await;
    let cold = Story::tell().await;
    cold.world.api.accounts.stop();
    let asset = warm.made.id;
    let queries = [
        String::new(),
        "as_of=2".to_owned(),
        "include=holding".to_owned(),
        format!("asset_id={asset}"),
        format!("asset_id={asset}&as_of=0"),
    ];
    for owner in 1..=5 {
        for query in &queries {
            let path = format!("/accounts/{}/balances?{query}", public(owner));
            assert_eq!(cold.json(&path).await, warm.json(&path).await, "{path}");
        }
    }
}

#[tokio::test]
async fn a_list_of_balances_goes_on_in_the_order_in_which_it_began() {
    let warm = story().await;
    let cold = Story::tell().await;
    cold.world.api.accounts.stop();
    let owner = key(7);
    let [older, newer] = ["older", "newer"].map(|name| create(&owner, name, &[(&[public(7)], 2)]));
    let renewed = transfer(older.id, &[(&owner, older.output(0))], &[(&[public(7)], 2)]);
    for signed in [&older, &newer, &renewed] {
        warm.world.commit(signed).await;
        cold.world.commit(signed).await;
    }
    let path = format!("/accounts/{}/balances?limit=1", public(7));
    let next = |page: &Value| format!("{path}&cursor={}", page["next_cursor"].as_str().unwrap());

    let first = cold.json(&path).await;
    assert_eq!(first["items"][0]["asset_id"], json!(newer.id));
    for story in [&cold, &warm] {
        let last = story.json(&next(&first)).await;
        assert_eq!(
            json!([last["items"][0]["asset_id"], last["next_cursor"]]),
            json!([older.id, null])
        );
    }
    let first = warm.json(&path).await;
    assert_eq!(first["items"][0]["asset_id"], json!(older.id));
    assert_eq!(cold.get(&next(&first)).await.json()["code"], "INDEX_BEHIND");
}

/// The test computes results as a signer does, and collects no signatures.
#[derive(Debug)]
struct NoSignatures;

#[async_trait::async_trait]
impl Certify for NoSignatures {
    async fn certify(&self, _: &Question, _: Height) -> Result<At<String>, Uncertified> {
        Err(Uncertified::Unavailable("no signers".to_owned()))
    }
}

#[tokio::test]
async fn a_signer_with_a_cold_index_signs_no_list_in_another_order() {
    let story = Story::tell().await;
    story.world.api.accounts.stop();
    for name in ["one", "two"] {
        story.world.commit(&create(&key(7), name, &[(&[public(7)], 2)])).await;
    }
    let results = story.world.api.certify_with(Arc::new(NoSignatures));
    let question = Question::parse(&format!("/api/v2/accounts/{}/balances", public(7))).unwrap();
    assert!(results.compute(&question, Height(4)).await.is_ok(), "one row has one order");
    let refused = results.compute(&question, Height(5)).await.unwrap_err();
    assert_eq!(refused.status(), StatusCode::SERVICE_UNAVAILABLE);
}
