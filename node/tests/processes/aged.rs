//! What routine work costs on an aged ledger, and on one of a tenth of its size. The validator prunes, and reads its
//! history from the backup.
//!
//! `CAIRN_AGED_BLOCKS=2000000` sets the size of the larger ledger. The test prints all figures, and asserts only
//! counters. `CAIRN_PROGRAM=FILE` names another program to measure. `TMPDIR=/dev/shm` spares a sync for each block.

mod admin_port;
mod generator;
mod usage;

use std::{env, fs, path::Path, sync::Arc, thread, time::Duration};

use cairn_archive::{
    Unattended,
    backup::{self, AdminPort, Manifest, Place, Upstream},
};
use cairn_base::clock::Stopwatch;
use cairn_node::keys;
use cairn_store::testing;
use cairn_testing::files_below;
use serde_json::Value;

use self::{
    generator::{Age, Order, generate, issuer},
    usage::{Usage, number_after},
};
use super::{
    commands::Shell,
    federation::{Backend, Federation, Node, program},
    secrets::has_any,
};

const BLOCKS: u64 = 10_000;
const GROWTH_MAX: f64 = 1.5;

/// A page has at most 100 rows. In the smaller ledger they are so far apart that no read of the backup serves two.
const BLOCKS_PER_BICYCLE: u64 = 200;
const PAGE: &str =
    "/api/v2/assets?filter=asset.kind%20=%20%22bicycle%22&sort=asset.price&limit=100";

/// The blocks that a pruning node always keeps, and some to spare.
const KEPT_BLOCKS: u64 = 50;

/// From this size on, the first file of the backup is full. Until then it grows, and an erasure writes all of it.
const BLOCKS_WITH_FULL_FILE: u64 = 10_000;

struct Figure {
    name: &'static str,
    value: u64,
    /// Whether it is the same on every machine, and so can be asserted.
    is_counter: bool,
}

impl Figure {
    fn counted(name: &'static str, value: u64) -> Self {
        Self { name, value, is_counter: true }
    }

    fn measured(name: &'static str, value: u64) -> Self {
        Self { name, value, is_counter: false }
    }
}

#[test]
fn routine_work_costs_the_same_at_ten_times_the_age() {
    let blocks = env::var("CAIRN_AGED_BLOCKS").map_or(BLOCKS, |it| it.parse().unwrap());
    let bicycles = (blocks / 10 / BLOCKS_PER_BICYCLE).clamp(1, 100);
    let [young, old] = [blocks / 10, blocks].map(|blocks| measure(Age { blocks, bicycles }));
    let mut grown = Vec::new();
    println!("| blocks | {} | {blocks} | ratio |", blocks / 10);
    for (young, old) in young.iter().zip(&old) {
        let ratio = old.value.max(1) as f64 / young.value.max(1) as f64;
        println!("| {} | {} | {} | {ratio:.2} |", young.name, young.value, old.value);
        if young.is_counter && ratio > GROWTH_MAX {
            grown.push(young.name);
        }
    }
    assert!(grown.is_empty(), "these grow with the ledger: {grown:?}");
}

fn measure(age: Age) -> Vec<Figure> {
    let mut ledger = AgedLedger::generate(age);
    let mut figures = ledger.measure_start_and_rest();
    figures.push(ledger.measure_page());
    figures.extend(ledger.measure_backup_after_erasure());
    ledger.federation.nothing_alarming();
    figures
}

/// Runs a command of the measured program.
fn run(shell: &Shell, line: &str) {
    let done = shell.command_of(&program(), &Vec::from_iter(line.split(' '))).output().unwrap();
    assert!(done.status.success(), "cairn {line}: {}", String::from_utf8_lossy(&done.stderr));
}

/// Whether any file with the first blocks has the data of the order, which is among them.
fn has_order(backup: &Path, order: Order) -> bool {
    let mut files = files_below(&backup.join("blocks"));
    files.retain(|it| it.file_name().unwrap().to_string_lossy().starts_with("000000000001-"));
    files.iter().any(|it| has_any(&fs::read(it).unwrap(), &[order.customer]))
}

struct AgedLedger {
    age: Age,
    federation: Federation,
    shell: Shell,
    orders: Vec<Order>,
}

impl AgedLedger {
    /// Leaves the validator stopped, after it has indexed, erased and pruned everything.
    fn generate(age: Age) -> Self {
        let backend = Backend { order: "direct", ..super::backend() };
        let mut federation = Federation::found_in("aged", 1, &backend);
        let home = federation.scratch.0.clone();
        let node = &mut federation.nodes[0];
        // The first start writes the journal, without which the key would not sign.
        node.start_and_serve();
        node.stop();
        let signers = testing::Federation {
            genesis: Arc::new(federation.genesis.clone()),
            keys: vec![keys::read(&node.data().join("consensus.key")).unwrap()],
        };
        let shell = Shell::at(&home, node.api);
        let watch = Stopwatch::start();
        let orders = generate(age, &signers, &node.data(), &shell);
        println!("{} blocks are generated in {:.0} s", age.blocks, watch.seconds());
        keys::write_new(&home.join("issuer.key"), &issuer()).unwrap();
        fs::copy(home.join("genesis.json"), home.join("trusted.json")).unwrap();
        let verifier = Shell::at(&home, node.api);
        let mut ledger = Self { age, federation, shell, orders };
        thread::scope(|scope| {
            scope.spawn(|| run(&verifier, "backup verify backup --genesis trusted.json"));
            ledger.build_indexes();
        });
        ledger.prune();
        println!("they are verified, indexed and pruned after {:.0} s", watch.seconds());
        ledger
    }

    fn node(&mut self) -> &mut Node {
        &mut self.federation.nodes[0]
    }

    /// A validator that has followed the chain has its indexes before it prunes.
    fn build_indexes(&mut self) {
        let height = self.age.blocks;
        self.node().start();
        self.await_answer(&format!("{PAGE}&min_height={height}"));
        self.await_answer(&format!(
            "/api/v2/accounts/{}/escrows?min_height={height}",
            issuer().public()
        ));
        self.node().stop();
    }

    /// The backup must be verified.
    fn prune(&mut self) {
        let height = self.age.blocks;
        let line = "retention = { size = '1 KB', backup = '../backup', history = 'backup' }\n";
        self.node().edit_config(|config| line.to_owned() + &config);
        self.node().start();
        self.await_node("it prunes", |node| {
            node.status()?["pruning"]["pruned_to"].as_u64().filter(|to| to + KEPT_BLOCKS >= height)
        });
        self.node().commits();
        self.await_rest();
        self.node().stop();
    }

    fn measure_start_and_rest(&mut self) -> Vec<Figure> {
        let watch = Stopwatch::start();
        self.node().start();
        self.await_node("it is ready", |node| node.status().filter(|it| it["ready"] == true));
        let ready_ms = watch.elapsed().as_millis() as u64;
        let started = self.await_rest();
        let downloaded_bytes = self.downloaded_bytes();
        // The longest period of a background task is 30 seconds.
        let rest_seconds = if self.age.blocks > BLOCKS { 40 } else { 4 };
        thread::sleep(Duration::from_secs(rest_seconds));
        let rested = Usage::of(self.node().process());
        let rest_ms = rested.processor_ms - started.processor_ms;
        vec![
            Figure::measured("start: ms until ready", ready_ms),
            Figure::measured("start: processor ms", started.processor_ms),
            Figure::measured("start: peak memory, MiB", started.peak_memory_bytes >> 20),
            Figure::measured("start: KiB read", started.read_bytes >> 10),
            Figure::counted("start: bytes downloaded", downloaded_bytes),
            Figure::measured("rest: memory, MiB", rested.memory_bytes >> 20),
            Figure::measured("rest: processor ms a minute", rest_ms * 60 / rest_seconds),
        ]
    }

    fn measure_page(&mut self) -> Figure {
        let before = self.downloaded_bytes();
        let page = self.await_answer(PAGE);
        assert_eq!(page["items"].as_array().unwrap().len() as u64, self.age.bicycles);
        let bytes = self.downloaded_bytes() - before;
        assert!(bytes > 0, "the page has not come from the backup");
        Figure::counted("page: bytes downloaded", bytes)
    }

    /// About one run in 16 also merges the files of earlier runs, whatever the age. The tests of merging limit that
    /// cost. So this erases orders until a run merges nothing, and measures that run.
    fn measure_backup_after_erasure(&mut self) -> Vec<Figure> {
        let backup = self.shell.home.join("backup");
        let place = Place::open(&backup, |_, _| {}).unwrap();
        // Another program may have left files to merge or to convert.
        while self.back_up(&place) != self.back_up(&place) {}
        for order in self.orders.clone() {
            let files_before = self.back_up(&place).files.len();
            run(&self.shell, &format!("erase --asset {} --key issuer.key --yes", order.id));
            assert!(has_order(&backup, order));
            let counting_place = Place::open(&backup, |_, _| {}).unwrap();
            let files_after = self.back_up(&counting_place).files.len();
            assert!(!has_order(&backup, order));
            let has_merged = files_after <= files_before;
            if !has_merged {
                let traffic = counting_place.traffic();
                let is_counter = self.age.blocks >= BLOCKS_WITH_FULL_FILE;
                return vec![
                    Figure::counted("backup: requests", traffic.requests),
                    Figure { name: "backup: KiB", value: traffic.bytes >> 10, is_counter },
                ];
            }
        }
        panic!("every run after an erasure has merged files");
    }

    /// The library counts what the command does not print.
    fn back_up(&mut self, place: &Place) -> Manifest {
        let admin = self.node().admin;
        let height = self.node().end().unwrap();
        let get = |path: &str| {
            let answer = ureq::get(format!("http://127.0.0.1:{admin}{path}")).call()?;
            Ok((answer.into_body().read_to_vec()?, height))
        };
        let port = AdminPort { url: "the validator".to_owned(), get: Box::new(get) };
        let upstream = Upstream::choose(vec![port], None).unwrap();
        backup::create(place, &upstream, &Unattended).unwrap()
    }

    fn downloaded_bytes(&mut self) -> u64 {
        let metrics = self.await_node("it has metrics", |node| node.asks(node.admin, "/metrics"));
        number_after(&metrics.1, "cairn_history_read_bytes_total ")
    }

    fn await_answer(&mut self, path: &str) -> Value {
        let answer =
            self.await_node(path, |node| node.asks(node.api, path).filter(|it| it.0 == 200));
        serde_json::from_str(&answer.1).unwrap()
    }

    /// Waits until the validator has used less than a twentieth of a core for three seconds.
    fn await_rest(&mut self) -> Usage {
        self.await_node("it rests", |node| {
            let before = Usage::of(node.process());
            thread::sleep(Duration::from_secs(3));
            let after = Usage::of(node.process());
            (after.processor_ms - before.processor_ms < 150).then_some(after)
        })
    }

    /// Polls with a deadline that grows with the ledger.
    fn await_node<T>(&mut self, what: &str, look: impl Fn(&Node) -> Option<T>) -> T {
        let deadline = Duration::from_secs(180) + Duration::from_millis(self.age.blocks);
        let watch = Stopwatch::start();
        loop {
            assert!(self.node().is_running(), "the validator has ended before: {what}");
            if let Some(found) = look(self.node()) {
                return found;
            }
            assert!(watch.elapsed() < deadline, "waited {deadline:?} in vain: {what}");
            thread::sleep(Duration::from_millis(30));
        }
    }
}
