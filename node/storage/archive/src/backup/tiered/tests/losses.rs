//! An embedded store that has lost the ids of its blocks, or a file of its backup.

use std::path::Path;

use cairn_store::{DamagedBlocks, embedded::Embedded};

use super::*;

fn open_embedded(directory: &Path, federation: &Federation) -> Arc<dyn Store> {
    let genesis = Arc::clone(&federation.genesis);
    Arc::new(Embedded::open(&directory.join("data"), genesis, DamagedBlocks::Refuse).unwrap())
}

impl World {
    fn embedded() -> Self {
        let world = Self::new();
        Self { store: open_embedded(&world.scratch.0, &world.federation), ..world }
    }

    /// Adds a file with two blocks to the backup.
    fn add_file(&mut self) -> Manifest {
        for _ in 0..2 {
            self.create(&format!("asset {}", self.blocks.len() + 1));
        }
        self.back_up()
    }

    /// Changes the file `block-tree` while the store is closed.
    fn restart_with_tree(&mut self, change: impl FnOnce(&mut Vec<u8>)) {
        self.store.stop();
        self.store = Arc::new(MemoryStore::new(&self.federation.genesis));
        let path = self.scratch.0.join("data/block-tree");
        let mut bytes = fs::read(&path).unwrap();
        change(&mut bytes);
        fs::write(path, bytes).unwrap();
        self.store = open_embedded(&self.scratch.0, &self.federation);
        self.store.block_tree().scrub_page(0).unwrap();
    }

    fn repair_tree(&self) -> Result<(), StoreError> {
        let chain = self.federation.genesis.chain();
        let mut repair = TreeRepair::new(Arc::clone(&self.store), chain, self.access(0));
        while repair.step()? {}
        Ok(())
    }

    fn has_id(&self, height: u64) -> bool {
        let id = self.store.block_tree().id(Height(height)).unwrap();
        assert!(id.is_none_or(|it| it == self.blocks[height as usize - 1].header.id()));
        id.is_some()
    }
}

#[test]
fn lost_ids_come_back_from_the_files_that_have_them() {
    let mut world = World::embedded();
    (0..4).for_each(|_| drop(world.add_file()));
    world.prune();
    let whole = fs::read(world.scratch.0.join("data/block-tree")).unwrap();
    let flip = |bytes: &mut Vec<u8>| bytes[40] ^= 1;
    let cut = |bytes: &mut Vec<u8>| bytes.truncate(7 * 36 + 5);
    for (change, files) in [(flip as fn(&mut Vec<u8>), 1), (cut, 2), (Vec::clear, 4)] {
        world.restart_with_tree(change);
        assert!(world.store.block_tree().size().unwrap() < 8);
        *world.downloads.lock() = 0;
        world.repair_tree().unwrap();
        assert_eq!(*world.downloads.lock(), files);
        world.store.block_tree().catch_up(&*world.store).unwrap();
        assert!(fs::read(world.scratch.0.join("data/block-tree")).unwrap() == whole);
    }
    assert!(has_text(&world.filled(0), 2, "asset 2"));
}

#[test]
fn no_id_of_another_branch_is_taken_and_a_repair_continues() {
    let mut world = World::embedded();
    let mut other = World::new();
    let manifest = (0..3).map(|_| world.add_file()).last().unwrap();
    (0..4).for_each(|it| _ = other.create(&format!("other {it}")));
    world.prune();
    world.restart_with_tree(Vec::clear);
    let path = world.backup().join(&manifest.files[1].name);
    let whole = fs::read(&path).unwrap();
    let mixed = [Arc::clone(&other.blocks[2]), Arc::clone(&world.blocks[3])];
    for forged in [&other.blocks[2..], &mixed] {
        fs::write(&path, compress(&records(forged))).unwrap();
        assert!(matches!(world.repair_tree(), Err(StoreError::Unreachable(_))));
        assert_eq!(Vec::from_iter((1..=6).filter(|it| world.has_id(*it))), [4, 5, 6]);
    }
    fs::write(&path, whole).unwrap();
    world.restart_with_tree(|_| {});
    *world.downloads.lock() = 0;
    world.repair_tree().unwrap();
    assert!((1..=6).all(|it| world.has_id(it)));
    assert_eq!(*world.downloads.lock(), 2);
}

#[test]
fn the_files_beside_a_gap_are_served_unless_it_may_hide_an_erasure() {
    for has_erasure in [false, true] {
        let mut world = World::embedded();
        let ann = world.create("Ann Lee");
        world.back_up();
        if has_erasure {
            world.erase(ann);
        }
        world.add_file();
        let manifest = world.add_file();
        world.prune();
        let [first, lost, last] = &manifest.files[..] else { panic!("{manifest:?}") };
        fs::remove_file(world.backup().join(&lost.name)).unwrap();
        // Someone has put the file from before the erasure back.
        fs::write(world.backup().join(&first.name), compress(&records(&world.blocks[..1])))
            .unwrap();
        let store = world.open(0);
        while store.fill().is_ok_and(|has_more| has_more) {}
        let named = format!("cannot read blocks {} to {}", lost.first, lost.last);
        let why = store.unreadable_because().unwrap();
        assert!(why.contains(&named) && why.contains(&lost.name), "{why}");
        if has_erasure {
            fails(&store, 1, "first searches all blocks for erasures");
            continue;
        }
        assert!(has_text(&store, 1, "Ann Lee") && has_text(&store, last.last, "asset"));
        fails(&store, lost.first, "its file is damaged or missing");
    }
}

#[test]
fn a_manifest_shows_exactly_which_dropped_blocks_cannot_be_read() {
    let mut world = World::new();
    let chain = world.federation.genesis.chain();
    for number in 1..=6 {
        world.create(&number.to_string());
        world.back_up();
    }
    let mut manifest = world.back_up();
    assert_eq!(unreadable_by(&manifest, chain, Height(6)), None);
    assert_eq!(describe_damage(&manifest), None);
    for at in [1, 2, 4] {
        manifest.mark_damaged(&manifest.files[at].name.clone());
    }
    for (to, named) in
        [(2, "blocks 2 to 2,"), (6, "blocks 2 to 3 and 5 to 5,"), (9, "blocks 7 to 9:")]
    {
        let why = unreadable_by(&manifest, chain, Height(to)).unwrap();
        assert!(why.contains(named), "{why}");
        assert!(why.contains(&manifest.files[1].name), "{why}");
        assert!(why.contains("`cairn backup create`"), "{why}");
    }
    let damage = describe_damage(&manifest).unwrap();
    assert!(damage.contains(&format!("{} and 2 more are", manifest.files[1].name)), "{damage}");
    assert_eq!(unreadable_by(&manifest, chain, Height(1)), None);
}

#[test]
fn the_blocks_after_a_lost_file_are_read_for_a_repair() {
    let mut world = World::embedded();
    let manifest = (0..3).map(|_| world.add_file()).last().unwrap();
    fs::remove_file(world.backup().join(&manifest.files[1].name)).unwrap();
    let backup = backup::blocks_at(world.backup(), &world.federation.genesis);
    for (wanted, expected) in
        [(vec![1, 2, 3, 4, 5, 6, 7], vec![1, 2, 5, 6]), (vec![2, 6], vec![2, 6])]
    {
        let heights = Vec::from_iter(wanted.into_iter().map(Height));
        let mut found = Vec::new();
        let visit = |_, block: Result<Block, String>| {
            found.extend(block.ok().map(|it| it.header.height.0));
            true
        };
        backup.read_each(&heights, visit).unwrap();
        assert_eq!(found, expected);
    }
}
