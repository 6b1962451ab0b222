//! The command moves nothing on a guess, and its exit code 0 means the whole result.

use serde_json::{Value, json};

use super::{
    commands::{address, text},
    trade::{Market, words},
};

/// The exit code and the JSON of a command that prints one value, also if it fails.
fn outcome(market: &Market, line: &str) -> (i32, Value) {
    let done = market.shell.run(&words(&format!("{line} -o json")));
    (done.status.code().unwrap(), serde_json::from_slice(&done.stdout).unwrap_or_default())
}

#[test]
fn a_bare_key_is_paid_only_if_somebody_knows_it() {
    let market = Market::open("guesses-keys");
    market.run("class create eur --reissuable --authority c");
    market.run("class create box --custody");
    market.run("asset create --class eur --data {} --amount 100");
    market.run("asset create --class box --data {}");
    // To the command, a new key is the same as a valid misspelling of another.
    let key = market.shell.key("new");
    market.write("pay.csv", &format!("recipient,amount,reference\nb,1,R-1\n{key},1,R-2\n"));
    market.write("own.csv", &format!("name,owner\nfirst,b\nsecond,{key}\n"));
    let lines = [
        "asset transfer --asset eur --to KEY:1",
        "asset transfer --asset eur --to b:1 --to b+KEY:1 --dry-run",
        "tx prepare --owner a --asset eur --to KEY:1",
        "asset create --data {} --to KEY",
        "asset issue eur 1 --to KEY",
        "asset split eur:1 --part {} --to KEY",
        "asset move eur 1 --to-ledger south --to KEY",
        "escrow create eur 1 --to KEY --deadline 1h",
        "custody hand-over --asset box --to KEY",
        "authority reassign --asset eur --owner a --to KEY --amount 1 --reason lost --key c",
        "authority freeze --class eur --owner KEY --reason lost --key c",
        "class create bond --administrator KEY",
        "class create bond --authority c,KEY",
        "class update eur --administrator KEY",
        "asset pay pay.csv --asset eur",
        "asset import own.csv --owner-column owner",
        "asset import own.csv --to KEY",
    ];
    for line in lines {
        let said = market.shell.fails(1, &words(&line.replace("KEY", &key)));
        assert!(said.contains("may be mistyped") && !said.contains(&address(&key)), "{said}");
    }
    assert_eq!(market.holdings("eur"), [100, 0, 0]);

    // It is known as a signer of the command, as an owner, as a former owner, and as an issuer.
    let pay = |to: &str| market.run(&format!("asset transfer --asset eur --to {to}:1"));
    market.run(&format!("asset create --data {{}} --to {key} --key new --dry-run"));
    pay(&address(&key));
    pay(&key);
    market.run("asset transfer --asset eur --to a:all --key new");
    pay(&key);
    assert_eq!(market.list("asset pay pay.csv --asset eur").len(), 2);
    let issuer = market.shell.key("issuer");
    market.run("asset create --data {} --to b --key issuer");
    pay(&issuer);

    assert!(market.shell.says(&["key", "new"]).starts_with("address      cairn1"));
}

#[test]
fn the_signers_leave_the_administrators_only_on_request() {
    let market = Market::open("guesses-administrators");
    let others = "--administrator b,c --threshold 2";
    market.run("class create eur");
    for line in [format!("class create bond {others}"), format!("class update eur {others}")] {
        market.refuses(&line, "add --yes to hand it over");
        market.run(&format!("{line} --yes"));
    }
    market.run(&format!("class create bond {others}"));
}

#[test]
fn several_shares_need_an_amount_or_the_word_all() {
    let market = Market::open("guesses-amounts");
    market.run("class create eur --authority c");
    market.run("class create more --reissuable");
    market.run("class create stone --authority c");
    let eur = market.run("asset create --class eur --data {} --amount 100");
    market.run("asset create --class more --data {}");
    market.run("asset create --class stone --data {}");
    let spend = format!("asset transfer --asset eur --to b --spend {}:0", text(&eur, "asset_id"));
    let lines = [
        "asset transfer --asset eur --to b",
        "asset transfer --asset more --to b",
        spend.as_str(),
        "tx prepare --owner a --asset eur --to b",
        "asset move eur --to-ledger south --to b",
        "authority reassign --asset eur --owner a --to b --reason lost --key c",
        "authority withdraw --asset eur --owner a --reason lost --key c",
    ];
    lines.iter().for_each(|line| market.refuses(line, "--amount all"));
    market.refuses("asset create --data {} --to b:all", "takes a number");
    assert_eq!(market.holdings("eur"), [100, 0, 0]);

    market.run("asset transfer --asset eur --to b:all");
    market.run("asset transfer --asset eur --to c --amount all --key b");
    market.run("authority reassign --asset eur --owner c --to a --amount all --reason x --key c");
    assert_eq!(market.holdings("eur"), [100, 0, 0]);
    market.run("asset transfer --asset stone --to b");
    market.run("authority reassign --asset stone --owner b --to a --reason lost --key c");
    market.run("authority withdraw --asset stone --owner a --reason forged --key c");
}

#[test]
fn a_proof_succeeds_only_for_what_is_committed_and_in_force() {
    let market = Market::open("guesses-proofs");
    let trust = format!("--trust {}", market.genesis());
    let verdict = |line: &str| {
        let (code, json) = outcome(&market, &format!("{line} {trust}"));
        assert_eq!(json["valid"], code == 0, "{line}: {json}");
        code
    };
    market.run("class create cert --authority c");
    for file in ["cert.pdf", "plain.pdf", "report.pdf"] {
        market.write(file, file);
    }
    let cert = market.run("asset create --class cert --data {} --attach cert.pdf");
    let plain = market.run("asset create --data {} --attach plain.pdf");
    market.run("attest asset cert --data {} --attach report.pdf --key b");
    market.save("cert.json", &format!("tx receipt {}", text(&cert, "asset_id")));
    market.save("plain.json", &format!("tx receipt {}", text(&plain, "asset_id")));
    assert_eq!([verdict("verify file cert.pdf"), verdict("verify file report.pdf")], [0, 0]);
    assert_eq!(verdict("verify file plain.pdf --receipt plain.json"), 5, "it may be retired");
    assert_eq!(verdict("verify file cert.pdf --receipt cert.json"), 5, "its state is not known");
    assert_eq!(verdict("verify file cert.pdf --receipt cert.json --expect attached"), 0);

    market.run("authority withdraw --asset cert --owner a --reason forged --key c");
    assert_eq!([verdict("verify file cert.pdf"), verdict("verify file report.pdf")], [5, 5]);
    market.run("asset create --data {} --attach cert.pdf --key b");
    assert_eq!(verdict("verify file cert.pdf"), 5, "a copy does not bring it back");
    assert_eq!(verdict("verify file cert.pdf --expect attached"), 0);

    market.run(&format!("asset retire {} 1", text(&plain, "asset_id")));
    assert_eq!(verdict("verify file plain.pdf"), 5, "it is retired");

    market.save("late.json", "asset create --data {} --deadline 2001-01-01 --dry-run");
    market.save("expiry.json", &format!("tx certify late.json {trust}"));
    market.save("digest.txt", "digest");
    for verify in ["verify receipt expiry.json", "verify receipt expiry.json --digest digest.txt"] {
        assert_eq!(verdict(verify), 4);
        assert_eq!(verdict(&format!("{verify} --expect refused")), 0);
        assert_eq!(verdict(&format!("{verify} --expect expired")), 0);
    }
    market.save("sent.json", "asset create --data {} --deadline 1h --dry-run");
    market.run("tx send sent.json");
    assert_eq!(outcome(&market, &format!("tx certify sent.json {trust}")).0, 4);
    market.run(&format!("tx certify sent.json {trust} --allow-committed"));
}

#[test]
fn a_list_is_whole_or_says_that_it_is_not() {
    const ASSETS: usize = 210;
    let market = Market::open("guesses-lists");
    market.run("class create lot --unique n --authority c --erasable-by issuer");
    let rows = String::from_iter((0..ASSETS).map(|n| format!("N{n},red\n")));
    market.write("lots.csv", &format!("n,colour\n{rows}"));
    market.list("asset import lots.csv --class lot");

    let all = market.list("query assets --class lot");
    assert!(all.len() == ASSETS && all.iter().all(|it| it["more"].is_null()));
    let cut = market.list("query assets --class lot --limit 2");
    assert_eq!(json!([cut[0]["more"], cut[1]["more"]]), json!([null, true]));
    assert_eq!(market.list("query text assets red --limit 1")[0]["more"], true);
    assert!(market.shell.says(&words("query assets")).ends_with("(more rows follow)\n"));

    // `asset list` has the order of the ids.
    let last = all.iter().map(|it| text(it, "id")).max().unwrap();
    market.run(&format!("authority freeze --asset {last} --reason audit --key c"));
    assert_eq!(market.list("asset list --class lot")[ASSETS - 1]["stops"], json!(["frozen"]));

    market.run(&format!("erase --asset {} --yes --wait-confirmed", text(&all[0], "id")));
    let red = r#"query assets --class lot --filter asset.colour="red""#;
    let certified = format!("{red} --certified --trust {}", market.genesis());
    for line in [certified.clone(), format!("{certified} --count")] {
        market.refuses(&line, "--allow-partial");
    }
    for line in [red.to_owned(), format!("{certified} --allow-partial")] {
        let count = market.run(&format!("{line} --count"));
        assert_eq!(json!([count["count"], count["unseen"]["erased"]]), json!([ASSETS - 1, true]));
        assert_eq!(market.list(&line)[0]["unseen"]["erased"], true);
    }
    let count = |flag| market.shell.says(&words(&format!("{red} --count{flag}"))).lines().count();
    assert_eq!([count(""), count(" --allow-partial")], [2, 1]);
    let blue = red.replace("red", "blue");
    market.refuses(&format!("{blue} -o json"), "--allow-partial");
    assert!(market.list(&format!("{blue} --allow-partial")).is_empty());
}

#[test]
fn a_payment_with_a_sealed_reference_is_not_prepared_again() {
    let market = Market::open("guesses-sealed");
    market.run("reader publish");
    market.run("class create eur");
    market.run("asset create --class eur --data {} --amount 100");
    let plain =
        r#"--asset eur --to b:5 --metadata {"reference":"INV-17"} --idempotency-key INV-17"#;
    let sealed = format!("{plain} --seal reference --for a");
    let paid = market.run(&format!("asset transfer {sealed}"));
    let id = text(&paid, "transaction_id");
    for flags in [plain, &sealed] {
        market.refuses(&format!("asset transfer {flags} --prepare"), id);
    }
    market.refuses(&format!("tx prepare --owner a {sealed}"), "the payer's private key");

    let next = format!("asset transfer {}", sealed.replace("17", "18"));
    market.save("next.tx", &format!("{next} --prepare"));
    market.save("next.json", "tx sign next.tx");
    market.run("tx send next.json");
    assert_eq!(market.run(&next)["resubmitted"], true);

    market.run("class update eur --seal metadata.reference.text --for a");
    assert_eq!(market.run(&format!("asset transfer {sealed}"))["transaction_id"], id);
    assert_eq!(market.holdings("eur"), [90, 10, 0]);
}

#[test]
fn an_offer_is_not_signed_as_a_group() {
    let market = Market::open("guesses-offer");
    let [coin, stone] =
        ["a:9", "b:9"].map(|to| market.run(&format!("asset create --data {{}} --to {to}")));
    let [coin, stone] = [&coin, &stone].map(|it| text(it, "asset_id"));
    market.save("offer.json", &format!("swap offer --give {coin}:1 --get {stone}:9 --with b"));
    market.refuses("group sign offer.json --key b", "--give and --get");
    market.run(&format!("swap accept offer.json --give {stone}:9 --get {coin}:1 --key b"));
}
