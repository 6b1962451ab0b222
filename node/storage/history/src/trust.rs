//! Holds a validator to the chain that its trust file names. Certificates alone would let it follow
//! whoever has the keys of earlier validators.

use std::sync::Arc;

use cairn_ledger::{
    block::Header,
    chain::{Ancestry, TrustFault},
    ids::Height,
    trust::Trust,
};
use cairn_store::Store;

use super::History;

impl History {
    /// The same history, whose chain must pass through the blocks of a trust file.
    ///
    /// # Errors
    /// When a stored block contradicts the file. A block that cannot be read now is checked at the
    /// next start. A pruned one is checked only if it changed the federation.
    pub fn trusting(self, trust: Trust, store: &dyn Store) -> Result<Self, TrustFault> {
        let history = Self { trust: Some(Arc::new(trust)), ..self };
        let named = history.trust.iter().flat_map(|trust| trust.blocks());
        for height in named.map(|block| block.height).chain([store.tip().height]) {
            let copy =
                |error| history.or_copy(height, Err(error)).map(|it| Some(it?.header.clone()));
            if let Ok(Some(header)) = store.header(height).or_else(copy) {
                history.check_trusted(&header)?;
            }
        }
        let checkpoint = history.trust.as_ref().and_then(|trust| trust.checkpoint());
        let after = checkpoint.map(|it| it.block.height.next());
        if let Some(height) = after.filter(|it| *it <= store.tip().height) {
            history.with_ancestry(height, |it| it.check_before(height))?;
        }
        Ok(history)
    }

    /// The trust file of this validator.
    pub fn trust(&self) -> Option<&Arc<Trust>> {
        self.trust.as_ref()
    }

    /// Checks that a block may be part of the trusted chain. The history has all changes before it.
    ///
    /// # Errors
    /// As [`Ancestry::check_trusted`].
    pub fn check_trusted(&self, header: &Header) -> Result<(), TrustFault> {
        self.with_ancestry(header.height, |it| it.check_trusted(header))
    }

    /// Runs a check for the block at a height, if there is a trust file.
    fn with_ancestry(
        &self,
        height: Height,
        check: impl FnOnce(Ancestry<'_>) -> Result<(), TrustFault>,
    ) -> Result<(), TrustFault> {
        let Some(trust) = &self.trust else { return Ok(()) };
        let epoch = self.epoch_at(height);
        let tip = self.tip();
        check(Ancestry::with_voters(trust, &epoch.set, epoch.made, tip.recoveries()))
    }

    /// Why a chain that ends at `tip` may still be a forgery.
    pub fn unconfirmed_because(&self, tip: Height) -> Option<String> {
        let last = self.trust.as_ref()?.blocks().map(|block| block.height).max()?;
        (tip < last).then(|| format!("it has not reached block {last}, which its trust file names"))
    }
}

#[cfg(test)]
mod tests {
    use cairn_ledger::{block::BlockReference, ids::BlockId};
    use cairn_store::{memory::MemoryStore, testing::Federation};

    use super::*;

    /// A node that joins from a snapshot never sees the block of this branch at the height of the recovery.
    #[test]
    fn a_block_of_a_branch_that_a_named_recovery_has_abandoned_is_not_trusted() {
        let federation = Federation::newest(4);
        let [abandoned, empty] = [(); 2].map(|()| MemoryStore::new(&federation.genesis));
        let [first, _, third] = [(); 3].map(|()| federation.commit(&abandoned, &[]));
        let recovery = BlockReference { height: Height(2), block_id: BlockId([7; 32]) };
        let mut trust = Trust::of(Arc::clone(&federation.genesis));
        trust.add_recovery(recovery).unwrap();
        let history = History::founded(&federation.genesis).trusting(trust, &empty).unwrap();
        assert_eq!(history.check_trusted(&first.header), Ok(()));
        assert_eq!(history.check_trusted(&third.header), Err(TrustFault::MissedRecovery(recovery)));
    }
}
