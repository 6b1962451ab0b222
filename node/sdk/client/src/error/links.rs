//! Why a move has not arrived, or no shard can take a call.

use cairn_ledger::ids::{ChainId, Hash};

use super::{Error, joined};
use crate::{PublicKey, TransactionId};

/// Why a move has not arrived.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MoveError {
    /// The ledger has no link of this name. Nothing was sent.
    #[error("this ledger has no link `{0}`")]
    UnknownLink(String),
    /// The asset is a voucher, and the link does not lead to its home. Nothing was sent.
    #[error("this asset has come from chain {0}, and can only move back there; nothing was sent")]
    OnlyHome(ChainId),
    /// This receiving key is replaced here, and the linked ledger does not know that. Nothing was sent.
    #[error(
        "{0} is replaced on this ledger, but on a linked ledger that is no shard the old key would still spend the shares: move them to a key that is not replaced; nothing was sent"
    )]
    ReceiverReplaced(PublicKey),
    /// The destination has this time, in milliseconds since 1970, and would refund the move. Nothing was signed.
    #[error(
        "the destination's time is ahead, at {}, and the deadline of a move can be at most a day ahead; nothing was signed",
        cairn_api_types::time::Zone::UTC.at(*.0)
    )]
    DestinationAhead(u64),
    /// The ledger has refused the tally of the lock so many times.
    #[error(
        "the tally of the link was refused {0} times, because other moves were faster or the validators give a false one; nothing was locked"
    )]
    Tally(usize),
    /// The shares are locked, and will arrive or return without a further call.
    #[error("move {id} is under way, and its shares will arrive or return by themselves: {why}")]
    UnderWay {
        /// The id of the move.
        id: Hash,
        /// Why the call waits no longer. It can be a validator's text.
        why: String,
    },
    /// The move with this id has ended with a refund.
    #[error(
        "move {0} did not arrive before its deadline, and its shares were given back; a new move needs another idempotency key"
    )]
    Refunded(Hash),
    /// The first of two hops has brought the shares to the sender's keys on this shard.
    #[error("the shares have reached their home, {0}, and the second hop has not arrived: {1}")]
    SecondHop(String, Error),
    /// A move of the payer's shares to its own key has failed.
    #[error("nothing was paid, because the payer's shares have to move first: {0}")]
    BeforePayment(Error),
}

/// Why no shard can take a call. Nothing was sent.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ShardError {
    /// The list of shards has this fault.
    #[error("the list of shards is invalid: {0}")]
    List(String),
    /// No shard has this name. The list has these.
    #[error("there is no shard `{0}`: the list has {names}", names = joined(.1, ", "))]
    UnknownName(String, Vec<String>),
    /// No shard has this chain.
    #[error("chain {0} is not in the list of shards, which may be out of date")]
    UnknownChain(ChainId),
    /// A shard has a link to this further shard.
    #[error(
        "the list of shards lacks `{0}`, so the answer would be incomplete: get the current list"
    )]
    Incomplete(String),
    /// This parameter of a query has no meaning across shards.
    #[error("`{0}` holds within one shard: use the client of that shard")]
    NeedsOneShard(&'static str),
    /// The answer needs this shard, which gave this error.
    #[error("the answer needs shard {0}: {1}")]
    Unavailable(String, Error),
    /// Anybody can copy a transaction that names no chain to another ledger.
    #[error("{0} exists on several ledgers, because it names no chain: choose among {names}", names = joined(.1, ", "))]
    Ambiguous(TransactionId, Vec<String>),
    /// The keys have these amounts, and the call can neither choose a shard nor bring them together.
    #[error("the keys have {}: name the shard to take the shares from, or move them to one", amounts(.0))]
    Scattered(Vec<(String, u64)>),
    /// The shares of a move are on this shard, which is its destination.
    #[error("the shares are on {0} already: a transfer gives them to another key")]
    AlreadyThere(String),
    /// No shard has all that the other party of a swap gives.
    #[error(
        "a swap needs one shard, and the other party has its side on none: it has to get or move those shares first"
    )]
    NoCommonShard,
    /// This shard lacks the current version of this class.
    #[error(
        "shard {0} has not got the current version of the class `{1}` yet: check its link to the first shard, and that it has the protocol of that shard"
    )]
    ClassBehind(String, String),
    /// A client without the list of shards would miss these.
    #[error(
        "this ledger has other shards, which this would miss: {}. Use the list of shards; nothing was sent",
        joined(.0, ", ")
    )]
    OtherShards(Vec<String>),
    /// The first shard has replaced a key, and these have not, or do not answer.
    #[error(
        "the key is replaced on the first shard, but may still sign on {}: check their links, and repeat this",
        .0.join(", ")
    )]
    NotReplaced(Vec<String>),
    /// This shard has another transaction with the idempotency key.
    #[error("another transaction has used this idempotency key, on {0}; nothing was moved")]
    KeyUsed(String),
    /// A payment with a new idempotency key was given another shard than this one.
    #[error(
        "a payment with an idempotency key is made at the home of its asset, {0}, so that two runs cannot both pay: name no shard, and the shares move there first; nothing was sent"
    )]
    NotHome(String),
    /// This shard lacks a freeze of the first shard: in this class, of this key.
    #[error(
        "shard {0} lacks the freeze of {2} in the class `{1}`, so it gets no shares of that class: the authority has to repeat its freezes with the current list of shards; nothing was sent"
    )]
    FreezeMissing(String, String, crate::PublicKey),
    /// The steps of one request need these two shards.
    #[error(
        "these writes cannot be made all or none, because one needs {0}, and another {1}: send them separately"
    )]
    Apart(String, String),
    /// A request has a freeze among several steps.
    #[error(
        "a freeze goes to every shard, so it cannot be made all or none with other writes: send it alone"
    )]
    FreezeInGroup,
    /// A request takes all shares of an owner.
    #[error("with shards, an act needs an amount")]
    ActWithoutAmount,
    /// The owner has the amount of an act only on several shards together. One shard has at most this.
    #[error("the shares are on several shards, and one act takes at most {0}: take them in parts")]
    ActTooLarge(String),
    /// This statement had the shard of an act.
    #[error(
        "statement {0} named the shard of this act, and is erased: close the key, and use another"
    )]
    ChoiceErased(TransactionId),
    /// This shard cannot say where an earlier run of a request went, for this cause.
    #[error("shard {0} has to say whether this has run before, and nothing was sent: {1}")]
    EarlierRunUnknown(String, String),
}

impl MoveError {
    /// Whether the shares are locked or may be, or wait at their home. A call with the same idempotency key goes on.
    pub fn is_unfinished(&self) -> bool {
        match self {
            Self::SecondHop(_, Error::Move(cause)) => cause.is_unfinished(),
            other => matches!(other, Self::UnderWay { .. } | Self::SecondHop(..)),
        }
    }

    /// The outcome of a move to oneself does not change who owns what.
    pub(super) fn is_transient(&self) -> bool {
        match self {
            Self::Tally(_) | Self::BeforePayment(Error::OutcomeUnknown { .. }) => true,
            Self::BeforePayment(Error::Move(cause)) => {
                cause.is_unfinished() || cause.is_transient()
            }
            Self::BeforePayment(cause) => cause.is_transient(),
            _ => false,
        }
    }
}

impl ShardError {
    pub(super) fn is_transient(&self) -> bool {
        match self {
            Self::Unavailable(_, cause) => cause.is_transient(),
            other => matches!(other, Self::ClassBehind(..) | Self::EarlierRunUnknown(..)),
        }
    }
}

impl From<MoveError> for Error {
    fn from(error: MoveError) -> Self {
        Self::Move(Box::new(error))
    }
}

impl From<ShardError> for Error {
    fn from(error: ShardError) -> Self {
        Self::Shard(Box::new(error))
    }
}

fn amounts(held: &[(String, u64)]) -> String {
    Vec::from_iter(held.iter().map(|(shard, amount)| format!("{amount} on {shard}"))).join(", ")
}
