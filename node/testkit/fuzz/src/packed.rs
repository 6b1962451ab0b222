//! The packed form of transactions.

use cairn_ledger::limits::STORED_TRANSACTION_BYTES_MAX;
use cairn_packed::{pack, unpack};

use crate::{Target, bounded};

/// The input is read twice: as a text, and as a packed form.
pub const TARGET: Target = Target { name: "packed", check, seeds };

fn check(input: &[u8]) {
    check_text(input);
    if let Some(text) = bounded(input, || unpacked(input, STORED_TRANSACTION_BYTES_MAX)) {
        assert!(text.len() <= STORED_TRANSACTION_BYTES_MAX, "{} bytes", text.len());
        check_text(&text);
    }
}

fn seeds() -> Vec<Vec<u8>> {
    let texts = (crate::json::TARGET.seeds)();
    texts.into_iter().flat_map(|text| [packed(&text), text]).collect()
}

fn check_text(text: &[u8]) {
    let packed = packed(text);
    assert!(packed.len() <= text.len() + 1, "{} bytes for {}", packed.len(), text.len());
    assert_eq!(unpacked(&packed, text.len()).as_deref(), Some(text), "a text comes back");
}

fn packed(text: &[u8]) -> Vec<u8> {
    let mut packed = Vec::new();
    pack(text, &mut packed);
    packed
}

fn unpacked(packed: &[u8], most: usize) -> Option<Vec<u8>> {
    let mut text = Vec::new();
    unpack(packed, most, &mut text).ok().map(|()| text)
}
