//! Whole federations in the simulator: the program `cairn` as validators, observers and commands, and the Rust
//! library as their clients. Each seed draws features and faults, and checks the promises of `docs/concepts.md`.
//!
//! | module | has |
//! |---|---|
//! | `plan` | what a seed draws |
//! | `world` | founds the ledgers with those features, and runs the plan |
//! | `ledger`, `node` | a federation with its commands; a machine with its process |
//! | `clients` | the applications, and what was acknowledged to them |
//! | `register` | the applications of a register, and their checks |
//! | `signers` | its replaced keys and its allowance |
//! | `faults`, `procedures` | what goes wrong; what members do by the guides |
//! | `upgrade` | the time of a ledger under an earlier protocol, and the vote that ends it |
//! | `threats` | liars and hostile writers, with the checks of what they gain |
//! | `servers` | the HTTP servers of the test |
//! | `remedies` | takes the steps that nodes name, until all are well |
//! | `probes`, `promises` | the checks during a fault, and at the end |
//! | `story`, `pairs` | what has happened, for the report of a failure; which features and faults have met |
//! | `damage` | damage to blocks, journals and sectors at several validators at once |
//! | `derived_files` | damage to each kind of derived file, without a plan |
//! | `clocks` | jumps of all clocks, without a plan |
//! | `old_copies` | older copies of volumes beside a later backup, without a plan |
//! | `bugs` | the planted bugs that it must find |
//!
//! `docs/internals/testing.md` says how to run it.

#![cfg(all(target_os = "linux", target_arch = "x86_64"))]
#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

use std::{collections::BTreeMap, env, ops::Range, thread, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_ledger::planted;
use cairn_simulator::{Report, Simulation};
use parking_lot::Mutex;

mod bugs;
mod clients;
mod clocks;
mod damage;
mod derived_files;
mod faults;
mod ledger;
mod node;
mod old_copies;
mod pairs;
mod plan;
mod probes;
mod procedures;
mod promises;
mod refunds;
mod register;
mod remedies;
#[path = "../processes/secrets.rs"]
mod secrets;
mod servers;
mod signers;
mod story;
mod threats;
mod upgrade;
mod world;

/// The variable that passes the bug of this process on, if it has one.
fn chosen_bug() -> Vec<(String, String)> {
    Vec::from_iter(planted::current().map(|bug| (planted::VARIABLE.to_owned(), bug.name())))
}

fn run(seed: u64, variables: Vec<(String, String)>) -> Report {
    let test = "one_seed".to_owned();
    let time_limit = Duration::from_secs(1800);
    let threat = env::var(world::ONLY_THREAT).map(|it| (world::ONLY_THREAT.to_owned(), it));
    let variables = threat.into_iter().chain(variables).collect();
    Simulation { test, seed, variables, time_limit }.run()
}

#[test]
#[ignore = "the other tests run it in the simulator"]
fn one_seed() {
    world::run(cairn_simulator::seed().expect("it runs in the simulator"));
}

fn number(variable: &str) -> Option<u64> {
    let text = env::var(variable).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{variable} must be a number")))
}

fn chosen_seeds() -> Range<u64> {
    if let Some(seed) = number("CAIRN_SIM_SEED") {
        return seed..seed + 1;
    }
    let seeds = env::var("CAIRN_NODE_SEEDS").unwrap_or_else(|_| "2..4".to_owned());
    let range = seeds.split_once("..").and_then(|it| Some(it.0.parse().ok()?..it.1.parse().ok()?));
    range.filter(|it| !it.is_empty()).expect("CAIRN_NODE_SEEDS must be like 0..100")
}

#[test]
fn every_seed_keeps_the_promises() {
    if cairn_simulator::skipped() {
        return;
    }
    let seeds = chosen_seeds();
    let is_single = seeds.end - seeds.start == 1;
    let covering = pairs::covering(seeds.clone());
    let first = covering.clone().unwrap_or_default();
    let waiting = Mutex::new(first.iter().copied().chain(seeds.filter(|it| !first.contains(it))));
    let watch = Stopwatch::start();
    let seconds = number("CAIRN_NODE_SECONDS");
    let has_time = || seconds.is_none_or(|it| watch.elapsed().as_secs() < it);
    let next = || waiting.lock().next();
    let reports = Mutex::new(BTreeMap::new());
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().unwrap().get() {
            scope.spawn(|| {
                while let Some(seed) = next() {
                    let report = run(seed, chosen_bug());
                    if !report.has_passed() || is_single {
                        eprintln!("---- seed {seed}: {:?} ----\n{}", report.result, report.output);
                    }
                    eprintln!("seed {seed} has the trace {:016x}", report.trace);
                    reports.lock().insert(seed, report);
                    if !has_time() {
                        break;
                    }
                }
            });
        }
    });
    let reports = reports.into_inner();
    let elapsed: Duration = reports.values().map(|it| it.elapsed).sum();
    eprintln!("{} seeds took {} simulated seconds", reports.len(), elapsed.as_secs());
    let pairs = pairs::Pairs::of(reports.values().map(|it| &*it.output));
    if reports.len() > 2 {
        eprintln!("{pairs}");
    }
    let failed: Vec<_> =
        reports.iter().filter(|(_, it)| !it.has_passed()).map(|(seed, _)| seed).collect();
    assert!(failed.is_empty(), "these seeds failed; CAIRN_SIM_SEED repeats one: {failed:?}");
    let unmet = pairs.unmet();
    assert!(
        covering.is_none_or(|it| reports.len() < it.len()) || unmet.is_empty(),
        "never met: {unmet:?}"
    );
}

#[test]
fn the_same_seed_gives_the_same_trace() {
    if cairn_simulator::skipped() {
        return;
    }
    let seed = number("CAIRN_SIM_SEED").unwrap_or(0);
    let [first, second] = [seed; 2].map(|seed| run(seed, Vec::new()));
    assert!(first.has_passed(), "seed {seed}: {:?}\n{}", first.result, first.output);
    assert_eq!(first.output, second.output);
    assert_eq!(first.trace, second.trace, "CAIRN_SIM_TRACE=FILE writes the traces");
}
