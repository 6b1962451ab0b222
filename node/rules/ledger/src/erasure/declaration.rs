//! The declaration of an erasure, and the votes for it.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::json;
use sha2::{Digest, Sha256};

use crate::{
    condition::Condition,
    field::{Field, INTEGER_MAX},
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

/// Targets of this size leave room in a transaction for all parts and signers.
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
        ["issuer", "owner", "administrator", "retention", "election"][self as usize]
    }

    /// The ground with this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.name() == name)
    }

    pub(crate) fn read(field: Field<'_>, allowed: &[Self]) -> Result<Self, Refusal> {
        let ground = field.value.as_str().and_then(Self::named).filter(|it| allowed.contains(it));
        let names = || allowed.iter().map(|it| it.name()).collect::<Vec<_>>().join(", ");
        ground.ok_or_else(|| field.must_be(format_args!("one of {}", names())))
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
    /// Its id.
    pub transaction: TransactionId,
    /// Its asset.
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
        let names = ["transaction", "asset", "outputs"];
        field.only(if ground == Ground::Owner { &names } else { &names[..2] })?;
        let output = |field: Field<'_>| {
            field.only(&["transaction_id", "output_index"])?;
            let index = field.required("output_index")?.integer(0..=u32::MAX)?;
            Ok(OutputReference { transaction: field.required("transaction_id")?.hash()?, index })
        };
        let transaction = field.required("transaction")?.hash()?;
        let asset = field.optional("asset", |it| it.hash())?.unwrap_or(transaction);
        let outputs = field.optional("outputs", |it| it.list(INPUTS_MAX, output))?;
        Ok(Self { transaction, asset, outputs: outputs.unwrap_or_default() })
    }

    fn to_value(&self) -> serde_json::Value {
        let mut value = json!({"transaction": self.transaction});
        if self.asset != self.transaction {
            value["asset"] = json!(self.asset);
        }
        if !self.outputs.is_empty() {
            let output = |it: &OutputReference| json!({"output_index": it.index, "transaction_id": it.transaction});
            value["outputs"] = self.outputs.iter().map(output).collect();
        }
        value
    }
}

/// The `asset.data` of an erasure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Erasure {
    /// Its authority.
    pub ground: Ground,
    /// Sorted by transaction, each once.
    pub targets: Vec<Target>,
    /// For [`Ground::Retention`]: it covers only blocks before this time, in milliseconds since 1970.
    pub before_ms: Option<u64>,
    /// For [`Ground::Election`]: a hash of the targets of each erasure that is elected with this one.
    pub parts: Vec<Hash>,
}

impl Erasure {
    /// As few erasures as hold these targets. The result is the same in any order of them.
    pub fn split(ground: Ground, mut targets: Vec<Target>, before_ms: Option<u64>) -> Vec<Self> {
        targets.sort_unstable_by_key(|it| it.transaction);
        targets.dedup_by_key(|it| it.transaction);
        let before_ms = before_ms.filter(|_| ground == Ground::Retention);
        let mut all = Vec::<Self>::new();
        let mut room = 0;
        for mut target in targets {
            target.outputs.retain(|_| ground == Ground::Owner);
            let bytes = target.to_value().to_string().len() + 1;
            match all.last_mut() {
                Some(last) if bytes <= room && last.targets.len() < ERASURE_TARGETS_MAX => {
                    last.targets.push(target);
                }
                Some(_) | None => {
                    all.push(Self { ground, targets: vec![target], before_ms, parts: Vec::new() });
                    room = TARGETS_BYTES;
                }
            }
            room = room.saturating_sub(bytes);
        }
        for elected in all.chunks_mut(ERASURE_PARTS_MAX).filter(|_| ground == Ground::Election) {
            let parts: Vec<_> = elected.iter().map(Self::part).collect();
            elected.iter_mut().for_each(|it| it.parts.clone_from(&parts));
        }
        all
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
        let mut targets = listed.list(ERASURE_TARGETS_MAX, |it| Target::read(it, ground))?;
        targets.sort_unstable_by_key(|it| it.transaction);
        if targets.is_empty() || targets.windows(2).any(|it| it[0].transaction == it[1].transaction)
        {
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
                let own = erasure.part();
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
        let keys: Vec<_> = signers.iter().map(|it| it.public()).collect();
        let own = [Share { amount: 1, condition: Condition::all_of(&keys) }];
        let metadata = Terms::declaring(Declares::Erasure, chain).add_to("null")?;
        build::create_asset(Operation::Create, &self.to_json(), &metadata, &own, signers)
    }

    /// Builds and signs the vote of a member, which counts for all of its parts.
    pub fn vote(&self, chain: ChainId, member: &dyn Sign) -> Result<Vec<u8>, BuildError> {
        let metadata = Terms::declaring(Declares::ErasureVote, chain).add_to("null")?;
        build::statement(&json!({"parts": self.parts}).to_string(), &metadata, member)
    }

    /// The key of that vote in the registry.
    pub fn vote_key(&self, member: &PublicKey) -> OutputReference {
        registry::erasure_vote_key(&self.parts, member)
    }

    fn part(&self) -> Hash {
        let add = |hash: Sha256, it: &Target| {
            hash.chain_update(it.transaction.0).chain_update(it.asset.0)
        };
        let hash = self.targets.iter().fold(Sha256::new_with_prefix(b"cairn/erasure/1"), add);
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
    data.required("parts")?.list(ERASURE_PARTS_MAX, |it| it.hash())
}
