//! The trust file: a genesis, and the recoveries and the checkpoint that the verifying person has
//! confirmed with the members. A genesis file is a trust file that names neither.

use std::fmt;

use crate::{
    Genesis, VerifyError,
    genesis::{Validators, read_validators},
    json::Field,
};

/// The version of the file's format.
const FORMAT: u16 = 1;

/// All that the verifying party trusts.
#[derive(Clone, Debug)]
pub struct Trust {
    pub(crate) genesis: Genesis,
    /// Oldest first.
    pub(crate) recoveries: Vec<BlockReference>,
    checkpoint: Option<Checkpoint>,
}

/// A trusted block, and the validators after it.
#[derive(Clone, Debug)]
struct Checkpoint {
    block: BlockReference,
    validators: Validators,
}

/// A block by its height and id. As text it is `HEIGHT:ID`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BlockReference {
    /// The height of the block.
    pub height: u64,
    /// The id of the block.
    pub block_id: [u8; 32],
}

impl fmt::Display for BlockReference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.height, hex::encode(self.block_id))
    }
}

impl From<Genesis> for Trust {
    fn from(genesis: Genesis) -> Self {
        Self { genesis, recoveries: Vec::new(), checkpoint: None }
    }
}

impl Trust {
    /// Reads a trust file or a genesis file.
    ///
    /// # Errors
    /// When a field is invalid.
    pub fn read(text: &[u8]) -> Result<Self, VerifyError> {
        // Only a trust file has a member `genesis`. Until that is found, errors call the file a genesis.
        let file = Field::read("genesis", text)?;
        if !file.has("genesis") {
            return Genesis::from_field(file).map(Self::from);
        }
        let [format, genesis, recoveries, checkpoint] =
            file.with_path("trust").members(["format", "genesis", "recoveries", "checkpoint"])?;
        if format.number::<u16>()? != FORMAT {
            return Err(format.wrong("must be 1, the format that this version reads"));
        }
        let mut trust = Self::from(Genesis::from_field(genesis)?);
        for recovery in recoveries.list()? {
            let [height, block_id] = recovery.members(["height", "block_id"])?;
            let recovery = read_block(&height, &block_id)?;
            if trust.recoveries.last().is_some_and(|last| last.height >= recovery.height) {
                return Err(height.wrong("recoveries must be in the order of the chain, each once"));
            }
            trust.recoveries.push(recovery);
        }
        if let Some(checkpoint) = checkpoint.optional() {
            let [height, block_id, validators] =
                checkpoint.members(["height", "block_id", "validators"])?;
            let block = read_block(&height, &block_id)?;
            if trust.conflicting_block(block).is_some() {
                return Err(block_id.wrong("a recovery at this height has another id"));
            }
            trust.checkpoint = Some(Checkpoint { block, validators: read_validators(validators)? });
        }
        Ok(trust)
    }

    /// The block of the checkpoint.
    pub fn checkpoint(&self) -> Option<BlockReference> {
        Some(self.checkpoint.as_ref()?.block)
    }

    /// The height of the checkpoint; 0 without one.
    pub(crate) fn checkpoint_height(&self) -> u64 {
        self.checkpoint().map_or(0, |block| block.height)
    }

    /// The validators with which a verification begins.
    pub(crate) fn validators(&self) -> &Validators {
        match &self.checkpoint {
            Some(checkpoint) => &checkpoint.validators,
            None => self.genesis.validators(),
        }
    }

    /// The block that the file names at the same height, if it is another one.
    pub(crate) fn conflicting_block(&self, block: BlockReference) -> Option<BlockReference> {
        let mut named = self.recoveries.iter().copied().chain(self.checkpoint());
        named.find(|other| other.height == block.height && *other != block)
    }

    /// Adds a hint to a failed check of signers, if the checkpoint may be its cause. `height` is that of the `file`,
    /// which is `receipt` or `digest`.
    pub(crate) fn add_checkpoint_hint(
        &self,
        error: VerifyError,
        file: &str,
        height: u64,
    ) -> VerifyError {
        let Some(BlockReference { height: from, .. }) = self.checkpoint() else { return error };
        if height <= from {
            let wanted = format!(
                "block {height} is not after the checkpoint at height {from}, whose validators have not signed it ({error}): only a trust file with an earlier checkpoint or none can verify it"
            );
            return VerifyError::field("trust.checkpoint", wanted);
        }
        let VerifyError::Field { field, wanted } = &error else { return error };
        // A server includes only the changes that lead from the genesis to the signers, unless the request names a
        // checkpoint. A receipt needs a flag for that, and commands that fetch a digest take it from the trust file.
        let how = match file {
            "receipt" => format!("with `--checkpoint {from}`"),
            _ => "with this trust file".to_owned(),
        };
        let wanted =
            format!("{wanted}; the trust file begins at height {from}, so fetch the {file} {how}");
        VerifyError::field(field, wanted)
    }
}

fn read_block(height: &Field, block_id: &Field) -> Result<BlockReference, VerifyError> {
    match height.number()? {
        0 => Err(height.wrong("must be at least 1")),
        height => Ok(BlockReference { height, block_id: block_id.bytes()? }),
    }
}
