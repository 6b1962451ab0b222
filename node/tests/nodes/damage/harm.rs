//! Draws damage, and knows which copies of the blocks are left.

use std::{collections::BTreeSet, fs::File, os::unix::fs::FileExt};

use cairn_ledger::vote::is_quorum;
use cairn_simulator::Fault;
use cairn_testing::{Random, files_below};

use super::files::{self, BlockRecord, Extent, JOURNAL_RECORDS, SECTOR};
use crate::{ledger::Ledger, node::Node, story::tell};

const PAGE_BYTES: u64 = 4096;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Harm {
    FlippedBit,
    ZeroedSector,
    UnreadableSector,
}

impl Harm {
    /// The bytes that are lost if it strikes an offset.
    fn lost(self, target: &Extent, offset: u64) -> Extent {
        let unit = match self {
            Self::FlippedBit => 1,
            Self::ZeroedSector => SECTOR as u64,
            Self::UnreadableSector => PAGE_BYTES,
        };
        let start = offset / unit * unit;
        Extent { path: target.path.clone(), bytes: start..start + unit }
    }

    pub(super) fn strike(self, node: &Node, target: &Extent, offset: u64) {
        let name = target.path.strip_prefix(node.data()).unwrap().display();
        tell(format!("{}: {self:?} in {name} at {offset}", node.name));
        let file = File::options().read(true).write(true).open(&target.path).unwrap();
        let lost = self.lost(target, offset).bytes;
        let mut bytes =
            vec![0; (lost.end.min(file.metadata().unwrap().len()) - lost.start) as usize];
        match self {
            Self::FlippedBit => {
                file.read_exact_at(&mut bytes, offset).unwrap();
                bytes[0] ^= 1 << (offset % 8);
            }
            Self::ZeroedSector => {}
            Self::UnreadableSector => {
                return Fault::BadSector(node.name.clone(), target.path.clone(), offset).inject();
            }
        }
        file.write_all_at(&bytes, lost.start).unwrap();
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Limit {
    /// Each block keeps a copy, and a quorum its signing state.
    Repairable,
    None,
}

/// The damage that the files do not show.
#[derive(Default)]
pub(super) struct Disks {
    unreadable: Vec<Extent>,
}

impl Disks {
    /// Damages several places at each of the stopped validators.
    pub(super) fn harm(
        &mut self,
        ledger: &Ledger,
        stopped: &[usize],
        limit: Limit,
        random: &mut Random,
    ) {
        let chain = ledger.genesis().chain();
        let readable = |node| {
            let mut records = files::intact_blocks(node, chain);
            records
                .retain(|record| !self.unreadable.iter().any(|page| page.overlaps(&record.extent)));
            records
        };
        let mut copies: Vec<_> = ledger.nodes.iter().map(readable).collect();
        let mut signing = ledger.nodes.len() as u64;
        for &at in stopped {
            let node = &ledger.nodes[at];
            let votes = files::journal_records(node);
            // The block of that height may be damaged next, but the validator then signs only after it.
            let are_votes_needed = copies[at].iter().all(|record| record.height < votes.height);
            let mut targets = Vec::from_iter(
                (0..random.below(4)).filter_map(|_| draw_block(&copies[at], random)),
            );
            targets.extend(random.permille(500).then(|| draw_other(node, &copies[at], random)));
            let journal_chance = if limit == Limit::None { 700 } else { 400 };
            targets.extend(
                random.permille(journal_chance).then(|| draw_journal(&votes.extent, random)),
            );
            for target in targets {
                let harm =
                    random.pick(&[Harm::FlippedBit, Harm::ZeroedSector, Harm::UnreadableSector]);
                let offset =
                    target.bytes.start + random.below(target.bytes.end - target.bytes.start);
                let lost = harm.lost(&target, offset);
                let mut left = copies.clone();
                left[at].retain(|record| !record.extent.overlaps(&lost));
                // Among four, a validator also distrusts an unreadable page on which a further vote may be.
                let may_hide_vote = harm == Harm::UnreadableSector
                    && ledger.nodes.len() == 4
                    && lost.path == votes.extent.path
                    && (JOURNAL_RECORDS..votes.extent.bytes.end + PAGE_BYTES)
                        .contains(&lost.bytes.start);
                let loses_votes = may_hide_vote || are_votes_needed && lost.overlaps(&votes.extent);
                let still_signing = signing - u64::from(loses_votes);
                let unsaved =
                    |copies: &[Vec<BlockRecord>]| heights_after(ledger.backed_up.get(), copies);
                let is_repairable = unsaved(&left) == unsaved(&copies)
                    && is_quorum(still_signing, ledger.nodes.len() as u64);
                if is_repairable || limit == Limit::None {
                    harm.strike(node, &target, offset);
                    self.unreadable.extend((harm == Harm::UnreadableSector).then_some(lost));
                    copies = left;
                    signing = still_signing;
                }
            }
        }
    }
}

fn heights_after(height: u64, copies: &[Vec<BlockRecord>]) -> BTreeSet<u64> {
    copies.iter().flatten().map(|record| record.height).filter(|stored| *stored > height).collect()
}

/// Any block, and more often one of the last.
fn draw_block(records: &[BlockRecord], random: &mut Random) -> Option<Extent> {
    let first = if random.permille(400) { records.len().saturating_sub(2) } else { 0 };
    (!records.is_empty()).then(|| random.pick(&records[first..]).extent)
}

/// The records of a journal, its header and slots, or the unused part behind the records.
fn draw_journal(records: &Extent, random: &mut Random) -> Extent {
    let unused = records.bytes.end..records.bytes.end + 4 * PAGE_BYTES;
    // The header has 80 bytes, and a slot about 400.
    let page = random.below(3) * PAGE_BYTES;
    let choices = [
        records.bytes.clone(),
        records.bytes.clone(),
        page + 12..page + 400,
        12..JOURNAL_RECORDS,
        unused,
    ];
    Extent { path: records.path.clone(), bytes: random.pick(&choices) }
}

/// The unused part of a segment, or any file but the key and the journal.
fn draw_other(node: &Node, records: &[BlockRecord], random: &mut Random) -> Extent {
    if let Some(last) = records.last().filter(|_| random.permille(250)) {
        let end = last.extent.bytes.end;
        return Extent { path: last.extent.path.clone(), bytes: end..end + 2 * PAGE_BYTES };
    }
    let mut paths = files_below(&node.data());
    paths.retain(|path| !path.ends_with("consensus.key") && !path.ends_with("journal"));
    paths.retain(|path| path.metadata().unwrap().len() > 0);
    paths.sort();
    let path = random.pick(&paths);
    // A file that is allocated in advance has its data at the beginning.
    let length = path.metadata().unwrap().len().min(random.pick(&[PAGE_BYTES, u64::MAX]));
    Extent { path, bytes: 0..length }
}
