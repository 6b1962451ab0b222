//! Passports, records, acts of an authority and decimals.

use cairn_ledger::{
    class::Class,
    ids::{PublicKey, TransactionId},
    protocol::Protocol,
};
use serde_json::{Value, json};

use super::*;

const ISSUER: u32 = 1;
const OWNER: u32 = 2;
const HEIR: u32 = 3;
const STRANGER: u32 = 4;
const AUTHORITY: u32 = 7;

fn public(number: u32) -> PublicKey {
    key(number).public()
}

fn merged(mut base: Value, more: Value) -> Value {
    base.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    base
}

/// A ledger with the class `a`.
struct Register {
    world: World,
    /// The terms `class` and `register` of its assets.
    terms: Value,
}

impl Register {
    async fn new(rules: Value) -> Self {
        let keys = [public(ISSUER)];
        let authority =
            json!({"keys": [public(AUTHORITY)], "may": ["freeze", "reassign", "withdraw"]});
        let definition = json!({"name": "a", "version": 1, "administrators": keys, "issuers": keys, "authority": authority});
        let definition = merged(definition, rules);
        let (class, rules) =
            Class::parse_by(definition.to_string().as_bytes(), Protocol::NEWEST).unwrap();
        let repeated = rules.repeated().map_or(json!({}), |it| json!({"register": it}));
        let terms = merged(json!({"class": class.reference()}), repeated);
        let register = Self { world: World::newest(&Explorer), terms };
        register.state(ISSUER, definition, json!({"declares": "class"})).await;
        register
    }

    async fn send(&self, draft: Draft, metadata: Value, terms: Value) -> Signed {
        let chain = self.world.federation.genesis.chain();
        let terms = merged(json!({"chain": chain, "salt": chain}), terms);
        let signed = Draft { metadata: merged(metadata, json!({"$cairn": terms})), ..draft }.sign();
        self.world.commit(&signed).await;
        signed
    }

    async fn state(&self, signer: u32, data: Value, terms: Value) -> Signed {
        self.send(Draft::create(&Arc::new(key(signer)), data), json!({}), terms).await
    }

    async fn create(&self, data: Value, shares: u64) -> Signed {
        let draft = Draft::create(&Arc::new(key(ISSUER)), data).to(&key(OWNER), shares);
        self.send(draft, json!({}), self.terms.clone()).await
    }

    async fn freeze(&self, about: Value, number: u32) -> Signed {
        let freeze = json!({"class": "a", "number": number, "frozen": number % 2 == 1});
        self.state(
            AUTHORITY,
            json!({"reason": "<i>stolen"}),
            json!({"about": about, "freeze": freeze}),
        )
        .await
    }

    /// The authority takes all shares of the last transaction from their owner.
    async fn act(
        &self,
        act: &str,
        (asset, last): (TransactionId, &Signed),
        from: u32,
        shares: u64,
    ) -> Signed {
        let draft = Draft::transfer(&Arc::new(key(AUTHORITY)), asset, last.output(0));
        let retire = if act == "withdraw" { json!({"retire": 0}) } else { json!({}) };
        let terms = merged(json!({"authority": {"act": act, "from": [public(from)]}}), retire);
        self.send(draft.to(&key(HEIR), shares), json!({"reason": "court order"}), terms).await
    }

    async fn revise(
        &self,
        (record, last): (TransactionId, &Signed),
        number: u32,
        metadata: Value,
        more: Value,
    ) -> Signed {
        let revision = json!({"number": number, "class": self.terms["class"]});
        let terms = merged(json!({"revision": revision, "register": self.terms["register"]}), more);
        self.send(Draft::transfer(&Arc::new(key(OWNER)), record, last.output(0)), metadata, terms)
            .await
    }

    /// The text of a page, without markup and with words for the keys. An alert begins with `ALERT`, an act with `ACT`.
    async fn text(&self, path: &str) -> String {
        let reply = browse(&self.world, &format!("/explorer/{path}"), HTML).await;
        assert_eq!(reply.status, StatusCode::OK, "{path}: {}", reply.text);
        let page = reply
            .text
            .replace("<div class=\"alert\">", " ALERT ")
            .replace("<li class=\"act\">", " ACT ");
        let page = ["<dd", "<td", "<th", "<p", "<li"]
            .iter()
            .fold(page, |page, it| page.replace(it, &format!(" {it}")));
        let mut text: String =
            page.split('<').filter_map(|it| Some(it.split_once('>')?.1)).collect();
        for (number, name) in
            [(OWNER, "OWNER"), (HEIR, "HEIR"), (STRANGER, "STRANGER"), (AUTHORITY, "AUTHORITY")]
        {
            text = text.replace(&crate::layout::shortened(&public(number).to_string()), name);
        }
        Vec::from_iter(text.split_whitespace()).join(" ")
    }

    /// The page has each part, and lacks those that begin with `!`.
    async fn expect(&self, path: &str, parts: &[&str]) {
        let text = self.text(path).await;
        for part in parts {
            let (wanted, part) = part.strip_prefix('!').map_or((true, *part), |it| (false, it));
            assert_eq!(text.contains(part), wanted, "{path}: {part}: {text}");
        }
    }

    async fn found(&self, asked: &str) -> String {
        let path = format!("/explorer/search?q={}", crate::filters::escaped(asked));
        let reply = browse(&self.world, &path, HTML).await;
        reply.header("location").rsplit('/').next().unwrap().to_owned()
    }
}

#[tokio::test]
async fn a_passport_begins_with_what_stops_the_asset() {
    let register = Register::new(json!({"expires_field": "until", "custody": true})).await;
    let made = register.create(json!({"name": "Bike", "until": "2999-12-31"}), 1).await;
    let page = format!("assets/{}", made.id);
    let about = json!({"asset": made.id});
    let imitation =
        json!({"reason": "Frozen", "freeze": {"class": "a", "number": 1, "frozen": true}});
    register.state(STRANGER, imitation, json!({"about": about})).await;
    let powers = "Authority AUTHORITY may, without the consent of the owner: freeze an asset";
    register
        .expect(
            &page,
            &["!ALERT", "!ACT", "STRANGER stated:", "Valid until 31 Dec 2999, 23:59:59", powers],
        )
        .await;

    let custody = json!({"number": 1, "custodian": public(HEIR), "owned_in": made.id});
    register.state(OWNER, Value::Null, json!({"about": about, "custody": custody})).await;
    let freeze = register.freeze(about.clone(), 1).await;
    let handed = "ACT Handed over OWNER, as the owner, handed Bike a over to the custodian HEIR.";
    let reason = "Reason: &lt;i&gt;stolen By AUTHORITY on 1 Jan 1970";
    register
        .expect(&page, &["ALERT Frozen The", reason, "Custodian HEIR", handed, "!AUTHORITY stated"])
        .await;
    register.expect("assets", &["Bike a frozen"]).await;
    register
        .expect(&format!("statements/{}", made.id), &["ACT Frozen by the authority", handed])
        .await;

    register.freeze(about, 2).await;
    register.expect(&page, &["!ALERT", "ACT Freeze ended"]).await;
    register
        .expect(&format!("transactions/{}", freeze.id), &["This freeze has ended", "!not revoked"])
        .await;
    register.freeze(json!({"key": public(OWNER)}), 1).await;
    register.expect(&page, &["ALERT Its owner is frozen", "OWNER frozen key"]).await;

    register.freeze(json!({"key": public(OWNER)}), 2).await;
    let old = register.create(json!({"name": "Ticket", "until": "2001-02-03T10:00:00Z"}), 1).await;
    register
        .expect(
            &format!("assets/{}", old.id),
            &["ALERT Expired It was valid until 3 Feb 2001, 10:00:00"],
        )
        .await;
    register.state(STRANGER, Value::Null, json!({"about": {"asset": old.id}})).await;
    register.expect(&format!("assets/{}?as_of=9", old.id), &["Valid until", "!Expired"]).await;
}

#[tokio::test]
async fn a_key_says_in_which_class_it_is_frozen() {
    let register = Register::new(json!({})).await;
    let page = format!("keys/{}", public(OWNER));
    let about = json!({"key": public(OWNER)});
    register.freeze(about.clone(), 1).await;
    register
        .expect(&page, &["OWNER ALERT Frozen in a class The authority of a has frozen this key"])
        .await;
    register.freeze(about, 2).await;
    register.expect(&page, &["!ALERT", "ended the freeze of OWNER"]).await;
}

#[tokio::test]
async fn acts_are_those_of_the_authority_and_amounts_have_decimals() {
    let register = Register::new(json!({"decimals": 3})).await;
    let made = register.create(json!({"name": "Power"}), 1_234_500).await;
    let given = register.act("reassign", (made.id, &made), OWNER, 1_234_500).await;
    let asset = format!("assets/{}", made.id);
    let [owner, heir] = [OWNER, HEIR].map(|it| format!("keys/{}", public(it)));
    let sentence = "The authority of a, AUTHORITY, reassigned 1 234.500 × Power a from OWNER to HEIR. Reason: court order";
    for page in [
        &asset,
        &format!("transactions/{}", given.id),
        &format!("receipts/{}", given.id),
        "transactions",
    ] {
        register
            .expect(
                page,
                &["Reassigned by the authority", sentence, "! gave ", "!Transferred", "!234 500"],
            )
            .await;
    }
    let moved = "Reassigned by the authority, AUTHORITY, from OWNER";
    register
        .expect(&format!("{owner}/statement"), &[moved, "to HEIR", "−1 234.500 0.000", "!Sent"])
        .await;
    register.expect(&heir, &[moved, "+1 234.500", "!Received", "!234 500"]).await;
    register.expect(&format!("{heir}?all=true"), &["1 234.500"]).await;
    let file = browse(&register.world, &format!("/explorer/{heir}/statement.csv"), HTML).await.text;
    assert!(file.contains(",1234.500,") && !file.contains(",1234500,"), "{file}");

    register.act("withdraw", (made.id, &given), HEIR, 1_234_500).await;
    let alert = "ALERT Withdrawn The authority of its class has taken it out of circulation. Reason: court order By AUTHORITY";
    register
        .expect(
            &asset,
            &[alert, "withdrew 1 234.500 × Power a from HEIR.", "! retired", "!Retired."],
        )
        .await;
    register.expect(&heir, &["Withdrawn by the authority, AUTHORITY, from HEIR", "!Retired"]).await;
}

#[tokio::test]
async fn a_record_has_its_present_data_and_a_history_of_changes() {
    let rules = json!({"records": true, "unique": ["maker+car.vin", "plate?"], "compare": "looks"});
    let register = Register::new(rules).await;
    let data = |plate, km| json!({"maker": "M", "car": {"vin": "V1", "km": km}, "plate": plate});
    let made = register.create(data("B 1", 5), 1).await;
    let id = made.id;
    let page = format!("assets/{}", made.id);
    assert_eq!(register.found("a/b  1").await, id.to_string());
    let document = json!({"document": data("K 2", 70)});
    let second = register.revise((id, &made), 2, document, json!({"claims": [0, 1]})).await;
    for (asked, is_found) in [("a/m+v1", true), ("a/k 2", true), ("a/B 1", false)] {
        assert_eq!(register.found(asked).await == id.to_string(), is_found, "{asked}");
    }
    let updated = "OWNER updated M · V1 · K 2 a to revision 2: car.km, plate.";
    let parts = [
        "Revision 2, of",
        "plate K 2",
        updated,
        "car.km 5 70",
        "issued M · V1 · B 1",
        "!document",
        "! kept ",
    ];
    register.expect(&page, &parts).await;
    register
        .expect("classes/a", &["1 record", "maker car.vin plate car.km", "M V1 K 2 70", "!B 1"])
        .await;
    for list in ["assets", "search?q=asset.car.km+%3D+70", "search?q=70", "search?q=car.km%3E%3D70"]
    {
        register.expect(list, &["M · V1 · K 2 a", "now in revision 2 by OWNER", "!B 1"]).await;
    }
    register.expect("search?q=asset.car.km+%3D+5", &["Nothing was found"]).await;
    let holding = "M · V1 · K 2 a not vouched for 1";
    register.expect(&format!("keys/{}", public(OWNER)), &[holding, "!B 1"]).await;

    register.revise((id, &second), 3, json!({}), json!({"retire": 0})).await;
    register
        .expect(
            &page,
            &["ALERT Deleted", "OWNER deleted M · V1 · K 2 a.", "Its last data", "!Retired"],
        )
        .await;
    register.expect("assets", &["There are none"]).await;
    register
        .expect("assets?until=1970-01-01T00:00:02Z", &["M · V1 · B 1 a", "state at the end"])
        .await;
    register.expect("revisions?class=a", &["Deleted", updated, "Created"]).await;
    let period = format!("{page}/revisions?since=1970-01-01T00:00:03Z&until=1970-01-01T00:00:03Z");
    register.expect(&period, &["Revision 2 ", updated, "!Revision 1 ", "!Revision 3 "]).await;
}

#[tokio::test]
async fn a_class_shows_its_rules_and_the_fields_behind_references() {
    let schema = json!({
        "$defs": {"Place": {"type": "object", "required": ["city"], "properties": {"city": {"type": "string"}}}},
        "properties": {
            "home": {"anyOf": [{"$ref": "#/$defs/Place"}, {"type": "null"}]},
            "price": {"type": "string", "format": "decimal"},
        },
    });
    let rules =
        json!({"data_schema": schema, "decimals": 2, "unique": ["home.city?"], "compare": "exact"});
    let register = Register::new(rules).await;
    let parts = [
        "home Optional, JSON object or null",
        "home.city Required, text",
        "The smallest is 0.01.",
        "home.city, if it is given",
        "withdraw an asset",
    ];
    register.expect("classes/a", &parts).await;
    register.expect("try?class=a", &["with the fields city", "decimal number as text"]).await;
    for (name, price) in [("Cheap", "9.50"), ("Dear", "10.25")] {
        register.create(json!({"name": name, "price": price}), 1).await;
    }
    register.expect("assets?class=a&filter=asset.price+%3E+%2210.00%22", &["Dear", "!Cheap"]).await;
}

#[tokio::test]
async fn a_search_finds_the_present_holder_of_a_value_first() {
    let register =
        Register::new(json!({"records": true, "unique": ["plate"], "compare": "looks"})).await;
    let one = register.create(json!({"name": "One", "plate": "A 1"}), 1).await;
    let revised = |name: &str, plate: &str| json!({"document": {"name": name, "plate": plate}});
    let second = register
        .revise((one.id, &one), 2, revised("One", "KX19 ABC"), json!({"claims": [1]}))
        .await;
    register.revise((one.id, &second), 3, revised("One", "Z 9"), json!({"claims": [1]})).await;
    register.create(json!({"name": "KX19", "note": "ABC", "plate": "B 2"}), 1).await;
    let two = register.create(json!({"name": "Two", "plate": "C 3"}), 1).await;
    register.revise((two.id, &two), 2, revised("Two", "KX19 ABC"), json!({"claims": [2]})).await;
    let text = register.text("search?q=kx19+abc").await;
    let at = |part| text.find(part).unwrap_or_else(|| panic!("{part}: {text}"));
    let places = [
        "3 results",
        "exactly this value",
        "KX19 ABC · Two",
        "Other results",
        "B 2 · KX19",
        "Outdated revisions",
        "KX19 ABC · One",
    ]
    .map(at);
    assert!(places.is_sorted(), "{text}");
}

#[tokio::test]
async fn a_table_compares_a_declared_time_as_one_and_refuses_what_contradicts_its_class() {
    let properties =
        json!({"at": {"type": "string", "format": "date-time"}, "km": {"type": "integer"}});
    let register = Register::new(json!({"data_schema": {"properties": properties}})).await;
    for at in ["2027-02-01T00:30:00+02:00", "2027-02-01T09:30:59.5Z", "2027-02-28T23:00:00Z"] {
        register.create(json!({"at": at}), 1).await;
    }
    #[rustfmt::skip]
    let table = [
        ("field=asset.at&is=%3D&value=2027",                       "3 assets"),
        ("field=asset.at&is=%3D&value=2027-02",                    "2 assets"),
        ("field=asset.at&is=%3C&value=1.2.2027",                   "1 asset<"),
        ("field=asset.at&is=%3D&value=2027-02-01+10:30:59.5%2B01:00", "1 asset<"),
        ("field=asset.at&is=%3E&value=2027-02-01+09:31",           "1 asset<"),
        ("filter=asset.km%3D%225%22",                              "asset.km has numbers"),
        ("filter=asset.at%3D%222027-2-1%22",                       "asset.at is no time"),
    ];
    for (query, expected) in table {
        let page = browse(&register.world, &format!("/explorer/classes/a?{query}"), HTML).await;
        assert!(page.text.contains(expected), "{query}: {}", page.text);
    }
}

#[tokio::test]
async fn a_class_is_a_table_with_filters_an_order_and_a_file() {
    let properties = json!({"price": {"type": "string", "format": "decimal"}, "status": {"enum": ["new", "sold"]}});
    let rules =
        json!({"data_schema": {"properties": properties}, "unique": ["serial"], "decimals": 2});
    let register = Register::new(rules).await;
    let rows = [
        json!({"serial": "A", "price": "10.25", "status": "new", "size": {"kg": 3}}),
        json!({"serial": "B", "price": "9.50", "status": "sold", "=note": "=1+1"}),
        json!({"serial": "C", "price": "100", "status": "new"}),
    ];
    let mut made = Vec::new();
    for data in rows {
        made.push(register.create(data, 1250).await);
    }
    register.freeze(json!({"asset": made[0].id}), 1).await;
    register.act("withdraw", (made[2].id, &made[2]), OWNER, 1250).await;
    let head = "serial status price =note size.kg First issue";
    register
        .expect("classes/a", &["3 assets", head, "A frozen new 10.25 3 12.50", "C withdrawn new"])
        .await;
    let filtered = "classes/a?filter=asset.price%3C50&field=asset.status&is=%3D&value=new";
    register.expect(filtered, &["1 assetRemove", "A frozen", "!B sold", "!C withdrawn"]).await;
    let path = "/explorer/classes/a?sort=asset.price&format=csv";
    let file = browse(&register.world, path, HTML).await.text;
    let without_keys = |line: &str| {
        let cells = Vec::from_iter(line.split(','));
        [&cells[1..2], &cells[5..]].concat().join(",")
    };
    let expected = [
        "_state,_first_issue,serial,status,price,'=note,size.kg",
        r#",12.50,B,sold,"9.50",'=1+1,"#,
        r#"frozen,12.50,A,new,"10.25",,3"#,
        r#"withdrawn,12.50,C,new,"100",,"#,
    ];
    assert_eq!(Vec::from_iter(file.lines().map(without_keys)), expected);
    register.create(json!({"serial": "D"}), 1).await;
    let refused = browse(&register.world, path, HTML).await;
    assert!(refused.text.contains("a download has at most 3 rows"), "{}", refused.text);
}
