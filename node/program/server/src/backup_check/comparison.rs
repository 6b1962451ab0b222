//! Compares a store with its backup. The evidence is a certificate. The manifest says where to look, and its word
//! counts only while the blocks that it lists cannot be read.

use std::{path::PathBuf, sync::Arc, thread};

use cairn_archive::{
    Error,
    backup::{ManifestHead, Place, blocks_at},
    error::BackupFault,
};
use cairn_chain::requests::CertifiedHeader;
use cairn_history::History;
use cairn_ledger::{
    block::{Block, Header, Tip},
    genesis::Genesis,
    ids::{BlockId, Height},
};
use cairn_store::{BackupBlocks, Store};
use tokio::{sync::mpsc, task::block_in_place};

use crate::recovery::{first_difference, fork::Fork};

/// Where a backup says that it ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct BackupEnd {
    height: Height,
    /// The id of that block; `None` if the manifest does not name it, as after damage.
    block: Option<BlockId>,
    /// Whether the manifest lists a change of the validators at the height of this chain's last recovery.
    lists_last_recovery: bool,
}

/// The result of a comparison.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Evidence {
    /// The backup has no block that counts and that the store lacks.
    Nothing,
    /// The backup has blocks after the store's last one.
    Later(LaterBlocks),
    /// The backup has another decided block at this height.
    Forked(Height),
    /// The backup has a recovery in place of the store's block at this height.
    Abandoned(Height),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LaterBlocks {
    /// The highest block whose certificate was verified.
    pub(super) proven: Height,
    /// The last block by the manifest.
    pub(super) claimed: Height,
    /// Whether the block after the store's last one is among the verified ones.
    pub(super) has_next: bool,
}

/// Why a comparison has no result. The text may name paths, so it is not for the status.
#[derive(Debug, thiserror::Error)]
pub(super) enum Inconclusive {
    #[error(transparent)]
    Manifest(#[from] Error),
    #[error("its place has no backup")]
    NoBackup,
    #[error("{0}")]
    Unreadable(String),
    /// The manifest lists blocks after the store's last one, up to `last`, and they cannot be read.
    #[error("{why}")]
    Listed { last: Height, why: String },
    #[error("its block {0} is not proven to be decided on this chain")]
    Unproven(Height),
}

/// A store and its backup, with the validators of one epoch.
pub(super) struct Comparison {
    place: PathBuf,
    blocks: BackupBlocks,
    pub(super) store: Arc<dyn Store>,
    pub(super) history: Arc<History>,
}

impl Comparison {
    pub(super) fn new(
        place: PathBuf,
        genesis: &Arc<Genesis>,
        store: Arc<dyn Store>,
        history: Arc<History>,
    ) -> Self {
        Self { blocks: blocks_at(place.clone(), genesis), place, store, history }
    }

    /// The end of a backup; `None` if its manifest shows that the store has all its blocks, or names another chain.
    pub(super) fn unknown_end(&self, manifest: &ManifestHead) -> Option<BackupEnd> {
        let height = Height(manifest.height);
        let block = manifest.block;
        let lists_last_recovery = manifest.changes.contains(&self.last_recovery().0);
        let own = || block_in_place(|| self.store.header(height)).ok().flatten();
        let is_known = manifest.chain_id != self.store.tip().chain.to_string()
            || height <= self.store.pruned_to()
            || own().is_some_and(|header| Some(header.id()) == block);
        (!is_known).then_some(BackupEnd { height, block, lists_last_recovery })
    }

    /// Reads the manifest for [`Self::unknown_end`].
    pub(super) async fn read_unknown_end(&self) -> Result<Option<BackupEnd>, Inconclusive> {
        let place = self.place.clone();
        let mut opened = download(move |send| {
            let head = Place::open(&place, |_, _| {}).and_then(|place| ManifestHead::read(&place));
            send(head.map_err(Inconclusive::from));
        });
        match opened.next().await {
            Ok(manifest) => Ok(self.unknown_end(&manifest)),
            Err(Inconclusive::Manifest(Error::Backup { fault: BackupFault::Missing, .. })) => {
                Err(Inconclusive::NoBackup)
            }
            Err(why) => Err(why),
        }
    }

    /// It downloads nothing but the manifest if the store has the backup's last block.
    pub(super) async fn compare(&self) -> Result<Evidence, Inconclusive> {
        let Some(end) = self.read_unknown_end().await? else { return Ok(Evidence::Nothing) };
        let tip = self.store.tip();
        if end.height <= tip.height {
            return match self.compare_branches(end.height).await {
                // The manifest claims neither a later block nor another one.
                Err(Inconclusive::Unreadable(_)) if end.block.is_none() => Ok(Evidence::Nothing),
                result => result,
            };
        }
        let next = self.block(tip.height.next()).await;
        let is_of_other_branch =
            |next: &Block| next.header.parent != tip.block && tip.height > Height(0);
        if next.as_ref().is_ok_and(is_of_other_branch) {
            return self.compare_branches(tip.height).await;
        }
        self.prove_later(&tip, end, next.and_then(|next| self.verify(&next))).await
    }

    /// `next` is the result of verifying the block after the tip. The last block proves how far the chain has come,
    /// also across a damaged file, unless the validators have changed in between.
    async fn prove_later(
        &self,
        tip: &Tip,
        end: BackupEnd,
        next: Result<(), Inconclusive>,
    ) -> Result<Evidence, Inconclusive> {
        let has_next = next.is_ok();
        let has_last = end.height > tip.height.next()
            && self.block(end.height).await.is_ok_and(|last| self.verify(&last).is_ok());
        let proven = match next {
            _ if has_last => end.height,
            Ok(()) => tip.height.next(),
            Err(Inconclusive::Unreadable(why)) if self.has_last_recovery(end).await => {
                return Err(Inconclusive::Listed { last: end.height, why });
            }
            Err(why) => return Err(why),
        };
        Ok(Evidence::Later(LaterBlocks { proven, claimed: end.height, has_next }))
    }

    /// Whether the backup has the last recovery of this chain, if there is one. Otherwise that recovery may have
    /// abandoned the backup's later blocks. The manifest's word counts if the block cannot be read, as without a page.
    async fn has_last_recovery(&self, end: BackupEnd) -> bool {
        let height = self.last_recovery();
        if height == Height(0) {
            return true;
        }
        let own = self.history.copy(height);
        match self.block(height).await {
            Ok(block) => own.is_some_and(|own| own.header == block.header),
            Err(_) => end.lists_last_recovery,
        }
    }

    /// Judges the first block in which the two chains differ, up to `last`.
    async fn compare_branches(&self, last: Height) -> Result<Evidence, Inconclusive> {
        let last = CertifiedHeader::from_block(&self.block(last).await?);
        let read = |height| async move {
            self.block(height).await.ok().map(|block| CertifiedHeader::from_block(&block))
        };
        let Some((own, other)) = first_difference(&self.store, last, read).await else {
            return Ok(Evidence::Nothing);
        };
        let height = own.height;
        let now = &self.history.epoch().set;
        match Fork::between(&own, &other, self.history.at(height), now) {
            Some(Fork::Abandoned) => Ok(Evidence::Abandoned(height)),
            // With a recovery the members have chosen this branch, as after a restore to an earlier block.
            _ if self.last_recovery() >= height => Ok(Evidence::Nothing),
            Some(Fork::DecidedTwice) => Ok(Evidence::Forked(height)),
            Some(Fork::PeerIsAbandoned | Fork::OfOldKeys) => Ok(Evidence::Nothing),
            None => Err(Inconclusive::Unproven(height)),
        }
    }

    /// Checks that the validators of this epoch have decided a block after the tip, and that no recovery here has
    /// abandoned it.
    pub(super) fn verify(&self, block: &Block) -> Result<(), Inconclusive> {
        let Header { height, federation, .. } = &block.header;
        let changed = federation.as_ref().map_or(Height(0), |link| link.changed);
        let is_decided = changed >= self.last_recovery()
            && self.history.verify(block).is_ok()
            && self.history.check_trusted(&block.header).is_ok();
        if is_decided { Ok(()) } else { Err(Inconclusive::Unproven(*height)) }
    }

    fn last_recovery(&self) -> Height {
        self.history.recoveries().last().copied().unwrap_or_default()
    }

    async fn block(&self, height: Height) -> Result<Block, Inconclusive> {
        self.blocks(height, height).next().await
    }

    /// The blocks from `first` to `last`, which are not verified.
    pub(super) fn blocks(&self, first: Height, last: Height) -> Download<Block> {
        let backup = self.blocks.clone();
        download(move |send| match backup.open_at(first) {
            Ok(mut cursor) => {
                for height in (first.0..=last.0).map(Height) {
                    if !send(cursor.block(height).map_err(Inconclusive::Unreadable)) {
                        break;
                    }
                }
            }
            Err(why) => {
                send(Err(Inconclusive::Unreadable(why)));
            }
        })
    }
}

/// The results of a thread that reads the backup. The thread ends when this is dropped.
pub(super) struct Download<T>(mpsc::Receiver<Result<T, Inconclusive>>);

impl<T> Download<T> {
    pub(super) async fn next(&mut self) -> Result<T, Inconclusive> {
        let ended = || Err(Inconclusive::Unreadable("no thread reads it".to_owned()));
        self.0.recv().await.unwrap_or_else(ended)
    }
}

/// Runs `read` on a thread of its own, because a bucket may take minutes to answer, and the end of the process must
/// not wait for it. Its argument passes a result on, and returns whether more are wanted.
fn download<T: Send + 'static>(
    read: impl FnOnce(&dyn Fn(Result<T, Inconclusive>) -> bool) + Send + 'static,
) -> Download<T> {
    let (sender, results) = mpsc::channel(1);
    let run = move || read(&|result| sender.blocking_send(result).is_ok());
    // Ignore errors: without a thread the channel is closed, which `Download::next` reports.
    let _ = thread::Builder::new().name("backup-read".to_owned()).spawn(run);
    Download(results)
}
