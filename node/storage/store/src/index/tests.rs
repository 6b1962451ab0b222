//! The index against maps in memory. The contract tests of both stores check it with real blocks.

mod chunks;
mod large;
mod unspent;

use std::{collections::HashMap, path::PathBuf, thread, time::Duration};

use cairn_base::pace::Pace;
use cairn_ledger::{
    block::{Header, Place, Tip},
    condition::Fingerprint,
    ids::{ChainId, OutputReference, PublicKey, TransactionId},
    rules::{OutputRow, OutputState, Reads},
    state::StateHash,
};
use cairn_testing::{Scratch, files_below};

use super::*;
use crate::{AssetRange, Committed, Created, DamageCounts, Located, Rows, Spent};

/// Blocks without texts, and what an index must say of them.
#[derive(Default)]
struct Model {
    /// Ids have only so many different beginnings, so that their keys collide; 0 for any.
    beginnings: u8,
    blocks: Vec<Rows>,
    unspent: Vec<(OutputReference, OutputRow)>,
    ids: u64,
}

fn number_of(id: &TransactionId) -> usize {
    usize::from(u16::from_be_bytes([id.0[30], id.0[31]]))
}

impl Model {
    fn id(&mut self) -> TransactionId {
        self.ids += 1;
        let mut id = *blake3::hash(&self.ids.to_be_bytes()).as_bytes();
        if let Some(beginning) = id[0].checked_rem(self.beginnings) {
            id[..8].fill(beginning);
        }
        TransactionId(id)
    }

    /// Adds a block. Each of its transactions but the first `creates` spends one output, and makes `outputs`.
    fn add(&mut self, index: &Index, (creates, transfers): (u32, u32), outputs: u32) {
        let mut rows = Rows { height: Height(self.blocks.len() as u64 + 1), ..Rows::default() };
        for at in 0..creates + transfers {
            let id = self.id();
            let spent = (at >= creates)
                .then(|| self.unspent.swap_remove(number_of(&id) % self.unspent.len()));
            let asset = spent.as_ref().map_or(id, |it| it.1.asset);
            rows.spent.extend(spent.map(|it| (it.0, id)));
            rows.committed.push(Committed { id, index: at, asset });
            for output in 0..outputs {
                let owner = PublicKey([((number_of(&id) + output as usize) % 3) as u8; 32]);
                let condition = Fingerprint::of_key(&owner);
                let owners = [owner].into();
                let row = OutputRow { asset, amount: 1, condition, owners };
                let made = OutputReference { transaction: id, index: output };
                self.unspent.push((made, row.clone()));
                rows.created.push(Created { at: made, index: at, row });
            }
        }
        rows.refused.push(crate::Refused { id: self.id(), index: creates + transfers });
        rows.entries.push((OutputReference { transaction: self.id(), index: u32::MAX }, self.id()));
        self.push(index, rows);
    }

    fn push(&mut self, index: &Index, rows: Rows) {
        let header = cairn_testing::chain::header_on(&Tip::genesis(ChainId([1; 32])), 0, 0);
        index.push(&Header { height: rows.height, ..header }, EncodedRows::encode(&rows), None);
        self.blocks.push(rows);
    }

    fn check(&self, index: &Index) {
        let all = || self.blocks.iter();
        let mut states: HashMap<_, _> = all()
            .flat_map(|it| &it.created)
            .flat_map(|it| {
                let beyond = OutputReference { index: it.at.index + (1 << 16), ..it.at };
                [(it.at, OutputState::Unspent(it.row.clone())), (beyond, OutputState::Unknown)]
            })
            .collect();
        states.extend(all().flat_map(Rows::spenders).map(|it| (it.0, OutputState::Spent(it.1))));
        let reads = Reads { transactions: vec![], outputs: states.keys().copied().collect() };
        assert_eq!(index.view(&reads).unwrap().outputs, states);
        let mut assets = HashMap::<_, Vec<Place>>::new();
        for rows in all() {
            assert_eq!(index.rows(rows.height).unwrap().as_ref(), Some(rows));
            for it in &rows.committed {
                assert_eq!(
                    index.locate(&it.id).unwrap(),
                    Some(Located::Committed(rows.place(it.index)))
                );
                assets.entry(it.asset).or_default().push(rows.place(it.index));
            }
            let crate::Refused { id: refused, index: at } = rows.refused[0];
            let (_, unknown) = rows.entries[0];
            assert_eq!(index.locate(&refused).unwrap(), Some(Located::Refused(rows.place(at))));
            assert_eq!(index.locate(&unknown).unwrap(), None);
        }
        for ((asset, places), newest_first) in assets.iter().zip([false, true].into_iter().cycle())
        {
            let after = places.get(places.len() / 2).copied().filter(|_| places.len() % 2 == 1);
            let range = AssetRange { to: Height(u64::MAX), newest_first, after, most: 999 };
            let expected = range.select(places.iter().copied().map(Ok)).unwrap();
            assert_eq!(index.transactions_along(asset, &range).unwrap(), expected);
        }
        let owner = PublicKey([1; 32]);
        let owned = all().flat_map(|it| &it.created).filter(|it| it.row.owners[0] == owner);
        let unspent =
            owned.map(|it| it.at).filter(|at| matches!(states[at], OutputState::Unspent(_)));
        assert_eq!(
            index.outputs_of(&owner, Spent::No, usize::MAX).unwrap(),
            Vec::from_iter(unspent)
        );
        self.check_unspent(index, index.height());
    }
}

fn index_directory(scratch: &Scratch) -> IndexDirectory {
    IndexDirectory {
        path: scratch.0.join("index"),
        label: [1; 32],
        backup: None,
        remedy: "",
        earlier_key: None,
        pager: None,
    }
}

fn reopen(index_directory: &IndexDirectory) -> Index {
    Index::open(index_directory, Height(1), &Findings::ignored()).unwrap()
}

#[test]
fn answers_are_exact_in_memtables_and_in_merged_runs_also_when_keys_collide() {
    for (beginnings, each) in [(0, 40), (3, 4)] {
        let scratch = Scratch::in_memory();
        let mut model = Model { beginnings, ..Model::default() };
        let mut index = Index::create(&index_directory(&scratch)).unwrap();
        for round in 1..=14 {
            model.add(&index, (2, each), if round == 5 { 12 } else { 2 });
            index.flush_above(if round % 7 == 0 { usize::MAX } else { 0 }).unwrap();
            if round % 7 == 0 {
                model.check(&index);
                index.flush().unwrap();
                index = reopen(&index.directory);
            }
        }
        model.check(&index);
        index.check_files(&Default::default(), &Pace::at_once()).unwrap();
        assert!(
            files_below(&index.directory.path).len() <= 2 + 4 + 1,
            "runs are merged, and then removed"
        );
    }
}

/// A crash leaves any part of the new files beside the old manifest.
#[test]
fn a_flush_or_a_merge_counts_only_with_its_manifest() {
    let scratch = Scratch::in_memory();
    let mut model = Model::default();
    let index = Index::create(&index_directory(&scratch)).unwrap();
    for _ in 0..3 {
        model.add(&index, (5, 5), 2);
        index.flush().unwrap();
    }
    let crashed = Scratch::copy_of(&scratch.0);
    let unspent = model.unspent.clone();
    model.add(&index, (5, 5), 2);
    index.flush_above(0).unwrap();
    for path in files_below(&index.directory.path).iter().filter(|it| !it.ends_with(manifest::FILE))
    {
        let bytes = fs::read(path).unwrap();
        fs::write(
            index_directory(&crashed).path.join(path.file_name().unwrap()),
            &bytes[..bytes.len() - 9],
        )
        .unwrap();
    }
    let index = reopen(&index_directory(&crashed));
    (model.unspent, _) = (unspent, model.blocks.pop());
    model.check(&index);
    model.add(&index, (1, 9), 1);
    index.flush_above(0).unwrap();
    model.check(&reopen(&index.directory));
}

#[test]
fn an_index_is_built_without_merges_that_the_disk_has_no_room_for() {
    let scratch = Scratch::in_memory();
    let mut model = Model::default();
    let index = Index::create(&index_directory(&scratch)).unwrap();
    for _ in 0..4 {
        model.add(&index, (5, 5), 2);
        index.flush().unwrap();
    }
    for run in &mut index.tables.write().runs {
        Arc::get_mut(run).unwrap().info.bytes = 1 << 60;
    }
    index.flush_above(0).unwrap();
    assert_eq!(index.runs_to_merge(writing::MergeBelow::ANY_SIZE).len(), 4);
    model.check(&index);
}

#[test]
fn any_changed_byte_is_found_by_the_start_or_the_scrub() {
    let scratch = Scratch::in_memory();
    let mut model = Model::default();
    let index = Index::create(&index_directory(&scratch)).unwrap();
    model.add(&index, (2, 2), 2);
    index.flush().unwrap();
    for path in files_below(&index.directory.path) {
        let bytes = fs::read(&path).unwrap();
        for at in (0..bytes.len()).step_by(7) {
            let mut changed = bytes.clone();
            changed[at] ^= 1 << (at % 8);
            fs::write(&path, changed).unwrap();
            let checked = Index::read(&index.directory)
                .and_then(|it| it.check_files(&Default::default(), &Pace::at_once()));
            assert!(
                matches!(checked, Err(StoreError::Corrupt { .. })),
                "{at} of {path:?}: {checked:?}"
            );
        }
        fs::write(&path, bytes).unwrap();
    }
}

/// The blocks of an empty store.
struct NoBlocks;

impl StoredBlocks for NoBlocks {
    fn read_rows(&self, height: Height) -> Result<crate::rows::ParsedBlock, StoreError> {
        Err(StoreError::Damaged { height })
    }

    fn lacks(&self, _height: Height) -> bool {
        true
    }

    fn pruned_to(&self) -> Height {
        Height(0)
    }
}

#[test]
fn damage_that_two_threads_find_is_counted_before_either_returns() {
    let scratch = Scratch::in_memory();
    let index = Arc::new(Index::create(&index_directory(&scratch)).unwrap());
    let head = Head {
        tip: Tip::genesis(ChainId([1; 32])),
        header: None,
        state: StateHash::default(),
        index: Arc::clone(&index),
    };
    let indexer = Indexer::new(head, Arc::new(NoBlocks), Limits::default(), &Findings::ignored());
    let find = || {
        indexer.report_damage(&index, &corrupt(&scratch.0, 0, "it is too short"));
        indexer.add_damage_counts(DamageCounts::default()).damaged
    };
    thread::scope(|scope| {
        // As a flush does, this holds up the first thread while it writes the note.
        let manifest = index.saved.lock();
        let finders = [scope.spawn(find), scope.spawn(find)];
        thread::sleep(Duration::from_millis(100));
        drop(manifest);
        assert_eq!(finders.map(|it| it.join().unwrap()), [1, 1]);
    });
}

#[test]
fn a_transfer_takes_at_most_205_bytes_and_a_new_id_reads_almost_no_page() {
    let scratch = Scratch::in_memory();
    let mut model = Model::default();
    let index = Index::create(&index_directory(&scratch)).unwrap();
    model.add(&index, (100, 0), 1);
    index.flush().unwrap();
    let before = index.bytes();
    (0..4).for_each(|_| model.add(&index, (0, 1000), 1));
    index.flush().unwrap();
    let bytes = (index.bytes() - before) / 4000;
    assert!(bytes <= 205, "{bytes}");
    // Every read of a page fails from now on.
    for run in &index.tables.read().runs {
        File::options().write(true).open(&run.path).unwrap().set_len(0).unwrap();
    }
    let mut reads = || Reads { transactions: vec![model.id()], outputs: vec![] };
    let pages = (0..1000).filter(|_| index.view(&reads()).is_err()).count();
    assert!(pages < 40, "{pages}");
    // The cache has the last outputs.
    let last = model.blocks[4].created.last().unwrap().at;
    index.view(&Reads { transactions: vec![last.transaction], outputs: vec![last] }).unwrap();
}
