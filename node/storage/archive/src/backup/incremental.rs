//! Verifies the new files of a backup and a share of the old ones, without executing their blocks.
//!
//! Execution needs the state after all earlier blocks. Certificates and hashes prove without it that a file has the
//! blocks which the validators have executed, and the erasures prove its marks. In any doubt, a full verification decides.

use std::collections::BTreeMap;

use cairn_ledger::{
    block::Block,
    erasure::{Erasable, Mark},
};

use super::{
    Backup, Notice,
    certified::CertifiedChain,
    damage::{damaged, mark_visible},
    manifest::{Incremental, Manifest},
    reader::{content, skip_blocks},
};
use crate::{Error, Monitor, Trusted, error::Defect, monitor::check_interrupt};

/// Each old file is read again after about this time, however often verifications run.
const ROTATION_MS: u64 = 30 * 86_400_000;

/// A full verification is due this share of its period early. Otherwise a schedule with the same period would miss
/// every second one by seconds.
const EARLY_SHARE: u64 = 20;

/// Marks are compared with their erasures when there are so many. Each takes some hundred bytes.
const OPEN_MARKS_MAX: usize = 100_000;

/// An incremental verification that has succeeded.
pub struct Checked<'a> {
    backup: &'a Backup,
    result: Incremental,
    /// The number of blocks that no verification had read before.
    pub new_blocks: u64,
    /// The number of blocks that were read again.
    pub old_blocks: u64,
}

impl Checked<'_> {
    /// The last block.
    pub fn height(&self) -> u64 {
        self.result.checked
    }

    /// Records the verification, if the place can be written. Returns the manifest with it.
    pub fn record(&self) -> Manifest {
        self.backup.record_verification(|manifest| {
            // A full verification may have ended meanwhile. It has removed the field if it has refused a block.
            let Some(Incremental { full_time_ms, .. }) = manifest.incremental else { return };
            let checked = manifest.checked().max(self.result.checked);
            manifest.incremental = Some(Incremental { checked, full_time_ms, ..self.result });
        })
    }
}

impl Backup {
    /// Checks the blocks after the last verification, and the old files that are due at `now_ms`. `None` if only a full
    /// verification will do, or one is due by `full_every_ms`; a notice has the reason then.
    pub fn verify_incrementally(
        &self,
        trusted: &Trusted,
        now_ms: u64,
        full_every_ms: Option<u64>,
        monitor: &dyn Monitor,
    ) -> Result<Option<Checked<'_>>, Error> {
        let reader = Reader { backup: self, trusted, monitor };
        match reader.verify(now_ms, full_every_ms) {
            Ok(checked) => Ok(Some(checked)),
            Err(Stop::Failed(error)) => Err(self.diagnose(error, Some(trusted.genesis()))),
            Err(Stop::Doubt(why)) => {
                self.place().notify(Notice::VerifiesAll(why));
                Ok(None)
            }
        }
    }
}

enum Stop {
    Failed(Error),
    Doubt(&'static str),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Failed(error)
    }
}

/// The marks that are not proven yet, by the heights of their erasures.
type OpenMarks = BTreeMap<u64, Vec<(Mark, Erasable)>>;

struct Reader<'a, 'r> {
    backup: &'a Backup,
    trusted: &'r Trusted,
    monitor: &'r dyn Monitor,
}

impl<'a> Reader<'a, '_> {
    fn verify(&self, now_ms: u64, full_every_ms: Option<u64>) -> Result<Checked<'a>, Stop> {
        let manifest = self.backup.manifest();
        let last = manifest.incremental.filter(|_| manifest.verified > 0);
        let last = last.ok_or(Stop::Doubt("no earlier run with --incremental has passed"))?;
        let since_full_ms = now_ms.abs_diff(last.full_time_ms);
        if full_every_ms.is_some_and(|it| since_full_ms >= it - it / EARLY_SHARE) {
            return Err(Stop::Doubt("a full verification is due"));
        }
        if manifest.certified != manifest.height || !manifest.damaged.is_empty() {
            return Err(Stop::Doubt("the manifest names damage"));
        }
        if self.trusted.names_blocks() {
            return Err(Stop::Doubt("the trust file names a checkpoint or a recovery"));
        }
        self.check_sizes()?;
        let checked = manifest.checked();
        let share = Share::after(manifest, last, now_ms);
        // The file with the last checked block proves that the new ones continue it.
        let first_new = manifest.file_with(checked).map_or(1, |it| it.first);
        let mut ranges = share.ranges;
        ranges.push((first_new, manifest.height));
        ranges.sort_unstable();
        let (chain, blocks) = self.check_ranges(&ranges)?;
        if chain.height() == manifest.height && chain.block() != Some(manifest.block) {
            return Err(Stop::Doubt("the manifest names another last block"));
        }
        if !self.trusted.accepts_recoveries(chain.recoveries()) {
            return Err(Stop::Doubt("the trust file does not name a recovery"));
        }
        self.monitor.finish();
        let new_blocks = manifest.height - checked;
        let result = Incremental {
            checked: manifest.height,
            next_old: share.next_old,
            time_ms: now_ms,
            ..last
        };
        Ok(Checked { backup: self.backup, result, new_blocks, old_blocks: blocks - new_blocks })
    }

    /// Fails for a file that is missing or has another size, or a wrong genesis.
    fn check_sizes(&self) -> Result<(), Error> {
        let place = self.backup.place();
        self.backup.live.read(place, |manifest| {
            let damage = mark_visible(place, &mut manifest.clone())?.into_iter().next();
            damage.map_or(Ok(()), |damage| {
                Err(Error::Damaged { place: place.to_string(), damage: Box::new(damage) })
            })
        })
    }

    /// Checks the files with these blocks, and their marks. Returns the chain after them, and the number of blocks.
    fn check_ranges(&self, ranges: &[(u64, u64)]) -> Result<(CertifiedChain, u64), Stop> {
        let mut chain = self.founded();
        let mut marks = OpenMarks::new();
        let mut blocks = 0;
        let total: u64 = ranges.iter().map(|(first, last)| last + 1 - first).sum();
        for &(first, last) in ranges {
            while chain.height() < last {
                let next = first.max(chain.height() + 1);
                let mut has_false_mark = false;
                chain = self.read_file(&chain, next, |block| {
                    has_false_mark |= !note_marks(block, &mut marks);
                })?;
                blocks += chain.height().min(self.backup.manifest().height) + 1 - next;
                if has_false_mark {
                    return Err(Stop::Doubt(UNPROVEN));
                }
                if marks.values().map(Vec::len).sum::<usize>() >= OPEN_MARKS_MAX {
                    self.prove(&mut marks)?;
                }
                self.monitor.progress(blocks.min(total), Some(total));
            }
        }
        self.prove(&mut marks)?;
        Ok((chain, blocks))
    }

    /// Reads the files with the erasures of these marks, each once.
    fn prove(&self, marks: &mut OpenMarks) -> Result<(), Stop> {
        let mut chain = self.founded();
        while let Some(&height) = marks.keys().next() {
            let known = chain.height() + 1..=self.backup.live.get().certified;
            if !known.contains(&height) {
                return Err(Stop::Doubt(UNPROVEN));
            }
            chain = self.read_file(&chain, height, |block| remove_proven(block, marks))?;
        }
        Ok(())
    }

    /// Checks the blocks from a height to the end of its file, and passes each to a function.
    fn read_file(
        &self,
        before: &CertifiedChain,
        first: u64,
        mut each: impl FnMut(&Block),
    ) -> Result<CertifiedChain, Error> {
        check_interrupt(self.monitor)?;
        let place = self.backup.place();
        self.backup.live.read(place, |manifest| {
            let file = manifest.file_with(first).expect("a live manifest only grows");
            let records = content(place, file)?;
            let records = skip_blocks(&records, first - file.first);
            let mut chain = before.with_changes_to(place, manifest, first - 1)?;
            if chain.height() + 1 < first {
                chain.skip_to(records);
            }
            match chain.visit(records, &mut each) {
                Ok(after) if after.height() == file.last => Ok(after),
                Ok(_) => Err(damaged(place, file, Defect::Changed)),
                Err(block) => Err(damaged(place, file, Defect::Block(block))),
            }
        })
    }

    fn founded(&self) -> CertifiedChain {
        CertifiedChain::founded((**self.trusted.genesis()).clone())
    }
}

const UNPROVEN: &str =
    "a transaction lacks its data, and the block that it names has no such erasure";

/// The old files that one run reads.
struct Share {
    /// The first and the last block of each.
    ranges: Vec<(u64, u64)>,
    next_old: u64,
}

impl Share {
    /// As many bytes as the time since the last run calls for, and at least one file.
    fn after(manifest: &Manifest, last: Incremental, now_ms: u64) -> Self {
        let old = &manifest.files[..manifest.files.partition_point(|it| it.last <= last.checked)];
        let elapsed_ms = now_ms.abs_diff(last.time_ms).min(ROTATION_MS);
        let bytes: u128 = old.iter().map(|it| u128::from(it.bytes)).sum();
        let due_bytes = bytes * u128::from(elapsed_ms) / u128::from(ROTATION_MS);
        let (passed, left) = old.split_at(old.partition_point(|it| it.last < last.next_old));
        let mut share = Self { ranges: Vec::new(), next_old: 1 };
        let mut taken_bytes = 0;
        for file in left.iter().chain(passed) {
            share.ranges.push((file.first, file.last));
            // Otherwise it would follow the new files, and never return to the first.
            share.next_old = if old.last() == Some(file) { 1 } else { file.last + 1 };
            taken_bytes += u128::from(file.bytes);
            if taken_bytes >= due_bytes {
                break;
            }
        }
        share
    }
}

/// Returns false if a transaction has a mark that no erasure can prove.
fn note_marks(block: &Block, marks: &mut OpenMarks) -> bool {
    block.marks().all(|(index, mark)| {
        let erasable = Erasable::at(block, index);
        erasable.map(|it| marks.entry(mark.height.0).or_default().push((mark, it))).is_ok()
    })
}

fn remove_proven(block: &Block, marks: &mut OpenMarks) {
    let Some(open) = marks.get_mut(&block.header.height.0) else { return };
    let erasures = block.erasures();
    open.retain(|(mark, erasable)| !erasures.iter().any(|it| it.proves(*mark, erasable)));
    if open.is_empty() {
        marks.remove(&block.header.height.0);
    }
}
