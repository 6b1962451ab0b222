//! The Rust library's outbox, with a real PostgreSQL. `e2e/suites/sinks` tests the faults.

use std::{
    path::Path,
    process::{Command, Stdio},
};

use cairn_base::clock;
use cairn_client::{
    Client, Create, ErrorCode, OutputReference, Share, SigningKey, Transfer,
    ledger::{idempotency::IdempotencyKey, transaction::build},
    outbox::{EntryState, OutboxError},
};
use cairn_sink::{DevSink, DevSql};
use cairn_testing::KillOnDrop;
use serde_json::{Value, json};
use tokio_postgres::NoTls;

use super::federation::{Federation, free_ports, until};

include!("outbox/guide.rs");

#[test]
fn the_library_does_the_work_once_and_only_with_its_transaction() {
    let guide = include_str!("../../../docs/guides/both-or-neither.md");
    assert!(guide.contains(include_str!("outbox/guide.rs")));
    let mut federation = Federation::found("outbox", 1);
    federation.start_all();
    federation.nodes[0].commits();
    let client = Client::new([format!("http://127.0.0.1:{}", federation.nodes[0].api)]).unwrap();
    let [port, ..] = free_ports::<6>();
    let directory = federation.scratch.0.clone();
    let ledger = DevSink { directory, base_port: port, urls: Vec::new(), cluster: String::new() };
    let postgres = DevSql::start(vec![ledger], false).unwrap();
    let mut sink = Command::new(env!("CARGO_BIN_EXE_cairn"));
    sink.args(["sink", "postgres", "--url", client.url(), "--database", postgres.url()]);
    let _sink = KillOnDrop(sink.stderr(Stdio::null()).spawn().unwrap());

    let runtime = tokio::runtime::Runtime::new().unwrap();
    let (session, socket) =
        runtime.block_on(tokio_postgres::connect(postgres.url(), NoTls)).unwrap();
    runtime.spawn(socket);
    let db = &mut Db(runtime.handle().clone(), session);
    let ready = "SELECT resolvers[1]::text FROM cairn.position, cairn.outbox_settings";
    until("the outbox is installed", || db.text(ready, &[]).ok()?);
    db.text("CREATE TABLE orders (key text, state text)", &[]).unwrap();

    let outbox = Outbox::new(&client);
    let [shop, bob] = [1, 2].map(|it| SigningKey::from_seed([it; 32]));
    let points = Create::new(r#"{"rate": 1.50}"#).to(shop.public(), 100).idempotency_key("points");
    let asset = outbox.commit_both(db, Write::Create(&points, &shop), |_, _| Ok(())).unwrap().id;
    let pay = |key, amount| Transfer::of(asset).to(bob.public(), amount).idempotency_key(key);
    for is_new in [true, false] {
        db.text("BEGIN", &[]).unwrap();
        assert_eq!(outbox.add(db, Write::Transfer(&pay("a", 25), &shop)).unwrap().is_new, is_new);
        db.text("COMMIT", &[]).unwrap();
        order(&outbox, db, Write::Transfer(&pay("b", 30), &shop)).unwrap();
    }

    let failed = outbox.commit_both(db, Write::Transfer(&pay("c", 1), &shop), |db, _| {
        db.text("SELECT 1 / 0", &[]).map(drop)
    });
    assert!(matches!(failed, Err(OutboxError::Database(_))), "{failed:?}");
    let short = outbox.commit_both(db, Write::Transfer(&pay("c", 46), &shop), |_, _| Ok(()));
    assert!(matches!(short, Err(OutboxError::Declined { code, .. }) if code == "INSUFFICIENT"));
    let spent = OutputReference { transaction: asset, index: 0 };
    until("a double spend is sent within its deadline, and rolled back", || {
        let twice = pay("c", 1).spend(spent).until(clock::unix_ms() + 1000);
        let signed = [client.sign_transfer(&twice, &[&shop]).ok()?.bytes];
        let error = order(&outbox, db, Write::Presigned("c", &signed)).unwrap_err();
        let OutboxError::<Error>::RolledBack(Some(cause)) = error.downcast_ref()? else {
            return None;
        };
        (cause.code() == Some(&ErrorCode::DoubleSpend)).then_some(())
    });
    let rest =
        outbox.commit_both(db, Write::Transfer(&pay("c", 45), &shop), |_, _| Ok(())).unwrap();
    assert_eq!(
        (rest.state, client.transaction(&rest.id).unwrap().outputs().len()),
        (EntryState::Committed, 1)
    );
    assert_eq!(db.text("SELECT string_agg(key, ' ') FROM orders", &[]).unwrap().unwrap(), "b");

    an_entry_whose_template_named_no_chain_pays_once(&client, db);
    the_key_of_a_sealed_payment_gets_no_entry(&client, db, &federation.scratch.0.join("reader"));
}

/// The first calls are those of the library of 0.4.0.
fn an_entry_whose_template_named_no_chain_pays_once(client: &Client, db: &mut Db) {
    let [payer, bob] = [3, 4].map(|it| SigningKey::from_seed([it; 32]));
    let created = client.create(&Create::new("{}").to(payer.public(), 10), &payer).unwrap();
    let asset = created.id;
    let shares = [Share::to(bob.public(), 5), Share::to(payer.public(), 5)];
    let metadata = IdempotencyKey::of_text(payer.public(), "old").add_to("null");
    let template = build::prepare(asset, &metadata, &[], &shares[..1]).unwrap().to_json();
    let request = json!({
        "key": "old", "two_phase": false, "template": String::from_utf8(template).unwrap(),
        "chain": client.transaction(&asset).unwrap().terms().unwrap().chain, "height": created.height,
    });
    db.text("BEGIN", &[]).unwrap();
    let claim = db.text("SELECT cairn.outbox_claim($1)", &[&request.to_string()]).unwrap();
    let mut claim: Value = serde_json::from_str(&claim.unwrap()).unwrap();
    let spend = build::Spend::of(payer.public(), OutputReference { transaction: asset, index: 0 });
    let metadata = json!({ "$cairn": claim["terms"] }).to_string();
    let signed = build::transfer(asset, &metadata, &[spend], &shares, &[&payer]).unwrap();
    let made = cairn_client::signed_unit(&[&signed]).unwrap().remove(0);
    claim["transactions"] = json!([String::from_utf8(signed).unwrap()]);
    claim["body_hash"] = json!(made.body_hash());
    db.text("SELECT cairn.outbox_store($1)", &[&claim.to_string()]).unwrap();
    db.text("COMMIT", &[]).unwrap();

    let payment = Transfer::of(asset).to(bob.public(), 5).idempotency_key("old");
    until("the entry is committed", || {
        let entry = Outbox::new(client).add(db, Write::Transfer(&payment, &payer)).unwrap();
        assert_eq!((entry.is_new, entry.id), (false, made.id()));
        (entry.state == EntryState::Committed).then_some(())
    });
    assert_eq!(client.spendable(&[bob.public()], &asset).unwrap(), 5);
}

fn the_key_of_a_sealed_payment_gets_no_entry(client: &Client, db: &mut Db, reader: &Path) {
    let payer = SigningKey::from_seed([5; 32]);
    let asset = client.create(&Create::new("{}").to(payer.public(), 10), &payer).unwrap().id;
    client.publish_reader_key(&payer, reader).unwrap();
    let plain = Transfer::of(asset).to(payer.public(), 5).idempotency_key("INV-1");
    let sealed = plain.clone().metadata(r#"{"for":"INV-1"}"#).seal("for", [payer.public()]);
    let paid = client.transfer(&sealed, &[&payer]).unwrap().id;
    let again = Outbox::new(client).commit_both(db, Write::Transfer(&plain, &payer), |_, _| Ok(()));
    assert!(again.unwrap_err().to_string().contains(&paid.to_string()));

    let sealed = sealed.metadata(r#"{"for":"INV-2"}"#).idempotency_key("INV-2");
    let mut commit = |key: &SigningKey| {
        Outbox::new(client).commit_both(db, Write::Transfer(&sealed, key), |_, _| Ok(())).unwrap()
    };
    let first = commit(&payer);
    let successor = cairn_client::keys::successor_of(&payer, &SigningKey::from_seed([6; 32]));
    client.replace_key(&payer, &successor).unwrap();
    let again = commit(&successor);
    assert_eq!((again.is_new, again.id), (false, first.id));
}
