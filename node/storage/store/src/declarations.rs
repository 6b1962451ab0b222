//! Finds the blocks that have declarations, such as erasures, without reading any block, because they may be pruned or
//! not fetched yet. The state suffices: it has the place of each asset's CREATE, and the registry has the asset's kind.

use std::{collections::BTreeSet, ops::RangeInclusive};

use cairn_ledger::{
    ids::Height,
    registry::{Kind, Registry},
    rules::View,
};

use crate::{
    IdRange, SnapshotPart, Store, StoreError,
    chunk::{read_committed, reader_of},
    snapshot::read_ranges,
};

/// The blocks among `heights` that have committed a declaration whose id has this first byte. Each erasure is a
/// declaration.
///
/// A call reads a 256th of the state. To find all such blocks, call it with each of the 256 bytes. The search is split
/// so that the caller can do other work between the calls.
///
/// # Errors
/// Those of reading the store; [`StoreError::Foreign`] if it has no snapshots, through which its state is read here.
/// [`crate::snapshot_not_ready`] means that the store is sorting its rows, and the call should be repeated later.
pub fn blocks_with_declarations(
    store: &dyn Store,
    heights: &RangeInclusive<Height>,
    first_byte: u8,
) -> Result<BTreeSet<Height>, StoreError> {
    let Some(snapshots) = store.snapshots() else {
        return Err(StoreError::Foreign("this store has no snapshots".to_owned()));
    };
    let partition = vec![IdRange::of_partition(first_byte)];
    let mut blocks = BTreeSet::new();
    for part in read_ranges(snapshots, store.tip().height, partition) {
        let SnapshotPart::Chunk(chunk) = part? else { continue };
        // The store has just encoded the chunk in memory, so an error here is no sign of a damaged file.
        let mut assets = read_committed(&mut reader_of(&chunk))
            .map_err(|error| StoreError::Foreign(error.to_string()))?;
        assets.retain(|(_, status)| status.creates_asset && heights.contains(&status.place.height));
        // The view is empty because nothing has been read before: the registry reads each kind from the store.
        Registry::with(
            |reads| store.view(reads),
            |registry| {
                assets.retain(|(id, _)| {
                    matches!(registry.kind(&View::default(), *id), Kind::Declaration)
                })
            },
        )?;
        blocks.extend(assets.iter().map(|(_, status)| status.place.height));
    }
    Ok(blocks)
}
