//! The rules on the terms of a transaction, as refusals name them.

use std::fmt::Display;

use super::Refusal;
use crate::json::truncated;

/// The longest path of a field in a refusal. A path can contain names from the transaction.
const FIELD_BYTES_MAX: usize = 200;

/// A broken rule. Its value is the number that blocks record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Rule {
    /// The transaction names another chain.
    Chain = 51,
    /// A block has reached the deadline of the transaction, which was not committed before.
    Expired = 52,
    /// The chain has no class of this name.
    ClassUnknown = 53,
    /// The version is not the current one of the class, or in a declaration the next one.
    ClassVersion = 54,
    /// Another class has this name.
    ClassExists = 55,
    /// No signer is an issuer of the class.
    ClassIssuer = 56,
    /// Too few administrators of the class have signed its next version.
    ClassAdministrator = 57,
    /// Data or metadata do not fit the schema of the class.
    ClassSchema = 58,
    /// Another asset of the class has this value in a unique field.
    ClassUnique = 59,
    /// The unique fields or the asset are not those of the class.
    ClassMismatch = 60,
    /// The policy of the federation allows only assets of classes.
    ClassRequired = 61,
    /// The policy of the federation lets no signer make classes.
    ClassMaker = 62,
    /// The class does not allow a further issue of the asset.
    SupplyFixed = 63,
    /// An input refers to shares that were retired, or moved to another ledger.
    OutputRetired = 64,
    /// The asset is a statement or a declaration.
    NotTransferable = 65,
    /// A statement is about an asset that is not committed.
    SubjectUnknown = 66,
    /// The sender spends an output in escrow before its deadline.
    EscrowLocked = 67,
    /// The receiver spends an output in escrow after its deadline.
    EscrowExpired = 68,
    /// A member of a group came without the others, or the hash is not that of all members.
    GroupIncomplete = 69,
    /// Another member of the group is refused.
    GroupRefused = 70,
    /// Two members of a group have the same input, unique value or idempotency key.
    GroupConflict = 71,
    /// No member of the group retires shares of a parent.
    ParentNotRetired = 72,
    /// The number is not that of the next policy.
    PolicyNumber = 73,
    /// The signer of a vote for a policy is no member, or has voted for it.
    PolicyVoter = 74,
    /// A policy is declared without the votes of more than two thirds of the power.
    PolicyQuorum = 75,
    /// The signer of a change of observers is no member.
    ObserverMember = 76,
    /// A change of observers does not name its member's last one.
    ObserverStale = 77,
    /// The member has an observer of this name or key, or the key is a validator's.
    ObserverExists = 78,
    /// The key has no admission that this member may revoke.
    ObserverUnknown = 79,
    /// The member has no place for another observer, or admits them too fast.
    ObserverLimit = 80,
    /// The class demands salt, and a transaction with data has none.
    ClassSalt = 81,
    /// A field is not sealed for the readers that the class demands.
    ClassSealed = 82,
    /// The class of a target does not allow an erasure on this ground, or not yet.
    ErasureGround = 83,
    /// The signers of an erasure are not those that its ground needs.
    ErasureSigner = 84,
    /// An erasure names a transaction that it cannot erase.
    ErasureTarget = 85,
    /// The signer of a vote for an erasure is no member, or has voted for it.
    ErasureVoter = 86,
    /// An erasure lacks the votes of more than two thirds of the power.
    ErasureQuorum = 87,
    /// This ledger has no link to the other chain.
    LinkUnknown = 88,
    /// The link is frozen or closed.
    LinkNotOpen = 89,
    /// The transaction is for another version of the link.
    LinkNumber = 90,
    /// The link has a name or a role that it cannot have.
    LinkMismatch = 91,
    /// The signer of a vote for a link is no member, or has voted for it.
    LinkVoter = 92,
    /// A link lacks the votes of more than two thirds of the power.
    LinkQuorum = 93,
    /// A proof is not by the validators that the link has now.
    LinkProof = 94,
    /// More shares would be away from their home than the cap of the link allows.
    LinkCap = 95,
    /// More shares would come home than are on the other ledger.
    LinkBalance = 96,
    /// A tally is missing, or another transaction has taken its number.
    MoveTally = 97,
    /// The deadline of a move has passed, is too far ahead, or has not come for a refund.
    MoveDeadline = 98,
    /// The asset cannot pass this link, or has another class.
    MoveAsset = 99,
    /// This ledger has no proof of the lock or the expiry.
    MoveUnproven = 100,
    /// The move has arrived, or was settled or refunded.
    MoveDone = 101,
    /// A notice is not true on this ledger.
    NoticeFalse = 102,
    /// Another shard declares classes and policies, or creates these shares.
    ClassShard = 103,
    /// The authority of the class has frozen the asset, an owner, a signer, or the receiver of new shares.
    Frozen = 104,
    /// The asset has expired.
    AssetExpired = 105,
    /// Too few keys of the authority have signed.
    AuthoritySigner = 106,
    /// No authority has this power over the asset, or the transaction does more than the power allows.
    AuthorityPower = 107,
    /// A record has changed since it was read.
    RevisionConflict = 108,
    /// An asset of the class has exactly one share.
    ClassShares = 109,
    /// A split would raise the sum of a conserved field, or of conserved amounts.
    ClassConserved = 110,
    /// Neither the custodian nor the owners have signed a handover.
    CustodySigner = 111,
    /// A freeze, a handover, an acceptance, a claim or the use of an allowance does not have the next number.
    NumberTaken = 112,
    /// No editor has signed for a record that has editors, or the record has none.
    RecordEditor = 113,
    /// The payment was paid back already.
    ReversalDone = 114,
    /// A receiver has not signed, or is not admitted.
    ClassReceiver = 115,
    /// A key that has signed is replaced, and signs nothing more.
    KeyReplaced = 130,
    /// A key has signed in the place of an address, and is not its last successor.
    KeyNotSuccessor = 131,
    /// A key of a validator cannot be replaced, and no successor signs for a member key.
    KeyOfValidator = 132,
    /// This chain has no such allowance for this owner, spender and asset, or an input is in escrow or has other owners.
    AllowanceUnknown = 133,
    /// The allowance is revoked, its time has passed, or its owner's key was replaced.
    AllowanceEnded = 134,
    /// The uses of an allowance would exceed its amount.
    AllowanceLimit = 135,
    /// The group does not pay the price of an allowance to its owner, or pays two uses with one output.
    AllowancePrice = 136,
    /// The refunds of a payment would be more than the payment.
    RefundTooLarge = 140,
    /// A refund names no payment that its payer has received from its receiver.
    RefundPayment = 141,
    /// A refund does not continue the earlier refunds of its payment.
    RefundStale = 142,
    /// A recall names a lot that is not frozen.
    RecallLot = 150,
    /// A part would expire later than a parent, or never.
    PartExpiry = 151,
}

#[doc(hidden)]
impl Rule {
    /// The refusal of a field. `why` continues a sentence that begins with the field.
    pub fn at(self, field: impl Display, why: impl Display) -> Refusal {
        let field = truncated(&field.to_string(), FIELD_BYTES_MAX).to_owned();
        Refusal::Rule { rule: self, field, why: why.to_string() }
    }
}
