//! Packed pieces beside those of earlier versions.

use super::*;

#[test]
fn pieces_of_earlier_versions_are_read_beside_packed_ones_and_are_not_wrong() {
    for federation in [Federation::new(1), Federation::newest(1)] {
        let keys = MemoryKeys::new();
        let scratch = Scratch::absent();
        let alice = key(1);
        let store = open(&keys, &scratch.0, &federation.genesis).unwrap();
        let sign = |note: u32| create(&alice, &note.to_string(), &[(&[alice.public()], 1)]).bytes;
        let block = federation.commit(&store, &(0..300).map(sign).collect::<Vec<_>>());
        let version = store.tikv.keyring.version(Height(1)).unwrap();
        let pairs = store.blocks.encode_pairs(&block).unwrap();
        assert_eq!(pairs.len(), 4, "two pieces, the certificate and the ends");

        // A late write of an earlier version replaces one of the two pieces.
        let (name, packed) = version.to_row(pairs[0].clone()).unwrap();
        let mut piece = families::blocks::decode_piece(&packed).unwrap().bytes;
        assert!(packed.len() < piece.len() / 2);
        let write_compressed = |piece: &[u8]| {
            let value = [&packed[..4], &cairn_tikv::pack(piece)[..]].concat();
            assert_ne!(value, packed);
            store
                .tikv
                .put_each(vec![version.to_stored(&block.header, (name.clone(), value))])
                .unwrap();
        };
        write_compressed(&piece);
        assert_eq!(store.blocks.read_uncached(Height(1)).unwrap(), *block);
        assert!(store.blocks.find_wrong_pairs(&block, None).unwrap().is_empty());

        piece[1000] ^= 1;
        write_compressed(&piece);
        assert_eq!(store.blocks.find_wrong_pairs(&block, None).unwrap(), pairs[..1]);
    }
}
