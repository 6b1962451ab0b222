//! Opens the store: continues from the [selected tip](super::tip_selection), and reads the blocks that
//! the index lacks.

use std::{
    fs,
    path::Path,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use cairn_ledger::{genesis::Genesis, ids::Height};
use parking_lot::Mutex;

use super::{
    DIVERGENCE_NOTE, KEYRING_FILE, Options, SCRUB_POSITION_FILE, TikvStore,
    authenticated::{AuthenticatedKeys, Secret},
    background::Background,
    commit::{Committer, needs_tikv},
    families::{WATERMARK, Watermark, blocks},
    highest_stored::HighestStored,
    indexing::{BlocksUpToTip, IndexedBlocks, open_index},
    keyring::{ENCRYPTED, Keyring},
    layout::Layout,
    mover::Mover,
    pinned::{self, PinFile},
    publishing::Retained,
    remote::{RemoteKeys, TikvKeys, all_keys},
    remote_blocks::RemoteBlocks,
    scrub::Scrub,
    signals::Signals,
    stored_tip::StoredTip,
    stripes::StripedKeys,
    tail::TailBlock,
    tip_selection::TipSelection,
};
use crate::{
    Findings, Problem, StoreError, StoreReader,
    files::{Directory, exists, io_error},
    index::{Head, Indexer},
    paged::Pager,
    threads::Workers,
};

/// The prefixes of at most two other volumes of a validator: the first that sorts before `volume`, and the first after
/// it.
pub(super) fn other_volumes(
    all_volumes: &TikvKeys,
    volume: &str,
) -> Result<Vec<String>, StoreError> {
    let everything = all_keys();
    let before_own = everything.start..format!("{volume}/").into_bytes();
    // `0` is the byte after the slash.
    let after_own = format!("{volume}0").into_bytes()..everything.end;
    let mut prefixes = Vec::new();
    for range in [before_own, after_own] {
        for key in all_volumes.scan_keys(range, 1)? {
            let other_volume = key.split(|byte| *byte == b'/').next().unwrap_or_default();
            prefixes.push(format!(
                "{}{}/",
                all_volumes.name(),
                String::from_utf8_lossy(other_volume)
            ));
        }
    }
    Ok(prefixes)
}

/// Logs keys that an earlier volume of the same validator left in TiKV. This store does not use them.
pub(super) fn log_other_volumes(
    all_volumes: &TikvKeys,
    volume: &str,
    findings: &Findings,
) -> Result<(), StoreError> {
    for prefix in other_volumes(all_volumes, volume)? {
        tracing::warn!(
            target: "cairn_node::store::tikv::opening", prefix,
            "keys of a volume that this validator had before: keep them while `cairn tikv list` shows them higher than the chain"
        );
        findings.add(Problem::KeysOfEarlierVolume, prefix, "");
    }
    Ok(())
}

/// The keys of a store and its pinned tip, before anything is written to TiKV.
pub(super) struct ReadKeys {
    pub(super) tikv: Arc<AuthenticatedKeys>,
    pub(super) pinned: PinFile,
    striped: Arc<StripedKeys>,
}

impl ReadKeys {
    pub(super) fn open(
        remote: Arc<dyn RemoteKeys>,
        directory: &Path,
        secret: &Secret,
        genesis: &Genesis,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        let striped = Arc::new(StripedKeys::new(remote));
        let tikv = Arc::new(AuthenticatedKeys::new(
            Arc::<StripedKeys>::clone(&striped),
            secret,
            Keyring::open(directory.join(KEYRING_FILE))?,
            &genesis.chain(),
            directory,
            findings.clone(),
        ));
        Ok(Self { tikv, pinned: PinFile::open(directory.join(pinned::FILE))?, striped })
    }

    /// Blocks can be read afterwards.
    pub(super) fn use_layout(&self, layout: Layout) {
        self.striped.first.set(layout.first_striped).expect("a store has one layout");
    }

    pub(super) fn selection<'a>(
        &'a self,
        genesis: &'a Genesis,
        findings: &'a Findings,
    ) -> Result<TipSelection<'a>, StoreError> {
        let value = self.tikv.get_one_authentic(WATERMARK)?;
        // Without a valid watermark, the selection of the tip only checks more blocks.
        let saved = value.and_then(|value| Watermark::decode(&value).ok()).unwrap_or_default();
        let watermark = saved.height.max(self.tikv.keyring.pruned_to());
        Ok(TipSelection { tikv: &self.tikv, genesis, watermark, findings })
    }
}

/// The files and keys of a store, and the tip from which it continues.
pub(super) struct OpenedKeys {
    genesis: Arc<Genesis>,
    tikv: Arc<AuthenticatedKeys>,
    /// For the pages of files, which are not authenticated as rows are.
    remote: Arc<dyn RemoteKeys>,
    /// The tip after the tail.
    stored: StoredTip,
    /// See [`crate::TikvStatus::lost_to`].
    lost_to: Height,
    highest: HighestStored,
    pinned: PinFile,
    layout: Layout,
    secret: Secret,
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
        let keys =
            ReadKeys::open(Arc::clone(&remote), directory.path(), &secret, &genesis, findings)?;
        let layout =
            Layout::read_or_choose(&keys.tikv, &directory, genesis.chain(), keys.pinned.stored())?;
        keys.use_layout(layout);
        keys.tikv
            .keyring
            .create_if_missing(|| is_pinned_block_encrypted(&keys.tikv, &keys.pinned))?;
        let selection = keys.selection(&genesis, findings)?;
        let watermark = selection.watermark;
        let highest = HighestStored::open(directory.path())?;
        let stored = selection.claim(keys.pinned.stored(), directory.backup.as_ref(), &highest)?;
        let ReadKeys { tikv, mut pinned, .. } = keys;
        let after_tail = tikv.tail.load(&stored, |block| has_current_key(&tikv, block))?;
        // The selected tip is lower than the pinned tip if TiKV has lost blocks. Only here does the pin go back.
        if !pinned.stored().is_some_and(|pinned| pinned.has_same_block(&stored)) {
            if let Some(last) = tikv.tail.last_loaded() {
                highest.raise(&last, &after_tail.tip)?;
            }
            pinned.pin(&stored)?;
        }
        highest.copy_to(&tikv, &after_tail.tip)?;
        // The watermark must not vouch for blocks above the tip. It is higher after a rollback, and after a crash
        // during the installation of a snapshot.
        if stored.tip.height < watermark {
            let lowered = Watermark { height: stored.tip.height, block: stored.tip.block };
            tikv.update(WATERMARK, move |_| Ok(Some(lowered.encode())))?;
        }
        let lost_to = highest.height_above(&after_tail.tip).max(tikv.tail.last_behind_gap());
        Ok(Self {
            genesis,
            tikv,
            remote,
            stored: after_tail,
            lost_to,
            highest,
            pinned,
            layout,
            secret,
            directory,
        })
    }
}

/// Whether a block of the tail can be decrypted. It cannot after its erasure, or with a new keyring.
fn has_current_key(tikv: &AuthenticatedKeys, block: &TailBlock) -> bool {
    let height = block.stored.tip.height;
    let (Ok(version), Some(piece)) = (tikv.keyring.version(height), block.rows.first()) else {
        return false;
    };
    piece.0 == version.key(&blocks::key(height, 0)) && version.to_row(piece.clone()).is_some()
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
        options: Options,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        crate::pool::start();
        let store = Self::assemble(opened, options, findings)?;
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
        store.committer.needs_tikv.store(store.last_block_needed_tikv(), Relaxed);
        Ok(store)
    }

    fn last_block_needed_tikv(&self) -> bool {
        let height = self.index.height();
        match self.block(height) {
            Ok(Some(block)) => needs_tikv(&block),
            // The first commit decides it.
            Ok(None) | Err(_) => {
                height == Height(0) && self.blocks.genesis().validators().len() == 1
            }
        }
    }

    /// Opens the index, and creates the parts of the store. Each part refers only to earlier parts.
    fn assemble(
        opened: OpenedKeys,
        options: Options,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        let OpenedKeys {
            genesis,
            tikv,
            remote,
            stored,
            lost_to,
            highest,
            pinned,
            layout,
            secret,
            directory,
        } = opened;
        let StoredTip { tip, state, writer: process } = stored;
        let limits = options.limits;
        let mover = Arc::new(Mover::new(Arc::clone(&tikv), pinned, process));
        let fenced = Arc::clone(&mover);
        let cache_bytes = layout.cache_bytes(options.cache, directory.path());
        let pager = Pager::new(
            remote,
            directory.path(),
            cache_bytes,
            Box::new(move || fenced.check_is_writer()),
        );
        // An index that is rebuilt below may be larger than the volume.
        let background = Background::new(&mover, &pager);
        if options.has_background {
            background.start(directory.path())?;
        }
        let stored_blocks = BlocksUpToTip { tikv: &tikv, genesis: &genesis, tip: &tip };
        let index = open_index(stored_blocks, &directory, &pager, limits, findings)?;
        let tip_at_start = tip.height;
        let head = Head { tip, header: None, state, index: Arc::new(index) };
        let blocks = Arc::new(RemoteBlocks::new(genesis, Arc::clone(&tikv)));
        let signals = Arc::<Signals>::default();
        let indexed = IndexedBlocks {
            tikv: Arc::clone(&tikv),
            blocks: Arc::clone(&blocks),
            mover: Arc::clone(&mover),
            findings: findings.clone(),
            tip_at_start,
            read_ahead: Mutex::default(),
        };
        let index = Arc::new(Indexer::new(head, Arc::new(indexed), limits, findings));
        let committer = Committer {
            commits: Mutex::default(),
            mover: Arc::clone(&mover),
            directory: directory.path().to_owned(),
            always_waits: options.always_waits,
            needs_tikv: false.into(),
            blocks: Arc::clone(&blocks),
            index: Arc::clone(&index),
        };
        let scrub = Arc::new(Scrub {
            tikv: Arc::clone(&tikv),
            blocks: Arc::clone(&blocks),
            index: Arc::clone(&index),
            mover: Arc::clone(&mover),
            pager: Arc::clone(&pager),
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
            mover,
            retained: Mutex::new(Retained::new(pager.has_published())),
            pager,
            layout,
            secret,
            background,
            scrub,
            signals,
            // `TikvStore::open_wrapped` sets it.
            all_volumes: None,
            deleted_to: Mutex::default(),
            lost_to,
            highest,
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
