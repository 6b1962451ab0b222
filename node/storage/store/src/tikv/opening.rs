//! Opens the store: determines the tip from which to continue, then reads the blocks that the
//! index lacks.
//!
//! There is one tip in TiKV and one on the validator's own volume, the pinned one. After a crash
//! during the write of a block, the tip in TiKV is one block ahead, and that block may be
//! incomplete: the pinned tip counts. If TiKV was restored to an earlier state, the pinned tip
//! counts if its block still exists; otherwise the validator continues from the earlier one. In
//! both cases the chain fetches the missing blocks from peers: certificates prove them, and the
//! journal prevents a second signature.

use std::{fs, sync::Arc};

use cairn_ledger::{genesis::Genesis, ids::Height};
use parking_lot::Mutex;

use super::{
    DIVERGED, KEYS, NOTE, Options, SCRUB_POSITION, TikvStore,
    authenticated::{AuthenticatedKeys, Secret},
    batch::ReadAhead,
    block_keys::BlockKeys,
    commit::{Commits, Committer},
    families::{TIP, WATERMARK, Watermark, blocks},
    indexing::{IndexedBlocks, open_index},
    keyring::{ENCRYPTED, Keyring, START_ANEW},
    pinned::{self, Pinned},
    remote::{RemoteKeys, TikvKeys},
    scrub::Scrub,
    signals::Signals,
    stored_tip::StoredTip,
};
use crate::{
    Findings, Problem, StoreError,
    files::{Directory, io_error},
    index::{Head, Indexer},
    threads::Workers,
};

/// The number of attempts to select a tip while another process changes it.
const CLAIMS: usize = 3;

/// Logs keys that an earlier volume of the same validator left in TiKV. They are unused.
pub(super) fn log_other_volumes(
    all: &TikvKeys,
    volume: &str,
    findings: &Findings,
) -> Result<(), StoreError> {
    let ours = format!("{volume}/").into_bytes();
    let behind = format!("{volume}0").into_bytes();
    for range in [vec![0]..ours, behind..vec![0xFF]] {
        for key in all.scan_keys(range, 1)? {
            let volume =
                String::from_utf8_lossy(key.split(|byte| *byte == b'/').next().unwrap_or(&[]));
            let prefix = format!("{}{volume}/", all.name());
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
pub(super) struct Opened {
    genesis: Arc<Genesis>,
    tikv: Arc<AuthenticatedKeys>,
    stored: StoredTip,
    pinned: Pinned,
    directory: Arc<Directory>,
}

impl Opened {
    pub(super) fn open(
        remote: Arc<dyn RemoteKeys>,
        directory: Arc<Directory>,
        secret: Secret,
        genesis: Arc<Genesis>,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        let note = directory.join(NOTE);
        let tikv = Arc::new(AuthenticatedKeys::new(
            remote,
            (&secret, Keyring::open(directory.join(KEYS))?),
            &genesis.chain(),
            note,
            findings.clone(),
        ));
        let mut pinned = Pinned::open(directory.join(pinned::FILE))?;
        tikv.keyring.create(|| {
            let Some(last) = pinned.stored().map(|it| it.tip.height) else { return Ok(false) };
            Ok(read_authentic(&tikv, &blocks::key(last, 0), |it| it.first().copied())?
                == Some(ENCRYPTED))
        })?;
        let pruned = tikv.keyring.pruned_to();
        let mut watermark =
            read_authentic(&tikv, WATERMARK, |value| Watermark::decode(value).ok())?
                .unwrap_or_default();
        watermark.height = watermark.height.max(pruned);
        let stored = TipSelection { tikv: &tikv, genesis: &genesis, watermark, findings }
            .claim(pinned.stored())?;
        if !pinned.stored().is_some_and(|pinned| pinned.is_at(&stored)) {
            pinned.pin(&stored)?;
        }
        let settled = watermark.height.min(stored.tip.height);
        if settled < watermark.height {
            let lower = Watermark { height: settled, block: stored.tip.block };
            tikv.update(WATERMARK, move |_| Ok(Some(lower.encode())))?;
        }
        Ok(Self { genesis, tikv, stored, pinned, directory })
    }
}

impl TikvStore {
    /// Brings the index up to the tip, and starts its thread.
    pub(super) fn start(
        opened: Opened,
        options: Options,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        crate::pool::start();
        let store = Self::connect(opened, options, findings)?;
        let index = Arc::clone(&store.index);
        match store.signals.retry(|| index.catch_up(u64::MAX)) {
            // The thread continues after the repair.
            Ok(()) | Err(StoreError::Damaged { .. }) => {}
            Err(error @ StoreError::Corrupt { .. }) => index.report_damage(&index.index(), &error),
            Err(error) => return Err(error),
        }
        store.index_stored_blocks()?;
        store.workers.spawn("index", store.directory.path(), move || index.run())?;
        store.index.wait_for_repairs()?;
        store.scrub_after_damage(findings)?;
        Ok(store)
    }

    /// Opens the index, and makes the parts. Each refers only to those before it.
    fn connect(opened: Opened, options: Options, findings: &Findings) -> Result<Self, StoreError> {
        let Opened {
            genesis,
            tikv,
            stored: StoredTip { tip, state, writer: me },
            pinned,
            directory,
        } = opened;
        let index = open_index((&tikv, &genesis, &tip), &directory, options.index, findings)?;
        let first_tip = tip.height;
        let head = Head { tip, header: None, state, index: Arc::new(index) };
        let blocks = Arc::new(BlockKeys::new(genesis, Arc::clone(&tikv)));
        let signals = Arc::<Signals>::default();
        let indexed = IndexedBlocks {
            tikv: Arc::clone(&tikv),
            blocks: Arc::clone(&blocks),
            findings: findings.clone(),
            first_tip,
            ahead: Mutex::default(),
        };
        let index = Arc::new(Indexer::new(head, Arc::new(indexed), options.index, findings));
        let committer = Committer {
            me,
            commits: Mutex::new(Commits { pinned, over: None, unanswered: Vec::new() }),
            tikv: Arc::clone(&tikv),
            blocks: Arc::clone(&blocks),
            index: Arc::clone(&index),
        };
        let scrub = Arc::new(Scrub {
            tikv: Arc::clone(&tikv),
            blocks: Arc::clone(&blocks),
            index: Arc::clone(&index),
            signals: Arc::clone(&signals),
            position: directory.join(SCRUB_POSITION),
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
            all_volumes: None,
            deleted_to: Mutex::default(),
            sizes: Mutex::default(),
            workers: Workers::default(),
            directory,
        })
    }

    /// After a divergence the index may be wrong, so it is compared with all blocks before the next vote. Damaged rows
    /// are left to the scrub in the background, because no read returns one.
    fn scrub_after_damage(&self, findings: &Findings) -> Result<(), StoreError> {
        let diverged = self.directory.join(DIVERGED);
        if !self.tikv.note().exists() && !diverged.exists() {
            return Ok(());
        }
        tracing::warn!(
            target: "cairn_node::store::tikv::opening", prefix = self.tikv.name(),
            "rows were damaged: compares all with the blocks"
        );
        findings.add(Problem::NotedDamage, self.tikv.name(), "");
        if diverged.exists() {
            self.scrub.run()?;
            fs::remove_file(&diverged).map_err(io_error("removing", &diverged))?;
        }
        Ok(())
    }
}

/// The decoded value of a key; `None` if it does not exist or is not authentic.
fn read_authentic<T>(
    tikv: &AuthenticatedKeys,
    key: &[u8],
    decode: impl Fn(&[u8]) -> Option<T>,
) -> Result<Option<T>, StoreError> {
    let found = tikv.get_authentic(vec![key.to_vec()])?;
    Ok(found.get(key).and_then(|value| decode(value)))
}

/// The input for the selection of a tip.
struct TipSelection<'a> {
    tikv: &'a Arc<AuthenticatedKeys>,
    genesis: &'a Genesis,
    watermark: Watermark,
    findings: &'a Findings,
}

impl TipSelection<'_> {
    /// Selects the tip and writes the id of this process into it, which stops an older process at
    /// its next commit.
    fn claim(&self, pinned: Option<&StoredTip>) -> Result<StoredTip, StoreError> {
        let mut tries = 1;
        loop {
            let there = read_authentic(self.tikv, TIP, |value| StoredTip::decode(value).ok())?;
            let chosen = self.choose(there.as_ref(), pinned)?;
            let stored = StoredTip { writer: cairn_base::clock::random(), ..chosen };
            match self.put(there, stored.clone()) {
                Ok(()) => return Ok(stored),
                // The last write of a process that has just ended may have arrived.
                Err(StoreError::Foreign(_)) if tries < CLAIMS => tries += 1,
                Err(error) => return Err(error),
            }
        }
    }

    /// Writes a tip, if it was not changed since it was read.
    fn put(&self, there: Option<StoredTip>, stored: StoredTip) -> Result<(), StoreError> {
        let name = self.tikv.name().to_owned();
        self.tikv.update(TIP, move |value| {
            let found = value.and_then(|value| StoredTip::decode(value).ok());
            if found.as_ref() == Some(&stored) {
                return Ok(None);
            }
            if found != there {
                return Err(StoreError::Foreign(format!(
                    "another process writes the keys below {name} in TiKV; one is to go on alone"
                )));
            }
            Ok(Some(stored.encode()))
        })
    }

    /// Selects the tip.
    fn choose(
        &self,
        there: Option<&StoredTip>,
        pinned: Option<&StoredTip>,
    ) -> Result<StoredTip, StoreError> {
        let prefix = self.tikv.name();
        let genesis = StoredTip::genesis(self.genesis.chain());
        let behind = match (there, pinned) {
            (_, None) => false,
            (None, Some(_)) => true,
            (Some(there), Some(pinned)) => {
                there.tip.height < pinned.tip.height
                    || (there.tip.height == pinned.tip.height && !there.is_at(pinned))
            }
        };
        if let (true, Some(pinned)) = (behind, pinned) {
            // Other keys may have been rolled back as well, also those that a running scrub has passed.
            self.tikv.leave_note(self.tikv.note());
            let expected = pinned.tip.height;
            let found = there.map(|there| there.tip.height);
            tracing::error!(
                target: "cairn_node::store::tikv::opening", code = "STORE_ROLLED_BACK",
                prefix,
                expected = expected.0,
                found = found.map(|height| height.0),
                "TiKV does not have the tip that this validator pinned"
            );
            self.findings.add(Problem::RolledBack { expected, found }, prefix, "");
        }
        let under_way = there
            .zip(pinned)
            .is_some_and(|(there, pinned)| there.tip.height == pinned.tip.height.next());
        let order = if behind || under_way { [pinned, there] } else { [there, pinned] };
        for stored in order.into_iter().flatten() {
            if self.holds(stored)? {
                return Ok(stored.clone());
            }
        }
        if self.tikv.keyring.pruned_to() > Height(0) {
            let what = format!(
                "the last blocks of a pruned store are lost: {START_ANEW}; if no peer has, restore a backup under a new prefix"
            );
            return Err(StoreError::Corrupt { path: prefix.to_owned(), at: 0, what });
        }
        if order.iter().any(Option::is_some) {
            tracing::error!(
                target: "cairn_node::store::tikv::opening", code = "STORE_ROLLED_BACK",
                prefix,
                "no tip has its blocks in TiKV: starting over from genesis, with the blocks of peers"
            );
            self.findings.add(Problem::NoUsableTip, prefix, "");
        }
        Ok(genesis)
    }

    /// Whether the block of a tip exists, and all blocks whose rows must be computed.
    fn holds(&self, stored: &StoredTip) -> Result<bool, StoreError> {
        let tip = stored.tip.height;
        let first = (self.watermark.height.0 + 1).min(tip.0).max(1);
        let mut ahead = ReadAhead::default();
        for height in (first..=tip.0).map(Height) {
            // A damaged file of keys says nothing about TiKV, and can be restored.
            if let Err(error @ StoreError::Corrupt { .. }) = self.tikv.keyring.version(height) {
                return Err(error);
            }
            match ahead.block(self.tikv, self.genesis, height, tip) {
                Ok(block) if height < tip || block.header.id() == stored.tip.block => {}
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
