//! Opens the store: continues from the [selected tip](super::tip_selection), and reads the blocks that
//! the index lacks.

use std::{fs, sync::Arc};

use cairn_ledger::genesis::Genesis;
use parking_lot::Mutex;

use super::{
    DAMAGE_NOTE, DIVERGENCE_NOTE, KEYRING_FILE, SCRUB_POSITION_FILE, TikvStore,
    authenticated::{AuthenticatedKeys, Secret},
    commit::{CommitState, Committer},
    families::{WATERMARK, Watermark, blocks},
    indexing::{BlocksUpToTip, IndexedBlocks, open_index},
    keyring::{ENCRYPTED, Keyring},
    pinned::{self, PinFile},
    remote::{RemoteKeys, TikvKeys, all_keys},
    remote_blocks::RemoteBlocks,
    scrub::Scrub,
    signals::Signals,
    stored_tip::StoredTip,
    tip_selection::TipSelection,
};
use crate::{
    Findings, Problem, StoreError,
    files::{Directory, exists, io_error},
    index::{Head, Indexer, Limits},
    threads::Workers,
};

/// Logs keys that an earlier volume of the same validator left in TiKV. They are unused. It names at most two volumes:
/// the first that sorts before `volume`, and the first after it.
pub(super) fn log_other_volumes(
    all_volumes: &TikvKeys,
    volume: &str,
    findings: &Findings,
) -> Result<(), StoreError> {
    let everything = all_keys();
    let before_own = everything.start..format!("{volume}/").into_bytes();
    // `0` is the byte after the slash.
    let after_own = format!("{volume}0").into_bytes()..everything.end;
    for range in [before_own, after_own] {
        for key in all_volumes.scan_keys(range, 1)? {
            let other_volume = key.split(|byte| *byte == b'/').next().unwrap_or_default();
            let prefix =
                format!("{}{}/", all_volumes.name(), String::from_utf8_lossy(other_volume));
            tracing::warn!(
                target: "cairn_node::store::tikv::opening", prefix,
                "keys of a volume that this validator had before: they may be removed"
            );
            findings.add(Problem::KeysOfEarlierVolume, prefix, "");
        }
    }
    Ok(())
}

/// The files and keys of a store, and the tip from which it continues.
pub(super) struct OpenedKeys {
    genesis: Arc<Genesis>,
    tikv: Arc<AuthenticatedKeys>,
    stored: StoredTip,
    pinned: PinFile,
    directory: Arc<Directory>,
}

impl OpenedKeys {
    pub(super) fn open(
        remote: Arc<dyn RemoteKeys>,
        directory: Arc<Directory>,
        secret: Secret,
        genesis: Arc<Genesis>,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        let tikv = Arc::new(AuthenticatedKeys::new(
            remote,
            &secret,
            Keyring::open(directory.join(KEYRING_FILE))?,
            &genesis.chain(),
            directory.join(DAMAGE_NOTE),
            findings.clone(),
        ));
        let mut pinned = PinFile::open(directory.join(pinned::FILE))?;
        tikv.keyring.create_if_missing(|| is_pinned_block_encrypted(&tikv, &pinned))?;
        let value = tikv.get_one_authentic(WATERMARK)?;
        // Without a valid watermark, the selection of the tip only checks more blocks.
        let saved = value.and_then(|value| Watermark::decode(&value).ok()).unwrap_or_default();
        let watermark = saved.height.max(tikv.keyring.pruned_to());
        let selection = TipSelection { tikv: &tikv, genesis: &genesis, watermark, findings };
        let stored = selection.claim(pinned.stored())?;
        // The selected tip is lower than the pinned tip if TiKV has lost blocks. Only here does the pin go back.
        if !pinned.stored().is_some_and(|pinned| pinned.has_same_block(&stored)) {
            pinned.pin(&stored)?;
        }
        // The watermark must not vouch for blocks above the tip. It is higher after a rollback, and after a crash
        // during the installation of a snapshot.
        if stored.tip.height < watermark {
            let lowered = Watermark { height: stored.tip.height, block: stored.tip.block };
            tikv.update(WATERMARK, move |_| Ok(Some(lowered.encode())))?;
        }
        Ok(Self { genesis, tikv, stored, pinned, directory })
    }
}

/// Whether the first version of the pinned block is in TiKV, and encrypted. That proves that there was a keyring.
/// A later version is not looked for: only the keyring knows its number.
fn is_pinned_block_encrypted(
    tikv: &AuthenticatedKeys,
    pinned: &PinFile,
) -> Result<bool, StoreError> {
    let Some(stored) = pinned.stored() else { return Ok(false) };
    let first_piece = tikv.get_one_authentic(&blocks::key(stored.tip.height, 0))?;
    Ok(first_piece.is_some_and(|piece| piece.starts_with(&[ENCRYPTED])))
}

impl TikvStore {
    /// Brings the index up to the tip, and starts its thread.
    pub(super) fn start(
        opened: OpenedKeys,
        limits: Limits,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        crate::pool::start();
        let store = Self::assemble(opened, limits, findings)?;
        let index = Arc::clone(&store.index);
        let all_blocks = u64::MAX;
        match store.signals.retry(|| index.catch_up(all_blocks)) {
            // The thread of the index continues at a damaged block once a peer has supplied it.
            Ok(()) | Err(StoreError::Damaged { .. }) => {}
            // The index itself is damaged, and is rebuilt.
            Err(error @ StoreError::Corrupt { .. }) => index.report_damage(&index.index(), &error),
            Err(error) => return Err(error),
        }
        store.index_stored_blocks()?;
        store.workers.spawn("index", store.directory.path(), move || index.run())?;
        store.index.wait_for_repairs()?;
        store.scrub_after_damage(findings)?;
        Ok(store)
    }

    /// Opens the index, and creates the parts of the store. Each part refers only to earlier parts.
    fn assemble(
        opened: OpenedKeys,
        limits: Limits,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        let OpenedKeys { genesis, tikv, stored, pinned, directory } = opened;
        let StoredTip { tip, state, writer: process } = stored;
        let stored_blocks = BlocksUpToTip { tikv: &tikv, genesis: &genesis, tip: &tip };
        let index = open_index(stored_blocks, &directory, limits, findings)?;
        let tip_at_start = tip.height;
        let head = Head { tip, header: None, state, index: Arc::new(index) };
        let blocks = Arc::new(RemoteBlocks::new(genesis, Arc::clone(&tikv)));
        let signals = Arc::<Signals>::default();
        let indexed = IndexedBlocks {
            tikv: Arc::clone(&tikv),
            blocks: Arc::clone(&blocks),
            findings: findings.clone(),
            tip_at_start,
            read_ahead: Mutex::default(),
        };
        let index = Arc::new(Indexer::new(head, Arc::new(indexed), limits, findings));
        let committer = Committer {
            process,
            commits: Mutex::new(CommitState { pinned, fatal_error: None, unanswered: Vec::new() }),
            tikv: Arc::clone(&tikv),
            blocks: Arc::clone(&blocks),
            index: Arc::clone(&index),
        };
        let scrub = Arc::new(Scrub {
            tikv: Arc::clone(&tikv),
            blocks: Arc::clone(&blocks),
            index: Arc::clone(&index),
            signals: Arc::clone(&signals),
            position_file: directory.join(SCRUB_POSITION_FILE),
            findings: findings.clone(),
        });
        Ok(Self {
            tikv,
            blocks,
            index,
            fetching: Mutex::default(),
            committer,
            scrub,
            signals,
            // `TikvStore::open_wrapped` sets it.
            all_volumes: None,
            deleted_to: Mutex::default(),
            sizes: Mutex::default(),
            workers: Workers::default(),
            directory,
        })
    }

    /// After a divergence the index may be wrong, so it is compared with all blocks before the next vote. Damaged rows
    /// are left to the scrub in the background, because no read returns such a row.
    fn scrub_after_damage(&self, findings: &Findings) -> Result<(), StoreError> {
        let divergence_note = self.directory.join(DIVERGENCE_NOTE);
        let has_diverged = exists(&divergence_note)?;
        if !exists(self.tikv.damage_note())? && !has_diverged {
            return Ok(());
        }
        tracing::warn!(
            target: "cairn_node::store::tikv::opening", prefix = self.tikv.name(),
            "rows were damaged: compares all with the blocks"
        );
        findings.add(Problem::NotedDamage, self.tikv.name(), "");
        if has_diverged {
            self.scrub.run()?;
            fs::remove_file(&divergence_note).map_err(io_error("removing", &divergence_note))?;
        }
        Ok(())
    }
}
