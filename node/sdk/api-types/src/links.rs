//! Links to other ledgers, and the moves over them.

mod notices;

use std::fmt;

use cairn_ledger::{
    class::Decimals,
    ids::{ChainId, Hash, Height, TransactionId},
    link::{Link, LinkState, Move, Tallies},
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

#[doc(hidden)]
pub use self::notices::{KnownClasses, KnownReplacements, ListedKey, NoticePage, NoticeRequest};
use crate::{PolicyVoter, schema};

/// The links of a ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LedgerLinks {
    /// The id of this chain.
    #[schema(value_type = schema::Hash)]
    pub chain: ChainId,
    /// The hash of its current validators, as a link to it has it.
    #[schema(value_type = schema::Hash)]
    pub validators: Hash,
    /// The hash of its recoveries, as a link to it has it.
    #[schema(value_type = schema::Hash)]
    pub recoveries: Hash,
    /// All links, the oldest first.
    pub links: Vec<LedgerLink>,
    /// The answer includes the blocks up to this height.
    #[schema(value_type = u64)]
    pub as_of: Height,
}

/// A link to another ledger.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LedgerLink {
    /// The version in force. docs/reference/terms.md has its fields.
    #[schema(value_type = Object)]
    pub link: Link,
    /// How it works, as this node sees it.
    pub status: LinkStatus,
    /// The shares of the requested asset that went out and came in; absent without `asset_id`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<Object>)]
    pub tallies: Option<Tallies>,
}

/// How a link works, as one node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LinkStatus {
    /// The name of the link.
    pub name: String,
    /// The id of the other chain.
    #[schema(value_type = schema::Hash)]
    pub chain: ChainId,
    /// `open`, `frozen` or `closed`.
    #[schema(value_type = String)]
    pub state: LinkState,
    /// Whether this validator is the one that carries.
    pub carrying: bool,
    /// The moves that this node knows to be locked for the other ledger.
    pub open_moves: u64,
    /// The age of the oldest of them.
    pub oldest_move_seconds: u64,
    /// True if classes come over this link, until this validator has once found that none is missing.
    pub awaits_classes: bool,
    /// Why moves cannot go on.
    pub problem: Option<String>,
}

impl fmt::Display for LinkStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "link {} is {}", self.name, self.state)?;
        if self.open_moves > 0 {
            write!(f, ", {} under way for up to {} s", self.open_moves, self.oldest_move_seconds)?;
        }
        self.problem.iter().try_for_each(|problem| write!(f, ": {problem}"))
    }
}

/// The votes of the current members for one version of a link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LinkVotes {
    /// Each current member, with its vote if it has cast one.
    pub voters: Vec<PolicyVoter>,
    /// The voting power of the votes.
    pub power: u64,
    /// The voting power that elects the version.
    pub needed: u64,
    /// The height at which this is valid.
    #[schema(value_type = u64)]
    pub as_of: Height,
}

/// How far a move is on one ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum MoveStage {
    /// At the source: the shares are under way.
    Locked,
    /// At the source: their arrival is proven.
    Settled,
    /// At the source: they were given back.
    Refunded,
    /// At the destination: the receiver has got them.
    Arrived,
}

impl fmt::Display for MoveStage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// A move, as one ledger knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MoveReport {
    /// The id of the move, which is the same on both ledgers.
    #[schema(value_type = schema::Hash)]
    pub id: Hash,
    /// How far it is.
    pub state: MoveStage,
    /// The transaction that led to this state.
    #[schema(value_type = schema::Id)]
    pub transaction: TransactionId,
    /// Its record; null if this node lacks the block. docs/reference/terms.md has its fields.
    #[schema(value_type = Option<Object>)]
    pub record: Option<Move>,
    /// While it is locked: the problem of its link, if that has one.
    pub problem: Option<String>,
    /// The answer includes the blocks up to this height.
    #[schema(value_type = u64)]
    pub as_of: Height,
    /// The decimal places of its amounts. Answers count whole shares: with 2, `1250` means 12.50.
    #[serde(default, skip_serializing_if = "Decimals::is_zero")]
    #[schema(value_type = Option<u8>, nullable = false)]
    pub decimals: Decimals,
}

/// What a node has made of a page of notices.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Carried {
    /// The number of transactions that were committed; 0 if nothing was due.
    pub transactions: usize,
    /// Why a part of the page has had no effect yet.
    pub problem: Option<String>,
}
