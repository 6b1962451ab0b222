//! Opens the store: determines the tip from which to continue, then reads the blocks whose rows may
//! be missing.
//!
//! There is one tip in TiKV and one on the validator's own volume, the pinned one. After a crash
//! during the write of a block, the tip in TiKV is one block ahead, and that block may be
//! incomplete: the pinned tip counts. If TiKV was restored to an earlier state, the pinned tip
//! counts if its block still exists; otherwise the validator continues from the earlier one. In
//! both cases the chain fetches the missing blocks from peers: certificates prove them, and the
//! journal prevents a second signature.

use std::{fs, sync::Arc, time::Duration};

use cairn_ledger::{genesis::Genesis, ids::Height};
use parking_lot::{Mutex, RwLock};
use tokio::sync::watch;

use super::{
    KEYS, NOTE, Options, State, TikvStore,
    authenticated::{AuthenticatedKeys, Secret},
    block_keys::BlockKeys,
    commit::{Commits, Committer},
    families::{TIP, WATERMARK, Watermark, blocks, rows_of},
    index::{self, Index, ROWS_TOGETHER},
    keyring::{ENCRYPTED, Keyring, START_ANEW},
    overlay::Overlay,
    pinned::{self, Pinned},
    reading::RowReader,
    remote::{RemoteKeys, TikvKeys},
    scrub::Scrub,
    signals::Signals,
    stored_tip::StoredTip,
    writer::RowWriter,
};
use crate::{
    Findings, Problem, StoreError,
    files::{Directory, io_error},
    threads::Workers,
};
use cairn_base::clock::Stopwatch;

/// The number of attempts to select a tip while another process changes it.
const CLAIMS: usize = 3;
/// The interval between log messages about progress.
const PROGRESS_EVERY: Duration = Duration::from_secs(5);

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
    index: Index,
    state: State,
    pinned: Pinned,
    /// The id of this process in the tip.
    me: [u8; 16],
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
            // The rows above the tip are written again before they are used.
            let lower = Watermark { height: settled, block: stored.tip.block };
            tikv.update(WATERMARK, move |_| Ok(Some(lower.encode())))?;
        }
        let (path, binding) = (directory.join(index::DIRECTORY), tikv.binding());
        Index::resolve_draft(&path, &binding, stored.tip.height)?;
        let open_index = || Index::open(&path, &binding, stored.tip.height, findings);
        let mut index = match pruned {
            Height(0) => open_index()?,
            _ => Index::open_pruned(
                &path,
                &binding,
                pruned..=stored.tip.height,
                findings.are_recorded(),
            )?,
        };
        if findings.are_recorded() && pruned == Height(0) && index.check_files().is_err() {
            drop(index);
            index = open_index()?;
        }
        let state =
            State { tip: stored.tip.clone(), hash: stored.state, overlay: Overlay::new(settled) };
        Ok(Self { genesis, tikv, index, state, pinned, me: stored.writer, directory })
    }
}

impl TikvStore {
    /// Brings the rows up to the tip, and starts the threads.
    pub(super) fn start(
        opened: Opened,
        options: Options,
        findings: &Findings,
    ) -> Result<Self, StoreError> {
        crate::pool::start();
        let store = Self::connect(opened, options, findings);
        let (writer, scrub) = (Arc::clone(&store.writer), Arc::clone(&store.scrub));
        store.fill_index(findings)?;
        store.workers.spawn("rows", store.directory.path(), move || writer.run())?;
        store.replay()?;
        store.resume_backfill(&mut store.fetched.lock())?;
        if store.index.gap().is_none() {
            findings.mark_repaired(Problem::UnusableRows);
        }
        store.scrub_after_damage(findings)?;
        let work = move || scrub.run_periodically(options.scrub_every);
        store.workers.spawn("scrub", store.directory.path(), work)?;
        Ok(store)
    }

    /// Makes the parts. Each refers only to those before it.
    fn connect(opened: Opened, options: Options, findings: &Findings) -> Self {
        let Opened { genesis, tikv, index, state, pinned, me, directory } = opened;
        let (tips, signals) = (watch::Sender::new(state.tip.height), Arc::<Signals>::default());
        let (index, state) = (Arc::new(index), Arc::new(RwLock::new(state)));
        let blocks = Arc::new(BlockKeys::new(genesis, Arc::clone(&tikv)));
        let reader = RowReader { state: Arc::clone(&state), index: Arc::clone(&index) };
        let writer = Arc::new(RowWriter {
            options,
            state: Arc::clone(&state),
            index: Arc::clone(&index),
            tikv: Arc::clone(&tikv),
            signals: Arc::clone(&signals),
            findings: findings.clone(),
        });
        let committer = Committer {
            me,
            commits: Mutex::new(Commits { pinned, over: None }),
            tips,
            tikv: Arc::clone(&tikv),
            blocks: Arc::clone(&blocks),
            state: Arc::clone(&state),
            writer: Arc::clone(&writer),
            signals: Arc::clone(&signals),
        };
        let scrub = Arc::new(Scrub {
            tikv: Arc::clone(&tikv),
            blocks: Arc::clone(&blocks),
            index: Arc::clone(&index),
            state: Arc::clone(&state),
            writer: Arc::clone(&writer),
            signals: Arc::clone(&signals),
            findings: findings.clone(),
        });
        let workers = Workers::default();
        Self {
            tikv,
            blocks,
            index,
            state,
            reader: RwLock::new(reader),
            fetched: Mutex::default(),
            fetched_to: Mutex::default(),
            writer,
            committer,
            scrub,
            signals,
            all_volumes: None,
            pruning: Mutex::default(),
            workers,
            directory,
        }
    }

    /// Writes the rows that the index lacks for blocks up to the watermark. Normally there are
    /// none.
    fn fill_index(&self, findings: &Findings) -> Result<(), StoreError> {
        let (from, to) = (self.index.height().0 + 1, self.state.read().overlay.settled().0);
        let mut said = Stopwatch::start();
        let mut rows = Vec::new();
        for height in (from..=to).map(Height) {
            match self.signals.retry(|| self.blocks.read(height)) {
                Ok(block) => rows.extend(rows_of(&self.blocks.rows(&block)?)),
                Err(error @ StoreError::Corrupt { .. }) => {
                    tracing::error!(target: "cairn_node::store::tikv::opening", %error, height = height.0, "the rows of a block are not known until a peer has given it");
                    findings.add(Problem::UnknownRows(height), self.tikv.name(), error);
                    self.blocks.add_damaged(height);
                    self.index.add_gap(height)?;
                }
                Err(error) => return Err(error),
            }
            if rows.len() >= ROWS_TOGETHER || height.0 == to {
                self.index.write(&std::mem::take(&mut rows), height)?;
            }
            if said.elapsed() >= PROGRESS_EVERY {
                said = Stopwatch::start();
                tracing::info!(target: "cairn_node::store::tikv::opening", height = height.0, to, "makes the index again");
            }
        }
        Ok(())
    }

    /// Replays the blocks after the watermark, whose rows may be missing.
    fn replay(&self) -> Result<(), StoreError> {
        let (from, to) = {
            let state = self.state.read();
            (state.overlay.settled().0 + 1, state.tip.height.0)
        };
        for height in (from..=to).map(Height) {
            self.writer.wait_for_rows()?;
            let block = self.blocks.read(height)?;
            let rows = self.blocks.rows(&block)?;
            self.state.write().overlay.push(block.header.id(), Arc::new(rows));
            self.signals.work.notify();
        }
        Ok(())
    }

    /// If damage was found earlier, verifies all rows before they are served.
    fn scrub_after_damage(&self, findings: &Findings) -> Result<(), StoreError> {
        let note = self.tikv.note();
        if !note.exists() {
            return Ok(());
        }
        tracing::warn!(
            target: "cairn_node::store::tikv::opening", prefix = self.tikv.name(),
            "rows were damaged: compares all with the blocks"
        );
        findings.add(Problem::NotedDamage, self.tikv.name(), "");
        if self.scrub.run(true)?.damaged.is_empty() {
            findings.mark_repaired(Problem::NotedDamage);
        }
        fs::remove_file(note).map_err(io_error("removing", note))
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
            // Other keys may have been rolled back as well.
            self.tikv.suspect();
            let (expected, found) = (pinned.tip.height, there.map(|there| there.tip.height));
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
        for height in (first..=tip.0).map(Height) {
            match self.tikv.block(height, self.genesis) {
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
