//! The declaration of an erasure, and the votes for it.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::json;
use sha2::{Digest, Sha256};

use crate::{
    condition::Condition,
    field::{Field, INTEGER_MAX, names_if},
    ids::{ChainId, Hash, OutputReference, PublicKey, TransactionId},
    json::{self, Strictness, Value},
    limits::{ERASURE_PARTS_MAX, ERASURE_TARGETS_MAX, INPUTS_MAX},
    refusal::Refusal,
    registry,
    signature::{Sign, SigningKey},
    terms::{Declares, Terms},
    transaction::{
        Operation,
        build::{self, BuildError, Share},
    },
};

/// The bytes of JSON that [`Erasure::split`] gives the targets of one erasure. The other 20 KiB of a transaction are
/// room for all parts and signers. The rules do not check this size.
const TARGETS_BYTES: usize = 44 * 1024;

/// On whose word data is erased.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Ground {
    /// A current issuer of the class.
    Issuer,
    /// The owners of all shares of the asset.
    Owner,
    /// As many administrators as sign the next version of the class.
    Administrator,
    /// Anybody, after the period of retention of the class.
    Retention,
    /// Members with more than two thirds of the voting power.
    Election,
}

impl Ground {
    /// All grounds.
    pub const ALL: [Self; 5] =
        [Self::Issuer, Self::Owner, Self::Administrator, Self::Retention, Self::Election];

    /// Its name in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Self::Issuer => "issuer",
            Self::Owner => "owner",
            Self::Administrator => "administrator",
            Self::Retention => "retention",
            Self::Election => "election",
        }
    }

    /// The ground with this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|ground| ground.name() == name)
    }

    pub(crate) fn read(field: Field<'_>, allowed: &[Self]) -> Result<Self, Refusal> {
        if let Some(ground) = field.value.as_str().and_then(Self::named)
            && allowed.contains(&ground)
        {
            return Ok(ground);
        }
        let names = Vec::from_iter(allowed.iter().map(|ground| ground.name())).join(", ");
        Err(field.must_be(format_args!("one of {names}")))
    }
}

impl fmt::Display for Ground {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A transaction whose data is to be erased.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// The id of the transaction, or a [name](super::refused_names) of a refused copy.
    pub transaction: TransactionId,
    /// The asset whose class must allow the erasure.
    pub asset: TransactionId,
    /// For [`Ground::Owner`]: all unspent outputs of the asset.
    pub outputs: Vec<OutputReference>,
}

impl Target {
    /// A target without outputs.
    pub fn new(asset: TransactionId, transaction: TransactionId) -> Self {
        Self { transaction, asset, outputs: Vec::new() }
    }

    fn read(field: Field<'_>, ground: Ground) -> Result<Self, Refusal> {
        field.only_of(&[
            &["transaction", "asset"],
            names_if(ground == Ground::Owner, &["outputs"]),
        ])?;
        let transaction = field.required("transaction")?.hash()?;
        let asset = field.optional("asset", |asset| asset.hash())?.unwrap_or(transaction);
        let outputs = field.optional_list("outputs", INPUTS_MAX, read_output)?;
        Ok(Self { transaction, asset, outputs })
    }

    fn to_value(&self) -> serde_json::Value {
        let mut value = json!({"transaction": self.transaction});
        if self.asset != self.transaction {
            value["asset"] = json!(self.asset);
        }
        if !self.outputs.is_empty() {
            let to_value = |OutputReference { transaction, index }: &OutputReference| json!({"output_index": index, "transaction_id": transaction});
            value["outputs"] = self.outputs.iter().map(to_value).collect();
        }
        value
    }
}

/// The `asset.data` of an erasure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Erasure {
    /// On whose word the data is erased.
    pub ground: Ground,
    /// Sorted by transaction, each once.
    pub targets: Vec<Target>,
    /// For [`Ground::Retention`]: it covers only blocks before this time, in milliseconds since 1970.
    pub before_ms: Option<u64>,
    /// For [`Ground::Election`]: a hash of the targets of each erasure that is elected with this one.
    pub parts: Vec<Hash>,
}

impl Erasure {
    /// Spreads targets over as few erasures as hold them. The result is the same for any order of the targets.
    pub fn split(ground: Ground, mut targets: Vec<Target>, before_ms: Option<u64>) -> Vec<Self> {
        targets.sort_unstable_by_key(|target| target.transaction);
        targets.dedup_by_key(|target| target.transaction);
        let before_ms = if ground == Ground::Retention { before_ms } else { None };
        let mut erasures = Vec::<Self>::new();
        // The bytes that the last erasure has left for targets.
        let mut room = 0;
        for mut target in targets {
            if ground != Ground::Owner {
                target.outputs.clear();
            }
            // A comma separates the targets.
            let bytes = target.to_value().to_string().len() + 1;
            match erasures.last_mut() {
                Some(last) if bytes <= room && last.targets.len() < ERASURE_TARGETS_MAX => {
                    last.targets.push(target);
                }
                Some(_) | None => {
                    erasures.push(Self {
                        ground,
                        targets: vec![target],
                        before_ms,
                        parts: Vec::new(),
                    });
                    room = TARGETS_BYTES;
                }
            }
            room = room.saturating_sub(bytes);
        }
        if ground == Ground::Election {
            for elected_together in erasures.chunks_mut(ERASURE_PARTS_MAX) {
                let parts: Vec<_> = elected_together.iter().map(Self::targets_hash).collect();
                for erasure in elected_together {
                    erasure.parts.clone_from(&parts);
                }
            }
        }
        erasures
    }

    /// Reads the JSON of a declaration's `asset.data`.
    ///
    /// # Errors
    /// Which field is invalid.
    pub fn parse(text: &[u8]) -> Result<Self, Refusal> {
        Self::read(&json::parse(text, Strictness::Strict).map_err(Refusal::Json)?)
    }

    pub(crate) fn read(data: &Value<'_>) -> Result<Self, Refusal> {
        let data = Field::root(data, "asset.data");
        let ground = Ground::read(data.required("ground")?, &Ground::ALL)?;
        let listed = data.required("targets")?;
        let mut targets =
            listed.list(ERASURE_TARGETS_MAX, |target| Target::read(target, ground))?;
        targets.sort_unstable_by_key(|target| target.transaction);
        let has_duplicate =
            targets.windows(2).any(|pair| pair[0].transaction == pair[1].transaction);
        if targets.is_empty() || has_duplicate {
            return Err(listed.must_be("one or more different transactions"));
        }
        let mut erasure = Self { ground, targets, before_ms: None, parts: Vec::new() };
        match ground {
            Ground::Issuer | Ground::Owner | Ground::Administrator => {
                data.only(&["ground", "targets"])?
            }
            Ground::Retention => {
                data.only(&["ground", "targets", "before_ms"])?;
                erasure.before_ms = Some(data.required("before_ms")?.integer(0..=INTEGER_MAX)?);
            }
            Ground::Election => {
                data.only(&["ground", "targets", "parts"])?;
                let own = erasure.targets_hash();
                erasure.parts = read_parts(data)?;
                if !erasure.parts.contains(&own) {
                    let expected = format_args!("a list with {own}, the hash of these targets");
                    return Err(data.required("parts")?.must_be(expected));
                }
            }
        }
        Ok(erasure)
    }

    /// Its `asset.data`.
    pub fn to_json(&self) -> String {
        let targets: Vec<_> = self.targets.iter().map(Target::to_value).collect();
        let mut value = json!({"ground": self.ground, "targets": targets});
        if let Some(before_ms) = self.before_ms {
            value["before_ms"] = before_ms.into();
        }
        if !self.parts.is_empty() {
            value["parts"] = json!(self.parts);
        }
        value.to_string()
    }

    /// Builds and signs its declaration.
    pub fn declaration(
        &self,
        chain: ChainId,
        signers: &[&SigningKey],
    ) -> Result<Vec<u8>, BuildError> {
        let keys: Vec<_> = signers.iter().map(|signer| signer.public()).collect();
        let own = [Share { amount: 1, condition: Condition::all_of(&keys) }];
        let metadata = Terms::declaring(Declares::Erasure, chain).add_to("null")?;
        build::create_asset(Operation::Create, &self.to_json(), &metadata, &own, signers)
    }

    /// Builds and signs the vote of a member, which counts for all of its parts.
    pub fn vote(&self, chain: ChainId, member: &dyn Sign) -> Result<Vec<u8>, BuildError> {
        let metadata = Terms::declaring(Declares::ErasureVote, chain).add_to("null")?;
        build::statement(&json!({"parts": self.parts}).to_string(), &metadata, member)
    }

    /// The key of a member's [vote](Self::vote) in the registry.
    pub fn vote_key(&self, member: &PublicKey) -> OutputReference {
        registry::erasure_vote_key(&self.parts, member)
    }

    /// The hash that stands for this erasure in `parts`.
    fn targets_hash(&self) -> Hash {
        let mut hash = Sha256::new_with_prefix(b"cairn/erasure/1");
        for target in &self.targets {
            hash.update(target.transaction.0);
            hash.update(target.asset.0);
        }
        Hash(hash.finalize().into())
    }
}

/// The parts in the `asset.data` of a vote.
pub(crate) fn read_vote(data: &Value<'_>) -> Result<Vec<Hash>, Refusal> {
    let data = Field::root(data, "asset.data");
    data.only(&["parts"])?;
    read_parts(data)
}

fn read_parts(data: Field<'_>) -> Result<Vec<Hash>, Refusal> {
    data.required("parts")?.list(ERASURE_PARTS_MAX, |part| part.hash())
}

fn read_output(field: Field<'_>) -> Result<OutputReference, Refusal> {
    field.only(&["transaction_id", "output_index"])?;
    let index = field.required("output_index")?.integer(0..=u32::MAX)?;
    Ok(OutputReference { transaction: field.required("transaction_id")?.hash()?, index })
}
