//! The directory `federation/`: for each step a copy of its block in `HEIGHT`, and the checkpoint before
//! it in `HEIGHT.elections`. All of it can be computed from the blocks.

use std::{
    collections::BTreeSet,
    fs,
    io::Write,
    path::{Path, PathBuf},
    sync::Arc,
};

use cairn_ledger::{block::Block, encoding::Reader, ids::Height};
use cairn_store::{StoreError, paged::ResumePoint, replace};
use sha2::{Digest, Sha256};

use super::steps::{Checkpoint, Step};

/// The name of the directory in a data directory.
pub(super) const COPIES: &str = "federation";

/// The end of the file name of a checkpoint.
const CHECKPOINT: &str = ".elections";

#[derive(Clone, Debug)]
pub(super) struct Copies {
    directory: PathBuf,
    founders: usize,
}

impl Copies {
    pub(super) fn of(data: &Path, founders: usize) -> Self {
        Self { directory: data.join(COPIES), founders }
    }

    pub(super) fn block(&self, height: Height) -> Option<Arc<Block>> {
        let bytes = fs::read(self.directory.join(height.to_string())).ok()?;
        let block = Block::decode(&bytes, self.founders).ok()?;
        (block.header.height == height).then(|| Arc::new(block))
    }

    /// The heights of all copies of blocks.
    pub(crate) fn heights(&self) -> Vec<Height> {
        self.names().filter_map(|name| name.parse().ok()).map(Height).collect()
    }

    /// The file has the SHA-256 of the rest, the base, and the elections.
    pub(super) fn checkpoint(&self, height: Height) -> Option<Checkpoint> {
        let bytes = fs::read(self.directory.join(checkpoint_name(height))).ok()?;
        let (hash, content) = bytes.split_first_chunk::<32>()?;
        let mut reader = Reader::new("checkpoint of elections", content);
        let base = Height(reader.u64().ok()?);
        let is_valid = Sha256::digest(content)[..] == hash[..] && base < height;
        is_valid.then(|| Checkpoint { height, base, elections: reader.rest().to_vec() })
    }

    /// Returns false if writing fails.
    pub(crate) fn write_block(&self, block: &Block) -> bool {
        self.write(&block.header.height.to_string(), &block.encode(self.founders))
    }

    /// Returns false if writing fails.
    pub(crate) fn write_checkpoint(&self, checkpoint: &Checkpoint) -> bool {
        let content = [&checkpoint.base.0.to_be_bytes()[..], &checkpoint.elections].concat();
        let bytes = [&Sha256::digest(&content)[..], &content].concat();
        self.write(&checkpoint_name(checkpoint.height), &bytes)
    }

    /// Replaces a copy that exists.
    pub(crate) fn replace_block(&self, block: &Block) -> Result<(), StoreError> {
        let path = self.directory.join(block.header.height.to_string());
        replace(&path, |file| file.write_all(&block.encode(self.founders)))
    }

    /// Ignores errors: a leftover file only wastes space.
    pub(crate) fn remove(&self, step: &Step) {
        names_of(step).for_each(|name| drop(fs::remove_file(self.directory.join(name))));
    }

    /// Removes all copies and checkpoints but those of these steps, and the checkpoint at `changed`. With
    /// `all_blocks`, every copy of a block up to `changed` stays.
    pub(crate) fn retain(&self, steps: &[Step], changed: Height, all_blocks: bool) {
        let wanted = steps.iter().flat_map(names_of).chain([checkpoint_name(changed)]);
        let blocks = self.heights().into_iter().filter(|it| all_blocks && *it <= changed);
        let wanted: BTreeSet<_> = wanted.chain(blocks.map(|it| it.to_string())).collect();
        // A crash can leave a part of a block in `HEIGHT.new`.
        let is_ours = |name: &String| {
            name.trim_end_matches(CHECKPOINT).trim_end_matches(".new").parse::<u64>().is_ok()
        };
        for name in self.names().filter(|name| is_ours(name) && !wanted.contains(name)) {
            let _ = fs::remove_file(self.directory.join(name));
        }
    }

    pub(super) fn add_to_resume_point(&self, point: &mut ResumePoint) -> Result<(), StoreError> {
        point.add_directory(&self.directory, |_| true)
    }

    fn names(&self) -> impl Iterator<Item = String> {
        let files = fs::read_dir(&self.directory).into_iter().flatten().flatten();
        files.filter_map(|file| file.file_name().into_string().ok())
    }

    fn write(&self, name: &str, bytes: &[u8]) -> bool {
        let path = self.directory.join(name);
        let kept = fs::create_dir_all(&self.directory).is_ok()
            && replace(&path, |file| file.write_all(bytes)).is_ok();
        if !kept {
            tracing::warn!(target: "cairn_node::node", path = %path.display(), "no copy of a block that changed the federation was kept");
        }
        kept
    }
}

fn checkpoint_name(height: Height) -> String {
    format!("{height}{CHECKPOINT}")
}

fn names_of(step: &Step) -> impl Iterator<Item = String> {
    let checkpoint = step.before.as_ref().map(|it| checkpoint_name(it.height));
    checkpoint.into_iter().chain([step.height.to_string()])
}
