//! Verifies blocks, without I/O. Clients' signatures and the ledger's rules are not checked again: the
//! certificate says that a quorum has checked them.

use std::sync::Arc;

use cairn_ledger::{
    block::{self, Header},
    chain::{Ancestry, parse_committed},
    erasure::refused_id,
    execution::Outcome,
    federation::FederationTip,
    ids::TransactionId,
    planted,
    refusal::RecordedRefusal,
    transaction::Parsed,
    trust::Trust,
    validator_set::ValidatorSet,
    vote::Certificate,
};

use crate::{Position, error::Fault, position::Membership};

const TOO_NEW: &str = "it needs a later version of Cairn than this sink has";

/// A verified block.
#[derive(Clone, Debug)]
pub struct Block {
    /// Its header.
    pub header: Header,
    /// The signatures of a quorum of `voters`.
    pub certificate: Certificate,
    /// Its transactions, in order.
    pub transactions: Vec<Transaction>,
    /// The position after it.
    pub position: Position,
    /// The validators that voted on it.
    pub voters: Arc<ValidatorSet>,
    /// The validators that vote on the next block.
    pub next_voters: Arc<ValidatorSet>,
}

/// A decided transaction.
#[derive(Clone, Debug)]
pub enum Transaction {
    /// The block has committed it.
    Committed(Parsed),
    /// The block has refused it.
    Refused {
        /// Any bytes.
        bytes: Arc<[u8]>,
        /// The id that they claim.
        id: Option<TransactionId>,
        /// The reason.
        refusal: RecordedRefusal,
    },
}

/// The validators of the next block.
#[derive(Clone, Debug)]
pub(crate) struct Voters {
    pub(crate) set: Arc<ValidatorSet>,
    pub(crate) membership: Arc<Membership>,
    /// The whole record, which only a block that changes the federation needs.
    pub(crate) federation: Option<FederationTip>,
}

impl Voters {
    pub(crate) fn of(federation: FederationTip) -> Self {
        let set = Arc::clone(federation.set());
        let membership = Membership::of(&federation);
        Self { set, membership, federation: Some(federation) }
    }

    /// Checks that these validators have decided a header, and that the trust file allows it.
    pub(crate) fn check(
        &self,
        header: &Header,
        certificate: &Certificate,
        trust: &Trust,
    ) -> Result<(), Fault> {
        let height = header.height;
        let Membership { changed, recoveries, .. } = &*self.membership;
        let ancestry = Ancestry::with_voters(trust, &self.set, *changed, recoveries);
        ancestry.check(header, certificate).map_err(|why| Fault::in_block(height, why))?;
        if planted!(SinkLeavesItsCheckpoint) {
            return Ok(());
        }
        ancestry.check_early_recoveries(header).map_err(|why| Fault::in_block(height, why))
    }

    /// Verifies a block apart from its parent, and becomes the validators after it.
    pub(crate) fn take(&mut self, bytes: &[u8], trust: &Trust) -> Result<Block, Fault> {
        let height = block::front(bytes).map_err(Fault::invalid)?.height;
        let block = block::Block::decode(bytes, self.set.founders())
            .map_err(|_| Fault::in_block(height, "its content does not match its header"))?;
        self.check(&block.header, &block.certificate, trust)?;
        let parsed: Result<Vec<_>, _> = parse_committed(&block).into_iter().collect();
        let block::Block { header, body, outcomes, certificate } = block;
        let parsed = parsed.map_err(|_| Fault::in_block(height, TOO_NEW))?;
        let voters = Arc::clone(&self.set);
        if header.changes_federation() {
            let next = self.federation.as_ref().and_then(|it| it.follow(&header, &parsed));
            let next = next.ok_or_else(|| Fault::in_block(height, "it names other validators"))?;
            if !next.rules().is_supported() {
                return Err(Fault::in_block(height, TOO_NEW));
            }
            *self = Self::of(next);
        }
        let mut parsed = parsed.into_iter();
        let decided = body.into_iter().zip(outcomes).map(|(bytes, outcome)| match outcome {
            Outcome::Committed => Transaction::Committed(parsed.next().expect("each was parsed")),
            Outcome::Refused(ref refusal) => Transaction::Refused {
                id: refused_id(&bytes, &outcome),
                bytes,
                refusal: refusal.clone(),
            },
        });
        let position = Position::after(&header, Arc::clone(&self.membership));
        let transactions = decided.collect();
        let next_voters = Arc::clone(&self.set);
        Ok(Block { header, certificate, transactions, position, voters, next_voters })
    }
}
