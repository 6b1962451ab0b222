//! The federation at the end of a chain, and what the header of the next block says about it.

use std::sync::Arc;

use super::Federation;
use crate::{
    block::{BlockReference, FederationLink, Header, Lineage},
    election::Electorate,
    encoding::DecodeError,
    genesis::Genesis,
    ids::{Hash, Height},
    protocol::Protocol,
    recovery::{self, RecoveryError},
    transaction::Parsed,
    validator_set::ValidatorSet,
};

/// The federation at the end of a chain, which votes on the next block.
#[derive(Clone, Debug)]
pub struct FederationTip {
    record: Arc<Federation>,
    /// The hash of the record.
    hash: Hash,
    /// The height of the block that changed it last.
    changed: Height,
    /// The blocks of all recoveries, oldest first. They are not in the record, whose hash protocol 2 has fixed.
    recoveries: Arc<[BlockReference]>,
}

impl FederationTip {
    /// The federation before the first block.
    pub fn founded(genesis: &Genesis) -> Self {
        let record = Arc::new(Federation::founded(genesis));
        Self { hash: record.hash(), record, changed: Height(0), recoveries: Arc::default() }
    }

    fn with_record(&self, record: Federation, changed: Height) -> Self {
        let recoveries = Arc::clone(&self.recoveries);
        Self { hash: record.hash(), record: Arc::new(record), changed, recoveries }
    }

    /// What the header of a block says that leads from this federation to `next`.
    fn link_to(&self, next: &Self, extension: [u8; 16]) -> FederationLink {
        let has_lineage = self.rules().commits_to_recoveries();
        let lineage = has_lineage.then(|| Lineage::of(self.set(), &self.recoveries));
        let changed = self.changed;
        FederationLink { current: self.hash, next: next.hash, changed, extension, lineage }
    }

    /// The protocol of the next block.
    pub fn protocol(&self) -> u16 {
        self.rules().number()
    }

    /// The rules of the next block.
    pub fn rules(&self) -> Protocol {
        self.record.rules()
    }

    /// The validators, open elections and observers.
    pub fn record(&self) -> &Arc<Federation> {
        &self.record
    }

    /// The validators that vote on the next block.
    pub fn set(&self) -> &Arc<ValidatorSet> {
        self.record.set()
    }

    /// The height of the block that changed the record last; 0 if it is still that of the genesis.
    pub fn changed(&self) -> Height {
        self.changed
    }

    /// The federation after the block at `changed`, if only proposals, votes and changes of observers came since this
    /// one. `elections` is of [`Federation::encode_elections`]. The caller checks the result against a header.
    ///
    /// # Errors
    /// When the bytes are malformed.
    pub fn with_elections(&self, elections: &[u8], changed: Height) -> Result<Self, DecodeError> {
        Ok(self.with_record(self.record.with_elections(elections)?, changed))
    }

    /// The blocks with which the chain continued after the loss of a quorum, oldest first.
    pub fn recoveries(&self) -> &[BlockReference] {
        &self.recoveries
    }

    /// The voters in elections.
    pub fn electorate(&self) -> Electorate {
        let record = self.rules().changes_validators().then(|| Arc::clone(&self.record));
        Electorate::new(self.set(), record)
    }

    /// The federation after the block at `height`, in which these transactions were committed; and
    /// what the header of the block must say.
    pub fn after<'a>(
        &self,
        height: Height,
        committed: impl IntoIterator<Item = &'a Parsed>,
    ) -> (Self, Option<FederationLink>) {
        let next = match self.record.after(height, committed) {
            Some(record) => self.with_record(record, height),
            None => self.clone(),
        };
        // The extension stays zero, because the scores of the proposers are not known here: see `is_named`.
        let link = next.rules().changes_validators().then(|| self.link_to(&next, [0; 16]));
        (next, link)
    }

    /// Like [`Self::after`], for a [`recovery`] with these registrations. The id of its block is not known yet:
    /// [`FederationTip::decided`] adds it.
    ///
    /// # Errors
    /// In protocol 1, and when too few consensus keys are replaced.
    pub fn recovered<'a>(
        &self,
        height: Height,
        committed: impl IntoIterator<Item = &'a Parsed>,
    ) -> Result<(Self, FederationLink), RecoveryError> {
        if !self.rules().changes_validators() {
            return Err(RecoveryError::Protocol);
        }
        let record = self.record.after_recovery(height, committed);
        recovery::check(self.rules(), self.set(), record.set())?;
        let next = self.with_record(record, height);
        let link = self.link_to(&next, recovery::MARK);
        Ok((next, link))
    }

    /// Whether a transaction replaces a consensus key if a recovery at `height` has it.
    pub fn registers(&self, height: Height, transaction: &Parsed) -> bool {
        self.record.after_recovery(height, [transaction]).set() != self.set()
    }

    /// Completes the federation after a block, once that block is decided.
    #[must_use]
    pub fn decided(mut self, header: &Header) -> Self {
        if recovery::is_recovery(header) {
            self.recoveries = self.recoveries.iter().copied().chain([header.reference()]).collect();
        }
        self
    }

    /// Whether a block stays in protocol 1, whatever its transactions are. Programs that know only
    /// protocol 1 take an upgrade for an ordinary asset, and their blocks are valid.
    pub fn is_kept_by(&self, header: &Header) -> bool {
        !self.rules().changes_validators() && header.federation.is_none()
    }

    /// The federation after a decided block, in which these transactions were committed. `None` if
    /// its header names another one.
    pub fn follow<'a>(
        &self,
        header: &Header,
        committed: impl IntoIterator<Item = &'a Parsed>,
    ) -> Option<Self> {
        let (next, link) = if self.is_kept_by(header) {
            (self.clone(), None)
        } else if recovery::is_recovery(header) {
            let (next, link) = self.recovered(header.height, committed).ok()?;
            (next, Some(link))
        } else {
            self.after(header.height, committed)
        };
        is_named(header, link.as_ref()).then(|| next.decided(header))
    }
}

/// Whether a header names the federations of `link`. The extension is not compared, because in an ordinary block it has
/// the scores of the proposers, which only the voters check.
pub fn is_named(header: &Header, link: Option<&FederationLink>) -> bool {
    match (&header.federation, link) {
        (Some(in_header), Some(link)) => {
            *in_header == FederationLink { extension: in_header.extension, ..link.clone() }
        }
        (in_header, link) => in_header.as_ref() == link,
    }
}

#[cfg(test)]
mod tests;
