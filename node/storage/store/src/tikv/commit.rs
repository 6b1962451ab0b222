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
        blocks: &[(&Arc<Block>, &Changes)],
        directory: &Directory,
    ) -> Result<(), StoreError> {
        let rows: Vec<_> = blocks.iter().map(|(block, changes)| Rows::of(block, changes)).collect();
        let mut commits = self.commits.lock();
        let mut stored = {
            let state = self.state.read();
            StoredTip { tip: state.tip.clone(), state: state.hash.clone(), writer: self.me }
        };
        let mut pieces = Vec::new();
        for ((block, changes), rows) in blocks.iter().zip(&rows) {
            // Detects errors of the caller before anything is written.
            crate::assert_next(&stored.tip, block);
            let after = stored.state.rows() + rows.created.len() as u64;
            assert_eq!(
                after.checked_sub(rows.spent.len() as u64),
                Some(changes.state.rows()),
                "changes and their state hash count the same outputs"
            );
            directory.prepare_for(&block.header, self.blocks.genesis())?;
            pieces.extend(self.blocks.pairs(block)?);
            stored.tip = Tip::after(&block.header, changes.state.root());
            stored.state = changes.state.clone();
        }
        self.writer.wait_for_rows()?;
        if blocks.len() > 1 {
            // The next start takes missing pieces for damage, unless they are of the one block after the pinned tip.
            self.tikv.put_each(std::mem::take(&mut pieces))?;
        }
        self.move_tip(&mut commits, &stored, pieces)?;
        blocks.iter().for_each(|(block, _)| self.blocks.cache(block));
        let height = stored.tip.height;
        {
            let mut state = self.state.write();
            for ((block, _), rows) in blocks.iter().zip(rows) {
                state.overlay.push(block.header.id(), Arc::new(rows));
            }
            state.tip = stored.tip;
            state.hash = stored.state;
        }
        self.signals.work.notify();
        self.tips.send_replace(height);
        Ok(())
    }

    /// Moves the tip in TiKV, and pins it. Readers still see the old one.
    pub(super) fn move_tip(
        &self,
        commits: &mut Commits,
        stored: &StoredTip,
        pieces: Vec<Pair>,
    ) -> Result<(), StoreError> {
        if let Some(why) = &commits.over {
            return Err(StoreError::Foreign(why.clone()));
        }
        let before = self.state.read().tip.clone();
        let written = self.write(before, stored, pieces).and_then(|()| commits.pinned.pin(stored));
        if let Err(error) = written {
            // An unreachable store may have stored the block, so the caller repeats the commit.
            // After any other error, all later commits fail.
            if !matches!(error, StoreError::Unreachable(_)) {
                commits.over = Some(error.to_string());
            }
            return Err(error);
        }
        Ok(())
    }

    /// Writes the pieces of a block and updates the tip concurrently. The block is committed when
    /// the validator has pinned the tip after that.
    fn write(&self, before: Tip, stored: &StoredTip, pieces: Vec<Pair>) -> Result<(), StoreError> {
        let (stored, tikv) = (stored.clone(), Arc::clone(&self.tikv));
        let next = move |value: Option<&[u8]>| {
            let found = value.and_then(|value| StoredTip::decode(value).ok());
            match found {
                Some(found) if found.writer == stored.writer && found.tip.reference() == before.reference() => {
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
                    what: "the tip was removed or put back by another hand, or TiKV has lost its data; \
                           the next start goes on from what is there, with the blocks of peers; \
                           if no peer has them, restore a backup under a new prefix"
                        .to_owned(),
                }),
            }
        };
        self.tikv.update_and_put(TIP, next, pieces)
    }
}
