//! The trust file: the genesis of a chain, and the recoveries and the checkpoint that a person has
//! confirmed with its members.
//!
//! Signatures alone cannot tell the chain from a forgery by member keys, or by consensus keys of long
//! ago. The recoveries guard against the first, and the checkpoint against the second. A genesis file
//! counts as a trust file without recoveries and without a checkpoint.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use sha2::{Digest, Sha256};

use crate::{
    block::{BlockReference, Header},
    encoding::Writer,
    genesis::{Genesis, Validator},
    ids::{BlockId, Hash, Height},
    validator_set::ValidatorSet,
};

/// Domain tag of the fingerprint.
const TAG: &[u8] = b"cairn/trust/1";

/// The version of the file's format.
const FORMAT: u16 = 1;

/// The content of a trust file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Trust {
    genesis: Arc<Genesis>,
    /// Oldest first, at most one for a height.
    recoveries: Vec<BlockReference>,
    checkpoint: Option<Checkpoint>,
}

/// A block of the chain, and the validators after it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// The height and the id of the block.
    pub block: BlockReference,
    /// The validators that vote on the next block.
    pub validators: Arc<ValidatorSet>,
}

/// Why a trust file is invalid, or a chain is not the trusted one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TrustError {
    /// The text is neither a trust file nor a genesis.
    #[error("{0}")]
    Invalid(String),
    /// The trust file has another block at this height.
    #[error("block {} is {found}, and the trust file names {}", trusted.height, trusted.block_id)]
    OtherBlock {
        /// The block in the trust file.
        trusted: BlockReference,
        /// The id of the other block.
        found: BlockId,
    },
    /// The checkpoint has other validators.
    #[error("the validators after block {0} are not those of the checkpoint in the trust file")]
    OtherValidators(Height),
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct TrustFile<G> {
    format: u16,
    genesis: G,
    recoveries: Vec<BlockReference>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    checkpoint: Option<CheckpointField>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct CheckpointField {
    height: Height,
    block_id: BlockId,
    validators: Vec<Validator>,
}

impl Trust {
    /// Trusts a genesis and nothing else.
    pub fn of(genesis: Arc<Genesis>) -> Self {
        Self { genesis, recoveries: Vec::new(), checkpoint: None }
    }

    /// Reads a trust file or a genesis file.
    ///
    /// # Errors
    /// [`TrustError::Invalid`], with the field.
    pub fn from_json(text: &str) -> Result<Self, TrustError> {
        let invalid = |why: &dyn std::fmt::Display| TrustError::Invalid(why.to_string());
        let read_genesis =
            |text| Genesis::from_json(text).map(Arc::new).map_err(|error| invalid(&error));
        if !is_trust_file(text) {
            return read_genesis(text).map(Self::of);
        }
        let file: TrustFile<&RawValue> = serde_json::from_str(text)
            .map_err(|error| invalid(&format!("not a trust file: {error}")))?;
        if file.format != FORMAT {
            return Err(invalid(&"its format is that of a later version"));
        }
        if !file.recoveries.is_sorted_by(|earlier, later| earlier.height < later.height) {
            return Err(invalid(&"recoveries must be in the order of the chain, each once"));
        }
        let mut trust = Self::of(read_genesis(file.genesis.get())?);
        trust.recoveries = file.recoveries;
        if let Some(CheckpointField { height, block_id, validators }) = file.checkpoint {
            let validators = trust.genesis.set().with(validators);
            let validators = validators.map_err(|why| invalid(&format!("checkpoint: {why}")))?;
            let block = BlockReference { height, block_id };
            trust.set_checkpoint(Checkpoint { block, validators: Arc::new(validators) })?;
        }
        if trust.blocks().any(|block| block.height == Height(0)) {
            return Err(invalid(&"a height is 0, and the first block is 1"));
        }
        Ok(trust)
    }

    /// The trust file: indented JSON that ends in a newline.
    pub fn to_json(&self) -> String {
        let mut genesis: serde_json::Value =
            serde_json::from_str(&self.genesis.to_json()).expect("a genesis writes JSON");
        // Only a genesis from `Genesis::without_later_protocol` has this field. Verifiers execute no block, so they do
        // not need it, and they refuse it.
        genesis
            .as_object_mut()
            .expect("a genesis is an object")
            .retain(|name, _| name != "protocol");
        let checkpoint =
            self.checkpoint.as_ref().map(|Checkpoint { block, validators }| CheckpointField {
                height: block.height,
                block_id: block.block_id,
                validators: validators.validators().to_vec(),
            });
        let recoveries = self.recoveries.clone();
        let file = TrustFile { format: FORMAT, genesis, recoveries, checkpoint };
        serde_json::to_string_pretty(&file).expect("these fields always serialise") + "\n"
    }

    /// The hash of all that is trusted, for people to compare.
    pub fn fingerprint(&self) -> Hash {
        let mut writer = Writer::tagged(TAG);
        writer.raw(&self.genesis.chain().0).u64(self.recoveries.len() as u64);
        for BlockReference { height, block_id } in self.blocks() {
            writer.u64(height.0).raw(&block_id.0);
        }
        if let Some(checkpoint) = &self.checkpoint {
            writer.raw(&checkpoint.validators.encode());
        }
        Hash(Sha256::digest(writer.finish()).into())
    }

    /// The genesis, which fixes the chain and its first validators.
    pub fn genesis(&self) -> &Arc<Genesis> {
        &self.genesis
    }

    /// The confirmed recoveries, oldest first.
    pub fn recoveries(&self) -> &[BlockReference] {
        &self.recoveries
    }

    /// The confirmed checkpoint, if the file has one.
    pub fn checkpoint(&self) -> Option<&Checkpoint> {
        self.checkpoint.as_ref()
    }

    /// All blocks that the file names: the recoveries, then the checkpoint.
    pub fn blocks(&self) -> impl Iterator<Item = BlockReference> + '_ {
        self.recoveries
            .iter()
            .copied()
            .chain(self.checkpoint.as_ref().map(|checkpoint| checkpoint.block))
    }

    /// Names a recovery. Naming it again changes nothing.
    ///
    /// # Errors
    /// When the file has another block at that height.
    pub fn add_recovery(&mut self, recovery: BlockReference) -> Result<(), TrustError> {
        self.check_block(recovery)?;
        if let Err(index) = self.recoveries.binary_search(&recovery) {
            self.recoveries.insert(index, recovery);
        }
        Ok(())
    }

    /// Replaces the checkpoint.
    ///
    /// # Errors
    /// When the file has another block at that height.
    pub fn set_checkpoint(&mut self, checkpoint: Checkpoint) -> Result<(), TrustError> {
        self.check_block(checkpoint.block)?;
        self.checkpoint = Some(checkpoint);
        Ok(())
    }

    /// Checks a header against the blocks that the file names.
    ///
    /// # Errors
    /// When the file has another block at that height.
    pub fn check(&self, header: &Header) -> Result<(), TrustError> {
        // `reference` hashes the header, so it is called only at a height that the file names.
        let is_named = self.blocks().any(|block| block.height == header.height);
        if is_named { self.check_block(header.reference()) } else { Ok(()) }
    }

    fn check_block(&self, block: BlockReference) -> Result<(), TrustError> {
        match self.blocks().find(|trusted| trusted.height == block.height && *trusted != block) {
            Some(trusted) => Err(TrustError::OtherBlock { trusted, found: block.block_id }),
            None => Ok(()),
        }
    }
}

/// Whether a text is meant as a trust file, and not as a plain genesis.
pub fn is_trust_file(text: &str) -> bool {
    #[derive(Deserialize)]
    struct Outline {
        genesis: Option<serde::de::IgnoredAny>,
    }
    serde_json::from_str(text).is_ok_and(|outline: Outline| outline.genesis.is_some())
}
