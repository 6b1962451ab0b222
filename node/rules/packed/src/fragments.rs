//! The fixed parts of a transaction's JSON, each of which has a code of one byte.

use crate::format::FIRST_FRAGMENT;

/// In the order of their codes. Stored blocks depend on it, and earlier programs reject a new entry.
pub(crate) const FRAGMENTS: &[&[u8]] = &[
    // The text between the values of canonical JSON.
    br#"{"asset":{"id":""#,
    br#"{"asset":{"data":"#,
    br#""asset":{"id":""#,
    br#""asset":{"data":"#,
    br#""},"id":""#,
    br#"","inputs":[{"fulfillment":""#,
    br#"","fulfills":{"output_index":"#,
    br#"","fulfills":{"output_index":0,"transaction_id":""#,
    br#"","fulfills":{"output_index":1,"transaction_id":""#,
    br#"","fulfills":null,"owners_before":[""#,
    br#""},"owners_before":[""#,
    br#""]},{"fulfillment":""#,
    br#""]}],"metadata":"#,
    br#""]}],"metadata":null,"operation":"TRANSFER","outputs":[{"amount":""#,
    br#""]}],"metadata":null,"operation":"CREATE","outputs":[{"amount":""#,
    br#""operation":"TRANSFER","outputs":[{"amount":""#,
    br#""operation":"CREATE","outputs":[{"amount":""#,
    br#"","condition":{"details":{"public_key":""#,
    br#"","type":"ed25519-sha-256"},"uri":"ni:///sha-256;"#,
    br#"?fpt=ed25519-sha-256&cost=131072"},"public_keys":[""#,
    br#""]},{"amount":""#,
    br#""]}],"version":"2.0"}"#,
    br#"","condition":{"details":{"subconditions":[{"public_key":""#,
    br#"","type":"ed25519-sha-256"},{"public_key":""#,
    br#"","type":"ed25519-sha-256"}],"threshold":"#,
    br#""type":"threshold-sha-256"},"uri":"ni:///sha-256;"#,
    br#""$cairn":{""#,
    // Names and values, for any order of members and any white space.
    br#""$cairn":"#,
    br#""amount":"#,
    br#""asset":"#,
    br#""chain":"#,
    br#""condition":"#,
    br#""data":"#,
    br#""details":"#,
    br#""fulfillment":"#,
    br#""fulfills":"#,
    br#""id":"#,
    br#""inputs":"#,
    br#""metadata":"#,
    br#""operation":"#,
    br#""output_index":"#,
    br#""outputs":"#,
    br#""owners_before":"#,
    br#""public_key":"#,
    br#""public_keys":"#,
    br#""subconditions":"#,
    br#""threshold":"#,
    br#""transaction_id":"#,
    br#""type":"#,
    br#""uri":"#,
    br#""version":"#,
    br#""amount":""#,
    br#""fulfillment":""#,
    br#""id":""#,
    br#""public_key":""#,
    br#""transaction_id":""#,
    br#""amount": ""#,
    br#""fulfillment": ""#,
    br#""id": ""#,
    br#""public_key": ""#,
    br#""transaction_id": ""#,
    br#""2.0""#,
    br#""CREATE""#,
    br#""TRANSFER""#,
    br#""ed25519-sha-256""#,
    br#""threshold-sha-256""#,
    br#""ni:///sha-256;"#,
    b"?fpt=ed25519-sha-256&cost=131072",
    b"?fpt=threshold-sha-256&cost=",
];

const _: () = assert!(FIRST_FRAGMENT as usize + FRAGMENTS.len() <= 256);

/// For each hash of four bytes, a bit for each fragment that may begin with them.
static CANDIDATES: [u128; 256] = {
    let mut candidates = [0; 256];
    let mut index = 0;
    while index < FRAGMENTS.len() {
        let first = FRAGMENTS[index].first_chunk().expect("a fragment has four bytes or more");
        candidates[hash(*first)] |= 1 << index;
        index += 1;
    }
    candidates
};

const fn hash(first: [u8; 4]) -> usize {
    (u32::from_le_bytes(first).wrapping_mul(0x9E37_79B1) >> 24) as usize
}

/// The code and the length of the longest fragment with which a text begins.
pub(crate) fn longest_at(text: &[u8]) -> Option<(u8, usize)> {
    let mut candidates = CANDIDATES[hash(*text.first_chunk()?)];
    let mut longest = (0, 0);
    while candidates != 0 {
        let index = candidates.trailing_zeros() as u8;
        candidates &= candidates - 1;
        let fragment = FRAGMENTS[usize::from(index)];
        // The last byte rules out most candidates without a call.
        let may_match =
            fragment.len() > longest.1 && text.get(fragment.len() - 1) == fragment.last();
        if may_match && text.starts_with(fragment) {
            longest = (FIRST_FRAGMENT + index, fragment.len());
        }
    }
    (longest.1 > 0).then_some(longest)
}

/// The fragment that a code stands for.
pub(crate) fn of_code(code: u8) -> Option<&'static [u8]> {
    FRAGMENTS.get(usize::from(code.checked_sub(FIRST_FRAGMENT)?)).copied()
}
