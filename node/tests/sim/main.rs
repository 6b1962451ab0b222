//! The seeded simulation: four or seven validators in one process, with the shipped chain, machine,
//! executor and journal. It loses, reorders, duplicates and forges messages, tears writes and crashes
//! validators. In seeds from 1,000,000 on, the validators change meanwhile. From
//! 2,000,000 on, a leader of the log lies, a link is cut or thin, a member floods, or the order changes.
//! From 3,000,000 on, clients use terms. From 4,000,000 on, shares move between two ledgers.
//! From 5,000,000 on, two shards keep registers. From 6,000,000 on, classes limit their receivers.
//! From 7,000,000 on, keys are replaced and give allowances.
//! From 10,000,000 on, lots are split and recalled.
//!
//! Chains have the newest protocol. Only in the second half of a million do they begin with an earlier one, which
//! the changes from 1,500,000 on upgrade. Moves, receivers and signers have no such half.
//!
//! A seed always gives the same run. `CAIRN_SIM_SEED=17 cargo test --test sim` repeats a run,
//! `CAIRN_SIM_SEEDS=1000` sets their number. The ignored tests plant bugs, and must find each.
//! Some seeds run once more with their stores in TiKV's test servers, and must give the same result.

#![expect(clippy::unwrap_used, reason = "a failed unwrap fails the test")]

mod admissions;
mod byzantine;
mod changes;
mod clocks;
mod copies;
mod federation;
mod hardware;
mod host;
mod invariants;
mod links;
mod lots;
mod moves;
mod network;
mod node;
mod observers;
mod planted_bugs;
mod proposals;
mod receivers;
mod recovery;
mod refunds;
mod registers;
mod roster;
mod signers;
mod terms;
mod tikv;
mod volume;
mod world;

/// The crates under test, by the names that `cairn_node` gives them.
mod under_test {
    pub(crate) use cairn_history as history;
    pub(crate) use cairn_telemetry::{metrics, traces};

    pub(crate) mod chain {
        pub(crate) use cairn_chain::*;
        pub(crate) use cairn_consensus::*;
    }
}

use std::{
    collections::BTreeMap,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
};

use links::DIRECT;
use network::CHANGING;
use terms::TERMS;

/// Added to a seed, it gives the same faults on an earlier protocol.
const EARLIER: u64 = 500_000;

/// An event or a planted bug must occur within this number of seeds.
const SEEDS_MAX: u64 = 400;

fn is_earlier(seed: u64) -> bool {
    seed % (2 * EARLIER) >= EARLIER
}

/// The seed with the same faults on the newest protocol.
fn first_half(seed: u64) -> u64 {
    if is_earlier(seed) { seed - EARLIER } else { seed }
}

/// Runs seeds in several threads until one fails or all are done. Reports which one failed, and
/// why.
fn first_failure(
    threads: usize,
    seeds: std::ops::Range<u64>,
    run: &(dyn Fn(u64) + Sync),
) -> Option<(u64, String)> {
    let next = AtomicU64::new(seeds.start);
    let failed = AtomicBool::new(false);
    let work = || {
        while !failed.load(Ordering::Relaxed) {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= seeds.end {
                return None;
            }
            if let Err(panic) = catch_unwind(AssertUnwindSafe(|| run(seed))) {
                failed.store(true, Ordering::Relaxed);
                let text = panic.downcast_ref::<String>().cloned();
                let text = text.or_else(|| panic.downcast_ref::<&str>().map(|t| (*t).to_owned()));
                return Some((seed, text.unwrap_or_default()));
            }
        }
        None
    };
    std::thread::scope(|scope| {
        let running: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        let ends: Vec<_> = running.into_iter().map(|thread| thread.join().unwrap()).collect();
        ends.into_iter().flatten().min_by_key(|(seed, _)| *seed)
    })
}

fn asked(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|text| text.parse().expect("a number of seeds, or a seed"))
}

#[test]
fn every_seed_is_safe_and_finally_live() {
    if let Some(seed) = asked("CAIRN_SIM_SEED") {
        match seed {
            lots::LOTS.. => println!("{:?}", lots::run(seed)),
            refunds::REFUNDS.. => println!("{:?}", refunds::run(seed)),
            signers::SIGNERS.. => println!("{:?}", signers::run(seed)),
            receivers::RECEIVERS.. => println!("{:?}", receivers::run(seed)),
            registers::REGISTERS.. => println!("{:?}", registers::run(seed)),
            moves::MOVES.. => println!("{:?}", moves::run(seed)),
            _ => println!("{:?}", world::run(seed)),
        }
        return;
    }
    run_seeds(0, 200, &|seed| _ = world::run(seed));
}

#[test]
fn changes_of_the_federation_are_safe_and_finally_live() {
    let kinds = "add flood key power recovery recovery-beside-a-liar remove replay twins volume";
    run_seeds_with(kinds.split(' '), CHANGING, 200, &|seed| world::run(seed).changes);
}

#[test]
fn earlier_protocols_and_their_upgrades_are_safe_and_finally_live() {
    run_seeds(EARLIER, 50, &|seed| _ = world::run(seed));
    run_seeds_with(["protocol"], CHANGING + EARLIER, 50, &|seed| world::run(seed).changes);
}

#[test]
fn lying_leaders_cut_links_and_floods_are_safe_and_finally_live() {
    run_seeds(DIRECT, 200, &|seed| _ = world::run(seed));
}

fn run_seeds(first: u64, by_default: u64, run: &(dyn Fn(u64) + Sync)) {
    run_range(first..first + asked("CAIRN_SIM_SEEDS").unwrap_or(by_default), run);
}

fn run_range(seeds: std::ops::Range<u64>, run: &(dyn Fn(u64) + Sync)) {
    if let Some((seed, why)) = first_failure(2, seeds, run) {
        panic!(
            "seed {seed}: {why}\nrepeat it: CAIRN_SIM_SEED={seed} cargo test --test sim every_seed"
        );
    }
}

/// Runs the seeds, and then further ones until each of the expected events has occurred.
fn run_seeds_with<Event: ToString>(
    expected: impl IntoIterator<Item = &'static str>,
    first: u64,
    by_default: u64,
    run: &(dyn Fn(u64) -> Vec<Event> + Sync),
) {
    let counts = parking_lot::Mutex::new(BTreeMap::<String, u32>::new());
    let mut missing = Vec::from_iter(expected);
    let mut seeds = first..first + asked("CAIRN_SIM_SEEDS").unwrap_or(by_default);
    loop {
        run_range(seeds.clone(), &|seed| {
            for event in run(seed) {
                *counts.lock().entry(event.to_string()).or_default() += 1;
            }
        });
        missing.retain(|event| !counts.lock().contains_key(*event));
        if missing.is_empty() {
            break;
        }
        assert!(seeds.end < first + SEEDS_MAX, "no run has {missing:?}");
        seeds = seeds.end..seeds.end + 2;
    }
    println!("{} seeds: {:?}", seeds.end - first, counts.into_inner());
}

#[test]
fn one_seed_is_one_run() {
    for seed in [3, EARLIER + 5, CHANGING, DIRECT, TERMS] {
        let run = || world::run_on(seed, &mut volume::InMemory::volume);
        let first = run();
        assert_eq!(run(), first, "seed {seed}");
        assert!(first.height > 0);
    }
}

/// The runs must contain faults.
#[test]
fn double_signing_is_detected() {
    assert!((0..20).any(|seed| world::run(seed).evidence > 0));
}
