//! What a read downloads.

use std::io::Write;

use flate2::{Compression, write::GzEncoder};

use super::*;
use crate::backup::{
    layout::{HEAD_BYTES, PART_BYTES},
    manifest_file::ManifestFile,
    reader::unpack,
};

/// Blocks of 8 KB that compress to half of that, in files of this many blocks. All are dropped.
fn pruned(files: usize, blocks: usize) -> (World, Manifest) {
    let mut world = World::new();
    for file in 0..files {
        for block in 0..blocks {
            let note =
                (0..125).map(|it| hex::encode(Sha256::digest(format!("{file} {block} {it}"))));
            world.create(&String::from_iter(note));
        }
        world.back_up();
    }
    let manifest = world.back_up();
    world.filled(0).prunable_to(Height(manifest.height));
    world.prune();
    (world, manifest)
}

/// The number of downloads during some work, and their bytes.
fn cost(world: &World, work: impl FnOnce()) -> (usize, u64) {
    let count = || (*world.downloads.lock(), *world.downloaded_bytes.lock());
    let before = count();
    work();
    (count().0 - before.0, count().1 - before.1)
}

fn place(height: u64) -> Place {
    Place { height: Height(height), index: 0 }
}

#[track_caller]
fn read(world: &World, store: &TieredStore, height: u64) {
    let found = store.transaction(place(height)).unwrap();
    assert!(found.as_ref() == world.blocks[height as usize - 1].body.first(), "block {height}");
}

#[test]
fn a_transaction_costs_one_part_of_its_file_and_a_scan_few_requests() {
    let (world, manifest) = pruned(1, 200);
    let store = world.open(usize::MAX);
    let (downloads, bytes) = cost(&world, || read(&world, &store, 100));
    assert_eq!(downloads, 2, "the head and a part");
    assert!(bytes < PART_BYTES as u64 && 10 * bytes < manifest.bytes(), "{bytes}");
    assert_eq!(cost(&world, || read(&world, &store, 150)).0, 1);

    let store = world.open(0);
    let (downloads, bytes) = cost(&world, || (1..=200).for_each(|it| read(&world, &store, it)));
    assert!(downloads <= 6 && bytes <= manifest.bytes() + HEAD_BYTES, "{downloads}, {bytes}");
}

#[test]
fn a_page_downloads_each_file_of_an_earlier_release_once() {
    let (world, mut manifest) = pruned(4, 20);
    let backup = backup::Place::open(&world.backup(), |_, _| {}).unwrap();
    for file in &mut manifest.files {
        let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
        packed.write_all(&unpack(&backup, file).unwrap()).unwrap();
        let packed = packed.finish().unwrap();
        file.bytes = packed.len() as u64;
        backup.put(&file.name, &packed).unwrap();
    }
    ManifestFile::read(&backup).unwrap().replace(&manifest).unwrap();
    // The cache holds two of the files.
    let store = world.open(400_000);
    let page = [61, 1, 41, 21, 70, 10, 50, 30];
    let (_, bytes) = cost(&world, || {
        store.prefetch(&page.map(place));
        page.iter().chain(&page).for_each(|it| read(&world, &store, *it));
    });
    assert_eq!(bytes, manifest.bytes() + 4 * HEAD_BYTES);
}

#[test]
fn damage_fails_only_its_part_and_a_damaged_list_of_parts_no_read() {
    let (world, manifest) = pruned(1, 30);
    let name = &manifest.files[0].name;
    let path = world.backup().join(&manifest.files[0].name);
    let whole = fs::read(&path).unwrap();
    let flip = |at: usize| {
        let mut bytes = whole.clone();
        bytes[at] ^= 1;
        fs::write(&path, bytes).unwrap();
    };
    // The length of the list, and the three fields of the first part.
    for at in [14, 19, 23, 27] {
        flip(at);
        let store = world.open(0);
        [1, 30].into_iter().for_each(|it| read(&world, &store, it));
    }
    flip(whole.len() - 100);
    let store = world.open(0);
    fails(&store, 30, "its file is damaged");
    read(&world, &store, 1);
    let backup = backup::Place::open(&world.backup(), |_, _| {}).unwrap();
    assert!(backup::list(&backup).unwrap().manifest.damaged.contains(name));
    let chain = world.federation.genesis.chain();
    for why in [store.unreadable_because(), unreadable_in(&world.backup(), chain, Height(30))] {
        assert!(why.unwrap().contains("cannot read blocks 1 to 30"));
    }
    // An outage that ends does not make it forget the damage.
    let away = world.scratch.0.join("away");
    fs::rename(world.backup(), &away).unwrap();
    fails(&store, 15, "cannot be read now");
    fs::rename(away, world.backup()).unwrap();
    read(&world, &store, 15);
    assert!(store.unreadable_because().is_some());
    fs::write(&path, &whole).unwrap();
    read(&world, &store, 30);
    assert_eq!(store.unreadable_because(), None);
}

#[test]
fn the_times_of_dropped_blocks_need_no_backup_and_come_back_from_it() {
    let (world, _) = pruned(2, 3);
    let times = world.scratch.0.join("block-times");
    let away = world.scratch.0.join("away");
    let check = |store: &TieredStore| {
        for Block { header, .. } in world.blocks.iter().map(|it| &**it) {
            assert_eq!(store.time_of(header.height).unwrap(), Some(header.time_ms));
        }
    };
    let check_without_backup = || {
        fs::rename(world.backup(), &away).unwrap();
        check(&world.open(0));
        fs::rename(&away, world.backup()).unwrap();
    };
    check_without_backup();

    let mut bytes = fs::read(&times).unwrap();
    bytes[31] ^= 1;
    fs::write(&times, bytes).unwrap();
    assert_eq!(cost(&world, || check(&world.open(0))).0, 1);
    check_without_backup();

    fs::remove_file(&times).unwrap();
    let store = world.open(0);
    while store.fill_times().unwrap() {}
    check_without_backup();

    // The scrub finds damage before a read does.
    let mut bytes = fs::read(&times).unwrap();
    bytes[31] ^= 1;
    fs::write(&times, bytes).unwrap();
    store.scrub().unwrap();
    while store.fill_times().unwrap() {}
    check_without_backup();
}

#[test]
fn a_lost_file_costs_only_the_times_of_its_own_blocks() {
    let (world, manifest) = pruned(3, 2);
    fs::remove_file(world.scratch.0.join("block-times")).unwrap();
    fs::remove_file(world.backup().join(&manifest.files[1].name)).unwrap();
    let store = world.open(0);
    while store.fill_times().unwrap() {}
    fs::remove_dir_all(world.backup()).unwrap();
    let store = world.open(0);
    let known = (1..=7).filter(|it| store.time_of(Height(*it)).is_ok());
    assert_eq!(Vec::from_iter(known), [1, 2, 5, 6, 7]);
}

#[test]
fn the_declaration_of_an_old_class_needs_no_backup() {
    let mut world = World::new();
    let owner = Arc::new(key(1));
    let chain = world.federation.genesis.chain();
    let keys = [owner.public()];
    let class =
        serde_json::json!({"name": "coin", "version": 1, "administrators": keys, "issuers": keys});
    let draft = cairn_store::testing::Draft::create(&owner, class).with(|it| {
        it.chain = Some(chain);
        it.declares = Some(cairn_ledger::terms::Declares::Class);
    });
    world.commit(&draft.sign().bytes);
    world.create("Ann Lee");
    let store = world.open(0);
    while store.fill().unwrap() {}
    assert!(store.prunable_to(Height(2)) >= Height(2));
    drop(store);
    world.prune();
    let store = world.open(0);
    assert!(has_text(&store, 1, "coin"));
    fails(&store, 2, "must come from the backup");
}
