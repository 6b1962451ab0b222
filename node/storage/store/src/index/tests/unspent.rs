//! The lists of unspent outputs against the model, and the rows that a read of them needs.

use std::sync::atomic::Ordering::Relaxed;

use super::*;
use crate::{UnspentList, UnspentOutput, UnspentRange};

const PAYER: PublicKey = PublicKey([8; 32]);
const SHOP: PublicKey = PublicKey([9; 32]);

impl Model {
    /// Compares lists of each kind, in both orders and in small parts.
    pub(super) fn check_unspent(&self, index: &Index, as_of: Height) {
        let blocks = &self.blocks[..as_of.0 as usize];
        let spent: HashMap<_, _> = blocks.iter().flat_map(|it| &it.spent).copied().collect();
        let mut unspent = Vec::new();
        for rows in blocks {
            for it in rows.created.iter().filter(|it| !spent.contains_key(&it.at)) {
                let place = rows.place(it.index);
                unspent.push(UnspentOutput { place, at: it.at, row: it.row.clone() });
            }
        }
        let owner = PublicKey([1; 32]);
        let asset = self.blocks[0].committed[0].asset;
        let lists = [
            UnspentList::Owner(owner),
            UnspentList::Asset(asset),
            UnspentList::Holding(owner, asset),
        ];
        for (list, newest_first) in lists.into_iter().flat_map(|it| [(it, false), (it, true)]) {
            let mut expected = unspent.clone();
            expected.retain(|it| list.has(&it.row.asset, &it.row.owners));
            if newest_first {
                expected.reverse();
            }
            let all = UnspentRange { newest_first, ..UnspentRange::first(list, as_of, usize::MAX) };
            let found = all.read_all(|it| index.unspent_outputs(&UnspentRange { most: 11, ..*it }));
            assert_eq!(found.unwrap(), expected, "{list:?} at {as_of}");
            assert!(
                index.unspent_count(list, as_of).unwrap().is_none_or(|it| it == expected.len())
            );
        }
    }

    /// Adds a block in which each payment spends the change of the one before. The first of all creates the asset.
    fn pay(&mut self, index: &Index, payments: u32) {
        let mut rows = Rows { height: Height(self.blocks.len() as u64 + 1), ..Rows::default() };
        for at in 0..payments {
            let id = self.id();
            let change = self.unspent.pop();
            let asset = change.as_ref().map_or(id, |it| it.1.asset);
            rows.spent.extend(change.map(|it| (it.0, id)));
            rows.committed.push(Committed { id, index: at, asset });
            for (output, owner) in (0..).zip([SHOP, PAYER]) {
                let condition = Fingerprint::of_key(&owner);
                let row = OutputRow { asset, amount: 1, condition, owners: [owner].into() };
                let made = OutputReference { transaction: id, index: output };
                self.unspent.push((made, row.clone()));
                rows.created.push(Created { at: made, index: at, row });
            }
        }
        self.push(index, rows);
    }
}

/// Does what the thread of the index does.
pub(super) fn advance(index: &Index) {
    index.advance_lists().unwrap();
    while index.unspent.has_work() && !index.lists_need_saving() {
        index.advance_lists().unwrap();
    }
}

fn save(index: &Index) {
    advance(index);
    let unsaved = index.copy_lists();
    index.flush().unwrap();
    index.save_lists(&unsaved).unwrap();
    index.merge_lists(writing::MergeBelow::ANY_SIZE, &|_| true).unwrap();
}

/// The number of outputs in the first page of a list, and of the rows that were read for it.
fn page(index: &Index, list: UnspentList) -> (usize, usize) {
    index.row_reads.store(0, Relaxed);
    let range = UnspentRange::first(list, index.height(), 10);
    let outputs = range.read_all(|it| index.unspent_outputs(it)).unwrap();
    (outputs.len(), index.row_reads.load(Relaxed))
}

fn files_of_lists(index: &Index) -> Vec<PathBuf> {
    files_below(&index.directory.path.join("unspent")).into_iter().collect()
}

#[test]
fn a_page_reads_the_same_rows_after_ten_times_the_payments_also_after_a_start() {
    for payments in [20, 200] {
        let scratch = Scratch::in_memory();
        let mut model = Model::default();
        let mut index = Index::create(&index_directory(&scratch)).unwrap();
        for round in 0..6 {
            model.pay(&index, payments);
            if round == 5 {
                save(&index);
                index = reopen(&index.directory);
            } else if round > 0 {
                save(&index);
            } else {
                advance(&index);
            }
            let asset = model.blocks[0].committed[0].asset;
            assert_eq!(page(&index, UnspentList::Holding(PAYER, asset)), (1, 1));
            assert_eq!(page(&index, UnspentList::Owner(PAYER)), (1, 1));
            assert_eq!(page(&index, UnspentList::Holding(SHOP, asset)), (10, 10));
            assert_eq!(page(&index, UnspentList::Asset(asset)), (10, 10));
            let count = index.unspent_count(UnspentList::Owner(SHOP), index.height());
            assert_eq!(count.unwrap(), Some(model.blocks.len() * payments as usize));
        }
        assert!(files_of_lists(&index).len() <= 1 + 3, "runs are merged, and then removed");
        // The read adds the block itself: its row, and the one that it spends from.
        model.pay(&index, 1);
        assert_eq!(page(&index, UnspentList::Owner(PAYER)), (1, 3));
    }
}

#[test]
fn lists_are_exact_at_every_height_across_saves_and_starts() {
    for beginnings in [0, 3] {
        let scratch = Scratch::in_memory();
        let mut model = Model { beginnings, ..Model::default() };
        let mut index = Index::create(&index_directory(&scratch)).unwrap();
        for round in 1..=16 {
            model.add(&index, (1, if beginnings == 0 { 25 } else { 3 }), 2);
            match round % 8 {
                2 | 3 | 5 => save(&index),
                // The lists on the disk are two blocks behind.
                7 => {
                    index.flush().unwrap();
                    index = reopen(&index.directory);
                }
                _ => {}
            }
            for back in [0, 1, round / 2] {
                model.check_unspent(&index, Height(round - back));
            }
        }
    }
}

#[test]
fn lists_that_are_missing_or_damaged_are_built_again_and_answers_stay_exact() {
    let scratch = Scratch::in_memory();
    let mut model = Model::default();
    let index = Index::create(&index_directory(&scratch)).unwrap();
    model.pay(&index, 40);
    model.add(&index, (2, 9), 2);
    save(&index);
    let files = files_of_lists(&index).into_iter();
    for (file, is_lost) in files.flat_map(|it| [(it.clone(), false), (it, true)]) {
        let copy = Scratch::copy_of(&scratch.0);
        let file = copy.0.join(file.strip_prefix(&scratch.0).unwrap());
        let mut bytes = fs::read(&file).unwrap();
        // Each page of a run is damaged, and not its footer.
        (9..(bytes.len() / 1024 * 1024).max(10)).step_by(256).for_each(|at| bytes[at] ^= 1);
        if is_lost { fs::remove_file(&file) } else { fs::write(&file, bytes) }.unwrap();
        let index = reopen(&index_directory(&copy));
        model.check_unspent(&index, Height(2));
        advance(&index);
        model.check_unspent(&index, Height(2));
        let (outputs, rows) = page(&index, UnspentList::Owner(PAYER));
        assert_eq!(rows, outputs, "{file:?}");
    }
}

#[test]
fn lists_that_are_ahead_of_their_index_are_not_used() {
    let scratch = Scratch::in_memory();
    let mut model = Model::default();
    let index = Index::create(&index_directory(&scratch)).unwrap();
    model.add(&index, (2, 5), 2);
    index.flush().unwrap();
    let unspent = model.unspent.clone();
    model.add(&index, (2, 5), 2);
    advance(&index);
    index.save_lists(&index.copy_lists()).unwrap();
    let index = reopen(&index.directory);
    (model.unspent, _) = (unspent, model.blocks.pop());
    model.add(&index, (1, 7), 2);
    model.check(&index);
}

#[test]
fn a_build_continues_after_a_start() {
    let scratch = Scratch::in_memory();
    let mut model = Model::default();
    let mut index = Index::create(&index_directory(&scratch)).unwrap();
    model.add(&index, (4, 60), 2);
    // Each step scans a quarter, and each start follows one step.
    for _ in 0..4 {
        assert_eq!(index.unspent_count(UnspentList::Owner(SHOP), Height(1)).unwrap(), None);
        index.advance_lists().unwrap();
        let unsaved = index.copy_lists();
        index.flush().unwrap();
        index.save_lists(&unsaved).unwrap();
        index = reopen(&index.directory);
    }
    assert_eq!(index.unspent_count(UnspentList::Owner(SHOP), Height(1)).unwrap(), Some(0));
    model.check(&index);
}
