//! Recoveries: blocks that members signed with their member keys. Member keys have copies in backups and are never
//! retired, so thieves could have signed a recovery. A recovery therefore counts only if the trust file names it too.

use sha2::{Digest, Sha256};

use crate::{BlockReference, Trust, VerifyError, header::Header};

/// Domain tag of the list of recoveries.
const TAG: &[u8] = b"cairn/recoveries/1";

/// The path in errors that the trust file may cause.
const FIELD: &str = "trust.recoveries";

/// Returns the recoveries up to `header`, oldest first. `change_headers` are the headers of the changes before it.
/// `file` and `list` form the path of those changes in errors, such as `receipt.changes` or `read.blocks`.
///
/// # Errors
/// When the recoveries are not exactly those that the trust file names up to that height.
pub(crate) fn check_confirmed(
    change_headers: &[Header],
    header: &Header,
    file: &str,
    list: &str,
    trust: &Trust,
) -> Result<Vec<BlockReference>, VerifyError> {
    let mut named = trust.recoveries.clone();
    named.retain(|recovery| recovery.height <= header.height);
    // `passed` has the recoveries on the file's branch of the chain, and `named` those of the trust file. A file need
    // not show the blocks up to the checkpoint, so the named recoveries among them count as passed.
    let mut passed = named.clone();
    passed.retain(|recovery| recovery.height <= trust.checkpoint_height());
    let shown = change_headers.iter().chain([header]);
    passed.extend(shown.filter(|header| header.is_recovery).map(Header::reference));
    passed.sort_unstable();
    passed.dedup();

    if !planted!(AbandonedBranchCounts) {
        check_all_passed(&named, &passed, file)?;
    }
    if !planted!(RecoveryHidden) {
        check_none_hidden(&passed, header, file, list)?;
    }
    if !planted!(MemberKeysSuffice) {
        check_all_named(&passed, &named, file)?;
    }
    Ok(passed)
}

/// Checks that the chain of the file has each recovery of the trust file. The keys that a recovery has replaced can go
/// on signing a branch that the members have abandoned.
fn check_all_passed(
    named: &[BlockReference],
    passed: &[BlockReference],
    file: &str,
) -> Result<(), VerifyError> {
    let Some(missed) = named.iter().find(|recovery| !passed.contains(recovery)) else {
        return Ok(());
    };
    let wanted = format!(
        "the {file} does not pass through the recovery {missed}: it is of a branch that the members have abandoned, or it was made for a checkpoint that the trust file lacks, or the trust file is wrong"
    );
    Err(VerifyError::field(FIELD, wanted))
}

/// Checks that the file hides no recovery. From protocol 3 on, a header has the hash of all recoveries before it.
fn check_none_hidden(
    passed: &[BlockReference],
    header: &Header,
    file: &str,
    list: &str,
) -> Result<(), VerifyError> {
    let Some(lineage) = &header.lineage else { return Ok(()) };
    let mut hash = Sha256::new().chain_update(TAG);
    let earlier = passed.iter().filter(|recovery| recovery.height < header.height);
    for BlockReference { height, block_id } in earlier {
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

/// Checks that the trust file names each recovery that the chain of the file has.
fn check_all_named(
    passed: &[BlockReference],
    named: &[BlockReference],
    file: &str,
) -> Result<(), VerifyError> {
    let unnamed = passed.iter().filter(|recovery| !named.contains(recovery));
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
