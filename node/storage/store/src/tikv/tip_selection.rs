//! Selects the tip from which an opened store continues.
//!
//! There is one tip in TiKV, and the pinned tip on the validator's own volume. After a crash during the write of a
//! block, the tip in TiKV is one block ahead, and that block may be incomplete: the pinned tip counts. A tip in TiKV
//! that is further ahead counts if its blocks exist, because a commit of several blocks writes them before the tip (see
//! [`super::mover`]). If TiKV was restored to an earlier state, the pinned tip counts if its block still exists;
//! otherwise the validator continues from the earlier tip. In each case the chain fetches the missing blocks from
//! peers or the backup: certificates prove them, and the journal prevents a second signature.
//!
//! Without any usable tip the store starts over from the genesis. A pruned store does so only if its backup has the
//! pruned blocks, because it gives up its index.

use std::sync::Arc;

use cairn_ledger::{genesis::Genesis, ids::Height};

use super::{
    LOST_TIKV_ADVICE,
    authenticated::AuthenticatedKeys,
    batch::ReadAhead,
    families::{PRUNED, TIP},
    highest_stored::HighestStored,
    mover::other_writer_error,
    stored_tip::{StoredTip, next_writer},
};
use crate::{BackupBlocks, Findings, Problem, StoreError};

/// The number of attempts to select a tip while another process changes it.
const ATTEMPTS_MAX: usize = 3;

/// The input for the selection of a tip.
pub(super) struct TipSelection<'a> {
    pub(super) tikv: &'a Arc<AuthenticatedKeys>,
    pub(super) genesis: &'a Genesis,
    /// The index has saved the blocks up to this height, or they are pruned. So a tip is usable without them.
    pub(super) watermark: Height,
    pub(super) findings: &'a Findings,
}

impl TipSelection<'_> {
    /// Selects the tip and writes the id of this process into it, which stops an older process at
    /// its next commit. A later tip that this gives up is recorded in `highest` first.
    pub(super) fn claim(
        &self,
        pinned: Option<&StoredTip>,
        backup: Option<&BackupBlocks>,
        highest: &HighestStored,
    ) -> Result<StoredTip, StoreError> {
        let pinned_height = pinned.map_or(Height(0), |pinned| pinned.tip.height);
        let mut attempts = 1;
        loop {
            let in_tikv = self.read_tip()?;
            let selected = self.select(in_tikv.as_ref(), pinned, backup)?;
            let previous = in_tikv.as_ref().or(pinned).unwrap_or(&selected).writer;
            let claimed = StoredTip { writer: next_writer(previous), ..selected };
            // A volume that has resumed pins the tip of its resume point. One block more is only an interrupted write.
            let ahead = in_tikv.as_ref().filter(|it| it.tip.height > pinned_height.next());
            for lost in ahead.into_iter().chain(pinned) {
                highest.raise(&lost.tip, &claimed.tip)?;
            }
            match self.compare_and_set(in_tikv, claimed.clone()) {
                Ok(()) => return Ok(claimed),
                // The last write of a process that has just ended may have arrived.
                Err(StoreError::Foreign(_)) if attempts < ATTEMPTS_MAX => attempts += 1,
                Err(error) => return Err(error),
            }
        }
    }

    /// The tip that [`Self::claim`] would select without a backup.
    pub(super) fn peek(&self, pinned: Option<&StoredTip>) -> Result<StoredTip, StoreError> {
        self.select(self.read_tip()?.as_ref(), pinned, None)
    }

    fn read_tip(&self) -> Result<Option<StoredTip>, StoreError> {
        Ok(self.tikv.get_one_authentic(TIP)?.and_then(|value| StoredTip::decode(&value).ok()))
    }

    fn compare_and_set(
        &self,
        expected: Option<StoredTip>,
        new_tip: StoredTip,
    ) -> Result<(), StoreError> {
        let prefix = self.tikv.name().to_owned();
        self.tikv.update(TIP, move |value| {
            let current = value.and_then(|value| StoredTip::decode(value).ok());
            // An earlier attempt has written it, and its response was lost.
            if current.as_ref() == Some(&new_tip) {
                return Ok(None);
            }
            if current != expected {
                return Err(other_writer_error(&prefix));
            }
            Ok(Some(new_tip.encode()))
        })
    }

    fn select(
        &self,
        in_tikv: Option<&StoredTip>,
        pinned: Option<&StoredTip>,
        backup: Option<&BackupBlocks>,
    ) -> Result<StoredTip, StoreError> {
        let prefers_pinned = match pinned {
            Some(pinned) if is_rolled_back(in_tikv, pinned) => {
                self.report_rollback(in_tikv, pinned);
                true
            }
            // A tip in TiKV that is exactly one block ahead is from a commit that a crash has interrupted.
            Some(pinned) => {
                in_tikv.is_some_and(|in_tikv| in_tikv.tip.height == pinned.tip.height.next())
            }
            None => false,
        };
        let candidates = if prefers_pinned { [pinned, in_tikv] } else { [in_tikv, pinned] };
        for candidate in candidates.into_iter().flatten() {
            if self.has_needed_blocks(candidate)? {
                return Ok(candidate.clone());
            }
        }
        let prefix = self.tikv.name();
        if self.tikv.keyring.pruned_to() > Height(0) {
            self.undo_pruning(backup)?;
        }
        if in_tikv.is_some() || pinned.is_some() {
            tracing::error!(
                target: "cairn_node::store::tikv::opening", code = "STORE_ROLLED_BACK",
                prefix,
                "no tip has its blocks in TiKV: starting over from genesis, with the blocks of peers"
            );
            self.findings.add(Problem::NoUsableTip, prefix, "");
        }
        Ok(StoredTip::genesis(self.genesis.chain()))
    }

    /// Lets a pruned store take all blocks again. The later blocks keep their keys, and so stay readable.
    fn undo_pruning(&self, backup: Option<&BackupBlocks>) -> Result<(), StoreError> {
        let pruned_to = self.tikv.keyring.pruned_to();
        let last_pruned = match backup {
            Some(backup) => {
                backup.open_at(pruned_to).and_then(|mut blocks| blocks.block(pruned_to))
            }
            None => Err("none is named".to_owned()),
        };
        let why = match last_pruned {
            Ok(block) if block.header.chain == self.genesis.chain() => {
                self.tikv.remove_each(vec![PRUNED.to_vec()])?;
                return self.tikv.keyring.renew_pruned();
            }
            Ok(_) => "it is of another chain".to_owned(),
            Err(why) => why,
        };
        let what = format!(
            "TiKV has lost blocks of a pruned store, which needs a backup with block {pruned_to} in \
             `retention.backup` ({why}); {LOST_TIKV_ADVICE}"
        );
        Err(StoreError::Corrupt { path: self.tikv.name().to_owned(), at: 0, what })
    }

    fn report_rollback(&self, in_tikv: Option<&StoredTip>, pinned: &StoredTip) {
        // Other keys may have been rolled back as well, even keys that a running scrub has passed. An empty damage note
        // requests a new pass of the scrub, so an existing note is emptied.
        self.tikv.write_empty_note(self.tikv.damage_note());
        let prefix = self.tikv.name();
        let expected = pinned.tip.height;
        let found = in_tikv.map(|in_tikv| in_tikv.tip.height);
        tracing::error!(
            target: "cairn_node::store::tikv::opening", code = "STORE_ROLLED_BACK",
            prefix,
            expected = expected.0,
            found = found.map(|height| height.0),
            "TiKV does not have the tip that this validator pinned"
        );
        self.findings.add(Problem::RolledBack { expected, found }, prefix, "");
    }

    /// Whether TiKV has the block of a tip, and all blocks between the watermark and that tip.
    fn has_needed_blocks(&self, candidate: &StoredTip) -> Result<bool, StoreError> {
        let last = candidate.tip.height;
        // The tip's own block is read even below the watermark. The genesis has no block.
        let first = (self.watermark.0 + 1).min(last.0).max(1);
        let mut read_ahead = ReadAhead::default();
        for height in (first..=last.0).map(Height) {
            // A damaged file of the keyring fails the start, because a person can restore it. The read below would take
            // it for a block that TiKV has lost.
            if let Err(error @ StoreError::Corrupt { .. }) = self.tikv.keyring.version(height) {
                return Err(error);
            }
            match read_ahead.read_block(self.tikv, self.genesis, height, last) {
                Ok(block) if height < last || block.header.id() == candidate.tip.block => {}
                Ok(_) | Err(StoreError::Pruned { .. }) => return Ok(false),
                Err(error @ StoreError::Corrupt { .. }) => {
                    tracing::error!(target: "cairn_node::store::tikv::opening", %error, height = height.0, "a block below the tip is not there");
                    self.findings.add(Problem::MissingBlockOfTip(height), self.tikv.name(), error);
                    return Ok(false);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }
}

/// Whether TiKV has no tip, a lower tip than the pinned tip, or another block at its height.
fn is_rolled_back(in_tikv: Option<&StoredTip>, pinned: &StoredTip) -> bool {
    let Some(in_tikv) = in_tikv else { return true };
    in_tikv.tip.height <= pinned.tip.height && !in_tikv.has_same_block(pinned)
}
