//! The outcome of a transaction: `id → kind ‖ height ‖ index`.

use cairn_ledger::encoding::{DecodeError, Reader, Writer};

use super::{TransactionStatus, put_place, take_place};

const REFUSED: u8 = 0;
const TRANSFERRED: u8 = 1;
const CREATED: u8 = 2;

impl TransactionStatus {
    /// The length of the binary form.
    pub(crate) const BYTES: usize = 1 + 8 + 4;

    pub(crate) fn encode(&self) -> Vec<u8> {
        let (kind, place) = match *self {
            Self::Refused { place } => (REFUSED, place),
            Self::Committed { place, created: false } => (TRANSFERRED, place),
            Self::Committed { place, created: true } => (CREATED, place),
        };
        let mut writer = Writer::default();
        put_place(writer.u8(kind), place);
        writer.finish()
    }

    pub(crate) fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new("status of a transaction", bytes);
        let malformed = reader.malformed();
        let kind = reader.u8()?;
        let place = take_place(&mut reader)?;
        reader.finish()?;
        match kind {
            REFUSED => Ok(Self::Refused { place }),
            TRANSFERRED => Ok(Self::Committed { place, created: false }),
            CREATED => Ok(Self::Committed { place, created: true }),
            _ => Err(malformed),
        }
    }
}

#[cfg(test)]
mod tests {
    use cairn_ledger::{block::Place, ids::Height};

    use super::*;

    #[test]
    fn every_status_is_decoded() {
        let place = Place { height: Height(u64::MAX - 1), index: 70_000 };
        for status in [
            TransactionStatus::Refused { place },
            TransactionStatus::Committed { place, created: false },
            TransactionStatus::Committed { place, created: true },
        ] {
            let bytes = status.encode();
            assert_eq!(TransactionStatus::decode(&bytes), Ok(status));
            assert!(TransactionStatus::decode(&bytes[..bytes.len() - 1]).is_err());
            assert!(TransactionStatus::decode(&[&bytes[..], &[0]].concat()).is_err());
        }
        assert!(TransactionStatus::decode(&[3; 13]).is_err());
    }
}
