//! Erased words leave the files of the index. Salt and ciphertext never enter them.

use cairn_ledger::erasure;

use super::*;
use crate::{
    Label,
    index::{
        files::unlisted_files,
        schema::Fields,
        terms::{equals_text_term, hash_path},
    },
    transaction::Transaction,
};

/// All terms and all strings of columns, decoded, including those of deleted documents.
fn contents(scratch: &Scratch) -> BTreeSet<Vec<u8>> {
    let index = tantivy::Index::open_in_dir(&scratch.0).unwrap();
    let fields = Fields::new();
    assert_eq!(unlisted_files(&scratch.0, &index).unwrap(), BTreeSet::new());
    let mut found = BTreeSet::new();
    for segment in index.searchable_segments().unwrap() {
        let segment = tantivy::SegmentReader::open(&segment).unwrap();
        for field in [fields.terms, fields.asset_words, fields.metadata_words] {
            let inverted = segment.inverted_index(field).unwrap();
            let mut terms = inverted.terms().stream().unwrap();
            while terms.advance() {
                found.insert(terms.key().to_vec());
            }
        }
        let column = |number| segment.fast_fields().str(&format!("columns.c{number}")).unwrap();
        for column in (0..8).filter_map(column) {
            let mut texts = column.dictionary().stream().unwrap();
            while texts.advance() {
                found.insert(texts.key().to_vec());
            }
        }
    }
    found
}

fn customer(name: &str) -> Step {
    let data = format!(r#"{{"name":"{name}"}}"#);
    Step::Create { issuer: 1, data, metadata: "null".to_owned(), shares: vec![1] }
}

#[test]
fn erased_words_leave_the_files_and_the_transactions_stay_findable() {
    let federation = Federation::newest(1);
    let store = Arc::new(MemoryStore::new(&federation.genesis));
    let mut ledger = Ledger { federation, store, ..Ledger::new() };
    let scratch = Scratch::absent();
    let transfer = || Step::Transfer { which: 4, metadata: r#"{"a":"kept"}"#.to_owned(), to: 2 };
    ledger.commit(&["b", "c", "d", "e", "Zorblat Quux"].map(customer));
    ledger.commit(&[transfer()]);
    wait(&ledger.search(&scratch), ledger.tip());
    let hash = equals_text_term(&hash_path(&Path::parse("asset.name").unwrap()), "Zorblat Quux");
    let traces = [&b"zorblat"[..], b"quux", b"Zorblat Quux", &hash];
    assert!(traces.iter().all(|it| contents(&scratch).contains(*it)));

    // A crash has left a file that tantivy does not know.
    fs::write(scratch.0.join(format!("{}.fast", "0".repeat(32))), "Zorblat Quux").unwrap();
    let search = ledger.search(&scratch);
    ledger.commit(&[transfer()]);
    wait(&search, ledger.tip());
    let place = Place { height: Height(1), index: 4 };
    let mark = erasure::Mark { erasure: TransactionId([1; 32]), height: Height(3), time_ms: 1 };
    ledger.store.erase(&[place.height], &mut |it| assert!(it.erase(4, mark).unwrap())).unwrap();
    let other = Place { index: 3, ..place };
    assert_eq!(search.filter_unerased(vec![other, place]).unwrap(), [other, place]);
    assert!(search.purge([place], Duration::from_secs(60)));
    assert!(traces.iter().all(|it| !contents(&scratch).contains(*it)));
    assert_eq!(search.filter_unerased(vec![other, place]).unwrap(), [other]);
    assert_eq!(search.effective_purges(), 1);

    // The asset's data was cached for its transfers.
    ledger.commit(&[transfer()]);
    wait(&search, ledger.tip());
    drop(search);
    assert!(traces.iter().all(|it| !contents(&scratch).contains(*it)));
    let files = || fs::read_dir(&scratch.0).unwrap().map(|it| it.unwrap().file_name());
    let before = files().collect::<BTreeSet<_>>();
    let search = ledger.search(&scratch);
    assert!(search.purge([place], Duration::from_secs(60)));
    assert_eq!(files().collect::<BTreeSet<_>>(), before, "nothing is rebuilt or merged again");
    assert_eq!(search.effective_purges(), 0);
    let all = Selection::all(Rows::Transactions, ledger.tip());
    let by_issuer = Selection { labels: vec![Label::Issuer(key(1).public())], ..all.clone() };
    assert_eq!(search.count(&by_issuer).unwrap(), 8);
    for (filter, count) in [(r#"metadata.a = "kept""#, 3), (r#"asset.name >= "A""#, 4)] {
        let filter = Some(Filter::parse(filter).unwrap());
        assert_eq!(search.count(&Selection { filter, ..all.clone() }).unwrap(), count);
    }
}

#[test]
fn salt_envelopes_and_the_fields_of_moves_are_not_searched() {
    let envelope = r#"{"sealed":"cairn/1","ciphertext":"ab"}"#;
    let table = [
        (r#"{"$cairn":{"salt":"ab"}}"#.to_owned(), "null"),
        (
            r#"{"$cairn":{"move":{"to":1}},"move":2}"#.to_owned(),
            r#"{"$cairn":{"move":{}},"move":2}"#,
        ),
        (r#"{"$cairn":{"salt":"ab"},"salt":"sea"}"#.to_owned(), r#"{"salt":"sea"}"#),
        (r#"{"$cairn":{"salt":"ab","until":1}}"#.to_owned(), r#"{"$cairn":{"until":1}}"#),
        (
            format!(r#"{{"a":{{"b":{envelope}}},"sealed":"wax"}}"#),
            r#"{"a":{"b":{"$cairn-sealed":true}},"sealed":"wax"}"#,
        ),
    ];
    for (metadata, expected) in table {
        let text = format!(r#"{{"id":"{}","metadata":{metadata}}}"#, "0".repeat(64));
        let read = Transaction::parse(text.as_bytes()).unwrap();
        let mut searched = Vec::new();
        cairn_ledger::json::write_canonical(read.metadata().unwrap(), &mut searched);
        assert_eq!(String::from_utf8(searched).unwrap(), expected);
    }
}
