//! Finds out which chain of certified blocks the files of a place have, without a manifest.

use std::collections::BTreeMap;

use cairn_ledger::{block, genesis::Genesis, ids::BlockId};

use super::{
    certified::CertifiedChain,
    delete::deleted_names,
    manifest::{BlocksFile, DELETED, Manifest},
    place::Place,
    reader::{content, pairs, skip_blocks, summary, unpack},
    replace::write_file,
};
use crate::{
    Error, Monitor,
    error::{Defect, FileFault, InvalidBlock},
    monitor::check_interrupt,
};

pub(super) struct Survey {
    /// Lists the files that reach furthest from the genesis. They may overlap until [`Survey::finish`].
    pub(super) manifest: Manifest,
    /// The other files.
    pub(super) left_out: Vec<LeftOut>,
}

/// A file of blocks that a manifest does not list.
#[derive(Debug)]
pub struct LeftOut {
    /// The file.
    pub file: BlocksFile,
    /// Why it is not listed.
    pub reason: Exclusion,
}

/// Why a file is left out.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the message of a variant describes it")]
pub enum Exclusion {
    #[error("has blocks after {0}")]
    After(u64),
    #[error(transparent)]
    Damaged(Defect),
    #[error("does not hold at {0}")]
    Invalid(InvalidBlock),
    #[error("follows block {0}, with which no intact file ends")]
    AfterGap(u64),
    #[error("repeats blocks of other files")]
    Repeats,
    #[error("was given up by cairn backup delete, as {DELETED} says")]
    Deleted,
}

impl Survey {
    /// Reads the files that end at `to_height` or before. Fails if two of them disagree about a block.
    pub(super) fn take(
        place: &Place,
        genesis: &Genesis,
        to_height: u64,
        monitor: &dyn Monitor,
    ) -> Result<Self, Error> {
        let names = deleted_names(place)?;
        let files = BlocksFile::found_in(place)?.into_iter();
        let (deleted, files): (Vec<_>, Vec<_>) = files.partition(|it| names.contains(&it.name));
        let mut chains = Chains::new(genesis);
        let mut left_out = Vec::new();
        for mut file in files {
            check_interrupt(monitor)?;
            let reason = if file.last > to_height {
                Some(Exclusion::After(to_height))
            } else {
                chains.add(place, &mut file)?
            };
            left_out.extend(reason.map(|reason| LeftOut { file, reason }));
        }
        let mut manifest = Manifest::new(genesis);
        if let Some((height, (chain, _))) = chains.ends.last_key_value() {
            manifest.height = *height;
            chain.record(&mut manifest);
        }
        let mut height = manifest.height;
        while let Some((_, Some(Continuation { file, after }))) = chains.ends.remove(&height) {
            height = after;
            manifest.files.push(file);
        }
        manifest.files.reverse();
        let unused = chains.ends.into_values().filter_map(|(_, last)| Some(last?.file));
        left_out.extend(unused.map(|file| LeftOut { file, reason: Exclusion::Repeats }));
        left_out
            .extend(deleted.into_iter().map(|file| LeftOut { file, reason: Exclusion::Deleted }));
        Ok(Self { manifest, left_out })
    }

    /// Writes the new blocks of each file that overlaps the one before to a file of their own.
    pub(super) fn finish(mut self, place: &Place) -> Result<Self, Error> {
        for at in 1..self.manifest.files.len() {
            let first = self.manifest.files[at - 1].last + 1;
            let file = &self.manifest.files[at];
            if file.first < first {
                let records = content(place, file)?;
                let records = skip_blocks(&records, first - file.first);
                let rest = write_file(place, &self.manifest, first, records)?;
                let file = std::mem::replace(&mut self.manifest.files[at], rest);
                self.left_out.push(LeftOut { file, reason: Exclusion::Repeats });
            }
        }
        Ok(self)
    }
}

/// A file that continues the chain after a height. It may begin earlier.
struct Continuation {
    file: BlocksFile,
    after: u64,
}

/// The files that were read so far, in the order of their first blocks.
struct Chains {
    /// The chain at each height at which a certified file ends, with that file.
    ends: BTreeMap<u64, (CertifiedChain, Option<Continuation>)>,
    /// The ids of the certified blocks, from block 1.
    ids: Vec<BlockId>,
}

impl Chains {
    fn new(genesis: &Genesis) -> Self {
        let founded = (CertifiedChain::founded(genesis.clone()), None);
        Self { ends: BTreeMap::from([(0, founded)]), ids: Vec::new() }
    }

    /// Returns why the file is left out, if it is.
    fn add(&mut self, place: &Place, file: &mut BlocksFile) -> Result<Option<Exclusion>, Error> {
        let records = match unpack(place, file) {
            Ok(records) => records,
            Err(error) => return Ok(Some(Exclusion::Damaged(error.into_damage()?.defect))),
        };
        let headers = pairs(&records).map_while(|(chain, _)| block::front(chain).ok());
        let ids: Vec<_> = headers.map(|header| header.id()).collect();
        let known = self.ids.iter().skip(usize::try_from(file.first - 1).unwrap_or(usize::MAX));
        let shared = known.len();
        if let Some(at) = known.zip(&ids).position(|(known, id)| known != id) {
            return Err(self.disagreement(place, file, file.first + at as u64));
        }
        let Some((&start, (chain, _))) = self.ends.range(file.first - 1..file.last).next() else {
            let is_repeated = file.last <= self.ids.len() as u64;
            return Ok(Some(if is_repeated {
                Exclusion::Repeats
            } else {
                Exclusion::AfterGap(file.first - 1)
            }));
        };
        let after = match chain.after(skip_blocks(&records, start + 1 - file.first)) {
            Ok(after) => after,
            Err(block) => return Ok(Some(Exclusion::Invalid(block))),
        };
        if self.ends.contains_key(&file.last) {
            return Ok(Some(Exclusion::Repeats));
        }
        self.ids.extend(ids.into_iter().skip(shared));
        file.sha256 = summary(&records).1;
        self.ends
            .insert(file.last, (after, Some(Continuation { file: file.clone(), after: start })));
        Ok(None)
    }

    fn disagreement(&self, place: &Place, file: &BlocksFile, height: u64) -> Error {
        let files =
            self.ends.range(height..).filter_map(|(_, (_, last))| Some(&last.as_ref()?.file));
        let others = files.filter(|it| it.first <= height).map(|it| it.name.clone()).collect();
        place.fail(&file.name, FileFault::OtherBranch { height, others })
    }
}
