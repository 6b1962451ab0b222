//! Names the dropped blocks that a node cannot read.

use std::{collections::VecDeque, ops::RangeInclusive, path::Path, time::Duration};

use cairn_base::clock::Stopwatch;
use cairn_ledger::ids::{ChainId, Height};
use parking_lot::Mutex;

use super::files::{Fault, Files};
use crate::{
    Error,
    backup::{
        BlocksFile, Manifest, Place, damage::mark_visible, findings::Findings, manifest::GENESIS,
        manifest_file::ManifestFile,
    },
};

/// How often a block that could not be read is tried again without a request for it.
const RETRY_EVERY: Duration = Duration::from_secs(10);

/// The number of failed reads that are remembered.
const FAILURES_MAX: usize = 16;

/// The number of ranges of blocks that a text names.
const RANGES_MAX: usize = 4;

const REPAIR: &str = "run `cairn backup create` against a node with all blocks, or with `--repair-from` and another backup";

/// Why a backup cannot give all blocks up to a height, as far as its manifest and the sizes of its files show that.
/// It writes nothing. The text may name paths.
pub fn unreadable_in(place: &Path, chain: ChainId, to: Height) -> Option<String> {
    match Place::open(place, |_, _| {}).and_then(|place| marked_manifest(&place)) {
        Ok(manifest) => unreadable_by(&manifest, chain, to),
        Err(error) => Some(format!("this node cannot read blocks 1 to {to}: {error}")),
    }
}

/// Why a backup cannot give all blocks up to a height, by its manifest alone. The text does not name the place.
pub fn unreadable_by(manifest: &Manifest, chain: ChainId, Height(to): Height) -> Option<String> {
    if manifest.chain_id != chain.to_string() {
        return Some(because(1, to, &Fault::OtherChain));
    }
    let files = manifest.damaged.iter().filter_map(|name| BlocksFile::named(name, 0));
    let files = Vec::from_iter(files.filter(|file| file.first <= to));
    let mut ranges: Vec<RangeInclusive<u64>> = Vec::new();
    for file in &files {
        let before = ranges.pop_if(|it| it.end() + 1 == file.first);
        ranges.push(before.map_or(file.first, |it| *it.start())..=file.last.min(to));
    }
    let named = ranges.iter().take(RANGES_MAX).map(|it| format!("{} to {}", it.start(), it.end()));
    let more = (ranges.len() > RANGES_MAX).then(|| "later ones".to_owned());
    let blocks = Vec::from_iter(named.chain(more)).join(" and ");
    let damaged = files.first().map(|first| {
        let cause = damage_and_remedy(&first.name, files.len() - 1);
        format!("this node cannot read blocks {blocks}, because {cause}")
    });
    let missing = (manifest.height < to).then(|| because(manifest.height + 1, to, &Fault::Missing));
    damaged.into_iter().chain(missing).reduce(|all, next| all + "; " + &next)
}

/// Names the first damaged file of a backup, and the remedy. The text does not name the place.
pub fn describe_damage(manifest: &Manifest) -> Option<String> {
    // Clients see the text, so it repeats only well-formed names.
    let is_valid =
        |name: &&String| name.as_str() == GENESIS || BlocksFile::named(name, 0).is_some();
    let mut names = manifest.damaged.iter().filter(is_valid);
    let first = names.next()?;
    Some(damage_and_remedy(first, names.count()))
}

fn damage_and_remedy(file: &str, more_files: usize) -> String {
    let subject = match more_files {
        0 => format!("the backup's file {file} is"),
        more => format!("the backup's file {file} and {more} more are"),
    };
    format!("{subject} missing or damaged: {REPAIR}")
}

/// The manifest with the damage that is visible. A merge or an erasure may remove files during the comparison.
fn marked_manifest(place: &Place) -> Result<Manifest, Error> {
    loop {
        let read = ManifestFile::read(place)?.existing()?;
        let mut manifest = read.clone();
        let is_whole = mark_visible(place, &mut manifest)?.is_empty();
        if is_whole || !(Findings { place, read: &read }).is_outdated() {
            return Ok(manifest);
        }
    }
}

/// Some reads that have failed because of the backup, until their blocks are read: the last ones that have met damage,
/// and the last other one.
#[derive(Default)]
pub(super) struct Failures(Mutex<VecDeque<FailedRead>>);

struct FailedRead {
    height: Height,
    fault: Fault,
    /// `None` after another failed block was read, because one repair may have mended both.
    tried: Option<Stopwatch>,
}

impl FailedRead {
    fn is_damage(&self) -> bool {
        matches!(self.fault, Fault::Damaged)
    }
}

impl Failures {
    /// Notes the result of a read.
    pub(super) fn note(&self, height: Height, fault: Option<&Fault>) {
        let mut all = self.0.lock();
        let failed = match fault {
            None if all.iter().any(|it| it.height == height) => {
                all.retain(|it| it.height != height);
                return all.iter_mut().for_each(|it| it.tried = None);
            }
            None => return,
            Some(Fault::TimedOut | Fault::ErasuresUnknown(_) | Fault::Unchecked(_)) => return,
            Some(fault) => {
                FailedRead { height, fault: fault.clone(), tried: Some(Stopwatch::start()) }
            }
        };
        all.retain(|it| it.is_damage() && !(failed.is_damage() && it.height == height));
        all.truncate(FAILURES_MAX - 1);
        all.push_front(failed);
    }

    /// Whether a read has found this block damaged.
    pub(super) fn is_damage_at(&self, height: Height) -> bool {
        self.0.lock().iter().any(|it| it.height == height && it.is_damage())
    }

    /// The block that has waited longest, if it is time to try one again.
    pub(super) fn take_due(&self) -> Option<Height> {
        let mut all = self.0.lock();
        if all.front()?.tried.is_some_and(|it| it.elapsed() < RETRY_EVERY) {
            return None;
        }
        let due = FailedRead { tried: Some(Stopwatch::start()), ..all.pop_back()? };
        let height = due.height;
        all.push_front(due);
        Some(height)
    }

    /// Names the first damaged block's file, or else the other failure. Clients see the text.
    pub(super) fn describe(&self, files: &Files, Height(dropped_to): Height) -> Option<String> {
        let all = self.0.lock();
        let first = all.iter().min_by_key(|it| (!it.is_damage(), it.height))?;
        let height = first.height;
        let fault = first.fault.clone();
        drop(all);
        if matches!(fault, Fault::Damaged)
            && let Some(file) = files.file_with(height)
        {
            let last = dropped_to.min(file.last);
            let cause = damage_and_remedy(&file.name, 0);
            return Some(format!(
                "this node cannot read blocks {} to {last}, because {cause}",
                file.first
            ));
        }
        let blocks = match fault {
            Fault::Damaged => height.0..=height.0,
            Fault::Missing => height.0..=dropped_to,
            _ => 1..=dropped_to,
        };
        Some(because(*blocks.start(), dropped_to.min(*blocks.end()), &fault))
    }
}

fn because(first: u64, last: u64, fault: &Fault) -> String {
    format!(
        "this node cannot read blocks {first} to {last}: one must come from the backup, {fault}"
    )
}
