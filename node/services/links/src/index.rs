//! What the state cannot list: the open moves, the names of classes, the replaced keys, the blocks that announce facts
//! again, and the validators of linked ledgers.
//!
//! Blocks can be added in any order. The file spares a start from reading them again, and outlives pruned ones.

use std::{
    collections::{BTreeMap, HashMap},
    io::Write,
    ops::RangeInclusive,
    path::Path,
};

use cairn_api_types::links::NoticePage;
use cairn_ledger::{
    block::{Header, Lineage},
    class::Class,
    encoding::Reader,
    ids::{BlockId, ChainId, Hash, Height, OutputReference, PublicKey},
    link::{Link, Move, Notice, from_text, to_text},
    policy::Policy,
    registry::{class_key, policy_key},
    signers::replacement_key,
    validator_set::ValidatorSet,
};
use cairn_store::{StoreError, StoreReader, replace};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

pub(crate) const FILE: &str = "moves.index";

/// At least so many of the latest announcements are remembered.
pub(crate) const ANNOUNCEMENTS_KEPT: usize = 32_768;

/// What a notice is about. On one ledger only one kind of notice is true of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Topic {
    Move(Hash),
    /// The key of a version of a class, of a policy, or of a replacement.
    Text(OutputReference),
}

impl Topic {
    pub(crate) fn of(notice: &Notice) -> Option<Self> {
        Some(match notice {
            Notice::Locked(it) | Notice::Arrived(it) | Notice::Expired(it) => Self::Move(it.id()),
            Notice::Class(text) => {
                Self::Text(Class::parse(text).map(|it| class_key(&it.name, it.version)).ok()?)
            }
            Notice::Replaced(it) => Self::Text(replacement_key(&it.key)),
            Notice::Policy(text) => Self::Text(policy_key(Policy::parse(text).ok()?.number)),
        })
    }
}

/// A move that was locked here, with height and time of its block.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct OpenMove {
    pub(crate) record: Move,
    pub(crate) height: Height,
    pub(crate) time_ms: u64,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Index {
    /// Each block up to this one was added, is in `unread`, or is at most `lost_to`.
    pub(crate) scanned: Height,
    /// The last block that was added. A restore may have replaced it.
    pub(crate) last: Option<(Height, BlockId)>,
    /// In ascending order.
    pub(crate) unread: Vec<RangeInclusive<u64>>,
    /// The last block that was pruned before it was read.
    pub(crate) lost_to: Height,
    /// It may have moves that have ended, unless `is_checked`.
    pub(crate) open: BTreeMap<Hash, OpenMove>,
    /// The latest known version of each class.
    pub(crate) classes: BTreeMap<String, u32>,
    /// The block that has replaced each key.
    #[serde(default)]
    pub(crate) replaced: BTreeMap<PublicKey, Height>,
    /// The state has given the replacements of the lost blocks up to this one.
    #[serde(default)]
    pub(crate) replaced_read_to: Height,
    /// The encoded validators that each link names by their hash. The proof of a recovery needs them, and a
    /// restored ledger may have forgotten them.
    #[serde(default)]
    pub(crate) validators: BTreeMap<ChainId, String>,
    #[serde(skip)]
    pub(crate) is_checked: bool,
    /// The first block whose notices a link can need; `None` without links.
    #[serde(skip)]
    pub(crate) needed_from: Option<Height>,
    /// The file covers the needed blocks up to this height.
    #[serde(skip)]
    pub(crate) saved_to: Height,
    /// The newer and the older half.
    #[serde(skip)]
    announced: [HashMap<Topic, Height>; 2],
}

impl Index {
    /// The stored index, if it is intact and of the blocks in the store.
    pub(crate) fn read(data: &Path, store: &dyn StoreReader) -> Option<Self> {
        let file = std::fs::read(data.join(FILE)).ok()?;
        let (checksum, text) = file.split_at_checked(32)?;
        let index: Self =
            serde_json::from_slice(text).ok().filter(|_| Sha256::digest(text)[..] == *checksum)?;
        let (height, id) = index.last?;
        let is_of_store = height <= store.dropped_to() || store.header(height).ok()??.id() == id;
        // A node that has begun to read from its backup has the lost blocks again.
        let is_best = index.lost_to <= store.pruned_to();
        (is_of_store && is_best && index.scanned <= store.tip().height).then_some(index)
    }

    pub(crate) fn write(data: &Path, text: &[u8]) -> Result<(), StoreError> {
        replace(&data.join(FILE), |file| {
            file.write_all(&Sha256::digest(text)).and_then(|()| file.write_all(text))
        })
    }

    /// Leaves the blocks up to a height for later.
    pub(crate) fn skip_to(&mut self, height: Height) {
        if height > self.scanned {
            self.unread.push(self.scanned.0 + 1..=height.0);
            self.scanned = height;
        }
    }

    /// Takes these heights out of the unread ones.
    pub(crate) fn mark_read(&mut self, heights: &RangeInclusive<u64>) {
        let outside = |it: &RangeInclusive<u64>| {
            let first = *it.start();
            let last = *it.end();
            [first..=last.min(heights.start() - 1), first.max(heights.end() + 1)..=last]
        };
        self.unread = self.unread.iter().flat_map(outside).filter(|it| !it.is_empty()).collect();
    }

    /// The first unread block from a height on.
    pub(crate) fn first_unread(&self, from: Height) -> Option<Height> {
        let range = self.unread.iter().find(|it| *it.end() >= from.0)?;
        Some(Height(*range.start()).max(from))
    }

    pub(crate) fn add(&mut self, notice: &Notice, &Header { height, time_ms, .. }: &Header) {
        match notice {
            Notice::Locked(record) => {
                let new = || OpenMove { record: record.clone(), height, time_ms };
                let open = self.open.entry(record.id()).or_insert_with(new);
                (open.height, open.time_ms) = (open.height, open.time_ms).min((height, time_ms));
            }
            Notice::Class(text) => {
                Class::parse(text).into_iter().for_each(|it| self.add_class(it.name, it.version));
            }
            Notice::Replaced(replacement) => self.add_replaced(replacement.key, height),
            Notice::Arrived(_) | Notice::Expired(_) | Notice::Policy(_) => {}
        }
    }

    pub(crate) fn add_class(&mut self, name: String, version: u32) {
        let known = self.classes.entry(name).or_default();
        *known = version.max(*known);
    }

    pub(crate) fn add_announcement(&mut self, notice: &Notice, height: Height) {
        let Some(topic) = Topic::of(notice).filter(|it| self.announced(*it) < Some(height)) else {
            return;
        };
        if self.announced[0].len() == ANNOUNCEMENTS_KEPT {
            self.announced[1] = std::mem::take(&mut self.announced[0]);
        }
        self.announced[0].insert(topic, height);
    }

    /// The last block that is known to announce a topic.
    pub(crate) fn announced(&self, topic: Topic) -> Option<Height> {
        self.announced.iter().find_map(|half| half.get(&topic)).copied()
    }

    /// Keeps the validators of a link, if a page has them.
    pub(crate) fn note_validators(&mut self, link: &Link, page: &NoticePage) {
        let mut shown = page.heads.first().map(|it| &it.voters).into_iter().chain(&page.validators);
        if let Some(set) = shown.find(|it| Lineage::of(it, &[]).voters == link.validators) {
            self.validators.insert(link.chain, to_text(&set.encode()));
        }
    }

    pub(crate) fn validators_of(&self, chain: ChainId) -> Option<ValidatorSet> {
        let bytes = from_text(self.validators.get(&chain)?)?;
        ValidatorSet::read(&mut Reader::new("validators", &bytes), chain).ok()
    }

    pub(crate) fn open_to(&self, chain: ChainId) -> impl Iterator<Item = (&Hash, &OpenMove)> {
        self.open.iter().filter(move |(_, it)| it.record.to == chain)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skipped_blocks_stay_unread_until_each_is_read() {
        let mut index = Index::default();
        index.skip_to(Height(10));
        index.scanned = Height(20);
        index.skip_to(Height(30));
        index.skip_to(Height(25));
        for read in [5..=5, 30..=30, 1..=2, 10..=21] {
            index.mark_read(&read);
        }
        assert_eq!(index.unread, [3..=4, 6..=9, 22..=29]);
        let first = [1, 5, 7, 10, 30].map(|from| index.first_unread(Height(from)).map(|it| it.0));
        assert_eq!(first, [Some(3), Some(6), Some(7), Some(22), None]);
    }
}
