//! Finds the packed transactions of a body in its batches, so that the journal need not pack them again.

use std::sync::Arc;

use cairn_consensus::direct::SignedBatch;
use cairn_ledger::block::Body;
use cairn_mesh::packing;

/// The packed bytes for the first transactions of a body. A transaction has none if the batches have
/// another one in its place: a liar may have named them.
pub(in crate::shell) fn packed_in<'a>(
    batches: &'a [Arc<SignedBatch>],
    body: &Body,
) -> Vec<Option<&'a [u8]>> {
    let mut found = Vec::with_capacity(body.len());
    for batch in batches {
        let mut texts = packing::texts(batch.packed().map_or(&[][..], |it| &it[..])).peekable();
        for (place, transaction) in batch.transaction_ranges().zip(batch.transactions()) {
            let Some(wanted) = body.get(found.len()) else { return found };
            while texts.next_if(|(other, _)| other.start < place.start).is_some() {}
            let packed = texts.next_if(|(other, _)| *other == place).map(|(_, packed)| packed);
            let is_same = Arc::ptr_eq(transaction, wanted) || transaction == wanted;
            found.push(packed.filter(|_| is_same));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use cairn_consensus::direct::Origin;
    use cairn_ledger::ids::{ChainId, Height};
    use cairn_store::testing::{create, key};

    use super::*;

    #[test]
    fn a_body_takes_the_packed_bytes_of_its_own_transactions_from_its_batches() {
        let text = |note: &str| create(&key(1), note, &[(&[key(1).public()], 1)]).bytes;
        let batch = |previous, body: &[Arc<[u8]>]| {
            let origin = Origin { validator: 0, height: Height(0), sequence: 1, previous };
            let batch = SignedBatch::sign(ChainId([1; 32]), &key(1), origin, body.to_vec());
            let packed = packing::pack(batch.bytes());
            Arc::new(batch.with_packed(packed))
        };
        let mut body: Body = vec![text("a"), b"junk".as_slice().into(), text("b"), text("c")];
        body.push(text("d"));
        let first = batch(None, &body[..3]);
        let batches = [Arc::clone(&first), batch(Some(first.id()), &body[3..])];
        body[3] = text("another");
        let found = packed_in(&batches, &body);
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
