//! Input as people, spreadsheets and common client libraries write it: it is accepted, or the answer
//! names the cause.

use std::io::Write;

use flate2::{Compression, write::GzEncoder};

use super::{
    bad_input::{changed, saying, sealed},
    *,
};

const V2: &str = "/api/v2/transactions?wait=committed";

fn compressed(text: &str) -> Vec<u8> {
    let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
    gzip.write_all(text.as_bytes()).unwrap();
    gzip.finish().unwrap()
}

#[tokio::test]
async fn numbers_are_accepted_and_returned_digit_by_digit() {
    let world = World::new();
    let numbers = [
        "249.99",
        "1.0",
        "1e3",
        "-0",
        "0.00001",
        "9007199254740993",
        "1000000000000000000004",
        "0.1234567890123456789",
        "1.50",
    ];
    for number in numbers {
        let data = format!(r#"{{"price":{number}}}"#);
        let reply = world.post(V2, saying(&data)).await;
        let report = reply.json();
        assert_eq!(
            (reply.status.as_u16(), &report["status"]),
            (200, &json!("committed")),
            "{report}"
        );
        let id = report["id"].as_str().unwrap();
        for path in ["/api/v1/transactions", "/api/v2/transactions", "/api/v2/assets"] {
            let reply = world.get(&format!("{path}/{id}")).await;
            assert!(reply.text.contains(&data), "{path}: {}", reply.text);
        }
    }
}

#[tokio::test]
async fn an_id_over_another_spelling_of_a_number_names_the_field() {
    let world = World::new();
    // JavaScript signs and sends 0.00005, and the id is the hash of 5e-05.
    let signed = sealed(&saying(r#"{"btc":0.00005}"#));
    for path in ["/api/v1/transactions", "/api/v2/transactions"] {
        let reply = world.post(path, signed.clone()).await;
        assert_eq!(reply.status, StatusCode::BAD_REQUEST);
        for part in ["asset.data.btc", "0.00005", "5e-05", "as a string"] {
            assert!(reply.text.contains(part), "{part}: {}", reply.text);
        }
    }
    let reply = world.post("/api/v2/transactions", format!("[{signed}]")).await.json();
    assert_eq!(reply[0]["reason"]["code"], "JSON_NUMBER");
    let v1 = world.post("/api/v1/transactions", signed).await.json();
    assert!(v1["message"].as_str().unwrap().starts_with("Invalid transaction (InvalidHash): "));
}

#[tokio::test]
async fn bodies_may_be_compressed_and_have_a_byte_order_mark() {
    let world = World::new();
    let wide = |text: &str| -> Vec<u8> {
        format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect()
    };
    type Encode<'a> = &'a dyn Fn(&str) -> Vec<u8>;
    let marked = |text: &str| format!("\u{feff}{text}").into_bytes();
    #[rustfmt::skip]
    let table: [(Encode<'_>, &str, u16, &str); 9] = [
        (&marked,                            "",            0,   "a mark of Windows"),
        (&wide,                              "",            0,   "UTF-16 of PowerShell"),
        (&|text| compressed(text),           "gzip",        0,   "compressed"),
        (&|text| compressed(text),           "GZIP, identity", 0, "in other words"),
        (&|text| compressed(text),           "",            0,   "compressed, without saying so"),
        (&|text| compressed(&format!("\u{feff}{text}")), "gzip", 0, "both"),
        (&|text| text.as_bytes().to_vec(),   "br",          415, "another compression"),
        (&|text| text.as_bytes().to_vec(),   "gzip",        415, "not compressed"),
        (&|text| compressed(text)[..50].to_vec(), "gzip",   415, "cut short"),
    ];
    for (at, (encode, encoding, status, why)) in table.into_iter().enumerate() {
        for (path, fine) in [("/api/v1/transactions?mode=commit", 202), (V2, 200)] {
            let body = encode(&text(&asset(&format!("{path} {at}"))));
            let mut request = Request::post(path).header("content-type", "application/json");
            if !encoding.is_empty() {
                request = request.header("content-encoding", encoding);
            }
            let reply = ask(&world.router, request.body(body.into()).unwrap()).await;
            let wanted = if status == 0 { fine } else { status };
            assert_eq!(reply.status.as_u16(), wanted, "{why}, {path}: {}", reply.text);
            assert_eq!(reply.header("accept-encoding"), if status == 0 { "" } else { "gzip" });
        }
    }
    let bomb = compressed(&" ".repeat(5 << 20));
    let reply = world.post("/api/v2/transactions", bomb).await;
    assert_eq!(reply.json()["code"], "BODY_TOO_LARGE", "the limit holds for what is inside");
}

#[tokio::test]
async fn an_item_that_is_no_transaction_is_refused_alone() {
    let world = World::new();
    let first = text(&asset("first"));
    let second = text(&asset("second"));
    for (at, item) in ["null", "7", "\"text\"", "[[{}]]", "true", "{}"].into_iter().enumerate() {
        let list = format!("[{first},{item} , {second}]");
        let lines = format!("{first}\n{item}\n{second}");
        for (kind, body) in [("application/json", list), ("application/x-ndjson", lines)] {
            let reply = world.send("POST", V2, kind, body).await.json();
            let statuses: Vec<_> = (0..3).map(|item| reply[item]["status"].as_str()).collect();
            let wanted = ["committed", "refused", "committed"].map(Some);
            assert_eq!(statuses, wanted, "{kind}, {item}: {reply}");
            let is_first = at == 0 && kind == "application/json";
            assert_eq!(reply[0]["resubmitted"] == true, !is_first, "{kind}, {item}: {reply}");
        }
    }
}

#[tokio::test]
async fn a_transaction_that_was_there_already_is_reported_as_such() {
    let world = World::new();
    let made = text(&asset("a"));
    let first = world.post(V2, made.clone()).await.json();
    assert_eq!((&first["status"], &first["resubmitted"]), (&json!("committed"), &Value::Null));
    world.commit(&asset("b")).await;
    let again = world.post(V2, made.clone()).await.json();
    assert_eq!((&again["resubmitted"], &again["height"]), (&json!(true), &first["height"]));
    let fresh = text(&asset("c"));
    let twice = world.post(V2, format!("[{fresh},{fresh},{made}]")).await.json();
    let resubmitted: Vec<bool> = (0..3).map(|at| twice[at]["resubmitted"] == true).collect();
    assert_eq!(resubmitted, [false, true, true], "{twice}");
}

#[tokio::test]
async fn an_output_index_beyond_32_bits_is_repeated_as_it_was_sent() {
    let world = World::new();
    let made = asset("a");
    world.commit(&made).await;
    for index in ["4294967295", "4294967296", "99999999999999999999"] {
        let moved = changed(
            &text(&given(&made, 2)),
            r#""output_index":0"#,
            &format!(r#""output_index":{index}"#),
        );
        let wanted = format!("input `{}` doesn't exist: it has no output {index}", made.id);
        let v1 = world.post("/api/v1/transactions", moved.clone()).await.json();
        assert_eq!(v1["message"], format!("Invalid transaction (InputDoesNotExist): {wanted}"));
        let v2 = world.post("/api/v2/transactions", moved).await.json();
        assert_eq!((&v2["code"], &v2["detail"]), (&json!("INPUT_NOT_FOUND"), &json!(wanted)));
    }
}

#[tokio::test]
async fn empty_metadata_is_explained() {
    let made = changed(&text(&asset("a")), r#""metadata":null"#, r#""metadata":{}"#);
    let world = World::new();
    let reply = world.post("/api/v2/transactions", made).await.json();
    assert!(reply["detail"].as_str().unwrap().ends_with("empty metadata is null"), "{reply}");
}

#[tokio::test]
async fn an_unknown_language_is_explained() {
    let world = World::new();
    let reply = world.post("/api/v2/transactions", saying(r#"{"language":"ja"}"#)).await.json();
    let detail = reply["detail"].as_str().unwrap();
    assert!(detail.contains("\"ja\"") && detail.contains("`lang`"), "{detail}");
    assert!(!detail.contains("MongoDB"), "{detail}");
}

#[tokio::test]
async fn pasted_values_and_words_in_any_case_are_accepted() {
    let world = World::new();
    let made = asset("a");
    world.commit(&made).await;
    let id = made.id;
    let key = key(1).public();
    #[rustfmt::skip]
    let table = [
        format!("/api/v2/transactions/%20{id}%0A"),
        format!("/api/v2/assets/%22{id}%22"),
        format!("/api/v2/outputs?public_key=%C2%A0{key}&spent=False"),
        format!("/api/v2/outputs?asset_id={id}%E2%80%8B"),
        "/api/v2/assets?filter=ASSET.note%20=%20%27a%27%20AND%20EXISTS%20asset.note".to_owned(),
    ];
    for path in table {
        let reply = world.get(&path).await;
        assert_eq!(reply.status, StatusCode::OK, "{path}: {}", reply.text);
        assert!(reply.text.contains(&id.to_string()), "{path}: {}", reply.text);
    }
}

#[tokio::test]
async fn a_list_of_outputs_is_complete_or_an_error() {
    let world = World::new();
    let owner = [key(1).public()];
    let path = format!("/api/v1/outputs?public_key={}", owner[0]);
    let most = vec![(&owner[..], 1); LIST_MAX];
    world.commit(&create(&key(1), "many", &most)).await;
    assert_eq!(world.get(&path).await.json().as_array().unwrap().len(), most.len());
    world.commit(&asset("one more")).await;
    let reply = world.get(&path).await;
    assert_eq!(reply.status, StatusCode::BAD_REQUEST);
    assert!(reply.text.contains("/api/v2/outputs"), "{}", reply.text);
}

#[tokio::test]
async fn a_list_of_transactions_is_complete_or_an_error() {
    let world = World::new();
    let made = asset("passed on");
    let owner = [key(1).public()];
    world.commit(&made).await;
    let mut last = made.output(0);
    let mut pass_on = async |times| {
        for _ in 0..times {
            let next = transfer(made.id, &[(&key(1), last)], &[(&owner[..], 1)]);
            world.commit(&next).await;
            last = next.output(0);
        }
    };
    let length = async |more: &str| {
        let reply = world.get(&format!("/api/v1/transactions?asset_id={}{more}", made.id)).await;
        reply.json().as_array().map(Vec::len).ok_or(reply.status)
    };
    let most = LIST_MAX;
    let transfers = "&operation=TRANSFER";
    pass_on(most).await;
    assert_eq!(length(transfers).await, Ok(most));
    assert_eq!(length("").await, Err(StatusCode::BAD_REQUEST));
    pass_on(1).await;
    assert_eq!(length(transfers).await, Err(StatusCode::BAD_REQUEST));
    assert_eq!(length("&last_tx=true").await, Ok(1));
}

#[tokio::test]
async fn a_body_counts_towards_the_limit_of_all_bodies_until_it_is_dropped() {
    let world = World::new();
    let request = Request::new(Body::from(vec![b' '; 4096]));
    let body = world.api.body(request, 4096).await.unwrap();
    assert_eq!(world.api.bodies.reserved_kib(), 4);
    drop(body);
    assert_eq!(world.api.bodies.reserved_kib(), 0);
}
