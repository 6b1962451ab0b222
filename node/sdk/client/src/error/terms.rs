//! Why a class, a name, an escrow, a statement or a group cannot be used.

use cairn_api_types::time::Zone;
use cairn_ledger::{
    class::Power, ids::ChainId, limits::GROUP_MEMBERS_MAX, protocol::Protocol,
    transaction::prepared::PreparedError,
};

use super::{Error, joined};
use crate::{OutputReference, PublicKey, TransactionId};

/// Why a transaction with terms was not made. Nothing was sent.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TermsError {
    /// The ledger has this protocol. Every write needs protocol 6, and some reads need a later one than this.
    #[error(
        "this ledger has protocol {0}, which is too old: its members must run `cairn federation upgrade`; nothing was sent now, so if this repeats a call, repeat it again afterwards"
    )]
    Protocol(Protocol),
    /// A recall cannot end, because its asset was made from this frozen one.
    #[error(
        "the asset was made from {0}, which is frozen: end that freeze first, or unfreeze each asset by itself"
    )]
    FrozenAncestor(TransactionId),
    /// A freeze would change nothing, and be lost with the end of a recall.
    #[error(
        "{0} is frozen by the recall of another asset, whose end would also end this freeze: unfreeze it, and freeze it again"
    )]
    Recalled(TransactionId),
    /// In protocol 6, the end of a recall would take a freeze with this reason for one of its own.
    #[error(
        "the reason has the text `[recall of `, which marks the freezes of a recall in protocol 6: use other words"
    )]
    ReasonOfRecall,
    /// A [directory](crate::directory) was used with a secret that this one lacks.
    #[error(
        "this gateway lacks a secret that is or was in force, so its answer could be wrong: give it all `later_secret_files`, in their order. If you have no such secret, a stranger has used an earlier one"
    )]
    SecretMissing,
    /// The class of this name has no authority.
    #[error("the class `{0}` has no authority")]
    NoAuthority(String),
    /// The asset is no record.
    #[error("asset {0} is no record: its class was not created with `records`")]
    NoRecord(TransactionId),
    /// The record was deleted.
    #[error("record {0} is deleted")]
    Deleted(TransactionId),
    /// None of the keys can spend the share of this asset.
    #[error(
        "these keys do not own {0}, or it is in escrow; the editors of a later version apply once its owner has accepted that version"
    )]
    NotOwner(TransactionId),
    /// A transaction over records has met a conflict so many times. None of its attempts is committed.
    #[error("other updates came first in each of {0} attempts; nothing was changed")]
    RecordsContended(usize),
    /// No authority has this power over this asset.
    #[error(
        "no authority may {0} asset {1}: its class lacked that power when the asset was created, or has dropped it"
    )]
    NoPower(Power, TransactionId),
    /// The authority cannot take shares as it was asked to, for this reason.
    #[error("{0}; nothing was sent")]
    NotTakeable(String),
    /// The authority finds no output of which this key is the only owner, with shares of this asset.
    #[error(
        "{0} owns no shares of {1} alone; a joint output or an escrow has to be named; nothing was sent"
    )]
    NothingHeldAlone(PublicKey, TransactionId),
    /// This transaction cannot be paid back, for this reason.
    #[error("{0} cannot be reversed: {1}; nothing was sent")]
    NotReversible(TransactionId, String),
    /// A refund is more than the rest of its payment.
    #[error("{left} of the {paid} of payment {payment} is left to pay back; nothing was sent")]
    RefundTooLarge {
        /// The payment.
        payment: TransactionId,
        /// Its amount, with the decimals of its class.
        paid: String,
        /// The rest of that.
        left: String,
    },
    /// The name means this record now, and has meant another one before.
    #[error(
        "another record has had the name {0}, and may be the one that you read: give the id. The name now means {1}; nothing was sent"
    )]
    ReusedName(String, TransactionId),
    /// The chain has no class of this name, or not that version of it.
    #[error("there is no class `{0}`")]
    UnknownClass(String),
    /// Only one validator has the version of this class that was read.
    #[error(
        "no second validator confirms the current version of `{0}`: try again, with another URL first"
    )]
    Unconfirmed(String),
    /// These keys cannot erase this transaction, for this reason.
    #[error("{0} cannot be erased: {1}")]
    NotErasable(TransactionId, String),
    /// No validator has this member key.
    #[error("{0} is not the member key of a validator")]
    NoMember(PublicKey),
    /// Other changes of observers by the same member came first, again and again. Some may have been sent.
    #[error(
        "another process keeps changing the observers of this member: list them, and try again"
    )]
    ObserverContended,
    /// The class has no administrators.
    #[error("the class `{0}` has no administrators, so it never changes")]
    Immutable(String),
    /// Too few of the signers are administrators.
    #[error(
        "{needed} of the administrators must sign, and {given} would: they are {}",
        joined(keys, ", ")
    )]
    Administrators {
        /// The threshold of the current version.
        needed: usize,
        /// The number of administrators among the signers.
        given: usize,
        /// All administrators.
        keys: Vec<PublicKey>,
    },
    /// The class of this name has no asset.
    #[error("the class `{0}` has no asset yet")]
    EmptyClass(String),
    /// No asset has the unique value of this name.
    #[error("there is no asset {0}")]
    UnknownName(String),
    /// The name has a value, and this class has no unique field.
    #[error("the class `{0}` has no unique field: name the asset by its id")]
    NoUniqueField(String),
    /// Several assets have the name.
    #[error(
        "`{name}` names several assets, such as {}: use an id{}",
        joined(assets, " and "),
        or_forms(forms)
    )]
    AmbiguousName {
        /// The name.
        name: String,
        /// Some of the assets.
        assets: Vec<TransactionId>,
        /// The forms of names that tell them apart.
        forms: Vec<String>,
    },
    /// The id is that of a statement or a declaration.
    #[error("{0} is a statement or a declaration, which has no shares")]
    NoShares(TransactionId),
    /// A further issue names an asset without a class.
    #[error(
        "asset {0} has no class, so its supply is fixed: only an asset of a reissuable class can get more shares"
    )]
    NoClass(TransactionId),
    /// A further issue names the voucher for this asset of this chain.
    #[error(
        "this is a voucher, whose shares are issued only at its home: as asset {0} on chain {1}"
    )]
    Voucher(TransactionId, ChainId),
    /// A successor lacks a former key of this address, and only its secret finds what that key has written.
    #[error(
        "this key lacks a former key of {0}, so it cannot tell whether that one has made this write: add the former keys to its file, or use an idempotency key that is no sealed value; nothing was sent"
    )]
    FormerKeyMissing(PublicKey),
    /// The id is not that of a statement.
    #[error("{0} is no statement")]
    NoStatement(TransactionId),
    /// These keys have signed the statement.
    #[error("only its issuer can revoke a statement: {}", joined(.0, " and "))]
    OtherIssuers(Vec<PublicKey>),
    /// Only this other key can do that with the escrow.
    #[error("the {role} of this escrow is {key}, who has to sign")]
    OtherParty {
        /// `sender` or `receiver`.
        role: &'static str,
        /// Its key.
        key: PublicKey,
    },
    /// Both parties of an escrow or a swap are this key.
    #[error("both parties are {0}: name another key")]
    OneParty(PublicKey),
    /// This deadline, in milliseconds since 1970, has passed.
    #[error("the deadline has passed")]
    DeadlinePassed(u64),
    /// The deadline is not after this time of the last block, which is ahead of this machine's clock.
    #[error("the ledger's time is ahead of the clock: the deadline must be after {}", Zone::UTC.at(*.0))]
    LedgerAhead(u64),
    /// A group would have so many members.
    #[error("a group has 2 to {GROUP_MEMBERS_MAX} transactions, and this one would have {0}")]
    GroupSize(usize),
    /// The text is no JSON array.
    #[error("not a group or an offer, which is a JSON array of prepared transactions: {0}")]
    NoGroup(serde_json::Error),
    /// The member with this index cannot be read.
    #[error("member {0}: {1}")]
    Member(usize, PreparedError),
    /// The member with this index was signed before the group was bound.
    #[error("member {0} has a signature, which is valid without the group: bind first, then sign")]
    SignedAlone(usize),
    /// The hash in a member is not that of all members.
    #[error("the members do not have the hash of their group: one was changed, added or removed")]
    Unbound,
    /// A member names this other chain.
    #[error("it was made for another chain, {0}")]
    OtherChain(ChainId),
    /// An input of the group was spent by another transaction.
    #[error("it needs output {}:{}, which another transaction has spent", .0.transaction, .0.index)]
    Stale(OutputReference),
    /// Two inputs of the group spend this output.
    #[error("the group spends output {}:{} twice", .0.transaction, .0.index)]
    InputTwice(OutputReference),
    /// Some of these keys still have to sign.
    #[error("signatures are missing, by {}", joined(.0, ", "))]
    Unsigned(Vec<PublicKey>),
    /// A swap has this asset twice.
    #[error("the swap names asset {0} twice")]
    AssetTwice(TransactionId),
    /// The group does more or less than exchange assets between two keys.
    #[error("this is no swap: {0}")]
    NoSwap(&'static str),
    /// The swap is between these other keys.
    #[error("this swap is between {}, and the signer is neither", joined(.0, " and "))]
    NoParty(Vec<PublicKey>),
    /// A class would seal this field, or make it unique, and no asset could have it for this reason.
    #[error("the field `{0}` is invalid: {1}; nothing was sent")]
    ClassField(String, String),
    /// An offer has this other metadata for this asset.
    #[error("the offer has other metadata for asset {0}: {1}; nothing was signed")]
    OtherMetadata(TransactionId, String),
    /// The election has ended with another result.
    #[error("another policy has come into force meanwhile: read it before you vote again")]
    OtherPolicy,
    /// The validator has not told the id of its chain, for this cause.
    #[error(
        "every write names its chain, and reading its id has failed: {0}. Give the API key the right `read`, or name the chain of a new asset with --chain or `Create::chain`; nothing was sent"
    )]
    ChainUnread(Error),
    /// A move or an act would take more than one share, and says neither how many nor that it takes all.
    #[error(
        "this would take all of several shares: call `amount`, or `everything` for all; nothing was sent"
    )]
    AmountMissing,
    /// An update leaves out the sealed field with this path.
    #[error(
        "the new data leaves out `{0}`, which is sealed, so the record would lose it: give its value, or name it with --remove or `Update::remove`; nothing was sent"
    )]
    SealedFieldDropped(String),
    /// A file is attached for this asset or attestation, which is not in force.
    #[error(
        "the file is attached, but {0} is not in force, or that could not be checked: `AttachedBy::allow_stopped` gives the receipts all the same"
    )]
    Stopped(TransactionId),
    /// A filter could not judge some rows.
    #[error(
        "the answer may be incomplete, because the filter could not see erased, sealed or malformed fields: `Query::allow_partial` accepts that"
    )]
    Partial(crate::api::Unseen),
    /// More transactions have a file than one call checks.
    #[error(
        "more than {} transactions have the file, and not all were checked: select by asset, signer or transaction",
        crate::AttachedBy::RECEIPTS_MAX
    )]
    TooManyAttachments,
    /// This transaction may have the payment's idempotency key in a form that only the key of its signer computes.
    #[error(
        "transaction {0} has paid this recipient this amount with a sealed field, which may be this idempotency key. Only the key that signed it can tell: pay with that key, or with a successor that has it as a former key. If this is another payment, seal that field too, or leave out the idempotency key; nothing was sent"
    )]
    MayBePaid(TransactionId),
}

impl From<TermsError> for Error {
    fn from(error: TermsError) -> Self {
        Self::Terms(Box::new(error))
    }
}

fn or_forms(forms: &[String]) -> String {
    forms.iter().flat_map(|form| [", or ", form]).collect()
}
