//! The routes of accounts: heights, dates, pages and rejections.

use super::*;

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
    let reply = story.get(&format!("{account}/balances")).await;
    assert_eq!((reply.status.as_u16(), reply.header("retry-after")), (503, "1"));
    assert_eq!(json!([reply.json()["height"], reply.json()["wanted_height"]]), json!([0, 3]));
}
