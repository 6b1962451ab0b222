//! Files that a bucket has archived, and other failures of the optional steps of a backup.

use parking_lot::Mutex;

use super::*;
use crate::{backup::place::Access, error::FileFault};

impl World {
    fn run_without(&self, archived: &[&BlocksFile]) -> Result<(Manifest, String), Error> {
        self.run_failing(archived, FileFault::Archived)
    }

    /// Runs a backup that cannot read some files. Returns its manifest and its notices.
    fn run_failing(
        &self,
        files: &[&BlocksFile],
        fault: fn(String) -> FileFault,
    ) -> Result<(Manifest, String), Error> {
        let names: Vec<_> = files.iter().map(|file| file.name.clone()).collect();
        let notices = Arc::new(Mutex::new(String::new()));
        let noted = Arc::clone(&notices);
        let note = move |_: &Place, notice: Notice<'_>| *noted.lock() += &format!("{notice:?}");
        let mut place = Place::open(&self.path("a"), note).unwrap();
        place.before_access = Box::new(move |place, file, access| {
            if access == Access::Read && names.iter().any(|name| name == file) {
                return Err(place.fail(file, fault("refused".to_owned())));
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

#[test]
fn a_file_is_merged_after_a_transient_error() {
    let (world, _, files) = World::with_small_files();
    let (manifest, notices) = world.run_failing(&[&files[1]], FileFault::Unreadable).unwrap();
    assert!(notices.contains(&files[1].name), "{notices}");
    assert_eq!(manifest.merged_to, 0);
    assert!(!world.back_up("a").lists(&files[1].name));
}

#[test]
fn a_file_is_converted_after_a_transient_error_and_passed_if_archived() {
    let world = World::new();
    for _ in 0..6 {
        let note = hex::encode(cairn_base::clock::random::<30_000>());
        world.commit(&testing::create(&key(1), &note, &[(&[key(1).public()], 1)]).bytes);
    }
    let file = world.back_up("a").files.remove(0);
    world.write();
    world.back_up("a");
    let records = world.records(1, 6);
    let mut packed = Vec::new();
    flate2::read::GzEncoder::new(&*records, Default::default()).read_to_end(&mut packed).unwrap();
    fs::write(world.path("a").join(&file.name), packed).unwrap();
    Rebuild::open(&world.place("a")).unwrap().run(None, None).unwrap();

    let (manifest, notices) = world.run_failing(&[&file], FileFault::Unreadable).unwrap();
    assert!(notices.contains(&file.name), "{notices}");
    assert_eq!(manifest.converted_to, 0);
    assert_eq!(world.run_without(&[&file]).unwrap().0.converted_to, 7);
}

#[test]
fn a_merged_file_that_is_stored_wrongly_fails_the_run_and_is_removed() {
    for is_lost in [true, false] {
        let (world, _, files) = World::with_small_files();
        let before = world.manifest("a");
        let directory = world.path("a");
        let mut place = world.place("a");
        place.before_access = Box::new(move |_, file, access| {
            if access == Access::Read && before.is_leftover(file) {
                fs::remove_file(directory.join(file)).unwrap();
                if !is_lost {
                    fs::write(directory.join(file), "other bytes").unwrap();
                }
            }
            Ok(())
        });
        // Another command may remove a file that is not listed yet.
        assert_eq!(world.run(&place).is_ok(), is_lost);
        assert_eq!(world.manifest("a").files, files);
        world.assert_whole("a");
    }
}
