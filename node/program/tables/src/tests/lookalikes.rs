//! A table that is imported again in another form.

use super::plan;
use crate::{Imported, Lookalikes};

/// The rows of the second file that resemble assets of the first. `|` separates lines.
fn found(first: (&str, &str), second: (&str, &str), is_one_class: bool) -> Vec<u64> {
    let [first, second] = [first, second]
        .map(|(file, flags)| plan(file.replace('|', "\n").as_bytes(), flags).unwrap());
    let mut lookalikes = Lookalikes::new(&second.columns, is_one_class);
    second.assets.iter().for_each(|row| lookalikes.add(row, row.owner.as_deref()));
    let mut rows = Vec::new();
    for asset in &first.assets {
        let data = asset.data.replace(r#""secret""#, r#"{"sealed":"cairn/1"}"#);
        let mut imported = Imported::new(&data, asset.amount.as_deref());
        asset.owner.iter().for_each(|owner| imported.set_owner(owner));
        if let Some(row) = lookalikes.find(&imported) {
            lookalikes.remove(row);
            rows.push(row);
        }
    }
    rows
}

#[test]
fn a_row_resembles_its_asset_under_other_flags_and_columns() {
    let plants = "plant;kwh|W-1;5000|W-2;70";
    #[rustfmt::skip]
    let table = [
        ((plants, ""), ("plant;kwh;note|W-1;5000;new|W-2;70;|W-3;70;old", "")),
        ((plants, ""), ("plant|W-1|W-2", "--header 1")),
        ((plants, ""), (plants, "--field plant=site.name --field kwh=energy")),
        ((plants, ""), (plants, "--text kwh")),
        ((plants, ""), (plants, "--amount-column kwh")),
        ((plants, "--amount-column kwh"), (plants, "")),
        (("a;b;c|x;y;p|z;y;q", ""), ("a;b;d|x;y;r|z;y;s", "")),
        (("a;n|x;1.234|y;2,00", "--text n"), ("a;n|x;1.234|y;2,00", "--decimal comma")),
        (("a;n|x;1.234|y;2", "--decimal point"), ("a;n|x;1.234|y;2", "--decimal comma")),
        (("a;n|x;$5|y;$6.50", ""), ("a;n|x;$5|y;$6.50", "--number n")),
        (("a;b|x;1/2/2026|y;3/4/2026", "--date day-month-year"), ("a;b|x;1/2/2026|y;3/4/2026", "--date month-day-year")),
        (("a;b|x;24. März 2026|y;1. Mai 2026", ""), ("a;b|x;24. März 2026|y;1. Mai 2026", "--text b")),
        (("a;b|x;secret|y;secret", ""), ("a;b;c|x;p;r|y;q;s", "")),
        (("a;n|x;5|x;5", ""), ("a;n;c|x;5;p|x;5;q|x;5;r", "")),
    ];
    for (first, second) in table {
        assert_eq!(found(first, second, false), [2, 3], "{first:?} {second:?}");
    }
}

#[test]
fn further_rows_of_the_same_kind_resemble_nothing() {
    let owners = "--owner-column to";
    #[rustfmt::skip]
    let table = [
        (("plant;day;kwh|W-1;2026-01-02;70", ""), ("plant;day;kwh|W-1;2026-02-01;70", "")),
        (("plant;kwh|W-1;500", ""), ("plant;kwh;note|W-1;5000;new", "")),
        (("plant;kwh|W-1;500", "--amount-column kwh"), ("plant;kwh|W-1;600", "--amount-column kwh")),
        (("seat;to|stalls;ann", owners), ("seat;to|stalls;bob", owners)),
        (("a;b|x;secret", ""), ("a;b|x;other", "")),
        (("n|1", ""), ("item;count|Desk;1", "")),
        (("tag;room|T-1;Hall", ""), ("person;room|Ann;Hall", "")),
    ];
    for (first, second) in table {
        assert_eq!(found(first, second, true), [0; 0], "{first:?} {second:?}");
    }
}

#[test]
fn a_row_of_one_column_resembles_only_that_column() {
    let (seats, lockers) = (("seat|1|2", "--header 1"), ("locker|1|2", "--header 1"));
    let renamed = (seats.0, "--header 1 --field seat=place");
    assert_eq!(found(seats, lockers, false), [0; 0]);
    assert_eq!(found(seats, renamed, false), [2, 3]);
    assert_eq!(found(renamed, seats, true), [2, 3]);
}
