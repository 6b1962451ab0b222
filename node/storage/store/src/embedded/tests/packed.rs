//! The forms of a record in the block log.

use super::*;
use crate::{embedded::segments::binary_form, packed_block};

/// The record that earlier versions wrote for an erased or repaired block.
fn with_ends(block: &Block) -> Vec<u8> {
    let mut payload = b"cairn/ends/1".to_vec();
    let mut end = 0;
    payload.extend(block.header.transactions.to_be_bytes());
    for text in &block.body {
        end += 4 + text.len() as u32;
        payload.extend(end.to_be_bytes());
    }
    [payload, block.encode(4)].concat()
}

#[test]
fn blocks_are_stored_packed_and_records_of_earlier_versions_are_read() {
    let (stored, scenario) = stored_scenario();
    let chain = scenario.federation.genesis.chain();
    let written = open_log(&stored.0.join("blocks"), &chain).unwrap().read(Height(1)).unwrap();
    assert_eq!(written, Some(packed_block::pack(&scenario.blocks[0], 4)));

    let forms: [fn(&Block) -> Vec<u8>; 3] =
        [|block| packed_block::pack(block, 4), |block| block.encode(4), with_ends];
    for form in forms {
        let scratch = Scratch::in_memory();
        let log = open_log(&scratch.0, &chain).unwrap();
        for block in &scenario.blocks {
            let height = block.header.height;
            log.append(height, &[&form(block)]).unwrap();
            assert_eq!(binary_form(log.read(height).unwrap().unwrap()), Some(block.encode(4)));
            let record = log.record(height).unwrap().unwrap();
            assert_eq!(record.header().unwrap(), block.header);
            for index in 0..=block.header.transactions {
                let text = record.transaction(index).unwrap();
                assert_eq!(text.as_ref(), block.body.get(index as usize));
            }
        }
    }
}
