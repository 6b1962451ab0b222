//! Measures a ledger that outgrows memory, on real servers. Not part of the usual tests: `cargo
//! test --workspace --lib -- --ignored --nocapture outputs_by_the_million`.
//!
//! `CAIRN_OUTPUTS` sets the number of outputs. The blocks contain no real transactions: their
//! contents do not matter to a store, and signing so many takes longer than storing them.

use cairn_ledger::{condition::Fingerprint, execution::Outcome, rules::OutputRow};

use super::{
    cluster::{cluster, space},
    *,
};
use crate::TipAndState;
use cairn_base::clock::Stopwatch;

const TRANSACTIONS: usize = 4000;
const OUTPUTS: usize = 10;
const OWNERS: u64 = 1000;
/// The approximate size of a small transaction.
const BODY_BYTES: usize = 700;

fn id_of(number: u64) -> TransactionId {
    TransactionId(*blake3::hash(&number.to_be_bytes()).as_bytes())
}

fn owner_of(number: u64) -> PublicKey {
    PublicKey(*blake3::hash(&(number % OWNERS + (1 << 60)).to_be_bytes()).as_bytes())
}

/// The next block, with this number of CREATE transactions and their outputs.
fn next(
    federation: &Federation,
    TipAndState { tip, mut state }: TipAndState,
    first: u64,
) -> (Arc<Block>, Changes) {
    let mut created = Vec::new();
    let mut committed = Vec::new();
    let root = state.root();
    for index in 0..TRANSACTIONS as u32 {
        let transaction = id_of(first + u64::from(index));
        committed.push((transaction, index));
        for output in 0..OUTPUTS as u32 {
            let owner = owner_of(first + u64::from(index * 7 + output));
            let condition = Fingerprint::of_key(&owner);
            let owners = Box::new([owner]);
            let row = OutputRow { asset: transaction, amount: 1, condition, owners };
            let at = OutputReference { transaction, index: output };
            state.add(&at, &row);
            created.push((at, row));
        }
    }
    let header = Header {
        time_ms: tip.time_ms + 1000,
        transactions: TRANSACTIONS as u32,
        committed: TRANSACTIONS as u32,
        state_root: root,
        ..cairn_testing::chain::header_on(&tip, 0, 0)
    };
    let certificate = federation.certify(&header);
    let body = vec![Arc::from([b' '; BODY_BYTES]); TRANSACTIONS];
    let outcomes = vec![Outcome::Committed; TRANSACTIONS];
    let block = Block { header, body, outcomes, certificate };
    (Arc::new(block), Changes { committed, created, ..Changes::none(state) })
}

fn resident_mib() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = line.and_then(|line| line.split_whitespace().next()?.parse::<u64>().ok());
    kib.unwrap_or_default() / 1024
}

#[test]
#[ignore = "measures, asserts nothing; takes minutes and gigabytes"]
fn outputs_by_the_million() {
    let wanted = std::env::var("CAIRN_OUTPUTS").ok().and_then(|text| text.parse::<u64>().ok());
    let blocks = wanted.unwrap_or(10_000_000) / (TRANSACTIONS * OUTPUTS) as u64;
    let cluster = cluster();
    let scratch = Scratch::absent();
    let federation = Federation::new(1);
    let space = space(&cluster.servers, &federation.genesis);
    let genesis = Arc::clone(&federation.genesis);
    let store = TikvStore::open(space, &scratch.0, genesis, "one").unwrap();
    let all = Stopwatch::start();
    let mut times = Vec::new();
    let mut most = 0;
    for at in 0..blocks {
        let (block, changes) = next(&federation, store.tip_and_state(), at * TRANSACTIONS as u64);
        let watch = Stopwatch::start();
        while let Err(error) = store.commit(&block, &changes) {
            println!("{error}");
        }
        times.push(watch.seconds());
        most = most.max(resident_mib());
        if at % 10 == 9 || at + 1 == blocks {
            let outputs = store.tip_and_state().state.rows();
            println!(
                "{outputs} outputs after {:.0} s: {} MiB resident, at most {most}",
                all.seconds(),
                resident_mib()
            );
        }
    }
    let watch = Stopwatch::start();
    store.stop();
    println!("all rows {:.1} s later, {} MiB resident", watch.seconds(), resident_mib());
    let tenth = times.len().div_ceil(10);
    cluster::print_times("commit, first tenth", times[..tenth].to_vec());
    cluster::print_times("commit, last tenth", times[times.len() - tenth..].to_vec());
    let mut known = Vec::new();
    let mut unknown = Vec::new();
    for at in 0..2000 {
        let there = id_of(at * 7919 % (blocks * TRANSACTIONS as u64));
        for (id, times) in [(there, &mut known), (id_of(u64::MAX - at), &mut unknown)] {
            let output = OutputReference { transaction: id, index: 3 };
            let reads = Reads { transactions: vec![id], outputs: vec![output] };
            let watch = Stopwatch::start();
            let view = store.view(&reads).unwrap();
            times.push(watch.seconds());
            assert_eq!(view.transactions[&id], id == there);
        }
    }
    cluster::print_times("view of one that is there", known);
    cluster::print_times("view of one that is not", unknown);
    let watch = Stopwatch::start();
    let owned = store.outputs_of(&owner_of(1), Spent::No, 1000).unwrap();
    println!("{} outputs of one owner in {:.1} ms", owned.len(), watch.seconds() * 1000.0);
    println!("{} MiB resident, at most {most}", resident_mib());
    let index: u64 = files_below(&scratch.0.join("rows"))
        .iter()
        .map(|path| fs::metadata(path).unwrap().len())
        .sum();
    println!("the index: {:.1} MiB on the volume", index as f64 / f64::from(1 << 20));
}
