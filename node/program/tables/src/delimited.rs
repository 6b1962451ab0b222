//! Reads CSV with any separator. Libraries for CSV read past a stray quotation mark, and lose it or whole
//! rows; this reader reports it.

use std::{iter, str::FromStr};

use super::{
    cells::{Cell, Origin, Row, shape},
    options::{Options, quoted},
    sheet::{FIRST_ROWS, Grid},
};

/// The separators that are found without a flag. The first one wins among equals.
const USUAL: [char; 4] = [',', ';', '\t', '|'];

/// Characters that may separate columns, and may be part of the values of one column.
const UNUSUAL: [char; 7] = [':', '~', '^', '¦', '\u{1}', '\u{1f}', '；'];

/// What databases write without quotation marks, also when they quote all values.
const NULLS: [&str; 4] = ["", "NULL", "NA", "\\N"];

/// What separates the columns; `None` if there is only one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Separator(Option<char>);

/// What the quotation marks of a text file mean.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Quotes {
    /// They enclose a cell, in which "" is one mark
    Standard,
    /// They enclose a cell, in which \" is one mark
    Backslash,
    /// They are characters like others
    None,
}

#[derive(Clone, Copy)]
struct Dialect {
    separator: Option<char>,
    quotes: Option<Quotes>,
}

struct Record {
    line: u64,
    fields: Vec<Field>,
}

struct Field {
    text: String,
    is_quoted: bool,
    fault: Option<Fault>,
}

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    NotClosed,
    TextAfterMark,
    BlankBeforeMark,
    SwallowedCells,
}

impl FromStr for Separator {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match (text, text.parse()) {
            ("none", _) => Ok(Self(None)),
            ("tab" | "\\t", _) => Ok(Self(Some('\t'))),
            (_, Ok('"' | '\n' | '\r') | Err(_)) => Err("one character is expected, tab, or none"),
            (_, Ok(character)) => Ok(Self(Some(character))),
        }
    }
}

pub(super) fn read(text: &str, options: &Options) -> Result<Grid, String> {
    let text = text.replace("\r\n", "\n");
    // Excel writes this line for itself.
    let (in_file, text, first_line) = match text.split_once('\n') {
        Some((first, rest))
            if first.trim_end_matches(' ').len() == 5 && first.starts_with("sep=") =>
        {
            (Some(Separator(first.chars().nth(4))), rest, 2)
        }
        _ => (None, text.as_str(), 1),
    };
    let Separator(separator) = match options.separator.or(in_file) {
        Some(stated) => stated,
        None => separator(text, options)?,
    };
    let dialect = Dialect { separator, quotes: options.quotes };
    let width = usual_width(text, dialect, 1).map_or(1, |(_, width)| width);
    let mut grid = Grid::default();
    let mut has_bare_cells = false;
    for Record { line, fields } in records(text, dialect) {
        let number = line + first_line;
        if let Some(fault) = dialect.fault(&fields, width) {
            let why = format!("line {number}: {}", fault.message());
            if fault == Fault::NotClosed {
                return Err(why);
            }
            grid.faults.push((number, why));
        }
        let is_bare = |field: &Field| !field.is_quoted && !NULLS.contains(&field.text.trim());
        has_bare_cells |=
            fields.len() == width && !grid.rows.is_empty() && fields.iter().any(is_bare);
        let cell = |field: &Field| {
            let is_needless =
                field.is_quoted && !separator.is_some_and(|it| field.text.contains(it));
            Cell::of(&field.text, if is_needless { Origin::Quoted } else { Origin::Plain })
        };
        grid.rows.push(Row::new(number, fields.iter().map(cell)));
    }
    grid.has_bare_commas = has_bare_cells && separator == Some(',');
    if !has_bare_cells {
        grid.rows.iter_mut().for_each(Row::make_plain);
    }
    Ok(grid)
}

/// The separator that gives most rows the same number of columns, and the most of them.
fn separator(text: &str, options: &Options) -> Result<Separator, String> {
    let dialect = |separator| Dialect { separator, quotes: options.quotes };
    let score = |separator: char| usual_width(text, dialect(Some(separator)), 2);
    let best = USUAL.into_iter().rev().max_by_key(|it| score(*it)).unwrap_or(',');
    let lines: Vec<&str> =
        text.lines().filter(|it| !it.trim().is_empty()).take(FIRST_ROWS).collect();
    let flag = |it: char| if it == '\t' { "tab".to_owned() } else { quoted(&it.to_string()) };
    let Some((alike, width)) = score(best) else {
        let is_everywhere = |it: &char| score(*it).is_some_and(|(alike, _)| alike == lines.len());
        let is_aligned = lines.len() > 1 && lines.iter().all(|line| line.trim().contains("  "));
        return match UNUSUAL.into_iter().find(is_everywhere) {
            Some(other) => Err(format!(
                "{other:?} may separate its columns: --separator {} or --separator none says which",
                flag(other)
            )),
            None if is_aligned => Err(
                "blanks may align its columns: save it as CSV, or --separator none reads one column".to_owned(),
            ),
            None => Ok(Separator(Some(best))),
        };
    };
    // Commas are common within values, and the other separators are not.
    let is_rival = |it: &char| {
        *it != best && score(*it).is_some_and(|it| it.0 == alike && (best == ',' || it.1 == width))
    };
    if let Some(rival) = USUAL.into_iter().find(is_rival).filter(|_| alike > 1) {
        let best = flag(best);
        let rival = flag(rival);
        return Err(format!(
            "two characters may separate its columns: --separator {best} or --separator {rival} says which"
        ));
    }
    // A list of names such as `Meyer, Anna` below its heading.
    let is_prose = |line: &&str| line.split(best).skip(1).all(|rest| rest.starts_with(' '));
    let is_stated = options.header.is_some() || options.no_header;
    let is_list = lines.iter().all(is_prose) && !lines[0].contains(best);
    let is_quoted = lines.iter().any(|line| line.contains(&format!("{best} \"")));
    if is_list
        && !is_stated
        && !is_quoted
        && text.trim_start().lines().nth(1) == lines.get(1).copied()
    {
        Err(format!(
            "its first row may be a title, or name its only column: --separator {} or --separator none says which",
            flag(best)
        ))
    } else {
        Ok(Separator(Some(best)))
    }
}

/// How many of the first rows have the most common number of cells, and that number, from `least` on.
fn usual_width(text: &str, dialect: Dialect, least: usize) -> Option<(usize, usize)> {
    let widths = records(text, dialect).take(FIRST_ROWS).map(|record| record.fields.len());
    let widths: Vec<usize> = widths.filter(|width| *width >= least).collect();
    let alike = |width: &usize| widths.iter().filter(|other| *other == width).count();
    widths.iter().map(|width| (alike(width), *width)).max()
}

/// The records without empty lines. Their lines count from 0.
fn records(mut rest: &str, dialect: Dialect) -> impl Iterator<Item = Record> {
    let mut line = 0;
    iter::from_fn(move || {
        let before = rest;
        let lines_up_to =
            |rest: &str| before[..before.len() - rest.len()].matches('\n').count() as u64;
        rest = rest.trim_start_matches(['\n', '\r']);
        if rest.is_empty() {
            return None;
        }
        let mut record = Record { line: line + lines_up_to(rest), fields: Vec::new() };
        loop {
            record.fields.push(dialect.field(&mut rest));
            match dialect.separator.and_then(|separator| rest.strip_prefix(separator)) {
                Some(next) => rest = next,
                None => break,
            }
        }
        line += lines_up_to(rest);
        Some(record)
    })
}

impl Dialect {
    /// Takes a field, up to the separator or line end after it.
    fn field(self, rest: &mut &str) -> Field {
        let start = rest.trim_start_matches(|c| c == ' ' && !self.ends_field(c));
        let is_indented = start.len() < rest.len();
        let inner = start.strip_prefix('"').filter(|_| self.quotes != Some(Quotes::None));
        let mut fault = None;
        match inner.map(|inner| self.enclosed(inner)) {
            Some(Some((text, mut after))) => {
                let is_followed = !self.bare(&mut after).trim().is_empty();
                // ` "Dawn" (study)` keeps its marks.
                if !is_indented || !(is_followed || text.contains('\n')) {
                    *rest = after;
                    let is_doubtful = is_indented && self.quotes.is_none();
                    fault = is_doubtful.then_some(Fault::BlankBeforeMark);
                    fault = fault.or(is_followed.then_some(Fault::TextAfterMark));
                    return Field { text, is_quoted: true, fault };
                }
            }
            Some(None) if !is_indented => fault = Some(Fault::NotClosed),
            _ => {}
        }
        Field { text: self.bare(rest).to_owned(), is_quoted: false, fault }
    }

    fn ends_field(self, character: char) -> bool {
        matches!(character, '\n' | '\r') || Some(character) == self.separator
    }

    fn bare<'a>(self, rest: &mut &'a str) -> &'a str {
        let (text, after) = rest.split_at(rest.find(|c| self.ends_field(c)).unwrap_or(rest.len()));
        *rest = after;
        text
    }

    /// The text up to the closing mark, and what follows that.
    fn enclosed(self, inner: &str) -> Option<(String, &str)> {
        let mut text = String::new();
        let mut characters = inner.chars();
        loop {
            let character = characters.next()?;
            let rest = characters.as_str();
            match character {
                '\\' if self.quotes == Some(Quotes::Backslash) && rest.starts_with(['"', '\\']) => {
                    text.extend(characters.next());
                }
                '"' if rest.starts_with('"') => text.extend(characters.next()),
                '"' => return Some((text, rest)),
                _ => text.push(character),
            }
        }
    }

    /// The first fault of a record, in a file whose records usually have `width` fields.
    fn fault(self, fields: &[Field], width: usize) -> Option<Fault> {
        fields.iter().enumerate().find_map(|(at, field)| {
            let is_doubtful = self.quotes.is_none()
                && field.is_quoted
                && (self.is_ditto(&field.text, fields.len(), width)
                    || self.has_rows(&field.text, at, width)
                    || self.repeats_record(fields, at, width));
            field.fault.or(is_doubtful.then_some(Fault::SwallowedCells))
        })
    }

    /// Whether both marks around a text may be cells of their own, which mean "as above".
    fn is_ditto(self, text: &str, fields: usize, width: usize) -> bool {
        let has_separator = self.separator.is_some_and(|it| text.contains(it));
        text.starts_with(|c| self.ends_field(c))
            && text.ends_with(|c| self.ends_field(c))
            && (has_separator || width == 1)
            && (text.contains('\n') || fields < width)
    }

    /// Whether the further lines of the cell at this index begin as its record does, or have the separators
    /// of whole rows in a file that puts blanks after them. In a single column, each line may be a row.
    fn repeats_record(self, fields: &[Field], at: usize, width: usize) -> bool {
        let Some((first, rest)) = fields[at].text.split_once('\n') else { return false };
        let Some(separator) = self.separator.filter(|_| width > 1) else { return true };
        let count = |text: &str| text.matches(separator).count();
        let start = |line: &str| shape(line.split(separator).next().unwrap_or_default().trim());
        let own = start(fields[0].text.lines().next().unwrap_or_default());
        let is_like_record = |line: &str| count(line) >= at.max(1) && start(line) == own;
        let is_spaced = fields.iter().any(|it| !it.is_quoted && it.text.starts_with(' '));
        // The address `12, High St, Leeds` has blanks that its record lacks.
        let is_prose = !is_spaced
            && fields.len() > 2
            && fields[at].text.split(separator).skip(1).all(|it| it.starts_with(' '));
        (own.contains(&'9')
            && !is_prose
            && !own.contains(&' ')
            && rest.lines().all(is_like_record)
            && count(rest) > 0)
            || (is_spaced
                && at + count(first) + 1 == width
                && rest.lines().last().map(count) == Some(at))
    }

    /// Whether the text of the cell at this index may be the end of a row and the beginning of a later
    /// one. The commas of an address are followed by blanks.
    fn has_rows(self, text: &str, at: usize, width: usize) -> bool {
        let (Some(separator), Some((first, _))) = (self.separator, text.split_once('\n')) else {
            return false;
        };
        let count = |text: &str| text.matches(separator).count();
        let is_tight = |(at, mark): (usize, &str)| {
            let front = &text[..at];
            let rest = &text[at + mark.len()..];
            !(rest.starts_with([' ', '\n']) || (separator == ',' && is_in_amount(front, rest)))
        };
        at + count(first) < width
            && count(text) + 1 >= width
            && text.lines().all(|line| count(line) < width)
            && (separator == '\t' && count(text) > 0 || text.match_indices(separator).any(is_tight))
    }
}

/// Whether the comma between two texts is that of `$1,200` or of `about 1,200 pieces`.
fn is_in_amount(front: &str, rest: &str) -> bool {
    let is_digit = |c: char| c.is_ascii_digit();
    let before = front.trim_end_matches(is_digit);
    let after = rest.trim_start_matches(is_digit);
    (1..=3).contains(&(front.len() - before.len()))
        && rest.len() - after.len() == 3
        && (before.ends_with(['$', '£', '€', '¥', '₹'])
            || (before.ends_with(' ') && after.starts_with(' ')))
}

impl Fault {
    fn message(self) -> String {
        let (what, other) = match self {
            Self::NotClosed => {
                ("a quotation mark has no second one", "--quotes backslash reads \\\" as a mark")
            }
            Self::TextAfterMark => {
                ("text follows a closing quotation mark", "--quotes backslash reads \\\" as a mark")
            }
            Self::BlankBeforeMark => {
                ("a blank precedes a quotation mark", "--quotes standard removes the marks")
            }
            Self::SwallowedCells => (
                "quotation marks enclose what look like further cells or rows",
                "--quotes standard reads one cell",
            ),
        };
        format!("{what}: --quotes none keeps all marks as characters, {other}")
    }
}
