//! The bytes that validators sign, and the certificate: precommits of more than two thirds of the
//! voting power.

pub use crate::quorum::is_quorum;
use crate::{
    block::Header,
    encoding::{DecodeError, Reader, Writer},
    genesis::Validator,
    ids::{BlockId, ChainId, Height, PublicKey},
    limits::VALIDATORS_MAX,
    recovery,
    signature::{self, Claim},
    validator_set::ValidatorSet,
};

/// Domain tag of the signed bytes of a vote.
const VOTE_TAG: &[u8] = b"cairn/vote/1";
/// Domain tag of the signed bytes of a proposal.
const PROPOSAL_TAG: &[u8] = b"cairn/proposal/1";

/// The two kinds of vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum VoteKind {
    /// The first voting step of a round.
    Prevote,
    /// The second voting step of a round. Certificates consist of precommits.
    Precommit,
}

/// The bytes that the signature of a vote covers, in a fixed layout with domain tag and chain id.
/// `block` is `None` for a nil vote. There is no timestamp, so signing the same vote again gives
/// the same bytes.
pub fn vote_sign_bytes(
    chain: &ChainId,
    kind: VoteKind,
    height: Height,
    round: u32,
    block: Option<BlockId>,
) -> Vec<u8> {
    let mut writer = Writer::tagged(VOTE_TAG);
    writer.raw(&chain.0).u8(match kind {
        VoteKind::Prevote => 1,
        VoteKind::Precommit => 2,
    });
    // Nil has a flag of its own, so that it differs from a block whose id is all zeros.
    writer.u64(height.0).u32(round).u8(block.is_some().into());
    writer.raw(&block.unwrap_or_default().0);
    writer.finish()
}

/// The bytes that the signature of a proposal covers. `valid_round` is the round in which the block
/// had prevotes of more than two thirds of the power, if it is proposed again.
pub fn proposal_sign_bytes(
    chain: &ChainId,
    height: Height,
    round: u32,
    valid_round: Option<u32>,
    block: BlockId,
) -> Vec<u8> {
    let mut writer = Writer::tagged(PROPOSAL_TAG);
    writer.raw(&chain.0).u64(height.0).u32(round);
    writer.u8(valid_round.is_some().into()).u32(valid_round.unwrap_or_default());
    writer.raw(&block.0);
    writer.finish()
}

/// Proof that validators with more than two thirds of the voting power precommitted a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Certificate {
    /// The height of the block.
    pub height: Height,
    /// The round in which the block was decided.
    pub round: u32,
    /// The id of the block.
    pub block: BlockId,
    /// The precommit signatures, each with the index of its validator among those that vote at this
    /// height, in ascending order.
    pub signatures: Vec<(u16, [u8; 64])>,
}

/// Why a certificate is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CertificateError {
    /// A signer's index is not that of a validator, or the indexes do not ascend.
    #[error("signer {0} is not in the validator set, or not in ascending order")]
    Signer(u16),
    /// The signers do not hold more than two thirds of the power.
    #[error("signers hold {have} of {total} voting power, more than two thirds are needed")]
    Quorum {
        /// The power of the signers.
        have: u64,
        /// The power of all validators.
        total: u64,
    },
    /// A signature is invalid. All are verified, including those beyond the quorum.
    #[error("the signature of validator {0} does not hold")]
    Signature(u16),
}

impl Certificate {
    /// Whether the certificate names the height and the id of this header.
    pub fn is_for(&self, header: &Header) -> bool {
        self.height == header.height && self.block == header.id()
    }
    /// Verifies the certificate. `set` are the validators that vote at its height.
    pub fn verify_by(&self, set: &ValidatorSet) -> Result<(), CertificateError> {
        self.verify_with(set, |validator| validator.consensus_key)
    }
    /// Verifies the signatures: with member keys if the header is a [`recovery`], else with consensus keys.
    /// [`crate::chain::check_decided`] also checks that the certificate is for that header.
    pub fn verify_header(
        &self,
        header: &Header,
        set: &ValidatorSet,
    ) -> Result<(), CertificateError> {
        if recovery::is_recovery(header) {
            self.verify_with(set, |validator| validator.member_key)
        } else {
            self.verify_by(set)
        }
    }
    /// Checks the signers, then their power, then the signatures. So the cheap checks come first, and no
    /// input costs more than one signature verification per validator.
    fn verify_with(
        &self,
        set: &ValidatorSet,
        key_of: fn(&Validator) -> PublicKey,
    ) -> Result<(), CertificateError> {
        let validators = set.validators();
        let message = vote_sign_bytes(
            &set.chain(),
            VoteKind::Precommit,
            self.height,
            self.round,
            Some(self.block),
        );
        let mut claims = Vec::with_capacity(validators.len());
        let mut signed_power = 0;
        let mut previous = None;
        for &(index, signature) in &self.signatures {
            let validator =
                validators.get(usize::from(index)).ok_or(CertificateError::Signer(index))?;
            if previous.is_some_and(|previous| previous >= index) {
                return Err(CertificateError::Signer(index));
            }
            previous = Some(index);
            // The indexes ascend, so the sum is part of the bounded total and cannot overflow.
            signed_power += validator.power;
            claims.push(Claim { key: key_of(validator), message: &message, signature });
        }
        let total = set.total_power();
        if !is_quorum(signed_power, total) {
            return Err(CertificateError::Quorum { have: signed_power, total });
        }
        for ((index, _), is_valid) in self.signatures.iter().zip(signature::all_hold(&claims)) {
            if !is_valid {
                return Err(CertificateError::Signature(*index));
            }
        }
        Ok(())
    }
    /// The binary form: height, round, block id, a bitmap with one bit per validator (validator 0
    /// is the lowest bit of the first byte), and the signatures in index order.
    ///
    /// # Panics
    /// When a signer is not below `validator_count`, or the indexes do not ascend. Neither is possible
    /// for a certificate that verifies.
    pub fn encode(&self, validator_count: usize) -> Vec<u8> {
        let mut bitmap = vec![0_u8; validator_count.div_ceil(8)];
        let mut lowest_allowed = 0;
        for (index, _) in &self.signatures {
            let index = usize::from(*index);
            assert!(
                (lowest_allowed..validator_count).contains(&index),
                "signers are validators in ascending order"
            );
            lowest_allowed = index + 1;
            bitmap[index / 8] |= 1 << (index % 8);
        }
        let mut writer = Writer::default();
        writer.u64(self.height.0).u32(self.round).raw(&self.block.0).raw(&bitmap);
        for (_, signature) in &self.signatures {
            writer.raw(signature);
        }
        writer.finish()
    }
    /// Reads the binary form. A bitmap of another length, set bits beyond the validators, and
    /// surplus or missing signatures are malformed.
    ///
    /// # Panics
    /// When `validator_count` is more than [`VALIDATORS_MAX`]; no chain has more.
    pub fn decode(bytes: &[u8], validator_count: usize) -> Result<Self, DecodeError> {
        assert!(
            validator_count <= VALIDATORS_MAX,
            "a chain has at most {VALIDATORS_MAX} validators"
        );
        let mut reader = Reader::new("certificate", bytes);
        let height = Height(reader.u64()?);
        let round = reader.u32()?;
        let block = BlockId(reader.array()?);
        let bitmap = reader.raw(validator_count.div_ceil(8))?;
        let is_set = |index: usize| bitmap[index / 8] & (1 << (index % 8)) != 0;
        if (validator_count..8 * bitmap.len()).any(is_set) {
            return Err(reader.malformed());
        }
        let mut signatures = Vec::new();
        for index in (0..validator_count).filter(|index| is_set(*index)) {
            let index = u16::try_from(index).expect("VALIDATORS_MAX fits into 16 bits");
            signatures.push((index, reader.array()?));
        }
        reader.finish()?;
        Ok(Self { height, round, block, signatures })
    }
}

#[cfg(test)]
pub(crate) mod tests;
