//! Why admission rejects a transaction, and whether a later block could change that.
//!
//! This validator may lack blocks that others have. If the rules refuse a transaction because something is [`Missing`]
//! from the state, the rejection is therefore provisional: see [`super`]. An *entry* is a fact in the
//! [registry](cairn_ledger::registry), such as a class or a vote.

use std::fmt;

use cairn_ledger::{
    ids::{Height, TransactionId},
    refusal::{Refusal, Rule},
    transaction::RespelledNumber,
};
use cairn_mempool::Prerequisite;

use crate::error::ApiError;

/// The rules that a transaction may break only because this validator lacks an entry of the registry.
const RULES_THAT_READ_ENTRIES: &[Rule] = &[
    // Policies, and motions on classes
    Rule::ClassRequired,
    Rule::ClassMaker,
    Rule::PolicyNumber,
    Rule::PolicyQuorum,
    // Erasures
    Rule::ErasureTarget,
    Rule::ErasureSigner,
    Rule::ErasureQuorum,
    // Links, and motions on them
    Rule::LinkUnknown,
    Rule::LinkNotOpen,
    Rule::LinkNumber,
    Rule::LinkQuorum,
    Rule::NoticeFalse,
    // Observers
    Rule::ObserverStale,
    // Numbered entries of registers
    Rule::Frozen,
    Rule::AuthoritySigner,
    Rule::AuthorityPower,
    Rule::RevisionConflict,
    Rule::CustodySigner,
    Rule::NumberTaken,
    Rule::RecordEditor,
    Rule::ClassReceiver,
    // Replacements of keys
    Rule::KeyNotSuccessor,
    Rule::RefundPayment,
    Rule::RefundStale,
];

/// A transaction that admission rejected.
#[derive(Clone, Debug)]
pub(crate) struct RejectedTransaction {
    /// `None` if the transaction could not be parsed.
    pub(crate) id: Option<TransactionId>,
    pub(crate) refusal: Refusal,
    /// What the client is told beyond the refusal.
    pub(super) fault: Option<FaultDetail>,
    /// Set if the signatures are valid, and a block that is not here yet could change the result.
    pub(super) missing: Option<Missing>,
}

/// The part of the state that a transaction, or its group, needs and that this validator lacks.
#[derive(Clone, Copy, Debug)]
pub(super) enum Missing {
    /// The transaction of an input.
    Input(TransactionId),
    /// A class, an asset, a policy, a link, a vote, the target of an erasure, a change of observers, or a numbered entry
    /// of a register.
    Entry,
    /// The upgrade to the protocol that has the transaction's syntax.
    Upgrade,
}

impl Missing {
    /// `None` if no missing input or entry can cause this refusal.
    pub(super) fn from_refusal(refusal: &Refusal) -> Option<Self> {
        if let Refusal::InputUnknown(id) = refusal {
            return Some(Self::Input(*id));
        }
        let may_lack_entry = Prerequisite::may_cause(refusal.number())
            || matches!(refusal, Refusal::Rule { rule, .. } if RULES_THAT_READ_ENTRIES.contains(rule));
        may_lack_entry.then_some(Self::Entry)
    }
}

/// Details that the refusal's text does not contain, because that text must equal BigchainDB's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum FaultDetail {
    /// The first input with an invalid signature.
    Signature { input: usize },
    /// The first input that has too few signatures for its output's condition.
    TooFewSignatures { input: usize, have: usize, need: usize },
    /// Something is [`Missing`] here, and this validator may be behind the others.
    Behind(Behind),
    /// The id does not match because the signer spells this number in another way.
    Respelled(Box<RespelledNumber>),
    /// The index of the output that an input names, which does not fit into 32 bits.
    OutputIndex { transaction: TransactionId, index: String },
}

/// Why this validator may lack blocks that the other validators have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Behind {
    /// No quorum responds, so the other validators may have decided more blocks.
    NoQuorum,
    /// A quorum reports this height, which is not stored here yet.
    Below(Height),
    /// The last block may have upgraded the protocol, and its epoch has not begun here yet.
    EpochChanging,
}

impl fmt::Display for Behind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoQuorum => write!(f, "no quorum of them answers"),
            Self::Below(height) => write!(f, "they decide block {height}, which is not here yet"),
            Self::EpochChanging => write!(f, "the federation is changing"),
        }
    }
}

impl From<RejectedTransaction> for ApiError {
    fn from(rejected: RejectedTransaction) -> Self {
        let RejectedTransaction { refusal, fault, missing, .. } = rejected;
        let Some(fault) = fault else { return Self::Refused(refusal) };
        match fault {
            FaultDetail::Signature { input } => Self::SignatureInvalid { input },
            FaultDetail::TooFewSignatures { input, have, need } => {
                Self::TooFewSignatures { input, have, need }
            }
            FaultDetail::Respelled(number) => Self::Respelled { refusal, number },
            FaultDetail::OutputIndex { transaction, index } => {
                Self::OutputIndex { transaction, index }
            }
            FaultDetail::Behind(behind) => match missing {
                Some(Missing::Entry | Missing::Upgrade) => {
                    Self::NotCurrent(format!("here {refusal}, and {behind}"))
                }
                Some(Missing::Input(_)) | None => {
                    Self::NotCurrent(format!("what is spent is not known here, and {behind}"))
                }
            },
        }
    }
}
