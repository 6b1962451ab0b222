//! Registers that change, and writes that do what was meant or fail, with the command.

use std::{
    io::{self, Read, Write},
    net::{TcpListener, TcpStream},
    sync::{Arc, mpsc},
    thread,
};

use cairn_client::{AttachedBy, Client, Notice, Trust, api::erasures::PlanRequest, attachment};
use serde_json::json;

use super::{
    commands::text,
    federation::until,
    trade::{Market, words},
};

const CLOSED: &str = r#"{"properties":{"vin":{}},"additionalProperties":false}"#;
const WITH_IBAN: &str =
    r#"{"properties":{"vin":{},"iban":{"type":"string"}},"additionalProperties":false}"#;

#[test]
fn a_record_takes_a_new_column_with_its_seal_and_a_rule_to_erase_it() {
    let market = Market::open("living-columns");
    market.run("reader publish");
    market.run(&format!("class create car --records --unique vin --schema {CLOSED}"));
    market.run(r#"asset create --class car --data {"vin":"V1"}"#);
    market.run(&format!("class update car --schema {WITH_IBAN} --seal iban --for a"));
    let update = r#"record update car/V1 --revision 1 --data {"vin":"V1","iban":"DE89"}"#;
    market.refuses(&format!("{update} --keep-version"), "is not allowed by the schema");
    market.run(update);
    assert_eq!(market.run("record get car/V1")["data"]["iban"]["sealed"], "cairn/1");
    assert_eq!(market.run("open car/V1 --field iban")["fields"][0]["value"], "DE89");

    assert!(market.says("asset show car/V1").contains("revised under version 2"));
    let search = r#"record list --class car --filter asset.iban="DE89""#;
    market.refuses(search, "--allow-partial");
    assert!(market.says(&format!("{search} --allow-partial")).contains("asset.iban is sealed"));
    market.write("read.json", &market.run("record get car/V1")["data"].to_string());
    market.refuses("record update car/V1 --revision 2 --data @read.json", "cairn open");
    let without = r#"record update car/V1 --revision 2 --data {"vin":"V1"}"#;
    market.refuses(without, "leaves out `data.iban`");
    market.run(&format!("{without} --remove iban"));
    market.run(&update.replace("--revision 1", "--revision 3"));

    market.run("class update car --erasable-by issuer");
    let refused = market.shell.run(&words("erase --asset car/V1 --yes"));
    let said = String::from_utf8([refused.stdout, refused.stderr].concat()).unwrap();
    assert!(!refused.status.success() && said.contains("cairn record accept"), "{said}");
    market.run("record accept car/V1");
    let id = market.run("record get car/V1")["id"].as_str().unwrap().to_owned();
    market.run(&format!("erase --asset {id} --yes"));
    let is_gone = || !market.says(&format!("record get {id}")).contains("iban");
    until("the column is erased", || is_gone().then_some(()));
}

#[test]
fn another_period_of_retention_needs_a_confirmation() {
    let market = Market::open("living-periods");
    for (name, flag, can_accept) in [("car", " --records", true), ("note", "", false)] {
        market.run(&format!("class create {name} --retention 30d{flag}"));
        let update = format!("class update {name} --retention 10y");
        let said = market.shell.fails(1, &words(&update));
        assert_eq!(market.run(&format!("{update} --yes"))["version"], 2);
        assert!(said.contains("existing assets keep their period"), "{said}");
        assert_eq!(said.contains("cairn record accept"), can_accept, "{said}");
    }
}

#[test]
fn a_plate_is_one_value_with_and_without_its_space() {
    let market = Market::open("living-plates");
    market.run("class create car --records --unique plate --compare compact");
    market.run(r#"asset create --class car --data {"plate":"KX19ABC"}"#);
    let spaced = r#"asset create --class car --data {"plate":"kx19\u0020abc"}"#;
    market.refuses(spaced, "CLASS_UNIQUE");
}

#[test]
fn a_payment_can_be_repeated_after_its_class_has_sealed_a_field() {
    let market = Market::open("living-later-seal");
    market.run("reader publish");
    let schema = r#"{"required":["ref"],"properties":{"ref":{"type":"string"}}}"#;
    market.run(&format!("class create coin --metadata-schema {schema}"));
    market.run(r#"asset create --class coin --data {} --amount 9 --metadata {"ref":"0"}"#);
    let pay = r#"asset transfer --asset coin --to b:1 --metadata {"ref":"1"} --idempotency-key"#;
    market.run(&format!("{pay} first"));
    assert!(market.says("class update coin --seal metadata.ref --for a").contains("--no-seal"));
    assert_eq!(market.run(&format!("{pay} first"))["resubmitted"], true);
    market.refuses(&format!("{pay} second"), "drop that seal");
}

#[test]
fn editors_come_and_go_and_an_old_record_waits_for_its_owner() {
    let market = Market::open("living-editors");
    market.run("class create car --records --unique vin --issuer a,b");
    market.run(r#"asset create --class car --data {"vin":"OLD"} --key b"#);
    assert!(market.says("class update car --add-editor b,c").contains("cairn record accept"));
    market.run(r#"asset create --class car --data {"vin":"NEW"} --key b"#);
    let update = |vin: &str, revision: u32, key: &str| {
        format!(
            r#"record update car/{vin} --revision {revision} --data {{"vin":"{vin}","km":{revision}}} --key {key}"#
        )
    };
    market.run(&update("NEW", 1, "c"));
    assert!(market.says("asset show car/NEW").contains("issued by b data written by c"));
    market.refuses(&update("OLD", 1, "c"), "cairn record accept");
    market.refuses("class update car --remove-editor a", "is no editor, and never was one");
    market.refuses("class update car --remove-issuer c", "is no issuer, and never was one");
    market.refuses("class update car --no-seal vin", "is not sealed, and never was");
    market.refuses("record accept car/OLD --key c", "do not own");
    for outcome in ["committed", "unchanged"] {
        assert_eq!(market.run("record accept car/OLD --key b")["outcome"], outcome);
    }
    market.run(&update("OLD", 1, "c"));
    assert_eq!(market.holdings("car/OLD"), [0, 1, 0]);

    assert!(market.says("class update car --remove-issuer b").contains("until --remove-editor"));
    let dismissal = market.says("class update car --remove-editor b");
    assert!(
        dismissal.contains("can no longer transfer")
            && dismissal.contains("from before the class had editors")
    );
    market.refuses(&update("NEW", 2, "b"), "has editors");
    market.refuses("record delete car/NEW --revision 2 --key b", "has editors");
    market.run("record delete car/NEW --revision 2 --key c");
    let again = market.says("class update car --remove-editor b");
    assert!(again.contains("removed before") && !again.contains("no longer"), "{again}");
    let last = market.says("class update car --remove-editor c");
    assert!(last.contains("no editor is left") && !last.contains("editors still"), "{last}");
}

#[test]
fn the_import_of_a_colleague_restores_no_erased_withdrawn_or_deleted_record() {
    let market = Market::open("living-colleague");
    market.run(
        "class create per --records --unique no --issuer a,b --authority c --erasable-by issuer",
    );
    market.write("p.csv", "no,name\n1,Erika\n2,Forged\n3,Bob\n");
    let first = market.list("asset import p.csv --class per");
    market.says("erase --asset per/1 --yes --wait-confirmed");
    market.write("one.csv", "no,name\n1,Erika\n");
    let undeleted = market.run("asset import one.csv --class per --key b");
    assert_eq!(undeleted["status"], "skipped", "no advice to update the record");
    market.run("record delete per/1 --revision 1");
    market.run("authority withdraw --asset per/2 --owner a --reason forged --key c");
    market.run("record delete per/3 --revision 1");
    // The erased record is not the last that had its value.
    let other = market.run(r#"asset create --class per --data {"no":1}"#);
    market.run(&format!("record delete {} --revision 1", text(&other, "asset_id")));

    let import = "asset import p.csv --class per --key b";
    let rows = market.list(import);
    let states = Vec::from_iter(rows.iter().map(|it| text(it, "status")));
    assert_eq!(states, ["skipped", "skipped", "skipped"]);
    assert_eq!(rows[0]["id"], first[0]["id"]);
    assert!(market.says(import).contains("not written again"));
    market.write("p.csv", "no,name\n3,Clara\n");
    assert_eq!(market.run(import)["status"], "committed", "other data is a new record");
    assert_eq!(market.list("record list").len(), 1);

    assert!(market.says(r#"record list --filter asset.no="3""#).contains("is a number"));
    assert!(market.says("record list --class per --filter asset.name=3").contains("is a text"));
    market.run("authority freeze --class per --owner b --reason stolen --key c");
    assert!(market.says("asset holders per/3").contains("OWNER FROZEN: b"));
}

/// The URL of a relay to a validator. It runs `before` each time before it passes on a request with this text.
fn relay(url: &str, text: &'static str, before: impl Fn() + Clone + Send + 'static) -> String {
    let target = url.trim_start_matches("http://").to_owned();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let own = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        for mut caller in listener.incoming().flatten() {
            let mut node = TcpStream::connect(&target).unwrap();
            node.set_nodelay(true).and(caller.set_nodelay(true)).unwrap();
            let (mut from, mut to) = (node.try_clone().unwrap(), caller.try_clone().unwrap());
            thread::spawn(move || io::copy(&mut from, &mut to));
            let before = before.clone();
            thread::spawn(move || {
                let mut bytes = [0; 4096];
                while let Ok(count @ 1..) = caller.read(&mut bytes) {
                    if String::from_utf8_lossy(&bytes[..count]).contains(text) {
                        before();
                    }
                    node.write_all(&bytes[..count]).unwrap();
                }
            });
        }
    });
    own
}

/// A node shows an erasure only some milliseconds after its commit, and the command needs longer to start.
#[test]
fn an_import_right_after_an_erasure_restores_nothing() {
    let market = Market::open("living-just-erased");
    market.run("class create per --records --unique no --issuer a,b --erasable-by issuer");
    let client = Client::new([&market.shell.url]).unwrap();
    let key = Arc::new(cairn_keys::read(&market.shell.home.join("a")).unwrap());
    for no in 1..=8 {
        let created = market.run(&format!(r#"asset create --class per --data {{"no":{no}}}"#));
        let id = text(&created, "asset_id");
        market.run(&format!(r#"record update {id} --revision 1 --data {{"no":10{no}}}"#));
        market.write("p.csv", &format!("no\n{no}\n"));
        let (assets, signers) = (vec![id.parse().unwrap()], vec![key.public()]);
        let request = PlanRequest { assets, signers, ..PlanRequest::default() };
        let (client, key) = (client.clone(), Arc::clone(&key));
        let url = relay(&market.shell.url, "former=1", move || {
            client.erase(&client.plan_erasure(&request).unwrap(), &[&*key]).unwrap();
        });
        let row = market.run(&format!("asset import p.csv --class per --key b --url {url}"));
        assert_eq!(row["status"], "skipped", "row {no}");
    }
}

#[test]
fn a_mistyped_field_is_not_published_in_place_of_a_sealed_one() {
    let market = Market::open("living-mistyped");
    market.run("reader publish");
    market.run("class create deal --records --unique no --seal price --for a");
    market.write("p.csv", "no,item,prise\n1,ring,700\n");
    market.refuses("asset import p.csv --class deal", "`data.prise`");
    market.write("p.csv", "no,item,price\n1,ring,700\n2,gift,\n");
    assert_eq!(market.list("asset import p.csv --class deal").len(), 2);
    let update = "record update deal/2 --revision 1 --data";
    market.refuses(&format!(r#"{update} {{"no":2,"item":"pin","prise":5}}"#), "`data.prise`");
    market.run(&format!(r#"{update} {{"no":2,"item":"pin"}}"#));
}

#[test]
fn a_mistyped_key_gets_no_right_in_a_class() {
    let market = Market::open("living-rights");
    let key = cairn_client::SigningKey::from_seed([77; 32]).public();
    market.run("class create car --records --editor b --authority c");
    let member = market.member_key();
    for line in [
        "class create van --issuer KEY".to_owned(),
        "class create van --records --editor KEY".to_owned(),
        "class update car --add-issuer KEY".to_owned(),
        "class update car --add-editor KEY".to_owned(),
        format!("class replace-authority car --authority KEY --yes --key {member}"),
    ] {
        market.refuses(&line.replace("KEY", &key.to_string()), "may be mistyped");
    }
    let address = cairn_client::keys::address_of(&key);
    market.run(&format!("class update car --add-issuer {address}"));
    market.run(&format!("class update car --add-issuer {key} --add-editor {key}"));
}

#[test]
fn a_group_that_takes_shares_is_signed_only_on_stated_terms() {
    let market = Market::open("living-group");
    market.run("class create eur --reissuable");
    market.run("asset create --class eur --data {} --to a:9");
    market.save("new.tx", "asset create --data {} --key b --prepare");
    for taking in
        ["asset transfer --asset eur --to b:5 --prepare", "asset issue eur 5 --to b --prepare"]
    {
        market.save("taking.tx", taking);
        market.save("group.json", "group bind new.tx taking.tx");
        market.refuses("group sign group.json", "--give and --get");
        market.refuses("group sign group.json --give eur:4", "differs from --give");
        market.refuses("group sign group.json --give eur:5 --get eur:1", "differs from --get");
        market.save("a.json", "group sign group.json --give eur:5");
        market.save("b.json", "group sign group.json --key b");
    }
    market.run("group send a.json b.json");
    assert_eq!(market.holdings("eur"), [9, 5, 0]);
}

#[test]
fn an_authority_consents_to_its_replacement_or_the_members_vote() {
    let market = Market::open("living-authority");
    assert!(!market.says("class create bond --authority c").contains("can replace"));
    market.refuses("class update bond --authority a", "AUTHORITY_SIGNER");
    market.run("class update bond --authority b --key a --key c");
    market.run(&format!("class close bond --yes --key {}", market.member_key()));
    market.refuses("class update bond --add-issuer b --key b", "closed for ever");
    market.run("class update bond --authority c --key b");
    let vote =
        format!("class replace-authority bond --authority a,b --key {}", market.member_key());
    assert_eq!(market.run(&format!("{vote} --dry-run"))["votes"]["power"], 0);
    for _ in 0..2 {
        assert_eq!(market.run(&format!("{vote} --yes"))["in_force"], true);
    }
    assert!(market.says("class show bond").contains("when 2 of its 2 keys sign"));
    market.run("class update bond --authority c --authority-threshold 1 --key a --key b");
    market.refuses(&format!("{vote} --yes"), "carried out once");
}

#[test]
fn no_write_revives_erased_data_hits_another_record_or_drops_an_event() {
    let market = Market::open("living-writes");
    market
        .run("class create v --records --unique vin --unique-optional plate --erasable-by issuer");
    let create = r#"asset create --class v --idempotent --data {"vin":"K4","name":"secret"}"#;
    let first = market.run(create);
    let id = text(&first, "asset_id");
    market.run(&format!("erase --asset {id} --yes"));
    market.run(&format!("record delete {id} --revision 1"));
    assert_eq!(market.run(create)["asset_id"], id);
    assert!(market.list("record list").is_empty());

    market.run(r#"asset create --class v --data {"vin":"V1","plate":"P1"}"#);
    market.run(r#"record update v/P1 --revision 1 --data {"vin":"V1","plate":"P2"}"#);
    let second = market.run(r#"asset create --class v --data {"vin":"V2","plate":"P1"}"#);
    market.run(r#"asset create --class v --data {"vin":"P2x"}"#);
    for name in ["v/P1", "v/plate=p1"] {
        market.refuses(&format!("record delete {name} --revision 1"), text(&second, "asset_id"));
    }
    // The value was a plate, and is a VIN now.
    market.run(r#"record update v/V1 --revision 2 --data {"vin":"V1"}"#);
    market.run(r#"record update v/P2x --revision 1 --data {"vin":"P2"}"#);
    market.refuses("record delete v/P2 --revision 2", "another record has had the name");
    market.run("record delete v/V2 --revision 1");

    for result in ["passed", "failed", "passed", "failed", "passed"] {
        let attested = market.twice(&format!(r#"attest asset v/V1 --data {{"test":"{result}"}}"#));
        assert_eq!(attested["resubmitted"], false);
    }
    let all = market.list("attest list --asset v/V1");
    assert_eq!((all.len(), &all[4]["data"]), (5, &json!({"test": "passed"})));
}

#[test]
fn a_payment_is_reversed_once_and_a_hold_is_taken_in_part_or_cancelled() {
    let market = Market::open("living-payments");
    market.run("class create eur --decimals 2 --authority c");
    market.run("asset create --class eur --data {} --amount 100");
    let id_of = |line: &str| text(&market.run(line), "transaction_id").to_owned();
    for (signer, other) in [("b", "c"), ("c", "b")] {
        let payment = id_of("asset transfer --asset eur --to b:12.50");
        market.refuses(&format!("escrow refund {payment}"), "cairn asset reverse");
        market.refuses(&format!("asset reverse {payment}"), "has to sign");
        let reversal = market.twice(&format!("asset reverse {payment} --key {signer}"));
        let reversal = text(&reversal, "transaction_id");
        assert_eq!(id_of(&format!("asset reverse {payment} --key {other}")), reversal);
        let shown = &market.run(&format!("tx show {reversal}"))["transaction"]["metadata"];
        assert!(shown.to_string().contains(&payment), "{shown}");
        assert_eq!(market.holdings("eur"), [10_000, 0, 0]);
    }

    let payment = id_of("asset transfer --asset eur --to b:1");
    let reversal = id_of(&format!("asset reverse {payment} --key c"));
    market.run("class update eur --authority a --key a --key c");
    assert_eq!(id_of(&format!("asset reverse {payment} --key b")), reversal);
    market.run("class update eur --authority c --key a");

    let hold = "escrow create eur 30 --to b --deadline 1h";
    let taken = id_of(hold);
    let cancelled = id_of(hold);
    market.refuses(&format!("escrow claim {taken} --amount 31 --key b"), "has only 30.00");
    let claim = id_of(&format!("escrow claim {taken} --amount .5 --key b"));
    let early = market.shell.fails(1, &words(&format!("escrow cancel {cancelled}")));
    assert!(early.contains("ESCROW_LOCKED") && !early.contains("since 1970"), "{early}");
    let returned = market.twice(&format!("escrow cancel {cancelled} --key b"));
    let undo = format!("asset reverse {}", text(&returned, "transaction_id"));
    market.refuses(&undo, "cannot be reversed");
    assert_eq!(market.holdings("eur"), [9950, 50, 0]);
    market.run(&format!("asset reverse {claim} --key b"));
    assert_eq!(market.holdings("eur"), [10_000, 0, 0]);

    let escrow = id_of(hold);
    market.run("authority freeze --class eur --owner a --reason lost --key c");
    assert!(market.says("escrow list --owner b").contains("nothing: frozen"));
    assert!(market.says("asset list").contains("(OWNER FROZEN) eur"));
    let take = "authority reassign --asset eur --owner a --to b --amount all --reason lost --key c -o json";
    let done = market.shell.run(&words(take));
    assert_eq!(done.status.code(), Some(1), "the escrow is left");
    let done: serde_json::Value = serde_json::from_slice(&done.stdout).unwrap();
    assert_eq!(done["left"], json!([format!("{escrow}:0")]));
}

/// The assets of which the Rust library warns when it verifies a file.
fn stopped_in_the_library(market: &Market, file: &str) -> Vec<String> {
    let (sender, stopped) = mpsc::channel();
    let client = Client::builder([market.shell.url.clone()]).on_notice(move |notice| {
        if let Notice::Stopped { asset, .. } = notice {
            sender.send(asset.to_string()).unwrap();
        }
    });
    let trust = Trust::read(&std::fs::read(market.genesis()).unwrap()).unwrap();
    let file = attachment(&market.shell.home.join(file)).unwrap();
    let (client, mut by) = (client.build().unwrap(), AttachedBy::default());
    let by_default = client.verify_file(&file, by, &trust);
    by.allow_stopped = true;
    client.verify_file(&file, by, &trust).unwrap();
    let stopped: Vec<_> = stopped.try_iter().collect();
    assert_eq!(by_default.is_ok(), stopped.is_empty());
    stopped
}

#[test]
fn whatever_shows_an_asset_says_that_it_is_stopped_and_names_the_unit() {
    let market = Market::open("living-states");
    let trust = format!("--trust {}", market.genesis());
    market.write("cert.pdf", "certificate");
    market.run("class create cert --unique n --decimals 2 --authority c");
    let made = market.run(r#"asset create --class cert --data {"n":"gold"} --attach cert.pdf"#);
    let id = text(&made, "asset_id");
    market.save("first.txt", "digest");
    market.save("prepared.json", "tx prepare --owner a --asset cert --to b:0.50");
    assert!(market.says("tx sign prepared.json").contains("lack their decimal point"));
    market.save("receipt.json", &format!("tx receipt {id}"));
    let offline = market.says(&format!("verify receipt receipt.json {trust}"));
    assert!(offline.contains("lack their decimal point") && offline.contains("later withdrawal"));

    assert!(stopped_in_the_library(&market, "cert.pdf").is_empty());
    let views = [
        format!("verify file cert.pdf {trust} --expect attached"),
        format!("tx show {id}"),
        "asset show cert".to_owned(),
        "asset history cert".to_owned(),
        "asset holders cert".to_owned(),
        "asset supply cert".to_owned(),
        "attest list --asset cert".to_owned(),
        "query assets --class cert".to_owned(),
        "query text assets gold".to_owned(),
    ];
    let all_say = |word: &str, further: &[&str]| {
        for line in views.iter().map(String::as_str).chain(further.iter().copied()) {
            let said = market.says(line);
            assert!(said.to_lowercase().contains(word), "{line}: {said}");
        }
    };
    market.run("authority freeze --asset cert --reason audit --key c");
    all_say("frozen", &["asset list", "query outputs --asset cert"]);
    market.run("authority withdraw --asset cert --owner a --amount all --reason forged --key c");
    all_say("withdrawn", &[]);
    assert_eq!(stopped_in_the_library(&market, "cert.pdf"), [id]);
    assert!(market.says(&views[0]).contains(r#"with the reason "forged""#));

    market.run("class create stone --unique n --authority c");
    market.run(r#"asset create --class stone --data {"n":1}"#);
    market.run(r#"asset split stone/1 --part {"n":2} --part {"n":3}"#);
    market.run(r#"asset split stone/2 --part {"n":4}"#);
    let line = "authority freeze --asset stone/1 --reason stolen --key c";
    assert!(
        market.shell.fails(1, &line.split(' ').collect::<Vec<_>>()).contains("--no-descendants")
    );
    let freeze = market.run(&format!("{line} --no-descendants"));
    assert_eq!(freeze["parts"].as_array().unwrap().len(), 3);
    assert!(market.says("asset show stone/4").contains("PARENT FROZEN"));

    let first = std::fs::read_to_string(market.shell.home.join("first.txt")).unwrap();
    let second = market.save("second.txt", "digest");
    market.write("both.txt", &format!("{first}{second}"));
    assert_eq!(market.run(&format!("verify digest both.txt {trust}"))["digests"], 2);
    let (start, _) = first.rsplit_once(':').unwrap();
    market.write("both.txt", &format!("{start}:{}\n{second}", "0".repeat(64)));
    market.refuses(&format!("verify digest both.txt {trust}"), "this concerns");
}
