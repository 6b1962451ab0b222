//! The columns of tables on the screen and of `--once`, and the selection of those that fit.

use super::{
    history::NewBlocks,
    numbers::{ago, bytes, known, rate, seconds, share},
    peers::PeerRow,
    view::{ValidatorRow, ValidatorState},
};

/// The severity of a value, shown as a colour. The text has the same information.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Severity {
    /// Normal.
    #[default]
    Normal,
    /// Not normal, without a loss so far.
    Warning,
    /// Failed.
    Error,
}

/// One column of a table.
pub(super) struct Column<T> {
    pub(super) head: &'static str,
    /// Its width in characters; the first column of a table gets the remaining width.
    pub(super) width: u16,
    /// Whether it is aligned to the right, as numbers are.
    pub(super) right: bool,
    /// If not all columns fit, those with the greatest rank are left out first.
    rank: u8,
    pub(super) text: fn(&T) -> String,
    pub(super) severity: fn(&T) -> Severity,
}

impl<T> Column<T> {
    fn new(head: &'static str, width: u16, rank: u8, text: fn(&T) -> String) -> Self {
        Self { head, width, right: true, rank, text, severity: |_| Severity::Normal }
    }

    fn left(self) -> Self {
        Self { right: false, ..self }
    }

    fn with_severity(self, severity: fn(&T) -> Severity) -> Self {
        Self { severity, ..self }
    }
}

impl ValidatorState {
    /// The severity of the state.
    pub(super) fn severity(self) -> Severity {
        match self {
            Self::Voting | Self::Following | Self::Observing => Severity::Normal,
            Self::CatchingUp | Self::Behind | Self::NotReady | Self::Founding => Severity::Warning,
            Self::OtherChain | Self::NotAnswering => Severity::Error,
        }
    }
}

/// The header of the column with the state of a validator.
pub(super) const STATE: &str = "state";

/// The minimum width of names.
const NAME_WIDTH: u16 = 12;

/// With a larger share of missed votes, a validator does not vote, or always votes too late.
const MISSED_MAX: f64 = 0.9;

/// The columns of validators. With 80 characters, all up to `free` fit.
pub(super) fn validator_columns() -> Vec<Column<ValidatorRow>> {
    let leads =
        |row: &ValidatorRow| if row.leads == Some(true) { "*".to_owned() } else { String::new() };
    let state = |row: &ValidatorRow| row.state.text().to_owned();
    let missed = |row: &ValidatorRow| match row.votes_missing_share {
        Some(share) if share >= MISSED_MAX => Severity::Warning,
        _ => Severity::Normal,
    };
    let behind = |row: &ValidatorRow| match row.behind {
        Some(behind) if behind > super::history::BEHIND_MAX => Severity::Warning,
        _ => Severity::Normal,
    };
    vec![
        Column::new("validator", NAME_WIDTH, 0, |row: &ValidatorRow| {
            known(row.validator.clone(), |it| it)
        })
        .left(),
        Column::new("*", 1, 4, leads),
        Column::new(STATE, 13, 0, state).left().with_severity(|row| row.state.severity()),
        Column::new("height", 8, 1, |row: &ValidatorRow| known(row.height, |it| it.to_string())),
        Column::new("lag", 5, 2, |row: &ValidatorRow| known(row.behind, |it| it.to_string()))
            .with_severity(behind),
        Column::new("round", 5, 6, |row: &ValidatorRow| known(row.round, |it| it.to_string())),
        Column::new("peers", 5, 3, |row: &ValidatorRow| known(row.peers, |it| it.to_string())),
        Column::new("req/s", 5, 5, |row: &ValidatorRow| known(row.requests_per_second, rate)),
        Column::new("missed", 6, 7, |row: &ValidatorRow| known(row.votes_missing_share, share))
            .with_severity(missed),
        Column::new("mem", 5, 8, |row: &ValidatorRow| known(row.resident_bytes, bytes)),
        Column::new("free", 5, 9, |row: &ValidatorRow| known(row.data_free_bytes, bytes)),
        Column::new("version", 9, 11, |row: &ValidatorRow| known(row.version.clone(), |it| it))
            .left(),
        Column::new("admin port", 22, 10, |row: &ValidatorRow| row.admin.clone()).left(),
    ]
}

/// The columns of peers.
pub(super) fn peer_columns() -> Vec<Column<PeerRow>> {
    vec![
        Column::new("peer", NAME_WIDTH, 0, |row: &PeerRow| row.validator.clone()).left(),
        Column::new("round trip", 10, 1, |row: &PeerRow| {
            known(row.round_trip_min_seconds, seconds)
        }),
        Column::new("longest", 8, 2, |row: &PeerRow| known(row.round_trip_max_seconds, seconds)),
        Column::new("sent/s", 7, 3, |row: &PeerRow| bytes(row.sent_bytes_per_second)),
        Column::new("received/s", 10, 4, |row: &PeerRow| bytes(row.received_bytes_per_second)),
    ]
}

/// New blocks, and the current time.
pub(super) struct BlockRow<'a> {
    pub(super) blocks: &'a NewBlocks,
    pub(super) unix_ms: u64,
}

/// The columns of blocks.
pub(super) fn block_columns<'a>() -> Vec<Column<BlockRow<'a>>> {
    let heights = |row: &BlockRow<'_>| match row.blocks {
        NewBlocks { height, blocks: 1, .. } => height.to_string(),
        NewBlocks { height, blocks, .. } => {
            format!("{}–{height}", height.saturating_sub(blocks - 1))
        }
    };
    #[expect(clippy::cast_precision_loss, reason = "it is shown in seconds")]
    let age = |row: &BlockRow<'_>| {
        ago(row.unix_ms.saturating_sub(row.blocks.seen_unix_ms) as f64 / 1000.0) + " ago"
    };
    vec![
        Column::new("block", 17, 0, heights).left(),
        Column::new("transactions", 12, 1, |row: &BlockRow<'_>| {
            known(row.blocks.transactions, |it| it.to_string())
        }),
        Column::new("committed", 9, 3, |row: &BlockRow<'_>| {
            known(row.blocks.committed, |it| it.to_string())
        }),
        Column::new("apart", 8, 4, |row: &BlockRow<'_>| {
            known(row.blocks.interval_seconds, seconds)
        }),
        Column::new("seen", 10, 2, age),
    ]
}

/// The columns that fit, with their widths. The first one may grow up to `first`: to a third of the
/// width before others are left out, because names may have a common prefix, and then by the
/// remaining width.
pub(super) fn fitting<T>(columns: &[Column<T>], width: u16, first: u16) -> Vec<(&Column<T>, u16)> {
    let mut ranks: Vec<usize> = (0..columns.len()).collect();
    ranks.sort_by_key(|at| columns[*at].rank);
    let mut taken = vec![false; columns.len()];
    let mut left = width.saturating_add(1);
    let wide = |at: usize| match columns[at].width {
        least if at == 0 => first.min(width / 3).max(least).min(width),
        exactly => exactly,
    };
    for at in ranks {
        let Some(rest) = left.checked_sub(wide(at) + 1) else { continue };
        (taken[at], left) = (true, rest);
    }
    let mut fitting: Vec<(&Column<T>, u16)> =
        (0..columns.len()).filter(|at| taken[*at]).map(|at| (&columns[at], wide(at))).collect();
    if let Some((_, name)) = fitting.first_mut() {
        *name = (*name + left).min(first.max(*name));
    }
    fitting
}

/// A table of all columns with a header.
pub(super) fn table<T>(columns: &[Column<T>], items: &[T]) -> Vec<Vec<String>> {
    let head = columns.iter().map(|column| column.head.to_owned()).collect();
    let line = |item: &T| columns.iter().map(|column| (column.text)(item)).collect();
    let rows = items.iter().map(line);
    std::iter::once(head).chain(rows).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_omitted_by_rank_and_never_truncated() {
        #[rustfmt::skip]
        let table = [
            (80,  11, "validator * state height lag round peers req/s missed mem free",                    "the most important columns"),
            (80,  26, "validator * state height lag round peers req/s",                                    "long names"),
            (160, 40, "validator * state height lag round peers req/s missed mem free version admin port", "all"),
            (79,  11, "validator * state height lag round peers req/s missed mem",                         "one column less"),
            (60,  11, "validator * state height lag peers req/s",                                          "by rank, not in order"),
            (40,  11, "validator * state height",                                                          "narrow"),
            (20,  11, "validator * lag",                                                                   "very narrow"),
            (5,   11, "validator",                                                                         "only a name fits"),
            (0,   11, "validator",                                                                         "nothing fits"),
        ];
        for (width, first, expected, why) in table {
            let columns = validator_columns();
            let fitting = fitting(&columns, width, first);
            let heads: Vec<&str> = fitting.iter().map(|(column, _)| column.head).collect();
            assert_eq!(heads.join(" "), expected, "{why}");
            let used: u16 = fitting.iter().map(|(_, width)| width + 1).sum();
            assert!(used <= width + 1, "{why}: {used}");
        }
    }
}
