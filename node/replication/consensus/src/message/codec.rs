//! The binary form of messages, and the parts of it that the journal uses too.
//!
//! Counts and indexes are checked against the number of validators before memory is allocated,
//! because the sender may be malicious.

use cairn_ledger::{
    block::Header,
    encoding::{DecodeError, Reader, Writer},
    ids::{BlockId, Height, Peer},
    vote::VoteKind,
};

use super::{
    Message, PolkaCertificate, ROUND_MAX, RoundCertificate, RoundCertificateKind, RoundSignature,
    STATUS_ROUNDS_MAX, SeenVotes, SignedProposal, SignedVote, Status,
};

impl Message {
    /// The bytes that are sent to a peer. The first names the kind. It must stay below that of any
    /// [`Note`](crate::direct::Note), because notes share the channel.
    pub fn encode(&self) -> Vec<u8> {
        let mut writer = Writer::default();
        match self {
            Self::Proposal(proposal) => put_proposal(writer.u8(1), proposal),
            Self::Vote(vote) => put_vote(writer.u8(2), vote),
            Self::PolkaCertificate(certificate) => put_polka_certificate(writer.u8(3), certificate),
            Self::RoundCertificate(certificate) => put_round_certificate(writer.u8(4), certificate),
            Self::Status(status) => put_status(writer.u8(5), status),
        }
        writer.finish()
    }

    /// Decodes a message. Counts and indexes are checked before memory is allocated.
    ///
    /// # Errors
    /// When the bytes are not a valid encoding for this number of validators.
    pub fn decode(bytes: &[u8], validators: usize) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("message", bytes);
        let message = match reader.u8()? {
            1 => Self::Proposal(Box::new(take_proposal(&mut reader, validators)?)),
            2 => Self::Vote(take_vote(&mut reader, validators)?),
            3 => Self::PolkaCertificate(take_polka_certificate(&mut reader, validators)?),
            4 => Self::RoundCertificate(take_round_certificate(&mut reader, validators)?),
            5 => Self::Status(take_status(&mut reader, validators)?),
            _ => return Err(reader.malformed()),
        };
        reader.finish()?;
        Ok(message)
    }
}

fn kind_byte(kind: VoteKind) -> u8 {
    match kind {
        VoteKind::Prevote => 1,
        VoteKind::Precommit => 2,
    }
}

fn take_kind(reader: &mut Reader<'_>) -> Result<VoteKind, DecodeError> {
    match reader.u8()? {
        1 => Ok(VoteKind::Prevote),
        2 => Ok(VoteKind::Precommit),
        _ => Err(reader.malformed()),
    }
}

pub(crate) fn take_flag(reader: &mut Reader<'_>) -> Result<bool, DecodeError> {
    match reader.u8()? {
        0 => Ok(false),
        1 => Ok(true),
        _ => Err(reader.malformed()),
    }
}

/// Reads the index of a validator.
pub(crate) fn take_validator(
    reader: &mut Reader<'_>,
    validators: usize,
) -> Result<Peer, DecodeError> {
    let index = reader.u16()?;
    if usize::from(index) < validators { Ok(index) } else { Err(reader.malformed()) }
}

fn put_block(writer: &mut Writer, block: Option<BlockId>) {
    writer.u8(block.is_some().into());
    if let Some(block) = block {
        writer.raw(&block.0);
    }
}

fn take_block(reader: &mut Reader<'_>) -> Result<Option<BlockId>, DecodeError> {
    Ok(if take_flag(reader)? { Some(BlockId(reader.array()?)) } else { None })
}

pub(crate) fn put_round_option(writer: &mut Writer, round: Option<u32>) {
    writer.u8(round.is_some().into());
    if let Some(round) = round {
        writer.u32(round);
    }
}

/// Reads a round number within the limit. All rounds from messages and the journal are read here, so
/// that sums of rounds never overflow.
pub(crate) fn take_round_number(reader: &mut Reader<'_>) -> Result<u32, DecodeError> {
    let round = reader.u32()?;
    if round <= ROUND_MAX { Ok(round) } else { Err(reader.malformed()) }
}

pub(crate) fn take_round_option(reader: &mut Reader<'_>) -> Result<Option<u32>, DecodeError> {
    Ok(if take_flag(reader)? { Some(take_round_number(reader)?) } else { None })
}

pub(crate) fn put_vote(writer: &mut Writer, vote: &SignedVote) {
    let SignedVote { kind, height, round, block, validator, signature } = vote;
    writer.u8(kind_byte(*kind)).u64(height.0).u32(*round);
    put_block(writer, *block);
    writer.u16(*validator).raw(signature);
}

pub(crate) fn take_vote(
    reader: &mut Reader<'_>,
    validators: usize,
) -> Result<SignedVote, DecodeError> {
    Ok(SignedVote {
        kind: take_kind(reader)?,
        height: Height(reader.u64()?),
        round: take_round_number(reader)?,
        block: take_block(reader)?,
        validator: take_validator(reader, validators)?,
        signature: reader.array()?,
    })
}

pub(crate) fn put_proposal(writer: &mut Writer, proposal: &SignedProposal) {
    let SignedProposal { header, round, valid_round, validator, signature } = proposal;
    writer.raw(&header.encode()).u32(*round);
    put_round_option(writer, *valid_round);
    writer.u16(*validator).raw(signature);
}

pub(crate) fn take_proposal(
    reader: &mut Reader<'_>,
    validators: usize,
) -> Result<SignedProposal, DecodeError> {
    Ok(SignedProposal {
        header: Header::read(reader)?,
        round: take_round_number(reader)?,
        valid_round: take_round_option(reader)?,
        validator: take_validator(reader, validators)?,
        signature: reader.array()?,
    })
}

pub(crate) fn put_polka_certificate(writer: &mut Writer, certificate: &PolkaCertificate) {
    let PolkaCertificate { height, round, block, signatures } = certificate;
    writer.u64(height.0).u32(*round).raw(&block.0);
    put_count(writer, signatures.len());
    for (validator, signature) in signatures {
        writer.u16(*validator).raw(signature);
    }
}

pub(crate) fn take_polka_certificate(
    reader: &mut Reader<'_>,
    validators: usize,
) -> Result<PolkaCertificate, DecodeError> {
    let height = Height(reader.u64()?);
    let round = take_round_number(reader)?;
    let block = BlockId(reader.array()?);
    let count = reader.count(validators)?;
    let mut signatures: Vec<(Peer, [u8; 64])> = Vec::with_capacity(count);
    for _ in 0..count {
        let validator = take_validator(reader, validators)?;
        if signatures.last().is_some_and(|(previous, _)| *previous >= validator) {
            return Err(reader.malformed());
        }
        signatures.push((validator, reader.array()?));
    }
    Ok(PolkaCertificate { height, round, block, signatures })
}

fn put_round_certificate(writer: &mut Writer, certificate: &RoundCertificate) {
    let RoundCertificate { height, round, kind, signatures } = certificate;
    writer.u64(height.0).u32(*round).u8(match kind {
        RoundCertificateKind::Precommit => 1,
        RoundCertificateKind::Skip => 2,
    });
    put_count(writer, signatures.len());
    for RoundSignature { validator, kind, block, signature } in signatures {
        writer.u16(*validator).u8(kind_byte(*kind));
        put_block(writer, *block);
        writer.raw(signature);
    }
}

fn take_round_certificate(
    reader: &mut Reader<'_>,
    validators: usize,
) -> Result<RoundCertificate, DecodeError> {
    let height = Height(reader.u64()?);
    let round = take_round_number(reader)?;
    let kind = match reader.u8()? {
        1 => RoundCertificateKind::Precommit,
        2 => RoundCertificateKind::Skip,
        _ => return Err(reader.malformed()),
    };
    // One vote per validator, of either kind.
    let count = reader.count(validators)?;
    let mut signatures: Vec<RoundSignature> = Vec::with_capacity(count);
    for _ in 0..count {
        let validator = take_validator(reader, validators)?;
        if signatures.last().is_some_and(|previous| previous.validator >= validator) {
            return Err(reader.malformed());
        }
        let kind = take_kind(reader)?;
        let block = take_block(reader)?;
        signatures.push(RoundSignature { validator, kind, block, signature: reader.array()? });
    }
    Ok(RoundCertificate { height, round, kind, signatures })
}

fn put_status(writer: &mut Writer, status: &Status) {
    let Status { height, block, round, seen } = status;
    writer.u64(height.0).raw(&block.0);
    put_round_option(writer, *round);
    put_count(writer, seen.len());
    for SeenVotes { round, proposal, prevotes, precommits } in seen {
        writer.u32(*round).u8((*proposal).into());
        writer.raw(&prevotes.to_be_bytes()).raw(&precommits.to_be_bytes());
    }
}

fn take_status(reader: &mut Reader<'_>, validators: usize) -> Result<Status, DecodeError> {
    let height = Height(reader.u64()?);
    let block = BlockId(reader.array()?);
    let round = take_round_option(reader)?;
    let count = reader.count(STATUS_ROUNDS_MAX)?;
    let mut seen: Vec<SeenVotes> = Vec::with_capacity(count);
    for _ in 0..count {
        let round = take_round_number(reader)?;
        let proposal = take_flag(reader)?;
        let prevotes = take_bit_set(reader, validators)?;
        let precommits = take_bit_set(reader, validators)?;
        if seen.last().is_some_and(|previous| previous.round >= round) {
            return Err(reader.malformed());
        }
        seen.push(SeenVotes { round, proposal, prevotes, precommits });
    }
    Ok(Status { height, block, round, seen })
}

/// Reads a bit set without bits for validators that do not exist.
fn take_bit_set(reader: &mut Reader<'_>, validators: usize) -> Result<u128, DecodeError> {
    let bits = u128::from_be_bytes(reader.array()?);
    let shift = u32::try_from(validators).unwrap_or(u32::MAX);
    // With 128 validators the shift overflows, and every bit is valid.
    let excess_bits = bits.checked_shr(shift).unwrap_or(0);
    if excess_bits == 0 { Ok(bits) } else { Err(reader.malformed()) }
}

fn put_count(writer: &mut Writer, count: usize) {
    writer.u32(u32::try_from(count).expect("bounded by the number of validators"));
}
