//! Recognises the row of an erased asset, also under other flags.
//!
//! An erasure leaves only the idempotency key. Its first half is derived from the whole transaction, so the same flags
//! find it by a lookup. Its second half is the [`Fingerprint`] of the row. That half is encrypted, so only the issuer
//! can test a guess, and only at all values together.
//! The ledger has these keys, so their form never changes.

use std::collections::{BTreeSet, HashSet};

use cairn_ledger::{ids::Hash, signature::SigningKey};
use cairn_tables::{Asset, CellValues};
use sha2::{Digest, Sha256};

/// About so many forms of a row are tried, those with the fewest changed cells first.
const FORMS_MAX: usize = 4096;

/// The same for the sets of a file's fields, which are made only once.
const SHAPES_MAX: usize = 1 << 17;

/// A longer whole number is an identifier, of which a double would lose digits.
const DIGITS_MAX: usize = 15;

/// What the key of an asset says about its row.
#[derive(Clone, Copy)]
pub(super) struct Fingerprint {
    /// The sum of the hashes of its values, without their names.
    pub(super) values: u64,
    /// The sum of the hashes of their names, and [`output_columns`].
    pub(super) shape: u64,
}

impl Fingerprint {
    pub(super) fn of(row: &Asset) -> Self {
        let start = Self { values: 0, shape: output_columns(row) };
        row.values().fold(start, |sum, (path, value)| Self {
            values: sum.values.wrapping_add(hash_of(&value)),
            shape: sum.shape.wrapping_add(hash_of(&path)),
        })
    }

    /// Those of the same transaction, whether flags or columns have given its owner and its amount.
    pub(super) fn of_transaction(row: &Asset) -> [Self; 4] {
        let own = Self::of(row);
        let fields = own.shape.wrapping_sub(output_columns(row));
        [0, 1, 2, 3].map(|columns| Self { shape: fields.wrapping_add(columns), ..own })
    }

    /// A key that [`Self::key`] has not made gives random numbers.
    pub(super) fn in_key(key: &Hash, issuer: &SigningKey) -> Self {
        let clear = u128::from_be_bytes(key.0.as_chunks().0[1]) ^ pad(key, issuer);
        Self { values: (clear >> 64) as u64, shape: clear as u64 }
    }

    /// The idempotency key of the row, from the one that is derived from its transaction.
    pub(super) fn key(self, derived: Hash, issuer: &SigningKey) -> Hash {
        let clear = (u128::from(self.values) << 64) | u128::from(self.shape);
        let mut key = derived;
        key.0[16..].copy_from_slice(&(clear ^ pad(&derived, issuer)).to_be_bytes());
        key
    }
}

/// The sums of values that a row has if its cells are read in any way, or are left out.
pub(super) fn possible_values(row: &Asset) -> impl Iterator<Item = u64> + use<> {
    let mut present = 0_u64;
    let mut changes = Vec::new();
    for (at, CellValues { present: value, possible }) in row.cells().into_iter().enumerate() {
        let own = value.as_deref().map_or(0, hash_of);
        present = present.wrapping_add(own);
        let others = possible.iter().map(|value| hash_of(value)).chain([0]);
        let others = BTreeSet::from_iter(others.filter(|other| *other != own));
        changes.extend(others.into_iter().map(|other| (at, other.wrapping_sub(own))));
    }
    changed(present, &changes, FORMS_MAX).filter(|sum| *sum != 0)
}

/// The shapes of rows that have only fields of these rows, and the same columns for owner and amount.
pub(super) fn possible_shapes<'a>(rows: impl Iterator<Item = &'a Asset>) -> HashSet<u64> {
    let (mut columns, mut fields) = (0, BTreeSet::new());
    for row in rows {
        columns = output_columns(row);
        fields.extend(row.values().map(|(path, _)| hash_of(&path)));
    }
    let removals = Vec::from_iter(fields.iter().map(|field| field.wrapping_neg()).enumerate());
    changed(fields.into_iter().fold(columns, u64::wrapping_add), &removals, SHAPES_MAX).collect()
}

/// About `most` sums, those with the fewest changes first. A change is the index of a cell, and what it adds.
fn changed(sum: u64, changes: &[(usize, u64)], most: usize) -> impl Iterator<Item = u64> + use<> {
    // Each has the index of the first cell that may still change.
    let mut forms = vec![(0, sum)];
    let mut next = 0;
    while let Some(&(first, sum)) = forms.get(next).filter(|_| forms.len() < most) {
        let later = changes.iter().filter(|(at, _)| *at >= first);
        forms.extend(later.map(|(at, change)| (at + 1, sum.wrapping_add(*change))));
        next += 1;
    }
    forms.into_iter().map(|(_, sum)| sum)
}

/// Two bits for whether columns give the owner and the amount.
fn output_columns(row: &Asset) -> u64 {
    u64::from(row.owner.is_some()) + 2 * u64::from(row.amount.is_some())
}

/// A number has one hash in all its spellings, also as a text.
fn hash_of(value: &str) -> u64 {
    let is_identifier = value.len() > DIGITS_MAX && value.bytes().all(|byte| byte.is_ascii_digit());
    let number = value.parse::<f64>().ok().filter(|_| !is_identifier).map(|it| it.to_string());
    first_half(Sha256::new_with_prefix(number.as_deref().unwrap_or(value))) as u64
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
            let key = Fingerprint::of(&row(first)).key(Hash([7; 32]), &issuer);
            let values = Fingerprint::in_key(&key, &issuer).values;
            assert_eq!(possible_values(&row(second)).any(|it| it == values), is_found, "{second}");
        }
    }

    #[test]
    fn a_key_keeps_its_form() {
        let key = Fingerprint::of(&row("name;price|Ann;1.50"))
            .key(Hash([7; 32]), &SigningKey::from_seed([1; 32]));
        assert_eq!(
            key.to_string(),
            "0707070707070707070707070707070793b7afd8b1f5935d76f00513af6d6fc5"
        );
    }
}
