//! Compares a ledger with a trust file.

use std::sync::Arc;

use cairn_ledger::{
    audit::Audit,
    block::{BlockReference, Header},
    genesis::Genesis,
    trust::Trust,
};

use crate::{Error, error::LedgerFault};

/// The chain that a ledger must be.
#[derive(Debug)]
pub struct Trusted {
    trust: Trust,
    /// Whether a recovery that is not confirmed is an error. Otherwise it is only shown: members
    /// restore their own backups with a genesis or a chain id, also unattended.
    is_strict: bool,
}

impl Trusted {
    /// Any chain with this genesis.
    pub fn of(genesis: Arc<Genesis>) -> Self {
        Self { trust: Trust::of(genesis), is_strict: false }
    }

    /// The chain of a trust file, with no other recoveries than it confirms.
    pub fn strictly(trust: Trust) -> Self {
        Self { trust, is_strict: true }
    }

    /// The genesis of the chain.
    pub fn genesis(&self) -> &Arc<Genesis> {
        self.trust.genesis()
    }

    /// Whether a recovery of a ledger that passed is named, or lies before the checkpoint.
    pub fn confirms(&self, recovery: &BlockReference) -> bool {
        let checkpoint = self.trust.checkpoint();
        self.trust.recoveries().contains(recovery)
            || checkpoint.is_some_and(|it| recovery.height <= it.block.height)
    }

    /// Checks a block of the ledger `name`.
    pub(crate) fn check(&self, header: &Header, name: &str) -> Result<(), Error> {
        self.trust.check(header).map_err(|error| Error::ledger(name, LedgerFault::Untrusted(error)))
    }

    /// Checks the ledger `name` after its last block.
    pub(crate) fn check_end(&self, audit: &Audit, name: &str) -> Result<(), Error> {
        let last = audit.tip().height;
        if let Some(checkpoint) =
            self.trust.checkpoint().map(|it| it.block.height).filter(|it| *it > last)
        {
            return Err(Error::ledger(name, LedgerFault::BeforeCheckpoint { last, checkpoint }));
        }
        let unconfirmed = audit.recoveries().iter().filter(|it| !self.confirms(it));
        let unconfirmed: Vec<_> = unconfirmed.copied().collect();
        if self.is_strict && !unconfirmed.is_empty() {
            return Err(Error::ledger(name, LedgerFault::UnconfirmedRecoveries(unconfirmed)));
        }
        Ok(())
    }
}
