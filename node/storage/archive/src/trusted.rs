//! Compares a ledger with a trust file.

use std::sync::Arc;

use cairn_ledger::{
    audit::Audit,
    block::{Block, BlockReference, Header, Place},
    chain::Ancestry,
    erasure::{ErasureSet, FalseMark},
    federation::FederationTip,
    genesis::Genesis,
    ids::Height,
    planted,
    recovery::is_recovery,
    trust::Trust,
};
use parking_lot::Mutex;

use crate::{Error, error::LedgerFault};

/// The chain that a ledger must be.
#[derive(Debug)]
pub struct Trusted {
    trust: Trust,
    /// Whether a recovery that is not confirmed is an error. Otherwise it is only shown: members
    /// restore their own backups with a genesis or a chain id, also unattended.
    is_strict: bool,
    /// Whether data may be missing whose erasure would lie after the last block, or on an abandoned branch.
    pub accepts_unproven: bool,
    /// What was read ahead, also after the last block. The reader of a backup adds to it.
    pub(crate) ahead: Arc<Mutex<Erasures>>,
}

/// The erasures of certified blocks, and the recoveries that may have abandoned others.
#[derive(Debug, Default)]
pub(crate) struct Erasures {
    pub(crate) set: ErasureSet,
    pub(crate) recoveries: Vec<Height>,
}

impl Erasures {
    pub(crate) fn note(&mut self, block: &Block) {
        self.set.add(block.erasures());
        self.recoveries.extend(is_recovery(&block.header).then_some(block.header.height));
    }

    /// The marks of a block that these neither prove nor explain.
    pub(crate) fn false_marks(&self, block: &Block) -> impl Iterator<Item = FalseMark> {
        let height = block.header.height;
        block
            .marks()
            .filter(|(index, mark)| !self.set.proves(block, *index, *mark))
            .filter(move |(_, mark)| {
                !self.recoveries.iter().any(|it| height < *it && *it <= mark.height)
            })
            .map(move |(index, mark)| FalseMark { place: Place { height, index }, mark })
    }
}

impl Trusted {
    /// Any chain with this genesis.
    pub fn of(genesis: Arc<Genesis>) -> Self {
        Self { is_strict: false, ..Self::strictly(Trust::of(genesis)) }
    }

    /// The chain of a trust file, with no other recoveries than it confirms.
    pub fn strictly(trust: Trust) -> Self {
        let is_strict = !planted!(RestoreIgnoresTheTrustFile);
        let trust = if is_strict { trust } else { Trust::of(Arc::clone(trust.genesis())) };
        Self { trust, is_strict, accepts_unproven: false, ahead: Arc::default() }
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

    /// Whether the trust file names a checkpoint or a recovery.
    pub(crate) fn names_blocks(&self) -> bool {
        self.trust.checkpoint().is_some() || !self.trust.recoveries().is_empty()
    }

    /// Whether a ledger may have these recoveries.
    pub(crate) fn accepts_recoveries(&self, recoveries: &[BlockReference]) -> bool {
        !self.is_strict || recoveries.iter().all(|it| self.confirms(it))
    }

    /// The transactions that lack their data, although no erasure covers them, not even one that was read ahead.
    pub fn unproven(&self, audit: &Audit) -> Vec<Place> {
        let ahead = self.ahead.lock();
        let unproven = audit.unproven().filter(|(_, it)| ahead.set.covering(it).next().is_none());
        unproven.map(|(place, _)| place).collect()
    }

    /// Checks that the ledger `name` has no unproven mark, if its last protocol demands that. A restore does not
    /// check this, because the members need a running chain to erase again.
    pub(crate) fn check_marks(&self, audit: &Audit, name: &str) -> Result<(), Error> {
        let unproven = self.unproven(audit);
        match unproven.first() {
            Some(&first) if audit.rules().proves_all_marks() && !self.accepts_unproven => Err(
                Error::ledger(name, LedgerFault::UnprovenMarks { first, count: unproven.len() }),
            ),
            _ => Ok(()),
        }
    }

    /// Checks a block of the ledger `name`, on which `voters` have voted.
    pub(crate) fn check(
        &self,
        header: &Header,
        voters: &FederationTip,
        name: &str,
    ) -> Result<(), Error> {
        let checked = Ancestry::of(&self.trust, voters).check_trusted(header);
        checked.map_err(|fault| Error::ledger(name, LedgerFault::Untrusted(fault)))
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

#[cfg(test)]
mod tests {
    use cairn_ledger::{erasure::Mark, ids::TransactionId};
    use cairn_store::{
        memory::MemoryStore,
        testing::{Federation, create, key},
    };

    use super::*;

    #[test]
    fn an_unproven_mark_fails_a_verification_from_protocol_4_on() {
        let validators = Federation::new(1).genesis.validators().to_vec();
        for (protocol, accepts, passes) in [(3, false, true), (4, false, false), (4, true, true)] {
            let genesis =
                Genesis::of_protocol(protocol, "marks".to_owned(), [7; 16], validators.clone());
            let federation =
                Federation { genesis: Arc::new(genesis.unwrap()), ..Federation::new(1) };
            let store = MemoryStore::new(&federation.genesis);
            let asset = create(&key(1), "a", &[(&[key(1).public()], 1)]);
            let mut block = Block::clone(&federation.commit(&store, &[asset.bytes]));
            let mark = Mark { erasure: TransactionId([9; 32]), height: Height(9), time_ms: 9000 };
            block.erase(0, mark).unwrap();
            let mut audit = Audit::new(Arc::clone(&federation.genesis));
            audit.check(&block.encode(1)).unwrap();
            let mut trusted = Trusted::of(Arc::clone(&federation.genesis));
            trusted.accepts_unproven = accepts;
            assert_eq!(trusted.unproven(&audit).len(), 1);
            assert_eq!(trusted.check_marks(&audit, "ledger").is_ok(), passes, "{protocol}");
        }
    }
}
