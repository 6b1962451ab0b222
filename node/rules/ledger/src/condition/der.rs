//! The parts of DER and base64url that conditions use.
//!
//! A DER element is a tag, a length and contents. `PRIMITIVE_n` and `CONSTRUCTED_n` are the tags of field number n of a
//! sequence: a constructed field contains further elements. A length below 128 is one byte. A longer one begins with
//! `0x80` plus the number of bytes that follow.

pub(super) const SEQUENCE: u8 = 0x30;
pub(super) const PRIMITIVE_0: u8 = 0x80;
pub(super) const PRIMITIVE_1: u8 = 0x81;
pub(super) const PRIMITIVE_2: u8 = 0x82;
pub(super) const CONSTRUCTED_0: u8 = 0xA0;
pub(super) const CONSTRUCTED_1: u8 = 0xA1;
/// The alternative [2] of both Condition and Fulfillment.
pub(super) const THRESHOLD: u8 = 0xA2;
/// The alternative [4] of both Condition and Fulfillment.
pub(super) const ED25519: u8 = 0xA4;
/// The bit string of subtypes with bit 4 (ed25519) alone: three unused bits, then the byte.
pub(super) const SUBTYPES_ED25519: [u8; 2] = [3, 0x08];

/// Appends an element: tag, length, contents.
pub(super) fn write(out: &mut Vec<u8>, tag: u8, contents: &[u8]) {
    out.push(tag);
    let length = contents.len();
    if length < 0x80 {
        out.push(u8::try_from(length).expect("just compared"));
    } else {
        let bytes = length.to_be_bytes();
        let zeros = bytes.iter().take_while(|byte| **byte == 0).count();
        out.push(0x80 | u8::try_from(bytes.len() - zeros).expect("a length has eight bytes"));
        out.extend_from_slice(&bytes[zeros..]);
    }
    out.extend_from_slice(contents);
}

/// Appends a non-negative integer in its shortest form.
pub(super) fn write_integer(out: &mut Vec<u8>, tag: u8, value: u64) {
    // A leading zero byte keeps the sign bit clear; further ones are not minimal.
    let mut bytes = [0; 9];
    bytes[1..].copy_from_slice(&value.to_be_bytes());
    let mut start = 0;
    while start < 8 && bytes[start] == 0 && bytes[start + 1] < 0x80 {
        start += 1;
    }
    write(out, tag, &bytes[start..]);
}

/// An element that was read.
pub(super) struct Element<'a> {
    pub(super) tag: u8,
    pub(super) contents: &'a [u8],
    /// All of its bytes: tag, length and contents.
    pub(super) encoding: &'a [u8],
}

/// Takes one element from the front of `input`. `None` when the length is not encoded in the shortest form, or exceeds
/// the input.
pub(super) fn read<'a>(input: &mut &'a [u8]) -> Option<Element<'a>> {
    let whole = *input;
    let (&tag, rest) = whole.split_first()?;
    let (&first, rest) = rest.split_first()?;
    let (length, rest) = match first {
        0..=0x7F => (usize::from(first), rest),
        0x81 => match rest {
            [length @ 0x80..=0xFF, rest @ ..] => (usize::from(*length), rest),
            _ => return None,
        },
        0x82 => match rest {
            [high @ 1..=0xFF, low, rest @ ..] => {
                (usize::from(u16::from_be_bytes([*high, *low])), rest)
            }
            _ => return None,
        },
        // A transaction has at most 64 KiB, so no element in it is longer.
        _ => return None,
    };
    let contents = rest.get(..length)?;
    *input = &rest[length..];
    Some(Element { tag, contents, encoding: &whole[..whole.len() - input.len()] })
}

/// Takes one element and returns its contents. `None` when it has another tag.
pub(super) fn read_contents<'a>(input: &mut &'a [u8], tag: u8) -> Option<&'a [u8]> {
    let element = read(input)?;
    (element.tag == tag).then_some(element.contents)
}

/// Decodes the contents of a non-negative integer. `None` when they are not in the shortest form.
pub(super) fn decode_integer(contents: &[u8]) -> Option<u64> {
    let is_minimal = match contents {
        [] => false,
        [first, ..] if *first >= 0x80 => false,
        [0, second, ..] => *second >= 0x80,
        _ => true,
    };
    let digits = contents.strip_prefix(&[0]).unwrap_or(contents);
    if !is_minimal || digits.len() > 8 {
        return None;
    }
    Some(digits.iter().fold(0, |value, byte| value << 8 | u64::from(*byte)))
}

const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

const NOT_A_DIGIT: u8 = 0xFF;

/// The value of each character in [`ALPHABET`].
const DIGITS: [u8; 256] = {
    let mut digits = [NOT_A_DIGIT; 256];
    let mut value = 0;
    while value < 64 {
        digits[ALPHABET[value as usize] as usize] = value;
        value += 1;
    }
    digits
};

/// Encodes base64url without padding (RFC 4648 §5).
pub fn to_base64url(bytes: &[u8]) -> String {
    let (groups, rest) = bytes.as_chunks::<3>();
    let mut last = [0; 3];
    last[..rest.len()].copy_from_slice(rest);
    let encode = |&[a, b, c]: &[u8; 3]| {
        [a >> 2, a << 4 | b >> 4, b << 2 | c >> 6, c].map(|digit| ALPHABET[usize::from(digit & 63)])
    };
    let mut text = groups.iter().chain([&last]).map(encode).collect::<Vec<_>>().into_flattened();
    text.truncate((bytes.len() * 4).div_ceil(3));
    String::from_utf8(text).expect("the alphabet is ASCII")
}

/// Decodes base64url without padding. With `exact` the unused bits at the end must be zero;
/// otherwise the same bytes have several spellings, and each gives the transaction another id.
pub fn from_base64url(text: &[u8], exact: bool) -> Option<Vec<u8>> {
    let (groups, rest) = text.as_chunks::<4>();
    // The last group is filled with the digit zero, and the bytes that result from the filling are removed below.
    let mut last = [ALPHABET[0]; 4];
    last[..rest.len()].copy_from_slice(rest);
    // `NOT_A_DIGIT` has all bits set, so it shows in the union of all digits.
    let mut union = 0;
    let mut decode = |group: &[u8; 4]| {
        let [a, b, c, d] = group.map(|character| DIGITS[usize::from(character)]);
        union |= a | b | c | d;
        [a << 2 | b >> 4, b << 4 | c >> 2, c << 6 | d]
    };
    let mut decoded = Vec::with_capacity(groups.len() + 1);
    decoded.extend(groups.iter().map(&mut decode));
    decoded.push(decode(&last));
    let mut bytes = decoded.into_flattened();
    let length = groups.len() * 3 + rest.len() * 3 / 4;
    let has_unused_bits = bytes.drain(length..).any(|byte| byte != 0);
    // A single character at the end has too few bits for a byte.
    if union == NOT_A_DIGIT || rest.len() == 1 || (exact && has_unused_bits) {
        return None;
    }
    Some(bytes)
}
