//! Digests, which bind all blocks up to a height. Their proofs are verified on this machine.

use cairn_verifier::digest::{CertifiedDigest, Digest, Included};
use serde_json::Value;

use crate::{
    Client, Fault, Height, NotFound, Query, Result, Trust, http::Response,
    receipts::from_checkpoint,
};

/// The height in the hexadecimal digits of a header, after the tag and the chain.
const HEIGHT_DIGITS: std::ops::Range<usize> = 2 * (14 + 32)..2 * (14 + 32 + 8);

/// What a proof has proven, and its file.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DigestProof<T> {
    /// The result of the verification.
    pub proven: T,
    /// The file, with which the verification can be repeated offline.
    pub json: Vec<u8>,
}

impl Client {
    /// The digest of all blocks, certified by a quorum that `trust` accepts.
    ///
    /// # Errors
    /// [`NotFound::Digest`] before the first block of protocol 4, and [`crate::Error::InvalidAnswer`] for a false one.
    pub fn digest(&self, trust: &Trust) -> Result<DigestProof<CertifiedDigest>> {
        let answer = self.certified_digest(trust)?;
        let proven = trust.verify_digest(&answer.body);
        let proven = proven.map_err(|error| answer.invalid(Fault::Digest(error)))?;
        Ok(DigestProof { proven, json: answer.body })
    }

    /// Proves that the present chain begins with the blocks of an earlier digest. Returns the present digest.
    ///
    /// # Errors
    /// As [`Client::digest`]. A chain with another past is an invalid answer.
    pub fn verify_extension(
        &self,
        old: &Digest,
        trust: &Trust,
    ) -> Result<DigestProof<CertifiedDigest>> {
        let answer = self.certified_digest(trust)?;
        let invalid = |error| answer.invalid(Fault::Digest(error));
        let size = trust.verify_digest(&answer.body).map_err(invalid)?.digest.size;
        let mut file: Value = answer.json()?;
        // The verifier says that a shorter chain is none that extends the digest.
        let query = Query::new().parameter("from", old.size.min(size)).parameter("to", size);
        file["consistency"] =
            self.read("/api/v2/digest/consistency", query, Height(size))?.success()?.json()?;
        let json = format!("{file:#}\n").into_bytes();
        Ok(DigestProof { proven: trust.verify_extension(old, &json).map_err(invalid)?, json })
    }

    /// Proves that the block of a receipt lies under a digest. That rests on no validator's key.
    ///
    /// # Errors
    /// [`crate::Error::InvalidAnswer`] if the proof does not lead from the receipt to the digest.
    pub fn verify_inclusion(
        &self,
        receipt: &[u8],
        digest: &Digest,
    ) -> Result<DigestProof<Included>> {
        // The verifier says what is wrong with a receipt that has no such block.
        let height = height_of(receipt).unwrap_or(1).clamp(1, digest.size.max(1));
        let query = Query::new().parameter("height", height).parameter("size", digest.size);
        let answer = self.read("/api/v2/digest/inclusion", query, Height(0))?.success()?;
        let proven = digest.verify_receipt(receipt, &answer.body);
        let proven = proven.map_err(|error| answer.invalid(Fault::Digest(error)))?;
        Ok(DigestProof { proven, json: answer.body })
    }

    fn certified_digest(&self, trust: &Trust) -> Result<Response> {
        let answer = self.read("/api/v2/digest", from_checkpoint(trust), Height(0))?;
        if answer.status == 404 { Err(NotFound::Digest.into()) } else { answer.success() }
    }
}

fn height_of(receipt: &[u8]) -> Option<u64> {
    let file: Value = serde_json::from_slice(receipt).ok()?;
    u64::from_str_radix(file["header"].as_str()?.get(HEIGHT_DIGITS)?, 16).ok()
}
