//! Keeps the last tip that the store had before TiKV lost blocks, in a file on the volume. TiKV has a copy for a volume
//! that resumes.
//!
//! A start after the loss moves the pinned tip back, and a validator with a new consensus key has no journal that knows
//! the height. So only this record keeps a recovery from abandoning the lost blocks unnoticed.
//!
//! The record counts while the store's tip may be an ancestor of the lost tip. Two things prove that it is none:
//!
//! * It is not older than the lost tip, because each block is later than its parent.
//! * The chain has registered a key that this volume never used: see [`crate::Maintenance::abandon_lost_blocks`].
//!
//! A recovery alone proves nothing, because it may be among the lost blocks.

use std::{
    fs,
    io::{ErrorKind, Write},
    path::{Path, PathBuf},
};

use cairn_ledger::{block::Tip, ids::Height};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::{authenticated::AuthenticatedKeys, families::HIGHEST};
use crate::{
    StoreError,
    files::{corrupt, io_error, replace},
};

pub(super) const FILE: &str = "tikv.highest";

#[derive(Clone, Copy, Serialize, Deserialize)]
struct LostTip {
    height: Height,
    time_ms: u64,
}

/// The open file. Each change is durable when its call returns.
pub(super) struct HighestStored {
    path: PathBuf,
    lost: Mutex<Option<LostTip>>,
}

impl HighestStored {
    pub(super) fn open(directory: &Path) -> Result<Self, StoreError> {
        let path = directory.join(FILE);
        let lost = match fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            read => {
                let bytes = read.map_err(io_error("reading", &path))?;
                serde_json::from_slice(&bytes).map_err(|error| {
                    let what = format!("{error}; remove this file, which only records how many blocks TiKV has lost");
                    corrupt(&path, 0, what)
                })?
            }
        };
        Ok(Self { path, lost: Mutex::new(lost) })
    }

    /// Gives a volume that resumes the record of the lost volume.
    pub(super) fn restore(tikv: &AuthenticatedKeys, directory: &Path) -> Result<(), StoreError> {
        let Some(copy) = tikv.get_one_authentic(HIGHEST)? else { return Ok(()) };
        replace(&directory.join(FILE), |file| file.write_all(&copy))
    }

    /// The height of the lost tip if the record counts, and else 0. It is above `tip` even if TiKV has gone back to a
    /// longer branch that was abandoned.
    pub(super) fn height_above(&self, tip: &Tip) -> Height {
        self.later_than(tip).map_or(Height(0), |lost| lost.height.max(tip.height.next()))
    }

    /// Records a tip that the store had, if it is later than `kept`. Call it before the last evidence of that tip is
    /// overwritten.
    pub(super) fn raise(&self, lost: &Tip, kept: &Tip) -> Result<(), StoreError> {
        if lost.time_ms > self.later_than(kept).map_or(kept.time_ms, |it| it.time_ms) {
            self.write(Some(LostTip { height: lost.height, time_ms: lost.time_ms }))?;
        }
        Ok(())
    }

    /// Writes the copy in TiKV, if the record counts.
    pub(super) fn copy_to(&self, tikv: &AuthenticatedKeys, tip: &Tip) -> Result<(), StoreError> {
        let Some(lost) = self.later_than(tip) else { return Ok(()) };
        let copy = serde_json::to_vec(&lost).expect("plain fields serialise");
        tikv.put_each(vec![(HIGHEST.to_vec(), copy)])
    }

    /// Removes the record and its copy, if it counts.
    pub(super) fn abandon(&self, tikv: &AuthenticatedKeys, tip: &Tip) -> Result<(), StoreError> {
        if self.later_than(tip).is_some() {
            tikv.remove_each(vec![HIGHEST.to_vec()])?;
            self.write(None)?;
        }
        Ok(())
    }

    fn later_than(&self, tip: &Tip) -> Option<LostTip> {
        self.lost.lock().filter(|lost| lost.time_ms > tip.time_ms)
    }

    fn write(&self, lost: Option<LostTip>) -> Result<(), StoreError> {
        replace(&self.path, |file| file.write_all(&serde_json::to_vec(&lost)?))?;
        *self.lost.lock() = lost;
        Ok(())
    }
}
