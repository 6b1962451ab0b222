//! The result of a check.

use std::fmt;

use cairn_ledger::ids::Height;
use serde::Serialize;

/// The most rows of a table that a report names.
pub(crate) const EXAMPLES_MAX: usize = 3;

/// How the tables differ from the ledger.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    /// The last block that was compared: the position when the check began.
    pub(crate) height: Height,
    pub(crate) ledger_height: Height,
    pub(crate) transactions: u64,
    pub(crate) differences: Vec<TableDifference>,
    pub(crate) repaired: bool,
}

/// The numbers of differing rows of one table.
#[derive(Debug, Default, Serialize)]
pub(crate) struct TableDifference {
    pub(crate) table: &'static str,
    pub(crate) missing: i64,
    pub(crate) changed: i64,
    pub(crate) extra: i64,
    /// The primary keys of some of them.
    pub(crate) examples: Vec<String>,
}

impl Report {
    /// Whether the tables agree with the ledger now, up to their position.
    pub fn is_ok(&self) -> bool {
        self.differences.is_empty() || self.repaired
    }

    pub(crate) fn add(&mut self, found: TableDifference) {
        let Some(sum) = self.differences.iter_mut().find(|it| it.table == found.table) else {
            return self.differences.push(found);
        };
        sum.missing += found.missing;
        sum.changed += found.changed;
        sum.extra += found.extra;
        sum.examples.extend(found.examples);
        sum.examples.truncate(EXAMPLES_MAX);
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for TableDifference { table, missing, changed, extra, examples } in &self.differences {
            writeln!(f, "{table}: {missing} missing, {changed} changed, {extra} extra")?;
            examples.iter().try_for_each(|key| writeln!(f, "  {}", key.escape_debug()))?;
        }
        let Self { height, ledger_height, transactions, .. } = self;
        let (verdict, remedy) = match (self.is_ok(), self.repaired) {
            (true, true) => ("were repaired, and agree with", ""),
            (true, false) => ("agree with", ""),
            (false, _) => ("differ from", " --repair corrects them."),
        };
        write!(
            f,
            "The tables {verdict} the ledger up to block {height} (transactions: {transactions}).{remedy}"
        )?;
        if ledger_height > height {
            write!(f, "\nThe sink is behind: the ledger was at block {ledger_height}.")?;
        }
        Ok(())
    }
}
