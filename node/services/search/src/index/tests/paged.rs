//! The index of a store with a pager, whose cache is so small that every whole page is evicted.

use std::os::unix::fs::MetadataExt;

use cairn_ledger::erasure;
use cairn_store::paged::{MAP_SUFFIX, Pager, testing::MemoryPages};
use cairn_testing::Random;
use tantivy::{index::SegmentId, schema::Schema};

use super::*;

/// One segment for each block.
const BY_BLOCK: Options = Options { batch_documents: 100, ..SWIFT };

struct Node {
    ledger: Ledger,
    store: Arc<MemoryStore>,
    tikv: Arc<MemoryPages>,
    volume: Scratch,
    metrics: Arc<Metrics>,
    assets: u64,
}

impl Node {
    fn embedded() -> Self {
        let federation = Federation::newest(1);
        let store = Arc::new(MemoryStore::new(&federation.genesis));
        let ledger = Ledger { federation, store: store.clone(), ..Ledger::new() };
        let volume = Scratch::new("paged-search");
        Self { ledger, store, tikv: Arc::default(), volume, metrics: Arc::default(), assets: 0 }
    }

    /// Its index has blocks of these sizes, and is evicted.
    fn evicted(blocks: &[u64]) -> Self {
        let mut node = Self::embedded();
        node.use_tikv(Some(0));
        blocks.iter().for_each(|assets| node.add(*assets));
        drop(node.search());
        let search = node.search();
        node.evict();
        drop(search);
        node
    }

    fn use_tikv(&self, cache_bytes: Option<u64>) {
        *self.store.pager.write() = Some(self.tikv.pager(&self.volume.0, cache_bytes));
    }

    fn pager(&self) -> Arc<Pager> {
        self.store.pager().unwrap()
    }

    fn evict(&self) {
        self.pager().settle().unwrap();
        assert!(self.pager().usage().evicted_bytes > 0);
    }

    /// Commits a block of assets, each with forty words of its own.
    fn add(&mut self, assets: u64) {
        let create = |number| {
            let words = Vec::from_iter((0..40).map(|index| word(number, index))).join(" ");
            let data = format!(r#"{{"n":{number},"kind":{},"text":"{words}"}}"#, number % 7);
            Step::Create { issuer: 1, data, metadata: "null".to_owned(), shares: vec![1] }
        };
        self.ledger.commit(&Vec::from_iter((self.assets..self.assets + assets).map(create)));
        self.assets += assets;
    }

    fn directory(&self) -> PathBuf {
        self.volume.0.join("search")
    }

    fn open(&self) -> Search {
        let (store, metrics) = (self.store.clone(), Arc::clone(&self.metrics));
        Search::open_with(&self.directory(), store, metrics, BY_BLOCK, Findings::ignored()).unwrap()
    }

    fn search(&self) -> Search {
        let search = self.open();
        wait(&search, self.ledger.tip());
        search
    }

    fn files(&self) -> BTreeSet<String> {
        let entries = fs::read_dir(self.directory()).unwrap();
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
    }

    fn maps(&self) -> BTreeSet<String> {
        self.files().into_iter().filter(|name| name.ends_with(MAP_SUFFIX)).collect()
    }

    fn rebuilds(&self) -> u64 {
        self.metrics.search_repairs.get()
    }

    /// The calls to TiKV, and their bytes.
    fn cost_of<T>(&self, work: impl FnOnce() -> T) -> (T, (u64, u64)) {
        self.tikv.lock().reads = 0;
        self.tikv.lock().read_bytes = 0;
        let result = work();
        let tikv = self.tikv.lock();
        (result, (tikv.reads, tikv.read_bytes))
    }

    fn assert_answers(&self, search: &Search) {
        let naive = Search::without_index(self.store.clone());
        for (filter, sort) in [("asset.kind = 3", "asset.text"), ("asset.n >= 50", "asset.n")] {
            let selection = Selection {
                filter: Some(Filter::parse(filter).unwrap()),
                sort: SortBy::Field(Path::parse(sort).unwrap()),
                as_of: self.ledger.tip(),
                ..everything()
            };
            assert_eq!(pages(search, &selection), pages(&naive, &selection));
            assert_eq!(search.count(&selection).unwrap(), naive.count(&selection).unwrap());
        }
        for number in [0, self.assets / 2, self.assets - 1] {
            assert_eq!(find(search, number).unwrap(), find(&naive, number).unwrap());
        }
    }

    /// No answer is wrong while the index is rebuilt.
    fn assert_rebuilt(&self, search: &Search) {
        let numbers = Mutex::new((0..self.assets).cycle());
        eventually("the index is rebuilt", || {
            match find(search, numbers.lock().next().unwrap()) {
                Ok(places) => assert_eq!(places.len(), 1),
                Err(error) => assert!(matches!(error, StoreError::Unreachable(_))),
            }
            self.rebuilds() > 0
        });
        eventually("the old index is gone", || find(search, 0).is_ok());
        wait(search, self.ledger.tip());
        self.assert_answers(search);
    }
}

fn word(asset: u64, index: u64) -> String {
    format!("{:08x}0", Random::new(asset * 100 + index).number() >> 32)
}

fn find(search: &Search, asset: u64) -> Result<Vec<Place>, StoreError> {
    Ok(search.text(Collection::Assets, &word(asset, 7), 10)?.found.places)
}

#[test]
fn an_evicted_index_answers_and_is_merged() {
    let mut node = Node::evicted(&[150; 7]);
    let search = node.search();
    node.assert_answers(&search);
    let earlier = node.maps();
    let evicted = node.pager().usage().evicted_bytes;
    node.tikv.lock().reads = 0;
    node.add(150);
    eventually("the segments are merged", || {
        // A purge commits, and has unused files removed.
        search.purge([], Duration::from_secs(1)) && node.maps().is_disjoint(&earlier)
    });
    let calls = node.tikv.lock().reads;
    assert!(calls < evicted / 16384, "a merge has 42,000 terms, and reads ahead: {calls}");
    node.evict();
    wait(&search, node.ledger.tip());
    node.assert_answers(&search);
    assert_eq!(node.rebuilds(), 0);
}

#[test]
fn the_volume_a_start_and_a_search_do_not_grow_with_the_index() {
    let [small, large] = [300, 3000].map(|assets| {
        let node = Node::evicted(&[assets]);
        let stat = |name: &String| node.directory().join(name).metadata().unwrap();
        let on_volume: u64 = node.files().iter().map(|name| stat(name).blocks() * 512).sum();
        let (search, start) = node.cost_of(|| node.search());
        let (found, query) = node.cost_of(|| find(&search, 5).unwrap());
        assert_eq!(found.len(), 1);
        let evicted = node.pager().usage().evicted_bytes;
        println!("{assets}: {on_volume} kept, {evicted} evicted, start {start:?}, query {query:?}");
        (on_volume, evicted, start, query)
    });
    assert!(large.1 > 9 * small.1);
    assert!(large.0.saturating_sub(small.0) < (large.1 - small.1) / 30, "{small:?} {large:?}");
    for (calls, bytes) in [large.2, large.3] {
        assert!(calls <= 8 && bytes <= 200_000, "{small:?} {large:?}");
    }
}

#[test]
fn segments_share_their_calls() {
    let [one, seven] = [1, 7].map(|segments| {
        let node = Node::evicted(&vec![300; segments]);
        // A cache in which the pages of a search find room.
        node.use_tikv(Some(1 << 30));
        let search = node.search();
        node.cost_of(|| find(&search, 5).unwrap()).1
    });
    println!("one segment: {one:?}, seven: {seven:?}");
    assert!(seven.0 <= one.0 + 3, "{one:?} {seven:?}");
}

#[test]
fn large_columns_are_fetched_one_after_the_other() {
    let node = Node::evicted(&[1100; 4]);
    node.use_tikv(Some(1 << 30));
    let search = node.search();
    let by_text = SortBy::Field(Path::parse("asset.text").unwrap());
    let selection = Selection { sort: by_text, as_of: node.ledger.tip(), most: 3, ..everything() };
    let snapshot = search.index.as_ref().unwrap().snapshot().unwrap();
    let first = || search.index.as_ref().unwrap().find_first(&snapshot, &selection, None, 3);
    let (found, (calls, _)) = node.cost_of(first);
    assert_eq!(found.unwrap().documents.len(), 3);
    assert!(calls >= 7, "{calls}");
}

#[test]
fn an_outage_is_no_damage() {
    let mut node = Node::evicted(&[1000]);
    let files = node.files();
    let search = node.search();
    search.scrub_every(Duration::from_millis(10)).unwrap();
    node.tikv.lock().is_down = true;
    let error = (0..20).find_map(|number| find(&search, number).err()).unwrap();
    assert!(matches!(&error, StoreError::Unreachable(why) if why == "TiKV is down"), "{error}");
    for _ in 0..3 {
        node.add(1);
        wait(&search, node.ledger.tip());
    }
    drop(search);
    let search = node.open();
    std::thread::sleep(10 * BY_BLOCK.retry_pause);
    node.tikv.lock().is_down = false;
    wait(&search, node.ledger.tip());
    node.assert_answers(&search);
    assert!(node.files().is_superset(&files) && node.rebuilds() == 0);
}

#[test]
fn lost_pages_and_lost_maps_are_damage() {
    let node = Node::evicted(&[500]);
    let search = node.search();
    node.tikv.lock().rows.clear();
    node.assert_rebuilt(&search);

    let node = Node::evicted(&[500]);
    node.maps().iter().for_each(|map| fs::remove_file(node.directory().join(map)).unwrap());
    node.assert_rebuilt(&node.open());
}

#[test]
fn each_read_is_compared_with_its_sums() {
    let mut node = Node::embedded();
    node.use_tikv(None);
    node.add(300);
    drop(node.search());
    let name = node.files().into_iter().find(|name| name.ends_with(".fast")).unwrap();
    let mut bytes = fs::read(node.directory().join(&name)).unwrap();
    bytes[30_000] ^= 1;
    fs::write(node.directory().join(&name), bytes).unwrap();
    let state =
        Arc::new(IndexState::new(&node.directory(), Access::new(None), Findings::ignored()));
    let file =
        super::super::paged::PagedFiles::new(None, &state).open(&node.directory().join(name));
    let error = file.unwrap().read_bytes(29_990..30_010).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::InvalidData);
}

#[test]
fn the_scrub_finds_a_changed_page() {
    let node = Node::evicted(&[500]);
    let search = node.search();
    node.tikv.lock().rows.last_entry().unwrap().get_mut()[0] ^= 1;
    search.scrub_every(Duration::from_millis(10)).unwrap();
    eventually("the index is rebuilt", || node.rebuilds() == 1);
}

#[test]
fn a_purge_and_a_removal_destroy_the_maps() {
    let node = Node::evicted(&[500]);
    let search = node.search();
    let earlier = node.maps();
    let place = Place { height: Height(1), index: 4 };
    let mark = erasure::Mark { erasure: TransactionId([1; 32]), height: Height(1), time_ms: 1 };
    node.store.erase(&[place.height], &mut |it| assert!(it.erase(4, mark).unwrap())).unwrap();
    assert!(search.purge([place], Duration::from_secs(60)));
    assert!(!earlier.is_empty() && node.maps().is_disjoint(&earlier));
    node.evict();
    node.assert_answers(&search);
    drop(search);

    // A crash has come between the removal of a file and that of its map.
    let leftover = earlier.first().unwrap();
    fs::write(node.directory().join(leftover), b"keys").unwrap();
    assert!(node.search().purge([place], Duration::from_secs(60)));
    assert!(!node.maps().contains(leftover));
    remove_index(&node.directory()).unwrap();
    assert_eq!(node.maps(), BTreeSet::new());
}

#[test]
fn a_new_volume_continues_from_a_resume_point() {
    let mut node = Node::evicted(&[2000]);
    node.add(200);
    let mut point = ResumePoint::default();
    node.search().add_to_resume_point(&mut point).unwrap();
    let volume = Scratch::new("paged-search");
    node.tikv.resume(&node.pager(), &point, &volume.0).unwrap();
    node.volume = volume;
    node.use_tikv(Some(0));
    let restored = node.maps();
    node.add(10);
    let (search, (_, bytes)) = node.cost_of(|| node.search());
    assert!(bytes < node.pager().usage().evicted_bytes / 10, "{bytes}");
    node.assert_answers(&search);
    for _ in 0..5 {
        node.add(100);
        wait(&search, node.ledger.tip());
    }
    eventually("merged segments are removed", || {
        search.purge([], Duration::from_secs(1)) && node.maps().is_disjoint(&restored)
    });
    assert_eq!(node.rebuilds(), 0);
}

#[test]
fn the_index_follows_a_change_of_the_store() {
    for is_fetched_back in [true, false] {
        let mut node = Node::embedded();
        node.add(500);
        let search = node.search();
        let mapped = search.index.as_ref().unwrap().snapshot().unwrap();
        node.use_tikv(Some(0));
        node.add(1);
        eventually("the index is closed", || search.height().is_err());
        // It would be open again by now if it did not wait.
        std::thread::sleep(Duration::from_millis(500));
        search.add_to_resume_point(&mut ResumePoint::default()).unwrap();
        node.pager().settle().unwrap();
        assert_eq!(node.maps(), BTreeSet::new(), "a search still maps the files");
        drop(mapped);
        wait(&search, node.ledger.tip());
        node.evict();
        node.assert_answers(&search);
        if is_fetched_back {
            node.use_tikv(None);
            node.add(1);
            eventually("the pages are back", || {
                node.pager().settle().unwrap();
                node.pager().usage().fetched_pages > 20 && node.pager().usage().evicted_bytes == 0
            });
            wait(&search, node.ledger.tip());
            node.pager().settle().unwrap();
        }
        *node.store.pager.write() = None;
        node.tikv.lock().rows.clear();
        node.add(1);
        if is_fetched_back {
            eventually("the maps are removed", || node.maps().is_empty());
            wait(&search, node.ledger.tip());
            node.assert_answers(&search);
            assert_eq!(node.rebuilds(), 0);
        } else {
            node.assert_rebuilt(&search);
        }
    }
}

#[test]
fn a_merge_of_paged_segments_is_limited() {
    let index = tantivy::Index::create_in_ram(Schema::builder().build());
    let inputs = |mebibytes: u64| {
        let segment =
            |_| (mebibytes << 20, index.new_segment_meta(SegmentId::generate_random(), 1));
        let merges = merges::limited_merges((0..8).map(segment).collect());
        Vec::from_iter(merges.iter().map(|merge| merge.0.len()))
    };
    assert_eq!([1, 50, 128, 129].map(inputs), [vec![8], vec![5], vec![2], vec![]]);
}
