//! The cost of reads after a long history. The index is fed postings, without JSON and signatures.

use cairn_api_types::{DecisionTime, Reference};
use cairn_ledger::ids::TransactionId;

use super::*;
use crate::{
    posting::Posting,
    prefetch::prefetch,
    roster::Roster,
    rows::{Owners, Shares},
    writer::{PreparedPosting, post},
};

const OWNER: PublicKey = PublicKey([1; 32]);

/// Spreads numbers as hashes are spread.
fn id(number: u64) -> TransactionId {
    let mut id = [7; 32];
    id[..8].copy_from_slice(&number.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes());
    TransactionId(id)
}

/// Adds a block with one transaction, whose id is that of its height.
fn add(accounts: &mut AccountsAt, posting: Posting) {
    accounts.height = accounts.height.next();
    let decided = DecisionTime { height: accounts.height, index: 0, time_ms: 0 };
    let posting = Posting { id: id(accounts.height.0), ..posting };
    post(&accounts.table, PreparedPosting::new(posting, decided)).unwrap();
    if accounts.table.needs_flush() {
        accounts.table.flush().unwrap();
    }
}

fn shares(key: PublicKey, amount: u64) -> Shares {
    Shares { owners: Owners { keys: vec![key], signatures: 1, receiver: None }, amount }
}

/// A transfer of one simple output, without its new outputs.
fn spend(asset: TransactionId, spent: Shares) -> Posting {
    let at = Reference { transaction_id: asset, output_index: 0 };
    let inputs = vec![(at, spent.owners.keys.clone())];
    Posting { asset, inputs, simple_inputs: vec![Some(spent)], ..Posting::default() }
}

fn issue(asset: TransactionId, outputs: u32) -> Posting {
    let outputs = (0..outputs).map(|index| (index, shares(OWNER, 1)));
    Posting { asset, outputs: outputs.collect(), ..Posting::default() }
}

#[test]
fn the_rows_that_a_read_needs_do_not_grow_with_the_history() {
    let mut now = AccountsAt { table: Arc::default(), height: Height(0) };
    for _ in 0..1000 {
        add(&mut now, issue(id(1), 1));
        let asset = id(now.height.0 + 1);
        add(&mut now, issue(asset, 1));
        add(&mut now, Posting { retired: 1, ..spend(asset, shares(OWNER, 1)) });
    }
    let rows = || now.table.reads.swap(0, Ordering::Relaxed);
    for height in (2..3000).step_by(3) {
        let then = now.earlier(Height(height));
        rows();
        assert_eq!(then.balance(&OWNER, &id(1)).unwrap().own, i128::from(height / 3 + 1));
        assert!(rows() <= 4);
        let balances = then.balances(&OWNER, 0, 100).unwrap().items;
        assert_eq!(balances.iter().map(|it| it.asset_id).collect::<Vec<_>>(), [id(1), id(height)]);
        // Each of the two also reads its id and its home.
        assert!(rows() <= 15 + 2 * 3);
        then.movements(&MovementRange {
            asset: Some(id(1)),
            opening: Height(height / 2),
            most: 3,
            ..all_of(OWNER)
        })
        .unwrap();
        assert!(rows() <= 2 + 4 * 5);
    }
}

#[test]
fn a_payment_among_known_keys_writes_few_bytes_and_does_not_read_the_tree() {
    const KEYS: u64 = 300;
    let chain = Chain::new();
    let asset = id(1);
    let table = Arc::new(Table::open(Some(&chain.directory), Check::Full).unwrap());
    let mut now = AccountsAt { table, height: Height(0) };
    let outputs = (0..).zip((0..KEYS).map(|it| shares(owner(it), 1_000_000))).collect();
    add(&mut now, Posting { asset, outputs, ..Posting::default() });
    now.table.flush().unwrap();
    for payer in 0..KEYS {
        let (payer, payee) = (owner(payer), owner((payer + 1) % KEYS));
        let outputs = vec![(0, shares(payee, 700)), (1, shares(payer, 300))];
        add(&mut now, Posting { outputs, ..spend(asset, shares(payer, 1000)) });
    }
    assert_eq!(now.table.tree_reads.load(Ordering::Relaxed), 0);
    let rows = now.table.new_rows();
    let bytes: usize = rows.iter().map(|(key, value)| key.len() + value.len()).sum();
    assert_eq!(rows.len(), 6 * KEYS as usize, "five for each payment, and one for each key");
    assert!(bytes <= 200 * KEYS as usize, "{bytes}");
    assert_eq!(now.earlier(Height(2)).balance(&owner(1), &asset).unwrap().own, 1_000_700);
}

fn owner(number: u64) -> PublicKey {
    PublicKey(id(1000 + number).0)
}

/// Writes an index in which each of so many keys has 1,000 shares of the asset 1.
fn write_holders(directory: &Path, keys: u64) {
    let table = Arc::new(Table::open(Some(directory), Check::Full).unwrap());
    let mut now = AccountsAt { table, height: Height(0) };
    let outputs = (0..).zip((0..keys).map(|number| shares(owner(number), 1000))).collect();
    add(&mut now, Posting { asset: id(1), outputs, ..Posting::default() });
    now.table.flush().unwrap();
}

#[test]
fn after_a_start_the_writer_finds_the_rows_of_a_block_in_the_cache() {
    const PAYERS: u64 = 100;
    let chain = Chain::new();
    write_holders(&chain.directory, 2 * PAYERS);
    let table = Table::open(Some(&chain.directory), Check::Quick).unwrap();
    // Some payers keep nothing, and some payees are new.
    let payment = |number: u64| {
        let change = (number % 2 == 1).then(|| (1, shares(owner(number), 300)));
        let paid = shares(owner(PAYERS + 2 * number), if change.is_some() { 700 } else { 1000 });
        let outputs = [(0, paid)].into_iter().chain(change).collect();
        let spending = spend(id(1), shares(owner(number), 1000));
        let decided = DecisionTime { height: Height(2), index: number as u32, time_ms: 0 };
        PreparedPosting::new(Posting { id: id(2 + number), outputs, ..spending }, decided)
    };
    let mut block: Vec<_> = (0..PAYERS).map(payment).collect();
    prefetch(&table, block.iter_mut());
    assert!(table.tree_reads.swap(0, Ordering::Relaxed) > 0);
    block.into_iter().for_each(|posting| post(&table, posting).unwrap());
    assert_eq!(table.tree_reads.load(Ordering::Relaxed), 0);
    let now = AccountsAt { table: Arc::new(table), height: Height(2) };
    let amounts = [0, 1, PAYERS, PAYERS + 2, 3 * PAYERS - 2]
        .map(|number| now.balance(&owner(number), &id(1)).unwrap().own);
    assert_eq!(amounts, [0, 300, 2000, 1700, 700]);
}

#[test]
fn a_large_file_is_not_checked_at_the_start_and_its_damage_changes_no_answer() {
    use std::os::unix::fs::FileExt;
    const KEYS: u64 = 1500;
    let chain = Chain::new();
    write_holders(&chain.directory, KEYS);
    let mut tables = files_below(&chain.directory);
    tables.retain(|file| file.parent().unwrap().ends_with("tables"));
    let path = tables.into_iter().max_by_key(|file| file.metadata().unwrap().len()).unwrap();
    let bytes = fs::read(&path).unwrap();
    let file = fs::File::options().write(true).open(path).unwrap();
    let mut failed_reads = 0;
    for at in (0..bytes.len() * 9 / 10).step_by(bytes.len() / 7) {
        file.write_all_at(&[!bytes[at]], at as u64).unwrap();
        assert!(Table::open(Some(&chain.directory), Check::Full).is_err());
        let table = Arc::new(Table::open(Some(&chain.directory), Check::Quick).unwrap());
        let now = AccountsAt { table, height: Height(1) };
        for key in (0..KEYS).step_by(20).map(owner) {
            let balance = now.balance(&key, &id(1)).map(|amounts| amounts.own);
            let moved = now.movements(&all_of(key)).map(|listed| listed.items[0].net.own);
            for answer in [balance, moved] {
                match answer {
                    Ok(amount) => assert_eq!(amount, 1000),
                    Err(_) => failed_reads += usize::from(now.table.check().is_err()),
                }
            }
        }
        file.write_all_at(&[bytes[at]], at as u64).unwrap();
    }
    assert!(failed_reads > 0);
}

#[test]
fn frozen_rows_answer_until_they_are_written() {
    let chain = Chain::new();
    let table = Arc::new(Table::open(Some(&chain.directory), Check::Full).unwrap());
    let mut now = AccountsAt { table, height: Height(0) };
    let assert_history = |now: &AccountsAt| {
        assert_eq!(now.movements(&all_of(OWNER)).unwrap().items.len() as u64, now.height.0);
        for height in 1..=now.height.0 {
            let then = now.earlier(Height(height));
            assert_eq!(then.balance(&OWNER, &id(1)).unwrap().own, i128::from(height));
            assert_eq!(then.supply(&id(1)).unwrap().unwrap().issued, u128::from(height));
        }
    };
    for _ in 0..3 {
        add(&mut now, issue(id(1), 1));
        now.table.freeze();
        add(&mut now, issue(id(1), 1));
        assert_history(&now);
        now.table.write_frozen().unwrap();
        assert_history(&now);
    }
}

#[test]
fn a_condition_that_repeats_one_key_is_a_holder_of_its_own() {
    let mut now = AccountsAt { table: Arc::default(), height: Height(0) };
    add(&mut now, issue(id(1), 3));
    let mut twice = shares(OWNER, 1);
    twice.owners.signatures = 2;
    let outputs = vec![(0, twice)];
    let complex_outputs = vec![0];
    add(&mut now, Posting { outputs, complex_outputs, ..spend(id(1), shares(OWNER, 1)) });
    let holders = |height| -> Vec<_> {
        let listed = now.earlier(Height(height)).holders(&id(1), 0, 10).unwrap();
        listed.items.iter().map(|it| (it.signatures, it.amount)).collect()
    };
    assert_eq!(holders(1), [(1, 3)]);
    assert_eq!(holders(2), [(1, 2), (2, 1)]);
}

/// The workload W7 of the benchmark, one stage after the other.
#[cfg(target_os = "linux")]
#[test]
#[ignore = "measures for docs/internals/benchmarks.md"]
fn figures_of_payments() {
    const PAYMENTS: u64 = 250_000;
    const BLOCK: u64 = 1000;
    const KEYS: u64 = 100_000;
    const PAYERS_OF_ASSET: u64 = 200;
    let processor_ns = || -> u64 {
        // The kernel updates the figure when the thread yields.
        thread::yield_now();
        let line = fs::read_to_string("/proc/thread-self/schedstat").unwrap();
        line.split(' ').next().unwrap().parse().unwrap()
    };
    let chain = Chain::new();
    let table = Arc::new(Table::open(Some(&chain.directory), Check::Full).unwrap());
    let mut now = AccountsAt { table, height: Height(0) };
    for asset in 0..KEYS / PAYERS_OF_ASSET {
        let payers = asset * PAYERS_OF_ASSET..(asset + 1) * PAYERS_OF_ASSET;
        let outputs = (0..).zip(payers.map(|payer| shares(owner(payer), 1_000_000))).collect();
        add(&mut now, Posting { asset: id(asset + 1), outputs, ..Posting::default() });
    }
    let mut stages_ns = [0; 3];
    for first in (0..PAYMENTS).step_by(BLOCK as usize) {
        now.height = now.height.next();
        let payment = |serial: u64| {
            let payer = serial * 7919 % KEYS;
            let payee = (serial * 61_813 + serial / KEYS) % KEYS;
            let outputs = vec![(0, shares(owner(payee), 700)), (1, shares(owner(payer), 300))];
            let spending = spend(id(payer / PAYERS_OF_ASSET + 1), shares(owner(payer), 1000));
            Posting { id: id(KEYS + serial), outputs, ..spending }
        };
        let postings: Vec<_> = (first..first + BLOCK).map(payment).collect();
        let started = processor_ns();
        let decided = |index| DecisionTime { height: now.height, index, time_ms: 0 };
        let prepare = |(index, posting)| PreparedPosting::new(posting, decided(index));
        let mut block: Vec<_> = (0..).zip(postings).map(prepare).collect();
        prefetch(&now.table, block.iter_mut());
        let prepared = processor_ns();
        block.into_iter().for_each(|posting| post(&now.table, posting).unwrap());
        let posted = processor_ns();
        if now.table.needs_flush() || first + BLOCK == PAYMENTS {
            now.table.flush().unwrap();
        }
        stages_ns[0] += prepared - started;
        stages_ns[1] += posted - prepared;
        stages_ns[2] += processor_ns() - posted;
    }
    for (name, ns) in ["accounts lookup", "accounts", "accounts flush"].iter().zip(stages_ns) {
        println!("{name}: {} ns for a payment", ns / PAYMENTS);
    }
}

#[test]
#[ignore = "measures for docs/internals/benchmarks.md"]
fn figures() {
    const MILLION: u64 = 1_000_000;
    let chain = Chain::new();
    let open = || Arc::new(Table::open(Some(&chain.directory), Check::Full).unwrap());
    let mut now = AccountsAt { table: open(), height: Height(0) };
    let assets = Family::Assets.key(&names::assign(&now.table, &OWNER.0).unwrap());
    for block in 1..=MILLION / 10 {
        add(&mut now, issue(id(1), 10));
        // Of a former asset, a list of balances reads only the roster.
        for former in 0..10 {
            let roster = || Roster(&now.table, assets.clone());
            let number = roster().enter(MILLION + 10 * block + former, now.height).unwrap();
            roster().leave(number, now.height).unwrap();
        }
        if block % 1010 == 0 {
            add(&mut now, issue(id(block), 1));
        }
    }
    now.table.flush().unwrap();
    let height = now.height;
    drop(now);
    let now = AccountsAt { table: open(), height };
    let measure = |name: &str, read: &dyn Fn(&AccountsAt)| {
        let time = |number: u64| {
            let watch = Stopwatch::start();
            read(&now.earlier(Height(1 + number * 7919 % height.0)));
            watch.elapsed()
        };
        let mut times: Vec<_> = (0..500).map(time).collect();
        times.sort();
        println!("{name}: p50 {:?}, p99 {:?}", times[250], times[494]);
    };
    measure("a balance now", &|_| {
        assert_eq!(now.balance(&OWNER, &id(1)).unwrap().own, i128::from(MILLION))
    });
    measure("a balance earlier", &|then| assert!(then.balance(&OWNER, &id(1)).unwrap().own > 0));
    measure("100 balances", &|_| {
        assert_eq!(now.balances(&OWNER, 0, 100).unwrap().items.len(), 100)
    });
    let range = MovementRange { asset: Some(id(1)), newest_first: true, ..all_of(OWNER) };
    measure("100 movements", &|then| assert!(!then.movements(&range).unwrap().items.is_empty()));
}
