//! A receipt proves what it says: member keys and keys of long ago forge nothing, and receipts stay
//! small while the validators change.

use std::{fs, sync::Arc};

use cairn_ledger::{
    block::{self, Block, HeaderDraft, Tip},
    cores::OneCore,
    election::Electorate,
    execution::{candidates, committed, decide},
    federation::FederationTip,
    ids::{Height, TransactionId},
    receipt::Receipt,
    recovery::MARK,
    rules::{Reads, View},
    vote::{Certificate, VoteKind, vote_sign_bytes},
    work::Meter,
};
use cairn_node::keys;
use cairn_simulator::run_in_simulator;
use serde_json::{Value, json};

use super::{
    client::{Client, asset_and_transfer},
    commands::{Shell, text},
    federation::{Federation, NEWEST, Node, copy_directory, until},
    members::{validators, votes},
};

fn shell(federation: &Federation) -> Shell {
    Shell::at(&federation.scratch.0, federation.nodes[0].api)
}

fn run(shell: &Shell, line: &str) -> Value {
    shell.value(&line.split(' ').collect::<Vec<_>>())
}

fn fails(shell: &Shell, line: &str) -> String {
    shell.fails(1, &line.split(' ').collect::<Vec<_>>())
}

fn save_receipt(shell: &Shell, node: &Node, id: &TransactionId) -> String {
    let receipt = until("it has the receipt", || node.receipt(id));
    fs::write(shell.home.join("receipt.json"), &receipt).unwrap();
    receipt
}

/// The verdict of a validator's route, which answers 503 while a change of the validators takes long.
fn verdict(node: &Node, receipt: &str) -> Value {
    let ask = || Client::new().post(node.api, "/api/v2/receipts/verify", receipt.as_bytes());
    let (_, verdict) = until("it has a verdict", || ask().filter(|(status, _)| *status != 503));
    serde_json::from_str(&verdict).unwrap()
}

/// The receipt of an invented asset, in a block that the member keys of three founders sign.
fn forged(federation: &Federation) -> String {
    let genesis = &federation.genesis;
    let body: Vec<Arc<[u8]>> = vec![asset_and_transfer(0)[0].as_slice().into()];
    let candidates = candidates(&body, |_| None);
    let electorate = Electorate::of(genesis);
    let read = |reads: &Reads| {
        let transactions = reads.transactions.iter().map(|id| (*id, false)).collect();
        Ok::<_, ()>(View { transactions, ..View::default() })
    };
    let outcomes =
        decide(read, &electorate, 0, &candidates, Meter::unlimited()).unwrap().unwrap().outcomes;
    let tip = Tip { height: Height(999_999), ..Tip::genesis(genesis.chain()) };
    let height = tip.height.next();
    let committed = committed(&candidates, &outcomes);
    let mut link = FederationTip::founded(genesis).after(height, committed).1.unwrap();
    link.extension = MARK;
    let draft = HeaderDraft {
        tip: &tip,
        order_to: tip.order,
        federation: Some(link),
        proposer: 0,
        now_ms: 0,
    };
    let header = block::build_header(&OneCore, draft, &candidates, &outcomes);
    let vote = vote_sign_bytes(&header.chain, VoteKind::Precommit, height, 0, Some(header.id()));
    let sign = |node: &Node| keys::read(&node.directory.join("member.key")).unwrap().sign(&vote);
    let signatures = (0..3).zip(federation.nodes.iter().map(sign)).collect();
    let certificate = Certificate { height, round: 0, block: header.id(), signatures };
    let block = Block { header, body, outcomes, certificate };
    Receipt::new(&block, 0, genesis.set(), &[]).unwrap().to_json()
}

#[test]
fn member_keys_alone_prove_nothing() {
    run_in_simulator!();
    for protocol in [2, 3, NEWEST] {
        let mut federation = Federation::found_of(protocol, "forged", 4, 4, &super::backend());
        let shell = shell(&federation);
        let receipt = forged(&federation);
        fs::write(shell.home.join("receipt.json"), &receipt).unwrap();
        let said = fails(&shell, "verify receipt receipt.json --genesis genesis.json");
        assert!(said.contains("proves nothing") && said.contains("--recovery 1000000:"), "{said}");
        federation.nodes[0].start_and_serve();
        assert_eq!(verdict(&federation.nodes[0], &receipt)["field"], "trust.recoveries");
    }
}

/// All volumes are lost, and the validators recover the chain from a backup.
fn recover(federation: &mut Federation, shell: &Shell) {
    run(shell, &format!("backup create --to copy --admin 127.0.0.1:{}", federation.nodes[0].admin));
    for node in &mut federation.nodes {
        node.kill();
        fs::remove_dir_all(node.data()).unwrap();
        run(shell, &format!("backup restore copy --data {}", node.data().display()));
        configure(node, "federation.recover = \"automatic\"");
    }
    federation.start_all();
    until("they vote again", || federation.nodes.iter().try_for_each(votes));
}

fn configure(node: &Node, settings: &str) {
    node.edit_config(|text| text.replace("[listen]", &format!("{settings}\n[listen]")));
}

#[test]
fn a_recovery_counts_once_the_trust_file_names_it() {
    run_in_simulator!();
    let mut federation = Federation::found("confirmed", 4);
    federation.start_all();
    let shell = shell(&federation);
    let before = federation.nodes[0].commits();
    recover(&mut federation, &shell);
    let node = &federation.nodes[0];
    let after = node.commits();
    save_receipt(&shell, node, &before);
    assert!(
        run(&shell, "verify receipt receipt.json --trust genesis.json")["recoveries"].is_null()
    );

    let receipt = save_receipt(&shell, node, &after);
    let recoveries = verdict(node, &receipt)["recoveries"].clone();
    let recovery = format!("{}:{}", recoveries[0]["height"], text(&recoveries[0], "block_id"));
    for path in [format!("/explorer/receipts/{after}"), format!("/explorer/verify/{after}")] {
        assert!(node.asks(node.api, &path).unwrap().1.contains(&recovery), "{path}");
    }
    run(&shell, &format!("backup create --to copy --admin 127.0.0.1:{}", node.admin));
    let shown = run(&shell, "backup verify copy --genesis genesis.json");
    assert_eq!(shown["recoveries"][0]["confirmed"], false);
    federation.nodes[3].kill();
    run(&shell, "export --config validator-3/cairn.toml --out ledger");

    run(&shell, "trust new trust.json --genesis genesis.json");
    let lines = [
        "verify receipt receipt.json --trust trust.json",
        "verify ledger ledger --trust trust.json",
        "import ledger --trust trust.json --data-dir imported",
        "backup verify copy --trust trust.json",
        "backup restore copy --trust trust.json --data restored",
        "trust check trust.json",
    ];
    let add = format!("trust add trust.json --recovery {recovery}");
    for line in lines.iter().chain(&["verify ledger ledger --genesis genesis.json"]) {
        let said = fails(&shell, line);
        assert!(said.contains(&format!("`cairn {add}`")), "{line}: {said}");
    }
    assert!(fails(&shell, &add.replace("trust.json", "genesis.json")).contains("is a genesis"));
    run(&shell, &add);
    assert!(fails(&shell, "trust new trust.json --genesis genesis.json").contains("exists"));
    for line in lines {
        assert_eq!(run(&shell, line)["recoveries"][0]["block_id"], recoveries[0]["block_id"]);
    }
    assert!(shell.says(&lines[0].split(' ').collect::<Vec<_>>()).contains(&recovery));

    // A recovery that the file already names has not abandoned a later checkpoint.
    let made = run(&shell, "trust checkpoint trust.json --own");
    assert_eq!(run(&shell, &add)["fingerprint"], made["fingerprint"]);
}

/// Changes the power of the first validator by an election.
fn set_power(federation: &Federation, shell: &Shell, power: u64) {
    let key = |at: u64| format!("--key validator-{}/member.key", (power + at) % 4);
    let proposed = run(shell, &format!("federation propose power validator-0 {power} {}", key(0)));
    for at in 1..4 {
        if validators(&federation.nodes[0])[0].power != power {
            run(shell, &format!("federation approve {} {}", text(&proposed, "election"), key(at)));
        }
    }
    until("all vote with the new power", || {
        let has_changed = |node| votes(node).filter(|()| validators(node)[0].power == power);
        federation.nodes.iter().try_for_each(has_changed)?;
        let status = federation.nodes[0].status()?;
        (status["voting_validators"].as_array()?.len() == 4 && status["quorum"] == true)
            .then_some(())
    });
}

#[test]
fn a_receipt_has_at_most_8_kib_after_twenty_changes_of_a_power() {
    let mut federation = Federation::found("small", 4);
    federation.start_all();
    let shell = shell(&federation);
    federation.nodes[0].commits();
    until("all vote", || federation.nodes.iter().try_for_each(votes));
    (2..22).for_each(|power| set_power(&federation, &shell, power));
    let id = federation.nodes[0].commits();
    for node in &federation.nodes {
        let receipt = save_receipt(&shell, node, &id);
        eprintln!("{}: {} bytes", node.name, receipt.len());
        assert!(receipt.len() <= 8192, "{receipt}");
        let proven = run(&shell, "verify receipt receipt.json --genesis genesis.json");
        assert_eq!(proven["total_power"], 24);
    }
}

#[test]
fn every_place_in_a_block_has_a_receipt() {
    let mut federation = Federation::found("places", 4);
    federation.start_all();
    let shell = shell(&federation);
    let client = Client::new();
    let node = &federation.nodes[0];
    // Two validators may both put a transaction into the log before either sees it decided.
    let (height, index) = until("a block has a duplicate", || {
        let [create, _] = asset_and_transfer(0);
        let from = node.end()?;
        std::thread::scope(|scope| {
            for api in federation.ports() {
                // A batch with nothing new may never reach a block.
                let [own, _] = asset_and_transfer(0);
                let list = [own, create.clone()];
                scope.spawn(move || Client::new().commit_many(api, &list));
            }
        });
        (from..=node.end()?).find_map(|height| {
            let block = client.json(node.api, &format!("/api/v2/blocks/{height}"))?;
            let all = block["transactions"].as_array()?;
            Some((height, all.iter().position(|it| it["status"] == "refused")?))
        })
    });
    let place = format!("tx receipt --block {height} --index");
    fs::write(
        shell.home.join("receipt.json"),
        run(&shell, &format!("{place} {index}")).to_string(),
    )
    .unwrap();
    let verify = "verify receipt receipt.json --genesis genesis.json --expect";
    // The original is committed, so a copy proves no refusal.
    shell.fails(4, &Vec::from_iter(verify.split(' ').chain(["refused"])));
    let proven = run(&shell, &format!("{verify} duplicate"));
    assert_eq!((&proven["height"], &proven["index"]), (&json!(height), &json!(index)));
    assert!(text(&proven["refusal"], "text").contains("Duplicate"), "{proven}");
    fails(&shell, &format!("{place} 4000"));
    assert!(fails(&shell, &format!("{place} 0 --without-data")).contains("has no salt"));
    run(&shell, &format!("{place} 0 --without-data --allow-guessable"));
}

/// The validators run twice from the same keys: the chain, and a branch as a thief of the keys would
/// make it. Leaves the trust file of the chain, a backup and a receipt of the branch, and the branch
/// running.
fn chain_and_branch(federation: &mut Federation, shell: &Shell) {
    let kept = |node: &Node| node.directory.join("kept");
    federation.nodes.iter().for_each(|node| copy_directory(&node.data(), &kept(node)));
    federation.start_all();
    let last = [(); 3].map(|()| federation.nodes[0].commits())[2];
    federation.agrees_on(&[last]);
    run(shell, "trust new trust.json --genesis genesis.json");
    assert!(fails(shell, "trust checkpoint trust.json").contains("--own"));
    let twice = format!("http://127.0.0.1:{0},http://localhost:{0}", federation.nodes[0].api);
    assert!(fails(shell, &format!("trust checkpoint trust.json --url {twice}")).contains("--own"));
    let urls =
        federation.ports().iter().map(|it| format!("http://127.0.0.1:{it}")).collect::<Vec<_>>();
    let made = run(shell, &format!("trust checkpoint trust.json --url {}", urls.join(",")));
    let earlier = format!("trust show trust.json.before-{}", made["checkpoint"]["height"]);
    assert!(run(shell, &earlier)["checkpoint"].is_null());
    assert_eq!(made["fingerprint"], run(shell, "trust show trust.json")["fingerprint"]);
    let admin = federation.nodes[0].admin;
    run(shell, &format!("backup create --to chain --admin 127.0.0.1:{admin}"));
    run(shell, "backup verify chain --trust trust.json");
    let said = fails(shell, "backup verify chain --trust trust.json --to-height 1");
    assert!(said.contains("before the checkpoint"), "{said}");
    save_receipt(shell, &federation.nodes[0], &last);

    for node in &mut federation.nodes {
        node.kill();
        copy_directory(&kept(node), &node.data());
    }
    federation.start_all();
    (0..12).for_each(|_| _ = federation.nodes[0].commits());
    run(shell, &format!("backup create --to branch --admin 127.0.0.1:{admin}"));
}

fn empty(node: &Node) {
    fs::remove_dir_all(node.data()).unwrap();
    fs::create_dir(node.data()).unwrap();
}

/// A trust file takes no recovery that abandons its checkpoint, and no checkpoint overwrites an
/// earlier file. The chain has at least seven blocks.
fn trust_files_stay_whole(shell: &Shell) {
    let checkpoint =
        |height: u64| run(shell, &format!("trust checkpoint audit.json --own --height {height}"));
    let shown = |file: &str| run(shell, &format!("trust show {file}"));
    let new = run(shell, "trust new audit.json --genesis genesis.json");
    let at_seven = checkpoint(7);
    let at_six = checkpoint(6);
    checkpoint(7);
    assert_eq!(shown("audit.json.before-7")["fingerprint"], new["fingerprint"]);
    assert_eq!(shown("audit.json.before-7-2")["fingerprint"], at_six["fingerprint"]);

    // A file with the same content gets no second copy.
    checkpoint(6);
    checkpoint(7);
    assert!(!shell.home.join("audit.json.before-6-2").exists());
    assert!(!shell.home.join("audit.json.before-7-3").exists());

    let add = |height: u64| format!("trust add audit.json --recovery {height}:{}", "ab".repeat(32));
    for height in [6, 7] {
        let said = fails(shell, &add(height));
        assert!(said.contains("has abandoned the file's checkpoint at height 7"), "{said}");
    }
    assert_eq!(shown("audit.json")["fingerprint"], at_seven["fingerprint"]);
    assert_eq!(run(shell, &add(8))["recoveries"][0]["height"], 8);
}

#[test]
fn a_chain_that_misses_the_checkpoint_is_neither_restored_nor_joined() {
    run_in_simulator!();
    let mut federation = Federation::found("checkpoint", 4);
    let shell = shell(&federation);
    chain_and_branch(&mut federation, &shell);
    run(&shell, "backup verify branch --genesis genesis.json");
    let said = fails(&shell, "backup restore branch --trust trust.json --data restored");
    assert!(
        said.contains("is not the trusted chain") && !shell.home.join("restored").exists(),
        "{said}"
    );
    assert!(fails(&shell, "trust check trust.json").contains("another block"));
    let receipt = fs::read_to_string(shell.home.join("receipt.json")).unwrap();
    assert!(text(&verdict(&federation.nodes[0], &receipt), "reason").contains("another block"));

    trust_files_stay_whole(&shell);

    let joiner = &mut federation.nodes[3];
    until("it has the branch", || joiner.height().filter(|height| *height >= 12));
    joiner.kill();
    configure(joiner, "join.trust = \"../trust.json\"\njoin.min_outputs = 5");
    let ended = joiner.fails();
    assert!(ended.code == Some(12) && ended.said.contains("another chain than"), "{ended:?}");
    empty(joiner);
    let ended = joiner.fails();
    assert!(ended.code == Some(20) && ended.said.contains("`join.trust`"), "{ended:?}");
    let has_snapshots = super::backend().store == "embedded";
    assert!(!has_snapshots || ended.said.contains("cannot join from a snapshot"), "{ended:?}");

    // It has the blocks of the branch before the checkpoint, and is not ready with them.
    federation.nodes[..3].iter_mut().for_each(Node::kill);
    federation.nodes[3].start_and_serve();
    until("it says why it is not ready", || {
        let status = federation.nodes[3].status()?;
        status["not_ready_because"].as_str()?.contains("its trust file names").then_some(())
    });
    federation.nodes[3].kill();

    // With a checkpoint of this chain it joins.
    federation.nodes[..3].iter_mut().for_each(Node::start_and_serve);
    fs::remove_file(shell.home.join("trust.json")).unwrap();
    run(&shell, "trust new trust.json --genesis genesis.json");
    run(&shell, "trust checkpoint trust.json --own --height 7");
    let joiner = &mut federation.nodes[3];
    empty(joiner);
    joiner.start_and_serve();
    until("it is ready", || {
        joiner.status().filter(|it| it["ready"] == true && it["height"].as_u64() >= Some(12))
    });
    assert!(!has_snapshots || joiner.logged().contains("joined from a snapshot"));
}
