//! Encodes the unspent outputs in a [chunk](super) of a snapshot. Each is a *step* that creates an output. The saved
//! state of earlier versions has the same format, and also has steps that spend an output.
//!
//! ```text
//! step = 0 ‖ transaction ‖ index (u32) ‖ asset ‖ amount (u64) ‖ owner      created, with one owner
//!      | 1 ‖ transaction ‖ index ‖ asset ‖ amount ‖ condition ‖ owners     created, with any condition
//!      | 2 ‖ transaction ‖ index                                           spent
//! ```

use cairn_ledger::{
    condition::Fingerprint,
    encoding::{DecodeError, Reader, Writer},
    ids::{OutputReference, PublicKey, TransactionId},
    limits::TRANSACTION_BYTES_MAX,
    rules::OutputRow,
};

const PLAIN: u8 = 0;
const ANY: u8 = 1;
const SPENT: u8 = 2;
/// The most owners of an output. A transaction imported from BigchainDB may list more owners than its condition has
/// keys, so only its size limits them: the text of a key is at least as long as the key.
const OWNERS_MAX: usize = TRANSACTION_BYTES_MAX / size_of::<PublicKey>();

/// Creates or spends an output.
pub(crate) struct Step {
    pub(crate) at: OutputReference,
    /// `None` if the step spends the output.
    pub(crate) created: Option<OutputRow>,
}

/// Writes the step that creates an output.
pub(crate) fn put_created(steps: &mut Writer, at: OutputReference, output: &OutputRow) {
    let OutputRow { asset, amount, condition, owners } = output;
    let is_plain = matches!(owners[..], [owner] if Fingerprint::of_key(&owner) == *condition);
    steps.u8(if is_plain { PLAIN } else { ANY }).raw(&at.transaction.0).u32(at.index);
    steps.raw(&asset.0).u64(*amount);
    if !is_plain {
        steps.u8(condition.threshold.into()).raw(&condition.sha256).u64(condition.cost);
        steps.u32(u32::try_from(owners.len()).expect("limits keep owners few"));
    }
    for owner in owners {
        steps.raw(&owner.0);
    }
}

/// Reads the next step.
pub(crate) fn take(reader: &mut Reader<'_>) -> Result<Step, DecodeError> {
    let kind = reader.u8()?;
    let at = OutputReference { transaction: TransactionId(reader.array()?), index: reader.u32()? };
    if kind == SPENT {
        return Ok(Step { at, created: None });
    }
    let asset = TransactionId(reader.array()?);
    let amount = reader.u64()?;
    if kind == PLAIN {
        let owner = PublicKey(reader.array()?);
        let condition = Fingerprint::of_key(&owner);
        let row = OutputRow { asset, amount, condition, owners: [owner].into() };
        return Ok(Step { at, created: Some(row) });
    }
    // Any other kind is read as `ANY`. That admits no wrong output: each reader compares the decoded outputs with the
    // hash of the state.
    let condition =
        Fingerprint { threshold: reader.u8()? != 0, sha256: reader.array()?, cost: reader.u64()? };
    let count = reader.count(OWNERS_MAX)?;
    let owners: Result<Box<[_]>, _> = (0..count).map(|_| reader.array().map(PublicKey)).collect();
    Ok(Step { at, created: Some(OutputRow { asset, amount, condition, owners: owners? }) })
}

/// The outputs that some steps create. Any other step is an error.
pub(crate) fn take_created(steps: &[u8]) -> Result<Vec<(OutputReference, OutputRow)>, DecodeError> {
    let mut reader = Reader::new("unspent outputs", steps);
    let mut outputs = Vec::new();
    while !reader.is_done() {
        let Step { at, created } = take(&mut reader)?;
        outputs.push((at, created.ok_or_else(|| reader.malformed())?));
    }
    Ok(outputs)
}
