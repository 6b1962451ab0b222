//! Reads on a chain with records, a freeze and decimal strings. A block's time is its height in seconds.

use cairn_ledger::{
    signature::SigningKey,
    terms::{ClassReference, Declares, Subject},
};
use cairn_store::testing::Draft;

use super::*;

struct Register {
    world: World,
    office: Arc<SigningKey>,
}

impl Register {
    /// Block 1 declares the class.
    fn new() -> Self {
        let register = Self { world: World::newest(&NoPages), office: Arc::new(key(1)) };
        let class = json!({
            "name": "car", "version": 1, "administrators": [], "issuers": [public(1)],
            "records": true, "unique": ["plate?"], "compare": "looks",
            "authority": {"keys": [public(1)], "may": ["freeze"]},
            "data_schema": {"properties": {"price": {"type": "string", "format": "decimal"}}},
        });
        register.commit(
            Draft::create(&register.office, class).with(|it| it.declares = Some(Declares::Class)),
        );
        register
    }

    fn sign(&self, draft: Draft) -> Signed {
        draft.with(|it| it.chain = Some(self.world.federation.genesis.chain())).sign()
    }

    fn commit(&self, draft: Draft) -> Signed {
        let signed = self.sign(draft);
        let block = self.world.federation.commit(&*self.world.store, &[Arc::clone(&signed.bytes)]);
        assert_eq!(block.header.committed, 1, "{:?}", block.outcomes);
        signed
    }

    fn class() -> ClassReference {
        ClassReference { name: "car".to_owned(), version: 1, unique: vec!["plate?".to_owned()] }
    }

    fn create(&self, data: Value) -> Signed {
        let metadata = json!({"$cairn": {"register": {"records": true, "compare": "looks"}}});
        self.commit(
            Draft { metadata, ..Draft::create(&self.office, data) }
                .with(|it| it.class = Some(Self::class())),
        )
    }

    fn revise(
        &self,
        of: (&Signed, &Signed),
        numbers: (u32, u32),
        document: Option<Value>,
    ) -> Signed {
        self.commit(self.revision(of, numbers, document))
    }

    /// Without a document it deletes the record.
    fn revision(
        &self,
        (record, last): (&Signed, &Signed),
        (number, claim): (u32, u32),
        document: Option<Value>,
    ) -> Draft {
        let mut metadata = json!({"$cairn": {
            "register": {"records": true, "compare": "looks"}, "revision": {"number": number, "class": Self::class()},
            "claims": [claim], "salt": last.id,
        }});
        let retire = document.is_none().then_some(0);
        document.into_iter().for_each(|it| metadata["document"] = it);
        Draft { metadata, ..Draft::transfer(&self.office, record.id, last.output(0)) }
            .with(|it| it.retire = retire)
    }
}

#[tokio::test]
async fn lists_and_filters_have_the_revision_of_their_height() {
    let register = Register::new();
    let one = register.create(json!({"city": "Bonn", "plate": "BN-1"}));
    let two = register.create(json!({"city": "Bonn"}));
    let moved = register.revise((&one, &one), (2, 0), Some(json!({"city": "Ulm"})));
    let sold =
        register.commit(Draft::transfer(&register.office, one.id, moved.output(0)).to(&key(2), 1));
    let taken =
        register.revise((&two, &two), (2, 2), Some(json!({"city": "Bonn", "plate": "bn-1"})));
    register.revise((&two, &taken), (3, 0), None);
    let [one, two] = [one.id, two.id];
    let bonn = "filter=asset.city=%22Bonn%22";
    let ulm = "filter=asset.city=%22Ulm%22";
    let plate = "/v2/unique-values?class=car&field=plate&value=BN-1";
    #[rustfmt::skip]
    let table = [
        (&*format!("/v2/records?{bonn}&as_of=3"),        "/items/*/id", json!([one, two])),
        (&format!("/v2/records?{bonn}&as_of=6"),         "/items/*/revision", json!([2])),
        (&format!("/v2/records?{bonn}"),                 "/items", json!([])),
        (&format!("/v2/assets?{ulm}"),                   "/items/*/id", json!([one])),
        ("/v2/assets?class=car&as_of=6",                 "/items/*/data/city", json!(["Ulm", "Bonn"])),
        ("/v2/assets/count?class=car&as_of=6",           "/count", json!(2)),
        ("/v2/assets/count",                             "/count", json!(1)),
        (&format!("/v2/records/count?{bonn}&as_of=4"),   "/count", json!(1)),
        (&format!("/v2/outputs?{ulm}&spent=false"),      "/items/*/transaction_id", json!([sold.id])),
        (&format!("/v2/assets/{one}"),                   "/data", json!({"city": "Ulm"})),
        (&format!("/v2/assets/{one}?as_of=3"),           "/data/city", json!("Bonn")),
        (&format!("/v2/records/{one}"),                  "/revision_id", json!(moved.id)),
        (&format!("/v2/records/{one}?revision=1"),       "/data/plate", json!("BN-1")),
        (&format!("/v2/records/{one}?revision=3"),       "/code", json!("NOT_FOUND")),
        (&format!("/v2/records/{two}"),                  "/deleted", json!(true)),
        (&format!("/v2/records/{two}/revisions?order=desc"), "/items/*/revision", json!([3, 2, 1])),
        (&format!("/v2/records/{two}/revisions?since=0000000004000&until=0000000006000"), "/items/*/revision", json!([2])),
        ("/v2/revisions?class=car&since=0000000004000",  "/items/*/id", json!([one, two, two])),
        (plate,                                          "/assets", json!([null])),
    ];
    // First the newest blocks may be read directly, and then the index has them all.
    expect(&register.world, &table).await;
    expect(&register.world, &table).await;
    let first =
        register.world.get(&format!("/api/v2/records/{two}/revisions?limit=2")).await.json();
    let next = format!(
        "/v2/records/{two}/revisions?limit=2&cursor={}",
        first["next_cursor"].as_str().unwrap()
    );
    expect(&register.world, &[(&next, "/items/*/revision", json!([3]))]).await;
    let wanted = json!({"class": "car", "record": one, "data": {"plate": " Bn-1"}});
    assert_eq!(
        register.world.post("/api/v2/claims", wanted.to_string()).await.json()["claims"],
        json!([3])
    );
}

#[tokio::test]
async fn decimal_strings_are_compared_as_numbers_within_their_class() {
    let register = Register::new();
    for price in ["9.50", "10.00", "10.000000000000000000001", "-2"] {
        register.create(json!({"price": price}));
    }
    let prices = "/items/*/data/price";
    #[rustfmt::skip]
    let table = [
        ("/v2/assets?class=car&filter=asset.price%3E5%20and%20asset.price%3C=10", prices, json!(["9.50", "10.00"])),
        ("/v2/assets?class=car&filter=asset.price%3E%2210.00%22",  prices, json!(["10.000000000000000000001"])),
        ("/v2/assets?class=car&filter=asset.price=9.5",            prices, json!(["9.50"])),
        ("/v2/records/count?class=car&filter=asset.price!=9.5",    "/count", json!(3)),
        ("/v2/records?class=car&sort=asset.price&limit=3",         prices, json!(["-2", "9.50", "10.00"])),
        ("/v2/assets?filter=asset.price%3E5",                      prices, json!([])),
        ("/v2/assets?filter=asset.price%3E5",                      "/unseen/malformed", json!(true)),
        ("/v2/assets?class=car&filter=asset.price%3E%225,5%22",    "/code", json!("PARAM_INVALID")),
        ("/v2/assets/count?class=car&filter=asset.price=true",     "/code", json!("PARAM_INVALID")),
        ("/v2/assets?class=car&filter=asset.price.net=1",          "/code", json!("PARAM_INVALID")),
    ];
    expect(&register.world, &table).await;
}

#[tokio::test]
async fn the_standing_of_an_asset_has_the_freeze_of_its_height() {
    let register = Register::new();
    let car = register.create(json!({"plate": "A"}));
    let sold = register.commit(Draft::transfer(&register.office, car.id, car.output(0)));
    let [frozen, _] = [1, 2].map(|number| {
        let metadata = json!({"$cairn": {"freeze": {"class": "car", "number": number, "frozen": number == 1}}});
        let statement = Draft { metadata, ..Draft::create(&register.office, json!({"reason": "stolen"})) };
        register.commit(statement.with(|it| it.about = Some(Subject::Asset(car.id))))
    });
    let standing = format!("/v2/assets/{}/standing", car.id);
    #[rustfmt::skip]
    let table = [
        (&*format!("{standing}?as_of=4"),                          "/frozen_by", json!(frozen.id)),
        (&format!("{standing}?as_of=1"),                           "/code", json!("NOT_FOUND")),
        (&standing,                                                "/frozen_by", json!(null)),
        (&standing,                                                "/authority", json!({"keys": [public(1)], "may": ["freeze"]})),
        (&format!("/v2/assets/{}/standing", sold.id),              "/code", json!("NOT_FOUND")),
        (&format!("/v2/classes/car/freezes?asset_id={}", car.id),  "/number", json!(2)),
        ("/v2/classes/car/freezes",                                "/code", json!("PARAM_INVALID")),
    ];
    expect(&register.world, &table).await;
}

#[tokio::test]
async fn balances_can_be_limited_to_a_class() {
    let mut register = Register::new();
    register.world.set_timeout(Duration::from_secs(60));
    let plain = register.commit(Draft::create(&register.office, json!({"city": "Ulm"})));
    let car = register.create(json!({"city": "Bonn"}));
    let all = format!("/v2/accounts/{}/balances", public(1));
    #[rustfmt::skip]
    let table = [
        (&*all,                         "/items/*/asset_id", json!([plain.id, car.id])),
        (&format!("{all}?class=Car"),   "/items/*/asset_id", json!([car.id])),
        (&format!("{all}?class=truck"), "/code",             json!("PARAM_INVALID")),
    ];
    expect(&register.world, &table).await;
}

#[tokio::test]
async fn a_revision_can_follow_one_that_is_pending() {
    let mut register = Register::new();
    register.world.set_timeout(Duration::from_secs(60));
    let car = register.create(json!({"plate": "BN-1"}));
    let km = |km: u32| Some(json!({"plate": "BN-1", "km": km}));
    let second = register.sign(register.revision((&car, &car), (2, 0), km(2)));
    let third = register.sign(register.revision((&car, &second), (3, 0), km(3)));
    let list = [second, third].map(|it| String::from_utf8_lossy(&it.bytes).into_owned()).join(",");
    let path = "/api/v2/transactions?wait=accepted";
    let answer = register.world.post(path, format!("[{list}]")).await.json().to_string();
    assert_eq!(answer.matches(r#""pending""#).count(), 2, "{answer}");
}

#[tokio::test]
async fn words_and_dates_find_a_record_by_the_data_that_it_has_then() {
    let register = Register::new();
    let one = register.create(json!({"city": "Bonn", "plate": "P1"}));
    let two = register.create(json!({"city": "Bonn"}));
    register.revise((&one, &one), (2, 1), Some(json!({"city": "Ulm", "plate": "P2"})));
    let taken = register.revise((&two, &two), (2, 2), Some(json!({"city": "Jena", "plate": "P1"})));
    let gone = register.create(json!({"city": "Kiel"}));
    register.revise((&gone, &gone), (2, 0), None);
    let [one, two] = [one.id, two.id];
    let misspelled = "query: nothing has asset.data.city: a path names a field without `data`, so write asset.city";
    #[rustfmt::skip]
    let table = [
        ("/v1/assets?search=P1",                      "", json!([{"data": {"city": "Jena", "plate": "P1"}, "id": two}])),
        ("/v1/assets?search=Ulm",                     "/*/id", json!([one])),
        ("/v1/assets?search=Bonn+Kiel",               "", json!([])),
        ("/v1/assets?search=Ulm+Jena+-P2",            "/*/id", json!([two])),
        (&format!("/v1/assets?search={one}"),         "/*/data/city", json!(["Ulm"])),
        ("/v2/records?until=0000000003500",           "/items/*/data/city", json!(["Bonn", "Bonn"])),
        ("/v2/assets?until=0000000004000",            "/items/*/data/city", json!(["Bonn", "Ulm"])),
        ("/v2/records/count?until=0000000003500",     "", json!({"count": 2, "as_of": 3})),
        ("/v2/records?until=0000000003500&as_of=4",   "/items/*/id", json!([two])),
        (&format!("/v2/assets/{two}"),                "/state", json!({"revision": 2, "revision_id": taken.id, "written_by": [public(1)]})),
        (&format!("/v2/assets/{}", gone.id),          "/state/deleted", json!(true)),
        ("/v2/assets?filter=asset.data.city=%22Ulm%22", "/detail", json!(misspelled)),
        ("/v2/assets?filter=exists%20asset.data.town", "/items", json!([])),
        ("/v2/classes/truck",                         "/detail", json!("this ledger has no class truck at height 7")),
    ];
    expect(&register.world, &table).await;
}

#[tokio::test]
async fn answers_have_the_state_and_the_unit_of_an_asset() {
    let mut register = Register::new();
    register.world.set_timeout(Duration::from_secs(60));
    let class = json!({
        "name": "ore", "version": 1, "administrators": [], "issuers": [public(1)], "decimals": 2,
        "authority": {"keys": [public(1)], "may": ["freeze", "withdraw"]},
    });
    let office = &register.office;
    register.commit(Draft::create(office, class).with(|it| it.declares = Some(Declares::Class)));
    let ore = ClassReference { name: "ore".to_owned(), version: 1, unique: Vec::new() };
    let create = |name: &str| {
        let draft = Draft::create(office, json!({"name": name})).to(office, 1250);
        register.commit(draft.with(|it| it.class = Some(ore.clone())))
    };
    let [stolen, forged] = ["stolen", "forged"].map(create);
    let metadata = json!({"$cairn": {"freeze": {"class": "ore", "number": 1, "frozen": true}}});
    let freeze = Draft { metadata, ..Draft::create(office, json!({"reason": "stolen"})) };
    let freeze = register.commit(freeze.with(|it| it.about = Some(Subject::Asset(stolen.id))));
    let act = json!({"authority": {"act": "withdraw", "from": [public(1)]}, "retire": 0});
    let metadata = json!({"reason": "forged", "$cairn": act});
    let taken = Draft::transfer(office, forged.id, forged.output(0)).to(office, 1250);
    let withdrawal = register.commit(Draft { metadata, ..taken });
    let states = json!([{"decimals": 2, "frozen_by": freeze.id}, {"decimals": 2, "withdrawn_by": withdrawal.id}]);
    let asset = format!("/v2/assets/{}", stolen.id);
    #[rustfmt::skip]
    let table = [
        ("/v2/assets?class=ore",                 "/items/*/state", states),
        (&format!("{asset}?as_of=4"),            "/state", json!({"decimals": 2})),
        (&format!("{asset}/supply"),             "/decimals", json!(2)),
        (&format!("{asset}/holders"),            "/items/*/decimals", json!([2])),
        (&format!("{asset}/history"),            "/items/*/decimals", json!([2])),
        ("/v2/transactions?class=ore",           "/items/*/decimals", json!([2, 2, 2])),
        ("/v2/outputs?class=ore&include=asset&spent=false", "/items/*/decimals", json!([2])),
        ("/v2/outputs?class=ore&spent=false",    "/items/*/decimals", json!([2])),
    ];
    expect(&register.world, &table).await;
}

#[tokio::test]
async fn reads_in_bulk_get_the_answers_of_their_own_routes() {
    let register = Register::new();
    let world = &register.world;
    let id = register.create(json!({"plate": "BN-1"})).id;
    let targets = [
        format!("/api/v1/transactions/{id}"),
        format!("/api/v2/assets/{id}?holders=0"),
        format!("/api/v2/assets/{id}/standing"),
        format!("/api/v2/assets/{id}/descendants"),
        "/api/v2/classes/car".to_owned(),
        format!("/api/v2/classes/car/freezes?asset_id={id}"),
        format!("/api/v2/records/{id}?revision=1"),
        format!("/api/v2/records/{id}?revision=2"),
        format!("/api/v2/idempotency-keys/{}/{id}", public(1)),
        format!("/api/v2/outputs?asset_id={id}&spent=false"),
        format!("/api/v2/accounts/{}/balances?asset_id={id}", public(1)),
    ];
    let read =
        async |reads: Value| world.post("/api/v2/reads", json!({"reads": reads}).to_string()).await;
    // An answer ends early on a slow machine.
    let mut answers = Vec::new();
    while answers.len() < targets.len() {
        let rest = targets[answers.len()..].iter().map(|target| json!({"target": target}));
        answers.extend(read(rest.collect()).await.json()["answers"].as_array().unwrap().clone());
    }
    for (target, answer) in targets.iter().zip(answers) {
        let alone = world.get(target).await;
        assert_eq!(answer["status"], alone.status.as_u16(), "{target}");
        assert!(alone.status == 404 || answer["body"] == alone.json(), "{target}: {answer}");
    }

    let wanted = json!({"class": "car", "data": {"plate": "bn-1"}});
    let claims = read(json!([{"target": "/api/v2/claims", "body": wanted}])).await.json();
    assert_eq!(claims["answers"][0]["body"]["claims"], json!([2]));

    for refused in [
        json!({"target": "/api/v2/transactions", "body": {}}),
        json!({"target": "/api/v2/reads", "body": {"reads": []}}),
        json!({"target": "/api/v2/outputs?spent=false"}),
        json!({"target": "/api/v2/records/count"}),
        json!({"target": format!("/api/v2/records/{id}?certified=true")}),
        json!({"target": "no path"}),
    ] {
        assert_eq!(read(json!([refused])).await.json()["answers"][0]["status"], 400, "{refused}");
    }
    let too_many = vec![json!({"target": "/api/v2/classes/car"}); 1001];
    assert_eq!(read(too_many.into()).await.status, 400);
}
