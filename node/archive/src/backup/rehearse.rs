//! Restores a backup to a directory that is removed afterwards.

use std::{fs, path::Path, sync::Arc};

use cairn_base::clock;
use cairn_ledger::audit::Audit;
use cairn_store::{DamagedBlocks, Store, StoreReader, embedded::Embedded};

use super::Blocks;
use crate::{Error, Monitor, error::DirectoryFault};

impl Blocks<'_> {
    /// Restores the blocks to a new directory in `scratch`, opens it as a validator does, and removes it.
    pub fn rehearse(&mut self, scratch: &Path, monitor: &dyn Monitor) -> Result<Audit, Error> {
        let data = scratch.join(format!("cairn-rehearsal-{}", hex::encode(clock::random::<4>())));
        let audit = self.restore(&data, monitor)?;
        let opened = self.check_opens(&data, &audit);
        let removed = fs::remove_dir_all(&data).map_err(|error| Error::unwritable(&data, error));
        opened.and(removed).map(|()| audit)
    }

    fn check_opens(&self, data: &Path, audit: &Audit) -> Result<(), Error> {
        let store =
            Embedded::open(data, Arc::clone(self.trusted.genesis()), DamagedBlocks::Refuse)?;
        let (tip, _) = store.tip();
        store.stop();
        if tip != *audit.tip() {
            return Err(DirectoryFault::LostBlocks(data.to_owned()).into());
        }
        Ok(())
    }
}
