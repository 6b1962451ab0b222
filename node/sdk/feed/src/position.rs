//! How far a sink has come, and whether two positions can be of one chain.

use std::{cmp::Ordering, fmt, str::FromStr, sync::Arc};

use cairn_ledger::{
    block::{BlockReference, Header},
    federation::FederationTip,
    genesis::{Genesis, Validator},
    ids::{BlockId, ChainId, Height},
};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::SinkError;

/// The version of the text form.
const FORMAT: u16 = 1;

/// A verified block, and all that is needed to verify the next. As text it is one line of ASCII.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Position {
    /// The id of the chain.
    pub chain: ChainId,
    /// The height of the block; 0 before the first.
    pub height: Height,
    /// The id of the block.
    pub block: BlockId,
    /// The time of the block, in milliseconds since 1970.
    pub time_ms: u64,
    pub(crate) membership: Arc<Membership>,
}

/// The part of a position that only a change of the federation changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Membership {
    pub(crate) validators: Vec<Validator>,
    /// The last block that changed the federation.
    pub(crate) changed: Height,
    /// Oldest first.
    pub(crate) recoveries: Vec<BlockReference>,
}

impl Membership {
    pub(crate) fn of(federation: &FederationTip) -> Arc<Self> {
        Arc::new(Self {
            validators: federation.set().validators().to_vec(),
            changed: federation.changed(),
            recoveries: federation.recoveries().to_vec(),
        })
    }
}

/// Where the chain of another position leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Branch {
    /// Nothing shows that it is another chain.
    Same,
    /// This chain has replaced it.
    Abandoned,
    /// It has replaced this chain, by a recovery at this height.
    Recovered(Height),
    /// It is another chain with later blocks, as after all disks were set back.
    Forked,
}

impl Position {
    /// The position before the first block.
    pub fn beginning(genesis: &Genesis) -> Self {
        let chain = genesis.chain();
        let membership = Membership::of(&FederationTip::founded(genesis));
        Self { chain, height: Height(0), block: BlockId(chain.0), time_ms: 0, membership }
    }

    pub(crate) fn after(header: &Header, membership: Arc<Membership>) -> Self {
        let Header { chain, height, time_ms, .. } = *header;
        Self { chain, height, block: header.id(), time_ms, membership }
    }

    /// The validators that vote on the next block.
    pub fn validators(&self) -> &[Validator] {
        &self.membership.validators
    }

    /// The recoveries up to this block, oldest first.
    pub fn recoveries(&self) -> &[BlockReference] {
        &self.membership.recoveries
    }

    /// Compares two positions by the rule that times grow with heights.
    pub(crate) fn branch_of(&self, other: &Self) -> Branch {
        let differs = match self.height.cmp(&other.height) {
            Ordering::Equal => self.block != other.block,
            order => self.time_ms.cmp(&other.time_ms) != order,
        };
        self.branch_if(differs, other)
    }

    /// The same, where `differs` says whether the chains are known to differ. A recovery counts more than
    /// any ordinary block at its height.
    pub(crate) fn branch_if(&self, differs: bool, other: &Self) -> Branch {
        let ours = &*self.membership;
        let theirs = &*other.membership;
        let shared =
            ours.recoveries.iter().zip(&theirs.recoveries).take_while(|(a, b)| a == b).count();
        let [our, their] = [ours, theirs].map(|it| {
            let height = it.recoveries.get(shared).map(|recovery| recovery.height);
            height.filter(|height| *height <= self.height.min(other.height))
        });
        let is_later = other.time_ms > self.time_ms;
        match (our, their) {
            (None, Some(their)) => Branch::Recovered(their),
            (Some(our), Some(their)) if their < our || (their == our && is_later) => {
                Branch::Recovered(their)
            }
            (Some(_), _) => Branch::Abandoned,
            _ if self.has_replaced_validators_of(other) || (differs && !is_later) => {
                Branch::Abandoned
            }
            _ if differs => Branch::Forked,
            _ => Branch::Same,
        }
    }

    /// Whether this chain has taken back the block of `other`, whose certificate stays valid.
    pub(crate) fn has_abandoned(&self, other: &Self) -> bool {
        matches!(other.branch_of(self), Branch::Recovered(_))
            || self.has_replaced_validators_of(other)
    }

    /// Whether the validators of `other` have signed on after this chain replaced them.
    fn has_replaced_validators_of(&self, other: &Self) -> bool {
        let ours = &*self.membership;
        let theirs = &*other.membership;
        (theirs.changed.next()..=other.height).contains(&ours.changed)
            && theirs.validators != ours.validators
    }

    /// Whether a sink should rather follow the chain of `other`.
    pub(crate) fn yields_to(&self, other: &Self) -> bool {
        match self.branch_of(other) {
            Branch::Same => {
                other.height > self.height || other.branch_of(self) == Branch::Abandoned
            }
            Branch::Abandoned => {
                self.membership.recoveries == other.membership.recoveries
                    && other.has_replaced_validators_of(self)
            }
            Branch::Recovered(_) | Branch::Forked => true,
        }
    }
}

#[derive(Serialize, Deserialize)]
struct Stored {
    format: u16,
    chain: ChainId,
    height: Height,
    block: BlockId,
    time_ms: u64,
    #[serde(flatten)]
    membership: Membership,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { chain, height, block, time_ms, .. } = *self;
        let membership = Membership::clone(&self.membership);
        let stored = Stored { format: FORMAT, chain, height, block, time_ms, membership };
        f.write_str(&serde_json::to_string(&stored).map_err(|_| fmt::Error)?)
    }
}

impl FromStr for Position {
    type Err = SinkError;

    fn from_str(text: &str) -> Result<Self, SinkError> {
        let Stored { format, chain, height, block, time_ms, membership } =
            serde_json::from_str(text).map_err(|error| {
                SinkError::stop(format!("the stored position is damaged: {error}"))
            })?;
        if format != FORMAT {
            return Err(SinkError::stop("a later version of Cairn wrote the stored position"));
        }
        Ok(Self { chain, height, block, time_ms, membership: Arc::new(membership) })
    }
}

impl Serialize for Position {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Position {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
    }
}
