//! Applies the erasures in a backup to its files, and checks their marks.
//!
//! The backup finds erasures and copies in its own blocks, so a validator can neither hide nor invent one. It reads the
//! blocks after its [index](super::id_index), and of the earlier files only those that the index names.
//! `erased_to` in the manifest moves last: after a stop the next backup repeats the work.

use std::collections::{BTreeSet, HashSet};

use cairn_ledger::{
    block::Block,
    erasure::{Erasable, ErasureSet},
    ids::TransactionId,
};

use super::{
    Notice,
    certified::CertifiedChain,
    create::Writer,
    damage::damaged,
    id_index::{IdIndex, IndexWriter},
    manifest::BlocksFile,
    reader::{content, pairs},
};
use crate::{
    Error,
    error::{Defect, InvalidBlock, ValidatorFault},
    trusted::Erasures,
};

/// The most files that one run indexes before the backup has an erasure.
const INDEXED_FILES_MAX: usize = 32;

/// The erasures that a run needs.
#[derive(Default)]
struct NeededErasures {
    erasures: Erasures,
    /// The indexed blocks whose erasures it has.
    loaded: BTreeSet<u64>,
}

impl Writer<'_, '_> {
    /// Brings `erased_to` to the last block. All files must be certified.
    pub(super) fn erase(&mut self) -> Result<(), Error> {
        let index = self.manifest.index();
        let is_done = !self.manifest.has_pending_erasures() && index.height == self.manifest.height;
        if self.manifest.erased_to.is_none() || is_done {
            return Ok(());
        }
        let mut needed = NeededErasures::default();
        for file in self.manifest.files_after(index.height) {
            self.check_interrupt()?;
            self.blocks_of(file)?.iter().for_each(|it| needed.erasures.note(it));
        }
        let targets = needed.erasures.set.all().iter().flat_map(|it| &it.erasure.targets);
        let holders = index.transactions.find(self.place, targets.map(|it| it.transaction))?;
        let mut extended = IndexWriter::new(self.place, index.clone(), self.sizes.index_entries);
        let mut committed = HashSet::new();
        let mut written = 0;
        let mut false_mark = None;
        for (at, file) in self.manifest.files.clone().iter().enumerate() {
            self.check_interrupt()?;
            let is_new = file.last > index.height;
            if !is_new && holders.range(file.first..=file.last).next().is_none() {
                continue;
            }
            let mut blocks = self.blocks_of(file)?;
            let mut is_changed = false;
            if is_new {
                self.load_earlier(&index, &blocks, &mut needed)?;
                if self.mend_marks(file, &mut blocks, &needed.erasures) {
                    self.load_earlier(&index, &blocks, &mut needed)?;
                    is_changed = true;
                }
                let mut marks = blocks.iter().flat_map(|it| needed.erasures.false_marks(it));
                false_mark = false_mark.or_else(|| marks.next());
            }
            for block in &mut blocks {
                if needed.erasures.set.apply(block) {
                    self.manifest.supersede_copies(block.header.height.0..=block.header.height.0);
                    is_changed = true;
                }
            }
            if is_changed {
                self.replace(at, &self.encode(&blocks))?;
                written += 1;
            }
            committed.extend(blocks.iter().flat_map(erased_commits));
            if is_new {
                extended.add(&blocks, &committed)?;
            }
        }
        if written > 0 {
            self.place.notify(Notice::Erased(written));
        }
        if let Some(mark) = false_mark {
            return Err(ValidatorFault::Mark(mark).into());
        }
        let extended = extended.finish()?;
        self.manifest.erased_to = Some(self.manifest.height);
        self.save_index(extended)
    }

    /// Applies erasures to the intact files of a backup with gaps. Without the index it reads all files twice, so it does
    /// that only after a new erasure or a repair.
    pub(super) fn erase_beside_gaps(&mut self) -> Result<(), Error> {
        if !self.manifest.has_erasures_past_gap {
            return Ok(());
        }
        let erasures = self.proven_erasures()?;
        let mut written = 0;
        for (at, file) in self.manifest.files.clone().iter().enumerate() {
            let mut blocks = self.intact_blocks(file)?;
            if blocks.iter_mut().fold(false, |is_changed, it| erasures.apply(it) | is_changed) {
                self.manifest.supersede_copies(file.first..=file.last);
                self.replace(at, &self.encode(&blocks))?;
                written += 1;
            }
        }
        if written > 0 {
            self.place.notify(Notice::Erased(written));
        }
        self.manifest.has_erasures_past_gap = false;
        self.save()
    }

    /// The erasures in the intact files. One that was added past a gap needs the certificate of the last validators that
    /// are known, because a single validator could have made it up. So it waits if a lost block has changed them.
    fn proven_erasures(&self) -> Result<ErasureSet, Error> {
        let mut chain = CertifiedChain::founded(self.upstream.genesis.clone());
        let mut proven = ErasureSet::default();
        for file in &self.manifest.files {
            for block in self.intact_blocks(file)? {
                let erasures = block.erasures();
                let needs_proof = self.manifest.is_unchecked(file) && !erasures.is_empty();
                let is_certified = (needs_proof || block.header.changes_federation())
                    && chain.take_later(&block).is_ok();
                if is_certified || !needs_proof {
                    proven.add(erasures);
                }
            }
        }
        Ok(proven)
    }

    /// The blocks of a listed file; none if it is damaged.
    fn intact_blocks(&self, file: &BlocksFile) -> Result<Vec<Block>, Error> {
        self.check_interrupt()?;
        self.blocks_of(file).or_else(|error| error.into_damage().map(|_| Vec::new()))
    }

    /// Indexes merged files, so that the first erasure need not read them all. After it, [`Self::erase`] indexes.
    ///
    /// The index ends before a file that cannot be read, where the next run tries again.
    pub(super) fn index_merged(&mut self) -> Result<(), Error> {
        let index = self.manifest.index();
        if self.manifest.erased_to.is_some() || index.height >= self.manifest.merged_to {
            return Ok(());
        }
        let indexed = index.height;
        let files = self.manifest.files_after(indexed).iter().take(INDEXED_FILES_MAX);
        let mut extended = IndexWriter::new(self.place, index, self.sizes.index_entries);
        for file in files.filter(|it| it.last <= self.manifest.merged_to) {
            self.check_interrupt()?;
            let Some(blocks) = self.unless_unreadable(self.blocks_of(file))? else { break };
            extended.add(&blocks, &HashSet::new())?;
        }
        let extended = extended.finish()?;
        if extended.height == indexed { Ok(()) } else { self.save_index(extended) }
    }

    /// Adds the indexed erasures that name a transaction of new blocks, or that their marks name. An erasure also
    /// covers the copies that come after it.
    fn load_earlier(
        &self,
        index: &IdIndex,
        blocks: &[Block],
        needed: &mut NeededErasures,
    ) -> Result<(), Error> {
        let mut heights = index.erasures_of(self.place, blocks)?;
        heights.extend(blocks.iter().flat_map(Block::marks).map(|(_, mark)| mark.height.0));
        heights.retain(|it| *it <= index.height && needed.loaded.insert(*it));
        self.load_erasures(&heights, &mut needed.erasures)
    }

    /// Adds the erasures of the blocks at these heights.
    pub(super) fn load_erasures(
        &self,
        heights: &BTreeSet<u64>,
        erasures: &mut Erasures,
    ) -> Result<(), Error> {
        let is_needed = |it: &&BlocksFile| heights.range(it.first..=it.last).next().is_some();
        for file in self.manifest.files.iter().filter(is_needed) {
            for block in self.blocks_of(file)? {
                if heights.contains(&block.header.height.0) {
                    erasures.set.add(block.erasures());
                }
            }
        }
        Ok(())
    }

    fn save_index(&mut self, index: IdIndex) -> Result<(), Error> {
        // The listing comes first, so it has no file of a backup that continues the new manifest.
        let unused = index.unused_files(self.place);
        self.manifest.index = Some(index);
        self.save()?;
        // Ignore errors: a leftover file has no data of a transaction, and only wastes space.
        let _ = unused.iter().try_for_each(|name| self.place.remove(name));
        Ok(())
    }

    /// Takes any validator's body of each block with a false mark, if that has none. Returns whether it took one.
    fn mend_marks(&self, file: &BlocksFile, blocks: &mut [Block], erasures: &Erasures) -> bool {
        let is_sound = |block: &Block| erasures.false_marks(block).next().is_none();
        let mut copies = self.upstream.copies_of(file);
        let mut is_mended = false;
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

    /// The blocks of a listed file.
    pub(super) fn blocks_of(&self, file: &BlocksFile) -> Result<Vec<Block>, Error> {
        self.decode(file, &content(self.place, file)?)
    }

    pub(super) fn decode(&self, file: &BlocksFile, records: &[u8]) -> Result<Vec<Block>, Error> {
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

/// The committed transactions of a block that have a mark.
fn erased_commits(block: &Block) -> impl Iterator<Item = TransactionId> {
    block.marks().filter_map(|(index, _)| match Erasable::at(block, index) {
        Ok(Erasable::Committed { id, .. }) => Some(id),
        Ok(Erasable::Refused { .. }) | Err(_) => None,
    })
}
