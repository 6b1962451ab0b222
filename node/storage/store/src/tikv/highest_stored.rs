//! Keeps the highest block that the store had before TiKV lost blocks, in a file on the volume.
//!
//! A start after the loss moves the pinned tip back, and a validator with a new consensus key has no journal that knows
//! the height. So only this file keeps a recovery from abandoning the lost blocks unnoticed.
//!
//! The height counts until the chain has passed it, or has taken another branch. A block of a later time proves one of
//! the two. So does a recovery that the store has never had; one that it has had is among the lost blocks.

use std::{
    fs,
    io::{ErrorKind, Write},
    path::{Path, PathBuf},
};

use cairn_ledger::{
    block::{Header, Tip},
    ids::{BlockId, Height},
    recovery::is_recovery,
};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::{
    StoreError,
    files::{corrupt, io_error, replace},
};

pub(super) const FILE: &str = "tikv.highest";

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct LostTip {
    height: Height,
    time_ms: u64,
}

/// The content of the file.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Content {
    lost: Option<LostTip>,
    /// The recoveries that the store has committed.
    recoveries: Vec<BlockId>,
}

/// The open file. Each change is durable when its call returns.
pub(super) struct HighestStored {
    path: PathBuf,
    content: Mutex<Content>,
}

impl HighestStored {
    pub(super) fn open(directory: &Path) -> Result<Self, StoreError> {
        let path = directory.join(FILE);
        let content = match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Content::default(),
            read => {
                let bytes = read.map_err(io_error("reading", &path))?;
                serde_json::from_slice(&bytes).map_err(|error| {
                    let what = format!("{error}; remove this file, which only records how many blocks TiKV has lost");
                    corrupt(&path, 0, what)
                })?
            }
        };
        Ok(Self { path, content: Mutex::new(content) })
    }

    /// 0 if no block is lost.
    pub(super) fn height(&self) -> Height {
        self.content.lock().lost.map_or(Height(0), |lost| lost.height)
    }

    /// Records a tip that the store had. Call it before the last evidence of that tip is overwritten.
    pub(super) fn raise(&self, tip: &Tip) -> Result<(), StoreError> {
        self.update(|content| {
            if content.lost.is_none_or(|lost| lost.height < tip.height) {
                content.lost = Some(LostTip { height: tip.height, time_ms: tip.time_ms });
            }
        })
    }

    /// Records that the chain has a block of this time.
    pub(super) fn advance_to(&self, time_ms: u64) -> Result<(), StoreError> {
        self.update(|content| content.lost = content.lost.filter(|lost| lost.time_ms >= time_ms))
    }

    /// Records a decided block, before it is stored.
    pub(super) fn follow(&self, header: &Header) -> Result<(), StoreError> {
        if is_recovery(header) {
            self.follow_recovery(header.id())?;
        }
        self.advance_to(header.time_ms)
    }

    fn follow_recovery(&self, block: BlockId) -> Result<(), StoreError> {
        self.update(|content| {
            if !content.recoveries.contains(&block) {
                content.recoveries.push(block);
                content.lost = None;
            }
        })
    }

    fn update(&self, change: impl FnOnce(&mut Content)) -> Result<(), StoreError> {
        let mut content = self.content.lock();
        let mut changed = content.clone();
        change(&mut changed);
        if changed != *content {
            replace(&self.path, |file| file.write_all(&serde_json::to_vec(&changed)?))?;
            *content = changed;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use cairn_ledger::ids::ChainId;

    use super::*;

    #[test]
    fn only_a_new_recovery_or_a_later_block_ends_the_loss() {
        let directory = cairn_testing::Scratch::new("highest-stored");
        let open = || HighestStored::open(&directory.0).unwrap();
        let tip = |height| Tip {
            height: Height(height),
            time_ms: 100 * height,
            ..Tip::genesis(ChainId([1; 32]))
        };
        let [lost_recovery, new_recovery] = [BlockId([1; 32]), BlockId([2; 32])];
        open().follow_recovery(lost_recovery).unwrap();
        open().raise(&tip(47)).unwrap();
        open().raise(&tip(40)).unwrap();
        open().follow_recovery(lost_recovery).unwrap();
        open().advance_to(tip(46).time_ms).unwrap();
        assert_eq!(open().height(), Height(47));
        open().follow_recovery(new_recovery).unwrap();
        assert_eq!(open().height(), Height(0));
        open().raise(&tip(47)).unwrap();
        open().advance_to(tip(48).time_ms).unwrap();
        assert_eq!(open().height(), Height(0));
    }
}
