//! Complete requests and responses, with a store in memory and a log whose batches are decided
//! immediately.

use axum::{
    body::Body,
    http::{Request, StatusCode},
};
use cairn_ledger::{ids::TransactionId, json::Strictness, transaction};
use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::{access::AccessSettings, testing::*};
use cairn_mempool::{AdmissionMode, MempoolLimits};
use cairn_store::{
    StoreReader as _,
    testing::{Federation, Signed, create, key, transfer},
};

mod access;
mod bad_input;
mod class_readers;
mod current;
mod elections;
mod followed;
mod ordinary_input;
mod outages;
mod reads;
mod receipts;
mod streams;
mod submitted_terms;
mod v1_table;

/// Serves only the API.
#[derive(Debug)]
struct NoPages;

#[async_trait::async_trait]
impl Pages for NoPages {
    fn routes(&self, router: Router<Arc<Api>>, _: &AccessSettings) -> Router<Arc<Api>> {
        router.route("/", get(v1::root))
    }
    fn is_page(&self, _: &str) -> bool {
        false
    }
    fn is_public(&self, _: &str) -> bool {
        false
    }
    fn credential(&self, _: &Request<Body>) -> Option<String> {
        None
    }
    fn failure(&self, _: &Api, failure: &ApiError) -> Response {
        failure.to_v1_response()
    }
    async fn finish(&self, _: &str, response: Response) -> Response {
        response
    }
}

impl World {
    fn new() -> Self {
        Self::with(MempoolLimits::default(), Duration::from_secs(30))
    }

    fn with(limits: MempoolLimits, commit_timeout: Duration) -> Self {
        Self::of(limits, ApiSettings { commit_timeout, ..ApiSettings::default() })
    }

    fn streaming(streams: StreamLimits) -> Self {
        Self::of(MempoolLimits::default(), ApiSettings { streams, ..ApiSettings::default() })
    }

    fn of(limits: MempoolLimits, settings: ApiSettings) -> Self {
        Self::traced(limits, settings, Traces::off())
    }

    fn traced(limits: MempoolLimits, settings: ApiSettings, traces: Arc<Traces>) -> Self {
        Self::open(Federation::new(4), limits, settings, traces, &NoPages)
    }

    /// Sets how long requests wait for a height.
    fn set_timeout(&mut self, timeout: Duration) {
        self.reopen(timeout, Arc::clone(&self.others) as _);
    }

    fn reopen(&mut self, timeout: Duration, quorum_height: Arc<dyn QuorumHeight>) {
        self.reopen_with(Arc::clone(&self.api.search), timeout, quorum_height);
    }

    fn reopen_with(
        &mut self,
        search: Arc<cairn_search::Search>,
        timeout: Duration,
        quorum_height: Arc<dyn QuorumHeight>,
    ) {
        let Api { query, mempool, metrics, traces, status, settings, .. } = &*self.api;
        let settings =
            ApiSettings { height_timeout: timeout, input_timeout: timeout, ..settings.clone() };
        self.api = Api::open(ApiParts {
            query: Arc::clone(query),
            search,
            accounts: Arc::clone(&self.api.accounts),
            mempool: Arc::clone(mempool),
            metrics: Arc::clone(metrics),
            traces: Arc::clone(traces),
            status: status.clone(),
            quorum_height,
            pages: &NoPages,
            settings,
        });
        self.router = self.api.router();
    }

    /// The genesis as an auditor's verifier reads it.
    fn trusted(&self) -> cairn_verifier::Genesis {
        let file = self.federation.genesis.to_json();
        cairn_verifier::Genesis::read(file.as_bytes()).unwrap()
    }

    /// The admin port, before or after the chain is founded.
    fn admin_port(&self, founded: bool) -> Router {
        let genesis = Arc::clone(&self.federation.genesis);
        let first = &genesis.validators()[0];
        Admin {
            access: Arc::clone(&self.api.settings.access),
            identity: Identity {
                validator: first.name.clone(),
                consensus_key: first.consensus_key,
                member_key: first.member_key,
            },
            genesis: founded.then_some(genesis),
            status: self.status.subscribe(),
            metrics: Arc::clone(&self.api.metrics),
            mempool: founded.then(|| Arc::clone(&self.api.mempool)),
            query: founded.then(|| Arc::clone(&self.api.query)),
            quorum_height: founded.then(|| Arc::clone(&self.others) as _),
            recovery: None,
        }
        .router()
    }

    async fn admin(&self, path: &str) -> Reply {
        let request = Request::get(path).body(Body::empty()).unwrap();
        ask(&self.admin_port(true), request).await
    }
}

/// The transaction with a well-formed, invalid signature.
fn with_invalid_signature(signed: &Signed) -> String {
    use sha3::{Digest, Sha3_256};
    let text = text(signed);
    let at = text.find("pGSA").unwrap() + 100;
    let digit = if text.as_bytes()[at] == b'A' { "B" } else { "A" };
    let mut text = format!("{}{digit}{}", &text[..at], &text[at + 1..]);
    let unnamed = text.replace(&format!(r#""id":"{}""#, signed.id), r#""id":null"#);
    let id = TransactionId(Sha3_256::digest(unnamed).into());
    text = text.replace(&format!(r#""id":"{}""#, signed.id), &format!(r#""id":"{id}""#));
    text
}

const NO_SUCH: &str = r#"{"message":"Not found","status":404}"#;

#[tokio::test]
async fn an_asset_is_created_transferred_and_read() {
    let world = World::new();
    let made = asset("a");
    let moved = given(&made, 2);
    world.commit(&made).await;
    world.commit(&moved).await;
    let a = text(&made);
    let b = text(&moved);
    let one = key(1).public();
    let two = key(2).public();
    let output = |of: &Signed| format!(r#"[{{"output_index":0,"transaction_id":"{}"}}]"#, of.id);
    let by = |rest: &str| format!("/api/v1/transactions?asset_id={}{rest}", made.id);
    #[rustfmt::skip]
    let table = [
        (format!("/api/v1/transactions/{}", made.id),       a.clone(),             "as it came"),
        (format!("/api/v1/transactions/{}/", made.id),      a.clone(),             "a slash at the end is free"),
        (by(""),                                            format!("[{a},{b}]"),  "CREATE, then TRANSFER"),
        (by("&operation=create"),                           format!("[{a}]"),      "in any case"),
        (by("&operation=TRANSFER"),                         format!("[{b}]"),      "the others"),
        (by("&last_tx=true"),                               format!("[{b}]"),      "the newest"),
        (by("&last_tx=true&operation=CREATE"),              format!("[{a}]"),      "the newest CREATE"),
        (by(&"&last_tx=false".to_uppercase().to_lowercase()), format!("[{a},{b}]"), "not only the newest"),
        (format!("/api/v1/transactions?asset_id={}", made.id.to_string().to_uppercase()), format!("[{a},{b}]"), "hashes in any case"),
        (format!("/api/v1/transactions?asset_id={}", moved.id), format!("[{b}]"),   "a TRANSFER names itself"),
        (format!("/api/v1/outputs?public_key={one}"),       output(&made),         "spent ones too"),
        (format!("/api/v1/outputs?public_key={one}&spent=true"),  output(&made),   "only spent ones"),
        (format!("/api/v1/outputs?public_key={one}&spent=false"), "[]".to_owned(), "nothing is left"),
        (format!("/api/v1/outputs?public_key={two}&spent=false"), output(&moved),  "it is there now"),
        (format!("/api/v1/outputs?public_key={}", "z".repeat(44)), "[]".to_owned(), "looks like a key and is none"),
        ("/api/v1/blocks/1".to_owned(),                     format!(r#"{{"height":1,"transactions":[{a}]}}"#), "a block"),
        (format!("/api/v1/blocks?transaction_id={}", moved.id), "[2]".to_owned(),  "where it is"),
        ("/api/v1/blocks/?transaction_id=nonsense".to_owned(), "[]".to_owned(),    "nowhere"),
    ];
    for (path, body, why) in table {
        let reply = world.get(&path).await;
        assert_eq!(
            (reply.status, reply.text.as_str()),
            (StatusCode::OK, body.as_str()),
            "{why}: {path}"
        );
        assert_eq!(reply.header("cairn-height"), "2", "{path}");
        assert_eq!(reply.header("access-control-allow-origin"), "", "{path}");
        assert_eq!(reply.header("content-type"), "application/json", "{path}");
    }
}

/// Behind a Kubernetes Service, consecutive requests of a client can reach a validator that has not
/// stored the latest block yet.
#[tokio::test]
async fn a_transaction_with_an_unknown_input_waits_for_the_quorums_height() {
    let mut world = World::new();
    world.set_timeout(Duration::from_secs(60));
    let alone = async |move_of: &Signed| {
        let path = "/api/v1/transactions?mode=commit";
        world.post(path, text(move_of)).await.status == StatusCode::ACCEPTED
    };
    let with_others = async |move_of: &Signed| {
        let path = "/api/v2/transactions?wait=committed";
        let batch = format!("[{},{}]", text(move_of), text(&asset("beside")));
        let reply = world.post(path, batch).await;
        reply.json().as_array().unwrap().iter().all(|item| item["status"] == "committed")
    };
    let first = asset("first");
    let second = asset("second");
    let first_moves = given(&first, 2);
    let second_moves = given(&second, 2);
    let soon = async |made: &Signed| {
        *world.others.0.lock() = Some(world.api.query.height().next());
        // By then the transfer has been submitted and is not refused yet.
        tokio::time::sleep(Duration::from_millis(50)).await;
        world.commit(made).await;
    };
    let ((), went) = tokio::join!(soon(&first), alone(&first_moves));
    assert!(went, "a single one");
    let ((), went) = tokio::join!(soon(&second), with_others(&second_moves));
    assert!(went, "one of a batch");

    let third = asset("third");
    let moved = given(&third, 2);
    let moved_on = transfer(third.id, &[(&key(2), moved.output(0))], &[(&[key(3).public()], 1)]);
    let batch = format!("[{},{}]", text(&moved), text(&moved_on));
    let ((), reply) =
        tokio::join!(soon(&third), world.post("/api/v2/transactions?wait=committed", batch));
    assert_eq!(reply.json()[1]["status"], "committed", "a chain in a batch: {}", reply.text);
}

/// A transaction may be refused for an unknown input only if no validator can have that input.
#[tokio::test]
async fn unknown_inputs_are_not_refused_without_a_quorum() {
    let mut world = World::new();
    world.set_timeout(Duration::from_millis(20));
    world.commit(&asset("here")).await;
    let lost = given(&asset("elsewhere"), 2);
    let stands = world.api.query.height();
    let sure = (400, "INPUT_NOT_FOUND");
    let unsure = (503, "NOT_CURRENT");
    let table = [
        (None, unsure, "no quorum answers"),
        (Some(Height(99)), unsure, "others decide what is not here"),
        (Some(stands), sure, "no validator has it"),
    ];
    let refused = &world.api.metrics.refused.with_label_values(&["INPUT_NOT_FOUND"]);
    for (others, want, why) in table {
        *world.others.0.lock() = others;
        let counted = refused.get();
        let v1 = world.post("/api/v1/transactions", text(&lost)).await;
        assert_eq!(v1.status, want.0, "{why}: {}", v1.text);
        let v2 = world.post("/api/v2/transactions", text(&lost)).await;
        assert_eq!((v2.status.as_u16(), &v2.json()["code"]), (want.0, &json!(want.1)), "{why}");
        let fresh = asset(&format!("beside {others:?}"));
        let batch = format!("[{},{}]", text(&lost), text(&fresh));
        let batch = world.post("/api/v2/transactions?wait=committed", batch).await.json();
        assert_eq!(batch[0]["reason"]["code"], json!(want.1), "{why}: {batch}");
        assert_eq!(batch[1]["status"], "committed", "{why}: {batch}");
        let (times, retry) = if want == sure { (3, "") } else { (0, "1") };
        assert_eq!((refused.get() - counted, v2.header("retry-after")), (times, retry), "{why}");
    }
}

/// A validator that has stored this block before.
#[derive(Debug)]
struct HadOnce(Height);

#[async_trait::async_trait]
impl QuorumHeight for HadOnce {
    async fn highest(&self) -> Option<Height> {
        Some(self.0)
    }

    fn lacks_blocks_because(&self, tip: Height) -> Option<String> {
        (tip < self.0).then(|| "it has lost blocks".to_owned())
    }
}

/// A store that was restored from a backup lacks blocks that clients have seen.
#[tokio::test]
async fn reads_fail_while_the_store_has_fewer_blocks_than_before() {
    let mut world = World::new();
    let made = asset("made");
    world.commit(&made).await;
    let stands = world.api.query.height();
    world.reopen(Duration::from_secs(1), Arc::new(HadOnce(stands.next())));
    let id = made.id;
    let reported = [
        format!("/api/v1/transactions/{id}"),
        "/api/v1/blocks/1".to_owned(),
        format!("/api/v2/transactions/{id}"),
        "/api/v2/blocks/1".to_owned(),
    ];
    for path in &reported {
        let reply = world.get(path).await;
        assert_eq!(reply.status, StatusCode::SERVICE_UNAVAILABLE, "{path}: {}", reply.text);
        assert_eq!(reply.header("retry-after"), "1", "{path}");
    }
    let posted = world.post("/api/v2/transactions", text(&asset("posted"))).await;
    assert_eq!(posted.json()["code"], "NOT_CURRENT");
    for path in ["/", "/api/v1", "/api/v1/validators", "/api/v2/status", "/api/v2/openapi.json"] {
        assert_eq!(world.get(path).await.status, StatusCode::OK, "{path}");
    }
    world.federation.commit(&*world.store, &[asset("another").bytes]);
    for path in &reported {
        assert_eq!(world.get(path).await.status, StatusCode::OK, "{path}");
    }
}

#[tokio::test]
async fn rejections_have_the_messages_of_bigchaindb() {
    let world = World::new();
    let made = asset("a");
    world.commit(&made).await;
    world.commit(&given(&made, 2)).await;
    let elsewhere = asset("never sent");
    let unknown = given(&elsewhere, 2);
    let id = made.id;
    let wrong_id = text(&asset("b")).replace(&asset("b").id.to_string(), &id.to_string());
    let message = |text: String| json!({"message": text, "status": 400});
    let invalid = |why: String| message(format!("Invalid transaction {why}"));
    #[rustfmt::skip]
    let table = [
        (text(&made),            invalid(format!("(DuplicateTransaction): transaction `{id}` already exists")), "again"),
        (text(&given(&made, 3)), invalid(format!("(DoubleSpend): input `{id}` was already spent")), "spent twice"),
        (text(&unknown),         invalid(format!("(InputDoesNotExist): input `{}` doesn't exist", elsewhere.id)), "out of nothing"),
        (with_invalid_signature(&unknown),      invalid(format!("(InputDoesNotExist): input `{}` doesn't exist", elsewhere.id)), "before its signature is named"),
        (with_invalid_signature(&asset("c")),   invalid("(InvalidSignature): Transaction signature is invalid.".to_owned()), "not signed"),
        (wrong_id,               invalid(format!("(InvalidHash): The transaction's id '{id}' isn't equal to the hash of its body, i.e. it's not valid.")), "another's name"),
    ];
    for (body, answer, why) in table {
        for mode in ["async", "sync", "commit"] {
            let reply =
                world.post(&format!("/api/v1/transactions?mode={mode}"), body.clone()).await;
            assert_eq!(
                (reply.status, reply.json()),
                (StatusCode::BAD_REQUEST, answer.clone()),
                "{why}"
            );
        }
    }
    let reply = world.post("/api/v1/transactions", r#"{"id":"x"}"#).await;
    assert_eq!(reply.status, StatusCode::BAD_REQUEST);
    for body in ["", "{", "[1]", "nothing", "\u{0}", "{}{}"] {
        let reply = world.post("/api/v1/transactions", body).await;
        assert_eq!(reply.status, StatusCode::BAD_REQUEST, "{body}");
        assert!(reply.text.starts_with(r#"{"message":""#), "{body}: {}", reply.text);
        assert!(reply.text.ends_with(r#"","status":400}"#), "{body}: {}", reply.text);
    }
}

#[tokio::test]
async fn invalid_parameters_are_reported_as_in_bigchaindb() {
    let world = World::new();
    let missing =
        "Missing required parameter in the JSON body or the post body or the query string";
    let boolean = r#"Boolean value must be "true" or "false" (lowercase)"#;
    let hash = "a".repeat(64);
    let key = key(1).public();
    let one = |name: &str, text: &str| json!({"message": {name: text}});
    #[rustfmt::skip]
    let table = [
        ("GET", "transactions".to_owned(),                            one("asset_id", missing)),
        ("GET", "transactions?asset_id=abc".to_owned(),               one("asset_id", "Invalid hash")),
        ("GET", format!("transactions?asset_id={hash}&operation=x"),  one("operation", r#"Operation must be "CREATE" or "TRANSFER""#)),
        ("GET", format!("transactions?asset_id={hash}&last_tx=yes"),  one("last_tx", boolean)),
        ("POST", "transactions?mode=quick".to_owned(),                one("mode", r#"Mode must be "async", "sync" or "commit""#)),
        ("GET", "outputs".to_owned(),                                 one("public_key", missing)),
        ("GET", "outputs?public_key=O0Il".to_owned(),                 one("public_key", "Invalid base58 ed25519 key")),
        ("GET", format!("outputs?public_key={key}&spent=1"),          one("spent", boolean)),
        ("GET", format!("outputs?public_key={key}&foo=1"),            json!({"message": "Unknown arguments: foo"})),
        ("GET", "blocks".to_owned(),                                  one("transaction_id", missing)),
        ("GET", format!("blocks?transaction_id={hash}&x=1&y=2"),      json!({"message": "Unknown arguments: x, y"})),
    ];
    for (method, path, answer) in table {
        let reply = world.send(method, &format!("/api/v1/{path}"), "", Body::empty()).await;
        assert_eq!((reply.status, reply.json()), (StatusCode::BAD_REQUEST, answer), "{path}");
    }
}

#[tokio::test]
async fn unknown_paths_and_methods_are_rejected() {
    let world = World::new();
    for path in [
        "/nowhere",
        "/api/v1/nowhere",
        "/api/v1/transactions/x",
        "/api/v1/blocks/one",
        "/api/v1/blocks/-1",
        "/api/v1/blocks/+1",
        "/api/v1/blocks/1",
        "/api/v1/blocks/99999999999999999999",
        "/api//v1",
        "/api/v1/../etc/passwd",
        "/api/v1/transactions/%00",
    ] {
        let reply = world.get(path).await;
        assert_eq!((reply.status, reply.text.as_str()), (StatusCode::NOT_FOUND, NO_SUCH), "{path}");
    }
    let missing = format!("/api/v1/transactions/{}", "a".repeat(64));
    assert_eq!(world.get(&missing).await.text, NO_SUCH);
    for (method, path, allow) in [
        ("DELETE", "/api/v1/transactions", "GET,HEAD,POST"),
        ("POST", "/api/v1/blocks", "GET,HEAD"),
        ("GET", "/api/v2/receipts/verify", "POST"),
    ] {
        let reply = world.send(method, path, "", Body::empty()).await;
        assert_eq!(reply.status, StatusCode::METHOD_NOT_ALLOWED, "{path}");
        assert_eq!(reply.header("allow"), allow, "{path}");
    }
    let reply = world.send("OPTIONS", "/api/v1/transactions", "", Body::empty()).await;
    assert_eq!(reply.status, StatusCode::OK);
    assert_eq!(reply.header("access-control-allow-methods"), "GET, HEAD, OPTIONS, POST");
}

#[tokio::test]
async fn the_index_and_the_validators_are_as_in_bigchaindb() {
    let world = World::new();
    let root = world.get("/").await.json();
    assert_eq!(root["software"], "BigchainDB");
    assert_eq!(root["version"], "2.2.2");
    assert_eq!(root["api"]["v1"]["transactions"], "/api/v1/transactions/");
    assert_eq!(root["api"]["v1"]["validators"], "/api/v1/validators");
    for path in ["/api/v1", "/api/v1/"] {
        let index = world.get(path).await.json();
        assert_eq!(index["transactions"], "/transactions/");
        assert_eq!(index["streams"], "ws://localhost:9985/api/v1/streams/valid_transactions");
    }
    let validators = world.get("/api/v1/validators").await.json();
    assert_eq!(validators.as_array().unwrap().len(), 4);
    assert_eq!(validators[0]["public_key"]["type"], "ed25519-base64");
    assert_eq!(validators[0]["public_key"]["value"].as_str().unwrap().len(), 44);
    assert_eq!(validators[0]["voting_power"], 1);
}

#[tokio::test]
async fn bodies_are_limited_by_declared_and_actual_size() {
    let world = World::new();
    let v1 = "/api/v1/transactions";
    let reply = world.post(v1, "x".repeat(1024 * 1024 + 1)).await;
    assert_eq!(reply.status, StatusCode::PAYLOAD_TOO_LARGE);
    assert_eq!(reply.header("connection"), "close");
    let request = Request::post(v1).header("content-length", "9999999");
    let reply = ask(&world.router, request.body(Body::empty()).unwrap()).await;
    assert_eq!(reply.status, StatusCode::PAYLOAD_TOO_LARGE);
    let reply = world.post("/api/v2/transactions", " ".repeat(4 * 1024 * 1024 + 1)).await;
    assert_eq!(reply.status, StatusCode::PAYLOAD_TOO_LARGE);
    assert_eq!(reply.json()["code"], "BODY_TOO_LARGE");
    let large = format!(r#"{{"x":"{}"}}"#, "x".repeat(65 * 1024));
    let reply = world.post("/api/v2/transactions", large).await;
    assert_eq!(
        (reply.status, reply.json()["code"].clone()),
        (StatusCode::PAYLOAD_TOO_LARGE, json!("TX_TOO_LARGE"))
    );
}

#[tokio::test]
async fn a_transaction_is_pending_then_committed_and_has_a_receipt() {
    let world = World::with(MempoolLimits::default(), Duration::from_millis(50));
    let made = asset("a");
    let path = format!("/api/v2/transactions/{}", made.id);
    let reply = world.get(&path).await;
    assert_eq!(
        (reply.status, reply.json()["code"].clone()),
        (StatusCode::NOT_FOUND, json!("NOT_FOUND"))
    );
    assert_eq!(reply.header("content-type"), "application/problem+json");

    world.set_deciding(false);
    let reply = world.post("/api/v1/transactions?mode=commit", made.bytes.to_vec()).await;
    assert_eq!(reply.status, StatusCode::SERVICE_UNAVAILABLE);
    let reply = world.post("/api/v2/transactions?wait=committed", made.bytes.to_vec()).await;
    assert_eq!(reply.status, StatusCode::SERVICE_UNAVAILABLE);
    assert_eq!(
        (&reply.json()["code"], &reply.json()["outcome"]),
        (&json!("NO_QUORUM"), &json!("unknown"))
    );
    let reply = world.get(&path).await;
    let answer = json!({"id": made.id, "status": "pending", "as_of": 0});
    assert_eq!((reply.status, reply.json()), (StatusCode::OK, answer));
    let reply = world.get(&format!("{path}/receipt")).await;
    assert_eq!(
        (reply.status, reply.json()["code"].clone()),
        (StatusCode::NOT_FOUND, json!("TX_NOT_DECIDED"))
    );

    world.set_deciding(true);
    let decided = async {
        while world.api.mempool.is_pending(&made.id) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), decided).await.expect("it is decided");
    let committed =
        json!({"id": made.id, "status": "committed", "height": 1, "index": 0, "as_of": 1});
    let mut report = world.get(&path).await.json();
    let transaction = report.as_object_mut().unwrap().remove("transaction");
    assert_eq!(transaction, serde_json::from_slice(&made.bytes).ok());
    assert_eq!(report, committed);
    let reply = world.get(&format!("{path}/receipt")).await;
    let proven = cairn_verifier::verify(reply.text.as_bytes(), &world.trusted()).unwrap();
    assert_eq!(proven.transaction_id, Some(made.id.0));
    let reply = world.post("/api/v2/transactions", made.bytes.to_vec()).await;
    let mut again = committed;
    again["resubmitted"] = json!(true);
    assert_eq!((reply.status, reply.json()), (StatusCode::OK, again), "the same again is answered");
}

#[tokio::test]
async fn recorded_refusals_are_returned_with_their_reason() {
    let world = World::new();
    let made = asset("a");
    world.commit(&made).await;
    let first = given(&made, 2);
    let second = given(&made, 3);
    // Admission accepts both, because neither is decided while the other is checked.
    let body = format!("[{},{}]", text(&first), text(&second));
    let reply = world.post("/api/v2/transactions?wait=committed", body).await;
    let reports = reply.json();
    assert_eq!(reports[0]["status"], "committed");
    assert_eq!(
        (&reports[1]["status"], &reports[1]["reason"]["code"]),
        (&json!("refused"), &json!("DOUBLE_SPEND"))
    );
    let report = world.get(&format!("/api/v2/transactions/{}", second.id)).await.json();
    assert_eq!(
        (&report["status"], &report["height"], &report["index"]),
        (&json!("refused"), &json!(2), &json!(1))
    );
    let text = format!("DoubleSpend: input `{}` was already spent", made.id);
    assert_eq!(report["reason"], json!({"code": "DOUBLE_SPEND", "message": text}));
    let receipt = world.get(&format!("/api/v2/transactions/{}/receipt", second.id)).await;
    let proven = cairn_verifier::Trust::from(world.trusted())
        .verify_outcome(receipt.text.as_bytes())
        .unwrap();
    assert_eq!(proven.transaction_id, Some(second.id.0));
    let reply = world.get(&format!("/api/v1/transactions/{}", second.id)).await;
    assert_eq!(reply.text, NO_SUCH, "v1 knows committed ones only");
    assert_eq!(world.store.tip().height, Height(2));
}

#[tokio::test]
async fn each_transaction_of_a_batch_has_its_own_result() {
    let world = World::new();
    let a = asset("a");
    let b = asset("b");
    let lines = format!("{}\n{{}}\n\n{}\n", text(&a), with_invalid_signature(&asset("c")));
    let reply = world
        .send("POST", "/api/v2/transactions/?wait=committed", "application/x-ndjson", lines)
        .await;
    assert_eq!(reply.status, StatusCode::MULTI_STATUS);
    let reports = reply.json();
    let reported: Vec<_> =
        reports.as_array().unwrap().iter().map(|r| r["status"].clone()).collect();
    assert_eq!(reported, ["committed", "refused", "refused"]);
    assert_eq!(reports[2]["reason"]["code"], "SIG_INVALID");
    let body = format!(" [ {} , {} ] ", text(&a), text(&b));
    let reply = world
        .send(
            "POST",
            "/api/v2/transactions?wait=committed",
            "Application/JSON; charset=utf-8",
            body,
        )
        .await;
    assert_eq!(reply.status, StatusCode::OK);
    let reports = reply.json();
    assert_eq!((&reports[0]["status"], &reports[0]["height"]), (&json!("committed"), &json!(1)));
    assert_eq!((&reports[1]["status"], &reports[1]["height"]), (&json!("committed"), &json!(2)));
    assert_eq!(world.post("/api/v2/transactions", "[]").await.text, "[]");
    let reply = world.post("/api/v2/transactions", text(&asset("d"))).await;
    assert_eq!(
        (reply.status, reply.json()["status"].clone()),
        (StatusCode::ACCEPTED, json!("pending"))
    );
}

#[tokio::test]
async fn invalid_requests_have_stable_codes() {
    let world = World::new();
    let json = "application/json";
    let many = format!("[{}]", vec!["{}"; 1001].join(","));
    #[rustfmt::skip]
    let table = [
        ("", json, "", 400, "JSON_EMPTY"),
        ("", json, " \n", 400, "JSON_EMPTY"),
        ("", "", "{}", 415, "MEDIA_TYPE"),
        ("", "text/plain", "{}", 415, "MEDIA_TYPE"),
        ("", json, "[{},", 400, "JSON_SYNTAX"),
        ("", json, "{", 400, "JSON_SYNTAX"),
        ("", json, "[?]", 400, "JSON_SYNTAX"),
        ("", json, r#"{"id":"a","id":"b"}"#, 400, "JSON_DUPLICATE_KEY"),
        ("", json, &many, 400, "BATCH_LIMIT"),
        ("?wait=never", json, "{}", 400, "PARAM_INVALID"),
        ("?weight=1", json, "{}", 400, "PARAM_UNKNOWN"),
    ];
    for (query, kind, body, status, code) in table {
        let path = format!("/api/v2/transactions{query}");
        let reply = world.send("POST", &path, kind, body.to_owned()).await;
        assert_eq!(
            (reply.status.as_u16(), reply.json()["code"].as_str()),
            (status, Some(code)),
            "{query} {body:.20}"
        );
        assert_eq!(reply.json()["status"], status);
        assert_eq!(reply.header("content-type"), "application/problem+json");
        assert_eq!(reply.json()["request_id"].as_str().unwrap().len(), 16);
    }
}

#[tokio::test]
async fn answers_are_counted_by_route_and_never_by_path() {
    let world = World::new();
    #[rustfmt::skip]
    let table = [
        ("/",                                   "root"),
        ("/api/v1/",                            "v1"),
        ("/api/v1/blocks/7/",                   "v1/blocks/height"),
        ("/api/v1/streams/valid_transactions",  "v1/streams"),
        ("/api/v2/transactions/x/receipt",      "v2/transactions/id/receipt"),
        ("/api/v2/docs/nothing.css",            "v2/docs"),
        ("/api/v2/receipts/verify",             "v2/receipts/verify"),
        ("/api/v2/nonsense",                    "other"),
        ("/made-up/by/a/client",                "other"),
    ];
    for (path, label) in table {
        let count = |page: &str| {
            let of_route = format!("cairn_http_requests_total{{route=\"{label}\",");
            let lines = page.lines().filter(|line| line.starts_with(&of_route));
            lines.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).sum::<u64>()
        };
        let before = count(&world.admin("/metrics").await.text);
        world.get(path).await;
        assert_eq!(count(&world.admin("/metrics").await.text), before + 1, "{path}");
    }
}

#[tokio::test]
async fn a_full_mempool_responds_with_retry_after() {
    let limits = MempoolLimits { transactions: 1, ..MempoolLimits::default() };
    let world = World::with(limits, Duration::from_secs(30));
    world.set_deciding(false);
    assert_eq!(
        world.post("/api/v1/transactions", text(&asset("a"))).await.status,
        StatusCode::ACCEPTED
    );
    let table = [("/api/v1/transactions", 429), ("/api/v2/transactions", 503)];
    for (path, status) in table {
        let reply = world.post(path, text(&asset("b"))).await;
        let answer = (reply.status.as_u16(), reply.header("retry-after"));
        assert_eq!(answer, (status, "1"), "{path}");
        assert_eq!(reply.json()["code"] == "POOL_FULL", status == 503, "{path}");
    }
    let page = world.admin("/metrics").await.text;
    assert!(page.contains("cairn_pending_transactions 1\n"), "{page}");
    assert!(
        page.contains(r#"cairn_http_requests_total{route="v2/transactions",status="503"} 1"#),
        "{page}"
    );
}

#[tokio::test]
async fn a_refusal_after_admission_has_its_reason_in_v1() {
    let world = World::new();
    let made = asset("a");
    world.commit(&made).await;
    world.set_deciding(false);
    let body = text(&given(&made, 3));
    let second = world.post("/api/v1/transactions?mode=commit", body);
    let another_validator = async {
        while world.api.mempool.pending_count() == 0 {
            tokio::task::yield_now().await;
        }
        // Another transfer of the same token is committed before this one is in the log.
        world.federation.commit(&*world.store, &[given(&made, 2).bytes]);
        world.set_deciding(true);
    };
    let (second, ()) = tokio::join!(second, another_validator);
    let id = made.id;
    let body = format!(
        r#"{{"message":"Invalid transaction (DoubleSpend): input `{id}` was already spent","status":400}}"#
    );
    assert_eq!((second.status, second.text), (StatusCode::BAD_REQUEST, body));
}

#[tokio::test]
async fn the_admin_port_serves_status_and_health() {
    let world = World::new();
    assert_eq!(world.admin("/livez").await.text, "ok\n");
    let reply = world.admin("/readyz").await;
    assert_eq!(
        (reply.status, reply.text.as_str()),
        (StatusCode::SERVICE_UNAVAILABLE, "still starting\n")
    );
    let behind = Some("12 blocks behind its peers".to_owned());
    world.status.send_modify(|status| status.not_ready_because = behind);
    assert_eq!(world.admin("/readyz").await.text, "12 blocks behind its peers\n");
    world.status.send_modify(|status| (status.ready, status.height) = (true, 7));
    assert_eq!(world.admin("/readyz").await.status, StatusCode::OK);
    let status = world.admin("/status").await.json();
    assert_eq!((&status["height"], &status["phase"]), (&json!(7), &json!("founding")));
}

#[tokio::test]
async fn the_admin_port_serves_identity_and_genesis() {
    let world = World::new();
    let genesis = &world.federation.genesis;
    let first = &genesis.validators()[0];
    let mut wanted = json!({
        "validator": first.name, "consensus_key": first.consensus_key,
        "member_key": first.member_key, "chain_id": null, "version": env!("CARGO_PKG_VERSION"),
        "newest_protocol": cairn_ledger::protocol::Protocol::NEWEST.number(),
    });
    let before = async |path| {
        let request = Request::get(path).body(Body::empty()).unwrap();
        ask(&world.admin_port(false), request).await
    };
    assert_eq!(before("/identity").await.json(), wanted);
    let none = before("/genesis").await;
    assert_eq!(none.status, StatusCode::NOT_FOUND, "{}", none.text);
    assert_eq!(before("/metrics").await.status, StatusCode::OK);
    wanted["chain_id"] = json!(genesis.chain());
    assert_eq!(world.admin("/identity").await.json(), wanted);
    let reply = world.admin("/genesis").await;
    assert_eq!(
        (reply.text.as_str(), reply.header("content-type")),
        (genesis.to_json().as_str(), "application/json")
    );
}

#[tokio::test]
async fn unknown_paths_have_the_error_format_of_their_version() {
    let world = World::new();
    let id = "a".repeat(64);
    #[rustfmt::skip]
    let table = [
        ("GET",    "/api/v2/nowhere".to_owned(),                      404, "NOT_FOUND", ""),
        ("GET",    "/api/v2//transactions".to_owned(),                404, "NOT_FOUND", ""),
        ("GET",    "/api/v2/transactions/%00".to_owned(),             404, "NOT_FOUND", ""),
        ("GET",    "/api/v2/transactions/%ff".to_owned(),             404, "NOT_FOUND", ""),
        ("GET",    "/api/v2/transactions/../../etc/passwd".to_owned(), 404, "NOT_FOUND", ""),
        ("GET",    "/api/v2/transactions/..%2f..%2fetc".to_owned(),   404, "NOT_FOUND", ""),
        ("GET",    format!("/api/v2/transactions/{id}"),              404, "NOT_FOUND", ""),
        ("GET",    format!("/api/v2/transactions/{id}/receipt"),      404, "NOT_FOUND", ""),
        ("GET",    "/api/v2/receipts/verify".to_owned(),              405, "METHOD",    "POST"),
        ("DELETE", format!("/api/v2/transactions/{id}"),              405, "METHOD",    "GET,HEAD"),
        ("PUT",    format!("/api/v2/transactions/{id}/receipt"),      405, "METHOD",    "GET,HEAD"),
    ];
    for (method, path, status, code, allow) in table {
        let reply = world.send(method, &path, "", Body::empty()).await;
        assert_eq!(reply.status.as_u16(), status, "{path}");
        assert_eq!(reply.header("content-type"), "application/problem+json", "{path}");
        assert_eq!(reply.json()["code"], code, "{path}");
        assert_eq!(reply.header("allow"), allow, "{path}");
    }
    for path in ["/api/v1/transactions/%ff", "/api/v1/blocks/%ff", "/api/v1/blocks/%00"] {
        let reply = world.get(path).await;
        assert_eq!((reply.status, reply.text.as_str()), (StatusCode::NOT_FOUND, NO_SUCH), "{path}");
    }
}

#[tokio::test]
async fn v2_refusals_have_details() {
    let world = World::new();
    let made = asset("a");
    let other = asset("b");
    world.commit(&made).await;
    world.commit(&other).await;
    let moved = given(&made, 2);
    world.commit(&moved).await;
    world.set_deciding(false);
    let waits = given(&other, 2);
    assert_eq!(world.post("/api/v2/transactions", text(&waits)).await.status, 202);
    assert_eq!(world.post("/api/v2/transactions", text(&waits)).await.status, 202, "the same");
    let later = given(&other, 3);
    #[rustfmt::skip]
    let table = [
        (text(&given(&made, 3)), 409, "DOUBLE_SPEND",  moved.id.to_string()),
        (text(&later),           409, "INPUT_PENDING", waits.id.to_string()),
        (with_invalid_signature(&asset("c")),   400, "SIG_INVALID",   "input 0".to_owned()),
    ];
    for (body, status, code, piece) in table {
        let reply = world.post("/api/v2/transactions", body.clone()).await;
        let problem = reply.json();
        assert_eq!((reply.status.as_u16(), problem["code"].as_str()), (status, Some(code)));
        assert!(problem["detail"].as_str().unwrap().contains(&piece), "{}", reply.text);
        let many = world.post("/api/v2/transactions", format!("[{body}]")).await.json();
        assert_eq!(many[0]["reason"]["code"], code, "{many}");
        assert!(many[0]["reason"]["message"].as_str().unwrap().contains(&piece), "{many}");
    }
    let reply = world.post("/api/v2/transactions", text(&made)).await;
    assert_eq!(reply.status, StatusCode::OK, "the same again has its answer");
    assert_eq!(
        (&reply.json()["status"], &reply.json()["height"]),
        (&json!("committed"), &json!(1))
    );
    let v1 = world.post("/api/v1/transactions", text(&later)).await;
    assert_eq!(v1.status, StatusCode::ACCEPTED, "v1 lets the ledger decide, as upstream does");
    world.set_deciding(true);
    while world.api.mempool.pending_count() > 0 {
        tokio::task::yield_now().await;
    }
    let reply = world.post("/api/v2/transactions", text(&given(&other, 4))).await;
    assert_eq!(reply.json()["code"], "DOUBLE_SPEND", "who waited is decided");
    let parsed = transaction::parse(given(&other, 4).bytes, Strictness::Strict).unwrap();
    let another = transaction::admit(vec![parsed]).pop().unwrap().unwrap();
    assert_eq!(world.api.mempool.find_conflict(&another), None, "and forgotten");
}

#[tokio::test]
async fn without_space_only_new_transactions_are_refused() {
    let world = World::new();
    let old = asset("old");
    let new = asset("new");
    world.commit(&old).await;
    world.api.mempool.set_admission_mode(AdmissionMode::Closed);
    for path in ["/api/v1/transactions?mode=commit", "/api/v2/transactions"] {
        let reply = world.post(path, text(&new)).await;
        assert_eq!(reply.status, StatusCode::INSUFFICIENT_STORAGE, "{path}: {}", reply.text);
        assert_eq!(reply.headers["connection"], "close", "{path}");
    }
    let reply = world.post("/api/v2/transactions", text(&new)).await;
    assert_eq!(reply.json()["code"], "STORAGE_FULL");
    let reply = world.post("/api/v2/transactions", text(&old)).await;
    assert_eq!((reply.status, &reply.json()["status"]), (StatusCode::OK, &json!("committed")));
    let reply = world.get(&format!("/api/v1/transactions/{}", old.id)).await;
    assert_eq!((reply.status, reply.text), (StatusCode::OK, text(&old)));
    world.api.mempool.set_admission_mode(AdmissionMode::Open);
    world.commit(&new).await;
}

#[tokio::test]
async fn errors_of_the_store_have_codes_and_name_no_file_of_the_server() {
    let path = || "/data/blocks/00000000.seg".to_owned();
    let source = || std::io::Error::other("the disk is on fire");
    let table = [
        (
            StoreError::Full { path: path(), source: source(), may_retry: false },
            "STORAGE_FULL",
            507,
            None,
        ),
        (StoreError::Unreachable("away".to_owned()), "STORE_UNAVAILABLE", 503, Some("1")),
        (StoreError::Damaged { height: Height(7) }, "BLOCK_DAMAGED", 503, Some("2")),
        (StoreError::Corrupt { path: path(), at: 7, what: path() }, "TROUBLE", 500, None),
        (StoreError::Io { doing: "reading", path: path(), source: source() }, "TROUBLE", 500, None),
        (StoreError::Foreign(path()), "TROUBLE", 500, None),
    ];
    for (error, code, status, retry_after) in table {
        let failure = ApiError::from(error);
        assert_eq!(failure.code().as_str(), code);
        for answer in [failure.to_v1_response(), failure.to_v2_response()] {
            let retry = answer
                .headers()
                .get(axum::http::header::RETRY_AFTER)
                .map(|it| it.to_str().unwrap());
            assert_eq!((answer.status().as_u16(), retry), (status, retry_after), "{code}");
            let body = axum::body::to_bytes(answer.into_body(), usize::MAX).await.unwrap();
            let body = String::from_utf8(body.to_vec()).unwrap();
            assert!(!body.contains("/data"), "{body}");
        }
    }
}

#[test]
fn any_bytes_as_a_body_are_answered() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let world = runtime.block_on(async { World::new() });
    let nearly = proptest::collection::vec(any::<(u16, u8)>(), 0..4).prop_map(|changes| {
        let mut bytes = asset("a").bytes.to_vec();
        for (at, byte) in changes {
            let length = bytes.len();
            bytes[usize::from(at) % length] = byte;
        }
        bytes
    });
    let body = prop_oneof![any::<Vec<u8>>(), nearly];
    proptest!(ProptestConfig::with_cases(2048), |(body in body, path in 1..=2)| {
        let path = format!("/api/v{path}/transactions");
        let reply = runtime.block_on(world.post(&path, body.clone()));
        let as_it_was = body == *asset("a").bytes;
        prop_assert!(reply.status.is_client_error() || as_it_was || reply.status.is_success(), "{}", reply.text);
        prop_assert!(reply.status.as_u16() < 500, "{}", reply.text);
        let _ = reply.json();
    });
}
