//! Finds the declarations of blocks that cannot be read. The state has the place and the kind of each asset.

use std::{collections::BTreeSet, ops::RangeInclusive};

use cairn_ledger::{
    ids::Height,
    registry::{Kind, Registry},
    rules::View,
};

use crate::{
    IdRange, SnapshotPart, Store, StoreError,
    chunk::{read_committed, reader_of, refused},
    snapshot::parts_of,
};

/// The blocks among `heights` that have committed a declaration whose id has this first byte. Each erasure is one.
/// It reads a 256th of the state.
///
/// # Errors
/// [`StoreError::Foreign`] for a store without snapshots.
pub fn blocks_with_declarations(
    store: &dyn Store,
    heights: &RangeInclusive<Height>,
    first_byte: u8,
) -> Result<BTreeSet<Height>, StoreError> {
    let snapshots = store.snapshots().ok_or_else(|| refused("this store has no snapshots"))?;
    let mut found = BTreeSet::new();
    for part in parts_of(snapshots, store.tip().height, vec![IdRange::of_partition(first_byte)]) {
        let SnapshotPart::Chunk(chunk) = part? else { continue };
        let mut assets = read_committed(&mut reader_of(&chunk)).map_err(refused)?;
        assets.retain(|(_, it)| it.created && heights.contains(&it.place.height));
        Registry::with(
            |reads| store.view(reads),
            |registry| {
                assets
                    .retain(|it| matches!(registry.kind(&View::default(), it.0), Kind::Declaration))
            },
        )?;
        found.extend(assets.iter().map(|(_, it)| it.place.height));
    }
    Ok(found)
}
