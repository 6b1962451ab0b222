//! Backups with so many files that the manifest has pages.

use flate2::read::{GzDecoder, GzEncoder};
use parking_lot::Mutex;
use sha2::{Digest, Sha256};

use super::*;
use crate::{
    backup::place::Access,
    error::{FileFault, ManifestDefect},
};

/// Each block gets a file, and no file is merged.
const ONE_BLOCK: Sizes = Sizes { new_bytes: 1, full_bytes: 1, ..SMALL };

impl World {
    fn add_files(&self, place: &Place) -> Result<Manifest, Error> {
        self.response_blocks.set(1);
        create_with(place, &self.upstream(|| {}), &Unattended, ONE_BLOCK)
    }

    /// Extends the chain to a height, and returns the bytes of the manifests and pages that a backup uploads.
    fn uploaded_up_to(&self, height: u64, name: &str) -> usize {
        self.write_many((height - self.height()) as usize);
        let uploaded = Arc::new(Mutex::new(0));
        let counter = Arc::clone(&uploaded);
        let mut place = self.place(name);
        place.before_access = Box::new(move |_, file, access| {
            if let Access::Write { bytes } = access
                && (file == MANIFEST || file.starts_with("pages/"))
            {
                *counter.lock() += bytes;
            }
            Ok(())
        });
        assert_eq!(self.add_files(&place).unwrap().files.len() as u64, height);
        *uploaded.lock()
    }

    /// Backup `a` has 100 files, of which three pages have 65, 16 and 16.
    fn with_pages() -> (Self, Vec<Signed>) {
        let world = Self::new();
        let mut assets = world.write_many(65);
        world.add_files(&world.place("a")).unwrap();
        assets.extend(world.write_many(35));
        world.add_files(&world.place("a")).unwrap();
        (world, assets)
    }

    fn fields(&self, name: &str) -> serde_json::Value {
        serde_json::from_slice(&fs::read(self.path(name).join(MANIFEST)).unwrap()).unwrap()
    }

    /// Replaces a page of backup `a`, as another writer could.
    fn change_page(&self, at: usize, change: impl FnOnce(&mut serde_json::Value)) {
        let old = self.pages("a").remove(at);
        let text = std::io::read_to_string(GzDecoder::new(fs::File::open(&old).unwrap())).unwrap();
        let mut content: serde_json::Value = serde_json::from_str(&text).unwrap();
        change(&mut content);
        let text = content.to_string();
        let mut packed = Vec::new();
        GzEncoder::new(text.as_bytes(), flate2::Compression::fast())
            .read_to_end(&mut packed)
            .unwrap();
        let hash = hex::encode(Sha256::digest(&packed));
        fs::remove_file(old).unwrap();
        fs::write(self.path(&format!("a/pages/{hash}.gz")), packed).unwrap();
        let mut fields = self.fields("a");
        fields.as_object_mut().unwrap().remove("checksum");
        fields["pages"][at] = hash.into();
        fs::write(self.path("a").join(MANIFEST), fields.to_string()).unwrap();
    }

    /// The pages that the manifest names, which must be all that the place has.
    #[track_caller]
    fn pages(&self, name: &str) -> Vec<PathBuf> {
        let folder = self.path(name).join("pages");
        let hashes = self.fields(name)["pages"].as_array().cloned().unwrap_or_default();
        let path_of =
            |hash: &serde_json::Value| folder.join(format!("{}.gz", hash.as_str().unwrap()));
        let pages = Vec::from_iter(hashes.iter().map(path_of));
        assert_eq!(files_below(&folder).len(), pages.len());
        pages
    }
}

#[test]
fn the_manifests_of_a_backup_cost_what_it_adds() {
    let world = World::new();
    let small = world.uploaded_up_to(70, "small");
    let small_run = world.uploaded_up_to(86, "small");
    let large = world.uploaded_up_to(700, "large");
    let large_run = world.uploaded_up_to(716, "large");
    assert!(large <= 12 * small, "{small}, {large}");
    assert!(2 * large_run <= 3 * small_run, "{small_run}, {large_run}");
}

#[test]
fn only_a_backup_of_many_files_changes_the_format() {
    let world = World::new();
    world.write_many(64);
    world.add_files(&world.place("a")).unwrap();
    assert_eq!(world.fields("a")["format"], 1);

    let asset = world.write();
    world.back_up_unmerged("earlier");
    world.verify("earlier", Until::End, &Unattended).unwrap();
    assert_eq!(world.fields("earlier")["format"], 1);

    world.erase(&asset);
    for name in ["a", "earlier"] {
        world.add_files(&world.place(name)).unwrap();
        assert_eq!(world.fields(name)["format"], 3);
        world.assert_whole(name);
        delete(&world.place(name), Some(64), None).unwrap();
        assert!(world.fields(name)["format"] == 2 && world.pages(name).is_empty());
    }
}

#[test]
fn an_erasure_a_repair_and_a_deletion_write_only_the_page_of_their_file() {
    let (world, assets) = World::with_pages();
    let kept_of = |before: &[PathBuf]| {
        let after = world.pages("a");
        Vec::from_iter(before.iter().map(|page| after.contains(page)))
    };
    let before = world.pages("a");
    world.erase(&assets[70]);
    let manifest = world.add_files(&world.place("a")).unwrap();
    assert_eq!(kept_of(&before), [true, false, true]);
    assert!(!world.has_data("a", 71));

    let before = world.pages("a");
    fs::remove_file(world.path("a").join(&manifest.files[3].name)).unwrap();
    assert_eq!(list(&world.place("a")).unwrap().seen.len(), 1);
    world.add_files(&world.place("a")).unwrap();
    world.assert_whole("a");
    delete(&world.place("a"), Some(90), None).unwrap();
    assert_eq!(kept_of(&before), [true, true, false]);

    fs::write(world.path("a/pages/index.html"), "of another program").unwrap();
    fs::write(&before[2], "of a run that was killed").unwrap();
    delete(&world.place("a"), None, None).unwrap();
    assert_eq!(files_below(&world.path("a")), [world.path("a/pages/index.html")]);
}

#[test]
fn a_lost_or_damaged_page_is_named_and_a_rebuild_replaces_it() {
    for is_lost in [true, false] {
        let (world, _) = World::with_pages();
        world.pruned_to.set(99);
        let place = world.place("a");
        let mut inspection = Inspection::default();
        inspection.list(&place).unwrap();
        let page = world.pages("a").remove(1);
        fs::remove_file(&page).unwrap();
        if !is_lost {
            fs::copy(files_below(&world.path("a/pages")).remove(0), &page).unwrap();
        }
        // A change within a tick of the clock would leave the folder's stamp as it is.
        let folder = fs::File::open(world.path("a/pages")).unwrap();
        folder.set_modified(std::time::UNIX_EPOCH).unwrap();
        let errors = [
            inspection.list(&place).err(),
            list(&place).err(),
            world.verify("a", Until::End, &Unattended).err(),
            world.add_files(&place).err(),
            delete(&place, Some(99), None).err(),
        ];
        for error in errors {
            let Some(Error::File { fault, .. }) = error else { panic!("{error:?}") };
            let FileFault::ManifestDamaged(ManifestDefect::Page { file, .. }) = *fault else {
                panic!("{fault}")
            };
            assert!(page.ends_with(file));
        }
        assert_eq!(ManifestHead::read(&place).unwrap().height, 100);
        world.repair("copy", "a").unwrap();
        world.assert_whole("copy");

        Rebuild::open(&place).unwrap().run(None, None).unwrap();
        world.write();
        world.add_files(&place).unwrap();
        world.assert_whole("a");
        assert_eq!(world.pages("a").len(), 1);
    }
}

#[test]
fn a_run_writes_a_page_again_that_is_removed_meanwhile() {
    let (world, _) = World::with_pages();
    world.write();
    let monitor = meanwhile(|| fs::remove_file(world.pages("a").remove(0)).unwrap());
    create_with(&world.place("a"), &world.upstream(|| {}), &monitor, ONE_BLOCK).unwrap();
    world.assert_whole("a");
}

#[test]
fn a_manifest_names_only_hashes_of_pages_that_follow_each_other() {
    let (world, _) = World::with_pages();
    let mut fields = world.fields("a");
    fields.as_object_mut().unwrap().remove("checksum");
    let hash = fields["pages"][0].clone();
    for (second, defect) in [(hash, "lacks block 66"), ("../genesis".into(), "no hash of a page")] {
        fields["pages"][1] = second;
        let error = Manifest::parse(fields.to_string().as_bytes(), &world.place("a")).unwrap_err();
        assert!(error.to_string().contains(defect), "{error}");
    }
}

#[test]
fn a_kill_between_any_writes_loses_at_most_one_file() {
    let world = World::new();
    let assets = world.write_many(63);
    world.back_up_unmerged("a");
    world.erase(&assets[1]);
    world.write_many(2);
    // The first page is written, replaced for the erasure, and given up after a merge.
    let kills = Arc::new(Mutex::new(Vec::new()));
    let (copies, scratch) = (Arc::clone(&kills), world.scratch.0.clone());
    let mut place = world.place("a");
    place.before_access = Box::new(move |_, file, access| {
        if access != Access::Read && (file == MANIFEST || file.starts_with("pages/")) {
            let mut copies = copies.lock();
            let name = format!("killed-{}", copies.len());
            cairn_testing::copy_all(&scratch.join("a"), &scratch.join(&name));
            copies.push(name);
        }
        Ok(())
    });
    world.response_blocks.set(1);
    let sizes = Sizes { new_bytes: 1, ..SMALL };
    create_with(&place, &world.upstream(|| {}), &Unattended, sizes).unwrap();
    assert!(world.pages("a").is_empty());
    let kills = kills.lock();
    assert!(kills.iter().any(|name| world.fields(name)["format"] == 3));
    for name in kills.iter() {
        let Listing { manifest, seen } = list(&world.place(name)).unwrap();
        let written = BlocksFile::found_in(&world.place(name)).unwrap().pop().unwrap().last;
        assert!(seen.is_empty() && written <= manifest.height + 1, "{name}");
        world.back_up(name);
        world.assert_whole(name);
        assert!(!world.has_data(name, 2), "{name}");
    }
}

#[test]
fn readers_and_writers_at_once_miss_no_page() {
    let (world, _) = World::with_pages();
    let before = world.manifest("a").bytes();
    let place = world.place("a");
    let change = |file: &mut ManifestFile<'_>| {
        let mut manifest = file.existing()?;
        manifest.files[70].bytes += 1;
        file.replace(&manifest)
    };
    std::thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| (0..10).for_each(|_| ManifestFile::update(&place, change).unwrap()));
        }
    });
    assert_eq!(world.manifest("a").bytes(), before + 40);

    // A writer replaces a page after a reader has got the manifest.
    let earlier = place.get(MANIFEST).unwrap();
    ManifestFile::update(&place, change).unwrap();
    let read = manifest_file::StoredManifest::load(&place, earlier).unwrap().unwrap();
    assert_eq!(read.manifest.bytes(), before + 41);
    assert_eq!(world.pages("a").len(), 3);
}

#[test]
fn a_run_renews_old_pages_before_a_lifecycle_rule_archives_them() {
    let (world, _) = World::with_pages();
    world.change_page(1, |content| content["time_ms"] = 1.into());
    let before = world.pages("a");
    for _ in 0..2 {
        world.add_files(&world.place("a")).unwrap();
        let after = world.pages("a");
        let kept = Vec::from_iter(before.iter().map(|page| after.contains(page)));
        assert_eq!(kept, [true, false, true]);
    }
    world.assert_whole("a");
}

#[test]
fn a_page_is_refused_before_the_next_one_is_read() {
    type Change = fn(&mut serde_json::Value);
    let table: [(Change, &str); 5] = [
        (|files| files[1] = files[0].clone(), "lacks block 2"),
        (|files| files[1]["name"] = "../member.key".into(), "no file of blocks"),
        (|files| files[1]["sha256"] = "0".repeat(200).into(), "too large"),
        (|files| *files = vec![files[0].clone(); 65_537].into(), "too large"),
        (|files| *files = serde_json::json!([]), "lacks block 1"),
    ];
    let (world, _) = World::with_pages();
    fs::write(world.pages("a").remove(1), "unread").unwrap();
    let mut intact = None;
    for (change, defect) in table {
        world.change_page(0, |content| {
            *content = intact.get_or_insert_with(|| content.clone()).clone();
            change(&mut content["files"]);
        });
        let error = list(&world.place("a")).err().unwrap();
        assert!(error.to_string().contains(defect), "{error}");
    }
}

#[test]
fn a_page_that_is_stored_wrongly_fails_also_a_merge() {
    let (world, _) = World::with_pages();
    let before = world.pages("a");
    let directory = world.path("a");
    let mut manifest = world.manifest("a");
    manifest.merged_to = 0;
    ManifestFile::read(&world.place("a")).unwrap().replace(&manifest).unwrap();
    let mut place = world.place("a");
    place.before_access = Box::new(move |_, file, access| {
        let path = directory.join(file);
        if access == Access::Read && file.starts_with("pages/") && !before.contains(&path) {
            fs::write(path, "other bytes").unwrap();
        }
        Ok(())
    });
    assert!(world.run(&place).is_err());
    assert_eq!(world.pages("a").len(), 3);
}

#[test]
fn a_node_downloads_no_page_of_an_unchanged_manifest_and_sees_a_short_one() {
    let (world, _) = World::with_pages();
    let mut place = world.place("a");
    let mut inspection = Inspection::default();
    inspection.list(&place).unwrap();
    let downloads = Arc::new(Mutex::new(0));
    let counter = Arc::clone(&downloads);
    place.before_access = Box::new(move |_, file, _| {
        *counter.lock() += usize::from(file.starts_with("pages/"));
        Ok(())
    });
    // Another stamp causes the requests that a bucket gets each minute.
    let folder = fs::File::open(world.path("a/blocks")).unwrap();
    folder.set_modified(std::time::UNIX_EPOCH).unwrap();
    inspection.list(&place).unwrap();
    assert_eq!(*downloads.lock(), 0);

    fs::write(world.pages("a").remove(1), "short").unwrap();
    folder.set_modified(std::time::UNIX_EPOCH + std::time::Duration::from_secs(1)).unwrap();
    assert!(inspection.list(&place).is_err());
}
