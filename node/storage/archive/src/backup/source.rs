//! Opens a backup, and selects the blocks to read.

use std::{path::PathBuf, sync::Arc};

use cairn_ledger::{audit::Audit, genesis::Genesis};

use super::{
    Notice,
    certified::CertifiedChain,
    damage::{damaged, stored_genesis},
    findings::Findings,
    manifest::{GENESIS, Manifest},
    manifest_file::ManifestFile,
    place::Place,
    reader::{BackupReader, content, height_before},
};
use crate::{
    Error, Monitor, Trusted,
    error::{BackupFault, Defect, FileFault},
    ledger::{Destination, LedgerReader, import},
    trusted::Erasures,
};

/// A backup, as its manifest was when it was opened.
pub struct Backup {
    place: Arc<Place>,
    manifest: Manifest,
}

/// The last block to read.
#[derive(Clone, Copy, Debug)]
pub enum Until {
    /// The last block of the backup.
    End,
    /// The block at this height.
    Height(u64),
    /// The last block before this time, in milliseconds since 1970.
    Before(u64),
}

/// Blocks of a backup, from the first one on. They can be read once.
pub struct Blocks<'a> {
    pub(super) backup: &'a Backup,
    pub(super) reader: LedgerReader,
    pub(super) trusted: Trusted,
    pub(super) height: u64,
    /// Where a verification or a copy keeps its state, as in [`crate::ledger::verify`].
    pub scratch: Option<PathBuf>,
}

impl Backup {
    /// Reads the manifest.
    pub fn open(place: Place) -> Result<Self, Error> {
        let manifest = ManifestFile::read(&place)?.existing()?;
        Ok(Self { place: Arc::new(place), manifest })
    }

    /// Where the backup is.
    pub fn place(&self) -> &Place {
        &self.place
    }

    /// What the backup has.
    pub fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// Fails unless the backup is of the trusted chain.
    pub fn check_chain(&self, trusted: &Trusted) -> Result<(), Error> {
        self.manifest.check_chain(trusted.genesis(), &self.place)
    }

    /// Trusts the genesis in the backup. Fails if `chain` is the id of another chain.
    pub fn trust_own_genesis(&self, chain: Option<&str>) -> Result<Trusted, Error> {
        let genesis = stored_genesis(&self.place, &self.manifest);
        let genesis = genesis.map_err(|error| self.findings().diagnose(error, None))?;
        let found = &self.manifest.chain_id;
        if let Some(expected) = chain.filter(|it| !it.eq_ignore_ascii_case(found)) {
            let (found, expected) = (found.clone(), expected.to_owned());
            return Err(self.place.fail(GENESIS, FileFault::NotOfNamedChain { found, expected }));
        }
        Ok(Trusted::of(Arc::new(genesis)))
    }

    /// Selects blocks, which must be those of the trusted chain.
    pub fn blocks(&self, mut trusted: Trusted, until: Until) -> Result<Blocks<'_>, Error> {
        let Self { place, manifest } = self;
        let height = match until {
            Until::End => manifest.height,
            Until::Height(height) => height,
            Until::Before(ms) => height_before(place, manifest, ms)
                .map_err(|error| self.findings().diagnose(error, Some(trusted.genesis())))?,
        };
        if height > manifest.height {
            return Err(place.fail_whole(BackupFault::EndsAt(manifest.height)));
        }
        if manifest.erased_to.is_some_and(|done| done.min(height) < manifest.height) {
            trusted.ahead = self.erasures(trusted.genesis())?;
        }
        Ok(Blocks { backup: self, reader: self.reader(height), trusted, height, scratch: None })
    }

    /// The erasures in all intact files, whose certificates are checked.
    fn erasures(&self, genesis: &Genesis) -> Result<Erasures, Error> {
        let (mut chain, mut erasures) =
            (CertifiedChain::founded(genesis.clone()), Erasures::default());
        for file in &self.manifest.files {
            let after = content(&self.place, file).and_then(|records| {
                chain.skip_to(&records);
                let after = chain.visit(&records, |block| erasures.note(block));
                after.map_err(|block| damaged(&self.place, file, Defect::Block(block)))
            });
            match after {
                Ok(after) => chain = after,
                Err(_) if self.findings().is_outdated() => return Err(self.findings().outdated()),
                Err(error @ Error::Damaged { .. }) => {
                    self.place.notify(Notice::ErasuresUnknown(&error))
                }
                Err(error) => return Err(error),
            }
        }
        Ok(erasures)
    }

    /// Reads from the first block up to a height.
    fn reader(&self, height: u64) -> LedgerReader {
        let Self { place, manifest } = self;
        let mut manifest = manifest.clone();
        manifest.height = height;
        manifest.files.retain(|file| file.first <= height);
        let reader = BackupReader::new(Arc::clone(place), manifest);
        LedgerReader::records(place.to_string(), Box::new(reader))
    }

    pub(super) fn findings(&self) -> Findings<'_> {
        Findings { place: &self.place, read: &self.manifest }
    }
}

impl Blocks<'_> {
    /// Begins again with the first block.
    pub(super) fn rewind(&mut self) {
        self.reader = self.backup.reader(self.height);
    }

    /// Verifies the blocks, and creates a data directory from them. It fails as [`import`] does.
    pub fn restore(&mut self, to: &dyn Destination, monitor: &dyn Monitor) -> Result<Audit, Error> {
        import(&mut self.reader, &self.trusted, to, monitor).map_err(|error| self.diagnose(error))
    }

    /// The chain that the blocks must be.
    pub fn trusted(&self) -> &Trusted {
        &self.trusted
    }

    /// Whether the last block of the backup is among them.
    pub fn reach_end(&self) -> bool {
        self.height == self.backup.manifest.height
    }

    pub(super) fn diagnose(&self, error: Error) -> Error {
        self.backup.findings().diagnose(error, Some(self.trusted.genesis()))
    }
}
