//! What becomes of a reference in a file that is opened or saved with another encoding.

use std::collections::BTreeSet;

use super::key;

/// The characters of the bytes 0x80 to 0x9F in Windows-1252. The others are those of Latin-1.
const WINDOWS: &str = "€\u{81}‚ƒ„…†‡ˆ‰Š‹Œ\u{8d}Ž\u{8f}\u{90}‘’“”•–—˜™š›œ\u{9d}žŸ";

/// The characters of the bytes from 0x80 in Mac Roman.
const MAC: &str = "ÄÅÇÉÑÖÜáàâäãåçéèêëíìîïñóòôöõúùûü†°¢£§•¶ß®©™´¨≠ÆØ∞±≤≥¥µ∂∑∏π∫ªºΩæø\
    ¿¡¬√ƒ≈∆«»…\u{a0}ÀÃÕŒœ–—“”‘’÷◊ÿŸ⁄€‹›ﬁﬂ‡·‚„‰ÂÊÁËÈÍÎÏÌÓÔ\u{f8ff}ÒÚÛÙıˆ˜¯˘˙˚¸˝˛ˇ";

/// The keys of a reference such as `Müller` as `MÃ¼ller`, `M√ºller` or `M?ller`, and of `MÃ¼ller` as `Müller`.
pub fn recoded_keys(reference: &str) -> BTreeSet<String> {
    if reference.is_ascii() {
        return BTreeSet::new();
    }
    let with_losses =
        |is_kept: fn(char) -> bool| reference.replace(|character| !is_kept(character), "?");
    let mut texts = vec![
        with_losses(|character| character.is_ascii()),
        with_losses(|character| byte_of(character, WINDOWS).is_some()),
    ];
    for encoding in [WINDOWS, MAC] {
        texts.push(reference.bytes().map(|byte| character_of(byte, encoding)).collect());
        let bytes: Option<Vec<u8>> =
            reference.chars().map(|character| byte_of(character, encoding)).collect();
        texts.extend(bytes.and_then(|bytes| String::from_utf8(bytes).ok()));
    }
    let mut keys = BTreeSet::from_iter(texts.iter().map(|text| key(text)));
    keys.remove(&key(reference));
    keys
}

/// Whether a reference has the marks that replace characters which an encoding lacks. A URL has a `?` of its own.
pub fn has_lost_characters(reference: &str) -> bool {
    reference.contains(char::REPLACEMENT_CHARACTER)
        || (reference.contains('?') && !reference.contains('='))
}

fn character_of(byte: u8, encoding: &str) -> char {
    let special = byte.checked_sub(0x80).and_then(|at| encoding.chars().nth(at.into()));
    special.unwrap_or(byte.into())
}

fn byte_of(character: char, encoding: &str) -> Option<u8> {
    let special = encoding.chars().position(|known| known == character);
    special.map(|at| 0x80 + at as u8).or(character.try_into().ok())
}
