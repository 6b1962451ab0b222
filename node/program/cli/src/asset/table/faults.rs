//! Collects what is wrong with the rows of a file, for one message.

use std::{collections::BTreeMap, path::Path};

use cairn_base::exit::Failure;
use cairn_tables::{named_rows, row_list};

use crate::console::print::harmless;

/// The rows of each fault.
#[derive(Default)]
pub(crate) struct Faults(BTreeMap<String, Vec<u64>>);

impl Faults {
    pub(crate) fn add(&mut self, row: u64, why: String) {
        self.0.entry(why).or_default().push(row);
    }

    /// Fails if there are any.
    pub(crate) fn check(self, file: &Path) -> Result<(), Failure> {
        if self.0.is_empty() {
            return Ok(());
        }
        let mut faults: Vec<_> = self.0.into_iter().map(|(why, rows)| (rows, why)).collect();
        faults.iter_mut().for_each(|(rows, _)| rows.sort_unstable());
        faults.sort_unstable();
        let mut message = format!("{}: nothing was written:\n", file.display());
        let mut all = Vec::new();
        for (rows, why) in faults {
            message += &format!("  {}: {}\n", named_rows(&rows), harmless(&why));
            all.extend(rows);
        }
        all.sort_unstable();
        all.dedup();
        Err(Failure::general(format!(
            "{message}Correct the file, or leave out the rows with --skip {}",
            row_list(&all)
        )))
    }
}
