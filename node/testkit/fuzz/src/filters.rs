//! The filters and field paths of a search.

use cairn_search::{FILTER_BYTES_MAX, Filter, FilterError, NESTING_MAX, Path};

use crate::{Target, bounded};

/// The input is read three times: as a filter, as a path, and as a string within them.
pub const TARGET: Target = Target { name: "filters", check, seeds };

fn check(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let filter = bounded(input, || Filter::parse(&text));
    let path = bounded(input, || Path::parse(&text));
    for FilterError { at, .. } in filter.as_ref().err().into_iter().chain(path.as_ref().err()) {
        assert!((1..=text.chars().count() + 1).contains(at), "an error at character {at}");
    }
    // The texts below are longer than the input: an escape has up to six bytes.
    if 6 * text.len() + 32 > FILTER_BYTES_MAX {
        return assert!(text.len() <= FILTER_BYTES_MAX || (filter.is_err() && path.is_err()));
    }
    assert_eq!(Filter::parse(&format!(" {text}\n")).ok().as_ref(), filter.as_ref().ok());
    let levels = text.matches('(').count() + text.to_ascii_lowercase().matches("not").count();
    if filter.is_ok() && levels < NESTING_MAX {
        assert_eq!(Filter::parse(&format!("({text})")), filter, "parentheses change nothing");
    }
    if let Ok(path) = path {
        check_path(&path);
    }
    check_string(&text);
}

fn seeds() -> Vec<Vec<u8>> {
    let seeds = [
        r#"asset.kind = "car" and metadata.km < 1000.5e0 or not exists asset.a-b._c"#,
        r#"(asset."a \"key" ^= "\u00e9" || metadata != null) && NOT (asset.n >= 9007199254740993)"#,
        "asset.'a key' ≠ „é“ and\u{a0}asset.ключ ≤ ‘x’ or asset.on == TRUE or asset.n <> -1",
        "not ((((not ((((not (((asset.a > 'b')))))))))))",
        r#"metadata.a."1".“b”"#,
    ];
    seeds.map(|seed| seed.as_bytes().to_vec()).to_vec()
}

/// A path is written so that it is read again, alone and in a filter.
fn check_path(path: &Path) {
    assert_eq!(Path::parse(&path.to_string()).as_ref(), Ok(path));
    let negated = Filter::parse(&format!("not {path} = 1")).expect("a path can be compared");
    assert_eq!(Filter::parse(&format!("{path} != 1")), Ok(negated));
}

/// Any string can be a key and a literal, and means the same in other quotes.
fn check_string(text: &str) {
    let quoted = serde_json::Value::from(text);
    check_path(&Path::parse(&format!("asset.{quoted}")).expect("any string is a key"));
    let filter = Filter::parse(&format!("asset = {quoted}")).expect("any string is a literal");
    if !text.contains('\'') {
        assert_eq!(Filter::parse(&format!("asset = '{text}'")), Ok(filter));
    }
}
