//! The rows and cells of a table, before the kinds of its columns are decided.

use std::ops::Range;

use cairn_base::text::is_blank;

use crate::json::Json;

/// A row, with its number in the file.
#[derive(Clone, Debug, Default)]
pub(super) struct Row {
    pub(super) number: u64,
    /// The filled cells by ascending index. Empty cells need no memory.
    cells: Vec<(usize, Cell)>,
    /// How many cells a text file has for it, with the empty ones.
    pub(super) length: usize,
    pub(super) is_hidden: bool,
    /// Whether it has nothing but formulas.
    pub(super) is_computed: bool,
    /// Whether Cairn has exported it, so that it is no total.
    pub(super) is_exported: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Cell {
    Empty,
    Text(String, Origin),
    /// A value whose kind the workbook has, as JSON; or the null or the empty object of an export.
    Typed(Json),
    /// A value of a workbook that may mean something else.
    Twofold(Box<(Cell, Reading)>),
    /// A value that the workbook does not have, with the reason.
    Lost(String),
}

/// How strongly a file says that a text is no number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    Plain,
    /// It has quotation marks that it does not need, and other cells have none.
    Quoted,
    /// A workbook has it as a text.
    Stored,
    /// Its cell has the format Text.
    Formatted,
    /// An export of Cairn has exactly this text.
    Exact,
    /// An export of Cairn has the value of which this is the JSON.
    Json,
}

/// What else a value of a workbook may mean.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Reading {
    /// The code that its format shows.
    Code(String),
    /// The decimal with the zeros that its format adds, as in the version `1.10`.
    Padded(String),
    /// Nothing, because its format hides it.
    Hidden,
    /// The target of its link.
    Link(String),
    /// Nothing, because no program has computed its formula.
    Uncomputed,
}

impl Row {
    pub(super) fn new(number: u64, cells: impl IntoIterator<Item = Cell>) -> Self {
        let mut row = Self { number, ..Self::default() };
        for cell in cells {
            row.set(row.length, cell);
            row.length += 1;
        }
        row
    }

    pub(super) fn cell(&self, at: usize) -> &Cell {
        self.position(at).map_or(&Cell::Empty, |found| &self.cells[found].1)
    }

    pub(super) fn set(&mut self, at: usize, cell: Cell) {
        match (self.position(at), cell) {
            (Ok(found), Cell::Empty) => drop(self.cells.remove(found)),
            (Ok(found), cell) => self.cells[found].1 = cell,
            (Err(_), Cell::Empty) => {}
            (Err(next), cell) => self.cells.insert(next, (at, cell)),
        }
    }

    pub(super) fn clear(&mut self, columns: &Range<usize>) {
        self.cells.retain(|(at, _)| !columns.contains(at));
    }

    /// Forgets which texts had quotation marks.
    pub(super) fn make_plain(&mut self) {
        for (_, cell) in &mut self.cells {
            if let Cell::Text(_, origin) = cell {
                *origin = Origin::Plain;
            }
        }
    }

    /// The cells with values, and their indexes.
    pub(super) fn filled(&self) -> impl Iterator<Item = (usize, &Cell)> + Clone {
        self.cells.iter().map(|(at, cell)| (*at, cell))
    }

    pub(super) fn cells_mut(&mut self) -> impl Iterator<Item = &mut Cell> {
        self.cells.iter_mut().map(|(_, cell)| cell)
    }

    /// The number of cells up to the last one with a value.
    pub(super) fn width(&self) -> usize {
        self.cells.last().map_or(0, |(at, _)| at + 1)
    }

    fn position(&self, at: usize) -> Result<usize, usize> {
        self.cells.binary_search_by_key(&at, |(at, _)| *at)
    }
}

/// The text with one `9` for each run of digits, and one `a` for each run of letters.
pub(super) fn shape(text: &str) -> Vec<char> {
    let class = |c: char| match c {
        '0'..='9' => '9',
        _ if c.is_alphabetic() => 'a',
        _ => c,
    };
    let mut classes: Vec<char> = text.chars().map(class).collect();
    classes.dedup();
    classes
}

impl Cell {
    pub(super) fn of(text: &str, origin: Origin) -> Self {
        let text = text.trim_matches(is_blank);
        if text.is_empty() { Self::Empty } else { Self::Text(text.to_owned(), origin) }
    }

    pub(super) fn or(self, reading: Reading) -> Self {
        Self::Twofold(Box::new((self, reading)))
    }

    /// The value as a text.
    pub(super) fn shown(&self) -> &str {
        match self {
            Self::Text(text, _) | Self::Typed(Json::String(text) | Json::Number(text)) => text,
            Self::Typed(Json::Bool(true)) => "true",
            Self::Typed(Json::Bool(false)) => "false",
            Self::Twofold(twofold) => twofold.0.shown(),
            Self::Empty | Self::Lost(_) | Self::Typed(_) => "",
        }
    }

    /// Whether it is a formula that no program has computed, or another value that the workbook lacks.
    pub(super) fn lacks_value(&self) -> bool {
        match self {
            Self::Twofold(twofold) => twofold.1 == Reading::Uncomputed || twofold.0.lacks_value(),
            other => matches!(other, Self::Lost(_)),
        }
    }

    /// Whether it is the null or the empty object of an export, which fits a column of any kind.
    pub(super) fn is_void(&self) -> bool {
        matches!(self, Self::Typed(Json::Null | Json::Object(_)))
    }

    pub(super) fn has_digit(&self) -> bool {
        self.shown().contains(|c: char| c.is_ascii_digit())
    }
}
