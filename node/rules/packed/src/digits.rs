//! Lowercase hexadecimal and base64url. The loops have no branches, so that the compiler can
//! vectorise them.

const BASE64: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/// The value of each base64url digit, and 255 for other bytes.
static BASE64_VALUES: [u8; 256] = {
    let mut values = [u8::MAX; 256];
    let mut value = 0;
    while value < BASE64.len() {
        values[BASE64[value] as usize] = value as u8;
        value += 1;
    }
    values
};

pub(crate) fn is_hex(byte: u8) -> bool {
    (byte.wrapping_sub(b'0') < 10) | (byte.wrapping_sub(b'a') < 6)
}

pub(crate) fn are_hex(text: &[u8]) -> bool {
    text.iter().fold(true, |all, byte| all & is_hex(*byte))
}

/// Fills `bytes` from twice as many digits, which the caller has checked.
pub(crate) fn decode_hex(digits: &[u8], bytes: &mut [u8]) {
    for (pair, byte) in digits.as_chunks::<2>().0.iter().zip(bytes) {
        let pair = u16::from_le_bytes(*pair);
        let values = (pair & 0x0F0F).wrapping_add(((pair >> 6) & 0x0101).wrapping_mul(9));
        *byte = ((values << 4) | (values >> 8)) as u8;
    }
}

/// Fills `digits` from half as many bytes.
pub(crate) fn encode_hex(bytes: &[u8], digits: &mut [u8]) {
    for (byte, pair) in bytes.iter().zip(digits.as_chunks_mut::<2>().0) {
        let values = u16::from(byte >> 4) | (u16::from(byte & 15) << 8);
        let letters = (values.wrapping_add(0x0606) >> 4) & 0x0101;
        *pair = values.wrapping_add(0x3030).wrapping_add(letters.wrapping_mul(39)).to_le_bytes();
    }
}

/// Turns each group of four digits into three bytes. Returns whether all were digits.
pub(crate) fn decode_base64(digits: &[u8], bytes: &mut [u8]) -> bool {
    let mut all = 0;
    for (group, bytes) in digits.as_chunks::<4>().0.iter().zip(bytes.as_chunks_mut::<3>().0) {
        let [a, b, c, d] = group.map(|digit| BASE64_VALUES[usize::from(digit)]);
        all |= a | b | c | d;
        *bytes = [(a << 2) | (b >> 4), (b << 4) | (c >> 2), (c << 6) | d];
    }
    all < 64
}

/// Turns each group of three bytes into four digits.
pub(crate) fn encode_base64(bytes: &[u8], digits: &mut [u8]) {
    for (&[a, b, c], group) in bytes.as_chunks::<3>().0.iter().zip(digits.as_chunks_mut::<4>().0) {
        let bits = u32::from_be_bytes([0, a, b, c]) as usize;
        *group = [bits >> 18, bits >> 12, bits >> 6, bits].map(|value| BASE64[value & 63]);
    }
}
