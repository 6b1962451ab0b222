//! The requests of a collector, and their answers.

use std::collections::BTreeMap;

use bytes::Bytes;
use cairn_api::certified::QUESTION_BYTES_MAX;
use cairn_api_types::erasures::ConfirmationRequest;
use cairn_ledger::{
    encoding::{DecodeError, Reader, Writer},
    ids::{ChainId, Hash, Height, TransactionId},
    limits::VALIDATORS_MAX,
    signature::{Claim, holds},
    validator_set::ValidatorSet,
};
use cairn_mesh::Peer;
pub(super) use cairn_observer::wire::SignedConfirmation;
use cairn_verifier::read::Question;

pub(super) enum ReadRequest {
    /// The answer is a [`SignedConfirmation`].
    Confirm,
    /// The answer is a signature.
    Sign(ConfirmedRead),
    /// The answer is the confirmation of an erasure, as JSON.
    Erasure(ConfirmationRequest),
    /// The answer is a page of what expires in these blocks, as JSON.
    Expiring { after: Height, to: Height },
}

/// A question, and the proof that a block was the latest.
#[derive(Clone)]
pub(super) struct ConfirmedRead {
    pub(super) latest: Height,
    pub(super) question: Question,
    pub(super) confirmations: Confirmations,
}

/// Confirmations by the indexes of their validators.
pub(super) type Confirmations = BTreeMap<Peer, SignedConfirmation>;

impl ReadRequest {
    pub(super) fn encode(&self) -> Bytes {
        let read = match self {
            Self::Confirm => return Bytes::from_static(SignedConfirmation::REQUEST),
            Self::Sign(read) => read,
            Self::Erasure(it) => {
                return [&[2][..], &it.chain.0, &it.erasure.0, &it.challenge.0].concat().into();
            }
            Self::Expiring { after, to } => {
                return [&[3][..], &after.0.to_be_bytes(), &to.0.to_be_bytes()].concat().into();
            }
        };
        let mut writer = Writer::default();
        writer.u8(1).u64(read.latest.0).bytes(read.question.to_string().as_bytes());
        writer.u32(u32::try_from(read.confirmations.len()).expect("there is one for a validator"));
        for (validator, confirmation) in &read.confirmations {
            writer.u16(*validator).raw(&confirmation.encode());
        }
        writer.finish().into()
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("read request", bytes);
        let request = match reader.u8()? {
            0 => Self::Confirm,
            1 => Self::Sign(ConfirmedRead::read(&mut reader)?),
            2 => Self::Erasure(ConfirmationRequest {
                chain: ChainId(reader.array()?),
                erasure: TransactionId(reader.array()?),
                challenge: Hash(reader.array()?),
            }),
            3 => Self::Expiring { after: Height(reader.u64()?), to: Height(reader.u64()?) },
            _ => return Err(reader.malformed()),
        };
        reader.finish().map(|()| request)
    }
}

impl ConfirmedRead {
    /// The earliest time of a confirmation.
    pub(super) fn time_ms(&self) -> u64 {
        self.confirmations.values().map(|it| it.statement.time_ms).min().unwrap_or(0)
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let latest = Height(reader.u64()?);
        let text = str::from_utf8(reader.bytes(QUESTION_BYTES_MAX)?).ok();
        let question = text.and_then(Question::parse).ok_or_else(|| reader.malformed())?;
        let mut confirmations = Confirmations::new();
        for _ in 0..reader.count(VALIDATORS_MAX)? {
            confirmations.insert(reader.u16()?, SignedConfirmation::read(reader)?);
        }
        Ok(Self { latest, question, confirmations })
    }
}

pub(super) fn has_signed(
    set: &ValidatorSet,
    validator: Peer,
    message: &[u8],
    signature: [u8; 64],
) -> bool {
    let validator = set.validators().get(usize::from(validator));
    validator.is_some_and(|it| holds(&Claim { key: it.consensus_key, message, signature }))
}

/// Whether the validators with an entry have more than so many thirds of the power.
pub(super) fn exceed<T>(set: &ValidatorSet, entries: &BTreeMap<Peer, T>, thirds: u128) -> bool {
    let known = entries.keys().filter_map(|it| set.validators().get(usize::from(*it)));
    cairn_ledger::quorum::exceeds_thirds(known.map(|it| it.power).sum(), set.total_power(), thirds)
}
