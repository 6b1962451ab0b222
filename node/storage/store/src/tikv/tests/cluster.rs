//! Contract tests of the store on PD and three stores, with one cluster for all tests of this
//! module.

use std::sync::{OnceLock, Weak};

use cairn_base::clock::Stopwatch;
use cairn_testing::tikv::Servers;
use cairn_tikv::{Client, Settings};

use super::*;

/// Running servers and their directory.
pub(super) struct Cluster {
    pub(super) servers: Servers,
    scratch: Scratch,
}

/// The cluster of this process. The last test that uses it stops it.
pub(super) fn cluster() -> Arc<Cluster> {
    static SHARED: OnceLock<Mutex<Weak<Cluster>>> = OnceLock::new();
    let mut shared = SHARED.get_or_init(Mutex::default).lock();
    if let Some(cluster) = shared.upgrade() {
        return cluster;
    }
    let scratch = Scratch::absent();
    let cluster = Arc::new(Cluster { servers: Servers::start(&scratch.0), scratch });
    *shared = Arc::downgrade(&cluster);
    cluster
}

pub(super) fn space(servers: &Servers, genesis: &Genesis) -> Space {
    let client = Client::open(Settings::new(vec![servers.pd.clone()])).unwrap();
    let name = format!("store-{}", hex::encode(cairn_base::clock::random::<6>()));
    let chain = genesis.chain().0;
    client.wait(move |client| async move { Space::claim(client, &name, chain).await }).unwrap()
}

#[test]
fn with_servers_the_store_fulfils_the_contract() {
    if cairn_testing::tikv::skipped() {
        return;
    }
    let cluster = cluster();
    let scratch = Scratch::absent();
    let number = std::cell::Cell::new(0);
    contract::suite(&|genesis| {
        number.set(number.get() + 1);
        let path = scratch.0.join(number.get().to_string());
        let (genesis, space) = (Arc::clone(genesis), space(&cluster.servers, genesis));
        let open = move || -> Arc<dyn Store> {
            let genesis = Arc::clone(&genesis);
            Arc::new(TikvStore::open(space.clone(), &path, genesis, "validator-000").unwrap())
        };
        (
            open(),
            Box::new(move |stopped| {
                drop(stopped);
                open()
            }),
        )
    });
}

/// All keys below a prefix, read with the rights of an administrator.
fn keys_of(client: &Client, space: &Space) -> Vec<cairn_tikv::Pair> {
    let all = space.range();
    client.wait(move |client| async move { client.scan(all, 10_000, false).await }).unwrap()
}

fn write(client: &Client, write: cairn_tikv::Write) {
    client.wait(move |client| async move { client.write(vec![write]).await }).unwrap();
}

#[test]
fn with_servers_forged_and_removed_rows_are_restored() {
    if cairn_testing::tikv::skipped() {
        return;
    }
    let cluster = cluster();
    let scratch = Scratch::absent();
    let federation = Federation::new(4);
    let space = space(&cluster.servers, &federation.genesis);
    let genesis = Arc::clone(&federation.genesis);
    let open = || TikvStore::open(space.clone(), &scratch.0, Arc::clone(&genesis), "one").unwrap();
    let store = open();
    let scenario = Scenario::run(federation, &store);
    store.stop();
    drop(store);
    let client = space.client();
    let mut families = BTreeMap::new();
    for (key, value) in keys_of(client, &space) {
        let rest = space.strip_prefix(&key).unwrap();
        let letter = rest.splitn(3, |byte| *byte == b'/').nth(2).map(|rest| rest[0]);
        families.entry(letter).or_insert((key, value));
    }
    assert_eq!(families.len(), 1 + 1 + families::LETTERS.len(), "chain, tip and mark, families");
    for (letter, (key, _)) in families.into_iter().filter(|(letter, _)| letter.is_some()) {
        for forge in [true, false] {
            let hand = if forge {
                cairn_tikv::Write::Put(key.clone(), b"forged".to_vec())
            } else {
                cairn_tikv::Write::Delete(key.clone())
            };
            write(client, hand);
            // After a damaged row was read, the next opening verifies all.
            let noted = scratch.0.join("tikv.damaged").exists();
            let store = open();
            commit_rest(&store, &plan(&scenario)).unwrap();
            let report = store.scrub().unwrap();
            for height in &report.damaged {
                store.repair(&scenario.blocks[height.0 as usize - 1]).unwrap();
            }
            let named =
                noted || letter == Some(b'0') || report.rewritten > 0 || !report.named.is_empty();
            assert!(named, "{letter:?}: {report:?}");
            scenario.check(&store);
            store.stop();
        }
    }
}

/// Whether a file below a path has the name: as it is, or in a packed value.
fn files_have_name(path: &Path) -> bool {
    if let Ok(entries) = fs::read_dir(path) {
        return entries.flatten().any(|entry| files_have_name(&entry.path()));
    }
    let bytes = fs::read(path).unwrap_or_default();
    // A frame of Zstandard follows five bytes. Its end is not known.
    let packed = |at: usize| {
        let value = bytes.get(at.checked_sub(5)?..)?;
        (0..value.len().min(1024)).find_map(|end| cairn_tikv::unpack(&value[..end], 2048))
    };
    let mut values = memchr::memmem::find_iter(&bytes, b"\x28\xB5\x2F\xFD").filter_map(packed);
    removal::has_name(&bytes) || values.any(|value| removal::has_name(&value))
}

#[test]
fn with_servers_no_file_has_erased_text() {
    if cairn_testing::tikv::skipped() {
        return;
    }
    let cluster = cluster();
    // Protocol 2 is written in clear, which shows that the search finds the name.
    for protocol in [3, 2] {
        let mut federation = Federation::new(1);
        let validators = federation.genesis.validators().to_vec();
        let genesis = Genesis::of_protocol(protocol, "erasing".to_owned(), [7; 16], validators);
        federation.genesis = Arc::new(genesis.unwrap());
        let space = space(&cluster.servers, &federation.genesis);
        let volumes = [Scratch::absent(), Scratch::absent()];
        let [_abandoned, store] = volumes.each_ref().map(|volume| {
            let genesis = Arc::clone(&federation.genesis);
            let store = TikvStore::open(space.clone(), &volume.0, genesis, "one").unwrap();
            removal::commit_names(&federation, &store);
            store
        });
        removal::erase_name(&store).unwrap();
        assert!(store.scrub().unwrap().is_clean());
        for (_, value) in keys_of(space.client(), &space) {
            let piece = families::blocks::decode_piece(&value[..value.len() - 16]);
            assert!(!piece.is_ok_and(|piece| removal::has_name(&piece.bytes)));
        }
        assert!(!files_have_name(&volumes[1].0));
        assert_eq!(files_have_name(&cluster.scratch.0), protocol == 2);
    }
}

#[test]
fn calls_time_out_while_all_servers_are_down() {
    if cairn_testing::tikv::skipped() {
        return;
    }
    let scratch = [Scratch::absent(), Scratch::absent()];
    let servers = Servers::start(&scratch[0].0);
    let federation = Federation::new(1);
    let space = space(&servers, &federation.genesis);
    let genesis = Arc::clone(&federation.genesis);
    let store = TikvStore::open(space, &scratch[1].0, genesis, "one").unwrap();
    let there = create(&key(1), "there", &[(&[key(1).public()], 1)]);
    federation.commit(&store, &[Arc::clone(&there.bytes)]);
    store.index.flush(&store.index.index()).unwrap();
    let made = create(&key(1), "made", &[(&[key(1).public()], 1)]);
    let (block, changes) = federation.decide(&store, &[Arc::clone(&made.bytes)]);
    let stores = ["store-1", "store-2", "store-3"];
    stores.iter().for_each(|name| servers.kill(name));
    let reads = Reads { transactions: vec![made.id], outputs: Vec::new() };
    let away = |error: StoreError| assert!(matches!(error, StoreError::Unreachable(_)), "{error}");
    let known = Reads { transactions: vec![there.id], outputs: Vec::new() };
    away(store.commit(&block, &changes).unwrap_err());
    // Reads that do not need TiKV succeed.
    assert_eq!(store.tip().height, Height(1));
    assert!(store.view(&known).unwrap().transactions[&there.id]);
    assert!(!store.view(&reads).unwrap().transactions[&made.id]);
    servers.revive();
    while let Err(error) = store.commit(&block, &changes) {
        away(error);
    }
    store.stop();
    assert!(store.view(&reads).unwrap().transactions[&made.id]);
    assert!(store.scrub().unwrap().is_clean());
    // Calls end quickly when the process exits.
    stores.iter().for_each(|name| servers.kill(name));
    store.interrupt();
    let (block, changes) = federation.decide(&store, &[]);
    away(store.commit(&block, &changes).unwrap_err());
}

pub(super) fn print_times(what: &str, mut times: Vec<f64>) {
    times.sort_by(f64::total_cmp);
    let at = |part: f64| times[(part * (times.len() - 1) as f64) as usize] * 1000.0;
    println!("{what}: p50 {:.1} ms, p99 {:.1} ms", at(0.5), at(0.99));
}

/// Benchmarks, on demand: `cargo test --workspace --lib -- --ignored --nocapture figures`.
#[test]
#[ignore = "measures, asserts nothing"]
fn figures() {
    let cluster = cluster();
    let scratch = Scratch::absent();
    let federation = Federation::new(4);
    let space = space(&cluster.servers, &federation.genesis);
    let genesis = || Arc::clone(&federation.genesis);
    let open = || TikvStore::open(space.clone(), &scratch.0, genesis(), "one").unwrap();
    let store = open();
    let alice = key(1);
    let note = "x".repeat(700);
    let made: Vec<Vec<_>> = (0..30_u32)
        .map(|block| {
            let note = |at| format!("{block}-{at}-{note}");
            (0..1000).map(|at| create(&alice, &note(at), &[(&[alice.public()], 1)])).collect()
        })
        .collect();
    let mut views = Vec::new();
    let mut commits = Vec::new();
    let all = Stopwatch::start();
    for made in &made {
        let transactions: Vec<_> = made.iter().map(|made| Arc::clone(&made.bytes)).collect();
        let (block, changes) = federation.decide(&store, &transactions);
        let reads =
            Reads { transactions: made.iter().map(|made| made.id).collect(), outputs: Vec::new() };
        let watch = Stopwatch::start();
        store.view(&reads).unwrap();
        views.push(watch.seconds());
        let watch = Stopwatch::start();
        store.commit(&block, &changes).unwrap();
        commits.push(watch.seconds());
    }
    let committed = all.seconds();
    store.stop();
    println!("30 blocks in {committed:.2} s, all rows after {:.2} s", all.seconds());
    print_times("view of 1,000", views);
    print_times("commit of 1,000", commits);
    drop(store);
    let watch = Stopwatch::start();
    let store = open();
    println!("open {:.2} s", watch.seconds());
    let moved: Vec<_> = made[0]
        .iter()
        .map(|made| {
            transfer(made.id, &[(&alice, made.output(0))], &[(&[key(2).public()], 1)]).bytes
        })
        .collect();
    let (block, changes) = federation.decide(&store, &moved);
    let reads = Reads {
        transactions: made[1].iter().map(|made| made.id).collect(),
        outputs: made[1].iter().map(|made| made.output(0)).collect(),
    };
    let watch = Stopwatch::start();
    store.view(&reads).unwrap();
    println!("view of 1,000 transactions and outputs: {:.1} ms", watch.seconds() * 1000.0);
    let watch = Stopwatch::start();
    store.commit(&block, &changes).unwrap();
    println!("commit of 1,000 transfers: {:.1} ms", watch.seconds() * 1000.0);
    let watch = Stopwatch::start();
    store.stop();
    println!("their rows: {:.2} s", watch.seconds());
    let watch = Stopwatch::start();
    let report = store.scrub().unwrap();
    println!(
        "scrub of {} blocks: {:.2} s, clean: {}",
        report.blocks,
        watch.seconds(),
        report.is_clean()
    );
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    println!("{}", status.lines().find(|line| line.starts_with("VmRSS")).unwrap_or_default());
}
