//! Compares a ledger with a trust file.

use std::{path::Path, sync::Arc};

use cairn_ledger::{
    audit::Audit,
    block::{BlockReference, Header},
    genesis::Genesis,
    trust::{Trust, is_trust_file},
};

use crate::trust;
use cairn_base::exit::Failure;

/// The chain that a ledger must be.
pub(crate) struct Trusted {
    trust: Trust,
    /// Whether a recovery that is not confirmed is an error. Otherwise it is only shown: members
    /// restore their own backups with a genesis or a chain id, also unattended.
    is_strict: bool,
}

impl Trusted {
    /// Any chain with this genesis.
    pub(crate) fn of(genesis: Arc<Genesis>) -> Self {
        Self { trust: Trust::of(genesis), is_strict: false }
    }

    /// Reads a trust file, which is strict, or a genesis.
    pub(crate) fn read(path: &Path) -> Result<Self, Failure> {
        let (trust, text) = trust::read(path)?;
        Ok(Self { trust, is_strict: is_trust_file(&text) })
    }

    /// The same, in which a genesis confirms no recovery.
    pub(super) fn strict(self) -> Self {
        Self { is_strict: true, ..self }
    }

    pub(crate) fn genesis(&self) -> &Arc<Genesis> {
        self.trust.genesis()
    }

    /// Whether a recovery of a ledger that passed is named, or lies before the checkpoint.
    pub(super) fn confirms(&self, recovery: &BlockReference) -> bool {
        let checkpoint = self.trust.checkpoint();
        self.trust.recoveries().contains(recovery)
            || checkpoint.is_some_and(|it| recovery.height <= it.block.height)
    }

    pub(super) fn check(&self, header: &Header) -> Result<(), String> {
        self.trust.check(header).map_err(|error| format!("is not the trusted chain: {error}"))
    }

    /// Checks a ledger after its last block.
    pub(super) fn check_end(&self, audit: &Audit) -> Result<(), String> {
        let last = audit.tip().height;
        if let Some(height) =
            self.trust.checkpoint().map(|it| it.block.height).filter(|it| *it > last)
        {
            return Err(format!(
                "was read up to block {last}, which is before the checkpoint at height {height}, so earlier keys could have made it: only a trust file with an earlier checkpoint or none accepts it"
            ));
        }
        let unconfirmed = audit.recoveries().iter().filter(|it| !self.confirms(it));
        let unconfirmed: Vec<_> = unconfirmed.copied().collect();
        if self.is_strict && !unconfirmed.is_empty() {
            return Err(format!("has {}", trust::how_to_confirm(&unconfirmed)));
        }
        Ok(())
    }
}
