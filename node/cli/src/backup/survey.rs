//! Finds out which chain of certified blocks the files of a place have, without a manifest.

use std::collections::BTreeMap;

use cairn_ledger::{block, genesis::Genesis, ids::BlockId};

use super::{
    certified::CertifiedChain,
    delete::deleted_names,
    manifest::{BlocksFile, DELETED, Manifest},
    place::Place,
    reader::{pairs, summary, unpack},
};
use crate::interrupt::Interrupt;
use cairn_base::exit::Failure;

pub(super) struct Survey {
    /// Lists the files that reach furthest from the genesis.
    pub(super) manifest: Manifest,
    /// The other files, each with a predicate that says why.
    pub(super) left_out: Vec<(BlocksFile, String)>,
    /// Files that a deletion has given up, and that still are there.
    pub(super) deleted: Vec<BlocksFile>,
}

impl Survey {
    /// Reads the files that end at `to_height` or before. Fails if two of them disagree about a block.
    pub(super) fn take(
        place: &Place,
        genesis: &Genesis,
        to_height: u64,
        interrupt: &Interrupt,
    ) -> Result<Self, Failure> {
        let names = deleted_names(place)?;
        let files = BlocksFile::found_in(place)?.into_iter();
        let (deleted, files): (Vec<_>, Vec<_>) = files.partition(|it| names.contains(&it.name));
        let mut chains = Chains::new(genesis);
        let mut left_out = Vec::new();
        for mut file in files {
            interrupt.check()?;
            let why = if file.last > to_height {
                Some(format!("has blocks after {to_height}"))
            } else {
                chains.add(place, &mut file)?
            };
            left_out.extend(why.map(|why| (file, why)));
        }
        let mut manifest = Manifest::new(genesis);
        if let Some((height, (chain, _))) = chains.ends.last_key_value() {
            manifest.height = *height;
            chain.record(&mut manifest);
        }
        let mut height = manifest.height;
        while let Some((_, Some(file))) = chains.ends.remove(&height) {
            height = file.first - 1;
            manifest.files.push(file);
        }
        manifest.files.reverse();
        let unused = chains.ends.into_values().filter_map(|(_, file)| file);
        left_out.extend(unused.map(|file| (file, REPEATS.to_owned())));
        Ok(Self { manifest, left_out, deleted })
    }

    /// A line for each file that the manifest does not list.
    pub(super) fn unlisted(&self) -> Vec<String> {
        let left_out = self.left_out.iter().map(|(file, why)| format!("{} {why}", file.name));
        let deleted = self.deleted.iter().map(|file| {
            format!("{} was given up by cairn backup delete, as {DELETED} says", file.name)
        });
        left_out.chain(deleted).collect()
    }
}

const REPEATS: &str = "repeats blocks of other files";

/// The files that were read so far, in the order of their first blocks.
struct Chains {
    /// The chain at each height at which a certified file ends, with that file.
    ends: BTreeMap<u64, (CertifiedChain, Option<BlocksFile>)>,
    /// The ids of the certified blocks, from block 1.
    ids: Vec<BlockId>,
}

impl Chains {
    fn new(genesis: &Genesis) -> Self {
        let founded = (CertifiedChain::founded(genesis.clone()), None);
        Self { ends: BTreeMap::from([(0, founded)]), ids: Vec::new() }
    }

    /// Returns why the file is left out, if it is.
    fn add(&mut self, place: &Place, file: &mut BlocksFile) -> Result<Option<String>, Failure> {
        let records = match unpack(place, file) {
            Ok(records) => records,
            Err(error) => return Ok(Some(error.into_damage()?.why)),
        };
        let headers = pairs(&records).map_while(|(chain, _)| block::front(chain).ok());
        let ids: Vec<_> = headers.map(|header| header.id()).collect();
        let known = self.ids.iter().skip(usize::try_from(file.first - 1).unwrap_or(usize::MAX));
        let shared = known.len();
        if let Some(at) = known.zip(&ids).position(|(known, id)| known != id) {
            return Err(self.disagreement(place, file, file.first + at as u64));
        }
        let after = self.ends.get(&(file.first - 1)).map(|(chain, _)| chain.after(&records));
        let after = match after.transpose() {
            Ok(after) => after,
            Err(why) => return Ok(Some(format!("does not hold at {why}"))),
        };
        let Some(after) = after else {
            return Ok(Some(format!(
                "follows block {}, with which no intact file ends",
                file.first - 1
            )));
        };
        if self.ends.contains_key(&file.last) {
            return Ok(Some(REPEATS.to_owned()));
        }
        self.ids.extend(ids.into_iter().skip(shared));
        file.sha256 = summary(&records).1;
        self.ends.insert(file.last, (after, Some(file.clone())));
        Ok(None)
    }

    fn disagreement(&self, place: &Place, file: &BlocksFile, height: u64) -> Failure {
        let files = self.ends.range(height..).filter_map(|(_, (_, file))| file.as_ref());
        let others = files.filter(|it| it.first <= height).map(|it| &*it.name);
        let others = others.collect::<Vec<_>>().join(", ");
        let why = format!("has another block {height} than {others}, so they are of two branches");
        place.fail(&file.name, &why).advise(&format!(
            "move the files of the abandoned branch away, and run cairn backup rebuild {place}"
        ))
    }
}
