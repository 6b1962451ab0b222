//! Whether an erasure covers a transaction of a block. The answer is the same for its erased form.

use super::{Erasure, Ground, form::ErasedForm};
use crate::{
    block::{Block, Header, PartHashes},
    execution::Outcome,
    ids::TransactionId,
    json::{self, Strictness, Value},
    limits::STORED_TRANSACTION_BYTES_MAX,
    recovery::is_recovery,
    refusal::{Refusal, Rule},
    transaction::{Declaration, Operation, Parsed, RESERVED, parse_stored},
};

/// Why a transaction keeps its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Uncovered {
    /// Its leaf has no hash of the data alone.
    #[error("its block is of protocol 1, whose leaves hash the whole transaction")]
    Protocol1,
    /// The rules read its data.
    #[error("it is a declaration, whose data the rules need")]
    Declaration,
    /// The federation's record follows from its data.
    #[error(
        "it is an election, a vote, a key's registration or an upgrade, whose data the rules need"
    )]
    Governance,
    /// The bytes are damaged, or no valid erased form.
    #[error("it cannot be read")]
    Unreadable,
    /// It is no target.
    #[error("the erasure does not name it")]
    NotNamed,
    /// The authority was checked for another asset.
    #[error("it belongs to another asset than the erasure names")]
    OtherAsset,
    /// Its block is not before `before_ms`.
    #[error("its period of retention has not ended")]
    TooRecent,
}

impl Uncovered {
    /// The refusal with which admission rejects an erasure that has this target.
    pub fn refusal(self, target: TransactionId) -> Refusal {
        let why = format_args!("has transaction {target}, which cannot be erased: {self}");
        Rule::ErasureTarget.at("asset.data.targets", why)
    }
}

/// All that decides whether an erasure covers a transaction of a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Erasable {
    /// A committed transaction.
    Committed {
        /// The id by which a target names it.
        id: TransactionId,
        /// The asset that it creates or transfers.
        asset: TransactionId,
        /// The time of its block, in milliseconds since 1970.
        time_ms: u64,
    },
    /// A refused copy.
    Refused {
        /// Its [`refused_names`].
        names: Vec<TransactionId>,
        /// The asset that it claims to transfer or to issue more of.
        asset: Option<TransactionId>,
    },
}

impl Erasable {
    /// Reads a transaction of the block with this header, whole or erased.
    ///
    /// # Errors
    /// When no erasure can cover it.
    pub fn of(header: &Header, bytes: &[u8], outcome: &Outcome) -> Result<Self, Uncovered> {
        check_block(header)?;
        match outcome {
            Outcome::Refused(_) => {
                let asset = claimed_ids(bytes, outcome).and_then(|claimed| claimed.asset);
                Ok(Self::Refused { names: refused_names(bytes, outcome), asset })
            }
            Outcome::Committed => Self::committed(header, &parse_erasable(bytes)?),
        }
    }

    /// Like [`Erasable::of`], for a committed transaction that is parsed already.
    ///
    /// # Errors
    /// As [`Erasable::of`].
    pub fn committed(header: &Header, parsed: &Parsed) -> Result<Self, Uncovered> {
        check_block(header)?;
        check_kind(parsed)?;
        // The rules have used a registration or an upgrade only if its block changes the federation.
        if header.changes_federation() && parsed.has_governance_form() {
            return Err(Uncovered::Governance);
        }
        Ok(Self::Committed { id: parsed.id(), asset: parsed.asset(), time_ms: header.time_ms })
    }

    /// Like [`Erasable::of`], for the transaction at an index of a block.
    ///
    /// # Errors
    /// As [`Erasable::of`].
    pub fn at(block: &Block, index: u32) -> Result<Self, Uncovered> {
        let bytes = block.body.get(index as usize).ok_or(Uncovered::Unreadable)?;
        let outcome = block.outcomes.get(index as usize).ok_or(Uncovered::Unreadable)?;
        Self::of(&block.header, bytes, outcome)
    }
}

impl Erasure {
    /// Whether this erasure, once it is committed, removes the data of a transaction.
    ///
    /// # Errors
    /// Why it does not.
    pub fn covers(&self, transaction: &Erasable) -> Result<(), Uncovered> {
        let find_target =
            |id: &TransactionId| self.targets.iter().find(|target| target.transaction == *id);
        match transaction {
            Erasable::Refused { names, asset } => {
                let mut targets = names.iter().filter_map(find_target).peekable();
                if targets.peek().is_none() {
                    return Err(Uncovered::NotNamed);
                }
                // A copy that claims no asset goes with the CREATE that it repeats. An election needs no class, so the
                // asset does not matter for it. `before_ms` limits only the original, and its copies are covered in any
                // block.
                let is_covered = self.ground == Ground::Election
                    || targets.any(|target| target.asset == asset.unwrap_or(target.transaction));
                if is_covered { Ok(()) } else { Err(Uncovered::OtherAsset) }
            }
            Erasable::Committed { id, asset, time_ms } => {
                let target = find_target(id).ok_or(Uncovered::NotNamed)?;
                if target.asset != *asset && !planted!(ErasureOfAnyAsset) {
                    return Err(Uncovered::OtherAsset);
                }
                if self.before_ms.is_some_and(|before| *time_ms >= before) {
                    return Err(Uncovered::TooRecent);
                }
                Ok(())
            }
        }
    }
}

/// The id that a refused copy claims, or claimed before it was erased.
pub fn refused_id(bytes: &[u8], outcome: &Outcome) -> Option<TransactionId> {
    Some(claimed_ids(bytes, outcome)?.id)
}

/// The ids that a refused copy states about itself. Nothing proves them.
#[derive(Clone, Copy)]
pub(crate) struct ClaimedIds {
    pub(crate) id: TransactionId,
    /// The asset that the copy claims to transfer or to issue more of.
    pub(crate) asset: Option<TransactionId>,
}

/// Reads a refused copy, whole or erased. `None` if it has no readable id.
pub(crate) fn claimed_ids(bytes: &[u8], outcome: &Outcome) -> Option<ClaimedIds> {
    if let Some(form) = ErasedForm::read(bytes, outcome) {
        return Some(ClaimedIds { id: form.refused_id()?, asset: form.erased.asset });
    }
    if bytes.len() > STORED_TRANSACTION_BYTES_MAX {
        return None;
    }
    let copy = json::parse(bytes, Strictness::Lenient).ok()?;
    let id_at =
        |path: &[&str]| path.iter().copied().try_fold(&copy, Value::get)?.as_str()?.parse().ok();
    Some(ClaimedIds {
        id: id_at(&["id"])?,
        asset: id_at(&["asset", "id"]).or_else(|| id_at(&["metadata", RESERVED, "issue"])),
    })
}

/// The targets that cover a refused copy: its id, or without one the SHA-256 of its bytes; and the committed
/// transaction that has the same body or idempotency key.
pub fn refused_names(bytes: &[u8], outcome: &Outcome) -> Vec<TransactionId> {
    let Outcome::Refused(why) = outcome else { return Vec::new() };
    let own_name = match refused_id(bytes, outcome) {
        Some(id) => id,
        None => TransactionId(PartHashes::of(bytes, outcome).data.0),
    };
    std::iter::once(own_name).chain(why.repeated_transaction()).collect()
}

/// Reads a committed transaction, unless the rules need its data in any block.
pub(super) fn parse_erasable(bytes: &[u8]) -> Result<Parsed, Uncovered> {
    let parsed = parse_stored(bytes.into()).map_err(|_| Uncovered::Unreadable)?;
    check_kind(&parsed)?;
    Ok(parsed)
}

/// Whether an erasure of a committed transaction must wait for protocol 4, before which not all programs read its
/// erased form.
pub fn needs_protocol_4(transaction: &Parsed) -> bool {
    transaction.operation() == Operation::Vote
        || transaction.terms().is_some_and(|terms| terms.declares.is_some())
        || transaction.has_governance_form()
}

fn check_block(header: &Header) -> Result<(), Uncovered> {
    match header.federation {
        None => Err(Uncovered::Protocol1),
        // The transactions of a recovery register new consensus keys.
        Some(_) if is_recovery(header) => Err(Uncovered::Governance),
        Some(_) => Ok(()),
    }
}

/// Refuses the kinds of transactions whose data the rules need. Votes and notices pass: a vote counts without its
/// metadata, and notices can be stated again.
fn check_kind(parsed: &Parsed) -> Result<(), Uncovered> {
    match (parsed.declaration(), parsed.operation()) {
        (Some(Declaration::Notices), _) => Ok(()),
        (Some(_), _) => Err(Uncovered::Declaration),
        (None, Operation::ValidatorElection | Operation::ChainMigrationElection) => {
            Err(Uncovered::Governance)
        }
        (None, Operation::Create | Operation::Transfer | Operation::Vote) => Ok(()),
    }
}
