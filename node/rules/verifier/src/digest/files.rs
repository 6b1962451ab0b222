//! The fields of a certified digest, and of the proofs of inclusion and consistency.

use super::{Digest, FORM};
use crate::{
    VerifyError,
    changes::Decision,
    header::Header,
    json::Field,
    receipt::{read_certificate, read_change},
};

/// The version of all three formats.
const FORMAT: u64 = 1;

/// A parsed certified digest. Only the form of its fields is checked.
pub(super) struct CertifiedFile {
    pub(super) digest: Digest,
    pub(super) header: Header,
    pub(super) decision: Decision,
    /// The hash of the ledger's state. It is needed only to compute the header's `state_root` again.
    pub(super) state_hash: [u8; 32],
    /// The inclusion path of the last block.
    pub(super) path: Vec<[u8; 32]>,
    /// The proof of consistency. It may be missing, and is read only by [`consistency_path`].
    pub(super) consistency: Field,
}

impl CertifiedFile {
    pub(super) fn read(text: &[u8]) -> Result<Self, VerifyError> {
        let [format, digest, header, certificate, voters, changes, state_hash, path, consistency] =
            Field::read("digest", text)?.members([
                "format",
                "digest",
                "header",
                "certificate",
                "voters",
                "changes",
                "state_hash",
                "path",
                "consistency",
            ])?;
        check_format(&format)?;
        let digest = Digest::parse(digest.text(FORM)?).ok_or_else(|| digest.wrong(FORM))?;
        let header = Header::read(&header.digits()?, "digest.header")?;
        // Digests exist from protocol 4 on, whose headers have version 3. Only that version has a lineage.
        if header.lineage.is_none() {
            return Err(VerifyError::field("digest.header", "must begin with `cairn/header/3`"));
        }
        let changes = changes.optional().map_or(Ok(Vec::new()), Field::list)?;
        let decision = Decision {
            certificate: read_certificate(certificate)?,
            voters: Some(voters.digits()?),
            changes: changes.into_iter().map(read_change).collect::<Result<_, _>>()?,
        };
        let state_hash = state_hash.bytes()?;
        let path = path.hashes()?;
        Ok(Self { digest, header, decision, state_hash, path, consistency })
    }
}

/// The path in a proof of inclusion, which must be for this height and size.
pub(super) fn inclusion_path(
    proof: &[u8],
    height: u64,
    size: u64,
) -> Result<Vec<[u8; 32]>, VerifyError> {
    let [format, height_field, size_field, path] =
        Field::read("proof", proof)?.members(["format", "height", "size", "path"])?;
    check_format(&format)?;
    check_number(&height_field, height, "the height of the receipt")?;
    check_number(&size_field, size, "the size of the digest")?;
    path.hashes()
}

/// The path in a proof of consistency, which must be for these sizes.
pub(super) fn consistency_path(
    proof: Field,
    from: u64,
    to: u64,
) -> Result<Vec<[u8; 32]>, VerifyError> {
    let [format, from_field, to_field, path] = proof.members(["format", "from", "to", "path"])?;
    check_format(&format)?;
    check_number(&from_field, from, "the size of the old digest")?;
    check_number(&to_field, to, "the size of the certified digest")?;
    path.hashes()
}

fn check_format(format: &Field) -> Result<(), VerifyError> {
    check_number(format, FORMAT, "the format that this version reads")
}

fn check_number(field: &Field, wanted: u64, meaning: &str) -> Result<(), VerifyError> {
    if field.number::<u64>()? == wanted {
        return Ok(());
    }
    Err(field.wrong(&format!("must be {wanted}, {meaning}")))
}
