//! Accepted and rejected requests, and their responses.

use std::net::SocketAddr;

use super::{followed::listen, *};
use crate::{
    access::{AccessSettings, Origins, Rate, Rates, Rights},
    server::PeerAddress,
};

pub(super) fn world(settings: AccessSettings) -> World {
    let access = Access::open(settings).unwrap();
    World::of(MempoolLimits::default(), ApiSettings { access, ..ApiSettings::default() })
}

/// A request from a socket with this address.
fn request(from: &str, method: &str, path: &str, headers: &[(&str, &str)]) -> Request<Body> {
    let mut request = Request::builder().method(method).uri(path);
    for (name, value) in headers {
        request = request.header(*name, *value);
    }
    let from: SocketAddr = from.parse().unwrap();
    request.extension(PeerAddress(from)).body(Body::empty()).unwrap()
}

const HERE: &str = "192.0.2.1:4711";

#[tokio::test]
async fn keys_allow_only_their_rights() {
    let file = KeyFile::new("rights");
    let world = world(file.settings());
    let bearer = |key: &str| ("authorization", format!("Bearer {key}"));
    let reader = bearer(&file.reader);
    let writer = bearer(&file.writer);
    let own = ("cairn-key", file.reader.clone());
    let wrong = bearer("cairn_nobody");
    let basic = ("authorization", "Basic YWxpY2U6c2VjcmV0".to_owned());
    let none = ("accept", "*/*".to_owned());
    let bad = "error=\"invalid_token\"";
    let few = "error=\"insufficient_scope\"";
    let stream = format!("/api/v1/streams/nothing?access_token={}", file.reader);
    let query = format!("/api/v1/blocks/9?access_token={}", file.reader);
    #[rustfmt::skip]
    let table = [
        ("GET",    "/api/v1/",                &none,   200, "",    "says what there is"),
        ("GET",    "/api/v1/blocks/9",        &none,   401, "cairn", "who are you?"),
        ("GET",    "/api/v2/transactions/x",  &none,   401, "cairn", "who are you?"),
        ("GET",    "/nowhere",                &none,   401, "cairn", "nor what is not there"),
        ("GET",    "/api/v1/blocks/9",        &wrong,  401, bad,   "an unknown key"),
        ("GET",    "/api/v1/blocks/9",        &basic,  401, "cairn", "a scheme that is none of ours"),
        ("GET",    "/api/v1/",                &wrong,  401, bad,   "a wrong key is wrong everywhere"),
        ("GET",    "/api/v1/blocks/9",        &reader, 404, "",    "let in: there is no such block"),
        ("GET",    "/api/v1/blocks/9",        &own,    404, "",    "in its own header"),
        ("POST",   "/api/v2/transactions",    &reader, 403, few,   "may not write"),
        ("POST",   "/api/v1/transactions",    &reader, 403, few,   "may not write"),
        ("POST",   "/api/v1/transactions",    &writer, 400, "",    "let in: the body is empty"),
        ("DELETE", "/api/v1/transactions",    &writer, 405, "",    "let in: not served"),
        ("GET",    query.as_str(),            &none,   401, "cairn", "a query is no place for a key"),
        ("GET",    stream.as_str(),           &none,   404, "",    "but on a stream it is: there is none of that name"),
    ];
    for (method, path, (name, value), status, challenge, why) in table {
        let headers = [(*name, value.as_str())];
        let reply = ask(&world.router, request(HERE, method, path, &headers)).await;
        assert_eq!(reply.status.as_u16(), status, "{method} {path}: {why}: {}", reply.text);
        assert!(reply.header("www-authenticate").contains(challenge), "{path}: {why}");
        assert_eq!(reply.header("www-authenticate").is_empty(), challenge.is_empty(), "{why}");
        let said = reply.json();
        if status == 401 || status == 403 {
            let code = if status == 401 { "UNAUTHORIZED" } else { "FORBIDDEN" };
            let v2 = path.starts_with("/api/v2");
            assert_eq!(said["status"], status, "{said}");
            assert_eq!(said["code"] == code, v2, "each in its own shape: {said}");
            assert_eq!(said["message"].is_string(), !v2, "{said}");
        }
        assert!(!reply.text.contains("cairn_"), "no key is repeated: {}", reply.text);
    }
}

#[tokio::test]
async fn anonymous_clients_have_the_configured_rights() {
    let file = KeyFile::new("anonymous");
    let settings =
        AccessSettings { anonymous: Rights { read: true, write: false }, ..file.settings() };
    let world = world(settings);
    let ask_for = async |method: &str, path: &str| {
        ask(&world.router, request(HERE, method, path, &[])).await.status.as_u16()
    };
    assert_eq!(ask_for("GET", "/api/v1/blocks/9").await, 404);
    assert_eq!(ask_for("POST", "/api/v1/transactions").await, 401);
}

const SLOW: Rates = Rates { requests: Some(Rate { per_second: 1, burst: 2 }), transactions: None };

#[tokio::test]
async fn rate_limited_addresses_get_retry_after() {
    let proxies = vec!["10.0.0.0/8".parse().unwrap()];
    let world = world(AccessSettings { address_rates: SLOW, proxies, ..AccessSettings::default() });
    let far = ("x-forwarded-for", "198.51.100.7");
    #[rustfmt::skip]
    let table = [
        ("192.0.2.1:1",       "/api/v1/",                None,      200, "the first of two"),
        ("192.0.2.1:2",       "/api/v1/",                None,      200, "the second, from another port"),
        ("192.0.2.1:3",       "/api/v1/",                None,      429, "the third"),
        ("192.0.2.1:3",       "/api/v2/transactions/x",  Some(far), 429, "no stranger is believed"),
        ("192.0.2.2:3",       "/api/v1/",                None,      200, "another address"),
        ("[2001:db8::1]:1",   "/api/v1/",                None,      200, "IPv6"),
        ("[2001:db8::2]:1",   "/api/v1/",                None,      200, "the same /64"),
        ("[2001:db8::3]:1",   "/api/v1/",                None,      429, "the same /64"),
        ("10.1.1.1:1",        "/api/v1/",                Some(far), 200, "by a proxy"),
        ("10.1.1.2:1",        "/api/v1/",                Some(far), 200, "by another"),
        ("198.51.100.7:1",    "/api/v1/",                None,      429, "and directly: it is the same client"),
    ];
    for (from, path, header, status, why) in table {
        let headers: Vec<_> = header.into_iter().collect();
        let reply = ask(&world.router, request(from, "GET", path, &headers)).await;
        assert_eq!(reply.status.as_u16(), status, "{from} {path}: {why}");
        if status == 429 {
            assert_eq!(reply.header("retry-after"), "1", "{why}");
            let said = reply.json();
            assert_eq!(said["status"], 429);
            assert_eq!(said["code"] == "RATE_LIMITED", path.starts_with("/api/v2"), "{said}");
        }
    }
    let preflight = ask(&world.router, request("192.0.2.1:9", "OPTIONS", "/api/v1/", &[])).await;
    assert_eq!(preflight.status, StatusCode::OK, "asking whether one may ask costs nothing");
}

#[tokio::test]
async fn rate_limits_count_each_key_and_each_transaction() {
    let file = KeyFile::new("rates");
    let transactions = Some(Rate { per_second: 1, burst: 3 });
    let key_rates = Rates { requests: None, transactions };
    let world = world(AccessSettings { key_rates, ..file.settings() });
    let post = async |from: &str, path: &str, body: String| {
        let writer = format!("Bearer {}", file.writer);
        let headers = [("authorization", writer.as_str()), ("content-type", "application/json")];
        let request = request(from, "POST", path, &headers).map(|_| Body::from(body));
        ask(&world.router, request).await
    };
    let one = |n: u32| {
        let owner = key(n);
        let made = create(&owner, "", &[(&[owner.public()], 1)]);
        String::from_utf8(made.bytes.to_vec()).unwrap()
    };
    let many = format!("[{},{},{}]", one(1), one(2), one(3));
    let reply = post("192.0.2.1:1", "/api/v2/transactions", many).await;
    assert_eq!(reply.status, StatusCode::OK, "three are in the bucket: {}", reply.text);
    for path in ["/api/v2/transactions", "/api/v1/transactions"] {
        let reply = post("192.0.2.2:1", path, one(4)).await;
        assert_eq!(reply.status, StatusCode::TOO_MANY_REQUESTS, "{path}: {}", reply.text);
        assert_eq!(reply.header("retry-after"), "1");
    }
    let reader = format!("Bearer {}", file.reader);
    let headers = [("authorization", reader.as_str())];
    let reply = ask(&world.router, request(HERE, "GET", "/api/v1/blocks/9", &headers)).await;
    assert_eq!(reply.status, StatusCode::NOT_FOUND, "reading goes on");
}

#[tokio::test]
async fn reads_in_bulk_keep_to_a_rate_make_progress_and_leave_tokens_for_other_requests() {
    let file = KeyFile::new("bulk-rates");
    let rates = Rates { requests: Some(Rate { per_second: 1, burst: 6 }), transactions: None };
    let reader = format!("Bearer {}", file.reader);
    let headers = [("authorization", reader.as_str()), ("content-type", "application/json")];
    let reads = serde_json::json!({"reads": vec![serde_json::json!({"target": "/"}); 1000]});
    for settings in [
        AccessSettings { address_rates: rates, ..file.settings() },
        AccessSettings { key_rates: rates, ..file.settings() },
    ] {
        let world = world(settings);
        for _ in 0..2 {
            let request = request(HERE, "POST", "/api/v2/reads", &headers);
            let reply = ask(&world.router, request.map(|_| Body::from(reads.to_string()))).await;
            assert_eq!(reply.status, StatusCode::OK, "{}", reply.text);
            let answers = reply.json()["answers"].as_array().unwrap().len();
            assert!((1..=60).contains(&answers), "{answers} answers");
        }
        let reply = ask(&world.router, request(HERE, "GET", "/api/v1/blocks/9", &headers)).await;
        assert_eq!(reply.status, StatusCode::NOT_FOUND);
    }
}

#[tokio::test]
async fn cors_allows_only_listed_origins() {
    let listed = "https://app.example";
    let origins = Origins::Only(vec![listed.to_owned()]);
    let world = world(AccessSettings { origins, ..AccessSettings::default() });
    #[rustfmt::skip]
    let table = [
        ("GET",     "/api/v1/",               Some(listed),                 listed, "v1"),
        ("GET",     "/api/v2/transactions/x", Some(listed),                 listed, "an error too"),
        ("OPTIONS", "/api/v2/transactions",   Some(listed),                 listed, "asks first"),
        ("OPTIONS", "/api/v2/transactions",   Some("https://evil.example"), "",     "asks in vain"),
        ("GET",     "/api/v1/",               Some("https://evil.example"), "",     "did not ask"),
        ("GET",     "/api/v1/",               None,                         "",     "no page"),
    ];
    for (method, path, origin, allowed, why) in table {
        let headers: Vec<_> = origin.map(|origin| ("origin", origin)).into_iter().collect();
        let reply = ask(&world.router, request(HERE, method, path, &headers)).await;
        assert_eq!(reply.header("access-control-allow-origin"), allowed, "{why}");
        assert_eq!(reply.header("vary"), "origin", "{why}");
    }
    // Browsers send these without asking first.
    let socket = [("upgrade", "websocket")];
    for (router, method, path, headers) in [
        (&world.router, "POST", "/api/v1/transactions", &[][..]),
        (&world.router, "GET", "/api/v1/streams/valid_transactions", &socket),
        (&world.api.events_router(), "GET", "/api/v1/streams/valid_transactions", &socket),
    ] {
        for (origin, is_refused) in [(listed, false), ("https://evil.example", true)] {
            let headers = [headers, &[("origin", origin)]].concat();
            let reply = ask(router, request(HERE, method, path, &headers)).await;
            assert_eq!(reply.status == StatusCode::FORBIDDEN, is_refused, "{origin} {path}");
        }
    }
}

#[tokio::test]
async fn header_and_problem_have_the_same_request_id() {
    let world = world(AccessSettings { origins: Origins::Any, ..AccessSettings::default() });
    for (given, kept) in [
        ("order-4711.a_B", true),
        ("with space", false),
        ("<script>", false),
        (&"a".repeat(65), false),
        ("", false),
    ] {
        let asked = request(HERE, "GET", "/api/v2/transactions/x", &[("x-request-id", given)]);
        let reply = ask(&world.router, asked).await;
        let name = reply.header("x-request-id");
        assert_eq!(reply.json()["request_id"], name, "{given}");
        assert_eq!(name == given, kept, "{given}: {name}");
        assert!(
            !name.is_empty()
                && reply.header("access-control-expose-headers").contains("x-request-id")
        );
    }
    let [one, other] = [world.get("/api/v1/").await, world.get("/api/v1/").await];
    assert_ne!(one.header("x-request-id"), other.header("x-request-id"));
}

#[tokio::test(start_paused = true)]
async fn requests_are_limited_in_time_and_number() {
    let settings = AccessSettings {
        request_timeout: Duration::from_millis(300),
        requests: 1,
        ..AccessSettings::default()
    };
    let world = world(settings);
    world.set_deciding(false);
    let owner = key(1);
    let made = create(&owner, "", &[(&[owner.public()], 1)]);
    let asked = request(HERE, "POST", "/api/v1/transactions?mode=commit", &[]);
    let asked = asked.map(|_| Body::from(made.bytes.to_vec()));
    let router = world.router.clone();
    let slow = tokio::spawn(async move { ask(&router, asked).await });
    while world.api.mempool.pending_count() == 0 {
        tokio::task::yield_now().await;
    }
    let other = world.get("/api/v2/transactions/x").await;
    assert_eq!(other.status, StatusCode::TOO_MANY_REQUESTS);
    assert_eq!(
        (other.json()["code"].as_str(), other.header("retry-after")),
        (Some("RATE_LIMITED"), "1")
    );
    let slow = slow.await.unwrap();
    assert_eq!(slow.status, StatusCode::SERVICE_UNAVAILABLE, "{}", slow.text);
    assert!(slow.text.contains("may still be executed"), "{}", slow.text);
    assert_eq!(world.get("/api/v1/").await.status, StatusCode::OK, "its place is free again");
}

#[tokio::test]
async fn the_configured_body_limit_applies_to_all_routes() {
    let world = world(AccessSettings { body_bytes: 1000, ..AccessSettings::default() });
    for path in ["/api/v1/transactions", "/api/v2/transactions"] {
        let reply = world.send("POST", path, "application/json", " ".repeat(1001)).await;
        assert_eq!(reply.status, StatusCode::PAYLOAD_TOO_LARGE, "{path}");
        let reply = world.send("POST", path, "application/json", " ".repeat(1000)).await;
        assert_eq!(reply.status, StatusCode::BAD_REQUEST, "{path}: empty");
    }
}

#[tokio::test]
async fn the_access_log_contains_no_secrets() {
    let (lines, _here) = listen("info");
    let file = KeyFile::new("log");
    let world = world(AccessSettings { log: true, ..file.settings() });
    let bearer = format!("Bearer {}", file.writer);
    let body = "{\"diary\":\"a secret\"}";
    let path = "/api/v2/transactions?wait=committed";
    let headers = [
        ("authorization", bearer.as_str()),
        ("content-type", "application/json"),
        ("x-request-id", "mine"),
    ];
    let asked = request(HERE, "POST", path, &headers).map(|_| Body::from(body));
    let reply = ask(&world.router, asked).await;
    let stream = format!("/api/v1/streams/nothing?access_token={}", file.reader);
    ask(&world.router, request(HERE, "GET", &stream, &[])).await;

    let text = lines.text();
    let logged: Vec<Value> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(logged.len(), 2, "{text}");
    let line = &logged[0];
    assert_eq!((&line["target"], &line["level"]), (&json!("cairn::access"), &json!("INFO")));
    let wanted = json!({
        "message": "request", "method": "POST", "route": "v2/transactions",
        "status": reply.status.as_u16(), "bytes": reply.text.len(), "whole": true,
        "ms": line["fields"]["ms"], "client": "192.0.2.1", "key": "writer", "request_id": "mine",
    });
    assert_eq!(line["fields"], wanted);
    assert_eq!(logged[1]["fields"]["key"], "reader");
    for secret in [file.writer.as_str(), file.reader.as_str(), "diary", "committed"] {
        assert!(!text.contains(secret), "{secret} is in {text}");
    }
}

#[tokio::test]
async fn a_full_mempool_refuses_only_the_client_that_has_filled_it() {
    let file = KeyFile::new("fairness");
    let access =
        Access::open(AccessSettings { anonymous: Rights::ALL, ..file.settings() }).unwrap();
    let limits = MempoolLimits { transactions: 16, ..MempoolLimits::default() };
    let world = World::of(limits, ApiSettings { access, ..ApiSettings::default() });
    world.set_deciding(false);
    let post = async |from: &str, key: Option<&str>, note: &str| {
        let mut headers = vec![("content-type", "application/json")];
        headers.extend(key.map(|key| ("cairn-key", key)));
        let request = request(from, "POST", "/api/v2/transactions", &headers);
        let request = request.map(|_| Body::from(asset(note).bytes.to_vec()));
        ask(&world.router, request).await.status.as_u16()
    };
    for at in 0..16 {
        assert_eq!(post(HERE, None, &at.to_string()).await, 202);
    }
    assert_eq!(post("192.0.2.1:9", None, "another port").await, 503);
    assert_eq!(post("192.0.2.2:9", None, "another address").await, 202);
    assert_eq!(post(HERE, Some(&file.writer), "a key at the same address").await, 202);
}

#[tokio::test]
async fn by_default_no_foreign_page_is_answered() {
    let world = World::new();
    let (events, admin) = (world.api.events_router(), world.admin_port(true));
    for (router, method, path) in [
        (&world.router, "GET", "/api/v2/status"),
        (&world.router, "OPTIONS", "/api/v2/transactions"),
        (&world.router, "POST", "/api/v1/transactions"),
        (&events, "GET", "/api/v1/streams/valid_transactions"),
        (&admin, "GET", "/blocks?from=1"),
        (&admin, "POST", "/recovery"),
    ] {
        for (header, step) in [
            (("host", "evil.example:9984"), "api.hosts"),
            (("origin", "https://evil.example"), "api.cors.origins"),
        ] {
            let reply = ask(router, request(HERE, method, path, &[header])).await;
            assert_eq!(reply.status, StatusCode::FORBIDDEN, "{path}: {header:?}");
            assert!(reply.text.contains(step), "{}", reply.text);
            assert_eq!(reply.header("access-control-allow-origin"), "");
        }
    }
}

#[tokio::test]
async fn the_admin_port_gives_blocks_only_to_readers() {
    let file = KeyFile::new("admin");
    file.edit(|lines| lines.replace("\" }", "\", rights = ['write'] }"));
    let admin = world(file.settings()).admin_port(true);
    for (key, status) in [(None, 401), (Some(&file.writer), 403), (Some(&file.reader), 200)] {
        let headers = Vec::from_iter(key.map(|key| ("cairn-key", key.as_str())));
        let reply = ask(&admin, request(HERE, "GET", "/blocks?from=1", &headers)).await;
        assert_eq!(reply.status.as_u16(), status, "{}", reply.text);
    }
    for path in ["/livez", "/status", "/metrics", "/identity", "/genesis"] {
        let reply = ask(&admin, request(HERE, "GET", path, &[("host", "any.example")])).await;
        assert_eq!(reply.status, StatusCode::OK, "{path}");
    }
}

#[tokio::test]
async fn a_node_without_settings_serves_only_its_own_machine() {
    let world = world(AccessSettings { anonymous_is_local: true, ..AccessSettings::default() });
    let proxied = [("x-forwarded-for", "192.0.2.1")];
    for (router, path) in
        [(&world.router, "/api/v2/status"), (&world.admin_port(true), "/blocks?from=1")]
    {
        for (from, headers, status) in
            [("127.0.0.1:1", &[][..], 200), ("127.0.0.1:1", &proxied, 401), (HERE, &[], 401)]
        {
            let reply = ask(router, request(from, "GET", path, headers)).await;
            assert_eq!(reply.status.as_u16(), status, "{path} from {from}");
            assert_eq!(reply.text.contains("api.anonymous"), status == 401, "{}", reply.text);
        }
    }
}
