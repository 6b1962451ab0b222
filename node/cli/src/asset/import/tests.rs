//! Files, and the assets or the message that the import makes of them.

mod random;
mod texts;
mod workbooks;

use clap::Parser;

use super::{columns, options::Options, plan::Plan, sheet::Sheet};

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    options: Options,
}

/// A file, flags, and the assets as `without_marks` writes them, or parts of the message between `…`.
type Case<'a> = (&'a str, &'a str, Result<&'a str, &'a str>);

/// `flags` are separated by blanks, and `_` is a blank within one.
fn options(flags: &str) -> Options {
    let flags = flags.split_whitespace().map(|flag| flag.replace('_', " "));
    Line::try_parse_from(["import".to_owned()].into_iter().chain(flags)).unwrap().options
}

fn plan(content: &[u8], flags: &str) -> Result<Plan, String> {
    Plan::of(content.to_vec(), &options(flags))
}

/// The data of all rows, if no column is doubtful. It signs nothing, and so is quick.
fn data(content: &[u8], options: &Options) -> Option<Vec<String>> {
    let Ok(Sheet::Table(mut table)) = Sheet::read(content.to_vec(), options) else {
        panic!("no table")
    };
    let mut doubts = Vec::new();
    let columns = columns::decide(&mut table, options, &mut doubts).unwrap();
    let data = table.grid.rows.iter().map(|row| columns::data(&columns, row).unwrap().to_string());
    doubts.is_empty().then(|| data.collect())
}

fn check(cases: &[Case<'_>], content: impl Fn(&str) -> Vec<u8>) {
    let mut failures = Vec::new();
    for (file, flags, expected) in cases {
        let found = plan(&content(file), flags).map(|plan| {
            let assets: Vec<&str> = plan.assets.iter().map(|asset| asset.data.as_str()).collect();
            without_marks(&assets.join(" "))
        });
        let is_expected = match (&found, expected) {
            (Ok(found), Ok(expected)) => found == expected,
            (Err(found), Err(parts)) => parts.split('…').all(|part| found.contains(part)),
            _ => false,
        };
        if !is_expected {
            failures
                .push(format!("{file:?} {flags}\n  expected {expected:?}\n  found    {found:?}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// `{"a":"b"}` as `{a:'b'}`.
fn without_marks(json: &str) -> String {
    let json = json.replace("\\\"", "”");
    let parts: Vec<&str> = json.split('"').collect();
    let piece = |(at, part): (usize, &&str)| match at % 2 == 1 && !parts[at + 1].starts_with(':') {
        true => format!("'{part}'"),
        false => (*part).to_owned(),
    };
    parts.iter().enumerate().map(piece).collect()
}
