//! Holds a validator to the chain that its trust file names. Certificates alone would let it follow
//! whoever has the keys of earlier validators.

use std::sync::Arc;

use cairn_ledger::{
    block::Header,
    ids::Height,
    trust::{Trust, TrustError},
};
use cairn_store::Store;

use super::History;

impl History {
    /// The same history, whose chain must pass through the blocks of a trust file.
    ///
    /// # Errors
    /// When a stored block contradicts the file. A block that cannot be read now is checked at the
    /// next start. A pruned one is checked only if it changed the federation.
    pub fn trusting(self, trust: Trust, store: &dyn Store) -> Result<Self, TrustError> {
        let history = Self { trust: Some(Arc::new(trust)), ..self };
        let named = history.trust.iter().flat_map(|trust| trust.blocks());
        for height in named.map(|block| block.height).chain([store.tip().0.height]) {
            let copy =
                |error| history.or_copy(height, Err(error)).map(|it| Some(it?.header.clone()));
            if let Ok(Some(header)) = store.header(height).or_else(copy) {
                history.check_trusted(&header)?;
            }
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
    /// When the trust file names another block at its height, or when it follows the checkpoint and
    /// the history does not lead through the validators of the checkpoint.
    pub fn check_trusted(&self, header: &Header) -> Result<(), TrustError> {
        let Some(trust) = &self.trust else { return Ok(()) };
        trust.check(header)?;
        let passed = trust.checkpoint().filter(|it| it.block.height < header.height);
        let other = passed.filter(|it| it.validators != *self.at(it.block.height.next()));
        other.map_or(Ok(()), |it| Err(TrustError::OtherValidators(it.block.height)))
    }

    /// Why a chain that ends at `tip` may still be a forgery.
    pub fn unconfirmed_because(&self, tip: Height) -> Option<String> {
        let last = self.trust.as_ref()?.blocks().map(|block| block.height).max()?;
        (tip < last).then(|| format!("it has not reached block {last}, which its trust file names"))
    }
}
