//! An erasure covers all shards or names what is left, and its status shows every copy.

use cairn_simulator::run_in_simulator;

use super::{Ledgers, text, words};

const NAME: &str = "qzmarzipanowska";

/// Two shards. The asset has data on `s0`, and its voucher has [`NAME`] on `s1`.
fn with_moved_asset(test: &str) -> (Ledgers, String) {
    let mut ledgers = Ledgers::start(test, 2);
    ledgers.link(0, 1, "--as-shard");
    ledgers.link(1, 0, "--as-first-shard");
    ledgers.list(2, 2);
    let market = &ledgers.market;
    market.run("class create eur --erasable-by issuer");
    let created = market.run(r#"asset create --class eur --data {"a":1} --amount 100 --shard s0"#);
    let asset = text(&created, "asset_id").to_owned();
    market.run(&format!("asset move {asset} 60 --to-ledger s1 --to a"));
    market.run(&format!(
        r#"asset transfer --asset {asset} --to b:5 --shard s1 --metadata {{"customer":"{NAME}"}}"#
    ));
    (ledgers, asset)
}

#[test]
fn an_erasure_of_an_asset_covers_all_shards_or_names_what_is_left() {
    run_in_simulator!();
    let (mut ledgers, asset) = with_moved_asset("erase-shards");
    let (erase, market) = (format!("erase --asset {asset} --yes --wait"), &ledgers.market);
    let history = format!("--output json asset history {asset}");
    market.refuses(&format!("{erase} --key b"), "--shard s1 --vote");
    market.refuses(&format!("{erase} --shard s0"), "s1: it has 1 transaction with data");
    market.refuses(&format!("{erase} --url {}", ledgers.url(0)), "s1: shares have moved there");
    market.run(&format!("{erase} --url {} --only-here", ledgers.url(0)));
    assert!(market.shell.says(&words(&history)).contains(NAME));

    let erased = market.run(&erase);
    assert_eq!(erased["shards"][1]["transactions"], 1, "{erased}");
    assert!(!market.shell.says(&words(&history)).contains(NAME));
    market.run(&format!("{erase} --shard s1"));

    let unmoved = market.run(r#"asset create --class eur --data {"a":2} --shard s0"#);
    ledgers.others[0].nodes[0].kill();
    ledgers.market.refuses(&erase, "left on\n  s1: ");
    ledgers.market.run(&format!("erase --asset {} --yes --shard s0", text(&unmoved, "asset_id")));
}
