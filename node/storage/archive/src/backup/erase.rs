//! Applies the erasures in a backup to its files, and checks their marks.
//!
//! The backup finds erasures and copies in its own blocks, so a validator can neither hide nor invent one.
//! `erased_to` in the manifest moves last: after a stop the next backup repeats the work.

use std::collections::HashSet;

use cairn_ledger::block::Block;

use super::{
    Notice,
    certified::CertifiedChain,
    create::Writer,
    damage::damaged,
    erasure_cache::{self as cache, IdPrefix, prefix},
    manifest::{BLOCKS, BlocksFile},
    reader::{content, pairs, summary, unpack},
};
use crate::{
    Error,
    error::{Defect, InvalidBlock, ValidatorFault},
    trusted::Erasures,
};

impl Writer<'_, '_> {
    /// Brings `erased_to` to the last block. All files must be certified.
    pub(super) fn erase(&mut self) -> Result<(), Error> {
        if !self.manifest.has_pending_erasures() {
            // A copy of an older state may have put replaced files back.
            if let Some((_, erasures)) = cache::read_erasures(self.place, &self.manifest) {
                self.supersede_leftovers(&erasures)?;
                self.save()?;
            }
            return Ok(());
        }
        let place = self.place;
        let (done, mut erasures) = cache::read_erasures(place, &self.manifest).unwrap_or_default();
        let applied = erasures.set.all().len();
        for file in self.manifest.files.iter().filter(|it| it.last > done) {
            self.check_interrupt()?;
            self.decode(file, &content(place, file)?)?.iter().for_each(|it| erasures.note(it));
        }
        let targets = erasures.set.all()[applied..].iter().flat_map(|it| &it.erasure.targets);
        let targets: HashSet<IdPrefix> = targets.map(|it| prefix(it.transaction)).collect();
        let (mut written, mut false_mark) = (0, None);
        for (at, file) in self.manifest.files.clone().iter().enumerate() {
            self.check_interrupt()?;
            if file.last <= done && !cache::may_have(place, file, &targets) {
                continue;
            }
            let mut blocks = self.decode(file, &content(place, file)?)?;
            let is_mended = self.mend_marks(file, &mut blocks, &erasures);
            false_mark =
                false_mark.or_else(|| blocks.iter().find_map(|it| erasures.false_marks(it).next()));
            if apply(&erasures, &mut blocks) || is_mended {
                self.replace(at, &self.encode(&blocks))?;
                written += 1;
            }
            cache::write_ids(place, &self.manifest.files[at], &blocks)?;
        }
        if written > 0 {
            place.notify(Notice::Erased(written));
        }
        self.supersede_leftovers(&erasures)?;
        if let Some(mark) = false_mark {
            return Err(ValidatorFault::Mark(mark).into());
        }
        self.manifest.erasures = Some(cache::write_erasures(place, &erasures)?);
        self.manifest.erased_to = Some(self.manifest.height);
        self.save()?;
        cache::remove_unused(place, &self.manifest);
        Ok(())
    }

    /// Takes any validator's body of each block with a false mark, if that has none. Returns whether it took one.
    fn mend_marks(&self, file: &BlocksFile, blocks: &mut [Block], erasures: &Erasures) -> bool {
        let is_sound = |block: &Block| erasures.false_marks(block).next().is_none();
        let (mut copies, mut is_mended) = (self.upstream.copies_of(file), false);
        // The caller reports the marks that are left.
        while !blocks.iter().all(is_sound)
            && let Some(records) = copies.next()
        {
            let fetched = self.decode(file, &records).unwrap_or_default();
            for (own, other) in blocks.iter_mut().zip(fetched) {
                if !is_sound(own) && is_sound(&other) && own.header == other.header {
                    (own.body, is_mended) = (other.body, true);
                }
            }
        }
        is_mended
    }

    /// Gives up the drafts and unlisted files of stopped commands that may have erased data. A command that still
    /// writes one of them cannot list it afterwards, because the manifest has changed.
    fn supersede_leftovers(&mut self, erasures: &Erasures) -> Result<(), Error> {
        let place = self.place;
        // Credentials that may not list suffice for a backup.
        let mut names = place.list(BLOCKS).unwrap_or_default();
        names.retain(|it, _| {
            self.manifest.is_leftover(it) && !self.manifest.superseded.contains_key(it)
        });
        let mut found: Vec<_> =
            names.keys().filter(|it| it.rsplit('.').next() == Some("part")).cloned().collect();
        let files = if names.is_empty() { Vec::new() } else { BlocksFile::found_in(place)? };
        for file in files.into_iter().filter(|it| names.contains_key(&it.name)) {
            let records = unpack(place, &file);
            // Commands that run at once each write a replacement.
            let listed = self.manifest.file_with(file.first).map(|it| &it.sha256);
            let is_duplicate = records.as_ref().is_ok_and(|it| Some(&summary(it).1) == listed);
            let has_data = match records.and_then(|it| self.decode(&file, &it)) {
                Ok(mut blocks) => apply(erasures, &mut blocks),
                Err(error) => error.into_damage().map(|_| true)?,
            };
            if has_data && file.last > self.manifest.height {
                place.notify(Notice::ErasedDataUnlisted(&file.name));
            } else if has_data || is_duplicate {
                found.push(file.name);
            }
        }
        for name in found {
            let version = place.version(&name)?;
            self.manifest.supersede(name, version);
        }
        Ok(())
    }

    fn decode(&self, file: &BlocksFile, records: &[u8]) -> Result<Vec<Block>, Error> {
        let chain = CertifiedChain::founded(self.upstream.genesis.clone());
        let decode =
            |(height, pair)| chain.decode(pair).map_err(|fault| InvalidBlock { height, fault });
        let blocks: Result<_, _> = (file.first..).zip(pairs(records)).map(decode).collect();
        blocks.map_err(|block| damaged(self.place, file, Defect::Block(block)))
    }

    fn encode(&self, blocks: &[Block]) -> Vec<u8> {
        let mut records = cairn_ledger::encoding::Writer::default();
        for block in blocks {
            let (chain, certificate) = block.encode_apart(self.upstream.genesis.validators().len());
            records.bytes(&chain).bytes(&certificate);
        }
        records.finish()
    }
}

/// Returns whether a block has changed.
fn apply(erasures: &Erasures, blocks: &mut [Block]) -> bool {
    blocks.iter_mut().fold(false, |is_changed, block| erasures.set.apply(block) | is_changed)
}
