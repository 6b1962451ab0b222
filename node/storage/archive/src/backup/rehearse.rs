//! Restores a backup to a directory that is removed afterwards.

use std::{path::Path, sync::Arc};

use cairn_ledger::audit::Audit;
use cairn_store::{DamagedBlocks, Store, StoreReader, embedded::Embedded};

use super::Blocks;
use crate::{
    Error, Monitor, error::DirectoryFault, ledger::EmbeddedDestination, scratch::ScratchDirectory,
};

impl Blocks<'_> {
    /// Restores the blocks to a new directory in `scratch`, opens it as a validator does, and removes it.
    pub fn rehearse(&mut self, scratch: &Path, monitor: &dyn Monitor) -> Result<Audit, Error> {
        let directory = ScratchDirectory::new(scratch)?;
        let data = directory.path.join("data");
        let audit = self.restore(&EmbeddedDestination(&data), monitor)?;
        self.check_opens(&data, &audit).map(|()| audit)
    }

    fn check_opens(&self, data: &Path, audit: &Audit) -> Result<(), Error> {
        let store =
            Embedded::open(data, Arc::clone(self.trusted.genesis()), DamagedBlocks::Refuse)?;
        let tip = store.tip();
        store.stop();
        if tip != *audit.tip() {
            return Err(DirectoryFault::LostBlocks(data.to_owned()).into());
        }
        Ok(())
    }
}
