//! Mistyped keys, ids of the wrong kind and empty filters: none may look like an empty answer.

use cairn_api_types::{address::address_of, lookup::LookupKey};

use super::*;

#[tokio::test]
async fn an_address_selects_what_its_key_selects_unless_it_is_mistyped() {
    let mut story = Story::tell().await;
    story.world.set_timeout(Duration::from_secs(60));
    let key = public(1).to_string();
    let address = address_of(&public(1));
    let hash = story.made.id;
    for path in [
        "v2/accounts/KEY/balances",
        "v2/accounts/KEY/statement",
        "v2/accounts/KEY/escrows",
        "v2/outputs?min_height=3&public_key=KEY",
        "v2/assets?min_height=3&issuer=KEY",
        "v2/statements?min_height=3&about=KEY",
        "v1/outputs?public_key=KEY",
        &format!("v2/idempotency-keys/KEY/{hash}"),
    ] {
        let get = async |text: &str| {
            story.world.get(&format!("/api/{}", path.replace("KEY", text))).await
        };
        let by_address = get(&address).await;
        let by_key = get(&key).await;
        assert_eq!(by_address.status, by_key.status, "{path}");
        // Each error has a request id of its own.
        assert!(by_key.status == StatusCode::NOT_FOUND || by_address.text == by_key.text, "{path}");
        assert_eq!(get(&address[..63]).await.status, StatusCode::BAD_REQUEST, "{path}");
    }
    let asked: LookupKey =
        serde_json::from_value(json!({ "payer": address, "key": hash })).unwrap();
    assert_eq!(asked.payer, public(1));
}

#[tokio::test]
async fn the_id_of_a_transfer_is_refused_with_that_of_its_asset() {
    let mut story = Story::tell().await;
    story.world.set_timeout(Duration::from_secs(60));
    let table = [
        ("/statements?min_height=3&about=ID", 400),
        ("/assets?min_height=3&parent=ID", 400),
        ("/transactions/count?min_height=3&parent=ID", 400),
        ("/outputs?asset_id=ID", 400),
        ("/stream?asset_id=ID", 400),
        ("/assets/ID", 404),
        ("/assets/ID/history", 404),
        ("/assets/ID/holders", 404),
        ("/assets/ID/supply", 404),
        ("/classes/ID", 404),
        ("/accounts/KEY/statement?asset_id=ID", 404),
    ];
    for (path, status) in table {
        let path =
            path.replace("ID", &story.split.id.to_string()).replace("KEY", &public(2).to_string());
        let reply = story.get(&path).await;
        assert_eq!(reply.status.as_u16(), status, "{path}");
        assert!(reply.text.contains(&story.made.id.to_string()), "{path}: {}", reply.text);
    }
}

#[tokio::test]
async fn an_empty_filter_is_refused() {
    let story = Story::tell().await;
    let table = [
        ("stream", "asset_id operation public_key class issuer events from"),
        ("outputs", "asset_id public_key spent kind as_of"),
        ("statements", "about revoked filter class issuer since until file group parent id_prefix"),
    ];
    for (route, names) in table {
        for name in names.split(' ') {
            let path = format!("/{route}?{name}=");
            assert_eq!(story.get(&path).await.status, StatusCode::BAD_REQUEST, "{path}");
        }
    }
}
