//! What a reader of classes gets, on a ledger whose other data has markers.

use std::collections::BTreeSet;

use cairn_ledger::{
    block::Place,
    ids::PublicKey,
    signature::SigningKey,
    terms::{ClassReference, Declares, Subject},
};
use cairn_store::{Maintenance as _, testing::Draft};

use super::*;
use crate::{
    access::{AccessSettings, ClassIds, Rights},
    readable::{PUBLIC_REQUESTS_MAX, Readable},
    reads::lineage::Lineage,
};

/// A word in all data and metadata that only a reader of everything may see.
const MARKER: &str = "zebrafish";

/// The number of shares of a hidden asset.
const MARKED_AMOUNT: u64 = 7_770_001_234_567;

/// The routes that need no right.
const DESCRIBING: &[&str] =
    &["", "/api/v1", "/api/v2", "/api/v2/docs", "/api/v2/docs/{*file}", "/api/v2/openapi.json"];

/// The only key that holds hidden assets.
fn marked_key() -> PublicKey {
    key(9).public()
}

/// Everybody may read the class `stone`, and a key also the records of `deed`. The class `secret` is hidden.
struct Registry {
    world: World,
    keys: KeyFile,
    stone_class: Signed,
    deed_class: Signed,
    /// A hidden asset, which is frozen, and from which `stone` was made.
    lot: Signed,
    stone: Signed,
    /// A stone that was made from `stone`, together with a hidden part.
    chip: Signed,
    /// A transfer of `chip`, in a swap against a hidden asset.
    sale: Signed,
    freeze: Signed,
    deed: Signed,
    /// Transactions of every kind that no reader of classes sees.
    hidden: Vec<TransactionId>,
}

/// Commits blocks.
struct Writer<'w>(&'w World);

impl Writer<'_> {
    fn sign(&self, draft: Draft) -> Signed {
        draft.with(|it| it.chain = Some(self.0.federation.genesis.chain())).sign()
    }

    fn decide(&self, all: &[Signed], committed: usize) {
        let body = Vec::from_iter(all.iter().map(|it| Arc::clone(&it.bytes)));
        let block = self.0.federation.commit(&*self.0.store, &body);
        assert_eq!(block.header.committed as usize, committed, "{:?}", block.outcomes);
    }

    fn commit(&self, draft: Draft) -> Signed {
        let all = [self.sign(draft)];
        self.decide(&all, 1);
        let [signed] = all;
        signed
    }

    fn group<const N: usize>(&self, mut members: [Draft; N]) -> [Signed; N] {
        for Draft { terms, .. } in &mut members {
            terms.chain = Some(self.0.federation.genesis.chain());
            terms.until = Some(3_600_000);
        }
        Draft::bind(&mut members);
        let all = members.each_ref().map(Draft::sign);
        self.decide(&all, N);
        all
    }

    fn declare(&self, signer: &Arc<SigningKey>, name: &str, mut class: Value) -> Signed {
        class["name"] = json!(name);
        class["version"] = json!(1);
        class["administrators"] = json!([]);
        class["issuers"] = json!([signer.public()]);
        class["authority"] = json!({"keys": [signer.public()], "may": ["freeze"]});
        self.commit(Draft::create(signer, class).with(|it| it.declares = Some(Declares::Class)))
    }

    fn freeze(&self, signer: &Arc<SigningKey>, class: &str, asset: &Signed, why: &str) -> Signed {
        let metadata = json!({"$cairn": {"freeze": {"class": class, "number": 1, "frozen": true}}});
        let draft = Draft { metadata, ..Draft::create(signer, json!({"reason": why})) };
        self.commit(draft.with(|it| it.about = Some(Subject::Asset(asset.id))))
    }
}

fn of_class(name: &str, draft: Draft) -> Draft {
    let unique = if name == "stone" { vec!["serial".to_owned()] } else { Vec::new() };
    draft.with(|it| it.class = Some(ClassReference { name: name.to_owned(), version: 1, unique }))
}

fn marked(draft: Draft) -> Draft {
    Draft { metadata: json!({"note": format!("shiny {MARKER}")}), ..draft }
}

fn class_ids(ids: &[String]) -> ClassIds {
    ids.iter().map(|id| id.parse().unwrap()).collect()
}

impl Registry {
    fn new(test: &str) -> Self {
        let world = World::newest(&NoPages);
        let writer = Writer(&world);
        let (office, other) = (Arc::new(key(1)), Arc::new(key(9)));
        let stone_class = writer.declare(&office, "stone", json!({"unique": ["serial"]}));
        let deed_class = writer.declare(&office, "deed", json!({"records": true}));
        let secret_class = writer.declare(&other, "secret", json!({"description": MARKER}));
        let new_stone = |serial: &str, parent: &Signed| {
            let draft = Draft::create(&office, json!({"serial": serial, "name": "shiny stone"}));
            of_class("stone", draft).with(|it| it.parents = vec![parent.id])
        };
        let new_hidden =
            |serial: &str| marked(Draft::create(&other, json!({"serial": serial, "name": MARKER})));
        let retire = |owner: &Arc<SigningKey>, asset: &Signed, amount: u64| {
            let draft = Draft::transfer(owner, asset.id, asset.output(0)).to(owner, amount);
            draft.with(|it| it.retire = Some(0))
        };

        let lot = writer.commit(of_class("secret", new_hidden("L").to(&other, MARKED_AMOUNT)));
        let money = writer.commit(new_hidden("S-2").to(&other, MARKED_AMOUNT));
        let [used, stone] =
            writer.group([marked(retire(&other, &lot, MARKED_AMOUNT)), new_stone("S-1", &lot)]);
        let dust = of_class("secret", new_hidden("D")).with(|it| it.parents = vec![stone.id]);
        let [_, dust, chip] =
            writer.group([retire(&office, &stone, 1), dust, new_stone("S-2", &stone)]);
        let sale = Draft::transfer(&office, chip.id, chip.output(0)).to(&key(2), 1);
        let sale = Draft { metadata: json!({"note": "shiny sale"}), ..sale };
        let payment = Draft::transfer(&other, money.id, money.output(0)).to(&office, MARKED_AMOUNT);
        let [sale, payment] = writer.group([sale, marked(payment)]);
        let freeze = writer.freeze(&office, "stone", &chip, "stolen");
        let lot_freeze = writer.freeze(&other, "secret", &lot, MARKER);
        let gossip = new_hidden("G").with(|it| it.about = Some(Subject::Asset(chip.id)));
        let gossip = writer.commit(gossip);
        let metadata = json!({"$cairn": {"register": {"records": true}}});
        let deed = Draft { metadata, ..Draft::create(&office, json!({"name": "shiny meadow"})) };
        let deed = writer.commit(of_class("deed", deed));
        // A forger's asset claims the class, and is refused.
        let forged = [writer.sign(of_class("stone", new_hidden("S-3")))];
        writer.decide(&forged, 0);
        let hidden =
            [&secret_class, &lot, &money, &used, &dust, &payment, &lot_freeze, &gossip, &forged[0]];
        let hidden = Vec::from_iter(hidden.map(|it| it.id));

        let keys = KeyFile::new(test);
        keys.edit(|text| {
            text.replace("['read']", &format!("['read'], classes = ['{}']", deed_class.id))
        });
        world.status.send_modify(|status| status.links_problem = Some(MARKER.to_owned()));
        let mut registry = Self {
            world,
            keys,
            stone_class,
            deed_class,
            lot,
            stone,
            chip,
            sale,
            freeze,
            deed,
            hidden,
        };
        registry.publish(&[registry.stone_class.id.to_string()]);
        registry
    }

    /// Restarts the API with these public classes.
    fn publish(&mut self, classes: &[String]) {
        let public_classes = class_ids(classes);
        let access =
            Access::open(AccessSettings { public_classes, ..self.keys.settings() }).unwrap();
        let Api { query, search, accounts, mempool, metrics, traces, status, .. } =
            &*self.world.api;
        self.world.api = Api::open(ApiParts {
            query: Arc::clone(query),
            search: Arc::clone(search),
            accounts: Arc::clone(accounts),
            mempool: Arc::clone(mempool),
            metrics: Arc::clone(metrics),
            traces: Arc::clone(traces),
            status: status.clone(),
            quorum_height: Arc::clone(&self.world.others) as _,
            pages: &NoPages,
            settings: ApiSettings { access, ..ApiSettings::default() },
        });
        self.world.router = self.world.api.router();
    }

    /// Replaces the search that reads all blocks by one with an index.
    async fn build_index(&mut self, directory: &std::path::Path) {
        let world = &mut self.world;
        let metrics = Arc::clone(&world.api.metrics);
        let search = Search::open(directory, Arc::clone(&world.store) as _, metrics).unwrap();
        assert!(search.reaches(world.api.query.height(), Duration::from_secs(600)).await);
        world.reopen_with(Arc::new(search), Duration::ZERO, Arc::clone(&world.others) as _);
    }

    async fn ask(&self, credential: Option<&str>, method: &str, target: &str) -> Reply {
        let mut request = Request::builder().method(method).uri(target);
        if let Some(credential) = credential {
            request = request.header("cairn-key", credential);
        }
        ask(&self.world.router, request.body(Body::empty()).unwrap()).await
    }

    /// The patterns of all routes. A router shows them only in this way.
    fn routes(&self) -> BTreeSet<String> {
        let text = format!("{:?} {:?}", self.world.router, self.world.api.events_router());
        let paths = text.split('"').filter(|it| it.starts_with('/') && !it.contains("__private__"));
        let routes = BTreeSet::from_iter(paths.map(|it| it.trim_end_matches('/').to_owned()));
        for (documented, _) in v2::documented_routes() {
            assert!(routes.contains(documented), "{documented}");
        }
        routes
    }

    fn visible(&self) -> [TransactionId; 5] {
        [&self.stone_class, &self.stone, &self.chip, &self.sale, &self.freeze].map(|it| it.id)
    }

    /// Requests for a route, with every id in its path and in its query.
    fn targets(&self, route: &str) -> Vec<String> {
        let ids = self.visible().into_iter().chain([self.deed.id]).chain(self.hidden.clone());
        let ids = Vec::from_iter(ids.map(|id| id.to_string()));
        let names = ["stone", "deed", "secret"].map(str::to_owned);
        let mut queries = Vec::from(
            [
                "",
                "limit=1",
                "kind=any",
                "kind=class",
                "sort=-asset.name",
                "explain=true",
                "certified=true",
                "revoked=true",
                "filter=exists+asset.name",
                "filter=exists+metadata.note",
                "search=shiny",
                "search=zebrafish",
            ]
            .map(str::to_owned),
        );
        queries.push(format!("public_key={}", marked_key()));
        queries.push(format!("issuer={}", marked_key()));
        queries.extend(names.iter().map(|name| format!("class={name}")));
        queries.extend(names.iter().map(|name| format!("class={name}&field=serial&value=S-2")));
        let Some((before, rest)) = route.split_once('{') else {
            for name in ["asset_id", "parent", "about", "id_prefix", "search"] {
                queries.extend(ids.iter().map(|id| format!("{name}={id}")));
            }
            return queries.iter().map(|query| format!("{route}/?{query}")).collect();
        };
        let after = rest.split_once('}').unwrap().1.replace(['{', '}'], "");
        let subjects = ids.iter().chain(&names);
        let paths = subjects.map(|subject| format!("{before}{subject}{after}"));
        let queries = ["", "certified=true", "limit=1", &format!("public_key={}", marked_key())];
        paths.flat_map(|path| queries.map(|query| format!("{path}?{query}"))).collect()
    }

    /// Walks all routes. Returns those that are open, and of them those that have answered with success.
    async fn walk(&self, credential: Option<&str>, markers: &[&str]) -> [BTreeSet<String>; 2] {
        let closed = if credential.is_some() { 403 } else { 401 };
        let [mut open, mut answered] = [BTreeSet::new(), BTreeSet::new()];
        for route in self.routes().into_iter().filter(|it| !DESCRIBING.contains(&it.as_str())) {
            let targets = self.targets(&route);
            let is_closed = self.ask(credential, "POST", &targets[0]).await.status == closed;
            assert_eq!(is_closed, route != "/api/v2/unique-values", "POST {route}");
            if self.ask(credential, "GET", &targets[0]).await.status == closed {
                continue;
            }
            open.insert(route.clone());
            for target in targets {
                let reply = self.ask(credential, "GET", &target).await;
                assert!(!reply.status.is_server_error(), "{target}: {}", reply.text);
                assert_eq!(reply.header("cache-control"), "no-store", "{target}");
                for marker in markers {
                    assert!(!reply.text.contains(marker), "{target} has {marker}: {}", reply.text);
                }
                answered.extend(reply.status.is_success().then(|| route.clone()));
            }
        }
        [open, answered]
    }

    /// A part of each answer to the public. `/*` in a pointer stands for each element of an array.
    async fn expect(&self, table: &[(String, &str, Value)]) {
        let table = table.iter().map(|(path, pointer, it)| (path.as_str(), *pointer, it.clone()));
        reads::expect(&self.world, &Vec::from_iter(table)).await;
    }
}

/// The routes that the manual lists as open.
fn listed_routes() -> BTreeSet<String> {
    let page = include_str!("../../../../../docs/reference/api-v2.md");
    let section = page.split("\n## ").find(|it| it.starts_with("Readers of classes")).unwrap();
    let table = section.split("\n\n").find(|it| it.starts_with("| subject |")).unwrap();
    table.split('`').filter(|it| it.starts_with("/api/")).map(str::to_owned).collect()
}

#[tokio::test]
async fn no_route_shows_a_marker_and_only_listed_routes_are_open() {
    let scratch = cairn_testing::Scratch::absent();
    let mut registry = Registry::new("markers");
    registry.build_index(&scratch.0).await;
    let (holder, amount) = (marked_key().to_string(), MARKED_AMOUNT.to_string());
    let markers = [MARKER, &holder, &amount, "meadow"];

    let mut whole = String::new();
    for target in ["/api/v2/assets", "/api/v2/transactions"] {
        whole += &registry.ask(Some(&registry.keys.writer), "GET", target).await.text;
    }
    for marker in markers {
        assert!(whole.contains(marker), "a reader of everything finds {marker}");
    }
    let [open, _] = registry.walk(None, &markers).await;
    assert_eq!(open, listed_routes());
    let [open, answered] = registry.walk(Some(&registry.keys.reader), &markers[..3]).await;
    assert_eq!((&open, &answered), (&listed_routes(), &listed_routes()));
    registry.world.api.search.stop();
}

#[tokio::test]
async fn a_hidden_id_is_answered_like_an_unknown_one() {
    let registry = Registry::new("alike");
    let unknown = TransactionId([7; 32]).to_string();
    let answer = async |target: &str, id: &str| {
        let reply = registry.ask(None, "GET", target).await;
        let text = reply.text.replace(reply.header("x-request-id"), "");
        (reply.status, text.replace(id, "ID"))
    };
    let by_parent = ["parent", "metadata/?search"].map(|it| format!("{it}={}", registry.lot.id));
    let mut compared = 0;
    for route in listed_routes() {
        for target in registry.targets(&route) {
            let mut hidden = registry.hidden.iter().map(ToString::to_string);
            let pair = match hidden.find(|id| target.contains(id)) {
                // A readable asset shows the id of its parent anyway.
                Some(_) if by_parent.iter().any(|it| target.ends_with(it.as_str())) => continue,
                Some(id) => (id, unknown.as_str()),
                None if target.contains("secret") => ("secret".to_owned(), "pearl"),
                None => continue,
            };
            let for_unknown = answer(&target.replace(&pair.0, pair.1), pair.1).await;
            assert_eq!(answer(&target, &pair.0).await, for_unknown, "{target}");
            compared += 1;
        }
    }
    assert!(compared > 500, "{compared}");
    for (class, said) in
        [("stone", "assets"), ("secret", "has no class"), ("pearl", "has no class")]
    {
        let body = json!({"class": class, "field": "serial", "values": ["S-1"]}).to_string();
        let reply = registry.world.post("/api/v2/unique-values", body).await;
        assert!(reply.text.contains(said), "{class}: {}", reply.text);
    }
}

#[tokio::test]
async fn a_stranger_reads_an_asset_with_its_provenance_and_verifies_its_receipt() {
    let scratch = cairn_testing::Scratch::absent();
    let mut registry = Registry::new("stranger");
    let [class, stone, chip, sale, freeze] = registry.visible();
    let lot = registry.lot.id;
    #[rustfmt::skip]
    let table = [
        (format!("/v2/assets/{chip}"),              "/status", json!("frozen")),
        (format!("/v2/assets/{chip}"),              "/holders/*/public_keys", json!([[key(2).public()]])),
        (format!("/v2/assets/{stone}"),             "/status", json!("tainted")),
        (format!("/v2/assets/{stone}"),             "/parents", json!([lot])),
        (format!("/v2/assets/{freeze}"),            "/data/reason", json!("stolen")),
        (format!("/v2/assets/{class}"),             "/issuers", json!([key(1).public()])),
        (format!("/v2/assets/{chip}/history"),      "/items/*/time_ms", json!([7000, 8000])),
        (format!("/v2/assets/{chip}/ancestors"),    "/items/*/asset/id", json!([stone])),
        (format!("/v2/assets/{stone}/descendants"), "/items/*/asset/id", json!([chip])),
        (format!("/v2/assets/{stone}/descendants?limit=1"), "/next_cursor", json!(null)),
        (format!("/v2/transactions/{sale}/group"),  "/items/*/id", json!([sale])),
        (format!("/v2/outputs?asset_id={chip}&spent=false"), "/items/*/transaction_id", json!([sale])),
        (format!("/v2/assets?parent={lot}"),        "/items/*/id", json!([stone])),
        ("/v2/assets?kind=any".to_owned(),          "/items/*/id", json!([stone, chip])),
        ("/v2/assets?limit=2".to_owned(),           "/next_cursor", json!(null)),
        ("/v2/assets/count?filter=asset.serial=%22S-2%22".to_owned(), "/count", json!(1)),
        ("/v2/transactions/count".to_owned(),       "/count", json!(4)),
        ("/v2/records/count".to_owned(),            "/count", json!(0)),
        ("/v2/classes".to_owned(),                  "/items/*/id", json!([class])),
        ("/v2/unique-values?class=stone&field=serial&value=S-2".to_owned(), "/assets", json!([chip])),
        ("/v1/assets?search=shiny".to_owned(),      "/*/id", json!([stone, chip])),
        ("/v1/metadata?search=shiny&limit=1".to_owned(), "/*/id", json!([sale])),
    ];
    registry.expect(&table).await;
    registry.build_index(&scratch.0).await;
    registry.expect(&table).await;

    let trust = registry.world.get("/api/v2/trust").await.text;
    let receipt = registry.world.get(&format!("/api/v2/transactions/{sale}/receipt")).await.text;
    let trust = cairn_verifier::Trust::read(trust.as_bytes()).unwrap();
    trust.verify(receipt.as_bytes()).unwrap();

    let first = registry.ask(Some(&registry.keys.reader), "GET", "/api/v2/classes?limit=1").await;
    let first = first.json();
    let next = format!("/api/v2/classes?cursor={}", first["next_cursor"].as_str().unwrap());
    let second = registry.ask(Some(&registry.keys.reader), "GET", &next).await.json();
    let ids = [&first["items"][0]["id"], &second["items"][0]["id"]];
    assert_eq!(json!(ids), json!([registry.deed_class.id, class]));
    registry.world.api.search.stop();
}

#[tokio::test]
async fn a_forged_cursor_leads_to_no_hidden_asset() {
    let registry = Registry::new("cursors");
    let query = &registry.world.api.query;
    let readable = Readable::Classes(Arc::new(["stone".to_owned()].into()));
    let of_lot = query.committed_at(&registry.lot.id, query.height()).unwrap().unwrap();
    for place in [of_lot, Place { index: 99, ..of_lot }] {
        let lineage = Lineage::of(query, readable.clone(), registry.stone.id, query.height());
        let mut lineage = lineage.unwrap().unwrap();
        let page = lineage.descendants(&registry.world.api.search, Some(place), 9);
        assert_eq!(page.unwrap_err(), ApiError::Cursor);
    }
}

#[tokio::test]
async fn only_the_id_of_a_class_opens_it() {
    let mut registry = Registry::new("ids");
    let (class, stone) = (registry.stone_class.id, registry.stone.id);
    #[rustfmt::skip]
    let table = [
        (format!("stone:{class}"),                       200, "with its name"),
        (format!("deed:{class}"),                        401, "with the name of another class"),
        (format!("stone:{}", TransactionId([7; 32])),    401, "the class of that name on another ledger"),
        (TransactionId([7; 32]).to_string(),             401, "mistyped"),
        (stone.to_string(),                              401, "the id of an asset"),
        (registry.deed_class.id.to_string(),             404, "another class"),
    ];
    for (written, status, why) in table {
        registry.publish(&[written]);
        assert_eq!(
            registry.world.get(&format!("/api/v2/assets/{stone}")).await.status,
            status,
            "{why}"
        );
    }
}

#[tokio::test]
async fn classes_open_neither_the_admin_port_nor_another_service() {
    let registry = Registry::new("ports");
    let access = &registry.world.api.settings.access;
    assert_eq!(access.settings().anonymous, Rights::NONE);
    let guard = guard::Guard::new(Arc::clone(access), Arc::clone(&registry.world.api.metrics));
    let request = |target: &str| {
        let request = Request::builder().uri(target).header("cairn-key", &registry.keys.reader);
        request.body(Body::empty()).unwrap()
    };
    let blocks = ask(&registry.world.admin_port(true), request("/blocks?from=1")).await;
    assert_eq!(blocks.status, 403);
    let passed = request("/api/v2/assets");
    let mut exchange = guard.begin(&passed, "other");
    let refusal = exchange.admit(passed, guard::BodyPool::Ordinary, 0).await.unwrap_err();
    assert!(matches!(refusal, ApiError::Forbidden(_)), "{refusal}");
}

#[tokio::test]
async fn the_public_leaves_room_for_clients_with_a_key() {
    let registry = Registry::new("turns");
    let turns = &registry.world.api.class_readers.public_turns;
    let taken = turns.try_acquire_many(PUBLIC_REQUESTS_MAX as u32).unwrap();
    let target = "/api/v2/assets";
    assert_eq!(registry.ask(None, "GET", target).await.status, 429);
    assert_eq!(registry.ask(Some(&registry.keys.reader), "GET", target).await.status, 200);
    drop(taken);
    assert_eq!(registry.ask(None, "GET", target).await.status, 200);
}

#[tokio::test]
async fn strangers_who_send_no_body_do_not_stop_the_reads_of_others() {
    let registry = Registry::new("idle");
    let mut idle = Vec::new();
    for _ in 0..PUBLIC_REQUESTS_MAX {
        let (reading, is_read) = tokio::sync::oneshot::channel();
        let body = futures_util::stream::once(async move {
            reading.send(()).unwrap();
            std::future::pending::<std::io::Result<Vec<u8>>>().await
        });
        let request =
            Request::post("/api/v2/unique-values").header("content-type", "application/json");
        let request = request.body(Body::from_stream(body)).unwrap();
        let mut asking = Box::pin(ask(&registry.world.router, request));
        tokio::select! {
            reply = &mut asking => panic!("{}", reply.text),
            _ = is_read => {}
        }
        idle.push(asking);
    }
    assert_eq!(registry.ask(None, "GET", "/api/v2/assets").await.status, 200);
    assert_eq!(registry.ask(None, "POST", "/api/v2/unique-values").await.status, 429);
    drop(idle);
}

#[tokio::test]
async fn the_pruned_past_of_a_hidden_member_does_not_fail_its_group() {
    let mut registry = Registry::new("pruned");
    registry.publish(&[format!("stone:{}", registry.stone_class.id)]);
    // The block has the hidden asset that has paid for the sale.
    registry.world.store.prune(Height(5)).unwrap();
    let sale = registry.sale.id;
    registry
        .expect(&[(format!("/v2/transactions/{sale}/group"), "/items/*/id", json!([sale]))])
        .await;
}

#[tokio::test]
async fn a_search_for_a_pruned_hidden_id_finds_only_what_mentions_it() {
    let scratch = cairn_testing::Scratch::absent();
    let mut registry = Registry::new("pruned-words");
    registry.build_index(&scratch.0).await;
    registry.world.store.prune(Height(5)).unwrap();
    let Api { query, search, .. } = &*registry.world.api;
    let readable = crate::readable::Readable::Classes(Arc::new(["stone".to_owned()].into()));
    let count = |collection, text: &String| {
        let words = cairn_search::Words::from(text).among(readable.classes());
        search.text(collection, words, 10).map(|it| it.found.places.len())
    };
    let found = |collection, id: TransactionId| {
        count(collection, &readable.search_text(query, &id.to_string()).unwrap()).unwrap()
    };
    let (assets, metadata) = (cairn_search::Collection::Assets, cairn_search::Collection::Metadata);
    assert!(count(assets, &registry.lot.id.to_string()).is_err(), "the lot is pruned");
    assert_eq!((found(assets, registry.chip.id), found(metadata, registry.lot.id)), (1, 1));
    assert!(registry.hidden.iter().all(|id| found(assets, *id) == 0));
    registry.world.api.search.stop();
}

#[tokio::test]
async fn answers_to_a_reader_of_classes_are_marked_whether_or_not_they_lack_anything() {
    let registry = Registry::new("marked");
    for asset in [registry.stone.id, registry.chip.id] {
        let target = format!("/api/v2/assets/{asset}/descendants");
        for (credential, mark) in [(None, "true"), (Some(registry.keys.writer.as_str()), "")] {
            let reply = registry.ask(credential, "GET", &target).await;
            assert_eq!(reply.header("cairn-incomplete"), mark, "{}", reply.text);
        }
    }
}
