//! Commits a block: writes its pieces and the tip to TiKV, pins the tip, and only then shows the block
//! to readers.

use std::sync::Arc;

use cairn_ledger::{
    block::{Block, Tip},
    ids::Height,
    state::Changes,
};
use cairn_tikv::Pair;
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;

use super::{
    State, authenticated::AuthenticatedKeys, block_keys::BlockKeys, families::TIP, pinned::Pinned,
    signals::Signals, stored_tip::StoredTip, writer::RowWriter,
};
use crate::{StoreError, files::Directory, rows::Rows};

/// The only part that moves the tip.
pub(super) struct Committer {
    /// Identifies this process in the tip, so that an older process detects a newer one.
    pub(super) me: [u8; 16],
    /// Locked for a whole commit, before all other locks.
    pub(super) commits: Mutex<Commits>,
    pub(super) tips: watch::Sender<Height>,
    pub(super) tikv: Arc<AuthenticatedKeys>,
    pub(super) blocks: Arc<BlockKeys>,
    pub(super) state: Arc<RwLock<State>>,
    pub(super) writer: Arc<RowWriter>,
    pub(super) signals: Arc<Signals>,
}

/// The state of commits.
pub(super) struct Commits {
    pub(super) pinned: Pinned,
    /// Why all later commits fail.
    pub(super) over: Option<String>,
}

impl Committer {
    pub(super) fn commit(
        &self,
        block: &Arc<Block>,
        changes: &Changes,
        directory: &Directory,
    ) -> Result<(), StoreError> {
        let rows = Rows::of(block, changes);
        let mut commits = self.commits.lock();
        let before = {
            // Detects errors of the caller before anything is written.
            let state = self.state.read();
            crate::assert_next(&state.tip, block);
            let after = state.hash.rows() + rows.created.len() as u64;
            assert_eq!(
                after.checked_sub(rows.spent.len() as u64),
                Some(changes.state.rows()),
                "changes and their state hash count the same outputs"
            );
            state.tip.clone()
        };
        if let Some(why) = &commits.over {
            return Err(StoreError::Foreign(why.clone()));
        }
        self.writer.wait_for_rows()?;
        directory.prepare_for(&block.header, self.blocks.genesis())?;
        let pieces = self.blocks.pairs(block, &rows)?;
        let tip = Tip::after(&block.header, changes.state.root());
        let stored = StoredTip { tip, state: changes.state.clone(), writer: self.me };
        let written =
            self.write(before, &stored, pieces).and_then(|()| commits.pinned.pin(&stored));
        if let Err(error) = written {
            // An unreachable store may have stored the block, so the caller repeats the commit.
            // After any other error, all later commits fail.
            if !matches!(error, StoreError::Unreachable(_)) {
                commits.over = Some(error.to_string());
            }
            return Err(error);
        }
        self.blocks.cache(block);
        {
            let mut state = self.state.write();
            state.overlay.push(stored.tip.block, Arc::new(rows));
            state.tip = stored.tip;
            state.hash = stored.state;
        }
        self.signals.work.notify();
        self.tips.send_replace(block.header.height);
        Ok(())
    }

    /// Writes the pieces of a block and updates the tip concurrently. The block is committed when
    /// the validator has pinned the tip after that.
    fn write(&self, before: Tip, stored: &StoredTip, pieces: Vec<Pair>) -> Result<(), StoreError> {
        let (stored, tikv) = (stored.clone(), Arc::clone(&self.tikv));
        let next = move |value: Option<&[u8]>| {
            let found = value.and_then(|value| StoredTip::decode(value).ok());
            match found {
                Some(found) if found.writer == stored.writer && found.tip == before => {
                    Ok(Some(stored.encode()))
                }
                // An earlier attempt whose response was lost.
                Some(found) if found == stored => Ok(None),
                Some(found) if found.writer != stored.writer => Err(StoreError::Foreign(format!(
                    "another process writes the keys below {} in TiKV; one is to go on alone",
                    tikv.name()
                ))),
                _ => Err(StoreError::Corrupt {
                    path: tikv.readable(TIP),
                    at: 0,
                    what: "the tip was removed or put back by another hand; \
                           the next start goes on from what is there"
                        .to_owned(),
                }),
            }
        };
        self.tikv.update_and_put(TIP, next, pieces)
    }
}
