//! Recoveries: blocks that members signed with their member keys. Those keys are copied and never
//! retired, so their signatures do not suffice: the trust file must name each recovery.

use sha2::{Digest, Sha256};

use crate::{BlockReference, Trust, VerifyError, header::Header};

/// Domain tag of the list of recoveries.
const TAG: &[u8] = b"cairn/recoveries/1";

const FIELD: &str = "trust.recoveries";

/// The recoveries up to the block of a file, oldest first. `made` are the headers of its changes.
/// Errors have the name of the `file`, and of its `list` of changes.
///
/// # Errors
/// When they are not exactly those that the trust file names up to that height.
pub(crate) fn confirmed(
    (made, header): (&[Header], &Header),
    (file, list): (&str, &str),
    trust: &Trust,
) -> Result<Vec<BlockReference>, VerifyError> {
    let named: Vec<_> =
        trust.recoveries.iter().copied().filter(|it| it.height <= header.height).collect();
    // A receipt need not show the part of the chain before the checkpoint.
    let from = trust.checkpoint().map_or(0, |block| block.height);
    let shown = made.iter().chain([header]).filter(|it| it.is_recovery).map(Header::reference);
    let mut passed: Vec<_> =
        named.iter().copied().filter(|it| it.height <= from).chain(shown).collect();
    passed.sort_unstable();
    passed.dedup();

    if !planted!(AbandonedBranchCounts) {
        are_passed(&named, &passed, file)?;
    }
    if !planted!(RecoveryHidden) {
        are_all(&passed, header, (file, list))?;
    }
    if !planted!(MemberKeysSuffice) {
        are_named(&passed, &named, file)?;
    }
    Ok(passed)
}

/// The keys that a recovery replaced may sign on, on a branch that the members have abandoned.
fn are_passed(
    named: &[BlockReference],
    passed: &[BlockReference],
    file: &str,
) -> Result<(), VerifyError> {
    let Some(missed) = named.iter().find(|it| !passed.contains(it)) else { return Ok(()) };
    let wanted = format!(
        "the {file} does not pass through the recovery {missed}: it is of a branch that the members have abandoned, or it was made for a checkpoint that the trust file lacks, or the trust file is wrong"
    );
    Err(VerifyError::field(FIELD, wanted))
}

/// From protocol 3 on, a header has the hash of all recoveries before it.
fn are_all(
    passed: &[BlockReference],
    header: &Header,
    (file, list): (&str, &str),
) -> Result<(), VerifyError> {
    let Some(lineage) = &header.lineage else { return Ok(()) };
    let mut hash = Sha256::new().chain_update(TAG);
    for BlockReference { height, block_id } in passed.iter().filter(|it| it.height < header.height)
    {
        hash.update(height.to_be_bytes());
        hash.update(block_id);
    }
    if lineage.recoveries == *hash.finalize() {
        return Ok(());
    }
    let wanted = format!(
        "the header commits to other recoveries than the {file} shows, together with those before the checkpoint of the trust file"
    );
    Err(VerifyError::field(&format!("{file}.{list}"), wanted))
}

fn are_named(
    passed: &[BlockReference],
    named: &[BlockReference],
    file: &str,
) -> Result<(), VerifyError> {
    let unnamed = passed.iter().filter(|it| !named.contains(it));
    let unnamed: Vec<_> = unnamed.map(BlockReference::to_string).collect();
    if unnamed.is_empty() {
        return Ok(());
    }
    let wanted = format!(
        "the {file} rests on a recovery, which member keys signed and the trust file does not name. Ask the members of the federation, not the sender of the {file}, whether they continued the chain with this height and block id. If so, run `cairn trust add trust.json --recovery {}`, after `cairn trust new trust.json --genesis genesis.json` if you have only the genesis, and verify with trust.json",
        unnamed.join(" --recovery ")
    );
    Err(VerifyError::field(FIELD, wanted))
}
