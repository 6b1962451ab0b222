//! The files of the keyring when many blocks are erased. In tests, a part has 16 heights.

use std::{os::unix::fs::MetadataExt, path::PathBuf};

use cairn_tikv::{KeyTree, TreeKey};

use super::*;
use crate::tikv::keyring::{BlockKey, Keyring};

const HEIGHTS: u64 = 200;

/// A volume on which every third block has a new key, in the one file of format 1.
fn released_volume() -> (Scratch, KeyTree) {
    let scratch = Scratch::new("keys");
    let mut tree = KeyTree::new([1; 32]);
    (1..HEIGHTS).step_by(3).for_each(|height| tree.replace(height, new_key()));
    assert_eq!(tree.encode()[0], 1);
    fs::write(scratch.0.join(KEYRING_FILE), tree.encode()).unwrap();
    (scratch, tree)
}

fn new_key() -> TreeKey {
    TreeKey::replacement(cairn_base::clock::random())
}

fn new_key_at(height: u64) -> BlockKey {
    BlockKey { height: Height(height), key: new_key() }
}

fn fingerprint(key: TreeKey) -> Vec<u8> {
    key.encrypt(vec![7])
}

fn open_keyring(scratch: &Scratch) -> Keyring {
    Keyring::open(scratch.0.join(KEYRING_FILE)).unwrap()
}

/// Opens a released volume, and makes the first change.
fn split(scratch: &Scratch) -> Keyring {
    let keyring = open_keyring(scratch);
    assert!(!scratch.0.join(KEYRING_PARTS_DIRECTORY).exists(), "a start alone converts nothing");
    keyring.remove_through(Height(0)).unwrap();
    keyring
}

fn assert_same_keys(keyring: &Keyring, tree: &KeyTree) {
    for height in 1..HEIGHTS + 40 {
        let found = keyring.version(Height(height)).ok().map(|it| fingerprint(it.0));
        assert_eq!(found, tree.key(height).map(fingerprint), "{height}");
    }
}

/// Whether a key follows from any file.
fn is_on_volume(scratch: &Scratch, height: u64, key: TreeKey) -> bool {
    let trees =
        files_below(&scratch.0).into_iter().map(|it| KeyTree::decode(&fs::read(it).unwrap()));
    trees.flatten().any(|tree| tree.key(height).map(fingerprint) == Some(fingerprint(key)))
}

fn inodes(scratch: &Scratch) -> BTreeMap<PathBuf, u64> {
    files_below(&scratch.0)
        .into_iter()
        .map(|it| (it.clone(), it.metadata().unwrap().ino()))
        .collect()
}

#[test]
fn a_released_file_is_split_and_an_erasure_then_writes_one_part() {
    let (scratch, mut tree) = released_volume();
    let keyring = split(&scratch);
    assert_same_keys(&keyring, &tree);
    let root = fs::read(scratch.0.join(KEYRING_FILE)).unwrap();
    assert_eq!((root[0], root.len() < tree.encode().len() / 3), (2, true));
    let before = inodes(&scratch);
    let old = tree.key(50).unwrap();
    let key = new_key();
    assert!(is_on_volume(&scratch, 50, old));
    keyring.replace(&[BlockKey { height: Height(50), key }]).unwrap();
    tree.replace(50, key);
    let mut changed = inodes(&scratch);
    changed.retain(|path, inode| before.get(path) != Some(inode));
    assert_eq!(
        Vec::from_iter(changed.into_keys()),
        [scratch.0.join(KEYRING_PARTS_DIRECTORY).join("48")]
    );
    assert!(!is_on_volume(&scratch, 50, old));
    assert_same_keys(&keyring, &tree);
    assert_same_keys(&open_keyring(&scratch), &tree);
}

#[test]
fn erasures_and_pruning_leave_no_old_key_and_a_small_file() {
    let scratch = Scratch::new("keys");
    let mut tree = KeyTree::new([1; 32]);
    fs::write(scratch.0.join(KEYRING_FILE), tree.encode()).unwrap();
    let keyring = open_keyring(&scratch);
    let mut destroyed = Vec::new();
    for height in (5..HEIGHTS).step_by(5) {
        let keys = [height, height - 2].map(new_key_at);
        keyring.replace(&keys).unwrap();
        for BlockKey { height: Height(height), key } in keys {
            destroyed.push((height, tree.key(height).unwrap()));
            tree.replace(height, key);
        }
        if height % 25 == 0 {
            let below = height / 2;
            destroyed.extend((tree.first()..below).map(|it| (it, tree.key(it).unwrap())));
            keyring.remove_through(Height(below - 1)).unwrap();
            tree.remove_below(below);
        }
    }
    assert_same_keys(&keyring, &tree);
    assert!(destroyed.into_iter().all(|(height, key)| !is_on_volume(&scratch, height, key)));
    let root = KeyTree::decode(&fs::read(scratch.0.join(KEYRING_FILE)).unwrap()).unwrap();
    assert!(root.nodes_below(4).count() <= 16);
    assert_same_keys(&open_keyring(&scratch), &tree);
}

#[test]
fn a_change_that_ends_between_two_files_is_completed() {
    let (scratch, mut tree) = released_volume();
    let path = scratch.0.join(KEYRING_FILE);
    let parts = scratch.0.join(KEYRING_PARTS_DIRECTORY);
    let unsplit = tree.encode();
    let old = tree.key(50).unwrap();
    let key = new_key();
    split(&scratch).replace(&[BlockKey { height: Height(50), key }]).unwrap();
    tree.replace(50, key);
    // The parts count before `tikv.keys` names them.
    fs::write(&path, &unsplit).unwrap();
    fs::write(parts.join("48.new"), &unsplit).unwrap();
    assert_same_keys(&open_keyring(&scratch), &tree);
    assert!(!is_on_volume(&scratch, 50, old));

    // Pruning has changed `tikv.keys`, and no part yet.
    let unpruned = Scratch::copy_of(&scratch.0);
    let pruned = [20, 37].map(|height| (height, tree.key(height).unwrap()));
    open_keyring(&scratch).remove_through(Height(37)).unwrap();
    tree.remove_below(38);
    fs::copy(&path, unpruned.0.join(KEYRING_FILE)).unwrap();
    assert_same_keys(&open_keyring(&unpruned), &tree);
    assert!(pruned.into_iter().all(|(height, key)| !is_on_volume(&unpruned, height, key)));

    // A write fails, and the same process tries again.
    let keyring = open_keyring(&scratch);
    let keys = [new_key_at(HEIGHTS + 20), new_key_at(70)];
    fs::create_dir(scratch.0.join("tikv.new")).unwrap();
    assert!(keyring.replace(&keys).is_err());
    fs::remove_dir(scratch.0.join("tikv.new")).unwrap();
    keyring.replace(&keys).unwrap();
    keys.into_iter().for_each(|BlockKey { height, key }| tree.replace(height.0, key));
    assert_same_keys(&keyring, &tree);
}

#[test]
fn a_lost_or_damaged_part_is_named() {
    let (scratch, _) = released_volume();
    drop(split(&scratch));
    let part = scratch.0.join(KEYRING_PARTS_DIRECTORY).join("48");
    let is_named = |error: Option<StoreError>| matches!(error, Some(StoreError::Corrupt { path, .. }) if Path::new(&path) == part);
    for content in [b"junk".to_vec(), fs::read(part.with_file_name("32")).unwrap()] {
        fs::write(&part, content).unwrap();
        assert!(is_named(open_keyring(&scratch).version(Height(50)).err()));
    }
    fs::remove_file(&part).unwrap();
    assert!(is_named(Keyring::open(scratch.0.join(KEYRING_FILE)).err()));
    fs::remove_file(scratch.0.join(KEYRING_FILE)).unwrap();
    assert!(
        open_keyring(&scratch).create_if_missing(|| Ok(false)).is_err(),
        "the other parts are kept"
    );
}
