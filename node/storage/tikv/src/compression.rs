//! Compression of values. Each byte sent to TiKV is written about six times (a log and a table on
//! each of three stores), and transactions are text, which compresses well.

use std::{cell::RefCell, io};

use zstd::bulk::{Compressor, Decompressor};

/// The fastest level with entropy coding, which is enough to shrink hexadecimal and base58 text.
const LEVEL: i32 = 1;
/// Shorter values are not compressed.
const COMPRESSED_BYTES_MIN: usize = 128;
/// The first byte of a packed value: 0 for plain bytes; 1 for a length (u32) and a Zstandard frame
/// (RFC 8878). A new format must not use 0x80, with which Cairn's store marks its own compression of blocks.
const PLAIN: u8 = 0;
const ZSTD: u8 = 1;

thread_local! {
    // A context takes hundreds of KiB, so one per thread is reused.
    static COMPRESSOR: RefCell<Option<Compressor<'static>>> = const { RefCell::new(None) };
    static DECOMPRESSOR: RefCell<Option<Decompressor<'static>>> = const { RefCell::new(None) };
}

/// Compresses a value. The result is at most one byte longer than the value.
pub fn pack(value: &[u8]) -> Vec<u8> {
    // Compression must save more than the four bytes of the length. A value that cannot be compressed stays plain.
    if value.len() >= COMPRESSED_BYTES_MIN
        && let Ok(length) = u32::try_from(value.len())
        && let Ok(frame) = compress(value)
        && frame.len() + 4 < value.len()
    {
        return [&[ZSTD], &length.to_be_bytes()[..], &frame].concat();
    }
    [&[PLAIN], value].concat()
}

/// Reverses [`pack`]. `None` for malformed bytes, and for values longer than `max_bytes`; no more memory than that is
/// allocated for the value. There is no checksum, so damaged bytes may give another value.
pub fn unpack(packed: &[u8], max_bytes: usize) -> Option<Vec<u8>> {
    match packed.split_first()? {
        (&PLAIN, value) if value.len() <= max_bytes => Some(value.to_vec()),
        (&ZSTD, rest) => {
            let (length, frame) = rest.split_first_chunk()?;
            let length = usize::try_from(u32::from_be_bytes(*length)).ok()?;
            if length > max_bytes {
                return None;
            }
            let value = decompress(frame, length).ok()?;
            (value.len() == length).then_some(value)
        }
        _ => None,
    }
}

fn compress(value: &[u8]) -> io::Result<Vec<u8>> {
    COMPRESSOR.with_borrow_mut(|compressor| {
        if compressor.is_none() {
            *compressor = Some(Compressor::new(LEVEL)?);
        }
        compressor.as_mut().expect("it was set above").compress(value)
    })
}

fn decompress(frame: &[u8], length: usize) -> io::Result<Vec<u8>> {
    DECOMPRESSOR.with_borrow_mut(|decompressor| {
        if decompressor.is_none() {
            *decompressor = Some(Decompressor::new()?);
        }
        decompressor.as_mut().expect("it was set above").decompress(frame, length)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Pseudo-random bytes, which do not compress.
    fn random_bytes(bytes: usize) -> Vec<u8> {
        let mut state = 7_u64;
        let mut next = || {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            (state >> 32) as u8
        };
        (0..bytes).map(|_| next()).collect()
    }

    #[test]
    fn values_of_every_kind_are_restored() {
        let text = br#"{"asset":{"data":{"kind":"bicycle"}},"#.repeat(3000);
        for (value, max_bytes, why) in [
            (Vec::new(), 1, "an empty value"),
            (b"short".to_vec(), 6, "too short to compress"),
            (random_bytes(100_000), 100_001, "random bytes stay plain"),
            (text, 10_000, "text is compressed"),
        ] {
            let packed = pack(&value);
            assert!(packed.len() <= max_bytes, "{why}: {}", packed.len());
            assert_eq!(unpack(&packed, value.len()), Some(value), "{why}");
        }
    }

    #[test]
    fn invalid_and_too_long_packed_values_are_rejected() {
        let value = vec![b'a'; 1 << 20];
        let packed = pack(&value);
        assert!(packed.len() < 1000);
        assert_eq!(unpack(&packed, value.len() - 1), None, "longer than was allowed");
        for length in [0, value.len() - 1, value.len() + 1] {
            let length = (length as u32).to_be_bytes();
            let forged = [&packed[..1], &length, &packed[5..]].concat();
            assert_eq!(unpack(&forged, usize::MAX), None, "a frame of another length");
        }
        for cut in 0..packed.len() {
            assert_eq!(unpack(&packed[..cut], value.len()), None, "cut at {cut}");
        }
        assert_eq!(unpack(&[PLAIN, 1, 2], 1), None);
        assert_eq!(unpack(&[2, 1, 2], 10), None, "an unknown first byte");
    }
}
