//! What a start reads of an index with large files, and their damage.

use super::*;
use crate::index::files::READ_BYTES;

/// An index of assets with 150 words each, which no other asset has.
struct WordyIndex {
    ledger: Ledger,
    scratch: Scratch,
}

impl WordyIndex {
    fn new(assets: u64) -> Self {
        let wordy = |number: u64| {
            let word = |word| {
                hex::encode(
                    &blake3::hash(&[number, word].map(u64::to_be_bytes).concat()).as_bytes()[..6],
                )
            };
            let text = Vec::from_iter((0..150).map(word)).join(" ");
            let data = format!(r#"{{"n":{number},"word":"number{number}","text":"{text}"}}"#);
            Step::Create { issuer: 1, data, metadata: "null".to_owned(), shares: vec![1] }
        };
        let mut ledger = Ledger::new();
        ledger.commit(&Vec::from_iter((0..assets).map(wordy)));
        let index = Self { ledger, scratch: Scratch::absent() };
        drop(index.start());
        index
    }

    fn start(&self) -> Search {
        let search = self.ledger.search(&self.scratch);
        wait(&search, self.ledger.tip());
        search
    }

    fn file(&self, ending: &str) -> PathBuf {
        files(&self.scratch)
            .into_iter()
            .find(|file| file.to_string_lossy().ends_with(ending))
            .unwrap()
    }

    /// The bytes that are read from a start to the first answer.
    fn bytes_of_start(&self) -> u64 {
        READ_BYTES.lock().remove(&self.scratch.0);
        assert_eq!(count_word(&self.start(), 7).unwrap(), 1);
        READ_BYTES.lock()[&self.scratch.0]
    }
}

fn count_word(search: &Search, number: u64) -> Result<usize, StoreError> {
    Ok(search.text(Collection::Assets, &format!("number{number}"), 9)?.found.places.len())
}

#[test]
fn the_first_search_after_a_start_reads_as_much_of_ten_times_the_index() {
    let [small, large] = [60, 600].map(|assets| WordyIndex::new(assets).bytes_of_start());
    assert!(2 * large <= 3 * small, "{small} and {large} bytes");
}

#[test]
fn missing_or_wrong_checksums_of_pieces_are_written_again_and_the_index_is_kept() {
    let index = WordyIndex::new(60);
    let before = files(&index.scratch);
    let path = index.file(".term.sums");
    let sums = fs::read(&path).unwrap();
    // Released versions wrote none, and a crash may leave them empty or zero.
    for harmed in [None, Some(Vec::new()), Some(vec![0; sums.len()])] {
        fs::remove_file(&path).unwrap();
        if let Some(bytes) = harmed {
            fs::write(&path, bytes).unwrap();
        }
        assert_eq!(count_word(&index.start(), 7).unwrap(), 1);
        assert_eq!(fs::read(&path).unwrap(), sums);
        assert_eq!(files(&index.scratch), before);
    }
}

#[test]
fn a_search_that_reads_a_damaged_piece_fails_and_the_index_is_made_again() {
    let index = WordyIndex::new(100);
    let path = index.file(".term");
    let before = files(&index.scratch);
    // The first piece has the terms of the filters, and a start reads only the last.
    change_byte(&path, 100);
    let search = index.start();
    assert_eq!(files(&index.scratch), before);
    let count = |number: u64| {
        let filter = Some(Filter::parse(&format!("asset.n = {number}")).unwrap());
        search.count(&Selection { filter, ..everything() })
    };
    assert!(matches!(count(7), Err(SearchError::Store(StoreError::Unreachable(_)))));
    eventually("it is made again", || count(7).is_ok());
    assert!((0..100).all(|number| count(number).unwrap() == 1));
    assert!(files(&index.scratch).is_disjoint(&before));
}

#[test]
fn damage_that_no_search_reads_is_found_by_the_scrub_and_by_an_examination() {
    let index = WordyIndex::new(100);
    let harm = || {
        let path = index.file(".term");
        change_byte(&path, 100);
        path
    };
    let damaged = harm();
    let search = index.start();
    search.scrub_every(Duration::from_millis(50)).unwrap();
    eventually("it is made again", || !damaged.exists() && search.height().is_ok());
    drop(search);

    let damaged = harm();
    let options = Options { first_check: Check::Full, ..SWIFT };
    wait(&index.ledger.search_with(&index.scratch, options), index.ledger.tip());
    assert!(!damaged.exists());
}

#[test]
fn a_merge_removes_the_checksums_with_their_files_and_older_searches_go_on() {
    let mut index = WordyIndex::new(100);
    let sums = index.file(".term.sums");
    let search = index.start();
    let older = search.index.as_ref().unwrap().snapshot().unwrap();
    // Each commit adds a segment, and eight are merged.
    for number in 100..110 {
        index.ledger.commit(&[numbered(number)]);
        wait(&search, index.ledger.tip());
    }
    eventually("the files are removed", || !sums.exists());
    for file in ["terms", "asset_words"] {
        let field = older.searcher.schema().get_field(file).unwrap();
        let terms = older.searcher.segment_reader(0).inverted_index(field).unwrap();
        assert!(terms.terms().stream().unwrap().advance());
    }
}
