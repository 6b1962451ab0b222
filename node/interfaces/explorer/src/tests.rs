//! The pages of the explorer, as a browser gets them.

use std::sync::Arc;

use axum::{
    body::Body,
    http::{Request, StatusCode},
};
use cairn_api::{
    ApiSettings,
    access::{Access, AccessSettings},
    testing::{KeyFile, Reply, World, ask, asset, given, text},
};
use cairn_api_types::address::address_of;
use cairn_ledger::terms::Subject;
use cairn_store::testing::{Draft, Signed, create, key, transfer};

use crate::Explorer;

mod holdings;
mod proxies;
mod registers;

const HTML: (&str, &str) = ("accept", "text/html,application/xhtml+xml,*/*;q=0.8");

/// A limit that few transactions reach.
const UNSPENT_OUTPUTS_MAX: usize = 500;

fn world() -> World {
    world_with(AccessSettings::default())
}

fn world_with(access: AccessSettings) -> World {
    let hosts = cairn_api::access::Hosts::Any;
    let access = Access::open(AccessSettings { hosts, ..access }).unwrap();
    // The index of accounts needs more than the usual seconds on a busy machine.
    let height_timeout = std::time::Duration::from_secs(120);
    let settings = ApiSettings {
        access,
        unspent_outputs_max: UNSPENT_OUTPUTS_MAX,
        height_timeout,
        ..ApiSettings::default()
    };
    World::with_pages(&Explorer, settings)
}

async fn browse(world: &World, path: &str, header: (&str, &str)) -> Reply {
    let request = Request::get(path).header(header.0, header.1).body(Body::empty()).unwrap();
    ask(&world.router, request).await
}

#[tokio::test]
async fn a_copied_name_is_marked_whatever_its_white_space() {
    let world = World::newest(&Explorer);
    for (number, name) in (1..).zip(["Mine A", "Mine  A", " Mine\u{a0}A"]) {
        let signer = Arc::new(key(number));
        let statement = Draft::create(&signer, serde_json::json!({"name": name}));
        world
            .commit(&statement.with(|it| it.about = Some(Subject::Key(signer.public()))).sign())
            .await;
        let page = browse(&world, &format!("/explorer/keys/{}", signer.public()), HTML).await.text;
        assert_eq!(page.contains("another key had this name first"), number > 1, "{name:?}");
    }
}

async fn check_page(world: &World, path: &str, status: u16, part: &str) {
    let reply = browse(world, path, HTML).await;
    assert_eq!(reply.status.as_u16(), status, "{path}: {}", reply.text);
    assert!(reply.text.contains(part), "{path} without {part}: {}", reply.text);
    assert_eq!(reply.header("content-type"), "text/html; charset=utf-8", "{path}");
    assert!(reply.header("content-security-policy").contains("default-src 'none'"), "{path}");
}

#[tokio::test]
async fn pages_show_the_ledger() {
    let world = world();
    let made = create(&key(1), "Roadster", &[(&[key(1).public()], 10)]);
    let sender = key(1).public();
    let owner = key(2).public();
    let moved = transfer(made.id, &[(&key(1), made.output(0))], &[(&[owner], 7), (&[sender], 3)]);
    world.commit(&made).await;
    world.commit(&moved).await;
    let asset = made.id;
    let transfer = moved.id;
    let address = address_of(&owner);
    #[rustfmt::skip]
    let table = [
        ("/explorer".to_owned(),                          200, "Latest transactions"),
        ("/explorer".to_owned(),                          200, "2 transactions, at most 1 per second"),
        ("/explorer/search?q=asset.data.note+%3D+1".to_owned(), 400, "write asset.note"),
        ("/explorer/search?q=note+%3D+Roadster".to_owned(), 200, "1 result"),
        ("/explorer/".to_owned(),                         200, "Latest blocks"),
        ("/explorer/blocks".to_owned(),                   200, "Proposed by"),
        ("/explorer/blocks/2".to_owned(),                 200, "1 transaction"),
        ("/explorer/blocks/3".to_owned(),                 404, "Not found"),
        (format!("/explorer/assets/{asset}"),             200, "Roadster"),
        (format!("/explorer/assets/{asset}"),             200, "Transferred"),
        (format!("/explorer/assets/{transfer}"),          404, "Show its asset"),
        (format!("/explorer/keys/{owner}"),               200, address.as_str()),
        (format!("/explorer/keys/{address}"),             200, "Roadster"),
        (format!("/explorer/keys/{address}q"),            400, "typing error"),
        (format!("/explorer/search?q={address}q"),        400, "typing error"),
        (format!("/explorer/assets?issuer={address}"),    200, "There are none"),
        (format!("/explorer/keys/{address}/statement?until=9999-12-31[Asia/Tokyo]"), 200, "1 Jan 1970, 09:00:02 +09:00"),
        (format!("/explorer/transactions/{transfer}"),    200, "committed"),
        (format!("/explorer/transactions/{}", "0".repeat(64)), 404, "Not found"),
        (format!("/explorer/keys/{owner}"),               200, "Roadster"),
        ("/explorer/keys/nobody".to_owned(),              404, "Not found"),
        ("/explorer/federation".to_owned(),               200, "validator-0"),
        ("/explorer/search?q=roadster".to_owned(),        200, "1 result"),
        ("/explorer/search?q=exists+asset.note".to_owned(), 200, "Roadster"),
        ("/explorer/search?q=2".to_owned(),               200, "Block 2"),
        ("/explorer/search?colour=red".to_owned(),        400, "did not work"),
        ("/explorer/search?q=asset.note+%3D+%22Roadster%22".to_owned(), 200, "1 result"),
        ("/explorer/search?q=asset.note+%3D+3+and".to_owned(), 400, "at character"),
        (format!("/explorer/verify/{transfer}"),          200, "class=\"given\""),
        (format!("/explorer/receipts/{transfer}"),        200, " gave <b class=\"amount\">7<"),
        (format!("/explorer/receipts/{transfer}"),        200, "has no class"),
        (format!("/explorer/transactions/{transfer}"),    200, "Change, kept by"),
        (format!("/explorer/keys/{owner}?all=true"),      200, "Roadster"),
        (format!("/explorer/keys/{owner}/statement"),     200, "Received from"),
        (format!("/explorer/keys/{owner}/statement?since=9999-12-31&until=9999-12-31&asset="), 200, "none in this period"),
        (format!("/explorer/keys/{owner}/statement?asset={transfer}"), 404, "Not found"),
        ("/explorer/assets?since=&until=&class=&issuer=".to_owned(), 200, "Roadster"),
        (format!("/explorer/assets?issuer={owner}"),      200, "There are none"),
        ("/explorer/transactions?since=1970-01-01".to_owned(), 200, "Transferred"),
        ("/explorer/transactions?since=2999-01-01".to_owned(), 200, "There are none"),
        ("/explorer/transactions?since=01-02-03".to_owned(), 400, "a date such as"),
        ("/explorer/transactions?since=2026-02-02&until=2026-02-01".to_owned(), 400, "before the first day"),
        ("/explorer/classes".to_owned(),                  200, "need protocol 3"),
        ("/explorer/classes/car".to_owned(),              404, "Not found"),
        (format!("/explorer/search?q={:.8}", transfer.to_string().to_uppercase()), 200, "1 result"),
        (format!("/explorer/search?q={:.8}...xxxx", transfer.to_string()), 200, "Nothing was found"),
        (format!("/explorer/receipts/{}", "0".repeat(64)), 404, "Not found"),
        ("/explorer/receipts/nothing".to_owned(),         404, "Not found"),
        ("/explorer/verify".to_owned(),                   200, "Verify a Cairn receipt"),
        ("/explorer/try".to_owned(),                      200, "Create an asset"),
        ("/explorer/nothing".to_owned(),                  404, "Not found"),
    ];
    for (path, status, part) in table {
        check_page(&world, &path, status, part).await;
    }
    for (asked, page) in [(asset, "assets"), (transfer, "transactions")] {
        let reply = browse(&world, &format!("/explorer/search?q=%20{asked}"), HTML).await;
        let there = format!("../explorer/{page}/{asked}");
        assert_eq!((reply.status.as_u16(), reply.header("location")), (303, there.as_str()));
    }
}

#[tokio::test]
async fn a_payment_is_found_by_a_number_in_its_metadata() {
    let world = World::newest(&Explorer);
    let owner = Arc::new(key(1));
    let made = Draft::create(&owner, serde_json::json!({"name": "Points"})).sign();
    world.commit(&made).await;
    let mut last = made.output(0);
    let mut payments = Vec::new();
    for order in 1001..=1006 {
        let metadata = serde_json::json!({"order": order, format!("only {order}"): [order + 1000]});
        let paid = Draft { metadata, ..Draft::transfer(&owner, made.id, last) }.sign();
        world.commit(&paid).await;
        last = paid.output(0);
        payments.push(paid.id);
    }
    for (asked, at) in
        [("1001", 0), ("1006", 5), ("2003", 2), ("metadata.order = 1003", 2), ("order=1004", 3)]
    {
        let path = format!("/explorer/search?q={}", crate::filters::escaped(asked));
        let page = browse(&world, &path, HTML).await.text;
        assert!(
            page.contains("1 result") && page.contains(&payments[at].to_string()),
            "{asked}: {page}"
        );
    }
}

#[tokio::test]
async fn the_federation_page_shows_round_trips_and_how_batches_are_ordered() {
    let world = world();
    let name = world.federation.genesis.validators()[1].name.clone();
    world.status.send_modify(|status| {
        let link = cairn_api::PeerConnection { round_trip_us: Some(31_240), ..Default::default() };
        status.links.insert(name.clone(), link);
        (status.quorum, status.passed_over_proposers) = (true, vec![name]);
        status.no_leader_because = Some("no majority".to_owned());
    });
    let page = browse(&world, "/explorer/federation", HTML).await.text;
    for part in ["31.2\u{a0}ms", "passed over as proposer", "without the log: no majority."] {
        assert_eq!(page.matches(part).count(), 1, "{part}: {page}");
    }
}

#[tokio::test]
async fn a_printed_receipt_has_the_outcome_and_the_address_that_the_browser_used() {
    let world = world();
    let made = asset("a");
    let first = given(&made, 2);
    let second = given(&made, 3);
    let body = [&made, &first, &second].map(|signed| Arc::clone(&signed.bytes));
    world.federation.commit(&*world.store, &body);
    #[rustfmt::skip]
    let table = [
        (&first,  ("host", "ledger.example:9984"),                   "http://ledger.example:9984", "committed"),
        (&second, ("forwarded", "host=ledger.example;proto=https"), "https://ledger.example",     "already spent"),
        (&first,  ("host", "\"><b>"),                                "http://localhost",           "validator-003"),
    ];
    for (signed, header, origin, part) in table {
        let path = format!("/explorer/receipts/{}", signed.id);
        let page = browse(&world, &path, header).await.text;
        assert!(page.contains(&format!(">{origin}{path}<")) && page.contains(part), "{page}");
    }
}

#[tokio::test]
async fn the_page_that_writes_can_be_turned_off() {
    for (explorer_try, status) in [(true, 200), (false, 404)] {
        let world = world_with(AccessSettings { explorer_try, ..AccessSettings::default() });
        let home = browse(&world, "/explorer", HTML).await;
        assert_eq!(
            (home.status.as_u16(), home.text.contains("/explorer/try")),
            (200, explorer_try)
        );
        assert_eq!(browse(&world, "/explorer/try", HTML).await.status.as_u16(), status);
        let sent = world.post("/explorer/transactions?wait=committed", text(&asset("a"))).await;
        assert_eq!(sent.status.as_u16(), status);
    }
}

#[tokio::test]
async fn long_histories_have_pages_with_few_lines() {
    let world = world();
    let made = asset("a");
    world.commit(&made).await;
    let mut last = made.output(0);
    for _ in 0..60 {
        let moved = transfer(made.id, &[(&key(1), last)], &[(&[key(1).public()], 1)]);
        world.commit(&moved).await;
        last = moved.output(0);
    }
    let first = browse(&world, &format!("/explorer/assets/{}", made.id), HTML).await.text;
    assert_eq!((first.matches("Transferred").count(), first.matches("lanes-1").count()), (50, 1));
    let next = first.split("href=\"?after=").nth(1).unwrap().split('"').next().unwrap();
    let path = format!("/explorer/assets/{}?after={next}", made.id);
    let rest = browse(&world, &path, HTML).await.text;
    assert_eq!((rest.matches("Transferred").count(), rest.matches(">Created<").count()), (10, 1));
}

#[tokio::test]
async fn browsers_get_pages_and_programs_get_json() {
    let world = world();
    let reply = browse(&world, "/", HTML).await;
    assert_eq!((reply.status.as_u16(), reply.header("location")), (303, "./explorer"));
    for accept in ["*/*", "application/json"] {
        let reply = browse(&world, "/", ("accept", accept)).await;
        assert_eq!(reply.json()["software"], "BigchainDB");
    }
    let settings = AccessSettings { explorer: false, ..AccessSettings::default() };
    let without = world_with(settings);
    assert_eq!(browse(&without, "/", HTML).await.json()["software"], "BigchainDB");
    let reply = browse(&without, "/explorer", HTML).await;
    assert_eq!(reply.status, StatusCode::NOT_FOUND);
    assert_eq!(reply.text, r#"{"message":"Not found","status":404}"#);
}

#[tokio::test]
async fn people_sign_in_with_a_key() {
    let file = KeyFile::new("explorer");
    let world = world_with(file.settings());
    let reply = browse(&world, "/explorer", HTML).await;
    assert_eq!(reply.status, StatusCode::UNAUTHORIZED);
    assert!(reply.text.contains("action=\"./explorer/sign-in\""), "{}", reply.text);
    for (path, status) in [("files/style.css", 200), ("verify/", 200), ("verify/abc", 401)] {
        let reply = browse(&world, &format!("/explorer/{path}"), HTML).await;
        assert_eq!(reply.status.as_u16(), status, "{path}");
    }
    let sign_in = |key: &str| {
        let form = format!("credential=%20{key}%0D%0A");
        world.send("POST", "/explorer/sign-in", "application/x-www-form-urlencoded", form)
    };
    assert_eq!(sign_in("a;b").await.status, StatusCode::UNAUTHORIZED);
    let reply = sign_in(&file.reader).await;
    assert_eq!((reply.status.as_u16(), reply.header("location")), (303, "../explorer"));
    let (cookie, rules) = reply.header("set-cookie").split_once("; ").unwrap();
    assert_eq!(rules, "Path=/; HttpOnly; SameSite=Strict");
    let cookie = format!("theme=dark; {cookie}");
    let cookie = ("cookie", cookie.as_str());
    assert_eq!(browse(&world, "/explorer", cookie).await.status, StatusCode::OK);
    let linked = browse(&world, "/api/v2/blocks", cookie).await;
    assert_eq!(linked.status, StatusCode::OK, "pages link to it");
    let request = Request::post("/api/v2/transactions").header(cookie.0, cookie.1);
    let reply = ask(&world.router, request.body(Body::empty()).unwrap()).await;
    assert_eq!(reply.status, StatusCode::UNAUTHORIZED, "the API is for programs");
    let request = Request::post("/explorer/transactions").header(cookie.0, cookie.1);
    let reply = ask(&world.router, request.body(Body::empty()).unwrap()).await;
    assert_eq!(reply.status, StatusCode::FORBIDDEN, "this key only reads");
    let wrong = browse(&world, "/explorer", ("cookie", "cairn_explorer=cairn_nobody")).await;
    assert!(wrong.text.contains("was not accepted"), "{}", wrong.text);
}
