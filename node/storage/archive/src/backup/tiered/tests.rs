//! A store in memory, with its backup in a directory.

mod costs;
mod losses;

use std::{fs, thread};

use cairn_ledger::{
    block::Place,
    encoding::Writer,
    erasure::{CommittedErasure, Erasure, Ground, Mark, Target, erased_form},
    execution::Outcome,
    ids::TransactionId,
};
use cairn_store::{
    StoreReader,
    erasure_table::StoredErasure,
    memory::MemoryStore,
    testing::{Federation, create, key},
};
use cairn_testing::Scratch;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};

use super::*;
use crate::{
    Unattended,
    backup::{self, AdminPort, Manifest, Upstream, reader::compress},
    error::CallerError,
};

struct World {
    federation: Federation,
    store: Arc<dyn Store>,
    history: Arc<History>,
    /// All blocks, as they were decided.
    blocks: Vec<Arc<Block>>,
    scratch: Scratch,
    downloads: Arc<Mutex<usize>>,
    downloaded_bytes: Arc<Mutex<u64>>,
}

fn records(blocks: &[Arc<Block>]) -> Vec<u8> {
    let mut records = Writer::default();
    for block in blocks {
        let (chain, certificate) = block.encode_apart(1);
        records.bytes(&chain).bytes(&certificate);
    }
    records.finish()
}

fn has_text(store: &TieredStore, height: u64, text: &str) -> bool {
    let bytes = store.transaction(Place { height: Height(height), index: 0 }).unwrap().unwrap();
    String::from_utf8_lossy(&bytes).contains(text)
}

#[track_caller]
fn fails(store: &TieredStore, height: u64, cause: &str) {
    let read = store.block(Height(height));
    assert!(matches!(&read, Err(StoreError::Unreachable(why)) if why.contains(cause)), "{read:?}");
}

impl World {
    fn new() -> Self {
        Self::of(Federation::newest(1))
    }

    fn of(federation: Federation) -> Self {
        let scratch = Scratch::in_memory();
        fs::create_dir_all(&scratch.0).unwrap();
        let store = Arc::new(MemoryStore::new(&federation.genesis));
        let history = Arc::new(History::read(&*store, &federation.genesis, &scratch.0).unwrap());
        let (blocks, downloads, downloaded_bytes) = Default::default();
        Self { federation, store, history, blocks, scratch, downloads, downloaded_bytes }
    }

    fn commit(&mut self, bytes: &[u8]) {
        self.blocks.push(self.federation.commit(&*self.store, &[bytes.into()]));
    }

    fn create(&mut self, note: &str) -> TransactionId {
        let asset = create(&key(1), note, &[(&[key(1).public()], 1)]);
        self.commit(&asset.bytes);
        asset.id
    }

    /// Takes two blocks.
    fn erase(&mut self, id: TransactionId) {
        let erasure = Erasure::split(Ground::Election, vec![Target::new(id, id)], None).remove(0);
        let chain = self.federation.genesis.chain();
        let vote = erasure.vote(chain, &self.federation.member(0)).unwrap();
        self.commit(&vote);
        self.commit(&erasure.declaration(chain, &[&key(1)]).unwrap());
        assert_eq!(self.blocks.last().unwrap().erasures().len(), 1);
    }

    fn backup(&self) -> PathBuf {
        self.scratch.0.join("backup")
    }

    /// Adds one file with the new blocks.
    fn back_up(&self) -> Manifest {
        let get = |path: &str| -> Result<(Vec<u8>, u64), CallerError> {
            let body = match path.strip_prefix("/blocks?from=") {
                Some(from) => {
                    let first = from.parse::<usize>().unwrap() - 1;
                    records(self.blocks.get(first..).unwrap_or_default())
                }
                None => self.federation.genesis.to_json().into_bytes(),
            };
            Ok((body, self.blocks.len() as u64))
        };
        let port = AdminPort { url: "test".to_owned(), get: Box::new(get) };
        let upstream = Upstream::choose(vec![port], None).unwrap();
        let place = backup::Place::open(&self.backup(), |_, _| {}).unwrap();
        backup::create(&place, &upstream, &Unattended).unwrap()
    }

    /// Drops all blocks so far.
    fn prune(&mut self) {
        let to = self.store.tip().height;
        self.create(&format!("after {to}"));
        self.store.block_tree().catch_up(&*self.store).unwrap();
        assert_eq!(self.store.prune(to).unwrap(), to);
    }

    fn open(&self, cache_bytes: usize) -> TieredStore {
        let history = Arc::clone(&self.history);
        TieredStore::new(TieredParts {
            store: Arc::clone(&self.store),
            genesis: Arc::clone(&self.federation.genesis),
            data: self.scratch.0.clone(),
            history: Box::new(move || Some(Arc::clone(&history))),
            backup: self.access(cache_bytes),
        })
        .unwrap()
    }

    fn access(&self, cache_bytes: usize) -> BackupAccess {
        let downloads = Arc::clone(&self.downloads);
        let downloaded_bytes = Arc::clone(&self.downloaded_bytes);
        BackupAccess {
            place: self.backup(),
            timeout: Duration::from_secs(600),
            retry_after: Duration::ZERO,
            cache_bytes,
            on_event: Box::new(move |event| {
                if let BackupEvent::Downloaded(bytes) = event {
                    *downloads.lock() += 1;
                    *downloaded_bytes.lock() += bytes;
                }
            }),
        }
    }

    fn filled(&self, cache_bytes: usize) -> TieredStore {
        let store = self.open(cache_bytes);
        while store.fill().unwrap() {}
        store
    }
}

#[test]
fn dropped_blocks_come_back_and_a_file_is_downloaded_once_while_it_is_cached() {
    let mut world = World::new();
    for notes in [["a", "b"], ["c", "d"]] {
        for note in notes {
            world.create(note);
        }
        world.back_up();
    }
    let large = world.filled(usize::MAX);
    let small = world.filled(0);
    world.prune();
    assert_eq!((large.pruned_to(), large.dropped_to()), (Height(0), Height(4)));
    let read_all = || {
        for block in &world.blocks {
            let height = block.header.height;
            assert_eq!(large.block(height).unwrap().as_ref(), Some(block));
            assert_eq!(large.header(height).unwrap().as_ref(), Some(&block.header));
        }
    };
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(read_all);
        }
    });
    assert_eq!(*world.downloads.lock(), 2);
    for (height, note) in [(1, "a"), (2, "b"), (3, "c"), (1, "a")] {
        assert!(has_text(&small, height, &format!("\"{note}\"")));
    }
    assert_eq!(*world.downloads.lock(), 2 + 3);
}

#[test]
fn erased_data_never_comes_back_from_the_backup() {
    let mut world = World::new();
    let ann = world.create("Ann Lee");
    world.back_up();
    world.prune();
    let store = world.filled(usize::MAX);
    assert!(has_text(&store, 1, "Ann Lee"));
    world.erase(ann);
    assert!(!has_text(&store, 1, "Ann Lee"), "the block is cached, and nothing has filled");

    // The backup has the block of the erasure, and someone has put the old file back.
    let name = world.back_up().files[0].name.clone();
    fs::write(world.backup().join(name), compress(&records(&world.blocks[..1]))).unwrap();
    assert_eq!(store.prunable_to(Height(4)), Height(4));
    world.prune();
    assert!(!has_text(&world.open(0), 1, "Ann Lee"), "a restart has the saved list");

    fs::write(world.scratch.0.join("all-erasures"), "damaged").unwrap();
    let store = world.open(0);
    fails(&store, 1, "first searches all blocks for erasures");
    assert!(store.incomplete_because().is_some());
    while store.fill().unwrap() {}
    assert!(!has_text(&store, 1, "Ann Lee"));
    assert_eq!(store.incomplete_because(), None);
}

#[test]
fn the_list_of_erasures_is_converted_stays_on_disk_and_is_made_again_after_damage() {
    let mut world = World::new();
    let ann = world.create("Ann Lee");
    let name = world.back_up().files[0].name.clone();
    world.erase(ann);
    world.back_up();
    fs::write(world.backup().join(name), compress(&records(&world.blocks[..1]))).unwrap();
    world.prune();

    // The file of an earlier version, with many erasures that no block of this test has.
    let erasure = world.blocks[2].erasures().remove(0);
    let mut all = vec![StoredErasure::new(&erasure)];
    for index in 1..1000_u32 {
        let mut other = CommittedErasure { index, ..erasure.clone() };
        other.mark.erasure.0[..4].copy_from_slice(&index.to_be_bytes());
        let target = Target::new(other.mark.erasure, other.mark.erasure);
        other.erasure = Erasure::split(Ground::Issuer, vec![target], None).remove(0);
        all.push(StoredErasure::new(&other));
    }
    let text = serde_json::to_vec(&(all, [0; 0])).unwrap();
    let rest = [&3_u64.to_be_bytes()[..], &world.blocks[2].header.id().0, &text].concat();
    let path = world.scratch.0.join("all-erasures");
    fs::write(&path, [&Sha256::digest(&rest)[..], &rest].concat()).unwrap();
    assert!(!has_text(&world.open(0), 1, "Ann Lee"));
    assert_eq!(*world.downloads.lock(), 1);

    let converted = fs::read(&path).unwrap();
    let store = world.filled(0);
    assert_eq!(store.prunable_to(Height(3)), Height(3));
    assert_eq!(fs::read(&path).unwrap(), converted, "nothing is new");
    let bob = world.create("Bob Lee");
    world.erase(bob);
    while store.fill().unwrap() {}
    assert_eq!(store.prunable_to(Height(7)), Height(7));
    assert!(fs::metadata(&path).unwrap().len() < 2000);
    assert_eq!(store.erasures.count().unwrap(), 1001);

    store.erasures.damage();
    fails(&store, 1, "first searches all blocks for erasures");
    while store.fill().unwrap() {}
    assert!(!has_text(&store, 1, "Ann Lee"));
    assert_eq!(store.erasures.count().unwrap(), 2);
    assert!(!store.fill().unwrap() && path.exists(), "the next start needs no backup");
}

#[test]
fn the_own_copy_of_a_block_is_served_only_when_all_erasures_are_known() {
    let mut world = World::new();
    let ann = world.create("Ann Lee");
    let copies = world.scratch.0.join("federation");
    fs::create_dir(&copies).unwrap();
    fs::write(copies.join("1"), world.blocks[0].encode(1)).unwrap();
    world.back_up();
    world.erase(ann);
    world.prune();
    let store = world.open(0);
    fails(&store, 1, "first searches all blocks for erasures");
    assert!(store.transaction(Place { height: Height(1), index: 0 }).is_err());
    assert_eq!(store.header(Height(1)).unwrap().as_ref(), Some(&world.blocks[0].header));

    world.back_up();
    assert_eq!(world.filled(0).prunable_to(Height(4)), Height(4));
    fs::remove_dir_all(world.backup()).unwrap();
    assert!(!has_text(&world.open(0), 1, "Ann Lee"));
}

#[test]
fn a_file_that_an_erasure_has_replaced_is_found() {
    let mut world = World::new();
    let ann = world.create("Ann Lee");
    world.back_up();
    world.create("Bob");
    world.back_up();
    world.prune();
    let store = world.filled(0);
    world.erase(ann);
    world.back_up();
    assert!(!has_text(&store, 1, "Ann Lee"));
}

#[test]
fn a_backup_cannot_hide_an_erasure() {
    let mut world = World::new();
    let ann = world.create("Ann Lee");
    world.erase(ann);
    let name = world.back_up().files[0].name.clone();
    let mut blocks = world.blocks.clone();
    let mark = world.blocks[2].erasures()[0].mark;
    // No function erases a declaration, so it gets the mark of another transaction.
    let erased = erased_form(&blocks[0].body[0], &Outcome::Committed, mark).unwrap();
    let (_, member) = str::from_utf8(&erased).unwrap().rsplit_once(r#","erased":"#).unwrap();
    let open = str::from_utf8(&blocks[2].body[0]).unwrap().strip_suffix('}').unwrap();
    let forged = format!(r#"{open},"erased":{member}"#);
    Arc::make_mut(&mut blocks[2]).body[0] = forged.into_bytes().into();
    assert!(may_hide_erasure(&blocks[2]));
    fs::write(world.backup().join(name), compress(&records(&blocks))).unwrap();
    world.prune();
    let store = world.open(0);
    while store.fill().is_ok_and(|has_more| has_more) {}
    fails(&store, 1, "it is at block 3");
}

#[test]
fn a_changed_block_is_not_served_until_its_file_is_repaired() {
    let mut world = World::new();
    let mut other = World::new();
    let (ann, _) = (world.create("Ann Lee"), other.create("Bob"));
    let path = world.backup().join(&world.back_up().files[0].name);
    let store = world.filled(usize::MAX);
    let whole = fs::read(&path).unwrap();
    world.prune();
    let changed = |change: &dyn Fn(&mut Block)| {
        let mut block = Block::clone(&world.blocks[0]);
        change(&mut block);
        compress(&records(&[Arc::new(block)]))
    };
    let mark = Mark { erasure: ann, height: Height(2), time_ms: 2000 };
    for bytes in [
        compress(&records(&other.blocks)),
        changed(&|it| it.body.clone_from(&other.blocks[0].body)),
        changed(&|it| it.certificate.signatures[0].1 = key(1).sign(b"other")),
        changed(&|it| assert_eq!(it.erase(0, mark), Ok(true))),
        whole[..whole.len() / 2].to_vec(),
    ] {
        fs::write(&path, bytes).unwrap();
        fails(&store, 1, "its file is damaged");
    }
    fs::write(&path, whole).unwrap();
    assert!(has_text(&store, 1, "Ann Lee"));
}

#[test]
fn the_next_backup_repairs_a_file_that_a_read_has_found_damaged() {
    let mut world = World::new();
    world.create("Ann Lee");
    let name = world.back_up().files[0].name.clone();
    let store = world.filled(0);
    let path = world.backup().join(&name);
    world.prune();
    // The size stays, so only a reader of the file notices the wrong checksum.
    let mut bytes = fs::read(&path).unwrap();
    let checksum = bytes.len() - 8;
    bytes[checksum] ^= 1;
    fs::write(&path, bytes).unwrap();
    fails(&store, 1, "its file is damaged");
    let place = backup::Place::open(&world.backup(), |_, _| {}).unwrap();
    let manifest = backup::list(&place).unwrap().manifest;
    assert!(manifest.damaged.contains(&name));
    assert_eq!(manifest.certified, 0, "no node may rely on it for pruning");
    assert!(world.back_up().damaged.is_empty());
    assert!(has_text(&store, 1, "Ann Lee"));
}

#[test]
fn the_backup_of_another_chain_is_not_reported_as_damaged() {
    let mut world = World::new();
    let mut other = World::of(Federation::new(1));
    world.create("Ann Lee");
    other.create("Bob");
    other.back_up();
    let store = world.filled(0);
    world.prune();
    fs::rename(other.backup(), world.backup()).unwrap();
    fails(&store, 1, "belongs to another chain: set `retention.backup`");

    fs::remove_dir_all(world.backup()).unwrap();
    world.back_up();
    assert!(has_text(&store, 1, "Ann Lee"));
}

#[test]
fn a_backup_that_is_away_fails_only_the_reads_of_dropped_blocks() {
    let mut world = World::new();
    world.create("Ann Lee");
    world.back_up();
    world.filled(0).prunable_to(Height(1));
    world.prune();
    let away = world.scratch.0.join("away");
    fs::rename(world.backup(), &away).unwrap();
    let store = world.filled(0);
    fails(&store, 1, "cannot be read now");
    assert!(has_text(&store, 2, "after 1"));
    assert_eq!((store.incomplete_because(), store.unavailable_because()), (None, None));
    fs::rename(away, world.backup()).unwrap();
    assert!(has_text(&store, 1, "Ann Lee"));
}
