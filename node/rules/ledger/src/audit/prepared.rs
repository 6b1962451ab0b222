//! The checks of a block that need no earlier block. They are most of the work of an audit.

use std::sync::Arc;

use crate::{
    block::Block,
    cores::Cores,
    encoding::DecodeError,
    execution::{Candidate, candidates, restore_erased},
    validator_set::ValidatorSet,
    vote::CertificateError,
};

/// A block whose hashes and signatures have been examined. It may still have an invalid certificate, which only the
/// audit reports. Blocks can be prepared in any order, and at the same time.
#[derive(Debug)]
pub struct PreparedBlock {
    pub(super) block: Block,
    pub(super) candidates: Vec<Candidate>,
    /// The validators for whom the certificate is known to be valid.
    certified_by: Option<Arc<ValidatorSet>>,
}

impl PreparedBlock {
    /// Decodes a block. `voters` may be those of any block of its chain. If other validators vote on this block, the
    /// audit verifies the certificate again.
    ///
    /// # Errors
    /// When the bytes are no block.
    pub fn new(
        cores: &impl Cores,
        bytes: &[u8],
        voters: &Arc<ValidatorSet>,
    ) -> Result<Self, DecodeError> {
        let block = Block::decode(bytes, voters.founders())?;
        // Decoding has checked that the certificate is for this header. `chain::check_decided` is not used, because the
        // released `AuditError` has no variant for its error.
        let is_certified = block.certificate.verify_header(&block.header, voters).is_ok();
        // A share is a run of transactions (see `crate::cores`). The audit has admitted none of them earlier, so
        // `candidates` validates them all.
        let shares = cores.map(&block.body, |_, share| candidates(share, |_| None));
        let candidates = restore_erased(&block, shares.into_iter().flatten().collect());
        Ok(Self { block, candidates, certified_by: is_certified.then(|| Arc::clone(voters)) })
    }

    pub(super) fn check_certificate(
        &self,
        voters: &Arc<ValidatorSet>,
    ) -> Result<(), CertificateError> {
        if self.certified_by.as_ref() == Some(voters) {
            return Ok(());
        }
        self.block.certificate.verify_header(&self.block.header, voters)
    }
}
