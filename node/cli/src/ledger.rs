//! `cairn export`, `cairn import` and `cairn verify ledger`: a ledger as a file that anyone can
//! verify.
//!
//! There are two formats, distinguished by their first line. Each has that line, the chain id (32
//! bytes), and every block in height order as a record: a length (u32, big-endian) and that many
//! bytes.
//!
//! *Two files.* `FILE` has the blocks without their certificates. It is identical on every
//! validator up to the same height. `FILE.certificates` has the certificates in the same format.
//! They differ between validators, because each keeps the first quorum of votes that it received;
//! each is a proof.
//!
//! *One stream*, for pipes: each block is followed by its certificate. The stream ends with an
//! empty record and the height of the last block (u64, big-endian), so that a truncated one is
//! detected.

mod export;
mod import;
mod records;
#[cfg(test)]
mod tests;
mod trusted;
mod verify;

use std::sync::Arc;

use cairn_ledger::{
    audit::{Audit, Totals},
    block::Block,
    ids::Height,
    state::Changes,
};
use serde_json::json;

pub(super) use self::{
    export::{Export, export},
    import::{Import, import, into_directory, was_imported},
    records::LedgerReader,
    trusted::Trusted,
    verify::verify,
};
use super::{dates, interrupt::Interrupt, print::Printed, progress::Progress};
use cairn_base::exit::Failure;

/// Why [`walk`] has stopped.
#[derive(Debug)]
pub(super) struct WalkError {
    pub(super) failure: Failure,
    /// The block that cannot be read or does not hold, if that is the reason.
    pub(super) block: Option<Height>,
}

impl From<Failure> for WalkError {
    fn from(failure: Failure) -> Self {
        Self { failure, block: None }
    }
}

impl From<WalkError> for Failure {
    fn from(error: WalkError) -> Self {
        error.failure
    }
}

/// Verifies a ledger from the first block to the last, and passes each valid block to a function. They
/// are those of the trusted chain only if it succeeds.
pub(super) fn walk(
    source: &mut LedgerReader,
    trusted: &Trusted,
    interrupt: &Interrupt,
    progress: &Progress,
    mut each: impl FnMut(Block, Changes) -> Result<(), Failure>,
) -> Result<Audit, WalkError> {
    let mut audit = Audit::new(Arc::clone(trusted.genesis()));
    loop {
        interrupt.check()?;
        let height = audit.tip().height.next();
        let invalid = |failure| WalkError { failure, block: Some(height) };
        let whole = source.next(height).map_err(|why| invalid(source.fail(&why)))?;
        let Some(whole) = whole else {
            trusted.check_end(&audit).map_err(|why| source.fail(&why))?;
            return Ok(audit);
        };
        let (block, changes) = audit.check(&whole).map_err(|error| {
            invalid(source.fail(&format!("block {height} does not hold: {error}")))
        })?;
        trusted.check(&block.header).map_err(|why| source.fail(&why))?;
        each(block, changes)?;
        progress.at(source.bytes());
    }
}

/// The summary of a verification.
pub(super) fn printed(
    did: &'static str,
    audit: &Audit,
    trusted: &Trusted,
    seconds: f64,
) -> Printed {
    let Totals { blocks, committed, refused, signatures } = audit.totals();
    let (tip, genesis) = (audit.tip(), trusted.genesis());
    let rate = (committed + refused) as f64 / seconds.max(1e-9);
    let mut fields = vec![
        (did, format!("{blocks} blocks of {}, every certificate and every rule", genesis.name())),
        (
            "transactions",
            format!("{committed} committed, {refused} refused, {signatures} signatures checked"),
        ),
        ("last block", dates::block_time(tip)),
        ("state root", tip.state_root.to_string()),
        ("took", format!("{seconds:.2} s, {rate:.0} transactions a second")),
    ];
    let mut recoveries = Vec::new();
    for recovery in audit.recoveries() {
        let is_confirmed = trusted.confirms(recovery);
        let remark = match is_confirmed {
            true => "which your trust file confirms",
            false => "NOT CONFIRMED: only member keys prove it and all after it; see cairn trust",
        };
        fields.push(("recovery", format!("{recovery}, {remark}")));
        let (height, block_id) = (recovery.height, recovery.block_id);
        recoveries.push(json!({"height": height, "block_id": block_id, "confirmed": is_confirmed}));
    }
    let json = json!({
        "blocks": blocks, "committed": committed, "refused": refused, "signatures": signatures,
        "block": tip.block, "time_ms": tip.time_ms, "time": (tip.height.0 > 0).then(|| dates::utc(tip.time_ms)),
        "state_root": tip.state_root, "seconds": seconds,
        "recoveries": recoveries,
    });
    Printed::fields(&fields, json)
}
