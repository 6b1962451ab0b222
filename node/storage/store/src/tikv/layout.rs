//! Records whether a store began with this version, or how far an earlier one had come. It never changes. The volume has
//! it in `tikv.layout`, and TiKV has a copy.

use std::{fs, io::Write, path::Path, sync::Arc};

use cairn_base::files::Space;
use cairn_ledger::ids::{ChainId, Height};

use super::{
    authenticated::AuthenticatedKeys,
    families::{LAYOUT, TIP},
    stored_tip::StoredTip,
    stripes::TURN_BLOCKS,
};
use crate::{
    StoreError,
    files::{Directory, exists, io_error, is_damage, replace},
};

pub(super) const FILE: &str = "tikv.layout";
const TAG: &[u8] = b"cairn/layout/1";
/// An interrupted write of an earlier version may have left keys of so many blocks above its tip. They keep their
/// place, where an erasure finds them.
const UNFINISHED_BLOCKS_MAX: u64 = 256;

/// How much of the indexes the volume keeps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CacheSize {
    /// A quarter of the volume. A store that an earlier version has begun keeps all.
    #[default]
    Automatic,
    /// So many bytes.
    Bytes(u64),
    /// All. What was evicted comes back.
    Unlimited,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Layout {
    /// The first block whose keys have a [stripe](super::stripes); 0 if no earlier version has written any.
    pub(super) first_striped: Height,
}

/// Whether a directory has a store in TiKV that this version has opened.
pub(crate) fn has_layout(directory: &Path) -> Result<bool, StoreError> {
    exists(&directory.join(FILE))
}

impl Layout {
    /// Reads the layout from either place, or chooses it. Both have it afterwards.
    pub(super) fn read_or_choose(
        tikv: &Arc<AuthenticatedKeys>,
        directory: &Directory,
        chain: ChainId,
        pinned: Option<&StoredTip>,
    ) -> Result<Self, StoreError> {
        let values = tikv.get_authentic(vec![LAYOUT.to_vec(), TIP.to_vec()])?;
        let in_tikv = values.get(LAYOUT).and_then(|value| Self::decode(value));
        let tip = values.get(TIP).and_then(|value| StoredTip::decode(value).ok());
        let chosen = || {
            let last = tip.iter().chain(pinned).map(|stored| stored.tip.height.0).max();
            let first = last.map_or(0, |last| last + UNFINISHED_BLOCKS_MAX + 1);
            Self { first_striped: Height(first.next_multiple_of(TURN_BLOCKS)) }
        };
        let on_volume = Self::read(directory.path())?;
        let layout = on_volume.or(in_tikv).unwrap_or_else(chosen);
        // The label comes first: an earlier version that ran afterwards would write blocks where the layout has none.
        if on_volume.is_none() {
            directory.label_for_tikv(chain)?;
            replace(&directory.join(FILE), |file| file.write_all(&layout.encode()))?;
        }
        if in_tikv != Some(layout) {
            tikv.update(LAYOUT, move |_| Ok(Some(layout.encode())))?;
        }
        Ok(layout)
    }

    /// `None` if the file is missing or damaged.
    pub(super) fn read(directory: &Path) -> Result<Option<Self>, StoreError> {
        let path = directory.join(FILE);
        match fs::read(&path) {
            Ok(bytes) => Ok(Self::decode(&bytes)),
            Err(error) if is_damage(&error) => Ok(None),
            Err(error) => Err(io_error("reading", &path)(error)),
        }
    }

    /// The size of the cache on the volume of a directory; `None` if nothing is evicted.
    pub(super) fn cache_bytes(self, size: CacheSize, directory: &Path) -> Option<u64> {
        match size {
            CacheSize::Bytes(bytes) => Some(bytes),
            CacheSize::Automatic if self.first_striped == Height(0) => {
                Space::at(directory).map(|space| space.size / 4)
            }
            CacheSize::Automatic | CacheSize::Unlimited => None,
        }
    }

    pub(super) fn encode(self) -> Vec<u8> {
        let content = [TAG, &self.first_striped.0.to_be_bytes()].concat();
        [&content[..], &crc32fast::hash(&content).to_be_bytes()].concat()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let first = u64::from_be_bytes(*bytes.strip_prefix(TAG)?.first_chunk()?);
        Some(Self { first_striped: Height(first) }).filter(|layout| layout.encode() == bytes)
    }
}
