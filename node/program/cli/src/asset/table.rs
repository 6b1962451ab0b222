//! What the commands that read a table share.

mod faults;
mod flags;

use std::path::Path;

use cairn_base::exit::Failure;
use cairn_ledger::{
    class::{Decimals, Schema},
    json::{self, Strictness},
    limits::AMOUNT_MAX,
};
use cairn_tables::{Doubts, Options, Plan};

pub(super) use self::{
    faults::Faults,
    flags::{ReadingFlags, TableFlags},
};
use crate::console::print::harmless;

/// The failure for the doubts about a file.
pub(super) fn stop(file: &Path, doubts: &[String]) -> Failure {
    let doubts = Doubts(doubts.iter().map(|doubt| harmless(doubt)).collect());
    Failure::general(format!("{}: {doubts}", file.display()))
}

/// Reads the file. The sentences that quote it are made safe for a terminal.
pub(super) fn read(file: &Path, options: &Options) -> Result<Plan, Failure> {
    let plan = Plan::read(file, options).map_err(|Doubts(doubts)| stop(file, &doubts))?;
    for warning in &plan.warnings {
        note!("warning: {}", harmless(warning));
    }
    Ok(Plan { header: plan.header.as_deref().map(harmless), ..plan })
}

/// The shares of a cell. The table has decided what separates its decimals, so it has digits and perhaps a point.
pub(super) fn shares_in(text: &str, decimals: Decimals) -> Result<u64, String> {
    let shares = if decimals.is_zero() { text.parse().ok() } else { decimals.shares(text).ok() };
    shares.filter(|it| (1..=AMOUNT_MAX).contains(it)).ok_or_else(|| {
        if decimals.is_zero() {
            return format!("the amount {text} is no whole number from 1 to {AMOUNT_MAX}");
        }
        let (step, most) = (decimals.text(1), decimals.text(AMOUNT_MAX));
        format!("the amount {text} is no multiple of {step} from {step} to {most}, and an amount is never rounded")
    })
}

/// Checks JSON text against a schema, if there is one. Messages call the text `name`.
pub(super) fn check_schema(schema: Option<&Schema>, text: &str, name: &str) -> Result<(), String> {
    let Some(schema) = schema else { return Ok(()) };
    let value = json::parse(text.as_bytes(), Strictness::Strict).map_err(|it| it.to_string())?;
    schema.check(&value, name).map_err(|refusal| refusal.detail())
}
