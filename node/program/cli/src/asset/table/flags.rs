//! The flags that say what a table does not show.

use cairn_tables::{
    Apostrophes, Decimal, Hidden, Options, Quotes, RowRange, Separator, StatedOrder,
};
use clap::{
    Args,
    builder::{PossibleValue, PossibleValuesParser, TypedValueParser},
};

use crate::console::number;

/// The flags of an import.
#[derive(Clone, Debug, Args)]
pub(crate) struct TableFlags {
    /// The column with the owner of each asset: a key, a name of the profile, KEY+KEY or '2 of KEY,KEY,KEY'
    #[arg(long, value_name = "COLUMN", allow_hyphen_values = true)]
    pub(crate) owner_column: Option<String>,
    /// The column with the amount of each asset
    #[arg(long, value_name = "COLUMN", allow_hyphen_values = true)]
    pub(crate) amount_column: Option<String>,
    /// What to do with an apostrophe before =, +, - or @, if Cairn has not written the file
    #[arg(long, value_parser = one_of(APOSTROPHES))]
    apostrophes: Option<Apostrophes>,
    #[command(flatten)]
    reading: ReadingFlags,
}

/// The flags of every command that reads a table.
#[derive(Clone, Debug, Args)]
pub(crate) struct ReadingFlags {
    /// Put a column into the field at PATH, such as bicycle.serial. Quote a name that contains dots, as in "a.b". An
    /// empty PATH leaves the column out
    #[arg(long, value_name = "COLUMN=PATH", allow_hyphen_values = true)]
    field: Vec<String>,
    /// Keep the values of this column as text, even if they look like numbers
    #[arg(long, value_name = "COLUMN", allow_hyphen_values = true)]
    text: Vec<String>,
    /// Take the values of this column as numbers, even if they look like identifiers, or have a currency or
    /// parentheses
    #[arg(long, value_name = "COLUMN", allow_hyphen_values = true)]
    number: Vec<String>,
    /// Take the targets of the links in this column, in place of their texts
    #[arg(long, value_name = "COLUMN", allow_hyphen_values = true)]
    link: Vec<String>,
    /// Treat NULL, \N, n/a, 00.00.0000 and the like in this column as empty cells
    #[arg(long, value_name = "COLUMN", allow_hyphen_values = true)]
    empty: Vec<String>,
    /// The decimal mark, if the file is ambiguous
    #[arg(long, value_parser = one_of(DECIMALS))]
    decimal: Option<Decimal>,
    /// The order of dates, if the file does not show it: year-month-day, day-month-year or month-day-year. A year of
    /// two digits is taken to lie in the hundred years that begin with YEAR
    #[arg(long, value_name = "[COLUMN=]ORDER[,YEAR]", allow_hyphen_values = true)]
    date: Vec<StatedOrder>,
    /// The row with the names of the columns, if the file does not show it
    #[arg(long, value_name = "ROW", value_parser = number::within(1, u64::MAX))]
    header: Option<u64>,
    /// No row has names: the columns are called "column 1", "column 2" and so on
    #[arg(long, conflicts_with = "header")]
    no_header: bool,
    /// The last row to read, if other rows follow it, such as totals
    #[arg(long, value_name = "ROW", value_parser = number::within(1, u64::MAX))]
    last: Option<u64>,
    /// Leave out these rows, such as 5,9-12
    #[arg(long, value_name = "ROWS", value_delimiter = ',')]
    skip: Vec<RowRange>,
    /// Read these rows even if they look like totals or notes
    #[arg(long, value_name = "ROWS", value_delimiter = ',')]
    keep: Vec<RowRange>,
    /// Whether to skip or keep the hidden rows and columns of a workbook
    #[arg(long, value_parser = one_of(HIDDEN))]
    hidden: Option<Hidden>,
    /// The sheet of a workbook, if it has several
    #[arg(long, value_name = "NAME")]
    sheet: Option<String>,
    /// What separates the columns of a text file: a character, tab, or none
    #[arg(long, value_name = "CHARACTER")]
    separator: Option<Separator>,
    /// How a text file quotes its cells, if the file is ambiguous
    #[arg(long, value_parser = one_of(QUOTES))]
    quotes: Option<Quotes>,
}

impl TableFlags {
    pub(crate) fn options(&self) -> Options {
        Options {
            owner: self.owner_column.clone(),
            amount: self.amount_column.clone(),
            apostrophes: self.apostrophes,
            ..self.reading.options()
        }
    }
}

impl ReadingFlags {
    pub(crate) fn options(&self) -> Options {
        let flags = self.clone();
        Options {
            field: flags.field,
            text: flags.text,
            number: flags.number,
            link: flags.link,
            empty: flags.empty,
            decimal: flags.decimal,
            date: flags.date,
            header: flags.header,
            no_header: flags.no_header,
            last: flags.last,
            skip: flags.skip,
            keep: flags.keep,
            hidden: flags.hidden,
            sheet: flags.sheet,
            separator: flags.separator,
            quotes: flags.quotes,
            ..Options::default()
        }
    }
}

/// The values of a flag, each with its word and its help.
type Choices<T> = &'static [(&'static str, T, &'static str)];

const APOSTROPHES: Choices<Apostrophes> = &[
    ("remove", Apostrophes::Remove, "An export has added it, against formulas"),
    ("keep", Apostrophes::Keep, "It belongs to the text"),
];
const DECIMALS: Choices<Decimal> =
    &[("point", Decimal::Point, "1234.5"), ("comma", Decimal::Comma, "1234,5")];
const HIDDEN: Choices<Hidden> =
    &[("skip", Hidden::Skip, "Leave them out"), ("keep", Hidden::Keep, "Read them")];
const QUOTES: Choices<Quotes> = &[
    ("standard", Quotes::Standard, r#"They enclose a cell, in which "" is one mark"#),
    ("backslash", Quotes::Backslash, r#"They enclose a cell, in which \" is one mark"#),
    ("none", Quotes::None, "They are characters like others"),
];

fn one_of<T: Copy + Send + Sync>(choices: Choices<T>) -> impl TypedValueParser<Value = T> {
    let words = choices.iter().map(|(word, _, help)| PossibleValue::new(*word).help(*help));
    PossibleValuesParser::new(words).map(move |given| {
        choices.iter().find(|(word, ..)| *word == given).expect("clap has checked the word").1
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        flags: TableFlags,
    }

    #[test]
    fn each_flag_sets_its_option() {
        let line = "import --field a=b --text c --number d --link e --empty f --decimal comma \
                    --date g=day-month-year --header 2 --last 9 --skip 3,5-6 --keep 7 --hidden keep \
                    --sheet h --separator tab --quotes backslash --owner-column i --amount-column j";
        let options = |line: &str| Line::try_parse_from(line.split(' ')).unwrap().flags.options();
        let one = |value: &str| vec![value.to_owned()];
        let expected = Options {
            field: one("a=b"),
            text: one("c"),
            number: one("d"),
            link: one("e"),
            empty: one("f"),
            decimal: Some(Decimal::Comma),
            date: vec!["g=day-month-year".parse().unwrap()],
            header: Some(2),
            no_header: false,
            last: Some(9),
            skip: vec!["3".parse().unwrap(), "5-6".parse().unwrap()],
            keep: vec!["7".parse().unwrap()],
            hidden: Some(Hidden::Keep),
            sheet: Some("h".to_owned()),
            separator: "tab".parse().ok(),
            quotes: Some(Quotes::Backslash),
            owner: Some("i".to_owned()),
            amount: Some("j".to_owned()),
            ..Options::default()
        };
        assert_eq!(options(line), expected);
        assert_eq!(
            options("import --no-header"),
            Options { no_header: true, ..Options::default() }
        );
    }
}
