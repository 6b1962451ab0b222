//! Encodes numbers in as few bytes as possible (unsigned LEB128), for the rows and runs of the index, and for the
//! positions of transactions in TiKV.

use cairn_ledger::encoding::{DecodeError, Reader, Writer};

/// Seven bits of each byte contain the number. The eighth bit, [`MORE`], is set if more bytes follow.
const BITS: u32 = 7;
const MORE: u8 = 1 << BITS;

/// Writes a number, its lowest bits first.
pub(super) fn put(writer: &mut Writer, number: impl Into<u64>) {
    let mut rest = number.into();
    while rest >= u64::from(MORE) {
        writer.u8(rest as u8 | MORE);
        rest >>= BITS;
    }
    writer.u8(rest as u8);
}

/// Writes a count.
pub(super) fn put_count(writer: &mut Writer, count: usize) {
    put(writer, count as u64);
}

/// Whether a number ends with this byte.
pub(super) fn is_last_byte(byte: u8) -> bool {
    byte < MORE
}

/// Reads a number. Each number has exactly one valid encoding.
pub(super) fn take(reader: &mut Reader<'_>) -> Result<u64, DecodeError> {
    let mut number = 0;
    let mut shift = 0;
    while shift < u64::BITS {
        let byte = reader.u8()?;
        let part = u64::from(byte & !MORE);
        number |= part << shift;
        if byte < MORE {
            let is_shortest = byte != 0 || shift == 0;
            let fits = part << shift >> shift == part;
            return if is_shortest && fits { Ok(number) } else { Err(reader.malformed()) };
        }
        shift += BITS;
    }
    Err(reader.malformed())
}

/// Reads a number of 32 bits.
pub(super) fn take_u32(reader: &mut Reader<'_>) -> Result<u32, DecodeError> {
    let malformed = reader.malformed();
    u32::try_from(take(reader)?).map_err(|_| malformed)
}

/// Reads a count of at most `most`.
pub(super) fn take_count(reader: &mut Reader<'_>, most: usize) -> Result<usize, DecodeError> {
    let malformed = reader.malformed();
    let count = usize::try_from(take(reader)?).ok().filter(|count| *count <= most);
    count.ok_or(malformed)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NUMBERS: [u64; 12] =
        [0, 1, 127, 128, 255, 256, 16_383, 16_384, 65_536, 1 << 32, u64::MAX - 1, u64::MAX];

    #[test]
    fn numbers_come_back_and_nothing_shorter_or_longer_does() {
        for number in NUMBERS {
            let mut writer = Writer::default();
            put(&mut writer, number);
            let bytes = writer.finish();
            let mut reader = Reader::new("number", &bytes);
            assert_eq!(take(&mut reader), Ok(number));
            assert_eq!(reader.finish(), Ok(()));
            for cut in 0..bytes.len() {
                assert!(take(&mut Reader::new("number", &bytes[..cut])).is_err());
            }
            let small = take_u32(&mut Reader::new("number", &bytes));
            assert_eq!(small.ok(), u32::try_from(number).ok());
        }
        // Not the shortest form; more than 64 bits; no last byte.
        let invalid: [&[u8]; 3] = [&[0x80, 0], &[0xFF; 11], &[0xFF; 9]];
        for bytes in invalid {
            assert!(take(&mut Reader::new("number", bytes)).is_err());
        }
        let beyond = [&[0xFF; 9][..], &[2]].concat();
        assert!(take(&mut Reader::new("number", &beyond)).is_err());
    }
}
