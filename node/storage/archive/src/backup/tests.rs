//! A validator in memory, with its backups in directories.

mod paging;
mod unreadable_files;

use std::{
    cell::{Cell, RefCell},
    fs,
    io::Read,
    path::PathBuf,
    sync::Arc,
};

use cairn_ledger::{
    block::Block,
    encoding::Writer,
    erasure::{Erasure, ErasureSet, Ground, Mark, Target},
    ids::Height,
};
use cairn_store::{
    memory::MemoryStore,
    testing::{self, Federation, Signed, key},
};
use cairn_testing::{Scratch, files_below};

use super::{
    create::{Sizes, create_with},
    manifest_file::ManifestFile,
    replace::write_file,
    *,
};
use crate::{Error, Monitor, Trusted, Unattended, error::CallerError};

/// About twenty blocks fill a file.
const SMALL: Sizes =
    Sizes { new_bytes: upstream::FILE_BYTES, full_bytes: 12_000, index_entries: 64 };

struct World {
    federation: Federation,
    store: MemoryStore,
    /// With the marks of all erasures.
    blocks: RefCell<Vec<Block>>,
    pruned_to: Cell<usize>,
    /// The most blocks in a response.
    response_blocks: Cell<usize>,
    scratch: Scratch,
}

impl World {
    fn new() -> Self {
        let federation = Federation::newest(1);
        let store = MemoryStore::new(&federation.genesis);
        let (blocks, pruned_to) = Default::default();
        let response_blocks = Cell::new(20);
        Self {
            federation,
            store,
            blocks,
            pruned_to,
            response_blocks,
            scratch: Scratch::in_memory(),
        }
    }

    fn height(&self) -> u64 {
        self.blocks.borrow().len() as u64
    }

    fn commit(&self, bytes: &[u8]) {
        let block = self.federation.commit(&self.store, &[bytes.into()]);
        let mut erasures = ErasureSet::default();
        erasures.add(block.erasures());
        let mut blocks = self.blocks.borrow_mut();
        blocks.iter_mut().for_each(|it| _ = erasures.apply(it));
        blocks.push(Block::clone(&block));
    }

    /// The asset's data names its height, as in `<7>`.
    fn write(&self) -> Signed {
        let note = format!("<{}>", self.height() + 1);
        let asset = testing::create(&key(1), &note, &[(&[key(1).public()], 1)]);
        self.commit(&asset.bytes);
        asset
    }

    fn write_many(&self, count: usize) -> Vec<Signed> {
        (0..count).map(|_| self.write()).collect()
    }

    /// Takes two blocks.
    fn erase(&self, asset: &Signed) {
        let targets = vec![Target::new(asset.id, asset.id)];
        let erasure = Erasure::split(Ground::Election, targets, None).remove(0);
        let chain = self.federation.genesis.chain();
        self.commit(&erasure.vote(chain, &self.federation.member(0)).unwrap());
        self.commit(&erasure.declaration(chain, &[&key(1)]).unwrap());
    }

    fn records(&self, from: usize, count: usize) -> Vec<u8> {
        let mut records = Writer::default();
        for block in self.blocks.borrow().iter().skip(from - 1).take(count) {
            let (chain, certificate) = block.encode_apart(1);
            records.bytes(&chain).bytes(&certificate);
        }
        records.finish()
    }

    /// `client` runs before each response with blocks.
    fn upstream<'a>(&'a self, client: impl Fn() + 'a) -> Upstream<'a> {
        let get = move |path: &str| -> Result<(Vec<u8>, u64), CallerError> {
            let Some(from) = path.strip_prefix("/blocks?from=") else {
                return Ok((self.federation.genesis.to_json().into_bytes(), 0));
            };
            let from: usize = from.parse().unwrap();
            if from <= self.pruned_to.get() {
                return Err("pruned".into());
            }
            if from as u64 <= self.height() + 1 {
                client();
            }
            Ok((self.records(from, self.response_blocks.get()), self.height()))
        };
        let port = AdminPort { url: "test".to_owned(), get: Box::new(get) };
        Upstream::choose(vec![port], None).unwrap()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.scratch.0.join(name)
    }

    fn place(&self, name: &str) -> Place {
        Place::open(&self.path(name), |_, _| {}).unwrap()
    }

    fn run(&self, place: &Place) -> Result<Manifest, Error> {
        create_with(place, &self.upstream(|| {}), &Unattended, SMALL)
    }

    fn back_up(&self, name: &str) -> Manifest {
        self.run(&self.place(name)).unwrap()
    }

    fn repair(&self, name: &str, from: &str) -> Result<Manifest, Error> {
        let other = self.place(from);
        let mut upstream = self.upstream(|| {});
        upstream.add_backup(&other)?;
        create_with(&self.place(name), &upstream, &Unattended, SMALL)
    }

    fn manifest(&self, name: &str) -> Manifest {
        ManifestFile::read(&self.place(name)).unwrap().existing().unwrap()
    }

    fn trusted(&self) -> Trusted {
        Trusted::of(Arc::clone(&self.federation.genesis))
    }

    /// Returns the height that the manifest has as verified afterwards.
    fn verify(&self, name: &str, until: Until, monitor: &dyn Monitor) -> Result<u64, Error> {
        let backup = Backup::open(self.place(name))?;
        backup.blocks(self.trusted(), until)?.verify(monitor)?.record();
        Ok(self.manifest(name).verified)
    }

    /// The backup has all blocks, and only the files that it lists.
    #[track_caller]
    fn assert_whole(&self, name: &str) {
        assert_eq!(self.verify(name, Until::End, &Unattended).unwrap(), self.height());
        let manifest = self.manifest(name);
        assert_eq!(files_below(&self.path(name).join("blocks")).len(), manifest.files.len());
        assert_eq!(manifest.certified, self.height());
        assert!(manifest.damaged.is_empty() && !manifest.has_pending_erasures());
        assert!(manifest.superseded.is_empty() && manifest.redundant.is_empty());
    }

    /// Whether any file has the data of the asset at a height.
    fn has_data(&self, name: &str, height: u64) -> bool {
        let names = self.place(name).list("blocks").unwrap().into_keys();
        names.map(|it| fs::read(self.path(name).join(it)).unwrap()).any(|packed| {
            let mut bytes = Vec::new();
            flate2::read::GzDecoder::new(&*packed).read_to_end(&mut bytes).unwrap();
            String::from_utf8_lossy(&bytes).contains(&format!("\"<{height}>\""))
        })
    }

    fn copy_files(&self, from: &str, to: &str, files: &[BlocksFile]) {
        for file in files {
            fs::copy(self.path(from).join(&file.name), self.path(to).join(&file.name)).unwrap();
        }
    }

    /// Backup `a` has blocks 1-4, 5-10 and 11-14, and has lost the second file. Backup `b` has 1-6 and 7-12. The
    /// validator has pruned up to block 12.
    fn with_gap() -> (Self, Vec<Signed>) {
        let world = Self::new();
        let mut assets = Vec::new();
        for (count, name) in [(4, "a"), (2, "b"), (4, "a"), (2, "b"), (2, "a")] {
            assets.extend(world.write_many(count));
            world.back_up(name);
        }
        world.pruned_to.set(12);
        fs::remove_file(world.path("a").join(&world.manifest("a").files[1].name)).unwrap();
        (world, assets)
    }

    /// A backup as an earlier version wrote it, with one file for each block.
    fn back_up_unmerged(&self, name: &str) {
        let place = self.place(name);
        let genesis = &self.federation.genesis;
        for height in 1..=self.height() {
            let records = self.records(height as usize, 1);
            write_file(&place, &Manifest::new(genesis), height, &records).unwrap();
        }
        Rebuild::open(&place).unwrap().run(Some(genesis), None).unwrap();
    }
}

/// Runs a function once, when a call reports progress for the first time.
struct Meanwhile<F>(Cell<Option<F>>);

fn meanwhile<F: FnOnce()>(work: F) -> Meanwhile<F> {
    Meanwhile(Cell::new(Some(work)))
}

impl<F: FnOnce()> Monitor for Meanwhile<F> {
    fn progress(&self, _: u64, _: Option<u64>) {
        if let Some(work) = self.0.take() {
            work();
        }
    }

    fn finish(&self) {}

    fn is_interrupted(&self) -> bool {
        false
    }
}

#[test]
fn a_run_ends_at_the_height_that_it_saw_first() {
    let world = World::new();
    world.write_many(30);
    let upstream = world.upstream(|| {
        assert!(world.height() < 100, "the run does not end");
        world.write();
    });
    let manifest = create(&world.place("a"), &upstream, &Unattended).unwrap();
    assert_eq!((manifest.height, manifest.files.len()), (30, 1));
}

#[test]
fn a_run_beside_erasures_ends_with_the_erasures_of_its_marks() {
    let world = World::new();
    let newest = RefCell::new(world.write_many(30).pop().unwrap());
    let upstream = world.upstream(|| {
        assert!(world.height() < 100, "the run does not end");
        world.erase(&newest.replace(world.write()));
    });
    assert_eq!(create(&world.place("a"), &upstream, &Unattended).unwrap().files.len(), 1);
    world.assert_whole("a");
}

#[test]
fn a_gap_is_reported_after_the_new_blocks_are_saved_and_another_backup_closes_it() {
    let (world, assets) = World::with_gap();
    world.erase(&assets[5]);
    let mut requests = Vec::new();
    for _ in 0..6 {
        world.write();
        let place = world.place("a");
        let Err(Error::Gaps { gaps, height, .. }) = world.run(&place) else { panic!("no gap") };
        assert_eq!((gaps[0].damage.blocks, height), (Some((5, 10)), world.height()));
        let manifest = world.manifest("a");
        assert_eq!((manifest.height, manifest.certified), (world.height(), 4));
        requests.push(place.traffic().requests);
    }
    assert_eq!(requests[1], requests[5], "a run beside a gap costs what is new");
    assert!(matches!(world.repair("a", "nothing"), Err(Error::Backup { .. })));
    world.repair("a", "b").unwrap();
    world.assert_whole("a");
    assert!(world.has_data("b", 6) && !world.has_data("a", 6) && world.has_data("a", 7));
}

#[test]
fn files_that_were_copied_in_close_a_gap_with_or_without_the_manifest() {
    for is_rebuilt in [false, true] {
        let (world, _) = World::with_gap();
        world.copy_files("b", "a", &world.manifest("b").files);
        if is_rebuilt {
            fs::remove_file(world.path("a").join(MANIFEST)).unwrap();
            let place = world.place("a");
            assert_eq!(Rebuild::open(&place).unwrap().run(None, None).unwrap().manifest.height, 14);
        }
        world.write();
        world.back_up("a");
        world.assert_whole("a");
    }
}

#[test]
fn the_sources_of_a_repair_complete_each_other() {
    let (world, _) = World::with_gap();
    let files = world.manifest("b").files;
    fs::write(world.path("b").join(&files[1].name), "damaged").unwrap();
    assert!(matches!(world.repair("a", "b"), Err(Error::Gaps { .. })));
    world.pruned_to.set(6);
    world.repair("a", "b").unwrap();
    world.assert_whole("a");
}

#[test]
fn a_backup_begins_and_continues_with_blocks_that_only_another_one_has() {
    let world = World::new();
    world.write_many(3);
    world.back_up("behind");
    world.write_many(5);
    world.back_up("a");
    world.write_many(2);
    world.pruned_to.set(8);
    for name in ["behind", "new"] {
        assert!(world.run(&world.place(name)).is_err());
        world.repair(name, "a").unwrap();
        world.assert_whole(name);
    }
}

#[test]
fn a_lost_last_file_or_a_second_gap_keeps_no_block_from_being_saved() {
    let (world, _) = World::with_gap();
    fs::remove_file(world.path("a").join(&world.manifest("a").files[2].name)).unwrap();
    // The validator's first block, and the gaps that are left.
    for (first, count) in [(15, 2), (11, 1)] {
        world.pruned_to.set(first - 1);
        world.write();
        let Err(Error::Gaps { gaps, height, .. }) = world.run(&world.place("a")) else { panic!() };
        assert_eq!((gaps.len(), height), (count, world.height()));
    }
    world.repair("a", "b").unwrap();
    world.assert_whole("a");
}

#[test]
fn blocks_that_a_validator_made_up_past_a_gap_are_replaced_after_the_repair() {
    let (world, _) = World::with_gap();
    let (liar, _) = World::with_gap();
    for count in 0..2 {
        world.write();
        liar.commit(
            &testing::create(&key(2), &count.to_string(), &[(&[key(2).public()], 1)]).bytes,
        );
        let signatures = world.blocks.borrow()[0].certificate.signatures.clone();
        liar.blocks.borrow_mut().last_mut().unwrap().certificate.signatures = signatures;
        let Err(Error::Gaps { height, .. }) = liar.run(&world.place("a")) else { panic!() };
        assert_eq!(height, world.height());
    }
    world.repair("a", "b").unwrap();
    world.assert_whole("a");
}

#[test]
fn a_repair_beside_another_gap_brings_no_erased_data_back() {
    let world = World::new();
    let asset = world.write();
    world.back_up("stale");
    for _ in 0..2 {
        world.back_up("a");
        world.write();
    }
    world.erase(&asset);
    let files = world.back_up("a").files;
    files[..2].iter().for_each(|it| fs::remove_file(world.path("a").join(&it.name)).unwrap());
    world.pruned_to.set(2);
    let Err(Error::Gaps { gaps, .. }) = world.repair("a", "stale") else { panic!() };
    assert_eq!(gaps.len(), 1);
    assert!(!world.has_data("a", 1));
}

#[test]
fn an_erasure_beside_a_gap_is_applied_if_the_validators_have_certified_it() {
    for is_certified in [true, false] {
        let (world, assets) = World::with_gap();
        world.erase(&assets[0]);
        if !is_certified {
            let signatures = world.blocks.borrow()[0].certificate.signatures.clone();
            world.blocks.borrow_mut().last_mut().unwrap().certificate.signatures = signatures;
        }
        assert!(matches!(world.run(&world.place("a")), Err(Error::Gaps { .. })));
        assert_eq!(world.has_data("a", 1), !is_certified);
        if is_certified {
            world.repair("a", "b").unwrap();
            world.assert_whole("a");
        }
    }
}

#[test]
fn an_older_manifest_is_continued_with_the_files_that_it_lacks() {
    let world = World::new();
    let assets = world.write_many(2);
    world.back_up("a");
    let older = fs::read(world.path("a").join(MANIFEST)).unwrap();
    for _ in 0..20 {
        world.write();
        world.back_up("a");
    }
    world.erase(&assets[0]);
    world.back_up("a");
    world.pruned_to.set(world.height() as usize);
    world.write();
    fs::write(world.path("a").join(MANIFEST), older).unwrap();
    world.back_up("a");
    world.assert_whole("a");
    assert!(!world.has_data("a", 1));
}

#[test]
fn unlisted_files_of_another_branch_do_not_continue_a_backup() {
    let world = World::new();
    let abandoned = World::new();
    for chain in [&world, &abandoned] {
        chain.write_many(2);
        chain.back_up("a");
    }
    world.write_many(3);
    for note in ["a", "b", "c"] {
        abandoned.commit(&testing::create(&key(2), note, &[(&[key(2).public()], 1)]).bytes);
    }
    let name = abandoned.back_up("a").files.pop().unwrap().name;
    fs::copy(abandoned.path("a").join(&name), world.path("a").join(&name)).unwrap();
    world.pruned_to.set(4);
    assert!(matches!(world.run(&world.place("a")), Err(Error::Stalled { height: 2, .. })));
    assert_eq!(world.manifest("a").height, 2);
}

const DAY_MS: u64 = 86_400_000;

impl World {
    /// A backup with one file for each block, whose first incremental verification was on day 0.
    fn with_verified_files(count: usize) -> (Self, Vec<Signed>) {
        let world = Self::new();
        let assets = world.write_many(count);
        world.back_up_unmerged("a");
        assert_eq!(world.check_on(0).unwrap(), None);
        let backup = Backup::open(world.place("a")).unwrap();
        let mut blocks = backup.blocks(world.trusted(), Until::End).unwrap();
        blocks.verify(&Unattended).unwrap().record_as_base(0);
        (world, assets)
    }

    /// Three verified blocks, and a certified one whose header names a wrong state.
    fn with_invalid_fourth_block() -> Self {
        let (world, _) = Self::with_verified_files(3);
        world.write();
        {
            let mut blocks = world.blocks.borrow_mut();
            let last = blocks.last_mut().unwrap();
            last.header.state_root.0[0] ^= 1;
            last.certificate = world.federation.certify(&last.header);
        }
        world.append();
        world
    }

    /// Verifies backup `a` incrementally. Returns the numbers of new and of old blocks.
    fn check_on(&self, day: u64) -> Result<Option<[u64; 2]>, Error> {
        let backup = Backup::open(self.place("a"))?;
        let checked =
            backup.verify_incrementally(&self.trusted(), day * DAY_MS, None, &Unattended)?;
        Ok(checked.inspect(|it| drop(it.record())).map(|it| [it.new_blocks, it.old_blocks]))
    }

    /// Adds the new blocks to backup `a` as one file, and merges none.
    fn append(&self) -> Manifest {
        let sizes = Sizes { full_bytes: 1, ..SMALL };
        create_with(&self.place("a"), &self.upstream(|| {}), &Unattended, sizes).unwrap()
    }
}

#[test]
fn an_incremental_verification_reads_the_new_files_and_a_share_of_the_old_ones() {
    let (world, assets) = World::with_verified_files(60);
    world.write();
    world.erase(&assets[0]);
    world.append();
    // The first file is due, and the last one leads to the new blocks.
    assert_eq!(world.check_on(0).unwrap(), Some([3, 2]));
    let manifest = world.manifest("a");
    assert_eq!((manifest.verified, manifest.checked()), (60, 63));
    let [new, old] = world.check_on(3).unwrap().unwrap();
    assert!(new == 0 && (8..=12).contains(&old), "{old}");
    assert_eq!(world.check_on(33).unwrap(), Some([0, 63]));
}

#[test]
fn incremental_verifications_find_a_flipped_bit_in_any_file_within_thirty_days() {
    for at in [0, 7, 18] {
        let (world, _) = World::with_verified_files(20);
        // The rotation passes some files before their damage.
        world.check_on(10).unwrap();
        let file = world.manifest("a").files[at].clone();
        let mut bytes = fs::read(world.path("a").join(&file.name)).unwrap();
        bytes[100] ^= 1;
        fs::write(world.path("a").join(&file.name), bytes).unwrap();
        assert!((13..=40).step_by(3).any(|day| world.check_on(day).is_err()), "{at}");
        let manifest = world.manifest("a");
        assert!(manifest.damaged.contains(&file.name) && manifest.checked() == file.first - 1);
    }
}

#[test]
fn incremental_verifications_do_not_postpone_a_full_one() {
    let (world, _) = World::with_verified_files(3);
    let is_full_at = |now_ms| {
        let backup = Backup::open(world.place("a")).unwrap();
        let checked =
            backup.verify_incrementally(&world.trusted(), now_ms, Some(7 * DAY_MS), &Unattended);
        checked.unwrap().inspect(|it| drop(it.record())).is_none()
    };
    // A weekly run may begin a little earlier than the last one.
    let times = [DAY_MS, 6 * DAY_MS, 7 * DAY_MS - 60_000, 8 * DAY_MS];
    assert_eq!(times.map(is_full_at), [false, false, true, true]);
}

#[test]
fn an_incremental_verification_does_not_clear_a_block_that_a_full_one_has_refused() {
    let world = World::with_invalid_fourth_block();
    assert_eq!(world.check_on(0).unwrap(), Some([1, 2]));
    assert!(world.verify("a", Until::End, &Unattended).is_err());
    assert_eq!(world.check_on(0).unwrap(), None);
    assert_eq!(world.manifest("a").checked(), 3);
}

#[test]
fn an_incremental_verification_is_void_if_a_full_one_refuses_a_block_meanwhile() {
    let world = World::with_invalid_fourth_block();
    let backup = Backup::open(world.place("a")).unwrap();
    let checked = backup.verify_incrementally(&world.trusted(), 0, None, &Unattended).unwrap();
    assert!(world.verify("a", Until::End, &Unattended).is_err());
    assert_eq!(checked.unwrap().record().checked(), 3);
    assert_eq!(world.check_on(0).unwrap(), None);
}

#[test]
fn an_incremental_verification_keeps_the_time_of_a_full_one_that_ends_meanwhile() {
    let (world, _) = World::with_verified_files(3);
    let backup = Backup::open(world.place("a")).unwrap();
    let checked = backup.verify_incrementally(&world.trusted(), 0, None, &Unattended).unwrap();
    let mut blocks = backup.blocks(world.trusted(), Until::End).unwrap();
    blocks.verify(&Unattended).unwrap().record_as_base(DAY_MS);
    assert_eq!(checked.unwrap().record().incremental.unwrap().full_time_ms, DAY_MS);
}

#[test]
fn an_incremental_verification_accepts_no_mark_without_its_erasure() {
    let (world, assets) = World::with_verified_files(3);
    let place = world.place("a");
    let mut manifest = world.manifest("a");
    let mark = Mark { erasure: assets[2].id, height: Height(3), time_ms: 3000 };
    world.blocks.borrow_mut()[0].erase(0, mark).unwrap();
    manifest.files[0] = write_file(&place, &manifest, 1, &world.records(1, 1)).unwrap();
    ManifestFile::read(&place).unwrap().replace(&manifest).unwrap();
    assert_eq!(world.check_on(1).unwrap(), None);
}

#[test]
fn a_backup_is_begun_from_another_one_whose_files_are_merged_meanwhile() {
    let world = World::new();
    world.write_many(40);
    world.back_up_unmerged("a");
    let other = world.place("a");
    let mut upstream = world.upstream(|| {});
    upstream.add_backup(&other).unwrap();
    world.back_up("a");
    world.pruned_to.set(39);
    create(&world.place("new"), &upstream, &Unattended).unwrap();
    world.assert_whole("new");
}

#[test]
fn a_verification_counts_although_files_were_erased_and_merged_meanwhile() {
    // The verification has read 256 blocks ahead, so a merged file begins before its next block.
    for (until, verified) in [(Until::End, 300), (Until::Height(290), 290)] {
        let world = World::new();
        let assets = world.write_many(300);
        world.back_up_unmerged("a");
        let monitor = meanwhile(|| {
            world.erase(&assets[0]);
            world.erase(&assets[280]);
            assert!(world.back_up("a").files.len() < 40);
        });
        assert_eq!(world.verify("a", until, &monitor).unwrap(), verified);
        assert!(monitor.0.take().is_none());
        world.assert_whole("a");
    }
}

#[test]
fn a_verification_records_damage_that_it_finds_after_a_merge() {
    let world = World::new();
    world.write_many(300);
    world.back_up_unmerged("a");
    let monitor = meanwhile(|| {
        let file = world.back_up("a").file_with(299).unwrap().clone();
        fs::write(world.path("a").join(file.name), "damaged").unwrap();
    });
    assert!(matches!(world.verify("a", Until::End, &monitor), Err(Error::Diagnosed { .. })));
    assert_eq!(world.manifest("a").damaged.len(), 1);
}

#[test]
fn a_verification_does_not_count_for_blocks_that_were_deleted_and_written_again() {
    let world = World::new();
    world.write_many(5);
    world.back_up("a");
    let monitor = meanwhile(|| {
        delete(&world.place("a"), Some(0), None).unwrap();
        world.back_up("a");
    });
    assert_eq!(world.verify("a", Until::End, &monitor).unwrap(), 0);
}

#[test]
fn many_runs_leave_few_files_and_a_deletion_still_ends_at_any_run() {
    let world = World::new();
    for _ in 0..200 {
        world.write();
        world.back_up("a");
    }
    world.assert_whole("a");
    let manifest = world.manifest("a");
    assert!(manifest.files.len() < 30, "{}", manifest.files.len());
    let height = manifest.files[2].first + 1;
    assert!(height < manifest.files[2].last);
    delete(&world.place("a"), Some(height), None).unwrap();
    assert_eq!(world.verify("a", Until::End, &Unattended).unwrap(), height);
    assert!(!world.has_data("a", height + 1));
    world.back_up("a");
    world.assert_whole("a");
}

#[test]
fn the_many_files_of_an_earlier_version_are_merged_in_bounded_runs() {
    let world = World::new();
    world.write_many(1200);
    world.back_up_unmerged("a");
    let run = || create(&world.place("a"), &world.upstream(|| {}), &Unattended).unwrap();
    assert_eq!([run().files.len(), run().files.len()], [201, 2]);
    world.assert_whole("a");
}

#[test]
fn a_large_file_of_an_earlier_version_is_written_again_in_parts_once() {
    let world = World::new();
    for _ in 0..6 {
        let note = hex::encode(cairn_base::clock::random::<30_000>());
        world.commit(&testing::create(&key(1), &note, &[(&[key(1).public()], 1)]).bytes);
    }
    let place = world.place("a");
    let mut packed = Vec::new();
    let records = world.records(1, 6);
    let mut stream = flate2::read::GzEncoder::new(&*records, flate2::Compression::fast());
    stream.read_to_end(&mut packed).unwrap();
    let earlier = Manifest::new(&world.federation.genesis).new_file(1, &records, 0);
    place.put(&earlier.name, &packed).unwrap();
    Rebuild::open(&place).unwrap().run(Some(&world.federation.genesis), None).unwrap();
    let reader = Backup::open(world.place("a")).unwrap();

    let file = world.back_up("a").files.remove(0);
    let written = fs::read(world.path("a").join(&file.name)).unwrap();
    let layout = layout::Layout::read(&written, &file).unwrap();
    let part = &layout.parts_from(4, 0)[0].bytes;
    assert!((part.end - part.start) * 5 < packed.len() as u64, "{part:?} of {}", packed.len());
    reader.blocks(world.trusted(), Until::End).unwrap().verify(&Unattended).unwrap();
    world.assert_whole("a");

    // A new manifest has forgotten the conversion.
    Rebuild::open(&place).unwrap().run(None, None).unwrap();
    assert_eq!(world.back_up("a").files, [file]);
}

#[test]
fn a_change_of_the_federation_is_read_from_its_part_of_a_file() {
    let world = World::new();
    for _ in 0..6 {
        let note = hex::encode(cairn_base::clock::random::<30_000>());
        world.commit(&testing::create(&key(1), &note, &[(&[key(1).public()], 1)]).bytes);
    }
    let genesis = &*world.federation.genesis;
    let mut manifest = Manifest::new(genesis);
    let file = write_file(&world.place("a"), &manifest, 1, &world.records(1, 6)).unwrap();
    manifest.files.push(file.clone());
    // Each listed block is checked, whatever it changes.
    manifest.changes = vec![2, 4];
    let place = world.place("a");
    let voters = || certified::CertifiedChain::voters_after(&place, &manifest, genesis.clone(), 6);
    assert_eq!(voters().unwrap().height(), 4);
    assert!(place.traffic().bytes < file.bytes / 2, "{:?} of {}", place.traffic(), file.bytes);

    let path = world.path("a").join(&file.name);
    let mut packed = fs::read(&path).unwrap();
    let part_start = layout::Layout::read(&packed, &file).unwrap().parts_from(4, 0)[0].bytes.start;
    packed[part_start as usize + 999] ^= 1;
    fs::write(path, packed).unwrap();
    assert!(matches!(voters(), Err(Error::Damaged { .. })));
}

#[test]
fn a_run_that_stops_or_loses_in_a_merge_leaves_no_copy_of_erased_data() {
    let world = World::new();
    let assets = world.write_many(40);
    world.back_up_unmerged("a");
    cairn_testing::copy_all(&world.path("a"), &world.path("before"));
    let before = world.manifest("a");
    let merged = world.back_up("a");
    world.erase(&assets[2]);
    // The merged files are written and not listed; the small ones are not listed and still there.
    world.copy_files("a", "before", &merged.files);
    world.copy_files("before", "a", &before.files);
    for name in ["a", "before"] {
        world.back_up(name);
        world.assert_whole(name);
        assert!(!world.has_data(name, 3) && world.has_data(name, 4));
    }
}

#[test]
fn a_merged_file_that_cannot_be_removed_is_named_once_it_has_erased_data() {
    let world = World::new();
    let assets = world.write_many(40);
    world.back_up_unmerged("a");
    let locked = world.manifest("a").files[2].name.clone();
    let path = world.path("a").join(&locked);
    // A folder cannot be removed as a file.
    let mut manifest = world.back_up("a");
    let place = world.place("a");
    fs::create_dir(&path).unwrap();
    manifest.retire(&locked, None);
    ManifestFile::read(&place).unwrap().replace(&manifest).unwrap();
    world.erase(&assets[3]);
    assert!(world.back_up("a").superseded.is_empty());
    world.erase(&assets[2]);
    assert_eq!(Vec::from_iter(world.back_up("a").superseded.into_keys()), [locked]);
    fs::remove_dir(path).unwrap();
    world.back_up("a");
    world.assert_whole("a");
}

#[test]
fn a_second_run_in_the_middle_of_the_first_leaves_a_whole_backup() {
    let world = World::new();
    let assets = world.write_many(40);
    world.back_up_unmerged("a");
    world.erase(&assets[2]);
    let monitor = meanwhile(|| _ = world.back_up("a"));
    create_with(&world.place("a"), &world.upstream(|| {}), &monitor, SMALL).unwrap();
    world.assert_whole("a");
    assert!(!world.has_data("a", 3));
}

/// The cost of a run after one erasure, in a backup of so many runs. Each of these has an erasure, or none.
fn cost_of_an_erasure(runs: usize, has_erasures: bool) -> Traffic {
    let world = World::new();
    let mut assets = Vec::new();
    for _ in 0..runs {
        assets.extend(world.write_many(8));
        if has_erasures {
            world.erase(&assets.pop().unwrap());
        }
        world.back_up("a");
    }
    // The median, because a run may also merge.
    let mut costs = Vec::new();
    for asset in &assets[..if has_erasures { 5 } else { 1 }] {
        let place = world.place("a");
        world.write_many(if has_erasures { 10 } else { 0 });
        world.erase(asset);
        world.run(&place).unwrap();
        costs.push(place.traffic());
    }
    assert!(!world.has_data("a", 1));
    world.assert_whole("a");
    costs.sort_by_key(|it| it.requests);
    costs[costs.len() / 2]
}

#[test]
fn the_requests_after_an_erasure_do_not_follow_the_age_of_the_backup() {
    for has_erasures in [true, false] {
        let [young, old] = [12, 120].map(|runs| cost_of_an_erasure(runs, has_erasures));
        assert!(old.requests * 2 <= young.requests * 3, "{young:?} {old:?}");
    }
}

#[test]
fn a_later_copy_of_an_erased_transaction_is_erased_even_after_the_loss_of_the_index() {
    for is_lost in [false, true] {
        let world = World::new();
        let asset = world.write();
        world.erase(&asset);
        world.back_up("a");
        if is_lost {
            fs::remove_dir_all(world.path("a/erasures")).unwrap();
        }
        world.commit(&asset.bytes);
        assert_eq!(world.blocks.borrow()[3].unerased().count(), 1);
        world.back_up("a");
        assert!(!world.has_data("a", 1));
        world.assert_whole("a");
    }
}

#[test]
fn a_transaction_that_is_committed_after_its_erasure_is_erased() {
    let world = World::new();
    let asset = testing::create(&key(1), "<3>", &[(&[key(1).public()], 1)]);
    world.erase(&asset);
    world.back_up("a");
    world.commit(&asset.bytes);
    world.back_up("a");
    assert!(!world.has_data("a", 3));
}

#[test]
fn a_node_reads_the_manifest_only_when_it_has_changed() {
    let world = World::new();
    world.write_many(40);
    world.back_up_unmerged("a");
    let place = world.place("a");
    let mut inspection = Inspection::default();
    let manifest = inspection.list(&place).unwrap();
    let first = place.traffic();
    assert!(Arc::ptr_eq(&manifest, &inspection.list(&place).unwrap()));
    assert_eq!(place.traffic(), first);

    let checks = FileChecks::new(world.place("a"), &manifest);
    (1..=10).for_each(|height| assert_eq!(checks.check(height).unwrap(), Some(height)));
    assert_eq!(checks.place().traffic().requests, 10);
    let merged = world.back_up("a");
    assert_eq!(checks.check(11).unwrap(), Some(merged.file_with(11).unwrap().last));
    assert_eq!(*inspection.list(&place).unwrap(), merged);

    fs::remove_dir_all(world.path("a/blocks")).unwrap();
    assert_eq!(inspection.list(&place).unwrap().certified, 0);
}
