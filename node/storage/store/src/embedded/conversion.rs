//! The first start on the directory of an earlier version, which had the state in `snapshot/`, another index, and the
//! places of repaired blocks in `blocks/moved`.
//!
//! If all blocks are intact, those files are removed, and the index is rebuilt. Otherwise they are
//! [converted](crate::index::conversion), and removed after that. A start after a crash repeats what is not done.

use std::{fs, path::Path};

use cairn_ledger::ids::Height;

use super::{
    opening::{NO_RESET, Opening},
    replay::BlockReader,
    segments::{Span, places, pruned},
    temporary_copy,
};
use crate::{
    StoreError,
    files::{corrupt, exists, read_error, remove_if_there, remove_tree},
    index::{
        Progress,
        conversion::{EmbeddedTree, catch_panics, is_earlier_index, saved_state::SavedState},
    },
    progress_log::ProgressLog,
};

/// The name of the earlier directory with the state.
pub(super) const SNAPSHOT: &str = "snapshot";
/// The name of the earlier file with the places of repaired blocks.
const MOVED: &str = "moved";

/// Converts or removes the files of an earlier version, if the directory has any. `pruned_to` is raised if the earlier
/// index knows of more pruned blocks.
pub(super) fn convert(opening: &Opening<'_>, pruned_to: &mut Height) -> Result<(), StoreError> {
    let index_directory = &opening.index_directory;
    let has_only_earlier_state =
        !exists(&index_directory.path)? && exists(&index_directory.path.with_file_name(SNAPSHOT))?;
    if is_earlier_index(index_directory)? || has_only_earlier_state {
        tracing::info!(target: "cairn_node::store::embedded", "converts the store of an earlier version, which cannot open it afterwards");
        match catch_panics(index_directory, || convert_files(opening, pruned_to)) {
            Ok(()) => {}
            Err(error @ StoreError::Corrupt { .. }) if *pruned_to > Height(0) => {
                return Err(index_directory.irreplaceable(&error));
            }
            // The block log is damaged, or ends below the height of the earlier state or index. No peer would bring the
            // missing blocks back, and without the earlier files a later start might not notice that they are missing.
            Err(error) if !opening.on_damage.has_peers() && is_of_log(opening, &error) => {
                return Err(error);
            }
            // No block is pruned, so the index is rebuilt from the blocks instead of being converted.
            Err(StoreError::Corrupt { .. }) => {}
            Err(error) => return Err(error),
        }
        if is_earlier_index(index_directory)? {
            index_directory.remove()?;
        }
    }
    // A pruned store whose index is missing keeps the other earlier files: the operator may put the earlier index back,
    // and its conversion needs them.
    if *pruned_to == Height(0) || exists(&index_directory.path)? {
        remove_earlier_files(opening)
    } else {
        Ok(())
    }
}

/// Whether an error says that a file of the block log is damaged.
fn is_of_log(opening: &Opening<'_>, error: &StoreError) -> bool {
    matches!(error, StoreError::Corrupt { path, .. } if Path::new(path).starts_with(opening.blocks))
}

/// Removes the files of the earlier version, except its index.
pub(super) fn remove_earlier_files(opening: &Opening<'_>) -> Result<(), StoreError> {
    remove_tree(&opening.index_directory.path.with_file_name(SNAPSHOT))?;
    remove_tree(&opening.index_directory.path.with_file_name(temporary_copy::NAME))?;
    remove_if_there(&opening.blocks.join(MOVED))
}

/// Builds the new index from the earlier state (`saved`) and the earlier index (`tree`). If all blocks are intact it
/// builds none, because a replay of the blocks gives a complete one.
fn convert_files(opening: &Opening<'_>, pruned_to: &mut Height) -> Result<(), StoreError> {
    let path = opening.index_directory.path.with_file_name(SNAPSHOT);
    let saved = SavedState::read(&path, opening.genesis.chain());
    // The state and the tree each show that blocks were committed, also if the other is unusable. So an error of the
    // state is returned only after the log has been checked against both.
    if let Ok(saved) = &saved {
        write_places(opening, saved)?;
    }
    let tree = EmbeddedTree::open(&opening.index_directory)?;
    *pruned_to = tree.pruned_to.max(*pruned_to);
    pruned::write(opening.blocks, *pruned_to)?;
    let unread = Progress::unread_before(tree.partial_to);
    let height = saved.as_ref().map_or(tree.height, |saved| saved.height.max(tree.height));
    let known = Progress { height, unread, ..Progress::default() };
    let (log, _) = opening.open_log(&known, *pruned_to, NO_RESET)?;
    let saved = saved.map_err(read_error(&path, 0))?;
    let common_height = tree.height.min(saved.height);
    // The conversion reads the blocks after `common_height`, so none of them may be pruned. A state of height 0 was
    // never saved, and has nothing to convert. If no block is pruned, the caller then rebuilds the index.
    if common_height < *pruned_to || saved.height == Height(0) {
        return Err(corrupt(&path, 0, "it or the index is too old"));
    }
    // From here on the read of a pruned block fails, like that of a damaged one, so a pruned store is always converted.
    // A read gives `Ok(None)` only after the end of the log.
    log.set_pruned(*pruned_to);
    let mut progress = ProgressLog::start("checking blocks", log.height().0);
    let is_intact = |height: u64| {
        progress.report(height);
        log.read(Height(height)).is_ok()
    };
    if (1..=log.height().0).all(is_intact) {
        return Ok(());
    }
    let blocks = BlockReader { genesis: &opening.genesis, directory: opening.blocks, log: &log };
    let later =
        (common_height.0 + 1..=log.height().0).map(|height| Ok(blocks.parse(Height(height))?.rows));
    tree.convert(&saved, later, opening.options.index, *pruned_to)
}

/// Writes the file `places` from the places in the earlier state, and those of repaired blocks.
fn write_places(opening: &Opening<'_>, saved: &SavedState) -> Result<(), StoreError> {
    let span = |[segment, sector, sectors]: [u32; 3]| Span { segment, sector, sectors };
    let mut spans: Vec<_> = saved.places.iter().copied().map(span).collect();
    // Without the file, a repaired block keeps its old place, where it is found damaged and is repaired again.
    let moved = fs::read(opening.blocks.join(MOVED)).unwrap_or_default();
    for (height, span) in places::entries(&moved).flatten() {
        if let Some(earlier) = spans.get_mut(height.0 as usize - 1) {
            *earlier = span;
        }
    }
    places::write(opening.blocks, &spans)
}
