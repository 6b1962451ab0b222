//! Files that a bucket has archived, and other failures of the optional steps of a backup.

use parking_lot::Mutex;

use super::*;
use crate::{backup::place::Access, error::FileFault};

impl World {
    /// Runs a backup that cannot read some files. Returns its manifest and its notices.
    fn run_without(&self, archived: &[&BlocksFile]) -> Result<(Manifest, String), Error> {
        let archived: Vec<_> = archived.iter().map(|file| file.name.clone()).collect();
        let notices = Arc::new(Mutex::new(String::new()));
        let noted = Arc::clone(&notices);
        let note = move |_: &Place, notice: Notice<'_>| *noted.lock() += &format!("{notice:?}");
        let mut place = Place::open(&self.path("a"), note).unwrap();
        place.before_access = Box::new(move |place, file, access| {
            if access == Access::Read && archived.iter().any(|name| name == file) {
                return Err(place.fail(file, FileFault::Unreadable("archived".to_owned())));
            }
            Ok(())
        });
        let manifest = self.run(&place)?;
        Ok((manifest, notices.lock().clone()))
    }

    /// A backup with a file for each of 60 blocks, which the next run merges.
    fn with_small_files() -> (Self, Vec<Signed>, Vec<BlocksFile>) {
        let world = Self::new();
        let assets = world.write_many(60);
        world.back_up_unmerged("a");
        let files = world.manifest("a").files;
        (world, assets, files)
    }
}

#[test]
fn the_files_around_an_unreadable_one_are_merged_with_a_warning() {
    for at in [0, 1, 7] {
        let (world, _, files) = World::with_small_files();
        for _ in 0..2 {
            world.write();
            let (manifest, notices) = world.run_without(&[&files[at]]).unwrap();
            assert!(notices.contains(&files[at].name), "{notices}");
            assert!(manifest.lists(&files[at].name) && manifest.files.len() < 20, "{manifest:?}");
            assert_eq!(manifest.index().height, at as u64, "the index keeps its progress");
        }
        world.assert_whole("a");
        assert!(world.back_up("a").index().height > 8);
    }
}

#[test]
fn an_unreadable_file_fails_a_backup_only_if_it_may_have_erased_data() {
    for is_listed in [true, false] {
        let (world, assets, files) = World::with_small_files();
        if !is_listed {
            cairn_testing::copy_all(&world.path("a"), &world.path("before"));
            world.back_up("a");
            world.copy_files("before", "a", &files[..1]);
        }
        assert!(world.run_without(&[&files[0]]).unwrap().1.contains(&files[0].name));
        world.erase(&assets[0]);
        assert!(matches!(world.run_without(&[&files[0]]), Err(Error::File { .. })));
        world.back_up("a");
        world.assert_whole("a");
        assert!(!world.has_data("a", 1));
    }
}

#[test]
fn damage_that_a_merge_finds_is_repaired_or_reported() {
    for is_pruned in [false, true] {
        let (world, _, files) = World::with_small_files();
        let path = world.path("a").join(&files[3].name);
        let mut bytes = fs::read(&path).unwrap();
        bytes[100] ^= 1;
        fs::write(path, bytes).unwrap();
        world.write();
        world.pruned_to.set(if is_pruned { 10 } else { 0 });
        let result = world.run(&world.place("a"));
        if is_pruned {
            assert!(matches!(result, Err(Error::Gaps { height: 61, .. })));
            assert!(world.manifest("a").damaged.contains(&files[3].name));
        } else {
            world.assert_whole("a");
        }
    }
}
