//! Finds the packed transactions of a body in its batches, so that the journal need not pack them again.
//!
//! To *pack* is to encode a transaction compactly with [`cairn_packed`]. The mesh packs batches to send them, and the
//! journal packs bodies to store them. A *text* is a part of a batch that the mesh has packed by itself.

use std::sync::Arc;

use cairn_consensus::direct::SignedBatch;
use cairn_ledger::block::Body;
use cairn_mesh::packing;

/// The packed bytes of a body's transactions, by index. The result is shorter than the body if the last batches are
/// missing here. The journal packs each transaction that has no bytes in the result.
///
/// `batches` are those that a peer has listed as the block's contents, and the list may be false. So a transaction gets
/// no bytes if the batches have another one in its place.
pub(super) fn find_prepacked<'a>(
    batches: &'a [Arc<SignedBatch>],
    body: &Body,
) -> Vec<Option<&'a [u8]>> {
    let mut prepacked = Vec::with_capacity(body.len());
    for batch in batches {
        let packed_batch = batch.packed().map_or(&[][..], |packed| &packed[..]);
        // Texts and transactions both come in the order of their byte ranges in the unpacked batch. Not every text is
        // a transaction, and not every transaction was packed.
        let mut texts = packing::texts(packed_batch).peekable();
        for (range, transaction) in batch.transaction_ranges().zip(batch.transactions()) {
            let Some(expected) = body.get(prepacked.len()) else { return prepacked };
            while texts.peek().is_some_and(|(text_range, _)| text_range.start < range.start) {
                texts.next();
            }
            let text = texts.next_if(|(text_range, _)| *text_range == range);
            let is_expected = Arc::ptr_eq(transaction, expected) || transaction == expected;
            match text {
                Some((_, packed)) if is_expected => prepacked.push(Some(packed)),
                _ => prepacked.push(None),
            }
        }
    }
    prepacked
}

#[cfg(test)]
mod tests {
    use cairn_consensus::direct::Origin;
    use cairn_ledger::ids::{ChainId, Height};
    use cairn_store::testing::{create, key};

    use super::*;

    #[test]
    fn a_body_takes_the_packed_bytes_of_its_own_transactions_from_its_batches() {
        let transaction_with = |note: &str| create(&key(1), note, &[(&[key(1).public()], 1)]).bytes;
        let batch = |previous, body: &[Arc<[u8]>]| {
            let origin = Origin { validator: 0, height: Height(0), sequence: 1, previous };
            let batch = SignedBatch::sign(ChainId([1; 32]), &key(1), origin, body.to_vec());
            let packed = packing::pack(batch.bytes());
            Arc::new(batch.with_packed(packed))
        };
        let mut body: Body = vec![
            transaction_with("a"),
            b"junk".as_slice().into(),
            transaction_with("b"),
            transaction_with("c"),
        ];
        body.push(transaction_with("d"));
        let first = batch(None, &body[..3]);
        let batches = [Arc::clone(&first), batch(Some(first.id()), &body[3..])];
        body[3] = transaction_with("another");
        let found = find_prepacked(&batches, &body);
        let is_found: Vec<_> = found.iter().map(Option::is_some).collect();
        assert_eq!(is_found, [true, false, true, false, true]);
        for (packed, transaction) in found.iter().zip(&body) {
            let Some(packed) = packed else { continue };
            let mut unpacked = Vec::new();
            assert!(cairn_packed::unpack(packed, transaction.len(), &mut unpacked).is_ok());
            assert_eq!(unpacked[..], transaction[..]);
        }
    }
}
