//! Removes the files that the manifest does not list: replaced ones, drafts, and copies that were put in by hand.
//!
//! A file is first given up in the manifest. A command that still writes it cannot list it afterwards, because the
//! manifest has changed.

use std::collections::BTreeMap;

use cairn_base::clock;
use cairn_ledger::block::Block;

use super::{
    Notice,
    create::Writer,
    manifest::{BLOCKS, BlocksFile, GivenUp},
    place::Place,
    reader::unpack,
};
use crate::{Error, trusted::Erasures};

/// A run stops asking about removed files once the bucket has kept so many. A later run asks about others.
const KEPT_MAX: usize = 8;

/// What an unlisted file has.
enum Leftover {
    /// Only blocks that listed files have.
    Redundant,
    /// Perhaps erased data.
    Superseded,
    /// Blocks that may be needed.
    Kept,
}

impl Writer<'_, '_> {
    /// Gives up the unlisted files that repeat listed ones, or may have erased data. All erasures must be applied.
    pub(super) fn give_up_leftovers(&mut self) -> Result<(), Error> {
        // Credentials that may not list suffice for a backup.
        for (name, bytes) in self.place.list(BLOCKS).unwrap_or_default() {
            if !self.manifest.is_leftover(&name) || self.manifest.has_given_up(&name) {
                continue;
            }
            self.check_interrupt()?;
            let leftover = match BlocksFile::named(&name, bytes) {
                Some(file) if self.manifest.erased_to.is_some() => self.examine(&file)?,
                // Without an erasure, the file only wastes space.
                Some(file) => {
                    self.unless_unreadable(self.examine(&file))?.unwrap_or(Leftover::Kept)
                }
                None if name.ends_with(".part") => self.unreadable(),
                None => Leftover::Kept,
            };
            let place = self.place;
            match leftover {
                Leftover::Redundant => self.manifest.retire(&name, place.version(&name)?),
                Leftover::Superseded => self.manifest.supersede(&name, place.version(&name)?),
                Leftover::Kept => {}
            }
        }
        self.save()
    }

    /// Removes the files that were given up. Those that the place keeps stay in the manifest, for the next backup.
    pub(super) fn remove_given_up(&mut self) -> Result<(), Error> {
        let place = self.place;
        if self.manifest.superseded.is_empty() && self.manifest.redundant.is_empty() {
            return Ok(());
        }
        let listing = place.list(BLOCKS).ok();
        let removal = Removal { place, listing: listing.as_ref() };
        if let Some(error) = removal.run(&mut self.manifest.superseded, usize::MAX) {
            place.notify(Notice::ErasedDataLocked(&error));
        }
        if let Some(error) = removal.run(&mut self.manifest.redundant, KEPT_MAX) {
            place.notify(Notice::MergedFileLocked(&error));
        }
        self.save()
    }

    fn examine(&self, file: &BlocksFile) -> Result<Leftover, Error> {
        let has_erasures = self.manifest.erased_to.is_some();
        let is_later = file.last > self.manifest.height;
        if is_later && !has_erasures {
            return Ok(Leftover::Kept);
        }
        let mut blocks = match unpack(self.place, file).and_then(|it| self.decode(file, &it)) {
            Ok(blocks) => blocks,
            Err(error) => return error.into_damage().map(|_| self.unreadable()),
        };
        if !is_later && let Some(leftover) = self.compare(file, &blocks)? {
            return Ok(leftover);
        }
        let ids = blocks.iter().flat_map(Block::unerased).map(|(_, id)| id);
        let mut erasures = Erasures::default();
        self.load_erasures(&self.manifest.index().targets.find(self.place, ids)?, &mut erasures)?;
        let has_data = blocks.iter_mut().any(|it| erasures.set.apply(it));
        if !has_data && !is_later {
            self.place.notify(Notice::OtherBranchKept(&file.name));
        }
        if has_data && is_later {
            self.place.notify(Notice::ErasedDataUnlisted(&file.name));
        }
        Ok(if has_data && !is_later { Leftover::Superseded } else { Leftover::Kept })
    }

    /// Reads the listed files with the same heights, so a copy goes only if they are intact. `None` for another branch.
    fn compare(&self, file: &BlocksFile, blocks: &[Block]) -> Result<Option<Leftover>, Error> {
        let files = self.manifest.files_after(file.first - 1).iter();
        let mut leftover = Leftover::Redundant;
        let mut copies = blocks.iter();
        for listed in files.take_while(|it| it.first <= file.last) {
            let own = self.blocks_of(listed)?;
            let shared = own.iter().skip_while(|it| it.header.height.0 < file.first);
            for (own, copy) in shared.zip(&mut copies) {
                if own.header != copy.header {
                    return Ok(None);
                }
                if own.body != copy.body && own.marks().next().is_some() {
                    leftover = Leftover::Superseded;
                }
            }
        }
        Ok(Some(leftover))
    }

    fn unreadable(&self) -> Leftover {
        if self.manifest.erased_to.is_some() { Leftover::Superseded } else { Leftover::Kept }
    }
}

struct Removal<'a> {
    place: &'a Place,
    /// The files of blocks, if the credentials may list.
    listing: Option<&'a BTreeMap<String, u64>>,
}

impl Removal<'_> {
    /// Removes the files until so many removals have failed, and forgets those that are gone. Returns the last error.
    fn run(&self, files: &mut GivenUp, refusals_max: usize) -> Option<Error> {
        let mut refusals = Vec::new();
        let mut removed = Vec::new();
        for name in files.keys() {
            match self.remove(name) {
                Ok(()) => removed.push(name.clone()),
                Err(error) => refusals.push(error),
            }
            if refusals.len() >= refusals_max {
                break;
            }
        }
        let start = usize::from_le_bytes(clock::random()).checked_rem(removed.len());
        removed.rotate_left(start.unwrap_or(0));
        let mut kept = 0;
        for name in removed {
            let may_stay =
                |version: &String| kept >= KEPT_MAX || self.place.may_keep(&name, version);
            if files[&name].as_ref().is_some_and(may_stay) {
                kept += 1;
            } else {
                files.remove(&name);
            }
        }
        refusals.pop()
    }

    fn remove(&self, name: &str) -> Result<(), Error> {
        let exists = match self.listing {
            Some(listing) => listing.contains_key(name),
            None => self.place.size(name)?.is_some(),
        };
        // Each removal would add a delete marker to a bucket with versions.
        if exists { self.place.remove(name) } else { Ok(()) }
    }
}
