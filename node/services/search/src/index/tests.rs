//! Compares the index with a scan of the blocks, over random ledgers. Also tests an index that is
//! lost, damaged, or belongs to another chain.

mod costs;
mod erasure;
mod figures;
mod labels;
mod paged;
#[cfg(target_os = "linux")]
mod priority;
mod start;

use std::{collections::BTreeSet, fs, os::unix::fs::PermissionsExt, path::PathBuf, time::Duration};

use cairn_ledger::{
    ids::{OutputReference, TransactionId},
    json::Strictness,
    transaction::{
        self,
        build::{self, Share, Spend},
    },
};
use cairn_testing::Scratch;
use proptest::{collection::vec, prelude::*};

use super::*;
use crate::{Collection, Filter, PageToken, Path, Rows, Search, SearchError, Selection, SortBy};
use cairn_store::testing::{Federation, key};
use cairn_store::{
    DamagedBlocks, Maintenance, Snapshots, Store, embedded::Embedded, memory::MemoryStore,
    snapshot_parts,
};

/// A request of a client.
#[derive(Clone, Debug)]
enum Step {
    Create {
        issuer: u32,
        data: String,
        metadata: String,
        shares: Vec<u32>,
    },
    /// Spends one of the unspent outputs.
    Transfer {
        which: usize,
        metadata: String,
        to: u32,
    },
}

struct Ledger {
    federation: Federation,
    store: Arc<dyn Store>,
    /// Asset, output, owner, amount.
    unspent: Vec<(TransactionId, OutputReference, u32, u64)>,
    assets: Vec<TransactionId>,
}

impl Ledger {
    fn new() -> Self {
        Self::of(Federation::new(1))
    }

    /// Its protocol allows names with dots.
    fn newest() -> Self {
        Self::of(Federation::newest(1))
    }

    fn of(federation: Federation) -> Self {
        let store = Arc::new(MemoryStore::new(&federation.genesis));
        Self { federation, store, unspent: Vec::new(), assets: Vec::new() }
    }

    fn commit(&mut self, steps: &[Step]) {
        let bytes: Vec<_> = steps.iter().filter_map(|step| self.take(step)).collect();
        self.federation.commit(&*self.store, &bytes);
    }

    fn take(&mut self, step: &Step) -> Option<Arc<[u8]>> {
        let owner = |seed: &u32| key(*seed).public();
        let (bytes, made) = match step {
            Step::Create { issuer, data, metadata, shares } => {
                let outputs: Vec<_> =
                    shares.iter().map(|to| Share::to(owner(to), u64::from(*to) + 1)).collect();
                let bytes = build::create(data, metadata, &outputs, &key(*issuer)).unwrap();
                let made: Vec<_> = shares.iter().map(|to| (*to, u64::from(*to) + 1)).collect();
                (bytes, made)
            }
            Step::Transfer { which, metadata, to } => {
                if self.unspent.is_empty() {
                    return None;
                }
                let at = which % self.unspent.len();
                let (asset, output, from, amount) = self.unspent.remove(at);
                let spend = Spend::of(owner(&from), output);
                let share = Share::to(owner(to), amount);
                let signer = key(from);
                let bytes = build::transfer(asset, metadata, &[spend], &[share], &[&signer]);
                (bytes.unwrap(), vec![(*to, amount)])
            }
        };
        let bytes: Arc<[u8]> = bytes.into();
        let parsed = transaction::parse(Arc::clone(&bytes), Strictness::Strict).ok()?;
        // The data must be unique, because equal data would give the same transaction.
        if parsed.asset() == parsed.id() {
            if self.assets.contains(&parsed.id()) {
                return None;
            }
            self.assets.push(parsed.id());
        }
        for (index, (to, amount)) in (0..).zip(made) {
            let output = OutputReference { transaction: parsed.id(), index };
            self.unspent.push((parsed.asset(), output, to, amount));
        }
        Some(bytes)
    }

    fn tip(&self) -> Height {
        self.store.tip().height
    }

    fn search(&self, scratch: &Scratch) -> Search {
        self.search_with(scratch, SWIFT)
    }

    fn search_with(&self, scratch: &Scratch, options: Options) -> Search {
        let store: Arc<dyn StoreReader> = self.store.clone();
        let index = Index::open(
            &scratch.0,
            Arc::clone(&store),
            Arc::default(),
            options,
            Findings::ignored(),
        )
        .unwrap();
        Search { store, index: Some(index), off: None }
    }
}

const SWIFT: Options = Options {
    batch_documents: 3,
    batch_bytes: 1 << 20,
    awaited_interval: Duration::ZERO,
    awaited_interval_max: Duration::ZERO,
    idle_interval: Duration::ZERO,
    retry_pause: Duration::from_millis(10),
    finish_merges: true,
    // On a busy machine the index would hardly get any time.
    nice: 0,
    first_check: Check::WhenRead,
};

fn eventually(what: &str, holds: impl Fn() -> bool) {
    for _ in 0..12_000 {
        if holds() {
            return;
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    panic!("not within a minute: {what}");
}

fn wait(search: &Search, height: Height) {
    wait_for(search, height, Duration::from_secs(60));
}

fn wait_for(search: &Search, height: Height, timeout: Duration) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    let reached = runtime.block_on(search.reaches(height, timeout));
    assert!(reached, "the index is at {:?}, not {height}", search.height());
    eventually("searches are answered", || search.height().is_ok());
}

/// All pages of a selection, with their page tokens.
fn pages(search: &Search, selection: &Selection) -> Vec<(Vec<crate::Row>, Option<PageToken>)> {
    let mut found = Vec::new();
    let mut selection = selection.clone();
    loop {
        let page = search.select(&selection).unwrap().found;
        selection.after = page.next.clone();
        let rows = page.rows.into_iter().map(|row| crate::Row { body: None, ..row });
        found.push((rows.collect(), page.next));
        if selection.after.is_none() || found.len() > 100 {
            return found;
        }
    }
}

fn everything() -> Selection {
    Selection { most: 1000, ..Selection::all(Rows::Assets, Height(u64::MAX)) }
}

fn scalar() -> impl Strategy<Value = String> {
    prop_oneof![
        4 => (-3..12_i64).prop_map(|number| number.to_string()),
        1 => Just("1.5".to_owned()),
        1 => Just("1e2".to_owned()),
        2 => r#""2027-01-0[45](T1[0-3]:00:00(Z|[+-]02:00))?""#,
        2 => "-?3401234500000000(17|24|31|99)",
        1 => Just("null".to_owned()),
        1 => any::<bool>().prop_map(|value| value.to_string()),
        4 => "(cars|car|Café|run|the|blue-green|red run|haus|Häuser|z{250,300}y|東京都|京都と東京|)"
            .prop_map(|text| serde_json::Value::from(text).to_string()),
    ]
}

fn object() -> impl Strategy<Value = String> {
    let value = prop_oneof![
        6 => scalar(),
        1 => vec(scalar(), 0..3).prop_map(|all| format!("[{}]", all.join(","))),
        1 => scalar().prop_map(|inner| format!("{{\"c\":{inner}}}")),
        1 => (scalar(), scalar()).prop_map(|(a, b)| format!("[{{\"c\":{a}}},[{b}]]")),
    ];
    let members = vec(("[abc]|[abc]|[ab]\\.c(\\.c)?", value), 0..4);
    (members, proptest::option::weighted(0.1, "(de|none|en)")).prop_map(|(members, language)| {
        // Each key may occur only once.
        let members: std::collections::BTreeMap<_, _> = members.into_iter().collect();
        let members = members.into_iter().map(|(key, value)| format!("\"{key}\":{value}"));
        let language = language.map(|name| format!("\"language\":\"{name}\""));
        format!("{{{}}}", members.chain(language).collect::<Vec<_>>().join(","))
    })
}

fn step() -> impl Strategy<Value = Step> {
    let metadata = || prop_oneof![3 => object(), 1 => Just("null".to_owned())];
    prop_oneof![
        3 => (0..3_u32, object(), metadata(), vec(0..3_u32, 1..3)).prop_map(
            |(issuer, data, metadata, shares)| Step::Create { issuer, data, metadata, shares }
        ),
        2 => (any::<usize>(), metadata(), 0..3_u32)
            .prop_map(|(which, metadata, to)| Step::Transfer { which, metadata, to }),
    ]
}

fn path() -> impl Strategy<Value = String> {
    "(asset|metadata)\\.[abc](\\.c)?|asset|metadata"
}

fn filter() -> impl Strategy<Value = String> {
    let literal = scalar();
    let leaf =
        (path(), "(=|!=|<|<=|>|>=|\\^=|exists)", literal).prop_map(|(path, operator, value)| {
            if operator == "exists" {
                return format!("exists {path}");
            }
            let text = format!("{path} {operator} {value}");
            if Filter::parse(&text).is_ok() { text } else { format!("{path} = {value}") }
        });
    // Two bounds on one path, which are combined where that gives the same result.
    let both_ends = (path(), -3..12_i64, 0..6_i64)
        .prop_map(|(path, low, width)| format!("({path} >= {low} and {path} < {})", low + width));
    let leaf = prop_oneof![5 => leaf, 1 => both_ends];
    leaf.prop_recursive(3, 8, 3, |inner| {
        prop_oneof![
            (inner.clone(), inner.clone()).prop_map(|(a, b)| format!("({a} and {b})")),
            (inner.clone(), inner.clone()).prop_map(|(a, b)| format!("({a} or {b})")),
            inner.prop_map(|a| format!("not ({a})")),
        ]
    })
}

#[derive(Clone, Debug)]
struct Asked {
    assets: bool,
    filter: Option<String>,
    sort: Option<String>,
    descending: bool,
    owner: Option<u32>,
    asset: Option<usize>,
    spent: Option<bool>,
    as_of: Option<u64>,
    most: usize,
}

fn asked() -> impl Strategy<Value = Asked> {
    use proptest::option::weighted;
    let rows = (any::<bool>(), weighted(0.8, filter()), weighted(0.6, path()), any::<bool>());
    let outputs =
        (weighted(0.2, 0..3_u32), weighted(0.2, any::<usize>()), weighted(0.5, any::<bool>()));
    (rows, outputs, weighted(0.3, 0..8_u64), 1..6_usize).prop_map(
        |((assets, filter, sort, descending), (owner, asset, spent), as_of, most)| Asked {
            assets,
            filter,
            sort,
            descending,
            owner: owner.filter(|_| !assets),
            asset: asset.filter(|_| !assets),
            spent: spent.filter(|_| !assets),
            as_of,
            most,
        },
    )
}

impl Asked {
    fn selection(&self, ledger: &Ledger) -> Selection {
        let asset = self.asset.filter(|_| !ledger.assets.is_empty());
        let sort = self.sort.as_ref().map(|path| SortBy::Field(Path::parse(path).unwrap()));
        Selection {
            rows: if self.assets { Rows::Assets } else { Rows::Outputs },
            filter: self.filter.as_ref().map(|text| Filter::parse(text).unwrap()),
            owner: self.owner.map(|seed| key(seed).public()),
            asset: asset.map(|at| ledger.assets[at % ledger.assets.len()]),
            spent: self.spent,
            sort: sort.unwrap_or_default(),
            descending: self.descending,
            as_of: self.as_of.map_or(ledger.tip(), Height).min(ledger.tip()),
            most: self.most,
            ..everything()
        }
    }
}

/// What happens to the index before a block.
#[derive(Clone, Copy, Debug)]
enum Before {
    Nothing,
    Reopen,
    Lose,
}

fn block() -> impl Strategy<Value = (Before, Vec<Step>)> {
    let before = prop_oneof![
        6 => Just(Before::Nothing), 1 => Just(Before::Reopen), 1 => Just(Before::Lose)
    ];
    (before, vec(step(), 0..8))
}

const WORDS: &str = "(car|cars|cafe|running|the|blue|-red|-\"red run\"|\"red run\"|\"un\"|haus|zzz|東京|-京都|東京都|都| |-){1,4}";

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    #[test]
    fn the_index_answers_as_a_look_through_the_blocks_does(
        blocks in vec(block(), 1..10),
        asked in vec(asked(), 30),
        words in vec(WORDS, 10),
    ) {
        let mut ledger = Ledger::newest();
        let mut scratch = Scratch::absent();
        let mut search = ledger.search(&scratch);
        for (before, steps) in &blocks {
            match before {
                Before::Nothing => {}
                Before::Reopen => {
                    drop(search);
                    search = ledger.search(&scratch);
                }
                Before::Lose => {
                    drop(search);
                    scratch = Scratch::absent();
                    search = ledger.search(&scratch);
                }
            }
            ledger.commit(steps);
        }
        wait(&search, ledger.tip());
        let naive = Search::without_index(ledger.store.clone());
        for asked in &asked {
            let selection = asked.selection(&ledger);
            prop_assert_eq!(pages(&search, &selection), pages(&naive, &selection), "{:?}", asked);
            let heights = Height(asked.most as u64 - 1)..=Height(7);
            let dated = Selection { rows: Rows::Transactions, heights, spent: None, ..selection };
            prop_assert_eq!(search.count(&dated).unwrap(), naive.count(&dated).unwrap(), "{:?}", asked);
        }
        let id = ledger.assets.first().map(ToString::to_string);
        for words in words.iter().chain(&id) {
            for collection in [Collection::Assets, Collection::Metadata] {
                for most in [1000, 3] {
                    let found = search.text(collection, words, most).unwrap();
                    prop_assert_eq!(found, naive.text(collection, words, most).unwrap(), "{}", words);
                }
            }
        }
    }
}

fn numbered(number: u64) -> Step {
    let data = format!("{{\"n\":{},\"word\":\"number{number}\"}}", number % 7);
    Step::Create { issuer: 1, data, metadata: "null".to_owned(), shares: vec![1] }
}

/// A ledger with this number of blocks, with two assets each.
fn numbers(blocks: u64) -> Ledger {
    let mut ledger = Ledger::new();
    for block in 0..blocks {
        ledger.commit(&[numbered(2 * block), numbered(2 * block + 1)]);
    }
    ledger
}

#[test]
fn pages_neither_repeat_nor_skip_a_row_while_blocks_arrive() {
    let mut ledger = numbers(20);
    let scratch = Scratch::absent();
    let search = ledger.search(&scratch);
    wait(&search, ledger.tip());
    let sort = SortBy::Field(Path::parse("asset.n").unwrap());
    let all = Selection { sort, as_of: ledger.tip(), ..everything() };
    let expected = search.select(&all).unwrap().found.rows;
    assert_eq!(expected.len(), 40);
    let mut selection = Selection { most: 7, ..all };
    let mut rows = Vec::new();
    for number in 100.. {
        let page = search.select(&selection).unwrap().found;
        rows.extend(page.rows);
        let Some(next) = page.next else { break };
        selection.after = Some(next);
        ledger.commit(&[numbered(number)]);
        wait(&search, ledger.tip());
    }
    assert_eq!(rows, expected);
}

#[test]
fn a_page_ends_early_rather_than_reading_all_outputs_of_an_owner() {
    let mut ledger = Ledger::new();
    let shares = vec![1; 30];
    for number in 0..20 {
        let data = format!("{{\"n\":{number}}}");
        let metadata = "null".to_owned();
        let shares = shares.clone();
        ledger.commit(&[Step::Create { issuer: 1, data, metadata, shares }]);
    }
    let scratch = Scratch::absent();
    let search = ledger.search(&scratch);
    let owner = Some(key(1).public());
    for descending in [false, true] {
        let none =
            Selection { rows: Rows::Outputs, owner, spent: Some(true), descending, ..everything() };
        let found = pages(&search, &none);
        assert!(found.len() == 2 && found.iter().all(|(rows, _)| rows.is_empty()), "{found:?}");
        let all = Selection { spent: Some(false), most: 1000, ..none };
        let rows: usize = pages(&search, &all).iter().map(|(rows, _)| rows.len()).sum();
        assert_eq!(rows, 600);
    }
}

#[test]
fn a_page_of_a_long_list_reads_as_much_as_one_of_a_short_list() {
    let read = |transfers: usize| {
        let mut ledger = numbers(0);
        ledger.commit(&[numbered(0)]);
        let transfer = Step::Transfer { which: 0, metadata: "null".to_owned(), to: 1 };
        (0..transfers).for_each(|_| ledger.commit(std::slice::from_ref(&transfer)));
        let scratch = Scratch::absent();
        let search = ledger.search(&scratch);
        let owner = Some(key(1).public());
        let asset = Some(ledger.assets[0]);
        [(owner, None), (None, asset), (owner, asset)].map(|(owner, asset)| {
            let first = Selection { rows: Rows::Outputs, owner, asset, most: 5, ..everything() };
            let after = search.select(&first).unwrap().found.next;
            let second = search.select(&Selection { after, ..first }).unwrap().found;
            assert_eq!(second.rows.len(), 5);
            second.explanation
        })
    };
    assert_eq!(read(20), read(200));
}

#[test]
fn two_values_of_a_document_may_each_be_within_one_of_two_ranges() {
    let mut ledger = Ledger::new();
    let scratch = Scratch::absent();
    // Enough documents for a column.
    for number in 0..8 {
        let data = format!("{{\"n\":[0,{}],\"one\":{number}}}", 100 + number);
        let shares = vec![1];
        ledger.commit(&[Step::Create { issuer: 1, data, metadata: "null".to_owned(), shares }]);
    }
    let search = ledger.search(&scratch);
    wait(&search, ledger.tip());
    let found = |filter: &str| {
        let filter = Some(Filter::parse(filter).unwrap());
        search.select(&Selection { filter, ..everything() }).unwrap().found.rows.len()
    };
    assert_eq!(found("asset.n >= 40 and asset.n < 60"), 8);
    assert_eq!(found("asset.one >= 2 and asset.one < 5"), 3);
    assert_eq!(found("asset.one > 5 and asset.one < 5"), 0);
}

#[test]
fn long_words_that_begin_alike_are_told_apart() {
    let mut ledger = Ledger::new();
    let scratch = Scratch::absent();
    let word = |end: char| format!("{}{end}", "a1".repeat(40));
    for end in ['b', 'c'] {
        let data = format!("{{\"text\":\"cake {}\"}}", word(end));
        let shares = vec![1];
        ledger.commit(&[Step::Create { issuer: 1, data, metadata: "null".to_owned(), shares }]);
    }
    let search = ledger.search(&scratch);
    wait(&search, ledger.tip());
    let found =
        |words: &str| search.text(Collection::Assets, words, 10).unwrap().found.places.len();
    assert_eq!([found("cake"), found(&word('b')), found(&word('d'))], [2, 1, 0]);
    assert_eq!(found(&format!("cake -{}", word('c'))), 1);
    assert_eq!(found(&format!("cake -{}", word('d'))), 2);
}

#[test]
fn a_cursor_of_another_order_is_refused() {
    let ledger = numbers(2);
    let scratch = Scratch::absent();
    let search = ledger.search(&scratch);
    wait(&search, ledger.tip());
    let sort = SortBy::Field(Path::parse("asset.n").unwrap());
    let by_field = Selection { sort, most: 1, ..everything() };
    let page_token = search.select(&by_field).unwrap().found.next;
    for after in [page_token, Some(PageToken(Vec::new())), Some(PageToken(vec![9; 17]))] {
        let selection = Selection { after, ..everything() };
        assert!(matches!(search.select(&selection), Err(SearchError::PageToken)));
    }
}

#[test]
fn an_explained_page_names_its_index() {
    let ledger = numbers(10);
    let scratch = Scratch::absent();
    let search = ledger.search(&scratch);
    wait(&search, ledger.tip());
    let explain = |selection: Selection| search.select(&selection).unwrap().found.explanation;
    assert_eq!(explain(everything()).index, "chain");
    let filter = Filter::parse("asset.n = 3 and asset.n < 5").unwrap();
    let fields = explain(Selection { filter: Some(filter), ..everything() });
    assert_eq!(fields.index, "fields");
    assert_eq!(fields.steps[0], "asset.n equals: 3 documents, by terms");
    assert_eq!(fields.steps[1], "asset.n within a range: by its column, 3 documents must be read",);
    assert_eq!(fields.examined, 3);
    let owner = Some(key(1).public());
    let outputs = Selection { rows: Rows::Outputs, owner, ..everything() };
    assert_eq!(explain(outputs.clone()).index, "owners");
    let asset = Selection { owner: None, asset: Some(ledger.assets[0]), ..outputs };
    assert_eq!(explain(asset).index, "assets");
}

/// Checks that searches find everything in a ledger of numbers.
fn assert_whole(ledger: &Ledger, search: &Search) {
    wait(search, ledger.tip());
    assert_eq!(search.height().unwrap(), ledger.tip());
    let found = search.select(&everything()).unwrap().found;
    assert_eq!(found.rows.len(), ledger.assets.len());
    let last = format!("number{}", ledger.assets.len() - 1);
    assert_eq!(search.text(Collection::Assets, &last, 10).unwrap().found.places.len(), 1);
}

/// The files of an index with documents.
fn files(scratch: &Scratch) -> BTreeSet<PathBuf> {
    let files = fs::read_dir(&scratch.0).unwrap().map(|entry| entry.unwrap().path());
    files
        .filter(|path| path.extension().is_some_and(|kind| kind != "json" && kind != "lock"))
        .collect()
}

fn change_byte(path: &std::path::Path, at: usize) {
    let mut bytes = fs::read(path).unwrap();
    bytes[at] ^= 1;
    fs::write(path, bytes).unwrap();
}

#[test]
fn an_index_that_cannot_be_used_is_made_again() {
    let ledger = numbers(6);
    let largest = |scratch: &Scratch, ending: &str| {
        let files = files(scratch).into_iter();
        let files = files.filter(|path| path.to_string_lossy().ends_with(ending));
        files.max_by_key(|path| fs::metadata(path).unwrap().len()).unwrap()
    };
    type Harm<'a> = &'a dyn Fn(&Scratch);
    let harms: [(&str, Harm<'_>); 10] = [
        ("it is lost", &|scratch| fs::remove_dir_all(&scratch.0).unwrap()),
        ("a file is in its place", &|scratch| {
            fs::remove_dir_all(&scratch.0).unwrap();
            fs::write(&scratch.0, b"search").unwrap();
        }),
        ("its directory cannot be read", &|scratch| {
            fs::remove_file(scratch.0.join("meta.json")).unwrap();
            fs::set_permissions(&scratch.0, fs::Permissions::from_mode(0o0)).unwrap();
        }),
        ("its list of files is no JSON", &|scratch| {
            fs::write(scratch.0.join("meta.json"), b"{").unwrap();
        }),
        ("its list of files lacks documents", &|scratch| {
            let path = scratch.0.join("meta.json");
            let text = fs::read_to_string(&path).unwrap();
            let fewer = text.replacen("\"max_doc\": ", "\"max_doc\": 1", 1);
            assert_ne!(text, fewer);
            fs::write(path, fewer).unwrap();
        }),
        ("the other list of files is no JSON", &|scratch| {
            fs::write(scratch.0.join(".managed.json"), b"[").unwrap();
        }),
        ("a file is empty", &|scratch| fs::write(largest(scratch, ".fast"), b"").unwrap()),
        ("a file is cut to half", &|scratch| {
            let path = largest(scratch, ".idx");
            let bytes = fs::read(&path).unwrap();
            fs::write(path, &bytes[..bytes.len() / 2]).unwrap();
        }),
        ("a file is missing", &|scratch| fs::remove_file(largest(scratch, ".term")).unwrap()),
        ("a file is unreadable", &|scratch| {
            let path = largest(scratch, ".store");
            fs::remove_file(&path).unwrap();
            std::os::unix::fs::symlink(&path, &path).unwrap();
        }),
    ];
    for (what, harm) in harms {
        let scratch = Scratch::absent();
        let search = ledger.search(&scratch);
        assert_whole(&ledger, &search);
        drop(search);
        let before = files(&scratch);
        harm(&scratch);
        assert_whole(&ledger, &ledger.search(&scratch));
        assert!(files(&scratch).is_disjoint(&before), "{what}: it was not made again");
    }
}

#[test]
fn one_changed_byte_anywhere_in_an_index_is_found() {
    let ledger = numbers(12);
    let scratch = Scratch::absent();
    assert_whole(&ledger, &ledger.search(&scratch));
    let note = scratch.0.join("README");
    fs::write(&note, b"of somebody else").unwrap();
    let kinds = [".fast", ".fieldnorm", ".idx", ".pos", ".store", ".term"];
    for (number, kind) in kinds.into_iter().cycle().take(3 * kinds.len()).enumerate() {
        let before = files(&scratch);
        let file = before.iter().rfind(|path| path.to_string_lossy().ends_with(kind)).unwrap();
        let length = usize::try_from(fs::metadata(file).unwrap().len()).unwrap();
        // The beginning, the middle and the end.
        change_byte(file, (length - 1) * (number / kinds.len()) / 2);
        let search = ledger.search(&scratch);
        assert_whole(&ledger, &search);
        drop(search);
        assert!(files(&scratch).is_disjoint(&before), "{}", file.display());
    }
    assert!(note.exists(), "only files of the index are removed");
}

#[test]
fn an_index_that_a_search_cannot_read_is_made_again() {
    // So few commits start no merge, which would delete files meanwhile.
    let ledger = numbers(3);
    let scratch = Scratch::absent();
    let search = ledger.search(&scratch);
    assert_whole(&ledger, &search);
    let before = files(&scratch);
    for path in &before {
        // In place, because the files are open.
        let length = usize::try_from(fs::metadata(path).unwrap().len()).unwrap();
        let file = fs::File::options().write(true).open(path).unwrap();
        std::os::unix::fs::FileExt::write_all_at(&file, &vec![0xff; length], 0).unwrap();
    }
    let filter = Some(Filter::parse("asset.n = 1").unwrap());
    let selection = Selection { filter, ..everything() };
    let error = search.select(&selection).unwrap_err();
    assert!(matches!(error, SearchError::Store(StoreError::Unreachable(_))), "{error}");
    eventually("it is made again", || {
        search.select(&selection).is_ok_and(|page| !page.found.rows.is_empty())
    });
    assert_whole(&ledger, &search);
    assert!(files(&scratch).is_disjoint(&before));
}

#[test]
fn a_merge_does_not_hide_a_damaged_file() {
    let mut ledger = numbers(1);
    let scratch = Scratch::absent();
    let store = Arc::clone(&ledger.store);
    let metrics = Arc::<Metrics>::default();
    let index =
        Index::open(&scratch.0, store.clone(), Arc::clone(&metrics), SWIFT, Findings::ignored());
    let search = Search { store, index: Some(index.unwrap()), off: None };
    assert_whole(&ledger, &search);
    // Any byte is a valid length of a field, so only the checksum shows this damage.
    let lengths = files(&scratch).into_iter().find(|it| it.extension().unwrap() == "fieldnorm");
    let file = fs::File::options().write(true).open(lengths.unwrap()).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&file, &[77], 0).unwrap();
    // Each commit adds a segment, and eight are merged.
    for number in 2..12 {
        ledger.commit(&[numbered(number)]);
        wait(&search, ledger.tip());
    }
    eventually("the damage is found", || metrics.search_repairs.get() == 1);
    assert_whole(&ledger, &search);
}

#[test]
fn an_index_that_is_removed_while_it_is_written_is_made_again() {
    let mut ledger = numbers(3);
    let scratch = Scratch::absent();
    let search = ledger.search(&scratch);
    assert_whole(&ledger, &search);
    fs::remove_dir_all(&scratch.0).unwrap();
    ledger.commit(&[numbered(6)]);
    assert_whole(&ledger, &search);
}

#[test]
fn the_index_waits_at_a_damaged_block_until_it_is_repaired() {
    let data = Scratch::absent();
    let scratch = Scratch::absent();
    let federation = Federation::new(4);
    let genesis = Arc::clone(&federation.genesis);
    let open = || -> Arc<dyn Store> {
        Arc::new(Embedded::open(&data.0, Arc::clone(&genesis), DamagedBlocks::Fetch).unwrap())
    };
    let store = open();
    let unspent = Vec::new();
    let assets = Vec::new();
    let mut ledger = Ledger { federation, store, unspent, assets };
    (0..6).for_each(|number| ledger.commit(&[numbered(number)]));
    let block = ledger.store.block(Height(4)).unwrap().unwrap();
    ledger.store.stop();
    // Closes the index, so that nothing stays in memory.
    ledger.store = Arc::new(MemoryStore::new(&genesis));
    let path = data.0.join("blocks/00000000.seg");
    let segment = fs::read(&path).unwrap();
    let mut sectors = (0..segment.len()).step_by(512);
    let record = sectors.rfind(|at| {
        segment[*at..].starts_with(b"CRNb") && segment[at + 8..at + 16] == 4_u64.to_be_bytes()
    });
    change_byte(&path, record.expect("it is stored") + 100);
    ledger.store = open();

    // It waits there, and does not fail and start again.
    let options = Options { retry_pause: Duration::from_secs(3600), ..SWIFT };
    let search = ledger.search_with(&scratch, options);
    eventually("it reads the blocks before", || search.read_height() == Some(Height(3)));
    eventually("it has noticed", || ledger.store.damaged() == [Height(4)]);
    assert!(matches!(search.height(), Err(StoreError::Unreachable(_))));
    ledger.store.repair(&block).unwrap();
    assert_whole(&ledger, &search);
}

#[test]
fn no_search_is_answered_while_the_blocks_before_a_snapshot_are_absent() {
    let directories = [(); 3].map(|()| Scratch::absent());
    let federation = Federation::new(4);
    let [source, joined] = [0, 1].map(|at| {
        let genesis = Arc::clone(&federation.genesis);
        Arc::new(Embedded::open(&directories[at].0, genesis, DamagedBlocks::Fetch).unwrap())
    });
    let store = source.clone();
    let unspent = Vec::new();
    let assets = Vec::new();
    let mut ledger = Ledger { federation, store, unspent, assets };
    (0..3).for_each(|number| ledger.commit(&[numbered(number)]));
    ledger.store = joined.clone();
    let search = ledger.search(&directories[2]);
    eventually("the empty ledger is searchable", || search.height().is_ok());

    let block = |height| source.block(Height(height)).unwrap().unwrap();
    let mut parts = snapshot_parts(&*source, Height(3)).map(Result::unwrap);
    joined.install(&block(3), source.tip().state_root, &mut parts).unwrap();
    eventually("searches fail", || search.height().is_err());
    (1..3).for_each(|height| joined.repair(&block(height)).unwrap());
    eventually("the query index is whole", || {
        joined.last_transaction_of(&ledger.assets[0]).is_ok()
    });
    assert_whole(&ledger, &search);
}

#[test]
fn an_index_of_another_chain_or_history_is_made_again() {
    let long = numbers(6);
    let scratch = Scratch::absent();
    let search = long.search(&scratch);
    assert_whole(&long, &search);
    drop(search);
    // The same chain, but fewer blocks.
    let short = numbers(3);
    let search = short.search(&scratch);
    assert_whole(&short, &search);
    drop(search);
    let federation = Federation::named("another", 1);
    let store: Arc<dyn Store> = Arc::new(MemoryStore::new(&federation.genesis));
    let mut other = Ledger { federation, store, unspent: Vec::new(), assets: Vec::new() };
    (0..3).for_each(|number| other.commit(&[numbered(number), numbered(number + 3)]));
    let search = other.search(&scratch);
    wait(&search, other.tip());
    assert_eq!(search.select(&everything()).unwrap().found.rows.len(), 6);
}

#[test]
fn commits_do_not_wait_for_the_index() {
    let mut ledger = Ledger::new();
    let scratch = Scratch::absent();
    // An index that would make nothing searchable for an hour.
    let hour = Duration::from_secs(3600);
    let options = Options { awaited_interval: hour, idle_interval: hour, ..Options::default() };
    let search = ledger.search_with(&scratch, options);
    wait(&search, Height(0));
    for number in 0..10 {
        ledger.commit(&[numbered(number)]);
    }
    assert_eq!(ledger.tip(), Height(10));
    assert_eq!(search.height().unwrap(), Height(0));
    assert!(search.select(&everything()).unwrap().found.rows.is_empty());
    drop(search);
    assert_whole(&ledger, &ledger.search(&scratch));
}

#[test]
fn what_was_read_is_shown_when_somebody_waits_for_it() {
    let mut ledger = Ledger::new();
    let scratch = Scratch::absent();
    let options = Options { idle_interval: Duration::from_secs(3600), ..Options::default() };
    let search = ledger.search_with(&scratch, options);
    wait(&search, Height(0));
    (0..3).for_each(|number| ledger.commit(&[numbered(number)]));
    eventually("it reads blocks unasked", || search.read_height() == Some(ledger.tip()));
    assert_eq!(search.height().unwrap(), Height(0), "nobody has asked");
    assert_whole(&ledger, &search);
    let waiting = search.register_waiter();
    ledger.commit(&[numbered(3)]);
    eventually("it follows while somebody waits", || search.height().unwrap() == ledger.tip());
    drop(waiting);
    ledger.commit(&[numbered(4)]);
    eventually("it goes on reading", || search.read_height() == Some(ledger.tip()));
    assert!(search.height().unwrap() < ledger.tip(), "nobody waits any more");
}

#[test]
fn stopping_ends_at_once_and_keeps_what_was_taken_in() {
    let ledger = numbers(5);
    let scratch = Scratch::absent();
    let search = ledger.search(&scratch);
    wait(&search, ledger.tip());
    search.stop();
    search.stop();
    drop(search);
    let before = files(&scratch);
    assert_whole(&ledger, &ledger.search(&scratch));
    assert_eq!(files(&scratch), before, "it was not made again");
}
