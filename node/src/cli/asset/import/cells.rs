//! The rows and cells of a table, before the kinds of its columns are decided.

use cairn_base::text::is_blank;

use crate::cli::json::Json;

/// A row, with its number in the file.
#[derive(Clone, Debug, Default)]
pub(super) struct Row {
    pub(super) number: u64,
    pub(super) cells: Vec<Cell>,
    pub(super) is_hidden: bool,
    /// Whether it has nothing but formulas.
    pub(super) is_computed: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Cell {
    Empty,
    Text(String, Origin),
    /// A value whose kind the workbook has, as JSON.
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
}

/// What else a value of a workbook may mean.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Reading {
    /// The code that its format shows.
    Code(String),
    /// The target of its link.
    Link(String),
    /// Nothing, because no program has computed its formula.
    Uncomputed,
}

impl Row {
    pub(super) fn cell(&self, at: usize) -> &Cell {
        self.cells.get(at).unwrap_or(&Cell::Empty)
    }

    /// The cells with values, and their indexes.
    pub(super) fn filled(&self) -> impl Iterator<Item = (usize, &Cell)> + Clone {
        self.cells.iter().enumerate().filter(|(_, cell)| **cell != Cell::Empty)
    }

    /// The number of cells up to the last one with a value.
    pub(super) fn width(&self) -> usize {
        self.cells.iter().rposition(|cell| *cell != Cell::Empty).map_or(0, |at| at + 1)
    }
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

    pub(super) fn has_digit(&self) -> bool {
        self.shown().contains(|c: char| c.is_ascii_digit())
    }
}
