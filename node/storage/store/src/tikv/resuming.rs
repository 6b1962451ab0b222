//! Writes [resume points](crate::paged::ResumePoint) of the store, and lets an empty volume *resume* from one: it gets the
//! lost volume's secret, keys and indexes, and so continues under the same prefix, with every block that TiKV has.
//!
//! The files are made in `.resuming/`, which becomes `.resumed/` once they are whole and fit the blocks in TiKV. They
//! then move into the data directory, the secret last. The opening that follows is an ordinary one. It claims the tip,
//! which stops the process of the lost volume, and reads the blocks since the resume point.

use std::{fs, path::Path, sync::Arc};

use cairn_ledger::{genesis::Genesis, ids::Height, planted};
use cairn_tikv::Space;

use super::{
    KEYRING_FILE, KEYRING_PARTS_DIRECTORY, SCRUB_POSITION_FILE, SECRET_FILE, TikvStore,
    authenticated::Secret,
    families::{PRUNED, TICKETS, TIP},
    highest_stored::HighestStored,
    indexing::index_directory_in,
    layout,
    opening::{ReadKeys, other_volumes},
    pinned,
    remote::{RemoteKeys, TikvKeys},
    resume_key::ResumeKey,
    stored_tip::StoredTip,
    validator_space,
};
use crate::{
    Findings, StoreError, StoreReader, block_tree,
    files::{Directory, corrupt, exists, io_error, remove_tree, sync_directory},
    paged::{Pages, ResumePoint, Ticket, restore_resume_point},
};

const UNFINISHED: &str = ".resuming";
const FINISHED: &str = ".resumed";

impl TikvStore {
    /// See [`crate::Maintenance::write_resume_point`].
    pub(super) fn save_resume_point(
        &self,
        mut resume_point: ResumePoint,
    ) -> Result<Ticket, StoreError> {
        // Pruning would remove files of the keyring, and a snapshot would move the tip away from the index.
        let _fetching = self.fetching.lock();
        if !resume_point.omits_indexes {
            self.index.complete_index()?.add_to(&mut resume_point)?;
        } else if self.pruned_to() > Height(0) || !self.absent_heights().is_empty() {
            let why = "it lacks old blocks, so a resume point needs its indexes";
            return Err(StoreError::Unreachable(why.to_owned()));
        }
        self.retained.lock().begin(self.pruned_to());
        let path = |name| self.directory.join(name);
        let tree = path(block_tree::FILE);
        if exists(&tree)? {
            resume_point.add_copy(&tree).map_err(io_error("opening", &tree))?;
        }
        // Without it, a new volume would begin to read all blocks at once.
        resume_point.add_if_present(&path(SCRUB_POSITION_FILE))?;
        self.mover.move_through(self.index.height())?;
        resume_point.add_bytes(&path(pinned::FILE), self.mover.encode_pin());
        resume_point.add_bytes(&path(layout::FILE), self.layout.encode());
        resume_point.add_bytes(&path(SECRET_FILE), self.secret.to_bytes());
        // The files of parts are listed after the tree is opened, because a part's file is written before the tree names it.
        let keyring = path(KEYRING_FILE);
        resume_point.add_copy(&keyring).map_err(io_error("opening", &keyring))?;
        let parts = path(KEYRING_PARTS_DIRECTORY);
        if exists(&parts)? {
            for entry in fs::read_dir(&parts).map_err(io_error("listing", &parts))? {
                let part = entry.map_err(io_error("listing", &parts))?.path();
                if part.extension().is_none_or(|extension| extension != "new") {
                    resume_point.add_unopened(&part);
                }
            }
        }
        self.pager.write_resume_point(&resume_point)
    }

    /// Whether TiKV has keys of another volume of a validator than that of a directory.
    ///
    /// # Errors
    /// [`StoreError::Unreachable`] when TiKV does not respond.
    pub fn has_earlier_volume(
        space: &Space,
        directory: &Path,
        validator: &str,
    ) -> Result<bool, StoreError> {
        let own = if Self::is_in(directory)? {
            Secret::read(&directory.join(SECRET_FILE))?.volume()
        } else {
            String::new()
        };
        Ok(!other_volumes(&TikvKeys::new(validator_space(validator, space)), &own)?.is_empty())
    }

    /// Fetches the resume point of a key into a directory below the data directory, and checks that the store can
    /// continue from it. It changes nothing in TiKV. [`Self::finish_resuming`] follows.
    ///
    /// # Errors
    /// [`StoreError::Unreachable`] when TiKV does not respond; [`StoreError::Corrupt`] if the key opens no
    /// resume point, or one of no use.
    pub fn prepare_resuming(
        space: &Space,
        directory: &Path,
        genesis: &Genesis,
        key: &ResumeKey,
    ) -> Result<(), StoreError> {
        let keys = TikvKeys::new(space.subspace(&key.path()));
        let ticket = read_ticket(&keys, key)?;
        prepare(Arc::new(keys), directory, genesis, &ticket)
    }

    /// Whether a directory has a resume point that [`Self::finish_resuming`] would take.
    ///
    /// # Errors
    /// When the system cannot tell.
    pub fn is_resuming(directory: &Path) -> Result<bool, StoreError> {
        exists(&directory.join(FINISHED))
    }

    /// Replaces the store of a directory by the prepared resume point, if there is one. Each file or directory of the
    /// resume point replaces that of its name. The store that is replaced is [deleted](Self::delete).
    ///
    /// # Errors
    /// Those of [`Self::delete`]. The call may be repeated, also after a crash.
    pub fn finish_resuming(
        space: Option<&Space>,
        directory: &Directory,
        validator: &str,
    ) -> Result<(), StoreError> {
        remove_tree(&directory.join(UNFINISHED))?;
        let finished = directory.join(FINISHED);
        if exists(&finished.join(SECRET_FILE))? {
            // No file was moved yet if the other store still has its secret.
            if Self::is_in(directory.path())? {
                let volume =
                    |path: &Path| Secret::read(&path.join(SECRET_FILE)).map(|it| it.volume());
                let has_same_keys = volume(directory.path())? == volume(&finished)?;
                Self::delete(space.filter(|_| !has_same_keys), directory, validator)?;
            }
            let entries = fs::read_dir(&finished).and_then(Iterator::collect::<Result<Vec<_>, _>>);
            let entries = entries.map_err(io_error("listing", &finished))?;
            let mut names: Vec<_> =
                entries.iter().map(|it| it.file_name().to_string_lossy().into_owned()).collect();
            names.sort_by_key(|name| name == SECRET_FILE);
            for name in names {
                directory.remove(&[&name])?;
                let path = directory.join(&name);
                fs::rename(finished.join(&name), &path).map_err(io_error("renaming", &path))?;
                sync_directory(directory.path())?;
            }
        }
        directory.remove(&[FINISHED])
    }
}

pub(super) fn read_ticket(remote: &dyn RemoteKeys, key: &ResumeKey) -> Result<Ticket, StoreError> {
    let what = match remote.get_many(vec![TICKETS.to_vec()])?.remove(TICKETS) {
        Some(tickets) => match key.open(&tickets) {
            Some(ticket) => return Ok(ticket),
            None => "the resume key does not open them: it is an old copy, or TiKV was rolled back",
        },
        None => "they have no resume point: it was deleted, or its blocks were abandoned",
    };
    Err(StoreError::Corrupt { path: remote.name(), at: 0, what: what.to_owned() })
}

pub(super) fn prepare(
    remote: Arc<dyn RemoteKeys>,
    directory: &Path,
    genesis: &Genesis,
    ticket: &Ticket,
) -> Result<(), StoreError> {
    let unfinished = directory.join(UNFINISHED);
    remove_tree(&unfinished)?;
    let restored = restore_resume_point(&Pages::new(Arc::clone(&remote)), ticket, &unfinished)
        .and_then(|()| check_fits_blocks(remote, &unfinished, genesis));
    if let Err(error) = restored {
        // Ignore errors: the next attempt or start removes it too.
        let _ = remove_tree(&unfinished);
        return Err(error);
    }
    let finished = directory.join(FINISHED);
    remove_tree(&finished)?;
    fs::rename(&unfinished, &finished).map_err(io_error("renaming", &unfinished))?;
    sync_directory(directory)
}

/// Fails unless a start would find a tip that the restored index can reach. TiKV may have lost blocks, or have
/// the ticket of an older resume point than it had before.
fn check_fits_blocks(
    remote: Arc<dyn RemoteKeys>,
    restored: &Path,
    genesis: &Genesis,
) -> Result<(), StoreError> {
    if planted!(ResumePointUnchecked) {
        return Ok(());
    }
    let findings = &Findings::ignored();
    let secret = Secret::read(&restored.join(SECRET_FILE))?;
    let mut keys = ReadKeys::open(remote, restored, &secret, genesis, findings)?;
    let layout = layout::Layout::read(restored)?;
    keys.use_layout(layout.ok_or_else(|| corrupt(restored, 0, "it has no layout"))?);
    let indexed = index_directory_in(restored, &keys.tikv).saved_height();
    let pruned = keys.tikv.get_one_authentic(PRUNED)?.and_then(|value| value.try_into().ok());
    let pruned = Height(pruned.map_or(0, u64::from_be_bytes));
    if indexed < pruned {
        return Err(corrupt(restored, 0, format!("block {pruned} was pruned since")));
    }
    // These blocks would count as damaged, and their keys would be back on a disk.
    if keys.tikv.keyring.pruned_to() < pruned {
        keys.tikv.keyring.remove_through(pruned)?;
    }
    HighestStored::restore(&keys.tikv, restored)?;
    pin_next_block(&mut keys, genesis)?;
    let tip = keys.selection(genesis, findings)?.peek(keys.pinned.stored())?.tip.height;
    let pinned = keys.pinned.stored().map_or(Height(0), |stored| stored.tip.height);
    if tip < pinned {
        return Err(corrupt(restored, 0, format!("TiKV lacks block {pinned}")));
    }
    if indexed < tip {
        keys.tikv.read_block(indexed.next(), genesis)?;
    }
    Ok(())
}

/// Pins the tip in TiKV if it is one block after that of the resume point, and TiKV has that block. A start would take
/// it for an interrupted write, and leave the block to the tail, which is lost.
fn pin_next_block(keys: &mut ReadKeys, genesis: &Genesis) -> Result<(), StoreError> {
    let next = keys.pinned.stored().map(|pinned| pinned.tip.height.next());
    let in_tikv = keys.tikv.get_one_authentic(TIP)?.and_then(|it| StoredTip::decode(&it).ok());
    let is_next = |it: &StoredTip| Some(it.tip.height) == next && !planted!(ResumesOneBlockShort);
    let Some(in_tikv) = in_tikv.filter(is_next) else { return Ok(()) };
    match keys.tikv.read_block(in_tikv.tip.height, genesis) {
        Ok(block) if block.header.id() == in_tikv.tip.block => keys.pinned.pin(&in_tikv),
        Ok(_) | Err(StoreError::Corrupt { .. }) => Ok(()),
        Err(error) => Err(error),
    }
}
