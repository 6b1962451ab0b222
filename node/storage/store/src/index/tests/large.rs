//! What lookups cost in runs that have a summary. In tests those begin at 16 pages.

use std::sync::atomic::AtomicUsize;

use parking_lot::Condvar;

use super::*;
use crate::index::{
    entry::{FORWARDS, Family, key_bounds},
    run::GROUP_BYTES,
    writing::MergeBelow,
};
use crate::paged::cold_disk::ColdDisk;

const PLENTY: u64 = u64::MAX;
/// The number of transfers whose reads are counted.
const SAMPLE: usize = 200;

/// An index with a large run for each of these numbers of transfers, and no other.
fn with_large_runs(scratch: &Scratch, sizes: &[u32]) -> (Model, Index) {
    let mut model = Model::default();
    let index = Index::create(&index_directory(scratch)).unwrap();
    for (large, transfers) in sizes.iter().enumerate() {
        for _ in 0..2 {
            model.add(&index, (100, transfers / 2 - 100), 1);
            index.flush().unwrap();
        }
        let new = index.tables.read().runs[large..].to_vec();
        index.merge(&new, &|| true).unwrap();
    }
    assert_eq!(summaries(&index).len(), sizes.len());
    (model, index)
}

fn summaries(index: &Index) -> Vec<PathBuf> {
    let files = files_below(&index.directory.path).into_iter();
    files.filter(|path| path.extension().is_some_and(|ending| ending == "summary")).collect()
}

fn load(index: &Index, memory_bytes: u64) {
    while index.load_summaries(memory_bytes).unwrap() {}
}

fn summarize_all(index: &Index) {
    while let Some(run) = index.run_without_summary() {
        index.add_summary(&run, &|| true).unwrap();
    }
}

/// What the rules read for transfers of old outputs.
fn reads_of_transfers(model: &mut Model) -> Reads {
    let step = model.unspent.len() / SAMPLE;
    let outputs: Vec<_> =
        model.unspent.iter().step_by(step).take(SAMPLE).map(|(at, _)| *at).collect();
    let transactions = outputs.iter().flat_map(|at| [at.transaction, model.id()]).collect();
    Reads { transactions, outputs }
}

fn reads_per_transfer(model: &mut Model, index: &Index) -> f64 {
    let reads = reads_of_transfers(model);
    let disk = ColdDisk::with(&index.directory.path);
    let view = index.view(&reads).unwrap();
    assert!(view.outputs.values().all(|state| matches!(state, OutputState::Unspent(_))));
    assert_eq!(view.transactions.values().filter(|is_committed| **is_committed).count(), SAMPLE);
    disk.reads() as f64 / SAMPLE as f64
}

#[test]
fn a_transfer_of_an_old_output_takes_two_reads_at_any_size() {
    for sizes in [&[800][..], &[800, 1600, 3200, 6400]] {
        let scratch = Scratch::in_memory();
        let (mut model, index) = with_large_runs(&scratch, sizes);
        let index = reopen(&index.directory);
        load(&index, PLENTY);
        let reads = reads_per_transfer(&mut model, &index);
        assert!((1.9..2.1).contains(&reads), "{reads} with {sizes:?}");
    }
}

#[test]
fn the_smallest_runs_get_the_memory_and_each_other_one_costs_a_lookup_one_read() {
    let scratch = Scratch::in_memory();
    let (mut model, index) = with_large_runs(&scratch, &[3200, 800, 1600]);
    let sizes: Vec<_> = index.tables.read().runs.iter().map(|run| run.guide_size()).collect();
    let fixed_bytes: u64 = sizes.iter().map(|size| size.fixed_bytes).sum();
    let for_groups = |groups: usize| fixed_bytes + groups as u64 * GROUP_BYTES;
    let for_one = for_groups(sizes[1].groups);
    let for_two = for_groups(sizes[1].groups + sizes[2].groups);
    for (memory_bytes, runs_left) in [(for_one, 2), (PLENTY, 0), (for_two, 1), (fixed_bytes, 3)] {
        load(&index, memory_bytes);
        let all_bytes = for_groups(sizes.iter().map(|size| size.groups).sum());
        assert_eq!(index.unloaded_filter_bytes(), all_bytes.saturating_sub(memory_bytes));
        // A transfer looks up its id, the spender of its input, and the input.
        let expected = f64::from(2 + 3 * runs_left);
        let reads = reads_per_transfer(&mut model, &index);
        assert!((reads - expected).abs() < 0.2, "{reads} with {runs_left} runs on the disk");
    }
}

#[test]
fn the_reads_of_a_block_wait_together_and_hold_up_no_commit() {
    const TOGETHER: usize = 16;
    let scratch = Scratch::in_memory();
    let (mut model, index) = with_large_runs(&scratch, &[800]);
    let index = Arc::new(index);
    let reads = reads_of_transfers(&mut model);
    let view = || assert_eq!(index.view(&reads).unwrap().outputs.len(), SAMPLE);
    let output_rows =
        || assert!(index.output_rows(&reads.outputs).unwrap().iter().all(Option::is_some));
    for read in [&view as &dyn Fn(), &output_rows] {
        let begun = (Mutex::new(0), Condvar::new());
        let locked = Arc::clone(&index);
        let disk = ColdDisk::calling(&index.directory.path, move || {
            assert!(!locked.tables.is_locked(), "a commit would wait for this read");
            let (count, changed) = &begun;
            let mut count = count.lock();
            *count += 1;
            changed.notify_all();
            let patience = Duration::from_secs(60);
            let waited = changed.wait_while_for(&mut count, |count| *count < TOGETHER, patience);
            assert!(!waited.timed_out(), "the reads run in turn");
        });
        read();
        assert!(disk.reads() >= SAMPLE);
    }
}

#[test]
fn a_cold_disk_gives_the_same_answers_wherever_an_output_and_its_spender_are() {
    for (beginnings, transfers) in [(0, 200), (3, 5)] {
        let scratch = Scratch::in_memory();
        let mut model = Model { beginnings, ..Model::default() };
        let index = Index::create(&index_directory(&scratch)).unwrap();
        for round in 1..=6 {
            model.add(&index, (3, transfers), 2);
            index.flush_above(if round < 5 { 0 } else { usize::MAX }).unwrap();
        }
        let disk = ColdDisk::with(&index.directory.path);
        model.check(&index);
        let created = model.blocks.iter().flat_map(|rows| &rows.created);
        let (outputs, rows): (Vec<_>, Vec<_>) =
            created.map(|output| (output.at, Some(output.row.clone()))).unzip();
        assert_eq!(index.output_rows(&outputs).unwrap(), rows);
        let mut transactions: Vec<_> = outputs.iter().map(|at| at.transaction).collect();
        let unknown = model.id();
        transactions.push(unknown);
        let reads = Reads { transactions, outputs };
        let view = index.view(&reads).unwrap();
        assert!(index.view_if_cached(&reads).is_none());
        assert!(
            view.transactions.iter().all(|(id, is_committed)| *is_committed == (*id != unknown))
        );
        assert!(disk.reads() > 0);
    }
}

#[test]
fn an_output_that_was_fetched_after_its_spender_is_spent() {
    let scratch = Scratch::in_memory();
    let mut model = Model::default();
    model.add(&Index::create(&index_directory(&scratch)).unwrap(), (1, 0), 1);
    let (at, _) = model.unspent[0];
    let spender = model.id();
    let index = Index::create(&index_directory(&scratch)).unwrap();
    let mut snapshot = EncodedRows::default();
    snapshot.add_spender(Height(2), &at, &spender);
    index.tables.write().active.add(snapshot);
    index.update(|progress| progress.unread = Progress::unread_before(Height(2)));
    index.flush().unwrap();
    index.add_earlier(Height(1), EncodedRows::encode(&model.blocks[0]));
    let _disk = ColdDisk::with(&index.directory.path);
    let view = index.view(&Reads { transactions: vec![], outputs: vec![at] }).unwrap();
    assert_eq!(view.outputs[&at], OutputState::Spent(spender));
}

#[test]
fn a_start_reads_the_heads_of_summaries_and_a_scan_reads_many_pages_at_once() {
    let scratch = Scratch::in_memory();
    let (_, index) = with_large_runs(&scratch, &[8000]);
    let info = index.tables.read().runs[0].info;
    let disk = ColdDisk::with(&index.directory.path);
    let index = reopen(&index.directory);
    assert!(disk.bytes() as u64 * 2 < info.bytes - info.pages * 1024, "{}", disk.bytes());
    let before = disk.reads();
    let entries = index.entries(Family::Transactions, key_bounds(0..=u64::MAX), FORWARDS);
    assert_eq!(entries.map(Result::unwrap).count(), 8000);
    // Two parts of the summary say where the pages are.
    assert_eq!(disk.reads() - before, 2 + 1);
}

/// An earlier version leaves no summary, and a kill leaves its beginning.
#[test]
fn a_summary_that_is_missing_cut_or_of_another_run_is_made_again() {
    let scratch = Scratch::in_memory();
    let (mut model, index) = with_large_runs(&scratch, &[800, 1000]);
    let [path, other] = <[_; 2]>::try_from(summaries(&index)).unwrap();
    let whole = fs::read(&path).unwrap();
    let other = fs::read(other).unwrap();
    for bytes in
        [None, Some(&[][..]), Some(&whole[..8192]), Some(&whole[..whole.len() - 1]), Some(&other)]
    {
        fs::remove_file(&path).unwrap();
        bytes.inspect(|bytes| fs::write(&path, bytes).unwrap());
        let index = reopen(&index.directory);
        reads_per_transfer(&mut model, &index);
        let run = index.run_without_summary().unwrap();
        let steps = AtomicUsize::new(0);
        index.add_summary(&run, &|| steps.fetch_add(1, Relaxed) < 1).unwrap_err();
        assert!(!path.exists(), "an unfinished summary takes no room");
        summarize_all(&index);
        assert_eq!(fs::read(&path).unwrap(), whole);
        load(&index, PLENTY);
        assert!(reads_per_transfer(&mut model, &index) < 2.1);
    }
    model.check(&reopen(&index.directory));
}

#[test]
fn a_footer_that_does_not_fit_is_not_kept_while_its_summary_is_missing() {
    let scratch = Scratch::in_memory();
    let (model, index) = with_large_runs(&scratch, &[800]);
    let whole = Arc::clone(&index.tables.read().runs[0]);
    fs::remove_file(whole.summary_path()).unwrap();
    let run = Run::open_within(&index.directory.path, None, whole.info, index.salt, 100).unwrap();
    assert_eq!(run.guide_size().fixed_bytes, whole.guide_size().fixed_bytes);
    index.tables.write().runs = vec![Arc::new(run)];
    load(&index, PLENTY);
    model.check(&index);
    index.check_files(&Default::default(), &Pace::at_once()).unwrap();
    assert!(!index.run_without_summary().unwrap().has_damaged_summary());
    summarize_all(&index);
    assert!(whole.summary_path().exists());
}

#[test]
fn a_single_lookup_meets_the_disk_without_the_lock() {
    let scratch = Scratch::in_memory();
    let (model, index) = with_large_runs(&scratch, &[800]);
    let index = Arc::new(index);
    let were_locked = Arc::new(Mutex::new(Vec::new()));
    let (locked, seen) = (Arc::clone(&index), Arc::clone(&were_locked));
    let _disk = ColdDisk::calling(&index.directory.path, move || {
        seen.lock().push(locked.tables.is_locked());
    });
    index.locate(&model.blocks[0].committed[0].id).unwrap().unwrap();
    // A real disk has the second three in its cache: a part of the summary, a page and the row.
    assert_eq!(*were_locked.lock(), [false, false, false, true, true, true]);
}

#[test]
fn a_damaged_summary_changes_no_answer_and_is_found_by_reads_and_by_the_scrub() {
    let scratch = Scratch::in_memory();
    let (model, index) = with_large_runs(&scratch, &[600]);
    let path = summaries(&index).remove(0);
    let whole = fs::read(&path).unwrap();
    let parts_end = whole.len() / 4096 * 4096;
    let mut without_bits = whole.clone();
    without_bits[..parts_end].chunks_mut(4096).for_each(|part| part[100..].fill(0));
    let mut misplaced = whole.clone();
    misplaced[..parts_end].rotate_left(4096);
    let finders: [&dyn Fn(&Index); 3] =
        [&|index| model.check(index), &|index| load(index, PLENTY), &|index| {
            index.check_files(&Default::default(), &Pace::at_once()).unwrap()
        }];
    for (damaged, find) in [&without_bits, &misplaced, &without_bits].into_iter().zip(finders) {
        let index = reopen(&index.directory);
        fs::write(&path, damaged).unwrap();
        find(&index);
        assert!(index.run_without_summary().unwrap().has_damaged_summary());
        summarize_all(&index);
        assert_eq!(fs::read(&path).unwrap(), whole);
    }
}

#[test]
fn the_scrub_reads_the_footer_that_a_start_leaves_out() {
    let scratch = Scratch::in_memory();
    let (_, index) = with_large_runs(&scratch, &[600]);
    let run = Arc::clone(&index.tables.read().runs[0]);
    let file = File::options().write(true).open(&run.path).unwrap();
    file.write_all_at(&[1], run.info.bytes - 1).unwrap();
    let checked = reopen(&index.directory).check_files(&Default::default(), &Pace::at_once());
    assert!(matches!(checked, Err(StoreError::Corrupt { .. })), "{checked:?}");
}

#[test]
fn small_runs_are_merged_during_the_merge_of_large_ones() {
    let scratch = Scratch::in_memory();
    let (model, index) = with_large_runs(&scratch, &[800; 4]);
    let model = Mutex::new(model);
    let large = index.runs_to_merge(MergeBelow::ANY_SIZE);
    let below = MergeBelow::ANY_SIZE.during(large.iter().map(Arc::as_ref));
    let steps = AtomicUsize::new(0);
    let meanwhile = || {
        if steps.fetch_add(1, Relaxed) >= 6 {
            return true;
        }
        model.lock().add(&index, (1, 3), 1);
        index.flush().unwrap();
        let small = index.runs_to_merge(below);
        small.is_empty() || index.merge(&small, &|| true).is_ok()
    };
    index.merge(&large, &meanwhile).unwrap();
    assert!(steps.load(Relaxed) > Family::ALL.len(), "the footer is written in steps too");
    // Of six flushed runs, the first four were merged.
    assert_eq!(index.tables.read().runs.len(), 1 + 3);
    assert!(large.iter().all(|run| !run.path.exists() && !run.summary_path().exists()));
    model.lock().check(&reopen(&index.directory));
}

#[test]
fn the_thread_makes_loads_and_repairs_summaries_while_the_index_answers() {
    let scratch = Scratch::in_memory();
    let (mut model, index) = with_large_runs(&scratch, &[800, 1600]);
    let paths = summaries(&index);
    paths.iter().for_each(|path| fs::remove_file(path).unwrap());
    let index = Arc::new(reopen(&index.directory));
    let tip = Tip { height: index.height(), ..Tip::genesis(ChainId([1; 32])) };
    let head = Head { tip, header: None, state: StateHash::default(), index: Arc::clone(&index) };
    let indexer = Indexer::new(head, Arc::new(NoBlocks), Limits::default(), &Findings::ignored());
    let indexer = Arc::new(indexer);
    let running = Arc::clone(&indexer);
    let worker = thread::spawn(move || running.run());
    let is_done = || index.run_without_summary().is_none() && index.unloaded_filter_bytes() == 0;
    assert!((0..10_000).any(|_| {
        reads_per_transfer(&mut model, &index);
        is_done()
    }));
    let whole = fs::read(&paths[0]).unwrap();
    File::options().write(true).open(&paths[0]).unwrap().write_all_at(&[0; 512], 512).unwrap();
    indexer.scrub(&Pace::at_once());
    indexer.wait_for_repairs().unwrap();
    assert_eq!(fs::read(&paths[0]).unwrap(), whole);
    indexer.stop();
    worker.join().unwrap();
    let DamageCounts { damaged, repaired, .. } = indexer.add_damage_counts(DamageCounts::default());
    assert_eq!((damaged, repaired), (1, 1));
    assert!(!index.directory.damage_note().exists(), "the index itself is intact");
}
