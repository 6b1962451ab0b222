use std::{
    env, fs,
    path::PathBuf,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use cairn_base::clock::random;
use cairn_client::{Decimals, PublicKey, TransactionId, api::accounts::Amounts};
use sha2::{Digest, Sha256};

use super::{
    blocks::Tip,
    cursor::{Cursor, Position, short},
    home::Home,
    index::{Account, Facet, Index},
    rows::Row,
    view::{Selection, View},
};
use crate::directory::Scope;

/// An index in which each block has its height as its time.
struct World {
    index: Arc<Index>,
    place: PathBuf,
}

impl World {
    fn new() -> Self {
        let place = env::temp_dir().join(hex::encode(random::<8>()));
        let index = Index::create(&Home::new(None, place.clone()), 1).unwrap();
        Self { index: Arc::new(index), place }
    }

    /// Adds an account with a movement in each of these blocks, whose reference is that height, and its asset the
    /// remainder of that by 100.
    fn add(&self, name: &str, named: u64, blocks: &[(u8, u64)]) {
        let prefixes = name.match_indices(':').map(|(at, _)| &name[..=at]);
        let scopes = [name, ""].into_iter().chain(prefixes).map(scope_of).collect();
        let account = Account { key: PublicKey(hash(name)), named, scopes };
        for &(shard, height) in blocks {
            let row = Row {
                account: account.key,
                named,
                transaction: transaction(height),
                asset: transaction(height % 100),
                height,
                kind: "sent".to_owned(),
                decimals: Decimals(0),
                net: Amounts::default(),
                counterparties: Vec::new(),
                refund_of: None,
                origins: Vec::new(),
                reference: Some(self.index.facet(Facet::Reference(&height.to_string()))),
                is_sealed: false,
            };
            let position =
                Position { time_ms: height, index: 0, account: short(&account.key), part: 0 };
            self.index.add_row(&account, shard, position, &row).unwrap();
        }
        self.index.add_account(&account).unwrap();
    }

    fn view(&self, heights: [u64; 2]) -> View {
        let tips = heights.map(|height| Tip { height, time_ms: height, ..Tip::default() });
        View { index: Arc::clone(&self.index), tips: tips.to_vec() }
    }
}

impl Drop for World {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.place);
    }
}

fn hash(text: &str) -> [u8; 32] {
    Sha256::digest(text).into()
}

fn transaction(height: u64) -> TransactionId {
    TransactionId(hash(&height.to_string()))
}

fn scope_of(text: &str) -> Scope {
    Scope::of_account(&PublicKey(hash(text)))
}

fn of<'a>(scope: &str, facet: Facet<'a>) -> Selection<'a> {
    let scopes = vec![scope_of(scope)];
    Selection { scopes, facet, asset: None, counterparty: None, since_ms: 0, until_ms: u64::MAX }
}

/// The heights of a page. The cursor goes through its text.
fn page(view: &View, selection: &Selection<'_>, cursor: &mut Cursor, most: usize) -> Vec<u64> {
    let mut heights = Vec::new();
    let mut take = |found: super::Found| {
        let has_room = heights.len() < most;
        heights.extend(has_room.then_some(found.row.height));
        Ok(has_room)
    };
    view.walk(selection, cursor, &mut take).unwrap();
    *cursor = cursor.to_string().parse().unwrap();
    heights
}

#[test]
fn a_page_reads_as_many_keys_with_100_accounts_as_with_100_000() {
    let world = World::new();
    let mut costs = Vec::new();
    for accounts in [0..100, 100..100_000] {
        let last = accounts.end;
        for number in accounts {
            // Few have movements, which keeps the test short.
            let blocks = [(0, number + 1)];
            let has_movement = number < 100 || number % 20 == 0;
            world.add(&format!("customers:{number}"), number + 1, &blocks[..has_movement.into()]);
        }
        let view = world.view([last, 0]);
        let cost = |selection: Selection<'_>, mut cursor: Cursor| {
            let before = world.index.reads.load(Relaxed);
            let rows = page(&view, &selection, &mut cursor, 10).len();
            (rows, world.index.reads.load(Relaxed) - before)
        };
        costs.push([
            cost(of("", Facet::All), view.start()),
            cost(Selection { since_ms: 50, ..of("customers:", Facet::All) }, view.start()),
            cost(of("customers:7", Facet::All), view.start()),
            cost(of("", Facet::Reference("81")), view.start()),
            cost(of("", Facet::All), view.resume("now", &[], false).unwrap().0),
        ]);
    }
    assert_eq!(costs, [[(10, 22), (10, 22), (1, 2), (1, 2), (0, 0)]; 2]);
}

#[test]
fn pages_of_any_size_have_the_earlier_movements_of_a_late_name_once() {
    for size in 1..=4 {
        let (world, all) = (World::new(), of("a:", Facet::All));
        world.add("a:early", 1, &[(0, 2), (1, 3), (0, 8), (1, 21)]);
        world.add("a:late", 11, &[(0, 4), (1, 5), (1, 9), (0, 12)]);
        world.add("a:later", 12, &[(1, 6), (0, 7)]);
        world.add("b:late", 11, &[(0, 1)]);
        let mut cursor = world.view([10, 6]).start();
        let mut seen = Vec::new();
        for tips in [[10, 6], [11, 9]].into_iter().chain([[30, 30]; 10]) {
            seen.extend(page(&world.view(tips), &all, &mut cursor, size));
        }
        seen.sort_unstable();
        assert_eq!(seen, [2, 3, 4, 5, 6, 7, 8, 9, 12, 21], "{size}");
    }
}

#[test]
fn an_erasure_removes_a_reference() {
    let world = World::new();
    world.add("ann", 1, &[(0, 2), (1, 3)]);
    world.add("bob", 1, &[(0, 2), (0, 4)]);
    let view = world.view([9, 9]);
    let listed = |scope, facet| page(&view, &of(scope, facet), &mut view.start(), 9);
    assert_eq!(listed("", Facet::Reference("2")), [2, 2]);

    world.index.erase(transaction(2)).unwrap();
    assert_eq!(
        [listed("", Facet::Reference("2")), listed("ann", Facet::All)],
        [vec![], vec![2, 3]]
    );
}

#[test]
fn pages_of_sums_have_each_row_once_and_cost_no_more_for_being_many() {
    let world = World::new();
    for (at, name) in (0..).zip(["ann", "bob", "cyd"]) {
        let heights = (1..=3000).filter(|height| height % 3 == at);
        world.add(name, 1, &Vec::from_iter(heights.map(|it| (u8::from(it % 7 == 0), it))));
    }
    let (view, all) = (world.view([3000, 3000]), Selection { since_ms: 51, ..of("", Facet::All) });
    for limit in [1, 7, 100] {
        let before = world.index.reads.load(Relaxed);
        let (mut cursor, mut groups, mut has_ended) = (view.start(), Vec::new(), false);
        while !has_ended {
            let mut page = vec![Vec::new(); limit];
            let mut visit = |place: Option<usize>, row: Row| {
                place.into_iter().for_each(|place| page[place].push(row.height));
                Ok(())
            };
            has_ended = view.walk_groups(&all, &mut cursor, limit, &mut visit).unwrap();
            groups.extend(page.into_iter().filter(|heights| !heights.is_empty()));
        }
        let expected = (51..151).map(|first| Vec::from_iter((first..=3000).step_by(100)));
        assert_eq!(groups, Vec::<Vec<u64>>::from_iter(expected), "{limit}");
        assert!(world.index.reads.load(Relaxed) - before < 5 * 3000, "{limit}");
    }
}
