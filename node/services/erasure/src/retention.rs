//! Declares the erasure of data that is past the period of retention of its class.
//!
//! Anybody may sign such an erasure. Validators use the key whose seed is the chain's id, and cut time into
//! the same steps, so two that act at once send the same transaction. From protocol 5 on, a replaced revision needs
//! the key of a validator, because the rules do not know when it was replaced.
//!
//! The period of a record's revision begins when the next one replaces it. So the notes have each transaction under its
//! own block, and a noted revision stands for the one before it.
//!
//! A block is noted under the period of the CREATE. When that ends, what has a longer period by then is noted under the
//! next step towards that, and looked at again then. So a later acceptance of a shorter period takes effect.

use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock},
    time::Duration,
};

use cairn_base::clock::Stopwatch;
use cairn_ledger::{
    block::Block,
    erasure::{Erasable, Erasure, Ground, Target},
    ids::{Height, TransactionId},
    planted,
    register::{Series, deletion_key},
    registry::Registry,
    rules::View,
    signature::SigningKey,
    transaction::parse_stored,
};
use cairn_query::{
    carried::class_versions,
    registers::{read_entry, read_last_entry},
};
use cairn_store::StoreError;
use memchr::memmem::Finder;

use crate::{
    Eraser, ErasureHost, LOG_TARGET,
    catalog::committed,
    contents::Contents,
    notes::{Expiring, ExpiringFile},
    periods::{first_period, has_had_period, period_of, step_after},
};

/// A step is a tenth of the period, within these bounds.
const STEP_MS_MIN: u64 = 1000;
const STEP_MS_MAX: u64 = 3_600_000;

/// Each validator waits this much longer than the one before it.
const TURN_MS: u64 = 3000;

/// The time for a declaration to be decided, before it is sent again.
const DECIDED_WITHIN_MS: u64 = 5000;

/// A round ends for a period after so many targets, or blocks.
const TARGETS_MAX: usize = 10_000;
const BLOCKS_MAX: usize = 2000;

/// After this time no further file of a kind is written, and pruning waits for the rest.
pub(crate) const KEEP_FOR: Duration = Duration::from_millis(500);

impl Eraser {
    /// Notes the periods after which transactions of a block expire.
    pub(crate) fn note_expiring(&self, block: &Block) -> Result<(), StoreError> {
        let has_periods = self.scan.lock().notes.has_periods;
        if has_periods || committed(block).any(|(_, bytes)| declares_period(bytes)) {
            let expiring = self.expiring(block, first_period)?;
            let notes = &mut self.scan.lock().notes;
            notes.has_periods = true;
            for (period, ..) in expiring {
                let height = block.header.height;
                notes.add_expiring(&self.catalog, period, height)?;
                // A repaired block can have more than was kept of it.
                notes.kept_to.entry(period).and_modify(|to| to.0 = to.0.min(height.0 - 1));
            }
        }
        Ok(())
    }

    /// Saves the ids of what expires, because observers and backups have the data longer than a node that prunes.
    /// Returns the last block up to `to` that may be dropped now.
    pub(crate) fn keep_expiring(&self, mut to: Height) -> Height {
        if planted!(PrunedDataNeverExpires) {
            return to;
        }
        let kept_before = self.scan.lock().notes.kept_to.clone();
        for period in self.periods() {
            let watch = Stopwatch::start();
            let mut goes_on = true;
            loop {
                let Ok(next) = self.first_unkept(period) else {
                    self.notice_damage();
                    return Height(0);
                };
                let Some(next) = next.filter(|it| *it <= to) else { break };
                if goes_on {
                    goes_on = self.keep_file(period).is_ok() && watch.elapsed() < KEEP_FOR;
                } else {
                    to = Height(next.0 - 1);
                }
            }
        }
        if self.scan.lock().notes.kept_to != kept_before {
            // Otherwise a start would read these blocks again, from the backup.
            self.save_notes(0);
        }
        to
    }

    /// The periods after which some data is yet to be erased.
    pub(crate) fn periods(&self) -> Vec<u64> {
        self.scan.lock().notes.expiring_from.keys().copied().collect()
    }

    /// The next block with data that is yet to be erased after a period.
    pub(crate) fn expiring_after(
        &self,
        period: u64,
        height: Height,
    ) -> Result<Option<Height>, StoreError> {
        let from = self.scan.lock().notes.expiring_from.get(&period).copied();
        from.map_or(Ok(None), |from| self.catalog.expiring_from(period, from.max(height.next())))
    }

    fn kept_to(&self, period: u64) -> Height {
        self.scan.lock().notes.kept_to.get(&period).copied().unwrap_or_default()
    }

    fn first_unkept(&self, period: u64) -> Result<Option<Height>, StoreError> {
        self.expiring_after(period, self.kept_to(period).max(self.store.pruned_to()))
    }

    /// Saves the first block that is not kept yet, and the later ones of its file.
    fn keep_file(&self, period: u64) -> Result<(), StoreError> {
        let files = self.files.lock();
        let Some(first) = self.first_unkept(period)? else { return Ok(()) };
        let heights = self.catalog.expiring_near(period, first)?;
        let mut found = ExpiringFile::new();
        let mut last = first;
        let tip = self.query.height();
        for height in heights.into_iter().filter(|it| (first..=tip).contains(it)) {
            match self.expiring_at(height, period) {
                Ok(expiring) => drop(found.insert(height.0, expiring)),
                // A repair brings it here again. Pruning must not wait for one, because no peer may have the block.
                Err(StoreError::Damaged { .. }) => {}
                Err(StoreError::Unreachable(_)) if self.may_be_absent(height) => {}
                Err(error) => return Err(error),
            }
            last = height;
        }
        if !found.is_empty() {
            let mut file = files.expiring(period, first)?;
            file.append(&mut found);
            files.save_expiring(period, first, &file)?;
        }
        let mut scan = self.scan.lock();
        scan.notes.kept_to.insert(period, last);
        scan.next_expiring.remove(&period);
        Ok(())
    }

    /// Whether a snapshot, and no outage, explains that a block cannot be reached.
    fn may_be_absent(&self, height: Height) -> bool {
        self.store.snapshot_height().is_some_and(|it| height < it)
            && self.store.unavailable_because().is_none()
    }

    /// The file that has a pruned block, if that was kept.
    pub(crate) fn kept_file(
        &self,
        height: Height,
        period: u64,
    ) -> Result<Arc<ExpiringFile>, StoreError> {
        let files = self.files.lock();
        let cached = self.scan.lock().next_expiring.get(&period).cloned();
        if let Some(file) = cached.filter(|it| it.contains_key(&height.0)) {
            return Ok(file);
        }
        let file = Arc::new(files.expiring(period, height)?);
        self.scan.lock().next_expiring.insert(period, Arc::clone(&file));
        Ok(file)
    }

    /// Removes a block from the notes, and with the last block of a file that file.
    fn forget_expiring(&self, height: Height, period: u64) -> Result<(), StoreError> {
        let files = self.files.lock();
        self.catalog.set_expiring(period, height, false)?;
        let is_file_done = self.catalog.expiring_near(period, height)?.is_empty();
        let first = self.expiring_after(period, Height(0))?;
        let mut scan = self.scan.lock();
        scan.notes.expiring_from.remove(&period);
        scan.notes.expiring_from.extend(first.map(|first| (period, first)));
        if is_file_done {
            scan.next_expiring.remove(&period);
            files.remove_expiring(period, height);
        }
        Ok(())
    }

    /// Submits the erasures that are due. Returns the time of the next call.
    pub(crate) fn expire(&self, host: &dyn ErasureHost, now_ms: u64) -> u64 {
        let rank = host.rank();
        let mut next_ms = now_ms + STEP_MS_MIN;
        for period in self.periods() {
            let period_ms = period.saturating_mul(1000);
            let step_ms = (period_ms / 10).clamp(STEP_MS_MIN, STEP_MS_MAX);
            let waited_ms = period_ms.saturating_add(u64::from(rank.unwrap_or(0)) * TURN_MS);
            let before_ms = now_ms.saturating_sub(waited_ms) / step_ms * step_ms;
            let targets = self.expired(period, before_ms);
            if targets.is_empty() {
                continue;
            }
            next_ms = now_ms + DECIDED_WITHIN_MS;
            if rank.is_some() {
                tracing::info!(target: LOG_TARGET, transactions = targets.len(), "declares the erasure of data that is past its period");
                self.declare(host, targets, before_ms);
            }
        }
        self.notice_damage();
        next_ms
    }

    /// Submits the erasures of these targets. The next round finds those that it leaves out.
    fn declare(&self, host: &dyn ErasureHost, targets: Vec<Target>, before_ms: u64) {
        let needs_validator = self.query.history().rules().has_living_registers();
        let sorted = self.query.in_registry(|registry, view| {
            targets.into_iter().partition(|it: &Target| {
                needs_validator
                    && registry.rules_of(view, it.asset).is_some_and(|rules| rules.records)
                    && registry.is_replaced_revision(view, it.asset, it.transaction)
            })
        });
        let Ok((revisions, others)): Result<(Vec<_>, Vec<_>), _> = sorted else { return };
        let common_key = SigningKey::from_seed(self.query.genesis().chain().0);
        let mut declarations = self.declarations(others, before_ms, &common_key);
        if !revisions.is_empty()
            && let Some(own_key) = host.validator_key()
        {
            declarations.extend(self.declarations(revisions, before_ms, &own_key));
        }
        for declaration in declarations {
            host.submit(declaration);
        }
    }

    /// The erasures of these targets. One that reads too many large classes for a batch is halved.
    fn declarations(&self, targets: Vec<Target>, before_ms: u64, key: &SigningKey) -> Vec<Vec<u8>> {
        let mut open = Erasure::split(Ground::Retention, targets, Some(before_ms));
        open.reverse();
        let mut all = Vec::new();
        while let Some(erasure) = open.pop() {
            let declaration = erasure.declaration(self.query.genesis().chain(), &[key]);
            let declaration = declaration.expect("a part is within the limits");
            if erasure.targets.len() == 1 || !self.takes_too_many_steps(&declaration) {
                all.push(declaration);
                continue;
            }
            for half in erasure.targets.chunks(erasure.targets.len().div_ceil(2)) {
                open.extend(Erasure::split(Ground::Retention, half.to_vec(), Some(before_ms)));
            }
        }
        all
    }

    fn takes_too_many_steps(&self, declaration: &[u8]) -> bool {
        let Ok(parsed) = parse_stored(declaration.into()) else { return false };
        let checked = self.query.with_checks([&parsed], |view, checks| {
            checks.within_steps(|rules| rules.check(view, &parsed)).is_err()
        });
        checked.unwrap_or(false)
    }

    /// The uncovered transactions of one period in blocks before a time. A block leaves the notes only when
    /// committed erasures cover all of them.
    fn expired(&self, period: u64, before_ms: u64) -> Vec<Target> {
        let mut targets = Vec::new();
        let mut height = Height(0);
        let mut has_forgotten = false;
        for _ in 0..BLOCKS_MAX {
            let next = self.expiring_after(period, height).ok().flatten();
            let Some(next) = next.filter(|_| targets.len() < TARGETS_MAX) else { break };
            height = next;
            match self.uncovered(height, period, before_ms) {
                Ok(Some(found)) if !found.is_empty() => targets.extend(found),
                Ok(Some(_)) => has_forgotten |= self.forget_expiring(height, period).is_ok(),
                Err(StoreError::Damaged { .. }) => {}
                Ok(None) | Err(_) => break,
            }
        }
        if has_forgotten {
            self.save_notes(0);
        }
        targets
    }

    /// `None` if the block is not before that time.
    fn uncovered(
        &self,
        height: Height,
        period: u64,
        before_ms: u64,
    ) -> Result<Option<Vec<Target>>, StoreError> {
        let is_pruned = height <= self.store.pruned_to();
        // The file also spares the reading of a block in the backup.
        if is_pruned || height <= self.store.dropped_to().min(self.kept_to(period)) {
            match self.kept_file(height, period)?.get(&height.0) {
                Some(kept) if kept.time_ms >= before_ms => return Ok(None),
                Some(kept) => return self.uncovered_of(height, period, kept).map(Some),
                None if is_pruned => return Ok(Some(Vec::new())),
                None => {}
            }
        }
        if self.query.time_of(height)? >= before_ms {
            return Ok(None);
        }
        self.uncovered_of(height, period, &self.expiring_at(height, period)?).map(Some)
    }

    fn uncovered_of(
        &self,
        height: Height,
        period: u64,
        expiring: &Expiring,
    ) -> Result<Vec<Target>, StoreError> {
        let time_ms = expiring.time_ms;
        let mut open = Vec::new();
        let mut postponed = BTreeMap::<_, Vec<_>>::new();
        for &(asset, id) in &expiring.transactions {
            let targets = self.open_targets(height, period, time_ms, Target::new(asset, id))?;
            if targets.is_empty() {
                continue;
            }
            let present = self.query.in_registry(|registry, _| period_of(registry, asset))?;
            match present.filter(|it| *it > period).map(|it| it.min(step_after(period))) {
                Some(longer) => postponed.entry(longer).or_default().push((asset, id)),
                None => open.extend(targets),
            }
        }
        for (longer, transactions) in postponed {
            self.postpone(height, longer, Expiring { time_ms, transactions })?;
        }
        Ok(open)
    }

    /// Notes transactions under a longer period. That is on disk before the shorter one forgets them, because their
    /// block may be pruned.
    fn postpone(&self, height: Height, period: u64, expiring: Expiring) -> Result<(), StoreError> {
        let files = self.files.lock();
        let mut file = files.expiring(period, height)?;
        file.entry(height.0).or_default().merge(expiring);
        files.save_expiring(period, height, &file)?;
        let mut scan = self.scan.lock();
        scan.next_expiring.remove(&period);
        scan.notes.add_expiring(&self.catalog, period, height)?;
        drop(scan);
        self.write_notes(&files)
    }

    /// What expires one period after a noted transaction of the block with this height and time, and no committed erasure
    /// covers.
    pub(crate) fn open_targets(
        &self,
        height: Height,
        period: u64,
        time_ms: u64,
        noted: Target,
    ) -> Result<Vec<Target>, StoreError> {
        // A kept file may be of an abandoned branch.
        let place = self.query.committed_at(&noted.transaction, height)?;
        let Some(place) = place.filter(|it| it.height == height) else { return Ok(Vec::new()) };
        let asset = noted.asset;
        let mut open = Vec::new();
        let revision = read_last_entry(&*self.store, Series::Revisions(asset), place)?;
        let expiring = match revision.filter(|it| it.id == noted.transaction) {
            Some(revision) => self.expiring_with(asset, revision.number, period)?,
            None => vec![noted.transaction],
        };
        for id in expiring {
            if !self.catalog.covers(&Erasable::Committed { id, asset, time_ms })? {
                open.push(Target::new(asset, id));
            }
        }
        Ok(open)
    }

    /// The revisions whose period begins with one revision of a record: the one that it replaces, and a deletion itself.
    fn expiring_with(
        &self,
        record: TransactionId,
        number: u32,
        period: u64,
    ) -> Result<Vec<TransactionId>, StoreError> {
        let entry = |number| read_entry(&*self.store, Series::Revisions(record), number);
        let deletion = Registry::with(
            |reads| self.store.view(reads),
            |registry| registry.get(&View::default(), deletion_key(record)),
        )?;
        let own = entry(number)?.map(|it| it.id);
        // An earlier release did not note a deletion without data. Nothing else would erase the revision before it.
        let is_last_noted = match entry(number + 1)?.filter(|it| Some(it.id) == deletion) {
            // No such release knew acceptances, and this deletion may still be noted under a shorter period.
            Some(_) if read_entry(&*self.store, Series::Acceptances(record), 1)?.is_some() => false,
            Some(next) => {
                let height = next.place.height;
                self.expiring_after(period, Height(height.0 - 1))? != Some(height)
            }
            None => own == deletion,
        };
        let replaced = entry(number - 1)?.map(|it| it.id);
        Ok(replaced.into_iter().chain(own.filter(|_| is_last_noted)).collect())
    }

    pub(crate) fn expiring_at(&self, height: Height, period: u64) -> Result<Expiring, StoreError> {
        let block = self.query.block_to_copy(height)?;
        let mut all = self.expiring(&block, |registry, asset| {
            has_had_period(registry, asset, period).then_some(period)
        })?;
        all.retain(|(_, index, _)| {
            let bytes = &block.body[*index as usize];
            let outcome = &block.outcomes[*index as usize];
            self.query.erasable(&block.header, bytes, outcome).is_ok()
        });
        let transactions = all.into_iter().map(|(.., it)| (it.asset, it.transaction)).collect();
        Ok(Expiring { time_ms: block.header.time_ms, transactions })
    }

    /// The period and the index of each transaction with data for whose asset `choose` gives a period.
    fn expiring(
        &self,
        block: &Block,
        choose: impl Fn(&mut Registry<'_>, TransactionId) -> Option<u64>,
    ) -> Result<Vec<(u64, u32, Target)>, StoreError> {
        Registry::with(
            |reads| self.store.view(reads),
            |registry| {
                let found = committed(block).filter_map(|(index, bytes)| {
                    let contents = Contents::of(bytes);
                    let asset = contents.expiring_asset()?;
                    let period = choose(registry, asset)?;
                    Some((period, index, Target::new(asset, contents.id?)))
                });
                found.collect()
            },
        )
    }
}

/// It parses only a text that has the name of the field or the mark of a delivery with classes, or an escape
/// that may be a part of one.
fn declares_period(bytes: &Arc<[u8]>) -> bool {
    static NAME: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new("retention_seconds"));
    static DELIVERY: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new("\"classes\""));
    let escapes_letter = |at: usize| matches!(bytes[at + 1..], [b'u', b'0', b'0', b'5'..=b'7', ..]);
    (NAME.find(bytes).is_some()
        || DELIVERY.find(bytes).is_some()
        || memchr::memchr_iter(b'\\', bytes).any(escapes_letter))
        && parse_stored(Arc::clone(bytes)).is_ok_and(|it| {
            class_versions(&it).iter().any(|class| class.erasure.retention_seconds.is_some())
        })
}
