//! Recognises the row of an erased asset, also under other flags.
//!
//! An erasure leaves only the idempotency key. Its first half is derived from the whole transaction, so the same flags
//! find it by a lookup. Its second half is the *fingerprint* of the data: the sum of the hashes of its values, without
//! their names. That half is encrypted, so only the issuer can test a guess, and only at all values together.
//! The ledger has these keys, so their form never changes.

use std::collections::BTreeSet;

use cairn_ledger::{ids::Hash, signature::SigningKey};
use cairn_tables::{Asset, CellValues};
use sha2::{Digest, Sha256};

/// About so many forms of a row are tried, those with the fewest changed cells first.
const FORMS_MAX: usize = 4096;

/// A longer whole number is an identifier, of which a double would lose digits.
const DIGITS_MAX: usize = 15;

/// The idempotency key of a row, from the one that is derived from its transaction.
pub(super) fn key_with(row: &Asset, derived: Hash, issuer: &SigningKey) -> Hash {
    let fingerprint = row.values().map(|value| hash_of(&value)).fold(0, u128::wrapping_add);
    let mut key = derived;
    key.0[16..].copy_from_slice(&(fingerprint ^ pad(&derived, issuer)).to_be_bytes());
    key
}

/// The fingerprint in a key. A key that [`key_with`] has not made gives a random number.
pub(super) fn in_key(key: &Hash, issuer: &SigningKey) -> u128 {
    u128::from_be_bytes(key.0.as_chunks().0[1]) ^ pad(key, issuer)
}

/// The fingerprints that a row has if its cells are read in any way, or are left out.
pub(super) fn possible(row: &Asset) -> impl Iterator<Item = u128> + use<> {
    let mut present = 0_u128;
    // What each change adds to the fingerprint, with the index of its cell.
    let mut changes = Vec::new();
    for (at, CellValues { present: value, possible }) in row.cells().into_iter().enumerate() {
        let own = value.as_deref().map_or(0, hash_of);
        present = present.wrapping_add(own);
        let others = possible.iter().map(|value| hash_of(value)).chain([0]);
        let others = BTreeSet::from_iter(others.filter(|other| *other != own));
        changes.extend(others.into_iter().map(|other| (at, other.wrapping_sub(own))));
    }
    // Each has the index of the first cell that may still change.
    let mut forms = vec![(0, present)];
    let mut next = 0;
    while let Some(&(first, sum)) = forms.get(next).filter(|_| forms.len() < FORMS_MAX) {
        let later = changes.iter().filter(|(at, _)| *at >= first);
        forms.extend(later.map(|(at, change)| (at + 1, sum.wrapping_add(*change))));
        next += 1;
    }
    forms.into_iter().map(|(_, sum)| sum).filter(|sum| *sum != 0)
}

/// A number has one hash in all its spellings, also as a text.
fn hash_of(value: &str) -> u128 {
    let is_identifier = value.len() > DIGITS_MAX && value.bytes().all(|byte| byte.is_ascii_digit());
    let number = value.parse::<f64>().ok().filter(|_| !is_identifier).map(|it| it.to_string());
    first_half(Sha256::new_with_prefix(number.as_deref().unwrap_or(value)))
}

/// Each transaction has its own, so two keys do not show that their values are equal.
fn pad(key: &Hash, issuer: &SigningKey) -> u128 {
    let secret = Sha256::new_with_prefix("cairn/import/1").chain_update(issuer.seed());
    first_half(secret.chain_update(&key.0[..16]))
}

fn first_half(hasher: Sha256) -> u128 {
    u128::from_be_bytes(<[u8; 32]>::from(hasher.finalize()).as_chunks().0[0])
}

#[cfg(test)]
mod tests {
    use cairn_tables::Plan;
    use clap::Parser;

    use super::*;
    use crate::asset::table::TableFlags;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        flags: TableFlags,
    }

    /// The only row of a file in which `|` separates lines, and which flags may follow.
    fn row(text: &str) -> Asset {
        let line = Line::try_parse_from(text.split(' ')).unwrap();
        let file = text.split(' ').next().unwrap().replace('|', "\n");
        Plan::of(file.into(), &line.flags.options()).unwrap().assets.remove(0)
    }

    #[test]
    fn a_key_shows_its_row_under_other_flags_and_no_other_row() {
        let issuer = SigningKey::from_seed([1; 32]);
        #[rustfmt::skip]
        let table = [
            ("name;room|Ann;1",                      "room;person|1;Ann --text room",        true),
            ("name;room|Ann;1 --field room=",        "name;room;note|Ann;1;late",            true),
            ("name;room|Ann;1",                      "name;room|Ann;1 --field room=",        true),
            ("name;kwh|Ann;70",                      "name;kwh|Ann;70 --amount-column kwh",  true),
            ("name;n|Ann;1.234 --decimal point",     "name;n|Ann;1.234 --decimal comma",     true),
            ("name;n|Ann;$6.50",                     "name;n|Ann;$6.50 --number n",          true),
            ("a;b|x;1/2/2026 --date day-month-year", "a;b|x;1/2/2026 --date month-day-year", true),
            ("a;b|x;24/3/2026 --text b",             "a;b|x;24/3/2026",                      true),
            (r#"{"a":{"b":[1.50]},"c":"x"}"#,        r#"{"d":"x","e":[1.5]}"#,               true),
            ("name;room|Ann;1",                      "name;room|Ann;2",                      false),
            ("a;b|x;2026-02-01",                     "a;b|x;2026-01-02",                     false),
            (r#"{"sim":"89490200001234567890"}"#,    r#"{"sim":"89490200001234567891"}"#,    false),
        ];
        for (first, second, is_found) in table {
            let fingerprint = in_key(&key_with(&row(first), Hash([7; 32]), &issuer), &issuer);
            assert_eq!(possible(&row(second)).any(|it| it == fingerprint), is_found, "{second}");
        }
    }

    #[test]
    fn a_key_keeps_its_form() {
        let key =
            key_with(&row("name;price|Ann;1.50"), Hash([7; 32]), &SigningKey::from_seed([1; 32]));
        assert_eq!(
            key.to_string(),
            "070707070707070707070707070707073f979b8e3423b724e9c2a4cc27884dc2"
        );
    }
}
