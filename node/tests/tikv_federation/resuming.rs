//! A validator that has lost its volume continues from its data in TiKV, and erasures replace its resume key.

use std::{fs, path::PathBuf, process::Command};

use cairn_client::{
    ClassDefinition, Client, Create, ErasureDefinition, SigningKey, api::erasures::PlanRequest,
    keys::generate,
};
use cairn_ledger::{erasure::Ground, ids::TransactionId};
use cairn_tikv::Write;
use serde_json::{Value, json};

use super::{
    admin::{TikvAdmin, metric},
    archives::run,
    backend,
    client::{self, Load},
    federation::{Federation, Node, until},
};

const RESUMES: &str = "resumes from its data in TiKV";

/// Four validators with small caches, and a class whose assets one key can erase.
struct Shop {
    federation: Federation,
    admin: TikvAdmin,
    client: Client,
    key: SigningKey,
}

impl Shop {
    fn open(test: &str) -> Self {
        let mut backend = backend();
        let admin = TikvAdmin::of(&backend);
        backend.section += "cache_mib = 1\n";
        let mut federation = Federation::found_in(test, 4, &backend);
        federation.nodes.iter_mut().for_each(start);
        federation.nodes.iter().for_each(Node::votes_again);
        let url = format!("http://127.0.0.1:{}", federation.nodes[0].api);
        let (client, key) = (Client::builder([url]).build().unwrap(), generate());
        let erasure = Some(ErasureDefinition { by: vec![Ground::Issuer], retention_seconds: None });
        let class = ClassDefinition { erasure, ..ClassDefinition::new("order", key.public()) };
        client.declare_class(&class, &[&key]).unwrap();
        Self { federation, admin, client, key }
    }

    fn order(&self, word: &str) -> TransactionId {
        let order = Create::new(json!({"name": word})).class("order");
        self.client.create(&order, &self.key).unwrap().asset
    }

    /// Returns when so many validators have confirmed the erasure.
    fn erase(&self, id: TransactionId, confirmations: usize) -> TransactionId {
        let signers = vec![self.key.public()];
        let request = PlanRequest { transactions: vec![id], assets: vec![], signers, ground: None };
        let plan = self.client.plan_erasure(&request).unwrap();
        let erasure = self.client.erase(&plan, &[&self.key]).unwrap()[0];
        until("it is confirmed", || self.confirmations(erasure).filter(|it| *it >= confirmations));
        erasure
    }

    fn confirmations(&self, erasure: TransactionId) -> Option<usize> {
        let validators = self.client.erasure_status(&erasure).ok()??.validators;
        Some(validators.iter().filter(|it| it.confirmation.is_some()).count())
    }

    /// Commits blocks of 20 assets of 2 kB.
    fn grow(&self, blocks: usize) {
        for _ in 0..blocks {
            let assets = Vec::from_iter((0..20).map(|n| client::asset(n, &generate(), 2000)));
            let api = self.federation.nodes[0].api;
            until("they are committed", || client::Client::new().commit_many(api, &assets));
        }
    }

    /// Waits until TiKV has all blocks of all validators, and returns their number.
    fn moved_height(&self) -> u64 {
        let nodes = &self.federation.nodes;
        until("TiKV has all blocks", || {
            let height = nodes[0].end()?;
            let tip =
                |node: &Node| self.admin.tip_and_last_block(&self.admin.state_prefix(&node.name)).0;
            nodes.iter().all(|node| tip(node) == height).then_some(height)
        })
    }

    /// The volumes of a validator that have keys in TiKV: the first and the last.
    fn volumes(&self, node: &Node) -> [Vec<u8>; 2] {
        let own = format!("{}/v-{}", self.admin.prefix, node.name);
        [false, true].map(|backwards| {
            let keys = format!("{own}/").into()..format!("{own}0").into();
            let (key, _) = self.admin.scan(keys, 1, backwards).remove(0);
            key[own.len() + 1..].split(|byte| *byte == b'/').next().unwrap().to_vec()
        })
    }
}

fn start(node: &mut Node) {
    let mut command = node.command();
    node.start_by(command.env(cairn_store::SMALL_INDEX, "1"));
}

/// Waits until this process has stored a resume point and its key.
pub(crate) fn is_resumable(node: &Node) {
    until("it can resume", || metric(node, "cairn_tikv_resumable").filter(|it| *it == 1));
}

/// The default file of a validator's resume key, which exists.
pub(crate) fn key_file(node: &Node) -> PathBuf {
    let mut files = fs::read_dir(&node.directory).unwrap().map(|it| it.unwrap().path());
    files.find(|path| path.extension() == Some("resume-key".as_ref())).unwrap()
}

fn lose_volume(node: &mut Node) {
    node.kill();
    fs::remove_dir_all(node.data()).unwrap();
}

/// Starts it, and returns what it has logged until it serves.
fn restart(node: &mut Node) -> String {
    let before = node.logged().len();
    start(node);
    node.serves();
    node.logged().split_off(before)
}

/// The first answer that is no refusal.
fn answer(node: &Node, path: &str) -> String {
    until(path, || node.asks(node.api, path).filter(|(status, _)| *status == 200)).1
}

fn fetched_blocks(node: &Node) -> u64 {
    let (_, page) = node.asks(node.admin, "/metrics").unwrap();
    page.lines()
        .find_map(|it| it.strip_prefix("cairn_sync_blocks_total "))
        .unwrap()
        .parse()
        .unwrap()
}

#[test]
fn a_lost_volume_resumes_under_load_and_serves_no_erased_data() {
    let mut shop = Shop::open("resuming");
    let words = ["qzmarzipan", "xjwhistledown", "vkplumtree"];
    let [before, during, kept] = words.map(|word| shop.order(word));
    shop.grow(30);
    let volumes = shop.volumes(&shop.federation.nodes[3]);
    let old_key = fs::read(shop.federation.nodes[3].data().join("consensus.key")).unwrap();
    let load = Load::start(&[shop.federation.nodes[0].api], 1);
    let known = shop.federation.nodes[3].height().unwrap();
    shop.erase(before, 4);
    lose_volume(&mut shop.federation.nodes[3]);
    shop.erase(during, 3);

    let logged = restart(&mut shop.federation.nodes[3]);
    assert!(logged.contains(RESUMES) && !logged.contains("cannot resume"), "{logged}");
    let lost = &shop.federation.nodes[3];
    // Checks the answers, and returns `None` if a read was refused.
    let read_all = || {
        let mut is_answered = true;
        for (id, word) in [(during, words[1]), (before, words[0]), (kept, words[2])] {
            for path in
                [format!("/api/v2/transactions/{id}"), format!("/api/v1/assets?search={word}")]
            {
                match lost.asks(lost.api, &path) {
                    Some((200, found)) => assert_eq!(found.contains(word), id == kept, "{found}"),
                    _ => is_answered = false,
                }
            }
        }
        is_answered.then_some(())
    };
    read_all();
    lost.votes_again();
    // The load takes all of a slow machine, where the search index would need minutes to catch up beside it.
    let acknowledged = load.stop();
    until("it answers all reads", read_all);
    assert_ne!(fs::read(lost.data().join("consensus.key")).unwrap(), old_key);
    assert_eq!(shop.volumes(lost), volumes);
    let fetched = fetched_blocks(lost);
    assert!(fetched + known <= lost.height().unwrap(), "it has fetched {fetched} blocks");
    shop.federation.agrees_on(&acknowledged);
    shop.federation.nothing_alarming();
}

#[test]
fn after_the_loss_of_all_volumes_a_recovery_keeps_every_block_and_no_erased_data() {
    let mut shop = Shop::open("resuming-all");
    let [erased, kept] = ["qzmarzipan", "vkplumtree"].map(|word| shop.order(word));
    shop.federation.nodes.iter().for_each(is_resumable);

    // An erasure waits for the place of the key, and the chain does not.
    let node = &shop.federation.nodes[3];
    let file = key_file(node);
    let old_key = fs::read(&file).unwrap();
    fs::remove_file(&file).and_then(|()| fs::create_dir(&file)).unwrap();
    let erasure = shop.erase(erased, 3);
    until("it names the place", || {
        node.status()?["erasure"]["problem"].as_str()?.contains("resume key").then_some(())
    });
    let mut acknowledged = vec![kept, node.commits()];
    assert_eq!(shop.confirmations(erasure), Some(3));
    fs::remove_dir(&file).and_then(|()| fs::write(&file, &old_key)).unwrap();
    until("all confirm", || shop.confirmations(erasure).filter(|it| *it == 4));
    assert_ne!(fs::read(&file).unwrap(), old_key);

    // One validator falls behind, so that it needs the blocks of the others.
    shop.federation.nodes[2].kill();
    acknowledged.extend((0..3).map(|_| shop.federation.nodes[0].commits()));
    let first = &shop.federation.nodes[0];
    let height = first.end().unwrap();
    let keys = shop.admin.state_prefix(&first.name);
    until("TiKV has all", || (shop.admin.tip_and_last_block(&keys).0 == height).then_some(()));
    for node in &mut shop.federation.nodes {
        if node.is_running() {
            node.kill();
        }
    }
    for node in &mut shop.federation.nodes {
        fs::remove_dir_all(node.data()).unwrap();
    }
    // The first one needs no peer.
    let logged = restart(&mut shop.federation.nodes[0]);
    assert!(logged.contains(RESUMES), "{logged}");
    until("it has its blocks", || shop.federation.nodes[0].height().filter(|it| *it == height));
    shop.federation.nodes[1..].iter_mut().for_each(start);
    let nodes = &shop.federation.nodes;
    until("all are level and connected, and none votes", || {
        let is_settled = |node: &Node| {
            let status = node.status()?;
            let is_level = status["height"] == height && status["peers"].as_array()?.len() == 3;
            (is_level && status["voting"] == false && status["quorum"] == false).then_some(())
        };
        nodes.iter().try_for_each(is_settled)
    });

    let recover = |node: &Node, step: &str| {
        run(node, 0, &format!("federation recover {step} --admin 127.0.0.1:{}", node.admin))
    };
    let made = recover(&nodes[0], "--out ../recovery.json --output json");
    let made: Value = serde_json::from_slice(&made).unwrap();
    for node in nodes {
        recover(node, "sign ../recovery.json --key member.key");
    }
    let said = String::from_utf8(recover(&nodes[0], "apply ../recovery.json")).unwrap();
    assert!(said.contains(&format!("all blocks up to {height}, of 2")), "{said}");
    nodes.iter().for_each(Node::votes_again);
    let last: Value =
        serde_json::from_str(&answer(&nodes[2], &format!("/api/v2/blocks/{height}"))).unwrap();
    assert!(last.to_string().contains(&format!("\"time_ms\":{}", made["kept_time_ms"])), "{last}");
    for node in nodes {
        assert!(!answer(node, &format!("/api/v2/transactions/{erased}")).contains("qzmarzipan"));
        is_resumable(node);
    }
    shop.federation.agrees_on(&acknowledged);
    shop.federation.nothing_alarming();
}

#[test]
fn after_a_rollback_and_restarts_only_an_explicit_recovery_abandons_the_lost_blocks() {
    let mut shop = Shop::open("resuming-rollback");
    shop.order("qzmarzipan");
    shop.federation.nodes.iter().for_each(is_resumable);
    let kept = shop.moved_height();
    let stores = |end: char| format!("{}/v{end}", shop.admin.prefix).into_bytes();
    let stores = stores('-')..stores('.');
    let copy = shop.admin.scan(stores.clone(), 10_000, false);
    shop.grow(4);
    let highest = shop.moved_height();
    // The new volumes have no journal that knows the height.
    shop.federation.nodes.iter_mut().for_each(lose_volume);
    shop.federation.nodes.iter_mut().for_each(start);
    for node in &mut shop.federation.nodes {
        until("it has its blocks", || node.height().filter(|it| *it == highest));
        node.kill();
    }
    let present = shop.admin.scan(stores, 10_000, false);
    shop.admin.write(present.into_iter().map(|(key, _)| Write::Delete(key)).collect());
    shop.admin.write(copy.into_iter().map(|(key, value)| Write::Put(key, value)).collect());

    let lost = format!("it has {kept} blocks of the {highest} that it had once");
    let names_the_loss = |node: &Node| {
        until("it names the loss, and is connected", || {
            let status = node.status()?;
            let is_named = status["not_ready_because"].as_str()?.starts_with(&lost);
            (is_named && status["peers"].as_array()?.len() == 3).then_some(())
        });
    };
    shop.federation.nodes.iter_mut().for_each(start);
    shop.federation.nodes.iter().for_each(names_the_loss);
    shop.federation.nodes.iter_mut().for_each(Node::kill);
    shop.federation.nodes.iter_mut().for_each(start);
    let nodes = &shop.federation.nodes;
    nodes.iter().for_each(names_the_loss);
    for node in nodes {
        until("it sees no quorum", || node.status().filter(|it| it["quorum"] == false));
    }

    let recover = |node: &Node, code: i32, step: &str| {
        run(node, code, &format!("federation recover {step} --admin 127.0.0.1:{}", node.admin));
    };
    recover(&nodes[0], 1, "--out ../recovery.json");
    recover(&nodes[0], 0, "--out ../recovery.json --discard-undecided");
    for node in nodes {
        recover(node, 0, "sign ../recovery.json --key member.key");
    }
    recover(&nodes[0], 0, "apply ../recovery.json");
    for node in nodes {
        until("it is ready", || node.status().filter(|it| it["ready"] == true));
        assert!(node.height().unwrap() < highest);
    }
    nodes[0].commits();
}

/// The bytes that a process has received on its open connections; `None` without `ss`.
fn received_bytes(node: &Node) -> Option<u64> {
    let listed = Command::new("ss").args(["-tinpOH"]).output().ok()?.stdout;
    let own = format!("pid={},", node.process());
    let listed = String::from_utf8_lossy(&listed);
    let fields = listed.lines().filter(|it| it.contains(&own)).flat_map(str::split_whitespace);
    let bytes = fields.filter_map(|it| it.strip_prefix("bytes_received:")?.parse::<u64>().ok());
    Some(bytes.sum()).filter(|sum| *sum > 0)
}

#[test]
#[ignore = "a measurement, whose aim is not met at this size"]
fn ten_times_the_ledger_at_most_doubles_what_a_new_volume_reads() {
    let mut shop = Shop::open("resuming-costs");
    let read = [15, 135].map(|blocks| {
        shop.grow(blocks);
        let lost = &mut shop.federation.nodes[3];
        // A start writes a resume point.
        assert!(lost.stop().success());
        restart(lost);
        is_resumable(lost);
        lose_volume(lost);
        assert!(restart(lost).contains(RESUMES));
        until("it is ready", || (lost.status()?["ready"] == true).then_some(()));
        lost.votes_again();
        received_bytes(lost)
    });
    let [Some(small), Some(large)] = read else {
        return cairn_testing::report_skip("the bytes that a new volume reads", "`ss` is missing");
    };
    println!("a new volume has read {small} bytes, and {large} at ten times the ledger");
    assert!(large <= 2 * small, "{small} and {large} bytes");
}
