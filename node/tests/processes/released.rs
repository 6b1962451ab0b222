//! Data that released programs stored opens whole. Each file in `node/tests/released` has the data
//! directories of a federation, named by the commit that made it, with the transactions that it
//! committed and receipts that it gave. Each then comes to the newest protocol, and takes a write.

use std::fs;

use cairn_ledger::{ids::TransactionId, link::voucher_id};
use serde_json::{Value, json};

use self::stored::{
    archive, decides_the_locked_block, expected_in, has_all, has_each, ids, kill_first_starts,
};
use super::{
    client::Client,
    commands::{Dev, Shell, text},
    federation::{Federation, NEWEST, Node, Scratch, free_ports, unpack, until},
    terms,
};

mod stored;

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// Released programs open data directories up to format 3, and end with exit code 16 for later ones.
pub(super) fn released_programs_refuse(node: &Node) {
    let label = fs::read(node.data().join("store.json")).unwrap();
    let label: Value = serde_json::from_slice(&label).unwrap();
    assert!(label["format"].as_u64() > Some(3), "released programs must refuse it: {label}");
}

/// Three members approve a protocol, and each validator then commits in it.
fn upgrade(federation: &Federation, shell: &Shell, protocol: u16) -> Vec<TransactionId> {
    for at in 0..3 {
        let flag =
            if protocol == NEWEST { String::new() } else { format!(" --protocol {protocol}") };
        shell.says(&words(&format!("federation upgrade --key d/members/validator-{at}.key{flag}")));
    }
    let commit = |node: &Node| {
        votes_in(protocol, node);
        released_programs_refuse(node);
        node.commits()
    };
    federation.nodes.iter().map(commit).collect()
}

/// A second run finds the asset of the first.
const WRITE: &str = r#"asset create --data {"after":"upgrade"} --idempotent --key writer.key"#;

/// Before the upgrade, the command reads an asset, and each of its writes fails with the same error.
fn only_reads(shell: &Shell, asset: &str) {
    let writer = super::commands::address(&shell.key("writer.key"));
    assert_eq!(shell.value(&["tx", "show", asset])["status"], "committed");
    assert!(shell.says(&["asset", "show", asset]).contains(asset));
    let said = shell.fails(1, &words(WRITE));
    assert!(said.contains("cairn federation upgrade"), "{said}");
    let transfer = format!("asset transfer --asset {asset} --to {writer}:1 --key writer.key");
    for line in [&transfer, "class create later --key writer.key"] {
        assert_eq!(shell.fails(1, &words(line)), said, "{line}");
    }
}

/// The command writes, and none of its earlier attempts has.
fn takes_a_write(shell: &Shell) -> TransactionId {
    let written = shell.value(&words(WRITE));
    assert_eq!(json!([written["outcome"], written["resubmitted"]]), json!(["committed", false]));
    text(&written, "transaction_id").parse().unwrap()
}

/// Upgrades a ledger of an earlier protocol to the newest. Returns the transactions that this has committed.
fn comes_forward(federation: &Federation, shell: &Shell) -> Vec<TransactionId> {
    let signed = federation.nodes[0].commits();
    only_reads(shell, &signed.to_string());
    let mut committed = upgrade(federation, shell, NEWEST);
    committed.extend([signed, takes_a_write(shell)]);
    committed
}

fn votes_in(protocol: u16, node: &Node) {
    until(&format!("all four vote in protocol {protocol}"), || {
        let status = node.status()?;
        let voting = status["voting_validators"].as_array()?.len();
        (status["voting"] == true && voting == 4 && status["protocol"] == protocol).then_some(())
    });
}

/// Receipts from before and after the upgrade are valid with a trust file that names the recoveries. A
/// stored one behind a recovery says so without it.
fn receipts_are_valid(federation: &Federation, committed: &[TransactionId]) {
    let node = &federation.nodes[0];
    let trust = node.trust();
    for id in committed.iter().rev().step_by(20) {
        trust.verify(node.receipt(id).unwrap().as_bytes()).unwrap();
    }
    if let Ok(receipt) = fs::read(federation.scratch.0.join("receipt-3.json")) {
        let recovery = trust.verify(&receipt).unwrap().recoveries[0];
        let verdict = cairn_verifier::verdict(&receipt, federation.genesis.to_json().as_bytes());
        assert!(verdict.contains(&format!("--recovery {recovery}")), "{verdict}");
    }
}

/// A stored backup opens and grows, and a file of it that is lost is written again.
fn backup_continues(shell: &Shell, admin: u16) {
    let Ok(mut files) = fs::read_dir(shell.home.join("backup/blocks")) else { return };
    let stored = files.next().unwrap().unwrap().path();
    let verify = ["backup", "verify", "backup", "--genesis", "genesis.json"];
    let create = ["backup", "create", "--to", "backup", "--admin", &format!("127.0.0.1:{admin}")];
    let height = shell.value(&verify)["blocks"].as_u64();
    assert_eq!(shell.value(&create)["verified"].as_u64(), height);
    fs::remove_file(stored).unwrap();
    assert_eq!(shell.value(&create)["verified"], 0);
    assert!(shell.value(&verify)["blocks"].as_u64() > height);
}

#[test]
fn data_of_released_programs_is_whole_and_its_validators_vote_and_upgrade() {
    for commit in ["02436c9", "fca89d8"] {
        eprintln!("{commit}");
        let mut federation = Federation::stored("released", &archive(commit));
        let at = &federation.scratch.0;
        let mut committed = ids(&expected_in(at)["committed"]);

        // What it proved then is still proven.
        let trusted = fs::read(at.join("genesis.json")).unwrap();
        let trusted = cairn_verifier::Genesis::read(&trusted).unwrap();
        for receipt in ["receipt-0.json", "receipt-1.json"] {
            let receipt = fs::read(at.join(receipt)).unwrap();
            cairn_verifier::verify(&receipt, &trusted).unwrap();
        }

        federation.start_all();
        for node in &federation.nodes {
            votes_in(federation.genesis.protocol(), node);
            released_programs_refuse(node);
            committed.push(node.commits());
        }
        let shell = Shell::at(&federation.scratch.0, federation.nodes[0].api);
        backup_continues(&shell, federation.nodes[0].admin);
        only_reads(&shell, &federation.nodes[0].commits().to_string());
        committed.extend(upgrade(&federation, &shell, 3));
        let scenario = terms::set_up(&federation, "d/members/{}.key");
        committed.extend(upgrade(&federation, &shell, NEWEST));
        committed.push(takes_a_write(&shell));
        fs::write(shell.home.join("digest"), shell.says(&["digest"])).unwrap();
        shell.says(&["verify", "receipt", "receipt-0.json", "--digest", "digest"]);
        federation.nodes[3].kill();
        federation.nodes[3].start_and_serve();
        committed.push(federation.nodes[3].commits());
        terms::are_enforced(&federation.nodes[3], &scenario);
        federation.agrees_on(&committed);
        receipts_are_valid(&federation, &committed);
        federation.nothing_alarming();
    }
}

/// `node/tests/released/kill_before_commit.py` has made these archives, and describes them.
fn goes_on_after_a_kill(commit: &str, is_killed_again: bool) {
    let mut federation = Federation::stored("killed", &archive(&format!("{commit}-killed")));
    if is_killed_again {
        kill_first_starts(&mut federation);
    }
    let mut committed = decides_the_locked_block(&mut federation);
    federation.nodes.iter().for_each(|node| votes_in(federation.genesis.protocol(), node));
    let shell = Shell::at(&federation.scratch.0, federation.nodes[0].api);
    shell.says(&words("trust new trust.json --genesis genesis.json"));
    for recovery in expected_in(&shell.home)["recoveries"].as_array().unwrap() {
        shell.says(&["trust", "add", "trust.json", "--recovery", recovery.as_str().unwrap()]);
    }
    assert!(federation.nodes[3].stop().success());
    shell.says(&words("export --config d/validator-3/cairn.toml --out ledger"));
    shell.says(&words("verify ledger ledger --trust trust.json"));
    federation.start_all();
    committed.extend(comes_forward(&federation, &shell));
    federation.agrees_on(&committed);
    federation.nothing_alarming();
}

#[test]
fn protocol_1_goes_on_after_a_kill_between_precommit_and_commit() {
    goes_on_after_a_kill("02436c9", false);
}

#[test]
fn protocol_2_goes_on_after_a_kill_between_precommit_and_commit() {
    goes_on_after_a_kill("fca89d8", false);
}

#[test]
fn a_locked_block_and_the_old_log_outlast_kills_during_the_first_start() {
    for commit in ["02436c9", "fca89d8"] {
        goes_on_after_a_kill(commit, true);
    }
}

#[test]
fn the_old_log_is_read_although_the_first_start_has_none() {
    let mut federation = Federation::stored("killed-direct", &archive("02436c9-killed"));
    for node in &federation.nodes {
        node.edit_config(|config| config.replace(r#"order = "raft""#, r#"order = "direct""#));
    }
    decides_the_locked_block(&mut federation);
    assert!(!federation.nodes[0].data().join("raft").exists());
    federation.nothing_alarming();
}

#[test]
fn an_export_leaves_released_data_unconverted_and_the_doctor_says_that_it_converts() {
    let federation = Federation::stored("released-export", &archive("89aec61a"));
    let node = &federation.nodes[0];
    let shell = Shell::offline(&federation.scratch.0);
    let config = node.config().to_str().unwrap().to_owned();
    let label = || fs::read(node.data().join("store.json")).unwrap();
    let before = label();
    shell.says(&["export", "--config", &config, "--out", "exported-now"]);
    assert_eq!(label(), before);
    for converts in [true, false] {
        let output = shell.run(&["doctor", "--config", &config]);
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{said}");
        assert_eq!(said.contains("converts it"), converts, "{said}");
    }
    released_programs_refuse(node);
}

#[test]
fn a_validator_is_live_and_not_ready_while_it_opens_released_data() {
    let mut federation = Federation::stored("released-probes", &archive("89aec61a"));
    let node = &mut federation.nodes[0];
    // Opening reads this file, and a named pipe holds it up.
    let pipe = node.data().join("blocks/pruned");
    assert!(std::process::Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    node.start();
    assert_eq!(until("it answers", || node.asks(node.admin, "/livez")).0, 200);
    let (status, why) = node.asks(node.admin, "/readyz").unwrap();
    assert!(status == 503 && why.contains("opens the store"), "{status}: {why}");
    let writer = fs::File::options().write(true).open(&pipe).unwrap();
    fs::remove_file(&pipe).unwrap();
    drop(writer);
    node.serves();
}

#[test]
fn protocol_3_upgrades_with_a_pruned_validator_and_its_odd_transactions_can_then_be_erased() {
    let mut federation = Federation::stored("released-3", &archive("89aec61a"));
    federation.start_all();
    federation.nodes.iter().for_each(|node| votes_in(3, node));
    let [whole, pruned] =
        [0, 3].map(|at| Shell::at(&federation.scratch.0, federation.nodes[at].api));
    let expected = expected_in(&whole.home);
    has_each(&federation.nodes[0], &ids(&expected["committed"]));
    let odd = expected["kept_although_odd"].as_object().unwrap().values();
    let odd: Vec<_> = odd.map(|id| id.as_str().unwrap()).collect();
    let erase = |member| {
        format!("erase {} --vote --yes --key d/members/validator-{member}.key", odd.join(" "))
    };
    let run = |member| whole.run(&words(&erase(member)));
    assert!(!run(0).status.success(), "released programs could not read their erased forms");
    assert!(pruned.fails(1, &["digest"]).contains("protocol 4"));

    comes_forward(&federation, &whole);
    let digest = pruned.says(&["digest", "--trust", "trust.json"]);
    for member in 0..3 {
        let output = run(member);
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
    whole.says(&["erasure", "status", odd[0], "--wait-confirmed", "--validators-only"]);
    // One replays its blocks across the upgrade, and the pruned one fetches their ids.
    for (at, lost) in [(2, "index"), (3, "block-tree")] {
        let node = &mut federation.nodes[at];
        node.kill();
        let lost = node.data().join(lost);
        fs::remove_file(&lost).or_else(|_| fs::remove_dir_all(&lost)).unwrap();
        node.start_and_serve();
        node.commits();
    }
    let extends = ["verify", "digest", &digest, "--trust", "trust.json", "--save-proof", "longer"];
    until("the pruned validator has the ids again", || {
        pruned.run(&extends).status.success().then_some(())
    });
    let offline = Shell::offline(&whole.home);
    for old in [&digest, "longer"] {
        let proves =
            offline.run(&["verify", "digest", old, "--trust", "trust.json", "--proof", "longer"]);
        assert_eq!(proves.status.success(), old == digest, "a proof is for one earlier digest");
    }
    pruned.says(&["verify", "digest", "longer"]);
    let other = format!("{}:{}", digest.rsplit_once(':').unwrap().0, "0".repeat(64));
    pruned.fails(1, &["verify", "digest", &other, "--trust", "trust.json"]);
    for id in odd {
        let receipt = federation.nodes[0].receipt(&id.parse().unwrap()).unwrap();
        assert!(receipt.contains("data_hash"), "{receipt}");
        fs::write(whole.home.join(id), receipt).unwrap();
        pruned.says(&["verify", "receipt", id, "--digest", &digest, "--trust", "genesis.json"]);
    }
    let stored = ["verify", "receipt", "receipt-0.json", "--digest"];
    let foreign = format!("cairn-digest:{0}:999:{0}", "0".repeat(64));
    assert!(pruned.fails(1, &[&stored[..], &[&foreign]].concat()).contains("receipt.chain_id"));
    pruned.says(&[&stored[..], &[&digest, "--save-proof", "under"]].concat());
    offline.says(&[&stored[..], &[&digest, "--proof", "under"]].concat());
    offline.fails(1, &[&stored[..], &[&other, "--proof", "under"]].concat());
    // Its verification executes the erased forms, and passes the upgrade.
    let admin = format!("127.0.0.1:{}", federation.nodes[0].admin);
    whole.says(&["backup", "create", "--to", "backup", "--admin", &admin]);
    whole.says(&["backup", "verify", "backup", "--genesis", "genesis.json"]);
}

#[test]
fn protocol_4_upgrades_and_its_records_then_take_a_new_column() {
    let mut federation = Federation::stored("released-4", &archive("cb39863f"));
    federation.start_all();
    federation.nodes.iter().for_each(|node| votes_in(4, node));
    let node = &federation.nodes[0];
    let shell = Shell::at(&federation.scratch.0, node.api);
    let expected = expected_in(&shell.home);
    has_each(node, &ids(&expected["committed"]));
    has_each(node, &comes_forward(&federation, &shell));
    has_all(node, &expected);
    shell.says(&words("verify receipt receipt-6.json --digest digest.txt --trust trust.json"));
    shell.says(&words("verify digest digest-early.txt --trust trust.json"));

    let schema = json!({
        "required": ["vin", "colour"],
        "properties": { "colour": { "enum": ["red", "blue"] }, "plate": { "type": "string" } },
    });
    let key = "--key keys/registry.key";
    shell.says(&words(&format!("class update vehicle --schema {schema} {key}")));
    // The first version of the class refuses such a plate.
    for (name, revision, vin) in [("car", 3, "V1"), ("van", 1, "V3")] {
        let id = text(&expected["ids"], name);
        let data = |colour: &str| json!({ "vin": vin, "plate": name, "colour": colour });
        let update = |colour| {
            format!("record update {id} --revision {revision} --data {} {key}", data(colour))
        };
        assert!(shell.fails(1, &words(&update("green"))).contains("colour"));
        shell.says(&words(&update("red")));
        assert_eq!(shell.value(&["record", "get", id])["data"], data("red"));
    }
    federation.each_commits();
    let admin = format!("127.0.0.1:{}", node.admin);
    shell.says(&["backup", "create", "--to", "backup", "--admin", &admin]);
    shell.says(&["backup", "verify", "backup", "--genesis", "genesis.json"]);
    federation.nothing_alarming();
}

/// The table that the released program has paid is paid in no spelling again, nor as a batch.
fn wages_stay_paid(shell: &Shell) {
    let flags =
        format!("--key keys/bank.key --asset wage --profile profile.toml --url {}", shell.url);
    let rows = shell.values(&words(&format!("asset pay wages.csv {flags}")));
    assert_eq!(Vec::from_iter(rows.iter().map(|row| text(row, "status"))), ["paid_earlier"; 3]);
    let wages = fs::read_to_string(shell.home.join("wages.csv")).unwrap();
    for (paid, saved, row) in [("2027-01", "Jan-27", 2), ("INV–77", "INV-77", 3), ("0042", "42", 4)]
    {
        fs::write(shell.home.join("saved.csv"), wages.replace(paid, saved)).unwrap();
        let said = shell.fails(1, &words(&format!("asset pay saved.csv {flags}")));
        assert!(said.contains(&format!("--skip {row}")), "{said}");
    }
    let without_references = wages.lines().map(|line| line.rsplit_once(',').unwrap().0);
    fs::write(shell.home.join("saved.csv"), Vec::from_iter(without_references).join("\n")).unwrap();
    let said = shell.fails(1, &words(&format!("asset pay saved.csv --batch wages {flags}")));
    assert!(said.contains("rows 2-4: you have last paid"), "{said}");
}

/// Starts the federation of an archive, which has its transactions, answers and proofs.
fn opened_whole(commit: &str, protocol: u16) -> (Federation, Shell) {
    let mut federation = Federation::stored(&format!("released-{protocol}"), &archive(commit));
    federation.start_all();
    federation.nodes.iter().for_each(|node| votes_in(protocol, node));
    let node = &federation.nodes[0];
    let shell = Shell::at(&federation.scratch.0, node.api);
    has_all(node, &expected_in(&shell.home));
    shell.says(&words("verify receipt receipt-6.json --digest digest.txt --trust genesis.json"));
    shell.says(&words("verify digest digest-early.txt --trust genesis.json"));
    (federation, shell)
}

/// `e2e/suites/gateway/test_released.py` repeats the requests to its gateway, and refunds the rest of its sale.
#[test]
fn protocol_6_opens_whole_gives_its_answers_and_upgrades() {
    let (federation, shell) = opened_whole("708d28ec", 6);
    wages_stay_paid(&shell);
    shell.key("writer.key");
    takes_a_write(&shell);
    upgrade(&federation, &shell, NEWEST);
    wages_stay_paid(&shell);
    federation.each_commits();
    backup_continues(&shell, federation.nodes[0].admin);
    federation.nothing_alarming();
}

/// `e2e/suites/gateway/test_keys.py` repeats the requests to its gateway.
#[test]
fn protocol_5_opens_whole_gives_its_answers_and_upgrades() {
    let (federation, shell) = opened_whole("23286790", 5);
    comes_forward(&federation, &shell);
    shell.says(&words(r#"asset create --data {"log.level":"info"} --key keys/bank.key"#));
    wages_stay_paid(&shell);
    federation.each_commits();
    federation.nothing_alarming();
}

#[test]
fn linked_shards_end_their_open_moves_and_upgrade() {
    let scratch = Scratch::new("released-linked");
    unpack(&archive("89aec61a-linked"), &scratch.0);
    let expected = expected_in(&scratch.0);
    let first = free_ports::<204>()[0];
    let second = first + 100;
    let shells = [first, second].map(|port| Shell::at(&scratch.0, port));
    let mut dev = Dev::start(&shells[0], first, "--shards 2");

    let read = |port: u16, path: &str| Client::new().json(port, &format!("/api/v2/{path}"));
    let asset = text(&expected, "asset");
    let to = super::commands::address(text(&expected, "receiver"));
    let moves = format!(
        "asset move {asset} 5 --to-ledger shard-1 --to {to} --key payer.key --shards d/shards.json"
    );
    only_reads(&shells[0], asset);
    assert!(shells[0].fails(1, &words(&moves)).contains("cairn federation upgrade"));
    for (at, (port, home)) in [(first, "d"), (second, "d/shard-1")].into_iter().enumerate() {
        for id in ids(&expected["committed"][at]) {
            assert_eq!(read(port, &format!("transactions/{id}")).unwrap()["status"], "committed");
        }
        assert_eq!(read(port, "status").unwrap()["protocol"], 3);
        let approve = format!("federation upgrade --key {home}/members/validator-0.key");
        shells[at].says(&words(&approve));
        until("it is upgraded", || read(port, "status").filter(|it| it["protocol"] == NEWEST));
    }
    let home = read(first, "status").unwrap()["chain_id"].as_str().unwrap().parse().unwrap();
    let voucher = voucher_id(home, asset.parse().unwrap()).to_string();
    let circulating = |port: u16, id: &str| -> Option<u64> {
        read(port, &format!("assets/{id}/supply"))?["circulating"].as_str()?.parse().ok()
    };
    let away = until("each open move has arrived or is refunded", || {
        let away = circulating(second, &voucher)?;
        (circulating(first, asset)? + away == 1000).then_some(away)
    });
    takes_a_write(&shells[0]);
    shells[0].says(&words(&moves));
    until("a new move arrives", || circulating(second, &voucher).filter(|it| *it == away + 5));
    shells[0].says(&words("dev stop --data-dir d"));
    dev.0.0.wait().unwrap();

    let _grown = Dev::start(&shells[0], first, "--shards 3");
    assert_eq!(read(first + 200, "status").unwrap()["protocol"], NEWEST);
    shells[0].says(&words("dev stop --data-dir d"));
}

#[test]
fn a_chain_that_earlier_validators_began_with_a_genesis_of_protocol_5_goes_on() {
    let mut federation = Federation::found_of(5, "overlooked", 1, 1, &super::backend());
    let file = federation.scratch.0.join("genesis.json");
    let written = federation.genesis.to_json();
    // This stands for the released program.
    fs::write(&file, federation.genesis.without_later_protocol().unwrap().to_json()).unwrap();
    let node = &mut federation.nodes[0];
    node.start_and_serve();
    let first = node.commits();
    node.stop();

    fs::write(&file, &written).unwrap();
    let ended = node.fails();
    assert!(ended.code == Some(11) && ended.said.contains(r#""protocol": 3"#), "{ended:?}");
    fs::write(&file, written.replacen('{', r#"{"protocol": 3,"#, 1)).unwrap();
    node.start_and_serve();
    let second = node.commits();
    federation.agrees_on(&[first, second]);
}
